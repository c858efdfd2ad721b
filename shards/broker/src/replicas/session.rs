//! A follower's side of an incremental fetch session (KIP-227). It tracks the positions sent to the leader,
//! so that a request lists only changes.
//!
//! A partition is not listed for a new high watermark alone, since that came from the leader. A leader that
//! sends it a second time gets it back, and so stops.
//!
//! Invariant: the session does not change while an ordinary fetch is in flight, so `position` matches each
//! partition of the response.

use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic, ForgottenTopic, ReplicaState};
use protocol::{Map, Offset};

use super::by_topic;
use crate::messages::ids::PartitionKey;
use crate::node::Node;
use crate::partitions::partition::following::Position;

#[derive(Default)]
pub(super) struct Session {
    /// 0 if the leader keeps no session.
    id: i32,
    /// The epoch of the next request. 0 is a full fetch, which creates a session.
    epoch: i32,
    /// Each with whether the leader has an older high watermark for it.
    positions: Map<PartitionKey, (Position, bool)>,
    /// The changes since the last request, oldest first. `None` is a removal.
    unsent: Vec<(PartitionKey, Option<Position>)>,
    /// The last partition that got records. A full fetch starts after it, so that no partition starves
    /// without a session.
    pub last_served: Option<PartitionKey>,
}

impl Session {
    /// Sets a partition's fetch position. `None` removes it from the session.
    pub fn set(&mut self, key: PartitionKey, position: Option<Position>) {
        let before = match position {
            Some(position) => self.positions.insert(key, (position, false)),
            None => self.positions.remove(&key),
        };
        match (before, position) {
            (None, None) => {}
            (Some((before, false)), Some(position)) if before == position => {}
            _ => self.unsent.push((key, position)),
        }
    }

    /// The leader has sent a newer high watermark, and nothing else has changed.
    pub fn on_high_watermark(&mut self, key: PartitionKey, hw: Offset) {
        if let Some((position, is_unsent)) = self.positions.get_mut(&key) {
            position.hw = hw;
            *is_unsent = true;
        }
    }

    /// Whether the next request is a full fetch.
    pub fn is_new(&self) -> bool {
        self.epoch == 0
    }

    pub fn len(&self) -> usize {
        self.positions.len()
    }

    pub fn position(&self, key: PartitionKey) -> Option<Position> {
        self.positions.get(&key).map(|(position, _)| *position)
    }

    /// The next request, unless there is nothing to be fetched.
    pub fn request(&mut self, node: &Node, max_wait_ms: i32) -> Option<FetchRequest<'static>> {
        let request = self.begin_request(node, max_wait_ms)?;
        let served = self.last_served.filter(|_| self.epoch == 0);
        let size_max = node.identity.config.fixed.replica_fetch_max_bytes;
        Some(with_changes(request, &mut self.unsent, served, size_max))
    }

    /// At most so many partitions are in the next request.
    pub fn changes_count(&self) -> usize {
        if self.is_new() { self.len() } else { self.unsent.len() }
    }

    /// Like [`Self::request`], but leaves the lists of partitions to a job.
    #[cold]
    pub fn request_in_job(
        &mut self,
        node: &Node,
        max_wait_ms: i32,
    ) -> Option<impl FnOnce() -> FetchRequest<'static> + Send + use<>> {
        let request = self.begin_request(node, max_wait_ms)?;
        let served = self.last_served.filter(|_| self.epoch == 0);
        let size_max = node.identity.config.fixed.replica_fetch_max_bytes;
        let mut changes = std::mem::take(&mut self.unsent);
        Some(move || with_changes(request, &mut changes, served, size_max))
    }

    /// The next request without its partitions, which are in `unsent` afterwards.
    #[inline(always)]
    fn begin_request(&mut self, node: &Node, max_wait_ms: i32) -> Option<FetchRequest<'static>> {
        if self.epoch == 0 || self.positions.is_empty() {
            self.unsent.clear();
            self.unsent.extend(self.positions.iter().map(|(key, (position, _))| (*key, Some(*position))));
        }
        if self.positions.is_empty() {
            self.reset();
            return None;
        }
        let fixed = &node.identity.config.fixed;
        Some(FetchRequest {
            replica_state: replica_state(node),
            max_wait_ms,
            min_bytes: fixed.replica_fetch_min_bytes,
            max_bytes: fixed.replica_fetch_response_max_bytes,
            session_id: self.id,
            session_epoch: self.epoch,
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
        self.id = id;
        self.advance();
    }

    /// Goes to the next epoch. After a pipelined fetch this does not wait for the response.
    pub fn advance(&mut self) {
        self.epoch = if self.id == 0 { 0 } else { self.epoch.checked_add(1).unwrap_or(1) };
    }

    /// Forces a full fetch, because the leader's session state is unknown.
    pub fn reset(&mut self) {
        self.epoch = 0;
    }
}

/// Moves the changes into the request. `size_max` is the limit of each partition.
#[inline(always)]
fn with_changes(
    mut request: FetchRequest<'static>,
    changes: &mut Vec<(PartitionKey, Option<Position>)>,
    served: Option<PartitionKey>,
    size_max: i32,
) -> FetchRequest<'static> {
    changes.sort_by_key(|(key, _)| (u128::from_be_bytes(key.topic.0), key.partition));
    // A full fetch begins after the last partition that got records.
    if let Some(served) = served {
        let count = changes.partition_point(|(key, _)| *key <= served);
        changes.rotate_left(count);
    }
    changes.dedup_by(|later, kept| {
        let is_repeated = later.0 == kept.0;
        if is_repeated {
            kept.1 = later.1;
        }
        is_repeated
    });
    let is_removal = |(_, position): &mut (_, Option<_>)| position.is_none();
    let forgotten = Vec::from_iter(changes.extract_if(.., is_removal));
    let topics = by_topic(changes, |partition, position| {
        let position = position.expect("removals were taken out");
        FetchPartition {
            partition,
            current_leader_epoch: position.leader_epoch.0,
            fetch_offset: position.offset.0,
            last_fetched_epoch: position.last_epoch.0,
            log_start_offset: position.log_start.0,
            partition_max_bytes: size_max,
            high_watermark: position.hw.0,
            ..Default::default()
        }
    });
    let topics =
        topics.map(|(topic_id, partitions)| FetchTopic { topic_id, partitions, ..Default::default() });
    let gone = by_topic(&forgotten, |partition, _| partition);
    let gone =
        gone.map(|(topic_id, partitions)| ForgottenTopic { topic_id, partitions, ..Default::default() });
    request.topics = topics.collect();
    request.forgotten_topics_data = gone.collect();
    changes.clear();
    request
}

pub(super) fn replica_state(node: &Node) -> ReplicaState {
    ReplicaState { replica_id: node.identity.id.0, replica_epoch: node.broker_epoch.0 }
}
