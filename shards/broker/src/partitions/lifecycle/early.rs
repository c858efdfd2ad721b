//! Produces that come before the log of their new partition is open: a client hears of a new topic before its directories are durable,
//! which takes seconds on a disk with much to do, and not every client asks again for so long.
//!
//! Invariants:
//! - they are asked again in the order in which they came, before any that come later;
//! - none waits that follows one of its producer's which was refused. A log that knows nothing of a producer takes any of its batches
//!   for the first, and then no earlier one.

use protocol::{ErrorCode, Map, Mono, Now};

use super::{Entry, ReplicaState, Stage};
use crate::messages::effect::Effects;
use crate::messages::ids::{PartitionKey, Requester};
use crate::messages::partition::PartitionRequest;
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::partitions::Partitions;
use crate::partitions::partition::error_response;

/// How long one waits, and no longer than half of what its client gives it.
const WAIT_MS_MAX: i64 = 10_000;

/// See the module's comment.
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
    /// Has a Produce wait whose partition is not open. Gives back what is not to wait.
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
        // A log that lies on the disk may have to be recovered. That can take minutes, and what waits takes room from other requests.
        // Nor does one wait again where there was no room.
        let is_made = |entry: &Entry| {
            let is_new = entry.found.is_none() && entry.tries_count == 0;
            is_new && matches!(entry.state, ReplicaState::Waiting | ReplicaState::Opening)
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

    /// The log is open: whoever has waited for that is asked for again.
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

    /// The log will not be open soon, or not here.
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

    /// The node stops.
    pub(super) fn reject_all_early(&mut self) {
        for key in self.lifecycle.early.produces.keys().copied().collect::<Vec<_>>() {
            self.reject_early(key, ErrorCode::NotLeaderOrFollower);
        }
    }

    /// The time of some may be up. The others are refused with them: they may follow one of those.
    pub(in crate::partitions) fn expire_early(&mut self, now: Now, key: PartitionKey) {
        let waiting = self.lifecycle.early.produces.get(&key);
        if waiting.is_some_and(|waiting| waiting.iter().any(|waiting| waiting.until <= now.mono)) {
            self.reject_early(key, ErrorCode::NotLeaderOrFollower);
        }
    }
}
