//! Moves a log to another log dir (KIP-113): lists what the future replica must copy, and switches to the
//! copy.
//!
//! The copy is byte-identical (`jobs::future`), so a position in an old file is the same position in the new
//! one, and writes planned during the move continue in the new files.
//!
//! Invariant: from `hold` to `release` or `moved` no file of the log changes. Batches are planned as usual,
//! but their writes wait.

use std::path::PathBuf;

use super::Log;
use super::append::segment_origin_end;
use crate::file::FileRef;
use crate::segment::{SegmentId, Stage};
use crate::work::{Piece, SidecarWrite, Work};

/// A segment that the future replica must copy.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Part {
    pub id: SegmentId,
    /// Bytes of records that are written.
    pub size: u32,
    /// The segment is rolled, and its indexes are complete.
    pub is_finished: bool,
    /// Rises when any segment of the log is replaced or truncated, but not with retention.
    pub log_version: u32,
}

impl Log {
    /// The written segments, oldest first.
    #[must_use]
    pub fn parts(&self) -> Vec<Part> {
        let written = self.segments.iter().take_while(|segment| segment.base <= self.written_segment);
        let part = |segment: &crate::segment::Segment| Part {
            id: segment.id(),
            size: segment.written.size,
            is_finished: segment.stage == Stage::Finished,
            log_version: self.copies,
        };
        written.map(part).collect()
    }

    /// Pauses file work and segment deletion until the log is released or has moved.
    pub fn hold(&mut self) {
        self.is_held = true;
    }

    /// Whether writes are paused.
    #[must_use]
    pub fn is_held(&self) -> bool {
        self.is_held
    }

    /// Resumes work in the current directory.
    pub fn release(&mut self) {
        self.is_held = false;
    }

    /// Switches to the complete, synced copy in `dir`. Planned reads continue in old files that are open.
    pub fn moved(&mut self, dir: PathBuf) {
        assert!(std::mem::take(&mut self.is_held), "writes must be paused to complete a move");
        self.copies += 1;
        for segment in &mut self.segments {
            segment.move_to(&dir, self.copies);
        }
        self.dir = dir;
        self.early_deletions.clear();
        let mut work = std::mem::take(&mut self.work);
        work.iter_mut().for_each(|work| self.redirect(work));
        self.work = work;
        self.cached_locations.clear();
        // Reads must not assume that the copy is in the page cache.
        let end = segment_origin_end(self.active());
        self.resident.begin = end;
        self.resident.floor = end;
        self.synced_end = self.end;
        self.assert_order();
    }

    /// Redirects pending work from the old directory to the new one.
    pub fn redirect(&self, work: &mut Work) {
        let there = |path: &mut PathBuf| {
            if let Some(name) = path.file_name() {
                *path = self.dir.join(name);
            }
        };
        let sidecars = |write: &mut SidecarWrite| {
            let pieces = [&mut write.index, &mut write.timeindex, &mut write.txnindex];
            pieces.into_iter().for_each(|piece: &mut Piece| there(&mut piece.path));
        };
        match work {
            Work::Finish(finish) => {
                finish.dir.clone_from(&self.dir);
                finish.log = self.counterpart(&finish.log);
                sidecars(&mut finish.sidecars);
                finish.snapshot.iter_mut().for_each(|snapshot| there(&mut snapshot.path));
            }
            Work::Sidecars(write) => sidecars(write),
            Work::Epochs { path, .. } => there(path),
            Work::Delete(segments) => {
                segments.dir.clone_from(&self.dir);
                if let Some((log, snapshot)) = &mut segments.begin {
                    there(log);
                    there(&mut snapshot.path);
                }
            }
        }
    }

    /// Maps a segment file from before the move to the file of the same name in the new directory.
    #[must_use]
    pub fn counterpart(&self, file: &FileRef) -> FileRef {
        let name = file.path().file_name();
        let same = self.segments.iter().rev().find(|segment| segment.log.path().file_name() == name);
        same.map_or(file, |segment| &segment.log).clone()
    }

    /// Files that readers may be about to use. They must be opened before they are renamed.
    #[must_use]
    pub fn files_in_use(&self) -> Vec<FileRef> {
        // The newest segments have the most readers. Older ones count only if a reader holds their handle.
        let newest = self.segments.len().saturating_sub(NEWEST_COUNT);
        let is_in_use =
            |(at, log): &(usize, &FileRef)| *at >= newest || std::sync::Arc::strong_count(log) > 1;
        let written = self.segments.iter().take_while(|segment| segment.base <= self.written_segment);
        let logs = written.map(|segment| &segment.log).enumerate();
        logs.filter(is_in_use).map(|(_, log)| log.clone()).collect()
    }
}

const NEWEST_COUNT: usize = 16;
