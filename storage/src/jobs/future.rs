//! A future replica (KIP-113): a copy of a log in a `-future` directory of another log dir. It is copied in
//! steps of a few megabytes, catches up with the log, and then replaces it.
//!
//! Files are copied byte for byte. Each step gets the log's current segments (`Part`), and so follows
//! retention and compaction. A segment's records are copied before its indexes, so that a broker recovers a
//! partial copy. After a restart Kafka resumes the copy, and this broker starts it again.
//!
//! Invariants:
//! - A segment is complete only if every byte came from the file that its `Part` identifies.
//! - The `-future` directory has its topic id from the moment it exists.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use protocol::{Offset, Uuid};

use super::create::remove_partial_dir;
use super::dir::write_partition_metadata;
use super::perform::{ignore_missing, missing_as_none, rename_with_reserve};
use super::unsynced::never_retried;
use crate::batch::{BatchBounds, EXTENT_BYTES};
use crate::file::{Disk, File, FileRef, OpenMode, read_full};
use crate::log::moving::Part;
use crate::names;
use crate::segment::SegmentId;

/// Approximate bytes copied per step.
pub const STEP_BYTES: u64 = 8 << 20;
/// Bytes per read and write.
const BUFFER_BYTES: u64 = 1 << 20;
/// Bytes copied between syncs. The next sync, and a shutdown, wait for them.
const UNSYNCED_BYTES_MAX: u64 = 64 << 20;
/// The most bytes left to copy and sync in the final step, during which appends are paused.
const LAST_BYTES: u64 = 1 << 20;
const LAST_UNSYNCED_BYTES: u64 = 4 << 20;
/// The most segments left for the final step. Each has up to four files, which are synced in sequence.
const LAST_SEGMENTS: usize = 8;
/// The most syncs that try to get the unsynced bytes below [`LAST_BYTES`]. If appends outpace every sync,
/// they are paused for a larger final sync.
const LAST_SYNCS_MAX: u32 = 3;
/// Free space to leave in the destination log dir.
const SPARE_BYTES: u64 = 64 << 20;

pub struct FutureReplica {
    dir: PathBuf,
    segments: BTreeMap<Offset, Copied>,
    /// The [`Part::log_version`] of the last step.
    log_version: u32,
    /// The snapshots and hole marks that may not be durable.
    unsynced_snapshots: BTreeSet<String>,
    buffer: Vec<u8>,
    /// Bytes written since the last `take_moved`.
    moved: u64,
    /// Bytes that may not be durable.
    unsynced: u64,
    /// The number of syncs since the copy has nearly caught up.
    last_syncs: u32,
    /// The last step made no progress although data was missing.
    is_stuck: bool,
    /// The last step had to wait for a busy disk, so the next one is short.
    pub is_paced: bool,
}

/// The progress of one segment's copy.
struct Copied {
    id: SegmentId,
    size: u64,
    /// Whether the indexes are copied too.
    is_whole: bool,
    is_durable: bool,
    /// The offset after the last copied batch.
    end: Offset,
    /// The position of the next batch and the end offset before it; `None` after an invalid header.
    next: Option<(u64, Offset)>,
}

/// An I/O error in the source or the destination.
#[derive(Debug)]
pub struct CopyError {
    pub error: io::Error,
    /// True for the source log dir, false for the destination.
    pub is_of_source: bool,
}

impl From<io::Error> for CopyError {
    fn from(error: io::Error) -> Self {
        Self { error, is_of_source: false }
    }
}

fn of_source(error: io::Error) -> CopyError {
    CopyError { error, is_of_source: true }
}

impl FutureReplica {
    /// Creates a future replica in `root`. Its directory gets the final name only after its topic id is
    /// written. A failure leaves no directory, as far as the disk allows.
    pub fn begin(disk: &dyn Disk, root: &Path, draft: &str, name: &str, topic: Uuid) -> io::Result<Self> {
        let draft = root.join(draft);
        disk.create_dir(&draft)?;
        let dir = root.join(name);
        write_partition_metadata(disk, &draft, topic)
            .and_then(|()| disk.rename(&draft, &dir))
            .inspect_err(|_| remove_partial_dir(disk, &draft))?;
        disk.sync_dir(root).inspect_err(|_| remove_partial_dir(disk, &dir))?;
        Ok(Self::at(dir))
    }

    /// Reuses the directory that an earlier run left, and copies from the beginning.
    pub fn take_over(disk: &dyn Disk, dir: PathBuf, topic: Uuid) -> io::Result<Self> {
        write_partition_metadata(disk, &dir, topic)?;
        for entry in disk.list(&dir)?.iter().filter(|entry| entry.name != names::PARTITION_METADATA) {
            ignore_missing(disk.remove_file(&dir.join(&entry.name)))?;
        }
        Ok(Self::at(dir))
    }

