//! Syncs idle logs and then closes their files.
//!
//! The kernel reports a writeback error to open descriptors, and may forget it when the last is closed. A
//! later sync would then succeed despite the lost data.
//!
//! Invariants:
//! - a file that was appended to is closed once everything in it is durable, or its log dir has failed;
//! - a shard syncs one idle log at a time, since no request waits for it.

use protocol::{Mono, Now, Offset};
use storage::FileRef;

use crate::messages::effect::Effects;
use crate::messages::ids::PartitionKey;
use crate::messages::job::{JobQueue, JobResult};
use crate::node::Node;
use crate::partitions::Partitions;
use crate::partitions::lifecycle::Stage;
use crate::partitions::lifecycle::state::Entry;
use crate::partitions::partition::Role;

/// A log is idle after this long without appends. By then the kernel has written back most of it, so the sync
/// delays no other I/O.
const IDLE_MS: i64 = 60_000;

#[derive(Default)]
pub(in crate::partitions) struct Idle {
    /// Idle logs that are to be synced.
    unsynced: Vec<PartitionKey>,
    /// The idle log whose sync is in flight.
    syncing: Option<PartitionKey>,
    /// Files to be closed.
    closed: Vec<FileRef>,
}

/// Tracks how long a partition has had no appends.
pub(in crate::partitions) struct IdleState {
    /// The log end offset at the last checkpoint. It has not changed since `idle_since`.
    checkpointed_end: Offset,
    idle_since: Mono,
}

impl IdleState {
    pub fn new(log_end: Offset) -> Self {
        Self { checkpointed_end: log_end, idle_since: Mono(0) }
    }
}

impl Idle {
    pub(super) fn close_later(&mut self, files: impl IntoIterator<Item = FileRef>) {
        self.closed.extend(files);
    }

    /// A postponed sync of a partition is not retried.
    pub fn forget_sync(&mut self, key: PartitionKey) {
        self.syncing.take_if(|syncing| *syncing == key);
    }

    /// Called for each partition of a checkpoint round. Returns whether the next round must visit it again.
    pub(super) fn check_idle(partitions: &mut Partitions, now: Now, key: PartitionKey) -> bool {
        let Some(partition) = partitions.entries.get_mut(&key).and_then(Entry::open) else { return false };
        let end = partition.log.planned_end();
        if std::mem::replace(&mut partition.idle.checkpointed_end, end) != end {
            partition.idle.idle_since = now.mono;
        }
        let is_lost = partition.role == Role::Offline;
        if !is_lost && now.mono < partition.idle.idle_since.after_ms(IDLE_MS) {
            return true;
        }
        partitions.idle.closed.extend(partition.log.close_files(is_lost));
        if !is_lost && partition.log.synced_end() < end {
            // The completed sync adds the partition to the next checkpoint round.
            partitions.idle.unsynced.push(key);
        }
        false
    }

    /// Syncs the next idle log, and closes files. Closing a file may block in the filesystem, so it runs in a
    /// job.
    pub(super) fn settle_idle(partitions: &mut Partitions, now: Now, node: &mut Node, effects: &mut Effects) {
        while partitions.idle.syncing.is_none()
            && partitions.lifecycle.queue.stage < Stage::Closing
            && let Some(key) = partitions.idle.unsynced.pop()
        {
            if let Some(plan) = partitions.get(key).and_then(|partition| partition.begin_sync(now)) {
                partitions.idle.syncing = Some(key);
                partitions.sync(node, key, plan, effects);
            }
        }
        if !partitions.idle.closed.is_empty() {
            let closed = std::mem::take(&mut partitions.idle.closed);
            effects.job(JobQueue::File, move |_| {
                drop(closed);
                JobResult::Untracked
            });
        }
    }

    pub(in crate::partitions) fn on_synced(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        effects: &mut Effects,
    ) {
        if partitions.idle.syncing.take_if(|syncing| *syncing == key).is_some() {
            Self::settle_idle(partitions, now, node, effects);
        }
    }
}
