//! WriteTxnMarkers, versions 1 and 2.
//!
//! Other brokers' transaction coordinators and `kafka-transactions.sh abort` send this request. The owning
//! shard writes each marker, or the group coordinator for `__consumer_offsets`. The response waits until the
//! markers are committed. Results are grouped by producer id, and a duplicate keeps its last result.
//!
//! Versions: 2 the version of the transaction (KIP-1228).

use std::borrow::Cow;
use std::collections::BTreeMap;

use bytes::BytesMut;
use coordinator::messages::Marker;
use metadata::config::java;
use protocol::client::write_txn_markers::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
    WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};
use protocol::enums::AclOperation;
use protocol::wire::Reader;
use protocol::{ErrorCode, Message, ProducerEpoch, ProducerId, Set, Uuid};

use super::gather::Gather;
use super::read_only::ReadCx;
use super::wide::{self, NamedTopic, Respond};
use super::{Cx, Outcome, list_offsets};
use crate::coordinators;
use crate::messages::partition::{PartitionRequest, ShardResponse};
use crate::messages::plan::{Plan, PlanError, PlanItem};

/// One producer's error codes, by topic and partition.
type Results<'a> = BTreeMap<&'a str, BTreeMap<i32, ErrorCode>>;

pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    wide::start(cx, body, plan, wide::finish::<WriteTxnMarkers>)
}

fn plan(cx: &ReadCx<'_>, body: &[u8]) -> Result<Plan, PlanError> {
    let request = WriteTxnMarkersRequest::decode(&mut Reader::new(body), cx.version)?;
    let is_allowed = cx.client.allows_cluster_quietly(cx.node, AclOperation::Alter)
        || cx.client.allows_cluster(cx.node, AclOperation::ClusterAction);
    let mut plan = Plan::default();
    if is_allowed {
        plan.push(PlanItem::FromBroker);
    }
    for of_producer in &request.markers {
        let marker = Marker {
            producer_id: ProducerId(of_producer.producer_id),
            producer_epoch: ProducerEpoch(of_producer.producer_epoch),
            coordinator_epoch: of_producer.coordinator_epoch,
            is_committed: of_producer.transaction_result,
            transaction_version: of_producer.transaction_version,
        };
        let has_producer =
            marker.producer_id != ProducerId::NONE && marker.producer_epoch != ProducerEpoch::NONE;
        let mut marked = Set::default();
        for topic in &of_producer.topics {
            plan.push(PlanItem::Topic((*topic.name).into(), named(marker.producer_id)));
            let known = NamedTopic::find(cx, &topic.name);
            for &partition in &topic.partition_indexes {
                let rejected = |code| PlanItem::Rejected(partition, ShardResponse::marker_error(code));
                plan.push(match known.key(partition) {
                    Some(key) if !marked.insert(key) => continue,
                    _ if !is_allowed => rejected(ErrorCode::ClusterAuthorizationFailed),
                    None => rejected(ErrorCode::UnknownTopicOrPartition),
                    Some(_) if !has_producer => rejected(ErrorCode::UnknownServerError),
                    Some(key) if topic.name == coordinators::TOPIC => PlanItem::GroupMarker(key, marker),
                    Some(key) => PlanItem::Request(key, PartitionRequest::WriteMarker { marker }),
                });
            }
        }
    }
    Ok(plan)
}

/// Stores the producer id in the gather's topic id, which no version of this API uses.
fn named(producer: ProducerId) -> Uuid {
    Uuid(i128::from(producer.0).to_be_bytes())
}

struct WriteTxnMarkers;

impl Respond for WriteTxnMarkers {
    fn response(gather: &Gather) -> impl Message<'_> {
        let mut markers: BTreeMap<i64, Results<'_>> = BTreeMap::new();
        for (name, producer, rows) in gather.topics().filter(|(_, _, rows)| !rows.is_empty()) {
            let results = markers.entry(i128::from_be_bytes(producer.0) as i64).or_default();
            results
                .entry(name)
                .or_default()
                .extend(rows.iter().map(|row| (row.partition, result(row.result.as_ref()))));
        }
        let markers = markers
            .into_iter()
            .map(|(producer_id, results)| WritableTxnMarkerResult { producer_id, topics: by_topic(results) });
        WriteTxnMarkersResponse { markers: markers.collect() }
    }
}

/// Orders a producer's results as Kafka does: it iterates over a map of partitions to build a map of topics.
fn by_topic(results: Results<'_>) -> Vec<WritableTxnMarkerTopicResult<'static>> {
    let buckets = list_offsets::buckets(results.values().map(BTreeMap::len).sum());
    let hash_order = |hash, row: &WritableTxnMarkerPartitionResult| {
        list_offsets::hash_order(hash, row.partition_index, buckets).0
    };
    let mut topics = Vec::new();
    for (name, codes) in results {
        let row = |(partition_index, code): (i32, ErrorCode)| WritableTxnMarkerPartitionResult {
            partition_index,
            error_code: code.code(),
        };
        let hash = java::hash_code(name);
        let mut partitions = codes.into_iter().map(row).collect::<Vec<_>>();
        partitions.sort_by_key(|row| hash_order(hash, row));
        topics.push(WritableTxnMarkerTopicResult { name: Cow::Owned(name.to_owned()), partitions });
    }
    topics.sort_by_cached_key(|topic| {
        topic.partitions.first().map(|row| hash_order(java::hash_code(&topic.name), row))
    });
    let buckets = java::buckets_grown_to(topics.len());
    java::sort_as_hash_map(&mut topics, buckets, |topic| &topic.name);
    topics
}

/// A marker's error code. An unavailable coordinator maps to NOT_LEADER_OR_FOLLOWER, so that the sender
/// retries.
fn result(result: Option<&ShardResponse>) -> ErrorCode {
    match result.and_then(coordinators::markers::result).unwrap_or(ErrorCode::UnknownServerError) {
        ErrorCode::CoordinatorNotAvailable
        | ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::NotCoordinator => ErrorCode::NotLeaderOrFollower,
        code => code,
    }
}
