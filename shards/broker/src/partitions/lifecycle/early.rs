//! Holds Produce requests that arrive before the log of a new partition is open. Clients see a new topic
//! before its directories are durable. That takes seconds on a busy disk, and not every client retries for so
//! long.
//!
//! Invariants:
//! - The requests are replayed in arrival order, before any later request.
//! - A batch never waits if an earlier batch of its producer was rejected. A log without state for a producer
//!   accepts any sequence first, and then rejects earlier ones.

use protocol::{ErrorCode, Map, Mono, Now};

use super::{Entry, ReplicaState, Stage};
use crate::messages::effect::Effects;
use crate::messages::ids::{PartitionKey, Requester};
use crate::messages::partition::PartitionRequest;
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::partitions::Partitions;
use crate::partitions::partition::error_response;

/// The longest wait. A request also waits at most half of its own timeout.
const WAIT_MS_MAX: i64 = 10_000;

#[derive(Default)]
pub(super) struct Early {
    produces: Map<PartitionKey, Vec<Waiting>>,
}

struct Waiting {
    until: Mono,
    requester: Requester,
    request: PartitionRequest,
}

impl Partitions {
    /// Holds a Produce whose log is being created. Returns the request if it must not wait.
    pub(in crate::partitions) fn wait_for_log(
        &mut self,
        now: Now,
        node: &mut Node,
        requester: Requester,
        key: PartitionKey,
        request: PartitionRequest,
    ) -> Option<PartitionRequest> {
        let PartitionRequest::Produce { timeout_ms, info, .. } = &request else { return Some(request) };
        let (timeout_ms, producer) = (i64::from(*timeout_ms), info.producer_id);
        let is_first = info.base_sequence <= 0;
        // An existing log may need recovery, which can take minutes while the request holds memory. Nor do
        // requests wait after the creation has failed for lack of space.
        let is_made = |entry: &Entry| {
            entry.is_new() && matches!(entry.state, ReplicaState::Waiting | ReplicaState::Opening)
        };
        let is_opening =
            self.lifecycle.queue.stage < Stage::Closing && self.entries.get(&key).is_some_and(is_made);
        let image = node.image.partition(key.topic, key.partition);
        if !is_opening || image.is_none_or(|partition| partition.leader != self.identity.id) {
            return Some(request);
        }
        let is_of = |request: &PartitionRequest| matches!(request, PartitionRequest::Produce { info, .. } if info.producer_id == producer);
        let follows = |waiting: &Vec<Waiting>| waiting.iter().any(|waiting| is_of(&waiting.request));
        if !is_first && !self.lifecycle.early.produces.get(&key).is_some_and(follows) {
            return Some(request);
        }
        let until = now.mono.after_ms((timeout_ms / 2).clamp(0, WAIT_MS_MAX));
        self.lifecycle.early.produces.entry(key).or_default().push(Waiting { until, requester, request });
        node.timers.insert(until, Timer::EarlyProduceTimeout(key));
        None
    }

    /// Replays the requests that waited for the log to open.
    pub(super) fn replay_early(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        effects: &mut Effects,
    ) {
        for Waiting { requester, request, .. } in
            self.lifecycle.early.produces.remove(&key).unwrap_or_default()
        {
            let response = self.handle_request(now, node, requester, key, request, effects);
            self.responses.extend(response.map(|response| (requester, response)));
        }
    }

    /// Rejects the waiting requests, because the log will not open soon on this broker.
    pub(super) fn reject_early(&mut self, key: PartitionKey, code: ErrorCode) {
        for Waiting { until, requester, request } in
            self.lifecycle.early.produces.remove(&key).unwrap_or_default()
        {
            if let PartitionRequest::Produce { info, .. } = &request {
                self.rejections.insert(until, key, info.into(), code);
            }
            self.responses.push((requester, error_response(code, None)));
        }
    }

    /// Called at shutdown.
    pub(super) fn reject_all_early(&mut self) {
        for key in self.lifecycle.early.produces.keys().copied().collect::<Vec<_>>() {
            self.reject_early(key, ErrorCode::NotLeaderOrFollower);
        }
    }

    /// If any request has timed out, rejects all of them, since the others may follow it in sequence.
    pub(in crate::partitions) fn expire_early(&mut self, now: Now, key: PartitionKey) {
        let waiting = self.lifecycle.early.produces.get(&key);
        if waiting.is_some_and(|waiting| waiting.iter().any(|waiting| waiting.until <= now.mono)) {
            self.reject_early(key, ErrorCode::NotLeaderOrFollower);
        }
    }
}
