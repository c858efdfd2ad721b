//! Logs that nobody writes to any more: what is not durable of them is synced, and then their files are closed.
//!
//! That the kernel could not write something is told to who has the file open, and may be forgotten with the last descriptor.
//! Then the next sync would succeed without it.
//!
//! Invariants:
//! - a file that was appended to is closed once everything in it is durable, or its log dir has failed;
//! - a core syncs one idle log at a time, since nobody waits for it.

use protocol::{Mono, Now, Offset};
use storage::FileRef;

use crate::messages::effect::Effects;
use crate::messages::ids::PartitionKey;
use crate::messages::job::{JobQueue, JobResult};
use crate::node::Node;
use crate::partitions::Partitions;
use crate::partitions::lifecycle::{Entry, Stage};
use crate::partitions::partition::Role;

/// So long nobody has written to an idle log. Whoever comes sooner finds its file open, and by then the kernel has written most of it
/// by itself, so that the sync holds up nobody.
const IDLE_MS: i64 = 60_000;

/// See the module's comment.
#[derive(Default)]
pub(in crate::partitions) struct Idle {
    /// Idle logs that are to be synced.
    unsynced: Vec<PartitionKey>,
    /// The one that is.
    syncing: Option<PartitionKey>,
    /// Files to be closed.
    closed: Vec<FileRef>,
}

/// Tracks how long a partition has had no appends.
pub(in crate::partitions) struct IdleState {
    /// Where its log ended when its checkpoints were last written, and since when: files that nobody writes to any more are closed.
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

    /// The checkpoints have come to a partition. Whether the next ones are to come to it again.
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
            // The checkpoints come again when that is done.
            partitions.idle.unsynced.push(key);
        }
        false
    }

    /// Syncs the next idle log, and closes files. The filesystem may have to do something for each, so a job does it.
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

    /// A sync of a partition has ended.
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
