//! OffsetCommit, versions 2 to 10, and OffsetDelete, version 0 (KIP-496).
//!
//! Unknown and unauthorized topics and partitions are rejected here. Only the others reach the coordinator.
//!
//! Versions of OffsetCommit: 5 no retention time; 6 leader epochs (KIP-320); 7 static members (KIP-345); 8
//! flexible; 9 groups of KIP-848; 10 topics by id (KIP-848).

use std::hash::Hash;

use bytes::BytesMut;
use coordinator::{Request, Response};
use protocol::client::offset_commit::{OffsetCommitRequest, OffsetCommitResponse, OffsetCommitResponseTopic};
use protocol::client::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteResponse, OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;
use protocol::{ErrorCode, Map, Uuid};

use super::{Part, allows, dispatch_all, sliced};
use crate::api::gather::Gather;
use crate::api::waiting::Wait;
use crate::api::{Cx, Outcome};
use crate::connections::authorization::Authority;
use crate::coordinators::group_errors::uncommitted;
use crate::messages::client::Client;
use crate::messages::coordinator::CheckedCommit;
use crate::messages::job::{JobQueue, JobResult};
use crate::node::Node;
use crate::node::snapshot::Snapshot;

/// The size of a partition in an OffsetCommit, without metadata.
const PARTITION_SIZE: usize = 18;

/// Where the topics of a commit are looked up: in the node, or in a job's snapshot of it.
trait Topics: Authority {
    fn name_of(&self, id: Uuid) -> Option<&str>;
    /// The topic's id and partition count.
    fn find(&self, name: &str) -> Option<(Uuid, i32)>;
}

impl Topics for Node {
    fn name_of(&self, id: Uuid) -> Option<&str> {
        self.topic(id).map(|topic| &*topic.name)
    }

    fn find(&self, name: &str) -> Option<(Uuid, i32)> {
        self.topic_named(name).map(|topic| (topic.id, topic.partitions))
    }
}

impl Topics for Snapshot {
    fn name_of(&self, id: Uuid) -> Option<&str> {
        self.image.topic(id).map(|topic| &*topic.name)
    }

    fn find(&self, name: &str) -> Option<(Uuid, i32)> {
        self.image.topic_named(name).map(|topic| (topic.id, topic.partitions.len() as i32))
    }
}

/// Starts an OffsetCommit. A large one is checked in a job.
pub fn commit(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let version = cx.head.version;
    if body.len() <= cx.node.identity.slices.inline_entries_count * PARTITION_SIZE {
        let checked = check(&*cx.node, cx.client, &body, version);
        return on_checked(cx, checked);
    }
    let request = cx.request;
    let node = cx.node.snapshot();
    let client = cx.client.detached();
    cx.effects.job(JobQueue::Large, move |_| {
        let checked = check(&node, &client, &body, version);
        JobResult::CommitChecked(request, checked.map(|checked| Box::new((checked, node.audit.take()))))
    });
    cx.wait(Wait::Body(cx.head))
}

/// Decodes an OffsetCommit, and takes out the partitions that are unknown or unauthorized.
fn check(node: &impl Topics, client: &Client, body: &[u8], version: i16) -> Option<CheckedCommit> {
    let mut request = OffsetCommitRequest::decode(&mut Reader::new(body), version).ok()?.into_owned();
    let may_commit = client.allows(node, AclOperation::Read, ResourceType::Group, &request.group_id);
    let mut rejected = Vec::new();
    request.topics.retain_mut(|topic| {
        if version >= 10
            && let Some(name) = node.name_of(topic.topic_id)
        {
            topic.name = name.to_owned().into();
        }
        let known = if !may_commit {
            Err(ErrorCode::GroupAuthorizationFailed)
        } else if version >= 10 && topic.name.is_empty() {
            Err(ErrorCode::UnknownTopicId)
        } else {
            known(node, client, &topic.name)
        };
        match known {
            Err(code) => rejected.push(uncommitted(topic, code)),
            Ok((id, count)) => {
                // The topic id is stored even if the request uses names.
                topic.topic_id = id;
                let exists = |index: i32| (0..count).contains(&index);
                if topic.partitions.iter().all(|row| exists(row.partition_index)) {
                    return !topic.partitions.is_empty();
                }
                let mut absent = uncommitted(topic, ErrorCode::UnknownTopicOrPartition);
                absent.partitions.retain(|row| !exists(row.partition_index));
                rejected.push(absent);
                topic.partitions.retain(|row| exists(row.partition_index));
            }
        }
        known.is_ok() && !topic.partitions.is_empty()
    });
    Some(CheckedCommit { request, rejected })
}

