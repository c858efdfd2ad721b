//! The admin APIs for transactions (KIP-664): DescribeTransactions, version 0, and ListTransactions, versions
//! 0 to 2.
//!
//! ListTransactions queries the coordinators of all partitions that this broker leads, and fails while any of
//! them is loading.
//!
//! Versions of ListTransactions: 1 duration filter (KIP-994); 2 transactional id pattern (KIP-1152).

use bytes::BytesMut;
use coordinator::transactions::overview::pattern;
use coordinator::transactions::state::State;
use coordinator::transactions::{Request, Response};
use protocol::ErrorCode;
use protocol::client::describe_transactions::{DescribeTransactionsRequest, DescribeTransactionsResponse};
use protocol::client::list_transactions::{ListTransactionsRequest, ListTransactionsResponse};
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;

use super::{begin, send, take_responses};
use crate::api::gather::Gather;
use crate::api::groups::checked::{Topics, respond_authorized};
use crate::api::groups::{REPEATS_COUNT_MAX, repeats_count};
use crate::api::{Cx, Outcome};
use crate::coordinators::{self, TRANSACTION_TOPIC, transaction_errors};
use crate::messages::client::Client;
use crate::messages::coordinator::CheckedRequest;
use crate::messages::partition::ShardResponse;

/// Limits the filters of a ListTransactions, since every coordinator gets a copy.
const FILTERS_COUNT_MAX: usize = 1_000;

/// Decodes a DescribeTransactions, and rejects its unauthorized ids.
pub fn check(node: &impl Topics, client: &Client, body: &[u8], version: i16) -> Option<CheckedRequest> {
    let request = DescribeTransactionsRequest::decode(&mut Reader::new(body), version).ok()?;
    if repeats_count(request.transactional_ids.iter()) > REPEATS_COUNT_MAX {
        return Some(CheckedRequest::Excessive);
    }
    let results = request.transactional_ids.into_iter().map(|id| {
        let is_allowed = client.allows(node, AclOperation::Describe, ResourceType::TransactionalId, &id);
        let request = Request::DescribeTransaction(id.into_owned());
        let code = ErrorCode::TransactionalIdAuthorizationFailed;
        if is_allowed { Ok(request) } else { Err(transaction_errors::to_request(&request, code)) }
    });
    Some(CheckedRequest::Transactions(results.collect()))
}

pub fn described(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    let results = Vec::from_iter(gather.take_results());
    let states = || {
        results.iter().filter_map(|result| match result {
            ShardResponse::Transaction(it) if let Response::DescribeTransaction(state) = &**it => Some(state),
            _ => None,
        })
    };
    let count: usize = states().map(|state| 1 + state.topics.len()).sum();
    if count <= cx.node.identity.slices.inline_entries_count {
        let response = describable(&*cx.node, cx.client, results);
        return cx.respond(response);
    }
    let api = cx.node.metrics.api(cx.head.key);
    states().for_each(|state| api.record_error_code(state.error_code));
    respond_authorized(cx, |node, client, out, version| {
        describable(node, client, results).encode(out, version)
    })
}

/// The response without the topics that the client may not describe.
fn describable(
    node: &impl Topics,
    client: &Client,
    results: Vec<ShardResponse>,
) -> DescribeTransactionsResponse<'static> {
    let states = results.into_iter().filter_map(|result| {
        let ShardResponse::Transaction(response) = result else { return None };
        let Response::DescribeTransaction(mut state) = *response else { return None };
        state.topics.retain(|topic| {
            client.allows_quietly(node, AclOperation::Describe, ResourceType::Topic, &topic.topic)
        });
        Some(state)
    });
    DescribeTransactionsResponse {
        throttle_time_ms: client.throttle_ms(),
        transaction_states: states.collect(),
    }
}

/// A valid state filter that matches no transaction.
const NO_STATE: &str = "Dead";

/// Starts a ListTransactions.
pub fn list(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = ListTransactionsRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    let pattern = match pattern(&request) {
        Ok(pattern) => pattern,
        Err(code) => {
            return cx.respond(ListTransactionsResponse { error_code: code.code(), ..Default::default() });
        }
    };
    if request.state_filters.len() + request.producer_id_filters.len() > FILTERS_COUNT_MAX {
        return Outcome::EXCESSIVE;
    }
    if cx.node.topic_named(TRANSACTION_TOPIC).is_none() {
        let unknown = request.state_filters.into_iter().filter(|name| !State::is_known(name));
        let unknown_state_filters = unknown.collect();
        return cx.respond(ListTransactionsResponse { unknown_state_filters, ..Default::default() });
    }
    // Unknown state names may be long. Only the first coordinator gets and reports them; the others get a
    // state that matches nothing.
    let states = request.state_filters.iter().map(|name| if State::is_known(name) { name } else { NO_STATE });
    let known = ListTransactionsRequest {
        state_filters: states.map(|name| name.to_owned().into()).collect(),
        producer_id_filters: request.producer_id_filters.clone(),
        duration_filter: request.duration_filter,
        transactional_id_pattern: None,
    };
    let mut whole = Some(request.into_owned());
    let mut gather = begin(cx, listed);
    for key in coordinators::led_here(cx.node, TRANSACTION_TOPIC) {
        let request = Request::ListTransactions(whole.take().unwrap_or_else(|| known.clone()));
        send(cx, gather.add_entry(key.partition.0), key, request);
    }
    gather.pattern = pattern.map(Box::new);
    cx.wait_for(gather)
}

fn listed(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    let pattern = gather.pattern.take();
    let mut all = ListTransactionsResponse::default();
    for response in take_responses(gather) {
        let Response::ListTransactions(response) = response else { return Outcome::NO_RESULT };
        if response.error_code != ErrorCode::None.code() {
            return cx.respond(response);
        }
        all.unknown_state_filters.extend(response.unknown_state_filters);
        all.transaction_states.extend(response.transaction_states);
    }
    if pattern.is_none() && all.transaction_states.len() <= cx.node.identity.slices.inline_entries_count {
        retain_describable(&*cx.node, cx.client, &mut all);
        return cx.respond(all);
    }
    all.throttle_time_ms = cx.client.throttle_ms();
    cx.node.metrics.api(cx.head.key).record_error_code(all.error_code);
    respond_authorized(cx, move |node, client, out, version| {
        retain_describable(node, client, &mut all);
        if let Some(pattern) = pattern {
            all.transaction_states.retain(|state| pattern.matches(&state.transactional_id));
        }
        all.encode(out, version)
    })
}

fn retain_describable(node: &impl Topics, client: &Client, all: &mut ListTransactionsResponse<'_>) {
    all.transaction_states.retain(|state| {
        let id = &state.transactional_id;
        client.allows_quietly(node, AclOperation::Describe, ResourceType::TransactionalId, id)
    });
}