    fn at(dir: PathBuf) -> Self {
        Self {
            dir,
            segments: BTreeMap::new(),
            log_version: 0,
            unsynced_snapshots: BTreeSet::new(),
            buffer: Vec::new(),
            moved: 0,
            unsynced: 0,
            last_syncs: 0,
            is_stuck: false,
            is_paced: false,
        }
    }

    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Bytes of records.
    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        self.segments.values().map(|copied| copied.size).sum()
    }

    /// The offset after the last copied batch, if there is one.
    #[must_use]
    pub fn end(&self) -> Option<Offset> {
        self.segments.last_key_value().map(|(_, copied)| copied.end)
    }

    /// Bytes written since the last call.
    pub fn take_moved(&mut self) -> u64 {
        std::mem::take(&mut self.moved)
    }

    /// Whether the last step could copy nothing.
    #[must_use]
    pub fn is_stuck(&self) -> bool {
        self.is_stuck
    }

    /// Whether so little remains to copy and sync that appends can be paused for it.
    #[must_use]
    pub fn is_near(&self, parts: &[Part]) -> bool {
        let is_durable = !self.has_much_unsynced() || self.last_syncs >= LAST_SYNCS_MAX;
        let is_whole = |part: &Part| self.segments.get(&part.id.base).is_some_and(|copied| copied.is_whole);
        let uncopied = parts.iter().filter(|part| part.is_finished && !is_whole(part));
        is_durable && uncopied.count() <= LAST_SEGMENTS && self.missing(parts) <= LAST_BYTES
    }

    /// Whether too many bytes are unsynced for the final step.
    fn has_much_unsynced(&self) -> bool {
        let segments = self.segments.values().filter(|copied| copied.is_whole && !copied.is_durable);
        self.unsynced > LAST_UNSYNCED_BYTES
            || segments.count().max(self.unsynced_snapshots.len()) > LAST_SEGMENTS
    }

    /// Performs one bounded copy step from the log in `from`, whose segments are `parts`.
    pub fn step(&mut self, disk: &dyn Disk, from: &Path, parts: &[Part]) -> Result<(), CopyError> {
        self.is_stuck = false;
        self.drop_old(disk, parts)?;
        let missing = self.missing(parts);
        let before = self.moved;
        // New appends are copied without another sync, so that the copy catches up.
        let is_last = missing <= LAST_BYTES;
        if self.unsynced > UNSYNCED_BYTES_MAX || (is_last && self.has_much_unsynced()) {
            if is_last {
                // This sync covers them, so they need no further step.
                self.copy_snapshots(disk, from)?;
            }
            disk.sync_below(&self.dir).map_err(never_retried)?;
            self.unsynced = 0;
            self.unsynced_snapshots.clear();
            self.last_syncs += u32::from(is_last);
            self.segments.values_mut().for_each(|copied| copied.is_durable = copied.is_whole);
        }
        if disk.space(&self.dir).is_ok_and(|disk_space| disk_space.free_bytes < missing + SPARE_BYTES) {
            return Err(io::Error::from(ErrorKind::StorageFull).into());
        }
        let upto = self.moved + if self.is_paced { BUFFER_BYTES } else { STEP_BYTES };
        for part in parts {
            if self.moved >= upto {
                return Ok(());
            }
            // If the segment was deleted or replaced, the next step's `parts` will show that.
            if self.copy(disk, from, part, upto)? && part.is_finished {
                self.complete(disk, from, part.id.base)?;
            }
        }
        self.copy_snapshots(disk, from)?;
        self.is_stuck = missing > 0 && self.moved == before;
        Ok(())
    }

    /// Copies the remaining data and syncs everything. The log must not change meanwhile.
    pub fn settle(&mut self, disk: &dyn Disk, from: &Path, parts: &[Part]) -> Result<(), CopyError> {
        self.drop_old(disk, parts)?;
        for part in parts {
            if !self.copy(disk, from, part, u64::MAX)? {
                return Err(of_source(ErrorKind::NotFound.into()));
            }
            self.complete(disk, from, part.id.base)?;
            let copied = self.segments.get_mut(&part.id.base).expect("the segment was just copied");
            if !copied.is_durable {
                for suffix in [names::LOG, names::INDEX, names::TIMEINDEX, names::TXNINDEX] {
                    let path = names::segment_path(&self.dir, part.id.base, suffix);
                    if let Some(file) = missing_as_none(disk.open(&path, OpenMode::Write))? {
                        file.sync_all().map_err(never_retried)?;
                    }
                }
            }
            // The active segment's copy is not marked as complete, because that segment gets more appends if
            // the move is abandoned.
            copied.is_whole = part.is_finished;
            copied.is_durable = part.is_finished;
        }
        self.copy_snapshots(disk, from)?;
        for name in std::mem::take(&mut self.unsynced_snapshots) {
            if let Some(file) = missing_as_none(disk.open(&self.dir.join(name), OpenMode::Write))? {
                file.sync_all().map_err(never_retried)?;
            }
        }
        self.copy_file(disk, from, names::LEADER_EPOCHS)?;
        disk.open(&self.dir.join(names::LEADER_EPOCHS), OpenMode::Create)?.sync_all()?;
        Ok(disk.sync_dir(&self.dir)?)
    }

    /// The log bytes of `parts` that have not been copied yet.
    fn missing(&self, parts: &[Part]) -> u64 {
        let have = |part: &Part| self.segments.get(&part.id.base).map_or(0, |copied| copied.size);
        parts.iter().map(|part| u64::from(part.size).saturating_sub(have(part))).sum()
    }

    /// Deletes the copies of segments that the log no longer has.
    fn drop_old(&mut self, disk: &dyn Disk, parts: &[Part]) -> io::Result<()> {
        let is_kept = |id: SegmentId| {
            parts.binary_search_by_key(&id.base, |part| part.id.base).is_ok_and(|at| parts[at].id == id)
        };
        let old: Vec<Offset> =
            self.segments.iter().filter(|(_, copied)| !is_kept(copied.id)).map(|(base, _)| *base).collect();
        let log_version = parts.first().map_or(self.log_version, |part| part.log_version);
        if log_version != self.log_version {
            // A truncation or a repair may have left another snapshot of the same name and size.
            for entry in disk.list(&self.dir)?.iter().filter(|entry| entry.name.ends_with(names::SNAPSHOT)) {
                ignore_missing(disk.remove_file(&self.dir.join(&entry.name)))?;
            }
        }
        self.log_version = log_version;
        for base in old {
            // The `.log` file is deleted last, because it marks the segment's existence.
            for suffix in [names::INDEX, names::TIMEINDEX, names::TXNINDEX, names::LOG] {
                ignore_missing(disk.remove_file(&names::segment_path(&self.dir, base, suffix)))?;
            }
            self.segments.remove(&base);
        }
        Ok(())
    }

    /// Copies a segment's records up to the byte limit. Returns whether all are copied.
    fn copy(&mut self, disk: &dyn Disk, from: &Path, part: &Part, upto: u64) -> Result<bool, CopyError> {
        let Self { dir, segments, buffer, moved, unsynced, .. } = self;
        let base = part.id.base;
        let size = u64::from(part.size);
        if segments.get(&base).is_some_and(|copied| copied.is_whole || (copied.size == size && size > 0)) {
            return Ok(true);
        }
        let open = disk.open(&names::segment_path(from, base, names::LOG), OpenMode::Read);
        let Some(source) = missing_as_none(open).map_err(of_source)? else {
            // An empty segment may have no file yet.
            let is_empty = size == 0;
            if is_empty {
                disk.open(&names::segment_path(dir, base, names::LOG), OpenMode::Create)?;
                segments.entry(base).or_insert_with(|| Copied::new(part.id));
            }
            return Ok(is_empty);
        };
        let target = disk.open(&names::segment_path(dir, base, names::LOG), OpenMode::Create)?;
        let copied = segments.entry(base).or_insert_with(|| Copied::new(part.id));
        while copied.size < size {
            if *moved >= upto {
                return Ok(false);
            }
            buffer.resize((size - copied.size).min(BUFFER_BYTES) as usize, 0);
            let read = read_full(&*source, buffer, copied.size).map_err(of_source)?;
            if read == 0 {
                return Ok(false);
            }
            target.write_at(&buffer[..read], copied.size)?;
            copied.pass(&*source, &buffer[..read]).map_err(of_source)?;
            *moved += read as u64;
            *unsynced += read as u64;
        }
        Ok(true)
    }

    /// Copies the indexes of a segment whose records have been copied.
    fn complete(&mut self, disk: &dyn Disk, from: &Path, base: Offset) -> Result<(), CopyError> {
        if self.segments.get(&base).is_none_or(|copied| copied.is_whole) {
            return Ok(());
        }
        for suffix in [names::TXNINDEX, names::TIMEINDEX, names::INDEX] {
            self.copy_file(disk, from, &names::segment_file(base, suffix))?;
        }
        if let Some(copied) = self.segments.get_mut(&base) {
            copied.is_whole = true;
        }
        Ok(())
    }

    /// Copies producer snapshots and hole marks. They are named by offset, and do not change until the log is
    /// truncated or repaired.
    fn copy_snapshots(&mut self, disk: &dyn Disk, from: &Path) -> Result<(), CopyError> {
        let snapshots = |dir: &Path| -> io::Result<BTreeMap<String, u64>> {
            let entries = disk.list(dir)?.into_iter();
            let snapshots = entries.filter(|entry| {
                [names::SNAPSHOT, names::HOLE, names::LOST]
                    .iter()
                    .any(|suffix| names::offset_of(&entry.name, suffix).is_some())
            });
            Ok(snapshots.map(|entry| (entry.name, entry.len)).collect())
        };
        let wanted = snapshots(from).map_err(of_source)?;
        let have = snapshots(&self.dir)?;
        self.unsynced_snapshots.retain(|name| wanted.contains_key(name));
        for name in have.keys().filter(|name| !wanted.contains_key(*name)) {
            ignore_missing(disk.remove_file(&self.dir.join(name)))?;
        }
        for (name, _) in wanted.iter().filter(|(name, len)| have.get(*name) != Some(*len)) {
            self.unsynced_snapshots.insert(name.clone());
            self.copy_file(disk, from, name)?;
        }
        Ok(())
    }

    /// Copies a small file, or deletes the copy if the source does not exist.
    fn copy_file(&mut self, disk: &dyn Disk, from: &Path, name: &str) -> Result<(), CopyError> {
        let to = self.dir.join(name);
        let open = disk.open(&from.join(name), OpenMode::Read);
        let Some(source) = missing_as_none(open).map_err(of_source)? else {
            return Ok(ignore_missing(disk.remove_file(&to))?);
        };
        let target = disk.open(&to, OpenMode::Truncate)?;
        let mut position = 0;
        self.buffer.resize(BUFFER_BYTES as usize, 0);
        loop {
            let read = read_full(&*source, &mut self.buffer, position).map_err(of_source)?;
            if read == 0 {
                return Ok(());
            }
            target.write_at(&self.buffer[..read], position)?;
            position += read as u64;
            self.moved += read as u64;
        }
    }
}

