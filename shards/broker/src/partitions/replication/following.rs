//! The follower's side of a partition: its fetch position, and the handling of the leader's response.
//!
//! Sessions and requests are in `replicas`. Invariants:
//! - A fetch offset acknowledges all earlier records, so it is never beyond a write or a `flush.messages`
//!   sync that is in flight.
//! - A response counts only if the leader epoch and offset still match the request. For a pipelined fetch,
//!   that is the offset at which the leader has read, and the writes in flight count.
//! - All other fields of a response with a diverging epoch are ignored (KAFKA-14704).
//! - Batches are written as they came, from the receive buffer, and only if their CRCs match.
//!
//! A follower that cannot write its log (`unwritable`) fetches from beyond any log end, naming the leader's
//! own epoch. That acknowledges nothing and brings no records, but the response has the leader's log start
//! offset, so DeleteRecords frees space on a full follower too.

use std::borrow::Cow;
use std::ops::Range;

use bytes::Bytes;
use protocol::client::fetch::PartitionData;
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Mono, Now, Offset};
use raft::bugs;
use storage::Placement;
use storage::batch::{Broken, Header};

use super::throttle::Side;
use super::truncation::Truncation;
use crate::messages::effect::Effects;
use crate::messages::ids::{PartitionKey, Token};
use crate::node::Node;
use crate::partitions::Partitions;
use crate::partitions::lifecycle::Stage;
use crate::partitions::lifecycle::state::{Entry, ReplicaState};
use crate::partitions::maintenance::Schedule;
use crate::partitions::partition::{Partition, Role};

/// No log reaches this offset. A fetch from it acknowledges nothing, and returns the end offset of its last
/// fetched epoch.
pub const BEYOND: Offset = Offset(1 << 62);

/// Records smaller than the response's size divided by this are copied out of it: a write that waits for a
/// slow disk would otherwise pin a large receive buffer for a few bytes.
const SHARED_PART_MIN: usize = 16;
/// A response of this size pins no more than one with a single small batch does.
const SMALL_SIZE_MAX: usize = 16 << 10;

/// What a follower knows within one leader epoch.
#[derive(Default)]
pub(in crate::partitions) struct Following {
    /// The high watermark in the leader's last response without divergence.
    pub leader_hw: Offset,
    leader_start: Offset,
    /// Starts as soon as no operation is in flight.
    pub truncation: Option<Box<Truncation>>,
    /// The store request for which a restart from the remote tier waits.
    pub restore: Option<Token>,
    /// Until then the leader's high watermark may wait for this follower, although it is out of sync: it has
    /// caught up within `replica.lag.time.max.ms`.
    joining_until: Mono,
}

/// The state of a follower's log, as sent in a Fetch request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Position {
    /// The current leader epoch in the follower's metadata.
    pub leader_epoch: LeaderEpoch,
    /// The fetch offset.
    pub offset: Offset,
    /// The epoch of the record before `offset`.
    pub last_epoch: LeaderEpoch,
    pub log_start: Offset,
    /// The follower's high watermark (KIP-1166).
    pub hw: Offset,
}

/// Whether a follower can fetch. The partition is added to [`Replication::dirty`](super::Replication::dirty)
/// when that may have changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Readiness {
    Ready(Position),
    /// A write or sync is in flight, and should complete soon.
    Writing,
    /// File work is in flight, which may take long.
    Paused,
    /// The remaining throttle time in milliseconds.
    Throttled(i64),
}

/// Why a follower made no progress with a response.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReplicationFailure {
    /// The fetch is retried after a backoff.
    Retry,
    /// The leader's data cannot be appended. The fetch is retried, and a lasting failure is logged.
    Corrupt,
}

impl ReplicationFailure {
    /// The error to log if the failure lasts.
    #[must_use]
    pub fn error(self) -> ErrorCode {
        if self == Self::Corrupt { ErrorCode::CorruptMessage } else { ErrorCode::None }
    }
}

