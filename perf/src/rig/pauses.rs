//! Detects host pauses. An oversubscribed host deschedules a virtual CPU for many milliseconds, whichever
//! thread is running. The latency of a request in flight during a pause does not reflect the server.
//!
//! A real-time thread on each CPU sleeps for short intervals. No other thread can delay it, so a very late
//! wake-up means a pause.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use crate::clock;
use crate::generator::outcome::Outcome;
use crate::sys::{self, Cpus};

pub struct PauseProbe {
    is_over: Arc<AtomicBool>,
    threads: Vec<JoinHandle<io::Result<ProbeResult>>>,
}

#[derive(Clone, Debug, Default)]
pub struct ProbeResult {
    /// The intervals in which a CPU was paused, in the time of [`clock::now`].
    pub pauses: Vec<Range<u64>>,
    /// The p99 of the wake-up delay on the worst CPU. Wake-ups that were due during a pause count too, like
    /// the requests of an open loop.
    pub late_p99_us: u64,
}

const SLEEP: Duration = Duration::from_millis(1);
/// A longer delay is not the kernel's own work: it processes packets for at most 2 ms at a time.
const LATE_NS: u64 = 3_000_000;

impl PauseProbe {
    /// Starts a probe thread on each of `cpus`.
    #[must_use]
    pub fn start(cpus: &[usize]) -> Self {
        let is_over = Arc::new(AtomicBool::new(false));
        let threads = cpus.iter().map(|&cpu| {
            let is_over = is_over.clone();
            std::thread::spawn(move || probe_cpu(cpu, &is_over))
        });
        Self { threads: threads.collect(), is_over }
    }

    /// Stops the probe. Fails if real-time priority was denied.
    pub fn end(mut self) -> io::Result<ProbeResult> {
        self.is_over.store(true, Ordering::Relaxed);
        let mut all = ProbeResult::default();
        for thread in std::mem::take(&mut self.threads) {
            let one = thread.join().map_err(|_| io::Error::other("a watching thread has ended"))??;
            all.pauses.extend(one.pauses);
            all.late_p99_us = all.late_p99_us.max(one.late_p99_us);
        }
        Ok(all)
    }
}

impl Drop for PauseProbe {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
    }
}

fn probe_cpu(cpu: usize, is_over: &AtomicBool) -> io::Result<ProbeResult> {
    Cpus::one(cpu).enter()?;
    sys::set_realtime_priority()?;
    let (mut pauses, mut lateness) = (Vec::new(), Outcome::default());
    while !is_over.load(Ordering::Relaxed) {
        let due = clock::now() + SLEEP.as_nanos() as u64;
        std::thread::sleep(SLEEP);
        let woken = clock::now();
        lateness.record_pending(woken, (due..=woken.max(due)).step_by(SLEEP.as_nanos() as usize));
        if woken > due + LATE_NS {
            pauses.push(due..woken);
        }
    }
    Ok(ProbeResult { pauses, late_p99_us: lateness.quantile(0.99) })
}

/// Whether a request was in flight during a pause.
#[must_use]
pub fn overlaps(pauses: &[Range<u64>], in_flight: &Range<u64>) -> bool {
    pauses.iter().any(|pause| pause.start < in_flight.end && in_flight.start < pause.end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_is_disturbed_only_if_it_overlaps_a_pause() {
        let pauses = [10..20, 50..60];
        for (in_flight, expected) in
            [(0..10, false), (5..11, true), (12..13, true), (20..50, false), (0..99, true)]
        {
            assert_eq!(overlaps(&pauses, &in_flight), expected, "{in_flight:?}");
        }
    }
}
