//! A leader copies its closed segments to the remote store, oldest first: COPY_SEGMENT_STARTED, the objects,
//! COPY_SEGMENT_FINISHED.
//!
//! What to copy next is derived from the index and the log each time, so nothing here goes stale with a new
//! leader or log dir.
//!
//! Invariants:
//! - No object is written before its segment is in the metadata, so each can be found and deleted.
//! - No segment with a hole is copied while another replica may have the records, since that replica's local
//!   retention would then delete them.
//! - A copy is finished only by the leader, in the epoch in which it started it, or by `recovery`.
//! - A copy is abandoned only if it can no longer become finished.

use protocol::{LeaderEpoch, Offset, Rng, Timestamp, Uuid};
use storage::jobs::copy::{CheckResult, SegmentCheck};
use storage::log::ClosedSegment;
use storage::remote::records::Change;
use storage::remote::{RemoteLog, RemoteSegment, SegmentState};
use storage::store::{SegmentCopy, StoreError, StoreRequest, StoreResponse, StoreResult, StoredSegment};
use storage::{Log, SegmentId};

use super::recovery::Recovery;
use super::task::{Context, Outcome, Step};
use super::{CHECK_BYTES_MAX, topic};
use crate::messages::io::IoFailure;
use crate::messages::log::Level;
use crate::messages::partition::{FetchParams, PartitionRequest};
use crate::node::Node;
use crate::node::disk_budget::Background;
use crate::partitions::data_path::remote_index::NotReady;
use crate::partitions::partition::{Partition, Role};
use crate::report::Backlog;

/// The most failed copies that are tracked. The leader deletes further ones like the unfinished copies of a
/// crashed broker.
pub const ABANDONED_COUNT_MAX: usize = 256;
/// After so many failed uploads in a row, the copier probes the store before it starts another copy.
const FAILED_UPLOADS_COUNT_MAX: u32 = 3;

#[derive(Default)]
pub struct Copier {
    state: State,
    /// The leader epoch in which the current copy was started.
    epoch: LeaderEpoch,
    /// As in Kafka, custom metadata that is too large stops the copying until the next leader epoch.
    stopped_in: Option<LeaderEpoch>,
    /// The last segment that was found intact, so that the retries of its copy do not read it twice.
    checked: Option<(LeaderEpoch, SegmentId)>,
    failed_uploads_count: u32,
    /// The closed segments that are not copied yet.
    pub lag: Backlog,
}

#[derive(Default)]
enum State {
    #[default]
    Idle,
    Checking(SegmentId),
    /// The check waits for the disk's budget.
    Paused(SegmentId, Box<SegmentCheck>),
    Preparing(RemoteSegment),
    Starting(Box<SegmentCopy>),
    Uploading(Box<SegmentCopy>),
    /// A failed copy is uploaded again until the store accepts it, so an outage writes no metadata records
    /// and leaves their reserved space intact. It is then abandoned, because a late request of an earlier
    /// attempt could overwrite its objects. The task stays in this state between two attempts.
    Probing(Box<SegmentCopy>),
    Recovering(Box<Recovery>),
    Recovered,
    /// The objects are stored. The task stays in this state after a failed write, whose outcome is unknown.
    Finishing(StoredSegment),
}

impl Copier {
    pub fn is_idle(&self) -> bool {
        matches!(self.state, State::Idle)
    }

    pub fn start(&mut self, cx: &mut Context<'_, '_>) -> Step {
        let step = match std::mem::take(&mut self.state) {
            State::Finishing(segment) => self.finish(cx, segment),
            State::Probing(copy) => self.probe(cx, copy),
            State::Paused(file, check) if self.is_still_copying(cx) && is_in_place(cx, file) => {
                self.state = State::Checking(file);
                Step::Check(check)
            }
            _ => match self.plan(cx) {
                Step::Idle => match Recovery::plan(cx) {
                    Some(recovery) => self.recover(cx, Box::new(recovery), None),
                    None => Step::Idle,
                },
                step => step,
            },
        };
        counted(cx, step)
    }

