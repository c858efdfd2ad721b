//! Partitions that move to another log dir of this node (KIP-113): what somebody has asked for last, compared with where a log
//! lies, and the next step towards it.
//!
//! ```text
//! asked -> its directory is made -> copied in steps -> held -> settled -> noted -> in place of the old one
//!                                        `----------------<-----'  only while it is copied can it be given up
//! ```
//!
//! The log is served from its old directory until the end. For that its writes are held back: they wait in memory while the rest is
//! copied and synced, the new log dir's checkpoints are written, and the controller has noted where the replica lies. Only then do
//! directories get their names, so that at every moment one log dir has all records, and the metadata says so if it is the new one.
//!
//! A core moves one partition at a time, and makes directories one after the other: the end of a move, for which writes wait, does not
//! stand behind the beginnings of thousands. A directory that a stop or a crash has left is gone on with at the next start.
//!
//! Invariants:
//! - a log is held only while its move is beyond copying;
//! - whoever asked is answered once the directory is there that a restart goes on with.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use protocol::{BrokerId, ErrorCode, LeaderEpoch, Map, Mono, Now, Offset};
use storage::Disk;
use storage::jobs::dir;
use storage::jobs::future::{CopyError, FutureReplica, promote};
use storage::names::{DirKind, DirName};

use super::life::{Entry, Life, Stage as NodeStage};
use super::partition::{Role, not_deleted};
use super::throttle::Side;
use super::upkeep::Removal;
use super::{Again, Operation, Partitions};
use crate::messages::checkpoint::CheckpointEntries;
use crate::messages::effect::Effects;
use crate::messages::ids::{CoreId, PartitionKey, Requester, Token};
use crate::messages::io::{IoFailure, io_failure};
use crate::messages::job::{JobQueue, JobResult, MoveProgress, MoveStep};
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::messages::partition::{PartitionRequest, ShardResponse};
use crate::messages::timer::Timer;
use crate::node::Node;

/// How long to wait where there was no room, or nothing could be copied.
const RETRY_MS: i64 = 1_000;
/// How long a log is held for the controller.
const NOTE_MS: i64 = 2_000;
/// After that it is copied anew, and waits for it: twice as long each time, and no longer than this.
const REST_MS_MAX: i64 = 300_000;
/// How often it is looked whether the metadata still has a partition where a copy is to begin.
const NAMED_MS: i64 = 100;
/// Partitions that are not here and for which somebody has named a log dir: so many are remembered, of all requests and of one.
pub const PREFERRED_MAX: usize = 10_000;

/// See the module's comment.
#[derive(Default)]
pub(super) struct Moves {
    under_way: BTreeMap<PartitionKey, Move>,
    /// The one that is copied.
    at: Option<PartitionKey>,
    /// Where partitions are to begin that are not here yet, by topic and number.
    preferred: Map<(Arc<str>, i32), u16>,
    /// DeleteRecords of logs that are held: the other log dir's checkpoints are to know of them.
    deletes: Vec<(PartitionKey, Requester, PartitionRequest)>,
}

struct Move {
    /// Where it is to lie. As long as that is where it lies already, a move is given up.
    to: u16,
    /// The copy and its log dir, unless a job has it.
    replica: Option<(u16, Box<FutureReplica>)>,
    stage: Stage,
    /// Who waits for the copy's directory.
    requesters: Vec<Requester>,
    /// What DescribeLogDirs shows.
    size_bytes: u64,
    end: Option<Offset>,
    has_warned: bool,
    /// The log dir whose checkpoints speak of the partition, and where the controller was told that it lies, before it does.
    told: Option<u16>,
    /// How long its copy rests before it is made: none unless the controller took no note of the one before.
    rest_ms: i64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    /// The next bytes can be copied, or the directory made.
    Copying,
    /// Nothing is done before a timer runs out.
    Resting,
    /// A job works for it.
    Working,
    /// The log is held, and what was begun before comes to its end.
    Held,
    /// All is copied and durable. The new checkpoints are being written.
    Settled,
    /// The controller is to know of it, until then at most.
    Noted { by: Mono },
}

