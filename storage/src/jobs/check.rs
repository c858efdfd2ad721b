//! The cheap check of a segment after a clean shutdown: sizes, order, the last entries against the log, the
//! last batch.
//!
//! Reads a few pages however large the segment is. `None` means that a check failed and the segment needs
//! recovery. Readers detect what this misses (a wrong entry inside a large index, a flipped bit in an old
//! batch): look-ups verify the index, and cold reads check CRCs.

use std::io;
use std::path::Path;

use protocol::{Offset, Timestamp};

use super::open::{Files, Opened};
use super::walk::{Step, Walk};
use crate::config::LogConfig;
use crate::file::{DirEntry, Disk, File, OpenMode, read_full};
use crate::index::{Entry, OffsetEntry, TimeEntry};
use crate::log::LoadedSegment;
use crate::names;
use crate::segment::{Tip, end_max};
use crate::txn_index::{self, AbortedTxn};

/// Indexes up to this size are read and checked whole.
const WHOLE_BYTES_MAX: u64 = 16 << 10;
/// Unindexed bytes at the end of a segment beyond which its index is considered incomplete.
const UNINDEXED_BYTES_MAX: u64 = 1 << 20;
const TXNINDEX_BYTES_MAX: u64 = 1 << 30;

/// Fails if the broker may not write to a log's directory, or to a segment, which even a read opens so.
pub(super) fn writable(disk: &dyn Disk, dir: &Path, entries: &[DirEntry]) -> io::Result<()> {
    let suffixes = [names::LOG, names::INDEX, names::TIMEINDEX, names::TXNINDEX];
    let files = entries.iter().filter(|it| suffixes.iter().any(|s| names::offset_of(&it.name, s).is_some()));
    files.map(|it| dir.join(&it.name)).chain([dir.into()]).try_for_each(|path| disk.check_writable(&path))
}

/// Checks one segment.
pub(super) fn segment(
    disk: &dyn Disk,
    files: &Files,
    base: Offset,
    next_base: Option<Offset>,
    config: &LogConfig,
) -> io::Result<Option<Opened>> {
    let Some(log_entry) = files.entry(base, names::LOG) else { return Ok(None) };
    let size = log_entry.len;
    let modified = log_entry.modified;
    let Ok(tip_size) = u32::try_from(size) else { return Ok(None) };
    let limit = next_base.unwrap_or(end_max(base));
    let index = read_index::<OffsetEntry>(disk, files, base, names::INDEX)?;
    let times = read_index::<TimeEntry>(disk, files, base, names::TIMEINDEX)?;
    if size == 0 {
        let nothing =
            index.as_ref().is_none_or(|i| i.count == 0) && times.as_ref().is_none_or(|t| t.count == 0);
        let tip = Tip::empty(base);
        // The markers of a segment that was emptied still decide about the records before it.
        let aborted = read_txnindex(disk, files, base, next_base.unwrap_or(base))?.unwrap_or_default();
        let segment = LoadedSegment::new(base, tip, modified, aborted);
        return Ok(nothing.then_some(Opened::unchecked(base, segment)));
    }
    let (Some(index), Some(times)) = (index, times) else { return Ok(None) };
    let mut tip =
        Tip { size: tip_size, index_entries: index.count, time_entries: times.count, ..Tip::empty(base) };
    let start = match index.last {
        Some(last) if last.offset < base || last.offset >= limit => return Ok(None),
        Some(last) if last.position == 0 || u64::from(last.position) >= size => return Ok(None),
        Some(last) => u64::from(last.position),
        None => 0,
    };
    tip.index_at = start as u32;
    if let Some(last) = times.last {
        if last.offset < base || last.offset >= limit || last.timestamp.0 < 0 {
            return Ok(None);
        }
        tip.time_last = last.timestamp;
        tip.max_timestamp = last.timestamp;
        tip.max_offset = last.offset;
    }
    let log = disk.open(&names::segment_path(&files.dir, base, names::LOG), OpenMode::Read)?;
    let log = &*log;
    if size - start > UNINDEXED_BYTES_MAX + 8 * u64::from(config.index_interval_bytes)
        && !one_batch_to_the_end(log, start, size)?
    {
        return Ok(None);
    }
    let mut walk = Walk::new(log, start, size);
    let Some(end) = walk_tail(&mut walk, base, &index, &tip)? else { return Ok(None) };
    if end > limit {
        return Ok(None);
    }
    // `max.compaction.lag.ms` needs the first timestamp of each segment.
    if next_base.is_none() || config.has_gaps {
        tip.first_timestamp = first_timestamp(&mut walk)?;
    }
    let Some(aborted) = read_txnindex(disk, files, base, end)? else { return Ok(None) };
    Ok(Some(Opened::unchecked(end, LoadedSegment::new(base, tip, modified, aborted))))
}

