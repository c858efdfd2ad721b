//! What the cleaner may do to a log and when it is worth its while, and copies put in the place of segments.
//!
//! Kafka's rules: nothing from the active segment on is touched, nothing at or above the last stable offset, and nothing younger
//! than `min.compaction.lag.ms`. Here these bounds hold whole segments back. The work itself is done by `jobs::clean`, which
//! needs nothing of the log until a copy is whole; appends, reads and retention go on meanwhile.
//!
//! Invariants:
//! - A segment is replaced only if it is the one that was read.
//! - While files change their names (`begin_replacement` to `replaced`) no segment is given up.

use std::path::PathBuf;

use protocol::{Map, Now, Offset, ProducerEpoch, ProducerId, Timestamp};

use super::{LoadedSegment, Log};
use crate::segment::{SegmentId, Stage};
use crate::txn_index::AbortedTxn;
use crate::work::Replace;

/// What a topic's configs say of compaction.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct CleanRules {
    /// Less of a log than this need not be cleaned (`min.cleanable.dirty.ratio`).
    pub dirty_ratio_min: f64,
    /// Younger records are left alone (`min.compaction.lag.ms`).
    pub lag_ms_min: i64,
    /// Older ones do not wait for the ratio (`max.compaction.lag.ms`).
    pub lag_ms_max: i64,
    /// How long tombstones and markers outlive what they delete or end (`delete.retention.ms`).
    pub delete_retention_ms: i64,
}

/// How much a log is in want of the cleaner: the greater one goes first.
#[derive(Clone, Copy, PartialEq, PartialOrd, Debug)]
pub struct Dirtiness {
    /// What part of what can be cleaned has not been.
    pub ratio: f64,
    /// A record has waited for as long as it may.
    pub is_overdue: bool,
}

/// A segment to be cleaned.
#[derive(Clone, Debug)]
pub struct Source {
    /// Which one.
    pub id: SegmentId,
    /// Bytes of its records.
    pub size: u32,
    /// Entries of its offset index.
    pub index_entries: u32,
    /// Entries of its time index.
    pub time_entries: u32,
    /// When it was last written.
    pub modified: Timestamp,
}

/// What a producer's next batch is measured against, as far as the cleaner may touch it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LastRecord {
    /// Its last batch ends at this offset.
    Batch(Offset),
    /// Only a marker of this epoch is known.
    Marker(ProducerEpoch),
}

/// All that a cleaning must know of a log.
#[derive(Clone, Debug)]
pub struct CleanPlan {
    /// The partition's directory.
    pub dir: PathBuf,
    /// What is to be cleaned, from the log's first segment on.
    pub sources: Vec<Source>,
    /// Records from here on have not been seen.
    pub dirty_from: Offset,
    /// The sources end here.
    pub end: Offset,
    /// Aborted transactions that reach into them, by rising first offsets.
    pub aborted: Vec<AbortedTxn>,
    /// Producers whose last batch or marker lies there.
    pub producers: Map<ProducerId, LastRecord>,
    /// When it begins.
    pub now: Timestamp,
    /// As in [`CleanRules`].
    pub delete_retention_ms: i64,
    /// As in the log's settings; small segments become one up to this size.
    pub segment_bytes: u32,
    /// Likewise.
    pub segment_index_bytes: u32,
    /// Likewise.
    pub index_interval_bytes: u32,
}

/// What became of segments while they were cleaned.
#[derive(Clone, Debug)]
pub enum Replaceable {
    /// Nothing: the copy is to take their place.
    Yes(Replace),
    /// They have been given up, all of them: the copy goes as well.
    Gone,
    /// Some are not what they were: the log is to be cleaned from the beginning.
    Changed,
}

impl Log {
    /// Up to where the cleaner has come; none where it has never been here.
    #[must_use]
    pub fn cleaned(&self) -> Option<Offset> {
        self.cleaned
    }

    /// The cleaner had come so far when the log was open before.
    pub fn restore_cleaned(&mut self, end: Offset) {
        // An end that was lost may come again with other records.
        self.cleaned = Some(if end > self.end { self.log_start } else { end });
    }

    /// The cleaner has come so far.
    pub fn set_cleaned(&mut self, end: Offset) {
        self.cleaned = Some(end.min(self.end));
    }

    /// How much the log is in want of the cleaner; `None` where there is nothing for it, or too little.
    #[must_use]
    pub fn dirtiness(&self, now: Timestamp, rules: &CleanRules) -> Option<Dirtiness> {
        let (dirty_bytes, Dirtiness { ratio, is_overdue }) = self.dirt(now, rules);
        let is_due = dirty_bytes > 0 && (is_overdue || ratio > rules.dirty_ratio_min);
        is_due.then_some(Dirtiness { is_overdue, ratio })
    }