/// A copy of a partition in another log dir.
pub(super) struct FutureSize {
    pub dir: u16,
    pub size_bytes: u64,
    pub end: Option<Offset>,
}

impl Partitions {
    /// Somebody wants a partition to lie in a log dir. `None` when the answer comes later.
    pub(super) fn move_log(
        &mut self,
        now: Now,
        node: &mut Node,
        requester: Requester,
        key: PartitionKey,
        to: u16,
        effects: &mut Effects,
    ) -> Option<ShardResponse> {
        let partition = self.get(key)?;
        if partition.role == Role::Offline || node.dirs.is_failed(to) {
            return Some(ShardResponse::AlterLogDir(ErrorCode::KafkaStorageError));
        }
        if partition.dir == to && !self.moves.under_way.contains_key(&key) {
            return Some(ShardResponse::AlterLogDir(ErrorCode::None));
        }
        let one = self.moves.under_way.entry(key).or_insert_with(|| Move::new(to));
        one.to = to;
        one.requesters.push(requester);
        self.step_move(now, node, key, effects);
        None
    }

    /// Somebody wants partitions that are not here to begin in these log dirs.
    pub fn prefer(&mut self, wanted: &[(Arc<str>, i32, u16)]) {
        let room = PREFERRED_MAX.saturating_sub(self.moves.preferred.len());
        let wanted = wanted.iter().take(room);
        self.moves
            .preferred
            .extend(wanted.map(|(topic, partition, to)| ((Arc::clone(topic), *partition), *to)));
    }

    /// Takes out the log dir that somebody has named for a partition that begins.
    pub(super) fn take_preferred(&mut self, topic: &Arc<str>, key: PartitionKey) -> Option<u16> {
        if self.moves.preferred.is_empty() {
            return None;
        }
        self.moves.preferred.remove(&(Arc::clone(topic), key.partition.0))
    }

    /// A partition is open of which an earlier run has left a copy in another log dir.
    pub(super) fn resume_move(&mut self, node: &mut Node, key: PartitionKey, effects: &mut Effects) {
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else { return };
        let future = self.identity.found.future_of(key.topic, key.partition);
        let Some((to, name)) = future.cloned() else { return };
        if partition.dir == to || node.dirs.is_failed(to) {
            return;
        }
        let topic = Arc::clone(&partition.topic);
        let fields = vec![("partition", DirName::current(&topic, key.partition)), self.dir_field(to)];
        effects.log(Level::Info, "resuming replica move to another log dir", fields);
        let removed = DirName::marked(&topic, key.partition, self.random(), DirKind::Delete);
        self.moves.under_way.insert(key, Move { stage: Stage::Working, ..Move::new(to) });
        let path = self.identity.dirs[usize::from(to)].path.join(name);
        let is_named = self.is_named(node, key, to);
        let token = self.begin(node, key, Operation::Move);
        if is_named {
            // Kafka would take it for the log, as the metadata does, and it is not whole.
            effects.job(JobQueue::File, move |disk| {
                let came_to = dir::rename_partition(disk, &path, &removed).map(MoveProgress::Abandoned);
                let came_to = came_to.map_err(CopyError::from);
                JobResult::Moved(token, Box::new(MoveStep { to, replica: None, result: came_to }))
            });
            return;
        }
        // What was copied is removed first.
        let take_over = move |disk: &dyn Disk| {
            let replica = FutureReplica::take_over(disk, path, key.topic);
            done(token, to, replica, |_| MoveProgress::Started)
        };
        self.removals.add(token, take_over, effects);
    }

    /// Whether the metadata has a partition in that log dir.
    fn is_named(&self, node: &Node, key: PartitionKey, dir: u16) -> bool {
        node.image.metadata_version().has_directory_assignment()
            && self.named_dir(node, key) == Some(self.identity.dirs[usize::from(dir)].id)
    }

    /// What there is of copies, for DescribeLogDirs.
    pub(super) fn future_sizes(&self) -> impl Iterator<Item = (PartitionKey, FutureSize)> {
        let begun = self.moves.under_way.iter().filter(|(_, one)| one.requesters.is_empty());
        begun.map(|(key, one)| {
            (*key, FutureSize { dir: one.place(), size_bytes: one.size_bytes, end: one.end })
        })
    }

