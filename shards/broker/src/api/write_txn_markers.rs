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
use coordinator::Request;
use coordinator::messages::{Client, Marker};
use metadata::config::java;
use protocol::client::write_txn_markers::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
    WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};
use protocol::enums::AclOperation;
use protocol::wire::Reader;
use protocol::{ErrorCode, PartitionIndex, ProducerEpoch, ProducerId, Set, Uuid};

use super::{Cx, Outcome, list_offsets};
use crate::api::gather::Gather;
use crate::coordinators;
use crate::messages::ids::{PartitionKey, Requester};
use crate::messages::partition::{PartitionRequest, ShardResponse};
use crate::messages::usage::Access;

/// One producer's error codes, by topic and partition.
type Results<'a> = BTreeMap<&'a str, BTreeMap<i32, ErrorCode>>;

pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = WriteTxnMarkersRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    let is_allowed = cx.client.allows_cluster_quietly(cx.node, AclOperation::Alter)
        || cx.client.allows_cluster(cx.node, AclOperation::ClusterAction);
    if is_allowed {
        cx.on_broker_request(None);
    }
    let mut gather = cx.waiting.gather(cx.head, finish);
    for of_producer in &request.markers {
        let marker = Marker {
            producer_id: ProducerId(of_producer.producer_id),
            producer_epoch: ProducerEpoch(of_producer.producer_epoch),
            coordinator_epoch: of_producer.coordinator_epoch,
            is_committed: of_producer.transaction_result,
            transaction_version: of_producer.transaction_version,
        };
        let mut marked = Set::default();
        for topic in &of_producer.topics {
            gather.topic(&topic.name, named(marker.producer_id));
            let entry = cx.node.topic_named(&topic.name).map(|entry| (entry.id, entry.partitions));
            for &partition in &topic.partition_indexes {
                let known = entry.filter(|(_, count)| (0..*count).contains(&partition));
                if known.is_some_and(|(id, _)| !marked.insert((id, partition))) {
                    continue;
                }
                let row = gather.add_entry(partition);
                let result = match known {
                    _ if !is_allowed => {
                        Some(ShardResponse::marker_error(ErrorCode::ClusterAuthorizationFailed))
                    }
                    None => Some(ShardResponse::marker_error(ErrorCode::UnknownTopicOrPartition)),
                    Some((id, _)) => {
                        let key = PartitionKey { topic: id, partition: PartitionIndex(partition) };
                        mark(cx, row, key, &topic.name, marker)
                    }
                };
                if let Some(result) = result {
                    gather.fill(row, result);
                }
            }
        }
    }
    cx.wait_for(gather)
}

/// Requests the write of a marker. Returns `None` if the result arrives later.
fn mark(cx: &mut Cx<'_>, row: u32, key: PartitionKey, topic: &str, marker: Marker) -> Option<ShardResponse> {
    if marker.producer_id == ProducerId::NONE || marker.producer_epoch == ProducerEpoch::NONE {
        return Some(ShardResponse::marker_error(ErrorCode::UnknownServerError));
    }
    if topic != coordinators::TOPIC {
        return cx.send_to_owner(row, key, PartitionRequest::WriteMarker { marker });
    }
    let client = Client { version: cx.head.version, ..Client::default() };
    let requester = Requester::row_of(cx.node.core, cx.request, row);
    cx.client.record_use(key, Access::Repeatable);
    coordinators::send_request(cx.node, requester, key, client, Request::WriteMarker(marker));
    None
}

/// Stores the producer id in the gather's topic id, which no version of this API uses.
fn named(producer: ProducerId) -> Uuid {
    Uuid(i128::from(producer.0).to_be_bytes())
}

fn finish(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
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
    cx.respond(WriteTxnMarkersResponse { markers: markers.collect() })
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
