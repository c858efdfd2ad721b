//! Deletes segments for retention by time, size and log start offset, for DeleteRecords, and after
//! truncation.
//!
//! As in Kafka, only whole segments are deleted, oldest first, and only below the high watermark. If the
//! active segment has expired too, the log rolls first. In a tiered log, local retention deletes only
//! segments that have a finished copy, and leaves the log start where it is.

use std::path::PathBuf;
use std::sync::Arc;

use protocol::{Now, Offset, Timestamp};

use super::{Hole, Loaded, Log};
use crate::file::EarlyDeletion;
use crate::names;
use crate::remote::RemoteLog;
use crate::remote::retention::LOOKAHEAD_COUNT;
use crate::segment::{Segment, Stage};
use crate::work::{DeleteSegments, SnapshotWrite, Work};

/// The number of deleted segments, by reason.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Deleted {
    /// Segments below the log start offset.
    pub below_start: usize,
    /// Segments beyond `retention.bytes`.
    pub by_size: usize,
    /// Segments beyond `retention.ms`.
    pub by_time: usize,
}

/// Clock skew is below this, so a timestamp further ahead is wrong or deliberate.
const AHEAD_MS: i64 = 86_400_000;

/// The DeleteRecords offset is above the high watermark.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AboveHighWatermark;

impl Log {
    /// Moves the log start up to `offset`, which must not exceed the high watermark. Returns whether it
    /// moved: then `log-start-offset-checkpoint` must be written before the response. Segments are deleted at
    /// the next [`Log::delete_old_segments`].
    pub fn delete_records(&mut self, offset: Offset) -> Result<bool, AboveHighWatermark> {
        if offset > self.high_watermark {
            return Err(AboveHighWatermark);
        }
        Ok(self.move_log_start(offset))
    }

    /// Deletes the segments that retention no longer keeps. The file work is in [`Log::next_work`].
    pub fn delete_old_segments(&mut self, now: Now) -> Deleted {
        let mut deleted = Deleted { below_start: self.delete_below_start(now), ..Deleted::default() };
        if self.config.delete && !self.is_copying() {
            deleted.by_size = self.delete_by_size(now, self.config.retention_bytes, None);
            deleted.by_time = self.delete_by_time(now, self.config.retention_ms, None);
        }
        deleted
    }

    /// Local retention: deletes the segments that have expired and have a finished copy. An active segment
    /// that has expired is rolled, so that it can be copied.
    pub fn delete_copied_segments(&mut self, now: Now, remote: &RemoteLog) -> Deleted {
        let Some(tiering) = self.config.tiering.filter(|it| it.is_copying) else { return Deleted::default() };
        Deleted {
            by_size: self.delete_by_size(now, tiering.local_retention_bytes, Some(remote)),
            by_time: self.delete_by_time(now, tiering.local_retention_ms, Some(remote)),
            ..Deleted::default()
        }
    }

    /// Deletes the oldest segments whose files were removed and that have a finished copy.
    pub fn delete_removed_copies(&mut self, now: Now, remote: &RemoteLog) {
        let end = self.removed_end();
        self.delete_while(now, Some(remote), |_, next| next.is_some() && next <= end);
    }

