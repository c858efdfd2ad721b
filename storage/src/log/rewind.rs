//! Truncates the last few batches without reads, for an in-sync follower that was slightly ahead of its new
//! leader. Produce requests wait for that follower, and `jobs::truncate` would read the whole segment.
//!
//! For batches above the high watermark it is remembered how segment and producers stood before them. The log
//! goes on in a new segment once the old one is cut: Kafka would serve both where they overlap. Where all
//! that stays is synced, the cut is synced too: that is quick, and the next sync would be of the new segment
//! alone. Otherwise it would wait for all of the segment that is only in memory, so it is left to the roll or
//! the next sync, and the recovery repeats a cut that was lost.
//!
//! Invariant: no offset that a checkpoint, a snapshot or a `.txnindex` refers to is truncated here.

use std::collections::VecDeque;

use protocol::{Now, Offset};

use super::{Log, Rollback};
use crate::segment::Tip;

/// The most batches that can be rewound, at about 300 bytes each.
const BATCHES_MAX: usize = 1024;

/// Where a log has ended in its active segment, and the tip then; oldest first.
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
        (self.end, self.synced_end) = (to, self.synced_end.min(to));
        self.copies += 1;
        let copy = self.copies;
        let segment = self.active_mut();
        (segment.written, segment.copy, segment.complete) = (tip, copy, None);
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
