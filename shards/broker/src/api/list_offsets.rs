//! ListOffsets, versions 1 to 11.
//!
//! Each partition goes to its owning shard, and the response waits for all results. A duplicate partition
//! gets one entry with INVALID_REQUEST. Duplicate topics are merged, and topics without partitions are
//! omitted.
//!
//! A replica id other than -1 sees up to the log end offset, and needs ClusterAction in place of Describe on
//! the topics. The id -2 may also query a follower.
//!
//! Versions: 2 isolation level (KIP-98); 4 leader epochs (KIP-320); 6 flexible; 7 largest timestamp
//! (KIP-734); 8 earliest local offset (KIP-405); 9 end of remote storage (KIP-1005); 10 remote timeout
//! (KIP-1075); 11 earliest offset pending upload (KIP-1023).

use std::borrow::Cow;

use bytes::BytesMut;
use metadata::config::java;
use protocol::client::list_offsets::{
    ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse,
    ListOffsetsTopic, ListOffsetsTopicResponse,
};
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;
use protocol::{ErrorCode, LeaderEpoch, Map, Message, Timestamp};

use super::gather::Gather;
use super::read_only::ReadCx;
use super::wide::{self, NamedTopic, Respond};
use super::{Cx, Outcome};
use crate::messages::partition::{OffsetQuery, PartitionRequest, ReadEnd, ShardResponse};
use crate::messages::plan::{Plan, PlanError, PlanItem};
use crate::partitions::partition::list_offsets_error;
use crate::partitions::partition::search::special;

/// The replica id of consumers.
const CONSUMER: i32 = -1;
/// The replica id of debugging tools, which may query followers.
pub const DEBUGGING: i32 = -2;

pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    wide::start(cx, body, plan, wide::finish::<ListOffsets>)
}

fn plan(cx: &ReadCx<'_>, body: &[u8]) -> Result<Plan, PlanError> {
    let request = ListOffsetsRequest::decode(&mut Reader::new(body), cx.version)?;
    let mut plan = Plan::default();
    if !(0..=1).contains(&request.isolation_level) {
        request.topics.iter().for_each(|topic| reject(&mut plan, topic, ErrorCode::UnknownServerError));
        return Ok(plan);
    }
    let end = match (request.replica_id, request.isolation_level) {
        (CONSUMER, 1) => ReadEnd::LastStable,
        (CONSUMER, _) => ReadEnd::HighWatermark,
        _ => ReadEnd::LogEnd,
    };
    let any_replica = request.replica_id == DEBUGGING;
    let is_consumer = request.replica_id == CONSUMER;
    let may_replicate = !is_consumer && cx.client.allows_cluster(cx.node, AclOperation::ClusterAction);
    let is_authorized = |topic: &&ListOffsetsTopic<'_>| match is_consumer {
        true => cx.client.allows(cx.node, AclOperation::Describe, ResourceType::Topic, &topic.name),
        false => may_replicate,
    };
    let (topics, denied): (Vec<_>, Vec<_>) = request.topics.iter().partition(is_authorized);
    for (name, partitions) in by_topic(&topics) {
        let topic = NamedTopic::find(cx, name);
        plan.topic(name);
        for (partition, is_repeated) in partitions {
            let rejected = |code| PlanItem::Rejected(partition.partition_index, list_offsets_error(code));
            plan.push(match topic.key(partition.partition_index) {
                _ if is_repeated => rejected(ErrorCode::InvalidRequest),
                _ if !is_supported(partition.timestamp, cx.version) => {
                    rejected(ErrorCode::UnsupportedVersion)
                }
                None => rejected(ErrorCode::UnknownTopicOrPartition),
                Some(key) => {
                    let query = OffsetQuery {
                        timestamp: Timestamp(partition.timestamp),
                        end,
                        any_replica,
                        leader_epoch: LeaderEpoch(partition.current_leader_epoch),
                        timeout_ms: request.timeout_ms,
                    };
                    PlanItem::Request(key, PartitionRequest::ListOffset(query))
                }
            });
        }
    }
    denied.into_iter().for_each(|topic| reject(&mut plan, topic, ErrorCode::TopicAuthorizationFailed));
    Ok(plan)
}