/// The records of an entry that was decoded from `body`.
#[inline]
fn records_of(entry: &PartitionData<'_>, body: &Bytes) -> Bytes {
    match &entry.records {
        Some(Cow::Borrowed(records)) if body.len() <= SMALL_SIZE_MAX.max(records.len() * SHARED_PART_MIN) => {
            body.slice_ref(records)
        }
        records => Bytes::copy_from_slice(records.as_deref().unwrap_or_default()),
    }
}

impl Partitions {
    /// The broker from which a partition is fetched.
    #[must_use]
    pub fn leader_of(&self, key: PartitionKey) -> Option<BrokerId> {
        let (ReplicaState::Open(partition) | ReplicaState::Truncating(partition, _)) =
            self.entries.get(&key)?.state()
        else {
            return None;
        };
        partition.followed().map(|(leader, _)| leader)
    }

    /// Whether the node is shutting down, and must send no more requests.
    #[must_use]
    pub fn are_closing(&self) -> bool {
        self.lifecycle.queue.stage >= Stage::Closing
    }

    /// Whether a replica is out of sync and lacks committed records, and no produce waits for it. Produces
    /// wait for one that is joining the ISR, and for any below `min.insync.replicas`.
    pub fn is_catching_up(&mut self, now: Mono, key: PartitionKey) -> bool {
        let is_behind = |it: &&mut Partition| it.isr.is_out_of_sync && it.following.joining_until <= now;
        let partition = self.get(key).filter(|it| is_behind(it) && !it.is_unwritable);
        partition.is_some_and(|it| it.log.planned_end() < it.following.leader_hw && !it.is_under_min_isr())
    }

    /// Whether a write or a sync is in flight, after which the partition is marked dirty.
    pub fn is_writing(&mut self, key: PartitionKey) -> bool {
        self.get(key).is_some_and(|partition| partition.safe_end() < partition.log.planned_end())
    }

    pub fn readiness(&mut self, now: Now, node: &Node, key: PartitionKey) -> Readiness {
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else {
            return Readiness::Paused;
        };
        let is_in_sync = partition.isr.members.contains(&node.identity.id);
        let following = &partition.following;
        if partition.assignment.is_throttled
            && !is_in_sync
            && partition.log.end() < following.leader_hw
            && following.joining_until <= now.mono
            && let wait_ms @ 1.. = self.replication.throttles.wait_ms(now.mono, Side::Follower)
        {
            return Readiness::Throttled(wait_ms);
        }
        partition.readiness()
    }

    /// The offsets of the records that are not yet written, or not yet synced if the topic asks for that.
    pub fn write_progress(&mut self, key: PartitionKey) -> Option<Range<Offset>> {
        self.get(key).map(|partition| partition.safe_end()..partition.log.planned_end())
    }

    /// The position for a pipelined fetch, which need not wait for the writes in flight. `None` if the
    /// partition cannot take further records.
    pub fn written_position(&mut self, now: Now, node: &Node, key: PartitionKey) -> Option<Position> {
        match self.readiness(now, node, key) {
            Readiness::Ready(position) => Some(position).filter(|it| it.offset != BEYOND),
            Readiness::Writing => {
                let partition = self.get(key)?;
                Some(partition.position(partition.followed()?.1))
            }
            Readiness::Paused | Readiness::Throttled(_) => None,
        }
    }

    /// Applies a partition's response to a pipelined fetch, for which the leader has read at the entry's
    /// start offset. Returns `None`, and does nothing, unless the response continues the log.
    pub fn replicate_ahead(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        requested: &Position,
        entry: &PartitionData<'_>,
        body: &Bytes,
        effects: &mut Effects,
    ) -> Option<Result<(), ReplicationFailure>> {
        let partition = self.get(key)?;
        let is_plain = entry.error_code == 0 && entry.diverging_epoch.epoch < 0 && entry.hole_end < 0;
        let continues = partition.followed()?.1 == requested.leader_epoch
            && partition.log.planned_end().0 == entry.start_offset
            && !partition.is_unwritable
            && partition.readiness() != Readiness::Paused;
        if !is_plain || !continues {
            return None;
        }
        partition.following.leader_hw = Offset(entry.high_watermark);
        partition.following.leader_start = Offset(entry.log_start_offset);
        Some(self.append_replicated(now, node, key, records_of(entry, body), effects))
    }

