//! The monotonic clock and the wall clock of the event loops.

use std::sync::OnceLock;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use protocol::{Mono, Now, Timestamp};

/// The origin of the monotonic clock, shared by all cores.
static START: OnceLock<Instant> = OnceLock::new();

/// The monotonic clock.
#[must_use]
pub fn mono() -> Mono {
    let start = START.get_or_init(Instant::now);
    Mono(u64::try_from(start.elapsed().as_nanos()).unwrap_or(u64::MAX))
}

/// Reads the monotonic clock and the wall clock.
#[must_use]
pub fn now() -> Now {
    let wall = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |d| d.as_millis() as i64);
    Now { mono: mono(), wall: Timestamp(wall) }
}
