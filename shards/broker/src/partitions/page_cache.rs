//! Estimates which log data is in the page cache by counting the bytes that this shard passes through it.
//!
//! The kernel keeps pages that were used once for a limited time, and evicts the oldest first. That share of
//! memory is divided into two ages. Data appended in the current or the previous age is still cached,
//! regardless of the partition count and of other readers. The estimate is conservative: data that counts as
//! cold is read asynchronously.

#[derive(Default, Debug)]
pub struct PageCache {
    age: u64,
    passed: u64,
    /// The bytes after which the next age starts.
    age_bytes: u64,
}

/// The kernel's inactive page list gets at least the total memory divided by this. The kernel allows the
/// square root of ten times the gigabytes in active pages for each inactive one (`inactive_ratio` in
/// `mm/vmscan.c`); machines below 25 GB get a margin.
fn parts_count(memory: u64) -> u64 {
    ((10 * (memory >> 30)).isqrt() + 1).max(16)
}

impl PageCache {
    /// All `shards` share `memory` bytes.
    #[must_use]
    pub fn new(memory: u64, shards: u16) -> Self {
        Self { age: 0, passed: 0, age_bytes: memory / parts_count(memory) / 2 / u64::from(shards.max(1)) }
    }

    /// Counts bytes that were written, or read from disk.
    pub fn pass(&mut self, bytes: u64) {
        self.passed += bytes;
        if self.passed >= self.age_bytes {
            self.passed = 0;
            self.age += 1;
        }
    }

    /// The current age, which is passed to `Log::enter_age` before each read or append.
    #[must_use]
    pub fn age(&self) -> u64 {
        self.age
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_page_cache_ages_fit_in_the_inactive_list() {
        for (memory, parts) in [(8 << 30, 16), (100 << 30, 32), (1020 << 30, 101)] {
            let shards = 4;
            let mut cache = PageCache::new(memory, shards);
            let mut passed = 0;
            while cache.age() < 2 {
                cache.pass(1 << 20);
                passed += 1 << 20;
            }
            assert_eq!(passed * u64::from(shards), (memory / parts).next_multiple_of(8 << 20));
        }
    }
}
