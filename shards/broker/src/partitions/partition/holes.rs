//! What a fetch gets at a hole.
//!
//! | Reader | While a replica may have the records | Then, absent bytes | Then, corrupt bytes |
//! |---|---|---|---|
//! | Consumer, coordinator | KAFKA_STORAGE_ERROR | The next records | CORRUPT_MESSAGE |
//! | Follower | KAFKA_STORAGE_ERROR | The next records, with `HoleEnd` | The same |
//! | Repair | CORRUPT_MESSAGE, with `HoleEnd` | The same | The same |
//!
//! A tiered log first tries remote storage, except for a follower.

use protocol::{ErrorCode, LeaderEpoch, Offset};

use super::reads::{FetchStep, UnknownEnd};
use super::{Partition, Role};
use crate::messages::partition::{Alternative, FetchParams, FetchResult, FetchedBy};

impl Partition {
    /// The first offset from `from` on that is not in a hole that consumers take for an offset gap.
    pub(in crate::partitions) fn pass_gaps(&self, from: Offset) -> Offset {
        self.log.pass_holes(from, |hole| !hole.has_bytes() && self.log.is_lost(hole))
    }

    #[cold]
    pub(in crate::partitions) fn fetch_at_hole(
        &mut self,
        params: &FetchParams,
        unknown_end: UnknownEnd,
    ) -> FetchStep {
        let end = match params.by {
            FetchedBy::Follower(_) => self.log.pass_lost(params.offset),
            FetchedBy::Repair => params.offset,
            FetchedBy::LeaderOnly | FetchedBy::Consumer { .. } => self.pass_gaps(params.offset),
        };
        if end == params.offset {
            return FetchStep::Done(self.error_at_hole(params, end));
        }
        // The fetch was checked for divergence at its own offset.
        let after = FetchParams { offset: end, last_fetched_epoch: LeaderEpoch::NONE, ..*params };
        let mut step = self.fetch(&after, unknown_end);
        // A follower that passes a hole without a later batch keeps its last epoch, which must not seem to
        // diverge.
        let epoch_end = self.log.end_offset_for_epoch(params.last_fetched_epoch);
        let is_last = end == self.log.end() && epoch_end.is_none_or(|(_, epoch_end)| epoch_end >= end);
        if let (FetchedBy::Follower(_), FetchStep::Done(result)) = (params.by, &mut step)
            && (result.plan.is_some() || is_last)
        {
            result.alternative.get_or_insert(Box::new(Alternative::AfterHole(end)));
        }
        step
    }

    /// The result for a batch at `offset` that is intact neither in the log nor in remote storage.
    #[cold]
    pub(in crate::partitions) fn error_at_hole(&self, params: &FetchParams, offset: Offset) -> FetchResult {
        let hole = self.log.hole_at(offset);
        // Without a hole, the batch is remote, or its corruption has yet to be measured.
        let is_final = hole.map_or(offset < self.log.local_start(), |it| self.log.is_lost(it));
        let end = hole.map_or(offset.plus(1), |hole| hole.end);
        let (error, alternative) = match params.by {
            FetchedBy::Follower(_) => {
                return FetchResult { error: ErrorCode::KafkaStorageError, ..self.empty_result(false) };
            }
            FetchedBy::Repair if hole.is_some() => (ErrorCode::CorruptMessage, Alternative::AfterHole(end)),
            _ if is_final => (ErrorCode::CorruptMessage, Alternative::Corrupt(end)),
            _ => (ErrorCode::KafkaStorageError, Alternative::Corrupt(end)),
        };
        FetchResult { alternative: Some(Box::new(alternative)), ..FetchResult::error(error) }
    }

    /// Any replica serves another's repair up to its log end, and says which offsets it lacks.
    #[cold]
    pub(in crate::partitions) fn validate_repair(&self, offset: Offset) -> Option<FetchResult> {
        let start = self.log.log_start();
        if self.role == Role::Offline || self.following.truncation.is_some() {
            return Some(FetchResult::error(ErrorCode::NotLeaderOrFollower));
        }
        let alternative = (offset < start).then(|| Box::new(Alternative::AfterHole(start)));
        let is_outside = !(start..self.log.end()).contains(&offset);
        is_outside.then(|| FetchResult { alternative, ..FetchResult::error(ErrorCode::OffsetOutOfRange) })
    }
}
