//! One partition on its owning shard: the log, the high watermark and the pending requests.
//!
//! Knows no connection and no encoding. Invariants:
//! - `hw <= log.end() <= log.planned_end()`; readers see nothing beyond the high watermark, which waits for a
//!   sync that `flush.messages` has made due.
//! - A Produce completes only when the written end has passed its batch. The synced end must pass it too if
//!   `flush.messages` is due, and the high watermark with `acks=all`.
//! - One write is in flight at a time, and contiguous batches share a write. A crash therefore never leaves
//!   data after a missing batch, not even in the next segment.
//! - No batch that was planned after a failed write is kept or acknowledged.

pub(super) mod assignment;
pub(super) mod events;
mod expiry;
mod find;
pub mod following;
pub mod held;
mod holes;
pub mod isr;
pub(super) mod leading;
mod progress;
pub mod reads;

mod remote;
pub mod search;
mod shard_watches;
pub(super) mod tail;
pub(super) mod task_state;
mod transactions;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use coordinator::messages::Marker;
use metadata::config::topic::TopicConfig;
use protocol::records::{self, BatchBuilder, EndTxnMarker, TimestampType};
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Map, Mono, Now, Offset, ProducerId, Timestamp, Uuid};
use raft::bugs;
use storage::batch::BatchInfo;
use storage::producers::Origin;
use storage::work::SyncPlan;
use storage::{AppendError, FileRef, Log, Placement, Rollback};

use crate::error;
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{PartitionKey, Requester, Token};
use crate::messages::io::IoResult;
use crate::messages::partition::{Acks, ErrorDetails, PartitionChange, Progress, ShardResponse};
use crate::metrics::TopicSlot;
use assignment::Assignment;
use following::Following;
use isr::Isr;
use leading::Deletion;
use reads::{Fired, Watch};
use shard_watches::ShardWatch;
use tail::{LogTail, Tail};
use task_state::{Availability, CleanerState, IdleState, RetentionState, ScheduleState};

/// This broker's role for the partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Role {
    Leader(LeaderEpoch),
    /// Another broker leads, or none.
    Follower(BrokerId, LeaderEpoch),
    /// The log dir is offline until the node restarts.
    Offline,
}

/// A produce that waits for its batch.
pub(in crate::partitions) struct Produce {
    pub requester: Requester,
    /// The batch is a transaction marker.
    pub is_marker: bool,
    pub is_idempotent: bool,
    /// Exclusive.
    pub end: Offset,
    pub base: Offset,
    pub log_append_time: Timestamp,
    pub acks: Acks,
    /// When the wait for replicas times out.
    pub deadline: Mono,
    /// Since when it waits only for replicas; `NEVER` before that.
    pub written_at: Mono,
}

/// Batches that are contiguous in a file and share one write.
struct Queued {
    file: FileRef,
    position: u64,
    next: u64,
    end: Offset,
    buffers: Vec<Bytes>,
}

struct WriteInFlight {
    token: Token,
    /// Exclusive.
    end: Offset,
    /// Bytes.
    size: u64,
    began: Mono,
}

pub struct Partition {
    pub key: PartitionKey,
    pub topic: Arc<str>,
    /// The topic's slot in this shard's metrics.
    pub metrics_slot: TopicSlot,
    /// The index in `log.dirs`.
    pub dir: u16,
    pub log: Log,
    pub config: Arc<TopicConfig>,
    pub role: Role,
    /// The ISR and the progress of the followers.
    pub isr: Isr,
    pub assignment: Assignment,
    /// A write has failed, and no probe of its log dir has succeeded since (`unwritable`).
    pub(super) is_unwritable: bool,
    pub(super) availability: Availability,
    pub(super) following: Following,
    pub(super) deletions: Vec<Deletion>,
    pub(super) retention: RetentionState,

