//! The moves of this shard's replicas to another log dir (KIP-113): the state of each, and its next step.
//! `jobs` performs the steps.
//!
//! ```text
//! requested -> directory created -> copied in steps -> held -> settled -> reported -> promoted
//!                                        `----------------<-----'  cancelled, only while still copying
//! ```
//!
//! The log is served from its old directory until the move completes. For the final switch the log is *held*:
//! its writes wait in memory while the rest is copied and synced, the new log dir's checkpoints are written,
//! and the controller has recorded the new log dir. Only then are the directories renamed, so that at every
//! moment one log dir has all records, and the metadata says so if it is the new one.
//!
//! A shard copies one partition at a time, and creates directories one after the other, so the final step of
//! a move, which blocks writes, is not queued after thousands of directory creations. A future replica that a
//! stop or a crash has left is resumed at the next start.
//!
//! Invariants:
//! - a log is held only after the copying stage of its move;
//! - AlterReplicaLogDirs completes once the future replica's directory exists, from which a restart resumes
//!   the move;
//! - a move counts as a replica of its destination in `ReplicaCounts`, as Kafka's future replica does.

mod jobs;

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::{ErrorCode, Map, Mono, Offset};
use storage::jobs::future::{FutureReplica, STEP_BYTES};
use storage::log::moving::Part;

use crate::messages::ids::{PartitionKey, Requester};
use crate::messages::job::JobQueue;
use crate::messages::partition::{PartitionRequest, ShardResponse};
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::node::disk_budget::Background;
use crate::node::replica_counts::ReplicaCounts;
use crate::partitions::partition::Responses;
use crate::partitions::table::serial_jobs::SerialJobs;
use crate::partitions::table::sizes::FutureSize;

/// The backoff after a full disk, or a step that copied nothing.
pub(super) const RETRY_MS: i64 = 1_000;
/// How often it is checked whether the metadata still assigns the log dir in which a future replica is to be
/// created.
const ASSIGNED_CHECK_MS: i64 = 100;
/// How long writes are paused while waiting for the controller to record the new log dir.
const REPORT_MS: i64 = 2_000;
/// After `REPORT_MS` has expired, the copy starts again, with a backoff that doubles up to this.
const BACKOFF_MS_MAX: i64 = 300_000;
/// The most preferred log dirs that are stored for partitions that do not exist here yet, both in total and
/// per request.
pub const PREFERRED_MAX: usize = 10_000;

pub(in crate::partitions) struct Moves {
    moves: BTreeMap<PartitionKey, Move>,
    /// The partition that is being copied.
    current: Option<PartitionKey>,
    /// Where partitions that do not exist here yet are to be created, by topic and index.
    preferred: Map<(Arc<str>, i32), u16>,
    /// DeleteRecords requests that are deferred while their log is held, since the destination's checkpoints
    /// would miss the new log start offset.
    deletes: Vec<(PartitionKey, Requester, PartitionRequest)>,
    /// The jobs that create the directories of future replicas.
    creations: SerialJobs,
}

struct Move {
    /// The log dir requested last. If the log is there already, the move is cancelled.
    to: u16,
    /// The future replica and its log dir, unless a job has it.
    replica: Option<(u16, Box<FutureReplica>)>,
    stage: Stage,
    /// The requests that wait for the future replica's directory.
    requesters: Vec<Requester>,
    /// For DescribeLogDirs.
    size_bytes: u64,
    end: Option<Offset>,
    /// The size of the log after the last copy step.
    log_bytes: Option<u64>,
    /// What may still be copied without the disks' budgets.
    free_bytes: u64,
    /// The last step that drew from the budgets had to wait.
    is_paced: bool,
    has_warned: bool,
    /// The pause before copying. Zero unless the controller did not record the previous attempt.
    backoff_ms: i64,
    /// When the timer of [`Move::poll`] fires.
    poll_at: Option<Mono>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    /// The next bytes can be copied, or the directory created.
    Copying,
    /// Waits for a timer.
    BackingOff { until: Mono },
    /// A job is in flight.
    Working,
    /// The log is held, and its file work in flight completes.
    Held,
    /// All is copied and durable. The new checkpoints are being written.
    Settled,
    /// Waits for the metadata to show the new log dir.
    Reported { deadline: Mono },
}

/// What the next step depends on, beside the move itself.
pub(super) struct Situation {
    /// The log dir that has the log.
    pub dir: u16,
    /// The log dir that the metadata assigns, if it assigns log dirs and this node has that one.
    pub assigned: Option<u16>,
    pub is_offline: bool,
    pub is_stopping: bool,
    /// A truncation or a repair is about to change the files of the log.
    pub is_rewrite_pending: bool,
}

