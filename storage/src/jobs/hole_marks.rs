//! Hole marks: empty files that record where a replica's log has lost records to corruption, until those
//! records are fetched again.
//!
//! Normally no client reads a follower's log, and startup checks only the ends of its segments. Without a
//! mark, a replica that is restarted before it has fetched a hole again would forget it, and join the ISR
//! without those records.
//!
//! A mark forces a full recovery of its segment, and is removed if no records are missing. At a segment's end
//! it distinguishes a hole from a compaction gap.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use protocol::Offset;

use super::open::{Files, OpenRules};
use super::perform::{ignore_missing, is_full};
use crate::file::{Disk, OpenMode};
use crate::log::Hole;
use crate::names;

/// The first offsets of the marked holes.
pub(super) fn read(files: &Files) -> BTreeSet<Offset> {
    files.entries.iter().filter_map(|entry| names::offset_of(&entry.name, names::HOLE)).collect()
}

/// Marks a hole of the log in `dir`.
pub fn add(disk: &dyn Disk, dir: &Path, hole: &Hole) -> io::Result<()> {
    match disk.open(&names::segment_path(dir, hole.from, names::HOLE), OpenMode::Create) {
        // A full disk must not prevent reads.
        Err(error) if is_full(&error) => Ok(()),
        created => ignore_missing(created.and_then(|_| disk.sync_dir(dir))),
    }
}

/// Marks a hole while opening a log, if the hole can be filled and is not deleted.
pub(super) fn maybe_add(disk: &dyn Disk, files: &Files, rules: &OpenRules, hole: &Hole) -> io::Result<()> {
    let is_new = files.entry(hole.from, names::HOLE).is_none();
    if is_new && is_wanted(rules, hole) { add(disk, &files.dir, hole) } else { Ok(()) }
}

/// Removes the marks of all but these holes.
pub(super) fn retain(disk: &dyn Disk, files: &Files, rules: &OpenRules, holes: &[Hole]) -> io::Result<()> {
    for from in read(files) {
        if !holes.iter().any(|hole| hole.from == from && is_wanted(rules, hole)) {
            ignore_missing(disk.remove_file(&names::segment_path(&files.dir, from, names::HOLE)))?;
            disk.sync_dir(&files.dir)?;
        }
    }
    Ok(())
}

fn is_wanted(rules: &OpenRules, hole: &Hole) -> bool {
    rules.is_replicated && Some(hole.end) > rules.log_start
}
