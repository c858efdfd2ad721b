//! OffsetFetch, versions 1 to 10.
//!
//! Unauthorized topics and unknown topic ids are rejected here. A request for all topics returns those on
//! which the client has Describe.
//!
//! Versions: 2 all topics, and an error of the group; 5 leader epochs (KIP-320); 6 flexible; 7 stable offsets
//! only (KIP-447); 8 several groups (KIP-709); 9 members of KIP-848; 10 topics by id (KIP-848).

use std::collections::VecDeque;

use bytes::BytesMut;
use coordinator::{Request, Response};
use protocol::client::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics, OffsetFetchResponse,
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
};
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;
use protocol::{ErrorCode, Uuid};

use super::sliced::{self, Collector};
use super::{Part, REPEATS_COUNT_MAX, allows, numbering, repeated_partitions_count, repeats_count};
use crate::api::{Cx, Outcome};
use crate::coordinators::group_errors::{self, unfetched};
use crate::messages::coordinator::DecodedGroups;

/// How many duplicate partitions a request may have. Each returns up to `offset.metadata.max.bytes`.
const PARTITIONS_REPEATED_MAX: usize = 10_000;

/// Whether the request has so many duplicates that its response could exhaust memory.
fn repeats_too_much(groups: &[OffsetFetchRequestGroup<'_>]) -> bool {
    let whole = groups.iter().filter(|group| group.topics.is_none()).map(|group| &*group.group_id);
    let mut number_of = numbering();
    let topics = groups.iter().flat_map(|group| {
        let number = number_of(&group.group_id);
        let topics = group.topics.iter().flatten();
        topics.map(move |topic| ((number, &*topic.name, topic.topic_id), &topic.partition_indexes[..]))
    });
    repeats_count(whole) > REPEATS_COUNT_MAX || repeated_partitions_count(topics) > PARTITIONS_REPEATED_MAX
}

pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    sliced::start(cx, body, decode, Box::<Fetch>::default())
}

fn decode(body: &[u8], version: i16) -> Option<DecodedGroups> {
    let request = OffsetFetchRequest::decode(&mut Reader::new(body), version).ok()?.into_owned();
    let require_stable = request.require_stable;
    let groups = if version >= 8 { request.groups } else { vec![of_one(request)] };
    if repeats_too_much(&groups) {
        return None;
    }
    let requests = groups.into_iter().map(|group| Request::Fetch { group, require_stable }).collect();
    Some(DecodedGroups { requests, includes_operations: false })
}

#[derive(Default)]
struct Fetch {
    /// For each group in flight, the topics that are rejected without its coordinator.
    rejected: VecDeque<Vec<OffsetFetchResponseTopics<'static>>>,
    groups: Vec<OffsetFetchResponseGroup<'static>>,
}

impl Collector for Fetch {
    fn check(&mut self, cx: &Cx<'_>, mut request: Request) -> Option<Part> {
        let Request::Fetch { group, .. } = &mut request else { return None };
        let version = cx.head.version;
        let mut rejected = Vec::new();
        let is_allowed = allows(cx, AclOperation::Describe, &group.group_id);
        if let Some(topics) = group.topics.as_mut().filter(|_| is_allowed) {
            topics.retain_mut(|topic| {
                if version >= 10
                    && let Some(known) = cx.node.topic(topic.topic_id)
                {
                    topic.name = known.name.to_string().into();
                }
                let code = if version >= 10 && topic.name.is_empty() {
                    ErrorCode::UnknownTopicId
                } else if !describes(cx, &topic.name) {
                    ErrorCode::TopicAuthorizationFailed
                } else {
                    // The topic id lets the coordinator ignore offsets of a deleted topic of the same name.
                    // They remain if the coordinator's partition had no leader during the deletion.
                    topic.topic_id = cx.node.topic_named(&topic.name).map_or(Uuid::ZERO, |known| known.id);
                    return true;
                };
                rejected.push(unfetched(topic, code));
                false
            });
        }
        self.rejected.push_back(rejected);
        Some(match is_allowed {
            true => Part::Dispatch(request),
            false => Part::Resolved(group_errors::to_request(
                &request,
                version,
                ErrorCode::GroupAuthorizationFailed,
            )),
        })
    }

    fn collect(&mut self, cx: &Cx<'_>, response: Response, _: bool) {
        let (Some(rejected), Response::Fetch(mut group)) = (self.rejected.pop_front(), response) else {
            return;
        };
        if group.error_code == ErrorCode::None.code() {
            group.topics.retain_mut(|topic| is_shown(cx, topic));
            group.topics.extend(rejected);
        }
        self.groups.push(group);
    }

    fn finish(self: Box<Self>, cx: &mut Cx<'_>, entries_count: usize) -> Outcome {
        let mut groups = self.groups;
        let response = if cx.head.version >= 8 {
            OffsetFetchResponse { groups, ..Default::default() }
        } else {
            let Some(group) = groups.pop() else { return Outcome::NO_RESULT };
            response_of_one(group)
        };
        sliced::respond(cx, response, entries_count)
    }
}

/// The one group of a request up to version 7.
fn of_one(request: OffsetFetchRequest<'static>) -> OffsetFetchRequestGroup<'static> {
    let topics = request.topics.map(|topics| {
        let topic = |topic: protocol::client::offset_fetch::OffsetFetchRequestTopic<'static>| {
            OffsetFetchRequestTopics {
                name: topic.name,
                partition_indexes: topic.partition_indexes,
                ..Default::default()
            }
        };
        topics.into_iter().map(topic).collect()
    });
    OffsetFetchRequestGroup { group_id: request.group_id, topics, ..Default::default() }
}

fn describes(cx: &Cx<'_>, topic: &str) -> bool {
    cx.client.allows(cx.node, AclOperation::Describe, ResourceType::Topic, topic)
}

/// The response up to version 7.
fn response_of_one(group: OffsetFetchResponseGroup<'static>) -> OffsetFetchResponse<'static> {
    let topics = group.topics.into_iter().map(|topic| OffsetFetchResponseTopic {
        name: topic.name,
        partitions: topic
            .partitions
            .into_iter()
            .map(|row| OffsetFetchResponsePartition {
                partition_index: row.partition_index,
                committed_offset: row.committed_offset,
                committed_leader_epoch: row.committed_leader_epoch,
                metadata: row.metadata,
                error_code: row.error_code,
            })
            .collect(),
    });
    let topics = topics.collect();
    OffsetFetchResponse { topics, error_code: group.error_code, ..Default::default() }
}

/// Whether the response includes the topic. From version 10 on, also fills in the topic id.
fn is_shown(cx: &Cx<'_>, topic: &mut OffsetFetchResponseTopics<'_>) -> bool {
    if cx.head.version >= 10 && topic.topic_id == Uuid::ZERO {
        topic.topic_id = cx.node.topic_named(&topic.name).map_or(Uuid::ZERO, |known| known.id);
    }
    cx.client.allows_quietly(cx.node, AclOperation::Describe, ResourceType::Topic, &topic.name)
        && (cx.head.version < 10 || topic.topic_id != Uuid::ZERO)
}
