//! Decides when and how far a log is compacted, and swaps in cleaned segments.
//!
//! As in Kafka, the cleaner skips the active segment, offsets from the last stable offset on, and records
//! newer than `min.compaction.lag.ms`. These bounds exclude whole segments. `jobs::clean` does the work and
//! does not access the log until a copy is complete, so appends, reads and retention continue.
//!
//! Invariants:
//! - A segment is replaced only if it is the one that was read.
//! - While files are renamed (`begin_replacement` to `replaced`) no segment is deleted.

use std::path::PathBuf;
use std::sync::Arc;

use protocol::{Now, Offset, Timestamp};

use super::{Hole, LoadedSegment, Log};
use crate::producers::table::ProducerTable;
use crate::segment::{SegmentId, Stage};
use crate::txn_index::AbortedTxn;
use crate::work::Replace;

/// A topic's compaction configs.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct CleanRules {
    /// The dirty ratio that triggers compaction (`min.cleanable.dirty.ratio`).
    pub dirty_ratio_min: f64,
    /// Newer records are not compacted (`min.compaction.lag.ms`).
    pub lag_ms_min: i64,
    /// Older records are compacted regardless of the dirty ratio (`max.compaction.lag.ms`).
    pub lag_ms_max: i64,
    /// How long tombstones and markers are retained (`delete.retention.ms`).
    pub delete_retention_ms: i64,
}

/// A log's priority for the cleaner; the highest goes first.
#[derive(Clone, Copy, PartialEq, PartialOrd, Debug)]
pub struct Dirtiness {
    /// Dirty bytes as a fraction of the cleanable bytes.
    pub ratio: f64,
    /// A record has exceeded `max.compaction.lag.ms`.
    pub is_overdue: bool,
}

/// A segment that a job reads by its path.
#[derive(Clone, Debug)]
pub struct Source {
    pub id: SegmentId,
    /// Bytes of its records.
    pub size: u32,
    /// Entries of its offset index.
    pub index_entries: u32,
    /// Entries of its time index.
    pub time_entries: u32,
    /// The modification time.
    pub modified: Timestamp,
    /// In file order. Their bytes are not parsed.
    pub holes: Vec<Hole>,
}

/// The state of a log that a compaction needs.
#[derive(Clone, Debug)]
pub struct CleanPlan {
    /// The partition's directory.
    pub dir: PathBuf,
    /// The segments to clean, starting with the log's first.
    pub sources: Vec<Source>,
    /// The first dirty offset.
    pub dirty_from: Offset,
    /// The end offset of the last source.
    pub end: Offset,
    /// The aborted transactions that overlap the sources, sorted by first offset.
    pub aborted: Vec<AbortedTxn>,
    /// The cleaner retains each producer's last batch or marker.
    pub producers: ProducerTable,
    /// The start time of the compaction.
    pub now: Timestamp,
    /// As in [`CleanRules`].
    pub delete_retention_ms: i64,
    /// Small segments are merged up to this size (`segment.bytes`).
    pub segment_bytes: u32,
    /// `segment.index.bytes`
    pub segment_index_bytes: u32,
    /// `index.interval.bytes`
    pub index_interval_bytes: u32,
}

/// Whether the source segments changed during compaction.
#[derive(Clone, Debug)]
pub enum Replaceable {
    /// They are unchanged, and the copy replaces them.
    Yes(Replace),
    /// All were deleted, so the copy is discarded.
    Gone,
    /// Some have changed, so compaction must start again.
    Changed,
}

impl Log {
    /// The first dirty offset; `None` if the log was never compacted.
    #[must_use]
    pub fn cleaned(&self) -> Option<Offset> {
        self.cleaned
    }

    /// Restores the first dirty offset from the cleaner checkpoint.
    pub fn restore_cleaned(&mut self, end: Offset) {
        // Offsets lost from the end may be reused for new records.
        self.cleaned = Some(if end > self.end { self.log_start } else { end });
    }

    /// Sets the first dirty offset. Compaction has passed the holes before it, which are offset gaps now.
    pub fn set_cleaned(&mut self, end: Offset) {
        self.cleaned = Some(end.min(self.end));
        let is_passed = |hole: &&Hole| hole.end <= end && !hole.has_bytes() && self.is_lost(hole);
        let passed = Vec::from_iter(self.holes.iter().filter(is_passed).copied());
        self.holes.retain(|hole| !passed.contains(hole));
    }

