//! File operations on the metadata log's directory: loading it at startup, and writing and deleting
//! snapshots.
//!
//! These blocking functions run in jobs and contain no policy.

use std::io;
use std::ops::Range;
use std::path::Path;

use crate::messages::quorum::{StoredLog, StoredMetadata};
use bytes::Bytes;
use protocol::records::BatchView;
use protocol::{LeaderEpoch, Now, Offset, Timestamp, Uuid};
use raft::control::{self, Control};
use raft::snapshot::{self, FileKind, SnapshotFile};
use raft::{LogPosition, SnapshotId};
use storage::jobs::walk::{Step, Walk};
use storage::jobs::{dir, open, unsynced};
use storage::{Disk, File, Loaded, LogConfig, OpenMode, names};

/// The file with the quorum's vote and epoch.
pub const QUORUM_STATE: &str = "quorum-state";
/// No metadata file is larger than this.
pub(super) const FILE_BYTES_MAX: u64 = 2 << 30;
/// An upper bound on the size of a snapshot's leading control records.
const HEAD_BYTES_MAX: u64 = 1 << 20;

/// A snapshot's name and content.
type Snapshot = (SnapshotId, Bytes);

/// The state in which the previous run may have left the log.
#[derive(Clone, Copy, Debug)]
pub struct LastRun {
    /// Writes reached the file in order. Corruption followed by valid batches is then not a torn tail, and is
    /// not truncated.
    pub in_order: bool,
    /// The tail must be rewritten. After a failed sync the kernel marks unwritten pages as clean, so readable
    /// data may not be on disk even if a new sync succeeds.
    pub unsynced: bool,
}

/// The most bytes written between two syncs, and so the most that a failed sync can affect.
const UNSYNCED_BYTES_MAX: u64 = 16 << 20;

/// Loads the directory, and creates it if it is missing. As in Kafka, the log is recovered even after a clean
/// shutdown.
pub fn find(
    disk: &dyn Disk,
    path: &Path,
    config: &LogConfig,
    last_run: LastRun,
    now: Now,
) -> io::Result<StoredMetadata> {
    let entries = match disk.list(path) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        Err(error) => return Err(error),
    };
    let mut whole = Vec::new();
    for entry in &entries {
        match snapshot::parse_file_name(&entry.name) {
            Some((id, FileKind::Complete)) => whole.push((id, entry.len)),
            Some((_, FileKind::Part | FileKind::Deleted)) => disk.remove_file(&path.join(&entry.name))?,
            None => {}
        }
    }
    whole.sort_unstable_by_key(|(id, _)| (id.end, id.epoch));
    let has_log = entries.iter().any(|entry| entry.name.ends_with(names::LOG));
    let opened = if has_log {
        let options = open::OpenRules {
            config: config.clone(),
            now: now.wall,
            clean: false,
            // The log was synced up to the snapshot's end, so corruption before it is not a torn tail.
            recovery_point: whole.last().map_or(Offset::ZERO, |(id, _)| id.end),
            log_start: None,
            holes_above_recovery_point: last_run.in_order,
            is_replicated: false,
            torn_from: None,
        };
        Some(open::open_log(disk, path, &options)?)
    } else {
        None
    };
    let (newest, damaged) = newest_snapshot(disk, path, &mut whole, opened.as_ref().map(|(log, _)| log))?;
    let mut older = Vec::new();
    for (id, size) in whole {
        older.push(SnapshotFile { id, size, last_log_timestamp: timestamp_of(disk, path, id)? });
    }
    let start = newest.as_ref().map_or(Offset::ZERO, |(id, _)| id.end);
    let (mut loaded, report) = match opened {
        Some(opened) => opened,
        None => {
            dir::create_partition(disk, path, Some(Uuid::METADATA_TOPIC), start)?;
            (Loaded::empty(path.to_path_buf(), start, config, now.wall), open::OpenReport::default())
        }
    };
    let lost_from = Some(loaded.end).filter(|end| *end < start);
    if lost_from.is_some() {
        older.clear();
        reset_log(disk, path, start)?;
        loaded = Loaded::empty(path.to_path_buf(), start, config, now.wall);
    }
    if last_run.unsynced {
        write_again(disk, path, &loaded)?;
    }
    let log = read_log(disk, path, &loaded, start)?;
    let state = path.join(QUORUM_STATE);
    let quorum_state = match disk.read_all(&state, 1 << 20) {
        Ok(text) => Some(text),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => return Err(error),
    };
    // This must happen before the log preallocates the free space.
    disk.refill_reserve(path);
    Ok(StoredMetadata { loaded, report, quorum_state, older, newest, damaged, lost_from, log })
}

