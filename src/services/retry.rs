//! Decides, for a series of failed rounds, how long a service backs off and which failures are warnings.

use std::time::{Duration, Instant};

/// How long the cluster may be unavailable without a warning. Brokers do not all start at the same time.
pub const GRACE: Duration = Duration::from_mins(2);
const WARNING_INTERVAL: Duration = Duration::from_mins(5);
const BACKOFF_MIN: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_mins(1);

pub struct Retry {
    first_failed_at: Instant,
    warned_at: Option<Instant>,
    backoff: Duration,
}

impl Retry {
    pub fn new(now: Instant) -> Self {
        Self { first_failed_at: now, warned_at: None, backoff: Duration::ZERO }
    }

    pub fn next_backoff(&mut self) -> Duration {
        self.backoff = (self.backoff * 2).clamp(BACKOFF_MIN, BACKOFF_MAX);
        self.backoff
    }

    /// Whether a warning is due. If so, it counts as logged.
    pub fn take_warning(&mut self, now: Instant, grace: Duration) -> bool {
        let is_due = now >= self.warned_at.map_or(self.first_failed_at + grace, |at| at + WARNING_INTERVAL);
        if is_due {
            self.warned_at = Some(now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_up_to_a_minute() {
        let mut retry = Retry::new(Instant::now());
        assert_eq!([(); 8].map(|()| retry.next_backoff().as_secs()), [1, 2, 4, 8, 16, 32, 60, 60]);
    }

    #[test]
    fn warnings_start_after_the_grace_period_and_repeat_every_five_minutes() {
        for (grace, expected) in [(GRACE, [120, 420]), (Duration::ZERO, [0, 300])] {
            let start = Instant::now();
            let mut retry = Retry::new(start);
            let warned = (0..600).filter(|at| retry.take_warning(start + Duration::from_secs(*at), grace));
            assert_eq!(warned.collect::<Vec<_>>(), expected);
        }
    }
}
