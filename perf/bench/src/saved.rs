//! The JSON form of a result. `docs/run/bench.md` describes the fields.
//!
//! Invariant: a result holds whole histograms, so that results can be merged; percentiles in the file are
//! derived, and are not read back.

use crate::Props;
use crate::latency::{COUNT_MAX, Latency};
use crate::result::{Check, INTERVALS_MAX, Interval, PERCENTILES, Run};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const FORMAT: &str = "corelog-bench-1";

#[derive(Serialize, Deserialize)]
struct SavedRun {
    format: String,
    ids: Vec<String>,
    label: String,
    settings: Props,
    started_ms: u64,
    seconds: f64,
    target_rate: u64,
    per_second: SavedRates,
    publish: SavedLatency,
    end_to_end: SavedLatency,
    records: Check,
    checked: bool,
    rate_held: bool,
    generator_limited: bool,
    interrupted: bool,
    error: Option<String>,
    warnings: Vec<String>,
    timeline: Vec<SavedInterval>,
}

#[derive(Serialize, Deserialize)]
struct SavedRates {
    published_records: f64,
    published_bytes: f64,
    consumed_records: f64,
    consumed_bytes: f64,
}

#[derive(Serialize, Deserialize)]
struct SavedInterval {
    start_s: f64,
    seconds: f64,
    warmup: bool,
    backlog: u64,
    publish: SavedLatency,
    end_to_end: SavedLatency,
}

#[derive(Serialize, Deserialize)]
struct SavedLatency {
    histogram: String,
    #[serde(skip_deserializing)]
    count: u64,
    #[serde(skip_deserializing)]
    p50_ms: Option<f64>,
    #[serde(skip_deserializing)]
    p99_ms: Option<f64>,
    #[serde(skip_deserializing, rename = "p99.9_ms")]
    p99_9_ms: Option<f64>,
    #[serde(skip_deserializing, rename = "p99.99_ms")]
    p99_99_ms: Option<f64>,
    #[serde(skip_deserializing)]
    max_ms: Option<f64>,
}

impl Run {
    /// The keys are sorted.
    pub fn to_json(&self) -> String {
        let [published_records, published_bytes, consumed_records, consumed_bytes] = self.rates;
        let saved = SavedRun {
            format: FORMAT.to_owned(),
            ids: self.ids.clone(),
            label: self.label.clone(),
            settings: self.settings.clone(),
            started_ms: self.started_ms,
            seconds: self.seconds,
            target_rate: self.target_rate,
            per_second: SavedRates { published_records, published_bytes, consumed_records, consumed_bytes },
            publish: SavedLatency::new(&self.publish),
            end_to_end: SavedLatency::new(&self.end_to_end),
            records: self.check,
            checked: self.is_checked,
            rate_held: self.is_rate_held,
            generator_limited: self.is_generator_limit,
            interrupted: self.is_interrupted,
            error: self.error.clone(),
            warnings: self.warnings.clone(),
            timeline: self.intervals.iter().map(SavedInterval::new).collect(),
        };
        format!("{:#}\n", json!(saved))
    }

    pub fn from_json(text: &str) -> Result<Self, String> {
        let value: Value = serde_json::from_str(text).map_err(|error| format!("invalid JSON: {error}"))?;
        if value["format"] != FORMAT {
            return Err(format!("not a result of `corelog bench`: \"format\" is not {FORMAT:?}"));
        }
        // Read from the text, an error has its line.
        let mut saved: SavedRun = serde_json::from_str(text).map_err(|error| error.to_string())?;
        for (key, count) in saved.records.fields() {
            whole(key, *count)?;
        }
        if saved.timeline.len() > 2 * INTERVALS_MAX {
            return Err(invalid("timeline"));
        }
        let rates = saved.per_second;
        Ok(Self {
            ids: saved.ids,
            label: saved.label,
            settings: saved.settings,
            started_ms: whole("started_ms", saved.started_ms)?,
            seconds: decimal("seconds", saved.seconds, 0.0)?,
            target_rate: whole("target_rate", saved.target_rate)?,
            rates: [
                decimal("published_records", rates.published_records, 0.0)?,
                decimal("published_bytes", rates.published_bytes, 0.0)?,
                decimal("consumed_records", rates.consumed_records, 0.0)?,
                decimal("consumed_bytes", rates.consumed_bytes, 0.0)?,
            ],
            publish: saved.publish.read("publish", Latency::default())?,
            end_to_end: saved.end_to_end.read("end_to_end", Latency::default())?,
            check: saved.records,
            is_checked: saved.checked,
            is_rate_held: saved.rate_held,
            is_generator_limit: saved.generator_limited,
            is_interrupted: saved.interrupted,
            error: saved.error,
            warnings: saved.warnings,
            intervals: saved.timeline.iter().map(SavedInterval::read).collect::<Result<_, _>>()?,
        })
    }
}

