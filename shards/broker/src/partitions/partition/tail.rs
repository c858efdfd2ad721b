//! The tail: a shard's copy of its newest small writes, so that a Fetch response needs no `sendfile`.
//!
//! The read plan decides what may be sent; the tail only supplies the bytes. A miss falls back to the file,
//! so the tail can be emptied at any moment. It knows files and positions, but no offsets.
//!
//! Sending a small range from the file costs two system calls; sending it from the tail adds none. The price
//! is one copy per write, and one more per fetch that spans several writes. A log without a reader at its end
//! pays neither. ShareFetch always uses the file.
//!
//! Invariants:
//! - A log's entries are its latest writes to one file handle, without a gap. Any other write drops them, so
//!   they never outlive the bytes that a rollback or a truncation replaces. Compacted and moved segments have
//!   new handles.
//! - A write is copied when it starts. No read plan reaches it unless it has succeeded.
//! - A chunk counts against the bound while a pending fetch or an unsent response holds a part of it.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use bytes::{Bytes, BytesMut};
use protocol::Mono;
use storage::{FileHandle, FileRef, ReadRange};

use crate::messages::partition::TailBytes;
use crate::metrics::TailCounts;

/// Larger writes are not copied, and larger ranges go out by `sendfile`.
/// At 16 KiB `sendfile` already costs the same as the tail, so a higher limit is unlikely to pay.
const RANGE_SIZE_MAX: u32 = 32 << 10;
/// After a fetch at the end of a log, this many bytes of its writes are cached. Each such fetch resets the
/// allowance.
const CREDIT_SIZE: u32 = 2 * RANGE_SIZE_MAX;
/// How many of a log's writes a fetch searches, from the newest.
const SEARCHED_COUNT_MAX: usize = 64;
/// The allocator uses a separate `mmap` for a block of this size, so freeing a chunk returns its memory to
/// the kernel.
const CHUNK_SIZE_MAX: u64 = 1 << 20;
/// With a small memory limit, chunks shrink so that this many fit.
const CHUNKS_COUNT_MIN: u64 = 4;
/// A chunk holds at most one entry for this many of its bytes.
const BYTES_PER_ENTRY: u64 = 512;
/// The memory charged per `BYTES_PER_ENTRY` of a chunk, including the overhead of one entry and its queue
/// slots.
const COST_PER_ENTRY: u64 = BYTES_PER_ENTRY + 128;
/// A chunk of this age is reused before another is allocated, so a quiet shard stays far below its bound.
const REUSE_AGE_MS: i64 = 1_000;
/// A chunk of this age is freed. Also the interval of that check.
const EXPIRY_AGE_MS: i64 = 5_000;
/// How many evicted chunks one write checks for reuse.
const RECLAIM_ATTEMPTS_MAX: usize = 4;

/// The tails of all logs of a shard.
#[derive(Default)]
pub struct Tail {
    chunks_count_max: usize,
    chunk_size: usize,
    chunk_entries_max: usize,
    /// Oldest first. The last one is being filled.
    chunks: VecDeque<Chunk>,
    /// Chunks without entries. Responses may still hold their bytes.
    evicted: VecDeque<BytesMut>,
    /// In the order of their chunks, numbered from `first_number`.
    entries: VecDeque<Entry>,
    first_number: u64,
    /// Empty, unshared objects for reuse, so that a shard allocates nothing in the steady state.
    spare: Vec<Arc<TailBytes>>,
    /// The parts of a range that spans several writes; empty between calls.
    parts: Vec<Bytes>,
    has_timer: bool,
    hits: u64,
    misses: u64,
}

/// One log's part of the tail.
#[derive(Default)]
pub struct LogTail {
    /// Bytes that may still be copied; see [`CREDIT_SIZE`].
    credit: u32,
    /// The number of the entry of the log's latest write, which ended at `end` of `file`.
    newest: Option<u64>,
    /// Weak, so that the tail keeps no file open.
    file: Weak<FileHandle>,
    end: u64,
}

struct Chunk {
    /// The unused rest of the allocation.
    free: BytesMut,
    entries_count: usize,
    written_at: Mono,
}