    /// The unfinished copies in the remote index that this broker has found to lack an object.
    pub incomplete_copies: Vec<Uuid>,
    pub(super) cleaner: CleanerState,
    /// The count of evicted producers that was last logged.
    pub producers_dropped: u64,
    /// The first offset of each transaction that was open when the log was opened. Its producer cannot write
    /// here until the coordinator has resolved the transaction.
    pub in_doubt: Map<ProducerId, Offset>,
    /// Whether the partition is in `Table::dirty`.
    pub dirty: bool,
    pub(super) schedule: ScheduleState,
    pub(super) idle: IdleState,
    pub(super) tail: LogTail,
    /// When pending Produce requests are next checked for timeouts. `NEVER` if no timer is set.
    expiry_timer_at: Mono,
    /// These requesters receive every [`PartitionChange`].
    pub subscribers: Vec<Requester>,
    /// Has several entries only if a segment was rolled between them.
    queued: VecDeque<Queued>,
    write_in_flight: Option<WriteInFlight>,
    /// Pending `acks=1` and `acks=all` requests, each ordered by end offset. The queues are separate so that
    /// `acks=1` never waits for replicas.
    produces: [VecDeque<Produce>; 2],
    /// A role without a leader, and how many of those queues still complete in it (`held`).
    leaderless: Option<(Role, usize)>,
    pub(super) watches: Vec<Watch>,
    pub(super) shard_watch: Option<Box<ShardWatch>>,
    /// A failed write or a follower's divergent tail is being truncated. No batch is planned meanwhile.
    pub(super) is_rolling_back: bool,
    /// The start time of the sync in flight.
    syncing: Option<Mono>,
}

/// Responses to be delivered to their requesters.
pub type Responses = Vec<(Requester, ShardResponse)>;

impl Partition {
    #[must_use]
    pub fn new(key: PartitionKey, topic: Arc<str>, dir: u16, log: Log, config: Arc<TopicConfig>) -> Self {
        let idle = IdleState::new(log.end());
        Self {
            key,
            topic,
            metrics_slot: TopicSlot::default(),
            dir,
            log,
            config,
            role: Role::Follower(BrokerId::NONE, LeaderEpoch::NONE),
            isr: Isr::default(),
            assignment: Assignment::SOLE_REPLICA,
            is_unwritable: false,
            availability: Availability::default(),
            following: Following::default(),
            deletions: Vec::new(),
            retention: RetentionState::default(),

            incomplete_copies: Vec::new(),
            cleaner: CleanerState::default(),
            producers_dropped: 0,
            in_doubt: Map::default(),
            dirty: false,
            schedule: ScheduleState::default(),
            idle,
            tail: LogTail::default(),
            expiry_timer_at: Mono::NEVER,
            subscribers: Vec::new(),
            queued: VecDeque::new(),
            write_in_flight: None,
            produces: Default::default(),
            leaderless: None,
            watches: Vec::new(),
            shard_watch: None,
            is_rolling_back: false,
            syncing: None,
        }
    }

    /// Validates the client's leader epoch unless it is -1. Returns the epoch in which this broker leads.
    pub fn check_leader(&self, client_epoch: LeaderEpoch) -> Result<LeaderEpoch, ErrorCode> {
        match self.role {
            Role::Offline => Err(ErrorCode::KafkaStorageError),
            Role::Leader(epoch) if bugs::is_injected("KAFKA-7395") => Ok(epoch),
            Role::Leader(epoch) | Role::Follower(_, epoch)
                if client_epoch != LeaderEpoch::NONE && client_epoch < epoch =>
            {
                Err(ErrorCode::FencedLeaderEpoch)
            }
            Role::Leader(epoch) | Role::Follower(_, epoch) if client_epoch > epoch => {
                Err(ErrorCode::UnknownLeaderEpoch)
            }
            Role::Leader(epoch) => Ok(epoch),
            Role::Follower(..) => Err(ErrorCode::NotLeaderOrFollower),
        }
    }

