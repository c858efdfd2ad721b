//! Performs the steps of log-dir moves that [`Moves`] decides: jobs on the future
//! replica, holding and releasing the log, checkpoints, and reports to the controller.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use protocol::{BrokerId, ErrorCode, LeaderEpoch, Mono, Now};
use storage::Disk;
use storage::jobs::dir;
use storage::jobs::future::{CopyError, FutureReplica, promote};
use storage::names::{DirKind, DirName};

use super::{Moves, RETRY_MS, Situation, Step};
use crate::messages::checkpoint::CheckpointEntries;
use crate::messages::ids::{PartitionKey, Requester, Token};
use crate::messages::io::{IoFailure, io_failure};
use crate::messages::job::{JobQueue, JobResult, MoveProgress, MoveStep};
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::messages::partition::ShardResponse;
use crate::node::Node;
use crate::partitions::cx::Cx;
use crate::partitions::data_path::failures;
use crate::partitions::data_path::file_work;
use crate::partitions::partition::{Role, delete_records_error};
use crate::partitions::table::Table;
use crate::partitions::table::notice::{Notice, Removal};
use crate::partitions::table::operation::{Operation, Retry};
use crate::partitions::table::placement::{named_dir, report_dir};
use crate::partitions::table::state::Entry;
use crate::partitions::table::throttle::Side;

impl Moves {
    /// Handles a request to move a partition to a log dir. `None` when the response comes later.
    pub fn move_log(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        requester: Requester,
        key: PartitionKey,
        to: u16,
    ) -> Option<ShardResponse> {
        let partition = table.get(key)?;
        if partition.role == Role::Offline || cx.node.dirs.is_failed(to) {
            return Some(ShardResponse::AlterLogDir(ErrorCode::KafkaStorageError));
        }
        if partition.dir == to && !self.is_moving(key) {
            return Some(ShardResponse::AlterLogDir(ErrorCode::None));
        }
        self.request(key, to, requester, &cx.node.identity.shared.replica_counts);
        self.step_move(cx, table, key);
        None
    }

