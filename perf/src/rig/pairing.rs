//! Decides whether a figure of Kafka may stand beside one of Corelog.
//!
//! [`check`] is enough for a goal:
//! - Both figures are of the same machine and the same file system.
//! - A latency or a CPU share is compared only at one rate, which both brokers held. Behind a backlog, a
//!   latency grows with the length of the round.
//! - Kafka's tail is not explained by the host's pauses, unless it is shorter than Corelog's even so.
//!
//! A page has a ratio to Kafka only for a *fair pair*, which also has no [`Flaw`].

use std::fmt;

use serde_json::Value;

use crate::rig::baseline::COMPILER_PERCENT_MAX;
use crate::rig::report::HELD_PERCENT_MIN;
use crate::rig::results::{Results, median, number, sorted};
use crate::rig::servers::KAFKA_ZGC;

/// The series of one side in one row.
#[derive(Clone, Copy)]
pub(crate) struct Side<'a> {
    pub row: &'a str,
    pub name: &'a str,
}

/// Two figures that a page for users may show, and how they were taken.
pub(crate) struct Pair {
    /// Corelog's, then Kafka's.
    pub figures: [f64; 2],
    pub is_of_zgc: bool,
    /// The number of rounds of the side that has fewer.
    pub rounds: usize,
    /// The length of a round, unless it is an event or an amount of work.
    pub seconds: Option<f64>,
    /// The part of the result that describes the machine and the binary.
    pub origin: Value,
}

/// Why two figures are not compared.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Mismatch {
    Machine,
    FileSystem,
    Backlog,
    Rate,
    Disturbed,
}

/// Why two figures that may be compared are still no fair pair.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Flaw {
    Disturbed,
    Compiling,
    Busy,
    FewRounds,
    Untuned,
}

/// What a result's page shows of one quantity of Kafka.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Shown {
    Nothing,
    Figure,
    FigureAndRatio,
}

/// Where a side had its log dirs.
#[derive(PartialEq)]
enum Volume {
    DataFolder,
    NewExt4,
    NewXfs,
}

/// A row's field that is `true` if the Kafka with ZGC ran in the data folder, and not on a new XFS.
pub(crate) const ZGC_IN_DATA_FOLDER: &str = "zgc_in_data_folder";
/// A median latency from which on a client that reports no rate has a backlog.
pub(crate) const BACKLOG_MS: f64 = 500.0;
pub const ROUNDS_MIN: usize = 3;
/// The share of all CPUs that the nodes, the generator and the network used.
pub(crate) const USED: &str = "used_percent";
/// From this load of its CPUs on, Kafka's latency is that of a broker without CPU to spare.
pub(crate) const USED_PERCENT_MAX: f64 = 80.0;
/// The share of all CPUs that other processes and the host took.
pub(crate) const FOREIGN: &str = "foreign_percent";
pub(crate) const FOREIGN_PERCENT_MAX: f64 = 10.0;
pub(crate) const HELD: &str = "held_percent";
const COMPILER: &str = "compiler_percent";

/// Checks that `quantity` may be compared between the two sides.
pub(crate) fn check(
    results: &Results,
    quantity: &str,
    corelog: Side<'_>,
    kafka: Side<'_>,
) -> Result<(), Mismatch> {
    let sides = [corelog, kafka];
    let differs = |key: &str| {
        let [one, other] = sides.map(|side| &results.row(side.row)["environment"][key]);
        one != other
    };
    if differs("cpu") || differs("cpus") {
        return Err(Mismatch::Machine);
    }
    let volume = corelog.volume(results);
    if volume != kafka.volume(results) || (volume == Volume::DataFolder && differs("filesystem")) {
        return Err(Mismatch::FileSystem);
    }
    if depends_on_rate(quantity) {
        check_rate(results, sides)?;
    }
    // A pause can only lengthen a tail, so it cannot explain why Kafka won.
    let tails = sides.map(|side| side.median(results, quantity));
    let has_kafka_won = matches!(tails, [Some(own), Some(other)] if other <= own);
    if !has_kafka_won && results.is_hosts(kafka.row, &format!("{}.{quantity}", kafka.name)) {
        return Err(Mismatch::Disturbed);
    }
    Ok(())
}