    /// Plans a validated batch. Returns `None` if the response comes later.
    pub fn produce(
        &mut self,
        now: Now,
        mut records: BytesMut,
        info: &BatchInfo,
        acks: Acks,
        requester: Requester,
        spare: &mut Vec<Vec<Bytes>>,
    ) -> Option<ShardResponse> {
        let epoch = match self.check_leader(LeaderEpoch::NONE) {
            Ok(epoch) => epoch,
            Err(code) => return Some(error_response(code, None)),
        };
        let deadline = self.deadline(now, acks);
        match acks {
            Acks::Leader if self.isr.is_handing_over(now.mono) => {
                return Some(error_response(ErrorCode::NotLeaderOrFollower, None));
            }
            Acks::All { .. } if self.is_under_min_isr() => {
                return Some(error_response(ErrorCode::NotEnoughReplicas, None));
            }
            _ => {}
        }
        if self.is_rolling_back {
            return Some(error_response(ErrorCode::KafkaStorageError, None));
        }
        // The log append time is taken where the order is fixed, so that it never decreases along the log.
        let restamped;
        let info = if info.append_time {
            records::set_max_timestamp(&mut records, TimestampType::LogAppendTime, now.wall);
            restamped = BatchInfo { max_timestamp: now.wall, ..*info };
            &restamped
        } else {
            info
        };
        let placement = match self.log.plan_append(now, epoch, Origin::Client, &mut records, info) {
            Ok(placement) => placement,
            Err(AppendError::Duplicate(seen)) => {
                return self.await_original(Produce {
                    requester,
                    is_marker: false,
                    is_idempotent: true,
                    end: seen.last_offset.plus(1),
                    base: seen.first_offset(),
                    log_append_time: seen.timestamp,
                    acks,
                    deadline,
                    written_at: if seen.last_offset < self.safe_end() { now.mono } else { Mono::NEVER },
                });
            }
            Err(rejection) => {
                let (error, details) = error::of_append(&rejection);
                // Kafka rejects an oversized batch without reporting the log start offset.
                return Some(match rejection {
                    AppendError::LargerThanSegment => error_response(error, details),
                    _ => self.produce_error_response(error, details),
                });
            }
        };
        let base = placement.base;
        let log_append_time = placement.append_time;
        let end = self.enqueue(placement, records.freeze(), spare);
        let produce = Produce {
            requester,
            is_marker: false,
            is_idempotent: info.producer_id.0 >= 0,
            end,
            base,
            log_append_time,
            acks,
            deadline,
            written_at: Mono::NEVER,
        };
        self.queue_of(acks).push_back(produce);
        None
    }

