//! The counts and latencies of a producer test, in total and for the current reporting interval.
//!
//! Invariant: at most half a million latencies are sampled, evenly spread over the records.

use crate::cli::numbers::fixed;
use std::io::{self, Write};

const SAMPLES_COUNT_MAX: u64 = 500_000;

#[derive(Debug)]
pub struct Stats {
    started: i64,
    interval_ms: i64,
    /// The sampling interval, in records.
    every: u64,
    samples: Vec<u32>,
    all: Sum,
    window: Sum,
    window_started: i64,
    /// These statistics cover only the records after the warm-up.
    is_steady: bool,
    /// Set once the steady-state statistics print the intervals instead.
    pub is_silent: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Sum {
    count: u64,
    bytes: u64,
    latency_ms: u64,
    latency_ms_max: u32,
}

impl Sum {
    fn add(&mut self, latency_ms: u32, size: u64) {
        self.count += 1;
        self.bytes += size;
        self.latency_ms += u64::from(latency_ms);
        self.latency_ms_max = self.latency_ms_max.max(latency_ms);
    }

    /// Records and mebibytes a second.
    fn rates(&self, elapsed_ms: i64) -> (f64, f64) {
        let a_second = |amount: f64| 1000.0 * amount / elapsed_ms as f64;
        (a_second(self.count as f64), a_second(self.bytes as f64) / (1024.0 * 1024.0))
    }
}

impl Stats {
    pub fn new(records_count: u64, interval_ms: i64, is_steady: bool, now: i64) -> Self {
        Self {
            started: now,
            interval_ms,
            every: records_count / records_count.clamp(1, SAMPLES_COUNT_MAX),
            samples: Vec::new(),
            all: Sum::default(),
            window: Sum::default(),
            window_started: now,
            is_steady,
            is_silent: false,
        }
    }

    /// Counts an acknowledged record, and prints a line when the reporting interval ends.
    pub fn record(&mut self, latency_ms: u32, size: u64, now: i64, out: &mut dyn Write) -> io::Result<()> {
        if self.all.count.is_multiple_of(self.every.max(1)) {
            self.samples.push(latency_ms);
        }
        self.all.add(latency_ms, size);
        self.window.add(latency_ms, size);
        if now - self.window_started >= self.interval_ms {
            if self.is_steady && self.all.count == self.window.count {
                writeln!(out, "In steady state.")?;
            }
            if !self.is_silent {
                self.print_window(now, out)?;
            }
            self.window = Sum::default();
            self.window_started = now;
        }
        Ok(())
    }

    fn print_window(&self, now: i64, out: &mut dyn Write) -> io::Result<()> {
        let (records, mebibytes) = self.window.rates(now - self.window_started);
        writeln!(
            out,
            "{} records sent, {} records/sec ({} MB/sec), {} ms avg latency, {} ms max latency.",
            self.window.count,
            fixed(records, 1),
            fixed(mebibytes, 2),
            fixed(self.window.latency_ms as f64 / self.window.count as f64, 1),
            fixed(f64::from(self.window.latency_ms_max), 1),
        )?;
        out.flush()
    }

    pub fn print_total(&mut self, now: i64, out: &mut dyn Write) -> io::Result<()> {
        let (records, mebibytes) = self.all.rates(now - self.started);
        self.samples.sort_unstable();
        let percentile = |share: f64| {
            let at = (share * self.samples.len() as f64) as usize;
            self.samples.get(at).copied().unwrap_or_default()
        };
        writeln!(
            out,
            "{}{} records sent, {} records/sec ({} MB/sec), {} ms avg latency, {} ms max latency, {} ms 50th, {} ms 95th, {} ms \
             99th, {} ms 99.9th.",
            self.all.count,
            if self.is_steady { " steady state" } else { "" },
            fixed(records, 6),
            fixed(mebibytes, 2),
            fixed(self.all.latency_ms as f64 / self.all.count as f64, 2),
            fixed(f64::from(self.all.latency_ms_max), 2),
            percentile(0.5),
            percentile(0.95),
            percentile(0.99),
            percentile(0.999),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn totals_and_windows_are_printed_as_kafka_prints_them() {
        let mut out = Vec::new();
        let mut stats = Stats::new(4, 5000, false, 0);
        for (latency, now) in [(1, 100), (2, 200), (3, 5000), (10, 6000)] {
            stats.record(latency, 1024 * 1024, now, &mut out).unwrap();
        }
        stats.print_total(8000, &mut out).unwrap();
        assert_eq!(
            String::from_utf8(out).unwrap(),
            "3 records sent, 0.6 records/sec (0.60 MB/sec), 2.0 ms avg latency, 3.0 ms max latency.\n\
             4 records sent, 0.500000 records/sec (0.50 MB/sec), 4.00 ms avg latency, 10.00 ms max latency, 3 ms 50th, 10 ms \
             95th, 10 ms 99th, 10 ms 99.9th.\n"
        );
    }
}
