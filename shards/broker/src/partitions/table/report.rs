//! Reports the state of this shard's partitions, for monitoring and to the simulator.

use std::sync::Arc;

use protocol::{Map, Mono};

use super::Table;
use super::state::{Entry, ReplicaState};
use crate::messages::ids::{CoreId, PartitionKey, Requester};
use crate::node::Node;
use crate::partitions::partition::{Partition, Role};
use crate::report::{OngoingStall, PartitionReport, SLICE_COUNT};
use crate::timing::stalls::{Stall, StallKind};
use crate::timing::trace::Span;

impl Table {
    /// Panics at the first violated invariant.
    pub fn check(&self) {
        assert!(self.responses.is_empty() && self.fired.is_empty(), "all responses are delivered");
        assert!(self.notices.is_empty(), "notices are handled before their event returns");
        assert!(self.dirty.is_empty(), "a pass ends with its writes");
        let mut in_flight: Map<PartitionKey, u32> = Map::default();
        for (key, _) in self.operations.values() {
            assert!(self.entries.contains_key(key), "{key:?} is gone before its operations have ended");
            *in_flight.entry(*key).or_default() += 1;
        }
        for (key, entry) in &self.entries {
            assert_eq!(entry.in_flight, in_flight.get(key).copied().unwrap_or(0), "operations on {key:?}");
        }
        self.open().for_each(Partition::check);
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

    /// Reports the open and offline partitions among the first [`SLICE_COUNT`] keys.
    #[must_use]
    pub fn report(&self, keys: &[PartitionKey]) -> Vec<PartitionReport> {
        let entries = keys.iter().take(SLICE_COUNT).filter_map(|key| Some((key, self.entries.get(key)?)));
        entries.filter_map(|(key, entry)| of_entry(*key, entry)).collect()
    }

    /// Records a long wait for a follower. A coordinator calls this before it responds for committed records.
    pub fn end_commit_wait(&mut self, now: Mono, node: &Node, key: PartitionKey) {
        if let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) {
            partition.end_commit_wait(now, node);
        }
    }

    /// What requests for these partitions may be waiting for.
    #[must_use]
    pub fn ongoing_stalls(
        &self,
        core: CoreId,
        keys: &[PartitionKey],
        now: Mono,
        unverified_since: impl Fn(PartitionKey) -> Option<Mono>,
    ) -> Vec<OngoingStall> {
        let row = |key, kind, from| (Some(key), Stall::new(core, kind, Span::new(from, now)));
        let mut rows = Vec::new();
        for &key in keys {
            if let Some(ReplicaState::Open(partition)) = self.entries.get(&key).map(Entry::state) {
                rows.extend(partition.ongoing_stalls().map(|(kind, from)| row(key, kind, from)));
                let unverified_since = unverified_since(key);
                rows.extend(unverified_since.map(|from| row(key, StallKind::Verification, from)));
            } else if let Some(entry) = self.entries.get(&key) {
                let creation = entry.creation_dir().zip(entry.pending().and_then(|log| log.early.since));
                rows.extend(creation.map(|(dir, from)| row(key, StallKind::Creation(key.topic, dir), from)));
            }
        }
        rows
    }

    /// The log of an open partition.
    #[must_use]
    pub fn reported_log(&self, key: PartitionKey) -> Option<&storage::Log> {
        match self.entries.get(&key)?.state() {
            ReplicaState::Open(partition) => Some(&partition.log),
            _ => None,
        }
    }
}

fn of_entry(key: PartitionKey, entry: &Entry) -> Option<PartitionReport> {
    match entry.state() {
        ReplicaState::Open(partition) | ReplicaState::Truncating(partition, _) => Some(of(partition)),
        ReplicaState::Offline(_) => Some(PartitionReport {
            topic: Arc::clone(&entry.topic),
            partition: key.partition.0,
            is_offline: true,
            ..PartitionReport::default()
        }),
        _ => None,
    }
}

fn of(partition: &Partition) -> PartitionReport {
    let log = &partition.log;
    PartitionReport {
        topic: Arc::clone(&partition.topic),
        partition: partition.key.partition.0,
        dir: partition.dir,
        log_start: log.log_start(),
        log_end: log.end(),
        high_watermark: log.high_watermark(),
        stable_lag: log.high_watermark().0 - log.last_stable_offset().0,
        oldest_transaction: Some(log.producers().oldest_txn_last_timestamp()).filter(|at| at.0 > 0),
        size_bytes: log.size_bytes(),
        segments: log.segments_count() as u64,
        retention_bytes: log.config().retention_bytes,
        is_led: matches!(partition.role, Role::Leader(_)),
        is_offline: partition.role == Role::Offline,
        replicas: partition.assignment.replica_count - partition.assignment.adding_count,
        isr: partition.isr.members.len() as i32,
        is_reassigned: partition.assignment.is_reassigned,
        lag: partition.followed().map(|(leader, _)| {
            (leader.0, partition.following.leader_hw.0.saturating_sub(log.end().0).max(0))
        }),
        min_isr: partition.min_isr() as i32,
        producers: log.producers().count() as u64,
        producers_dropped: log.producers().dropped_count(),
        holes: log.holes().len() as u64,
        uncleanable_bytes: partition.cleaner.uncleanable_bytes(),
        remote: None,
    }
}
