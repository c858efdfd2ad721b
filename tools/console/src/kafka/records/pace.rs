//! Paces the searches of this node, so that they leave the brokers to producers and consumers.
//!
//! A search pauses in proportion to the time that it has worked, so it backs off when the brokers respond
//! slowly. It also pauses for the share of each other search, so that several load the brokers like one.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// What a search fetches from a broker at a time. A produce may have to wait while a shard sends this much.
/// Smaller fetches lower the p99 of produces, but at 64 KiB a search has under half of a consumer's speed.
pub const SEARCH_FETCH_BYTES: usize = 192 << 10;
/// The pause is short, because the brokers already rest while the search scans their responses.
const WORK_PER_PAUSE: u32 = 64;
/// Shorter pauses are added up, because a timer would prolong each of them.
const PAUSE_MIN: Duration = Duration::from_micros(500);
/// A long wait for a broker or the schema registry is not work.
const PAUSE_MAX: Duration = Duration::from_millis(100);

static SEARCH_COUNT: AtomicU32 = AtomicU32::new(0);

/// One running search.
pub struct Pace {
    owed: Duration,
}

impl Pace {
    pub fn begin() -> Self {
        SEARCH_COUNT.fetch_add(1, Ordering::Relaxed);
        Self { owed: Duration::ZERO }
    }

    pub fn maybe_pause(&mut self, worked: Duration) {
        self.owed += pause(worked, SEARCH_COUNT.load(Ordering::Relaxed));
        if self.owed >= PAUSE_MIN {
            std::thread::sleep(std::mem::take(&mut self.owed));
        }
    }
}

impl Drop for Pace {
    fn drop(&mut self) {
        SEARCH_COUNT.fetch_sub(1, Ordering::Relaxed);
    }
}

fn pause(worked: Duration, search_count: u32) -> Duration {
    ((worked + worked / WORK_PER_PAUSE) * search_count).saturating_sub(worked).min(PAUSE_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn concurrent_searches_share_the_time_of_one() {
        let pause_ms = |worked_ms, count| pause(Duration::from_millis(worked_ms), count).as_millis();
        assert_eq!([pause_ms(64, 1), pause_ms(8, 2), pause_ms(8, 4), pause_ms(9_000, 1)], [1, 8, 24, 100]);
    }
}