fn check_rate(results: &Results, sides: [Side<'_>; 2]) -> Result<(), Mismatch> {
    if sides.iter().any(|side| side.has_backlog(results)) {
        return Err(Mismatch::Backlog);
    }
    match sides.map(|side| side.median(results, "requests_per_s")) {
        [Some(one), Some(other)] if 100.0 * one.min(other) < HELD_PERCENT_MIN * one.max(other) => {
            Err(Mismatch::Rate)
        }
        _ => Ok(()),
    }
}

/// Checks what the series of both sides can show, except whether Kafka was warm: that depends on the command.
pub(crate) fn check_rounds(
    results: &Results,
    quantity: &str,
    corelog: Side<'_>,
    kafka: Side<'_>,
) -> Result<(), Flaw> {
    let sides = [corelog, kafka];
    if sides.iter().any(|side| side.values(results, quantity).len() < ROUNDS_MIN) {
        return Err(Flaw::FewRounds);
    }
    // Without CPU to spare, a latency measures Kafka's queues. Its throughput and its CPU time still count.
    let is_busy = is_latency(quantity) && (kafka.is_busy(results) || check_rate(results, sides).is_err());
    if is_busy || kafka.has_backlog(results) {
        return Err(Flaw::Busy);
    }
    let is_disturbed =
        |side: &Side<'_>| side.median(results, FOREIGN).is_some_and(|it| it > FOREIGN_PERCENT_MAX);
    if (is_latency(quantity) || depends_on_rate(quantity)) && sides.iter().any(is_disturbed) {
        return Err(Flaw::Disturbed);
    }
    Ok(())
}

/// Checks for a fair pair in `json`, the saved report of `command`. The error is the reason.
pub(crate) fn check_report(command: &str, json: &Value, row: &str, quantity: &str) -> Result<(), String> {
    let results = Results(json["result"].clone());
    let [corelog, kafka] = ["corelog", "kafka"].map(|name| Side { row, name });
    let [own_rounds, other_rounds] = [corelog, kafka].map(|side| side.values(&results, quantity).len());
    if own_rounds == 0 || other_rounds == 0 {
        return Err("a broker was not measured".to_owned());
    }
    // `perf background` leaves a failed round of Kafka out.
    if (command == "background" && other_rounds < own_rounds) || json["failures"].get(0).is_some() {
        return Err("a round failed".to_owned());
    }
    check(&results, quantity, corelog, kafka).map_err(|mismatch| mismatch.to_string())?;
    let checked = match (command, row, quantity) {
        // Kafka's one fetcher also copies the new replica, and both producers wait for that fetcher.
        ("background", ..) if quantity != "took_s" && !quantity.starts_with("quiet_") => Err(Flaw::Untuned),
        // The reads occupy Kafka's one network thread.
        ("tiered", "produces", _) => Err(Flaw::Untuned),
        // The work of a start or a fail-over falls to a new JVM in production too.
        _ if row == "start" || json["baseline"].is_null() => Ok(()),
        _ if kafka.is_warm(&results).unwrap_or_else(|| was_warmed(&json["baseline"])) => Ok(()),
        _ => Err(Flaw::Compiling),
    };
    checked.and(check_rounds(&results, quantity, corelog, kafka)).map_err(|flaw| flaw.reason().to_owned())
}

/// Whether each warm-up was complete, and Kafka's compiler then stayed idle.
fn was_warmed(baseline: &Value) -> bool {
    let warm_ups = baseline["warm_ups"].as_array().map_or(&[][..], Vec::as_slice);
    let measured = warm_ups.iter().filter_map(|it| it["measured_compiler_percent"].as_f64());
    warm_ups.iter().all(|it| it["hit_cap"] != true)
        && median(&sorted(measured.collect())).is_some_and(|it| it < COMPILER_PERCENT_MAX)
}

/// Decides what a page shows of each of `quantities`, which are all of Kafka's row. A figure in which Kafka
/// is ahead is never hidden. The conditions of the rounds accompany any figure, without a ratio.
pub(crate) fn shown(
    results: &Results,
    quantities: &[&str],
    [corelog, kafka]: [Side<'_>; 2],
    is_fair: impl Fn(&str) -> bool,
) -> Vec<Shown> {
    let is_paced = kafka.median(results, HELD).is_some();
    let is_condition = |quantity: &str| {
        ["probe_", "scan_", "bare_", "send_delay_"].iter().any(|prefix| quantity.starts_with(prefix))
            || (quantity.ends_with("_percent") && !matches!(quantity, "cpu_percent" | "idle_percent"))
            || matches!(quantity, "times" | "partitions" | "lost_packets")
            || (quantity == "requests_per_s" && is_paced)
    };
    let is_kafka_ahead = |quantity: &str| {
        let is_more_better = quantity.ends_with("_per_s") || quantity.ends_with("_per_cpu_s");
        let [own, other] = [corelog, kafka].map(|side| sorted(side.values(results, quantity)));
        let leads =
            |(own, other): (f64, f64)| number(own) != number(other) && (other > own) == is_more_better;
        let longest = own.last().copied().zip(other.last().copied()).filter(|_| quantity == "max_ms");
        // A ratio to a broker's own quiet latency does not say which is ahead.
        !quantity.ends_with("_times_quiet")
            && median(&own).zip(median(&other)).into_iter().chain(longest).any(leads)
    };
    let judge = |quantity: &str| match quantity {
        _ if is_condition(quantity) => None,
        _ if is_fair(quantity) => Some(Shown::FigureAndRatio),
        _ if is_kafka_ahead(quantity) => Some(Shown::Figure),
        _ => Some(Shown::Nothing),
    };
    let judged: Vec<_> = quantities.iter().map(|quantity| judge(quantity)).collect();
    let has_figure = judged.iter().flatten().any(|it| *it != Shown::Nothing);
    judged
        .into_iter()
        .map(|it| it.unwrap_or(if has_figure { Shown::Figure } else { Shown::Nothing }))
        .collect()
}

/// True of any name with a quantile or a maximum in it, such as `quiet_p99_ms`.
fn is_latency(quantity: &str) -> bool {
    let is_quantile = |word: &str| word.strip_prefix('p').is_some_and(|it| it.parse::<u32>().is_ok());
    quantity.split('_').any(|word| is_quantile(word) || matches!(word, "max" | "longest"))
}

/// True of a CPU share, and of a quantile such as `p99_ms`.
fn depends_on_rate(quantity: &str) -> bool {
    let is_quantile =
        quantity.strip_prefix('p').is_some_and(|it| it.starts_with(|c: char| c.is_ascii_digit()));
    is_quantile || matches!(quantity, "max_ms" | "cpu_percent")
}

impl Side<'_> {
    pub(crate) fn median(self, results: &Results, quantity: &str) -> Option<f64> {
        results.median(self.row, &format!("{}.{quantity}", self.name))
    }

    /// Whether Kafka's compiler was idle in the median round. `None` if the row does not record that.
    pub(crate) fn is_warm(self, results: &Results) -> Option<bool> {
        self.median(results, COMPILER).map(|it| it < COMPILER_PERCENT_MAX)
    }

    fn values(self, results: &Results, quantity: &str) -> Vec<f64> {
        results.values(self.row, &format!("{}.{quantity}", self.name))
    }

    /// `server_percent` is of the server's one CPU, and `cpu_percent` of one core for a whole cluster.
    fn is_busy(self, results: &Results) -> bool {
        let cpus = results.row(self.row)["environment"]["cpus"].as_f64();
        let cluster = self.median(results, "cpu_percent").zip(cpus).map(|(percent, cpus)| percent / cpus);
        let others = [USED, "machine_percent", "server_percent"].map(|it| self.median(results, it));
        others.into_iter().chain([cluster]).flatten().any(|percent| percent >= USED_PERCENT_MAX)
    }

    fn has_backlog(self, results: &Results) -> bool {
        match self.median(results, HELD) {
            Some(held) => held < HELD_PERCENT_MIN,
            None => self.median(results, "p50_ms").is_some_and(|p50| p50 >= BACKLOG_MS),
        }
    }

    fn volume(self, results: &Results) -> Volume {
        let is_zgc_on_xfs = self.name == KAFKA_ZGC && results.row(self.row)[ZGC_IN_DATA_FOLDER] != true;
        if is_zgc_on_xfs || self.row.ends_with("xfs") {
            Volume::NewXfs
        } else if self.row.ends_with("ext4") {
            Volume::NewExt4
        } else {
            Volume::DataFolder
        }
    }
}

impl Flaw {
    pub(crate) fn reason(self) -> &'static str {
        match self {
            Self::Disturbed => "other processes or the host took too much CPU",
            Self::Compiling => "Kafka was still compiling",
            Self::Busy => "Kafka was too busy at this rate",
            Self::FewRounds => "there are too few rounds",
            Self::Untuned => "Kafka was not tuned for this work",
        }
    }
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Machine => "Kafka ran on another machine",
            Self::FileSystem => "Kafka ran on another file system",
            Self::Backlog => "a rate was not held",
            Self::Rate => "the rates differ",
            Self::Disturbed => "Kafka's figure is the host's",
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Compares `quantity` in one row that has these figures.
    fn verdict(quantity: &str, figures: &[(&str, f64)]) -> Result<(), Mismatch> {
        let mut results = Results::default();
        figures.iter().for_each(|(series, value)| results.add("row", series, *value));
        let [corelog, kafka] = ["corelog", "kafka"].map(|name| Side { row: "row", name });
        check(&results, quantity, corelog, kafka)
    }

    #[test]
    fn latency_and_cpu_are_compared_only_at_one_rate_that_both_held() {
        let rates = |kafka| [("corelog.requests_per_s", 1000.0), ("kafka.requests_per_s", kafka)];
        for quantity in ["p50_ms", "p999_ms", "p99_us", "max_ms", "cpu_percent"] {
            assert_eq!(verdict(quantity, &rates(995.0)), Ok(()));
            assert_eq!(verdict(quantity, &rates(400.0)), Err(Mismatch::Rate));
            assert_eq!(verdict(quantity, &rates(1100.0)), Err(Mismatch::Rate));
            for backlog in
                [("kafka.held_percent", 35.0), ("corelog.held_percent", 90.0), ("kafka.p50_ms", 900.0)]
            {
                assert_eq!(verdict(quantity, &[backlog]), Err(Mismatch::Backlog));
            }
        }
        for quantity in ["mb_per_s", "cpu_s_per_gb", "partitions"] {
            assert_eq!(verdict(quantity, &rates(400.0)), Ok(()));
        }
    }

    #[test]
    fn tail_of_kafka_that_the_host_explains_is_compared_only_if_it_wins() {
        let tails =
            |own, probe| [("corelog.p99_ms", own), ("kafka.p99_ms", 16.0), ("kafka.probe_p99_ms", probe)];
        assert_eq!(verdict("p99_ms", &tails(2.0, 11.0)), Err(Mismatch::Disturbed));
        assert_eq!(verdict("p99_ms", &tails(2.0, 1.0)), Ok(()));
        assert_eq!(verdict("p99_ms", &tails(28.0, 11.0)), Ok(()));
    }

    #[test]
    fn busy_kafka_has_a_fair_throughput_and_cpu_share_but_no_fair_latency() {
        for load in
            [("cpu_percent", 169.0), (USED, 80.0), ("machine_percent", 99.0), ("server_percent", 86.0)]
        {
            for (quantity, expected) in [
                ("p99_ms", Err(Flaw::Busy)),
                ("quiet_p50_us", Err(Flaw::Busy)),
                ("longest_ms", Err(Flaw::Busy)),
                ("mb_per_s", Ok(())),
                ("cpu_s_per_gb", Ok(())),
            ] {
                let mut results = Results::default();
                results.row_mut("row")["environment"] = json!({ "cpus": 2 });
                results.add_rounds("row", "corelog", &[(quantity, 1.0)]);
                results.add_rounds("row", "kafka", &[(quantity, 9.0)]);
                let [corelog, kafka] = ["corelog", "kafka"].map(|name| Side { row: "row", name });
                assert_eq!(check_rounds(&results, quantity, corelog, kafka), Ok(()));
                results.add_rounds("row", "kafka", &[load]);
                assert_eq!(
                    check_rounds(&results, quantity, corelog, kafka),
                    expected,
                    "{quantity}, {load:?}"
                );
            }
        }
    }

    /// A report of `perf background` in which both brokers have three rounds of `quantity`.
    fn rebuild(quantity: &str) -> Value {
        let mut results = Results::default();
        results.add_rounds("follower", "corelog", &[(quantity, 2.0)]);
        results.add_rounds("follower", "kafka", &[(quantity, 200.0)]);
        let warm_up = json!({ "hit_cap": false, "measured_compiler_percent": 1.0 });
        json!({ "result": results.0, "baseline": { "warm_ups": [warm_up] } })
    }

    #[test]
    fn rebuild_is_a_fair_pair_only_in_its_duration_and_before_it_begins() {
        let is_fair =
            |quantity: &str| check_report("background", &rebuild(quantity), "follower", quantity).is_ok();
        for quantity in ["took_s", "quiet_p99_ms"] {
            assert!(is_fair(quantity), "{quantity}");
        }
        for quantity in ["p99_ms", "p99_times_quiet", "longest_ms", "queue_kib", "second_producer_mb_per_s"] {
            assert!(!is_fair(quantity), "{quantity}");
        }
    }

    #[test]
    fn rebuild_is_no_fair_pair_if_a_round_of_kafka_failed_or_kafka_was_not_warmed() {
        for (pointer, value) in [
            ("/result/rows/follower/series/corelog.took_s", json!([2.0, 2.0, 2.0, 2.0])),
            ("/baseline/warm_ups", json!([])),
            ("/baseline/warm_ups/0/hit_cap", json!(true)),
        ] {
            let mut report = rebuild("took_s");
            *report.pointer_mut(pointer).unwrap() = value;
            assert!(check_report("background", &report, "follower", "took_s").is_err(), "{pointer}");
        }
    }

    #[test]
    fn figures_are_compared_only_on_one_file_system() {
        let mut results = Results::default();
        results.row_mut("cold")[ZGC_IN_DATA_FOLDER] = json!(true);
        for (own_row, row, name, is_like) in [
            ("steady", "steady", "kafka", true),
            ("steady", "steady", KAFKA_ZGC, false),
            ("xfs", "steady", "kafka", false),
            ("xfs", "steady", KAFKA_ZGC, true),
            ("saturated-ext4", "saturated", "kafka", false),
            ("saturated-ext4", "saturated", KAFKA_ZGC, false),
            ("cold", "cold", KAFKA_ZGC, true),
            ("xfs", "cold", KAFKA_ZGC, false),
        ] {
            let verdict =
                check(&results, "mb_per_s", Side { row: own_row, name: "corelog" }, Side { row, name });
            assert_eq!(verdict.err(), (!is_like).then_some(Mismatch::FileSystem), "{own_row}, {row}, {name}");
        }
    }
}
