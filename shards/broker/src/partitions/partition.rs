//! One partition on its owner: the log, the high watermark, who waits for what.
//!
//! Knows no connection and no encoding. Invariants:
//! - `hw <= log.end() <= log.planned_end()`; readers see nothing beyond the high watermark, which waits for a sync that
//!   `flush.messages` has made due.
//! - A produce is answered only when the written end has passed its batch, with `flush.messages` due the synced end
//!   too, and with `acks=all` the high watermark.
//! - One write is under way at a time, and batches that lie one behind the other leave as one. So nothing is in the files
//!   behind what is missing, not even in the next segment, wherever the process is killed.
//! - After a failed write nothing planned behind it is kept or answered with success.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use coordinator::messages::Marker;
use metadata::config::topic::TopicConfig;
use protocol::records::{self, BatchBuilder, EndTxnMarker, TimestampType};
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Map, Mono, Now, Offset, ProducerId, Timestamp};
use raft::bugs;
use storage::batch::BatchInfo;
use storage::producers::Origin;
use storage::work::SyncPlan;
use storage::{AppendError, FileRef, Log, Placement, Rollback};

use crate::error;
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{PartitionKey, Requester, Token};
use crate::messages::io::IoResult;
use crate::messages::partition::{Acks, ErrorDetails, PartitionChange, ShardResponse};
use crate::metrics::TopicSlot;

use super::maintenance::ScheduleState;
use super::maintenance::cleaner::CleanerState;
use super::maintenance::idle::IdleState;
use super::maintenance::retention::RetentionState;
use super::reads::Watch;
use super::remote::retention::TieredRetentionState;
use super::replication::following::Following;
use super::replication::isr::Isr;
use super::replication::leading::Deletion;

/// What this broker is for the partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Role {
    /// It leads in this epoch.
    Leader(LeaderEpoch),
    /// Another broker leads, or none.
    Follower(BrokerId, LeaderEpoch),
    /// The log dir is out of service, until the node is started again.
    Offline,
}

/// A produce that waits for its batch.
struct Produce {
    requester: Requester,
    /// The batch is the end of a transaction.
    is_marker: bool,
    /// Exclusive.
    end: Offset,
    base: Offset,
    log_append_time: Timestamp,
    acks: Acks,
    /// Until when it waits for replicas.
    deadline: Mono,
}

impl Produce {
    /// The answer where nobody will say any more what becomes of its batch.
    fn fail(&self, code: ErrorCode) -> ShardResponse {
        if self.is_marker { ShardResponse::WriteMarker(code) } else { error_response(code, None) }
    }
}

/// Batches that lie one behind the other in a file, and leave as one write.
struct Queued {
    file: FileRef,
    position: u64,
    next: u64,
    end: Offset,
    buffers: Vec<Bytes>,
}

/// The write under way.
struct WriteInFlight {
    token: Token,
    /// Exclusive.
    end: Offset,
    /// Bytes.
    size: u64,
}

/// See the module's comment.
pub struct Partition {
    /// Which one.
    pub key: PartitionKey,
    /// Its topic's name.
    pub topic: Arc<str>,
    /// Where this core counts what is done with the topic.
    pub place: TopicSlot,
    /// The log dir, by its place in `log.dirs`.
    pub dir: u16,
    /// The log.
    pub log: Log,
    /// The topic's configs.
    pub config: Arc<TopicConfig>,
    /// What this broker is for it.
    pub role: Role,
    /// Which replicas are in sync, and how far followers have come.
    pub isr: Isr,
    /// Whether replicas are being added or removed.
    pub is_reassigned: bool,
    /// How many of its replicas a reassignment is adding.
    pub adding_count: i32,
    /// Whether its topic names this replica as throttled, in the role that it has.
    pub is_throttled: bool,
    /// A write has failed, and no probe of its log dir has succeeded since (`unwritable`).
    pub(super) is_unwritable: bool,
    pub(super) following: Following,
    pub(super) deletions: Vec<Deletion>,
    /// How many replicas there are to be.
    pub replica_count: i32,
    pub(super) retention: RetentionState,
    pub(super) tiered_retention: TieredRetentionState,
    pub(super) cleaner: CleanerState,
    /// How many producers it had forgotten, for want of room, when that was last told.
    pub producers_dropped: u64,
    /// Transactions that were open when the log was opened, by their producers, each with its first offset. Until a coordinator has said what is to
    /// become of them, their producers write nothing here.
    pub in_doubt: Map<ProducerId, Offset>,
    /// Whether it is in the list of partitions with something to write at the end of the pass.
    pub dirty: bool,
    pub(super) schedule: ScheduleState,
    pub(super) idle: IdleState,
    /// When it is looked whether produces have waited for replicas long enough; `NEVER` where no timer runs.
    expiry_timer_at: Mono,
    /// Who hears of everything that becomes of it.
    pub subscribers: Vec<Requester>,
    /// More than one where a segment was rolled between them.
    queued: VecDeque<Queued>,
    write_in_flight: Option<WriteInFlight>,
    /// Each by rising ends: those that wait for this log, and those that wait for all replicas in sync. The first do not
    /// stand behind the second.
    produces: [VecDeque<Produce>; 2],
    pub(super) watches: Vec<Watch>,
    /// A failed write, or what a follower has given up, is being cut off the file: nothing is planned until that is done.
    pub(super) is_rolling_back: bool,
    /// Since when a sync is under way.
    syncing: Option<Mono>,
}

