//! Closes all logs in bundles for a clean shutdown. Nothing is synced here: the shard that owns a log dir
//! syncs it once all logs are closed (`checkpoints`).

use protocol::{BrokerId, ErrorCode, LeaderEpoch, Now};
use storage::Disk;
use storage::jobs::perform;
use storage::names::DirName;
use storage::work::Finish;

use super::bundle::Bundle;
use super::{Entry, ReplicaState, Stage, is_wanted};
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
use crate::partitions::partition::Role;
use crate::partitions::{Operation, Partitions};

impl Partitions {
    /// Starts to close all logs for a clean shutdown.
    pub fn close_all(&mut self, now: Now, node: &mut Node, effects: &mut Effects) {
        if self.lifecycle.queue.stage >= Stage::Closing {
            return;
        }
        self.lifecycle.queue.stage = Stage::Closing;
        self.reject_all_early();
        Cleaner::forget_cleaning(self, node, None, effects);
        Moves::stop_moves(self, now, node, effects);
        // Space may have been freed since the last attempt.
        self.retry_all(node, effects);
        let mut keys: Vec<PartitionKey> = self.entries.keys().copied().collect();
        keys.sort_unstable();
        self.lifecycle.queue.waiting = keys.into();
        self.close_next(node, effects);
    }

    /// Closes the next partitions. A busy partition is queued again when its operations complete.
    pub(super) fn close_next(&mut self, node: &mut Node, effects: &mut Effects) {
        let close = |disk: &dyn Disk, logs: Vec<Finish>| -> Vec<IoResult<()>> {
            logs.iter().map(|finish| io_result(perform::close(disk, finish))).collect()
        };
        let mut bundle = Bundle::default();
        while self.lifecycle.queue.has_capacity(&self.identity)
            && let Some(key) = self.lifecycle.queue.waiting.pop_front()
        {
            if let Some((token, finish)) = self.begin_to_close(node, key) {
                bundle.push(token, finish);
            }
            if bundle.is_full() {
                bundle.submit(&mut self.lifecycle.queue, None, effects, close, JobResult::LogsClosed);
            }
        }
        bundle.submit(&mut self.lifecycle.queue, None, effects, close, JobResult::LogsClosed);
        self.maybe_closed(node);
    }

    fn begin_to_close(&mut self, node: &mut Node, key: PartitionKey) -> Option<(Token, Finish)> {
        let entry = self.entries.get(&key)?;
        match &entry.state {
            ReplicaState::Open(open) if entry.in_flight == 0 && !open.has_queued() => {}
            ReplicaState::Waiting | ReplicaState::Offline => {
                self.drop_unopened(node, key);
                return None;
            }
            ReplicaState::Truncating(_) => {
                // The truncation may have failed for lack of space, and is retried once more.
                self.replication.pending_truncations.push(key);
                return None;
            }
            ReplicaState::Leaving(_) => {
                // The rename was blocked, and may succeed now.
                self.lifecycle.leaving.push(key);
                return None;
            }
            _ => return None,
        }
        self.fail_unverified(key, ErrorCode::NotLeaderOrFollower);
        let is_whole = self.abandon(node, key);
        let entry = self.entries.get_mut(&key)?;
        let ReplicaState::Open(mut partition) = std::mem::replace(&mut entry.state, ReplicaState::Offline)
        else {
            return None;
        };
        let no_leader = Role::Follower(BrokerId::NONE, LeaderEpoch::NONE);
        let kafka = &self.identity.shared.kafka_followers;
        partition.hold_produces(ErrorCode::NotLeaderOrFollower, kafka, &mut self.replication.held);
        partition.become_role(no_leader, &mut self.responses, &mut self.fired);
        let finish = partition.log.close();
        entry.state = ReplicaState::Closing(partition);
        Some((self.begin(node, key, Operation::Close { is_whole }), finish))
    }

    /// Drops a log that was not opened before shutdown. If the previous run crashed, the log still needs
    /// recovery.
    fn drop_unopened(&mut self, node: &mut Node, key: PartitionKey) {
        let found = self.entries.remove(&key).and_then(|entry| entry.found);
        if let Some(copy) = found.filter(|copy| !self.identity.dirs[usize::from(copy.dir)].clean) {
            let mut entries = CheckpointEntries::of(copy.dir);
            entries.unrecovered();
            node.send(self.identity.dir_owner(copy.dir), Mesh::CheckpointRequest(Box::new(entries)));
        }
    }

    pub fn on_logs_closed(
        &mut self,
        node: &mut Node,
        closed: Vec<(Token, IoResult<()>)>,
        effects: &mut Effects,
    ) {
        self.lifecycle.queue.in_flight -= 1;
        let mut by_dir: Vec<Option<CheckpointEntries>> =
            (0..self.identity.dirs.len()).map(|_| None).collect();
        for (token, result) in closed {
            let Some((key, Operation::Close { is_whole })) = self.end(token) else { continue };
            if let Some(entry) = self.entries.get_mut(&key)
                && let ReplicaState::Closing(partition) = &entry.state
                && !is_wanted(node, key)
            {
                // The topic was deleted while the log was closing. The directory is renamed now, or the next
                // startup would treat it as a stray.
                entry.state = ReplicaState::Leaving(partition.log.dir().to_path_buf());
                self.step(node, key, effects);
                continue;
            }
            let Some(Entry { state: ReplicaState::Closing(partition), .. }) = self.entries.remove(&key)
            else {
                continue;
            };
            let entries = &mut by_dir[usize::from(partition.dir)];
            let entries = entries.get_or_insert_with(|| CheckpointEntries::of(partition.dir));
            if result.is_ok() && is_whole {
                entries.closed(&partition);
            } else {
                let name = DirName::current(&partition.topic, key.partition);
                let what = "failed to close log; it will be recovered at the next start";
                let error = result
                    .err()
                    .map_or_else(|| "earlier file work did not complete".to_owned(), |it| it.to_string());
                let fields = vec![("partition", name), self.dir_field(partition.dir), ("error", error)];
                effects.log(Level::Warn, what, fields);
                entries.unclean(&partition);
            }
        }
        for (dir, entries) in (0..).zip(by_dir) {
            if let Some(entries) = entries {
                node.send(self.identity.dir_owner(dir), Mesh::CheckpointRequest(Box::new(entries)));
            }
        }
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
