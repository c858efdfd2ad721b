//! The result of a run, and its JSON form. `docs/bench.md` describes the fields.
//!
//! Invariant: a result holds whole histograms, so that results can be merged; percentiles in the file are
//! derived.

use crate::Props;
use crate::latency::{COUNT_MAX, Latency};
use serde_json::{Map, Value, json};

const FORMAT: &str = "corelog-bench-1";
/// A longer timeline is halved by joining neighbours, so memory does not grow with the duration.
const INTERVALS_MAX: usize = 600;
const RATES: [&str; 4] = ["published_records", "published_bytes", "consumed_records", "consumed_bytes"];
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
    /// Rates per second, in the order of [`RATES`].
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
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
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

    pub fn to_json(&self) -> String {
        let latency = |latency: &Latency| {
            let percentiles =
                PERCENTILES.map(|(name, at)| (format!("{name}_ms"), json!(latency.percentile_ms(at))));
            let rest = [
                ("count".to_owned(), json!(latency.count())),
                ("histogram".to_owned(), json!(latency.encode())),
            ];
            percentiles.into_iter().chain(rest).collect::<Map<_, _>>()
        };
        let interval = |one: &Interval| {
            json!({
                "start_s": one.start_s, "seconds": one.seconds, "warmup": one.is_warmup, "backlog": one.backlog,
                "publish": latency(&one.publish), "end_to_end": latency(&one.end_to_end),
            })
        };
        let mut check = self.check;
        let check: Map<_, _> =
            check.fields().into_iter().map(|(name, count)| (name.to_owned(), json!(*count))).collect();
        let rates: Map<_, _> =
            RATES.iter().zip(self.rates).map(|(name, rate)| ((*name).to_owned(), json!(rate))).collect();
        let value = json!({
            "format": FORMAT, "ids": self.ids, "label": self.label, "settings": self.settings,
            "started_ms": self.started_ms, "seconds": self.seconds, "target_rate": self.target_rate, "per_second": rates,
            "publish": latency(&self.publish), "end_to_end": latency(&self.end_to_end),
            "records": check, "checked": self.is_checked, "rate_held": self.is_rate_held,
            "generator_limited": self.is_generator_limit, "interrupted": self.is_interrupted,
            "error": self.error, "warnings": self.warnings,
            "timeline": self.intervals.iter().map(interval).collect::<Vec<_>>(),
        });
        format!("{value:#}\n")
    }

    pub fn from_json(text: &str) -> Result<Self, String> {
        let value: Value = serde_json::from_str(text).map_err(|error| format!("invalid JSON: {error}"))?;
        if value["format"] != FORMAT {
            return Err(format!("not a result of `corelog bench`: \"format\" is not {FORMAT:?}"));
        }
        let latency = |parent: &Value, key, empty: Latency| {
            field(parent, key, |one| empty.decode(one["histogram"].as_str()?))
        };
        let flag = |key| field(&value, key, Value::as_bool);
        let mut run = Self {
            ids: field(&value, "ids", texts)?,
            label: field(&value, "label", owned)?,
            settings: field(&value, "settings", |all| {
                all.as_object()?.iter().map(|(key, text)| Some((key.clone(), owned(text)?))).collect()
            })?,
            started_ms: field(&value, "started_ms", whole)?,
            seconds: field(&value, "seconds", decimal)?,
            target_rate: field(&value, "target_rate", whole)?,
            publish: latency(&value, "publish", Latency::default())?,
            end_to_end: latency(&value, "end_to_end", Latency::default())?,
            is_checked: flag("checked")?,
            is_rate_held: flag("rate_held")?,
            is_generator_limit: flag("generator_limited")?,
            is_interrupted: flag("interrupted")?,
            error: owned(&value["error"]),
            warnings: field(&value, "warnings", texts)?,
            ..Self::default()
        };
        for (name, rate) in RATES.iter().zip(&mut run.rates) {
            *rate = field(&value["per_second"], name, decimal)?;
        }
        for (name, count) in run.check.fields() {
            *count = field(&value["records"], name, whole)?;
        }
        for one in
            field(&value, "timeline", |all| all.as_array().filter(|all| all.len() <= 2 * INTERVALS_MAX))?
        {
            run.intervals.push(Interval {
                start_s: field(one, "start_s", decimal)?,
                seconds: field(one, "seconds", |seconds| {
                    decimal(seconds).filter(|seconds| *seconds >= 1e-6)
                })?,
                is_warmup: field(one, "warmup", Value::as_bool)?,
                backlog: field(one, "backlog", whole)?,
                publish: latency(one, "publish", Latency::coarse())?,
                end_to_end: latency(one, "end_to_end", Latency::coarse())?,
            });
        }
        Ok(run)
    }
}

fn field<'a, T>(
    parent: &'a Value,
    key: &str,
    read: impl FnOnce(&'a Value) -> Option<T>,
) -> Result<T, String> {
    read(&parent[key]).ok_or_else(|| format!("the field {key:?} is missing or invalid"))
}

fn whole(value: &Value) -> Option<u64> {
    value.as_u64().filter(|number| *number <= COUNT_MAX)
}

fn decimal(value: &Value) -> Option<f64> {
    value.as_f64().filter(|number| (0.0..=COUNT_MAX as f64).contains(number))
}

fn owned(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}

fn texts(value: &Value) -> Option<Vec<String>> {
    value.as_array()?.iter().map(owned).collect()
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
    fn a_result_is_read_back_as_it_was_written() {
        let mut run = sample("a", 100, 1500);
        run.error = Some("x".into());
        run.check.lost = 4;
        run.settings.insert("acks".into(), "all".into());
        let text = run.to_json();
        assert_eq!(Run::from_json(&text).unwrap().to_json(), text);
        let error = Run::from_json(&text.replace("\"lost\": 4", "\"lost\": -4")).unwrap_err();
        assert_eq!(error, "the field \"lost\" is missing or invalid");
        assert!(Run::from_json("[]").unwrap_err().starts_with("not a result"));
        assert!(Run::from_json("{\n,").unwrap_err().contains("line 2"));
    }

    /// Results that 0.9.0 saved have this form, and must still open.
    #[test]
    fn a_result_keeps_its_keys_and_nulls() {
        let mut run = sample("a", 100, 1500);
        run.intervals.truncate(1);
        run.rates = [1.0, 2.5, 3.0, 4.0];
        run.check.fields().into_iter().zip(1..).for_each(|((_, count), value)| *count = value);
        run.settings.insert("acks".into(), "all".into());
        run.warnings.push("w".into());
        run.started_ms = 7;
        run.is_generator_limit = true;
        let saved = expect_test::expect_file!["../snapshots/result.json"];
        saved.assert_eq(&run.to_json());
        saved.assert_eq(&Run::from_json(&saved.data()).unwrap().to_json());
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