/// Passes the remaining partitions to the coordinator. `None` stands for a malformed request.
pub fn on_checked(cx: &mut Cx<'_>, checked: Option<CheckedCommit>) -> Outcome {
    let Some(CheckedCommit { request, rejected }) = checked else { return Outcome::MALFORMED };
    let rejected = OffsetCommitResponse { topics: rejected, ..Default::default() };
    if request.topics.is_empty() {
        return cx.respond(rejected);
    }
    let mut parts = Vec::with_capacity(2);
    if !rejected.topics.is_empty() {
        parts.push(Part::Resolved(Response::Commit(rejected)));
    }
    parts.push(Part::Dispatch(Request::Commit(request)));
    dispatch_all(cx, parts, committed)
}

/// Appends the coordinator's results to the rejected partitions.
fn committed(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    let mut topics: Vec<OffsetCommitResponseTopic<'static>> = Vec::new();
    for response in gather.take_responses() {
        let Response::Commit(response) = response else { return Outcome::NO_RESULT };
        merge(&mut topics, response.topics, |topic| topic.name.clone(), |topic| &mut topic.partitions);
    }
    let count = topics.iter().map(|topic| topic.partitions.len()).sum();
    sliced::respond(cx, OffsetCommitResponse { topics, ..Default::default() }, count)
}

/// Starts an OffsetDelete.
pub fn delete(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = OffsetDeleteRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    if !allows(cx, AclOperation::Delete, &request.group_id) {
        let error_code = ErrorCode::GroupAuthorizationFailed.code();
        return cx.respond(OffsetDeleteResponse { error_code, ..Default::default() });
    }
    let mut request = request.into_owned();
    let mut rejected = Vec::new();
    request.topics.retain_mut(|topic| {
        let (count, code) = match known(&*cx.node, cx.client, &topic.name) {
            Ok((_, count)) => (count, ErrorCode::UnknownTopicOrPartition),
            Err(code) => (0, code),
        };
        let row = |index| OffsetDeleteResponsePartition { partition_index: index, error_code: code.code() };
        let (there, absent): (Vec<_>, Vec<_>) = std::mem::take(&mut topic.partitions)
            .into_iter()
            .partition(|row| (0..count).contains(&row.partition_index));
        if !absent.is_empty() {
            rejected.push(OffsetDeleteResponseTopic {
                name: topic.name.clone(),
                partitions: absent.iter().map(|absent| row(absent.partition_index)).collect(),
            });
        }
        topic.partitions = there;
        !topic.partitions.is_empty()
    });
    let rejected = OffsetDeleteResponse { topics: rejected, ..Default::default() };
    let parts = vec![
        Part::Resolved(Response::DeleteOffsets(rejected)),
        Part::Dispatch(Request::DeleteOffsets(request)),
    ];
    dispatch_all(cx, parts, deleted)
}

fn deleted(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    let mut topics: Vec<OffsetDeleteResponseTopic<'static>> = Vec::new();
    for response in gather.take_responses() {
        let Response::DeleteOffsets(response) = response else { return Outcome::NO_RESULT };
        if response.error_code != ErrorCode::None.code() {
            // A group-level error replaces all topic results.
            return cx.respond(response);
        }
        merge(&mut topics, response.topics, |topic| topic.name.clone(), |topic| &mut topic.partitions);
    }
    cx.respond(OffsetDeleteResponse { topics, ..Default::default() })
}

/// Returns the id and partition count of a topic on which the client has Read.
fn known(node: &impl Topics, client: &Client, name: &str) -> Result<(Uuid, i32), ErrorCode> {
    if !client.allows(node, AclOperation::Read, ResourceType::Topic, name) {
        return Err(ErrorCode::TopicAuthorizationFailed);
    }
    node.find(name).ok_or(ErrorCode::UnknownTopicOrPartition)
}

/// Appends `more` to `topics`, merging the partitions of topics that are in both.
pub fn merge<T, P, K: Hash + Eq>(
    topics: &mut Vec<T>,
    more: Vec<T>,
    name: impl Fn(&T) -> K,
    partitions: impl Fn(&mut T) -> &mut Vec<P>,
) {
    if topics.is_empty() {
        *topics = more;
        return;
    }
    let places: Map<K, usize> =
        topics.iter().enumerate().map(|(place, topic)| (name(topic), place)).collect();
    for mut topic in more {
        match places.get(&name(&topic)) {
            Some(place) => partitions(&mut topics[*place]).append(partitions(&mut topic)),
            None => topics.push(topic),
        }
    }
}
