//! The routes that read and change the cluster through the Kafka protocol, as the signed-in user.
//!
//! `web/types/cluster.d.ts` has the routes and their JSON. They use only Kafka's own APIs, so any node may be
//! Kafka's.
//!
//! Invariants:
//! - what one user has read is never shown to another: every cache is in that user's `State`;
//! - a broker that fails costs a read only its own part of the response.

mod broker;
mod brokers;
mod cache;
mod changes;
mod context;
mod groups;
mod log_dirs;
mod offsets;
mod operations;
mod overview;
mod page;
mod principals;
mod reassignments;
mod records;
mod topics;
mod transactions;
mod warnings;

use crate::access::{Access, REQUEST_TIMEOUT};
use crate::call::{Call, Failure, Kind, Method};
use context::Context;
pub use context::State;
pub(crate) use overview::add_node_problems;
use serde_json::Value;
use std::time::Instant;

type Route = fn(&Call, &mut Context<'_>) -> Result<Value, Failure>;

/// Blocks until the response is complete.
pub fn handle(call: &Call, access: &mut Access) -> Result<Value, Failure> {
    let mut context = Context::new(access);
    let context = &mut context;
    match (call.method, call.segments().as_slice()) {
        (Method::Get, ["overview"]) => cached(overview::get, call, context),
        (Method::Get, ["broker"]) => cached(broker::get, call, context),
        (Method::Get, ["reassignments"]) => cached(reassignments::list, call, context),
        (Method::Get, ["permissions"]) => cached(operations::get, call, context),
        (Method::Get, ["topics"]) => cached(topics::list, call, context),
        (Method::Get, ["topic"]) => cached(topics::get, call, context),
        (Method::Get, ["groups"]) => cached(groups::list, call, context),
        (Method::Get, ["group"]) => cached(groups::get, call, context),
        (Method::Get, ["group", "configs"]) => cached(groups::configs::get, call, context),
        (Method::Get, ["group", "deliveries"]) => cached(groups::deliveries::get, call, context),
        (Method::Get, ["transactions"]) => cached(transactions::get, call, context),
        (Method::Get, ["access"]) => cached(principals::get, call, context),
        (Method::Get, ["records"]) => records::get(call, context),
        (Method::Get, ["records", "schemas"]) => changes::schemas::get(call, context),
        (Method::Get, ["record"]) => records::whole::get(call, context),
        (Method::Get, ["records", "move-back", "preview"]) => changes::resend::preview(call, context),
        (Method::Get, ["groups", "reset", "preview"]) => changes::reset::preview(call, context),
        (Method::Get, ["maintenance"]) => changes::maintenance::list(context),
        (Method::Post, ["topics", "create"]) => change(changes::topics::create, call, context),
        (Method::Post, ["topics", "configure"]) => change(changes::topics::configure, call, context),
        (Method::Post, ["topics", "replicate"]) => change(changes::replication::post, call, context),
        (Method::Post, ["topics", "empty"]) => change(changes::topics::empty, call, context),
        (Method::Post, ["topics", "delete"]) => change(changes::topics::delete, call, context),
        (Method::Post, ["records", "produce"]) => change(changes::produce::post, call, context),
        (Method::Post, ["records", "resend"]) => change(changes::resend::again, call, context),
        (Method::Post, ["records", "move-back"]) => change(changes::resend::move_back, call, context),
        (Method::Post, ["groups", "reset"]) => change(changes::reset::apply, call, context),
        (Method::Post, ["groups", "configure"]) => change(changes::groups::configure, call, context),
        (Method::Post, ["groups", "delete"]) => change(changes::groups::delete, call, context),
        (Method::Post, ["acls", "create"]) => change(changes::acls::create, call, context),
        (Method::Post, ["acls", "delete"]) => change(changes::acls::delete, call, context),
        (Method::Post, ["users", "set"]) => change(changes::users::set, call, context),
        (Method::Post, ["users", "delete"]) => change(changes::users::delete, call, context),
        (Method::Post, ["quotas", "set"]) => change(changes::quotas::set, call, context),
        (Method::Post, ["brokers", "drain"]) => change(changes::maintenance::drain, call, context),
        (Method::Post, ["brokers", "restore"]) => change(changes::maintenance::restore, call, context),
        _ => Err(Failure::not_found("The console has no such route.")),
    }
}

/// Every route that reads records starts with one of these segments.
pub(crate) fn reads_records(call: &Call) -> bool {
    matches!(call.segments()[..], ["record" | "records", ..])
}

fn cached(route: Route, call: &Call, context: &mut Context<'_>) -> Result<Value, Failure> {
    if let Some(response) = context.state.responses.get(call) {
        return Ok(response);
    }
    let response = route(call, context)?;
    context.state.responses.insert(call, response.clone(), context.state.cache_time());
    Ok(response)
}

fn change(route: Route, call: &Call, context: &mut Context<'_>) -> Result<Value, Failure> {
    const HOW_TO_CHECK: &str = "The change may still take effect. Wait until the overview shows no problem with \
                                a broker or controller, and look for the change on its page before you repeat it.";
    let started = Instant::now();
    let response = route(call, context);
    // A change that failed may have been applied in part.
    context.state.clear_caches();
    response.map_err(|failure| {
        let is_in_doubt = match (failure.kind, failure.kafka.as_deref()) {
            (Kind::Unavailable, Some("TimeoutException" | "NetworkException")) => true,
            // A retry conflicts with an attempt that has timed out and was applied.
            (Kind::Conflict | Kind::NotFound, Some(_)) => started.elapsed() >= REQUEST_TIMEOUT,
            _ => false,
        };
        if is_in_doubt { Failure { kind: Kind::InDoubt, ..failure.noting(HOW_TO_CHECK) } } else { failure }
    })
}
