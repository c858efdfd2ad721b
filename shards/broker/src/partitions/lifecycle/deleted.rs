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

use super::is_wanted;
use super::state::ReplicaState;
use crate::messages::ids::PartitionKey;
use crate::node::Node;
use crate::partitions::Partitions;
use crate::partitions::maintenance::retention::{Removal, Retention};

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

impl Partitions {
    /// Schedules the removal of this shard's `-delete` directories from the previous run.
    pub(super) fn find_deleted(&mut self, now: Now, node: &mut Node) {
        let identity = Arc::clone(&self.identity);
        for (key, path) in identity.dirs.iter().flat_map(|dir| &dir.leftovers) {
            match key.filter(|key| identity.found.deleted_of(*key) == Some(path)) {
                Some(key) if identity.owner(key) == self.core => {
                    self.keep_deleted(now, node, key, path.clone())
                }
                None if self.core.0 == 0 => {
                    self.retention.remove_later(now, node, delay_ms(node), Removal::Dir(path.clone()))
                }
                _ => {}
            }
        }
    }

    /// Records a renamed directory and schedules its removal.
    pub(super) fn keep_deleted(&mut self, now: Now, node: &mut Node, key: PartitionKey, path: PathBuf) {
        self.lifecycle.deleted.entry(key).or_default().path = Some(path.clone());
        self.retention.remove_later(now, node, delay_ms(node), Removal::Deleted(key, path));
    }

    /// Returns whether a directory whose delay has passed may be removed. If so, it can no longer be
    /// restored.
    pub(in crate::partitions) fn release_deleted(
        &mut self,
        node: &Node,
        key: PartitionKey,
        path: &PathBuf,
    ) -> bool {
        if self.lifecycle.deleted.get(&key).is_none_or(|deleted| deleted.path.as_ref() != Some(path)) {
            return true;
        }
        // An undelete would bring back remote segments without the log that they belong to.
        if self.restorable.contains(&key) && Retention::awaits_remote_deletion(self, node, key) {
            return false;
        }
        let is_opening =
            self.entries.get(&key).is_some_and(|entry| matches!(entry.state(), ReplicaState::Opening(_)));
        !is_opening && !is_wanted(node, key) && self.lifecycle.deleted.remove(&key).is_some()
    }
}

pub(super) fn delay_ms(node: &Node) -> i64 {
    node.layers.settings.read("log.segment.delete.delay.ms")
}
