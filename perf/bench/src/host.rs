//! Host support for the load generator: thread load, precise timers and the file descriptor limit.

use rustix::process::{Resource, Rlimit};
use rustix::time::ClockId;
use std::num::NonZeroU64;

/// Measures the share of time in which the calling thread was running or waiting for a CPU.
pub struct LoadMeter {
    since_us: u64,
    busy_us: u64,
}

impl LoadMeter {
    /// The sampling period. It is shorter than the second between two collections of the tallies, so that
    /// each collection gets a load sample.
    const PERIOD_US: u64 = 800_000;

    pub fn new(now_us: u64) -> Self {
        Self { since_us: now_us, busy_us: busy_us() }
    }

    pub fn maybe_sample(&mut self, now_us: u64) -> Option<f64> {
        let elapsed_us = now_us.checked_sub(self.since_us).filter(|us| *us >= Self::PERIOD_US)?;
        let earlier = std::mem::replace(self, Self::new(now_us));
        Some(self.busy_us.saturating_sub(earlier.busy_us) as f64 / elapsed_us as f64)
    }
}

/// A kernel without `schedstat` reports the CPU time alone.
fn busy_us() -> u64 {
    let time = rustix::time::clock_gettime(ClockId::ThreadCPUTime);
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let waited_ns: u64 = text.split(' ').nth(1).and_then(|ns| ns.parse().ok()).unwrap_or(0);
    time.tv_sec as u64 * 1_000_000 + (time.tv_nsec as u64 + waited_ns) / 1000
}

/// Threads started afterwards wake without the default timer slack of 50 µs, and may use all descriptors
/// allowed.
pub fn prepare() {
    let _ = rustix::thread::set_current_timer_slack(Some(NonZeroU64::MIN));
    raise_open_files_limit();
}

/// Lets this process open as many descriptors as its hard limit allows.
pub fn raise_open_files_limit() {
    let limit = rustix::process::getrlimit(Resource::Nofile);
    let _ = rustix::process::setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit });
}
