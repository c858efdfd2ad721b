//! Plans the repair of a hole with other replicas' batches, and swaps in the result. `jobs::repair` writes
//! the new segments beside the old ones, as the cleaner does.
//!
//! | Hole | New segments |
//! |---|---|
//! | Corrupt bytes, or an empty segment | One, with the old segment's intact batches too |
//! | After the last batch of a segment | One that is inserted, up to `segment.bytes` |
//! | In a compacted log, without an exact copy | All up to some offset, with one replica's batches only |
//!
//! Invariant: from [`Log::begin_repair`] to [`Log::end_repair`], no compaction is planned.

use std::ops::Range;
use std::path::PathBuf;

use protocol::{Now, Offset, Timestamp};

use super::clean::Source;
use super::{Hole, LoadedSegment, Log};
use crate::config::LogConfig;
use crate::epochs::EpochStart;
use crate::producers::corrections::Correction;
use crate::segment::{SegmentId, Stage};
use crate::txn_index::AbortedTxn;
use crate::work::Replace;

/// How the batches of other replicas relate to a hole.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refill {
    /// They are all that the hole has lost.
    Exact,
    /// The offsets that they leave out stay a hole.
    Partial,
    /// They replace the log's own batches too, from its start on.
    Whole,
}

/// The state of a log that a repair needs.
#[derive(Clone, Debug)]
pub struct RepairPlan {
    pub refill: Refill,
    pub hole: Hole,
    /// The offsets to take from other replicas.
    pub offsets: Range<Offset>,
    pub(crate) dir: PathBuf,
    pub(crate) config: LogConfig,
    pub(crate) now: Timestamp,
    pub(crate) log_start: Offset,
    /// The offsets of the new segments.
    pub(crate) segments: Range<Offset>,
    /// The segments that they replace.
    pub(crate) old: Vec<SegmentId>,
    /// Their size.
    pub(crate) old_bytes: u64,
    /// The segment whose intact batches are copied.
    pub(crate) kept: Option<Source>,
    /// The segment before the new ones, from which producer state may have to be replayed.
    pub(crate) previous: Option<Source>,
    /// The aborted transactions whose markers are known to be in `segments`.
    pub(crate) aborted: Vec<AbortedTxn>,
    pub(crate) modified: Timestamp,
    /// If the hole may be an operator's way to free the disk, the estimated size of all that was removed.
    pub(crate) freed_bytes: Option<u64>,
}

/// The finished work of a repair.
#[derive(Debug, Default)]
pub struct Refilled {
    /// The new segments, whose files still have the suffix `.cleaned`.
    pub(crate) segments: Vec<LoadedSegment>,
    /// The holes that they still have.
    pub(crate) holes: Vec<Hole>,
    /// Where the leader epochs of the other replicas' batches begin.
    pub(crate) epochs: Vec<EpochStart>,
    /// The later segments whose `.txnindex` was wrong, with the right entries.
    pub(crate) aborted: Vec<(SegmentId, Vec<AbortedTxn>)>,
    /// What is wrong in each producer snapshot after the hole, up to the first that is right.
    pub(crate) corrections: Vec<(Offset, Vec<Correction>)>,
    /// The last offset of `corrections` has no snapshot, so what follows it may still be wrong.
    pub(crate) lacks_snapshot: bool,
    /// The offsets of the corrected snapshots, whose files still have the suffix `.cleaned`.
    pub(crate) snapshots: Vec<Offset>,
}

/// A later segment whose transactions are to be replayed.
#[derive(Debug)]
pub struct LaterSegment {
    pub(crate) source: Source,
    pub(crate) end: Offset,
    pub(crate) aborted: Vec<AbortedTxn>,
}

/// The next step towards a producer state that includes the refilled batches.
#[derive(Debug)]
pub enum Correcting {
    Done,
    /// A segment has yet to be finished.
    Wait,
    Replay(LaterSegment),
}

impl Log {
    pub fn begin_repair(&mut self) {
        self.is_repairing = true;
    }

    pub fn end_repair(&mut self) {
        self.is_repairing = false;
    }

    /// Whether a check for missing files or a repair may change the log's files.
    #[must_use]
    pub fn is_changing_files(&self) -> bool {
        self.is_checking_files || self.is_repairing
    }

    /// The last segment that begins below `before`, unless it ends at or below `from`.
    #[must_use]
    pub fn source_before(&self, before: Offset, from: Offset) -> Option<(Source, Offset)> {
        let at = self.segment_index(before.min(self.end).plus(-1))?;
        let end = self.segments.get(at + 1).map_or(self.end, |next| next.base.min(self.end));
        (end > from).then(|| (self.source(at), end))
    }

