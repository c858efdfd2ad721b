//! Tracks `-delete` directories that still exist. Such a directory is restored if the metadata assigns the
//! same topic id and partition to this broker and no other log exists. That happens after an undelete, or
//! after a move between log dirs that could be neither completed nor rolled back.
//!
//! Invariant: only the shard that would restore a directory removes it, and never while its partition waits
//! for a log.

use std::path::PathBuf;
use std::sync::Arc;

use protocol::{Now, Offset};
use storage::Log;

use super::Lifecycle;
use crate::messages::ids::PartitionKey;
use crate::node::Node;
use crate::partitions::table::Table;
use crate::partitions::table::notice::Removal;
use crate::partitions::table::placement::is_wanted;
use crate::partitions::table::state::ReplicaState;
use crate::partitions::tasks::Tasks;

#[derive(Default)]
pub(super) struct Deleted {
    /// `None` until the directory is renamed.
    pub path: Option<PathBuf>,
    /// `None` if the log was not open in this run.
    pub known: Option<CheckpointState>,
}

/// A deleted log's state, which the checkpoint files no longer have.
#[derive(Clone, Copy)]
pub(super) struct CheckpointState {
    pub log_start: Offset,
    pub recovery_point: Offset,
    pub has_gaps: bool,
    pub cleaned: Option<Offset>,
}

impl Deleted {
    pub fn of(log: &Log) -> Self {
        let log_start = log.log_start();
        let recovery_point = log.recovery_point();
        let has_gaps = log.config().has_gaps;
        let cleaned = log.cleaned();
        Self { path: None, known: Some(CheckpointState { log_start, recovery_point, has_gaps, cleaned }) }
    }
}

impl Lifecycle {
    /// Schedules the removal of this shard's `-delete` directories from the previous run.
    pub(super) fn find_deleted(&mut self, table: &mut Table, tasks: &mut Tasks, now: Now, node: &mut Node) {
        let identity = Arc::clone(&table.identity);
        for (key, path) in identity.dirs.iter().flat_map(|dir| &dir.leftovers) {
            match key.filter(|key| identity.found.deleted_of(*key) == Some(path)) {
                Some(key) if identity.owner(key) == table.core => {
                    self.keep_deleted(tasks, now, node, key, path.clone())
                }
                None if table.core.0 == 0 => {
                    tasks.remover.remove_later(now, node, delay_ms(node), Removal::Dir(path.clone()))
                }
                _ => {}
            }
        }
    }

    /// Records a renamed directory and schedules its removal.
    pub(super) fn keep_deleted(
        &mut self,
        tasks: &mut Tasks,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        path: PathBuf,
    ) {
        self.deleted.entry(key).or_default().path = Some(path.clone());
        tasks.remover.remove_later(now, node, delay_ms(node), Removal::Deleted(key, path));
    }

    /// Returns whether a directory whose delay has passed may be removed. If so, it can no longer be
    /// restored.
    pub fn release_deleted(&mut self, table: &Table, node: &Node, key: PartitionKey, path: &PathBuf) -> bool {
        if self.deleted.get(&key).is_none_or(|deleted| deleted.path.as_ref() != Some(path)) {
            return true;
        }
        // An undelete would bring back remote segments without the log that they belong to.
        if table.restorable.contains(&key) && table.awaits_remote_deletion(node, key) {
            return false;
        }
        let is_opening =
            table.entries.get(&key).is_some_and(|entry| matches!(entry.state(), ReplicaState::Opening(_)));
        !is_opening && !is_wanted(node, key) && self.deleted.remove(&key).is_some()
    }
}

pub(super) fn delay_ms(node: &Node) -> i64 {
    node.layers.settings.read("log.segment.delete.delay.ms")
}