/// Scans the batches before `snapshot_end`, and reads the others. A batch that is out of order also ends the
/// scan, so that recovery reports it.
fn read_log(disk: &dyn Disk, path: &Path, loaded: &Loaded, snapshot_end: Offset) -> io::Result<StoredLog> {
    let mut from = loaded.log_start;
    let mut covered = Vec::<LogPosition>::new();
    let mut rest = Vec::new();
    for segment in loaded.segments.iter().filter(|segment| segment.tip.size > 0) {
        let file = disk.open(&names::segment_path(path, segment.base, names::LOG), OpenMode::Read)?;
        let size = u64::from(segment.tip.size);
        let mut position = 0;
        let hole = loaded.holes.iter().rfind(|hole| hole.segment == segment.base && hole.end <= snapshot_end);
        if let Some(hole) = hole {
            covered.clear();
            rest.clear();
            from = hole.end;
            position = u64::from(hole.position_end);
        }
        let mut walk = Walk::new(&*file, position, size);
        while rest.is_empty()
            && let Step::Batch { header, .. } = walk.next_header_after(0)?
        {
            let end = header.last.plus(1);
            if end > from {
                let last =
                    covered.last().copied().unwrap_or(LogPosition { epoch: LeaderEpoch::NONE, end: from });
                if end > snapshot_end
                    || header.magic != 2
                    || header.base != last.end
                    || header.epoch < last.epoch
                {
                    break;
                }
                covered.pop_if(|last| last.epoch == header.epoch);
                covered.push(LogPosition { epoch: header.epoch, end });
            }
            position = walk.position();
        }
        read_range(&*file, position..size, &mut rest)?;
    }
    Ok(StoredLog { from, covered, rest: Bytes::from(rest) })
}

/// Appends as much of the byte range as the file has.
pub(super) fn read_range(file: &dyn File, range: Range<u64>, bytes: &mut Vec<u8>) -> io::Result<()> {
    let before = bytes.len();
    let size = range.end.saturating_sub(range.start);
    if size > FILE_BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "file is larger than it may be"));
    }
    bytes.reserve_exact(size as usize);
    bytes.resize(before + size as usize, 0);
    let read = storage::file::read_full(file, &mut bytes[before..], range.start)?;
    bytes.truncate(before + read);
    Ok(())
}

/// Takes the newest snapshot out of `whole`. If it is corrupt or incomplete and the log still has its
/// records, falls back to an older snapshot or to none. Otherwise recovery reports the error.
fn newest_snapshot(
    disk: &dyn Disk,
    path: &Path,
    whole: &mut Vec<(SnapshotId, u64)>,
    log: Option<&Loaded>,
) -> io::Result<(Option<Snapshot>, Option<SnapshotId>)> {
    let read = |id| disk.read_all(&path.join(snapshot::file_name(id)), FILE_BYTES_MAX).map(Bytes::from);
    // The bootstrap snapshot matters only for an empty log.
    let is_valid = |id: SnapshotId, bytes: &[u8]| {
        id == SnapshotId::BOOTSTRAP || snapshot::read(bytes).is_ok_and(|contents| contents.is_complete)
    };
    let Some((newest, _)) = whole.pop() else { return Ok((None, None)) };
    let bytes = read(newest)?;
    if let Some(log) = log
        && log.end >= newest.end
        && !is_valid(newest, &bytes)
    {
        let mut older = whole.clone();
        while let Some((id, _)) = older.pop().filter(|(id, _)| id.end >= log.log_start) {
            let bytes = read(id)?;
            if is_valid(id, &bytes) {
                *whole = older;
                return Ok((Some((id, bytes)), Some(newest)));
            }
        }
        if log.log_start == Offset::ZERO {
            whole.clear();
            return Ok((None, Some(newest)));
        }
    }
    Ok((Some((newest, bytes)), None))
}

