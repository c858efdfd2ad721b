//! The clocks of one machine, which need not agree with those of the simulation: they run fast or slow, and the wall clock is set.

use protocol::{Mono, Now, Timestamp};

use crate::queue::{MS, Queue};

const MILLION: i128 = 1_000_000;

/// See the module's comment. The default shows the time of the simulation.
#[derive(Clone, Copy, Debug, Default)]
pub struct Clock {
    /// How much faster both run, in parts of a million.
    pub drift_ppm: i64,
    /// How far the wall clock was set ahead.
    pub ahead_ms: i64,
}

impl Clock {
    /// What they show now.
    #[must_use]
    pub fn shows(self, queue: &Queue) -> Now {
        let Now { mono, wall } = queue.clocks();
        let gained = (mono.0 as i64 * self.drift_ppm).div_euclid(MILLION as i64);
        let wall = Timestamp(wall.0 + gained / MS as i64 + self.ahead_ms);
        Now { mono: Mono(mono.0.saturating_add_signed(gained)), wall }
    }

    /// The first time of the simulation at which the monotonic clock shows so much.
    #[must_use]
    pub fn when(self, mono: Mono) -> u64 {
        let rate = MILLION + i128::from(self.drift_ppm);
        u64::try_from((i128::from(mono.0) * MILLION + rate - 1) / rate).unwrap_or(u64::MAX)
    }
}