fn reject(plan: &mut Plan, topic: &ListOffsetsTopic<'_>, code: ErrorCode) {
    plan.topic(&topic.name);
    for partition in &topic.partitions {
        plan.push(PlanItem::Rejected(partition.partition_index, list_offsets_error(code)));
    }
}

/// Groups partitions by topic, in the order of Kafka's response. Each appears once, flagged if it was
/// repeated.
fn by_topic<'a>(
    requested: &[&'a ListOffsetsTopic<'_>],
) -> Vec<(&'a str, Vec<(&'a ListOffsetsPartition, bool)>)> {
    let mut topics: Vec<(&str, Vec<(&ListOffsetsPartition, bool)>)> = Vec::new();
    let mut topic_at: Map<&str, usize> = Map::default();
    let mut row_at: Map<(usize, i32), usize> = Map::default();
    for topic in requested.iter().filter(|topic| !topic.partitions.is_empty()) {
        let at = *topic_at.entry(&topic.name).or_insert_with(|| {
            topics.push((&topic.name, Vec::with_capacity(topic.partitions.len())));
            topics.len() - 1
        });
        let rows = &mut topics[at].1;
        for partition in &topic.partitions {
            let row = *row_at.entry((at, partition.partition_index)).or_insert(rows.len());
            match rows.get_mut(row) {
                Some(row) => row.1 = true,
                None => rows.push((partition, false)),
            }
        }
    }
    for (name, rows) in &mut topics {
        // The name may be long, and a sort compares often.
        let hash = java::hash_code(name);
        let buckets = buckets(rows.len());
        rows.sort_by_key(|(partition, _)| hash_order(hash, partition.partition_index, buckets));
    }
    java::sort_as_scala_map(&mut topics, |(name, _)| name);
    topics
}

/// The bucket count of a Scala hash map or a Java `ConcurrentHashMap` with `count` entries.
#[must_use]
pub fn buckets(count: usize) -> u32 {
    let mut buckets = 16;
    while count >= buckets / 4 * 3 {
        buckets *= 2;
    }
    buckets as u32
}

/// A partition's position in such a map, given the hash of its topic name. Kafka's response lists a topic's
/// partitions in this order.
#[must_use]
pub fn hash_order(topic: u32, partition: i32, buckets: u32) -> (u32, i32) {
    let hash = topic.wrapping_add(31u32.wrapping_mul(31u32.wrapping_add(partition as u32)));
    let hash = hash ^ (hash >> 16);
    (hash & (buckets - 1), hash as i32)
}

/// Whether the request version supports the special timestamp.
fn is_supported(timestamp: i64, version: i16) -> bool {
    match timestamp {
        0.. | special::LATEST | special::EARLIEST => true,
        special::MAX_TIMESTAMP => version >= 7,
        special::EARLIEST_LOCAL => version >= 8,
        special::LATEST_TIERED => version >= 9,
        special::EARLIEST_PENDING_UPLOAD => version >= 11,
        _ => false,
    }
}

struct ListOffsets;

impl Respond for ListOffsets {
    fn response(gather: &Gather) -> impl Message<'_> {
        let version = gather.head.version;
        let topics = gather.topics().map(|(name, _, rows)| ListOffsetsTopicResponse {
            name: Cow::Borrowed(name),
            partitions: rows
                .iter()
                .filter_map(|row| match row.result {
                    Some(ShardResponse::ListOffset { error, timestamp, offset, leader_epoch }) => {
                        Some(ListOffsetsPartitionResponse {
                            partition_index: row.partition,
                            error_code: of_version(error, version).code(),
                            timestamp: timestamp.0,
                            offset: offset.0,
                            leader_epoch: if version >= 4 { leader_epoch.0 } else { -1 },
                        })
                    }
                    _ => None,
                })
                .collect(),
        });
        ListOffsetsResponse { topics: topics.collect(), ..Default::default() }
    }
}

/// OFFSET_NOT_AVAILABLE is known from version 5 on.
fn of_version(error: ErrorCode, version: i16) -> ErrorCode {
    match error {
        ErrorCode::OffsetNotAvailable if version < 5 => ErrorCode::LeaderNotAvailable,
        error => error,
    }
}
