//! Reads from a partition: the file range for a fetch, watches of waiting fetches, and leader epochs.
//!
//! Results are file ranges. A watch fires once: when more records are readable, the fetch offset
//! is deleted, or the role changes. A follower's watch also fires on a new high watermark or log start
//! offset. At the log end that watch belongs to the follower's session, and the follower's next session
//! displaces it. Consumers at the end of a partition share the watch of their shard (`shard_watches`).
//!
//! Invariant: no consumer with a rack waits on a follower that may never get the next record. It would stay
//! there for its `metadata.max.age.ms`, so it gets NOT_LEADER_OR_FOLLOWER and returns to the leader. A client
//! without a rack, such as `replica-verification`, has chosen the follower itself and is served as by Kafka.

use protocol::client::fetch::AbortedTransaction;
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Offset};
use raft::bugs;
use storage::log::UpperBound;
use storage::lookup::Lookup;
use storage::{Located, ReadError, ReadRange};

use super::{Partition, epoch_end_error};
use crate::messages::ids::{CoreId, PartitionKey, Requester};
use crate::messages::partition::{
    Alternative, FetchParams, FetchResult, FetchedBy, FetchingReplica, ReadEnd, Readiness, SessionMember,
    ShardResponse,
};

/// A fetch that waits for more records.
pub(in crate::partitions) struct Watch {
    pub requester: Requester,
    pub end: ReadEnd,
    /// The watch fires when the high watermark passes this offset.
    pub hw: Offset,
    /// The watch fires when the log start offset passes this offset.
    pub from: Offset,
    /// The readable end when the watch was left.
    pub seen: Offset,
    /// The follower whose session is the requester, if that is a session.
    follower: BrokerId,
}

/// The memory that a watch uses, in bytes.
pub const WATCH_SIZE: usize = size_of::<Watch>();

/// A watch that has fired.
pub enum Fired {
    Request(Requester),
    /// This shard's snapshot of an idle partition is stale. Has its high watermark if consumers waited there.
    Shard(CoreId, PartitionKey, Option<Offset>),
}

pub enum FetchStep {
    Done(FetchResult),
    /// Where the first batch begins, or the offset at which the range ends, must be found by reading the file
    /// first.
    Lookup(Box<Lookup>),
}

/// What a `read_committed` fetch does if the end offset of its byte range is not cached.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum UnknownEnd {
    LookUp,
    /// The look-up was already done. Listing too many aborted transactions is harmless.
    Overestimate,
}

impl Partition {
    /// How far a reader may read.
    #[must_use]
    pub fn end_for(&self, end: ReadEnd) -> Offset {
        match end {
            ReadEnd::LastStable if bugs::is_injected("KAFKA-9807") => {
                self.log.first_unstable_offset().unwrap_or(self.log.end())
            }
            ReadEnd::LastStable => self.log.last_stable_offset(),
            ReadEnd::HighWatermark => self.hw(),
            ReadEnd::LogEnd => self.log.end(),
        }
    }

    /// Returns the result for a fetch that reached the wrong broker, is out of range, or has diverged.
    #[inline(always)]
    pub(in crate::partitions) fn validate_fetch(&self, params: &FetchParams) -> Option<FetchResult> {
        if let FetchedBy::Repair = params.by {
            return self.validate_repair(params.offset);
        }
        if let Err(code) = self.check_leader(params.leader_epoch) {
            let serves = match params.by {
                FetchedBy::Consumer { neighbour: Some(_) } if !self.is_keeping_up() => {
                    self.serves_as_follower() && params.offset < self.end_for(params.end())
                }
                FetchedBy::Consumer { .. } => self.serves_as_follower(),
                FetchedBy::LeaderOnly | FetchedBy::Follower(_) | FetchedBy::Repair => false,
            };
            if code != ErrorCode::NotLeaderOrFollower || !serves {
                return Some(FetchResult::error(code));
            }
        }
        if params.offset < self.log.log_start() {
            return Some(FetchResult::error(ErrorCode::OffsetOutOfRange));
        }
        if params.last_fetched_epoch.0 >= 0 {
            match self.diverging(params) {
                Ok(None) => {}
                Ok(Some((epoch, end))) => {
                    let alternative = Some(Box::new(Alternative::Diverging(epoch, end)));
                    return Some(FetchResult { alternative, ..self.empty_result(false) });
                }
                Err(code) => return Some(FetchResult::error(code)),
            }
        }
        // An offset beyond the log end offset can be valid: a new leader may still be writing records that it
        // fetched as a follower, and a follower's log may end below the leader's high watermark.
        let is_beyond = params.offset > self.log.end()
            && params.offset > self.isr.epoch_start.max(self.following.leader_hw);
        is_beyond.then(|| FetchResult::error(ErrorCode::OffsetOutOfRange))
    }