    /// Plans the repair of a hole. `first` is the base offset of the first batch that was found, and for
    /// [`Refill::Whole`] the least offset up to which the log is replaced. `None` until the segments are
    /// finished; rolls the active one if it is among them.
    pub fn plan_repair(&mut self, now: Now, hole: Hole, refill: Refill, first: Offset) -> Option<RepairPlan> {
        assert!(self.is_repairing, "the cleaner would write the same files");
        self.freed_end = self.freed_end.max(self.removed_end());
        let is_whole = refill == Refill::Whole;
        let last =
            self.segment_index(if is_whole { first.plus(-1).max(hole.segment) } else { hole.segment })?;
        if last + 1 == self.segments.len() {
            self.roll(now);
        }
        let at = if is_whole { 0 } else { last };
        if self.segments.range(at..=last).any(|segment| segment.stage != Stage::Finished) {
            return None;
        }
        let segment = &self.segments[at];
        let end = self.segments[last + 1].base;
        let size = segment.written.size;
        let from = hole.from.max(hole.segment);
        let is_inserted = refill == Refill::Partial
            && hole.position_end >= size
            && (first > from.max(self.log_start) || (size > 0 && !hole.has_bytes()));
        let base = if is_inserted { first } else { segment.base };
        let replaced = if is_inserted { 0..0 } else { at..last + 1 };
        let aborted = self.segments.range(at..=last).flat_map(|segment| &segment.aborted);
        Some(RepairPlan {
            refill,
            hole,
            offsets: if is_whole { self.local_start()..end } else { from.max(base)..hole.end },
            dir: self.dir.clone(),
            config: self.config.clone(),
            now: now.wall,
            log_start: self.log_start,
            segments: base..end,
            old_bytes: self.segments.range(replaced.clone()).map(|it| u64::from(it.written.size)).sum(),
            old: self.segments.range(replaced).map(|segment| segment.id()).collect(),
            kept: (!is_whole && !is_inserted).then(|| self.source(at)),
            previous: if is_inserted { Some(at) } else { at.checked_sub(1) }.map(|at| self.source(at)),
            aborted: aborted.filter(|txn| txn.last >= base).copied().collect(),
            modified: self.segments[last].modified,
            freed_bytes: self.freed_bytes(&hole),
        })
    }

    fn freed_bytes(&self, hole: &Hole) -> Option<u64> {
        let is_freed = |it: &&Hole| !it.has_bytes() && Some(it.end) <= self.freed_end;
        let start = self.local_start();
        let absent: i64 = self.holes.iter().filter(is_freed).map(|it| it.end.0 - it.from.max(start).0).sum();
        let offset_bytes = self.size_bytes() / (self.end.0 - start.0 - absent).max(1) as u64;
        (!self.config.has_live_start && is_freed(&hole)).then(|| offset_bytes.saturating_mul(absent as u64))
    }

    /// Carries the last corrections of producer state one segment further, or into the log's own state.
    /// That cannot be undone, so [`Log::begin_swap`] must follow [`Correcting::Done`] at once.
    pub fn correct_producers(&mut self, now: Now, plan: &RepairPlan, refilled: &Refilled) -> Correcting {
        if !self.is_as_planned(plan) {
            return Correcting::Done;
        }
        let last = refilled.corrections.last().filter(|(_, it)| refilled.lacks_snapshot || !it.is_empty());
        let Some((base, corrections)) = last else { return Correcting::Done };
        let at = self.segment_index(*base).filter(|at| self.segments[*at].base == *base);
        let Some(at) = at else { return Correcting::Done };
        let Some(end) = self.segments.get(at + 1).map(|next| next.base) else {
            let is_idle = self.planned_end == *base;
            let may_correct = |it| self.producers.may_correct(it);
            if is_idle || (!refilled.lacks_snapshot && corrections.iter().all(may_correct)) {
                self.ended_by_repair = corrections.iter().filter_map(Correction::ended_first).min();
                corrections.iter().for_each(|it| self.producers.correct(it, is_idle));
                if let Some(first) = self.producers.first_unstable() {
                    self.active_mut()
                        .aborted
                        .iter_mut()
                        .for_each(|it| it.last_stable = it.last_stable.min(first));
                }
                return Correcting::Done;
            }
            self.roll(now);
            return Correcting::Wait;
        };
        let segment = &self.segments[at];
        match segment.stage {
            Stage::Finished => Correcting::Replay(LaterSegment {
                source: self.source(at),
                end,
                aborted: segment.aborted.clone(),
            }),
            Stage::Active | Stage::Finishing => Correcting::Wait,
        }
    }

    /// Starts the swap; `None` if the segments have changed since the plan. Perform the returned work and
    /// report it with [`Log::repaired`].
    pub fn begin_swap(&mut self, plan: &RepairPlan, refilled: &Refilled) -> Option<Replace> {
        let copies = refilled.segments.iter().map(|segment| segment.base).collect();
        self.is_as_planned(plan).then(|| self.begin_replace(&plan.old, copies))
    }

    fn is_as_planned(&self, plan: &RepairPlan) -> bool {
        self.dir == plan.dir
            && plan.old.iter().all(|file| self.has_file(*file))
            && self.holes.iter().any(|hole| hole.is_same(&plan.hole))
    }

    /// Completes the swap after the renames.
    pub fn repaired(&mut self, plan: &RepairPlan, refilled: Refilled, now: Timestamp) {
        let Refilled { segments, holes, epochs, aborted, .. } = refilled;
        let base = plan.segments.start;
        if let Some(before) = self.segment_index(base).filter(|_| plan.old.is_empty()) {
            // The new segment takes over the end of the previous one's offsets.
            self.segments[before].aborted.retain(|txn| txn.last < base);
            self.segments[before].aborted_persisted = self.segments[before].aborted.len();
            self.holes.iter_mut().filter(|it| it.is_same(&plan.hole)).for_each(|it| it.end = base);
            self.holes.retain(|hole| hole.end > hole.from.max(self.log_start));
        }
        self.swap(segments, &plan.old, now);
        holes.into_iter().for_each(|hole| _ = self.mark_hole(hole));
        self.ended_by_repair = None;
        self.unsure.take_if(|_| self.holes.is_empty());
        self.cached_locations.clear();
        self.producers.forget_positions(plan.segments.clone());
        epochs.into_iter().filter(|it| it.start >= self.log_start).for_each(|it| self.epochs.insert(it));
        for (file, aborted) in aborted {
            if let Some(at) = self.index_of(file) {
                self.copies += 1;
                let segment = &mut self.segments[at];
                // A new id makes a move to another log dir copy the files again.
                segment.copy = self.copies;
                segment.aborted_persisted = aborted.len();
                segment.aborted = aborted;
            }
        }
    }
}
