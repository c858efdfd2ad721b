//! The goals, each a ratio of two medians, and whether a result meets them.

use super::Row;
use super::keyed::report::limits;
use crate::rig::baseline::COMPILER_PERCENT_MAX;
use crate::rig::pairing::{self, Mismatch, Side};
use crate::rig::pauses::{self, HOSTS_MARK};
use crate::rig::report::Bound;
use crate::rig::report::Bound::{AtLeast, AtMost};
use crate::rig::results::{Results, number};
use crate::rig::servers::KAFKA_ZGC;

#[derive(Clone, Copy)]
pub(super) struct Goal {
    pub title: &'static str,
    pub row: Row,
    /// Corelog's series, without the server's name.
    pub quantity: &'static str,
    unit: &'static str,
    pub reference: Reference,
    pub bound: Bound,
}

/// The figure that Corelog's is divided by.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Reference {
    /// The better figure of the default Kafka and the one with ZGC, among those that [`pairing`] allows.
    Kafka,
    /// The same of another row, for the rows on loop devices that only Corelog runs.
    KafkaIn(Row),
    /// A series of the bare server.
    Bare(&'static str),
    /// Another series of Corelog, and its label in the table.
    Own(&'static str, &'static str),
}

/// A goal with the figures of a result.
pub(super) struct GoalResult {
    pub goal: Goal,
    own: Option<f64>,
    other: Option<f64>,
    /// Why there is no `other`, although Kafka was measured.
    pub mismatch: Option<Mismatch>,
    /// The probe beside each of the two.
    probes: [Option<f64>; 2],
    /// Whether the Kafka with ZGC was the better one.
    pub is_of_zgc: bool,
    /// The number of rounds of the side that has fewer.
    pub rounds: usize,
    /// Kafka's compiler was not idle in the median round, which favours Corelog.
    pub is_kafka_cold: bool,
    /// Whether the clients or the machine, and not the broker, limited either of the two compared figures.
    pub is_limited: bool,
    pub is_skipped: bool,
}

use Reference::{Bare, Kafka, KafkaIn, Own};

const fn goal(
    title: &'static str,
    row: Row,
    (quantity, unit): (&'static str, &'static str),
    reference: Reference,
    bound: Bound,
) -> Goal {
    Goal { title, row, quantity, unit, reference, bound }
}

/// A bound with this limit only says which direction is better.
const NO_GOAL: f64 = f64::NAN;
const CPU: (&str, &str) = ("cpu_percent", "%");
const P99: (&str, &str) = ("p99_ms", "ms");
const P50: (&str, &str) = ("p50_ms", "ms");
const P90: (&str, &str) = ("p90_ms", "ms");
const P999: (&str, &str) = ("p999_ms", "ms");
const BYTES: (&str, &str) = ("mb_per_s", "MB/s");
const REQUESTS: (&str, &str) = ("requests_per_s", "requests/s");
const HELD: (&str, &str) = ("held_percent", "%");
const CPU_PER_GB: (&str, &str) = ("cpu_s_per_gb", "s/GB");
const OWN_P50: Reference = Own("p50_ms", "own p50");
const STEADY: &str = "Three replicas, 16 MB/s for 5 minutes: p99";
const EXT4: &str = "Three replicas, 16 MB/s on journalled ext4: p99";
const XFS: &str = "Three replicas, 16 MB/s on XFS: p99";
const COLD: &str = "Small produces beside four cold readers: p99";
const PACED_P90: &str = "Small produces beside 100 MB/s of batches: p90";
const PACED_P99: &str = "Small produces beside 100 MB/s of batches: p99";
const BESIDE_REQUESTS: &str = "Small produces beside a flood of requests: p50";
const BESIDE_BATCHES: &str = "Small produces beside a flood of batches: p50";
const QUIET_P50: Reference = Own("quiet_p50_ms", "own quiet p50");
const QUIET_P99: Reference = Own("quiet_p99_ms", "own quiet p99");
const FETCHES: &str = "One core, hot fetches of 1 MiB: CPU";
const LARGE: &str = "One core, large produces";
const SMALL: &str = "One core, one small record a request";

