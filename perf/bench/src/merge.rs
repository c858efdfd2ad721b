//! Joins runs that loaded one cluster at the same time: rates and histograms are added, and timelines are
//! aligned by the machines' wall clocks.

use crate::compare;
use crate::result::{Interval, Run};
use std::collections::{BTreeMap, BTreeSet};

/// Runs that differ in one of these do not add up to one workload on one cluster.
const SAME: [&str; 3] = ["cluster id", "workload", "messageSize"];
/// Below this share of common time, the sum of the rates is more than the cluster carried.
const OVERLAP_MIN: f64 = 0.9;

/// `runs` is not empty.
pub fn merge(runs: &[Run], label: Option<&str>) -> Result<Run, String> {
    let first = &runs[0];
    let mut sum = Run {
        label: label.unwrap_or(&first.label).to_owned(),
        settings: first.settings.clone(),
        started_ms: runs.iter().map(|run| run.started_ms).min().unwrap_or_default(),
        is_checked: true,
        is_rate_held: true,
        ..Run::default()
    };
    let mut ids = BTreeSet::new();
    for (number, run) in (1..).zip(runs) {
        if let Some(id) = run.ids.iter().find(|id| !ids.insert(*id)) {
            return Err(format!("file {number} repeats run {id}, which would count twice"));
        }
        if let Some(key) = SAME.iter().find(|key| run.settings.get(**key) != first.settings.get(**key)) {
            return Err(format!(
                "files 1 and {number} differ in their {key}; use `corelog bench compare` for such runs"
            ));
        }
        for key in run.settings.keys().chain(first.settings.keys()) {
            if first.settings.get(key) != run.settings.get(key) {
                sum.settings.insert(key.clone(), "(differs)".into());
            }
        }
        sum.ids.extend(run.ids.iter().cloned());
        sum.seconds = sum.seconds.max(run.seconds);
        sum.target_rate += run.target_rate;
        sum.rates.iter_mut().zip(run.rates).for_each(|(sum, rate)| *sum += rate);
        sum.publish.add(&run.publish);
        sum.end_to_end.add(&run.end_to_end);
        let mut check = run.check;
        sum.check.fields().into_iter().zip(check.fields()).for_each(|((_, sum), (_, count))| *sum += *count);
        sum.is_checked &= run.is_checked;
        sum.is_rate_held &= run.is_rate_held;
        sum.is_generator_limit |= run.is_generator_limit;
        sum.is_interrupted |= run.is_interrupted;
        sum.error = sum.error.or(run.error.as_ref().map(|error| format!("run {number}: {error}")));
        sum.warnings.extend(run.warnings.iter().map(|warning| format!("Run {number}: {warning}")));
    }
    sum.warnings
        .extend(compare::differences(runs).iter().map(|what| format!("Among the merged runs, {what}.")));
    if runs.iter().any(|run| run.target_rate == 0) {
        sum.target_rate = 0;
    }

    let offset_s = |run: &Run| (run.started_ms - sum.started_ms) as f64 / 1000.0;
    let end_s =
        |run: &Run| offset_s(run) + run.intervals.last().map_or(0.0, |last| last.start_s + last.seconds);
    let last_start_s = runs.iter().map(|run| end_s(run) - run.seconds).fold(0.0, f64::max);
    let common_s = (runs.iter().map(end_s).fold(f64::MAX, f64::min) - last_start_s).max(0.0);
    if common_s < OVERLAP_MIN * sum.seconds {
        sum.warnings.push(format!(
            "The runs measured together for only {common_s:.0} of {:.0} s, so the summed rates overstate the load. \
             Start them with --start-at.",
            sum.seconds
        ));
    }

    // Slots are as wide as the coarsest timeline's points, and few enough for one plot.
    let mean_s = |run: &Run| (end_s(run) - offset_s(run)) / run.intervals.len().max(1) as f64;
    let width_s =
        runs.iter().map(|run| mean_s(run).round().max((end_s(run) / 600.0).ceil())).fold(1.0, f64::max);
    let mut slots: BTreeMap<u64, Interval> = BTreeMap::new();
    for run in runs {
        let mut own: BTreeMap<u64, Interval> = BTreeMap::new();
        for interval in &run.intervals {
            let slot = ((offset_s(run) + interval.start_s + interval.seconds / 2.0) / width_s) as u64;
            own.entry(slot)
                .and_modify(|earlier| earlier.append(interval))
                .or_insert_with(|| interval.clone());
        }
        for (slot, interval) in own {
            let joined = slots
                .entry(slot)
                .or_insert_with(|| Interval { start_s: slot as f64 * width_s, ..Interval::default() });
            joined.seconds = joined.seconds.max(interval.seconds);
            joined.is_warmup |= interval.is_warmup;
            joined.backlog += interval.backlog;
            joined.publish.add(&interval.publish);
            joined.end_to_end.add(&interval.end_to_end);
        }
    }
    sum.intervals = slots.into_values().collect();
    Ok(sum)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::result::tests::sample;

    #[test]
    fn percentiles_come_from_the_added_histograms() {
        let sum = merge(&[sample("a", 980, 100), sample("b", 20, 2000)], None).unwrap();
        // The mean of the two medians would be 1.05 ms.
        assert_eq!([50.0, 99.0].map(|at| sum.publish.percentile_ms(at)), [Some(0.1), Some(2.0)]);
        assert_eq!((sum.rates[0], sum.target_rate, sum.check.acknowledged), (1000.0, 1000, 10_000));
        assert!(sum.warnings.is_empty() && sum.intervals.iter().all(|one| one.publish.count() == 1000));
    }

    #[test]
    fn merge_aligns_partly_overlapping_runs_and_warns() {
        let sum = merge(&[Run { started_ms: 6000, ..sample("a", 1, 1) }, sample("b", 2, 1)], None).unwrap();
        let counts: Vec<u64> = sum.intervals.iter().map(|one| one.publish.count()).collect();
        assert_eq!(counts, [&[2; 6][..], &[3; 4], &[1; 6]].concat());
        assert!(sum.warnings[0].contains("only 4 of 10 s"));
    }

    #[test]
    fn merge_marks_a_setting_that_only_one_run_has() {
        let mut runs = [sample("a", 1, 1), sample("b", 1, 1)];
        runs[0].settings.insert("compression.type".into(), "zstd".into());
        for _ in 0..2 {
            assert_eq!(merge(&runs, None).unwrap().settings["compression.type"], "(differs)");
            runs.reverse();
        }
    }

    #[test]
    fn a_repeated_run_or_another_cluster_is_rejected() {
        assert!(merge(&[sample("a", 1, 1), sample("a", 1, 1)], None).unwrap_err().contains("repeats run a"));
        let mut other = sample("b", 1, 1);
        other.settings.insert("cluster id".into(), "x".into());
        assert!(merge(&[sample("a", 1, 1), other], None).unwrap_err().contains("cluster id"));
    }
}