    /// Whether a partition moves: the cleaner leaves it alone meanwhile.
    pub(super) fn is_moving(&self, key: PartitionKey) -> bool {
        self.moves.under_way.contains_key(&key)
    }

    /// Whether the controller was told of a move's new log dir. Nothing else is reported for that partition until the move has ended.
    pub(super) fn is_move_reported(&self, key: PartitionKey) -> bool {
        self.moves.under_way.get(&key).is_some_and(|one| one.told.is_some())
    }

    /// Takes the next step of a move, unless a job is at it.
    pub(super) fn step_move(&mut self, now: Now, node: &mut Node, key: PartitionKey, effects: &mut Effects) {
        let Some(one) = self.moves.under_way.get_mut(&key) else { return };
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else { return };
        if one.stage == Stage::Working {
            return;
        }
        if one.stage == Stage::Copying
            && partition.following.cut.is_some()
            && self.queue.stage < NodeStage::Closing
        {
            // The truncation waits for a moment in which nothing is copied.
            return node.timers.insert(now.mono.after_ms(RETRY_MS), Timer::Move(key));
        }
        let (place, is_stopping) = (partition.dir, self.queue.stage >= NodeStage::Closing);
        if partition.role == Role::Offline || node.dirs.is_failed(one.to) {
            return self.end_move(now, node, key, ErrorCode::KafkaStorageError, effects);
        }
        // Beyond this the metadata may have it there already.
        let is_noted = matches!(one.stage, Stage::Settled | Stage::Noted { .. });
        let (copy_at, stage) = (one.place(), one.stage);
        let has_dirs = node.image.metadata_version().has_directory_assignment();
        let is_known = !has_dirs || self.is_named(node, key, copy_at);
        let Some(one) = self.moves.under_way.get_mut(&key) else { return };
        if is_stopping && !is_noted {
            // The directory stays, and the next run goes on with it.
            return self.end_move(now, node, key, ErrorCode::ReplicaNotAvailable, effects);
        }
        let is_unheard = matches!(stage, Stage::Noted { by } if !is_known && (is_stopping || now.mono >= by));
        let is_unwanted = !is_noted && copy_at != one.to;
        if (is_unheard || is_unwanted)
            && let Some((dir, replica)) = one.replica.take()
        {
            // What is written from here on is not in the copy, which the controller may still hear of.
            one.stage = Stage::Working;
            let rest_ms = (2 * one.rest_ms).clamp(RETRY_MS, REST_MS_MAX);
            if is_unheard && !is_stopping && std::mem::replace(&mut one.rest_ms, rest_ms) == 0 {
                let topic = self.entries.get(&key).map_or("", |entry| &entry.topic);
                let fields = vec![("partition", DirName::current(topic, key.partition)), self.dir_field(dir)];
                let what = "AssignReplicasToDirs timed out; restarting the replica move with backoff";
                effects.log(Level::Warn, what, fields);
            }
            self.take_back_note(node, key);
            // First: a log that nothing works on is closed when the node stops.
            self.give_up_copy(node, key, dir, replica, effects);
            return self.release(now, node, key, effects);
        }
        if one.replica.is_none() {
            let to = one.to;
            if to == place {
                return self.end_move(now, node, key, ErrorCode::None, effects);
            }
            if self.is_named(node, key, to) {
                // A copy that has only begun must not pass for the log.
                node.send(CoreId(0), Mesh::ReplicaPlaced(key, Some(place), node.metadata_offset));
                return node.timers.insert(now.mono.after_ms(NAMED_MS), Timer::Move(key));
            }
            return self.begin_copy(node, key, effects);
        }
        for requester in one.requesters.drain(..) {
            self.answers.push((requester, ShardResponse::AlterLogDir(ErrorCode::None)));
        }
        // One that rests for long lets others go first.
        if one.stage == Stage::Resting || *self.moves.at.get_or_insert(key) != key {
            return;
        }
        match one.stage {
            Stage::Copying if let wait_ms @ 1.. = self.throttles.wait_ms(now.mono, Side::Move) => {
                one.stage = Stage::Resting;
                // The rate may be raised meanwhile.
                node.timers.insert(now.mono.after_ms(wait_ms.min(RETRY_MS)), Timer::Move(key));
            }
            Stage::Copying => self.copy_log(node, key, effects),
            Stage::Noted { .. } if is_known => self.promote_copy(node, key, effects),
            Stage::Held => self.settle_copy(node, key, effects),
            Stage::Resting | Stage::Working | Stage::Settled | Stage::Noted { .. } => {}
        }
    }

