//! The result of a run. `saved.rs` has its JSON form.

use crate::Props;
use crate::latency::Latency;
use serde::{Deserialize, Serialize};

/// A longer timeline is halved by joining neighbours, so memory does not grow with the duration.
pub const INTERVALS_MAX: usize = 600;
pub const PERCENTILES: [(&str, f64); 5] =
    [("p50", 50.0), ("p99", 99.0), ("p99.9", 99.9), ("p99.99", 99.99), ("max", 100.0)];

#[derive(Clone, Debug, Default)]
pub struct Run {
    /// The id of each run that was merged into this result.
    pub ids: Vec<String>,
    pub label: String,
    pub settings: Props,
    /// The start of the warm-up, in milliseconds since 1970.
    pub started_ms: u64,
    /// The measured duration, without the warm-up.
    pub seconds: f64,
    /// 0 means the maximum rate.
    pub target_rate: u64,
    /// Rates per second, of published records, published bytes, consumed records and consumed bytes.
    pub rates: [f64; 4],
    pub publish: Latency,
    pub end_to_end: Latency,
    pub check: Check,
    /// Whether the run checked for lost records, which needs consumers.
    pub is_checked: bool,
    pub is_rate_held: bool,
    pub is_generator_limit: bool,
    pub is_interrupted: bool,
    /// The error that ended the run early.
    pub error: Option<String>,
    pub warnings: Vec<String>,
    pub intervals: Vec<Interval>,
}

/// Record counts of the whole run, including the warm-up. `lost` and the fields after it count a record once
/// per subscription.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    pub acknowledged: u64,
    pub failed: u64,
    /// Sent, with no outcome when the run ended.
    pub pending: u64,
    /// Records that were scheduled, but that the producer never sent.
    pub unsent: u64,
    pub lost: u64,
    /// Acknowledged records that were not consumed, in partitions that the consumers did not read to the end.
    pub unread: u64,
    pub duplicates: u64,
    pub redelivered: u64,
    pub unexpected: u64,
}

/// One point of the timeline. The histograms' counts are the records published and consumed.
#[derive(Clone, Debug)]
pub struct Interval {
    pub start_s: f64,
    pub seconds: f64,
    pub is_warmup: bool,
    /// The backlog at the end of the interval.
    pub backlog: u64,
    pub publish: Latency,
    pub end_to_end: Latency,
}

impl Default for Interval {
    fn default() -> Self {
        let publish = Latency::coarse();
        let end_to_end = Latency::coarse();
        Self { start_s: 0.0, seconds: 0.0, is_warmup: false, backlog: 0, publish, end_to_end }
    }
}

impl Interval {
    /// Extends this interval by the next.
    pub fn append(&mut self, next: &Self) {
        self.seconds += next.seconds;
        self.backlog = next.backlog;
        self.publish.add(&next.publish);
        self.end_to_end.add(&next.end_to_end);
    }
}

impl Check {
    pub fn fields(&mut self) -> [(&'static str, &mut u64); 9] {
        [
            ("acknowledged", &mut self.acknowledged),
            ("failed", &mut self.failed),
            ("pending", &mut self.pending),
            ("unsent", &mut self.unsent),
            ("lost", &mut self.lost),
            ("unread", &mut self.unread),
            ("duplicates", &mut self.duplicates),
            ("redelivered", &mut self.redelivered),
            ("unexpected", &mut self.unexpected),
        ]
    }
}

impl Run {
    pub fn exit_code(&self) -> u8 {
        let Check { lost, duplicates, unexpected, failed, pending, unread, .. } = self.check;
        if lost + duplicates + unexpected > 0 {
            2
        } else if self.is_interrupted {
            130
        } else if failed + pending + unread > 0 || self.error.is_some() {
            3
        } else {
            0
        }
    }

    /// Appends to the timeline, whose points are `width_s` wide. The width doubles when the timeline is full.
    pub fn push_interval(&mut self, interval: Interval, width_s: &mut f64) {
        if self.intervals.len() >= INTERVALS_MAX {
            *width_s *= 2.0;
            for earlier in std::mem::take(&mut self.intervals) {
                self.push_interval(earlier, width_s);
            }
        }
        match self.intervals.last_mut() {
            Some(last)
                if last.is_warmup == interval.is_warmup
                    && last.seconds + interval.seconds < *width_s + 0.5 =>
            {
                last.append(&interval);
            }
            _ => self.intervals.push(interval),
        }
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// Ten seconds of `rate` records a second, each with the same latency.
    pub fn sample(id: &str, rate: u64, latency_us: u64) -> Run {
        let mut run = Run {
            ids: vec![id.into()],
            label: id.into(),
            seconds: 10.0,
            target_rate: rate,
            ..Run::default()
        };
        run.rates = [rate as f64; 4];
        run.check.acknowledged = rate * 10;
        run.is_checked = true;
        run.is_rate_held = true;
        run.publish.record(latency_us, rate * 10);
        for second in 0..10 {
            let mut interval = Interval { start_s: second.into(), seconds: 1.0, ..Interval::default() };
            interval.publish.record(latency_us, rate);
            run.intervals.push(interval);
        }
        run
    }

    #[test]
    fn record_loss_takes_precedence_in_the_exit_code() {
        let code = |check, is_interrupted| Run { check, is_interrupted, ..Run::default() }.exit_code();
        let clean = Check { acknowledged: 9, redelivered: 1, unsent: 1, ..Check::default() };
        assert_eq!([code(clean, false), code(clean, true)], [0, 130]);
        assert_eq!(
            [code(Check { lost: 1, ..clean }, true), code(Check { duplicates: 1, ..clean }, false)],
            [2, 2]
        );
        assert_eq!(
            [code(Check { unread: 1, ..clean }, false), code(Check { failed: 1, ..clean }, false)],
            [3, 3]
        );
    }

    #[test]
    fn a_long_timeline_stays_bounded_and_keeps_every_record() {
        let mut run = Run::default();
        let mut width_s = 1.0;
        for second in 0..2500 {
            let mut interval = Interval { start_s: second.into(), seconds: 1.0, ..Interval::default() };
            interval.publish.record(10, 1);
            run.push_interval(interval, &mut width_s);
        }
        assert_eq!((width_s, run.intervals.len()), (8.0, 313));
        assert_eq!(run.intervals.iter().map(|interval| interval.publish.count()).sum::<u64>(), 2500);
    }
}
