//! Plans the checks for segment files that were removed, truncated or replaced from outside while the log is
//! open. `jobs::missing` performs them. Also knows whether the oldest files are among those.
//!
//! Invariant: compaction, moves and patches do not change the files during a full check.

use protocol::Offset;

use super::{Hole, Log};
use crate::segment::{SegmentId, Stage};
use crate::work::{ExpectedSegment, FileCheck, OpenSegment};

/// Only the newest segments are searched for open files, so that a long log costs no more than a short one.
const OPEN_SEGMENTS_MAX: usize = 16;

impl Log {
    /// The end of the holes at the local log start offset whose files are absent or empty.
    #[must_use]
    pub fn removed_end(&self) -> Option<Offset> {
        self.holes.first()?;
        let (mut reached, mut end) = (self.local_start(), None);
        for at in self.segment_index(reached)?..self.segments.len() {
            let segment = &self.segments[at];
            if segment.base > reached {
                break;
            }
            if segment.removed_end > reached {
                (reached, end) = (segment.removed_end, Some(segment.removed_end));
            } else if segment.written.size == 0 {
                // Compaction has emptied it.
                reached = self.segments.get(at + 1).map_or(reached, |next| next.base);
            }
        }
        end
    }

    /// Records that the records of `hole` were lost because their segment's file is absent or empty.
    pub fn mark_removed(&mut self, hole: Hole) {
        if let Some(segment) = self.segment_mut(hole.segment) {
            segment.removed_end = segment.removed_end.max(hole.end);
        }
    }

    /// Finds the emptied files of a log that was just opened. A follower that skips its leader's corrupt
    /// first batch has an empty segment too, but no leader epoch for it.
    pub(super) fn mark_emptied(&mut self) {
        for hole in self.holes.clone() {
            let is_empty = self.segment_mut(hole.segment).is_some_and(|it| it.written.size == 0);
            if is_empty && self.epochs.epoch_for(hole.end.plus(-1)).is_some() {
                self.mark_removed(hole);
            }
        }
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
            let (size, batch_at) = (segment.written.size, segment.checked_batch_at);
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
        if self.is_patching || self.is_replacing || self.is_held {
            return None;
        }
        self.is_patching = true;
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
        self.is_patching = false;
        if has_lost_files {
            self.epochs_enqueued = u64::MAX;
        }
    }
}