    /// Newer metadata is in: it may say what a move waits for.
    pub(super) fn step_noted(&mut self, now: Now, node: &mut Node, effects: &mut Effects) {
        if let Some(key) = self.moves.at {
            self.step_move(now, node, key, effects);
        }
    }

    /// A timer of a move has run out.
    pub(super) fn wake_move(&mut self, now: Now, node: &mut Node, key: PartitionKey, effects: &mut Effects) {
        if let Some(one) = self.moves.under_way.get_mut(&key)
            && one.stage == Stage::Resting
        {
            one.stage = Stage::Copying;
        }
        self.step_move(now, node, key, effects);
    }

    fn begin_copy(&mut self, node: &mut Node, key: PartitionKey, effects: &mut Effects) {
        let Some(topic) = self.entries.get(&key).map(|entry| Arc::clone(&entry.topic)) else { return };
        let id = self.random();
        let Some(one) = self.moves.under_way.get_mut(&key) else { return };
        one.stage = Stage::Working;
        let to = one.to;
        let root = self.identity.dirs[usize::from(to)].path.clone();
        let draft = DirName::marked(&topic, key.partition, id, DirKind::Delete);
        let name = DirName::marked(&topic, key.partition, id, DirKind::Future);
        let token = self.begin(node, key, Operation::Move);
        let begin = move |disk: &dyn Disk| {
            let replica = FutureReplica::begin(disk, &root, &draft, &name, key.topic);
            done(token, to, replica, |_| MoveProgress::Started)
        };
        self.begins.add(token, begin, effects);
    }

    /// The next bytes are copied.
    fn copy_log(&mut self, node: &mut Node, key: PartitionKey, effects: &mut Effects) {
        let Some(partition) = self.get(key) else { return };
        let (from, parts) = (partition.log.dir().to_path_buf(), partition.log.parts());
        self.work_on_copy(node, key, JobQueue::Long, effects, move |disk, replica| {
            replica.step(disk, &from, &parts).map(|()| MoveProgress::Copied)
        });
    }

    /// An operation on a partition has ended: if its log is held for that, the rest is copied.
    pub(super) fn settle_held(&mut self, node: &mut Node, key: PartitionKey, effects: &mut Effects) {
        if self.moves.at == Some(key)
            && self.moves.under_way.get(&key).is_some_and(|one| one.stage == Stage::Held)
        {
            self.settle_copy(node, key, effects);
        }
    }

    /// The log is held: once nothing works on its files, the rest is copied.
    fn settle_copy(&mut self, node: &mut Node, key: PartitionKey, effects: &mut Effects) {
        let is_at_work = self.operations.values().any(|(other, operation)| {
            *other == key && !matches!(operation, Operation::Search(..) | Operation::Survey(..))
        });
        if is_at_work || self.has_trouble(key) {
            return;
        }
        let Some(partition) = self.get(key) else { return };
        let (from, parts) = (partition.log.dir().to_path_buf(), partition.log.parts());
        self.work_on_copy(node, key, JobQueue::File, effects, move |disk, replica| {
            replica.settle(disk, &from, &parts).map(|()| MoveProgress::Settled)
        });
    }

    /// Whether something is to be tried again that works on files of the log.
    fn has_trouble(&self, key: PartitionKey) -> bool {
        self.again.iter().any(|(other, what)| *other == key && !matches!(what, Again::Work(_)))
    }