    /// Whether this replica is a follower that consumers may read from (KIP-392).
    pub(in crate::partitions) fn serves_as_follower(&self) -> bool {
        self.followed().is_some() && self.following.truncation.is_none()
    }

    /// Whether this follower can expect the next committed record. Whatever else stops its fetches also takes
    /// it out of the ISR.
    pub(in crate::partitions) fn is_keeping_up(&self) -> bool {
        !self.is_unwritable && !self.isr.is_out_of_sync
    }

    /// Locates the records for a fetch.
    pub fn fetch(&mut self, params: &FetchParams, unknown_end: UnknownEnd) -> FetchStep {
        if let Some(result) = self.validate_fetch(params) {
            return FetchStep::Done(result);
        }
        self.locate(params, unknown_end)
    }

    /// Locates the records for a valid fetch.
    #[inline(always)]
    pub(in crate::partitions) fn locate(
        &mut self,
        params: &FetchParams,
        unknown_end: UnknownEnd,
    ) -> FetchStep {
        let limit = self.end_for(params.end());
        let offset = params.offset;
        if offset >= limit {
            return FetchStep::Done(self.empty_result(params.committed));
        }
        let Ok(most) = u32::try_from(self.size_max_for(params)) else {
            return FetchStep::Done(FetchResult::error(ErrorCode::UnknownServerError));
        };
        match self.log.locate(offset, most, limit, true) {
            Ok(Located::Empty) => FetchStep::Done(self.empty_result(params.committed)),
            Ok(Located::Lookup(lookup)) => FetchStep::Lookup(lookup),
            Ok(Located::Range(mut range)) => {
                let mut result = self.empty_result(false);
                if let FetchedBy::Follower(FetchingReplica { needs_end: true, .. }) = params.by
                    && let Some(end) = self.log.end_at_batch(&mut range)
                {
                    result.end = end;
                    result.is_end_exact = true;
                }
                if params.committed {
                    if self.log.may_hide_marker(offset..range.segment.base.plus(range.segment_span.into())) {
                        return FetchStep::Done(self.error_at_hole(params, offset));
                    }
                    match self.aborted_in(&range, params.offset, limit, unknown_end) {
                        Ok(aborted) => result.aborted = Some(aborted),
                        Err(lookup) => return FetchStep::Lookup(lookup),
                    }
                }
                result.plan = Some(range);
                FetchStep::Done(result)
            }
            Err(_) if self.log.config().tiering.is_some() && self.is_remote(params, offset) => {
                FetchStep::Done(self.remote_result(params))
            }
            Err(ReadError::OutOfRange) => FetchStep::Done(FetchResult::error(ErrorCode::OffsetOutOfRange)),
            Err(ReadError::Corrupt) => self.fetch_at_hole(params, unknown_end),
        }
    }

    /// Whether a fetch that the local log cannot serve belongs to the remote tier. A consumer may also find
    /// the records of a hole there.
    fn is_remote(&self, params: &FetchParams, offset: Offset) -> bool {
        offset < self.log.local_start() || !matches!(params.by, FetchedBy::Follower(_))
    }

