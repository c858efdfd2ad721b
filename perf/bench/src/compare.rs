//! Finds the differences between runs that would make a comparison of their results misleading.

use crate::Props;
use crate::result::Run;
use crate::target::SOFTWARE;
use std::collections::BTreeSet;

/// These settings identify the cluster, so they are expected to differ in a comparison.
pub const IDENTITY: [&str; 3] = ["bootstrap.servers", "cluster id", SOFTWARE];

/// Returns one warning for each reason why the runs are not comparable.
pub fn warnings(runs: &[Run]) -> Vec<String> {
    let mut reasons = differences(runs);
    reasons.extend(difference(runs, "the number of merged runs", |run| run.ids.len().to_string()));
    for run in runs.iter().filter(|_| runs.len() > 1) {
        reasons.extend(flaws(run).iter().map(|flaw| format!("{} {flaw}", run.label)));
    }
    reasons.iter().map(|reason| format!("Not directly comparable: {reason}.")).collect()
}

/// A predicate for each way in which the run fell short.
pub fn flaws(run: &Run) -> Vec<&'static str> {
    let flaws = [
        (run.is_interrupted || run.error.is_some(), "ended early"),
        (run.is_generator_limit, "was limited by the generator"),
        (!run.is_rate_held, "did not hold its rate"),
    ];
    flaws.iter().filter(|(has, _)| *has).map(|(_, flaw)| *flaw).collect()
}

/// A clause for each setting that differs, with each of its values once.
pub fn distinct_values(settings: &[Props]) -> Vec<String> {
    let keys: BTreeSet<&str> = settings.iter().flat_map(Props::keys).map(String::as_str).collect();
    let of_key = |key: &str| {
        let mut seen = BTreeSet::new();
        let values = settings.iter().map(|one| one.get(key).map_or("not set", String::as_str));
        let values: Vec<&str> = values.filter(|value| seen.insert(*value)).collect();
        (values.len() > 1).then(|| format!("{key} differs ({})", values.join(" / ")))
    };
    keys.into_iter().filter(|key| !IDENTITY.contains(key)).filter_map(of_key).collect()
}

/// A clause for each setting that differs, with the value of each run.
pub fn differences(runs: &[Run]) -> Vec<String> {
    let keys: BTreeSet<&str> = runs.iter().flat_map(|run| run.settings.keys()).map(String::as_str).collect();
    let of_key = |key: &str| {
        difference(runs, key, |run| run.settings.get(key).map_or("not set", String::as_str).to_owned())
    };
    keys.into_iter().filter(|key| !IDENTITY.contains(key)).filter_map(of_key).collect()
}

fn difference(runs: &[Run], name: &str, value: impl Fn(&Run) -> String) -> Option<String> {
    let values: Vec<String> = runs.iter().map(value).collect();
    values.iter().any(|value| *value != values[0]).then(|| format!("{name} differs ({})", values.join(" / ")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::result::tests::sample;
    use crate::{page, summary};

    #[test]
    fn comparison_warns_of_differences_between_runs_except_the_cluster_id() {
        let mut runs = [sample("a", 1, 1), sample("b", 1, 1)];
        runs[0].settings.insert("cluster id".into(), "x".into());
        runs[0].settings.insert(SOFTWARE.into(), "Kafka 4.4".into());
        assert!(warnings(&runs).is_empty());
        assert!(summary::text(&runs).contains("Kafka 4.4"));
        runs[0].settings.insert("acks".into(), "all".into());
        runs[1].settings.extend([("acks".into(), "1".into()), ("topic flush.ms".into(), "5".into())]);
        runs[1].is_interrupted = true;
        for reason in ["acks differs (all / 1)", "topic flush.ms differs (not set / 5)", "b ended early"] {
            assert!(summary::text(&runs).contains(reason) && page::html(&runs).contains(reason), "{reason}");
        }
        assert!(warnings(&runs[1..]).is_empty());
    }
}
