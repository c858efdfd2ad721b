//! Measures the load of an event loop, which is used to balance connections across shards.
//!
//! It counts the thread's CPU time, not the time between two sleeps: a shard that waits for a shared CPU
//! gains nothing by sending connections away. Spinning is not work. Nothing wakes a loop for a measurement.

use std::time::Duration;

use broker::node::moves::{IDLE_PERCENT_MAX, LOAD_INTERVAL_MS};
use protocol::Mono;

/// The load of one loop.
#[derive(Default)]
pub struct Busy {
    /// The start of the current interval, and the thread's CPU time then.
    began: Mono,
    cpu_time: Duration,
    /// Time spent spinning in the current interval.
    pub spun: Duration,
    was_busy: bool,
}

impl Busy {
    #[inline]
    pub fn is_due(&self, now: Mono) -> bool {
        self.began.after_ms(LOAD_INTERVAL_MS) <= now
    }

    /// Ends the measurement interval. Returns the loop's busy percentage, or `None` if the loop was idle
    /// before and still is.
    pub fn measure(&mut self, now: Mono, cpu_time: Duration) -> Option<u8> {
        let worked = cpu_time.saturating_sub(self.cpu_time).saturating_sub(self.spun);
        let percent = (worked.as_micros() * 100 / now.since(self.began).as_micros().max(1)).min(100) as u8;
        let is_busy = percent > IDLE_PERCENT_MAX / 2;
        let is_reported = is_busy || self.was_busy;
        *self = Self { began: now, cpu_time, spun: Duration::ZERO, was_busy: is_busy };
        is_reported.then_some(percent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shard_load_is_cpu_time_minus_spinning_and_is_reported_only_once_while_idle() {
        let (mut busy, at, ms) = (Busy::default(), |ms| Mono(0).after_ms(ms), Duration::from_millis);
        assert_eq!([199, 200].map(|ms| busy.is_due(at(ms))), [false, true]);
        assert_eq!(busy.measure(at(200), ms(10)), None);
        busy.spun = ms(40);
        assert_eq!(busy.measure(at(400), ms(210)), Some(80));
        assert_eq!(busy.measure(at(600), ms(220)), Some(5));
        assert_eq!(busy.measure(at(800), ms(230)), None);
    }
}
