//! Watches a cluster's traffic, and writes it as a workload for `corelog bench`.
//!
//! The rate is the growth of the end offsets. The record size is measured on fetched samples if the user may
//! read all topics. Otherwise it is the growth of the logs, less the overhead of batches and records.

use super::describe;
use super::estimate::{Steps, estimate};
use super::report::Report;
use super::survey::{TOPICS_PER_REQUEST, partitions};
use crate::output;
use client::Connection;
use kafka_client::admin::offsets::{EARLIEST, LATEST, PartitionName};
use kafka_client::admin::replicas::describe_log_dirs;
use kafka_client::cluster::{Cluster, Route, Topic};
use kafka_client::consumer::Fetched;
use kafka_client::failure::Exception;
use protocol::client::describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest};
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::client::metadata::MetadataRequest;
use protocol::client::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use protocol::compress::Codec;
use protocol::enums::AclOperation;
use protocol::records::Batches;
use protocol::{ApiKey, ErrorCode, Offset};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

const FETCH_POINTS: usize = 64;
const FETCH_BYTES: i32 = 128 << 10;
const POINT_RECORDS_MAX: usize = 200;
/// The last version that names topics.
const FETCH_VERSION_MAX: i16 = 12;
const POLL_POINTS: usize = 8;
const POLL_PAUSE: Duration = Duration::from_millis(1);
const POLL_TIME_MAX: Duration = Duration::from_secs(2);
const GROUPS_MAX: usize = 500;
/// `corelog bench` has a thread for each client. More topics become more partitions.
const TOPICS_MAX: usize = 100;
const CLIENTS_PER_TOPIC_MAX: f64 = 9.0;
const PRODUCER_BYTES_PER_SECOND: f64 = 20e6;

/// How far a partition has grown.
#[derive(Debug)]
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
    pub topics: usize,
    pub partitions: usize,
    /// The partitions whose end offset was not reported, at the start or at the end.
    pub missed_partitions: usize,
    pub offsets_per_second: f64,
    pub records: Records,
    /// How many groups read a record, and their mean number of members.
    pub groups: Option<(f64, f64)>,
}