    /// Resumes the move of an opened partition for which an earlier run has left a future replica.
    pub fn resume_move(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
        let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open) else { return };
        let future = table.identity.found.future_of(key.topic, key.partition);
        let Some((to, name)) = future.cloned() else { return };
        if partition.dir == to || cx.node.dirs.is_failed(to) {
            return;
        }
        let topic = Arc::clone(&partition.topic);
        let fields = vec![("partition", DirName::current(&topic, key.partition)), table.dir_field(to)];
        cx.effects.log(Level::Info, "resuming replica move to another log dir", fields);
        let removed = DirName::marked(&topic, key.partition, table.random(), DirKind::Delete);
        self.resume(key, to, &cx.node.identity.shared.replica_counts);
        let path = table.identity.dirs[usize::from(to)].path.join(name);
        let is_named = assigned_dir(table, cx.node, key) == Some(to);
        let token = table.begin(cx.node, key, Operation::Move);
        if is_named {
            // The future replica is incomplete, but Kafka would promote it because the metadata assigns its
            // log dir.
            cx.effects.dir_job(JobQueue::BackgroundFile(Some(key)), Some(to), move |disk| {
                let result = dir::rename_partition(disk, &path, &removed).map(MoveProgress::Abandoned);
                let result = result.map_err(CopyError::from);
                JobResult::Moved(token, Box::new(MoveStep { to, replica: None, result }))
            });
            return;
        }
        // The data copied so far is removed first.
        let take_over = move |disk: &dyn Disk| {
            let replica = FutureReplica::take_over(disk, path, key.topic);
            done(token, to, replica, |_| MoveProgress::Started)
        };
        table.removal_jobs.add_to(Some(to), token, take_over, cx.effects);
    }

    /// Takes the next step of a move, unless a job is in flight.
    fn step_move(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
        if !self.is_moving(key) {
            return;
        }
        let assigned = assigned_dir(table, cx.node, key);
        let is_stopping = table.are_closing();
        let Some(partition) = table.get(key) else { return };
        let situation = Situation {
            dir: partition.dir,
            assigned,
            is_offline: partition.role == Role::Offline,
            is_stopping,
            is_rewrite_pending: partition.following.truncation.is_some() || partition.log.is_changing_files(),
        };
        match self.next_step(cx.now.mono, cx.node, key, &situation, &mut table.responses) {
            Step::Wait => {}
            Step::End(code) => self.end_move(table, cx.now, cx.node, key, code),
            Step::Abandon { dir, replica, has_timed_out } => {
                if has_timed_out {
                    let what = "AssignReplicasToDirs timed out; restarting the replica move with backoff";
                    cx.effects.log(Level::Warn, what, move_fields(table, key, dir));
                }
                withdraw_assignment(table, cx.node, key);
                // The deletion must start before the release: during shutdown, a log with no operation in
                // flight is closed.
                delete_future_replica(cx, table, key, dir, replica);
                release(table, key);
            }
            Step::ReportSource => {
                cx.node.send(cx.node.identity.quorum(), Mesh::ReplicaPlaced(key, Some(situation.dir)));
            }
            Step::Create(to) => self.begin_copy(cx, table, key, to),
            Step::Copy => match table.replication.throttles.wait_ms(cx.now.mono, Side::Move) {
                // The pause is capped, since the throttle rate may be raised meanwhile.
                wait_ms @ 1.. => self.back_off(cx.node, key, cx.now.mono.after_ms(wait_ms.min(RETRY_MS))),
                _ => self.copy_log(cx, table, key),
            },
            Step::Settle => self.settle_copy(cx, table, key),
            Step::Promote => self.promote_copy(cx, table, key),
        }
    }

    /// Checks whether new metadata has the assignment that the current move waits for.
    pub fn on_metadata(&mut self, cx: &mut Cx<'_>, table: &mut Table) {
        if let Some(key) = self.current() {
            self.step_move(cx, table, key);
        }
    }

    /// A timer of a move has fired.
    pub fn wake(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
        self.on_timer(cx.now.mono, key);
        self.step_move(cx, table, key);
    }

    fn begin_copy(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey, to: u16) {
        let Some(topic) = table.entries.get(&key).map(|entry| Arc::clone(&entry.topic)) else { return };
        let id = table.random();
        let root = table.identity.dirs[usize::from(to)].path.clone();
        let draft = DirName::marked(&topic, key.partition, id, DirKind::Delete);
        let name = DirName::marked(&topic, key.partition, id, DirKind::Future);
        let token = table.begin(cx.node, key, Operation::Move);
        let begin = move |disk: &dyn Disk| {
            let replica = FutureReplica::begin(disk, &root, &draft, &name, key.topic);
            done(token, to, replica, |_| MoveProgress::Started)
        };
        self.creations.add_to(Some(to), token, begin, cx.effects);
    }

    fn copy_log(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
        let Some(partition) = table.get(key) else { return };
        let from = partition.log.dir().to_path_buf();
        let parts = partition.log.parts();
        self.work_on_copy(cx, table, key, JobQueue::Long, move |disk, replica| {
            replica.step(disk, &from, &parts).map(|()| MoveProgress::Copied)
        });
    }

    /// Called when an operation completes. Copies the rest of a log that is held for its move.
    pub fn settle_held(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
        if self.is_held(key) {
            self.settle_copy(cx, table, key);
        }
    }

    /// Copies the rest of a held log once no operation changes its files.
    fn settle_copy(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
        let is_at_work = table.operations.values().any(|(other, operation)| {
            *other == key && !matches!(operation, Operation::Search(..) | Operation::CorruptionScan(..))
        });
        if is_at_work || has_pending_retry(table, key) {
            return file_work::expedite(cx, table, key);
        }
        let Some(partition) = table.get(key) else { return };
        let from = partition.log.dir().to_path_buf();
        let parts = partition.log.parts();
        self.work_on_copy(cx, table, key, JobQueue::AwaitedFile(Some(key)), move |disk, replica| {
            replica.settle(disk, &from, &parts).map(|()| MoveProgress::Settled)
        });
    }

    fn work_on_copy(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        key: PartitionKey,
        queue: JobQueue,
        work: impl FnOnce(&dyn Disk, &mut FutureReplica) -> Result<MoveProgress, CopyError> + Send + 'static,
    ) {
        let Some((to, mut replica)) = self.start_job(key) else { return };
        let token = table.begin(cx.node, key, Operation::Move);
        // It may wait for either disk, so it runs in the queue of neither.
        cx.effects.job(queue, move |disk| {
            let result = work(disk, &mut replica);
            JobResult::Moved(token, Box::new(MoveStep { to, replica: Some(replica), result }))
        });
    }

    /// Replaces the log with its future replica.
    fn promote_copy(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
        let id = table.random();
        let Some(partition) = table.get(key) else { return };
        let old = partition.log.dir().to_path_buf();
        let removed =
            old.with_file_name(DirName::marked(&partition.topic, key.partition, id, DirKind::Delete));
        let in_use = partition.log.files_in_use();
        self.work_on_copy(cx, table, key, JobQueue::AwaitedFile(Some(key)), move |disk, replica| {
            let dir = promote(disk, &old, &removed, replica.dir(), &in_use)?;
            Ok(MoveProgress::Promoted(dir, removed))
        });
    }

    /// Ends a move, and leaves any future replica on disk.
    fn end_move(&mut self, table: &mut Table, now: Now, node: &mut Node, key: PartitionKey, code: ErrorCode) {
        withdraw_assignment(table, node, key);
        if self.is_moving(key) {
            self.remove(key, code, &mut table.responses, &node.identity.shared.replica_counts);
            release(table, key);
            self.yield_turn(now.mono, node, key);
        }
    }

    /// Cancels the move of a removed replica and deletes its future replica.
    pub fn forget(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
        if !self.is_moving(key) {
            return;
        }
        self.yield_turn(Mono(0), cx.node, key);
        if let Some(reported) = table.take_reported_dir(key) {
            remove_checkpoint_entries(table, cx.node, key, reported);
        }
        for (requester, _) in self.take_deletes(key) {
            table.responses.push((requester, delete_records_error(ErrorCode::UnknownTopicOrPartition)));
        }
        let code = ErrorCode::ReplicaNotAvailable;
        let counts = &cx.node.identity.shared.replica_counts;
        if let Some((to, replica)) = self.remove(key, code, &mut table.responses, counts) {
            delete_future_replica(cx, table, key, to, replica);
        }
    }

    /// At shutdown, moves that are past copying complete. The others resume in the next run.
    pub fn stop(&mut self, cx: &mut Cx<'_>, table: &mut Table) {
        for token in [self.creations.cancel(), table.removal_jobs.cancel()].concat() {
            if let Some((key, _)) = table.end(token) {
                self.end_job(key, None);
            }
        }
        for key in self.keys() {
            self.step_move(cx, table, key);
        }
    }

    /// Counts copied bytes against the throttle, and holds the log if the future replica has nearly caught
    /// up.
    fn pace_copy(&mut self, table: &mut Table, now: Now, node: &mut Node, key: PartitionKey) {
        // More may have been written during the step than it has copied.
        let Some((from, parts)) = table.get(key).map(|it| (it.dir, it.log.parts())) else { return };
        let is_busy = table.compactions.contains(&key) || has_pending_retry(table, key);
        let (copied, must_hold) = self.on_copied(now.mono, node, key, from, &parts, is_busy);
        table.page_cache.pass(2 * copied);
        table.replication.throttles.record(now.mono, Side::Move, copied);
        if let Some(partition) = table.get(key).filter(|_| must_hold) {
            partition.log.hold();
        }
    }

    /// Writes the destination's checkpoints and reports the new log dir to the controller, once all is
    /// copied.
    fn report_move(&mut self, table: &mut Table, now: Now, node: &mut Node, key: PartitionKey, to: u16) {
        self.on_settled(now.mono, node, key);
        table.entries.entry(key).and_modify(|entry| entry.reported_dir = Some(to));
        let token = table.begin(node, key, Operation::CheckpointMove);
        let mut entries = CheckpointEntries::of(to);
        if let Some(partition) = table.get(key) {
            entries.open(partition);
        }
        entries.notify_partition_when_durable(table.core, token);
        entries.send(node);
        if node.image.metadata_version().has_directory_assignment() {
            node.send(node.identity.quorum(), Mesh::ReplicaPlaced(key, Some(to)));
        }
    }

    /// Continues a move after the destination's checkpoints were written.
    pub fn on_move_checkpointed(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
        self.on_checkpointed(cx.now.mono, cx.node, key);
        self.step_move(cx, table, key);
    }

    /// Switches the partition to its promoted future replica.
    fn take_over(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey, to: u16, dir: PathBuf) {
        let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open) else { return };
        let from = std::mem::replace(&mut partition.dir, to);
        partition.on_moved(dir);
        // The old log dir may have failed meanwhile, and the copy is whole.
        let is_back = partition.role == Role::Offline && !cx.node.dirs.is_failed(to);
        if is_back {
            partition.role = Role::Follower(BrokerId::NONE, LeaderEpoch::NONE);
        }
        for (_, what) in table.retries.iter_mut().filter(|(other, _)| *other == key) {
            if let Retry::Work(work) = what {
                partition.log.redirect(work);
            }
        }
        partition.advance(&mut table.responses);
        partition.fire(&mut table.fired);
        let mut entries = CheckpointEntries::of(from);
        entries.remove(&partition.topic, key.partition);
        let fields = vec![
            ("partition", DirName::current(&partition.topic, key.partition)),
            partition.epoch_field(),
            table.dir_field(to),
        ];
        cx.effects.log(Level::Info, "moved replica to another log dir", fields);
        entries.send(cx.node);
        self.on_promoted(key);
        table.take_reported_dir(key);
        table.count_in(key, Some(to));
        if is_back {
            table.notices.push(Notice::BackOnline(key));
        } else if cx.node.dirs.is_failed(to) {
            // The destination log dir failed before this partition belonged to it, so the partition is not
            // offline yet.
            failures::on_dir_failed(table, to);
        }
        release(table, key);
        report_dir(table, cx.node, key, to);
        table.notices.push(Notice::Moved(key));
        // A newer request may have named another log dir.
        self.step_move(cx, table, key);
    }

    fn on_move_failed(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        key: PartitionKey,
        at: u16,
        failure: IoFailure,
    ) {
        withdraw_assignment(table, cx.node, key);
        release(table, key);
        if let IoFailure::Broken(_) = failure {
            return failures::on_io_failure(cx, table, at, failure);
        }
        match self.on_failed(cx.now.mono, cx.node, key) {
            None => self.end_move(table, cx.now, cx.node, key, ErrorCode::KafkaStorageError),
            Some(true) => {
                let mut fields = move_fields(table, key, at);
                fields.push(failure.field());
                cx.effects.log(Level::Warn, "failed to move replica to another log dir; retrying", fields);
            }
            Some(false) => {}
        }
    }

    /// A job of a move has ended.
    pub fn on_moved(&mut self, cx: &mut Cx<'_>, table: &mut Table, token: Token, moved: MoveStep) {
        self.creations.on_completed(token, cx.effects);
        table.removal_jobs.on_completed(token, cx.effects);
        let Some((key, _)) = table.end(token) else { return };
        let MoveStep { to, replica, result } = moved;
        let delay_ms = cx.node.layers.settings.read::<i64>("log.segment.delete.delay.ms");
        if let Ok(MoveProgress::Abandoned(path) | MoveProgress::Promoted(_, path)) = &result {
            table.notices.push(Notice::Renamed { delay_ms, removal: Removal::Dir(path.clone()) });
        }
        if !self.is_moving(key) {
            on_moved_after_removal(cx, table, key, to, replica, result);
            return table.notices.push(Notice::OperationEnded(key));
        }
        self.end_job(key, replica.map(|replica| (to, replica)));
        match result {
            Ok(MoveProgress::Started) => self.on_created(cx.now.mono, cx.node, key),
            Ok(MoveProgress::Copied) => self.pace_copy(table, cx.now, cx.node, key),
            Ok(MoveProgress::Settled) => self.report_move(table, cx.now, cx.node, key, to),
            Ok(MoveProgress::Promoted(dir, _)) => {
                return self.take_over(cx, table, key, to, dir);
            }
            Ok(MoveProgress::Abandoned(_)) => self.on_abandoned(key),
            Err(CopyError { error, is_of_source }) => {
                let at = table.get(key).filter(|_| is_of_source).map_or(to, |partition| partition.dir);
                self.on_move_failed(cx, table, key, at, io_failure(&error));
            }
        }
        self.step_move(cx, table, key);
        table.notices.push(Notice::OperationEnded(key));
    }
}

