//! Reconciles a member's current assignment with its target (KIP-848), one step per heartbeat.
//!
//! ```text
//! Stable --- newer target ---> UnrevokedPartitions --- gave them up --+
//!    ^                                                                v
//!    +---- all are free ---- UnreleasedPartitions <--- others have some of the target
//! ```
//!
//! A member advances to the target's epoch once it has revoked all partitions outside the target. It gets
//! unreleased partitions later, in the same epoch.

use std::collections::{BTreeMap, BTreeSet};

use protocol::Uuid;
use protocol::client::consumer_group_heartbeat::TopicPartitions;

use super::assignor::Partitions;
use super::member::{Assigned, Current, State};

/// The inputs of one reconciliation step.
pub struct Reconciler<'a> {
    /// The epoch of the target.
    pub epoch: i32,
    pub target: &'a Partitions,
    /// The subscribed topics. The target may be older than the subscription.
    pub topics: &'a BTreeSet<Uuid>,
    /// Whether this heartbeat changed the subscription.
    pub has_new_topics: bool,
    /// The owned partitions, if the heartbeat reports them.
    pub owned: Option<&'a [TopicPartitions]>,
    /// Whether any member owns the partition.
    pub is_taken: &'a dyn Fn(Uuid, i32) -> bool,
}

impl Reconciler<'_> {
    /// The member's next state; unchanged if it has to wait.
    #[must_use]
    pub fn next(&self, current: &Current) -> Current {
        let waits = match current.state {
            State::Stable => current.epoch == self.epoch,
            State::UnrevokedPartitions => self.owns_any(&current.revoking),
            State::UnreleasedPartitions | State::Unknown => false,
        };
        match (waits, self.has_new_topics) {
            (true, false) => current.clone(),
            (true, true) => self.drop_unwanted(current),
            (false, _) => self.advance(current),
        }
    }

    /// Whether the member still owns any of the partitions. Without a report it may own all of them.
    fn owns_any(&self, partitions: &Assigned) -> bool {
        self.owned.is_none_or(|owned| {
            owned.iter().any(|topic| {
                partitions.get(&topic.topic_id).is_some_and(|partitions| {
                    topic.partitions.iter().any(|partition| partitions.contains_key(partition))
                })
            })
        })
    }

    /// Revokes unsubscribed topics without waiting for a new target.
    fn drop_unwanted(&self, current: &Current) -> Current {
        let (assigned, unwanted): (Assigned, Assigned) =
            current.assigned.clone().into_iter().partition(|(topic, _)| self.topics.contains(topic));
        if unwanted.is_empty() {
            return current.clone();
        }
        let mut revoking = current.revoking.clone();
        for (topic, partitions) in unwanted {
            revoking.entry(topic).or_default().extend(partitions);
        }
        let next = Current { previous_epoch: current.epoch, assigned, ..current.clone() };
        if !revoking.is_empty() && self.owns_any(&revoking) {
            Current { state: State::UnrevokedPartitions, revoking, ..next }
        } else {
            next
        }
    }

    fn advance(&self, current: &Current) -> Current {
        let mut assigned = Assigned::new();
        let mut revoking = Assigned::new();
        for (topic, partitions) in &current.assigned {
            let target = self.target.get(topic).filter(|_| self.topics.contains(topic));
            for (partition, epoch) in partitions {
                let stays = target.is_some_and(|target| target.contains(partition));
                let side = if stays { &mut assigned } else { &mut revoking };
                side.entry(*topic).or_default().insert(*partition, *epoch);
            }
        }
        if !revoking.is_empty() && self.owns_any(&revoking) {
            let epoch = if current.state == State::Unknown { self.epoch } else { current.epoch };
            return Current {
                epoch,
                previous_epoch: current.epoch,
                state: State::UnrevokedPartitions,
                assigned,
                revoking,
            };
        }
        let mut state = State::Stable;
        for (topic, target) in self.target.iter().filter(|(topic, _)| self.topics.contains(topic)) {
            for partition in target {
                if assigned.get(topic).is_some_and(|partitions| partitions.contains_key(partition)) {
                    continue;
                }
                // The member can reclaim a partition that it has just revoked.
                let was_its_own = current.revoking.get(topic).is_some_and(|own| own.contains_key(partition));
                if (self.is_taken)(*topic, *partition) && !was_its_own {
                    state = State::UnreleasedPartitions;
                } else {
                    assigned.entry(*topic).or_default().insert(*partition, self.epoch);
                }
            }
        }
        Current {
            epoch: self.epoch,
            previous_epoch: current.epoch,
            state,
            assigned,
            revoking: BTreeMap::new(),
        }
    }
}
