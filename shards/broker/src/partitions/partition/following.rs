//! A follower's log: its fetch position, the batches that it takes from the leader, and the truncation that
//! it may wait for. `data_path/following.rs` has the invariants.

use bytes::Bytes;
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Mono, Now, Offset};
use raft::bugs;
use storage::Placement;
use storage::batch::{Broken, Header};
use storage::jobs::truncate::RemoteStart;

use super::{Partition, Role};
use crate::messages::ids::Token;

/// No log reaches this offset. A fetch from it acknowledges nothing, and returns the end offset of its last
/// fetched epoch.
pub const BEYOND: Offset = Offset(1 << 62);

/// What a follower knows within one leader epoch.
#[derive(Default)]
pub(in crate::partitions) struct Following {
    /// The high watermark in the leader's last response without divergence.
    pub leader_hw: Offset,
    pub leader_start: Offset,
    /// Starts as soon as no operation is in flight.
    pub truncation: Option<Box<Truncation>>,
    /// The store request for which a restart from the remote tier waits.
    pub restore: Option<Token>,
    /// Until then the leader's high watermark may wait for this follower, although it is out of sync: it has
    /// caught up within `replica.lag.time.max.ms`.
    pub joining_until: Mono,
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

/// Whether a follower can fetch. The partition is added to `Replication::dirty`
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

pub(in crate::partitions) struct Truncation {
    /// The highest log end offset after the truncation.
    pub to: Offset,
    /// For a full truncation, the batches that the new log starts with.
    pub restart_with: Option<Vec<u8>>,
    /// Set if the records before `to` are in remote storage: the leader epochs and producer state at that
    /// offset.
    pub remote: Option<RemoteStart>,
    /// Set if the leader has a hole at `to`, the log end offset: the hole's end, and the batches after it.
    pub hole: Option<(Offset, Vec<u8>)>,
}

impl ReplicationFailure {
    /// The error to log if the failure lasts.
    #[must_use]
    pub fn error(self) -> ErrorCode {
        if self == Self::Corrupt { ErrorCode::CorruptMessage } else { ErrorCode::None }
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

    pub(in crate::partitions) fn readiness(&self) -> Readiness {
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
    pub(in crate::partitions) fn position(&self, leader_epoch: LeaderEpoch) -> Position {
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
    pub(in crate::partitions) fn plan_replicated(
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

impl Truncation {
    pub fn back_to(to: Offset) -> Self {
        Self { to, restart_with: None, remote: None, hole: None }
    }

    pub fn restart_at(to: Offset, records: Vec<u8>) -> Self {
        Self { restart_with: Some(records), ..Self::back_to(to) }
    }

    pub fn after_remote(to: Offset, start: RemoteStart) -> Self {
        Self { remote: Some(start), ..Self::restart_at(to, Vec::new()) }
    }

    pub fn past_hole(from: Offset, end: Offset, records: Vec<u8>) -> Self {
        Self { hole: Some((end, records)), ..Self::back_to(from) }
    }
}