/// The log dir to which the metadata assigns a partition.
fn assigned_dir(table: &Table, node: &Node, key: PartitionKey) -> Option<u16> {
    let id = named_dir(node, key).filter(|_| node.image.metadata_version().has_directory_assignment())?;
    (0..).zip(&table.identity.dirs).find(|(_, dir)| dir.id == id).map(|(index, _)| index)
}

fn move_fields(table: &Table, key: PartitionKey, dir: u16) -> Vec<(&'static str, String)> {
    let topic = table.entries.get(&key).map_or("", |entry| &entry.topic);
    vec![("partition", DirName::current(topic, key.partition)), table.dir_field(dir)]
}

/// Whether a retry that touches the log's files is pending.
fn has_pending_retry(table: &Table, key: PartitionKey) -> bool {
    table.retries.iter().any(|(other, what)| *other == key && !matches!(what, Retry::Work(_)))
}

/// The future replica is removed in the same way as a deleted partition.
fn delete_future_replica(
    cx: &mut Cx<'_>,
    table: &mut Table,
    key: PartitionKey,
    to: u16,
    replica: Box<FutureReplica>,
) {
    let Some(topic) = table.entries.get(&key).map(|entry| Arc::clone(&entry.topic)) else { return };
    let name = DirName::marked(&topic, key.partition, table.random(), DirKind::Delete);
    let token = table.begin(cx.node, key, Operation::Move);
    cx.effects.dir_job(JobQueue::BackgroundFile(Some(key)), Some(to), move |disk| {
        let result = dir::rename_partition(disk, replica.dir(), &name).map(MoveProgress::Abandoned);
        let result = result.map_err(CopyError::from);
        JobResult::Moved(token, Box::new(MoveStep { to, replica: None, result }))
    });
}

