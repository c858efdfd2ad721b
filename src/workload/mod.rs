//! Watches a cluster's traffic, and writes it as a workload for `corelog bench`.
//!
//! Rates and `bursts` come from the growth of the end offsets. The records of a topic are measured by
//! `sample` if the user may read it. Otherwise their size is the growth of the logs, less the overhead of
//! batches and records. `file` writes the result.

pub mod bursts;
mod estimate;
pub mod file;
mod sample;

use bursts::Timeline;
use client::Connection;
use estimate::{Steps, estimate};
use kafka_client::admin::offsets::{EARLIEST, LATEST, PartitionName};
use kafka_client::admin::replicas::describe_log_dirs;
use kafka_client::cluster::{Cluster, Route, Topic};
use kafka_client::failure::Exception;
use protocol::ErrorCode;
use protocol::client::describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest};
use protocol::client::metadata::MetadataRequest;
use protocol::client::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use protocol::enums::AclOperation;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// The end offsets are polled this often, or so that the polls take a tenth of the time.
pub const INTERVAL_MIN: Duration = Duration::from_millis(100);
const INTERVAL_POLLS: u32 = 10;
/// Bounds the memory of the timelines: polls times topics.
const TIMELINE_COUNTS_MAX: usize = 5_000_000;
const POLL_POINTS: usize = 8;
const POLL_PAUSE: Duration = Duration::from_millis(1);
const POLL_TIME_MAX: Duration = Duration::from_secs(2);
const TOPICS_PER_REQUEST: usize = 200;
const GROUPS_MAX: usize = 500;

/// How far a partition has grown.
#[derive(Clone, Debug)]
pub struct Growth {
    pub partition: PartitionName,
    pub leader: i32,
    pub leader_epoch: i32,
    pub offsets: std::ops::Range<i64>,
    /// `None` if the size is unknown or has shrunk, or retention has deleted from the log.
    pub bytes: Option<i64>,
}

#[derive(Debug, Default)]
pub struct Traffic {
    /// When the end offsets were polled, in seconds since the first time.
    pub times: Vec<f64>,
    /// The topics that got records.
    pub topics: Vec<TopicTraffic>,
    /// The partitions whose end offset was not reported, at the start or at the end.
    pub missed_partitions: usize,
    /// The topics that got records of an unknown size.
    pub missed_topics: usize,
}

#[derive(Debug, Default)]
pub struct TopicTraffic {
    pub name: String,
    /// Records a second, above 0.
    pub rate: f64,
    /// The new offsets from each poll to the next.
    pub counts: Vec<f64>,
    /// The new offsets of each partition.
    pub partition_counts: Vec<f64>,
    pub records: Records,
    /// How many groups read a record, and their mean number of members.
    pub groups: Option<(f64, f64)>,
}

#[derive(Debug, Default)]
pub struct Records {
    /// Rising sizes in bytes, each with its share of the records.
    pub sizes: Vec<(f64, f64)>,
    pub source: Source,
    /// The share of the offsets that are transaction markers.
    pub marker_share: f64,
    /// Set if most records have a key.
    pub key_size: Option<f64>,
    /// The codec, and the compressed size relative to the original.
    pub compression: Option<(&'static str, f64)>,
    /// Set if most records are transactional.
    pub transaction_ms: Option<f64>,
}

/// Where the sizes of a topic's records come from.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Source {
    /// All records, or a sample that was checked against the growth of the logs.
    #[default]
    Read,
    /// A sample alone.
    Sampled,
    /// The growth of the logs alone. `size_min` is set if the size is only an upper bound, and may be over
    /// 10 % lower.
    Logs { size_min: Option<f64> },
}

/// The growth of each topic from poll to poll.
struct Polls {
    began: Instant,
    times: Vec<f64>,
    ends: BTreeMap<PartitionName, i64>,
    /// A topic is absent until it grows, and its counts end with its last growth.
    counts: BTreeMap<String, Vec<f64>>,
}

struct Snapshot {
    at: Instant,
    starts: BTreeMap<PartitionName, i64>,
    ends: BTreeMap<PartitionName, i64>,
    /// By broker and partition.
    sizes: BTreeMap<(i32, PartitionName), i64>,
}

