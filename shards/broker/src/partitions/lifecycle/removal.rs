//! Removes replicas that are no longer assigned here. Their directories are renamed in bundles, which frees
//! the names, and are deleted later.

use std::path::PathBuf;
use std::sync::Arc;

use protocol::Uuid;
use storage::Disk;
use storage::jobs::{dir, perform};
use storage::names::{DirKind, DirName};

use super::Lifecycle;
use super::bundle::Bundles;
use crate::messages::checkpoint::CheckpointEntries;
use crate::messages::ids::{PartitionKey, Token};
use crate::messages::io::{IoFailure, IoResult, io_result};
use crate::messages::job::JobResult;
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::partitions::cx::Cx;
use crate::partitions::data_path::failures;
use crate::partitions::table::Table;
use crate::partitions::table::operation::Operation;
use crate::partitions::table::placement::is_wanted;
use crate::partitions::table::state::{ReplicaState, SILENT_COUNT, Stage, Transition};
use crate::partitions::tasks::Tasks;

/// The first backoff for a blocked directory. It doubles up to a second.
const FIRST_RETRY_MS: i64 = 10;

impl Lifecycle {
    /// Removes a partition from the checkpoint files. They are keyed by name, so the name is freed only
    /// afterwards, or a new topic would inherit the offsets. During shutdown the files are written at the
    /// end.
    pub(super) fn forget(
        &mut self,
        table: &mut Table,
        node: &mut Node,
        key: PartitionKey,
        dir_index: u16,
        topic: &Arc<str>,
    ) {
        let mut entries = CheckpointEntries::of(dir_index);
        entries.remove(topic, key.partition);
        if table.stage < Stage::Closing {
            let token = table.begin(node, key, Operation::RemoveCheckpoint);
            entries.notify_partition_when_durable(table.core, token);
        } else {
            self.leaving.push(key);
        }
        entries.send(node);
    }

    /// The checkpoint files no longer have a removed replica, or could not be written.
    pub fn on_checkpoint_removed(&mut self, key: PartitionKey) {
        self.leaving.push(key);
    }

    #[inline]
    pub fn has_leaving(&self) -> bool {
        !self.leaving.is_empty()
    }

    /// At the end of a pass, renames the directories of removed replicas that have no operation in flight.
    pub fn rename_leaving(&mut self, cx: &mut Cx<'_>, table: &mut Table) {
        let mut bundles = Bundles::new(rename_all, JobResult::DirsRenamed);
        for key in std::mem::take(&mut self.leaving) {
            let Some(entry) = table.entries.get(&key).filter(|entry| entry.in_flight == 0) else { continue };
            let ReplicaState::Leaving(path, _) = entry.state() else { continue };
            let path = path.clone();
            let topic = Arc::clone(&entry.topic);
            let to =
                path.with_file_name(DirName::marked(&topic, key.partition, table.random(), DirKind::Delete));
            let dir = Some(table.dir_of(&path).unwrap_or_default());
            let token = table.begin(cx.node, key, Operation::Rename(to.clone()));
            bundles.push(&mut self.queue, dir, (token, (path, to, key.topic)), cx.effects);
        }
        bundles.submit(&mut self.queue, cx.effects);
    }

    pub fn on_dirs_renamed(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        tasks: &mut Tasks,
        left: Vec<(Token, IoResult<()>)>,
    ) {
        self.queue.in_flight -= 1;
        for (token, result) in left {
            let Some((key, Operation::Rename(to))) = table.end(token) else { continue };
            match result {
                Err(IoFailure::Full(_)) if table.stage < Stage::Closing => {
                    let what = "failed to rename the directory of a deleted partition; retrying";
                    retry_with_backoff(cx, table, key, what);
                    continue;
                }
                Err(failure) => {
                    let dir_index = table.dir_of(&to).unwrap_or_default();
                    self.deleted.remove(&key);
                    failures::on_io_failure(cx, table, dir_index, failure);
                }
                Ok(()) => self.keep_deleted(tasks, cx.now, cx.node, key, to),
            }
            let topic = Arc::clone(&table.entries[&key].topic);
            self.transition(cx, table, key, Transition::Remove);
            if is_wanted(cx.node, key) {
                self.enter(table, tasks, cx.node, key, topic);
            } else if let Some(next) =
                cx.node.topic_named(&topic).map(|it| PartitionKey { topic: it.id, ..key })
                && is_wanted(cx.node, next)
            {
                cx.node.send(table.identity.owner(next), Mesh::NameFreed(next));
            }
        }
        self.next_bundle(cx, table, tasks);
    }

    /// Ends the backoff of a new log whose directory name a deleted topic has had.
    pub fn on_name_freed(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        tasks: &mut Tasks,
        key: PartitionKey,
    ) {
        if table.entries.get(&key).is_some_and(|entry| entry.creation_dir().is_some()) {
            self.queue.waiting.push_back(key);
            self.open_next(cx, table, tasks);
        }
    }
}

/// Schedules a retry of blocked work on a partition's directory, and logs `what` if the failure persists.
pub(super) fn retry_with_backoff(cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey, what: &'static str) {
    let Some(entry) = table.entries.get_mut(&key) else { return };
    let tries_count = entry.tries_count();
    let wait_ms = (FIRST_RETRY_MS << *tries_count).min(1_000);
    if *tries_count < SILENT_COUNT {
        *tries_count += 1;
        if *tries_count == SILENT_COUNT {
            let name = DirName::current(&entry.topic, key.partition);
            cx.effects.log(Level::Warn, what, vec![("partition", name)]);
        }
    }
    cx.node.timers.insert(cx.now.mono.after_ms(wait_ms), Timer::RetryOpen(key));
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
