//! The lifecycle and role changes of replicas. Each step compares the local state with the metadata and moves
//! towards it.
//!
//! ```text
//!         --Attempt-->                        --Truncate-->
//! Waiting <---Retry--- Opening --Open--> Open <---Reopen--- Truncating
//!    |                    |               `--Close--> Closing   |
//!    `--------------------+--Fail--> Offline <--Fail------------'
//!
//! every other state --Leave--> Leaving                      the topic is deleted, or the replica reassigned
//! Waiting, Offline, Closing, Leaving --Remove--> (gone)     a later assignment gets a new entry
//! ```
//!
//! Each state owns its data (`table/state.rs`), and only [`Lifecycle::transition`] changes it. `Opening`,
//! `Truncating` and `Closing` have a job in flight, and look at the assignment again when it completes.
//!
//! Invariants:
//! - A partition serves no request before its log is open.
//! - An entry stays until all its operations have completed, so no result reaches a later incarnation of the
//!   partition.
//! - Logs open in metadata order, except that logs which need a full scan go last.

mod bundle;
pub mod changes;
mod closing;
mod creation;
mod deleted;
mod directory;
pub mod emptied;
mod opening;
mod origin;
mod removal;
pub(super) mod roles;
mod strays;
mod truncation;
mod unavailable;

use std::collections::VecDeque;
use std::sync::Arc;

use protocol::{ErrorCode, Map};
use storage::names::DirName;

use super::cx::Cx;
use super::data_path::{DataPath, early};
use super::partition::events::log_configs;
use super::table::Table;
use super::table::notice::Notice;
use super::table::placement::is_wanted;
use super::table::serial_jobs::SerialJobs;
use super::table::state::{Entry, ReplicaState, Stage, Transition, Unopened};
use super::tasks::Tasks;
use crate::messages::ids::{CoreId, PartitionKey};
use crate::messages::job::JobQueue;
use crate::messages::mesh::{Mesh, MetadataUpdate};
use crate::node::Node;
use deleted::Deleted;
use roles::end_role;

/// The state of opening, closing and deleting a shard's logs.
pub(super) struct Lifecycle {
    queue: Queue,
    /// `Timer::OpenedLogs` is among the steps while there are any.
    opened: VecDeque<opening::OpenedBundle>,
    /// Partitions whose directories are renamed at the end of the pass.
    leaving: Vec<PartitionKey>,
    /// Deleted partitions whose directories still exist.
    deleted: Map<PartitionKey, Deleted>,
    unreported: emptied::Unreported,
    /// Queries for the other replicas of emptied ones, to be sent at the end of the pass.
    size_queries: Vec<emptied::SizeQuery>,
    /// Stray directories and future replicas without a move that are being renamed.
    strays_in_flight: u32,
    /// The jobs that truncate logs by reading their files.
    truncations: SerialJobs,
}

/// The queue of logs to open or close.
#[derive(Default)]
struct Queue {
    /// Logs to open, or to close during shutdown. An entry whose state has changed since is skipped.
    waiting: VecDeque<PartitionKey>,
    /// The number of bundles in flight.
    in_flight: usize,
    /// Partitions of the first metadata that are still awaited.
    awaited: u32,
    first_count: u32,
}

impl Lifecycle {
    /// Applies a metadata update.
    pub fn publish(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        tasks: &mut Tasks,
        path: &DataPath,
        published: &MetadataUpdate,
    ) {
        let layers = Arc::clone(&cx.node.layers);
        let before = Arc::clone(&cx.node.image);
        let changed = cx.node.publish(published);
        if table.core == CoreId(0) && table.stage != Stage::Blank {
            log_configs(cx.now.mono, cx.node, &before, &published.delta, cx.effects);
        }
        if !Arc::ptr_eq(&layers, &cx.node.layers) {
            table.replication.throttles.configure(cx.now.mono, cx.node);
        }
        // Configs first: a smaller ISR is measured against the `min.insync.replicas` that comes with it.
        changes::apply_configs(cx, table, tasks, path, &changed);
        self.apply_delta(cx, table, tasks, path, &published.delta);
        if !published.delta.brokers.is_empty() {
            tasks.restart_lag_checks(cx, table);
            tasks.repairs.recheck_all_holes(cx.node);
        }
        if table.stage == Stage::Blank {
            table.stage = Stage::Starting;
            self.queue.first_count = self.queue.awaited;
            if table.core == CoreId(0) {
                self.clear_strays(cx, table);
            }
            self.find_deleted(table, tasks, cx.now, cx.node);
            self.find_unreported(table, cx.node);
            tasks.begin_maintenance(cx, table);
        }
        self.check_unreported(table, cx.node);
        self.open_next(cx, table, tasks);
        self.maybe_report_opened(table, cx.node);
        tasks.moves.on_metadata(cx, table);
    }