pub fn watch(cluster: &mut Cluster, period: Duration) -> Result<Traffic, Exception> {
    let mut topics = cluster.topics(None)?;
    topics.retain(|topic| !topic.is_internal && !topic.name.starts_with("__"));
    let readable = readable_topics(cluster)?;
    let first = Snapshot::take(cluster, &topics)?;
    let mut polls =
        Polls { began: first.at, times: vec![0.0], ends: first.ends.clone(), counts: BTreeMap::new() };
    polls.repeat(cluster, &topics, period);
    let last = Snapshot::take(cluster, &topics)?;
    polls.add(last.at, &last.ends);
    let growths = last.since(&first, &topics);
    if growths.is_empty() {
        return Err(Exception::terse("no record was produced to the topics that this user can see"));
    }
    let mut records = measure_records(cluster, &growths, &readable, period);
    let groups = count_consumers(cluster, &growths);
    let partitions_counts: BTreeMap<&str, usize> =
        topics.iter().map(|it| (&*it.name, it.partitions.len())).collect();
    let is_missed = |name: &PartitionName| !first.ends.contains_key(name) || !last.ends.contains_key(name);
    let mut traffic = Traffic {
        missed_partitions: topics.iter().flat_map(partitions).filter(is_missed).count(),
        times: polls.times,
        ..Traffic::default()
    };
    for growths in by_topic(&growths) {
        let name = growths[0].partition.0.clone();
        let Some(records) = records.remove(&name) else {
            traffic.missed_topics += 1;
            continue;
        };
        let mut counts = polls.counts.remove(&name).unwrap_or_default();
        counts.resize(traffic.times.len() - 1, 0.0);
        let mut partition_counts: Vec<f64> = growths.iter().map(Growth::count).collect();
        partition_counts.resize(partitions_counts[&*name], 0.0);
        let rate = Timeline { times: &traffic.times, counts: &counts }.rate() * (1.0 - records.marker_share);
        let groups = groups.get(&*name).copied();
        traffic.topics.extend((rate > 0.0).then_some(TopicTraffic {
            name,
            rate,
            counts,
            partition_counts,
            records,
            groups,
        }));
    }
    if traffic.topics.is_empty() {
        return Err(Exception::terse(
            "the record size needs Read on the topics, or Describe on the cluster and logs that grow",
        ));
    }
    Ok(traffic)
}

fn by_topic(growths: &[Growth]) -> impl Iterator<Item = &[Growth]> {
    growths.chunk_by(|one, next| one.partition.0 == next.partition.0)
}

/// By topic. The sizes are estimated in the topics that could not be read.
fn measure_records(
    cluster: &mut Cluster,
    growths: &[Growth],
    readable: &BTreeSet<String>,
    period: Duration,
) -> BTreeMap<String, Records> {
    let topics: Vec<&[Growth]> =
        by_topic(growths).filter(|it| readable.contains(&it[0].partition.0)).collect();
    let mut records = sample::measure(cluster, &topics);
    let rest: Vec<Growth> =
        growths.iter().filter(|it| !records.contains_key(&it.partition.0)).cloned().collect();
    if !rest.is_empty() {
        let steps = poll_steps(cluster, &rest, POLL_TIME_MAX.min(period / 2 / POLL_POINTS as u32));
        records.extend(estimate(&rest, &steps));
    }
    records
}

impl Polls {
    /// Polls until `period` has passed since the first snapshot.
    fn repeat(&mut self, cluster: &mut Cluster, topics: &[Topic], period: Duration) {
        let polls_max = (TIMELINE_COUNTS_MAX / topics.len().max(1)).clamp(1, 10_000);
        let interval_min = INTERVAL_MIN.max(period / polls_max as u32);
        let mut fastest = None::<Duration>;
        let mut due = interval_min;
        while due + interval_min / 2 < period {
            std::thread::sleep(due.saturating_sub(self.began.elapsed()));
            let began = Instant::now();
            // What a failed poll misses is in the next.
            if let Ok(ends) = read_offsets(cluster, topics, LATEST) {
                self.add(began + began.elapsed() / 2, &ends);
            }
            let took = began.elapsed();
            let least = *fastest.insert(fastest.map_or(took, |it| it.min(took)));
            due = (began - self.began) + interval_min.max(least * INTERVAL_POLLS).max(2 * took);
        }
        std::thread::sleep(period.saturating_sub(self.began.elapsed()));
    }

    fn add(&mut self, at: Instant, ends: &BTreeMap<PartitionName, i64>) {
        for (name, end) in ends {
            if let Some(known) = self.ends.get_mut(name).filter(|known| (0..*end).contains(*known)) {
                let counts = self.counts.entry(name.0.clone()).or_default();
                counts.resize(self.times.len(), 0.0);
                counts[self.times.len() - 1] += (end - std::mem::replace(known, *end)) as f64;
            }
        }
        self.times.push((at - self.began).as_secs_f64());
    }
}

