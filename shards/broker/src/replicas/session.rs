//! A follower's side of an incremental fetch session (KIP-227). It tracks the positions sent to the leader,
//! so that a request lists only changes.
//!
//! Invariant: the session does not change while a fetch is in flight, so `position` matches each partition of
//! the response.

use std::collections::{BTreeMap, BTreeSet};

use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic, ForgottenTopic, ReplicaState};

use super::by_topic;
use crate::messages::ids::PartitionKey;
use crate::node::Node;
use crate::partitions::replication::following::Position;

#[derive(Default)]
pub(super) struct Session {
    /// 0 if the leader keeps no session.
    id: i32,
    /// The epoch of the next request. 0 is a full fetch, which creates a session.
    epoch: i32,
    positions: BTreeMap<PartitionKey, Position>,
    /// Partitions that were changed or removed since the last request.
    unsent: BTreeSet<PartitionKey>,
    /// The last partition that got records. A full fetch starts after it, so that no partition starves
    /// without a session.
    pub last_served: Option<PartitionKey>,
}

impl Session {
    /// Sets a partition's fetch position. `None` removes it from the session.
    pub fn set(&mut self, key: PartitionKey, position: Option<Position>) {
        let before = match position {
            Some(position) => self.positions.insert(key, position),
            None => self.positions.remove(&key),
        };
        if before != position {
            self.unsent.insert(key);
        }
    }

    pub fn position(&self, key: PartitionKey) -> Option<Position> {
        self.positions.get(&key).copied()
    }

    /// The next request, unless there is nothing to be fetched.
    pub fn request(&mut self, node: &Node, max_wait_ms: i32) -> Option<FetchRequest<'static>> {
        let unsent = std::mem::take(&mut self.unsent);
        if self.positions.is_empty() {
            self.reset();
            return None;
        }
        let (mut wanted, mut forgotten) = (Vec::new(), Vec::new());
        if self.epoch == 0 {
            wanted.extend(self.positions.iter().map(|(key, position)| (*key, *position)));
            let served = wanted.partition_point(|(key, _)| Some(*key) <= self.last_served);
            wanted.rotate_left(served);
        } else {
            for key in unsent {
                match self.position(key) {
                    Some(position) => wanted.push((key, position)),
                    None => forgotten.push((key, ())),
                }
            }
        }
        let fixed = &node.identity.config.fixed;
        let topics = by_topic(&wanted, |partition, position| FetchPartition {
            partition,
            current_leader_epoch: position.leader_epoch.0,
            fetch_offset: position.offset.0,
            last_fetched_epoch: position.last_epoch.0,
            log_start_offset: position.log_start.0,
            partition_max_bytes: fixed.replica_fetch_max_bytes,
            high_watermark: position.hw.0,
            ..Default::default()
        });
        let topics =
            topics.map(|(topic_id, partitions)| FetchTopic { topic_id, partitions, ..Default::default() });
        let gone = by_topic(&forgotten, |partition, ()| partition);
        let gone =
            gone.map(|(topic_id, partitions)| ForgottenTopic { topic_id, partitions, ..Default::default() });
        Some(FetchRequest {
            replica_state: replica_state(node),
            max_wait_ms,
            min_bytes: fixed.replica_fetch_min_bytes,
            max_bytes: fixed.replica_fetch_response_max_bytes,
            session_id: self.id,
            session_epoch: self.epoch,
            topics: topics.collect(),
            forgotten_topics_data: gone.collect(),
            ..Default::default()
        })
    }

    /// A request for no partition, which ends the leader's session and does not wait.
    pub fn closing_request(&self, node: &Node) -> FetchRequest<'static> {
        FetchRequest {
            replica_state: replica_state(node),
            session_id: self.id,
            session_epoch: -1,
            ..Default::default()
        }
    }

    /// `id` is the session id in the leader's response.
    pub fn on_response(&mut self, id: i32) {
        self.epoch = if id == 0 { 0 } else { self.epoch.checked_add(1).unwrap_or(1) };
        self.id = id;
    }

    /// Forces a full fetch, because the leader's session state is unknown.
    pub fn reset(&mut self) {
        self.epoch = 0;
    }
}

pub(super) fn replica_state(node: &Node) -> ReplicaState {
    ReplicaState { replica_id: node.identity.id.0, replica_epoch: node.broker_epoch.0 }
}
