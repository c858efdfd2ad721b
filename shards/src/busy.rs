//! Measures the load of an event loop, which is used to balance connections across shards.
//!
//! It counts the thread's CPU time, not the time between two sleeps: a shard that waits for a shared CPU
//! gains nothing by sending connections away. Spinning is not work. Nothing wakes a loop for a measurement.

use std::time::Duration;

use broker::node::moves::LOAD_INTERVAL_MS;
use protocol::Mono;

/// The load of one loop.
#[derive(Default)]
pub struct Busy {
    /// The start of the current interval, and the thread's CPU time then.
    began: Mono,
    cpu_time: Duration,
    /// Time spent spinning in the current interval.
    pub spun: Duration,
}

impl Busy {
    #[inline]
    pub fn is_due(&self, now: Mono) -> bool {
        self.began.after_ms(LOAD_INTERVAL_MS) <= now
    }

    /// Ends the measurement interval. Returns the loop's busy percentage.
    pub fn measure(&mut self, now: Mono, cpu_time: Duration) -> u8 {
        let worked = cpu_time.saturating_sub(self.cpu_time).saturating_sub(self.spun);
        let percent = (worked.as_micros() * 100 / now.since(self.began).as_micros().max(1)).min(100) as u8;
        *self = Self { began: now, cpu_time, spun: Duration::ZERO };
        percent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shard_load_is_cpu_time_minus_spinning() {
        let mut busy = Busy::default();
        let at = |ms| Mono(0).after_ms(ms);
        let ms = Duration::from_millis;
        assert_eq!([199, 200].map(|ms| busy.is_due(at(ms))), [false, true]);
        assert_eq!(busy.measure(at(200), ms(10)), 5);
        busy.spun = ms(40);
        assert_eq!(busy.measure(at(400), ms(210)), 80);
        assert_eq!(busy.measure(at(600), ms(220)), 5);
    }
}
