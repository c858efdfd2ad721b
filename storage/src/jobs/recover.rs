//! Recovers a segment: checks each batch's CRC and offsets, rebuilds the indexes, truncates a torn tail and
//! keeps holes.
//!
//! No valid data follows a torn tail. Corrupt bytes are instead kept as a hole if a valid batch with matching
//! offsets follows, in this or a later segment, and either the caller allows holes or the corruption is below
//! the recovery point.
//!
//! On a full disk the indexes cannot be written, but the log must stay readable. Look-ups then scan the
//! segment, and the next startup rebuilds the missing files.

use std::cell::Cell;
use std::io;
use std::ops::Range;
use std::path::Path;

use protocol::Offset;

use super::open::{Files, OpenRules, Opened};
use super::perform::{ignore_missing, is_full};
use super::unsynced::never_retried;
use super::walk::{Step, Walk};
use super::{gaps, hole_marks};
use crate::batch::{BatchInfo, Header};
use crate::epochs::Epochs;
use crate::file::{Disk, File, OpenMode, read_full};
use crate::log::{Hole, LoadedSegment};
use crate::names;
use crate::segment::{Segment, Tip, end_max};

/// One segment to recover.
pub(super) struct Task<'a> {
    pub base: Offset,
    pub next_base: Option<Offset>,
    /// The base offsets of the later segments.
    pub later: &'a [Offset],
    pub options: &'a OpenRules,
    pub holes_allowed: bool,
}

/// The result of recovering a segment.
pub(super) struct Recovered {
    pub opened: Opened,
    pub truncated_bytes: u64,
    /// Whether the later segments must be deleted.
    pub torn: bool,
    pub holes: Vec<Hole>,
}

/// The fields of a batch that the producer state replay needs.
pub(super) struct ReplayBatch {
    pub position: u32,
    pub base: Offset,
    pub last: Offset,
    pub info: BatchInfo,
}

impl ReplayBatch {
    /// `None` for formats 0 and 1, which have no producer ids.
    pub fn of(position: u64, header: &Header, bytes: &[u8]) -> Option<Self> {
        let position = position as u32;
        let base = header.base;
        let last = header.last;
        (header.magic == 2).then(|| Self { position, base, last, info: header.info(bytes) })
    }
}

/// Limits on caching batch headers for the replay: the number of trailing segments, and the batches in each
/// (about 10 MB). A kill seldom leaves more segments to recover; any others are read twice.
const CACHED_SEGMENTS_MAX: usize = 2;
const CACHED_BATCHES_MAX: usize = 1 << 17;

