//! Reads the shards' counters for the console, and derives rates from two readings.
//!
//! Shards count nothing for the console: a partition's rates come from the growth of its log. A reading is
//! taken once a minute for the history, and when a request needs it. All requests of an interval share it.

use crate::os::wall_clock;
use crate::view::process::Process;
use console::call::Failure;
use metadata::image::Image;
use protocol::ApiKey;
use shards::metrics::Histogram;
use shards::report::{CoreReport, PartitionReport, Report, ReportRequest};
use shards::{Observation, Observer};
use std::collections::BTreeMap;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

pub const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
/// Just below the page's shortest polling interval.
pub const INTERVAL_MIN: Duration = Duration::from_millis(900);
/// An older reading is not used as the baseline for rates.
const INTERVAL_MAX: Duration = Duration::from_secs(10);
/// The delay between the two readings that a request takes if there is no baseline.
const FIRST_INTERVAL: Duration = Duration::from_millis(250);

/// The last two readings.
pub struct Interval<T> {
    pub before: T,
    pub after: T,
    pub length: Duration,
    /// The time of `after`, in milliseconds since 1970.
    pub time_ms: i64,
    ended_at: Instant,
}

/// Totals since the node's start.
pub struct Counters {
    pub shards: Vec<ShardCounters>,
    pub quorum_busy: Duration,
    /// The empty name stands for deleted topics.
    pub topics: BTreeMap<Arc<str>, TopicCounters>,
    pub memory_bytes: u64,
    pub failed_dirs: Vec<u16>,
    pub cordoned_dirs: Vec<u16>,
}

pub struct ShardCounters {
    pub busy: Duration,
    pub connections: u64,
    pub received_bytes: u64,
    pub sent_bytes: u64,
    pub requests: u64,
    pub produce_times: Histogram,
    /// Consumer fetches only.
    pub fetch_times: Histogram,
}

#[derive(Clone, Copy, Default)]
pub struct TopicCounters {
    pub bytes_in: u64,
    pub bytes_out: u64,
    pub records_in: u64,
}

/// This node's replicas, sorted by topic and partition.
pub struct Replicas(pub Vec<Replica>);

pub struct Replica {
    pub shard: usize,
    pub report: PartitionReport,
}

impl<T> Interval<T> {
    /// Takes a new reading, unless the last one is less than `INTERVAL_MIN` old.
    pub fn refresh(slot: &mut Option<Self>, read: impl Fn() -> Result<T, Failure>) -> Result<&Self, Failure> {
        let (before, began_at) = match slot.take() {
            Some(last) if last.ended_at.elapsed() < INTERVAL_MIN => return Ok(slot.insert(last)),
            Some(last) if last.ended_at.elapsed() < INTERVAL_MAX => (last.after, last.ended_at),
            _ => {
                let began_at = Instant::now();
                let first = read()?;
                std::thread::sleep(FIRST_INTERVAL.saturating_sub(began_at.elapsed()));
                (first, began_at)
            }
        };
        let ended_at = Instant::now();
        let time_ms = wall_clock().0;
        let after = read()?;
        Ok(slot.insert(Self { before, after, length: ended_at - began_at, time_ms, ended_at }))
    }

    pub fn ending_now(before: T, after: T, began_at: Instant) -> Self {
        let ended_at = Instant::now();
        Self { before, after, length: ended_at - began_at, time_ms: wall_clock().0, ended_at }
    }

    pub fn per_second(&self, count: u64) -> f64 {
        round(count as f64 / self.length.as_secs_f64(), 1)
    }

    /// The fraction of the interval that a thread was on a CPU.
    pub fn load(&self, before: Duration, after: Duration) -> f64 {
        round(after.saturating_sub(before).div_duration_f64(self.length).min(1.0), 3)
    }
}

impl Interval<Counters> {
    /// Each shard's counters before and after.
    pub fn shards(&self) -> impl Iterator<Item = (&ShardCounters, &ShardCounters)> {
        self.before.shards.iter().zip(&self.after.shards)
    }

    pub fn shard_loads(&self) -> Vec<f64> {
        self.shards().map(|(before, after)| self.load(before.busy, after.busy)).collect()
    }
}

impl Counters {
    pub fn read(observer: &Observer) -> Result<Self, Failure> {
        let process = Process::read_usage();
        let stats = observer.stats();
        let cores_count = observer.cores_count();
        let mut counters = Self {
            shards: Vec::new(),
            quorum_busy: process.busy_of(cores_count - 1, cores_count),
            topics: BTreeMap::new(),
            memory_bytes: process.anonymous_bytes,
            failed_dirs: Vec::new(),
            cordoned_dirs: Vec::new(),
        };
        for (shard, stats) in stats.iter().enumerate().take(cores_count - 1) {
            let Observation { report: Report::Core(core), traffic, .. } =
                query(observer, shard, ReportRequest::Core)?
            else {
                return Err(silent(shard));
            };
            counters.shards.push(ShardCounters {
                busy: process.busy_of(shard, cores_count),
                connections: stats.connections,
                received_bytes: traffic.iter().map(|listener| listener.received).sum(),
                sent_bytes: traffic.iter().map(|listener| listener.sent).sum(),
                requests: core.apis.iter().flat_map(|(_, api)| api.requests).sum(),
                produce_times: times_of(&core, ApiKey::Produce),
                fetch_times: times_of(&core, ApiKey::Fetch).since(&core.follower_fetches.times),
            });
            counters.failed_dirs.extend(core.failed_dirs);
            counters.cordoned_dirs.extend(core.cordoned_dirs);
            counters.add_topics(observer, shard)?;
        }
        Ok(counters)
    }

