//! A machine's clocks, which may drift from simulated time. The wall clock can also be stepped.

use protocol::{Mono, Now, Timestamp};

use crate::queue::{MS, Queue};

const MILLION: i128 = 1_000_000;

/// The default has no drift and no offset.
#[derive(Clone, Copy, Debug, Default)]
pub struct Clock {
    /// The drift of both clocks, in parts per million.
    pub drift_ppm: i64,
    /// How far the wall clock was set ahead.
    pub ahead_ms: i64,
}

impl Clock {
    /// Reads both clocks.
    #[must_use]
    pub fn shows(self, queue: &Queue) -> Now {
        let Now { mono, wall } = queue.clocks();
        let gained = (mono.0 as i64 * self.drift_ppm).div_euclid(MILLION as i64);
        let wall = Timestamp(wall.0 + gained / MS as i64 + self.ahead_ms);
        Now { mono: Mono(mono.0.saturating_add_signed(gained)), wall }
    }

    /// The earliest simulated time at which the monotonic clock reads `mono`.
    #[must_use]
    pub fn when(self, mono: Mono) -> u64 {
        let rate = MILLION + i128::from(self.drift_ppm);
        u64::try_from((i128::from(mono.0) * MILLION + rate - 1) / rate).unwrap_or(u64::MAX)
    }
}