struct Entry {
    copy: Arc<TailBytes>,
    /// The number of the entry that ends where this one begins.
    previous: Option<u64>,
}

impl Tail {
    /// `size_max` is this shard's share of the node's bound, in bytes.
    pub fn new(size_max: u64) -> Self {
        let entries_max =
            (size_max / CHUNKS_COUNT_MIN / COST_PER_ENTRY).clamp(1, CHUNK_SIZE_MAX / BYTES_PER_ENTRY);
        Self {
            chunks_count_max: (size_max / (entries_max * COST_PER_ENTRY)) as usize,
            chunk_size: (entries_max * BYTES_PER_ENTRY) as usize,
            chunk_entries_max: entries_max as usize,
            ..Self::default()
        }
    }

    /// Must see every write of the log, when it starts.
    #[inline]
    pub fn on_write(
        &mut self,
        now: Mono,
        log: &mut LogTail,
        file: &FileRef,
        position: u64,
        buffers: &[Bytes],
    ) {
        let previous = log.newest.take();
        if log.credit == 0 {
            return;
        }
        let size: usize = buffers.iter().map(Bytes::len).sum();
        if size > log.credit.min(RANGE_SIZE_MAX) as usize {
            log.credit = 0;
            return;
        }
        log.credit -= size as u32;
        let previous = previous.filter(|_| log.is_of(file) && log.end == position);
        if previous.is_none() {
            log.file = Arc::downgrade(file);
        }
        log.end = position + size as u64;
        log.newest = self.insert(now, position, buffers, previous);
    }

    /// Notes a fetch of at most `max_bytes`, and returns bytes that cover its plan if the tail has them.
    #[inline(always)]
    pub fn on_fetch(
        &mut self,
        now: Mono,
        log: &mut LogTail,
        plan: Option<&ReadRange>,
        max_bytes: i32,
    ) -> Option<Arc<TailBytes>> {
        let Some(plan) = plan else {
            log.credit = CREDIT_SIZE;
            return None;
        };
        if plan.len > RANGE_SIZE_MAX || !plan.resident {
            return None;
        }
        if i64::from(plan.len) < i64::from(max_bytes) && !plan.on_older_segment {
            log.credit = CREDIT_SIZE;
        }
        let found = self.find(now, log, plan);
        self.parts.clear();
        self.hits += u64::from(found.is_some());
        self.misses += u64::from(found.is_none());
        found
    }

    /// When to call [`Tail::expire`], unless a timer is already set or no memory is held.
    #[inline]
    pub fn next_expiry(&mut self, now: Mono) -> Option<Mono> {
        if self.has_timer || self.chunks_count() == 0 {
            return None;
        }
        self.has_timer = true;
        Some(now.after_ms(EXPIRY_AGE_MS))
    }

    /// Frees the oldest chunk, if it is old and no response holds it. That is one step, since a chunk has
    /// thousands of entries. Returns whether another step is due.
    pub fn expire(&mut self, now: Mono) -> bool {
        if self.has_chunk_of_age(now, EXPIRY_AGE_MS) {
            self.evict_oldest();
        }
        self.evicted.retain_mut(|chunk| !chunk.try_reclaim(self.chunk_size));
        let entries_max = self.chunks.len() * self.chunk_entries_max;
        self.spare.truncate(entries_max - self.entries.len());
        self.has_timer = self.has_chunk_of_age(now, EXPIRY_AGE_MS);
        if !self.has_timer {
            self.spare.shrink_to(entries_max);
            self.entries.shrink_to(entries_max);
        }
        self.has_timer
    }

    pub fn counts(&self) -> TailCounts {
        let size = (self.chunks_count() * self.chunk_entries_max) as u64 * COST_PER_ENTRY;
        TailCounts { size, hits: self.hits, misses: self.misses }
    }

    /// Panics if an invariant does not hold between two turns.
    pub fn check(&self) {
        assert!(self.chunks_count() <= self.chunks_count_max, "the tail exceeds its bound");
        assert!(self.has_timer || self.chunks_count() == 0, "the tail would never be freed");
        assert_eq!(self.chunks.iter().map(|chunk| chunk.entries_count).sum::<usize>(), self.entries.len());
    }