    /// Plans an internal batch and returns its end offset. Subscribers are notified of the outcome.
    pub fn append(
        &mut self,
        now: Now,
        records: BytesMut,
        epoch: LeaderEpoch,
        origin: Origin,
        spare: &mut Vec<Vec<Bytes>>,
    ) -> Result<Offset, ErrorCode> {
        if self.check_leader(epoch)? != epoch {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let placed = self.plan_internal(now, records, epoch, origin, spare)?;
        Ok(placed.1)
    }

    /// Plans a transaction marker. Returns `None` if the response waits until the marker is committed.
    pub fn mark(
        &mut self,
        now: Now,
        marker: &Marker,
        timeout_ms: i32,
        requester: Requester,
        spare: &mut Vec<Vec<Bytes>>,
    ) -> Option<ShardResponse> {
        let &Marker { producer_id, producer_epoch, coordinator_epoch, is_committed, transaction_version } =
            marker;
        let end = EndTxnMarker { commit: is_committed, coordinator_epoch };
        let mut batch = BatchBuilder::end_txn(now.wall, producer_id, producer_epoch, end);
        if self.config.timestamp_type() == TimestampType::LogAppendTime {
            records::set_max_timestamp(&mut batch, TimestampType::LogAppendTime, now.wall);
        }
        let origin = Origin::Marker(transaction_version);
        let placed = self.check_leader(LeaderEpoch::NONE).and_then(|epoch| {
            let records = BytesMut::from(Bytes::from(batch));
            self.plan_internal(now, records, epoch, origin, spare)
        });
        let (base, end) = match placed {
            Ok(placed) => placed,
            Err(code) => return Some(ShardResponse::marker_error(code)),
        };
        let acks = Acks::All { timeout_ms };
        let deadline = self.deadline(now, acks);
        let log_append_time = Timestamp::NONE;
        let waiting = Produce {
            requester,
            is_marker: true,
            is_idempotent: true,
            end,
            base,
            log_append_time,
            acks,
            deadline,
            written_at: Mono::NEVER,
        };
        self.queue_of(acks).push_back(waiting);
        None
    }

    /// Assigns offsets to an internal batch and queues it. Returns its base and end offsets.
    fn plan_internal(
        &mut self,
        now: Now,
        mut records: BytesMut,
        epoch: LeaderEpoch,
        origin: Origin,
        spare: &mut Vec<Vec<Bytes>>,
    ) -> Result<(Offset, Offset), ErrorCode> {
        if self.is_under_min_isr() {
            return Err(ErrorCode::NotEnoughReplicas);
        }
        if self.is_rolling_back {
            return Err(ErrorCode::KafkaStorageError);
        }
        let info = BatchInfo::parse(&records).ok_or(ErrorCode::CorruptMessage)?;
        let placement = self
            .log
            .plan_append(now, epoch, origin, &mut records, &info)
            .map_err(|rejection| error::of_append(&rejection).0)?;
        let base = placement.base;
        Ok((base, self.enqueue(placement, records.freeze(), spare)))
    }

    /// When a request stops waiting for replicas. Invalidates the expiry timer if that would fire too late.
    fn deadline(&mut self, now: Now, acks: Acks) -> Mono {
        let deadline = match acks {
            Acks::Leader => Mono::NEVER,
            Acks::All { timeout_ms } => now.mono.after_ms(i64::from(timeout_ms.max(0))),
        };
        if deadline < self.expiry_timer_at {
            self.expiry_timer_at = Mono::NEVER;
        }
        deadline
    }

    /// The effective `min.insync.replicas`.
    pub(super) fn min_isr(&self) -> usize {
        self.config.min_insync_replicas.min(self.assignment.min_isr_max) as usize
    }

    pub(super) fn is_under_min_isr(&self) -> bool {
        self.isr.members.len() < self.min_isr()
    }

    /// Queues a planned batch for writing and returns its end offset.
    pub(super) fn enqueue(
        &mut self,
        placement: Placement,
        records: Bytes,
        spare: &mut Vec<Vec<Bytes>>,
    ) -> Offset {
        let len = records.len() as u64;
        let end = placement.last.plus(1);
        match self.queued.back_mut() {
            Some(queued)
                if queued.next == placement.position && Arc::ptr_eq(&queued.file, &placement.file) =>
            {
                queued.next += len;
                queued.end = end;
                queued.buffers.push(records);
            }
            _ => {
                let mut buffers = spare.pop().unwrap_or_default();
                buffers.push(records);
                let file = placement.file;
                let position = placement.position;
                self.queued.push_back(Queued { file, position, next: position + len, end, buffers });
            }
        }
        end
    }

    /// Acknowledges a duplicate batch, or makes it wait with the original. An original that is only planned
    /// may still be rolled back, and then both fail.
    fn await_original(&mut self, produce: Produce) -> Option<ShardResponse> {
        if self.can_acknowledge(&produce) {
            return Some(self.appended_at(&produce));
        }
        let queue = self.queue_of(produce.acks);
        let index = queue.partition_point(|waiting| waiting.end <= produce.end);
        queue.insert(index, produce);
        None
    }

    fn queue_of(&mut self, acks: Acks) -> &mut VecDeque<Produce> {
        &mut self.produces[usize::from(acks != Acks::Leader)]
    }

    /// The earliest deadline of the Produce requests that wait for replicas, unless a timer is already set.
    pub fn next_expiry(&mut self) -> Option<Mono> {
        if self.expiry_timer_at != Mono::NEVER {
            return None;
        }
        let hw = self.hw();
        let end = self.safe_end();
        let kept = self.produces[1].iter().take_while(|produce| produce.end <= end);
        self.expiry_timer_at =
            kept.filter(|produce| produce.end > hw).map(|produce| produce.deadline).min()?;
        Some(self.expiry_timer_at)
    }

    /// Whether the batch satisfies `acks` and `flush.messages`.
    fn can_acknowledge(&self, produce: &Produce) -> bool {
        produce.end <= self.log.end()
            && ((produce.acks == Acks::Leader && !self.isr.is_suspended) || produce.end <= self.hw())
            && produce.end.0 - self.log.synced_end().0 < self.log.config().flush_messages
    }

    /// Fails a batch in a hole: followers and the high watermark pass a lost one without its records.
    fn appended_at(&self, produce: &Produce) -> ShardResponse {
        if self.log.lacks(produce.base) {
            return produce.fail(ErrorCode::KafkaStorageError);
        }
        if produce.is_marker {
            return ShardResponse::WriteMarker(ErrorCode::None, self.progress(produce));
        }
        ShardResponse::Produce {
            error: ErrorCode::None,
            base_offset: produce.base,
            log_append_time: produce.log_append_time,
            log_start: self.log.log_start(),
            details: None,
            progress: self.progress(produce),
        }
    }

    /// A Produce error response that includes the log start offset.
    #[must_use]
    pub fn produce_error_response(
        &self,
        error: ErrorCode,
        details: Option<Box<ErrorDetails>>,
    ) -> ShardResponse {
        ShardResponse::Produce {
            error,
            base_offset: Offset::NONE,
            log_append_time: Timestamp::NONE,
            log_start: self.log.log_start(),
            details,
            progress: Progress::NONE,
        }
    }

    /// Whether batches are queued, or a Produce, a marker or a DeleteRecords waits for its response.
    #[must_use]
    pub(super) fn has_pending_writes(&self) -> bool {
        self.has_queued() || self.produces.iter().any(|it| !it.is_empty()) || !self.deletions.is_empty()
    }

    /// Whether batches are queued and a write can start.
    #[must_use]
    pub fn may_write(&self) -> bool {
        self.write_in_flight.is_none() && !self.queued.is_empty() && !self.log.is_held()
    }

    /// Starts the next queued write. Preallocated space is deducted from the log dir's `spare_bytes`.
    pub(super) fn write(
        &mut self,
        now: Mono,
        token: Token,
        tail: &mut Tail,
        spare_bytes: &mut u64,
        effects: &mut Effects,
    ) {
        let Some(queued) = self.queued.pop_front() else { return };
        assert!(self.write_in_flight.is_none(), "one write is in flight at a time");
        assert!(
            self.log.write_position() == Some(queued.position),
            "a write starts where the last one ended"
        );
        if let Some(ahead) = self.log.preallocation(*spare_bytes) {
            *spare_bytes = spare_bytes.saturating_sub(ahead.len);
            effects.push(Effect::Allocate { file: ahead.file, from: ahead.from, len: ahead.len });
        }
        let size = queued.next - queued.position;
        self.write_in_flight = Some(WriteInFlight { token, end: queued.end, size, began: now });
        tail.on_write(now, &mut self.tail, &queued.file, queued.position, &queued.buffers);
        effects.push(Effect::Append {
            token,
            file: queued.file,
            position: queued.position,
            buffers: queued.buffers,
            is_bulk: self.is_bulk_write(queued.end, size),
        });
    }

    /// The bytes of the write in flight.
    #[must_use]
    pub fn written_size(&self) -> u64 {
        self.write_in_flight.as_ref().map_or(0, |write_in_flight| write_in_flight.size)
    }

    /// Handles a completed write. Returns the rollback to perform if it failed.
    pub fn on_appended(
        &mut self,
        token: Token,
        result: IoResult<()>,
        responses: &mut Responses,
    ) -> Option<Rollback> {
        let write_in_flight =
            self.write_in_flight.take_if(|write_in_flight| write_in_flight.token == token)?;
        if result.is_ok() {
            self.log.written(write_in_flight.end);
            self.advance(responses);
            return None;
        }
        self.queued.clear();
        self.is_rolling_back = true;
        // Earlier batches stay in the log. An error for them would make their producers store them twice.
        for queue in &mut self.produces {
            let written_count = queue.partition_point(|produce| produce.end <= self.log.end());
            responses.extend(
                queue.drain(written_count..).map(|it| (it.requester, it.fail(ErrorCode::KafkaStorageError))),
            );
        }
        let back = self.log.roll_back();
        if let Role::Leader(epoch) = self.role
            && self.log.end() < self.isr.epoch_start
        {
            // The leader epoch's start offset counted the failed write, so it moves back to the log end
            // offset.
            self.isr.epoch_start = self.log.end();
            self.log.assign_epoch(epoch);
        }
        self.notify_subscribers(PartitionChange::RolledBack(self.log.end()), responses);
        Some(back)
    }

    /// Redirects the log and its queued writes to another directory.
    pub fn on_moved(&mut self, dir: std::path::PathBuf) {
        assert!(self.write_in_flight.is_none(), "a write would land in the old file");
        self.log.moved(dir);
        for queued in &mut self.queued {
            queued.file = self.log.counterpart(&queued.file);
        }
    }

    /// Whether batches wait for a write to end.
    #[must_use]
    pub fn has_queued(&self) -> bool {
        !self.queued.is_empty()
    }

    /// Allows appends again after the file was truncated.
    pub fn on_rolled_back(&mut self) {
        self.is_rolling_back = false;
        self.log.on_rolled_back();
    }

    /// Whether unsynced records will reach `flush.ms`, or exceed a lowered `flush.messages`.
    #[must_use]
    pub fn needs_sync_check(&self) -> bool {
        let config = self.log.config();
        let unsynced = self.log.end().0 - self.log.synced_end().0;
        unsynced > 0 && (config.flush_ms < i64::MAX || unsynced >= config.flush_messages)
    }

    /// The files to be synced now, if it is time (`flush.messages`, `flush.ms`).
    pub fn sync_due(&mut self, now: Now) -> Option<SyncPlan> {
        if self.log.sync_due(now) { self.begin_sync(now) } else { None }
    }

    /// The files to sync to make the whole log durable, unless a sync is in flight.
    pub fn begin_sync(&mut self, now: Now) -> Option<SyncPlan> {
        // In a failed log dir every further sync would fail too.
        if self.syncing.is_some() || self.role == Role::Offline || self.log.is_held() {
            return None;
        }
        let plan = self.log.sync_plan()?;
        self.syncing = Some(now.mono);
        Some(plan)
    }

    /// A sync ended. Returns how long it took.
    pub fn on_synced(
        &mut self,
        upto: Offset,
        now: Now,
        result: IoResult<()>,
        responses: &mut Responses,
    ) -> Duration {
        let took = self.syncing.take().map_or(Duration::ZERO, |began| now.mono.since(began));
        if result.is_ok() {
            self.log.synced(upto, now);
            self.advance(responses);
        }
        took
    }

    /// Advances the high watermark and completes Produce requests after a log end offset or the ISR has
    /// changed.
    pub fn advance(&mut self, responses: &mut Responses) {
        match self.role {
            // The high watermark does not advance, so the replicas that left the ISR last have all committed
            // records (KIP-966). Pending Produces wait for the ISR to grow, since their batches stay.
            Role::Leader(_) if self.is_under_min_isr() && !bugs::is_injected("KIP-966") => {}
            Role::Leader(_) => {
                let end = self.isr.replicated(self.safe_end());
                if self.hw() < end {
                    self.log.advance_high_watermark(end);
                    self.notify_subscribers(PartitionChange::Committed(end), responses);
                }
            }
            // No other replica can be elected, so what is written is committed.
            Role::Follower(BrokerId::NONE, _) if self.leaderless == Some((self.role, 2)) => {
                self.log.advance_high_watermark(self.safe_end().max(self.hw()));
            }
            Role::Follower(..) => self.follow_leader(),
            Role::Offline => {}
        }
        self.complete_produces(responses);
    }

    pub(super) fn complete_produces(&mut self, responses: &mut Responses) {
        for queue in 0..self.produces.len() {
            while self.produces[queue].front().is_some_and(|produce| self.can_acknowledge(produce)) {
                let produce = self.produces[queue].pop_front().expect("the queue is not empty");
                responses.push((produce.requester, self.appended_at(&produce)));
            }
        }
    }

    /// The end of the records that need no sync for `flush.messages`. Committing no further keeps that
    /// guarantee through a power failure.
    pub(super) fn safe_end(&self) -> Offset {
        let end = self.log.end();
        let synced = self.log.synced_end();
        if end.0 - synced.0 < self.log.config().flush_messages { end } else { synced }
    }

    /// Changes the role or the leader epoch. Pending requests that are not [held](held) fail if this broker
    /// no longer leads. Only a follower truncates or replicates, so subscribers receive
    /// [`PartitionChange::Resigned`] before either happens.
    pub fn become_role(&mut self, role: Role, responses: &mut Responses, fired: &mut Vec<Fired>) {
        if self.role == role || self.role == Role::Offline {
            return;
        }
        self.role = role;
        self.following = Following::default();
        if let Role::Leader(epoch) = role {
            if !bugs::is_injected("KAFKA-7415") {
                self.log.assign_epoch(epoch);
            }
            self.advance(responses);
        } else if !bugs::is_injected("KAFKA-9198") {
            let code = if role == Role::Offline {
                ErrorCode::KafkaStorageError
            } else {
                ErrorCode::NotLeaderOrFollower
            };
            let first = self.completing_count(role);
            for produce in self.produces[first..].iter_mut().flat_map(|queue| queue.drain(..)) {
                responses.push((produce.requester, produce.fail(code)));
            }
            responses.extend(
                self.deletions.drain(..).map(|deletion| (deletion.requester, delete_records_error(code))),
            );
            if first > 0 {
                self.advance(responses);
            }
        }
        self.notify_subscribers(self.current_state(), responses);
        self.fire_all(fired);
    }

    /// Panics if an invariant does not hold between two turns.
    pub(super) fn check(&self) {
        let log = &self.log;
        let key = self.key;
        let pending_end = self.queued.back().map(|queued| queued.end);
        let pending_end =
            pending_end.or(self.write_in_flight.as_ref().map(|write_in_flight| write_in_flight.end));
        assert_eq!(
            pending_end.unwrap_or(log.end()),
            log.planned_end(),
            "{key:?}: a planned batch is not queued"
        );
        let is_written = self.queued.is_empty() || self.write_in_flight.is_some() || log.is_held();
        assert!(is_written, "{key:?}: batches wait for a write alone");
        for waiting in &self.produces {
            let may_wait = matches!(self.role, Role::Leader(_)) || self.completing_count(self.role) > 0;
            assert!(may_wait || waiting.is_empty(), "{key:?}: a Produce is pending on a non-leader");
            assert!(waiting.iter().is_sorted_by_key(|produce| produce.end), "{key:?}: Produces out of order");
            assert!(waiting.iter().all(|produce| produce.end <= log.planned_end()), "{key:?}: rolled back");
            assert!(
                !waiting.front().is_some_and(|first| self.can_acknowledge(first)),
                "{key:?}: a response is overdue"
            );
        }
        self.check_shard_watch();
        for watch in &self.watches {
            assert!(self.end_for(watch.end) <= watch.seen, "{key:?}: a watch has not fired");
            assert!(log.log_start() <= watch.from, "{key:?}: a watch is below the log start");
        }
    }

    /// The first notification for a new subscriber.
    #[must_use]
    pub fn current_state(&self) -> PartitionChange {
        match self.role {
            Role::Leader(epoch) => PartitionChange::BecameLeader { epoch, end: self.log.planned_end() },
            Role::Follower(..) | Role::Offline => PartitionChange::Resigned,
        }
    }

    pub(super) fn notify_subscribers(&self, change: PartitionChange, responses: &mut Responses) {
        responses.extend(
            self.subscribers.iter().map(|requester| (*requester, ShardResponse::Notification(change))),
        );
    }

    #[must_use]
    pub fn hw(&self) -> Offset {
        self.log.high_watermark()
    }
}

#[must_use]
pub fn list_offsets_error(error: ErrorCode) -> ShardResponse {
    ShardResponse::ListOffset {
        error,
        timestamp: Timestamp::NONE,
        offset: Offset::NONE,
        leader_epoch: LeaderEpoch::NONE,
    }
}

#[must_use]
pub fn epoch_end_error(error: ErrorCode) -> ShardResponse {
    ShardResponse::OffsetForLeaderEpoch { error, leader_epoch: LeaderEpoch::NONE, end_offset: Offset::NONE }
}

#[must_use]
pub fn delete_records_error(error: ErrorCode) -> ShardResponse {
    ShardResponse::DeleteRecords { error, log_start: Offset::NONE }
}

/// A Produce error response without a log start offset.
#[must_use]
pub fn error_response(error: ErrorCode, details: Option<Box<ErrorDetails>>) -> ShardResponse {
    ShardResponse::Produce {
        error,
        base_offset: Offset::NONE,
        log_append_time: Timestamp::NONE,
        log_start: Offset::NONE,
        details,
        progress: Progress::NONE,
    }
}

#[cfg(test)]
mod tests;
