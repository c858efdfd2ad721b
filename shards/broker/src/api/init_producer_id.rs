//! InitProducerId, versions 0 to 5.
//!
//! For a transactional id, the coordinator assigns the producer id and epoch and fences the previous
//! producer. An idempotent producer gets a new id with epoch 0, whatever id it sends. The controller
//! allocates ids in blocks, one per shard at a time. When the block is exhausted, the request waits for the
//! next. Kafka returns COORDINATOR_LOAD_IN_PROGRESS then; this broker does so only if the allocation fails.
//!
//! Versions: 2 flexible; 3 id and epoch of the producer (KIP-360); 4 PRODUCER_FENCED; 5 transactions of
//! version 2 (KIP-890); 6 two-phase commit (KIP-939), unstable.

use bytes::BytesMut;
use coordinator::transactions::{Request, Response};
use protocol::ErrorCode;
use protocol::client::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;

use super::transactions::{Part, dispatch_all, take_responses};
use super::{Cx, Outcome};
use crate::api::gather::Gather;
use crate::api::waiting::Wait;

pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = InitProducerIdRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    let client = &*cx.client;
    let node = &*cx.node;
    let writes = |resource, name: &str| client.allows(node, AclOperation::Write, resource, name);
    let may_prepare = |id: &str| {
        let operation = AclOperation::TwoPhaseCommit;
        !request.enable2_pc || client.allows(node, operation, ResourceType::TransactionalId, id)
    };
    let denied = match &request.transactional_id {
        Some(id) if !writes(ResourceType::TransactionalId, id) || !may_prepare(id) => {
            ErrorCode::TransactionalIdAuthorizationFailed
        }
        // Write on any topic implies IdempotentWrite.
        None if !client.allows_cluster_quietly(node, AclOperation::IdempotentWrite)
            && !client.allows_any_topic_write(node) =>
        {
            ErrorCode::ClusterAuthorizationFailed
        }
        _ => ErrorCode::None,
    };
    if !denied.is_none() {
        return reject(cx, denied);
    }
    let is_half_named = (request.producer_id == -1) != (request.producer_epoch == -1);
    if is_half_named || request.transactional_id.as_deref() == Some("") {
        return reject(cx, ErrorCode::InvalidRequest);
    }
    if request.transactional_id.is_some() {
        let part = Part::Dispatch(Request::InitProducer(request.into_owned()));
        return dispatch_all(cx, vec![part], finish);
    }
    assign_id(cx, true)
}

/// Relays the transaction coordinator's response.
fn finish(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    match take_responses(gather).pop() {
        Some(Response::InitProducer(response)) => cx.respond(response),
        _ => Outcome::NO_RESULT,
    }
}

/// Resumes the request after AllocateProducerIds has succeeded or failed.
pub fn resume(cx: &mut Cx<'_>) -> Outcome {
    assign_id(cx, false)
}

/// Assigns a producer id, or waits for a block.
fn assign_id(cx: &mut Cx<'_>, may_wait: bool) -> Outcome {
    match cx.producer_ids.take(cx.now.mono, cx.node, cx.effects) {
        Some(id) => {
            cx.respond(InitProducerIdResponse { producer_id: id, producer_epoch: 0, ..Default::default() })
        }
        None if may_wait && cx.producer_ids.wait(cx.request) => cx.wait(Wait::ProducerId(cx.head)),
        None => reject(cx, ErrorCode::CoordinatorLoadInProgress),
    }
}

fn reject(cx: &mut Cx<'_>, code: ErrorCode) -> Outcome {
    cx.respond(InitProducerIdResponse {
        error_code: code.code(),
        producer_id: -1,
        producer_epoch: -1,
        ..Default::default()
    })
}
