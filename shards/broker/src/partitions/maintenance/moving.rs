//! Performs the steps of log-dir moves that [`Moves`](super::moves::Moves) decides: jobs on the future
//! replica, holding and releasing the log, checkpoints, and reports to the controller.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use protocol::{BrokerId, ErrorCode, LeaderEpoch, Mono, Now};
use storage::Disk;
use storage::jobs::dir;
use storage::jobs::future::{CopyError, FutureReplica, promote};
use storage::names::{DirKind, DirName};

use super::moves::{Moves, RETRY_MS, Situation, Step};
use super::retention::Removal;
use crate::messages::checkpoint::CheckpointEntries;
use crate::messages::effect::Effects;
use crate::messages::ids::{PartitionKey, Requester, Token};
use crate::messages::io::{IoFailure, io_failure};
use crate::messages::job::{JobQueue, JobResult, MoveProgress, MoveStep};
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::messages::partition::ShardResponse;
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::partitions::lifecycle::named_dir;
use crate::partitions::lifecycle::state::Entry;
use crate::partitions::partition::{Role, delete_records_error};
use crate::partitions::replication::throttle::Side;
use crate::partitions::{Operation, Partitions, Retry};

/// How often it is checked whether the metadata still assigns the log dir in which a future replica is to be
/// created.
const ASSIGNED_CHECK_MS: i64 = 100;

impl Moves {
    /// Handles a request to move a partition to a log dir. `None` when the response comes later.
    pub(in crate::partitions) fn move_log(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        requester: Requester,
        key: PartitionKey,
        to: u16,
        effects: &mut Effects,
    ) -> Option<ShardResponse> {
        let partition = partitions.get(key)?;
        if partition.role == Role::Offline || node.dirs.is_failed(to) {
            return Some(ShardResponse::AlterLogDir(ErrorCode::KafkaStorageError));
        }
        if partition.dir == to && !partitions.moves.is_moving(key) {
            return Some(ShardResponse::AlterLogDir(ErrorCode::None));
        }
        partitions.moves.request(key, to, requester, &node.identity.shared.replica_counts);
        Self::step_move(partitions, now, node, key, effects);
        None
    }