pub(super) const KEYED_GOALS: [Goal; 10] = [
    goal("Keyed, 2,000 a second, Java: broker CPU", Row::Keyed, CPU, Kafka, AtMost(0.25)),
    goal("Keyed, 2,000 a second, librdkafka: broker CPU", Row::Librdkafka, CPU, Kafka, AtMost(0.25)),
    goal("Keyed, 2,000 a second, TLS: broker CPU", Row::Tls, CPU, Kafka, AtMost(0.25)),
    goal("Keyed, 2,000 a second: end-to-end p99", Row::Keyed, P99, Kafka, AtMost(NO_GOAL)),
    goal("Keyed, 10,000 a second: end-to-end p99", Row::Busy, P99, Kafka, AtMost(NO_GOAL)),
    goal(
        "Keyed, 2,000 a second: system calls",
        Row::Syscalls,
        ("syscalls_per_s", "a second"),
        Own("records_per_s", "records"),
        AtMost(12.0),
    ),
    goal(
        "Keyed, 500 a second: CPU on 32 shards",
        Row::Shards,
        CPU,
        Own("few.cpu_percent", "1 shard"),
        AtMost(1.4),
    ),
    goal(
        "Keyed, 500 a second: CPU with 1,200 partitions",
        Row::Partitions,
        CPU,
        Own("few.cpu_percent", "12 partitions"),
        AtMost(1.2),
    ),
    goal("Three replicas, 16 MB/s: CPU", Row::Replicated, CPU, Bare("cpu_percent"), AtMost(1.25)),
    goal("Three replicas, 16 MB/s: p50", Row::Replicated, P50, Bare("p50_ms"), AtMost(1.1)),
];

pub(super) const GOALS: [Goal; 41] = [
    goal(STEADY, Row::Steady, P99, Kafka, AtMost(0.01)),
    goal(STEADY, Row::Steady, P99, OWN_P50, AtMost(4.0)),
    goal(EXT4, Row::Ext4, P99, KafkaIn(Row::Steady), AtMost(0.01)),
    goal(EXT4, Row::Ext4, P99, OWN_P50, AtMost(4.0)),
    goal(XFS, Row::Xfs, P99, KafkaIn(Row::Steady), AtMost(0.01)),
    goal(XFS, Row::Xfs, P99, OWN_P50, AtMost(4.0)),
    goal("Three replicas, 16 MB/s: CPU of the nodes", Row::Steady, CPU, Kafka, AtMost(NO_GOAL)),
    goal(COLD, Row::Cold, P99, Kafka, AtMost(0.1)),
    goal(COLD, Row::Cold, P99, QUIET_P99, AtMost(4.0)),
    goal(PACED_P90, Row::Paced, P90, Kafka, AtMost(NO_GOAL)),
    goal(PACED_P90, Row::Paced, P90, Own("quiet_p90_ms", "own quiet p90"), AtMost(2.0)),
    goal(PACED_P99, Row::Paced, P99, Kafka, AtMost(NO_GOAL)),
    goal(PACED_P99, Row::Paced, P99, QUIET_P99, AtMost(3.0)),
    goal(BESIDE_REQUESTS, Row::Requests, P50, Kafka, AtMost(NO_GOAL)),
    goal(BESIDE_REQUESTS, Row::Requests, P50, QUIET_P50, AtMost(3.0)),
    goal("Small produces served beside a flood of requests", Row::Requests, HELD, Kafka, AtLeast(NO_GOAL)),
    goal(
        "That flood of requests",
        Row::Requests,
        ("neighbour_requests_per_s", "requests/s"),
        Kafka,
        AtLeast(NO_GOAL),
    ),
    goal(BESIDE_BATCHES, Row::Batches, P50, Kafka, AtMost(NO_GOAL)),
    goal(BESIDE_BATCHES, Row::Batches, P50, QUIET_P50, AtMost(3.0)),
    goal("Small produces served beside a flood of batches", Row::Batches, HELD, Kafka, AtLeast(NO_GOAL)),
    goal("That flood of batches", Row::Batches, ("neighbour_mb_per_s", "MB/s"), Kafka, AtLeast(NO_GOAL)),
    goal("Three replicas, saturated: throughput", Row::Saturated, BYTES, Kafka, AtLeast(4.0)),
    goal("Three replicas, saturated: p99.9", Row::Saturated, P999, Kafka, AtMost(1.0)),
    goal("Saturated, on a new ext4: p99.9", Row::SaturatedExt4, P999, KafkaIn(Row::Saturated), AtMost(1.0)),
    goal(
        "Saturated, on a new XFS: throughput",
        Row::SaturatedXfs,
        BYTES,
        KafkaIn(Row::Saturated),
        AtLeast(4.0),
    ),
    goal("Saturated, on a new XFS: p99.9", Row::SaturatedXfs, P999, KafkaIn(Row::Saturated), AtMost(1.0)),
    goal(LARGE, Row::Large, BYTES, Kafka, AtLeast(NO_GOAL)),
    goal(LARGE, Row::Large, BYTES, Bare("mb_per_s"), AtLeast(0.95)),
    goal(SMALL, Row::Small, REQUESTS, Kafka, AtLeast(3.0)),
    goal(SMALL, Row::Small, REQUESTS, Bare("requests_per_s"), AtLeast(NO_GOAL)),
    goal("One core, hot fetch", Row::Fetch, BYTES, Bare("mb_per_s"), AtLeast(0.95)),
    goal(FETCHES, Row::Fetches, CPU_PER_GB, Kafka, AtMost(NO_GOAL)),
    goal(FETCHES, Row::Fetches, CPU_PER_GB, Bare("cpu_s_per_gb"), AtMost(1.15)),
    goal("lz4 produces: CPU", Row::Lz4, CPU_PER_GB, Kafka, AtMost(0.5)),
    goal("zstd produces: CPU", Row::Zstd, CPU_PER_GB, Kafka, AtMost(0.5)),
    goal("Java producer and consumer: broker CPU", Row::Java, CPU_PER_GB, Kafka, AtMost(0.25)),
    goal("Four cold readers: throughput", Row::Cold, ("read_mb_per_s", "MB/s"), Kafka, AtLeast(1.3)),
    goal("Compaction, per core", Row::Compaction, ("mb_per_cpu_s", "MB/s"), Kafka, AtLeast(2.5)),
    goal(
        "Transactions, 64 producers",
        Row::Transactions,
        ("producers_64_per_s", "a second"),
        Own("one_producer_per_s", "one producer"),
        AtLeast(5.0),
    ),
    goal(
        "Idle clients, classic groups: CPU",
        Row::Idle,
        ("classic_cpu_percent", "%"),
        Bare("cpu_percent"),
        AtMost(1.3),
    ),
    goal(
        "Idle clients, KIP-848 groups: CPU",
        Row::Idle,
        ("consumer_cpu_percent", "%"),
        Bare("cpu_percent"),
        AtMost(1.3),
    ),
];

