//! One step of scrubbing: checks the batches of a closed segment as the disk has them, by recovery's rules.
//!
//! The segment is opened by its path and for this step alone, so the caller must check afterwards that the
//! file was not replaced (`Log::is_in_place`).
//!
//! Invariant: the only bytes that a check writes are valid batches that were just read from the same
//! descriptor at the same position.

use std::io::{self, ErrorKind};
use std::path::Path;

use super::perform::{empty_as_missing, missing_as_none};
use super::unsynced::never_retried;
use super::walk::Walk;
use crate::checker::Checker;
use crate::file::{Disk, OpenMode, read_full};
use crate::log::Hole;
use crate::names;
use crate::scrub::{Cursor, Progress, ScrubRange};

/// A step ends at the first batch boundary after this many bytes.
const STEP_BYTES: u64 = 1 << 20;
/// The largest corrupt range that is looked for in the page cache.
const REWRITE_BYTES_MAX: u32 = 16 << 20;
const CHECKPOINT_BYTES_MAX: u64 = 256;

#[derive(Clone, Copy, Debug)]
pub struct Checked {
    /// Where the next step begins.
    pub cursor: Cursor,
    pub read_bytes: u64,
    pub corruption: Option<Corruption>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Corruption {
    /// This replica has lost the records.
    Lost(Hole),
    /// The page cache still had the records, and they were written again.
    Rewritten(Hole),
}

/// Checks batches up to the end of the step, of the segment, or of the first corrupt range. Unless the cursor
/// `is_trusted` to be a batch boundary of this file, a bad batch at the cursor restarts the segment.
pub fn check(disk: &dyn Disk, range: &ScrubRange, is_trusted: bool) -> io::Result<Checked> {
    let mut cursor = range.cursor;
    let size = range.cursor.segment_size;
    if size == 0 {
        return Ok(Checked { cursor: range.end(), read_bytes: 0, corruption: None });
    }
    let file = disk.open_uncached(&range.path)?;
    empty_as_missing(&*file)?;
    let mut walk = Walk::new(&*file, 0, size.into());
    let is_inside = |cursor: Cursor| cursor.position < size && cursor.next < range.segment_end;
    let mut corruption = None;
    while is_inside(cursor) && corruption.is_none() {
        let Cursor { position, next, .. } = cursor;
        if u64::from(position) >= u64::from(range.cursor.position) + STEP_BYTES {
            break;
        }
        walk.seek(position.into());
        let known = range.holes.iter().find(|hole| (hole.position..hole.position_end).contains(&position));
        (cursor.position, cursor.next) = if let Some(hole) = known {
            (hole.position_end, hole.end)
        } else if let Some(header) = walk.next_valid(next)?.filter(|it| it.last < range.segment_end) {
            (position + header.size, header.last.plus(1))
        } else if !is_trusted && position > 0 && cursor == range.cursor {
            let cursor = Cursor { position: 0, next: range.segment.base, ..cursor };
            return Ok(Checked { cursor, read_bytes: walk.read_bytes(), corruption });
        } else {
            let hole = walk.measure_hole(position.into(), next, range.segment.base..range.segment_end)?;
            let is_rewritten = range.may_rewrite && maybe_rewrite(disk, &range.path, hole)?;
            corruption =
                Some(if is_rewritten { Corruption::Rewritten(hole) } else { Corruption::Lost(hole) });
            (hole.position_end, hole.end)
        };
    }
    let cursor = if is_inside(cursor) { cursor } else { range.end() };
    Ok(Checked { cursor, read_bytes: walk.read_bytes(), corruption })
}

/// Reads the progress of the log in `dir`.
pub fn load(disk: &dyn Disk, dir: &Path) -> io::Result<Progress> {
    match missing_as_none(disk.read_all(&dir.join(names::SCRUB), CHECKPOINT_BYTES_MAX))? {
        Some(text) => Progress::decode(&text).ok_or_else(|| ErrorKind::InvalidData.into()),
        None => Ok(Progress::NONE),
    }
}

/// Overwrites the file in place and without a sync, which would delay appends on the same file system.
pub fn save(disk: &dyn Disk, dir: &Path, progress: Progress) -> io::Result<()> {
    let file = disk.open(&dir.join(names::SCRUB), OpenMode::Create)?;
    let text = progress.encode();
    file.write_at(&text, 0)?;
    file.set_len(text.len() as u64)
}

/// Writes a corrupt range again if a buffered read finds it intact. The page cache may have the last copy.
fn maybe_rewrite(disk: &dyn Disk, path: &Path, hole: Hole) -> io::Result<bool> {
    let position = u64::from(hole.position);
    let size = hole.position_end - hole.position;
    if size > REWRITE_BYTES_MAX {
        return Ok(false);
    }
    let file = disk.open(path, OpenMode::Write)?;
    let mut bytes = vec![0; size as usize];
    let read = read_full(&*file, &mut bytes, position)?;
    let mut checker = Checker::new(position, hole.from, hole.end);
    let is_intact =
        checker.take(&bytes[..read]).is_ok() && checker.position() == u64::from(hole.position_end);
    if is_intact {
        file.write_at(&bytes, position)?;
        file.sync_data().map_err(never_retried)?;
    }
    Ok(is_intact)
}
