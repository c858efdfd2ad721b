//! Decides whether a loop polls for work before it sleeps. That saves a wake-up if work comes within the
//! limit, and otherwise wastes the whole limit, so the loop spins only while most of its waits are short.

use std::time::Duration;

use protocol::Mono;

/// A short wait scores one, and a long one loses this much: three in four waits have to be short.
const LONG_WAIT_PENALTY: u8 = 3;
/// The responses of two followers come close together, and are no reason to spin after them.
const SCORE_MIN: u8 = 6;
const SCORE_MAX: u8 = 16;

pub struct Spin {
    /// Zero disables spinning.
    pub limit: Duration,
    score: u8,
    waits_since: Option<Mono>,
}

impl Spin {
    pub fn new(limit: Duration) -> Self {
        Self { limit, score: 0, waits_since: None }
    }

    pub fn should_spin(&self) -> bool {
        self.score >= SCORE_MIN
    }

    /// The loop has no work, and is about to spin or sleep.
    pub fn on_wait(&mut self, now: Mono) {
        self.waits_since = Some(now);
    }

    pub fn on_turn(&mut self, now: Mono) {
        let Some(since) = self.waits_since.take() else { return };
        self.score = if now.since(since) < self.limit {
            (self.score + 1).min(SCORE_MAX)
        } else {
            self.score.saturating_sub(LONG_WAIT_PENALTY)
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Before how many of 1,000 waits the loop spins, when their lengths repeat.
    fn spins_count(limit_us: u64, waits_us: &[u64]) -> usize {
        let mut spin = Spin::new(Duration::from_micros(limit_us));
        let mut now = Mono(0);
        let mut count = 0;
        for &wait_us in waits_us.iter().cycle().take(1000) {
            spin.on_wait(now);
            count += usize::from(spin.should_spin());
            now = now.after(Duration::from_micros(wait_us));
            spin.on_turn(now);
        }
        count
    }

    #[test]
    fn a_loop_spins_while_most_waits_are_short() {
        assert_eq!(spins_count(30, &[10]), 994);
        assert_eq!(spins_count(30, &[10, 10, 10, 10, 10, 10, 10, 10, 10, 5000]), 994);
    }

    #[test]
    fn a_few_short_waits_after_each_long_one_start_no_spinning() {
        assert_eq!(spins_count(30, &[900, 10, 10]), 0);
        assert_eq!(spins_count(30, &[900, 10, 10, 10]), 0);
    }

    #[test]
    fn spinning_ends_with_the_short_waits() {
        let waits: Vec<u64> = [10; 100].into_iter().chain([5000; 900]).collect();
        assert_eq!(spins_count(30, &waits), 94 + 4);
    }

    #[test]
    fn a_limit_of_zero_disables_spinning() {
        assert_eq!(spins_count(0, &[0]), 0);
    }
}