pub(super) enum Step {
    Wait,
    End(ErrorCode),
    /// Deletes the future replica in this log dir. `has_timed_out` is set on the move's first
    /// AssignReplicasToDirs timeout.
    Abandon {
        dir: u16,
        replica: Box<FutureReplica>,
        has_timed_out: bool,
    },
    /// Reports the source log dir to the controller first. The metadata already assigns the destination, so a
    /// restart would mistake a new, incomplete future replica for the log.
    ReportSource,
    /// Creates the future replica in this log dir.
    Create(u16),
    Copy,
    Settle,
    Promote,
}

impl Default for Moves {
    fn default() -> Self {
        Self {
            moves: BTreeMap::new(),
            current: None,
            preferred: Map::default(),
            deletes: Vec::new(),
            creations: SerialJobs::of(JobQueue::BackgroundFile(None)),
        }
    }
}

impl Moves {
    /// The cleaner leaves a moving partition alone.
    pub fn is_moving(&self, key: PartitionKey) -> bool {
        self.moves.contains_key(&key)
    }

    /// Remembers in which log dirs partitions that do not exist here yet are to be created.
    pub fn prefer(&mut self, wanted: &[(Arc<str>, i32, u16)]) {
        let wanted = wanted.iter().take(PREFERRED_MAX.saturating_sub(self.preferred.len()));
        self.preferred.extend(wanted.map(|(topic, partition, to)| ((Arc::clone(topic), *partition), *to)));
    }

    pub fn take_preferred(&mut self, topic: &Arc<str>, key: PartitionKey) -> Option<u16> {
        if self.preferred.is_empty() {
            return None;
        }
        self.preferred.remove(&(Arc::clone(topic), key.partition.0))
    }

    pub fn future_sizes(&self) -> impl Iterator<Item = (PartitionKey, FutureSize)> {
        let created = self.moves.iter().filter(|(_, one)| one.requesters.is_empty());
        created.map(|(key, one)| {
            (*key, FutureSize { dir: one.future_dir(), size_bytes: one.size_bytes, end: one.end })
        })
    }

    /// Defers a DeleteRecords until the held log is released.
    pub fn delete_later(&mut self, key: PartitionKey, requester: Requester, request: PartitionRequest) {
        self.deletes.push((key, requester, request));
    }

    pub fn take_deletes(&mut self, key: PartitionKey) -> Vec<(Requester, PartitionRequest)> {
        let own = self.deletes.extract_if(.., |(other, ..)| *other == key);
        own.map(|(_, requester, request)| (requester, request)).collect()
    }

    pub(super) fn keys(&self) -> Vec<PartitionKey> {
        self.moves.keys().copied().collect()
    }

    pub(super) fn current(&self) -> Option<PartitionKey> {
        self.current
    }

    pub(super) fn is_held(&self, key: PartitionKey) -> bool {
        self.current == Some(key) && self.moves.get(&key).is_some_and(|one| one.stage == Stage::Held)
    }

    pub(super) fn request(
        &mut self,
        key: PartitionKey,
        to: u16,
        requester: Requester,
        counts: &ReplicaCounts,
    ) {
        self.count(key, to, counts);
        let one = self.moves.entry(key).or_insert_with(|| Move::new(to));
        one.to = to;
        one.requesters.push(requester);
    }

    /// A job takes over the future replica that an earlier run has left in `to`.
    pub(super) fn resume(&mut self, key: PartitionKey, to: u16, counts: &ReplicaCounts) {
        self.count(key, to, counts);
        self.moves.insert(key, Move { stage: Stage::Working, ..Move::new(to) });
    }

    /// Counts a move in `to`, instead of in its earlier destination.
    fn count(&self, key: PartitionKey, to: u16, counts: &ReplicaCounts) {
        counts.add(to);
        if let Some(earlier) = self.moves.get(&key) {
            counts.remove(earlier.to);
        }
    }

