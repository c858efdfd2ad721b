//! The transaction APIs. Requests are routed to the coordinators of `__transaction_state` in the same way as
//! in `groups`. TxnOffsetCommit goes to the group's coordinator.
//!
//! `partitions` has AddPartitionsToTxn and AddOffsetsToTxn, `ending` EndTxn, `offsets` TxnOffsetCommit, and
//! `administration` the admin APIs. InitProducerId has its own file.

pub mod administration;
pub mod ending;
pub mod offsets;
pub mod partitions;

use coordinator::messages::Client;
use coordinator::transactions::{Request, Response};
use protocol::enums::{AclOperation, ResourceType};
use protocol::{ApiKey, ErrorCode, Uuid};

use super::gather::{Finish, Gather};
use super::waiting::Wait;
use super::{Cx, Outcome};
use crate::coordinators::{self, TRANSACTION_TOPIC, transaction_errors};
use crate::messages::ids::{PartitionKey, Requester};
use crate::messages::partition::ShardResponse;
use crate::messages::timer::Timer;
use crate::messages::usage::Access;
use crate::node::moves::REQUEST_VOTES;

/// The part of a request that is about one transactional id.
pub enum Part {
    /// For its coordinator.
    Dispatch(Request),
    /// Rejected here.
    Resolved(Response),
}

/// A request for many transactional ids, which sends a slice of them in each step (`budget.rs`).
pub struct Spread {
    pub gather: Box<Gather>,
    remaining: std::vec::IntoIter<Result<Request, Response>>,
}

/// Sends each part to its coordinator. `finish` gets the responses in the order of the parts.
pub fn dispatch_all(cx: &mut Cx<'_>, parts: Vec<Part>, finish: Finish) -> Outcome {
    let mut gather = begin(cx, finish);
    parts.into_iter().for_each(|part| dispatch(cx, &mut gather, part));
    cx.wait_for(gather)
}

/// Like [`dispatch_all`], for any number of requests and rejections.
pub fn dispatch_checked(cx: &mut Cx<'_>, results: Vec<Result<Request, Response>>, finish: Finish) -> Outcome {
    let gather = begin(cx, finish);
    send_slice(cx, Spread { gather, remaining: results.into_iter() })
}

pub fn send_slice(cx: &mut Cx<'_>, mut spread: Spread) -> Outcome {
    for result in spread.remaining.by_ref().take(cx.node.identity.slices.step_count) {
        dispatch(cx, &mut spread.gather, result.map_or_else(Part::Resolved, Part::Dispatch));
    }
    if spread.remaining.len() == 0 {
        return cx.wait_for(spread.gather);
    }
    cx.node.steps.push_back(Timer::Request(cx.request));
    cx.node.metrics.deferred.request_slices += 1;
    cx.wait(Wait::Transactions(Box::new(spread)))
}

fn dispatch(cx: &mut Cx<'_>, gather: &mut Gather, part: Part) {
    let row = gather.add_entry(0);
    let response = match part {
        Part::Resolved(response) => response,
        Part::Dispatch(request) => {
            let key = request.transactional_id().and_then(|id| coordinators::transactions_of(cx.node, id));
            if let Some(key) = key {
                return send(cx, row, key, request);
            }
            transaction_errors::without_coordinator(cx.node, &request, ErrorCode::NotCoordinator)
        }
    };
    gather.fill(row, ShardResponse::Transaction(Box::new(response)));
}

/// Takes the coordinators' responses out of a complete gather.
pub fn take_responses(gather: &mut Gather) -> Vec<Response> {
    let response =
        |result| if let ShardResponse::Transaction(response) = result { Some(*response) } else { None };
    gather.take_results().filter_map(response).collect()
}

fn begin(cx: &mut Cx<'_>, finish: Finish) -> Box<Gather> {
    let mut gather = cx.waiting.gather(cx.head, finish);
    gather.topic(TRANSACTION_TOPIC, Uuid::ZERO);
    gather
}

fn send(cx: &mut Cx<'_>, row: u32, key: PartitionKey, request: Request) {
    let version = match cx.head.key {
        // The coordinator handles AddOffsetsToTxn as an AddPartitionsToTxn request of an older version.
        ApiKey::AddOffsetsToTxn => cx.head.version.min(3),
        _ => cx.head.version,
    };
    let requester = Requester::row_of(cx.node.core, cx.request, row);
    cx.vote(cx.node.identity.owner(key), REQUEST_VOTES);
    cx.client.record_use(key, Access::Unrepeatable);
    cx.trace.partition = Some(key);
    coordinators::send_request(cx.node, requester, key, Client { version, ..Client::default() }, request);
}

/// Whether the client is authorized for the operation on the transactional id.
fn allows(cx: &Cx<'_>, operation: AclOperation, id: &str) -> bool {
    cx.client.allows(cx.node, operation, ResourceType::TransactionalId, id)
}