/// An answer on its way to whoever asked.
pub type Responses = Vec<(Requester, ShardResponse)>;

impl Partition {
    /// A partition whose log is open.
    #[must_use]
    pub fn new(key: PartitionKey, topic: Arc<str>, dir: u16, log: Log, config: Arc<TopicConfig>) -> Self {
        let idle = IdleState::new(log.end());
        Self {
            key,
            topic,
            place: TopicSlot::default(),
            dir,
            log,
            config,
            role: Role::Follower(BrokerId::NONE, LeaderEpoch::NONE),
            isr: Isr::default(),
            is_reassigned: false,
            adding_count: 0,
            is_throttled: false,
            is_unwritable: false,
            following: Following::default(),
            deletions: Vec::new(),
            replica_count: 1,
            retention: RetentionState::default(),
            tiered_retention: TieredRetentionState::default(),
            cleaner: CleanerState::default(),
            producers_dropped: 0,
            in_doubt: Map::default(),
            dirty: false,
            schedule: ScheduleState::default(),
            idle,
            expiry_timer_at: Mono::NEVER,
            subscribers: Vec::new(),
            queued: VecDeque::new(),
            write_in_flight: None,
            produces: Default::default(),
            watches: Vec::new(),
            is_rolling_back: false,
            syncing: None,
        }
    }