/// Hot fetch has no goal against Kafka, but is compared with it too.
pub(super) const FETCH: Goal = goal("One core, hot fetch", Row::Fetch, BYTES, Kafka, AtLeast(NO_GOAL));

/// Only the page and the plot have this ratio.
pub(super) const BUSY_CPU: Goal =
    goal("Keyed, 10,000 a second, Java: broker CPU", Row::Busy, CPU, Kafka, AtMost(NO_GOAL));

impl Goal {
    pub(super) fn evaluate(self, results: &Results) -> GoalResult {
        let own = (self.row, format!("corelog.{}", self.quantity));
        let other = match self.reference {
            Kafka => self.better_kafka(results, self.row),
            KafkaIn(row) => self.better_kafka(results, row),
            Bare(quantity) => Ok((self.row, format!("bare.{quantity}"))),
            Own(quantity, _) => Ok((self.row, format!("corelog.{quantity}"))),
        };
        let mismatch = other.as_ref().err().copied();
        // No series has an empty name, so a mismatch has no figure, probe or round.
        let other = other.unwrap_or((self.row, String::new()));
        let side = other.1.split('.').next().unwrap_or_default();
        let compiler = results.median(other.0, &format!("{side}.compiler_percent"));
        GoalResult {
            goal: self,
            own: results.median(own.0, &own.1),
            other: results.median(other.0, &other.1),
            mismatch,
            probes: [&own, &other].map(|(row, series)| results.probe(row, series)),
            is_of_zgc: side == KAFKA_ZGC,
            rounds: results.values(own.0, &own.1).len().min(results.values(other.0, &other.1).len()),
            is_skipped: results.row(self.row)["state"] == "skipped",
            is_limited: [&own, &other].iter().any(|(row, series)| {
                series.rsplit_once('.').is_some_and(|(side, _)| !limits(results, *row, side).is_empty())
            }),
            is_kafka_cold: compiler.is_some_and(|percent| percent >= COMPILER_PERCENT_MAX),
        }
    }

    /// Like [`Self::evaluate`], but against Kafka in the take that the summary shows.
    pub(super) fn evaluate_as_published(self, results: &Results) -> GoalResult {
        match self.reference {
            Kafka | KafkaIn(_) => self.evaluate(&results.best_for_kafka(self)),
            Bare(_) | Own(..) => self.evaluate(results),
        }
    }

    /// Like [`Self::evaluate_as_published`], but with the round of Kafka that a page shows.
    pub(super) fn evaluate_for_page(self, results: &Results) -> GoalResult {
        match self.reference {
            Kafka | KafkaIn(_) => self.evaluate(&results.take_for_page(self)),
            Bare(_) | Own(..) => self.evaluate(results),
        }
    }

