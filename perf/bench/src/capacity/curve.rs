//! The result of a capacity search, which is also its JSON form. `docs/run/bench.md` describes the fields.
//!
//! Invariant: a step holds its histograms, so it can be judged again by another budget.

use super::budget::Budget;
use super::search::{self, Culprit, Outcome, Verdict};
use crate::Props;
use crate::latency::{COUNT_MAX, Latency};
use crate::result::{Check, Run};
use crate::summary::count;
use serde::{Deserialize, Serialize};

pub const FORMAT: &str = "corelog-capacity-1";
pub const EXIT_NO_RATE: u8 = 4;
const STEPS_MAX: usize = 1000;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Curve {
    pub(super) format: String,
    pub label: String,
    pub budget: Budget,
    pub capacity: Capacity,
    /// The workload's own rate; `None` if that is the maximum.
    pub workload_rate: Option<u64>,
    pub(crate) settings: Props,
    pub(crate) started_ms: u64,
    /// The sums of all steps.
    pub(crate) records: Check,
    #[serde(rename = "checked")]
    pub(crate) is_checked: bool,
    #[serde(rename = "interrupted")]
    pub is_interrupted: bool,
    /// The error that ended the search early.
    pub error: Option<String>,
    pub(crate) warnings: Vec<String>,
    /// In the order in which they ran.
    pub steps: Vec<Step>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Capacity {
    /// The highest rate that a long step has kept.
    pub records_per_second: Option<u64>,
    pub bytes_per_second: Option<u64>,
    /// The capacity divided by the workload's own rate.
    pub headroom: Option<f64>,
    /// The lowest higher rate that has missed the budget.
    pub missed_at: Option<u64>,
    /// The cluster may keep more than `records_per_second`.
    pub at_least: bool,
    pub limit: Limit,
}

/// What ended the search.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Limit {
    Cluster,
    Generator,
    MaxRate,
    MaxDisk,
    #[default]
    Unfinished,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Step {
    pub rate: u64,
    #[serde(rename = "long")]
    pub is_long: bool,
    /// The measured duration.
    pub seconds: f64,
    /// For a step that ended as soon as it had missed: the samples that it would have had.
    pub(crate) planned_samples: Option<u64>,
    /// `None` if the step ended early under a tighter budget, and says nothing of this one.
    #[serde(rename = "kept")]
    pub(crate) is_kept: Option<bool>,
    /// The latency at the budget's percentile.
    pub(crate) latency_ms: Option<f64>,
    /// Records that were due and never sent. They count as late.
    pub(crate) unsent: u64,
    #[serde(rename = "generator_limited")]
    pub(crate) is_generator_limit: bool,
    #[serde(rename = "consumers_behind")]
    pub(crate) are_consumers_behind: bool,
    #[serde(with = "crate::saved::coarse")]
    pub(crate) publish: Latency,
    #[serde(with = "crate::saved::coarse")]
    pub(crate) end_to_end: Latency,
}

impl Step {
    /// Sets the fields that depend on the budget.
    pub(super) fn judge(&mut self, budget: Budget) {
        let latency = budget.latency.choose(&self.publish, &self.end_to_end);
        let late = budget.count_late(latency).saturating_add(self.unsent);
        let samples = self.planned_samples.unwrap_or(latency.count().saturating_add(self.unsent));
        let has_missed = late > budget.late_max(samples) || latency.count() == 0 || self.are_consumers_behind;
        self.is_kept = (has_missed || self.planned_samples.is_none()).then_some(!has_missed);
        self.latency_ms = latency.percentile_ms(budget.percentile);
    }

    fn outcome(&self, budget: Budget) -> Option<Outcome> {
        let by = if self.is_generator_limit { Culprit::Generator } else { Culprit::Cluster };
        let is_near = self.latency_ms.is_some_and(|ms| ms < 2.0 * budget.ms);
        let verdict = if self.is_kept? { Verdict::Kept } else { Verdict::Missed { by, is_near } };
        Some(Outcome { rate: self.rate, is_long: self.is_long, verdict })
    }

    /// The outcome in words.
    pub(crate) fn describe(&self) -> String {
        let (word, causes): (&str, &[(bool, &str)]) = match self.is_kept {
            Some(true) => ("kept", &[]),
            None => ("ended early under another budget", &[]),
            Some(false) => (
                "missed",
                &[
                    (self.planned_samples.is_some(), ", ended early"),
                    (self.unsent > 0, ", not all sent"),
                    (self.are_consumers_behind, ", consumers fell behind"),
                    (self.is_generator_limit, ", the generator was the limit"),
                ],
            ),
        };
        causes.iter().filter(|(applies, _)| *applies).fold(word.to_owned(), |text, (_, cause)| text + cause)
    }
}

impl Curve {
    pub(super) fn outcomes(&self) -> Vec<Outcome> {
        self.steps.iter().filter_map(|step| step.outcome(self.budget)).collect()
    }

    /// Derives the capacity from the steps. `value_size` is the mean, in bytes.
    pub(super) fn conclude(&mut self, limit: Limit, value_size: u64) {
        let outcomes = self.outcomes();
        let rate = search::confirmed(&outcomes);
        self.capacity = Capacity {
            records_per_second: rate,
            bytes_per_second: rate.map(|rate| rate.saturating_mul(value_size)),
            headroom: rate.zip(self.workload_rate).map(|(rate, own)| rate as f64 / own as f64),
            missed_at: search::standing_misses(&outcomes).iter().map(|miss| miss.rate).min(),
            at_least: rate.is_some() && limit != Limit::Cluster,
            limit,
        };
    }

    /// The long step that has kept the capacity.
    pub(super) fn confirming_step(&self) -> Option<&Step> {
        let rate = self.capacity.records_per_second?;
        self.steps.iter().find(|step| step.rate == rate && step.is_long && step.is_kept == Some(true))
    }

    /// The step that stands for each rate, by rate: a long one before a short one, then one that was kept,
    /// then the last. A short step that was kept is left out if a long one has missed at no higher rate.
    pub(crate) fn points(&self) -> Vec<&Step> {
        let misses = search::standing_misses(&self.outcomes());
        let has_misled = |step: &Step| {
            !step.is_long
                && step.is_kept == Some(true)
                && misses.iter().any(|miss| miss.is_long && miss.rate <= step.rate)
        };
        let mut steps: Vec<&Step> =
            self.steps.iter().rev().filter(|step| step.is_kept.is_some() && !has_misled(step)).collect();
        steps.sort_by_key(|step| (step.rate, !step.is_long, step.is_kept != Some(true)));
        steps.dedup_by_key(|step| step.rate);
        steps
    }

    /// A run with this search's record counts and ending, for its exit code and its verdict.
    pub(crate) fn ending(&self) -> Run {
        Run {
            check: self.records,
            is_checked: self.is_checked,
            is_interrupted: self.is_interrupted,
            error: self.error.clone(),
            ..Run::default()
        }
    }

    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match self.ending().exit_code() {
            0 if self.keeps_no_rate() => EXIT_NO_RATE,
            code => code,
        }
    }

    /// Why the search ended, if a step failed or was interrupted.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        let ending = self.ending();
        (ending.exit_code() != 0).then(|| crate::summary::verdict(&ending))
    }

    #[must_use]
    pub fn is_finished(&self) -> bool {
        self.capacity.limit != Limit::Unfinished
    }

    #[must_use]
    pub fn keeps_no_rate(&self) -> bool {
        self.is_finished() && self.capacity.records_per_second.is_none()
    }

    /// The capacity for a cell of a table.
    #[must_use]
    pub fn figure(&self) -> String {
        match self.capacity.records_per_second {
            Some(rate) if self.capacity.at_least => format!("at least {}", count(rate)),
            Some(rate) => count(rate),
            None if self.is_finished() => "no rate".into(),
            None => "unknown".into(),
        }
    }

    /// The result in a few sentences.
    #[must_use]
    pub fn answer(&self) -> String {
        let Capacity { bytes_per_second, headroom, missed_at, limit, .. } = self.capacity;
        let budget = self.budget;
        let missed_at = missed_at.map_or("-".into(), count);
        let Some(bytes) = bytes_per_second else {
            return match limit {
                Limit::Unfinished => format!("The search ended before it confirmed a rate with {budget}."),
                Limit::Generator => format!(
                    "No rate keeps {budget}, but the generator was the limit even at {missed_at} records/s. \
                     Run it on a machine with idle CPUs."
                ),
                _ => format!("No rate keeps {budget}. The lowest rate tried was {missed_at} records/s."),
            };
        };
        let reason = match limit {
            Limit::Cluster => format!("{missed_at} records/s missed the budget repeatedly."),
            Limit::Generator => format!(
                "The generator was the limit at {missed_at} records/s: give it more CPUs, or raise \
                 producersPerTopic and consumerPerSubscription."
            ),
            Limit::MaxRate => "That is the highest rate that was allowed.".into(),
            Limit::MaxDisk => "A higher rate needs more than --max-disk.".into(),
            Limit::Unfinished => "The search did not finish.".into(),
        };
        let headroom = headroom.zip(self.workload_rate).map_or(String::new(), |(headroom, own)| {
            format!(" Headroom: {headroom:.2} times the workload's {} records/s.", count(own))
        });
        format!(
            "Capacity: {} records/s ({:.2} MB/s) with {budget}. {reason}{headroom}",
            self.figure(),
            bytes as f64 / 1e6
        )
    }

    pub(crate) fn to_json(&self) -> String {
        format!("{:#}\n", serde_json::json!(self))
    }

    pub(crate) fn from_json(text: &str) -> Result<Self, String> {
        let mut curve: Self = serde_json::from_str(text).map_err(|error| error.to_string())?;
        let checks = [
            ("budget", curve.budget.is_valid()),
            ("records", curve.records.fields().iter().all(|(_, count)| **count <= COUNT_MAX)),
            ("steps", curve.steps.len() <= STEPS_MAX && curve.steps.iter().all(|step| step.rate > 0)),
        ];
        match checks.iter().find(|(_, is_valid)| !is_valid) {
            Some((key, _)) => Err(format!("the field {key:?} is invalid")),
            None => Ok(curve),
        }
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// Ten seconds of `rate` records a second, each with the same latency.
    fn step(rate: u64, is_long: bool, latency_us: u64) -> Step {
        let mut publish = Latency::coarse();
        publish.record(latency_us, rate * 10);
        Step {
            rate,
            is_long,
            seconds: 10.0,
            planned_samples: None,
            is_kept: None,
            latency_ms: None,
            unsent: 0,
            is_generator_limit: false,
            are_consumers_behind: false,
            publish,
            end_to_end: Latency::coarse(),
        }
    }

    /// A search for a p99.9 of 10 ms. Each step has its rate, whether it is long, and its latency in µs.
    pub fn sample(label: &str, limit: Limit, steps: &[(u64, bool, u64)]) -> Curve {
        let budget = Budget::parse("p99.9=10ms").unwrap();
        let mut curve = Curve {
            format: FORMAT.into(),
            label: label.into(),
            budget,
            capacity: Capacity::default(),
            workload_rate: Some(1000),
            settings: Props::new(),
            started_ms: 7,
            records: Check::default(),
            is_checked: true,
            is_interrupted: false,
            error: None,
            warnings: Vec::new(),
            steps: steps.iter().map(|&(rate, is_long, us)| step(rate, is_long, us)).collect(),
        };
        curve.steps.iter_mut().for_each(|step| step.judge(budget));
        curve.conclude(limit, 1000);
        curve
    }

    fn judged(budget: &str, change: impl Fn(&mut Step)) -> Option<bool> {
        let mut step = step(999, false, 100);
        change(&mut step);
        step.judge(Budget::parse(budget).unwrap());
        step.is_kept
    }

    #[test]
    fn a_step_misses_by_late_or_unsent_records_or_by_a_backlog() {
        assert_eq!(judged("p99.9=10ms", |step| step.publish.record(20_000, 10)), Some(true));
        assert_eq!(judged("p99.9=10ms", |step| step.publish.record(20_000, 11)), Some(false));
        assert_eq!(judged("p99.9=10ms", |step| step.unsent = 11), Some(false));
        assert_eq!(judged("p99.9=10ms", |step| step.are_consumers_behind = true), Some(false));
        assert_eq!(judged("p99.9=10ms", |step| step.publish = Latency::coarse()), Some(false));
    }

    #[test]
    fn a_step_that_ended_early_counts_for_a_wider_budget_only_if_it_missed_that_too() {
        let ended_early = |step: &mut Step| {
            step.planned_samples = Some(100_000);
            step.publish.record(20_000, 90);
            step.publish.record(60_000, 30);
        };
        assert_eq!(
            ["p99.9=10ms", "p99.9=50ms"].map(|budget| judged(budget, ended_early)),
            [Some(false), None]
        );
    }

    #[test]
    fn the_answer_says_at_least_unless_the_cluster_was_the_limit() {
        let steps = [(2000, true, 900), (2180, false, 50_000)];
        let answers = [Limit::Cluster, Limit::Generator, Limit::MaxDisk, Limit::Unfinished]
            .map(|limit| sample("a", limit, &steps).answer());
        assert_eq!(
            answers[0],
            "Capacity: 2,000 records/s (2.00 MB/s) with publish p99.9 within 10 ms. 2,180 records/s missed the \
             budget repeatedly. Headroom: 2.00 times the workload's 1,000 records/s."
        );
        assert!(answers[1..].iter().all(|answer| answer.starts_with("Capacity: at least 2,000 records/s")));
    }

    #[test]
    fn lost_records_take_precedence_over_no_rate_in_the_exit_code() {
        let mut curve = sample("a", Limit::Cluster, &[(170, true, 50_000)]);
        assert_eq!(curve.exit_code(), EXIT_NO_RATE);
        curve.records.lost = 1;
        assert_eq!(curve.exit_code(), 2);
    }

    #[test]
    fn the_curve_leaves_out_refuted_misses_and_short_steps_that_misled() {
        let steps = [
            (1000, false, 70_000),
            (1000, false, 100),
            (4000, false, 100),
            (3000, true, 50_000),
            (2000, true, 200),
        ];
        let curve = sample("a", Limit::Cluster, &steps);
        let points: Vec<_> = curve.points().iter().map(|step| (step.rate, step.is_kept)).collect();
        assert_eq!(points, [(1000, Some(true)), (2000, Some(true)), (3000, Some(false))]);
    }

    /// Saved results have this form, and must still open.
    #[test]
    fn a_curve_keeps_its_keys_and_is_read_back() {
        let text = sample("a", Limit::Cluster, &[(2000, true, 900), (2180, false, 50_000)]).to_json();
        let saved = expect_test::expect_file!["../../snapshots/capacity.json"];
        saved.assert_eq(&text);
        assert_eq!(Curve::from_json(&text).unwrap().to_json(), text);
        let error = |from: &str, to: &str| Curve::from_json(&text.replace(from, to)).unwrap_err();
        assert_eq!(error("\"percentile\": 99.9", "\"percentile\": 100"), "the field \"budget\" is invalid");
        assert_eq!(error("\"rate\": 2000", "\"rate\": 0"), "the field \"steps\" is invalid");
        assert_eq!(
            error("\"lost\": 0", &format!("\"lost\": {}", u64::MAX)),
            "the field \"records\" is invalid"
        );
        assert!(error(":20000\"", ":x\"").contains("histogram"));
    }
}
