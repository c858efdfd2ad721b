//! Performs a log's pending file work.
//!
//! Every function may be interrupted anywhere and be run again, by itself or after a restart by the open job.

use std::cell::Cell;
use std::io::{self, ErrorKind};
use std::path::Path;

use protocol::Offset;

use super::unsynced::never_retried;
use super::walk::{Step, Walk};
use crate::file::{Disk, File, FileHandle, OpenMode, ReserveUse, with_suffix};
use crate::log::{Hole, Rollback};
use crate::lookup::{Lookup, Outcome};
use crate::names;
use crate::work::{CorruptionScan, DeleteSegments, Finish, Piece, SidecarWrite, SyncPlan, Work};

/// The space that a new directory entry may need: ext4 splits a block, and XFS reserves blocks for its
/// B-trees.
const DIR_GROWTH_BYTES: u64 = 64 << 10;

/// Finishes a segment.
pub fn finish(disk: &dyn Disk, work: &Finish) -> io::Result<()> {
    if work.complete {
        return Ok(());
    }
    if work.log.is_gone() {
        return maybe_delete_early(disk, &work.log);
    }
    let txnindex = &work.sidecars.txnindex;
    if work.is_shortened {
        // A startup deletes a `.txnindex` that has no `.log`.
        let mode = if txnindex.bytes.is_empty() { OpenMode::Write } else { OpenMode::Create };
        ignore_missing(disk.open(work.log.path(), mode).and_then(|it| it.sync_all().map_err(never_retried)))?;
        if !txnindex.bytes.is_empty() {
            write_piece(disk, txnindex, true, true)?;
        }
    } else {
        finish_log(disk, work)?;
    }
    if let Some(snapshot) = &work.snapshot {
        write_snapshot(disk, &snapshot.encode())?;
    }
    disk.sync_dir(&work.dir)
}

/// Syncs and trims the `.log` file, and completes its indexes.
fn finish_log(disk: &dyn Disk, work: &Finish) -> io::Result<()> {
    let log = work.log.get(disk)?;
    let len = log.len()?;
    if len < work.log_len {
        // The file was truncated from outside, which `jobs::missing` handles.
        return Err(ErrorKind::NotFound.into());
    }
    log.wait_for_write_back();
    let needs_truncation = len > work.log_len;
    if needs_truncation {
        log.set_len(work.log_len)?;
    }
    log.sync_all().map_err(never_retried)?;
    if !needs_truncation {
        // This only frees preallocated space. Before the sync, XFS would write all dirty pages here and lock
        // out readers meanwhile.
        log.set_len(work.log_len)?;
    }
    write_sidecars(disk, &work.sidecars)
}

/// Like [`finish`] for a clean shutdown, without syncing. The caller syncs all logs of a log dir together
/// with [`Disk::sync_below`].
pub fn close(disk: &dyn Disk, work: &Finish) -> io::Result<()> {
    if work.complete || work.log.is_gone() {
        return Ok(());
    }
    match work.log.get_if_open() {
        Some(log) => trim(log, work.log_len)?,
        // There may be more logs than descriptors.
        None => trim(&*disk.open(work.log.path(), OpenMode::Create)?, work.log_len)?,
    }
    put_sidecars(disk, &work.sidecars, false)?;
    match &work.snapshot {
        Some(it) => disk.open(&it.path, OpenMode::Truncate)?.write_at(&it.encode().bytes, 0),
        None => Ok(()),
    }
}

/// Truncates a file to `len` at most. One that has lost bytes must not get zeros in their place.
fn trim(file: &dyn File, len: u64) -> io::Result<()> {
    file.set_len(len.min(file.len()?))
}

/// Writes buffered index entries.
pub fn write_sidecars(disk: &dyn Disk, work: &SidecarWrite) -> io::Result<()> {
    put_sidecars(disk, work, work.last)
}

