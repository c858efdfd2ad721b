//! Keeps `__share_group_state` short. The topic has neither compaction nor retention.
//!
//! A sweep visits all share-partitions, a slice per turn. It writes a tombstone for those of deleted topics,
//! writes a new snapshot for those whose last one is old, and finds the oldest snapshot that is still needed.
//! The log is pruned up to there one prune interval later: by then the snapshots that replace the pruned
//! records are on disk, so a power loss cannot lose both the records and their snapshots.
//!
//! A topic that has state but is missing from the metadata must have been deleted, and cannot be too new to
//! be known: its state was written before this broker became the leader, or after this broker saw the topic.

use std::ops::Bound;

use protocol::{Mono, Offset};

use super::{Output, Record, SharePartitionKey, ShareStates, Snapshot, World, applied};

#[derive(Default, Debug)]
pub(super) struct Maintenance {
    snapshot_at: Mono,
    prune_at: Mono,
    sweep: Option<Sweep>,
    /// A topic was deleted since the last sweep began.
    has_deleted_topics: bool,
    /// False once every state has a cold snapshot and no request has written since. An idle coordinator then
    /// writes nothing.
    needs_snapshots: bool,
    /// The offset up to which the log can be pruned, as found by the last pruning sweep.
    prunable: Option<Offset>,
    pruned: Offset,
}

#[derive(Debug)]
struct Sweep {
    after: Option<SharePartitionKey>,
    takes_snapshots: bool,
    /// In a pruning sweep, the lowest snapshot offset so far.
    oldest: Option<Offset>,
}

impl Maintenance {
    pub(super) fn start(&mut self, world: &World<'_>) {
        self.snapshot_at = world.now.mono.after_ms(world.settings.cold_snapshot_interval_ms);
        self.prune_at = world.now.mono.after_ms(world.settings.prune_interval_ms);
        self.has_deleted_topics = true;
        self.needs_snapshots = true;
    }

    pub(super) fn on_write(&mut self) {
        self.needs_snapshots = true;
    }

    /// Handles a rollback, which may have undone a snapshot. The older snapshot is then needed again and must
    /// not be pruned.
    pub(super) fn on_rollback(&mut self) {
        self.prunable = None;
        self.needs_snapshots = true;
        if let Some(sweep) = &mut self.sweep {
            sweep.oldest = None;
        }
    }

    pub(super) fn deadline(&self) -> Mono {
        if self.sweep.is_some() || self.has_deleted_topics {
            Mono(0)
        } else {
            self.snapshot_at.min(self.prune_at)
        }
    }
}

impl ShareStates {
    /// Notes that topics were deleted, so that a sweep removes their state.
    pub fn on_topics_deleted(&mut self) {
        self.maintenance.has_deleted_topics = true;
    }

    /// Does a slice of the maintenance that is due.
    pub fn tick(&mut self, world: &World<'_>, out: &mut Vec<Output>) {
        if self.deadline() > world.now.mono {
            return;
        }
        let mut sweep = self.maintenance.sweep.take().unwrap_or_else(|| self.begin_sweep(world, out));
        let from = sweep.after.take().map_or(Bound::Unbounded, Bound::Excluded);
        let slice = self.entries.range((from, Bound::Unbounded)).take(world.settings.slice_count);
        let keys: Vec<SharePartitionKey> = slice.map(|(key, _)| key.clone()).collect();
        let Some(last) = keys.last() else {
            self.maintenance.prunable = sweep.oldest.or(self.maintenance.prunable);
            return;
        };
        sweep.after = Some(last.clone());
        for key in keys {
            self.visit(world, &mut sweep, key, out);
        }
        self.maintenance.sweep = Some(sweep);
    }

    fn begin_sweep(&mut self, world: &World<'_>, out: &mut Vec<Output>) -> Sweep {
        let now = world.now.mono;
        let maintenance = &mut self.maintenance;
        let mut sweep = Sweep { after: None, takes_snapshots: false, oldest: None };
        maintenance.has_deleted_topics = false;
        if maintenance.snapshot_at <= now {
            maintenance.snapshot_at = now.after_ms(world.settings.cold_snapshot_interval_ms);
            sweep.takes_snapshots = std::mem::take(&mut maintenance.needs_snapshots);
        }
        if maintenance.prune_at <= now {
            maintenance.prune_at = now.after_ms(world.settings.prune_interval_ms);
            sweep.oldest = Some(self.high_watermark);
            if let Some(offset) = maintenance.prunable.take().filter(|offset| *offset > maintenance.pruned) {
                maintenance.pruned = offset;
                out.push(Output::Prune(offset));
            }
        }
        sweep
    }

    fn visit(&mut self, world: &World<'_>, sweep: &mut Sweep, key: SharePartitionKey, out: &mut Vec<Output>) {
        if (world.partitions_count)(key.topic).is_none() {
            return self.write(Record::Tombstone(key), None, out);
        }
        let entry = &self.entries[&key];
        let current = &entry.current;
        let now = world.now.wall.0;
        let is_cold = now.saturating_sub(current.write_timestamp) >= world.settings.cold_snapshot_interval_ms;
        let mut offset = entry.snapshot_offset;
        if sweep.takes_snapshots && is_cold {
            offset = self.high_watermark;
            let snapshot =
                Snapshot { epoch: current.epoch.wrapping_add(1), write_timestamp: now, ..current.clone() };
            let record = Record::Snapshot(key, snapshot);
            let entry = applied(Some(entry), &record, offset);
            self.write(record, entry, out);
        } else if sweep.takes_snapshots {
            self.maintenance.needs_snapshots |= current.create_timestamp == current.write_timestamp;
        }
        sweep.oldest = sweep.oldest.map(|oldest| oldest.min(offset));
    }
}
