//! The result of one workload: counts, duration and a latency histogram.

use hdrhistogram::Histogram;

use crate::clock::SECOND;

/// Only requests that completed inside the measurement window count.
#[derive(Clone, Debug)]
pub struct Outcome {
    pub requests: u64,
    /// Records written or read.
    pub records: u64,
    /// Bytes of batches written or read.
    pub bytes: u64,
    /// The length of the measurement window, in nanoseconds.
    pub elapsed: u64,
    /// In microseconds, 1 us to 60 s, three digits.
    pub latencies: Histogram<u64>,
    /// The requests per second of an open loop; `None` for a closed loop.
    pub target_rate: Option<f64>,
    pub probe: Lateness,
}

/// The probe's wake-up delays on each CPU, in microseconds. It is empty if no probe ran.
#[derive(Clone, Debug, Default)]
pub struct Lateness(pub Vec<Histogram<u64>>);

impl Lateness {
    /// A quantile on the worst CPU.
    #[must_use]
    pub fn quantile(&self, quantile: f64) -> Option<u64> {
        self.0.iter().map(|cpu| cpu.value_at_quantile(quantile)).max()
    }

    #[must_use]
    pub fn quantile_ms(&self, quantile: f64) -> Option<f64> {
        self.quantile(quantile).map(|us| us as f64 / 1e3)
    }

    fn add(&mut self, other: &Self) {
        for (own, other) in self.0.iter_mut().zip(&other.0) {
            own.add(other).expect("all have the same bounds");
        }
        self.0.extend(other.0.iter().skip(self.0.len()).cloned());
    }
}

impl Default for Outcome {
    fn default() -> Self {
        let latencies = Histogram::new_with_bounds(1, 60_000_000, 3).expect("the bounds are valid");
        Self {
            requests: 0,
            records: 0,
            bytes: 0,
            elapsed: 0,
            latencies,
            target_rate: None,
            probe: Lateness::default(),
        }
    }
}

impl Outcome {
    /// Counts one response. `latency` is in nanoseconds.
    pub fn count(&mut self, records: u64, bytes: u64, latency: u64) {
        self.requests += 1;
        self.records += records;
        self.bytes += bytes;
        self.latencies.saturating_record((latency / 1000).max(1));
    }

    /// Adds the outcome of a concurrent load.
    pub fn add(&mut self, other: &Self) {
        self.requests += other.requests;
        self.records += other.records;
        self.bytes += other.bytes;
        self.elapsed = self.elapsed.max(other.elapsed);
        self.latencies.add(&other.latencies).expect("all have the same bounds");
        self.probe.add(&other.probe);
    }

    /// Records the latency so far of the requests still pending when the window ends, so that a stall at the
    /// end is not hidden. They do not count as completed requests.
    pub fn record_pending(&mut self, now: u64, since: impl Iterator<Item = u64>) {
        for since in since {
            self.latencies.saturating_record((now.saturating_sub(since) / 1000).max(1));
        }
    }

    #[must_use]
    pub fn per_second(&self, count: u64) -> f64 {
        count as f64 * SECOND as f64 / self.elapsed.max(1) as f64
    }

    /// MB (10^6 bytes) of batches per second.
    #[must_use]
    pub fn megabytes_per_second(&self) -> f64 {
        self.per_second(self.bytes) / 1e6
    }

    #[must_use]
    pub fn requests_per_second(&self) -> f64 {
        self.per_second(self.requests)
    }

    /// A quantile of the latencies, in microseconds.
    #[must_use]
    pub fn quantile(&self, quantile: f64) -> u64 {
        self.latencies.value_at_quantile(quantile)
    }

    #[must_use]
    pub fn quantile_ms(&self, quantile: f64) -> f64 {
        self.quantile(quantile) as f64 / 1e3
    }

    /// Whether an open loop reached 99 % of its rate. Below that, its latencies are meaningless.
    #[must_use]
    pub fn held_rate(&self) -> bool {
        self.target_rate.is_none_or(|target| self.requests_per_second() >= 0.99 * target)
    }

    /// Formats a one-line summary.
    #[must_use]
    pub fn line(&self) -> String {
        let held = if self.held_rate() { "" } else { "  RATE NOT HELD" };
        format!(
            "{:>9.0} req/s {:>8.1} MB/s  p50 {} p99 {} p99.9 {} p99.99 {} max {} us{held}",
            self.requests_per_second(),
            self.megabytes_per_second(),
            self.quantile(0.5),
            self.quantile(0.99),
            self.quantile(0.999),
            self.quantile(0.9999),
            self.latencies.max(),
        )
    }
}