    /// Applies a partition's successful response to a fetch from `requested`. `entry` was decoded from
    /// `body`.
    pub fn replicate(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        requested: &Position,
        entry: &PartitionData<'_>,
        body: &Bytes,
        effects: &mut Effects,
    ) -> Result<(), ReplicationFailure> {
        let partition = self.still_at(key, requested)?;
        if partition.is_unwritable {
            partition.following.joining_until = Mono(0);
            self.follow_log_start(node, key, Offset(entry.log_start_offset), effects);
            return Err(ReplicationFailure::Retry);
        }
        if entry.diverging_epoch.epoch >= 0 {
            let theirs = Offset(entry.diverging_epoch.end_offset);
            let own = partition.log.end_offset_for_epoch(LeaderEpoch(entry.diverging_epoch.epoch));
            let to = own.map_or(theirs, |(_, own)| own.min(theirs));
            if !(Offset::ZERO..requested.offset).contains(&to) {
                return Err(ReplicationFailure::Corrupt);
            }
            let to = if bugs::is_injected("KIP-101") { to.min(partition.hw()) } else { to };
            if bugs::is_injected("KAFKA-14704") {
                partition.following.leader_hw = Offset(entry.high_watermark);
                partition.follow_leader();
            }
            self.truncate(node, key, Truncation::back_to(to), effects);
            return Ok(());
        }
        let records = entry.records.as_deref().unwrap_or_default();
        let first = Header::parse(records).ok();
        partition.following.leader_hw = Offset(entry.high_watermark);
        partition.following.leader_start = Offset(entry.log_start_offset);
        if let Some(first) =
            first.filter(|first| first.base < requested.offset && requested.offset <= first.last)
            && partition.log.log_start() == requested.offset
        {
            // The leader's log starts within a batch, whose base offset cannot be fetched.
            self.truncate(node, key, Truncation::restart_at(first.base, records.to_vec()), effects);
            return Ok(());
        }
        // The next fetch needs the leader epoch of a batch after the hole, or it would seem to diverge.
        if let Some(first) =
            first.filter(|it| entry.hole_end > requested.offset.0 && it.size as usize <= records.len())
        {
            if first.base.0 < entry.hole_end || !first.crc_matches(&records[..first.size as usize]) {
                return Err(ReplicationFailure::Corrupt);
            }
            let truncation =
                Truncation::past_hole(requested.offset, Offset(entry.hole_end), records.to_vec());
            self.truncate(node, key, truncation, effects);
            return Ok(());
        }
        if records.is_empty() && entry.hole_end > requested.offset.0 && entry.hole_end >= entry.high_watermark
        {
            // The hole ends the leader's log. As the next leader, this replica must not reuse its offsets.
            let truncation = Truncation::past_hole(requested.offset, Offset(entry.hole_end), Vec::new());
            self.truncate(node, key, truncation, effects);
            return Ok(());
        }
        self.append_replicated(now, node, key, records_of(entry, body), effects)
    }

    /// Deletes the records of an unwritable follower that its leader has deleted.
    fn follow_log_start(&mut self, node: &mut Node, key: PartitionKey, start: Offset, effects: &mut Effects) {
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else { return };
        if start > partition.log.planned_end() {
            self.truncate(node, key, Truncation::restart_at(start, Vec::new()), effects);
        } else if start > partition.log.log_start() {
            partition.following.leader_start = start;
            partition.following.leader_hw = partition.following.leader_hw.max(start);
            partition.follow_leader();
            partition.fire(&mut self.fired);
            self.work(node, key, effects);
            Schedule::mark_changed(self, key);
        }
    }

