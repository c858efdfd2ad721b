//! Reading from a partition: what a fetch may read and where it lies, watches for those who want more, leader epochs.
//!
//! Says ranges of files, never bytes. A watch fires once: when there is more to read, what was found is deleted, or the
//! partition has another role; a follower's also when there is a high watermark or a log start that it does not know.

use protocol::client::fetch::AbortedTransaction;
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Offset};
use raft::bugs;
use storage::log::UpperBound;
use storage::lookup::Lookup;
use storage::{Located, ReadError, ReadRange};

use super::partition::{Partition, epoch_end_error};

use crate::messages::ids::Requester;
use crate::messages::partition::{
    Alternative, FetchParams, FetchResult, FetchedBy, ReadEnd, Readiness, ShardResponse,
};

/// Somebody waits for more to read.
pub(super) struct Watch {
    pub requester: Requester,
    /// -1 for who is none.
    pub follower: BrokerId,
    pub end: ReadEnd,
    /// It fires when the high watermark passes this,
    pub hw: Offset,
    /// or the log start this.
    pub from: Offset,
    /// The readable end when the watch was left.
    pub seen: Offset,
}

/// What a watch takes of its partition's memory.
pub const WATCH_SIZE: usize = size_of::<Watch>();

/// What came of a fetch.
pub enum FetchStep {
    /// The answer.
    Done(FetchResult),
    /// Where the first batch begins, or the offset at which the range ends, must be found by reading the file first.
    Lookup(Box<Lookup>),
}

/// What a read_committed fetch does if memory does not know the offset at which its range ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum UnknownEnd {
    LookUp,
    /// It has had its look-up. Listing too many aborted transactions is harmless.
    Overestimate,
}

impl Partition {
    /// How far a reader may read.
    #[must_use]
    pub fn end_for(&self, end: ReadEnd) -> Offset {
        match end {
            ReadEnd::LastStable if bugs::is_back("KAFKA-9807") => {
                self.log.first_unstable_offset().unwrap_or(self.log.end())
            }
            ReadEnd::LastStable => self.log.last_stable_offset(),
            ReadEnd::HighWatermark => self.hw(),
            ReadEnd::LogEnd => self.log.end(),
        }
    }

    /// The row for a fetch that has come to the wrong broker, or whose offset is not of this log.
    #[inline]
    pub(super) fn objection(&self, ask: &FetchParams) -> Option<FetchResult> {
        if let Err(code) = self.check_leader(ask.leader_epoch) {
            let serves = matches!(ask.by, FetchedBy::Consumer { .. })
                && self.followed().is_some()
                && self.following.cut.is_none();
            if code != ErrorCode::NotLeaderOrFollower || !serves {
                return Some(FetchResult::error(code));
            }
        }
        if ask.offset < self.log.log_start() {
            return Some(FetchResult::error(ErrorCode::OffsetOutOfRange));
        }
        if ask.last_fetched_epoch.0 >= 0 {
            match self.diverging(ask) {
                Ok(None) => {}
                Ok(Some((epoch, end))) => {
                    let alternative = Some(Box::new(Alternative::Diverging(epoch, end)));
                    return Some(FetchResult { alternative, ..self.row(false) });
                }
                Err(code) => return Some(FetchResult::error(code)),
            }
        }
        // A new leader may still be writing what it has fetched, and a follower may know that more is committed than it has.
        let is_beyond =
            ask.offset > self.log.end() && ask.offset > self.isr.epoch_start.max(self.following.leader_hw);
        is_beyond.then(|| FetchResult::error(ErrorCode::OffsetOutOfRange))
    }

    /// The first offset from this one on that lies in no hole.
    pub(super) fn behind_holes(&self, from: Offset) -> Offset {
        // In the order of their offsets.
        self.log
            .holes()
            .iter()
            .fold(from, |from, hole| if (hole.from..hole.end).contains(&from) { hole.end } else { from })
    }

    /// Finds what a fetch may read.
    pub fn fetch(&mut self, ask: &FetchParams, unknown_end: UnknownEnd) -> FetchStep {
        if let Some(row) = self.objection(ask) {
            return FetchStep::Done(row);
        }
        let limit = self.end_for(ask.end());
        let mut offset = ask.offset;
        if ask.end() == ReadEnd::LogEnd {
            let behind = self.behind_holes(offset);
            if offset < behind && behind < limit && self.isr.maybe_give_up(behind) {
                offset = behind;
            }
        }
        if offset >= limit {
            return FetchStep::Done(self.row(ask.committed));
        }
        let Ok(most) = u32::try_from(ask.max_bytes) else {
            return FetchStep::Done(FetchResult::error(ErrorCode::UnknownServerError));
        };
        match self.log.locate(offset, most, limit, true) {
            Ok(Located::Empty) => FetchStep::Done(self.row(ask.committed)),
            Ok(Located::Lookup(lookup)) => FetchStep::Lookup(lookup),
            Ok(Located::Range(range)) => {
                let mut row = self.row(false);
                if ask.committed {
                    match self.aborted_in(&range, ask.offset, limit, unknown_end) {
                        Ok(aborted) => row.aborted = Some(aborted),
                        Err(lookup) => return FetchStep::Lookup(lookup),
                    }
                }
                row.plan = Some(range);
                FetchStep::Done(row)
            }
            Err(_) if self.log.config().tiering.is_some() && self.is_remote(ask, offset) => {
                FetchStep::Done(self.remote_row(ask))
            }
            Err(ReadError::OutOfRange) => FetchStep::Done(FetchResult::error(ErrorCode::OffsetOutOfRange)),
            Err(ReadError::Damaged) => FetchStep::Done(FetchResult::corrupt(self.behind_holes(offset))),
        }
    }

