//! The entries of a partition's producers, sorted by id, in chunks that copies of the table share.
//!
//! A copy costs one pointer for each chunk, so a job can take one and encode a snapshot from it. A later
//! change copies its own chunk. The table grows and shrinks by chunks, so no change moves all entries.
//!
//! Invariants:
//! - ids increase strictly within and across chunks;
//! - a chunk has from one to `CHUNK_COUNT_MAX` entries.

use std::sync::Arc;

use protocol::ProducerId;

use super::ProducerEntry;

/// 20 KiB.
const CHUNK_COUNT_MAX: usize = 128;

type Entries = Vec<(ProducerId, ProducerEntry)>;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ProducerTable {
    chunks: Vec<Chunk>,
    count: usize,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Chunk {
    /// Separates its ids from those of the chunk before it. It means nothing in the first chunk.
    from: ProducerId,
    entries: Arc<Entries>,
}

impl ProducerTable {
    /// Where a sweep over all chunks begins.
    pub const START: ProducerId = ProducerId(i64::MIN);

    #[must_use]
    pub fn count(&self) -> usize {
        self.count
    }

    /// In the order of the ids.
    pub fn iter(&self) -> impl Iterator<Item = (ProducerId, &ProducerEntry)> {
        self.chunks.iter().flat_map(|chunk| chunk.entries.iter()).map(|(id, entry)| (*id, entry))
    }

    /// About `count` entries that are spread evenly over the ids, or all entries of a smaller table.
    pub(super) fn sample(&self, count: usize) -> impl Iterator<Item = &ProducerEntry> {
        let all = self.chunks.iter().flat_map(|chunk| chunk.entries.iter());
        all.step_by(self.count.div_ceil(count).max(1)).map(|(_, entry)| entry)
    }

    #[inline]
    #[must_use]
    pub fn get(&self, id: ProducerId) -> Option<&ProducerEntry> {
        let entries = &self.chunks.get(self.chunk_index(id))?.entries;
        Some(&entries[search(entries, id).ok()?].1)
    }

    pub(super) fn get_mut(&mut self, id: ProducerId) -> Option<&mut ProducerEntry> {
        let position = self.position(id)?;
        Some(self.entry_at(position))
    }

    /// The producer's entry, and whether it has just been added as an empty one.
    #[inline]
    pub(super) fn get_or_add(&mut self, id: ProducerId) -> (&mut ProducerEntry, bool) {
        match self.position(id) {
            Some(position) => (self.entry_at(position), false),
            None => (self.add(id), true),
        }
    }

    /// Returns the previous entry.
    pub(super) fn insert(&mut self, id: ProducerId, entry: ProducerEntry) -> Option<ProducerEntry> {
        let (slot, is_new) = self.get_or_add(id);
        let previous = std::mem::replace(slot, entry);
        (!is_new).then_some(previous)
    }

    pub(super) fn remove(&mut self, id: ProducerId) {
        self.sweep_chunk(id, |other, _| other == id);
    }

    /// Removes the entries that are due from the chunk of `from`, and frees their memory. Returns where the
    /// next chunk begins.
    pub(super) fn sweep_chunk(
        &mut self,
        from: ProducerId,
        is_due: impl Fn(ProducerId, &ProducerEntry) -> bool,
    ) -> Option<ProducerId> {
        let index = self.chunk_index(from);
        let next = self.chunks.get(index + 1).map(|chunk| chunk.from);
        let entries = &mut self.chunks.get_mut(index)?.entries;
        if entries.iter().any(|(id, entry)| is_due(*id, entry)) {
            let mut kept: Entries = entries.iter().filter(|(id, it)| !is_due(*id, it)).copied().collect();
            kept.shrink_to_fit();
            self.count -= entries.len() - kept.len();
            *entries = Arc::new(kept);
        }
        self.maybe_merge(index);
        next
    }

    /// Removes a chunk that is empty, or so small that it can join the one before it.
    fn maybe_merge(&mut self, index: usize) {
        let count = self.chunks[index].entries.len();
        if count == 0 {
            self.chunks.remove(index);
        } else if index > 0 && self.chunks[index - 1].entries.len() + count <= CHUNK_COUNT_MAX / 2 {
            let removed = self.chunks.remove(index);
            let previous = &mut self.chunks[index - 1].entries;
            *previous = Arc::new([&previous[..], &removed.entries[..]].concat());
        }
        if self.chunks.len() <= self.chunks.capacity() / 8 {
            self.chunks.shrink_to_fit();
        }
    }

    #[inline]
    fn chunk_index(&self, id: ProducerId) -> usize {
        self.chunks.get(1..).map_or(0, |later| later.partition_point(|chunk| chunk.from <= id))
    }

    /// The index of the producer's chunk, and its index there.
    #[inline]
    fn position(&self, id: ProducerId) -> Option<(usize, usize)> {
        let index = self.chunk_index(id);
        Some((index, search(&self.chunks.get(index)?.entries, id).ok()?))
    }

    #[inline]
    fn entry_at(&mut self, (index, slot): (usize, usize)) -> &mut ProducerEntry {
        &mut Arc::make_mut(&mut self.chunks[index].entries)[slot].1
    }

    #[cold]
    fn add(&mut self, id: ProducerId) -> &mut ProducerEntry {
        let index = self.chunk_index(id);
        match self.chunks.get_mut(index) {
            None => self.chunks = vec![Chunk { from: id, entries: Arc::default() }],
            Some(chunk) if chunk.entries.len() == CHUNK_COUNT_MAX => {
                let later = chunk.split_for(id);
                self.chunks.insert(index + 1, later);
            }
            Some(_) => {}
        }
        self.count += 1;
        let index = self.chunk_index(id);
        let entries = Arc::make_mut(&mut self.chunks[index].entries);
        if entries.len() == entries.capacity() {
            entries.reserve_exact(entries.len().clamp(1, CHUNK_COUNT_MAX - entries.len()));
        }
        let slot = entries.partition_point(|(other, _)| *other < id);
        entries.insert(slot, (id, ProducerEntry::EMPTY));
        &mut entries[slot].1
    }
}

impl Chunk {
    /// Splits a full chunk, and returns its later part. Ids mostly ascend, and then it stays full.
    fn split_for(&mut self, id: ProducerId) -> Self {
        let last = self.entries[CHUNK_COUNT_MAX - 1].0;
        if last < id {
            // The new chunk also takes the ids in between, or each of them could start another.
            return Self { from: ProducerId(last.0 + 1), entries: Arc::default() };
        }
        let (earlier, later) = self.entries.split_at(CHUNK_COUNT_MAX / 2);
        let later = Self { from: later[0].0, entries: Arc::new(later.to_vec()) };
        self.entries = Arc::new(earlier.to_vec());
        later
    }
}

#[inline]
fn search(entries: &Entries, id: ProducerId) -> Result<usize, usize> {
    entries.binary_search_by_key(&id, |(other, _)| *other)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use protocol::{Rng, Timestamp};

    use super::*;

    fn entry(time: i64) -> ProducerEntry {
        ProducerEntry { last_timestamp: Timestamp(time), ..ProducerEntry::EMPTY }
    }

    fn ascending(count: i64) -> ProducerTable {
        let mut table = ProducerTable::default();
        (0..count).for_each(|id| assert_eq!(table.insert(ProducerId(id), entry(id)), None));
        table
    }

    fn sweep(table: &mut ProducerTable, is_due: impl Fn(ProducerId, &ProducerEntry) -> bool) {
        let mut from = ProducerTable::START;
        while let Some(next) = table.sweep_chunk(from, &is_due) {
            from = next;
        }
    }

    #[test]
    fn table_and_its_copies_equal_a_sorted_map_after_random_changes() {
        let mut rng = Rng::new(1);
        let mut table = ProducerTable::default();
        let mut model = BTreeMap::new();
        let mut copies = Vec::new();
        for time in 0..30_000 {
            let id = ProducerId(rng.below(3_000) as i64 - 100);
            assert_eq!(table.get(id), model.get(&id));
            if rng.one_in(5) {
                table.remove(id);
                model.remove(&id);
            } else {
                assert_eq!(table.insert(id, entry(time)), model.insert(id, entry(time)));
            }
            if rng.one_in(1_500) {
                copies.push((table.clone(), model.clone()));
                let border = time - rng.below(1_000) as i64;
                sweep(&mut table, |_, entry| entry.last_timestamp.0 < border);
                model.retain(|_, entry| entry.last_timestamp.0 >= border);
            }
        }
        copies.push((table, model));
        for (table, model) in copies {
            assert!(table.iter().eq(model.iter().map(|(id, entry)| (*id, entry))));
            assert_eq!(table.count(), model.len());
            assert!(table.chunks.iter().all(|chunk| (1..=CHUNK_COUNT_MAX).contains(&chunk.entries.len())));
        }
    }

    #[test]
    fn descending_ids_above_a_full_chunk_share_chunks() {
        let mut table = ascending(CHUNK_COUNT_MAX as i64);
        (1_000..2_000).rev().for_each(|id| assert_eq!(table.insert(ProducerId(id), entry(id)), None));
        assert!(table.chunks.iter().all(|chunk| chunk.entries.len() >= CHUNK_COUNT_MAX / 2));
    }

    #[test]
    fn change_after_a_copy_duplicates_one_chunk() {
        let mut table = ascending(10_000);
        let copy = table.clone();
        table.insert(ProducerId(5_000), entry(0));
        let pairs = table.chunks.iter().zip(&copy.chunks);
        assert_eq!(pairs.filter(|(one, other)| !Arc::ptr_eq(&one.entries, &other.entries)).count(), 1);
    }

    #[test]
    fn sweep_returns_the_memory_of_removed_entries() {
        let capacity = |it: &ProducerTable| it.chunks.iter().map(|it| it.entries.capacity()).sum::<usize>();
        let mut table = ascending(12_800);
        assert_eq!(capacity(&table), 12_800);
        sweep(&mut table, |id, _| id.0 % 100 != 0);
        assert_eq!(capacity(&table), 128);
        assert!(table.chunks.capacity() < 32);
        sweep(&mut table, |_, _| true);
        assert_eq!(table.chunks.capacity(), 0);
    }
}
