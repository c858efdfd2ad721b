//! The sparse indexes of a segment: offset to position (`.index`) and timestamp to offset (`.timeindex`).
//!
//! Only unwritten entries (the tail) are kept in memory, so an index costs a few bytes however large its
//! segment is. A look-up outside the tail reads pages of the file through [`PageSearch`].
//!
//! Knows nothing of records. Never memory-mapped.
//!
//! Invariants:
//! - `persisted + tail.len()` is the number of entries; keys are strictly increasing.
//! - A file may be longer than its entries (Kafka preallocates), so nothing is read beyond `persisted`.

use std::cmp::Ordering;
use std::collections::VecDeque;

use protocol::{Offset, Timestamp};

/// A fixed-size index entry.
pub trait Entry: Copy + std::fmt::Debug {
    /// Bytes of one entry on disk.
    const BYTES: usize;
    /// The sort key.
    type Key: Ord + Copy + std::fmt::Debug;
    fn key(&self) -> Self::Key;
    /// Reads an entry of a segment that begins at `base`.
    fn decode(bytes: &[u8], base: Offset) -> Self;
    /// Appends the entry's bytes.
    fn encode(&self, base: Offset, to: &mut Vec<u8>);
}

/// `.index`: the last offset of a batch and where the batch begins.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OffsetEntry {
    /// Last offset of the batch.
    pub offset: Offset,
    pub position: u32,
}

/// `.timeindex`: the largest timestamp so far and the last offset of its batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TimeEntry {
    /// Largest timestamp up to and including that batch.
    pub timestamp: Timestamp,
    /// The batch's last offset.
    pub offset: Offset,
}

impl Entry for OffsetEntry {
    const BYTES: usize = 8;
    type Key = Offset;

    fn key(&self) -> Offset {
        self.offset
    }

    fn decode(bytes: &[u8], base: Offset) -> Self {
        let relative = i32::from_be_bytes(bytes[..4].try_into().expect("entries are read whole"));
        let position = u32::from_be_bytes(bytes[4..8].try_into().expect("entries are read whole"));
        Self { offset: Offset(base.0.saturating_add(i64::from(relative))), position }
    }

    fn encode(&self, base: Offset, to: &mut Vec<u8>) {
        to.extend_from_slice(&((self.offset.0 - base.0) as i32).to_be_bytes());
        to.extend_from_slice(&self.position.to_be_bytes());
    }
}

/// An entry of `.index`, ordered by its position.
#[derive(Clone, Copy, Debug)]
pub struct ByPosition(pub OffsetEntry);

impl Entry for ByPosition {
    const BYTES: usize = OffsetEntry::BYTES;
    type Key = u32;

    fn key(&self) -> u32 {
        self.0.position
    }

    fn decode(bytes: &[u8], base: Offset) -> Self {
        Self(OffsetEntry::decode(bytes, base))
    }

    fn encode(&self, base: Offset, to: &mut Vec<u8>) {
        self.0.encode(base, to);
    }
}

impl Entry for TimeEntry {
    const BYTES: usize = 12;
    type Key = Timestamp;

    fn key(&self) -> Timestamp {
        self.timestamp
    }

    fn decode(bytes: &[u8], base: Offset) -> Self {
        let timestamp = i64::from_be_bytes(bytes[..8].try_into().expect("entries are read whole"));
        let relative = i32::from_be_bytes(bytes[8..12].try_into().expect("entries are read whole"));
        Self { timestamp: Timestamp(timestamp), offset: Offset(base.0.saturating_add(i64::from(relative))) }
    }

    fn encode(&self, base: Offset, to: &mut Vec<u8>) {
        to.extend_from_slice(&self.timestamp.0.to_be_bytes());
        to.extend_from_slice(&((self.offset.0 - base.0) as i32).to_be_bytes());
    }
}

/// One index of one segment.
#[derive(Clone, Debug)]
pub struct Index<E> {
    persisted: u32,
    tail: VecDeque<E>,
}

/// The result of an index look-up.
#[derive(Clone, Debug)]
pub enum IndexLookup<E: Entry> {
    /// The entry with the largest key not above the target; none if all are larger.
    Entry(Option<E>),
    /// The index file must be searched.
    Search(PageSearch<E>),
}

impl<E: Entry> Index<E> {
    /// An index whose file holds `persisted` entries.
    #[must_use]
    pub fn new(persisted: u32) -> Self {
        Self { persisted, tail: VecDeque::new() }
    }

    /// Number of entries.
    #[must_use]
    pub fn count(&self) -> u32 {
        self.persisted + self.tail.len() as u32
    }

    /// The number of entries in the file.
    #[must_use]
    pub fn persisted(&self) -> u32 {
        self.persisted
    }

    /// Appends an entry; its key must be above the last one's.
    pub fn push(&mut self, entry: E) {
        self.tail.push_back(entry);
    }

    /// Drops entries from the end until `count` are left.
    pub fn truncate(&mut self, count: u32) {
        self.tail.truncate(count.saturating_sub(self.persisted) as usize);
        self.persisted = self.persisted.min(count);
    }

    /// Records that the first `count` entries are in the file.
    pub fn set_persisted(&mut self, count: u32) {
        let count = count.min(self.count());
        if count > self.persisted {
            self.tail.drain(..(count - self.persisted) as usize);
            self.persisted = count;
        }
    }

