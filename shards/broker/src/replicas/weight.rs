//! Decides whether a partition is *heavy*: its fetches keep returning so many bytes that the partitions in
//! the same responses would wait for them.

use protocol::Mono;

/// A full batch of the default `batch.size` is larger.
const LARGE_SIZE_MIN: usize = 12 << 10;
/// A large response adds 2 to the score, and a small one takes 1. So the third large one in a row makes a
/// partition heavy, and the backlog after a pause does not.
const SCORE_MAX: u8 = 6;
/// This keeps a partition near the threshold from changing its fetcher often.
const HEAVY_MS_MIN: i64 = 5_000;

#[derive(Default)]
pub(super) struct Weight {
    score: u8,
    heavy_until: Mono,
}

impl Weight {
    /// A fetch has returned `size` bytes. `size_max` is `replica.fetch.response.max.bytes`.
    pub fn on_records(&mut self, now: Mono, size: usize, size_max: usize) {
        self.score = match size >= LARGE_SIZE_MIN.min(size_max / 4) {
            true => (self.score + 2).min(SCORE_MAX),
            false => self.score.saturating_sub(1),
        };
        if self.score == SCORE_MAX {
            self.heavy_until = now.after_ms(HEAVY_MS_MIN);
        }
    }

    pub fn is_heavy(&self, now: Mono) -> bool {
        now < self.heavy_until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a partition is heavy after responses of these KiB, one a second.
    fn is_heavy(kibs: &[usize]) -> bool {
        let mut weight = Weight::default();
        let mut now = Mono(0);
        for kib in kibs {
            now = now.after_ms(1_000);
            weight.on_records(now, kib << 10, 1 << 20);
        }
        weight.is_heavy(now)
    }

    #[test]
    fn only_repeated_large_responses_make_a_partition_heavy() {
        assert!(is_heavy(&[16, 16, 16]) && is_heavy(&[900, 1, 900, 1, 900, 1, 900, 1, 900]));
        assert!(!is_heavy(&[1, 1024, 1024, 1]) && !is_heavy(&[11; 50]));
    }

    #[test]
    fn a_partition_is_light_again_after_five_seconds_of_small_responses() {
        assert!(is_heavy(&[16, 16, 16, 1, 1, 1, 1]) && !is_heavy(&[16, 16, 16, 1, 1, 1, 1, 1]));
    }
}