fn put_sidecars(disk: &dyn Disk, work: &SidecarWrite, is_durable: bool) -> io::Result<()> {
    for piece in [&work.index, &work.timeindex] {
        if piece.bytes.is_empty() && !work.last {
            continue;
        }
        write_piece(disk, piece, work.last, is_durable)?;
    }
    // Entries that were written earlier are not durable yet.
    if !work.txnindex.bytes.is_empty() || (work.last && work.txnindex.at > 0) {
        write_piece(disk, &work.txnindex, work.last, is_durable)?;
    }
    Ok(())
}

/// Writes a producer snapshot directly under its final name, as Kafka does. Its CRC detects a torn write.
pub fn write_snapshot(disk: &dyn Disk, piece: &Piece) -> io::Result<()> {
    if disk.check_writable(&piece.path).is_err() {
        ignore_missing(disk.remove_file(&piece.path))?;
    }
    let file = disk.open(&piece.path, OpenMode::Truncate)?;
    file.write_at(&piece.bytes, 0)?;
    file.sync_all()
}

/// Writes an optional producer snapshot, which only spares the next startup a replay. Returns false if the
/// disk is full.
pub(super) fn write_snapshot_unless_full(disk: &dyn Disk, piece: &Piece) -> io::Result<bool> {
    match write_snapshot(disk, piece) {
        Err(error) if is_full(&error) => ignore_missing(disk.remove_file(&piece.path)).map(|()| false),
        written => written.map(|()| true),
    }
}

/// Whether the error means that the disk is full.
#[must_use]
pub fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

/// Runs `write`, which replaces a file of `size_bytes` in `dir`. On a full disk it gets space from the
/// reserve.
pub fn replace_with_reserve(
    disk: &dyn Disk,
    dir: &Path,
    size_bytes: u64,
    write: &dyn Fn() -> io::Result<()>,
) -> io::Result<()> {
    match write() {
        Err(error) if is_full(&error) => disk.use_reserve(dir, ReserveUse::Replace(size_bytes), write),
        written => written,
    }
}

/// Renames a file as a step towards freeing space. If the directory must grow on a full disk, it uses the
/// reserve.
pub fn rename_with_reserve(disk: &dyn Disk, from: &Path, to: &Path) -> io::Result<()> {
    replace_with_reserve(disk, to, DIR_GROWTH_BYTES, &|| disk.rename(from, to))
}

/// Opens or creates a file, using the reserve if the directory must grow on a full disk.
pub(super) fn open_with_reserve(disk: &dyn Disk, path: &Path, mode: OpenMode) -> io::Result<Box<dyn File>> {
    let opened = Cell::new(None);
    let open = || disk.open(path, mode).map(|file| opened.set(Some(file)));
    replace_with_reserve(disk, path, DIR_GROWTH_BYTES, &open)?;
    Ok(opened.into_inner().expect("the open has succeeded"))
}

/// Makes written records durable, except those of deleted segments: see [`delete_unsynced`].
pub fn sync(disk: &dyn Disk, plan: &SyncPlan) -> io::Result<()> {
    for file in &plan.files {
        if !file.is_gone() {
            file.get(disk)?.sync_data()?;
        }
    }
    plan.dir.as_deref().map_or(Ok(()), |dir| disk.sync_dir(dir))
}

/// Follows [`sync`], for the files that it has skipped. Unlike a sync, this may be retried after a failure.
pub fn delete_unsynced(disk: &dyn Disk, plan: &SyncPlan) -> io::Result<()> {
    plan.files.iter().try_for_each(|file| maybe_delete_early(disk, file))
}

/// Takes the place of the sync of a file that is gone: see [`EarlyDeletion`](crate::file::EarlyDeletion).
fn maybe_delete_early(disk: &dyn Disk, file: &FileHandle) -> io::Result<()> {
    let Some(deletion) = file.early_deletion() else { return Ok(()) };
    let dir = file.path().parent().expect("a segment is in a directory");
    rename_segments(disk, dir, &deletion.bases)?;
    deletion.set_durable();
    Ok(())
}