    fn enter(
        &mut self,
        table: &mut Table,
        tasks: &mut Tasks,
        node: &Node,
        key: PartitionKey,
        topic: Arc<str>,
    ) {
        if table.stage >= Stage::Closing {
            return;
        }
        let is_awaited = table.stage == Stage::Blank;
        self.queue.awaited += u32::from(is_awaited);
        if is_awaited {
            table.identity.shared.recovery.on_log_queued();
        }
        // Directories found at startup belong to the topics of the first image. Later partitions start empty.
        let found = &table.identity.found;
        let has_future = is_awaited && found.future_of(key.topic, key.partition).is_some();
        let found = if is_awaited { found.dir_of(&topic, key.partition, key.topic) } else { None };
        let log = Unopened { is_awaited, found, has_future, ..Unopened::default() };
        assert!(table.entries.insert(key, Entry::new(topic, log)).is_none(), "a partition has one entry");
        self.queue.waiting.push_back(key);
        if !is_awaited {
            self.maybe_choose_dir(table, tasks, node, key);
        }
    }

    /// Changes a replica's state. A log that is no longer to be opened gives up what it was kept for.
    fn transition(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey, transition: Transition) {
        match transition {
            Transition::Attempt | Transition::Retry => {}
            Transition::Fail => self.end_waits(table, key, ErrorCode::KafkaStorageError),
            _ => self.end_waits(table, key, ErrorCode::NotLeaderOrFollower),
        }
        let has_future =
            table.entries.get_mut(&key).and_then(Entry::unopened).is_some_and(|log| log.has_future);
        if has_future
            && matches!(transition, Transition::Leave(_) | Transition::Remove)
            && !is_wanted(cx.node, key)
        {
            self.delete_found_future(cx, table, key);
        }
        if !table.entries.get_mut(&key).expect("only a replica has a state").apply(transition) {
            table.entries.remove(&key);
        }
    }

    /// Neither the node's readiness nor any request waits for this log any longer.
    fn end_waits(&mut self, table: &mut Table, key: PartitionKey, error: ErrorCode) {
        let Some(log) = table.entries.get_mut(&key).and_then(Entry::unopened) else { return };
        if std::mem::take(&mut log.is_awaited) {
            self.queue.awaited -= 1;
            table.identity.shared.recovery.on_log_opened();
        }
        early::reject_all(table, key, error);
    }

    /// Notifies the broker lifecycle, once, that all logs of the first metadata image are open.
    fn maybe_report_opened(&mut self, table: &mut Table, node: &mut Node) {
        if table.stage == Stage::Starting && self.queue.awaited == 0 {
            table.stage = Stage::Running;
            node.send(node.identity.quorum(), Mesh::LogsOpened(self.queue.first_count));
        }
    }