    pub fn on_outcome(&mut self, cx: &mut Context<'_, '_>, outcome: Outcome) -> Step {
        let step = match (std::mem::take(&mut self.state), outcome) {
            (State::Checking(_) | State::Preparing(_), _) if !self.is_still_copying(cx) => Step::Again,
            (State::Checking(file), Outcome::Checked(Ok(result))) => self.on_checked(cx, file, result),
            (State::Preparing(segment), Outcome::Prepared(Ok(copy))) => {
                self.state = State::Starting(Box::new(copy));
                Step::Write(vec![Change::Add(segment)])
            }
            (_, Outcome::Checked(Err(failure)) | Outcome::Prepared(Err(failure))) => {
                if failure == IoFailure::NotFound {
                    let (partitions, partitions_cx) = &mut cx.turn.partitions_cx();
                    partitions.maybe_check_files(partitions_cx, cx.key);
                }
                Step::Failed(format!("cannot read the segment's files: {failure}"))
            }
            (State::Starting(copy), Outcome::Written(Ok(())))
                if self.is_still_copying(cx) && leaves_no_gap(cx, copy.segment.base) =>
            {
                cx.counts().remote_copies += 1;
                self.state = State::Uploading(copy.clone());
                Step::Store(vec![StoreRequest::Copy(*copy)])
            }
            (State::Starting(copy), Outcome::Written(Ok(()))) => abandon(cx, copy.segment),
            (State::Uploading(copy), Outcome::Stored(mut results)) => {
                self.on_uploaded(cx, copy, results.pop().unwrap_or(Err(StoreError::Abandoned)))
            }
            (State::Probing(copy), Outcome::Stored(results)) => match results[..] {
                [Err(error)] if error != StoreError::Abandoned => {
                    self.state = State::Probing(copy);
                    Step::store_failed(error)
                }
                _ => abandon(cx, copy.segment),
            },
            (State::Recovering(recovery), Outcome::Stored(mut results)) => {
                self.recover(cx, recovery, results.pop())
            }
            (State::Recovered, Outcome::Written(Ok(()))) => Step::Again,
            (State::Finishing(segment), Outcome::Written(Ok(()))) => self.finish(cx, segment),
            (state, Outcome::Written(Err(error))) => {
                if let State::Finishing(_) = state {
                    self.state = state;
                }
                Step::write_failed(error)
            }
            _ => unreachable!("each state has one kind of step in flight"),
        };
        counted(cx, step)
    }

    fn plan(&mut self, cx: &mut Context<'_, '_>) -> Step {
        self.lag = Backlog::default();
        let turn = &mut *cx.turn;
        let (partition, remote) = match turn.partitions.tiered(turn.now, turn.node, cx.key, turn.effects) {
            Ok(tiered) => tiered,
            Err(NotReady::RestoringEpochs) => return Step::NotBefore(turn.now.mono),
            Err(NotReady::NotLoaded) => return Step::Idle,
        };
        let Some(epoch) = copying_epoch(partition) else { return Step::Idle };
        let log = &partition.log;
        let from = first_uncopied(log, remote);
        self.lag = lag_from(log, from);
        if self.stopped_in == Some(epoch) {
            return Step::Idle;
        }
        let closed =
            partition.log.closed_segment(from).filter(|closed| is_due(partition, closed, turn.now.wall));
        let Some(closed) = closed else { return Step::Idle };
        let is_replicated = partition.assignment.replica_count > 1;
        if partition.log.awaited_holes().any(|hole| hole.segment == closed.base) {
            return Step::Failed(format!(
                "the segment at offset {} is corrupt, and waits for its repair",
                closed.base
            ));
        }
        if is_replicated && self.checked != Some((epoch, closed.file)) {
            self.state = State::Checking(closed.file);
            self.epoch = epoch;
            return Step::Check(SegmentCheck::new(&closed));
        }
        let segment = RemoteSegment::new(
            segment_id(turn.node),
            closed.base,
            closed.end.plus(-1),
            closed.size_bytes,
            closed.max_timestamp,
            closed.is_txn_index_empty,
            closed.epochs.clone(),
        );
        // A remote segment that does not match the log's leader epochs would never be found, so it would be
        // copied again forever.
        if !segment.belongs_to(partition.log.epochs()) {
            return Step::Failed(format!("the segment at offset {} has no leader epoch", closed.base));
        }
        let stored = segment.stored(cx.topic, cx.key.topic, cx.key.partition);
        self.state = State::Preparing(segment);
        self.epoch = epoch;
        Step::Prepare(closed, stored)
    }

