//! ListOffsets and DeleteRecords, routed to the partition leaders.

use crate::cluster::{Cluster, Route, find_topic};
use crate::failure::Exception;
use client::{Connection, Error};
use protocol::ErrorCode;
use protocol::client::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use protocol::client::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::enums::IsolationLevel;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A partition by topic and index.
pub type PartitionName = (String, i32);

/// An offset or an error for each partition.
pub type Offsets = BTreeMap<PartitionName, Result<i64, Exception>>;

/// Formats a partition as Kafka does: `orders-3`.
#[must_use]
pub fn shown((topic, index): &PartitionName) -> String {
    format!("{topic}-{index}")
}

/// The special timestamps of ListOffsets.
pub const LATEST: i64 = -1;
pub const EARLIEST: i64 = -2;
pub const MAX_TIMESTAMP: i64 = -3;
pub const EARLIEST_LOCAL: i64 = -4;

/// How long a partition may be missing from the metadata of a broker that lags behind the controller.
const PROPAGATION: Duration = Duration::from_secs(3);

/// How long to retry a partition that cannot be served.
#[derive(Clone, Copy)]
struct Retry {
    unknown: Duration,
    leaderless: Duration,
}

impl Cluster {
    /// Lists each partition's first offset at or after a timestamp, which may be a special timestamp. The
    /// offset is -1 if there is no such record.
    pub fn offsets(&mut self, partitions: &[(PartitionName, i64)]) -> Result<Offsets, Exception> {
        self.list_offsets(partitions, Retry { unknown: self.timeout(), leaderless: self.timeout() })
    }

    /// Like `offsets`, but an unknown or leaderless partition fails without retries.
    pub fn available_offsets(&mut self, partitions: &[(PartitionName, i64)]) -> Result<Offsets, Exception> {
        self.list_offsets(partitions, Retry { unknown: Duration::ZERO, leaderless: Duration::ZERO })
    }

    fn list_offsets(
        &mut self,
        partitions: &[(PartitionName, i64)],
        retry: Retry,
    ) -> Result<Offsets, Exception> {
        self.of_leaders(partitions, retry, |cluster, leader, part| {
            cluster.call("listOffsets", Route::Live(leader), |connection| {
                list(connection, part, IsolationLevel::ReadUncommitted)
            })
        })
    }

    /// Deletes records below an offset in each partition, -1 for all. Returns the log start offsets.
    pub fn delete_records(&mut self, partitions: &[(PartitionName, i64)]) -> Result<Offsets, Exception> {
        let retry = Retry { unknown: PROPAGATION, leaderless: self.timeout() };
        self.of_leaders(partitions, retry, |cluster, leader, part| {
            let topics = by_topic(part).into_iter().map(|(name, rows)| DeleteRecordsTopic {
                name: name.into(),
                partitions: rows
                    .into_iter()
                    .map(|(partition_index, offset)| DeleteRecordsPartition { partition_index, offset })
                    .collect(),
            });
            let request = DeleteRecordsRequest { topics: topics.collect(), timeout_ms: 30_000 };
            cluster.call("deleteRecords", Route::Live(leader), |connection| {
                let response = connection.call_highest(&request)?;
                let rows = response.topics.iter().flat_map(|topic| {
                    topic.partitions.iter().map(|row| {
                        ((topic.name.to_string(), row.partition_index), row.error_code, row.low_watermark)
                    })
                });
                Ok(rows.collect())
            })
        })
    }