/// Rewrites the log's tail in place and syncs it. Gives up without an error if the disk is full.
fn write_again(disk: &dyn Disk, path: &Path, loaded: &Loaded) -> io::Result<()> {
    let mut left = UNSYNCED_BYTES_MAX;
    for segment in loaded.segments.iter().rev() {
        let size = u64::from(segment.tip.size);
        let from = size.saturating_sub(left);
        match unsynced::write_again(disk, &names::segment_path(path, segment.base, names::LOG), from..size) {
            Err(error) if error.kind() == io::ErrorKind::StorageFull => return Ok(()),
            written => written?,
        }
        left -= size - from;
        if left == 0 {
            break;
        }
    }
    Ok(())
}

/// The timestamp in a snapshot's header; 0 without a header, so that retention deletes that snapshot first.
fn timestamp_of(disk: &dyn Disk, path: &Path, id: SnapshotId) -> io::Result<Timestamp> {
    let file = disk.open(&path.join(snapshot::file_name(id)), OpenMode::Read)?;
    let mut head = vec![0; file.len()?.min(HEAD_BYTES_MAX) as usize];
    let len = storage::file::read_full(&*file, &mut head, 0)?;
    let batch = BatchView::parse(&head[..len]).ok();
    let controls = batch.map_or_default(|batch| control::of_batch(&batch));
    Ok(controls
        .iter()
        .find_map(|control| match control {
            Control::SnapshotHeader { last_log_timestamp } => Some(*last_log_timestamp),
            _ => None,
        })
        .unwrap_or(Timestamp(0)))
}

/// Writes a snapshot atomically and returns its size.
pub fn write_snapshot(disk: &dyn Disk, path: &Path, id: SnapshotId, bytes: &[u8]) -> io::Result<u64> {
    let part = path.join(snapshot::part_file_name(id));
    let file = disk.open(&part, OpenMode::Truncate)?;
    // The next attempt has another name, so this file would keep its space until a restart.
    file.write_at(bytes, 0).and_then(|()| file.sync_all()).inspect_err(|_| drop(disk.remove_file(&part)))?;
    drop(file);
    disk.rename(&part, &path.join(snapshot::file_name(id)))?;
    disk.sync_dir(path)?;
    Ok(bytes.len() as u64)
}

/// Leaves an empty log that begins at `start`, where a snapshot ends. A crash partway through leaves a
/// shorter log without a gap.
pub(super) fn reset_log(disk: &dyn Disk, path: &Path, start: Offset) -> io::Result<()> {
    remove_snapshots(disk, path, start)?;
    let mut files: Vec<String> = disk.list(path)?.into_iter().map(|entry| entry.name).collect();
    let suffixes =
        [names::LOG, names::INDEX, names::TIMEINDEX, names::TXNINDEX, names::SNAPSHOT, names::LEADER_EPOCHS];
    files.retain(|name| suffixes.iter().any(|suffix| name.ends_with(suffix)));
    files.sort_unstable();
    for name in files.iter().rev() {
        disk.remove_file(&path.join(name))?;
        disk.sync_dir(path)?;
    }
    dir::create_partition(disk, path, Some(Uuid::METADATA_TOPIC), start)
}

/// Removes the snapshots that end before an offset.
pub fn remove_snapshots(disk: &dyn Disk, path: &Path, before: Offset) -> io::Result<()> {
    for entry in disk.list(path)? {
        if let Some((id, FileKind::Complete)) = snapshot::parse_file_name(&entry.name)
            && id.end < before
        {
            disk.remove_file(&path.join(&entry.name))?;
        }
    }
    Ok(())
}
