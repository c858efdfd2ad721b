//! The routes that read and change the cluster through the Kafka protocol, as the signed-in user.
//!
//! They use only Kafka's own APIs, so any node may be Kafka's.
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
mod incarnation;
mod inherited;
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
use crate::api::overview::Overview;
use crate::api::routes::{self, Route};
use crate::api::to_json;
use crate::call::{Call, Failure, Kind};
use crate::change_log::{Logged, Outcome};
use context::Context;
pub use context::State;
pub(crate) use context::check_name;
pub(crate) use overview::add_node_problems;
use serde::Serialize;
use serde_json::Value;
use std::sync::Arc;
use std::time::Instant;

type Handler<Response> = fn(&Call, &mut Context<'_>) -> Result<Response, Failure>;

pub(crate) struct Reply {
    pub body: Value,
    pub outcome: Outcome,
}

/// Runs the handler of the one route that the call matches.
struct Router<'a> {
    call: &'a Call,
    context: Context<'a>,
    reply: Option<Result<Reply, Failure>>,
}

/// Blocks until the response is complete.
pub(crate) fn handle(call: &Call, access: &mut Access) -> Result<Reply, Failure> {
    let mut router = Router { call, context: Context::new(access), reply: None };
    router.cached(routes::BROKER, broker::get);
    router.cached(routes::REASSIGNMENTS, reassignments::list);
    router.cached(routes::PERMISSIONS, operations::get);
    router.cached(routes::TOPICS, topics::list);
    router.cached(routes::TOPIC, topics::get);
    router.cached(routes::GROUPS, groups::list);
    router.cached(routes::GROUP, groups::get);
    router.cached(routes::GROUP_CONFIGS, groups::configs::get);
    router.cached(routes::DELIVERIES, groups::deliveries::get);
    router.cached(routes::TRANSACTIONS, transactions::get);
    router.cached(routes::ACCESS, principals::get);
    router.read(routes::INHERITED_CONFIG, inherited::get);
    router.read(routes::RECORDS, records::get);
    router.read(routes::SCHEMAS, changes::schemas::get);
    router.read(routes::RECORD, records::whole::get);
    router.read(routes::PREVIEW_MOVE, changes::resend::preview);
    router.read(routes::PREVIEW_RESET, changes::reset::preview);
    router.read(routes::MAINTENANCE, |_, context| changes::maintenance::list(context));
    router.change(routes::CREATE_TOPIC, changes::topics::create);
    router.change(routes::CONFIGURE_TOPIC, changes::topics::configure);
    router.change(routes::REPLICATE_TOPIC, changes::replication::post);
    router.change(routes::EMPTY_TOPIC, changes::topics::empty);
    router.change(routes::DELETE_TOPIC, changes::topics::delete);
    router.change(routes::PRODUCE, changes::produce::post);
    router.change(routes::RESEND, changes::resend::again);
    router.change(routes::MOVE_BACK, changes::resend::move_back);
    router.change(routes::RESET_GROUP, changes::reset::apply);
    router.change(routes::CONFIGURE_GROUP, changes::groups::configure);
    router.change(routes::DELETE_GROUP, changes::groups::delete);
    router.change(routes::CREATE_ACLS, changes::acls::create);
    router.change(routes::DELETE_ACL, changes::acls::delete);
    router.change(routes::SET_USER, changes::users::set);
    router.change(routes::DELETE_USER, changes::users::delete);
    router.change(routes::SET_QUOTAS, changes::quotas::set);
    router.change(routes::DRAIN, changes::maintenance::drain);
    router.change(routes::RESTORE, changes::maintenance::restore);
    router.reply.unwrap_or_else(|| Err(Failure::not_found("The console has no such route.")))
}

/// The overview without the problems of the nodes' metrics. It blocks.
pub(crate) fn overview(call: &Call, access: &mut Access) -> Result<Overview, Failure> {
    cached(overview::get, call, &mut Context::new(access)).map(Arc::unwrap_or_clone)
}

/// Every route that reads records starts with one of these segments.
pub(crate) fn reads_records(call: &Call) -> bool {
    matches!(call.segments()[..], ["record" | "records", ..])
}

impl From<Value> for Reply {
    fn from(body: Value) -> Self {
        Self { body, outcome: Outcome::default() }
    }
}

impl Router<'_> {
    fn read<R: Serialize>(&mut self, route: Route<R>, handler: Handler<R>) {
        if route.matches(self.call) {
            self.reply = Some(handler(self.call, &mut self.context).map(|it| to_json(&it).into()));
        }
    }

    fn cached<R: Serialize + Send + Sync + 'static>(&mut self, route: Route<R>, handler: Handler<R>) {
        if route.matches(self.call) {
            self.reply = Some(cached(handler, self.call, &mut self.context).map(|it| to_json(&*it).into()));
        }
    }

    fn change<R: Serialize + Logged>(&mut self, route: Route<R>, handler: Handler<R>) {
        if route.matches(self.call) {
            let response = change(handler, self.call, &mut self.context);
            self.reply = Some(response.map(|it| Reply { body: to_json(&it), outcome: it.outcome() }));
        }
    }
}

fn cached<R: Send + Sync + 'static>(
    handler: Handler<R>,
    call: &Call,
    context: &mut Context<'_>,
) -> Result<Arc<R>, Failure> {
    if let Some(response) = context.state.responses.get(call).and_then(|it| it.downcast().ok()) {
        return Ok(response);
    }
    let response = Arc::new(handler(call, context)?);
    context.state.responses.insert(call, response.clone(), context.state.cache_time());
    Ok(response)
}

fn change<R>(handler: Handler<R>, call: &Call, context: &mut Context<'_>) -> Result<R, Failure> {
    const HOW_TO_CHECK: &str = "The change may still take effect. Wait until the overview shows no problem with \
                                a broker or controller, and look for the change on its page before you repeat it.";
    incarnation::check_change(call, context)?;
    let started = Instant::now();
    let response = handler(call, context);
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
