//! AddPartitionsToTxn, versions 0 to 5, and AddOffsetsToTxn, versions 0 to 4.
//!
//! One unknown or unauthorized partition fails all partitions of its transaction in the request.
//!
//! Versions of AddPartitionsToTxn: 2 PRODUCER_FENCED (KIP-588); 3 flexible; 4 for brokers, several
//! transactions, and `VerifyOnly`; 5 adds partitions to transactions of version 2 (KIP-890). AddOffsetsToTxn:
//! 2 PRODUCER_FENCED (KIP-588); 3 flexible; 4 TRANSACTION_ABORTABLE (KIP-890).

use bytes::BytesMut;
use coordinator::transactions::{Request, Response};
use metadata::topics::is_internal;
use protocol::ErrorCode;
use protocol::client::add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};
use protocol::client::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, AddPartitionsToTxnTopic,
    AddPartitionsToTxnTransaction,
};
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;

use super::{Part, allows, dispatch_all, dispatch_checked, take_responses};
use crate::api::gather::Gather;
use crate::api::groups::checked::{self, Topics};
use crate::api::groups::sliced;
use crate::api::{Cx, Outcome};
use crate::coordinators::{self, transaction_errors};
use crate::messages::client::Client;
use crate::messages::coordinator::CheckedRequest;

/// Starts an AddPartitionsToTxn.
pub fn add(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    if cx.head.version < 4 {
        return checked::start(cx, body);
    }
    let Ok(request) = AddPartitionsToTxnRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    if !cx.client.allows_cluster(cx.node, AclOperation::ClusterAction) {
        let error_code = ErrorCode::ClusterAuthorizationFailed.code();
        return cx.respond(AddPartitionsToTxnResponse { error_code, ..Default::default() });
    }
    cx.on_broker_request(None);
    // The sender is a broker, which has already authorized its client.
    let transactions = request.into_owned().transactions.into_iter();
    let results = transactions.map(|transaction| check_transaction(&*cx.node, None, transaction)).collect();
    dispatch_checked(cx, results, added)
}

/// Decodes and checks a request up to version 3.
pub fn check_of_client(
    node: &impl Topics,
    client: &Client,
    body: &[u8],
    version: i16,
) -> Option<CheckedRequest> {
    let request = AddPartitionsToTxnRequest::decode(&mut Reader::new(body), version).ok()?.into_owned();
    let transaction = AddPartitionsToTxnTransaction {
        transactional_id: request.v3_and_below_transactional_id,
        producer_id: request.v3_and_below_producer_id,
        producer_epoch: request.v3_and_below_producer_epoch,
        verify_only: false,
        topics: request.v3_and_below_topics,
    };
    Some(CheckedRequest::Transactions(vec![check_transaction(node, Some(client), transaction)]))
}

/// Checks one transaction of the request, and rejects it if any of its partitions fails.
fn check_transaction(
    node: &impl Topics,
    client: Option<&Client>,
    transaction: AddPartitionsToTxnTransaction<'static>,
) -> Result<Request, Response> {
    let id = &transaction.transactional_id;
    let is_denied =
        client.is_some_and(|it| !it.allows(node, AclOperation::Write, ResourceType::TransactionalId, id));
    let codes: Vec<ErrorCode> = match is_denied {
        true => Vec::new(),
        false => {
            let topics = transaction.topics.iter();
            topics.flat_map(|topic| check(node, client, &topic.name, &topic.partitions)).collect()
        }
    };
    let request = Request::AddPartitions(transaction);
    if is_denied {
        let code = ErrorCode::TransactionalIdAuthorizationFailed;
        return Err(transaction_errors::to_request(&request, code));
    }
    if codes.iter().all(|code| code.is_none()) {
        return Ok(request);
    }
    let mut response = transaction_errors::to_request(&request, ErrorCode::OperationNotAttempted);
    if let Response::AddPartitions(result) = &mut response {
        let rows = result.topic_results.iter_mut().flat_map(|topic| &mut topic.results_by_partition);
        for (row, code) in rows.zip(codes).filter(|(_, code)| !code.is_none()) {
            row.partition_error_code = code.code();
        }
    }
    Err(response)
}

/// Returns an error code for each partition.
fn check(node: &impl Topics, client: Option<&Client>, topic: &str, indexes: &[i32]) -> Vec<ErrorCode> {
    let may_write = |client: &Client| {
        !is_internal(topic) && client.allows(node, AclOperation::Write, ResourceType::Topic, topic)
    };
    if !client.is_none_or(may_write) {
        return vec![ErrorCode::TopicAuthorizationFailed; indexes.len()];
    }
    let count = node.find(topic).map_or(0, |(_, count)| count);
    let code =
        |index| if (0..count).contains(index) { ErrorCode::None } else { ErrorCode::UnknownTopicOrPartition };
    indexes.iter().map(code).collect()
}

pub fn added(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    let mut results = take_responses(gather).into_iter().filter_map(|response| match response {
        Response::AddPartitions(result) => Some(result),
        _ => None,
    });
    if cx.head.version >= 4 {
        let results_by_transaction = results.collect();
        return cx.respond(AddPartitionsToTxnResponse { results_by_transaction, ..Default::default() });
    }
    let Some(result) = results.next() else { return Outcome::NO_RESULT };
    let results_by_topic_v3_and_below = result.topic_results;
    let count = results_by_topic_v3_and_below.iter().map(|topic| topic.results_by_partition.len()).sum();
    let response = AddPartitionsToTxnResponse { results_by_topic_v3_and_below, ..Default::default() };
    sliced::respond(cx, response, count)
}

/// Starts an AddOffsetsToTxn, which adds the group's partition of `__consumer_offsets`.
pub fn add_offsets(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = AddOffsetsToTxnRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    let may_read = |group: &str| cx.client.allows(cx.node, AclOperation::Read, ResourceType::Group, group);
    let denied = if !allows(cx, AclOperation::Write, &request.transactional_id) {
        ErrorCode::TransactionalIdAuthorizationFailed
    } else if !may_read(&request.group_id) {
        ErrorCode::GroupAuthorizationFailed
    } else {
        ErrorCode::None
    };
    if !denied.is_none() {
        return cx.respond(AddOffsetsToTxnResponse { error_code: denied.code(), ..Default::default() });
    }
    // `__consumer_offsets` may not have been created yet.
    let count = match cx.node.topic_named(coordinators::TOPIC) {
        Some(topic) => topic.initial_partitions,
        None => cx.node.identity.config.fixed.offsets_topic_num_partitions,
    };
    let partition = coordinators::partition_of(&request.group_id, count);
    let transaction = AddPartitionsToTxnTransaction {
        transactional_id: request.transactional_id.into_owned().into(),
        producer_id: request.producer_id,
        producer_epoch: request.producer_epoch,
        verify_only: false,
        topics: vec![AddPartitionsToTxnTopic {
            name: coordinators::TOPIC.into(),
            partitions: vec![partition.0],
        }],
    };
    dispatch_all(cx, vec![Part::Dispatch(Request::AddPartitions(transaction))], offsets_added)
}

fn offsets_added(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    let Some(Response::AddPartitions(result)) = take_responses(gather).pop() else {
        return Outcome::NO_RESULT;
    };
    let mut rows = result.topic_results.iter().flat_map(|topic| &topic.results_by_partition);
    let Some(row) = rows.next() else { return Outcome::NO_RESULT };
    cx.respond(AddOffsetsToTxnResponse { error_code: row.partition_error_code, ..Default::default() })
}