    /// A range that spans several writes is joined in an entry of its own, which belongs to no log.
    fn find(&mut self, now: Mono, log: &LogTail, plan: &ReadRange) -> Option<Arc<TailBytes>> {
        let start = plan.position;
        let end = plan.position + u64::from(plan.len);
        let mut next = log.newest.filter(|_| log.is_of(&plan.file) && end <= log.end);
        for _ in 0..SEARCHED_COUNT_MAX {
            let Entry { copy, previous } = self.entries.get(next?.checked_sub(self.first_number)? as usize)?;
            if copy.position <= start && end <= copy.end() {
                return Some(Arc::clone(copy));
            }
            if copy.position < end {
                let from = start.max(copy.position);
                self.parts.push(copy.slice(from, (end.min(copy.end()) - from) as u32));
            }
            if copy.position <= start {
                let mut parts = std::mem::take(&mut self.parts);
                parts.reverse();
                let joined = self.insert(now, start, &parts, None);
                self.parts = parts;
                return joined.and(self.entries.back()).map(|entry| Arc::clone(&entry.copy));
            }
            next = *previous;
        }
        None
    }

    /// Returns the number of the new entry, or `None` if no chunk is free.
    fn insert(&mut self, now: Mono, position: u64, parts: &[Bytes], previous: Option<u64>) -> Option<u64> {
        let size: usize = parts.iter().map(Bytes::len).sum();
        if size > self.chunk_size {
            return None;
        }
        let fits =
            |chunk: &Chunk| size <= chunk.free.capacity() && chunk.entries_count < self.chunk_entries_max;
        if !self.chunks.back().is_some_and(fits) {
            let free = self.take_chunk(now)?;
            self.chunks.push_back(Chunk { free, entries_count: 0, written_at: now });
        }
        let chunk = self.chunks.back_mut().expect("the last chunk has space");
        parts.iter().for_each(|part| chunk.free.extend_from_slice(part));
        chunk.entries_count += 1;
        chunk.written_at = now;
        let mut copy = self.spare.pop().unwrap_or_default();
        *Arc::get_mut(&mut copy).expect("a spare entry is not shared") =
            TailBytes { position, bytes: chunk.free.split().freeze() };
        self.entries.push_back(Entry { copy, previous });
        Some(self.first_number + self.entries.len() as u64 - 1)
    }

    fn take_chunk(&mut self, now: Mono) -> Option<BytesMut> {
        if let Some(chunk) = self.reclaim() {
            return Some(chunk);
        }
        let is_full = self.chunks_count() == self.chunks_count_max;
        if is_full || self.has_chunk_of_age(now, REUSE_AGE_MS) {
            self.evict_oldest();
        }
        self.reclaim().or_else(|| (!is_full).then(|| BytesMut::with_capacity(self.chunk_size)))
    }

    /// An evicted chunk that no response holds any more.
    fn reclaim(&mut self) -> Option<BytesMut> {
        for _ in 0..self.evicted.len().min(RECLAIM_ATTEMPTS_MAX) {
            let mut chunk = self.evicted.pop_front()?;
            if chunk.try_reclaim(self.chunk_size) {
                return Some(chunk);
            }
            self.evicted.push_back(chunk);
        }
        None
    }

    fn evict_oldest(&mut self) {
        let Some(chunk) = self.chunks.pop_front() else { return };
        for Entry { mut copy, .. } in self.entries.drain(..chunk.entries_count) {
            if let Some(unshared) = Arc::get_mut(&mut copy) {
                *unshared = TailBytes::default();
                self.spare.push(copy);
            }
        }
        self.first_number += chunk.entries_count as u64;
        self.evicted.push_front(chunk.free);
    }

    fn has_chunk_of_age(&self, now: Mono, age_ms: i64) -> bool {
        self.chunks.front().is_some_and(|oldest| oldest.written_at.after_ms(age_ms) <= now)
    }

    fn chunks_count(&self) -> usize {
        self.chunks.len() + self.evicted.len()
    }
}

impl LogTail {
    fn is_of(&self, file: &FileRef) -> bool {
        std::ptr::eq(self.file.as_ptr(), Arc::as_ptr(file))
    }
}

#[cfg(test)]
mod tests;
