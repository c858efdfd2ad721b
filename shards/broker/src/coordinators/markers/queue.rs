//! The markers of one transaction coordinator: a bounded number are in flight, and each is retried until it
//! is written.
//!
//! Invariants:
//! - a marker is pending until it is committed in its partition, or until the metadata has no such partition;
//! - each attempt carries the newest leader epoch of the coordinator, which is never older than the epoch in
//!   which PrepareCommit or PrepareAbort was written.

use std::collections::VecDeque;

use protocol::{ErrorCode, LeaderEpoch, Map, Mono, PartitionIndex};

use super::{PendingMarker, RETRY_MS, is_over};
use crate::coordinators::internal_requester;
use crate::coordinators::remote::{self, Remote};
use crate::messages::ids::{PartitionKey, Token};
use crate::node::Node;

const IN_FLIGHT_COUNT_MAX: usize = 1_000;

/// A marker, and the number that its coordinator has assigned.
type Numbered = (u64, PendingMarker);

#[derive(Default)]
pub struct MarkerQueue {
    /// Markers to send as soon as fewer than `IN_FLIGHT_COUNT_MAX` are in flight.
    ready: VecDeque<Numbered>,
    /// By `Requester::row`, with the partition if it is led here.
    in_flight: Map<u32, (Numbered, Option<PartitionKey>)>,
    next_row: u32,
    /// Ordered by time.
    retries: VecDeque<(Mono, Numbered)>,
}

impl MarkerQueue {
    /// Queues a marker whose PrepareCommit or PrepareAbort record is committed.
    pub fn add(&mut self, number: u64, marker: PendingMarker) {
        self.ready.push_back((number, marker));
    }

    /// Sends a step's worth of the ready markers, up to `IN_FLIGHT_COUNT_MAX` in flight. Stops at a marker
    /// whose partition no longer exists and returns its number; the caller must then call again.
    pub fn send(
        &mut self,
        node: &mut Node,
        remote: &mut Remote,
        now: Mono,
        token: Token,
        epoch: LeaderEpoch,
    ) -> Option<u64> {
        while let Some((_, numbered)) = self.retries.pop_front_if(|(at, _)| *at <= now) {
            self.ready.push_back(numbered);
        }
        let step_count = node.identity.slices.step_count;
        // Each response makes room for the next marker, so a backlog would otherwise fill a turn's passes.
        let has_backlog = self.ready.len() >= step_count;
        for _ in 0..step_count.min(IN_FLIGHT_COUNT_MAX - self.in_flight.len()) {
            let (number, mut pending) = self.ready.pop_front()?;
            let topic = node.topic_named(&pending.topic).filter(|topic| pending.partition < topic.partitions);
            let Some(topic) = topic else { return Some(number) };
            let key = PartitionKey { topic: topic.id, partition: PartitionIndex(pending.partition) };
            let row = self.new_row();
            let requester = internal_requester(node.core, token, row);
            pending.marker.coordinator_epoch = epoch.0;
            let leader = remote::leader_elsewhere(node, key);
            match leader {
                Some(broker) => remote.push_marker(node, requester, broker, pending.clone()),
                None => {
                    let (to, message) = pending.local_message(node, requester, key);
                    if has_backlog {
                        node.send_later(to, message);
                    } else {
                        node.send_paced(to, message);
                    }
                }
            }
            self.in_flight.insert(row, ((number, pending), leader.is_none().then_some(key)));
        }
        None
    }

    /// A row is not reused soon, since an abandoned attempt may still get its response.
    fn new_row(&mut self) -> u32 {
        self.next_row = self.next_row.wrapping_add(1);
        while self.in_flight.contains_key(&self.next_row) {
            self.next_row = self.next_row.wrapping_add(1);
        }
        self.next_row
    }

    /// Gives up the attempts that a stuck shard holds for a partition that has moved, and queues their
    /// markers again.
    pub fn resend_abandoned(&mut self, node: &Node) {
        let abandoned =
            self.in_flight.extract_if(|_, (_, key)| key.is_some_and(|key| node.is_abandoned(key)));
        self.ready.extend(abandoned.map(|(_, (numbered, _))| numbered));
    }

    /// Returns the marker's number if it is written.
    pub fn on_response(&mut self, row: u32, code: ErrorCode, now: Mono) -> Option<u64> {
        let ((number, marker), _) = self.in_flight.remove(&row)?;
        if is_over(code) {
            return Some(number);
        }
        self.retries.push_back((now.after_ms(RETRY_MS), (number, marker)));
        None
    }

    /// When the next marker can be sent or is retried.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        if !self.ready.is_empty() && self.in_flight.len() < IN_FLIGHT_COUNT_MAX {
            return Mono(0);
        }
        self.retries.front().map_or(Mono::NEVER, |(at, _)| *at)
    }
}
