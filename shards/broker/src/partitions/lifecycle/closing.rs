//! Closes all logs in bundles for a clean shutdown. Nothing is synced here: the shard that owns a log dir
//! syncs it once all logs are closed (`checkpoints`).

use std::collections::BTreeMap;

use protocol::ErrorCode;
use storage::Disk;
use storage::jobs::perform;
use storage::work::Finish;

use super::Lifecycle;
use super::bundle::Bundles;
use super::roles::end_role;
use crate::messages::checkpoint::CheckpointEntries;
use crate::messages::ids::{CoreId, PartitionKey, Token};
use crate::messages::io::{IoResult, io_result};
use crate::messages::job::JobResult;
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::node::Node;
use crate::partitions::cx::Cx;
use crate::partitions::data_path::early;
use crate::partitions::table::Table;
use crate::partitions::table::notice::Notice;
use crate::partitions::table::operation::Operation;
use crate::partitions::table::placement::is_wanted;
use crate::partitions::table::state::{ReplicaState, Stage, Transition};
use crate::partitions::tasks::Tasks;

impl Lifecycle {
    /// Starts to close all logs for a clean shutdown.
    pub fn close_all(&mut self, cx: &mut Cx<'_>, table: &mut Table, tasks: &mut Tasks) {
        if table.stage >= Stage::Closing {
            return;
        }
        table.stage = Stage::Closing;
        tasks.stop(cx, table);
        let mut keys: Vec<PartitionKey> = table.entries.keys().copied().collect();
        keys.sort_unstable();
        keys.iter().for_each(|key| early::reject_all(table, *key, ErrorCode::NotLeaderOrFollower));
        self.queue.waiting = keys.into();
        self.close_next(cx, table, tasks);
    }

    /// Closes the next partitions. A busy partition is queued again when its operations complete.
    pub(super) fn close_next(&mut self, cx: &mut Cx<'_>, table: &mut Table, tasks: &mut Tasks) {
        let close = |disk: &dyn Disk, logs: Vec<Finish>| -> Vec<IoResult<()>> {
            logs.iter().map(|finish| io_result(perform::close(disk, finish))).collect()
        };
        let mut bundles = Bundles::new(close, JobResult::LogsClosed);
        while self.queue.has_capacity(&table.identity)
            && let Some(key) = self.queue.waiting.pop_front()
        {
            if let Some(input) = self.begin_to_close(cx, table, tasks, key) {
                bundles.push(&mut self.queue, None, input, cx.effects);
            }
        }
        bundles.submit(&mut self.queue, cx.effects);
        self.maybe_closed(table, cx.node);
    }

    fn begin_to_close(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        tasks: &mut Tasks,
        key: PartitionKey,
    ) -> Option<(Token, Finish)> {
        let entry = table.entries.get(&key)?;
        match entry.state() {
            ReplicaState::Open(open) if entry.in_flight == 0 && !open.has_queued() => {}
            ReplicaState::Waiting(log) | ReplicaState::Offline(log) if entry.in_flight == 0 => {
                // If the previous run crashed, the log still needs recovery.
                if let Some(copy) = log.found.filter(|copy| !table.identity.dirs[usize::from(copy.dir)].clean)
                {
                    let mut entries = CheckpointEntries::of(copy.dir);
                    entries.unrecovered();
                    entries.send(cx.node);
                }
                self.transition(cx, table, key, Transition::Remove);
                return None;
            }
            ReplicaState::Truncating(..) => {
                // The truncation may have failed for lack of space, and is retried once more.
                table.replication.pending_truncations.push(key);
                return None;
            }
            ReplicaState::Leaving(..) => {
                // The rename was blocked, and may succeed now.
                self.leaving.push(key);
                return None;
            }
            _ => return None,
        }
        table.notices.push(Notice::Resigned(key, ErrorCode::NotLeaderOrFollower));
        let is_whole = tasks.abandon(table, cx.node, key);
        let finish = end_role(table, key).log.close();
        self.transition(cx, table, key, Transition::Close);
        Some((table.begin(cx.node, key, Operation::Close { is_whole }), finish))
    }

    pub fn on_logs_closed(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        tasks: &mut Tasks,
        closed: Vec<(Token, IoResult<()>)>,
    ) {
        self.queue.in_flight -= 1;
        let mut by_dir = BTreeMap::new();
        for (token, result) in closed {
            let Some((key, Operation::Close { is_whole })) = table.end(token) else { continue };
            let ReplicaState::Closing(partition) = table.entries[&key].state() else {
                unreachable!("a log stays as it is while it is closed");
            };
            if !is_wanted(cx.node, key) {
                // The topic was deleted while the log was closing. The directory is renamed now, or the next
                // startup would treat it as a stray.
                self.transition(cx, table, key, Transition::Leave(partition.log.dir().to_path_buf()));
                self.step(cx, table, tasks, key);
                continue;
            }
            let entries = by_dir.entry(partition.dir).or_insert_with(|| CheckpointEntries::of(partition.dir));
            if result.is_ok() && is_whole {
                entries.closed(partition);
            } else {
                let what = "failed to close log; it will be recovered at the next start";
                let error =
                    result.err().map_or("earlier file work did not complete".into(), |it| it.to_string());
                let fields = vec![partition.name_field(), table.dir_field(partition.dir), ("error", error)];
                cx.effects.log(Level::Warn, what, fields);
                entries.unclean(partition);
            }
            self.transition(cx, table, key, Transition::Remove);
        }
        by_dir.into_values().for_each(|entries| entries.send(cx.node));
        self.close_next(cx, table, tasks);
    }

    /// Notifies all cores, once, that this shard's logs are closed and it holds no Produce.
    pub fn maybe_closed(&mut self, table: &mut Table, node: &mut Node) {
        if table.stage == Stage::Closing
            && table.entries.is_empty()
            && self.strays_in_flight == 0
            && table.replication.held.is_empty()
        {
            table.stage = Stage::Closed;
            for core in 0..=table.identity.quorum().0 {
                node.send(CoreId(core), Mesh::LogsClosed);
            }
        }
    }
}
