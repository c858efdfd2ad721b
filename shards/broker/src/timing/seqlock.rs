//! A few words that one thread writes and any thread reads, without either waiting for the other.
//!
//! Invariant: a read returns the words of one write, or nothing. `tests/races` shows that it takes both
//! fences.

use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};

use super::atomic::{AtomicU64, fence};

pub struct SeqLock<const N: usize> {
    /// Odd during a write.
    version: AtomicU64,
    words: [AtomicU64; N],
}

impl<const N: usize> SeqLock<N> {
    pub fn new(words: [u64; N]) -> Self {
        Self { version: AtomicU64::new(0), words: words.map(AtomicU64::new) }
    }

    pub fn write(&self, values: impl IntoIterator<Item = u64>) {
        self.version.fetch_add(1, Relaxed);
        fence(Release);
        self.words.iter().zip(values).for_each(|(word, value)| word.store(value, Relaxed));
        self.version.fetch_add(1, Release);
    }

    pub fn read(&self) -> Option<[u64; N]> {
        let version = self.version.load(Acquire);
        let values = self.words.each_ref().map(|word| word.load(Relaxed));
        fence(Acquire);
        (version.is_multiple_of(2) && self.version.load(Relaxed) == version).then_some(values)
    }
}
