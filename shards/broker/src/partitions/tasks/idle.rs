//! Syncs idle logs and then closes their files.
//!
//! The kernel reports a writeback error to open descriptors, and may forget it when the last is closed. A
//! later sync would then succeed despite the lost data.
//!
//! Invariants:
//! - a file that was appended to is closed once everything in it is durable, or its log dir has failed;
//! - a shard syncs one idle log at a time, since no request waits for it.

use protocol::Now;

use crate::messages::ids::PartitionKey;
use crate::messages::job::{JobQueue, JobResult};
use crate::partitions::cx::Cx;
use crate::partitions::data_path::file_work;
use crate::partitions::partition::Role;
use crate::partitions::table::Table;
use crate::partitions::table::state::{Entry, Stage};

/// A log is idle after this long without appends. By then the kernel has written back most of it, so the sync
/// delays no other I/O.
const IDLE_MS: i64 = 60_000;

#[derive(Default)]
pub struct Idle {
    /// Idle logs that are to be synced.
    unsynced: Vec<PartitionKey>,
    /// The idle log whose sync is in flight.
    syncing: Option<PartitionKey>,
}

impl Idle {
    /// A postponed sync of a partition is not retried.
    pub fn forget_sync(&mut self, key: PartitionKey) {
        self.syncing.take_if(|syncing| *syncing == key);
    }

    /// Called for each partition of a checkpoint round. Returns whether the next round must visit it again.
    pub(super) fn visit(&mut self, table: &mut Table, now: Now, key: PartitionKey) -> bool {
        let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open) else { return false };
        let end = partition.log.planned_end();
        if std::mem::replace(&mut partition.idle.checkpointed_end, end) != end {
            partition.idle.idle_since = now.mono;
        }
        let is_lost = partition.role == Role::Offline;
        if !is_lost && now.mono < partition.idle.idle_since.after_ms(IDLE_MS) {
            return true;
        }
        table.worklists.unused_files.extend(partition.log.close_files(is_lost));
        if !is_lost && partition.log.synced_end() < end {
            // The completed sync adds the partition to the next checkpoint round.
            self.unsynced.push(key);
        }
        false
    }

    /// Syncs the next idle log, and closes files. Closing a file may block in the filesystem, so it runs in a
    /// job.
    pub(super) fn settle(&mut self, cx: &mut Cx<'_>, table: &mut Table) {
        while self.syncing.is_none()
            && table.stage < Stage::Closing
            && let Some(key) = self.unsynced.pop()
        {
            if let Some(plan) = table.get(key).and_then(|partition| partition.begin_sync(cx.now)) {
                self.syncing = Some(key);
                file_work::sync(cx, table, key, plan);
            }
        }
        if !table.worklists.unused_files.is_empty() {
            let closed = std::mem::take(&mut table.worklists.unused_files);
            cx.effects.job(JobQueue::BackgroundFile(None), move |_| {
                drop(closed);
                JobResult::Untracked
            });
        }
    }

    pub fn on_synced(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
        if self.syncing.take_if(|syncing| *syncing == key).is_some() {
            self.settle(cx, table);
        }
    }
}
