//! Estimates which log data is in the page cache by counting the bytes that all shards pass through it.
//!
//! The kernel keeps pages that were used once for a limited time, and evicts the oldest first. That share of
//! memory is divided into two ages. Data appended in the current or the previous age counts as cached,
//! regardless of the partition count and of other readers, and its CRCs are not checked again. Other programs
//! may still have evicted it, so the I/O layer looks before it sends a range.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// A shard reports its bytes in steps, so that the shared counter seldom changes.
const STEPS_PER_AGE: u64 = 256;

#[derive(Debug)]
pub struct PageCache {
    /// The steps of all shards.
    steps: Arc<AtomicU64>,
    step_bytes: u64,
    /// The bytes of this shard that make no whole step yet.
    passed: u64,
}

/// The share of the memory that pages used once can count on is its size divided by this. Without the
/// multi-generational LRU, the kernel allows the square root of ten times the gigabytes in active file pages
/// for each inactive one (`inactive_ratio` in `mm/vmscan.c`); machines below 25 GB get a margin.
fn parts_count(memory: u64) -> u64 {
    ((10 * (memory >> 30)).isqrt() + 1).max(16)
}

impl PageCache {
    /// All shards share `memory` bytes and `steps`.
    #[must_use]
    pub fn new(memory: u64, steps: Arc<AtomicU64>) -> Self {
        Self { steps, step_bytes: (memory / parts_count(memory) / 2 / STEPS_PER_AGE).max(1), passed: 0 }
    }

    /// Counts bytes that were written, or read from disk.
    pub fn pass(&mut self, bytes: u64) {
        self.passed += bytes;
        if self.passed >= self.step_bytes {
            // One append ends at most one age, so that it counts as cached itself.
            self.steps.fetch_add((self.passed / self.step_bytes).min(STEPS_PER_AGE), Relaxed);
            self.passed %= self.step_bytes;
        }
    }

    /// The current age, which is passed to `Log::enter_age` before each read or append.
    #[must_use]
    pub fn age(&self) -> u64 {
        self.steps.load(Relaxed) / STEPS_PER_AGE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quiet_shard_sees_two_ages_pass_once_others_have_filled_the_inactive_list() {
        for (memory, parts) in [(8 << 30, 16), (100 << 30, 32), (1020 << 30, 101)] {
            let steps = Arc::default();
            let [quiet, mut busy] = [(); 2].map(|()| PageCache::new(memory, Arc::clone(&steps)));
            let mut passed: u64 = 0;
            while quiet.age() < 2 {
                busy.pass(1 << 20);
                passed += 1 << 20;
            }
            assert!(passed.abs_diff(memory / parts) < 1 << 20, "{passed} of {memory}");
        }
    }
}