    /// Makes the next compaction read the keys from `from` on again. Otherwise it would remove a tombstone,
    /// and keep the older values that a repair has brought back. Returns whether the log has a checkpoint.
    pub fn mark_dirty_from(&mut self, from: Offset) -> bool {
        self.cleaned = self.cleaned.map(|cleaned| cleaned.min(from));
        self.cleaned.is_some()
    }

    /// The log's priority for the cleaner; `None` if too little is dirty.
    #[must_use]
    pub fn dirtiness(&self, now: Timestamp, rules: &CleanRules) -> Option<Dirtiness> {
        let (dirty_bytes, Dirtiness { ratio, is_overdue }) = self.dirt(now, rules);
        let is_due = dirty_bytes > 0 && (is_overdue || ratio > rules.dirty_ratio_min);
        is_due.then_some(Dirtiness { is_overdue, ratio })
    }

    /// The cleanable dirty bytes, and the resulting priority.
    #[must_use]
    pub fn dirt(&self, now: Timestamp, rules: &CleanRules) -> (u64, Dirtiness) {
        let dirty_from = self.dirty_from();
        let due = now.0.saturating_sub(rules.lag_ms_max.max(0));
        let mut clean_bytes = 0;
        let mut dirty_bytes = 0;
        let mut is_overdue = false;
        for at in 0..self.cleanable_count(now, rules) {
            let segment = &self.segments[at];
            let next = self.segments[at + 1].base;
            let size = u64::from(segment.written.size);
            // A partly cleaned segment counts as both clean and dirty.
            clean_bytes += if segment.base < dirty_from { size } else { 0 };
            if next > dirty_from {
                dirty_bytes += size;
                let first = segment.written.first_timestamp;
                is_overdue |= first.is_some_and(|first| first.0 > 0 && first.0 < due);
            }
        }
        let ratio = dirty_bytes as f64 / (clean_bytes + dirty_bytes).max(1) as f64;
        (dirty_bytes, Dirtiness { is_overdue, ratio })
    }

    /// Rolls the active segment if a record in it has exceeded `max.compaction.lag.ms`, since no append may
    /// come to roll it. Records with old timestamps count from their arrival, or each would cause a roll.
    pub fn roll_for_cleaner(&mut self, now: Now, rules: &CleanRules) -> bool {
        let due = now.wall.0.saturating_sub(rules.lag_ms_max.max(0));
        let active = self.active();
        // Records from before the log was opened arrived earlier than `created`.
        let arrived = if active.origin < 0 { Timestamp::NONE } else { active.created };
        let first = active.tip.first_timestamp;
        first.is_some_and(|first| first.0 > 0 && first.max(arrived).0 < due) && self.roll(now)
    }

    /// Plans a compaction, if there is anything to clean.
    #[must_use]
    pub fn plan_cleaning(&self, now: Timestamp, rules: &CleanRules) -> Option<CleanPlan> {
        self.dirtiness(now, rules)?;
        let count = self.cleanable_count(now, rules);
        let end = self.segments[count].base;
        let sources = (0..count).map(|at| self.source(at));
        // The marker of a transaction that begins below the last stable offset may be above it, but not above
        // the high watermark.
        let aborted = self.segments.iter().flat_map(|segment| &segment.aborted);
        let mut aborted: Vec<_> =
            aborted.filter(|txn| txn.first < end && txn.last < self.high_watermark).copied().collect();
        aborted.sort_unstable_by_key(|txn| txn.first);
        Some(CleanPlan {
            dir: self.dir.clone(),
            sources: sources.collect(),
            dirty_from: self.dirty_from(),
            end,
            aborted,
            producers: self.producers.table().clone(),
            now,
            delete_retention_ms: rules.delete_retention_ms,
            segment_bytes: self.config.segment_bytes,
            segment_index_bytes: self.config.segment_index_bytes,
            index_interval_bytes: self.config.index_interval_bytes,
        })
    }

    /// Starts replacing these consecutive segments with their finished copy. Perform the returned work and
    /// report it with [`Log::replaced`]; no segment is deleted until then.
    pub fn begin_replacement(&mut self, old: &[SegmentId]) -> Replaceable {
        let present = old.iter().filter(|file| self.has_file(**file)).count();
        if present == 0 {
            return Replaceable::Gone;
        }
        if present < old.len() || self.awaits_repair() || !self.may_replace() {
            return Replaceable::Changed;
        }
        Replaceable::Yes(self.begin_replace(old, vec![old[0].base]))
    }

    /// Completes the swap after the renames. Planned reads continue in the old files.
    pub fn replaced(&mut self, copy: LoadedSegment, old: &[SegmentId], now: Timestamp) {
        self.swap(vec![copy], old, now);
        // The cleaner checkpoint shows the next startup that the log was compacted.
        self.cleaned.get_or_insert(self.log_start);
    }

