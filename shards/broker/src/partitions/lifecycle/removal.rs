//! Partitions that are wanted here no more: their directories get other names, many at a time, so that their own are free
//! again, and are removed later.

use std::path::PathBuf;
use std::sync::Arc;

use protocol::{Now, Uuid};
use storage::jobs::{dir, perform};
use storage::names::{DirKind, DirName};

use super::bundle::Bundle;
use super::{ReplicaState, Stage, is_wanted};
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

/// How long to wait before something that is in a directory's way is looked at again: longer each time, up to a second.
const FIRST_RETRY_MS: i64 = 10;
/// After so many times it is said.
const SILENT_COUNT: u8 = 7;

/// A directory on its way out.
struct Leaving {
    path: PathBuf,
    to: String,
    topic: Uuid,
}

impl Partitions {
    /// Has the checkpoint files say nothing more of a partition. They know it by its name: whoever bears that next must not be
    /// met by what they said of this one, so the name is free only behind that. A node that stops writes them at its end.
    pub(super) fn forget(&mut self, node: &mut Node, key: PartitionKey, dir_index: u16, topic: &Arc<str>) {
        let mut entries = CheckpointEntries::of(dir_index);
        entries.remove(topic, key.partition);
        if self.lifecycle.queue.stage < Stage::Closing {
            let token = self.begin(node, key, Operation::RemoveCheckpoint);
            entries.notify_partition_when_durable(self.core, token);
        } else {
            self.lifecycle.leaving.push(key);
        }
        node.send(self.identity.dir_owner(dir_index), Mesh::CheckpointRequest(Box::new(entries)));
    }

    /// The checkpoint files say what they were to say of a partition, or cannot be written.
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
            Some((key, Operation::Truncate)) if !is_durable && self.may_truncate_again(node, key) => {
                self.on_unwritable(now, node, key, 0, IoFailure::Full(Shortage::Space), effects);
                self.retry_with_backoff(
                    now,
                    node,
                    key,
                    "failed to write checkpoints before truncation; retrying",
                    effects,
                );
            }
            Some((key, Operation::Truncate)) => self.reopen(now, node, key, effects),
            Some((key, _)) => self.lifecycle.leaving.push(key),
            None => {}
        }
    }

    /// Ends a pass: nothing works on the logs of these partitions any more.
    pub(in crate::partitions) fn rename_leaving(&mut self, node: &mut Node, effects: &mut Effects) {
        let mut bundles: Vec<Bundle<Leaving>> = Vec::new();
        for key in std::mem::take(&mut self.lifecycle.leaving) {
            let Some(entry) = self.entries.get(&key).filter(|entry| entry.in_flight == 0) else { continue };
            let ReplicaState::Leaving(path) = &entry.state else { continue };
            let (path, topic) = (path.clone(), entry.topic.clone());
            let to = DirName::marked(&topic, key.partition, self.random(), DirKind::Delete);
            let dir_index = usize::from(self.dir_of(&path).unwrap_or_default());
            let token = self.begin(node, key, Operation::Rename(path.with_file_name(&to)));
            bundles.resize_with(self.identity.dirs.len(), Bundle::default);
            bundles[dir_index].push(token, Leaving { path, to, topic: key.topic });
            if bundles[dir_index].is_full() {
                self.rename(dir_index, &mut bundles[dir_index], effects);
            }
        }
        for (dir_index, bundle) in bundles.iter_mut().enumerate() {
            self.rename(dir_index, bundle, effects);
        }
    }

    fn rename(&mut self, dir_index: usize, bundle: &mut Bundle<Leaving>, effects: &mut Effects) {
        let root = self.identity.dirs[dir_index].path.clone();
        let rename = move |disk: &dyn storage::Disk, leaving: Vec<Leaving>| {
            let rename = |Leaving { path, to, topic }: Leaving| {
                // Whatever else bears the name is not this partition's.
                if !dir::is_of(disk, &path, topic)? {
                    return Ok(());
                }
                // Only to spare Kafka an error in its log. A full disk must not keep a topic from going.
                let _ = dir::create_missing_indexes(disk, &path);
                perform::rename_with_reserve(disk, &path, &root.join(to))
            };
            let renamed: Vec<IoResult<()>> = leaving.into_iter().map(|one| io_result(rename(one))).collect();
            let synced = match io_result(disk.sync_dir(&root)) {
                // They bear their new names all the same.
                Err(IoFailure::Full(_)) => Ok(()),
                synced => synced,
            };
            renamed.into_iter().map(|renamed| renamed.and(synced)).collect()
        };
        bundle.submit(&mut self.lifecycle.queue, effects, rename, JobResult::DirsRenamed);
    }

    /// Directories have their other names, so that their own are free again, or could not get them.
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
            let Some(entry) = self.entries.remove(&key) else { continue };
            if is_wanted(node, key) {
                self.enter(key, entry.topic);
            }
        }
        self.next_bundle(now, node, effects);
    }

    /// Something is in the way of a partition's directory.
    pub(in crate::partitions) fn retry_with_backoff(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        what: &'static str,
        effects: &mut Effects,
    ) {
        let Some(entry) = self.entries.get_mut(&key) else { return };
        let wait_ms = (FIRST_RETRY_MS << entry.tries_count).min(1_000);
        if entry.tries_count < SILENT_COUNT {
            entry.tries_count += 1;
            if entry.tries_count == SILENT_COUNT {
                let name = DirName::current(&entry.topic, key.partition);
                effects.log(Level::Warn, what, vec![("partition", name)]);
            }
        }
        node.timers.insert(now.mono.after_ms(wait_ms), Timer::RetryOpen(key));
    }

    /// The log dir in which a partition's directory lies.
    pub(in crate::partitions) fn dir_of(&self, path: &std::path::Path) -> Option<u16> {
        self.identity
            .dirs
            .iter()
            .position(|dir| path.parent() == Some(&dir.path))
            .map(|dir_index| dir_index as u16)
    }
}
