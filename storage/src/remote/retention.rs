//! Remote retention as a leader decides it: where the log start may move, and which remote segments may then
//! be deleted.
//!
//! Invariants:
//! - Only finished segments of the leader's own lineage move the log start, and never beyond the high
//!   watermark.
//! - Each record counts once towards `retention.bytes`, however many copies of it the two tiers hold.
//! - No call looks at more than [`LOOKAHEAD_COUNT`] segments.

use protocol::{Offset, Timestamp, Uuid};

use super::{Position, RemoteLog, RemoteSegment, SegmentState};
use crate::epochs::Epochs;

/// How far a decision looks ahead. The segments beyond it are left to the next decision, which follows once
/// this one has been carried out.
pub const LOOKAHEAD_COUNT: usize = 2048;

/// The local log of the leader.
#[derive(Clone, Copy)]
pub struct Lineage<'a> {
    pub epochs: &'a Epochs,
    pub log_start: Offset,
    pub high_watermark: Offset,
    pub end: Offset,
}

/// A backward scan from the newest remote segment, until the sizes add up to `retention.bytes`.
#[derive(Clone, Copy, Debug)]
pub struct SizeWalk {
    pub retention_bytes: u64,
    /// The records from this offset on are counted in `counted_bytes`.
    counted_from: Offset,
    counted_bytes: u64,
    /// Segments from here on have been visited.
    visited_from: Position,
}

#[derive(Clone, Copy, Debug)]
pub enum Walked {
    /// The log start offset that `retention.bytes` requires. It may equal the current log start offset.
    Done(Offset),
    Paused(SizeWalk),
}

impl Lineage<'_> {
    fn has(&self, segment: &RemoteSegment) -> bool {
        segment.is_finished() && segment.last < self.end && segment.belongs_to(self.epochs)
    }

    /// The log start offset that results from deleting the segments whose newest record is older than
    /// `limit`.
    #[must_use]
    pub fn start_by_time(&self, remote: &RemoteLog, limit: Timestamp) -> Offset {
        let own =
            remote.finished_from(self.log_start).take(LOOKAHEAD_COUNT).filter(|segment| self.has(segment));
        let expired = own.take_while(|it| it.max_timestamp < limit && it.last < self.high_watermark);
        expired.fold(self.log_start, |start, segment| start.max(segment.last.plus(1)))
    }

    /// Starts the scan by counting the local segments that begin after the last copied offset. `local` has
    /// each local segment's base offset and size.
    #[must_use]
    pub fn begin_size_walk(
        &self,
        remote: &RemoteLog,
        local: impl Iterator<Item = (Offset, u32)>,
        retention_bytes: u64,
    ) -> SizeWalk {
        let counted_from = remote.highest_copied(self.epochs).map_or(Offset::ZERO, |last| last.plus(1));
        let uncopied = local.filter(|(base, _)| *base >= counted_from);
        let counted_bytes = uncopied.map(|(_, size_bytes)| u64::from(size_bytes)).sum();
        SizeWalk { retention_bytes, counted_from, counted_bytes, visited_from: (counted_from, Uuid::ZERO) }
    }

    /// As in Kafka, a segment expires only if the log still has `retention.bytes` without it. Pauses after
    /// `count_max` segments.
    #[must_use]
    pub fn walk(&self, remote: &RemoteLog, mut walk: SizeWalk, count_max: usize) -> Walked {
        if walk.counted_bytes + remote.finished_bytes <= walk.retention_bytes {
            return Walked::Done(self.log_start);
        }
        for (count, (position, entry)) in remote.entries.range(..walk.visited_from).rev().enumerate() {
            let segment = &entry.segment;
            if entry.reach < self.log_start {
                break;
            }
            if count == count_max {
                return Walked::Paused(walk);
            }
            walk.visited_from = *position;
            if !self.has(segment) || segment.base >= walk.counted_from {
                continue;
            }
            let end = segment.last.plus(1);
            if walk.counted_bytes >= walk.retention_bytes && end <= self.high_watermark {
                // A segment that overlaps a newer one is kept as long as any of its records is retained.
                return Walked::Done(end.min(walk.counted_from).max(self.log_start));
            }
            // Sizes of single records are not known, so an overlap counts in proportion to its offsets.
            let new = end.min(walk.counted_from).0 - segment.base.0;
            let all = end.0 - segment.base.0;
            walk.counted_bytes += (u128::from(segment.size_bytes) * new as u128 / all.max(1) as u128) as u64;
            walk.counted_from = segment.base;
        }
        Walked::Done(self.log_start)
    }

    /// The finished segments to delete, oldest first: those below the log start offset, and those whose
    /// records are older than `limit` and whose leader epochs all precede the log's first epoch. Old epochs
    /// alone do not justify a deletion, because a replica that has lost its directory also starts a new epoch
    /// history.
    pub fn expired<'r>(
        &self,
        remote: &'r RemoteLog,
        limit: Option<Timestamp>,
    ) -> impl Iterator<Item = &'r RemoteSegment> {
        // If the leader epoch cache starts above the log start offset, it is incomplete and cannot show that
        // a segment is outdated.
        let first = self.epochs.entries().first().copied().filter(|first| first.start <= self.log_start);
        let log_start = self.log_start;
        let is_outdated = move |segment: &RemoteSegment| {
            Some(segment.max_timestamp) < limit
                && first.is_some_and(|first| segment.epochs().all(|it| it.epoch < first.epoch))
        };
        remote
            .finished()
            .take(LOOKAHEAD_COUNT)
            .filter(move |segment| segment.last < log_start || is_outdated(segment))
    }

    /// The segments whose deletion must be resumed, and abandoned copies. Another broker may still finish
    /// such a copy, and replicas would then rely on it, or its COPY_SEGMENT_FINISHED may have been lost. So
    /// it is deleted only when finished segments have all of its offsets from the log start on.
    pub fn unfinished<'r>(&self, remote: &'r RemoteLog) -> impl Iterator<Item = &'r RemoteSegment> {
        let needed = self.log_start..Offset(i64::MAX);
        let unfinished = remote.unfinished().take(LOOKAHEAD_COUNT);
        unfinished
            .filter(move |it| it.state == SegmentState::DeleteStarted || remote.covers(it, needed.clone()))
    }
}