/// Rolls back the destination's checkpoint entries and the assignment reported to the controller.
fn withdraw_assignment(table: &mut Table, node: &mut Node, key: PartitionKey) {
    let reported = table.take_reported_dir(key);
    let dir_index = table.get(key).map(|partition| partition.dir);
    if let (Some(reported), Some(dir_index)) = (reported, dir_index) {
        remove_checkpoint_entries(table, node, key, reported);
        if node.image.metadata_version().has_directory_assignment() {
            node.send(node.identity.quorum(), Mesh::ReplicaPlaced(key, Some(dir_index)));
        }
    }
}

/// Resumes the writes of a held log.
fn release(table: &mut Table, key: PartitionKey) {
    let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open) else { return };
    partition.log.release();
    if partition.has_queued() && !std::mem::replace(&mut partition.dirty, true) {
        table.dirty.push(key);
    }
    table.notices.push(Notice::Released(key));
}

/// Removes a partition from the checkpoints of a log dir that does not have its log.
fn remove_checkpoint_entries(table: &mut Table, node: &mut Node, key: PartitionKey, dir: u16) {
    let Some(topic) = table.entries.get(&key).map(|entry| Arc::clone(&entry.topic)) else { return };
    let mut entries = CheckpointEntries::of(dir);
    entries.remove(&topic, key.partition);
    entries.send(node);
}

fn on_moved_after_removal(
    cx: &mut Cx<'_>,
    table: &mut Table,
    key: PartitionKey,
    to: u16,
    replica: Option<Box<FutureReplica>>,
    result: Result<MoveProgress, CopyError>,
) {
    match (result, replica) {
        (Ok(MoveProgress::Promoted(dir, removed)), _) => {
            if let Some(from) = table.dir_of(&removed) {
                remove_checkpoint_entries(table, cx.node, key, from);
            }
            // The promoted directory is now the one to remove.
            if let Some(path) = table.entries.get_mut(&key).and_then(Entry::leaving_path) {
                *path = dir;
            }
        }
        (_, Some(replica)) => delete_future_replica(cx, table, key, to, replica),
        _ => {}
    }
}

fn done(
    token: Token,
    to: u16,
    replica: io::Result<FutureReplica>,
    result: impl FnOnce(&FutureReplica) -> MoveProgress,
) -> JobResult {
    let (replica, result) = match replica {
        Ok(replica) => {
            let result = result(&replica);
            (Some(Box::new(replica)), Ok(result))
        }
        Err(error) => (None, Err(error.into())),
    };
    JobResult::Moved(token, Box::new(MoveStep { to, replica, result }))
}