impl Snapshot {
    fn take(cluster: &mut Cluster, topics: &[Topic]) -> Result<Self, Exception> {
        let began = Instant::now();
        let mut sizes = BTreeMap::new();
        let ends = read_offsets(cluster, topics, LATEST)?;
        let at = began + began.elapsed() / 2;
        for node in cluster.nodes()? {
            let Ok(dirs) = describe_log_dirs(cluster, node.id) else { continue };
            for topic in dirs.results.iter().flat_map(|dir| &dir.topics) {
                for it in topic.partitions.iter().filter(|it| !it.is_future_key) {
                    sizes.insert((node.id, (topic.name.to_string(), it.partition_index)), it.partition_size);
                }
            }
        }
        Ok(Self { at, starts: read_offsets(cluster, topics, EARLIEST)?, ends, sizes })
    }

    /// The partitions that have new records.
    fn since(&self, first: &Self, topics: &[Topic]) -> Vec<Growth> {
        let all = topics.iter().flat_map(|topic| partitions(topic).zip(&topic.partitions));
        let growths = all.filter_map(|(partition, state)| {
            let offsets = *first.ends.get(&partition)?..*self.ends.get(&partition)?;
            let is_whole = first.starts.get(&partition) == self.starts.get(&partition);
            let replica = (state.leader, partition);
            let sizes = self.sizes.get(&replica).zip(first.sizes.get(&replica));
            let bytes =
                sizes.map(|(now, before)| now.saturating_sub(*before)).filter(|bytes| is_whole && *bytes > 0);
            Some(Growth {
                partition: replica.1,
                leader: state.leader,
                leader_epoch: state.leader_epoch,
                offsets,
                bytes,
            })
        });
        growths.filter(|it| it.offsets.start >= 0 && !it.offsets.is_empty()).collect()
    }
}

impl Growth {
    pub fn count(&self) -> f64 {
        (self.offsets.end - self.offsets.start) as f64
    }
}

impl Traffic {
    pub fn rate(&self) -> f64 {
        self.topics.iter().map(|topic| topic.rate).sum()
    }

    pub fn partitions(&self) -> usize {
        self.topics.iter().map(|topic| topic.partition_counts.len()).sum()
    }

    pub fn size_mean(&self) -> f64 {
        self.mean(Records::size_mean)
    }

    /// The mean over all records.
    pub fn mean(&self, figure: impl Fn(&Records) -> f64) -> f64 {
        self.topics.iter().map(|topic| topic.rate * figure(&topic.records)).sum::<f64>() / self.rate()
    }
}

impl Records {
    pub fn size_mean(&self) -> f64 {
        self.sizes.iter().map(|(size, share)| size * share).sum()
    }
}

fn partitions(topic: &Topic) -> impl Iterator<Item = PartitionName> {
    topic.partitions.iter().map(|partition| (topic.name.clone(), partition.index))
}

fn read_offsets(
    cluster: &mut Cluster,
    topics: &[Topic],
    time: i64,
) -> Result<BTreeMap<PartitionName, i64>, Exception> {
    let mut found = BTreeMap::new();
    for topics in topics.chunks(TOPICS_PER_REQUEST) {
        let wanted: Vec<_> = topics.iter().flat_map(partitions).map(|name| (name, time)).collect();
        let offsets = cluster.available_offsets(&wanted)?;
        found.extend(offsets.into_iter().filter_map(|(name, offset)| Some((name, offset.ok()?))));
    }
    Ok(found)
}

/// Metadata tells this without the denials that an attempt would leave in the authorizer's log.
fn readable_topics(cluster: &mut Cluster) -> Result<BTreeSet<String>, Exception> {
    let request =
        MetadataRequest { topics: None, include_topic_authorized_operations: true, ..Default::default() };
    cluster.call("listTopics", Route::Any, |connection| {
        let response = connection.call_highest(&request)?;
        let read = 1 << AclOperation::Read.code();
        let topics = response.topics.iter().filter(|topic| topic.topic_authorized_operations & read != 0);
        Ok(topics.filter_map(|topic| topic.name.as_deref().map(str::to_owned)).collect())
    })
}

fn offsets_count(growths: &[Growth]) -> f64 {
    growths.iter().map(Growth::count).sum()
}

/// Evenly spaced offsets among all new ones, so that each partition is sampled by its share of the records.
fn points(growths: &[Growth], count: usize) -> Vec<(&Growth, i64)> {
    let step = offsets_count(growths) / count as f64;
    let mut points = Vec::new();
    let mut next = step / 2.0;
    for growth in growths {
        while next < growth.count() {
            points.push((growth, growth.offsets.start + next as i64));
            next += step;
        }
        next -= growth.count();
    }
    points
}

