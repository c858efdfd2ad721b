//! Rewrites data that a failed sync has left only in the page cache.
//!
//! Linux reports the failure once, and keeps the pages as if they were written. A later process reads them,
//! and its syncs succeed with nothing to do. Only rewriting the bytes makes the kernel retry.

use std::io;
use std::ops::Range;
use std::path::Path;

use protocol::{Map, Offset};

use super::dir;
use crate::file::{Disk, OpenMode, read_full};
use crate::names::{self, DirKind};

const PIECE_BYTES: u64 = 1 << 20;
const EIO: i32 = 5;

/// Makes a sync error fatal. A lack of space or memory would otherwise be retried, and the retry would
/// succeed without writing the records.
#[must_use]
pub fn never_retried(error: io::Error) -> io::Error {
    if dir::is_failure(&error) { error } else { io::Error::from_raw_os_error(EIO) }
}

/// Rewrites every segment of a log dir that recovery will read. Recovery rebuilds their indexes anyway.
pub(super) fn write_logs_again(disk: &dyn Disk, log_dir: &Path) -> io::Result<()> {
    let found = dir::open_log_dir(disk, log_dir)?;
    let points = found.recovery_points.iter().flatten();
    let points: Map<_, _> = points.map(|row| ((row.topic.as_str(), row.partition), row.offset)).collect();
    // The metadata log has no recovery point, and its end is rewritten after any unclean shutdown.
    for partition in found.partitions.iter().filter(|found| found.name.topic != names::METADATA_TOPIC) {
        let name = &partition.name;
        let again = |point| write_log_again(disk, &partition.path, point).map_err(never_retried);
        match name.kind {
            DirKind::Current => again(points.get(&(name.topic.as_str(), name.partition)).copied())?,
            // A future replica is synced before its promotion, and is otherwise copied again.
            DirKind::Future => {}
            // These directories may be restored, but an error in them must not fail the log dir.
            DirKind::Delete | DirKind::Stray => _ = again(None),
        }
    }
    Ok(())
}

fn write_log_again(disk: &dyn Disk, dir: &Path, recovery_point: Option<Offset>) -> io::Result<()> {
    for entry in disk.list(dir)?.iter().rev() {
        let Some(base) = names::offset_of(&entry.name, names::LOG) else { continue };
        write_again(disk, &dir.join(&entry.name), 0..entry.len)?;
        if Some(base) <= recovery_point {
            break;
        }
    }
    Ok(())
}

/// Rewrites a byte range in place and syncs it. A copy-on-write filesystem needs free space for that.
pub fn write_again(disk: &dyn Disk, path: &Path, range: Range<u64>) -> io::Result<()> {
    let file = disk.open(path, OpenMode::Write)?;
    let mut piece = Vec::new();
    for position in range.clone().step_by(PIECE_BYTES as usize) {
        piece.resize(PIECE_BYTES.min(range.end - position) as usize, 0);
        let len = read_full(&*file, &mut piece, position)?;
        file.write_at(&piece[..len], position)?;
    }
    file.sync_all().map_err(never_retried)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_error_of_a_sync_fails_the_log_dir() {
        for errno in 1..=133 {
            assert!(dir::is_failure(&never_retried(io::Error::from_raw_os_error(errno))), "{errno}");
        }
    }
}
