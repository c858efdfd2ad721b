//! ConsumerGroupHeartbeat requests that are pending while a worker thread computes the target assignment.
//! Tracks whether they were rolled back or superseded meanwhile.
//!
//! Invariants:
//! - a heartbeat whose records are rolled back is rejected: a member sends its subscription again only after
//!   an error;
//! - a heartbeat does not reconcile its member after a newer request of that member: the partitions it
//!   reported as owned are stale.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::client::consumer_group_heartbeat::TopicPartitions;

use super::member::Current;
use crate::messages::{RequestId, WriteId};

/// The state needed to respond to a heartbeat.
#[derive(Debug)]
pub struct Waiting {
    pub request_id: RequestId,
    pub member_id: String,
    pub has_new_topics: bool,
    /// The partitions that the heartbeat reported as owned.
    pub owned: Option<Vec<TopicPartitions>>,
    /// The member's assignment before this heartbeat; `None` if the response must include the assignment even
    /// if it is unchanged.
    pub before: Option<Arc<Current>>,
    /// The newest write when the heartbeat was handled.
    pub depends_on: WriteId,
    /// The member has sent a newer request.
    pub is_superseded: bool,
}

/// At most one heartbeat waits for each job.
#[derive(Default, Debug)]
pub struct Deferred {
    /// The pending heartbeats by group id. A group id has several only if the group was deleted and recreated
    /// while an assignment job ran.
    by_group: BTreeMap<String, Vec<Waiting>>,
    jobs_count: u64,
}

impl Deferred {
    /// A number that no other job of this coordinator has.
    pub fn next_job(&mut self) -> u64 {
        self.jobs_count += 1;
        self.jobs_count
    }

    pub fn insert(&mut self, group: &str, waiting: Waiting) {
        self.by_group.entry(group.to_owned()).or_default().push(waiting);
    }

    /// Removes and returns a pending heartbeat; `None` if it was rejected meanwhile.
    pub fn remove(&mut self, group: &str, request_id: RequestId) -> Option<Waiting> {
        let all = self.by_group.get_mut(group)?;
        let waiting = all.remove(all.iter().position(|waiting| waiting.request_id == request_id)?);
        if all.is_empty() {
            self.by_group.remove(group);
        }
        Some(waiting)
    }

    /// Marks the member's pending heartbeats as superseded, because a newer request of that member has
    /// changed the group.
    pub fn supersede(&mut self, group: &str, member_id: &str) {
        for waiting in self.by_group.get_mut(group).into_iter().flatten() {
            waiting.is_superseded |= waiting.member_id == member_id;
        }
    }

    /// Takes out the heartbeats that depend on this write or on a later one.
    pub fn roll_back(&mut self, from: WriteId) -> Vec<RequestId> {
        let mut rejected = Vec::new();
        self.by_group.retain(|_, all| {
            rejected.extend(
                all.extract_if(.., |waiting| waiting.depends_on >= from).map(|waiting| waiting.request_id),
            );
            !all.is_empty()
        });
        rejected
    }
}
