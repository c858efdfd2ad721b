//! A row that is measured again with the same binary, machine and length of rounds keeps its earlier takes.
//!
//! The pages show the take that is best for Kafka. `perf headline` without `--only` starts a new result.

use serde_json::{Value, json};

use super::Row;
use super::goals::{Goal, Reference};
use crate::rig::baseline::COMPILER_PERCENT_MAX;
use crate::rig::report::Bound;
use crate::rig::results::{Results, push};
use crate::rig::servers::KAFKA_ZGC;

/// A row's field with its earlier complete takes, oldest first.
const EARLIER_TAKES: &str = "earlier_takes";

impl Results {
    pub(super) fn keep_earlier_takes(&mut self, row: Row, earlier: &Self) {
        let mut take = earlier.row(row).clone();
        let is_same = |field: &str| take.pointer(field) == self.row(row).pointer(field);
        let fields =
            ["/corelog", "/seconds", "/environment/cpu", "/environment/cpus", "/environment/filesystem"];
        if take["state"] != "done" || !fields.into_iter().all(is_same) {
            return;
        }
        let mut takes = take.as_object_mut().and_then(|it| it.remove(EARLIER_TAKES)).unwrap_or_default();
        push(&mut takes, take);
        self.row_mut(row)[EARLIER_TAKES] = takes;
    }

    /// A copy of these results for each take of `goal`, or for each pair of takes if it compares two rows.
    pub(super) fn takes(&self, goal: Goal) -> impl Iterator<Item = Self> {
        self.takes_of(goal.row).into_iter().flat_map(move |take| match goal.reference {
            Reference::KafkaIn(row) if row != goal.row => take.takes_of(row),
            _ => vec![take],
        })
    }

    /// These results, and then a copy for each earlier take of `row`, in which that take replaces the row.
    pub(super) fn takes_of(&self, row: Row) -> Vec<Self> {
        let earlier = self.row(row)[EARLIER_TAKES].as_array().into_iter().flatten().map(|take: &Value| {
            let mut results = self.clone();
            *results.row_mut(row) = take.clone();
            results
        });
        std::iter::once(self.clone()).chain(earlier).collect()
    }

    /// The one of [`Self::takes`] in which Corelog is least ahead in `goal`.
    pub(super) fn best_for_kafka(&self, goal: Goal) -> Self {
        least_ahead(goal, self.takes(goal))
    }

    /// Like [`Self::best_for_kafka`], but a Kafka whose compiler was busy in any round has its best round.
    pub(super) fn take_for_page(&self, goal: Goal) -> Self {
        least_ahead(goal, self.takes(goal).map(|take| take.with_best_rounds(goal)))
    }

    /// Repeats the best round in the series of `goal` and of its probe, so that it becomes their median.
    fn with_best_rounds(mut self, goal: Goal) -> Self {
        let Some(row) = goal.kafka_row() else { return self };
        for side in ["kafka", KAFKA_ZGC] {
            let compiler = self.values(row, &format!("{side}.compiler_percent"));
            if compiler.iter().all(|percent| *percent < COMPILER_PERCENT_MAX) {
                continue;
            }
            let names = ["", "probe_"].map(|prefix| format!("{side}.{prefix}{}", goal.quantity));
            let sign = if matches!(goal.bound, Bound::AtLeast(_)) { 1.0 } else { -1.0 };
            let rounds = self.values(row, &names[0]).into_iter().map(|value| sign * value).enumerate();
            let Some((best, _)) = rounds.max_by(|one, other| one.1.total_cmp(&other.1)) else { continue };
            for name in names {
                let values = self.values(row, &name);
                if let Some(value) = values.get(best) {
                    self.row_mut(row)["series"][name.as_str()] = json!(vec![*value; values.len()]);
                }
            }
        }
        self
    }
}

fn least_ahead(goal: Goal, takes: impl Iterator<Item = Results>) -> Results {
    let lead = |take: &Results| goal.evaluate(take).times_better().unwrap_or(f64::INFINITY);
    takes.min_by(|one, other| lead(one).total_cmp(&lead(other))).expect("there is a latest take")
}

#[cfg(test)]
mod tests {
    use super::super::pages::{fair_pair, figures};
    use super::*;

    /// Each take has its binary, Kafka's throughput and its compiler's share. Corelog reaches 240 MB/s.
    fn measure(takes: &[(&str, f64, f64)]) -> Results {
        let mut results = Results::default();
        for &(binary, rate, compiler) in takes {
            let earlier = results.clone();
            results.0["corelog"] = json!(binary);
            results.reset(Row::Saturated);
            results.add_rounds(Row::Saturated, "corelog", &[("mb_per_s", 240.0)]);
            results.add_rounds(
                Row::Saturated,
                "kafka",
                &[("mb_per_s", rate), ("compiler_percent", compiler)],
            );
            results.row_mut(Row::Saturated)["state"] = json!("done");
            assert!(results.conclude(Row::Saturated, "", &earlier));
        }
        results
    }

    fn plain_pair(results: &Results, row: Row, quantity: &str) -> Option<[f64; 2]> {
        fair_pair(results, row, quantity).map(|pair| pair.figures)
    }

