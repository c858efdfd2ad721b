//! A follower's side of an incremental fetch session (KIP-227): what the leader has been told, so that a request names only what has
//! changed.
//!
//! Invariant: while a fetch is in flight nothing here changes, so every row of its response answers what `position` says.

use std::collections::{BTreeMap, BTreeSet};

use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic, ForgottenTopic, ReplicaState};

use super::by_topic;
use crate::messages::ids::PartitionKey;
use crate::node::Node;
use crate::partitions::replication::following::Position;

/// See the module's comment.
#[derive(Default)]
pub(super) struct Session {
    /// 0 where the leader keeps none.
    id: i32,
    /// Of the next request; 0 names everything, and asks for a new session.
    epoch: i32,
    positions: BTreeMap<PartitionKey, Position>,
    /// Changed or gone since the last request.
    unsent: BTreeSet<PartitionKey>,
    /// The last partition that got records. A full request begins behind it, so that none starves without a session.
    pub last_served: Option<PartitionKey>,
}

impl Session {
    /// A partition is fetched from there, or not at all.
    pub fn set(&mut self, key: PartitionKey, position: Option<Position>) {
        let before = match position {
            Some(position) => self.positions.insert(key, position),
            None => self.positions.remove(&key),
        };
        if before != position {
            self.unsent.insert(key);
        }
    }

    /// What was asked of a partition.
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
            replica_state: ReplicaState {
                replica_id: node.identity.id.0,
                replica_epoch: node.broker_epoch.0,
            },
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

    /// The leader has answered, and names this session.
    pub fn on_response(&mut self, id: i32) {
        self.epoch = if id == 0 { 0 } else { self.epoch.checked_add(1).unwrap_or(1) };
        self.id = id;
    }

    /// It is not known what the leader remembers.
    pub fn reset(&mut self) {
        self.epoch = 0;
    }
}
