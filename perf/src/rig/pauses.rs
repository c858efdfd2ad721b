//! Detects host pauses. An oversubscribed host deschedules a virtual CPU for many milliseconds, whichever
//! thread is running. The latency of a request in flight during a pause does not reflect the server.
//!
//! A real-time thread on each CPU sleeps for short intervals. No other thread can delay it, so a very late
//! wake-up means a pause. A tail figure is *the host's* if the probe's delay at the same quantile is over a third
//! of it.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use crate::clock;
use crate::generator::outcome::Outcome;
use crate::rig::results::Figures;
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
    /// The wake-up delays of each CPU.
    lateness: Vec<Outcome>,
}

/// Each tail figure, the probe's figure that stands beside it, and their quantile.
const TAILS: [(&str, &str, f64); 5] = [
    ("p90_ms", "probe_p90_ms", 0.9),
    ("p99_ms", "probe_p99_ms", 0.99),
    ("p999_ms", "probe_p999_ms", 0.999),
    ("p9999_ms", "probe_p9999_ms", 0.9999),
    ("max_ms", "probe_max_ms", 1.0),
];
/// Follows a figure that is the host's.
pub const HOSTS_MARK: &str = "§";
pub const HOSTS_NOTE: &str =
    "§ The host's: the probe, a real-time thread that only sleeps, was late by over a third of this figure.";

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
            all.lateness.extend(one.lateness);
        }
        Ok(all)
    }
}

impl ProbeResult {
    /// A quantile of the wake-up delay on the worst CPU.
    #[must_use]
    pub fn late_ms(&self, quantile: f64) -> f64 {
        self.lateness.iter().map(|lateness| lateness.quantile_ms(quantile)).fold(0.0, f64::max)
    }

    /// The probe's figure for each tail among `figures`: `probe_p99_ms` for `p99_ms`, and so on.
    #[must_use]
    pub fn beside(&self, figures: &[(&str, f64)]) -> Figures {
        let tails = TAILS.into_iter().filter(|(tail, ..)| figures.iter().any(|(name, _)| name == tail));
        tails.map(|(_, name, quantile)| (name, self.late_ms(quantile))).collect()
    }
}

/// Whether the host's pauses explain a tail, given the probe's delay at the same quantile.
#[must_use]
pub fn is_hosts(tail: f64, probe: f64) -> bool {
    probe > tail / 3.0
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
    Ok(ProbeResult { pauses, late_p99_us: lateness.quantile(0.99), lateness: vec![lateness] })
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