    /// Sends a request to each partition's leader. Retries if the leader has changed or is not elected yet.
    fn of_leaders(
        &mut self,
        partitions: &[(PartitionName, i64)],
        retry: Retry,
        mut send: impl FnMut(
            &mut Self,
            i32,
            &[(PartitionName, i64)],
        ) -> Result<Vec<(PartitionName, i16, i64)>, Exception>,
    ) -> Result<Offsets, Exception> {
        let started = Instant::now();
        let mut out = BTreeMap::new();
        let mut open = partitions.to_vec();
        loop {
            let mut names: Vec<&str> = open.iter().map(|((topic, _), _)| topic.as_str()).collect();
            names.sort_unstable();
            names.dedup();
            if names.is_empty() {
                return Ok(out);
            }
            let topics = self.topics(Some(&names))?;
            let mut by_leader: BTreeMap<i32, Vec<(PartitionName, i64)>> = BTreeMap::new();
            let mut later = Vec::new();
            for (name, value) in open {
                let topic = find_topic(&topics, &name.0);
                let row = topic.and_then(|topic| topic.partition(name.1));
                match (row, topic.map_or(UNKNOWN, |topic| topic.error_code)) {
                    (Some(row), 0) if row.leader >= 0 => {
                        by_leader.entry(row.leader).or_default().push((name, value));
                    }
                    (Some(_), 0) => later.push((name, value, LEADERLESS)),
                    (_, 0) => later.push((name, value, UNKNOWN)),
                    (_, code) => later.push((name, value, code)),
                }
            }
            for (leader, part) in by_leader {
                let rows = match send(self, leader, &part) {
                    // The leader was fenced meanwhile, so another may have been elected.
                    Err(exception) if exception.is(ErrorCode::BrokerNotAvailable) => {
                        part.iter().map(|(name, _)| (name.clone(), NOT_LEADER, -1)).collect()
                    }
                    rows => rows?,
                };
                let values: BTreeMap<&PartitionName, i64> =
                    part.iter().map(|(name, value)| (name, *value)).collect();
                for (name, code, found) in rows {
                    let Some(value) = values.get(&name) else { continue };
                    match ErrorCode::try_from(code) {
                        Ok(ErrorCode::None) => drop(out.insert(name, Ok(found))),
                        Ok(known) if known.retriable() => later.push((name, *value, code)),
                        _ => drop(out.insert(name, Err(Exception::of_code(code, None)))),
                    }
                }
            }
            open = Vec::new();
            for (name, value, code) in later {
                let limit = match code {
                    UNKNOWN => retry.unknown,
                    LEADERLESS => retry.leaderless,
                    _ if ErrorCode::try_from(code).is_ok_and(ErrorCode::retriable) => self.timeout(),
                    _ => Duration::ZERO,
                };
                if started.elapsed() < limit {
                    open.push((name, value));
                } else {
                    out.insert(name, Err(Exception::of_code(code, None)));
                }
            }
            if !open.is_empty() {
                std::thread::sleep(Duration::from_millis(100));
            }
        }
    }
}

/// Sends one ListOffsets request to the leader of these partitions. Returns the error code and the offset of
/// each.
pub fn list(
    connection: &mut Connection,
    partitions: &[(PartitionName, i64)],
    isolation: IsolationLevel,
) -> Result<Vec<(PartitionName, i16, i64)>, Error> {
    let topics = by_topic(partitions).into_iter().map(|(name, rows)| ListOffsetsTopic {
        name: name.into(),
        partitions: rows
            .into_iter()
            .map(|(partition_index, timestamp)| ListOffsetsPartition {
                partition_index,
                timestamp,
                ..Default::default()
            })
            .collect(),
    });
    let request = ListOffsetsRequest {
        replica_id: -1,
        isolation_level: isolation.code(),
        topics: topics.collect(),
        ..ListOffsetsRequest::default()
    };
    let response = connection.call_highest(&request)?;
    let rows = response.topics.iter().flat_map(|topic| {
        topic
            .partitions
            .iter()
            .map(|row| ((topic.name.to_string(), row.partition_index), row.error_code, row.offset))
    });
    Ok(rows.collect())
}

const UNKNOWN: i16 = 3;
const LEADERLESS: i16 = 5;
const NOT_LEADER: i16 = 6;

pub(super) fn by_topic(partitions: &[(PartitionName, i64)]) -> BTreeMap<&str, Vec<(i32, i64)>> {
    let mut out: BTreeMap<&str, Vec<(i32, i64)>> = BTreeMap::new();
    for ((topic, index), value) in partitions {
        out.entry(topic).or_default().push((*index, *value));
    }
    out
}