    /// Checks the leader epoch that a client believes in; -1 is no check. Answers the epoch in which this broker leads.
    pub fn check_leader(&self, client_epoch: LeaderEpoch) -> Result<LeaderEpoch, ErrorCode> {
        match self.role {
            Role::Offline => Err(ErrorCode::KafkaStorageError),
            Role::Leader(epoch) if bugs::is_back("KAFKA-7395") => Ok(epoch),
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

    /// Plans a validated batch. `None` means that the answer comes later.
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
        let placement = match self.log.plan_append(now, epoch, Origin::Client, &mut records, info) {
            Ok(placement) => placement,
            Err(AppendError::Duplicate(seen)) => {
                return self.await_original(Produce {
                    requester,
                    is_marker: false,
                    end: seen.last_offset.plus(1),
                    base: seen.first_offset(),
                    log_append_time: seen.timestamp,
                    acks,
                    deadline,
                });
            }
            Err(rejection) => {
                let (error, details) = error::of_append(&rejection);
                // Kafka throws this one before it has looked at anything.
                return Some(match rejection {
                    AppendError::LargerThanSegment => error_response(error, details),
                    _ => self.produce_error_response(error, details),
                });
            }
        };
        let (base, log_append_time) = (placement.base, placement.append_time);
        let end = self.enqueue(placement, records.freeze(), spare);
        let produce = Produce { requester, is_marker: false, end, base, log_append_time, acks, deadline };
        self.queue_of(acks).push_back(produce);
        None
    }

    /// Plans a batch of this node's own. Answers where the log ends behind it; what becomes of it is told to the feed.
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

    /// Plans the end of a transaction. `None` means that the answer comes when it is committed.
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
            Err(code) => return Some(ShardResponse::WriteMarker(code)),
        };
        let acks = Acks::All { timeout_ms };
        let deadline = self.deadline(now, acks);
        let log_append_time = Timestamp::NONE;
        let waiting = Produce { requester, is_marker: true, end, base, log_append_time, acks, deadline };
        self.queue_of(acks).push_back(waiting);
        None
    }

    /// Gives a batch of this node's own its place: first offset and end.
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

    /// Until when somebody waits for replicas. The timer may have to be set anew for it.
    fn deadline(&mut self, now: Now, acks: Acks) -> Mono {
        let deadline = match acks {
            Acks::Leader => Mono::NEVER,
            Acks::All { timeout_ms } => now.mono.after_ms(i64::from(timeout_ms.max(0))),
        };
        if deadline < self.expiry_timer_at {
            // The timer that runs comes too late for this one.
            self.expiry_timer_at = Mono::NEVER;
        }
        deadline
    }

    /// `min.insync.replicas`; more than there are cannot be asked for.
    pub(super) fn min_isr(&self) -> usize {
        self.config.min_insync_replicas.min(self.replica_count) as usize
    }

    pub(super) fn is_under_min_isr(&self) -> bool {
        self.isr.members.len() < self.min_isr()
    }

    /// A batch that has its place waits to be written. Answers its end.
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
                let (file, position) = (placement.file, placement.position);
                self.queued.push_back(Queued { file, position, next: position + len, end, buffers });
            }
        }
        end
    }

    /// Answers a batch that is in the log already, or makes it wait for the original as the original waits: what is only
    /// planned may still be taken back, and then both fail.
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

    /// When the first of the produces that wait for replicas has waited long enough, unless a timer runs already.
    pub fn next_expiry(&mut self) -> Option<Mono> {
        if self.expiry_timer_at != Mono::NEVER {
            return None;
        }
        let (hw, end) = (self.hw(), self.safe_end());
        let kept = self.produces[1].iter().take_while(|produce| produce.end <= end);
        self.expiry_timer_at =
            kept.filter(|produce| produce.end > hw).map(|produce| produce.deadline).min()?;
        Some(self.expiry_timer_at)
    }

    /// Answers the produces that replicas have not got in time. They stay in the log. What waits for a write or a sync of
    /// this broker is not timed.
    pub fn expire_produces(&mut self, now: Mono, responses: &mut Responses) {
        if self.expiry_timer_at != Mono::NEVER && now < self.expiry_timer_at {
            // Another timer has taken the place of this one.
            return;
        }
        self.expiry_timer_at = Mono::NEVER;
        let (hw, end) = (self.hw(), self.safe_end());
        let mut produces = std::mem::take(&mut self.produces[1]);
        produces.retain(|produce| {
            let is_over = produce.deadline <= now && produce.end > hw && produce.end <= end;
            if is_over {
                responses.push((produce.requester, self.unreplicated(produce, ErrorCode::RequestTimedOut)));
            }
            !is_over
        });
        self.produces[1] = produces;
    }

    /// Whether a produce's batch is as safe as its answer says.
    fn can_acknowledge(&self, produce: &Produce) -> bool {
        produce.end <= self.log.end()
            && (produce.acks == Acks::Leader || produce.end <= self.hw())
            && produce.end.0 - self.log.synced_end().0 < self.log.config().flush_messages
    }

    /// The answer for a batch that is in the log, and not with all who should have it.
    fn unreplicated(&self, produce: &Produce, code: ErrorCode) -> ShardResponse {
        let mut response = self.appended_at(produce);
        if let ShardResponse::Produce { error, .. } | ShardResponse::WriteMarker(error) = &mut response {
            *error = code;
        }
        response
    }

    fn appended_at(&self, produce: &Produce) -> ShardResponse {
        if produce.is_marker {
            return ShardResponse::WriteMarker(ErrorCode::None);
        }
        ShardResponse::Produce {
            error: ErrorCode::None,
            base_offset: produce.base,
            log_append_time: produce.log_append_time,
            log_start: self.log.log_start(),
            details: None,
        }
    }

    /// The answer to a Produce that stores nothing, by a log that was looked at.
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
        }
    }

    /// Whether batches wait and no write is under way.
    #[must_use]
    pub fn may_write(&self) -> bool {
        self.write_in_flight.is_none() && !self.queued.is_empty() && !self.log.is_held()
    }

    /// Ends a pass: what was queued leaves. Of `room`, what the log dir can spare, some may be kept ahead.
    pub fn write(&mut self, token: Token, spare_bytes: &mut u64, effects: &mut Effects) {
        let Some(queued) = self.queued.pop_front() else { return };
        assert!(self.write_in_flight.is_none(), "one write is under way at a time");
        if let Some(ahead) = self.log.preallocation(*spare_bytes) {
            *spare_bytes = spare_bytes.saturating_sub(ahead.len);
            effects.push(Effect::Allocate { file: ahead.file, from: ahead.from, len: ahead.len });
        }
        self.write_in_flight =
            Some(WriteInFlight { token, end: queued.end, size: queued.next - queued.position });
        effects.push(Effect::Append {
            token,
            file: queued.file,
            position: queued.position,
            buffers: queued.buffers,
        });
    }

    /// Bytes of the write under way.
    #[must_use]
    pub fn written_size(&self) -> u64 {
        self.write_in_flight.as_ref().map_or(0, |write_in_flight| write_in_flight.size)
    }

    /// A write of this partition ended. Returns what must be mended if it failed.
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
            // The epoch was to begin behind that write.
            self.isr.epoch_start = self.log.end();
            self.log.assign_epoch(epoch);
        }
        self.notify_subscribers(PartitionChange::RolledBack(self.log.end()), responses);
        Some(back)
    }

    /// The log lies in another directory from now on. What waits is written there.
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

    /// The rest of a failed write is off the file.
    pub fn on_rolled_back(&mut self) {
        self.is_rolling_back = false;
    }

    /// Whether something unsynced gets too old one day (`flush.ms`), or is too much since `flush.messages` was lowered.
    #[must_use]
    pub fn needs_sync_check(&self) -> bool {
        let (config, unsynced) = (self.log.config(), self.log.end().0 - self.log.synced_end().0);
        unsynced > 0 && (config.flush_ms < i64::MAX || unsynced >= config.flush_messages)
    }

    /// The files to be synced now, if it is time (`flush.messages`, `flush.ms`).
    pub fn sync_due(&mut self, now: Now) -> Option<SyncPlan> {
        if self.log.sync_due(now) { self.begin_sync(now) } else { None }
    }

    /// The files to be synced so that everything is durable, unless a sync is under way.
    pub fn begin_sync(&mut self, now: Now) -> Option<SyncPlan> {
        // Where the dir has failed, a sync would fail again, and again.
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

    /// An end has moved, of this log or a follower's, or the ISR is another: the high watermark follows, and answers leave.
    pub fn advance(&mut self, responses: &mut Responses) {
        match self.role {
            // The high watermark stands still, so that those who have left the ISR last have all that is committed (KIP-966).
            Role::Leader(_) if self.is_under_min_isr() && !bugs::is_back("KIP-966") => {
                for produce in std::mem::take(&mut self.produces[1]) {
                    responses.push((
                        produce.requester,
                        self.unreplicated(&produce, ErrorCode::NotEnoughReplicasAfterAppend),
                    ));
                }
            }
            Role::Leader(_) => {
                let end = self.isr.replicated(self.safe_end());
                if self.hw() < end {
                    self.log.on_high_watermark(end);
                    self.notify_subscribers(PartitionChange::Committed(end), responses);
                }
            }
            Role::Follower(..) => self.follow_leader(),
            Role::Offline => {}
        }
        for queue in 0..self.produces.len() {
            while self.produces[queue].front().is_some_and(|produce| self.can_acknowledge(produce)) {
                let produce = self.produces[queue].pop_front().expect("it was there a line ago");
                responses.push((produce.requester, self.appended_at(&produce)));
            }
        }
    }

    /// Up to where nothing waits for a sync that `flush.messages` asks for: what is committed stays when the power fails.
    pub(super) fn safe_end(&self) -> Offset {
        let (end, synced) = (self.log.end(), self.log.synced_end());
        if end.0 - synced.0 < self.log.config().flush_messages { end } else { synced }
    }

    /// This broker begins to lead, goes on leading in another epoch, or stops. Whoever waits for a leader that is no more
    /// is told so. Only a follower's log is cut or fetched into, so whoever follows the partition hears [`PartitionChange::Resigned`] before that.
    pub fn become_role(&mut self, role: Role, responses: &mut Responses, fired: &mut Vec<Requester>) {
        if self.role == role || self.role == Role::Offline {
            return;
        }
        self.role = role;
        self.following = Following::default();
        if let Role::Leader(epoch) = role {
            if !bugs::is_back("KAFKA-7415") {
                self.log.assign_epoch(epoch);
            }
            self.advance(responses);
        } else if !bugs::is_back("KAFKA-9198") {
            let code = if role == Role::Offline {
                ErrorCode::KafkaStorageError
            } else {
                ErrorCode::NotLeaderOrFollower
            };
            for produce in self.produces.iter_mut().flat_map(|queue| queue.drain(..)) {
                responses.push((produce.requester, produce.fail(code)));
            }
            responses.extend(
                self.deletions.drain(..).map(|deletion| (deletion.requester, delete_records_error(code))),
            );
        }
        self.notify_subscribers(self.current_state(), responses);
        self.fire_all(fired);
    }

    /// Panics where something does not hold that must between two turns.
    pub(super) fn check(&self) {
        let (log, key) = (&self.log, self.key);
        let pending_end = self.queued.back().map(|queued| queued.end);
        let pending_end =
            pending_end.or(self.write_in_flight.as_ref().map(|write_in_flight| write_in_flight.end));
        assert_eq!(
            pending_end.unwrap_or(log.end()),
            log.planned_end(),
            "{key:?}: what is planned is written"
        );
        let is_written = self.queued.is_empty() || self.write_in_flight.is_some() || log.is_held();
        assert!(is_written, "{key:?}: batches wait for a write alone");
        for waiting in &self.produces {
            let is_leader = matches!(self.role, Role::Leader(_));
            assert!(is_leader || waiting.is_empty(), "{key:?}: a Produce waits for who does not lead");
            assert!(waiting.iter().is_sorted_by_key(|produce| produce.end), "{key:?}: Produces out of order");
            assert!(waiting.iter().all(|produce| produce.end <= log.planned_end()), "{key:?}: taken back");
            assert!(
                !waiting.front().is_some_and(|first| self.can_acknowledge(first)),
                "{key:?}: an answer is due"
            );
        }
        for watch in &self.watches {
            assert!(self.end_for(watch.end) <= watch.seen, "{key:?}: a watch has not fired");
            assert!(log.log_start() <= watch.from, "{key:?}: somebody waits with what is deleted");
        }
    }

    /// What it is at the moment, for whoever begins to follow it.
    #[must_use]
    pub fn current_state(&self) -> PartitionChange {
        match self.role {
            Role::Leader(epoch) => PartitionChange::BecameLeader { epoch, end: self.log.planned_end() },
            Role::Follower(..) | Role::Offline => PartitionChange::Resigned,
        }
    }

    fn notify_subscribers(&self, change: PartitionChange, responses: &mut Responses) {
        responses.extend(
            self.subscribers.iter().map(|requester| (*requester, ShardResponse::Notification(change))),
        );
    }

    /// The high watermark.
    #[must_use]
    pub fn hw(&self) -> Offset {
        self.log.high_watermark()
    }
}

