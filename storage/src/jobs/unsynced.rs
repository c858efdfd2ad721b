//! Bringing to the disk what a failed sync has left in memory alone.
//!
//! Linux reports the failure once, and keeps the pages as if they were written. A later process reads them, and its syncs succeed
//! with nothing to do. Only to write the same bytes again makes the kernel try again.

use std::io;
use std::ops::Range;
use std::path::Path;

use protocol::{Map, Offset};

use super::dir;
use super::perform::is_full;
use crate::file::{Disk, OpenMode, read_full};
use crate::names::{self, DirKind};

const PIECE_BYTES: u64 = 1 << 20;
const EIO: i32 = 5;

/// For the error of a sync of records. Want of room would be waited out, and the next try would succeed without them.
#[must_use]
pub fn never_retried(error: io::Error) -> io::Error {
    if is_full(&error) { io::Error::from_raw_os_error(EIO) } else { error }
}

/// Writes every segment of a log dir again that recovery will read. Their sidecars are made anew there in any case.
pub(super) fn write_logs_again(disk: &dyn Disk, log_dir: &Path) -> io::Result<()> {
    let found = dir::open_log_dir(disk, log_dir)?;
    let points = found.recovery_points.iter().flatten();
    let points: Map<_, _> = points.map(|row| ((row.topic.as_str(), row.partition), row.offset)).collect();
    // The metadata log has no recovery point, and its end is written again after any unclean stop.
    for partition in found.partitions.iter().filter(|found| found.name.topic != names::METADATA_TOPIC) {
        let name = &partition.name;
        let point = match name.kind {
            DirKind::Current => points.get(&(name.topic.as_str(), name.partition)).copied(),
            // Nothing says how far these are durable, and each can become a log again.
            DirKind::Future | DirKind::Delete | DirKind::Stray => None,
        };
        for entry in disk.list(&partition.path)?.iter().rev() {
            let Some(base) = names::offset_of(&entry.name, names::LOG) else { continue };
            write_again(disk, &partition.path.join(&entry.name), 0..entry.len)?;
            if base <= point.unwrap_or(Offset::ZERO) {
                break;
            }
        }
    }
    Ok(())
}

/// Writes a part of a file over itself and syncs it. A file system that has no room even for that is left as it is: nothing could
/// be deleted there if the node did not start.
pub fn write_again(disk: &dyn Disk, path: &Path, range: Range<u64>) -> io::Result<()> {
    let file = disk.open(path, OpenMode::Write)?;
    let mut piece = Vec::new();
    for position in range.clone().step_by(PIECE_BYTES as usize) {
        piece.resize(PIECE_BYTES.min(range.end - position) as usize, 0);
        let len = read_full(&*file, &mut piece, position)?;
        match file.write_at(&piece[..len], position) {
            Err(error) if is_full(&error) => return Ok(()),
            written => written?,
        }
    }
    file.sync_all().map_err(never_retried)
}
