//! Heartbeats that wait for a target assignment that a job computes, and what has happened to them meanwhile.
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
    /// The member's state before this heartbeat; none if the response has its assignment in any case.
    pub before: Option<Arc<Current>>,
    /// The newest write when the heartbeat was handled.
    pub depends_on: WriteId,
    /// The member has sent a newer request.
    pub is_superseded: bool,
}

/// At most one heartbeat waits for each job.
#[derive(Default, Debug)]
pub struct Deferred {
    /// A name has more than one if its group was deleted and created again while a job ran.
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

    /// None if the heartbeat was rejected meanwhile.
    pub fn remove(&mut self, group: &str, request_id: RequestId) -> Option<Waiting> {
        let all = self.by_group.get_mut(group)?;
        let waiting = all.remove(all.iter().position(|waiting| waiting.request_id == request_id)?);
        if all.is_empty() {
            self.by_group.remove(group);
        }
        Some(waiting)
    }

    /// A newer request of the member has changed the group.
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