/// Renames the files of deleted segments, after creating the new segment if none is left.
pub fn rename_deleted(disk: &dyn Disk, work: &DeleteSegments) -> io::Result<()> {
    if let Some((log, snapshot)) = &work.begin {
        match open_with_reserve(disk, log, OpenMode::Create) {
            Err(error) if is_full(&error) => {
                free_inodes(disk, work)?;
                open_with_reserve(disk, log, OpenMode::Create)?
            }
            created => created?,
        };
        // The deletion must proceed on a full disk, because it frees space.
        write_snapshot_unless_full(disk, &snapshot.encode())?;
        disk.sync_dir(&work.dir)?;
    }
    rename_segments(disk, &work.dir, &work.bases)
}

/// Renames the oldest first, so that a crash leaves no gap.
fn rename_segments(disk: &dyn Disk, dir: &Path, bases: &[Offset]) -> io::Result<()> {
    for path in segment_files(dir, bases) {
        let to = with_suffix(&path, names::DELETED);
        ignore_missing(rename_with_reserve(disk, &path, &to))?;
    }
    disk.sync_dir(dir)
}

/// Removes deleted segments at once, because the file system may have no inode for the new segment. The last
/// one keeps its `.log` until then, as the only record of the log end offset. Indexes go first: without their
/// segment they would be evidence of a hole.
fn free_inodes(disk: &dyn Disk, work: &DeleteSegments) -> io::Result<()> {
    let remove = |base: &Offset, suffix| {
        ignore_missing(disk.remove_file(&names::segment_path(&work.dir, *base, suffix)))
    };
    for base in &work.bases {
        remove(base, names::INDEX)?;
        remove(base, names::TIMEINDEX)?;
    }
    for base in &work.bases[..work.bases.len().saturating_sub(1)] {
        disk.sync_dir(&work.dir)?;
        [names::LOG, names::TXNINDEX, names::SNAPSHOT]
            .into_iter()
            .try_for_each(|suffix| remove(base, suffix))?;
    }
    Ok(())
}

/// Removes the renamed files, some time later.
pub fn remove_deleted(disk: &dyn Disk, work: &DeleteSegments) -> io::Result<()> {
    for path in segment_files(&work.dir, &work.bases) {
        ignore_missing(disk.remove_file(&with_suffix(&path, names::DELETED)))?;
    }
    Ok(())
}

/// Performs one item of pending work.
pub fn work(disk: &dyn Disk, work: &Work) -> io::Result<()> {
    match work {
        Work::Finish(work) => finish(disk, work),
        Work::Sidecars(work) => write_sidecars(disk, work),
        Work::Epochs { path, text, .. } => disk.write_atomic(path, text),
        Work::Delete(work) => rename_deleted(disk, work),
    }
}

/// Truncates the bytes that a failed write left after the log end. Retention may have deleted that segment
/// since.
pub fn roll_back(disk: &dyn Disk, back: &Rollback) -> io::Result<()> {
    match undo_writes(disk, back) {
        // A copy-on-write file system needs space even for this, and retention waits for an undone roll.
        // `Append` leaves a part of the reserve, however often the rollback is retried.
        Err(error) if is_full(&error) && !back.remove.is_empty() => {
            disk.use_reserve(back.file.path(), ReserveUse::Append(DIR_GROWTH_BYTES), &|| {
                undo_writes(disk, back)
            })
        }
        undone => undone,
    }
}

fn undo_writes(disk: &dyn Disk, back: &Rollback) -> io::Result<()> {
    for file in &back.remove {
        ignore_missing(disk.remove_file(file.path()))?;
    }
    let file = match back.file.get(disk) {
        Err(error) if back.file.is_gone() || error.kind() == ErrorKind::NotFound => return Ok(()),
        file => file?,
    };
    trim(file, back.truncate_to)?;
    if back.must_sync { file.sync_all().map_err(never_retried) } else { Ok(()) }
}

