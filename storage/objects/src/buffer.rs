//! Large buffers that are reused. A new buffer needs an `mmap` and a page fault for every 4 KiB, which costs
//! more than filling it.
//!
//! Invariant: the free buffers of the process hold at most [`FREE_BYTES_MAX`].

use std::collections::VecDeque;
use std::ops::{Deref, DerefMut};
use std::sync::Mutex;

use bytes::Bytes;

use crate::lock;

const FREE_BYTES_MAX: usize = 16 << 20;
/// Reused buffers have a multiple of this size. Smaller ones are left to the allocator.
const SIZE_STEP: usize = 64 << 10;

/// Oldest first.
static FREE: Mutex<VecDeque<Vec<u8>>> = Mutex::new(VecDeque::new());

pub struct Buffer {
    memory: Vec<u8>,
    len: usize,
}

impl Buffer {
    /// The content is left over from an earlier use: the caller overwrites all of it.
    pub fn new(len: usize) -> Self {
        if len < SIZE_STEP {
            return Self { memory: vec![0; len], len };
        }
        let size = len.next_multiple_of(SIZE_STEP);
        let reused = {
            let mut free = lock(&FREE);
            free.iter().rposition(|memory| memory.len() == size).and_then(|at| free.remove(at))
        };
        Self { memory: reused.unwrap_or_else(|| vec![0; size]), len }
    }

    pub fn freeze(self) -> Bytes {
        Bytes::from_owner(self)
    }

    /// Returns the free buffers to the system.
    pub fn release_free() {
        let free = std::mem::take(&mut *lock(&FREE));
        drop(free);
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        if !(SIZE_STEP..=FREE_BYTES_MAX / 2).contains(&self.memory.len()) {
            return;
        }
        // Never wait for the lock: shards drop the buffers of responses, and must not block on a low-priority
        // thread.
        let Ok(mut free) = FREE.try_lock() else { return };
        free.push_back(std::mem::take(&mut self.memory));
        let mut surplus = Vec::new();
        while free.iter().map(Vec::len).sum::<usize>() > FREE_BYTES_MAX {
            surplus.extend(free.pop_front());
        }
        drop(free);
    }
}

impl Deref for Buffer {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.memory[..self.len]
    }
}

impl DerefMut for Buffer {
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.memory[..self.len]
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        self
    }
}