    fn work_on_copy(
        &mut self,
        node: &mut Node,
        key: PartitionKey,
        lane: JobQueue,
        effects: &mut Effects,
        work: impl FnOnce(&dyn Disk, &mut FutureReplica) -> Result<MoveProgress, CopyError> + Send + 'static,
    ) {
        let Some(one) = self.moves.under_way.get_mut(&key) else { return };
        let Some((to, mut replica)) = one.replica.take() else { return };
        one.stage = Stage::Working;
        let token = self.begin(node, key, Operation::Move);
        effects.job(lane, move |disk| {
            let came_to = work(disk, &mut replica);
            JobResult::Moved(token, Box::new(MoveStep { to, replica: Some(replica), result: came_to }))
        });
    }

    /// The copy takes the place of the log.
    fn promote_copy(&mut self, node: &mut Node, key: PartitionKey, effects: &mut Effects) {
        let id = self.random();
        let Some(partition) = self.get(key) else { return };
        let old = partition.log.dir().to_path_buf();
        let removed =
            old.with_file_name(DirName::marked(&partition.topic, key.partition, id, DirKind::Delete));
        let in_use = partition.log.files_in_use();
        self.work_on_copy(node, key, JobQueue::File, effects, move |disk, replica| {
            let dir = promote(disk, &old, &removed, replica.dir(), &in_use)?;
            Ok(MoveProgress::Promoted(dir, removed))
        });
    }

    /// The copy is not wanted: it is removed as a deleted partition is.
    fn give_up_copy(
        &mut self,
        node: &mut Node,
        key: PartitionKey,
        to: u16,
        replica: Box<FutureReplica>,
        effects: &mut Effects,
    ) {
        let Some(topic) = self.entries.get(&key).map(|entry| Arc::clone(&entry.topic)) else { return };
        let name = DirName::marked(&topic, key.partition, self.random(), DirKind::Delete);
        let token = self.begin(node, key, Operation::Move);
        effects.job(JobQueue::File, move |disk| {
            let came_to = dir::rename_partition(disk, replica.dir(), &name).map(MoveProgress::Abandoned);
            let came_to = came_to.map_err(CopyError::from);
            JobResult::Moved(token, Box::new(MoveStep { to, replica: None, result: came_to }))
        });
    }

    /// Nothing more is done for a move. What there is of a copy stays.
    fn end_move(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        code: ErrorCode,
        effects: &mut Effects,
    ) {
        self.take_back_note(node, key);
        let Some(one) = self.moves.under_way.remove(&key) else { return };
        self.answers.extend(
            one.requesters.into_iter().map(|requester| (requester, ShardResponse::AlterLogDir(code))),
        );
        self.release(now, node, key, effects);
        self.next_move(now, node, key);
    }

    /// The partition stays where it is, whatever the other log dir's checkpoints and the controller were told.
    fn take_back_note(&mut self, node: &mut Node, key: PartitionKey) {
        let told = self.moves.under_way.get_mut(&key).and_then(|one| one.told.take());
        let place = self.get(key).map(|partition| partition.dir);
        if let (Some(told), Some(place)) = (told, place) {
            self.forget_rows(node, key, told);
            if node.image.metadata_version().has_directory_assignment() {
                node.send(CoreId(0), Mesh::ReplicaPlaced(key, Some(place), node.metadata_offset));
            }
        }
    }

    /// The core has time for another one.
    fn next_move(&mut self, now: Now, node: &mut Node, key: PartitionKey) {
        if let Some(next) = self.moves.next_after(key) {
            node.timers.insert(now.mono, Timer::Move(next));
        }
    }

    /// Writes of a log go on that were held back.
    fn release(&mut self, now: Now, node: &mut Node, key: PartitionKey, effects: &mut Effects) {
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else { return };
        partition.log.release();
        if partition.has_queued() && !std::mem::replace(&mut partition.dirty, true) {
            self.dirty.push(key);
        }
        if self.again.iter().any(|(other, what)| *other == key && matches!(what, Again::Work(_))) {
            self.retry_all(node, effects);
        }
        for (requester, ask) in self.moves.take_deletes(key) {
            let answer = self.ask(now, node, requester, key, ask, effects);
            self.answers.extend(answer.map(|answer| (requester, answer)));
        }
        self.after_write(now, node, key, effects);
    }

