//! Removes replicas that are no longer assigned here. Their directories are renamed in bundles, which frees
//! the names, and are deleted later.

use std::path::PathBuf;
use std::sync::Arc;

use protocol::{Now, Uuid};
use storage::Disk;
use storage::jobs::{dir, perform};
use storage::names::{DirKind, DirName};

use super::bundle::Bundles;
use super::state::{ReplicaState, Transition};
use super::{Stage, is_wanted};
use crate::messages::checkpoint::CheckpointEntries;
use crate::messages::effect::Effects;
use crate::messages::ids::{PartitionKey, Token};
use crate::messages::io::{IoFailure, IoResult, Shortage, io_result};
use crate::messages::job::JobResult;
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::partitions::maintenance::moves::Moves;
use crate::partitions::maintenance::retention::Retention;
use crate::partitions::{Operation, Partitions};

/// The first backoff for a blocked directory. It doubles up to a second.
const FIRST_RETRY_MS: i64 = 10;
/// After this many attempts a warning is logged, and DescribeLogDirs omits the replica.
pub(super) const SILENT_COUNT: u8 = 7;

impl Partitions {
    /// Removes a partition from the checkpoint files. They are keyed by name, so the name is freed only
    /// afterwards, or a new topic would inherit the offsets. During shutdown the files are written at the
    /// end.
    pub(super) fn forget(&mut self, node: &mut Node, key: PartitionKey, dir_index: u16, topic: &Arc<str>) {
        let mut entries = CheckpointEntries::of(dir_index);
        entries.remove(topic, key.partition);
        if self.lifecycle.queue.stage < Stage::Closing {
            let token = self.begin(node, key, Operation::RemoveCheckpoint);
            entries.notify_partition_when_durable(self.core, token);
        } else {
            self.lifecycle.leaving.push(key);
        }
        entries.send(node);
    }

    /// Continues the operation that waited for a checkpoint write, which may have failed.
    pub fn on_checkpointed(
        &mut self,
        now: Now,
        node: &mut Node,
        token: Token,
        is_durable: bool,
        effects: &mut Effects,
    ) {
        match self.end(token) {
            Some((key, Operation::CheckpointMove)) => {
                Moves::on_move_checkpointed(self, now, node, key, effects);
                self.step(node, key, effects);
            }
            Some((key, Operation::CheckpointStart(start))) => {
                Retention::on_start_checkpointed(self, now, node, key, start, effects);
                self.step(node, key, effects);
            }
            Some((key, Operation::Repair)) => {
                self.on_repair_checkpointed(now, node, key, is_durable, effects)
            }
            Some((key, Operation::Truncate)) if !is_durable && self.may_truncate_again(node, key) => {
                self.on_unwritable(now, node, key, 0, IoFailure::Full(Shortage::Space), effects);
                let what = "failed to write checkpoints before truncation; retrying";
                self.retry_with_backoff(now, node, key, what, effects);
            }
            Some((key, Operation::Truncate)) => self.reopen(now, node, key, effects),
            Some((key, _)) => self.lifecycle.leaving.push(key),
            None => {}
        }
    }

    /// At the end of a pass, renames the directories of removed replicas that have no operation in flight.
    pub(in crate::partitions) fn rename_leaving(&mut self, node: &mut Node, effects: &mut Effects) {
        let mut bundles = Bundles::new(rename_all, JobResult::DirsRenamed);
        for key in std::mem::take(&mut self.lifecycle.leaving) {
            let Some(entry) = self.entries.get(&key).filter(|entry| entry.in_flight == 0) else { continue };
            let ReplicaState::Leaving(path, _) = entry.state() else { continue };
            let path = path.clone();
            let topic = Arc::clone(&entry.topic);
            let to =
                path.with_file_name(DirName::marked(&topic, key.partition, self.random(), DirKind::Delete));
            let dir = Some(self.dir_of(&path).unwrap_or_default());
            let token = self.begin(node, key, Operation::Rename(to.clone()));
            bundles.push(&mut self.lifecycle.queue, dir, (token, (path, to, key.topic)), effects);
        }
        bundles.submit(&mut self.lifecycle.queue, effects);
    }