    /// Whether a fetch that the local log cannot serve belongs to the remote tier. A consumer may also find the records of a hole there.
    fn is_remote(&self, ask: &FetchParams, offset: Offset) -> bool {
        offset < self.log.local_start() || ask.end() != ReadEnd::LogEnd
    }

    /// The aborted transactions that reach into `range`, which begins at `from` and lies below `limit`; or the look-up that has to
    /// come first.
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

    /// A row without records. Whoever reads committed hears of what was aborted, even if that is nothing.
    pub(super) fn row(&self, committed: bool) -> FetchResult {
        FetchResult {
            error: ErrorCode::None,
            hw: self.hw(),
            lso: self.log.last_stable_offset(),
            log_start: self.log.log_start(),
            plan: None,
            alternative: None,
            readiness: Readiness::Final,
            aborted: committed.then(Box::default),
            end: self.log.end(),
            preferred: BrokerId::NONE,

            is_throttled: false,
        }
    }

    /// Where the client's log and this one part ways (KIP-595), if they do.
    fn diverging(&self, ask: &FetchParams) -> Result<Option<(LeaderEpoch, Offset)>, ErrorCode> {
        let Some((epoch, end)) = self.log.end_offset_for_epoch(ask.last_fetched_epoch) else {
            return Err(ErrorCode::OffsetOutOfRange);
        };
        let is_unknown = epoch < ask.last_fetched_epoch && !bugs::is_back("KAFKA-6361");
        Ok((is_unknown || end < ask.offset).then_some((epoch, end)))
    }

    /// A row is about to be given to a fetch. One that has not found enough leaves a watch.
    pub(super) fn hand_out(&mut self, ask: &FetchParams, requester: Requester, row: &mut FetchResult) {
        if row.error != ErrorCode::None {
            return;
        }
        let found = row.plan.as_ref().map_or(0, |plan| plan.len);
        let (mut follower, mut from, mut hw) = (BrokerId::NONE, ask.offset, Offset(i64::MAX));
        if let FetchedBy::Follower(replica) = &ask.by {
            (follower, from) = (replica.id, row.log_start);
            // A follower's high watermark goes no further than its log.
            if replica.hw < ask.offset {
                hw = replica.hw.max(row.hw);
            }
            let is_awaited = !self.deletions.is_empty() && (Offset::ZERO..from).contains(&replica.log_start);
            if is_awaited {
                row.readiness = Readiness::Urgent;
            }
            row.is_throttled = self.is_throttled;
        }
        if i64::from(found) < i64::from(ask.watch_below) && row.readiness != Readiness::Urgent {
            let end = ask.end();
            self.watches.push(Watch { requester, follower, end, hw, from, seen: self.end_for(end) });
            row.readiness = Readiness::Watching;
        }
    }

    /// Drops the watches of a fetch that is over; answers whether there were any.
    pub fn unwatch(&mut self, requester: Requester) -> bool {
        let before = self.watches.len();
        self.watches.retain(|watch| watch.requester != requester);
        self.watches.len() < before
    }

    /// Hands out all watches.
    pub(super) fn fire_all(&mut self, fired: &mut Vec<Requester>) {
        fired.extend(self.watches.drain(..).map(|watch| watch.requester));
    }

    /// Hands out the watches whose readable end has moved, or that read what is deleted by now.
    pub fn fire(&mut self, fired: &mut Vec<Requester>) {
        if self.watches.is_empty() {
            return;
        }
        let (hw, start, mut watches) = (self.hw(), self.log.log_start(), std::mem::take(&mut self.watches));
        watches.retain(|watch| {
            let keep = self.end_for(watch.end) <= watch.seen && hw <= watch.hw && start <= watch.from;
            if !keep {
                fired.push(watch.requester);
            }
            keep
        });
        self.watches = watches;
    }
}

impl FetchResult {
    /// See [`Alternative::Corrupt`].
    #[cold]
    pub(super) fn corrupt(end: Offset) -> Self {
        Self {
            alternative: Some(Box::new(Alternative::Corrupt(end))),
            ..Self::error(ErrorCode::KafkaStorageError)
        }
    }

    /// A row that is only an error.
    #[must_use]
    pub fn error(error: ErrorCode) -> Self {
        Self {
            error,
            hw: Offset::NONE,
            lso: Offset::NONE,
            log_start: Offset::NONE,
            plan: None,
            alternative: None,
            readiness: Readiness::Final,
            aborted: None,
            end: Offset::NONE,
            preferred: BrokerId::NONE,

            is_throttled: false,
        }
    }
}

impl Partition {
    /// The leader epoch that an offset was written in, -1 where it is not known.
    #[must_use]
    pub fn epoch_of(&self, offset: Offset) -> LeaderEpoch {
        self.log.epochs().epoch_for(offset).unwrap_or(LeaderEpoch::NONE)
    }

    /// Answers OffsetForLeaderEpoch.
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