    /// The log start offset that results from dropping the closed local segments that breach `retention.ms`
    /// or `retention.bytes`, whether or not they were copied to remote storage. `remote` is the index of
    /// remote segments, if it is loaded.
    #[must_use]
    pub fn start_by_total_retention(&self, now: Now, remote: Option<&RemoteLog>) -> Option<Offset> {
        if !self.config.delete || !self.is_copying() {
            return None;
        }
        let keep_ms = self.config.retention_ms;
        let keep_bytes = self.config.retention_bytes;
        let is_old = |timestamp: Timestamp| keep_ms >= 0 && now.wall.0.saturating_sub(timestamp.0) > keep_ms;
        // Retention by time stops at the first segment that has not expired, which may be a remote one.
        let mut is_first = self.log_start >= self.local_start()
            || remote.is_some_and(|remote| {
                let earlier =
                    remote.finished_from(self.log_start).take_while(|it| it.base < self.local_start());
                earlier.enumerate().all(|(count, it)| count < LOOKAHEAD_COUNT && is_old(it.max_timestamp))
            });
        let mut start = self.log_start;
        let mut left_bytes = self.size_bytes() as i64;
        let kept = self.awaiting_refill(is_old);
        for (segment, next) in self.segments.iter().zip(self.segments.iter().skip(1)) {
            left_bytes -= i64::from(segment.written.size);
            let is_expired = is_first && is_old(segment.largest_timestamp()) && Some(segment.base) != kept;
            let is_due = (0..=left_bytes).contains(&keep_bytes) || is_expired;
            if !is_due || next.base > self.high_watermark {
                break;
            }
            start = next.base;
            is_first = true;
        }
        (start > self.log_start).then_some(start)
    }

    pub(super) fn is_copying(&self) -> bool {
        self.config.tiering.is_some_and(|tiering| tiering.is_copying)
    }

    /// The base offset and largest timestamp of the first segment with a timestamp more than a day in the
    /// future. Until that time the segment does not roll by time, and it blocks retention by time.
    #[must_use]
    pub fn dated_ahead(&self, now: Now) -> Option<(Offset, Timestamp)> {
        let latest = now.wall.0.saturating_add(AHEAD_MS);
        let mut all = self.segments.iter().map(|segment| (segment.base, segment.largest_timestamp()));
        all.find(|(_, timestamp)| timestamp.0 > latest)
    }

    /// Whether files of deleted segments still have to be renamed.
    #[must_use]
    pub fn has_pending_deletions(&self) -> bool {
        !self.pending_deletes.is_empty()
    }

    /// Marks all files as deleted, since the directory is renamed and another log may reuse its name. Planned
    /// reads continue in open files.
    pub fn mark_deleted(&self) {
        self.segments.iter().for_each(Segment::set_gone);
    }

    /// Reloads the log from the result of `jobs::truncate`. No append or file work may be in flight.
    pub fn reload(&mut self, loaded: Loaded, now: Now) {
        assert!(self.planned.is_empty(), "writes in flight would land after the new end");
        assert!(!self.is_replacing, "the copy would restore truncated records");
        self.segments.iter().for_each(Segment::set_gone);
        let hw = self.high_watermark.min(loaded.end).max(loaded.log_start);
        let copies = self.copies + 1;
        let cleaned = self.cleaned;
        *self = Self::new(loaded, self.config.clone(), now, self.rng.clone());
        self.copies = copies;
        self.cleaned = cleaned.map(|cleaned| cleaned.min(self.end));
        self.segments.iter_mut().for_each(|segment| segment.copy = copies);
        self.restore_high_watermark(hw);
    }

    /// Replaces the whole log by an empty log at `start`, as a follower does that has fallen behind its
    /// leader's log start offset. No append may be in flight. The file work is in [`Log::next_work`].
    pub fn restart_at(&mut self, start: Offset, now: Now) {
        assert!(self.planned.is_empty(), "writes in flight would land in deleted files");
        assert!(!self.is_replacing, "the copy would restore deleted records");
        let bases: Vec<Offset> = self.segments.iter().map(|segment| segment.base).collect();
        self.segments.iter().for_each(Segment::set_gone);
        self.work.retain(|work| matches!(work, Work::Delete(_)));
        self.early_deletions.clear();
        self.enqueue_delete(bases, None);
        self.segments.clear();
        self.copies += 1;
        let jitter_ms = self.jitter();
        self.segments.push_back(Segment::new(&self.dir, start, now.wall, jitter_ms, 0));
        self.written_segment = start;
        self.recent.clear();
        self.ends = None;
        self.cached_locations.clear();
        self.holes.clear();
        self.cleared_holes.clear();
        self.cleaned = None;
        self.snapshots.clear();
        self.epochs.clear();
        self.producers = crate::producers::Producers::new(start, self.config.producers_max);
        self.snapshot_at = start;
        self.log_start = start;
        self.end = start;
        self.planned_end = start;
        self.synced_end = start;
        self.high_watermark = start;
        self.files_new = true;
    }