/// Recovers one segment, and writes its `.index` and `.timeindex`. `.txnindex` needs the producer state and
/// is written later.
pub(super) fn segment(
    disk: &dyn Disk,
    files: &Files,
    task: &Task<'_>,
    mut epochs: Option<&mut Epochs>,
) -> io::Result<Recovered> {
    let &Task { base, next_base, options, .. } = task;
    let entry = files.entry(base, names::LOG);
    let path = names::segment_path(&files.dir, base, names::LOG);
    let file = disk.open(&path, OpenMode::Create)?;
    let mut len = file.len()?;
    let limit = next_base.unwrap_or(Offset(i64::MAX)).min(end_max(base));
    let modified = entry.map_or(options.now, |entry| entry.modified);
    let mut rebuilt = Segment::new(&files.dir, base, options.now, 0, 0);
    let mut walk = Walk::new(&*file, 0, len);
    let mut end = base;
    let mut holes = Vec::new();
    let mut torn = false;
    let mut valid = 0;
    let mut has_abort = false;
    let mut replay_batches = (task.later.len() < CACHED_SEGMENTS_MAX).then(Vec::new);
    loop {
        let at = walk.position();
        let good = match walk.next_whole_from(end)? {
            Step::End => break,
            // A follower has truncated this batch and continued in the next segment (`Log::maybe_rewind`).
            Step::Batch { header, .. } if next_base == Some(end) && header.base >= end => break,
            // No offset is missing, so this is no hole.
            Step::Bad if next_base == Some(end) => break,
            Step::Bad => false,
            Step::Batch { header, bytes, .. } => {
                let fits = header.crc_matches(bytes) && header.last < limit && first_offset(&header) >= end;
                if fits {
                    if let Some(epochs) = epochs.as_deref_mut().filter(|_| !options.clean) {
                        epochs.drop_overtaken(header.epoch, end);
                    }
                    restore_batches(&mut rebuilt, &header, at, options, epochs.as_deref_mut());
                    replay_batches.take_if(|replay_batches| replay_batches.len() == CACHED_BATCHES_MAX);
                    if let Some(replay_batches) = &mut replay_batches {
                        replay_batches.extend(ReplayBatch::of(at, &header, bytes));
                    }
                    has_abort |= header.control() && header.info(bytes).marker.is_some_and(|it| !it.commit);
                    end = Offset(header.last.0 + 1);
                    valid = at + u64::from(header.size);
                }
                fits
            }
        };
        if good {
            continue;
        }
        let hole_allowed = task.holes_allowed || end < options.recovery_point;
        let hole = hole_allowed.then(|| walk.measure_hole(at, end, base..limit)).transpose()?;
        if let Some(hole) = hole.filter(|hole| hole.end < limit) {
            holes.push(hole);
            end = hole.end;
            walk.seek(hole.position_end.into());
            continue;
        }
        if hole_allowed
            && let Some(next_base) = next_base
            && has_valid_batch_later(disk, files, task.later)?
        {
            // The bytes stay as they are, and count as part of the segment. Releases up to 0.5.0 put zeros in
            // the place of a removed file.
            let is_stand_in = at == 0 && !files.is_metadata_log() && is_zeros(&*file, len)?;
            len = if is_stand_in { 0 } else { len };
            valid = len;
            let position = at as u32;
            let position_end = len as u32;
            holes.push(Hole { from: end, end: next_base, segment: base, position, position_end });
            break;
        }
        torn = true;
        break;
    }
    if let Some(next) = next_base.filter(|next| end < *next && valid == len)
        && holes.last().is_none_or(|hole| hole.end < next)
    {
        let gap =
            Hole { from: end, end: next, segment: base, position: len as u32, position_end: len as u32 };
        // The caller truncates the log at an unsynced gap instead.
        let is_torn = !task.holes_allowed && gaps::is_unsynced(files, options, &gap);
        if !is_torn && gaps::is_indexed(disk, files, &gap, rebuilt.tip.max_timestamp)? {
            holes.push(gap);
        }
    }
    // Marks the holes first, because the new indexes hide them from the next startup's check.
    holes.iter().try_for_each(|hole| hole_marks::maybe_add(disk, files, options, hole))?;
    let truncated_bytes = len - valid;
    // Also frees preallocated space.
    file.set_len(valid)?;
    file.sync_all().map_err(never_retried)?;
    rebuilt.tip.size = valid as u32;
    if valid > 0 {
        rebuilt.push_time();
    }
    let is_synced = options.clean || base < options.recovery_point;
    match write_indexes(disk, files, &rebuilt, has_abort && is_synced) {
        Err(error) if is_full(&error) => drop_indexes(disk, &files.dir, base, &mut rebuilt.tip)?,
        written => written?,
    }
    let segment = LoadedSegment::new(base, rebuilt.tip, modified, Vec::new());
    let replay_batches = replay_batches.filter(|_| holes.is_empty());
    let opened = Opened { segment, end, rebuilt: true, is_checked: true, replay_batches };
    Ok(Recovered { opened, truncated_bytes, torn: torn && truncated_bytes > 0, holes })
}