/// Polls the ends of some logs. With small batches, their header is a large part of a log.
fn poll_steps(cluster: &mut Cluster, growths: &[Growth], time: Duration) -> Steps {
    let mut steps = Steps::new();
    let mut silent = BTreeSet::new();
    for (growth, _) in points(growths, POLL_POINTS) {
        let began = Instant::now();
        let mut ends = Vec::new();
        while began.elapsed() < time && !silent.contains(&growth.leader) {
            let poll = |connection: &mut Connection| poll_end(connection, growth);
            let Ok(end) = cluster.call("offsetForLeaderEpoch", Route::Live(growth.leader), poll) else {
                silent.insert(growth.leader);
                break;
            };
            ends.extend(end);
            std::thread::sleep(POLL_PAUSE);
        }
        let found = ends.array_windows().map(|[before, after]| (after.0 - before.0, after.1 - before.1));
        let found = found.filter(|(offsets, bytes)| *offsets > 0 && *bytes > 0);
        steps.entry(growth.partition.0.clone()).or_default().extend(found);
    }
    steps
}

/// A log's end offset and its size; `None` if a batch arrived between the requests for them.
///
/// The current leader epoch ends at the log end offset, and asking for that needs only Describe. ListOffsets
/// gives such a user the high watermark, which lags behind the size.
fn poll_end(connection: &mut Connection, growth: &Growth) -> Result<Option<(i64, i64)>, client::Error> {
    let (topic, index) = &growth.partition;
    let wanted = OffsetForLeaderPartition {
        partition: *index,
        current_leader_epoch: growth.leader_epoch,
        leader_epoch: growth.leader_epoch,
    };
    let topics = vec![OffsetForLeaderTopic { topic: topic.as_str().into(), partitions: vec![wanted] }];
    let request = OffsetForLeaderEpochRequest { replica_id: -1, topics };
    let read_end = |connection: &mut Connection| {
        let response = connection.call_highest(&request)?;
        let end = response.topics.iter().flat_map(|it| &it.partitions).map(|it| it.end_offset).next();
        end.filter(|end| *end >= 0).ok_or(client::Error::Missing("offset"))
    };
    let end = read_end(connection)?;
    let mut sizes = DescribeLogDirsRequest::default();
    sizes
        .topics
        .replace(vec![DescribableLogDirTopic { topic: topic.as_str().into(), partitions: vec![*index] }]);
    let response = connection.call_highest(&sizes)?;
    let replicas = response.results.iter().flat_map(|it| &it.topics).flat_map(|it| &it.partitions);
    let size = replicas.filter(|it| !it.is_future_key).map(|it| it.partition_size).next();
    let size = size.ok_or(client::Error::Missing("partition"))?;
    Ok((read_end(connection)? == end).then_some((end, size)))
}

/// By topic with a group: how many groups read a record on average, and how many members such a group has.
fn count_consumers<'a>(cluster: &mut Cluster, growths: &'a [Growth]) -> BTreeMap<&'a str, (f64, f64)> {
    let by_partition: BTreeMap<&PartitionName, &Growth> =
        growths.iter().map(|it| (&it.partition, it)).collect();
    // By topic: the offsets that groups read, and the same multiplied by each group's members.
    let mut sums: BTreeMap<&str, (f64, f64)> = BTreeMap::new();
    let listed = cluster.list_groups(&[], &["Stable"]).unwrap_or_default().into_iter().take(GROUPS_MAX);
    for group in cluster.describe_groups(&Vec::from_iter(listed.map(|group| group.id))).into_values() {
        let group = match group {
            Ok(group) => group,
            Err(exception) if exception.is(ErrorCode::RequestTimedOut) => return BTreeMap::new(),
            Err(_) => continue,
        };
        let mut topics: BTreeMap<&str, (f64, BTreeSet<usize>)> = BTreeMap::new();
        for (number, member) in group.members.iter().enumerate() {
            for growth in member.assignment.iter().filter_map(|it| by_partition.get(it).copied()) {
                let (read, members) = topics.entry(&growth.partition.0).or_default();
                *read += growth.count();
                members.insert(number);
            }
        }
        for (topic, (read, members)) in topics {
            let sum = sums.entry(topic).or_default();
            *sum = (sum.0 + read, sum.1 + read * members.len() as f64);
        }
    }
    let of_topic = |growths: &'a [Growth]| {
        let topic = growths[0].partition.0.as_str();
        let (read, members) = sums.get(topic)?;
        Some((topic, (read / offsets_count(growths), members / read)))
    };
    by_topic(growths).filter_map(of_topic).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_follow_the_records() {
        let growth = |index, offsets, bytes| Growth {
            partition: ("t".to_owned(), index),
            leader: 1,
            leader_epoch: 0,
            offsets,
            bytes,
        };
        let growths = [growth(0, 10..310, Some(300 * 170)), growth(1, 0..100, None)];
        let points: Vec<_> =
            points(&growths, 4).iter().map(|(it, offset)| (it.partition.1, *offset)).collect();
        assert_eq!(points, [(0, 60), (0, 160), (0, 260), (1, 50)]);
    }
}
