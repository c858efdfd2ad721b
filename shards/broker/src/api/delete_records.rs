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
use protocol::{ErrorCode, Message, Mono, Offset};

use super::gather::Gather;
use super::read_only::ReadCx;
use super::wide::{self, NamedTopic, Respond};
use super::{Cx, Outcome};
use crate::messages::partition::{PartitionRequest, ShardResponse};
use crate::messages::plan::{Plan, PlanError, PlanItem};
use crate::partitions::partition::delete_records_error;

pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let now = cx.now.mono;
    wide::start(
        cx,
        body,
        move |cx: &ReadCx<'_>, body: &[u8]| plan(cx, body, now),
        wide::finish::<DeleteRecords>,
    )
}

fn plan(cx: &ReadCx<'_>, body: &[u8], now: Mono) -> Result<Plan, PlanError> {
    let request = DeleteRecordsRequest::decode(&mut Reader::new(body), cx.version)?;
    let mut wanted: BTreeMap<&str, BTreeMap<i32, i64>> = BTreeMap::new();
    // The response omits topics without partitions.
    for topic in request.topics.iter().filter(|topic| !topic.partitions.is_empty()) {
        let partitions = topic.partitions.iter().map(|row| (row.partition_index, row.offset));
        wanted.entry(&topic.name).or_default().extend(partitions);
    }
    let deadline = now.after_ms(i64::from(request.timeout_ms.max(0)));
    let mut plan = Plan::default();
    for (name, partitions) in wanted {
        plan.topic(name);
        let topic = NamedTopic::find(cx, name);
        let is_allowed = cx.client.allows(cx.node, AclOperation::Delete, ResourceType::Topic, name);
        for (partition, offset) in partitions {
            let rejected = |code| PlanItem::Rejected(partition, delete_records_error(code));
            plan.push(match topic.key(partition) {
                _ if !is_allowed => rejected(ErrorCode::TopicAuthorizationFailed),
                None => rejected(ErrorCode::UnknownTopicOrPartition),
                Some(_) if topics::is_internal(name) => rejected(ErrorCode::InvalidTopicException),
                Some(key) => PlanItem::Request(
                    key,
                    PartitionRequest::DeleteRecords { before: Offset(offset), deadline },
                ),
            });
        }
    }
    Ok(plan)
}

struct DeleteRecords;

impl Respond for DeleteRecords {
    fn response(gather: &Gather) -> impl Message<'_> {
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
        DeleteRecordsResponse { topics: topics.collect(), ..Default::default() }
    }
}
