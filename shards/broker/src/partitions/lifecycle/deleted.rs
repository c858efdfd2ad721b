//! Directories that bear their `-delete` name and still lie there. Where the metadata places the same partition of the same topic id here
//! and there is no other log of it, one is taken back: the topic was undeleted, or a move between log dirs could be neither ended nor undone.
//!
//! Invariant: a directory that may be taken back is removed by the core that would take it back, and never while its partition waits for a log.

use std::path::PathBuf;
use std::sync::Arc;

use protocol::{Now, Offset};
use storage::Log;

use super::{ReplicaState, is_electable, is_wanted};
use crate::messages::ids::PartitionKey;
use crate::node::Node;
use crate::partitions::Partitions;
use crate::partitions::maintenance::retention::{Removal, Retention};

/// What is left of a partition.
#[derive(Default)]
pub(super) struct Deleted {
    /// None until it has got its name.
    pub path: Option<PathBuf>,
    /// None where its log was not open in this run.
    pub known: Option<CheckpointState>,
}

/// What the checkpoint files say of a log, and forget when it is deleted.
#[derive(Clone, Copy)]
pub(super) struct CheckpointState {
    pub log_start: Offset,
    pub recovery_point: Offset,
    pub has_gaps: bool,
    pub cleaned: Option<Offset>,
}

impl Deleted {
    pub fn of(log: &Log) -> Self {
        let (log_start, recovery_point) = (log.log_start(), log.recovery_point());
        let (has_gaps, cleaned) = (log.config().has_gaps, log.cleaned());
        Self { path: None, known: Some(CheckpointState { log_start, recovery_point, has_gaps, cleaned }) }
    }
}

impl Partitions {
    /// Takes over those of this core that the last run has left.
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

    /// A partition's directory has got its name; it is removed when its time is over.
    pub(super) fn keep_deleted(&mut self, now: Now, node: &mut Node, key: PartitionKey, path: PathBuf) {
        self.lifecycle.deleted.entry(key).or_default().path = Some(path.clone());
        self.retention.remove_later(now, node, delay_ms(node), Removal::Deleted(key, path));
    }

    /// The log dir and the name of the directory to be taken back for a partition that has no other. Not where the metadata has it in a
    /// log dir that is left out: this is an older copy then.
    pub(super) fn deleted_dir(&self, node: &Node, key: PartitionKey) -> Option<(u16, String)> {
        // A replica that is to catch up begins anew: what lies here may be half removed.
        if !is_electable(node, key) {
            return None;
        }
        let path = self
            .lifecycle
            .deleted
            .get(&key)?
            .path
            .as_ref()
            .filter(|_| self.absent_dir(node, key).is_none())?;
        Some((self.dir_of(path)?, path.file_name()?.to_str()?.to_owned()))
    }

    /// The time of a directory is over. Answers whether it may go; if so, nobody takes it back any more.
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
            self.entries.get(&key).is_some_and(|entry| matches!(entry.state, ReplicaState::Opening));
        !is_opening && !is_wanted(node, key) && self.lifecycle.deleted.remove(&key).is_some()
    }
}

fn delay_ms(node: &Node) -> i64 {
    node.layers.settings.read("log.segment.delete.delay.ms")
}