#[derive(Debug, Default)]
pub struct Records {
    pub size_bytes: f64,
    /// Set if `size_bytes` is only an upper bound, and the size may be over 10 % lower.
    pub size_bytes_min: Option<f64>,
    /// The share of the offsets that are transaction markers.
    pub marker_share: f64,
    pub is_keyed: bool,
    /// The codec, and the compressed size relative to the original.
    pub compression: Option<(&'static str, f64)>,
    pub is_estimate: bool,
}

struct Snapshot {
    at: Instant,
    starts: BTreeMap<PartitionName, i64>,
    ends: BTreeMap<PartitionName, i64>,
    /// By broker and partition.
    sizes: BTreeMap<(i32, PartitionName), i64>,
}

pub fn write(cluster: &mut Cluster, file: &str, period: Duration, report: &mut Report) -> Result<(), String> {
    // An unwritable file fails before the wait, and an earlier workload stays until there is a new one.
    let existed = std::fs::symlink_metadata(file).is_ok();
    std::fs::File::options().append(true).create(true).open(file).map_err(|error| error.to_string())?;
    if !existed {
        std::fs::remove_file(file).map_err(|error| error.to_string())?;
    }
    output::print_error(&format!("Watching the traffic for {} s", period.as_secs()));
    let traffic = watch(cluster, period).map_err(|exception| describe(&exception))?;
    std::fs::write(file, traffic.to_yaml()).map_err(|error| error.to_string())?;
    let message = format!(
        "{file} has the traffic of {} s: {} records a second of {} bytes, to {} partitions",
        period.as_secs(),
        traffic.rate(),
        traffic.size(),
        traffic.partitions
    );
    let file = output::shell_word(file);
    report.note(
        "workload",
        message,
        &format!("Run `corelog bench {file} --bootstrap-server HOST:PORT` on a test cluster."),
    );
    if traffic.records.is_estimate {
        let message = "The records themselves: their size is estimated from the logs, so it includes keys and \
                       transaction markers, is after compression, and is too low if logs were compacted meanwhile";
        report.unseen("workload", message, "To measure it, run as a user with Read on all topics.");
    }
    if let Some(min) = traffic.records.size_bytes_min {
        let message = format!(
            "The share of batch headers in the logs: the record size is between {min:.0} and {} bytes",
            traffic.size()
        );
        report.unseen("workload", message, "Correct messageSize, or run as a user with Read on all topics.");
    }
    if traffic.missed_partitions > 0 {
        let message =
            format!("The traffic of partitions that reported no offset: {}", traffic.missed_partitions);
        report.unseen("workload", message, "Run it again when all brokers are up.");
    }
    if traffic.groups.is_none() {
        let message =
            "Consumers: no group with these topics was seen, so the workload has one consumer per topic";
        report.unseen("workload", message, "If there are groups, grant Describe on them.");
    }
    Ok(())
}

fn watch(cluster: &mut Cluster, period: Duration) -> Result<Traffic, Exception> {
    let mut topics = cluster.topics(None)?;
    topics.retain(|topic| !topic.is_internal && !topic.name.starts_with("__"));
    let may_read = may_read_all(cluster)?;
    let first = Snapshot::take(cluster, &topics)?;
    let wait_until =
        |share: f64| std::thread::sleep(period.mul_f64(share).saturating_sub(first.at.elapsed()));
    let mut steps = Steps::new();
    if !may_read {
        wait_until(0.4);
        let growths = Snapshot::take(cluster, &topics)?.since(&first, &topics);
        steps = poll_steps(cluster, &growths, POLL_TIME_MAX.min(period / 2 / POLL_POINTS as u32));
    }
    wait_until(1.0);
    let last = Snapshot::take(cluster, &topics)?;
    let growths = last.since(&first, &topics);
    if growths.is_empty() {
        return Err(Exception::terse("no record was produced to the topics that this user can see"));
    }
    let records = may_read.then(|| sample(cluster, &growths)).flatten();
    let records = records.or_else(|| estimate(&growths, &steps));
    let active: BTreeSet<&str> = growths.iter().map(|it| it.partition.0.as_str()).collect();
    let is_missed = |name: &PartitionName| !first.ends.contains_key(name) || !last.ends.contains_key(name);
    Ok(Traffic {
        missed_partitions: topics.iter().flat_map(partitions).filter(is_missed).count(),
        topics: active.len(),
        partitions: topics.iter().filter(|it| active.contains(&*it.name)).map(|it| it.partitions.len()).sum(),
        offsets_per_second: offsets_count(&growths) / (last.at - first.at).as_secs_f64(),
        records: records.ok_or_else(|| {
            Exception::terse(
                "the record size needs Read on all topics, or Describe on the cluster and logs that grow",
            )
        })?,
        groups: count_consumers(cluster, &growths),
    })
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
    fn rate(&self) -> u64 {
        // The rate 0 would mean the maximum.
        ((self.offsets_per_second * (1.0 - self.records.marker_share)).round() as u64).max(1)
    }

    fn size(&self) -> u64 {
        (self.records.size_bytes.round() as u64).max(1)
    }

    pub fn to_yaml(&self) -> String {
        let topics = self.topics.clamp(1, TOPICS_MAX);
        let partitions = (self.partitions as f64 / topics as f64).round().max(1.0);
        let clients = |count: f64| count.round().clamp(1.0, CLIENTS_PER_TOPIC_MAX);
        let (groups, members) = self.groups.unwrap_or((1.0, 1.0));
        let bytes_per_topic = self.rate() as f64 * self.records.size_bytes / topics as f64;
        let (codec, ratio) = self.records.compression.unwrap_or(("none", 1.0));
        format!(
            "# The mean traffic that `corelog migrate check` saw on {} topics with {} partitions.
name: observed
topics: {topics}
partitionsPerTopic: {partitions}
producerRate: {}
# {}
messageSize: {}
keyDistributor: {}
useRandomizedPayloads: true
randomBytesRatio: {:.2}
subscriptionsPerTopic: {}
consumerPerSubscription: {}
# Not observed: enough producers for the rate.
producersPerTopic: {}
warmupDurationMinutes: 1
testDurationMinutes: 5
clientConfig:
  compression.type: {codec}
",
            self.topics,
            self.partitions,
            self.rate(),
            match (self.records.is_estimate, self.records.size_bytes_min) {
                (_, Some(min)) =>
                    format!("Estimated with an unknown share of batch headers: it may be as low as {min:.0}."),
                (true, None) =>
                    "Estimated from the growth of the logs: with keys, after compression.".to_owned(),
                (false, None) => "Values and headers, before compression.".to_owned(),
            },
            self.size(),
            if self.records.is_keyed { "RANDOM_NANO" } else { "NO_KEY" },
            ratio.min(1.0),
            clients(groups),
            clients(members).min(partitions),
            clients((bytes_per_topic / PRODUCER_BYTES_PER_SECOND).ceil()),
        )
    }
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
fn may_read_all(cluster: &mut Cluster) -> Result<bool, Exception> {
    let request =
        MetadataRequest { topics: None, include_topic_authorized_operations: true, ..Default::default() };
    cluster.call("listTopics", Route::Any, |connection| {
        let response = connection.call_highest(&request)?;
        let mut topics = response.topics.iter().filter(|topic| !topic.is_internal);
        Ok(topics.all(|topic| topic.topic_authorized_operations & (1 << AclOperation::Read.code()) != 0))
    })
}

fn offsets_count(growths: &[Growth]) -> f64 {
    growths.iter().map(Growth::count).sum()
}

/// Evenly spaced offsets among all new ones, so that each partition is sampled by its share of the records.
pub fn points(growths: &[Growth], count: usize) -> Vec<(&Growth, i64)> {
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

/// Measures the records that follow each point. No group is joined and no offset is committed.
fn sample(cluster: &mut Cluster, growths: &[Growth]) -> Option<Records> {
    let mut points_count = 0.0;
    let mut weight = 0.0;
    let mut size = 0.0;
    let mut keyed = 0.0;
    // By codec: the points, and the sum of their ratios.
    let mut codecs: BTreeMap<&'static str, (usize, f64)> = BTreeMap::new();
    // A dead broker costs one timeout, not one for each point.
    let mut silent = BTreeSet::new();
    for (growth, from) in points(growths, FETCH_POINTS) {
        if silent.contains(&growth.leader) {
            continue;
        }
        let Ok(bytes) = fetch(cluster, growth, from) else {
            silent.insert(growth.leader);
            continue;
        };
        let batch = Batches::new(&bytes).flatten().find(|batch| !batch.is_control());
        let stored =
            batch.map(|it| (it.codec(), it.payload().len() as f64 / f64::from(it.record_count().max(1))));
        let (topic, index) = growth.partition.clone();
        let mut fetched = Fetched::new(topic, index, bytes, Offset(from), Vec::new());
        let mut count = 0;
        let mut bytes = 0;
        let mut keys = 0;
        let mut end = from;
        while count < POINT_RECORDS_MAX
            && let Ok(Some(record)) = fetched.next_record()
        {
            let headers =
                record.headers.into_iter().flatten().map(|it| it.key.len() + it.value.map_or(0, <[u8]>::len));
            bytes += record.value.map_or(0, <[u8]>::len) + headers.sum::<usize>();
            keys += usize::from(record.key.is_some());
            count += 1;
            end = record.offset + 1;
        }
        if count == 0 {
            continue;
        }
        let share = count as f64 / (end - from).max(1) as f64;
        let mean = bytes as f64 / count as f64;
        points_count += 1.0;
        weight += share;
        size += share * mean;
        keyed += share * keys as f64 / count as f64;
        let (codec, stored) = match stored {
            Some((Ok(Codec::Gzip), size)) => ("gzip", size),
            Some((Ok(Codec::Snappy), size)) => ("snappy", size),
            Some((Ok(Codec::Lz4), size)) => ("lz4", size),
            Some((Ok(Codec::Zstd), size)) => ("zstd", size),
            _ => ("none", mean),
        };
        let sums = codecs.entry(codec).or_default();
        *sums = (sums.0 + 1, sums.1 + stored / mean.max(1.0));
    }
    let (codec, (count, ratios)) = codecs.into_iter().max_by_key(|(_, (count, _))| *count)?;
    Some(Records {
        size_bytes: size / weight,
        marker_share: 1.0 - weight / points_count,
        is_keyed: keyed > weight / 2.0,
        compression: (codec != "none").then_some((codec, ratios / count as f64)),
        size_bytes_min: None,
        is_estimate: false,
    })
}

fn fetch(cluster: &mut Cluster, growth: &Growth, offset: i64) -> Result<Vec<u8>, Exception> {
    let topic = growth.partition.0.as_str().into();
    let partition = growth.partition.1;
    let wanted = FetchPartition {
        partition,
        fetch_offset: offset,
        partition_max_bytes: FETCH_BYTES,
        ..Default::default()
    };
    let topics = vec![FetchTopic { topic, partitions: vec![wanted], ..Default::default() }];
    let request = FetchRequest { replica_id: -1, max_bytes: FETCH_BYTES, topics, ..Default::default() };
    cluster.call("fetch", Route::Live(growth.leader), |connection| {
        let version = connection.version(ApiKey::Fetch, FETCH_VERSION_MAX)?;
        let response = connection.call(&request, version)?;
        let row = response.responses.first().and_then(|topic| topic.partitions.first());
        Ok(row.and_then(|row| row.records.as_deref()).unwrap_or_default().to_vec())
    })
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

/// How many groups read a record on average, and how many members such a group has.
fn count_consumers(cluster: &mut Cluster, growths: &[Growth]) -> Option<(f64, f64)> {
    let counts: BTreeMap<&PartitionName, f64> =
        growths.iter().map(|it| (&it.partition, it.count())).collect();
    let mut read = 0.0;
    let mut members = 0.0;
    let listed = cluster.list_groups(&[], &["Stable"]).ok()?.into_iter().take(GROUPS_MAX);
    for group in cluster.describe_groups(&Vec::from_iter(listed.map(|group| group.id))).into_values() {
        let group = match group {
            Ok(group) => group,
            Err(exception) if exception.is(ErrorCode::RequestTimedOut) => return None,
            Err(_) => continue,
        };
        let of_member =
            |assigned: &[PartitionName]| assigned.iter().filter_map(|it| counts.get(it)).sum::<f64>();
        let shares: Vec<f64> =
            group.members.iter().map(|it| of_member(&it.assignment)).filter(|it| *it > 0.0).collect();
        read += shares.iter().sum::<f64>();
        members += shares.iter().sum::<f64>() * shares.len() as f64;
    }
    (read > 0.0).then(|| (read / offsets_count(growths), members / read))
}
