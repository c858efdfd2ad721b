//! Reports the state of this shard's partitions for monitoring.

use std::sync::Arc;

use protocol::Mono;

use super::Partitions;
use super::lifecycle::state::{Entry, ReplicaState};
use super::partition::{Partition, Role};
use crate::messages::ids::{CoreId, PartitionKey};
use crate::metrics::{ScrubCounts, TailCounts};
use crate::node::Node;
use crate::report::{CleanerReport, OngoingStall, PartitionReport, SLICE_COUNT};
use crate::timing::stalls::{Stall, StallKind};
use crate::timing::trace::Span;

impl Partitions {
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
    pub fn ongoing_stalls(&self, core: CoreId, keys: &[PartitionKey], now: Mono) -> Vec<OngoingStall> {
        let row = |key, kind, from| (Some(key), Stall::new(core, kind, Span::new(from, now)));
        let mut rows = Vec::new();
        for &key in keys {
            if let Some(ReplicaState::Open(partition)) = self.entries.get(&key).map(Entry::state) {
                rows.extend(partition.ongoing_stalls().map(|(kind, from)| row(key, kind, from)));
                let unverified_since = self.verifier.firsts_of(key).map(|batch| batch.arrived_at).min();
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

    /// The log cleaner's statistics for this shard.
    #[must_use]
    pub fn cleaner(&self) -> CleanerReport {
        self.cleaner.report
    }

    #[must_use]
    pub fn scrub_counts(&self) -> ScrubCounts {
        self.scrubber.counts()
    }

    #[must_use]
    pub fn tail_counts(&self) -> TailCounts {
        self.tail.counts()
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
