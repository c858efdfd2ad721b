//! The index of one partition's remote segments (KIP-405), built from the records of `__remote_log_metadata`.
//!
//! It holds the segments of every leader epoch history (*lineage*) and state, and is independent of the store
//! and of leadership. Replicas roll at different offsets, so segments overlap after a change of leader: a
//! segment is found by leader epoch and offset, and the later copy wins.
//!
//! Invariants:
//! - A segment's state never moves back, so a repeated or late record changes nothing.
//! - A segment costs at most 300 bytes, and no change moves more than a few of them in memory.

pub mod records;
pub mod retention;
mod segment;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, Range};

use protocol::{LeaderEpoch, Offset, Uuid};

use crate::epochs::Epochs;
use records::Change;
pub use segment::{RemoteSegment, SegmentState};

#[derive(Default, Debug)]
pub struct RemoteLog {
    /// The entries are boxed, because the nodes of a B-tree that grows at one end stay half empty.
    entries: BTreeMap<Position, Box<Entry>>,
    bases: BTreeMap<Uuid, Offset>,
    /// The segments in `CopyStarted` or `DeleteStarted`.
    unfinished: BTreeSet<Position>,
    finished_bytes: u64,
    copies_count: u64,
    /// The highest `last` of the finished segments whose deletion has started.
    highest_deleted: Option<Offset>,
    is_loaded: bool,
    pending_deletions: Option<PendingDeletions>,
}

/// Why `__remote_log_metadata` records that delete finished segments may still be in flight.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum PendingDeletions {
    /// Tiering may have been disabled and enabled again just before the index was loaded.
    BeforeLoad,
    Switched,
}

/// If it takes more segments than this to cover an abandoned copy, the copy is kept until the log start
/// offset passes it.
const COVERING_COUNT_MAX: usize = 256;

/// A segment's base offset and id: its key in the index.
type Position = (Offset, Uuid);

#[derive(Debug)]
struct Entry {
    segment: RemoteSegment,
    /// The highest last offset of this and all earlier entries. A backward search for an offset stops once
    /// this is below that offset.
    reach: Offset,
    /// Higher for a copy that finished later, or, if unfinished, started later.
    copy_number: u64,
}

impl RemoteLog {
    /// Whether the partition's metadata was read to its end. Until then nothing may be concluded from a
    /// missing segment.
    #[must_use]
    pub fn is_loaded(&self) -> bool {
        self.is_loaded
    }

    pub fn set_loaded(&mut self) {
        self.is_loaded = true;
    }

    /// Whether `__remote_log_metadata` records that delete finished segments may still be in flight. Local
    /// retention then treats no segment as copied.
    #[must_use]
    pub fn may_lack_deletions(&self) -> bool {
        self.pending_deletions.is_some()
    }

    /// Called when `remote.storage.enable` changes. In `__remote_log_metadata`, the deletions that disabling
    /// causes precede the next finished copy.
    pub fn on_tiering_switched(&mut self) {
        let reason = if self.is_loaded { PendingDeletions::Switched } else { PendingDeletions::BeforeLoad };
        self.pending_deletions = Some(reason);
    }

    /// The writes that were in flight when the index was loaded have completed or timed out.
    pub fn on_load_settled(&mut self) {
        self.pending_deletions.take_if(|reason| *reason == PendingDeletions::BeforeLoad);
    }

