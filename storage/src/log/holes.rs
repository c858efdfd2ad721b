//! The holes of a log, and what is known of their records on the other replicas.
//!
//! Invariants:
//! - Holes are sorted by offset, and end above the log start offset.
//! - A hole without bytes is at the end of its segment.

use std::ops::Range;

use protocol::{Offset, Timestamp};

use super::Log;

/// Part of a log that cannot be read: a gap where acknowledged records were.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Hole {
    /// First offset that is missing.
    pub from: Offset,
    /// The first readable offset after the hole.
    pub end: Offset,
    /// The base offset of the segment in which the corruption starts.
    pub segment: Offset,
    /// The position of the corruption.
    pub position: u32,
    /// The position of the next valid batch, or the segment's size if there is none.
    pub position_end: u32,
}

impl Hole {
    /// Whether corrupt bytes are in the hole's place. Otherwise its records are missing at a segment's end.
    #[must_use]
    pub fn has_bytes(&self) -> bool {
        self.position < self.position_end
    }

    #[must_use]
    pub fn contains(&self, offset: Offset) -> bool {
        (self.from..self.end).contains(&offset)
    }

    /// Ignores `from`, which a read lowers when it crosses an offset gap before the hole.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        (self.segment, self.position, self.end) == (other.segment, other.position, other.end)
    }
}

impl Log {
    /// The unreadable ranges, sorted by offset.
    #[must_use]
    pub fn holes(&self) -> &[Hole] {
        &self.holes
    }

    #[must_use]
    pub fn hole_at(&self, offset: Offset) -> Option<&Hole> {
        self.holes.iter().find(|hole| hole.contains(offset))
    }

    /// Records corruption that a read has found. Returns whether the hole is new.
    pub fn mark_hole(&mut self, hole: Hole) -> bool {
        self.cached_locations.clear();
        if hole.end <= self.log_start {
            let cleared = self.segment_index(hole.segment).map(|at| (self.segments[at].id(), hole));
            self.cleared_holes.extend(cleared.filter(|cleared| !self.cleared_holes.contains(cleared)));
            return false;
        }
        if self.holes.iter().any(|known| known.from <= hole.from && hole.end <= known.end) {
            return false;
        }
        self.holes.retain(|known| known.from < hole.from || hole.end < known.end);
        let at = self.holes.partition_point(|known| known.from < hole.from);
        self.holes.insert(at, hole);
        true
    }

    /// Whether no assigned replica can supply the hole's records. Until then, all readers wait. It is not
    /// stored: each run finds out again.
    #[must_use]
    pub fn is_lost(&self, hole: &Hole) -> bool {
        self.lost_holes.iter().any(|lost| lost.is_same(hole))
    }

    pub fn set_lost(&mut self, holes: Vec<Hole>) {
        self.lost_holes.retain(|hole| hole.end <= self.log_start);
        self.lost_holes.extend(holes);
    }

    /// Whether `offset` is in a hole, or in a lost one that the log start offset has passed.
    #[must_use]
    pub fn lacks(&self, offset: Offset) -> bool {
        self.holes.iter().any(|it| it.contains(offset))
            || (offset < self.log_start && self.lost_holes.iter().any(|it| it.contains(offset)))
    }

    /// The holes whose records a repair may yet refill.
    pub fn awaited_holes(&self) -> impl Iterator<Item = &Hole> {
        self.holes.iter().filter(|hole| !self.is_lost(hole))
    }

    /// The first offset from `from` on that is not in a hole for which `may_pass` is true.
    #[must_use]
    pub fn pass_holes(&self, from: Offset, may_pass: impl Fn(&Hole) -> bool) -> Offset {
        self.holes.iter().fold(from, |from, it| if it.contains(from) && may_pass(it) { it.end } else { from })
    }

    /// The first offset from `from` on that is not lost.
    #[must_use]
    pub fn pass_lost(&self, from: Offset) -> Offset {
        self.pass_holes(from, |hole| self.is_lost(hole))
    }

    /// Whether a hole that awaits its repair may have a record below `end` with at least this timestamp. Its
    /// records can be as new as the segment after them.
    #[must_use]
    pub fn may_hide_timestamp(&self, target: Timestamp, end: Offset) -> bool {
        let segment = |offset| self.segment_index(offset).map(|at| &self.segments[at]);
        self.awaited_holes().filter(|hole| hole.from < end).any(|hole| {
            segment(hole.segment).is_some_and(|it| it.written.max_timestamp >= target)
                || segment(hole.end).is_some_and(|it| it.largest_timestamp() >= target)
        })
    }

    /// Whether a hole that awaits its repair may have the marker of a transaction at these offsets, so that
    /// [`Log::aborted`] may be wrong for them.
    #[must_use]
    #[inline]
    pub fn may_hide_marker(&self, offsets: Range<Offset>) -> bool {
        let Some((from, end)) = self.unsure else { return false };
        from < offsets.end && self.awaited_holes().any(|hole| offsets.start < hole.from && hole.from < end)
    }

    /// The end of the holes at the local log start offset whose files are absent or empty.
    #[must_use]
    pub fn removed_end(&self) -> Option<Offset> {
        let end = self.pass_holes(self.local_start(), |hole| !hole.has_bytes());
        (end > self.local_start()).then_some(end)
    }

    /// The corruption in the segment at index `at`, also below the log start offset, in file order.
    pub(super) fn holes_of(&self, at: usize) -> Vec<Hole> {
        let id = self.segments[at].id();
        let cleared = self.cleared_holes.iter().filter(|(file, _)| *file == id).map(|(_, hole)| hole);
        let mut holes =
            Vec::from_iter(cleared.chain(&self.holes).filter(|it| it.segment == id.base).copied());
        holes.sort_unstable_by_key(|hole| (hole.position, hole.from));
        holes
    }
}
