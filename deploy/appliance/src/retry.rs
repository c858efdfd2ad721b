//! When to retry an offline disk, and when its return is worth a restart of the broker. Pure.
//!
//! Invariant: a disk that keeps failing causes at most three restarts in one boot.

use std::time::{Duration, Instant};

const BACKOFF_MIN: Duration = Duration::from_secs(10);
const BACKOFF_MAX: Duration = Duration::from_mins(10);
/// The least time since the previous restart, for the second and the third.
const RESTART_GAPS: [Duration; 2] = [Duration::from_mins(10), Duration::from_hours(1)];

/// A scan is due when the block devices change, and otherwise with backoff.
#[derive(Default)]
pub struct Scans {
    devices: Vec<String>,
    /// The last scan, and the backoff after it.
    last: Option<(Instant, Duration)>,
}

impl Scans {
    /// Returns whether a scan is due, and then counts it as done.
    pub fn begin(&mut self, now: Instant, devices: Vec<String>) -> bool {
        let backoff = match self.last.filter(|_| devices == self.devices) {
            Some((at, backoff)) if now < at + backoff => return false,
            Some((_, backoff)) => BACKOFF_MAX.min(backoff * 2),
            None => BACKOFF_MIN,
        };
        *self = Scans { devices, last: Some((now, backoff)) };
        true
    }
}

/// `earlier` are the restarts that this disk has caused.
pub fn may_restart(earlier: &[Instant], now: Instant) -> bool {
    earlier
        .last()
        .is_none_or(|last| RESTART_GAPS.get(earlier.len() - 1).is_some_and(|gap| now >= *last + *gap))
}

/// Whether the disk causes no further restart in this boot.
pub fn is_exhausted(earlier: &[Instant]) -> bool {
    earlier.len() > RESTART_GAPS.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scans_back_off_until_a_device_appears() {
        let start = Instant::now();
        let mut scans = Scans::default();
        let at = |second| start + Duration::from_secs(second);
        let due: Vec<u64> = (0..2_000).filter(|second| scans.begin(at(*second), Vec::new())).collect();
        assert_eq!(due, [0, 10, 30, 70, 150, 310, 630, 1_230, 1_830]);
        let due = [2_000, 2_009, 2_010].map(|second| scans.begin(at(second), vec!["sdb".into()]));
        assert_eq!(due, [true, false, true]);
    }

    #[test]
    fn disk_that_flaps_for_a_week_restarts_the_broker_three_times() {
        let start = Instant::now();
        let mut restarts = Vec::new();
        let at = |minute: u64| start + Duration::from_secs(minute * 60);
        for now in (0..7 * 24 * 60).map(at) {
            restarts.extend(may_restart(&restarts, now).then_some(now));
        }
        assert_eq!(restarts, [0, 10, 70].map(at));
        assert!(is_exhausted(&restarts) && !is_exhausted(&restarts[..2]));
    }
}