    /// Resumes the move of an opened partition for which an earlier run has left a future replica.
    pub(in crate::partitions) fn resume_move(
        partitions: &mut Partitions,
        node: &mut Node,
        key: PartitionKey,
        effects: &mut Effects,
    ) {
        let Some(partition) = partitions.entries.get_mut(&key).and_then(Entry::open) else { return };
        let future = partitions.identity.found.future_of(key.topic, key.partition);
        let Some((to, name)) = future.cloned() else { return };
        if partition.dir == to || node.dirs.is_failed(to) {
            return;
        }
        let topic = Arc::clone(&partition.topic);
        let fields = vec![("partition", DirName::current(&topic, key.partition)), partitions.dir_field(to)];
        effects.log(Level::Info, "resuming replica move to another log dir", fields);
        let removed = DirName::marked(&topic, key.partition, partitions.random(), DirKind::Delete);
        partitions.moves.resume(key, to, &node.identity.shared.replica_counts);
        let path = partitions.identity.dirs[usize::from(to)].path.join(name);
        let is_named = Self::assigned_dir(partitions, node, key) == Some(to);
        let token = partitions.begin(node, key, Operation::Move);
        if is_named {
            // The future replica is incomplete, but Kafka would promote it because the metadata assigns its
            // log dir.
            effects.dir_job(JobQueue::File, Some(to), move |disk| {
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
        partitions.retention.removals.add_to(Some(to), token, take_over, effects);
    }

    /// The log dir to which the metadata assigns a partition.
    fn assigned_dir(partitions: &Partitions, node: &Node, key: PartitionKey) -> Option<u16> {
        let id = named_dir(node, key).filter(|_| node.image.metadata_version().has_directory_assignment())?;
        (0..).zip(&partitions.identity.dirs).find(|(_, dir)| dir.id == id).map(|(index, _)| index)
    }

    /// Takes the next step of a move, unless a job is in flight.
    fn step_move(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        effects: &mut Effects,
    ) {
        if !partitions.moves.is_moving(key) {
            return;
        }
        let assigned = Self::assigned_dir(partitions, node, key);
        let is_stopping = partitions.are_closing();
        let Some(partition) = partitions.get(key) else { return };
        let situation = Situation {
            dir: partition.dir,
            assigned,
            is_offline: partition.role == Role::Offline,
            is_stopping,
            is_rewrite_pending: partition.following.truncation.is_some() || partition.log.is_changing_files(),
        };
        match partitions.moves.next_step(now.mono, node, key, &situation, &mut partitions.responses) {
            Step::Wait => {}
            Step::End(code) => Self::end_move(partitions, now, node, key, code, effects),
            Step::Abandon { dir, replica, has_timed_out } => {
                if has_timed_out {
                    let what = "AssignReplicasToDirs timed out; restarting the replica move with backoff";
                    effects.log(Level::Warn, what, Self::move_fields(partitions, key, dir));
                }
                Self::withdraw_assignment(partitions, node, key);
                // The deletion must start before the release: during shutdown, a log with no operation in
                // flight is closed.
                Self::delete_future_replica(partitions, node, key, dir, replica, effects);
                Self::release(partitions, now, node, key, effects);
            }
            Step::ReportSource => {
                node.send(node.identity.quorum(), Mesh::ReplicaPlaced(key, Some(situation.dir)));
                node.timers.insert(now.mono.after_ms(ASSIGNED_CHECK_MS), Timer::Move(key));
            }
            Step::Create(to) => Self::begin_copy(partitions, node, key, to, effects),
            Step::Copy => match partitions.replication.throttles.wait_ms(now.mono, Side::Move) {
                // The pause is capped, since the throttle rate may be raised meanwhile.
                wait_ms @ 1.. => {
                    partitions.moves.back_off(node, key, now.mono.after_ms(wait_ms.min(RETRY_MS)))
                }
                _ => Self::copy_log(partitions, node, key, effects),
            },
            Step::Settle => Self::settle_copy(partitions, node, key, effects),
            Step::Promote => Self::promote_copy(partitions, node, key, effects),
        }
    }

    fn move_fields(partitions: &Partitions, key: PartitionKey, dir: u16) -> Vec<(&'static str, String)> {
        let topic = partitions.entries.get(&key).map_or("", |entry| &entry.topic);
        vec![("partition", DirName::current(topic, key.partition)), partitions.dir_field(dir)]
    }

    /// Checks whether new metadata has the assignment that the current move waits for.
    pub(in crate::partitions) fn on_metadata(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        effects: &mut Effects,
    ) {
        if let Some(key) = partitions.moves.current() {
            Self::step_move(partitions, now, node, key, effects);
        }
    }

    /// A timer of a move has fired.
    pub(in crate::partitions) fn wake_move(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        effects: &mut Effects,
    ) {
        partitions.moves.on_timer(key);
        Self::step_move(partitions, now, node, key, effects);
    }

    fn begin_copy(
        partitions: &mut Partitions,
        node: &mut Node,
        key: PartitionKey,
        to: u16,
        effects: &mut Effects,
    ) {
        let Some(topic) = partitions.entries.get(&key).map(|entry| Arc::clone(&entry.topic)) else { return };
        let id = partitions.random();
        let root = partitions.identity.dirs[usize::from(to)].path.clone();
        let draft = DirName::marked(&topic, key.partition, id, DirKind::Delete);
        let name = DirName::marked(&topic, key.partition, id, DirKind::Future);
        let token = partitions.begin(node, key, Operation::Move);
        let begin = move |disk: &dyn Disk| {
            let replica = FutureReplica::begin(disk, &root, &draft, &name, key.topic);
            done(token, to, replica, |_| MoveProgress::Started)
        };
        partitions.moves.creations.add_to(Some(to), token, begin, effects);
    }

    fn copy_log(partitions: &mut Partitions, node: &mut Node, key: PartitionKey, effects: &mut Effects) {
        let Some(partition) = partitions.get(key) else { return };
        let from = partition.log.dir().to_path_buf();
        let parts = partition.log.parts();
        Self::work_on_copy(partitions, node, key, JobQueue::Long, effects, move |disk, replica| {
            replica.step(disk, &from, &parts).map(|()| MoveProgress::Copied)
        });
    }

    /// Called when an operation completes. Copies the rest of a log that is held for its move.
    pub(in crate::partitions) fn settle_held(
        partitions: &mut Partitions,
        node: &mut Node,
        key: PartitionKey,
        effects: &mut Effects,
    ) {
        if partitions.moves.is_held(key) {
            Self::settle_copy(partitions, node, key, effects);
        }
    }

    /// Copies the rest of a held log once no operation changes its files.
    fn settle_copy(partitions: &mut Partitions, node: &mut Node, key: PartitionKey, effects: &mut Effects) {
        let is_at_work = partitions.operations.values().any(|(other, operation)| {
            *other == key && !matches!(operation, Operation::Search(..) | Operation::CorruptionScan(..))
        });
        if is_at_work || Self::has_pending_retry(partitions, key) {
            return;
        }
        let Some(partition) = partitions.get(key) else { return };
        let from = partition.log.dir().to_path_buf();
        let parts = partition.log.parts();
        Self::work_on_copy(partitions, node, key, JobQueue::File, effects, move |disk, replica| {
            replica.settle(disk, &from, &parts).map(|()| MoveProgress::Settled)
        });
    }

    /// Whether a retry that touches the log's files is pending.
    fn has_pending_retry(partitions: &Partitions, key: PartitionKey) -> bool {
        partitions.retries.iter().any(|(other, what)| *other == key && !matches!(what, Retry::Work(_)))
    }

    fn work_on_copy(
        partitions: &mut Partitions,
        node: &mut Node,
        key: PartitionKey,
        queue: JobQueue,
        effects: &mut Effects,
        work: impl FnOnce(&dyn Disk, &mut FutureReplica) -> Result<MoveProgress, CopyError> + Send + 'static,
    ) {
        let Some((to, mut replica)) = partitions.moves.start_job(key) else { return };
        let token = partitions.begin(node, key, Operation::Move);
        // It may wait for either disk, so it runs in the queue of neither.
        effects.job(queue, move |disk| {
            let result = work(disk, &mut replica);
            JobResult::Moved(token, Box::new(MoveStep { to, replica: Some(replica), result }))
        });
    }

    /// Replaces the log with its future replica.
    fn promote_copy(partitions: &mut Partitions, node: &mut Node, key: PartitionKey, effects: &mut Effects) {
        let id = partitions.random();
        let Some(partition) = partitions.get(key) else { return };
        let old = partition.log.dir().to_path_buf();
        let removed =
            old.with_file_name(DirName::marked(&partition.topic, key.partition, id, DirKind::Delete));
        let in_use = partition.log.files_in_use();
        Self::work_on_copy(partitions, node, key, JobQueue::File, effects, move |disk, replica| {
            let dir = promote(disk, &old, &removed, replica.dir(), &in_use)?;
            Ok(MoveProgress::Promoted(dir, removed))
        });
    }

    /// The future replica is removed in the same way as a deleted partition.
    fn delete_future_replica(
        partitions: &mut Partitions,
        node: &mut Node,
        key: PartitionKey,
        to: u16,
        replica: Box<FutureReplica>,
        effects: &mut Effects,
    ) {
        let Some(topic) = partitions.entries.get(&key).map(|entry| Arc::clone(&entry.topic)) else { return };
        let name = DirName::marked(&topic, key.partition, partitions.random(), DirKind::Delete);
        let token = partitions.begin(node, key, Operation::Move);
        effects.dir_job(JobQueue::File, Some(to), move |disk| {
            let result = dir::rename_partition(disk, replica.dir(), &name).map(MoveProgress::Abandoned);
            let result = result.map_err(CopyError::from);
            JobResult::Moved(token, Box::new(MoveStep { to, replica: None, result }))
        });
    }

    /// Ends a move, and leaves any future replica on disk.
    fn end_move(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        code: ErrorCode,
        effects: &mut Effects,
    ) {
        Self::withdraw_assignment(partitions, node, key);
        if partitions.moves.is_moving(key) {
            partitions.moves.remove(
                key,
                code,
                &mut partitions.responses,
                &node.identity.shared.replica_counts,
            );
            Self::release(partitions, now, node, key, effects);
            partitions.moves.yield_turn(now.mono, node, key);
        }
    }

    /// Rolls back the destination's checkpoint entries and the assignment reported to the controller.
    fn withdraw_assignment(partitions: &mut Partitions, node: &mut Node, key: PartitionKey) {
        let reported = partitions.moves.take_reported(key);
        let dir_index = partitions.get(key).map(|partition| partition.dir);
        if let (Some(reported), Some(dir_index)) = (reported, dir_index) {
            Self::remove_checkpoint_entries(partitions, node, key, reported);
            if node.image.metadata_version().has_directory_assignment() {
                node.send(node.identity.quorum(), Mesh::ReplicaPlaced(key, Some(dir_index)));
            }
        }
    }

    /// Resumes the writes of a held log.
    fn release(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        effects: &mut Effects,
    ) {
        let Some(partition) = partitions.entries.get_mut(&key).and_then(Entry::open) else { return };
        partition.log.release();
        if partition.has_queued() && !std::mem::replace(&mut partition.dirty, true) {
            partitions.dirty.push(key);
        }
        if partitions.retries.iter().any(|(other, what)| *other == key && matches!(what, Retry::Work(_))) {
            partitions.retry_all(node, effects);
        }
        for (requester, request) in partitions.moves.take_deletes(key) {
            let response = partitions.handle_request(now, node, requester, key, request, effects);
            partitions.responses.extend(response.map(|response| (requester, response)));
        }
        partitions.after_write(now, node, key, effects);
    }

    /// Cancels the move of a removed replica and deletes its future replica.
    pub(in crate::partitions) fn forget_move(
        partitions: &mut Partitions,
        node: &mut Node,
        key: PartitionKey,
        effects: &mut Effects,
    ) {
        if !partitions.moves.is_moving(key) {
            return;
        }
        partitions.moves.yield_turn(Mono(0), node, key);
        if let Some(reported) = partitions.moves.take_reported(key) {
            Self::remove_checkpoint_entries(partitions, node, key, reported);
        }
        for (requester, _) in partitions.moves.take_deletes(key) {
            partitions.responses.push((requester, delete_records_error(ErrorCode::UnknownTopicOrPartition)));
        }
        let code = ErrorCode::ReplicaNotAvailable;
        let counts = &node.identity.shared.replica_counts;
        if let Some((to, replica)) = partitions.moves.remove(key, code, &mut partitions.responses, counts) {
            Self::delete_future_replica(partitions, node, key, to, replica, effects);
        }
    }

    /// Removes a partition from the checkpoints of a log dir that does not have its log.
    fn remove_checkpoint_entries(partitions: &mut Partitions, node: &mut Node, key: PartitionKey, dir: u16) {
        let Some(topic) = partitions.entries.get(&key).map(|entry| Arc::clone(&entry.topic)) else { return };
        let mut entries = CheckpointEntries::of(dir);
        entries.remove(&topic, key.partition);
        entries.send(node);
    }

    /// At shutdown, moves that are past copying complete. The others resume in the next run.
    pub(in crate::partitions) fn stop_moves(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        effects: &mut Effects,
    ) {
        for token in [partitions.moves.creations.cancel(), partitions.retention.removals.cancel()].concat() {
            if let Some((key, _)) = partitions.end(token) {
                partitions.moves.end_job(key, None);
            }
        }
        for key in partitions.moves.keys() {
            Self::step_move(partitions, now, node, key, effects);
        }
    }

    fn on_moved_after_removal(
        partitions: &mut Partitions,
        node: &mut Node,
        key: PartitionKey,
        to: u16,
        replica: Option<Box<FutureReplica>>,
        result: Result<MoveProgress, CopyError>,
        effects: &mut Effects,
    ) {
        match (result, replica) {
            (Ok(MoveProgress::Promoted(dir, removed)), _) => {
                if let Some(from) = partitions.dir_of(&removed) {
                    Self::remove_checkpoint_entries(partitions, node, key, from);
                }
                // The promoted directory is now the one to remove.
                if let Some(path) = partitions.entries.get_mut(&key).and_then(Entry::leaving_path) {
                    *path = dir;
                }
            }
            (_, Some(replica)) => Self::delete_future_replica(partitions, node, key, to, replica, effects),
            _ => {}
        }
    }

    /// Counts copied bytes against the throttle, and holds the log if the future replica has nearly caught
    /// up.
    fn pace_copy(partitions: &mut Partitions, now: Now, node: &mut Node, key: PartitionKey) {
        // More may have been written during the step than it has copied.
        let Some((from, parts)) = partitions.get(key).map(|it| (it.dir, it.log.parts())) else { return };
        let is_busy = partitions.cleaner.is_cleaning(key) || Self::has_pending_retry(partitions, key);
        let (copied, must_hold) = partitions.moves.on_copied(now.mono, node, key, from, &parts, is_busy);
        partitions.page_cache.pass(2 * copied);
        partitions.replication.throttles.record(now.mono, Side::Move, copied);
        if let Some(partition) = partitions.get(key).filter(|_| must_hold) {
            partition.log.hold();
        }
    }

    /// Writes the destination's checkpoints and reports the new log dir to the controller, once all is
    /// copied.
    fn report_move(partitions: &mut Partitions, now: Now, node: &mut Node, key: PartitionKey, to: u16) {
        partitions.moves.on_settled(now.mono, node, key, to);
        let token = partitions.begin(node, key, Operation::CheckpointMove);
        let mut entries = CheckpointEntries::of(to);
        if let Some(partition) = partitions.get(key) {
            entries.open(partition);
        }
        entries.notify_partition_when_durable(partitions.core, token);
        entries.send(node);
        if node.image.metadata_version().has_directory_assignment() {
            node.send(node.identity.quorum(), Mesh::ReplicaPlaced(key, Some(to)));
        }
    }

    /// Continues a move after the destination's checkpoints were written.
    pub(in crate::partitions) fn on_move_checkpointed(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        effects: &mut Effects,
    ) {
        partitions.moves.on_checkpointed(now.mono, node, key);
        Self::step_move(partitions, now, node, key, effects);
    }

    /// Switches the partition to its promoted future replica.
    fn take_over(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        to: u16,
        dir: PathBuf,
        effects: &mut Effects,
    ) {
        let Some(partition) = partitions.entries.get_mut(&key).and_then(Entry::open) else { return };
        let from = std::mem::replace(&mut partition.dir, to);
        partition.on_moved(dir);
        // The old log dir may have failed meanwhile, and the copy is whole.
        let is_back = partition.role == Role::Offline && !node.dirs.is_failed(to);
        if is_back {
            partition.role = Role::Follower(BrokerId::NONE, LeaderEpoch::NONE);
        }
        for (_, what) in partitions.retries.iter_mut().filter(|(other, _)| *other == key) {
            if let Retry::Work(work) = what {
                partition.log.redirect(work);
            }
        }
        partition.advance(&mut partitions.responses);
        partition.fire(&mut partitions.fired);
        let mut entries = CheckpointEntries::of(from);
        entries.remove(&partition.topic, key.partition);
        let fields = vec![
            ("partition", DirName::current(&partition.topic, key.partition)),
            partition.epoch_field(),
            partitions.dir_field(to),
        ];
        effects.log(Level::Info, "moved replica to another log dir", fields);
        entries.send(node);
        partitions.moves.on_promoted(key);
        partitions.count_in(key, Some(to));
        if is_back {
            partitions.apply_role(now, node, key, effects);
        } else if node.dirs.is_failed(to) {
            // The destination log dir failed before this partition belonged to it, so the partition is not
            // offline yet.
            partitions.on_dir_failed(to);
        }
        Self::release(partitions, now, node, key, effects);
        partitions.report_dir(node, key, to);
        partitions.check_writable(now, node, key, effects);
        // A newer request may have named another log dir.
        Self::step_move(partitions, now, node, key, effects);
    }

    fn on_move_failed(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        at: u16,
        failure: IoFailure,
        effects: &mut Effects,
    ) {
        Self::withdraw_assignment(partitions, node, key);
        Self::release(partitions, now, node, key, effects);
        if let IoFailure::Broken(_) = failure {
            return partitions.on_io_failure(node, at, failure, effects);
        }
        match partitions.moves.on_failed(now.mono, node, key) {
            None => Self::end_move(partitions, now, node, key, ErrorCode::KafkaStorageError, effects),
            Some(true) => {
                let mut fields = Self::move_fields(partitions, key, at);
                fields.push(failure.field());
                effects.log(Level::Warn, "failed to move replica to another log dir; retrying", fields);
            }
            Some(false) => {}
        }
    }
}

impl Partitions {
    /// Records the preferred log dirs of partitions that this broker does not have yet.
    pub fn prefer(&mut self, wanted: &[(Arc<str>, i32, u16)]) {
        self.moves.prefer(wanted);
    }

    /// A job of a move has ended.
    pub fn on_moved(
        &mut self,
        now: Now,
        node: &mut Node,
        token: Token,
        moved: MoveStep,
        effects: &mut Effects,
    ) {
        self.moves.creations.on_completed(token, effects);
        self.retention.removals.on_completed(token, effects);
        let Some((key, _)) = self.end(token) else { return };
        let MoveStep { to, replica, result } = moved;
        let delay_ms = node.layers.settings.read::<i64>("log.segment.delete.delay.ms");
        if let Ok(MoveProgress::Abandoned(path) | MoveProgress::Promoted(_, path)) = &result {
            self.retention.remove_later(now, node, delay_ms, Removal::Dir(path.clone()));
        }
        if !self.moves.is_moving(key) {
            Moves::on_moved_after_removal(self, node, key, to, replica, result, effects);
            return self.step(node, key, effects);
        }
        self.moves.end_job(key, replica.map(|replica| (to, replica)));
        match result {
            Ok(MoveProgress::Started) => self.moves.on_created(now.mono, node, key),
            Ok(MoveProgress::Copied) => Moves::pace_copy(self, now, node, key),
            Ok(MoveProgress::Settled) => Moves::report_move(self, now, node, key, to),
            Ok(MoveProgress::Promoted(dir, _)) => {
                return Moves::take_over(self, now, node, key, to, dir, effects);
            }
            Ok(MoveProgress::Abandoned(_)) => self.moves.on_abandoned(key),
            Err(CopyError { error, is_of_source }) => {
                let at = self.get(key).filter(|_| is_of_source).map_or(to, |partition| partition.dir);
                Moves::on_move_failed(self, now, node, key, at, io_failure(&error), effects);
            }
        }
        Moves::step_move(self, now, node, key, effects);
        self.step(node, key, effects);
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
