//! DeleteRecords, versions 0 to 2.
//!
//! Advances the log start offset of partitions. The owning shard responds once the new offset is durable, so
//! deleted records never reappear. If a partition is repeated, its last offset wins.
//!
//! Until the timeout, the response waits for all live followers to advance their log start offsets too.
//! Versions: 2 flexible.

use std::borrow::Cow;
use std::collections::BTreeMap;

use bytes::BytesMut;
use metadata::topics;
use protocol::client::delete_records::{
    DeleteRecordsPartitionResult, DeleteRecordsRequest, DeleteRecordsResponse, DeleteRecordsTopicResult,
};
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;
use protocol::{ErrorCode, Offset, PartitionIndex, Uuid};

use super::{Cx, Outcome};
use crate::api::gather::Gather;
use crate::messages::ids::PartitionKey;
use crate::messages::partition::{PartitionRequest, ShardResponse};
use crate::partitions::partition::delete_records_error;

pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = DeleteRecordsRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    let mut wanted: BTreeMap<&str, BTreeMap<i32, i64>> = BTreeMap::new();
    // The response omits topics without partitions.
    for topic in request.topics.iter().filter(|topic| !topic.partitions.is_empty()) {
        let partitions = topic.partitions.iter().map(|row| (row.partition_index, row.offset));
        wanted.entry(&topic.name).or_default().extend(partitions);
    }
    let deadline = cx.now.mono.after_ms(i64::from(request.timeout_ms.max(0)));
    let mut gather = cx.waiting.gather(cx.head, finish);
    for (name, partitions) in wanted {
        gather.topic(name, Uuid::ZERO);
        let entry = cx.node.topic_named(name).map(|entry| (entry.id, entry.partitions));
        let is_allowed = cx.client.allows(cx.node, AclOperation::Delete, ResourceType::Topic, name);
        for (partition, offset) in partitions {
            let row = gather.add_entry(partition);
            let known = entry.filter(|(_, count)| (0..*count).contains(&partition));
            let result = match known {
                _ if !is_allowed => Some(delete_records_error(ErrorCode::TopicAuthorizationFailed)),
                None => Some(delete_records_error(ErrorCode::UnknownTopicOrPartition)),
                Some(_) if topics::is_internal(name) => {
                    Some(delete_records_error(ErrorCode::InvalidTopicException))
                }
                Some((topic, _)) => {
                    let key = PartitionKey { topic, partition: PartitionIndex(partition) };
                    cx.send_to_owner(
                        row,
                        key,
                        PartitionRequest::DeleteRecords { before: Offset(offset), deadline },
                    )
                }
            };
            if let Some(result) = result {
                gather.fill(row, result);
            }
        }
    }
    cx.wait_for(gather)
}

fn finish(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    let topics = gather.topics().map(|(name, _, rows)| DeleteRecordsTopicResult {
        name: Cow::Borrowed(name),
        partitions: rows
            .iter()
            .filter_map(|row| match row.result {
                Some(ShardResponse::DeleteRecords { error, log_start }) => {
                    Some(DeleteRecordsPartitionResult {
                        partition_index: row.partition,
                        low_watermark: log_start.0,
                        error_code: error.code(),
                    })
                }
                _ => None,
            })
            .collect(),
    });
    cx.respond(DeleteRecordsResponse { topics: topics.collect(), ..Default::default() })
}