    /// Decides the next step, and completes the requests whose future replica exists.
    pub(super) fn next_step(
        &mut self,
        now: Mono,
        node: &mut Node,
        key: PartitionKey,
        situation: &Situation,
        responses: &mut Responses,
    ) -> Step {
        let Some(one) = self.moves.get_mut(&key).filter(|one| one.stage != Stage::Working) else {
            return Step::Wait;
        };
        let &Situation { dir, assigned, is_offline, is_stopping, is_rewrite_pending } = situation;
        if one.stage == Stage::Copying && is_rewrite_pending && !is_stopping {
            // Either can start only while no copy job is in flight.
            one.poll(node, key, now.after_ms(RETRY_MS));
            return Step::Wait;
        }
        if is_offline || node.dirs.is_failed(one.to) {
            return Step::End(ErrorCode::KafkaStorageError);
        }
        // From here on the metadata may show the new log dir.
        let is_reported = matches!(one.stage, Stage::Settled | Stage::Reported { .. });
        let is_recorded =
            !node.image.metadata_version().has_directory_assignment() || assigned == Some(one.future_dir());
        if is_stopping && !is_reported {
            // The directory stays, and the next run resumes it.
            return Step::End(ErrorCode::ReplicaNotAvailable);
        }
        let is_late = matches!(one.stage, Stage::Reported { deadline } if !is_recorded && (is_stopping || now >= deadline));
        let is_cancelled = !is_reported && one.future_dir() != one.to;
        if (is_late || is_cancelled)
            && let Some((dir, replica)) = one.replica.take()
        {
            // The future replica must be deleted: it will lack the writes that resume now, and the controller
            // may still record its log dir.
            one.stage = Stage::Working;
            let backoff_ms = (2 * one.backoff_ms).clamp(RETRY_MS, BACKOFF_MS_MAX);
            let has_timed_out =
                is_late && !is_stopping && std::mem::replace(&mut one.backoff_ms, backoff_ms) == 0;
            return Step::Abandon { dir, replica, has_timed_out };
        }
        if one.replica.is_none() {
            if one.to == dir {
                return Step::End(ErrorCode::None);
            }
            if assigned == Some(one.to) {
                one.poll(node, key, now.after_ms(ASSIGNED_CHECK_MS));
                return Step::ReportSource;
            }
            one.stage = Stage::Working;
            return Step::Create(one.to);
        }
        one.complete_requests(ErrorCode::None, responses);
        // A move that backs off lets others go first.
        if matches!(one.stage, Stage::BackingOff { .. }) || *self.current.get_or_insert(key) != key {
            return Step::Wait;
        }
        match one.stage {
            Stage::Copying => Step::Copy,
            Stage::Reported { .. } if is_recorded => Step::Promote,
            Stage::Held => Step::Settle,
            Stage::BackingOff { .. } | Stage::Working | Stage::Settled | Stage::Reported { .. } => Step::Wait,
        }
    }

    pub(super) fn back_off(&mut self, node: &mut Node, key: PartitionKey, until: Mono) {
        if let Some(one) = self.moves.get_mut(&key) {
            one.stage = Stage::BackingOff { until };
            node.timers.insert(until, Timer::Move(key));
        }
    }

    pub(super) fn on_timer(&mut self, now: Mono, key: PartitionKey) {
        let Some(one) = self.moves.get_mut(&key) else { return };
        one.poll_at.take_if(|at| *at <= now);
        if matches!(one.stage, Stage::BackingOff { until } if until <= now) {
            one.stage = Stage::Copying;
        }
    }

    /// Hands the future replica and its log dir to a job.
    pub(super) fn start_job(&mut self, key: PartitionKey) -> Option<(u16, Box<FutureReplica>)> {
        let one = self.moves.get_mut(&key)?;
        let replica = one.replica.take()?;
        one.stage = Stage::Working;
        Some(replica)
    }

    /// A job has completed or was cancelled. `replica` is what it returns.
    pub(super) fn end_job(&mut self, key: PartitionKey, replica: Option<(u16, Box<FutureReplica>)>) {
        let Some(one) = self.moves.get_mut(&key) else { return };
        if let Some((_, replica)) = &replica {
            one.size_bytes = replica.size_bytes();
            one.end = replica.end();
        }
        one.replica = replica;
        one.stage = Stage::Copying;
    }

    pub(super) fn on_created(&mut self, now: Mono, node: &mut Node, key: PartitionKey) {
        if let Some(backoff_ms @ 1..) = self.moves.get(&key).map(|one| one.backoff_ms) {
            self.back_off(node, key, now.after_ms(backoff_ms));
            self.yield_turn(now, node, key);
        }
    }

