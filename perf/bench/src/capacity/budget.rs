//! A latency budget, such as a publish p99.9 of 10 ms, and how many late records it allows.

use crate::latency::{self, Latency};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A higher percentile would need over ten million records in each step.
const PERCENTILE_MAX: f64 = 99.9999;
const MS_MAX: f64 = 3_600_000.0;

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Budget {
    pub latency: Kind,
    pub percentile: f64,
    pub ms: f64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    #[default]
    Publish,
    EndToEnd,
}

impl Budget {
    /// Parses a text such as `p99.9=10ms`, as a budget for publish latency.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let decimal = |text: &str| {
            text.parse::<f64>().ok().filter(|_| text.bytes().all(|c| c.is_ascii_digit() || c == b'.'))
        };
        let (percentile, time) = text.strip_prefix('p')?.split_once('=')?;
        let (number, per_second) = [("us", 1e6), ("ms", 1e3), ("s", 1.0)]
            .iter()
            .find_map(|(unit, per_second)| Some((time.strip_suffix(unit)?, per_second)))?;
        let us = (decimal(number)? * 1e6 / per_second).round();
        let budget = Self { latency: Kind::Publish, percentile: decimal(percentile)?, ms: us / 1000.0 };
        budget.is_valid().then_some(budget)
    }

    pub(crate) fn is_valid(self) -> bool {
        (1.0..=PERCENTILE_MAX).contains(&self.percentile) && (0.001..=MS_MAX).contains(&self.ms)
    }

    pub(crate) fn samples_min(self) -> u64 {
        latency::samples_min(self.percentile)
    }

    pub(crate) fn count_late(self, latency: &Latency) -> u64 {
        latency.count_above((self.ms * 1000.0).round() as u64)
    }

    /// How many of `samples` may be late.
    pub(crate) fn late_max(self, samples: u64) -> u64 {
        // The epsilon makes up for the binary form of a percentile such as 99.9.
        (samples as f64 * (100.0 - self.percentile) / 100.0 + 1e-6) as u64
    }
}

impl Kind {
    pub(crate) fn choose<T>(self, publish: T, end_to_end: T) -> T {
        match self {
            Self::Publish => publish,
            Self::EndToEnd => end_to_end,
        }
    }
}

impl fmt::Display for Budget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.latency.choose("publish", "end-to-end");
        write!(f, "{kind} p{} within {} ms", self.percentile, self.ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_budget_needs_a_percentile_and_a_time_with_its_unit() {
        let read = |text| Budget::parse(text).map(|budget| (budget.percentile, budget.ms));
        assert_eq!(read("p99.9=10ms"), Some((99.9, 10.0)));
        assert_eq!(read("p50=250us"), Some((50.0, 0.25)));
        assert_eq!(read("p99=1.5s"), Some((99.0, 1500.0)));
        let wrong = "10ms p99.9 p99.9=10 99.9=10ms p999=10ms p100=1s p0=1s p99=0ms p99=-1ms p99=ms pNaN=1s \
                     p99=infs p99=1e3ms p99=10min p99=9999s p99=1ms,p50=1ms";
        for text in wrong.split(' ') {
            assert_eq!(read(text), None, "{text}");
        }
    }

    #[test]
    fn a_budget_allows_exactly_its_share_of_late_records() {
        let budget = Budget::parse("p99.9=1ms").unwrap();
        assert_eq!([999, 1000, 9999, 10_000].map(|samples| budget.late_max(samples)), [0, 1, 9, 10]);
        assert_eq!(budget.samples_min(), 10_000);
        let mut latency = Latency::default();
        latency.record(1000, 5);
        latency.record(1001, 2);
        assert_eq!(budget.count_late(&latency), 2);
    }
}
