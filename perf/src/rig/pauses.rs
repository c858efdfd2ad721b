//! Detects host pauses. An oversubscribed host deschedules a virtual CPU for many milliseconds, whichever
//! thread is running. The latency of a request in flight during a pause does not reflect the server.
//!
//! A real-time thread on each CPU sleeps for short intervals. No other thread can delay it, so a very late
//! wake-up means a pause. A tail figure is *the host's* if the probe's delay at the same quantile is over a
//! third of it.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use crate::clock;
use crate::generator::outcome::{Lateness, Outcome};
use crate::rig::results::Figures;
use crate::rig::{GENERATOR_CPU, SERVER_CPU};
use crate::sys::{self, Cpus};

pub struct PauseProbe {
    is_over: Arc<AtomicBool>,
    threads: Vec<JoinHandle<io::Result<Vec<Range<u64>>>>>,
}

#[derive(Clone, Debug, Default)]
pub struct ProbeResult {
    /// The intervals in which a CPU was paused, in the time of [`clock::now`].
    pub pauses: Vec<Range<u64>>,
    /// The p99 of the wake-up delay on the worst CPU. Wake-ups that were due during a pause count too, like
    /// the requests of an open loop.
    pub late_p99_us: u64,
    /// For each CPU, the time from each due wake-up to the real one.
    wake_ups: Vec<Vec<Range<u64>>>,
}

const TAILS: [(&str, f64); 5] =
    [("p90_ms", 0.9), ("p99_ms", 0.99), ("p999_ms", 0.999), ("p9999_ms", 0.9999), ("max_ms", 1.0)];
const ALWAYS: Range<u64> = 0..u64::MAX;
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

    /// Starts a probe thread on the server's CPU and on the generator's.
    #[must_use]
    pub fn start_on_both() -> Self {
        Self::start(&[SERVER_CPU, GENERATOR_CPU])
    }

    /// Stops the probe. Fails if real-time priority was denied.
    pub fn end(mut self) -> io::Result<ProbeResult> {
        self.is_over.store(true, Ordering::Relaxed);
        let mut all = ProbeResult::default();
        for thread in std::mem::take(&mut self.threads) {
            all.wake_ups.push(thread.join().map_err(|_| io::Error::other("a watching thread has ended"))??);
        }
        all.pauses =
            all.wake_ups.iter().flatten().filter(|it| it.end > it.start + LATE_NS).cloned().collect();
        all.late_p99_us = all.during(ALWAYS).quantile(0.99).unwrap_or(0);
        Ok(all)
    }
}

impl ProbeResult {
    /// The delays of the wake-ups that were due in `interval`, which is in the time of [`clock::now`].
    #[must_use]
    pub fn during(&self, interval: Range<u64>) -> Lateness {
        let of_cpu = |wake_ups: &Vec<Range<u64>>| {
            let mut delays = Outcome::default();
            for Range { start, end } in wake_ups.iter().cloned() {
                let due = (start..=end).step_by(SLEEP.as_nanos() as usize);
                delays.record_pending(end, due.filter(|time| interval.contains(time)));
            }
            delays.latencies
        };
        Lateness(self.wake_ups.iter().map(of_cpu).collect())
    }

    /// The probe's figure for each tail among `figures`: `probe_p99_ms` for `p99_ms`, and so on.
    #[must_use]
    pub fn beside(&self, figures: &[(&str, f64)]) -> Figures {
        beside(&self.during(ALWAYS), figures)
    }
}

/// Runs a load beside the probe, which is ignored outside the measurement window. The load marks that window
/// as for [`super::with_cpu_time`], or not at all.
pub fn probed(load: impl FnOnce(&mut dyn FnMut(bool)) -> io::Result<Outcome>) -> io::Result<Outcome> {
    let probe = PauseProbe::start_on_both();
    let mut window = ALWAYS;
    let outcome =
        load(&mut |is_end| *(if is_end { &mut window.end } else { &mut window.start }) = clock::now())?;
    Ok(Outcome { probe: probe.end().unwrap_or_default().during(window), ..outcome })
}

/// See [`ProbeResult::beside`].
pub(crate) fn beside(probe: &Lateness, figures: &[(&str, f64)]) -> Figures {
    let tails = TAILS.into_iter().filter(|(tail, _)| figures.iter().any(|(name, _)| name == tail));
    tails.filter_map(|(tail, quantile)| Some((name_beside(tail), probe.quantile_ms(quantile)?))).collect()
}

/// The name of the probe's figure beside `tail`. A run leaks a few bytes for each round.
pub(crate) fn name_beside(tail: &str) -> &'static str {
    format!("probe_{tail}").leak()
}

/// What follows a tail in a table for users: the mark if it is the host's, and the probe's figure.
pub(crate) fn suffix(tail: f64, probe: Option<f64>, show: impl Fn(f64) -> String) -> String {
    let mark = |probe| if is_hosts(tail, probe) { HOSTS_MARK } else { "" };
    probe.map_or(String::new(), |probe| format!("{} (probe {})", mark(probe), show(probe)))
}

/// Whether the host's pauses explain a tail, given the probe's delay at the same quantile.
#[must_use]
pub fn is_hosts(tail: f64, probe: f64) -> bool {
    probe > tail / 3.0
}

/// Whether an interval without load had a stall. Its tail is then no reference for another interval's.
#[must_use]
pub fn is_disturbed(p50: f64, tail: f64) -> bool {
    tail > 10.0 * p50
}

impl Drop for PauseProbe {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
    }
}

fn probe_cpu(cpu: usize, is_over: &AtomicBool) -> io::Result<Vec<Range<u64>>> {
    Cpus::one(cpu).enter()?;
    sys::set_realtime_priority()?;
    let mut wake_ups = Vec::new();
    while !is_over.load(Ordering::Relaxed) {
        let due = clock::now() + SLEEP.as_nanos() as u64;
        std::thread::sleep(SLEEP);
        wake_ups.push(due..clock::now().max(due));
    }
    Ok(wake_ups)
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
    fn pause_counts_for_each_wake_up_that_it_delayed_in_the_interval() {
        const MS: u64 = 1_000_000;
        let punctual = |from: u64| (from..100).map(|ms| ms * MS..ms * MS + 50_000);
        let paused = std::iter::once(0..MS * 3 / 2).chain(punctual(2)).collect();
        let probed = ProbeResult { wake_ups: vec![punctual(0).collect(), paused], ..ProbeResult::default() };
        let figures = probed.beside(&[("p50_ms", 1.0), ("p99_ms", 1.0), ("max_ms", 1.0)]);
        assert_eq!(figures, [("probe_p99_ms", 0.5), ("probe_max_ms", 1.5)]);
        assert_eq!(probed.during(2 * MS..100 * MS).quantile(1.0), Some(50));
        assert_eq!(ProbeResult::default().beside(&[("p99_ms", 1.0)]), []);
    }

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