    /// Whether the cleaner must leave the closed segments alone: it would make their holes permanent.
    #[must_use]
    pub fn awaits_repair(&self) -> bool {
        self.is_repairing || self.awaited_holes().any(|hole| hole.segment < self.active().base)
    }

    /// Whether a swap may begin now.
    #[must_use]
    pub fn may_replace(&self) -> bool {
        !self.is_checking_files && !self.is_replacing && !self.is_held
    }

    pub(super) fn source(&self, at: usize) -> Source {
        let segment = &self.segments[at];
        Source {
            id: segment.id(),
            size: segment.written.size,
            index_entries: segment.written.index_entries,
            time_entries: segment.written.time_entries,
            modified: segment.modified,
            holes: self.holes_of(at),
        }
    }

    /// `copies` has the base offsets of the segments that take the place of `old`.
    pub(super) fn begin_replace(&mut self, old: &[SegmentId], copies: Vec<Offset>) -> Replace {
        assert!(self.may_replace(), "other work is changing the files");
        self.is_replacing = true;
        let at = self.segments.partition_point(|segment| segment.base < copies[0]);
        // Each file takes a descriptor, so only those that a reader holds are opened beyond the first few.
        let in_use = self.segments.iter_mut().skip(at).take(old.len()).enumerate();
        let in_use =
            in_use.filter(|(count, old)| *count < OPENED_COUNT_MAX || Arc::strong_count(&old.log) > 1);
        let in_use = in_use.flat_map(|(_, old)| [old.log.clone(), old.index_file(), old.timeindex_file()]);
        Replace {
            dir: self.dir.clone(),
            bases: old.iter().map(|file| file.base).collect(),
            copies,
            in_use: in_use.collect(),
            delay_ms: self.config.file_delete_delay_ms,
        }
    }

    pub(super) fn swap(&mut self, copies: Vec<LoadedSegment>, old: &[SegmentId], now: Timestamp) {
        assert!(std::mem::take(&mut self.is_replacing), "a replacement was begun");
        let mut at = self.segments.partition_point(|segment| segment.base < copies[0].base);
        for (replaced, file) in self.segments.drain(at..at + old.len()).zip(old) {
            assert_eq!(replaced.id(), *file, "no segment is deleted during a swap");
            replaced.set_gone();
        }
        self.copies += 1;
        for copy in copies {
            // Reads must not assume that the copy is in the page cache.
            let mut segment = self.finished_segment(copy, now, NEVER_RESIDENT);
            segment.copy = self.copies;
            self.segments.insert(at, segment);
            at += 1;
        }
        let end = self.segments[at].base;
        // Earlier entries are dropped too, because `recent` must be contiguous.
        let kept_from = self.recent.partition_point(|batch| batch.base < end);
        self.recent.drain(..kept_from);
        self.cached_locations.retain(|location| !old.contains(&location.segment));
        // That includes a hole that a read has found during the swap, since the copy has its batches intact.
        self.holes.retain(|hole| old.iter().all(|file| file.base != hole.segment));
    }

    fn dirty_from(&self) -> Offset {
        self.cleaned.map_or(self.log_start, |cleaned| cleaned.max(self.log_start))
    }

    /// The number of leading segments that may be compacted. At least one segment follows them.
    fn cleanable_count(&self, now: Timestamp, rules: &CleanRules) -> usize {
        if self.awaits_repair() {
            return 0;
        }
        let stable = self.last_stable_offset();
        let dirty_from = self.dirty_from();
        let aged = now.0.saturating_sub(rules.lag_ms_min);
        let nexts = self.segments.iter().skip(1).map(|next| next.base);
        let cleanable = self.segments.iter().zip(nexts).take_while(|(segment, next)| {
            let is_young = rules.lag_ms_min > 0 && *next > dirty_from && segment.largest_timestamp().0 > aged;
            // Without that hole, nothing would lead a follower to the log end.
            let ends_in_hole =
                *next == self.end && self.holes.last().is_some_and(|hole| hole.end == self.end);
            segment.stage == Stage::Finished && *next <= stable && !is_young && !ends_in_hole
        });
        cleanable.count()
    }
}

/// The most segments whose files are all opened for a swap.
pub(crate) const OPENED_COUNT_MAX: usize = 64;
/// A segment origin so low that its bytes never count as being in the page cache.
const NEVER_RESIDENT: i64 = i64::MIN / 2;
