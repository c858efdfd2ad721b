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

#[derive(Default)]
pub struct MarkerQueue {
    /// The markers and their coordinator-assigned numbers, by `Requester::row`.
    pending: Map<u32, (u64, PendingMarker)>,
    next_row: u32,
    /// Markers to send as soon as fewer than `IN_FLIGHT_COUNT_MAX` are in flight.
    ready: VecDeque<u32>,
    /// By row, with the partition if it is led here.
    in_flight: Map<u32, Option<PartitionKey>>,
    /// Ordered by time.
    retries: VecDeque<(Mono, u32)>,
}

impl MarkerQueue {
    /// Queues a marker whose PrepareCommit or PrepareAbort record is committed.
    pub fn add(&mut self, number: u64, marker: PendingMarker) {
        // A row is not reused soon, since an abandoned attempt may still get its response.
        self.next_row = self.next_row.wrapping_add(1);
        while self.pending.contains_key(&self.next_row) {
            self.next_row = self.next_row.wrapping_add(1);
        }
        self.pending.insert(self.next_row, (number, marker));
        self.ready.push_back(self.next_row);
    }

    /// Sends ready markers, up to `IN_FLIGHT_COUNT_MAX` in flight. Stops at a marker whose partition no
    /// longer exists and returns its number; the caller must then call again.
    pub fn send(
        &mut self,
        node: &mut Node,
        remote: &mut Remote,
        now: Mono,
        token: Token,
        epoch: LeaderEpoch,
    ) -> Option<u64> {
        while let Some((_, row)) = self.retries.pop_front_if(|(at, _)| *at <= now) {
            self.ready.push_back(row);
        }
        while self.in_flight.len() < IN_FLIGHT_COUNT_MAX {
            let row = self.ready.pop_front()?;
            let (_, pending) = self.pending.get_mut(&row).expect("a marker that is ready is pending");
            let topic = node.topic_named(&pending.topic).filter(|topic| pending.partition < topic.partitions);
            let Some(topic) = topic else {
                return self.pending.remove(&row).map(|(number, _)| number);
            };
            let key = PartitionKey { topic: topic.id, partition: PartitionIndex(pending.partition) };
            let requester = internal_requester(node.core, token, row);
            pending.marker.coordinator_epoch = epoch.0;
            let leader = remote::leader_elsewhere(node, key);
            match leader {
                Some(broker) => remote.push_marker(node, requester, broker, pending.clone()),
                None => {
                    let (to, message) = pending.local_message(node, requester, key);
                    node.send_paced(to, message);
                }
            }
            self.in_flight.insert(row, leader.is_none().then_some(key));
        }
        None
    }

    /// Gives up the attempts that a stuck shard holds for a partition that has moved, and queues their
    /// markers again.
    pub fn resend_abandoned(&mut self, node: &Node) {
        let abandoned = self.in_flight.extract_if(|_, key| key.is_some_and(|key| node.is_abandoned(key)));
        for (row, _) in Vec::from_iter(abandoned) {
            let (number, marker) = self.pending.remove(&row).expect("a marker in flight is pending");
            self.add(number, marker);
        }
    }

    /// Returns the marker's number if it is written.
    pub fn on_response(&mut self, row: u32, code: ErrorCode, now: Mono) -> Option<u64> {
        self.in_flight.remove(&row)?;
        if is_over(code) {
            return self.pending.remove(&row).map(|(number, _)| number);
        }
        self.retries.push_back((now.after_ms(RETRY_MS), row));
        None
    }

    /// When the next marker is retried.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.retries.front().map_or(Mono::NEVER, |(at, _)| *at)
    }
}