    pub fn on_dirs_renamed(
        &mut self,
        now: Now,
        node: &mut Node,
        left: Vec<(Token, IoResult<()>)>,
        effects: &mut Effects,
    ) {
        self.lifecycle.queue.in_flight -= 1;
        for (token, result) in left {
            let Some((key, Operation::Rename(to))) = self.end(token) else { continue };
            match result {
                Err(IoFailure::Full(_)) if self.lifecycle.queue.stage < Stage::Closing => {
                    let what = "failed to rename the directory of a deleted partition; retrying";
                    self.retry_with_backoff(now, node, key, what, effects);
                    continue;
                }
                Err(failure) => {
                    let dir_index = self.dir_of(&to).unwrap_or_default();
                    self.lifecycle.deleted.remove(&key);
                    self.on_io_failure(node, dir_index, failure, effects);
                }
                Ok(()) => self.keep_deleted(now, node, key, to),
            }
            let topic = Arc::clone(&self.entries[&key].topic);
            self.transition(node, key, Transition::Remove, effects);
            if is_wanted(node, key) {
                self.enter(node, key, topic);
            } else if let Some(next) = node.topic_named(&topic).map(|it| PartitionKey { topic: it.id, ..key })
                && is_wanted(node, next)
            {
                node.send(self.identity.owner(next), Mesh::NameFreed(next));
            }
        }
        self.next_bundle(now, node, effects);
    }

    /// Ends the backoff of a new log whose directory name a deleted topic has had.
    pub fn on_name_freed(&mut self, now: Now, node: &mut Node, key: PartitionKey, effects: &mut Effects) {
        if self.entries.get(&key).is_some_and(|entry| entry.creation_dir().is_some()) {
            self.lifecycle.queue.waiting.push_back(key);
            self.open_next(now, node, effects);
        }
    }

    /// Schedules a retry of blocked work on a partition's directory, and logs `what` if the failure persists.
    pub(in crate::partitions) fn retry_with_backoff(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        what: &'static str,
        effects: &mut Effects,
    ) {
        let Some(entry) = self.entries.get_mut(&key) else { return };
        let tries_count = entry.tries_count();
        let wait_ms = (FIRST_RETRY_MS << *tries_count).min(1_000);
        if *tries_count < SILENT_COUNT {
            *tries_count += 1;
            if *tries_count == SILENT_COUNT {
                let name = DirName::current(&entry.topic, key.partition);
                effects.log(Level::Warn, what, vec![("partition", name)]);
            }
        }
        node.timers.insert(now.mono.after_ms(wait_ms), Timer::RetryOpen(key));
    }

    /// The log dir that contains a partition directory.
    #[must_use]
    pub fn dir_of(&self, path: &std::path::Path) -> Option<u16> {
        (0..).zip(&self.identity.dirs).find(|(_, dir)| path.parent() == Some(&dir.path)).map(|it| it.0)
    }
}

/// Gives each directory of one log dir its new path, unless it has another topic's id.
fn rename_all(disk: &dyn Disk, leaving: Vec<(PathBuf, PathBuf, Uuid)>) -> Vec<IoResult<()>> {
    let rename = |(path, to, topic): &(PathBuf, PathBuf, Uuid)| {
        if !dir::is_of(disk, path, *topic)? {
            return Ok(());
        }
        // The index files are created only so that Kafka logs no error if it starts on this log dir. Failures
        // are ignored: a full disk must not block a topic's deletion.
        let _ = dir::create_missing_indexes(disk, path);
        perform::rename_with_reserve(disk, path, to)
    };
    let renamed: Vec<IoResult<()>> = leaving.iter().map(|one| io_result(rename(one))).collect();
    let synced = match io_result(disk.sync_dir(leaving[0].0.parent().expect("it is in a log dir"))) {
        // The renames have taken effect anyway.
        Err(IoFailure::Full(_)) => Ok(()),
        synced => synced,
    };
    renamed.into_iter().map(|renamed| renamed.and(synced)).collect()
}