    /// Handles the leader's log start offset after OFFSET_OUT_OF_RANGE. Returns whether it explains the
    /// error.
    pub fn on_leader_start(
        &mut self,
        node: &mut Node,
        key: PartitionKey,
        requested: &Position,
        start: Offset,
        effects: &mut Effects,
    ) -> Result<bool, ReplicationFailure> {
        let partition = self.still_at(key, requested)?;
        if start > partition.log.end() {
            self.truncate(node, key, Truncation::restart_at(start, Vec::new()), effects);
        }
        Ok(start > requested.offset)
    }

    /// Handles the leader's log end offset after OFFSET_OUT_OF_RANGE, as after an unclean election.
    pub fn on_leader_end(
        &mut self,
        node: &mut Node,
        key: PartitionKey,
        requested: &Position,
        end: Offset,
        effects: &mut Effects,
    ) -> Result<(), ReplicationFailure> {
        self.still_at(key, requested)?;
        if requested.offset == BEYOND || end >= requested.offset {
            return Err(ReplicationFailure::Retry);
        }
        self.truncate(node, key, Truncation::back_to(end), effects);
        Ok(())
    }

    pub(super) fn still_at(
        &mut self,
        key: PartitionKey,
        requested: &Position,
    ) -> Result<&mut Partition, ReplicationFailure> {
        let is_same =
            |at: Position| (at.leader_epoch, at.offset) == (requested.leader_epoch, requested.offset);
        let is_there = |it: &&mut Partition| matches!(it.readiness(), Readiness::Ready(at) if is_same(at));
        self.get(key).filter(is_there).ok_or(ReplicationFailure::Retry)
    }

    /// Appends the leader's batches, and follows its high watermark and log start.
    pub(super) fn append_replicated(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        records: Bytes,
        effects: &mut Effects,
    ) -> Result<(), ReplicationFailure> {
        let partition = self.entries.get_mut(&key).and_then(Entry::open).ok_or(ReplicationFailure::Retry)?;
        let size = records.len() as u64;
        partition.log.enter_age(self.page_cache.age());
        self.page_cache.pass(size);
        node.metrics.replication.bytes_in += size;
        let image = || node.image.partition(key.topic, key.partition);
        if partition.assignment.is_reassigned
            && image().is_some_and(|image| image.adding.contains(&node.identity.id))
        {
            node.metrics.replication.reassignment_bytes_in += size;
        }
        if partition.assignment.is_throttled {
            self.replication.throttles.record(now.mono, Side::Follower, size);
        }
        let planned = if records.is_empty() {
            Ok(())
        } else {
            partition.plan_replicated(now, records, &mut self.spare)
        };
        partition.follow_leader();
        if !partition.isr.is_out_of_sync {
            partition.following.joining_until = Mono(0);
        } else if (Offset(1)..=partition.log.planned_end()).contains(&partition.following.leader_hw) {
            let lag_ms_max = node.identity.config.fixed.replica_lag_time_max_ms;
            partition.following.joining_until = now.mono.after_ms(lag_ms_max);
        }
        if !bugs::is_injected("KAFKA-14334") {
            partition.fire(&mut self.fired);
        }
        if partition.has_queued() && !std::mem::replace(&mut partition.dirty, true) {
            self.dirty.push(key);
        }
        self.schedule.add_changed(partition);
        if partition.log.has_pending_work() {
            self.work(node, key, effects);
        }
        planned
    }
}

impl Partition {
    /// Whether a write up to `end` is a large part of a follower's backlog of committed records.
    pub(in crate::partitions) fn is_bulk_write(&self, end: Offset, size: u64) -> bool {
        // A smaller write costs less than the switch to another thread.
        const SIZE_MIN: u64 = 64 << 10;
        size >= SIZE_MIN && matches!(self.role, Role::Follower(..)) && end < self.following.leader_hw
    }

    /// The leader and its epoch, if this replica follows another broker.
    pub(in crate::partitions) fn followed(&self) -> Option<(BrokerId, LeaderEpoch)> {
        match self.role {
            Role::Follower(leader, epoch) if leader != BrokerId::NONE => Some((leader, epoch)),
            _ => None,
        }
    }