    /// The series of the Kafka that has the better median in `row`, of those that may be compared.
    fn better_kafka(self, results: &Results, row: Row) -> Result<(Row, String), Mismatch> {
        let names = [self.row.name(), row.name()];
        let corelog = Side { row: &names[0], name: "corelog" };
        let [default, zgc] = ["kafka", KAFKA_ZGC].map(|name| {
            let kafka = Side { row: &names[1], name };
            let median = kafka.median(results, self.quantity)?;
            Some((median, pairing::check(results, self.quantity, corelog, kafka)))
        });
        let is_better =
            |one: f64, other: f64| if let AtLeast(_) = self.bound { one > other } else { one < other };
        let side = match (default, zgc) {
            // A disturbed Kafka that beats the undisturbed one is the better Kafka.
            (Some((default, Ok(()))), Some((zgc, Ok(()) | Err(Mismatch::Disturbed))))
                if is_better(zgc, default) =>
            {
                KAFKA_ZGC
            }
            (Some((default, Err(Mismatch::Disturbed))), Some((zgc, Ok(())))) if is_better(default, zgc) => {
                "kafka"
            }
            (Some((_, Ok(()))), _) | (None, None) => "kafka",
            (_, Some((_, Ok(())))) => KAFKA_ZGC,
            // The Kafka on Corelog's file system has the reason that matters.
            (None | Some((_, Err(Mismatch::FileSystem))), Some((_, Err(mismatch))))
            | (Some((_, Err(mismatch))), _) => return Err(mismatch),
        };
        Ok((row, format!("{side}.{}", self.quantity)))
    }

    /// The row of Kafka's figure, if Kafka is the reference.
    pub(super) fn kafka_row(self) -> Option<Row> {
        match self.reference {
            Kafka => Some(self.row),
            KafkaIn(row) => Some(row),
            Bare(_) | Own(..) => None,
        }
    }

    pub(super) fn reference_name(self) -> &'static str {
        match self.reference {
            Kafka | KafkaIn(_) => "Kafka",
            Bare(_) => "bare",
            Own(_, name) => name,
        }
    }

    pub(super) fn limit(self) -> Option<f64> {
        let (AtLeast(limit) | AtMost(limit)) = self.bound;
        limit.is_finite().then_some(limit)
    }
}

impl GoalResult {
    pub(super) fn ratio(&self) -> Option<f64> {
        Some(self.own? / self.other?).filter(|ratio| ratio.is_finite() && *ratio > 0.0)
    }

    /// How many times better Corelog is. The ratio is inverted where less is better.
    pub(super) fn times_better(&self) -> Option<f64> {
        self.ratio().map(|ratio| if matches!(self.goal.bound, AtLeast(_)) { ratio } else { ratio.recip() })
    }

    /// The footnote marks of the ratio.
    pub(super) fn marks(&self) -> String {
        let marks = [
            (self.is_kafka_cold, "†"),
            (self.is_limited, "‡"),
            (self.are_hosts().contains(&true), HOSTS_MARK),
        ];
        let marks: String = marks.into_iter().filter(|(applies, _)| *applies).map(|(_, mark)| mark).collect();
        if marks.is_empty() { marks } else { format!(" {marks}") }
    }

    pub(super) fn is_met(&self) -> Option<bool> {
        let ratio = self.goal.limit().and(self.ratio())?;
        Some(self.goal.bound.holds(ratio))
    }

    /// Whether the probe explains Corelog's figure, and whether it explains the reference figure.
    pub(super) fn are_hosts(&self) -> [bool; 2] {
        [(self.own, self.probes[0]), (self.other, self.probes[1])]
            .map(|(tail, probe)| tail.zip(probe).is_some_and(|(tail, probe)| pauses::is_hosts(tail, probe)))
    }

    /// Corelog's figure and the reference figure.
    pub(super) fn pair(&self) -> Option<[f64; 2]> {
        Some([self.own?, self.other?])
    }

    /// Formats Corelog's figure and the reference figure, with their unit and the probe.
    pub(super) fn figures(&self) -> [String; 2] {
        let show = |value| format!("{} {}", number(value), self.goal.unit);
        let collector = if self.is_of_zgc { " with ZGC" } else { "" };
        [(self.own, self.probes[0], ""), (self.other, self.probes[1], collector)].map(
            |(value, probe, end)| {
                value.map_or(String::new(), |value| show(value) + &pauses::suffix(value, probe, show) + end)
            },
        )
    }
}

/// Formats a ratio, as a fraction if it is below 0.1.
pub(super) fn ratio(value: f64) -> String {
    if value < 0.1 { format!("1/{}", number(value.recip())) } else { number(value) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_have_three_significant_digits() {
        let values =
            [0.0, 0.04567, 0.3, 4.0, 10.0, 10.64, 99.97, 494.4, 1234.0, 205_722.0, 1_250_001.0, -120.0];
        assert_eq!(
            values.map(number).join(" "),
            "0 0.0457 0.3 4 10 10.6 100 494 1,230 206,000 1,250,000 -120"
        );
        assert_eq!([0.01, 0.0213, 0.1].map(ratio), ["1/100", "1/46.9", "0.1"]);
    }
}
