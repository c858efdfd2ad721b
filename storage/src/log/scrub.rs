//! Plans the steps of a scrub pass over a log's closed segments. `jobs::scrub` performs them.
//!
//! A pass covers the segments that were closed when it began, so it ends however fast the log grows.

use super::Log;
use crate::scrub::{Cursor, ScrubRange};
use crate::segment::{SegmentId, Stage};

impl Log {
    /// The start of a new pass; `None` if no segment is closed.
    #[must_use]
    pub fn begin_scrub(&self) -> Option<Cursor> {
        let end = self.segments.iter().find(|segment| segment.stage != Stage::Finished)?.base;
        let next = self.segments[0].base;
        (next < end).then_some(Cursor { next, end, position: 0, segment_size: 0 })
    }

    /// The rest of the segment in which a pass continues; `None` at the end of the pass. A segment that was
    /// rewritten under the cursor is left to the next pass, or frequent compaction could keep this pass from
    /// ending.
    #[must_use]
    pub fn scrub_range(&self, cursor: Cursor) -> Option<ScrubRange> {
        let resumed = self.segment_index(cursor.next).filter(|at| {
            self.segments[*at].written.size == cursor.segment_size
                && (1..cursor.segment_size).contains(&cursor.position)
        });
        let at = resumed.unwrap_or_else(|| self.segments.partition_point(|it| it.base < cursor.next));
        let segment = self.segments.get(at)?;
        let segment_end = self.segments.get(at + 1)?.base;
        let start = Cursor { next: segment.base, position: 0, segment_size: segment.written.size, ..cursor };
        (segment.stage == Stage::Finished && segment.base < cursor.end).then(|| ScrubRange {
            segment: segment.id(),
            path: segment.log.path().to_owned(),
            segment_end,
            cursor: if resumed.is_some() { cursor } else { start },
            holes: self.holes.iter().filter(|hole| hole.segment == segment.base).copied().collect(),
            may_rewrite: true,
        })
    }

    /// Whether the segment's path still names this file, and no swap or move is about to change that.
    #[must_use]
    pub fn is_in_place(&self, file: SegmentId) -> bool {
        self.has_file(file) && !self.is_replacing && !self.is_held
    }
}