/// The answer to ListOffsets where there is no such offset.
#[must_use]
pub fn list_offsets_error(error: ErrorCode) -> ShardResponse {
    ShardResponse::ListOffset {
        error,
        timestamp: Timestamp::NONE,
        offset: Offset::NONE,
        leader_epoch: LeaderEpoch::NONE,
    }
}

/// The answer to OffsetForLeaderEpoch where there is no such epoch.
#[must_use]
pub fn epoch_end_error(error: ErrorCode) -> ShardResponse {
    ShardResponse::OffsetForLeaderEpoch { error, leader_epoch: LeaderEpoch::NONE, end_offset: Offset::NONE }
}

/// The answer to DeleteRecords where nothing is deleted.
#[must_use]
pub fn delete_records_error(error: ErrorCode) -> ShardResponse {
    ShardResponse::DeleteRecords { error, log_start: Offset::NONE }
}

/// The answer to a Produce that stores nothing.
#[must_use]
pub fn error_response(error: ErrorCode, details: Option<Box<ErrorDetails>>) -> ShardResponse {
    ShardResponse::Produce {
        error,
        base_offset: Offset::NONE,
        log_append_time: Timestamp::NONE,
        log_start: Offset::NONE,
        details,
    }
}

#[cfg(test)]
mod tests;
