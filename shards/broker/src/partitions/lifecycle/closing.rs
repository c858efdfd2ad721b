//! Closes all logs in bundles for a clean shutdown. Nothing is synced here: the shard that owns a log dir
//! syncs it once all logs are closed (`checkpoints`).

use std::collections::BTreeMap;

use protocol::{ErrorCode, Now};
use storage::Disk;
use storage::jobs::perform;
use storage::work::Finish;

use super::bundle::Bundles;
use super::state::{ReplicaState, Transition};
use super::{Stage, is_wanted};
use crate::messages::checkpoint::CheckpointEntries;
use crate::messages::effect::Effects;
use crate::messages::ids::{CoreId, PartitionKey, Token};
use crate::messages::io::{IoResult, io_result};
use crate::messages::job::JobResult;
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::node::Node;
use crate::partitions::maintenance::cleaner::Cleaner;
use crate::partitions::maintenance::moves::Moves;
use crate::partitions::{Operation, Partitions};

impl Partitions {
    /// Starts to close all logs for a clean shutdown.
    pub fn close_all(&mut self, now: Now, node: &mut Node, effects: &mut Effects) {
        if self.lifecycle.queue.stage >= Stage::Closing {
            return;
        }
        self.lifecycle.queue.stage = Stage::Closing;
        Cleaner::forget_cleaning(self, node, None, effects);
        Moves::stop_moves(self, now, node, effects);
        // Space may have been freed since the last attempt.
        self.retry_all(node, effects);
        let mut keys: Vec<PartitionKey> = self.entries.keys().copied().collect();
        keys.sort_unstable();
        keys.iter().for_each(|key| self.reject_early(*key, ErrorCode::NotLeaderOrFollower));
        self.lifecycle.queue.waiting = keys.into();
        self.close_next(node, effects);
    }

    /// Closes the next partitions. A busy partition is queued again when its operations complete.
    pub(super) fn close_next(&mut self, node: &mut Node, effects: &mut Effects) {
        let close = |disk: &dyn Disk, logs: Vec<Finish>| -> Vec<IoResult<()>> {
            logs.iter().map(|finish| io_result(perform::close(disk, finish))).collect()
        };
        let mut bundles = Bundles::new(close, JobResult::LogsClosed);
        while self.lifecycle.queue.has_capacity(&self.identity)
            && let Some(key) = self.lifecycle.queue.waiting.pop_front()
        {
            if let Some(input) = self.begin_to_close(node, key, effects) {
                bundles.push(&mut self.lifecycle.queue, None, input, effects);
            }
        }
        bundles.submit(&mut self.lifecycle.queue, effects);
        self.maybe_closed(node);
    }

    fn begin_to_close(
        &mut self,
        node: &mut Node,
        key: PartitionKey,
        effects: &mut Effects,
    ) -> Option<(Token, Finish)> {
        let entry = self.entries.get(&key)?;
        match entry.state() {
            ReplicaState::Open(open) if entry.in_flight == 0 && !open.has_queued() => {}
            ReplicaState::Waiting(log) | ReplicaState::Offline(log) if entry.in_flight == 0 => {
                // If the previous run crashed, the log still needs recovery.
                if let Some(copy) = log.found.filter(|copy| !self.identity.dirs[usize::from(copy.dir)].clean)
                {
                    let mut entries = CheckpointEntries::of(copy.dir);
                    entries.unrecovered();
                    entries.send(node);
                }
                self.transition(node, key, Transition::Remove, effects);
                return None;
            }
            ReplicaState::Truncating(..) => {
                // The truncation may have failed for lack of space, and is retried once more.
                self.replication.pending_truncations.push(key);
                return None;
            }
            ReplicaState::Leaving(..) => {
                // The rename was blocked, and may succeed now.
                self.lifecycle.leaving.push(key);
                return None;
            }
            _ => return None,
        }
        self.fail_unverified(key, ErrorCode::NotLeaderOrFollower);
        let is_whole = self.abandon(node, key);
        let finish = self.end_role(key).log.close();
        self.transition(node, key, Transition::Close, effects);
        Some((self.begin(node, key, Operation::Close { is_whole }), finish))
    }

    pub fn on_logs_closed(
        &mut self,
        node: &mut Node,
        closed: Vec<(Token, IoResult<()>)>,
        effects: &mut Effects,
    ) {
        self.lifecycle.queue.in_flight -= 1;
        let mut by_dir = BTreeMap::new();
        for (token, result) in closed {
            let Some((key, Operation::Close { is_whole })) = self.end(token) else { continue };
            let ReplicaState::Closing(partition) = self.entries[&key].state() else {
                unreachable!("a log stays as it is while it is closed");
            };
            if !is_wanted(node, key) {
                // The topic was deleted while the log was closing. The directory is renamed now, or the next
                // startup would treat it as a stray.
                self.transition(node, key, Transition::Leave(partition.log.dir().to_path_buf()), effects);
                self.step(node, key, effects);
                continue;
            }
            let entries = by_dir.entry(partition.dir).or_insert_with(|| CheckpointEntries::of(partition.dir));
            if result.is_ok() && is_whole {
                entries.closed(partition);
            } else {
                let what = "failed to close log; it will be recovered at the next start";
                let error =
                    result.err().map_or("earlier file work did not complete".into(), |it| it.to_string());
                let fields = vec![partition.name_field(), self.dir_field(partition.dir), ("error", error)];
                effects.log(Level::Warn, what, fields);
                entries.unclean(partition);
            }
            self.transition(node, key, Transition::Remove, effects);
        }
        by_dir.into_values().for_each(|entries| entries.send(node));
        self.close_next(node, effects);
    }

    /// Notifies all cores, once, that this shard's logs are closed and it holds no Produce.
    pub(in crate::partitions) fn maybe_closed(&mut self, node: &mut Node) {
        if self.lifecycle.queue.stage == Stage::Closing
            && self.entries.is_empty()
            && self.lifecycle.strays_in_flight == 0
            && self.replication.held.is_empty()
        {
            self.lifecycle.queue.stage = Stage::Closed;
            for core in 0..=self.identity.quorum().0 {
                node.send(CoreId(core), Mesh::LogsClosed);
            }
        }
    }
}
