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
use protocol::{ErrorCode, LeaderEpoch, PartitionIndex, Uuid};

use super::{Cx, Outcome};
use crate::api::gather::Gather;
use crate::messages::ids::PartitionKey;
use crate::messages::partition::{PartitionRequest, ShardResponse};
use crate::partitions::partition::epoch_end_error;

pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = OffsetForLeaderEpochRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    let mut gather = cx.waiting.gather(cx.head, finish);
    let client = &*cx.client;
    let node = &*cx.node;
    let all = client.allows_cluster_quietly(node, AclOperation::ClusterAction);
    let describes = |topic: &&OffsetForLeaderTopic<'_>| {
        all || client.allows(node, AclOperation::Describe, ResourceType::Topic, &topic.topic)
    };
    let (topics, denied): (Vec<_>, Vec<_>) = request.topics.iter().partition(describes);
    for topic in topics {
        let entry = cx.node.topic_named(&topic.topic).map(|entry| (entry.id, entry.partitions));
        gather.topic(&topic.topic, Uuid::ZERO);
        for partition in &topic.partitions {
            let row = gather.add_entry(partition.partition);
            let key = entry
                .filter(|(_, count)| (0..*count).contains(&partition.partition))
                .map(|(topic, _)| PartitionKey { topic, partition: PartitionIndex(partition.partition) });
            let Some(key) = key else {
                gather.fill(row, epoch_end_error(ErrorCode::UnknownTopicOrPartition));
                continue;
            };
            let query = PartitionRequest::OffsetForLeaderEpoch {
                current: LeaderEpoch(partition.current_leader_epoch),
                epoch: LeaderEpoch(partition.leader_epoch),
                is_from_follower: request.replica_id >= 0,
            };
            if let Some(result) = cx.send_to_owner(row, key, query) {
                gather.fill(row, result);
            }
        }
    }
    for topic in denied {
        gather.topic(&topic.topic, Uuid::ZERO);
        for partition in &topic.partitions {
            let row = gather.add_entry(partition.partition);
            gather.fill(row, epoch_end_error(ErrorCode::TopicAuthorizationFailed));
        }
    }
    cx.wait_for(gather)
}

fn finish(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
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
    cx.respond(OffsetForLeaderEpochResponse { topics: topics.collect(), ..Default::default() })
}
