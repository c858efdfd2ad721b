//! OffsetCommit, versions 2 to 10, and OffsetDelete, version 0 (KIP-496).
//!
//! Unknown and unauthorized topics and partitions are rejected here. Only the others reach the coordinator.
//!
//! Versions of OffsetCommit: 5 no retention time; 6 leader epochs (KIP-320); 7 static members (KIP-345); 8
//! flexible; 9 groups of KIP-848; 10 topics by id (KIP-848).

use std::hash::Hash;

use coordinator::{Request, Response};
use protocol::client::offset_commit::{OffsetCommitRequest, OffsetCommitResponse, OffsetCommitResponseTopic};
use protocol::client::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteResponse, OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;
use protocol::{ErrorCode, Map, Uuid};

use super::checked::Topics;
use super::sliced;
use crate::api::gather::Gather;
use crate::api::{Cx, Outcome};
use crate::coordinators::group_errors::uncommitted;
use crate::messages::client::Client;
use crate::messages::coordinator::CheckedRequest;

/// Decodes an OffsetCommit, and takes out the partitions that are unknown or unauthorized.
pub(super) fn check_commit(
    node: &impl Topics,
    client: &Client,
    body: &[u8],
    version: i16,
) -> Option<CheckedRequest> {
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
    let rejected = (!rejected.is_empty())
        .then(|| Response::Commit(OffsetCommitResponse { topics: rejected, ..Default::default() }));
    Some(CheckedRequest::Group(rejected, (!request.topics.is_empty()).then_some(Request::Commit(request))))
}

/// Appends the coordinator's results to the rejected partitions.
pub(super) fn committed(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    let mut topics: Vec<OffsetCommitResponseTopic<'static>> = Vec::new();
    for response in gather.take_responses() {
        let Response::Commit(response) = response else { return Outcome::NO_RESULT };
        merge(&mut topics, response.topics, |topic| topic.name.clone(), |topic| &mut topic.partitions);
    }
    let count = topics.iter().map(|topic| topic.partitions.len()).sum();
    sliced::respond(cx, OffsetCommitResponse { topics, ..Default::default() }, count)
}

/// Like [`check_commit`], for an OffsetDelete.
pub(super) fn check_delete(
    node: &impl Topics,
    client: &Client,
    body: &[u8],
    version: i16,
) -> Option<CheckedRequest> {
    let request = OffsetDeleteRequest::decode(&mut Reader::new(body), version).ok()?;
    if !client.allows(node, AclOperation::Delete, ResourceType::Group, &request.group_id) {
        let error_code = ErrorCode::GroupAuthorizationFailed.code();
        let denied = OffsetDeleteResponse { error_code, ..Default::default() };
        return Some(CheckedRequest::Group(Some(Response::DeleteOffsets(denied)), None));
    }
    let mut request = request.into_owned();
    let mut rejected = Vec::new();
    request.topics.retain_mut(|topic| {
        let (count, code) = match known(node, client, &topic.name) {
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
    Some(CheckedRequest::Group(
        Some(Response::DeleteOffsets(rejected)),
        Some(Request::DeleteOffsets(request)),
    ))
}

pub(super) fn deleted(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    let mut topics: Vec<OffsetDeleteResponseTopic<'static>> = Vec::new();
    for response in gather.take_responses() {
        let Response::DeleteOffsets(response) = response else { return Outcome::NO_RESULT };
        if response.error_code != ErrorCode::None.code() {
            // A group-level error replaces all topic results.
            return cx.respond(response);
        }
        merge(&mut topics, response.topics, |topic| topic.name.clone(), |topic| &mut topic.partitions);
    }
    let count = topics.iter().map(|topic| topic.partitions.len()).sum();
    sliced::respond(cx, OffsetDeleteResponse { topics, ..Default::default() }, count)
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
