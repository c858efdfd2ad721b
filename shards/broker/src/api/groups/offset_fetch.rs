//! OffsetFetch, versions 1 to 10: what groups have committed.
//!
//! Topics that the client may not describe are answered here, as are ids that nobody knows. Whoever asks for all topics is shown
//! those that it may describe.
//!
//! Versions: 2 all topics, and an error of the group; 5 leader epochs (KIP-320); 6 flexible; 7 stable offsets only (KIP-447);
//! 8 several groups (KIP-709); 9 members of KIP-848; 10 topics by id (KIP-848).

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

use super::{Part, REPEATS_COUNT_MAX, allows, ask_all, numbering, repeated_partitions_count, repeats_count};
use crate::api::gather::Gather;
use crate::api::{Cx, Outcome};
use crate::coordinators::refusal::{self, unfetched};

/// How many partitions a request may name again. Each is told with up to `offset.metadata.max.bytes`.
const PARTITIONS_REPEATED_MAX: usize = 10_000;

/// Whether a request asks for the same so often that the answer could take all memory.
fn repeats_too_much(groups: &[OffsetFetchRequestGroup<'_>]) -> bool {
    let whole = groups.iter().filter(|group| group.topics.is_none()).map(|group| &*group.group_id);
    let mut number_of = numbering();
    let topics = groups.iter().flat_map(|group| {
        let (number, topics) = (number_of(&group.group_id), group.topics.iter().flatten());
        topics.map(move |topic| ((number, &*topic.name, topic.topic_id), &topic.partition_indexes[..]))
    });
    repeats_count(whole) > REPEATS_COUNT_MAX || repeated_partitions_count(topics) > PARTITIONS_REPEATED_MAX
}

/// Starts a request. Each group has two rows: what is refused of it here, and what its coordinator says.
pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let version = cx.head.version;
    let Ok(request) = OffsetFetchRequest::decode(&mut Reader::new(&body), version) else {
        return Outcome::Close;
    };
    let request = request.into_owned();
    let require_stable = request.require_stable;
    let groups = if version >= 8 { request.groups } else { vec![of_one(request)] };
    if repeats_too_much(&groups) {
        return Outcome::Close;
    }
    let mut parts = Vec::with_capacity(2 * groups.len());
    for mut group in groups {
        let mut refused = OffsetFetchResponseGroup { group_id: group.group_id.clone(), ..Default::default() };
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
                    // Nobody may have led the group's partition when an earlier topic of that name went.
                    topic.topic_id = cx.node.topic_named(&topic.name).map_or(Uuid::ZERO, |known| known.id);
                    return true;
                };
                refused.topics.push(unfetched(topic, code));
                false
            });
        }
        parts.push(Part::Told(Response::Fetch(refused)));
        let request = Request::Fetch { group, require_stable };
        parts.push(match is_allowed {
            true => Part::Ask(request),
            false => Part::Told(refusal::to_request(&request, version, ErrorCode::GroupAuthorizationFailed)),
        });
    }
    ask_all(cx, parts, finish)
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

fn finish(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    let mut responses = gather.take_responses().into_iter();
    let mut groups = Vec::with_capacity(responses.len() / 2);
    while let (Some(Response::Fetch(refused)), Some(Response::Fetch(mut group))) =
        (responses.next(), responses.next())
    {
        if group.error_code == ErrorCode::None.code() {
            group.topics.retain_mut(|topic| is_shown(cx, topic));
            group.topics.extend(refused.topics);
        }
        groups.push(group);
    }
    if cx.head.version >= 8 {
        return cx.answer(OffsetFetchResponse { groups, ..Default::default() });
    }
    let Some(group) = groups.pop() else { return Outcome::Close };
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
    cx.answer(OffsetFetchResponse { topics, error_code: group.error_code, ..Default::default() })
}

/// Whether the client may see a topic, which gets its id where the version names topics so.
fn is_shown(cx: &Cx<'_>, topic: &mut OffsetFetchResponseTopics<'_>) -> bool {
    if cx.head.version >= 10 && topic.topic_id == Uuid::ZERO {
        topic.topic_id = cx.node.topic_named(&topic.name).map_or(Uuid::ZERO, |known| known.id);
    }
    describes(cx, &topic.name) && (cx.head.version < 10 || topic.topic_id != Uuid::ZERO)
}