    /// How many bytes the cleaner has not been over and may go over now, and how dirty that makes the log.
    #[must_use]
    pub fn dirt(&self, now: Timestamp, rules: &CleanRules) -> (u64, Dirtiness) {
        let dirty_from = self.dirty_from();
        let due = now.0.saturating_sub(rules.lag_ms_max.max(0));
        let (mut clean_bytes, mut dirty_bytes, mut is_overdue) = (0, 0, false);
        for at in 0..self.cleanable_count(now, rules) {
            let (segment, next) = (&self.segments[at], self.segments[at + 1].base);
            let size = u64::from(segment.written.size);
            // One that the last cleaning has left in the middle is of both kinds.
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

    /// Rolls the active segment if a record in it has waited for the cleaner as long as it may, since appends alone would roll
    /// it, and may not come. Records that were old when they came wait from then on, or every one of them would roll it.
    pub fn roll_for_cleaner(&mut self, now: Now, rules: &CleanRules) -> bool {
        let due = now.wall.0.saturating_sub(rules.lag_ms_max.max(0));
        let active = self.active();
        // What was here before the log was opened has waited longer than that says.
        let came = if active.origin < 0 { Timestamp::NONE } else { active.created };
        let first = active.tip.first_timestamp;
        first.is_some_and(|first| first.0 > 0 && first.max(came).0 < due) && self.roll(now)
    }

    /// What the cleaner is to do now, if there is anything.
    #[must_use]
    pub fn plan_cleaning(&self, now: Timestamp, rules: &CleanRules) -> Option<CleanPlan> {
        self.dirtiness(now, rules)?;
        let count = self.cleanable_count(now, rules);
        let end = self.segments[count].base;
        let sources = self.segments.iter().take(count).map(|segment| Source {
            id: segment.id(),
            size: segment.written.size,
            index_entries: segment.written.index_entries,
            time_entries: segment.written.time_entries,
            modified: segment.modified,
        });
        // The marker of a transaction that begins below the last stable offset may lie above it, but not above the watermark.
        let aborted = self.segments.iter().flat_map(|segment| &segment.aborted);
        let mut aborted: Vec<_> =
            aborted.filter(|txn| txn.first < end && txn.last < self.high_watermark).copied().collect();
        aborted.sort_unstable_by_key(|txn| txn.first);
        let producers = self.producers.iter().filter_map(|(id, entry)| match entry.batches().last() {
            Some(batch) => (batch.last_offset < end).then_some((id, LastRecord::Batch(batch.last_offset))),
            None => Some((id, LastRecord::Marker(entry.epoch))),
        });
        Some(CleanPlan {
            dir: self.dir.clone(),
            sources: sources.collect(),
            dirty_from: self.dirty_from(),
            end,
            aborted,
            producers: producers.collect(),
            now,
            delete_retention_ms: rules.delete_retention_ms,
            segment_bytes: self.config.segment_bytes,
            segment_index_bytes: self.config.segment_index_bytes,
            index_interval_bytes: self.config.index_interval_bytes,
        })
    }

    /// A copy of these segments, which lie one behind the other, is whole. If it may take their place, perform the work and report
    /// it with [`Log::replaced`]; until then no segment is given up.
    pub fn begin_replacement(&mut self, old: &[SegmentId]) -> Replaceable {
        let present = old.iter().filter(|file| self.has_file(**file)).count();
        if present == 0 {
            return Replaceable::Gone;
        }
        let is_damaged = self.holes.iter().any(|hole| old.iter().any(|file| file.base == hole.segment));
        if present < old.len() || is_damaged || self.is_replacing || self.is_held {
            return Replaceable::Changed;
        }
        self.is_replacing = true;
        let at = self.index_of(old[0]).expect("all of them are present");
        let in_use = self.segments.iter_mut().skip(at).take(old.len());
        let in_use = in_use.flat_map(|old| [old.log.clone(), old.index_file(), old.timeindex_file()]);
        Replaceable::Yes(Replace {
            dir: self.dir.clone(),
            bases: old.iter().map(|file| file.base).collect(),
            in_use: in_use.collect(),
            delay_ms: self.config.file_delete_delay_ms,
        })
    }

    /// The copy bears the names of the segments it was made of. Reads that were planned go on in the old files.
    pub fn replaced(&mut self, copy: LoadedSegment, old: &[SegmentId], now: Timestamp) {
        assert!(std::mem::take(&mut self.is_replacing), "a replacement was begun");
        let first = self.index_of(old[0]).expect("nothing is given up while segments are replaced");
        self.copies += 1;
        let number = self.copies;
        // It lies in the page cache or not: what matters is that nobody relies on it.
        let mut segment = self.finished_segment(copy, now, NEVER_RESIDENT);
        segment.copy = number;
        for replaced in self.segments.drain(first..first + old.len()) {
            replaced.set_gone();
        }
        self.segments.insert(first, segment);
        let end = self.segments[first + 1].base;
        // All before it go too: the places that are known must follow one another.
        let kept_from = self.recent.partition_point(|batch| batch.base < end);
        self.recent.drain(..kept_from);
        self.spots.retain(|spot| !old.contains(&spot.segment));
        // Records are missing between segments from now on, which the checkpoint tells the next start.
        self.cleaned.get_or_insert(self.log_start);
    }

    fn dirty_from(&self) -> Offset {
        self.cleaned.map_or(self.log_start, |cleaned| cleaned.max(self.log_start))
    }

    /// How many segments, from the first one on, the cleaner may touch. There is one behind them.
    fn cleanable_count(&self, now: Timestamp, rules: &CleanRules) -> usize {
        if self.holes.iter().any(|hole| hole.segment < self.active().base) {
            return 0;
        }
        let (stable, dirty_from) = (self.last_stable_offset(), self.dirty_from());
        let aged = now.0.saturating_sub(rules.lag_ms_min);
        let nexts = self.segments.iter().skip(1).map(|next| next.base);
        let may_be = self.segments.iter().zip(nexts).take_while(|(segment, next)| {
            let is_young = rules.lag_ms_min > 0 && *next > dirty_from && segment.largest_timestamp().0 > aged;
            segment.stage == Stage::Finished && *next <= stable && !is_young
        });
        may_be.count()
    }
}

/// Before every byte that this log may take for resident.
const NEVER_RESIDENT: i64 = i64::MIN / 2;
