//! Plans the checks for segment files that were removed, truncated or replaced from outside while the log is
//! open. `jobs::missing` performs them.
//!
//! Invariant: compaction, moves and repairs do not replace files during a full check.

use protocol::Now;

use super::{Hole, LoadedSegment, Log};
use crate::file::FileHandle;
use crate::segment::{SegmentId, Stage, Tip};
use crate::work::{ExpectedSegment, FileCheck, OpenSegment};

/// Only the newest segments are searched for open files, so that a long log costs no more than a short one.
const OPEN_SEGMENTS_MAX: usize = 16;

impl Log {
    /// Shrinks a segment to what is left of its file, which had `size` bytes and now ends with `hole`.
    /// Returns false while appends to that file are in flight, or have extended it again.
    pub fn on_shortened(&mut self, now: Now, file: SegmentId, size: u32, len: u32, hole: Hole) -> bool {
        let is_idle = self.planned.is_empty() && !self.is_held && !self.is_undoing_roll;
        let at = self.index_of(file).filter(|at| self.segments[*at].written.size == size);
        let Some(at) = at.filter(|_| file.base < self.written_segment || is_idle) else { return false };
        if at + 1 == self.segments.len() {
            self.roll(now);
        }
        self.copies += 1;
        // The indexes may point beyond the file, so look-ups scan it. Pending work skips a file that is gone.
        let old = &mut self.segments[at];
        old.set_gone();
        let Tip { max_timestamp, max_offset, .. } = old.written;
        let tip = Tip { size: len, max_timestamp, max_offset, ..Tip::empty(file.base) };
        let stage = old.stage;
        let origin = old.origin;
        let left = LoadedSegment::new(file.base, tip, old.modified, std::mem::take(&mut old.aborted));
        let mut segment = self.finished_segment(left, now.wall, origin);
        segment.stage = stage;
        segment.copy = self.copies;
        segment.log = FileHandle::existing(segment.log.path().to_owned());
        self.segments[at] = segment;
        let end = self.segments[at + 1].base;
        self.recent.drain(..self.recent.partition_point(|batch| batch.base < end));
        self.producers.forget_positions(file.base..end);
        self.holes.retain(|known| known.segment != file.base || known.position < hole.position);
        self.mark_hole(hole);
        true
    }

    /// Until the next call, [`Self::close_files`] keeps the files of these segments of a working log open.
    pub fn set_unlinked(&mut self, segments: impl IntoIterator<Item = SegmentId>) {
        self.unlinked = segments.into_iter().collect();
    }

    #[must_use]
    pub fn has_unlinked(&self) -> bool {
        !self.unlinked.is_empty()
    }

    /// The newest segments whose files are open. No read or append would notice the loss of such a file.
    pub fn open_segments(&mut self) -> Vec<OpenSegment> {
        let mut open = Vec::new();
        let last_batch = self.recent.iter().rfind(|batch| batch.base < self.end).copied();
        for segment in self.segments.iter_mut().rev().take(OPEN_SEGMENTS_MAX) {
            let size = segment.written.size;
            let batch_at = segment.checked_batch_at;
            let mut holes = self.holes.iter().filter(|hole| hole.segment == segment.base);
            let is_known =
                segment.stage == Stage::Finished && holes.clone().any(|it| it.position_end >= size);
            if size == 0 || is_known || segment.log.get_if_open().is_none() {
                continue;
            }
            let is_corrupt = holes.any(|hole| (hole.position..hole.position_end).contains(&batch_at));
            let batch_at = Some(batch_at).filter(|at| *at < size && !is_corrupt);
            open.push(OpenSegment { id: segment.id(), file: segment.log.clone(), size, batch_at });
            if let Some(last) =
                last_batch.filter(|it| segment.base == self.written_segment && it.base >= segment.base)
            {
                segment.checked_batch_at = last.position;
            }
        }
        open
    }

    /// Describes all segments for a full check, unless other work is changing their files.
    /// [`Log::end_file_check`] must follow.
    pub fn maybe_begin_file_check(&mut self) -> Option<FileCheck> {
        if self.is_checking_files || self.is_replacing || self.is_held {
            return None;
        }
        self.is_checking_files = true;
        let ends = self.segments.iter().skip(1).map(|next| next.base.min(self.end)).chain([self.end]);
        let segments = self.segments.iter().zip(ends).filter(|(it, _)| it.base <= self.written_segment);
        let segments = segments.map(|(segment, end)| ExpectedSegment {
            id: segment.id(),
            file: segment.log.clone(),
            size: segment.written.size,
            end,
            is_finished: segment.stage == Stage::Finished,
        });
        Some(FileCheck { dir: self.dir.clone(), segments: segments.collect() })
    }

    /// If files were lost, `leader-epoch-checkpoint` may be among them, and is written again.
    pub fn end_file_check(&mut self, has_lost_files: bool) {
        self.is_checking_files = false;
        if has_lost_files {
            self.epochs_enqueued = u64::MAX;
        }
    }
}