    fn on_checked(&mut self, cx: &mut Context<'_, '_>, file: SegmentId, result: CheckResult) -> Step {
        match result {
            CheckResult::Paused(check) => {
                let now = cx.turn.now.mono;
                let dir = cx.turn.partitions.table.dir_of_log(cx.key);
                let allowed_at =
                    cx.turn.node.charge_background(now, dir, Background::Tiering, CHECK_BYTES_MAX.into());
                if allowed_at > now {
                    self.state = State::Paused(file, check);
                    return Step::NotBefore(allowed_at);
                }
                self.state = State::Checking(file);
                Step::Check(check)
            }
            CheckResult::Intact => {
                self.checked = Some((self.epoch, file));
                self.plan(cx)
            }
            CheckResult::Corrupt(at) => {
                // The partition measures the hole, which the retry then finds. Its response is ignored.
                let request = PartitionRequest::FetchAfterCorruption {
                    params: FetchParams::probe(at.from),
                    segment: file,
                    position: at.position as u32,
                };
                topic::send_to_owner(cx.turn.node, cx.key, request);
                Step::Failed(format!("the batch at offset {} is corrupt", at.from))
            }
        }
    }

    fn recover(
        &mut self,
        cx: &mut Context<'_, '_>,
        mut recovery: Box<Recovery>,
        result: Option<StoreResult>,
    ) -> Step {
        let step = recovery.step(cx, result);
        self.state = match step {
            Step::Store(_) => State::Recovering(recovery),
            Step::Write(_) => State::Recovered,
            _ => State::Idle,
        };
        step
    }

    fn probe(&mut self, cx: &mut Context<'_, '_>, copy: Box<SegmentCopy>) -> Step {
        let is_listed =
            cx.index().get(copy.segment.id).is_some_and(|it| it.state == SegmentState::CopyStarted);
        if !is_listed || copy.log.is_gone() || !self.is_still_copying(cx) {
            return abandon(cx, copy.segment);
        }
        if let Some(log) = cx.turn.partitions.table.reported_log(cx.key) {
            self.lag = lag_from(log, copy.segment.base);
        }
        cx.counts().remote_copies += 1;
        self.state = State::Probing(copy.clone());
        Step::Store(vec![StoreRequest::Copy(*copy)])
    }

    fn on_uploaded(&mut self, cx: &mut Context<'_, '_>, copy: Box<SegmentCopy>, result: StoreResult) -> Step {
        let mut segment = copy.segment.clone();
        self.failed_uploads_count =
            if result.is_ok() { 0 } else { self.failed_uploads_count.saturating_add(1) };
        if let Ok(StoreResponse::Copied { custom_metadata }) = &result {
            segment.custom_metadata = custom_metadata.clone();
        }
        let size_max =
            cx.turn.node.identity.config.fixed.remote_log_metadata_custom_metadata_max_bytes as usize;
        match result {
            _ if !self.is_still_copying(cx) => abandon(cx, segment),
            Ok(_) if segment.custom_metadata.len() <= size_max => self.finish(cx, segment),
            Ok(_) => {
                let message =
                    "custom metadata exceeds remote.log.metadata.custom.metadata.max.bytes; copying stops";
                cx.log(Level::Error, message, &[("bytes", segment.custom_metadata.len().to_string())]);
                cx.counts().failed_remote_copies += 1;
                self.stopped_in = Some(self.epoch);
                abandon(cx, segment)
            }
            // Retention has deleted the segment.
            Err(StoreError::Abandoned) if copy.log.is_gone() => abandon(cx, segment),
            Err(error) => {
                if error != StoreError::Abandoned && self.failed_uploads_count >= FAILED_UPLOADS_COUNT_MAX {
                    self.state = State::Probing(copy);
                } else {
                    abandon(cx, segment);
                }
                Step::store_failed(error)
            }
        }
    }

    /// Continues with a segment whose objects are stored, according to its state in the index.
    fn finish(&mut self, cx: &mut Context<'_, '_>, segment: StoredSegment) -> Step {
        match cx.index().get(segment.id).map(|known| known.state) {
            Some(SegmentState::CopyStarted) if self.is_still_copying(cx) => {
                let id = segment.id;
                let custom_metadata = segment.custom_metadata.to_vec();
                self.state = State::Finishing(segment);
                Step::Write(vec![Change::Update { id, state: SegmentState::CopyFinished, custom_metadata }])
            }
            // A COPY_SEGMENT_FINISHED whose response was lost may still be committed. Otherwise the leader
            // deletes the copy.
            Some(SegmentState::CopyStarted) => Step::Again,
            Some(SegmentState::CopyFinished) => {
                cx.counts().remote_copy_bytes += u64::from(segment.size_bytes);
                let fields = [
                    ("epoch", self.epoch.to_string()),
                    ("base", segment.base.to_string()),
                    ("last", segment.last.to_string()),
                    ("bytes", segment.size_bytes.to_string()),
                    ("id", segment.id.to_string()),
                ];
                cx.log(Level::Info, "copied segment to remote storage", &fields);
                Step::Again
            }
            // It was deleted during the upload, maybe before its objects existed.
            _ => abandon(cx, segment),
        }
    }

