//! The in-memory state of one log segment.
//!
//! Invariants:
//! - `written` is at most `tip` in every field that grows; they are equal when no write is in flight.
//! - Offsets in the segment are at least `base` and at most `base + i32::MAX`.
//! - Sizes fit into 31 bits, as positions in indexes must.

use std::ops::Range;
use std::path::{Path, PathBuf};

use protocol::{Offset, Timestamp};

use crate::file::{FileHandle, FileRef};
use crate::index::{Index, OffsetEntry, TimeEntry};
use crate::names;
use crate::txn_index::AbortedTxn;

/// Identifies one `.log` file. Positions in it become invalid when the cleaner replaces the segment.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct SegmentId {
    /// The segment's first possible offset.
    pub base: Offset,
    /// Differs for each file that the segment has had since the log was opened, starting at 0.
    pub copy: u32,
}

/// The state of a segment that each append advances.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Tip {
    /// Bytes of log.
    pub size: u32,
    /// The position in the last offset index entry; 0 if there is none.
    pub index_at: u32,
    /// Entries of the offset index.
    pub index_entries: u32,
    /// Entries of the time index.
    pub time_entries: u32,
    /// Timestamp of the last time index entry, -1 if there is none.
    pub time_last: Timestamp,
    /// The largest timestamp, -1 if there is none.
    pub max_timestamp: Timestamp,
    /// The last offset of the batch with `max_timestamp`.
    pub max_offset: Offset,
    /// The largest timestamp of the first batch; `segment.ms` counts from it.
    pub first_timestamp: Option<Timestamp>,
}

impl Tip {
    /// The tip of an empty segment.
    #[must_use]
    pub fn empty(base: Offset) -> Self {
        Self {
            size: 0,
            index_at: 0,
            index_entries: 0,
            time_entries: 0,
            time_last: Timestamp::NONE,
            max_timestamp: Timestamp::NONE,
            max_offset: base,
            first_timestamp: None,
        }
    }
}

/// A segment's lifecycle state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stage {
    /// Appended to, or about to be.
    Active,
    /// Rolled; its last index entries, trimming and sync are pending or in flight.
    Finishing,
    /// Complete and durable.
    Finished,
}

#[derive(Debug)]
pub struct Segment {
    /// The lowest possible offset, which also names the files.
    pub base: Offset,
    /// As in [`SegmentId`].
    pub copy: u32,
    /// The `.log` file.
    pub log: FileRef,
    /// The state including planned appends.
    pub tip: Tip,
    /// The state including only completed writes.
    pub written: Tip,
    pub index: Index<OffsetEntry>,
    pub timeindex: Index<TimeEntry>,
    /// Aborted transactions whose markers are in this segment, including planned ones.
    pub aborted: Vec<AbortedTxn>,
    /// The number of `aborted` entries in `.txnindex`.
    pub aborted_persisted: usize,
    /// When the segment was created or opened. `segment.ms` counts from it if the records have no timestamps.
    pub created: Timestamp,
    /// The modification time, which retention uses if the records have no timestamps.
    pub modified: Timestamp,
    /// Subtracted from `segment_ms`.
    pub jitter_ms: i64,
    /// The end of the preallocated space.
    pub allocated: u64,
    /// The segment's start, counted in bytes appended since the log was opened. Negative for older data.
    pub origin: i64,
    /// The batches from this position on were appended since startup, so their CRCs were checked before the
    /// append.
    pub appended_from: u32,
    /// Positions of batches whose CRCs cold reads have checked in this run.
    pub checked: Range<u32>,
    /// The position of a batch that was written before the last check for missing files.
    pub checked_batch_at: u32,
    pub stage: Stage,
    /// The tip at which the files were last complete: indexes written, log trimmed, all synced.
    pub complete: Option<Tip>,
    index_file: Option<FileRef>,
    timeindex_file: Option<FileRef>,
}

impl Segment {
    /// An empty segment at `base`; touches no file.
    #[must_use]
    pub fn new(dir: &Path, base: Offset, created: Timestamp, jitter_ms: i64, origin: i64) -> Self {
        Self {
            base,
            copy: 0,
            log: FileHandle::new(names::segment_path(dir, base, names::LOG)),
            tip: Tip::empty(base),
            written: Tip::empty(base),
            index: Index::new(0),
            timeindex: Index::new(0),
            aborted: Vec::new(),
            aborted_persisted: 0,
            created,
            modified: created,
            jitter_ms,
            allocated: 0,
            origin,
            appended_from: 0,
            checked: 0..0,
            checked_batch_at: 0,
            stage: Stage::Active,
            complete: None,
            index_file: None,
            timeindex_file: None,
        }
    }

    #[must_use]
    pub fn id(&self) -> SegmentId {
        SegmentId { base: self.base, copy: self.copy }
    }

