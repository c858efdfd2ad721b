//! What of the logs lies in the page cache for sure, by counting all that passes through it on this core.
//!
//! The kernel keeps pages that were used once for a while only, and gives up the oldest first. That share of memory is
//! counted in two ages: what was appended in this age or the one before is still there, however many partitions there are and
//! however much others read. It is a guess on the safe side: what it takes for cold is read without waiting for it.

/// See the module's comment.
#[derive(Default, Debug)]
pub struct PageCache {
    age: u64,
    passed: u64,
    /// How much passes in an age.
    age_bytes: u64,
}

/// Pages used once keep at least one part in this many of memory. The kernel allows the square root of ten times the gigabytes in
/// active pages for each inactive one (`inactive_ratio` in `mm/vmscan.c`); machines below 25 GB get a margin.
fn parts_count(memory: u64) -> u64 {
    ((10 * (memory >> 30)).isqrt() + 1).max(16)
}

impl PageCache {
    /// For one of `shards` cores that have `memory` bytes together.
    #[must_use]
    pub fn new(memory: u64, shards: u16) -> Self {
        Self { age: 0, passed: 0, age_bytes: memory / parts_count(memory) / 2 / u64::from(shards.max(1)) }
    }

    /// So much is written, or read from a disk.
    pub fn pass(&mut self, bytes: u64) {
        self.passed += bytes;
        if self.passed >= self.age_bytes {
            self.passed = 0;
            self.age += 1;
        }
    }

    /// The age that a log enters before it is read or appended to.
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