    /// A partition is wanted here no more, and so is its copy.
    pub(super) fn forget_move(&mut self, node: &mut Node, key: PartitionKey, effects: &mut Effects) {
        let Some(one) = self.moves.under_way.remove(&key) else { return };
        if let Some(next) = self.moves.next_after(key) {
            node.timers.insert(Mono(0), Timer::Move(next));
        }
        if let Some(told) = one.told {
            self.forget_rows(node, key, told);
        }
        for (requester, _) in self.moves.take_deletes(key) {
            self.answers.push((requester, not_deleted(ErrorCode::UnknownTopicOrPartition)));
        }
        let gone = one
            .requesters
            .into_iter()
            .map(|requester| (requester, ShardResponse::AlterLogDir(ErrorCode::ReplicaNotAvailable)));
        self.answers.extend(gone);
        if let Some((to, replica)) = one.replica {
            self.give_up_copy(node, key, to, replica, effects);
        }
    }

    /// A log dir's checkpoints say nothing of a partition that does not lie there after all.
    fn forget_rows(&mut self, node: &mut Node, key: PartitionKey, dir: u16) {
        let Some(topic) = self.entries.get(&key).map(|entry| Arc::clone(&entry.topic)) else { return };
        let mut entries = CheckpointEntries::of(dir);
        entries.remove(&topic, key.partition);
        node.send(self.identity.dir_owner(dir), Mesh::CheckpointRequest(Box::new(entries)));
    }

    /// The node stops: what is beyond copying comes to its end, the rest waits for the next run.
    pub(super) fn stop_moves(&mut self, now: Now, node: &mut Node, effects: &mut Effects) {
        for token in [self.begins.cancel(), self.removals.cancel()].concat() {
            let Some((key, _)) = self.end(token) else { continue };
            if let Some(one) = self.moves.under_way.get_mut(&key) {
                one.stage = Stage::Copying;
            }
        }
        for key in self.moves.under_way.keys().copied().collect::<Vec<_>>() {
            self.step_move(now, node, key, effects);
        }
    }

    /// A job of a move has ended.
    pub fn moved(&mut self, now: Now, node: &mut Node, token: Token, moved: MoveStep, effects: &mut Effects) {
        self.begins.ended(token, effects);
        self.removals.ended(token, effects);
        let Some((key, _)) = self.end(token) else { return };
        let MoveStep { to, replica, result: came_to } = moved;
        let delay_ms = node.layers.settings.read::<i64>("log.segment.delete.delay.ms");
        if let Ok(MoveProgress::Abandoned(path) | MoveProgress::Promoted(_, path)) = &came_to {
            self.remove_later(now, node, delay_ms, Removal::Dir(path.clone()));
        }
        let Some(one) = self.moves.under_way.get_mut(&key) else {
            self.moved_too_late(node, key, to, replica, came_to, effects);
            return self.step(node, key, effects);
        };
        if let Some(replica) = &replica {
            (one.size_bytes, one.end) = (replica.size_bytes(), replica.end());
        }
        one.replica = replica.map(|replica| (to, replica));
        one.stage = Stage::Copying;
        match came_to {
            Ok(MoveProgress::Started) if one.rest_ms > 0 => {
                one.stage = Stage::Resting;
                node.timers.insert(now.mono.after_ms(one.rest_ms), Timer::Move(key));
                self.next_move(now, node, key);
            }
            Ok(MoveProgress::Started) => {}
            Ok(MoveProgress::Copied) => self.pace_copy(now, node, key),
            Ok(MoveProgress::Settled) => self.note_move(now, node, key, to),
            Ok(MoveProgress::Promoted(dir, _)) => return self.take_over(now, node, key, to, dir, effects),
            Ok(MoveProgress::Abandoned(_)) => (one.size_bytes, one.end) = (0, None),
            Err(CopyError { error, is_of_source }) => {
                let at = self.get(key).filter(|_| is_of_source).map_or(to, |partition| partition.dir);
                self.move_failed(now, node, key, at, io_failure(&error), effects);
            }
        }
        self.step_move(now, node, key, effects);
        self.step(node, key, effects);
    }