    /// Frees the buffer of an index that gets no more entries.
    pub fn shrink_to_fit(&mut self) {
        self.tail.shrink_to_fit();
    }

    #[cfg(test)]
    pub(crate) fn buffer_capacity(&self) -> usize {
        self.tail.capacity()
    }

    /// Bytes of the entries from `persisted` on, up to the `count`th entry of the index.
    #[must_use]
    pub fn unwritten(&self, base: Offset, count: u32) -> Vec<u8> {
        let entries = count.saturating_sub(self.persisted) as usize;
        let mut bytes = Vec::with_capacity(entries.min(self.tail.len()) * E::BYTES);
        for entry in self.tail.iter().take(entries) {
            entry.encode(base, &mut bytes);
        }
        bytes
    }

    /// Looks `key` up.
    #[must_use]
    pub fn lookup(&self, key: E::Key) -> IndexLookup<E> {
        self.lookup_as(key, |entry| entry)
    }

    /// Looks up by a secondary key, which must also be increasing.
    #[must_use]
    pub fn lookup_as<V: Entry>(&self, key: V::Key, view: impl Fn(E) -> V) -> IndexLookup<V> {
        let below = self.tail.partition_point(|entry| view(*entry).key() <= key);
        if below > 0 {
            IndexLookup::Entry(Some(view(self.tail[below - 1])))
        } else if self.persisted == 0 {
            IndexLookup::Entry(None)
        } else {
            IndexLookup::Search(PageSearch { key, low: 0, high: self.persisted, best: None })
        }
    }
}

/// Entries read at once.
const PAGE_ENTRIES: u32 = 512;

/// A binary search over pages of an index file.
#[derive(Clone, Debug)]
pub struct PageSearch<E: Entry> {
    key: E::Key,
    low: u32,
    high: u32,
    best: Option<E>,
}

impl<E: Entry> PageSearch<E> {
    /// The position and length of the next page to read.
    #[must_use]
    pub fn wanted(&self) -> (u64, u32) {
        let (from, count) = self.page();
        (u64::from(from) * E::BYTES as u64, count * E::BYTES as u32)
    }

    /// Processes the page, and returns `Some` with the result once the search is complete. A truncated file
    /// ends the search with the best entry so far, since the log scan from there validates the batches
    /// anyway.
    pub fn step(&mut self, bytes: &[u8], base: Offset) -> Option<Option<E>> {
        let (from, count) = self.page();
        if bytes.len() < count as usize * E::BYTES {
            return Some(self.best);
        }
        let entries = bytes.chunks_exact(E::BYTES).take(count as usize).map(|raw| E::decode(raw, base));
        let mut below = 0;
        for entry in entries {
            if entry.key().cmp(&self.key) == Ordering::Greater {
                break;
            }
            self.best = Some(entry);
            below += 1;
        }
        if below == 0 {
            self.high = from;
        } else if below < count {
            return Some(self.best);
        } else {
            self.low = from + count;
        }
        (self.low >= self.high).then_some(self.best)
    }

    fn page(&self) -> (u32, u32) {
        let span = self.high - self.low;
        if span <= PAGE_ENTRIES {
            (self.low, span)
        } else {
            let middle = self.low + (span - PAGE_ENTRIES) / 2;
            (middle, PAGE_ENTRIES)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn search(index: &Index<OffsetEntry>, file: &[u8], key: i64) -> (Option<u32>, u32) {
        let mut reads = 0;
        match index.lookup(Offset(key)) {
            IndexLookup::Entry(entry) => (entry.map(|e| e.position), reads),
            IndexLookup::Search(mut search) => loop {
                reads += 1;
                let (at, len) = search.wanted();
                let page = &file[at as usize..at as usize + len as usize];
                if let Some(entry) = search.step(page, Offset(1000)) {
                    return (entry.map(|e| e.position), reads);
                }
            },
        }
    }

    #[test]
    fn offset_index_lookups_give_the_same_result_from_file_and_from_memory() {
        for count in [0u32, 1, 2, 511, 512, 513, 5000] {
            let entries: Vec<OffsetEntry> = (0..count)
                .map(|n| OffsetEntry { offset: Offset(1000 + i64::from(n) * 10), position: n })
                .collect();
            for persisted in [0, count / 3, count] {
                let mut index = Index::new(0);
                entries.iter().for_each(|&entry| index.push(entry));
                let file = index.unwritten(Offset(1000), persisted);
                index.set_persisted(persisted);
                assert_eq!(index.count(), count);
                for key in (990..1000 + i64::from(count) * 10 + 5).step_by(7) {
                    let expected = if key < 1000 || count == 0 {
                        None
                    } else {
                        Some(((key - 1000) / 10).min(i64::from(count) - 1) as u32)
                    };
                    let (found, reads) = search(&index, &file, key);
                    assert_eq!(found, expected, "{count} {persisted} {key}");
                    assert!(reads <= 5);
                }
            }
        }
    }

    #[test]
    fn index_truncation_drops_the_last_entries() {
        let mut index = Index::new(0);
        for n in 0..10 {
            index.push(TimeEntry { timestamp: Timestamp(n), offset: Offset(n) });
        }
        index.set_persisted(4);
        index.truncate(6);
        assert_eq!((index.count(), index.persisted()), (6, 4));
        index.truncate(3);
        assert_eq!((index.count(), index.persisted()), (3, 3));
        assert_eq!(index.unwritten(Offset(0), 10), []);
    }
}
