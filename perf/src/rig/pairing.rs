//! Decides whether a figure of Kafka may stand beside one of Corelog. The manual, the README and the
//! headline's goals use it.
//!
//! Invariants:
//! - Both figures are of the same machine and the same file system.
//! - A latency or a CPU share is compared only at one rate, which both brokers held. Behind a backlog, a
//!   latency grows with the length of the round.
//! - Kafka's tail is not explained by the host's pauses, unless it is shorter than Corelog's even so.

use std::fmt;

use serde_json::Value;

use crate::rig::report::HELD_PERCENT_MIN;
use crate::rig::results::Results;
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
        if sides.iter().any(|side| side.has_backlog(results)) {
            return Err(Mismatch::Backlog);
        }
        if let [Some(one), Some(other)] = sides.map(|side| side.median(results, "requests_per_s"))
            && 100.0 * one.min(other) < HELD_PERCENT_MIN * one.max(other)
        {
            return Err(Mismatch::Rate);
        }
    }
    // A pause can only lengthen a tail, so it cannot explain why Kafka won.
    let tails = sides.map(|side| side.median(results, quantity));
    let has_kafka_won = matches!(tails, [Some(own), Some(other)] if other <= own);
    if !has_kafka_won && results.is_hosts(kafka.row, &format!("{}.{quantity}", kafka.name)) {
        return Err(Mismatch::Disturbed);
    }
    Ok(())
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

    fn has_backlog(self, results: &Results) -> bool {
        match self.median(results, "held_percent") {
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