/// Runs a look-up to its end with blocking reads.
pub fn run_lookup(disk: &dyn Disk, lookup: &mut Lookup) -> io::Result<Outcome> {
    let mut buffer = Vec::new();
    loop {
        let wanted = lookup.wanted();
        buffer.resize(wanted.len as usize, 0);
        let read = match wanted.file.get(disk) {
            Ok(file) => crate::file::read_full(file, &mut buffer, wanted.position)?,
            // An index may be missing; the look-up continues without it.
            Err(error) if error.kind() == ErrorKind::NotFound => 0,
            Err(error) => return Err(error),
        };
        if let Some(outcome) = lookup.step(&buffer[..read]) {
            return Ok(outcome);
        }
    }
}

/// Finds the extent of corruption, up to the next valid batch or the segment's end. `None` if the batch is
/// valid after all. The first missing offset comes from the preceding headers, since the reader may have
/// requested a much later one; if they do not lead to this position, the given offset is used. A wrong offset
/// or length may be detected only after its batch, and the hole is then the batch before the given position.
pub fn scan_corruption(disk: &dyn Disk, work: &CorruptionScan) -> io::Result<Option<Hole>> {
    let file = work.file.get(disk)?;
    empty_as_missing(file)?;
    let mut position = u64::from(work.position);
    let upto = u64::from(work.upto);
    let mut walk = Walk::new(file, work.start.0.into(), upto);
    let mut expected = work.start.1;
    // The position and the expected offset of the last batch scanned.
    let mut last_at = walk.position();
    let mut last_from = expected;
    let mut last_magic = 0;
    while walk.position() < position
        && let Step::Batch { position: at, header, .. } = walk.next_header()?
    {
        if header.base > last_from {
            // The previous batch's offsets may be too high.
            expected = expected.min(header.base);
        }
        // A corrupt length makes the scan land inside record data, which easily parses as a header of an
        // older message format.
        if header.magic >= last_magic {
            last_at = at;
            last_from = expected;
            last_magic = header.magic;
        }
        expected = expected.max(header.last.plus(1));
    }
    let is_reached = walk.position() == position;
    let mut from = if is_reached { expected } else { work.from };
    walk.seek(position);
    // The CRC does not cover the base offset, so the next batch must not overlap this one.
    if let Some(header) = walk.next_valid(from)?
        && header.last < work.end
        && walk.header_at(walk.position())?.is_none_or(|next| next.base > header.last)
    {
        return Ok(None);
    }
    walk.seek(last_at);
    if is_reached && walk.next_valid(last_from)?.is_none() {
        position = last_at;
        from = last_from;
    }
    walk.measure_hole(position, from, work.segment.base..work.end).map(Some)
}

/// A segment that was emptied from outside is not corrupt. `jobs::missing` handles it like a removed one.
pub(super) fn empty_as_missing(file: &dyn File) -> io::Result<()> {
    if file.len()? == 0 { Err(ErrorKind::NotFound.into()) } else { Ok(()) }
}

pub(crate) fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// Maps `NotFound` to `None`.
pub(crate) fn missing_as_none<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

fn write_piece(disk: &dyn Disk, piece: &Piece, last: bool, is_durable: bool) -> io::Result<()> {
    let file = disk.open(&piece.path, OpenMode::Create)?;
    if !piece.bytes.is_empty() {
        file.write_at(&piece.bytes, piece.at)?;
    }
    if last {
        file.set_len(piece.at + piece.bytes.len() as u64)?;
    }
    if is_durable { file.sync_all() } else { Ok(()) }
}

fn segment_files<'a>(dir: &'a Path, bases: &'a [Offset]) -> impl Iterator<Item = std::path::PathBuf> + 'a {
    const SUFFIXES: [&str; 5] =
        [names::LOG, names::INDEX, names::TIMEINDEX, names::TXNINDEX, names::SNAPSHOT];
    bases
        .iter()
        .flat_map(move |&base| SUFFIXES.iter().map(move |suffix| names::segment_path(dir, base, suffix)))
}