impl Copied {
    fn new(id: SegmentId) -> Self {
        Self { id, size: 0, is_whole: false, is_durable: false, end: id.base, next: Some((0, id.base)) }
    }

    /// Tracks the batch boundaries in newly copied bytes.
    fn pass(&mut self, source: &dyn File, bytes: &[u8]) -> io::Result<()> {
        let from = self.size;
        self.size += bytes.len() as u64;
        while let Some((at, end)) = self.next
            && at <= self.size
        {
            self.end = end;
            if at == self.size {
                break;
            }
            let mut begin = [0; EXTENT_BYTES];
            match bytes.get((at - from) as usize..).and_then(|rest| rest.first_chunk()) {
                Some(whole) => begin = *whole,
                // The header crosses the end of the buffer.
                None => drop(read_full(source, &mut begin, at)?),
            }
            let extent = BatchBounds::parse(&begin).ok();
            self.next = extent.map(|extent| (at + u64::from(extent.size), extent.last.plus(1)));
        }
        Ok(())
    }
}

/// Replaces the log in `old` with its complete future replica. Opens `in_use`, renames the old directory for
/// deletion, then renames the copy. A crash between the renames leaves only the copy, in the log dir that the
/// metadata assigns, and both Kafka and this broker promote it at startup. Returns the new path once it is
/// durable; an earlier failure is rolled back.
pub fn promote(
    disk: &dyn Disk,
    old: &Path,
    removed: &Path,
    future: &Path,
    in_use: &[FileRef],
) -> Result<PathBuf, CopyError> {
    let (Some(name), Some(old_root), Some(root)) = (old.file_name(), old.parent(), future.parent()) else {
        return Err(io::Error::from(ErrorKind::InvalidInput).into());
    };
    for file in in_use {
        ignore_missing(file.get(disk).map(drop)).map_err(of_source)?;
    }
    let dir = root.join(name);
    rename_with_reserve(disk, old, removed).map_err(of_source)?;
    let rename_future = || -> Result<(), CopyError> {
        disk.sync_dir(old_root).map_err(of_source)?;
        disk.rename(future, &dir)?;
        disk.sync_dir(root).map_err(|error| {
            // Two directories with the same name would fail the next startup.
            let _ = disk.rename(&dir, future).and_then(|()| disk.sync_dir(root));
            error.into()
        })
    };
    if let Err(error) = rename_future() {
        // If this fails too, the next startup restores the directory. Kafka would delete it.
        let undone = disk.rename(removed, old).and_then(|()| disk.sync_dir(old_root));
        undone.map_err(|error| match error.raw_os_error() {
            // Running out of descriptors is not a disk failure.
            Some(ENFILE | EMFILE) => of_source(error),
            _ => of_source(io::Error::from_raw_os_error(EIO)),
        })?;
        return Err(error);
    }
    Ok(dir)
}

const EIO: i32 = 5;
const ENFILE: i32 = 23;
const EMFILE: i32 = 24;