/// Writes a rebuilt segment's `.txnindex`, or removes one that should not be there.
pub(super) fn write_txnindex(disk: &dyn Disk, dir: &Path, segment: &mut LoadedSegment) -> io::Result<()> {
    let path = names::segment_path(dir, segment.base, names::TXNINDEX);
    if segment.aborted.is_empty() {
        return ignore_missing(disk.remove_file(&path));
    }
    let mut bytes = Vec::new();
    for txn in &segment.aborted {
        bytes.extend_from_slice(&txn.encode());
    }
    // The file is not truncated first: a kill would then lose the only record of an abort marker in a hole.
    let written = disk.open(&path, OpenMode::Create).and_then(|file| {
        file.write_at(&bytes, 0)?;
        file.set_len(bytes.len() as u64)?;
        file.sync_all()
    });
    match written {
        Err(error) if is_full(&error) => {
            // Deletes the other indexes too, or the segment would appear to have no aborted transactions.
            segment.aborted_persisted = 0;
            ignore_missing(disk.remove_file(&path))?;
            drop_indexes(disk, dir, segment.base, &mut segment.tip)
        }
        written => {
            segment.aborted_persisted = segment.aborted.len();
            written
        }
    }
}

/// The offset after the last valid batch of a file; `base` if it has none.
pub(super) fn end_of_batches(disk: &dyn Disk, path: &Path, base: Offset) -> io::Result<Offset> {
    let file = disk.open(path, OpenMode::Read)?;
    let mut walk = Walk::new(&*file, 0, file.len()?);
    let mut end = base;
    while let Step::Batch { header, bytes, .. } = walk.next_whole_from(end)? {
        if header.crc_matches(bytes) {
            end = end.max(header.last.plus(1));
        }
    }
    Ok(end)
}