impl SavedInterval {
    fn new(interval: &Interval) -> Self {
        Self {
            start_s: interval.start_s,
            seconds: interval.seconds,
            warmup: interval.is_warmup,
            backlog: interval.backlog,
            publish: SavedLatency::new(&interval.publish),
            end_to_end: SavedLatency::new(&interval.end_to_end),
        }
    }

    fn read(&self) -> Result<Interval, String> {
        Ok(Interval {
            start_s: decimal("start_s", self.start_s, 0.0)?,
            seconds: decimal("seconds", self.seconds, 1e-6)?,
            is_warmup: self.warmup,
            backlog: whole("backlog", self.backlog)?,
            publish: self.publish.read("publish", Latency::coarse())?,
            end_to_end: self.end_to_end.read("end_to_end", Latency::coarse())?,
        })
    }
}

impl SavedLatency {
    fn new(latency: &Latency) -> Self {
        let [p50_ms, p99_ms, p99_9_ms, p99_99_ms, max_ms] =
            PERCENTILES.map(|(_, at)| latency.percentile_ms(at));
        Self {
            histogram: latency.encode(),
            count: latency.count(),
            p50_ms,
            p99_ms,
            p99_9_ms,
            p99_99_ms,
            max_ms,
        }
    }

    fn read(&self, key: &str, empty: Latency) -> Result<Latency, String> {
        empty.decode(&self.histogram).ok_or_else(|| invalid(key))
    }
}

/// The serde form of a coarse histogram.
pub mod coarse {
    use super::{Latency, SavedLatency};
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub fn serialize<S: Serializer>(latency: &Latency, serializer: S) -> Result<S::Ok, S::Error> {
        SavedLatency::new(latency).serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Latency, D::Error> {
        SavedLatency::deserialize(deserializer)?.read("histogram", Latency::coarse()).map_err(Error::custom)
    }
}

/// Whether a text is the result of a capacity search, by its `format`.
pub fn is_curve(text: &str) -> bool {
    #[derive(Deserialize)]
    struct Head {
        format: String,
    }
    serde_json::from_str(text).is_ok_and(|head: Head| head.format == crate::capacity::curve::FORMAT)
}

fn whole(key: &str, number: u64) -> Result<u64, String> {
    if number <= COUNT_MAX { Ok(number) } else { Err(invalid(key)) }
}

fn decimal(key: &str, number: f64, min: f64) -> Result<f64, String> {
    if (min..=COUNT_MAX as f64).contains(&number) { Ok(number) } else { Err(invalid(key)) }
}

fn invalid(key: &str) -> String {
    format!("the field {key:?} is invalid")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::result::tests::sample;

    #[test]
    fn a_result_is_read_back_as_it_was_written() {
        let mut run = sample("a", 100, 1500);
        run.error = Some("x".into());
        run.check.lost = 4;
        run.settings.insert("acks".into(), "all".into());
        let text = run.to_json();
        assert_eq!(Run::from_json(&text).unwrap().to_json(), text);
        let error = |from: &str, to: &str| Run::from_json(&text.replace(from, to)).unwrap_err();
        let too_many = format!("\"lost\": {}", COUNT_MAX + 1);
        assert_eq!(error("\"lost\": 4", &too_many), "the field \"lost\" is invalid");
        assert_eq!(error("\"seconds\": 1.0", "\"seconds\": 0"), "the field \"seconds\" is invalid");
        assert_eq!(error(":1000\"", ":x\""), "the field \"publish\" is invalid");
        assert!(error("\"lost\": 4,", "").contains("missing field `lost`"));
        let line = 1 + text.lines().position(|line| line.contains("\"lost\"")).unwrap();
        assert!(error("\"lost\": 4", "\"lost\": -4").contains(&format!("at line {line} ")));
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
}