    fn is_still_copying(&self, cx: &mut Context<'_, '_>) -> bool {
        let leader = cx.turn.partitions.table.leader(cx.turn.node, cx.key);
        leader.is_ok_and(|(partition, _)| copying_epoch(partition) == Some(self.epoch))
    }
}

fn is_in_place(cx: &mut Context<'_, '_>, file: SegmentId) -> bool {
    cx.turn.partitions.table.reported_log(cx.key).is_some_and(|log| log.is_in_place(file))
}

/// The closed segments that end after `from`.
fn lag_from(log: &Log, from: Offset) -> Backlog {
    let ends = log.segments().skip(1).map(|(base, ..)| base);
    let uncopied = log.segments().zip(ends).filter(|(_, end)| *end > from);
    uncopied.map(|((_, size_bytes, _), _)| size_bytes).collect()
}

/// The offset at which copying continues: after the last copied offset, unless the oldest local segment has a
/// gap in its copies, which would stop local retention. Lost metadata leaves such a gap, and so does an
/// earlier leader with a higher log start.
pub fn first_uncopied(log: &Log, remote: &RemoteLog) -> Offset {
    let next =
        remote.highest_copied(log.epochs()).map_or(Offset::ZERO, |last| last.plus(1)).max(log.log_start());
    let mut offset = log.local_start();
    let end = log.segments().map(|(base, ..)| base).find(|base| *base > offset).unwrap_or(offset);
    while offset < end.min(next) && log.epochs().epoch_for(offset).is_some() {
        let lost_end =
            log.pass_holes(offset, |it| log.is_lost(it) && (offset > it.segment || !it.has_bytes()));
        match log.remote_span(remote, offset).map_or(lost_end, |span| span.end) {
            end if end > offset => offset = end,
            _ => return offset,
        }
    }
    next
}

/// If tiering was disabled for a moment, earlier segments may have been deleted since the copy at `base` was
/// planned. They are copied first.
fn leaves_no_gap(cx: &mut Context<'_, '_>, base: Offset) -> bool {
    let turn = &mut *cx.turn;
    turn.partitions.tiered(turn.now, turn.node, cx.key, turn.effects).is_ok_and(|(partition, remote)| {
        let first = first_uncopied(&partition.log, remote).max(partition.log.local_start());
        base <= partition.log.pass_lost(first)
    })
}

/// A repeated id would overwrite a finished copy, so it depends on this run's id as well as on the shard's
/// generator.
fn segment_id(node: &mut Node) -> Uuid {
    let run = u128::from_be_bytes(node.identity.incarnation.0);
    Uuid::random(&mut Rng::new(node.rng.next_u64() ^ run as u64 ^ (run >> 64) as u64))
}

fn counted(cx: &mut Context<'_, '_>, step: Step) -> Step {
    if let Step::Failed(_) = step {
        cx.counts().failed_remote_copies += 1;
    }
    step
}

fn abandon(cx: &mut Context<'_, '_>, segment: StoredSegment) -> Step {
    if cx.abandoned.len() < ABANDONED_COUNT_MAX {
        cx.abandoned.push(segment);
    }
    Step::Again
}

fn copying_epoch(partition: &Partition) -> Option<LeaderEpoch> {
    let Role::Leader(epoch) = partition.role else { return None };
    partition.log.config().tiering.as_ref().is_some_and(|tiering| tiering.is_copying).then_some(epoch)
}

/// Whether the segment has reached `remote.copy.lag.ms` or `remote.copy.lag.bytes`. A value of -1 means the
/// local retention limit, which may be unlimited.
fn is_due(partition: &Partition, segment: &ClosedSegment, now: Timestamp) -> bool {
    let Some(tiering) = &partition.log.config().tiering else { return false };
    let limit = |lag: i64, retention: i64| u64::try_from(if lag < 0 { retention } else { lag }).ok();
    let ms = limit(partition.config.remote_copy_lag_ms, tiering.local_retention_ms);
    let bytes = limit(partition.config.remote_copy_lag_bytes, tiering.local_retention_bytes);
    // A timestamp in the future must not hold a segment back.
    let age_ms = u64::try_from(now.0.saturating_sub(segment.max_timestamp.0)).unwrap_or(u64::MAX);
    (ms, bytes) == (None, None)
        || ms.is_some_and(|ms| age_ms >= ms)
        || bytes.is_some_and(|bytes| segment.bytes_after >= bytes)
}
