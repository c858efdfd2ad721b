//! The replicas that do not show the newest metadata yet, after a change of many partitions.
//!
//! Steps bring them up to date (`lifecycle/changes.rs`). An event does so for its own replica first
//! (`refresh.rs`). A replica is compared with the image as it is then, so several changes count as one.
//!
//! Invariant: `Timer::StaleReplicas` is in `Node::steps` while any replica is stale.

use std::collections::VecDeque;

use protocol::Map;

use crate::messages::ids::PartitionKey;
use crate::messages::timer::Timer;
use crate::node::Node;

/// What a replica has yet to apply.
#[derive(Clone, Copy, Default)]
pub struct Staleness {
    pub has_config: bool,
    /// The replicas, the leader or the ISR.
    pub has_state: bool,
}

#[derive(Default)]
pub struct StaleReplicas {
    replicas: Map<PartitionKey, Staleness>,
    /// In metadata order. It also has the replicas that were removed out of turn.
    order: VecDeque<PartitionKey>,
    has_step: bool,
}

impl StaleReplicas {
    #[inline]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.replicas.is_empty()
    }

    /// Whether the replica or its topic has yet to apply the newest metadata.
    #[must_use]
    pub fn contains(&self, node: &Node, key: PartitionKey) -> bool {
        self.replicas.contains_key(&key) || node.stale_topics.contains(key.topic)
    }

    pub fn reserve(&mut self, count: usize) {
        self.replicas.reserve(count);
        self.order.reserve(count);
    }

    /// Makes a replica stale. The caller notes in what.
    pub fn entry(&mut self, node: &mut Node, key: PartitionKey) -> &mut Staleness {
        self.schedule(node);
        self.replicas.entry(key).or_insert_with(|| {
            self.order.push_back(key);
            Staleness::default()
        })
    }

    pub fn remove(&mut self, key: PartitionKey) -> Option<Staleness> {
        self.replicas.remove(&key)
    }

    /// Takes the next replicas, some of which may be up to date by now.
    pub fn take_next(&mut self, count: usize) -> Vec<PartitionKey> {
        self.order.drain(..count.min(self.order.len())).collect()
    }

    /// Ends a step, and queues the next one if it is needed.
    pub fn end_step(&mut self, node: &mut Node) {
        self.has_step = false;
        if self.is_empty() {
            *self = Self::default();
        } else {
            self.schedule(node);
        }
    }

    fn schedule(&mut self, node: &mut Node) {
        if !std::mem::replace(&mut self.has_step, true) {
            node.steps.push_back(Timer::StaleReplicas);
        }
    }
}