    /// Deletes the segments below the log start offset, and returns their number.
    pub fn delete_below_start(&mut self, now: Now) -> usize {
        let start = self.log_start;
        self.delete_while(now, None, |_, next| next.is_some_and(|base| base <= start))
    }

    fn delete_by_size(&mut self, now: Now, keep: i64, remote: Option<&RemoteLog>) -> usize {
        let mut over = self.size_bytes() as i64 - keep;
        if keep < 0 || over < 0 {
            return 0;
        }
        self.delete_while(now, remote, |segment, _| {
            over -= i64::from(segment.written.size);
            over >= 0
        })
    }

    fn delete_by_time(&mut self, now: Now, keep: i64, remote: Option<&RemoteLog>) -> usize {
        if keep < 0 {
            return 0;
        }
        let is_expired = |timestamp: Timestamp| now.wall.0.saturating_sub(timestamp.0) > keep;
        let kept = self.awaiting_refill(is_expired).filter(|_| remote.is_none());
        self.delete_while(now, remote, |segment, next| {
            // KAFKA-20609: if a copied segment has a timestamp in the future, local retention uses the time
            // of its last append instead.
            let is_ahead = remote.is_some() && next.is_some() && segment.largest_timestamp() > now.wall;
            let timestamp = if is_ahead { segment.modified } else { segment.largest_timestamp() };
            is_expired(timestamp) && Some(segment.base) != kept
        })
    }

    /// The base offset of the first segment with a hole whose records a repair may yet refill, and which may
    /// not have expired: they can be as new as the segment after them.
    fn awaiting_refill(&self, is_expired: impl Fn(Timestamp) -> bool) -> Option<Offset> {
        let next = |hole: &Hole| self.segment_index(hole.end).map(|at| self.segments[at].largest_timestamp());
        self.awaited_holes().find(|hole| !next(hole).is_none_or(&is_expired)).map(|hole| hole.segment)
    }