    /// Moves high watermark and log start to the leader's, as far as this log goes.
    pub(in crate::partitions) fn follow_leader(&mut self) {
        let hw = self.following.leader_hw.min(self.safe_end());
        if hw > self.hw() {
            self.log.advance_high_watermark(hw);
        }
        if !self.log.is_held() {
            let start = self.following.leader_start.min(self.hw());
            self.log.delete_records(start).expect("it is not above the high watermark");
        }
    }

    fn readiness(&self) -> Readiness {
        let Some((_, leader_epoch)) = self.followed() else { return Readiness::Paused };
        if self.following.truncation.is_some() || self.following.restore.is_some() || self.log.is_held() {
            return Readiness::Paused;
        }
        if self.is_unwritable {
            let log_start = self.log.log_start();
            let offset = BEYOND;
            let last_epoch = leader_epoch;
            let hw = Offset::NONE;
            return Readiness::Ready(Position { leader_epoch, offset, last_epoch, log_start, hw });
        }
        if self.is_rolling_back {
            return Readiness::Paused;
        }
        if self.safe_end() < self.log.planned_end() {
            return Readiness::Writing;
        }
        Readiness::Ready(self.position(leader_epoch))
    }

    #[inline]
    fn position(&self, leader_epoch: LeaderEpoch) -> Position {
        let offset = self.safe_end();
        let log_start = self.log.log_start();
        let hw = self.hw();
        let last_epoch = match self.epoch_of(Offset(offset.0 - 1)) {
            last if bugs::is_injected("KAFKA-7164") && last.0 + 1 < leader_epoch.0 => LeaderEpoch::NONE,
            _ if bugs::is_injected("KAFKA-10706") => self.epoch_of(offset),
            last => last,
        };
        Position { leader_epoch, offset, last_epoch, log_start, hw }
    }

    /// Queues the complete batches in `records`, up to the first corrupt batch. The batches of one segment
    /// share a buffer.
    fn plan_replicated(
        &mut self,
        now: Now,
        mut records: Bytes,
        spare: &mut Vec<Vec<Bytes>>,
    ) -> Result<(), ReplicationFailure> {
        let mut run: Option<Placement> = None;
        let mut size: usize = 0;
        loop {
            let next = self.plan_batch(now, &records[size..]);
            let goes_on = matches!(&next, Ok(Some((placement, _))) if !placement.rolled);
            if let Some(run) = run.take_if(|_| !goes_on) {
                self.enqueue(run, records.split_to(std::mem::take(&mut size)), spare);
            }
            let Some((placement, batch_size)) = next? else { return Ok(()) };
            let last = placement.last;
            run.get_or_insert(placement).last = last;
            size += batch_size;
        }
    }

    /// Plans the first batch in `bytes`, and returns its placement and size. `None` for a partial batch,
    /// which may end a response.
    fn plan_batch(
        &mut self,
        now: Now,
        bytes: &[u8],
    ) -> Result<Option<(Placement, usize)>, ReplicationFailure> {
        let mut header = match Header::parse(bytes) {
            Ok(header) => header,
            Err(Broken::Short(_)) => return Ok(None),
            Err(Broken::Invalid) => return Err(ReplicationFailure::Corrupt),
        };
        let Some(batch) = bytes.get(..header.size as usize) else { return Ok(None) };
        if !header.crc_matches(batch) {
            return Err(ReplicationFailure::Corrupt);
        }
        // The leader's log was truncated and rewritten while the response was in flight (KAFKA-18723).
        if self.followed().is_none_or(|(_, epoch)| header.epoch > epoch) {
            return Err(ReplicationFailure::Retry);
        }
        if header.magic < 2 {
            // A legacy message has only its last offset.
            header.base =
                self.log.planned_end().clamp(Offset(header.last.0 - i64::from(i32::MAX)), header.last);
        }
        self.log.drop_empty_epoch();
        let placed = self.log.plan_append_as_follower(
            now,
            header.epoch,
            header.base,
            batch.len(),
            &header.info(batch),
        );
        placed.map(|placement| Some((placement, batch.len()))).map_err(|_| ReplicationFailure::Corrupt)
    }
}