    /// The partition is leaving by now.
    fn moved_too_late(
        &mut self,
        node: &mut Node,
        key: PartitionKey,
        to: u16,
        replica: Option<Box<FutureReplica>>,
        came_to: Result<MoveProgress, CopyError>,
        effects: &mut Effects,
    ) {
        match (came_to, replica) {
            (Ok(MoveProgress::Promoted(dir, removed)), _) => {
                if let Some(from) = self.dir_of(&removed) {
                    self.forget_rows(node, key, from);
                }
                // Its directory is another one than the one that was to go.
                if let Some(entry) = self.entries.get_mut(&key)
                    && let Life::Leaving(path) = &mut entry.life
                {
                    *path = dir;
                }
            }
            (_, Some(replica)) => self.give_up_copy(node, key, to, replica, effects),
            _ => {}
        }
    }

    /// The next bytes are copied at once or, where a rate is set, later. For the last ones the log is held.
    fn pace_copy(&mut self, now: Now, node: &mut Node, key: PartitionKey) {
        // More may have been written during the step than it has copied.
        let Some(parts) = self.get(key).map(|partition| partition.log.parts()) else { return };
        let Some(one) = self.moves.under_way.get_mut(&key) else { return };
        let Some((_, replica)) = &mut one.replica else { return };
        let (copied, is_near, is_stuck) = (replica.take_moved(), replica.is_near(&parts), replica.is_stuck());
        let is_wanted = one.place() == one.to;
        self.page_cache.pass(2 * copied);
        // Nobody can write meanwhile, so it must not be held for what takes long.
        let is_busy = is_near && (self.cleaner.is_cleaning(key) || self.has_trouble(key));
        self.throttles.record(now.mono, Side::Move, copied);
        let Some(one) = self.moves.under_way.get_mut(&key) else { return };
        if is_near && is_wanted && !is_busy {
            one.stage = Stage::Held;
            if let Some(partition) = self.get(key) {
                partition.log.hold();
            }
        } else if is_stuck || is_busy {
            one.stage = Stage::Resting;
            node.timers.insert(now.mono.after_ms(RETRY_MS), Timer::Move(key));
        }
    }

    /// All is copied: the new log dir's checkpoints are written, and the controller hears where the replica lies from now on.
    fn note_move(&mut self, now: Now, node: &mut Node, key: PartitionKey, to: u16) {
        let Some(one) = self.moves.under_way.get_mut(&key) else { return };
        one.stage = Stage::Settled;
        node.timers.insert(now.mono.after_ms(NOTE_MS), Timer::Move(key));
        let token = self.begin(node, key, Operation::Note);
        let mut entries = CheckpointEntries::of(to);
        if let Some(partition) = self.get(key) {
            entries.open(partition);
        }
        entries.tell_noted(self.core, token);
        node.send(self.identity.dir_owner(to), Mesh::CheckpointRequest(Box::new(entries)));
        if node.image.metadata_version().has_directory_assignment() {
            node.send(CoreId(0), Mesh::ReplicaPlaced(key, Some(to), node.metadata_offset));
        }
        if let Some(one) = self.moves.under_way.get_mut(&key) {
            one.told = Some(to);
        }
    }

    /// The new log dir's checkpoints speak of a partition that is about to lie there.
    pub(super) fn noted(&mut self, now: Now, node: &mut Node, key: PartitionKey, effects: &mut Effects) {
        if let Some(one) = self.moves.under_way.get_mut(&key)
            && one.stage == Stage::Settled
        {
            one.stage = Stage::Noted { by: now.mono.after_ms(NOTE_MS) };
            node.timers.insert(now.mono.after_ms(NOTE_MS), Timer::Move(key));
        }
        self.step_move(now, node, key, effects);
    }