    /// Deletes the oldest segments while `due`, given a segment and the next base offset, returns true. With
    /// `remote`, deletes only segments that have been copied.
    fn delete_while(
        &mut self,
        now: Now,
        remote: Option<&RemoteLog>,
        mut due: impl FnMut(&Segment, Option<Offset>) -> bool,
    ) -> usize {
        let mut count = 0;
        if self.is_replacing || self.is_held {
            // The cleaner is swapping these files, and finishes before the next retention check.
            return count;
        }
        while let Some(segment) = self.segments.get(count) {
            let next = self.segments.get(count + 1).map(|next| next.base);
            let upper = next.unwrap_or(self.end);
            // In-flight writes may still fail and roll back into this segment, or may not have created the
            // next segment's file yet.
            let quiet = (segment.base < self.written_segment && upper < self.end) || self.planned.is_empty();
            let cannot_roll = next.is_none() && (segment.tip.size == 0 || self.is_undoing_roll);
            if !quiet || cannot_roll || self.high_watermark < upper || !due(segment, next) {
                break;
            }
            let is_copied = |remote| {
                let has_copy = self.is_copied(remote, segment.base..segment.base.plus(1));
                self.is_copied(remote, segment.base..self.lost_tail(count, has_copy).unwrap_or(upper))
            };
            if !remote.is_none_or(is_copied) {
                if next.is_none() {
                    self.roll(now);
                }
                break;
            }
            count += 1;
        }
        // A new follower starts from the remote segment that ends at the local log start offset.
        while let Some((remote, left)) = remote.zip(self.segments.get(count)).filter(|_| count > 0)
            && (!self.is_copied(remote, left.base.plus(-1)..left.base) || self.awaits_snapshot(count))
        {
            count -= 1;
        }
        if count == 0 {
            return 0;
        }
        // If only an empty segment remains, create its file. It may not have one yet, and then nothing on
        // disk would record the log end offset.
        let begin = self.segments.get(count).is_none_or(|left| left.base == self.end).then(|| {
            self.roll(now);
            let snapshot = self.snapshot_write(self.end, self.producers.table().clone());
            (names::segment_path(&self.dir, self.end, names::LOG), snapshot)
        });
        let has_unfinished = self.segments.range(..count).any(|it| it.stage != Stage::Finished);
        // A sync that includes the directory runs as a job, so the next one follows the deletion.
        self.files_new |= has_unfinished;
        // If no record is left, no job that is already queued syncs a later record.
        let is_early = has_unfinished && begin.is_none();
        if is_early {
            self.begin_early_deletion(count);
        }
        let bases: Vec<Offset> = self
            .segments
            .drain(..count)
            .map(|segment| {
                segment.set_gone();
                segment.base
            })
            .collect();
        let first = self.segments.front().expect("the active segment was rolled before its deletion").base;
        self.work.retain(|work| match work {
            Work::Finish(finish) => finish.segment >= first || is_early,
            Work::Sidecars(write) => write.segment >= first,
            Work::Epochs { .. } | Work::Delete(_) => true,
        });
        self.enqueue_delete(bases, begin);
        if remote.is_some() {
            self.holes.retain(|hole| hole.end > first);
        } else {
            self.move_log_start(first);
        }
        let kept_from = self.recent.partition_point(|batch| batch.base < first);
        self.recent.drain(..kept_from);
        self.cached_locations.retain(|location| location.segment.base >= first);
        self.cleared_holes.retain(|(file, _)| file.base >= first);
        count
    }

    /// Makes the deletion of the oldest `count` segments precede the syncs of later records.
    fn begin_early_deletion(&mut self, count: usize) {
        let segments = self.segments.range(..count);
        let bases = self.pending_deletes.iter().copied().chain(segments.clone().map(|it| it.base));
        let deletion = Arc::new(EarlyDeletion::new(bases.collect()));
        segments.for_each(|it| it.log.set_gone_early(&deletion));
        self.early_deletions.push(deletion);
    }

    /// Whether a transaction is open at the base of the segment at index `at`, and the snapshot there is not
    /// written yet. Deleting the segment before it would cancel that, and a recovery would miss the abort.
    fn awaits_snapshot(&self, at: usize) -> bool {
        let base = self.segments[at].base;
        self.segments[at - 1].stage != Stage::Finished
            && (self.producers.first_unstable().is_some_and(|first| first < base)
                || self.aborted(base, base).any(|txn| txn.first < base))
    }

    pub(super) fn move_log_start(&mut self, offset: Offset) -> bool {
        if offset <= self.log_start {
            return false;
        }
        self.log_start = offset;
        self.epochs.truncate_from_start(offset);
        self.producers.on_log_start(offset);
        self.holes.retain(|hole| hole.end > offset);
        true
    }

    /// Records that the files of deleted segments have been renamed.
    pub fn deleted(&mut self, segments: &DeleteSegments) {
        for base in &segments.bases {
            self.pending_deletes.remove(base);
        }
        self.early_deletions.retain(|it| it.bases.last() > segments.bases.last());
        self.maybe_advance_synced_end();
    }

    /// Each deletion repeats the earlier ones that may have failed, so a newer segment is never renamed
    /// before an older one and no gap is left.
    fn enqueue_delete(&mut self, bases: Vec<Offset>, begin: Option<(PathBuf, SnapshotWrite)>) {
        let delay_ms = self.config.file_delete_delay_ms;
        self.pending_deletes.extend(bases);
        let bases = self.pending_deletes.iter().copied().collect();
        self.work.push_back(Work::Delete(DeleteSegments { dir: self.dir.clone(), bases, delay_ms, begin }));
    }
}
