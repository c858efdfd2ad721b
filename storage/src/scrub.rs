//! The progress of scrubbing one log, and its form in `scrub-checkpoint`.
//!
//! The file is only a hint: without it a pass starts again, and no value in it can cause a hole.

use std::path::PathBuf;

use protocol::{Offset, Timestamp};

use crate::checkpoint::{read_lines, write_lines};
use crate::log::Hole;
use crate::segment::SegmentId;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Progress {
    /// When the last pass ended; -1 if none has.
    pub completed_at: Timestamp,
    /// `None` between passes.
    pub cursor: Option<Cursor>,
}

/// A batch boundary in a pass.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Cursor {
    /// The first offset that is not checked yet.
    pub next: Offset,
    /// Where the pass ends.
    pub end: Offset,
    /// The file position of `next`; 0 between segments.
    pub position: u32,
    /// Another size shows that the segment was rewritten, which invalidates `position`.
    pub segment_size: u32,
}

/// A closed segment from a cursor on.
#[derive(Clone, Debug)]
pub struct ScrubRange {
    pub segment: SegmentId,
    pub path: PathBuf,
    /// The next segment's base offset.
    pub segment_end: Offset,
    pub cursor: Cursor,
    /// The segment's known holes, which are not read.
    pub holes: Vec<Hole>,
    /// Whether corrupt batches may be written again from the page cache. Otherwise the step only reads.
    pub may_rewrite: bool,
}

impl ScrubRange {
    /// The cursor after this segment.
    #[must_use]
    pub fn end(&self) -> Cursor {
        Cursor { next: self.segment_end, position: 0, segment_size: 0, ..self.cursor }
    }
}

impl Progress {
    pub const NONE: Self = Self { completed_at: Timestamp::NONE, cursor: None };

    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let cursor =
            self.cursor.map(|it| format!(" {} {} {} {}", it.next, it.end, it.position, it.segment_size));
        write_lines(std::iter::once(format!("{}{}", self.completed_at.0, cursor.unwrap_or_default())))
    }

    /// `None` if the text is corrupt.
    #[must_use]
    pub fn decode(text: &[u8]) -> Option<Self> {
        let [line] = read_lines(text).ok()?[..] else { return None };
        let numbers: Vec<i64> = line.split(' ').map(|word| word.parse().ok()).collect::<Option<_>>()?;
        let (completed_at, cursor) = match numbers[..] {
            [completed_at] => (completed_at, None),
            [completed_at, next, end, position, size] => {
                let position = position.try_into().ok()?;
                let segment_size = size.try_into().ok()?;
                (completed_at, Some(Cursor { next: Offset(next), end: Offset(end), position, segment_size }))
            }
            _ => return None,
        };
        text.ends_with(b"\n").then_some(Self { completed_at: Timestamp(completed_at), cursor })
    }
}
