//! TxnOffsetCommit, versions 0 to 6: commits a group's offsets as part of a transaction.
//!
//! Unknown and unauthorized topics and partitions are rejected here. The others reach the group coordinator
//! after the transaction coordinator has verified the transaction.
//!
//! Versions: 2 leader epochs; 3 flexible, members and generations (KIP-447); 4 TRANSACTION_ABORTABLE
//! (KIP-890); 5 adds the group to transactions of version 2 (KIP-890); 6 topics by id.

use coordinator::{Request, Response};
use protocol::ErrorCode;
use protocol::client::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestTopic, TxnOffsetCommitResponse,
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;

use crate::api::gather::Gather;
use crate::api::groups::checked::Topics;
use crate::api::groups::offsets::merge;
use crate::api::groups::sliced;
use crate::api::{Cx, Outcome};
use crate::coordinators::group_errors;
use crate::messages::client::Client;
use crate::messages::coordinator::CheckedRequest;

/// Decodes a request, and takes out the partitions that are unknown or unauthorized.
pub fn check(node: &impl Topics, client: &Client, body: &[u8], version: i16) -> Option<CheckedRequest> {
    let mut request = TxnOffsetCommitRequest::decode(&mut Reader::new(body), version).ok()?.into_owned();
    let may_read = |resource, name: &str| client.allows(node, AclOperation::Read, resource, name);
    let id = &request.transactional_id;
    let denied = if !client.allows(node, AclOperation::Write, ResourceType::TransactionalId, id) {
        ErrorCode::TransactionalIdAuthorizationFailed
    } else if !may_read(ResourceType::Group, &request.group_id) {
        ErrorCode::GroupAuthorizationFailed
    } else {
        ErrorCode::None
    };
    if !denied.is_none() {
        let rejection = group_errors::to_request(&Request::CommitInTransaction(request), version, denied);
        return Some(CheckedRequest::Group(Some(rejection), None));
    }
    let mut rejected = Vec::new();
    request.topics.retain_mut(|topic| {
        if version >= 6
            && let Some(name) = node.name_of(topic.topic_id)
        {
            topic.name = name.to_owned().into();
        }
        let known = node.find(&topic.name);
        let (count, code) = if version >= 6 && topic.name.is_empty() {
            (0, ErrorCode::UnknownTopicId)
        } else if !may_read(ResourceType::Topic, &topic.name) {
            (0, ErrorCode::TopicAuthorizationFailed)
        } else {
            (known.map_or(0, |(_, count)| count), ErrorCode::UnknownTopicOrPartition)
        };
        // The topic id is stored even if the request uses names.
        topic.topic_id = known.map_or(topic.topic_id, |(id, _)| id);
        let exists = |index: i32| (0..count).contains(&index);
        if !topic.partitions.iter().all(|row| exists(row.partition_index)) {
            let mut absent = uncommitted(topic, code);
            absent.partitions.retain(|row| !exists(row.partition_index));
            rejected.push(absent);
            topic.partitions.retain(|row| exists(row.partition_index));
        }
        !topic.partitions.is_empty()
    });
    let rejected = TxnOffsetCommitResponse { topics: rejected, ..Default::default() };
    let request = (!request.topics.is_empty()).then_some(Request::CommitInTransaction(request));
    Some(CheckedRequest::Group(Some(Response::CommitInTransaction(rejected)), request))
}

fn uncommitted(
    topic: &TxnOffsetCommitRequestTopic<'static>,
    code: ErrorCode,
) -> TxnOffsetCommitResponseTopic<'static> {
    let row = |index| TxnOffsetCommitResponsePartition { partition_index: index, error_code: code.code() };
    TxnOffsetCommitResponseTopic {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        partitions: topic.partitions.iter().map(|partition| row(partition.partition_index)).collect(),
    }
}

/// Appends the coordinator's results to the rejected partitions.
pub fn committed(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    let version = cx.head.version;
    let mut topics: Vec<TxnOffsetCommitResponseTopic<'static>> = Vec::new();
    for response in gather.take_responses() {
        let Response::CommitInTransaction(response) = response else { return Outcome::NO_RESULT };
        merge(&mut topics, response.topics, |topic| topic.name.clone(), |topic| &mut topic.partitions);
    }
    for row in topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        // Older producers do not handle COORDINATOR_LOAD_IN_PROGRESS in this response.
        if version < 2 && row.error_code == ErrorCode::CoordinatorLoadInProgress.code() {
            row.error_code = ErrorCode::CoordinatorNotAvailable.code();
        }
    }
    let count = topics.iter().map(|topic| topic.partitions.len()).sum();
    sliced::respond(cx, TxnOffsetCommitResponse { topics, ..Default::default() }, count)
}