impl Opened {
    pub(super) fn unchecked(end: Offset, segment: LoadedSegment) -> Self {
        Self { segment, end, rebuilt: false, is_checked: false, replay_batches: None }
    }
}

struct IndexSummary<E> {
    count: u32,
    last: Option<E>,
}

/// Returns the entry count and the last entry; `None` if the file is missing, ends in a partial entry, or the
/// inspected entries are out of order.
fn read_index<E: Entry>(
    disk: &dyn Disk,
    files: &Files,
    base: Offset,
    suffix: &str,
) -> io::Result<Option<IndexSummary<E>>> {
    let Some(entry) = files.entry(base, suffix) else { return Ok(None) };
    let bytes = E::BYTES as u64;
    if entry.len % bytes != 0 {
        return Ok(None);
    }
    let Ok(count) = u32::try_from(entry.len / bytes) else { return Ok(None) };
    if count == 0 {
        return Ok(Some(IndexSummary { count, last: None }));
    }
    let file = disk.open(&names::segment_path(&files.dir, base, suffix), OpenMode::Read)?;
    let whole = entry.len <= WHOLE_BYTES_MAX;
    let mut raw = vec![0; if whole { entry.len as usize } else { E::BYTES }];
    if read_full(&*file, &mut raw, 0)? < raw.len() {
        return Ok(None);
    }
    let mut last = E::decode(&raw[..E::BYTES], base);
    let mut in_order = true;
    if whole {
        for entry in raw.chunks_exact(E::BYTES).skip(1).map(|raw| E::decode(raw, base)) {
            in_order &= entry.key() > last.key();
            last = entry;
        }
    } else {
        let first = last;
        if read_full(&*file, &mut raw, entry.len - bytes)? < raw.len() {
            return Ok(None);
        }
        last = E::decode(&raw, base);
        in_order = last.key() > first.key();
    }
    Ok(in_order.then_some(IndexSummary { count, last: Some(last) }))
}

/// Scans the batches after the last index entry, and returns the segment's end offset. Their offsets must
/// increase, the last CRC must match, and the time index must have their largest timestamp.
fn walk_tail(
    walk: &mut Walk<'_>,
    base: Offset,
    index: &IndexSummary<OffsetEntry>,
    tip: &Tip,
) -> io::Result<Option<Offset>> {
    let mut end = base;
    let mut last_at = walk.position();
    let mut largest_seen = index.count > 0 || tip.max_timestamp.0 < 0;
    let mut first = true;
    loop {
        match walk.next_header()? {
            Step::Batch { position, header, .. } => {
                if header.last < end || (header.magic == 2 && header.base < end) {
                    return Ok(None);
                }
                if first && let Some(entry) = index.last {
                    // Kafka's followers index the last offset of several batches appended at once.
                    if entry.offset < header.last {
                        return Ok(None);
                    }
                }
                first = false;
                if header.max_timestamp > tip.max_timestamp {
                    return Ok(None);
                }
                // Kafka 3.6 indexes the offset of the record with that timestamp; later versions index the
                // batch's last offset.
                largest_seen |= header.max_timestamp == tip.max_timestamp
                    && (end..=header.last).contains(&tip.max_offset);
                end = Offset(header.last.0 + 1);
                last_at = position;
            }
            Step::End => break,
            Step::Bad => return Ok(None),
        }
    }
    walk.seek(last_at);
    let is_valid = match walk.next_whole()? {
        Step::Batch { header, bytes, .. } => header.crc_matches(bytes),
        Step::End | Step::Bad => false,
    };
    let known = largest_seen && tip.max_offset < end;
    Ok((is_valid && known).then_some(end))
}

/// Whether the bytes after the last index entry are mostly a single batch, which may have any size.
fn one_batch_to_the_end(log: &dyn File, start: u64, size: u64) -> io::Result<bool> {
    let mut walk = Walk::new(log, start, size);
    let _ = walk.next_header()?;
    Ok(walk.position() + UNINDEXED_BYTES_MAX >= size)
}

/// The largest timestamp of the first batch, from which `segment.ms` counts.
fn first_timestamp(walk: &mut Walk<'_>) -> io::Result<Option<Timestamp>> {
    walk.seek(0);
    Ok(match walk.next_header()? {
        Step::Batch { header, .. } => Some(header.max_timestamp),
        Step::End | Step::Bad => None,
    })
}

/// The entries of a segment's `.txnindex`; `None` if it is corrupt.
pub(super) fn read_txnindex(
    disk: &dyn Disk,
    files: &Files,
    base: Offset,
    end: Offset,
) -> io::Result<Option<Vec<AbortedTxn>>> {
    if files.entry(base, names::TXNINDEX).is_none() {
        return Ok(Some(Vec::new()));
    }
    let bytes = files.read(disk, &names::segment_file(base, names::TXNINDEX), TXNINDEX_BYTES_MAX)?;
    Ok(txn_index::decode(&bytes, base, end))
}
