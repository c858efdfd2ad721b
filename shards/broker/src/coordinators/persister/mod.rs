//! The persister: this shard's client of the share coordinators, for share-partition leaders and the group
//! coordinator.
//!
//! A request to a coordinator on this broker goes over the mesh and is never encoded. Those to another
//! broker, which may be Kafka, are batched: a wire request is about one group, and one per broker and API is
//! in flight. Errors that a new leader, a finished load or newer metadata can cure are retried with back-off
//! until a deadline.
//!
//! The responses to reads, and all responses while many requests are pending, wait for a step
//! (`node/paced.rs`). Otherwise the commit of each coordinator would let a step's worth of share-partitions
//! continue outside the turn's budget.
//!
//! Invariants:
//! - every request gets exactly one response;
//! - a pending request is in one place: with a local coordinator, in a queue, in flight, or on a retry timer;
//! - requests are not ordered among each other. The order of writes does not affect the stored state
//!   (`coordinator::share_state`).

mod wire;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use coordinator::log::LogEvent;
use coordinator::messages::Client;
use coordinator::share_state::{BATCHES_COUNT_MAX, Operation, PartitionState, Request, Response};
use metadata::config::keys::NO_OP_PERSISTERS;
use protocol::{BrokerId, ErrorCode, Map, Mono, PartitionIndex, Set};

use super::{internal_requester, remote, send_request, share_state_of};
use crate::messages::effect::Effects;
use crate::messages::ids::{Issuer, Requester, Token};
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::messages::partition::ShardResponse;
use crate::messages::peer::PeerError;
use crate::messages::timer::Timer;
use crate::node::Node;
use wire::Api;

const PENDING_COUNT_MAX: usize = 65_536;
/// How many queued requests are considered for one wire request.
const BATCH_COUNT_MAX: usize = 1_000;
/// Bounds the work of one wire request, sent or served: its partitions, times the size of a record's key.
const KEYS_SIZE_MAX: usize = 4 << 20;
/// The size of a key without its group id.
const KEY_SIZE: usize = 24;
const BACKOFF_MS_MIN: i64 = 10;
const BACKOFF_MS_MAX: i64 = 1_000;
/// No retry starts later than this after the request. It outlasts the election that follows a broker's death.
const RETRY_MS_MAX: i64 = 15_000;
const WARNING_INTERVAL_MS: i64 = 10_000;

/// Sends a request to the share coordinator of its key. One [`ShardResponse::ShareState`] comes for it. A
/// write that ends with a retriable error may have been stored all the same.
pub fn send(node: &mut Node, requester: Requester, request: Request) {
    node.send_in_order(node.core, Mesh::ShareStateRequest { requester, request: Box::new(request) });
}

/// How many partitions a wire request of this group may name: over 100,000 with a short id, and 127 with the
/// longest.
#[must_use]
pub fn keys_count_max(group: &str) -> usize {
    KEYS_SIZE_MAX / (group.len() + KEY_SIZE)
}

#[derive(Default)]
pub struct Persister {
    pending: Map<u32, Pending>,
    next_number: u32,
    /// A route that has an entry is in `ready`, or has a request in flight.
    queues: BTreeMap<Route, VecDeque<u32>>,
    ready: Vec<Route>,
    in_flight: Map<Token, (Route, Vec<u32>)>,
    needs_topic: bool,
    /// To be logged at the end of the pass.
    warning: Option<LogEvent>,
    quiet_until: Mono,
}

type Route = (BrokerId, Api);

struct Pending {
    requester: Requester,
    request: Request,
    backoff_ms: i64,
    deadline: Mono,
}

impl Persister {
    /// Handles a `Mesh::ShareStateRequest`.
    pub fn submit(&mut self, now: Mono, node: &mut Node, requester: Requester, request: Request) {
        let class = &*node.identity.config.fixed.group_share_persister_class_name;
        if NO_OP_PERSISTERS.contains(&class) {
            return respond(node, requester, Box::new(Response::ok(PartitionState::default())));
        }
        if self.pending.len() >= PENDING_COUNT_MAX {
            node.metrics.rejected.share_state_requests += 1;
            return respond(node, requester, Box::new(Response::error(ErrorCode::CoordinatorNotAvailable)));
        }
        while self.pending.contains_key(&self.next_number) {
            self.next_number = self.next_number.wrapping_add(1);
        }
        let deadline = now.after_ms(RETRY_MS_MAX);
        self.pending
            .insert(self.next_number, Pending { requester, request, backoff_ms: BACKOFF_MS_MIN, deadline });
        self.attempt(now, node, self.next_number);
    }

    /// Sends a pending request to the broker that is its coordinator now.
    pub fn attempt(&mut self, now: Mono, node: &mut Node, number: u32) {
        let Some(Pending { request, .. }) = self.pending.get(&number) else { return };
        let Some(key) = share_state_of(node, &request.key) else {
            self.needs_topic = true;
            return self.fail(now, node, number, ErrorCode::CoordinatorNotAvailable);
        };
        if let Some(broker) = remote::leader_elsewhere(node, key) {
            let route = (broker, Api::of(&request.operation));
            let queue = self.queues.entry(route).or_insert_with(|| {
                self.ready.push(route);
                VecDeque::new()
            });
            return queue.push_back(number);
        }
        let requester = internal_requester(node.core, Token::new(Issuer::Persister, 0), number);
        send_request(node, requester, key, Client::default(), request.clone());
    }

