//! The monotonic clock and the wall clock of the event loops.

use std::sync::OnceLock;

use protocol::{Mono, Now, Timestamp};

use crate::sys::thread::clock_ns;

/// The origin of the monotonic clock, shared by all cores.
static START_NS: OnceLock<u64> = OnceLock::new();

/// The monotonic clock. A turn reads it about ten times, and `Instant::elapsed` takes four times the
/// instructions.
#[must_use]
pub fn mono() -> Mono {
    let start_ns = *START_NS.get_or_init(|| clock_ns(libc::CLOCK_MONOTONIC));
    Mono(clock_ns(libc::CLOCK_MONOTONIC).saturating_sub(start_ns))
}

/// Reads the monotonic clock and the wall clock.
#[must_use]
pub fn now() -> Now {
    Now { mono: mono(), wall: Timestamp((clock_ns(libc::CLOCK_REALTIME) / 1_000_000) as i64) }
}