    /// The sum over all topics, deleted ones included.
    pub fn total(&self) -> TopicCounters {
        self.topics.values().fold(TopicCounters::default(), |sum, topic| sum.plus(*topic))
    }

    fn add_topics(&mut self, observer: &Observer, shard: usize) -> Result<(), Failure> {
        let mut position = Some(0);
        while let Some(from) = position {
            let Report::Topics { rows, next } = query(observer, shard, ReportRequest::Topics(from))?.report
            else {
                return Err(silent(shard));
            };
            for (name, counts) in rows {
                let bytes_in = counts.bytes_in;
                let bytes_out = counts.bytes_out;
                let records_in = counts.messages_in;
                let sum = self.topics.entry(name.unwrap_or_default()).or_default();
                *sum = sum.plus(TopicCounters { bytes_in, bytes_out, records_in });
            }
            position = next;
        }
        Ok(())
    }
}

impl TopicCounters {
    /// The increase since `before`; zero if a topic was recreated and its counters are lower.
    pub fn since(self, before: Self) -> Self {
        Self {
            bytes_in: self.bytes_in.saturating_sub(before.bytes_in),
            bytes_out: self.bytes_out.saturating_sub(before.bytes_out),
            records_in: self.records_in.saturating_sub(before.records_in),
        }
    }

    fn plus(self, other: Self) -> Self {
        Self {
            bytes_in: self.bytes_in + other.bytes_in,
            bytes_out: self.bytes_out + other.bytes_out,
            records_in: self.records_in + other.records_in,
        }
    }
}

impl Replicas {
    pub fn read(observer: &Observer) -> Result<Self, Failure> {
        let mut replicas = Vec::new();
        for (shard, request) in observer.partitions_of(&*image(observer)?) {
            if let Report::Partitions(reports) = query(observer, shard, request)?.report {
                replicas.extend(reports.into_iter().map(|report| Replica { shard, report }));
            }
        }
        replicas.sort_unstable_by(|one, other| one.key().cmp(&other.key()));
        Ok(Self(replicas))
    }

    /// The records and bytes that were appended to a replica since this reading.
    pub fn growth(&self, later: &Replica) -> (u64, u64) {
        let found = self.0.binary_search_by(|replica| replica.key().cmp(&later.key()));
        found.map_or((0, 0), |at| growth(&self.0[at].report, &later.report))
    }
}

impl Replica {
    fn key(&self) -> (&str, i32) {
        (&self.report.topic, self.report.partition)
    }
}

/// One query at a time, so that a reading takes only a slice of any shard's turn.
pub fn query(observer: &Observer, core: usize, request: ReportRequest) -> Result<Observation, Failure> {
    query_within(observer, core, request, QUERY_TIMEOUT)
}

pub fn query_within(
    observer: &Observer,
    core: usize,
    request: ReportRequest,
    timeout: Duration,
) -> Result<Observation, Failure> {
    let (sender, result) = mpsc::sync_channel(1);
    observer.request_report(core, request, move |seen| drop(sender.try_send(seen)));
    result.recv_timeout(timeout).map_err(|_| silent(core))
}

/// The committed metadata.
pub fn image(observer: &Observer) -> Result<Arc<Image>, Failure> {
    let quorum = observer.cores_count() - 1;
    match query(observer, quorum, ReportRequest::Core)?.report {
        Report::Core(core) => Ok(core.image),
        _ => Err(silent(quorum)),
    }
}

/// Rounds a value, to keep the JSON response short.
pub fn round(value: f64, decimals: i32) -> f64 {
    (value * 10_f64.powi(decimals)).round() / 10_f64.powi(decimals)
}

/// The records and bytes appended between two reports. If retention or compaction has shrunk the log, the
/// bytes are estimated from its mean record size.
fn growth(before: &PartitionReport, after: &PartitionReport) -> (u64, u64) {
    let count = |from: i64, to: i64| u64::try_from(to.saturating_sub(from)).unwrap_or(0);
    let records = if before.is_offline { 0 } else { count(before.log_end.0, after.log_end.0) };
    let bytes = match after.size_bytes.checked_sub(before.size_bytes) {
        Some(grown) if records > 0 && after.log_start == before.log_start => grown,
        _ => records.saturating_mul(before.size_bytes / count(before.log_start.0, before.log_end.0).max(1)),
    };
    (records, bytes)
}

fn times_of(core: &CoreReport, key: ApiKey) -> Histogram {
    core.apis.iter().find(|(other, _)| *other == key).map_or_default(|(_, api)| api.times.clone())
}

pub fn silent(core: usize) -> Failure {
    Failure::unavailable(format!("Core {core} of this node does not respond."))
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::Offset;

    #[test]
    fn a_partitions_growth_survives_retention_and_truncation() {
        let log = |start, end, size_bytes| PartitionReport {
            log_start: Offset(start),
            log_end: Offset(end),
            size_bytes,
            ..PartitionReport::default()
        };
        let before = log(0, 100, 10_000);
        assert_eq!(growth(&before, &log(0, 110, 10_700)), (10, 700));
        assert_eq!(growth(&before, &log(90, 110, 2_000)), (10, 1_000));
        assert_eq!(growth(&before, &log(0, 90, 9_000)), (0, 0));
    }
}