    /// Whether the CRCs of all batches in a range of positions were checked in this run.
    #[must_use]
    pub fn is_checked(&self, range: Range<u32>) -> bool {
        range.start >= self.appended_from
            || (self.checked.start <= range.start && range.end.min(self.appended_from) <= self.checked.end)
    }

    /// Marks all written batches as unchecked.
    pub fn forget_checks(&mut self) {
        self.appended_from = self.written.size;
        self.checked = 0..0;
    }

    /// The offset index's file.
    pub fn index_file(&mut self) -> FileRef {
        let path = self.log.path();
        self.index_file.get_or_insert_with(|| FileHandle::existing(path.with_extension("index"))).clone()
    }

    /// The time index's file.
    pub fn timeindex_file(&mut self) -> FileRef {
        let path = self.log.path();
        self.timeindex_file
            .get_or_insert_with(|| FileHandle::existing(path.with_extension("timeindex")))
            .clone()
    }

    /// Moves open files to `closed`; the next use reopens them. An unopened handle is kept, so that its
    /// holders see when the file is deleted.
    pub fn close_files(&mut self, closed: &mut Vec<FileRef>) {
        let others = [&mut self.index_file, &mut self.timeindex_file].into_iter().flatten();
        for file in std::iter::once(&mut self.log).chain(others) {
            if file.get_if_open().is_some() {
                let again = FileHandle::existing(file.path().to_owned());
                closed.push(std::mem::replace(file, again));
            }
        }
    }

    /// Sets the path of the `.log` file, which already exists if the segment has records.
    pub fn name_log(&mut self, path: PathBuf) {
        self.log = if self.written.size > 0 { FileHandle::existing(path) } else { FileHandle::new(path) };
    }

    /// Switches to identical copies of the files in `dir`.
    pub fn move_to(&mut self, dir: &Path, copy: u32) {
        self.set_gone();
        self.name_log(names::segment_path(dir, self.base, names::LOG));
        self.index_file = None;
        self.timeindex_file = None;
        self.copy = copy;
        self.forget_checks();
        self.allocated = u64::from(self.written.size);
    }

    /// Marks the files as deleted.
    pub fn set_gone(&self) {
        self.log.set_gone();
        for file in [&self.index_file, &self.timeindex_file].into_iter().flatten() {
            file.set_gone();
        }
    }

    /// Adds a batch at the planned end: moves the tip, and adds index entries where Kafka would.
    pub fn push(&mut self, size: u32, last: Offset, max_timestamp: Timestamp, interval: u32) {
        let tip = &mut self.tip;
        let at = tip.size;
        if at == 0 {
            tip.first_timestamp = Some(max_timestamp);
        }
        if max_timestamp > tip.max_timestamp {
            tip.max_timestamp = max_timestamp;
            tip.max_offset = last;
        }
        if at - tip.index_at > interval {
            self.index.push(OffsetEntry { offset: last, position: at });
            tip.index_entries += 1;
            tip.index_at = at;
            self.push_time();
        }
        self.tip.size = at + size;
    }

    /// Adds the largest timestamp to the time index unless it is there, as is done with an index entry, at a
    /// roll and at a clean shutdown.
    pub fn push_time(&mut self) {
        let tip = &mut self.tip;
        if tip.max_timestamp > tip.time_last {
            self.timeindex.push(TimeEntry { timestamp: tip.max_timestamp, offset: tip.max_offset });
            tip.time_entries += 1;
            tip.time_last = tip.max_timestamp;
        }
    }

    /// Resets the planned state to the written state after a failed write.
    pub fn roll_back(&mut self, end: Offset) {
        self.tip = self.written;
        self.index.truncate(self.tip.index_entries);
        self.timeindex.truncate(self.tip.time_entries);
        let kept = self.aborted.partition_point(|txn| txn.last < end);
        self.aborted.truncate(kept);
        self.aborted_persisted = self.aborted_persisted.min(kept);
    }

    /// The timestamp for retention: the largest record timestamp, or the modification time if there is none.
    #[must_use]
    pub fn largest_timestamp(&self) -> Timestamp {
        if self.written.max_timestamp.0 >= 0 { self.written.max_timestamp } else { self.modified }
    }

    /// The segment's age for `segment.ms`, when a batch with this max timestamp is appended.
    #[must_use]
    pub fn waited_ms(&self, now: Timestamp, batch_timestamp: Timestamp) -> i64 {
        match self.tip.first_timestamp {
            Some(first) if first.0 >= 0 => batch_timestamp.0.saturating_sub(first.0),
            _ => now.0.saturating_sub(self.created.0),
        }
    }
}

/// The highest end offset of a segment that starts at `base`.
pub(crate) fn end_max(base: Offset) -> Offset {
    Offset(base.0.saturating_add(i64::from(i32::MAX) + 1))
}
