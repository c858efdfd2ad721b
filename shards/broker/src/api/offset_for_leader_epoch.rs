//! OffsetForLeaderEpoch, versions 2 to 4.
//!
//! Returns the end offset of a leader epoch in the leader's log. Each partition goes to its owning shard.
//!
//! Versions: 3 replica id; 4 flexible. Current leader epochs are checked in all of them (KIP-320).

use std::borrow::Cow;

use bytes::BytesMut;
use protocol::client::offset_for_leader_epoch::{
    EpochEndOffset, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, OffsetForLeaderTopic,
    OffsetForLeaderTopicResult,
};
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;
use protocol::{ErrorCode, LeaderEpoch, Message};

use super::gather::Gather;
use super::read_only::ReadCx;
use super::wide::{self, NamedTopic, Respond};
use super::{Cx, Outcome};
use crate::messages::partition::{PartitionRequest, ShardResponse};
use crate::messages::plan::{Plan, PlanError, PlanItem};
use crate::partitions::partition::epoch_end_error;

pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    wide::start(cx, body, plan, wide::finish::<OffsetForLeaderEpoch>)
}

fn plan(cx: &ReadCx<'_>, body: &[u8]) -> Result<Plan, PlanError> {
    let request = OffsetForLeaderEpochRequest::decode(&mut Reader::new(body), cx.version)?;
    let all = cx.client.allows_cluster_quietly(cx.node, AclOperation::ClusterAction);
    let describes = |topic: &&OffsetForLeaderTopic<'_>| {
        all || cx.client.allows(cx.node, AclOperation::Describe, ResourceType::Topic, &topic.topic)
    };
    let (topics, denied): (Vec<_>, Vec<_>) = request.topics.iter().partition(describes);
    let mut plan = Plan::default();
    for topic in topics {
        let known = NamedTopic::find(cx, &topic.topic);
        plan.topic(&topic.topic);
        for partition in &topic.partitions {
            let query = PartitionRequest::OffsetForLeaderEpoch {
                current: LeaderEpoch(partition.current_leader_epoch),
                epoch: LeaderEpoch(partition.leader_epoch),
                is_from_follower: request.replica_id >= 0,
            };
            plan.push(match known.key(partition.partition) {
                Some(key) => PlanItem::Request(key, query),
                None => PlanItem::Rejected(
                    partition.partition,
                    epoch_end_error(ErrorCode::UnknownTopicOrPartition),
                ),
            });
        }
    }
    for topic in denied {
        plan.topic(&topic.topic);
        for partition in &topic.partitions {
            plan.push(PlanItem::Rejected(
                partition.partition,
                epoch_end_error(ErrorCode::TopicAuthorizationFailed),
            ));
        }
    }
    Ok(plan)
}

struct OffsetForLeaderEpoch;

impl Respond for OffsetForLeaderEpoch {
    fn response(gather: &Gather) -> impl Message<'_> {
        let topics = gather.topics().map(|(name, _, rows)| OffsetForLeaderTopicResult {
            topic: Cow::Borrowed(name),
            partitions: rows
                .iter()
                .filter_map(|row| match row.result {
                    Some(ShardResponse::OffsetForLeaderEpoch { error, leader_epoch, end_offset }) => {
                        Some(EpochEndOffset {
                            error_code: error.code(),
                            partition: row.partition,
                            leader_epoch: leader_epoch.0,
                            end_offset: end_offset.0,
                        })
                    }
                    _ => None,
                })
                .collect(),
        });
        OffsetForLeaderEpochResponse { topics: topics.collect(), ..Default::default() }
    }
}