    fn kafka_in_summary(takes: &[(&str, f64, f64)]) -> Option<f64> {
        plain_pair(&measure(takes), Row::Saturated, "mb_per_s").map(|[_, kafka]| kafka)
    }

    #[test]
    fn every_table_shows_the_take_that_is_best_for_kafka() {
        let mut takes = [("a", 120.0, 1.0), ("a", 80.0, 1.0), ("a", 90.0, 1.0)];
        for _ in 0..takes.len() {
            assert_eq!(kafka_in_summary(&takes), Some(120.0));
            let goals = figures(&measure(&takes));
            assert!(goals.contains("| 240 MB/s | Kafka: 120 MB/s |"), "{goals}");
            takes.rotate_left(1);
        }
    }

    #[test]
    fn kafka_that_was_still_compiling_reaches_the_summary_only_if_it_beat_a_warmed_one() {
        assert_eq!(kafka_in_summary(&[("a", 120.0, 9.0), ("a", 80.0, 1.0)]), Some(120.0));
        assert_eq!(kafka_in_summary(&[("a", 60.0, 9.0), ("a", 80.0, 1.0)]), Some(80.0));
        assert_eq!(kafka_in_summary(&[("a", 120.0, 9.0), ("a", 80.0, 9.0)]), None);
    }

    #[test]
    fn page_has_kafkas_best_round_if_its_compiler_was_busy_in_one_and_the_terminal_has_the_median() {
        for (row, quantity, best) in [(Row::Large, "mb_per_s", 300.0), (Row::Zstd, "cpu_s_per_gb", 100.0)] {
            for (compiler, expected) in [(4.9, 200.0), (5.0, best)] {
                let mut results = Results::default();
                results.add_rounds(row, "corelog", &[(quantity, 50.0)]);
                for (value, percent) in [(100.0, 1.0), (200.0, compiler), (300.0, 1.0)] {
                    results.add_round(row, "kafka", &[(quantity, value), ("compiler_percent", percent)]);
                }
                results.row_mut(row)["state"] = json!("done");
                assert_eq!(plain_pair(&results, row, quantity), Some([50.0, expected]));
                assert!(figures(&results).contains("| Kafka: 200 "), "{quantity}");
            }
        }
    }

    #[test]
    fn throughput_on_xfs_is_paired_only_with_a_warmed_kafka_on_xfs() {
        let pair = |compiler: Option<f64>| {
            let mut results = measure(&[("a", 60.0, 1.0)]);
            results.reset(Row::SaturatedXfs);
            results.add_rounds(Row::SaturatedXfs, "corelog", &[("mb_per_s", 220.0)]);
            results.row_mut(Row::SaturatedXfs)["state"] = json!("done");
            if let Some(compiler) = compiler {
                let figures = [("mb_per_s", 80.0), ("compiler_percent", compiler)];
                results.add_rounds(Row::Saturated, KAFKA_ZGC, &figures);
            }
            plain_pair(&results, Row::SaturatedXfs, "mb_per_s")
        };
        assert_eq!([Some(1.0), Some(9.0), None].map(pair), [Some([220.0, 80.0]), None, None]);
    }

    #[test]
    fn pair_of_two_rows_survives_a_retake_of_both() {
        let mut results = Results::default();
        for (own, kafka) in [(200.0, 100.0), (240.0, 80.0)] {
            let earlier = results.clone();
            for (row, side, rate) in [(Row::SaturatedXfs, "corelog", own), (Row::Saturated, KAFKA_ZGC, kafka)]
            {
                results.reset(row);
                results.add_rounds(row, side, &[("mb_per_s", rate)]);
                results.row_mut(row)["state"] = json!("done");
                assert!(results.conclude(row, "", &earlier));
            }
        }
        assert_eq!(plain_pair(&results, Row::SaturatedXfs, "mb_per_s"), Some([200.0, 100.0]));
    }

    #[test]
    fn rounds_of_different_lengths_make_no_pair_and_no_takes_of_one_row() {
        let mut results = measure(&[("a", 60.0, 1.0)]);
        results.add_rounds(Row::Saturated, KAFKA_ZGC, &[("mb_per_s", 80.0)]);
        results.add_rounds(Row::SaturatedXfs, "corelog", &[("mb_per_s", 220.0)]);
        results.row_mut(Row::SaturatedXfs)["state"] = json!("done");
        assert_eq!(plain_pair(&results, Row::SaturatedXfs, "mb_per_s"), Some([220.0, 80.0]));
        let earlier = results.clone();
        results.row_mut(Row::Saturated)["seconds"] = json!(30.0);
        results.keep_earlier_takes(Row::Saturated, &earlier);
        assert_eq!(plain_pair(&results, Row::SaturatedXfs, "mb_per_s"), None);
    }

    #[test]
    fn another_binary_drops_the_earlier_takes() {
        assert_eq!(kafka_in_summary(&[("a", 120.0, 1.0), ("a", 110.0, 1.0), ("b", 80.0, 1.0)]), Some(80.0));
    }
}