    /// Applies the next record. As in Kafka, a record with an unknown segment or an impossible transition is
    /// ignored.
    pub fn apply(&mut self, change: Change) {
        match change {
            Change::Add(segment) => self.add(segment),
            Change::Update { id, state, custom_metadata } => self.update(id, state, &custom_metadata),
        }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    #[must_use]
    pub fn get(&self, id: Uuid) -> Option<&RemoteSegment> {
        self.entries.get(&(*self.bases.get(&id)?, id)).map(|entry| &entry.segment)
    }

    /// The finished segment whose records of `epoch` include `offset`; of several, the later copy.
    #[must_use]
    pub fn segment_at(&self, epoch: LeaderEpoch, offset: Offset) -> Option<&RemoteSegment> {
        self.reaching(offset)
            .filter(|entry| {
                entry.segment.is_finished() && entry.segment.last_of_epoch(epoch, offset).is_some()
            })
            .max_by_key(|entry| entry.copy_number)
            .map(|entry| &entry.segment)
    }

    /// The segments of any state and lineage, by ascending base offset.
    pub fn segments(&self) -> impl DoubleEndedIterator<Item = &RemoteSegment> {
        self.entries.values().map(|entry| &entry.segment)
    }

    /// The finished segments of any lineage, by ascending base offset.
    pub fn finished(&self) -> impl DoubleEndedIterator<Item = &RemoteSegment> {
        self.segments().filter(|segment| segment.is_finished())
    }

    /// The finished segments of any lineage that end at or after `offset`, by ascending base offset.
    pub fn finished_from(&self, offset: Offset) -> impl Iterator<Item = &RemoteSegment> {
        let first = self.reaching(offset).last().map_or(offset, |entry| entry.segment.base);
        let segments = self.entries.range((first, Uuid::ZERO)..).map(|(_, entry)| &entry.segment);
        segments.filter(move |segment| segment.is_finished() && segment.last >= offset)
    }

    /// The segments whose copy or deletion has started and not finished, by ascending base offset.
    pub fn unfinished(&self) -> impl Iterator<Item = &RemoteSegment> {
        self.unfinished.iter().map(|position| &self.entries[position].segment)
    }

    /// The unfinished copies that contain offsets in `range` which are in no finished segment, by ascending
    /// base offset.
    pub fn sole_copies(&self, range: Range<Offset>) -> impl Iterator<Item = &RemoteSegment> {
        let Range { start, end } = range;
        let unfinished = self.unfinished().take_while(move |it| it.base.max(start) < end);
        unfinished
            .take(retention::LOOKAHEAD_COUNT)
            .filter(move |it| it.state == SegmentState::CopyStarted && !self.covers(it, start..end))
    }

    /// Higher for a later attempt to copy a segment.
    #[must_use]
    pub fn copy_number(&self, segment: &RemoteSegment) -> Option<u64> {
        self.entries.get(&(segment.base, segment.id)).map(|entry| entry.copy_number)
    }

    /// Whether finished segments have each offset of `segment` within `range`, in the same leader epoch.
    fn covers(&self, segment: &RemoteSegment, range: Range<Offset>) -> bool {
        segment.runs().all(|run| {
            let after = |offset: &Offset| {
                let last = self.segment_at(run.epoch, *offset)?.last_of_epoch(run.epoch, *offset)?;
                last.0.checked_add(1).map(Offset)
            };
            let ends = std::iter::successors(Some(run.first.max(range.start)), after);
            ends.take(COVERING_COUNT_MAX).any(|end| end > run.last || end >= range.end)
        })
    }

    /// The number and the total size of the finished segments of any lineage.
    #[must_use]
    pub fn finished_size(&self) -> (usize, u64) {
        (self.entries.len() - self.unfinished.len(), self.finished_bytes)
    }

    /// The highest offset in remote storage among the segments that match these leader epochs.
    #[must_use]
    pub fn highest_copied(&self, epochs: &Epochs) -> Option<Offset> {
        let known_from = epochs.entries().first()?.start;
        let mut highest = None;
        for entry in self.entries.values().rev() {
            if entry.reach < known_from || Some(entry.reach) <= highest {
                break;
            }
            if entry.segment.is_finished() && entry.segment.belongs_to(epochs) {
                highest = highest.max(Some(entry.segment.last));
            }
        }
        highest
    }

    /// The last offset that was copied and then deleted from the store, of any lineage.
    #[must_use]
    pub fn highest_deleted(&self) -> Option<Offset> {
        self.highest_deleted
    }

    /// Every entry that includes `offset`, and maybe some between them, by descending base offset.
    fn reaching(&self, offset: Offset) -> impl Iterator<Item = &Entry> {
        let entries = self.entries.range(..=(offset, Uuid([u8::MAX; 16]))).rev();
        entries.map(|(_, entry)| &**entry).take_while(move |entry| entry.reach >= offset)
    }

    fn add(&mut self, segment: RemoteSegment) {
        if segment.state != SegmentState::CopyStarted || self.bases.contains_key(&segment.id) {
            return;
        }
        let position = (segment.base, segment.id);
        let reach = self.reach_before(position).max(segment.last);
        self.bases.insert(segment.id, segment.base);
        self.unfinished.insert(position);
        self.copies_count += 1;
        self.entries.insert(position, Box::new(Entry { segment, reach, copy_number: self.copies_count }));
        self.update_reaches(position, reach);
    }

    fn update(&mut self, id: Uuid, state: SegmentState, custom_metadata: &[u8]) {
        let Some(&base) = self.bases.get(&id) else { return };
        let position = (base, id);
        let entry = self.entries.get_mut(&position).expect("every id has its entry");
        let size_bytes = u64::from(entry.segment.size_bytes);
        match (entry.segment.state, state) {
            (SegmentState::CopyStarted, SegmentState::CopyFinished) => {
                self.copies_count += 1;
                self.pending_deletions.take_if(|_| self.is_loaded);
                entry.copy_number = self.copies_count;
                self.finished_bytes += size_bytes;
                self.unfinished.remove(&position);
            }
            (SegmentState::CopyStarted, SegmentState::DeleteStarted) => {}
            (SegmentState::CopyFinished, SegmentState::DeleteStarted) => {
                self.finished_bytes -= size_bytes;
                self.highest_deleted = self.highest_deleted.max(Some(entry.segment.last));
                self.unfinished.insert(position);
            }
            (SegmentState::DeleteStarted, SegmentState::DeleteFinished) => {
                self.entries.remove(&position);
                self.bases.remove(&id);
                self.unfinished.remove(&position);
                return self.update_reaches(position, self.reach_before(position));
            }
            _ => return,
        }
        entry.segment.state = state;
        if !custom_metadata.is_empty() {
            entry.segment.set_custom_metadata(custom_metadata);
        }
    }

    fn reach_before(&self, position: Position) -> Offset {
        self.entries.range(..position).next_back().map_or(Offset::NONE, |(_, entry)| entry.reach)
    }

    /// Recomputes `reach` for the entries after `position`, given its value up to there.
    fn update_reaches(&mut self, position: Position, mut reach: Offset) {
        for (_, entry) in self.entries.range_mut((Bound::Excluded(position), Bound::Unbounded)) {
            reach = reach.max(entry.segment.last);
            if entry.reach == reach {
                break;
            }
            entry.reach = reach;
        }
    }
}