    /// The aborted transactions that overlap `range`, between the offsets `from` and `limit`. Returns a
    /// lookup instead if the range's end offset must first be read from disk.
    #[inline(never)]
    fn aborted_in(
        &mut self,
        range: &ReadRange,
        from: Offset,
        limit: Offset,
        unknown_end: UnknownEnd,
    ) -> Result<Box<[AbortedTransaction]>, Box<Lookup>> {
        let bound = self.log.upper_bound_of(range);
        let (UpperBound::Tight(end) | UpperBound::Loose(end)) = bound;
        let end = end.min(limit);
        if matches!(bound, UpperBound::Loose(_))
            && unknown_end == UnknownEnd::LookUp
            && self.log.aborted(from, end).any(|txn| txn.first > from)
            && let Some(lookup) = self.log.look_up_end(range)
        {
            return Err(lookup);
        }
        let aborted = self.log.aborted(from, end);
        Ok(aborted
            .map(|txn| AbortedTransaction { producer_id: txn.producer_id.0, first_offset: txn.first.0 })
            .collect())
    }

    /// A result without records. For `read_committed` it has an empty list of aborted transactions.
    pub(in crate::partitions) fn empty_result(&self, committed: bool) -> FetchResult {
        FetchResult {
            error: ErrorCode::None,
            hw: self.hw(),
            lso: self.log.last_stable_offset(),
            log_start: self.log.log_start(),
            plan: None,
            tail: None,
            alternative: None,
            readiness: Readiness::Final,
            idle: None,
            aborted: committed.then(Box::default),
            end: self.log.end(),
            is_end_exact: false,
            preferred: BrokerId::NONE,
            is_throttled: false,
            is_reassigned: self.assignment.is_reassigned,
        }
    }

    /// The epoch and end offset at which the client's log diverges, if it does (KIP-595).
    fn diverging(&self, params: &FetchParams) -> Result<Option<(LeaderEpoch, Offset)>, ErrorCode> {
        let Some((epoch, end)) = self.log.end_offset_for_epoch(params.last_fetched_epoch) else {
            return Err(ErrorCode::OffsetOutOfRange);
        };
        let is_unknown = epoch < params.last_fetched_epoch && !bugs::is_injected("KAFKA-6361");
        Ok((is_unknown || end < params.offset).then_some((epoch, end)))
    }

    /// Finalizes a fetch result, and leaves a watch if it has too few bytes.
    #[inline(always)]
    pub(in crate::partitions) fn maybe_watch(
        &mut self,
        params: &FetchParams,
        requester: Requester,
        result: &mut FetchResult,
        fired: &mut Vec<Fired>,
    ) {
        if result.error != ErrorCode::None {
            return;
        }
        let found = result.plan.as_ref().map_or(0, |plan| plan.len);
        let mut from = params.offset;
        let mut hw = Offset(i64::MAX);
        if let FetchedBy::Follower(replica) = &params.by {
            from = result.log_start;
            // A follower's high watermark goes no further than its log.
            if result.hw < params.offset {
                hw = result.hw;
            }
            result.is_throttled = self.assignment.is_throttled;
            if !self.deletions.is_empty() && (Offset::ZERO..from).contains(&replica.log_start) {
                result.readiness = Readiness::Urgent;
            } else if let Some(SessionMember { id, index }) = replica.session
                && params.watch_below > 0
                && params.offset == self.log.end()
                && result.alternative.is_none()
            {
                result.readiness = Readiness::Idle;
                let session = Requester::of_session(requester.core, id.get(), index);
                return self.watch_for_session(replica, session, fired);
            }
        }
        if i64::from(found) < i64::from(params.watch_below)
            && result.readiness != Readiness::Urgent
            && result.idle.is_none()
        {
            let end = params.end();
            self.watches.push(Watch {
                requester,
                end,
                hw,
                from,
                seen: self.end_for(end),
                follower: BrokerId::NONE,
            });
            result.readiness = Readiness::Watching;
        }
    }

