//! Truncates a follower's log to match its leader's, and the torn tail of any log.
//!
//! Later segments are deleted first, newest first, so that a crash leaves no gap. A segment's offset and time
//! indexes are deleted before it is truncated, which forces the open job to recover it.

use std::io;
use std::path::Path;

use bytes::Bytes;
use protocol::Offset;

use super::open::{OpenReport, OpenRules, open_log, remove_segment};
use super::perform::{ignore_missing, replace_with_reserve};
use super::unsynced::never_retried;
use super::walk::Walk;
use crate::epochs::Epochs;
use crate::file::{Disk, OpenMode};
use crate::log::Loaded;
use crate::names;

/// The state of a tiered log at the end of a remote segment.
#[derive(Clone, Debug)]
pub struct RemoteStart {
    pub log_start: Offset,
    pub epochs: Epochs,
    /// The producer snapshot.
    pub snapshot: Bytes,
}

/// Truncates the log in `dir` so that nothing at or above `to` is left, and opens what remains; a batch that
/// holds `to` is removed entirely. No write or other work on this log may be in flight; hand the result to
/// `Log::reload`, and write the recovery point before anything is appended.
pub fn truncate_log(
    disk: &dyn Disk,
    dir: &Path,
    to: Offset,
    options: &OpenRules,
) -> io::Result<(Loaded, OpenReport)> {
    truncate_files(disk, dir, to)?;
    let options = OpenRules {
        clean: true,
        // Raise the recovery point to the log start offset, which comes from memory and is correct. The open
        // job would treat a log start offset above the recovery point as corrupt.
        recovery_point: options.recovery_point.max(options.log_start.unwrap_or_default()).min(to),
        log_start: options.log_start.map(|start| start.min(to)),
        ..options.clone()
    };
    let (mut loaded, report) = open_log(disk, dir, &options)?;
    // New records will reuse the offsets of the truncated epochs.
    write_epochs(disk, &loaded)?;
    loaded.epochs_written = true;
    Ok((loaded, report))
}

pub(super) fn truncate_files(disk: &dyn Disk, dir: &Path, to: Offset) -> io::Result<()> {
    match remove_from(disk, dir, to)? {
        Some(base) => truncate_segment(disk, dir, base, to)?,
        None => {
            disk.open(&names::segment_path(dir, to, names::LOG), OpenMode::Create)?;
        }
    }
    disk.sync_dir(dir)
}

/// Continues the log in `dir`, which ends at `from`, at `end`: the leader has lost the records in between.
/// They become a hole, which is marked before any later offset exists. Otherwise like [`truncate_log`].
pub fn skip_hole(
    disk: &dyn Disk,
    dir: &Path,
    from: Offset,
    end: Offset,
    options: &OpenRules,
) -> io::Result<(Loaded, OpenReport)> {
    let (before, _) = truncate_log(disk, dir, from, options)?;
    let last = before.segments.last().expect("a loaded log has a segment").base;
    let file = disk.open(&names::segment_path(dir, last, names::LOG), OpenMode::Write)?;
    file.sync_all().map_err(never_retried)?;
    for (offset, suffix) in [(before.end, names::LOST), (end, names::LOG)] {
        disk.open(&names::segment_path(dir, offset, suffix), OpenMode::Create)?;
        disk.sync_dir(dir)?;
    }
    let recovery_point = before.end;
    let log_start = Some(before.log_start);
    open_log(disk, dir, &OpenRules { clean: true, recovery_point, log_start, ..options.clone() })
}

/// Deletes all segments and restarts the log at `start`.
pub fn restart_log(
    disk: &dyn Disk,
    dir: &Path,
    start: Offset,
    options: &OpenRules,
) -> io::Result<(Loaded, OpenReport)> {
    clear(disk, dir)?;
    truncate_log(disk, dir, start, &OpenRules { log_start: Some(start), ..options.clone() })
}

/// Like [`restart_log`], for a log whose records before `local_start` are in remote storage. Its first
/// segment is created last: until then a crash leaves an empty log at the old start, which drops the epochs
/// and the snapshot.
pub fn restart_tiered_log(
    disk: &dyn Disk,
    dir: &Path,
    local_start: Offset,
    start: &RemoteStart,
    options: &OpenRules,
) -> io::Result<(Loaded, OpenReport)> {
    clear(disk, dir)?;
    let mut epochs = start.epochs.clone();
    epochs.truncate_from_start(start.log_start);
    disk.write_whole(&names::segment_path(dir, local_start, names::SNAPSHOT), &start.snapshot)?;
    disk.write_atomic(&dir.join(names::LEADER_EPOCHS), &epochs.encode())?;
    truncate_log(disk, dir, local_start, &OpenRules { log_start: Some(start.log_start), ..options.clone() })
}

fn write_epochs(disk: &dyn Disk, log: &Loaded) -> io::Result<()> {
    let path = log.dir.join(names::LEADER_EPOCHS);
    let text = log.epochs.encode();
    replace_with_reserve(disk, &path, text.len() as u64, &|| disk.write_atomic(&path, &text))
}

fn clear(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    remove_from(disk, dir, Offset::ZERO)?;
    for entry in disk.list(dir)? {
        let suffixes =
            [names::SNAPSHOT, names::HOLE, names::LOST, names::INDEX, names::TIMEINDEX, names::TXNINDEX];
        if suffixes.iter().any(|it| entry.name.ends_with(it)) || entry.name == names::LEADER_EPOCHS {
            disk.remove_file(&dir.join(&entry.name))?;
        }
    }
    disk.sync_dir(dir)
}

/// Removes the segments that begin at or above `from`. Returns the last one that is left.
fn remove_from(disk: &dyn Disk, dir: &Path, from: Offset) -> io::Result<Option<Offset>> {
    let mut bases: Vec<Offset> =
        disk.list(dir)?.iter().filter_map(|entry| names::offset_of(&entry.name, names::LOG)).collect();
    bases.sort_unstable();
    while let Some(base) = bases.pop_if(|base| *base >= from) {
        remove_segment(disk, dir, base)?;
        disk.sync_dir(dir)?;
    }
    Ok(bases.pop())
}

fn truncate_segment(disk: &dyn Disk, dir: &Path, base: Offset, to: Offset) -> io::Result<()> {
    let file = disk.open(&names::segment_path(dir, base, names::LOG), OpenMode::Write)?;
    let len = file.len()?;
    let mut walk = Walk::new(&*file, 0, len);
    let mut end = base;
    // Validates whole batches, because a corrupt header would move the truncation point.
    let new_len = loop {
        let at = walk.position();
        if at == len {
            return Ok(());
        }
        let valid = match walk.next_valid(end)? {
            Some(header) => Some((at, header)),
            None => walk.find_after(at, end, Offset(i64::MAX))?,
        };
        let Some((position, kept)) = valid.filter(|(_, header)| header.last < to) else { break at };
        walk.seek(position + u64::from(kept.size));
        end = kept.last.plus(1);
    };
    // The open job rebuilds `.txnindex`, and needs the old one for markers in holes.
    for suffix in
        [names::INDEX, names::TIMEINDEX].into_iter().chain((new_len == 0).then_some(names::TXNINDEX))
    {
        ignore_missing(disk.remove_file(&names::segment_path(dir, base, suffix)))?;
    }
    disk.sync_dir(dir)?;
    if new_len == 0 {
        // Replace the file instead of truncating it: the empty segment will get new appends, and a reader may
        // still hold a range of the old file.
        return disk.write_whole(&names::segment_path(dir, base, names::LOG), &[]);
    }
    file.set_len(new_len)?;
    file.sync_all().map_err(never_retried)
}