    /// The copy has taken the place of the log.
    fn take_over(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        to: u16,
        dir: PathBuf,
        effects: &mut Effects,
    ) {
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else { return };
        let from = std::mem::replace(&mut partition.dir, to);
        partition.moved(dir);
        // The old log dir may have failed meanwhile, and the copy is whole.
        let is_back = partition.role == Role::Offline && !node.dirs.is_failed(to);
        if is_back {
            partition.role = Role::Follower(BrokerId::NONE, LeaderEpoch::NONE);
        }
        for (_, what) in self.again.iter_mut().filter(|(other, _)| *other == key) {
            if let Again::Work(work) = what {
                partition.log.redirect(work);
            }
        }
        partition.advance(&mut self.answers);
        partition.fire(&mut self.fired);
        let mut entries = CheckpointEntries::of(from);
        entries.remove(&partition.topic, key.partition);
        let fields = vec![
            ("partition", DirName::current(&partition.topic, key.partition)),
            partition.epoch_field(),
            self.dir_field(to),
        ];
        effects.log(Level::Info, "moved replica to another log dir", fields);
        node.send(self.identity.dir_owner(from), Mesh::CheckpointRequest(Box::new(entries)));
        if let Some(one) = self.moves.under_way.get_mut(&key) {
            (one.replica, one.size_bytes, one.end, one.told, one.rest_ms) = (None, 0, None, None, 0);
        }
        if is_back {
            self.lead(now, node, key, effects);
        } else if node.dirs.is_failed(to) {
            // It was not yet among that dir's partitions when those went offline.
            self.dir_failed(to);
        }
        self.release(now, node, key, effects);
        self.tell_place(node, key, to);
        self.check_writable(now, node, key, effects);
        // Somebody may want it elsewhere by now.
        self.step_move(now, node, key, effects);
    }

    fn move_failed(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        at: u16,
        failure: IoFailure,
        effects: &mut Effects,
    ) {
        self.take_back_note(node, key);
        self.release(now, node, key, effects);
        if let IoFailure::Broken(_) = failure {
            return self.failed(node, at, failure, effects);
        }
        let Some(one) = self.moves.under_way.get_mut(&key) else { return };
        if one.replica.is_none() {
            // Whoever asked hears of it, and nothing is there that could go on.
            return self.end_move(now, node, key, ErrorCode::KafkaStorageError, effects);
        }
        one.stage = Stage::Resting;
        node.timers.insert(now.mono.after_ms(RETRY_MS), Timer::Move(key));
        if !std::mem::replace(&mut one.has_warned, true) {
            let topic = self.entries.get(&key).map_or("", |entry| &entry.topic);
            let name = ("partition", DirName::current(topic, key.partition));
            let fields = vec![name, self.dir_field(at), failure.field()];
            effects.log(Level::Warn, "failed to move replica to another log dir; retrying", fields);
        }
        self.next_move(now, node, key);
    }
}

impl Moves {
    /// The log is held: its records are deleted when it is released.
    pub(super) fn delete_later(&mut self, key: PartitionKey, requester: Requester, ask: PartitionRequest) {
        self.deletes.push((key, requester, ask));
    }

    fn take_deletes(&mut self, key: PartitionKey) -> Vec<(Requester, PartitionRequest)> {
        let of_it = self.deletes.extract_if(.., |(other, ..)| *other == key);
        of_it.map(|(_, requester, ask)| (requester, ask)).collect()
    }

    /// A move is over, or has to wait: the one whose turn it is, if it was this one's.
    fn next_after(&mut self, key: PartitionKey) -> Option<PartitionKey> {
        if self.at.is_some_and(|at| at != key) {
            return None;
        }
        self.at = None;
        let waits = |(other, one): &(&PartitionKey, &Move)| **other != key && one.stage == Stage::Copying;
        self.under_way.iter().find(waits).map(|(next, _)| *next)
    }
}

impl Move {
    fn new(to: u16) -> Self {
        Self {
            to,
            replica: None,
            stage: Stage::Copying,
            requesters: Vec::new(),
            size_bytes: 0,
            end: None,
            has_warned: false,
            told: None,
            rest_ms: 0,
        }
    }

    /// The log dir of its copy.
    fn place(&self) -> u16 {
        self.replica.as_ref().map_or(self.to, |(dir, _)| *dir)
    }
}

fn done(
    token: Token,
    to: u16,
    replica: io::Result<FutureReplica>,
    came_to: impl FnOnce(&FutureReplica) -> MoveProgress,
) -> JobResult {
    let (replica, came_to) = match replica {
        Ok(replica) => {
            let came_to = came_to(&replica);
            (Some(Box::new(replica)), Ok(came_to))
        }
        Err(error) => (None, Err(error.into())),
    };
    JobResult::Moved(token, Box::new(MoveStep { to, replica, result: came_to }))
}