    /// Leaves the watch of a follower's session. A new fetch displaces the watches of the follower's other
    /// sessions, which are gone or about to forget the partition. They fire in case neither is so, and the
    /// retries that this causes displace nothing.
    #[inline]
    fn watch_for_session(&mut self, replica: &FetchingReplica, requester: Requester, fired: &mut Vec<Fired>) {
        if self.watches.iter().any(|watch| watch.follower == replica.id) {
            let is_displaced =
                |it: &mut Watch| it.requester == requester || (replica.is_fresh && it.follower == replica.id);
            let others = self.watches.extract_if(.., is_displaced).filter(|it| it.requester != requester);
            fired.extend(others.map(|watch| Fired::Request(watch.requester)));
        }
        let hw = self.hw();
        let from = self.log.log_start();
        let seen = self.log.end();
        self.watches.push(Watch { requester, end: ReadEnd::LogEnd, hw, from, seen, follower: replica.id });
    }

    /// Removes the watches of a completed fetch. Returns whether there were any.
    pub fn unwatch(&mut self, requester: Requester) -> bool {
        let before = self.watches.len();
        self.watches.retain(|watch| watch.requester != requester);
        self.watches.len() < before
    }

    pub(in crate::partitions) fn fire_all(&mut self, fired: &mut Vec<Fired>) {
        fired.extend(self.watches.drain(..).map(|watch| Fired::Request(watch.requester)));
        self.shard_watch.iter_mut().for_each(|watch| watch.fire(fired));
    }

    /// Fires the watches whose readable end has advanced or whose fetch offset was deleted, and all those of
    /// a follower that does not keep up.
    pub fn fire(&mut self, fired: &mut Vec<Fired>) {
        self.fire_shard_watch(fired);
        if self.watches.is_empty() {
            return;
        }
        if !self.is_keeping_up() && self.followed().is_some() {
            return self.fire_all(fired);
        }
        let hw = self.hw();
        let start = self.log.log_start();
        let mut watches = std::mem::take(&mut self.watches);
        watches.retain(|watch| {
            let keep = self.end_for(watch.end) <= watch.seen && hw <= watch.hw && start <= watch.from;
            if !keep {
                fired.push(Fired::Request(watch.requester));
            }
            keep
        });
        self.watches = watches;
    }
}

impl FetchResult {
    #[must_use]
    pub fn error(error: ErrorCode) -> Self {
        Self {
            error,
            hw: Offset::NONE,
            lso: Offset::NONE,
            log_start: Offset::NONE,
            plan: None,
            tail: None,
            alternative: None,
            readiness: Readiness::Final,
            idle: None,
            aborted: None,
            end: Offset::NONE,
            is_end_exact: false,
            preferred: BrokerId::NONE,
            is_throttled: false,
            is_reassigned: false,
        }
    }
}

impl Partition {
    /// The leader epoch that an offset was written in, -1 where it is not known.
    #[must_use]
    pub fn epoch_of(&self, offset: Offset) -> LeaderEpoch {
        self.log.epochs().epoch_for(offset).unwrap_or(LeaderEpoch::NONE)
    }

    /// Handles OffsetForLeaderEpoch.
    #[must_use]
    pub fn epoch_end(&self, current: LeaderEpoch, epoch: LeaderEpoch) -> ShardResponse {
        match self.check_leader(current) {
            Err(code) => epoch_end_error(code),
            Ok(_) => {
                let (leader_epoch, end_offset) =
                    self.log.end_offset_for_epoch(epoch).unwrap_or((LeaderEpoch::NONE, Offset::NONE));
                ShardResponse::OffsetForLeaderEpoch { error: ErrorCode::None, leader_epoch, end_offset }
            }
        }
    }
}