    /// Starts to remove a replica that is no longer assigned to this broker.
    fn leave(&mut self, cx: &mut Cx<'_>, table: &mut Table, tasks: &mut Tasks, key: PartitionKey) {
        table.replication.dirty.push(key);
        table.notices.push(Notice::Resigned(key, ErrorCode::NotLeaderOrFollower));
        tasks.forget(cx, table, key);
        table.count_in(key, None);
        let Some(entry) = table.entries.get_mut(&key) else { return };
        let topic = Arc::clone(&entry.topic);
        let path = match entry.state() {
            ReplicaState::Open(_) => {
                let partition = end_role(table, key);
                partition.log.mark_deleted();
                let path = partition.log.dir().to_path_buf();
                let deleted = Deleted::of(&partition.log);
                self.deleted.insert(key, deleted);
                path
            }
            // The future replica of a failed truncation is still being deleted.
            ReplicaState::Offline(_) if entry.in_flight > 0 => return,
            // This run has not opened the log, so only a directory from an earlier run needs removal.
            ReplicaState::Waiting(log) | ReplicaState::Offline(log) => match log.found {
                Some(copy) if copy.is_log_of(key.topic) => table.identity.dirs[usize::from(copy.dir)]
                    .path
                    .join(DirName::current(&topic, key.partition)),
                found => {
                    // Opening would have renamed this stray directory. It must not block the next topic of
                    // that name.
                    let stray = found.filter(|_| matches!(entry.state(), ReplicaState::Waiting(_)));
                    self.transition(cx, table, key, Transition::Remove);
                    return stray
                        .into_iter()
                        .for_each(|it| self.clear_stray(cx, table, &topic, key.partition, it));
                }
            },
            ReplicaState::Opening(_) => return self.end_waits(table, key, ErrorCode::NotLeaderOrFollower),
            ReplicaState::Truncating(..) | ReplicaState::Closing(_) | ReplicaState::Leaving(..) => return,
        };
        self.transition(cx, table, key, Transition::Leave(path));
        tasks.cancel_retries(table, cx.node, key);
        self.step(cx, table, tasks, key);
    }

    /// Takes the partition's next step after an operation has completed or its assignment has changed.
    pub fn step(&mut self, cx: &mut Cx<'_>, table: &mut Table, tasks: &mut Tasks, key: PartitionKey) {
        tasks.moves.settle_held(cx, table, key);
        let Some(entry) = table.entries.get_mut(&key) else { return };
        if entry.open().is_some_and(|partition| partition.followed().is_some()) {
            table.replication.dirty.push(key);
        }
        if entry.in_flight > 0 {
            return;
        }
        match entry.state() {
            ReplicaState::Leaving(path, _) => {
                let path = path.clone();
                let topic = Arc::clone(&entry.topic);
                match table.dir_of(&path) {
                    Some(dir_index) => self.forget(table, cx.node, key, dir_index, &topic),
                    None => self.leaving.push(key),
                }
            }
            ReplicaState::Offline(_) if !is_wanted(cx.node, key) => {
                self.leave(cx, table, tasks, key);
                self.maybe_closed(table, cx.node);
            }
            ReplicaState::Open(_) | ReplicaState::Waiting(_) | ReplicaState::Offline(_)
                if table.stage == Stage::Closing =>
            {
                self.queue.waiting.push_back(key);
                self.close_next(cx, table, tasks);
            }
            ReplicaState::Open(partition) | ReplicaState::Truncating(partition, _)
                if partition.following.truncation.is_some() =>
            {
                table.replication.pending_truncations.push(key);
            }
            _ => {}
        }
    }

    /// Continues after a backoff.
    pub fn on_retry_timer(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        tasks: &mut Tasks,
        key: PartitionKey,
    ) {
        self.queue.waiting.push_back(key);
        self.open_next(cx, table, tasks);
        self.step(cx, table, tasks, key);
    }

    /// Panics if an invariant is violated. For the simulator.
    pub fn check(&self, table: &Table) {
        let awaited_count =
            table.entries.values().filter_map(Entry::pending).filter(|log| log.is_awaited).count();
        assert_eq!(self.queue.awaited as usize, awaited_count, "logs that readiness waits for");
    }
}

impl Default for Lifecycle {
    fn default() -> Self {
        Self {
            queue: Queue::default(),
            opened: VecDeque::new(),
            leaving: Vec::new(),
            deleted: Map::default(),
            unreported: emptied::Unreported::default(),
            size_queries: Vec::new(),
            strays_in_flight: 0,
            truncations: SerialJobs::of(JobQueue::Failover),
        }
    }
}
