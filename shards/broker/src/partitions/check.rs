//! Invariants of all partitions between two turns. The simulator checks them after every turn.

use protocol::Map;

use super::Partitions;
use super::lifecycle::state::{Entry, ReplicaState};
use super::partition::Partition;
use crate::messages::ids::{PartitionKey, Requester};
use crate::partitions::maintenance::cleaner::Cleaner;

impl Partitions {
    /// Panics at the first violated invariant.
    pub fn check(&self) {
        assert!(
            self.responses.is_empty() && self.fired.is_empty() && !self.verifications.has_unsent(),
            "all responses are delivered"
        );
        assert!(self.dirty.is_empty(), "a pass ends with its writes");
        let mut in_flight: Map<PartitionKey, u32> = Map::default();
        for (key, _) in self.operations.values() {
            assert!(self.entries.contains_key(key), "{key:?} is gone before its operations have ended");
            *in_flight.entry(*key).or_default() += 1;
        }
        for (key, entry) in &self.entries {
            assert_eq!(entry.in_flight, in_flight.get(key).copied().unwrap_or(0), "operations on {key:?}");
        }
        let awaited_count =
            self.entries.values().filter_map(Entry::pending).filter(|log| log.is_awaited).count();
        assert_eq!(self.lifecycle.queue.awaited as usize, awaited_count, "logs that readiness waits for");
        Cleaner::check_cleaning(self);
        self.open().for_each(Partition::check);
        self.verifier.check();
        self.tail.check();
    }

    /// The partitions whose logs are open.
    pub fn open(&self) -> impl Iterator<Item = &Partition> {
        self.entries.values().filter_map(|entry| match entry.state() {
            ReplicaState::Open(partition) | ReplicaState::Closing(partition) => Some(&**partition),
            _ => None,
        })
    }

    #[must_use]
    pub fn is_watched_by(&self, key: PartitionKey, requester: Requester) -> bool {
        match self.entries.get(&key).map(Entry::state) {
            Some(ReplicaState::Open(it)) => it.watches.iter().any(|watch| watch.requester == requester),
            // The log closes for a shutdown.
            _ => self.are_closing(),
        }
    }

    /// The requesters that have a watch on a partition.
    pub fn watchers(&self) -> impl Iterator<Item = Requester> {
        let early = self.entries.values().filter_map(Entry::pending).flat_map(|log| &log.early.watches);
        self.open().flat_map(|it| it.watches.iter().map(|watch| watch.requester)).chain(early.copied())
    }
}
