//! Holds Produce requests that arrive before the log of a new partition is open. Clients see a new topic
//! before its directories are durable. That takes seconds on a busy disk, and not every client retries for so
//! long.
//!
//! Invariants:
//! - The requests are replayed in arrival order, before any later request.
//! - A batch never waits if an earlier batch of its producer was rejected. A log without state for a producer
//!   accepts any sequence first, and then rejects earlier ones.

use protocol::{ErrorCode, Mono, Now};

use super::state::{Entry, Unopened};
use crate::messages::ids::{PartitionKey, Requester};
use crate::messages::partition::PartitionRequest;
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::partitions::Partitions;
use crate::partitions::partition::error_response;

/// The longest wait. A request also waits at most half of its own timeout.
const WAIT_MS_MAX: i64 = 10_000;

pub(super) struct EarlyRequest {
    until: Mono,
    pub requester: Requester,
    pub request: PartitionRequest,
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
        let is_opening = !self.are_closing()
            && self.entries.get(&key).and_then(Entry::pending).is_some_and(Unopened::is_new);
        let image = node.image.partition(key.topic, key.partition);
        if !is_opening || image.is_none_or(|partition| partition.leader != self.identity.id) {
            return Some(request);
        }
        let is_of = |request: &PartitionRequest| matches!(request, PartitionRequest::Produce { info, .. } if info.producer_id == producer);
        let early = &mut self.unopened(key).early;
        if !is_first && !early.iter().any(|waiting| is_of(&waiting.request)) {
            return Some(request);
        }
        let until = now.mono.after_ms((timeout_ms / 2).clamp(0, WAIT_MS_MAX));
        early.push(EarlyRequest { until, requester, request });
        node.timers.insert(until, Timer::EarlyProduceTimeout(key));
        None
    }

    /// Rejects the waiting requests, because the log will not open soon on this broker.
    pub(super) fn reject_early(&mut self, key: PartitionKey, code: ErrorCode) {
        let Some(log) = self.entries.get_mut(&key).and_then(Entry::unopened) else { return };
        for EarlyRequest { until, requester, request } in std::mem::take(&mut log.early) {
            if let PartitionRequest::Produce { info, .. } = &request {
                self.rejections.insert(until, key, info.into(), code);
            }
            self.responses.push((requester, error_response(code, None)));
        }
    }

    /// If any request has timed out, rejects all of them, since the others may follow it in sequence.
    pub(in crate::partitions) fn expire_early(&mut self, now: Now, key: PartitionKey) {
        let log = self.entries.get_mut(&key).and_then(Entry::unopened);
        if log.is_some_and(|log| log.early.iter().any(|waiting| waiting.until <= now.mono)) {
            self.reject_early(key, ErrorCode::NotLeaderOrFollower);
        }
    }
}