    /// The result of an attempt.
    pub fn on_response(&mut self, now: Mono, node: &mut Node, number: u32, response: Box<Response>) {
        let Some(pending) = self.pending.get_mut(&number) else { return };
        let key = &pending.request.key;
        let is_retriable = match response.error {
            ErrorCode::NotCoordinator
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::CoordinatorLoadInProgress => true,
            // The coordinator's metadata is behind ours.
            ErrorCode::UnknownTopicOrPartition => {
                node.image.partition(key.topic, PartitionIndex(key.partition)).is_some()
            }
            _ => false,
        };
        if is_retriable && now < pending.deadline {
            node.timers.insert(now.after_ms(pending.backoff_ms), Timer::RetryShareState(number));
            pending.backoff_ms = (2 * pending.backoff_ms).min(BACKOFF_MS_MAX);
            return;
        }
        let needs_operator = is_retriable || response.error == ErrorCode::ClusterAuthorizationFailed;
        if needs_operator && self.quiet_until <= now {
            self.quiet_until = now.after_ms(WARNING_INTERVAL_MS);
            let event = LogEvent::warn("a request to the share coordinator failed")
                .with("group", &key.group)
                .with("topic.id", key.topic)
                .with("partition", key.partition)
                .with("error", response.error.name());
            self.warning = Some(event);
        }
        let requester = pending.requester;
        let is_read = matches!(pending.request.operation, Operation::Read { .. });
        if is_read || self.pending.len() > node.identity.slices.step_count {
            let response = ShardResponse::ShareState(response);
            node.send_later(requester.core, Mesh::Response { requester, response });
        } else {
            respond(node, requester, response);
        }
        self.pending.remove(&number);
    }

    /// Handles another broker's response, or the failure of the request.
    pub fn on_peer_response(
        &mut self,
        now: Mono,
        node: &mut Node,
        token: Token,
        result: &Result<Bytes, PeerError>,
    ) {
        let Some((route, mut numbers)) = self.in_flight.remove(&token) else { return };
        let responses = result.as_deref().ok().and_then(|body| route.1.decode(body));
        let Some(mut responses) = responses else {
            // Requests queued for an unreachable broker may have another destination by now.
            numbers.extend(self.queues.remove(&route).into_iter().flatten());
            for number in numbers {
                self.fail(now, node, number, ErrorCode::CoordinatorNotAvailable);
            }
            return;
        };
        self.release(route);
        for number in numbers {
            let key = &self.pending[&number].request.key;
            let response = responses.remove(&(key.topic, key.partition));
            let response = response.unwrap_or_else(|| Response::error(ErrorCode::UnknownServerError));
            self.on_response(now, node, number, Box::new(response));
        }
    }

    /// Whether `__share_group_state` was missing for a request since the last call. The caller creates it.
    pub fn take_needs_topic(&mut self) -> bool {
        std::mem::take(&mut self.needs_topic)
    }

    /// Whether [`Self::finish`] has something to do.
    #[must_use]
    pub fn has_ready(&self) -> bool {
        !self.ready.is_empty() || self.needs_topic || self.warning.is_some()
    }

    /// Ends a pass: sends one request on each route that is free.
    pub fn finish(&mut self, now: Mono, node: &mut Node, effects: &mut Effects) {
        if let Some(event) = self.warning.take() {
            effects.log(Level::Warn, event.message, event.fields.into_iter().map(Into::into).collect());
        }
        for route in std::mem::take(&mut self.ready) {
            let numbers = self.next_batch(route);
            let requests: Vec<&Request> =
                numbers.iter().map(|number| &self.pending[number].request).collect();
            if let Ok(token) = route.1.send(node, route.0, &requests, effects) {
                self.in_flight.insert(token, (route, numbers));
            } else {
                self.release(route);
                numbers
                    .into_iter()
                    .for_each(|number| self.fail(now, node, number, ErrorCode::InvalidRequest));
            }
        }
    }

    /// Dequeues the oldest request and others of its group, each partition once, ordered by topic.
    fn next_batch(&mut self, route: Route) -> Vec<u32> {
        let queue = self.queues.get_mut(&route).expect("a route that is ready has a queue");
        let group = &self.pending[&queue[0]].request.key.group;
        let mut numbers = Vec::new();
        let mut later = Vec::new();
        let mut seen = Set::default();
        let mut batches_count = 0;
        for number in queue.drain(..queue.len().min(BATCH_COUNT_MAX)) {
            let Request { key, operation } = &self.pending[&number].request;
            if key.group != *group
                || numbers.len() >= keys_count_max(group)
                || batches_count >= BATCHES_COUNT_MAX
                || !seen.insert((key.topic, key.partition))
            {
                later.push(number);
                continue;
            }
            if let Operation::Write(change) = operation {
                batches_count += change.batches.len();
            }
            numbers.push(number);
        }
        later.into_iter().rev().for_each(|number| queue.push_front(number));
        numbers.sort_by_key(|number| self.pending[number].request.key.topic);
        numbers
    }

    /// The route has nothing in flight any more.
    fn release(&mut self, route: Route) {
        if self.queues.get(&route).is_some_and(|queue| !queue.is_empty()) {
            self.ready.push(route);
        } else {
            self.queues.remove(&route);
        }
    }

    fn fail(&mut self, now: Mono, node: &mut Node, number: u32, code: ErrorCode) {
        self.on_response(now, node, number, Box::new(Response::error(code)));
    }
}

fn respond(node: &mut Node, requester: Requester, response: Box<Response>) {
    node.send_paced(
        requester.core,
        Mesh::Response { requester, response: ShardResponse::ShareState(response) },
    );
}
