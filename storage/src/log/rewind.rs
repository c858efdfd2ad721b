//! Truncates the last few batches without reads, for an in-sync follower that was slightly ahead of its new
//! leader. Produce requests wait for that follower, and `jobs::truncate` would read the whole segment.
//!
//! The log keeps the segment and producer state from before each batch above the high watermark. It continues
//! in a new segment only after the old one is truncated, because Kafka would serve both if they overlapped.
//! If all remaining records are synced, the truncation is synced too: that is quick, and the next sync would
//! cover only the new segment. Otherwise a sync would wait for all dirty pages, so it is left to the roll or
//! the next flush, and recovery repeats a lost truncation.
//!
//! Invariant: no offset that a checkpoint, a snapshot or a `.txnindex` refers to is truncated here.

use std::collections::VecDeque;

use protocol::{Now, Offset};

use super::{Log, Rollback};
use crate::segment::Tip;

/// The most batches that can be rewound, at about 300 bytes each.
const BATCHES_MAX: usize = 1024;

/// Earlier log end offsets in the active segment, each with the tip at that time, oldest first.
pub(super) type Ends = VecDeque<(Offset, Tip)>;

impl Log {
    /// Lets a replicated log rewind later appends until they are committed.
    pub fn allow_rewinds(&mut self) {
        self.ends.get_or_insert_default();
    }

    /// Truncates to `to` if a rewind can reach it. No file work may be in flight, and some is pending
    /// afterwards. The returned rollback must be performed before the next append.
    pub fn maybe_rewind(&mut self, to: Offset, now: Now) -> Option<Rollback> {
        let &(_, tip) = self.ends.iter().flatten().find(|(end, _)| *end == to)?;
        let segment = self.active();
        let is_possible = self.planned.is_empty()
            && !self.is_held
            && tip.size > 0
            && to > segment.base.max(self.recovery_point())
            && to >= self.high_watermark
            && self.holes.is_empty()
            && self.epochs.latest().is_none_or(|latest| latest.start <= to)
            && segment.aborted[..segment.aborted_persisted].last().is_none_or(|txn| txn.last < to);
        if !is_possible {
            return None;
        }
        self.end = to;
        self.synced_end = self.synced_end.min(to);
        self.copies += 1;
        let copy = self.copies;
        let segment = self.active_mut();
        segment.written = tip;
        segment.copy = copy;
        segment.complete = None;
        let back = Rollback { must_sync: self.synced_end == to, ..self.roll_back() };
        self.epochs.truncate_from_end(to);
        self.ends = Some(Ends::new());
        self.roll(now);
        Some(back)
    }

    /// Drops the undo state of written batches that can no longer be rewound.
    pub(super) fn confirm(&mut self) {
        let mut upto = self.end;
        if let Some(ends) = &mut self.ends {
            let committed = ends.partition_point(|(end, _)| *end < self.high_watermark);
            ends.drain(..committed.max(ends.len().saturating_sub(BATCHES_MAX)));
            upto = ends.front().map_or(upto, |(end, _)| *end);
        }
        self.producers.confirm(upto);
    }
}