fn is_zeros(file: &dyn File, len: u64) -> io::Result<bool> {
    let mut buffer = vec![0; 128 << 10];
    for at in (0..len).step_by(buffer.len()) {
        let read = read_full(file, &mut buffer, at)?;
        if buffer[..read].iter().any(|byte| *byte != 0) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The batches whose CRC a scan checks. In a replay, a corrupt header could leave a transaction open.
pub(super) enum Crc<'a> {
    Never,
    Always,
    /// All while the cell says that a transaction is open, and otherwise those that are not plain.
    OfTransactions(&'a Cell<bool>),
}

/// Calls `visit` with the position, header and first bytes of each batch in a segment with these offsets,
/// outside its holes. Returns the other corruption that it has passed. An empty segment's file may be gone.
pub(super) fn walk_headers(
    disk: &dyn Disk,
    dir: &Path,
    Range { start: base, end }: Range<Offset>,
    len: u32,
    holes: &[Hole],
    crc: Crc<'_>,
    mut visit: impl FnMut(u64, &Header, &[u8]),
) -> io::Result<Vec<Hole>> {
    let mut found = Vec::new();
    let mut next = base;
    let mut size = 0;
    if len == 0 {
        return Ok(found);
    }
    let file = disk.open(&names::segment_path(dir, base, names::LOG), OpenMode::Read)?;
    let mut walk = Walk::new(&*file, 0, len.into());
    loop {
        while let Some(hole_end) = pass_hole(&mut walk, base, holes) {
            next = next.max(hole_end);
        }
        let at = walk.position();
        let checks_crc = matches!(crc, Crc::Always)
            || matches!(crc, Crc::OfTransactions(open) if open.get() || !walk.is_plain(next..end, size)?);
        let is_valid =
            |it: &Header, bytes| first_offset(it) >= next && it.last < end && it.crc_matches(bytes);
        match if checks_crc { walk.next_whole_from(next)? } else { walk.next_header_after(size)? } {
            Step::Batch { header, bytes, .. } if !checks_crc || is_valid(&header, bytes) => {
                next = header.last.plus(1);
                size = header.size;
                visit(at, &header, bytes);
            }
            Step::End => return Ok(found),
            Step::Batch { .. } | Step::Bad => {
                let hole = walk.measure_hole(at, next, base..end)?;
                found.extend((next < hole.end).then_some(hole));
                walk.seek(hole.position_end.into());
                next = hole.end;
            }
        }
    }
}

/// Skips the hole at the scan's position in the segment at `base`. Returns its end, if there was one.
pub(super) fn pass_hole(walk: &mut Walk<'_>, base: Offset, holes: &[Hole]) -> Option<Offset> {
    let at = walk.position();
    let hole = holes.iter().find(|hole| hole.segment == base && u64::from(hole.position) == at);
    let hole = hole.filter(|hole| hole.has_bytes())?;
    walk.seek(u64::from(hole.position_end));
    Some(hole.end)
}

/// In formats 0 and 1 the header has only the last offset.
fn first_offset(header: &Header) -> Offset {
    if header.magic == 2 { header.base } else { header.last }
}

fn restore_batches(
    rebuilt: &mut Segment,
    header: &Header,
    at: u64,
    options: &OpenRules,
    epochs: Option<&mut Epochs>,
) {
    rebuilt.tip.size = at as u32;
    rebuilt.push(header.size, header.last, header.max_timestamp, options.config.index_interval_bytes);
    if header.magic == 2
        && let Some(epochs) = epochs
        && epochs.latest().is_none_or(|latest| header.epoch > latest.epoch)
    {
        epochs.assign(header.epoch, header.base);
    }
}

/// Whether a later segment has a valid batch. The corruption may extend into the next segment.
fn has_valid_batch_later(disk: &dyn Disk, files: &Files, later: &[Offset]) -> io::Result<bool> {
    for (at, &base) in later.iter().enumerate() {
        let file = disk.open(&names::segment_path(&files.dir, base, names::LOG), OpenMode::Read)?;
        let mut walk = Walk::new(&*file, 0, file.len()?);
        let first_is_valid = matches!(
            walk.next_whole()?,
            Step::Batch { header, bytes, .. } if header.crc_matches(bytes) && header.last >= base
        );
        let end = later.get(at + 1).copied().unwrap_or(Offset(i64::MAX));
        if first_is_valid || walk.find_next(1, base, end)?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// A segment with these two passes the next open's check, which takes a missing `.txnindex` for an empty one.
/// So one that `needs_txnindex` gets an invalid one first, until [`write_txnindex`] replaces it.
fn write_indexes(disk: &dyn Disk, files: &Files, segment: &Segment, needs_txnindex: bool) -> io::Result<()> {
    if needs_txnindex && files.entry(segment.base, names::TXNINDEX).is_none_or(|it| it.len == 0) {
        write_whole(disk, &names::segment_path(&files.dir, segment.base, names::TXNINDEX), &[0])?;
    }
    let index = segment.index.unwritten(segment.base, segment.tip.index_entries);
    let times = segment.timeindex.unwritten(segment.base, segment.tip.time_entries);
    write_whole(disk, &names::segment_path(&files.dir, segment.base, names::INDEX), &index)?;
    write_whole(disk, &names::segment_path(&files.dir, segment.base, names::TIMEINDEX), &times)
}

/// Deletes partly written indexes, and resets their entry counts.
fn drop_indexes(disk: &dyn Disk, dir: &Path, base: Offset, tip: &mut Tip) -> io::Result<()> {
    for suffix in [names::INDEX, names::TIMEINDEX] {
        ignore_missing(disk.remove_file(&names::segment_path(dir, base, suffix)))?;
    }
    let Tip { index_entries, time_entries, time_last, .. } = Tip::empty(base);
    *tip = Tip { index_entries, time_entries, time_last, ..*tip };
    Ok(())
}

/// Writes and syncs a file, but does not sync its directory.
pub(super) fn write_whole(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> io::Result<()> {
    let file = disk.open(path, OpenMode::Truncate)?;
    file.write_at(bytes, 0)?;
    file.sync_all()
}
