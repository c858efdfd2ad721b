//! TxnOffsetCommit, versions 0 to 6: commits a group's offsets as part of a transaction.
//!
//! Unknown and unauthorized topics and partitions are rejected here. The others reach the group coordinator
//! after the transaction coordinator has verified the transaction.
//!
//! Versions: 2 leader epochs; 3 flexible, members and generations (KIP-447); 4 TRANSACTION_ABORTABLE
//! (KIP-890); 5 adds the group to transactions of version 2 (KIP-890); 6 topics by id.

use bytes::BytesMut;
use coordinator::{Request, Response};
use protocol::ErrorCode;
use protocol::client::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestTopic, TxnOffsetCommitResponse,
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;

use super::allows;
use crate::api::gather::Gather;
use crate::api::groups::offsets::merge;
use crate::api::groups::{Part, dispatch_all};
use crate::api::{Cx, Outcome};
use crate::coordinators::group_errors;

pub fn commit(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let version = cx.head.version;
    let Ok(request) = TxnOffsetCommitRequest::decode(&mut Reader::new(&body), version) else {
        return Outcome::MALFORMED;
    };
    let mut request = request.into_owned();
    let may_read =
        |cx: &Cx<'_>, resource, name: &str| cx.client.allows(cx.node, AclOperation::Read, resource, name);
    let denied = if !allows(cx, AclOperation::Write, &request.transactional_id) {
        ErrorCode::TransactionalIdAuthorizationFailed
    } else if !may_read(cx, ResourceType::Group, &request.group_id) {
        ErrorCode::GroupAuthorizationFailed
    } else {
        ErrorCode::None
    };
    if !denied.is_none() {
        let rejection = group_errors::to_request(&Request::CommitInTransaction(request), version, denied);
        return dispatch_all(cx, vec![Part::Resolved(rejection)], committed);
    }
    let mut rejected = Vec::new();
    request.topics.retain_mut(|topic| {
        if version >= 6
            && let Some(known) = cx.node.topic(topic.topic_id)
        {
            topic.name = known.name.to_string().into();
        }
        let known = cx.node.topic_named(&topic.name);
        let (count, code) = if version >= 6 && topic.name.is_empty() {
            (0, ErrorCode::UnknownTopicId)
        } else if !may_read(cx, ResourceType::Topic, &topic.name) {
            (0, ErrorCode::TopicAuthorizationFailed)
        } else {
            (known.map_or(0, |known| known.partitions), ErrorCode::UnknownTopicOrPartition)
        };
        // The topic id is stored even if the request uses names.
        topic.topic_id = known.map_or(topic.topic_id, |known| known.id);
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
    if request.topics.is_empty() {
        return cx.respond(rejected);
    }
    let parts = vec![
        Part::Resolved(Response::CommitInTransaction(rejected)),
        Part::Dispatch(Request::CommitInTransaction(request)),
    ];
    dispatch_all(cx, parts, committed)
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
fn committed(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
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
    cx.respond(TxnOffsetCommitResponse { topics, ..Default::default() })
}