    /// Handles a completed copy step. Returns the bytes copied, and whether to pause the log's writes while
    /// the rest is copied. Writes are not paused if the log `is_busy` with slow work, since they would have
    /// to wait for that work too.
    ///
    /// The copy draws from the budgets of the log dir `from` and of the destination. Twice the growth of the
    /// log is free, so that the copy catches up with any producer.
    pub(super) fn on_copied(
        &mut self,
        now: Mono,
        node: &mut Node,
        key: PartitionKey,
        from: u16,
        parts: &[Part],
        is_busy: bool,
    ) -> (u64, bool) {
        let Some(one) = self.moves.get_mut(&key) else { return (0, false) };
        let Some((dir, replica)) = &mut one.replica else { return (0, false) };
        let copied = replica.take_moved();
        let is_near = replica.is_near(parts);
        let must_hold = is_near && *dir == one.to && !is_busy;
        let log_bytes: u64 = parts.iter().map(|part| u64::from(part.size)).sum();
        let grown = one.log_bytes.replace(log_bytes).map_or(0, |before| log_bytes.saturating_sub(before));
        let free_bytes = one.free_bytes + 2 * grown;
        one.free_bytes = free_bytes.saturating_sub(copied);
        let cost = copied.saturating_sub(free_bytes);
        let charge = |dir| node.charge_background(now, Some(dir), Background::Move, cost);
        let allowed_at = charge(from).max(charge(*dir));
        one.is_paced = allowed_at > now || (cost == 0 && one.is_paced);
        replica.is_paced = one.is_paced && one.free_bytes < STEP_BYTES;
        if must_hold {
            one.stage = Stage::Held;
        } else if replica.is_stuck() || (is_near && is_busy) {
            self.back_off(node, key, now.after_ms(RETRY_MS));
        } else if allowed_at > now {
            self.back_off(node, key, allowed_at);
        }
        (copied, must_hold)
    }

    /// All is copied, and the destination is being reported.
    pub(super) fn on_settled(&mut self, now: Mono, node: &mut Node, key: PartitionKey) {
        if let Some(one) = self.moves.get_mut(&key) {
            one.stage = Stage::Settled;

            node.timers.insert(now.after_ms(REPORT_MS), Timer::Move(key));
        }
    }

    /// The new log dir's checkpoints list the partition.
    pub(super) fn on_checkpointed(&mut self, now: Mono, node: &mut Node, key: PartitionKey) {
        if let Some(one) = self.moves.get_mut(&key).filter(|one| one.stage == Stage::Settled) {
            let deadline = now.after_ms(REPORT_MS);
            one.stage = Stage::Reported { deadline };
            node.timers.insert(deadline, Timer::Move(key));
        }
    }

    pub(super) fn on_abandoned(&mut self, key: PartitionKey) {
        if let Some(one) = self.moves.get_mut(&key) {
            one.size_bytes = 0;
            one.end = None;
        }
    }

    pub(super) fn on_promoted(&mut self, key: PartitionKey) {
        if let Some(one) = self.moves.get_mut(&key) {
            one.replica = None;
            one.size_bytes = 0;
            one.end = None;

            one.backoff_ms = 0;
        }
    }

    /// A job has failed. Returns whether that is the move's first failure, or `None` if there is no future
    /// replica to retry with.
    pub(super) fn on_failed(&mut self, now: Mono, node: &mut Node, key: PartitionKey) -> Option<bool> {
        let one = self.moves.get_mut(&key).filter(|one| one.replica.is_some())?;
        let is_first = !std::mem::replace(&mut one.has_warned, true);
        self.back_off(node, key, now.after_ms(RETRY_MS));
        self.yield_turn(now, node, key);
        Some(is_first)
    }

    /// Ends a move and completes its requests. Returns the future replica and its log dir, unless a job has
    /// it.
    pub(super) fn remove(
        &mut self,
        key: PartitionKey,
        code: ErrorCode,
        responses: &mut Responses,
        counts: &ReplicaCounts,
    ) -> Option<(u16, Box<FutureReplica>)> {
        let mut one = self.moves.remove(&key)?;
        counts.remove(one.to);
        one.complete_requests(code, responses);
        one.replica
    }

    /// Lets the next move start copying if this one, which has ended or is backing off, was the current move.
    pub(super) fn yield_turn(&mut self, now: Mono, node: &mut Node, key: PartitionKey) {
        if self.current.is_some_and(|current| current != key) {
            return;
        }
        self.current = None;
        let waits = |(other, one): &(&PartitionKey, &Move)| **other != key && one.stage == Stage::Copying;
        if let Some((next, _)) = self.moves.iter().find(waits) {
            node.timers.insert(now, Timer::Move(*next));
        }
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
            log_bytes: None,
            free_bytes: 0,
            is_paced: false,
            has_warned: false,
            backoff_ms: 0,
            poll_at: None,
        }
    }

    /// Looks at the move again by this time. Callers share one timer, since each re-arms itself.
    fn poll(&mut self, node: &mut Node, key: PartitionKey, at: Mono) {
        if self.poll_at.is_none_or(|armed| at < armed) {
            self.poll_at = Some(at);
            node.timers.insert(at, Timer::Move(key));
        }
    }

    fn future_dir(&self) -> u16 {
        self.replica.as_ref().map_or(self.to, |(dir, _)| *dir)
    }

    fn complete_requests(&mut self, code: ErrorCode, responses: &mut Responses) {
        responses.extend(self.requesters.drain(..).map(|it| (it, ShardResponse::AlterLogDir(code))));
    }
}
