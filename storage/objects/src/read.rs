//! Finds batches in a remote segment, by offset or by timestamp, and checks them.
//!
//! Under cache pressure, a read that crosses a block boundary might never find both blocks cached at the same
//! time, however often it is retried. Such a read loads all that it needs as one *span*.
//! From a folder, loading the next range during the send is 7 to 12 % slower.
//!
//! Invariants:
//! - An index entry is used only if it points to a matching batch header; otherwise the scan starts earlier.
//! - No batch is returned unless its CRC matches, and none is skipped because of a corrupt header.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use protocol::{LeaderEpoch, Offset, Timestamp};
use storage::batch::{BatchBounds, HEADER_BYTES, Header};
use storage::checker::Checker;
use storage::index::{Entry, OffsetEntry, TimeEntry};
use storage::search::find_record;
use storage::store::{IndexKind, StoreError, StoredSegment};

use crate::buffer::Buffer;
use crate::cache::Part;
use crate::failure::{Failure, Outcome, blocking};
use crate::load::{Format, Loader};
use crate::slices::slices;

/// The most bytes that a read returns, unless its first batch alone is larger.
pub const READ_BYTES_MAX: u32 = 16 << 20;
/// The maximum number of recently requested spans that are remembered per segment.
const SPANS_COUNT_MAX: usize = 16;
const SEARCH_STEP_BYTES: u32 = 256 << 10;

/// A position at which a batch starts or the segment ends.
#[derive(Clone, Copy, Debug)]
pub struct Mark {
    pub position: u32,
    /// The batch there starts at this offset or later.
    pub floor: Offset,
}

pub struct Batches {
    pub bytes: Bytes,
    pub start: Mark,
    pub end: Mark,
    /// The reader's next fetch offset.
    pub next: Offset,
}

/// A block or a span.
struct Loaded {
    part: Part,
    range: Range<u32>,
    bytes: Bytes,
}

/// The log of one segment, for one request.
pub struct SegmentLog<'a> {
    loader: &'a Arc<Loader>,
    segment: &'a StoredSegment,
    pub format: Arc<Format>,
    /// The block or span that was used last.
    loaded: Option<Loaded>,
    /// The lowest position that this request has read. A retry needs the data from there on again.
    first_position: u32,
    /// Whether this is a search by timestamp. Its timeout is long enough to load block by block, so it uses
    /// no spans.
    is_search: bool,
    /// Whether the request needed anything that was not cached.
    pub has_waited: bool,
}

impl<'a> SegmentLog<'a> {
    pub async fn open(loader: &'a Arc<Loader>, segment: &'a StoredSegment) -> Outcome<Self> {
        let entry = loader.format(segment);
        let has_waited = !entry.is_ready();
        Ok(Self {
            loader,
            segment,
            format: entry.value().await?,
            loaded: None,
            first_position: u32::MAX,
            is_search: false,
            has_waited,
        })
    }

    /// Finds a batch boundary at or before the batch that contains `offset`.
    pub async fn seek(&mut self, offset: Offset) -> Outcome<Mark> {
        let start = Mark { position: 0, floor: self.segment.base };
        if offset <= self.segment.base || self.is_one_block() {
            return Ok(start);
        }
        let index = self.loader.index(self.segment, IndexKind::Offset).await?;
        let count = count_below::<OffsetEntry>(&index, self.segment.base, offset);
        // Go back through the index entries in doubling steps, to get out of a corrupt range without scanning
        // the whole segment.
        for number in (0..usize::BITS).map_while(|power| count.checked_sub(1 << power)) {
            if let Some((position, _)) = self.indexed(&index, number).await? {
                return Ok(Mark { position, ..start });
            }
        }
        Ok(start)
    }

    /// The position and batch header that an offset index entry points to; `None` if no matching batch is
    /// there.
    async fn indexed(&mut self, index: &[u8], number: usize) -> Outcome<Option<(u32, Header)>> {
        let Some(bytes) = index.as_chunks::<{ OffsetEntry::BYTES }>().0.get(number) else { return Ok(None) };
        let entry = OffsetEntry::decode(bytes, self.segment.base);
        let header = self.header(entry.position).await?;
        Ok(header.filter(|it| it.last <= entry.offset).map(|it| (entry.position, it)))
    }

    /// An indexed batch after the corrupt header at `corrupt` that starts at or before `offset`.
    async fn resume(&mut self, corrupt: Mark, offset: Offset) -> Outcome<Mark> {
        let index = self.loader.index(self.segment, IndexKind::Offset).await?;
        let count = count_below::<OffsetEntry>(&index, self.segment.base, offset);
        for number in (count.saturating_sub(1)..=count).rev() {
            if let Some((position, header)) = self.indexed(&index, number).await?
                && position > corrupt.position
                && header.base > corrupt.floor
                && header.base <= offset
            {
                return Ok(Mark { position, ..corrupt });
            }
        }
        Err(corrupt_batch(corrupt.position))
    }

    /// Reads whole batches, starting with the batch that contains `offset`. That batch is at or after `from`.
    pub async fn batches(
        &mut self,
        from: Mark,
        offset: Offset,
        end: Offset,
        bytes_max: u32,
    ) -> Outcome<Batches> {
        let (start, first) = self.locate(from, offset).await?;
        let none = |next| Ok(Batches { bytes: Bytes::new(), start, end: start, next });
        let Some(first) = first else { return none(offset.max(self.segment.last.plus(1))) };
        // Verify the batch first in these cases: a corrupt length must not cause a large allocation, and a
        // corrupt last offset must not be mistaken for having reached `end`.
        if first.size > READ_BYTES_MAX || first.last >= end {
            self.verify(start, &first).await?;
        }
        if first.last >= end {
            return none(offset);
        }
        let len = bytes_max.min(READ_BYTES_MAX).min(self.segment.size_bytes - start.position).max(first.size);
        let mut bytes = self.bytes(start.position, first.size, len).await?;
        let mut len = 0;
        let mut floor = start.floor;
        let mut ends_with_gap = false;
        while let Ok(place) = BatchBounds::parse(&bytes[len..])
            && place.size as usize <= bytes.len() - len
            && place.last < end
        {
            ends_with_gap = place.base > floor;
            len += place.size as usize;
            floor = place.last.plus(1);
        }
        let mut checker = self.checker(start);
        let mut checked = slices(len).try_for_each(|slice| checker.take(&bytes[slice]));
        if checked.is_ok() && ends_with_gap {
            checked = checker.confirm(&self.head(start.position + len as u32).await?);
        }
        if let Err(unsound) = checked {
            len = (unsound.position - u64::from(start.position)) as usize;
            floor = unsound.from;
        }
        if len == 0 {
            return Err(corrupt_batch(start.position));
        }
        bytes.truncate(len);
        Ok(Batches { bytes, start, end: Mark { position: start.position + len as u32, floor }, next: floor })
    }

    /// The first record at or after `from` that is not older than `timestamp`.
    pub async fn search(
        &mut self,
        timestamp: Timestamp,
        from: Offset,
    ) -> Outcome<Option<(Offset, Timestamp, LeaderEpoch)>> {
        self.is_search = true;
        let mut offset = from;
        if !self.is_one_block() {
            let index = self.loader.index(self.segment, IndexKind::Time).await?;
            let entry = entry_below::<TimeEntry>(&index, self.segment.base, timestamp);
            if let Some(entry) = entry.filter(|it| from < it.offset && it.offset <= self.segment.last) {
                let mark = self.seek(entry.offset).await?;
                let (_, header) = self.locate(mark, entry.offset).await?;
                if header.is_some_and(|header| header.max_timestamp == entry.timestamp) {
                    offset = entry.offset;
                }
            }
        }
        let mut mark = self.seek(offset).await?;
        loop {
            let batches = self.batches(mark, offset, Offset(i64::MAX), SEARCH_STEP_BYTES).await?;
            if batches.bytes.is_empty() {
                return Ok(None);
            }
            mark = batches.end;
            offset = batches.next;
            if let Some(found) = blocking(move || Ok(search_batches(&batches.bytes, timestamp, from))).await?
            {
                return Ok(Some(found));
            }
        }
    }

    /// The blocks that hold these batches.
    pub fn blocks_of(&self, batches: &Batches) -> Range<u32> {
        batches.start.position / self.format.block_size..batches.end.position.div_ceil(self.format.block_size)
    }

    /// Ends the lease of the last used block or span if it ends at or before `position`, where the reader
    /// continues.
    pub fn release_below(&self, position: u32) {
        if let Some(passed) = self.loaded.as_ref().filter(|loaded| loaded.range.end <= position) {
            self.loader.cache.end_lease((self.segment.into(), passed.part));
        }
    }

    /// Whether the segment fits into one block. Scanning it is then faster than downloading an index.
    fn is_one_block(&self) -> bool {
        self.segment.size_bytes <= self.format.block_size
    }

    /// The first batch that ends at or after `offset`, or the end of the segment.
    async fn locate(&mut self, mut at: Mark, offset: Offset) -> Outcome<(Mark, Option<Header>)> {
        let mut skipped = None;
        let found = loop {
            if at.position >= self.segment.size_bytes {
                break None;
            }
            let header = self.header(at.position).await?;
            let Some(header) = header.filter(|header| header.base >= at.floor) else {
                at = self.resume(at, offset).await?;
                continue;
            };
            if header.last >= offset {
                break Some(header);
            }
            skipped = Some((at, header));
            at = Mark { position: at.position + header.size, floor: header.last.plus(1) };
        };
        // No batch contains the offset. Either compaction removed it, or the previous batch's header is
        // corrupt, so verify that batch.
        if found.is_none_or(|header| header.base > offset)
            && let Some((mark, header)) = skipped
        {
            self.verify(mark, &header).await?;
        }
        Ok((at, found))
    }

    /// Checks one batch's CRC without holding the whole batch in memory.
    async fn verify(&mut self, at: Mark, header: &Header) -> Outcome<()> {
        let mut checker = self.checker(at);
        let mut position = at.position;
        let end = at.position + header.size;
        while position < end {
            let piece = self.piece(position, end, end).await?;
            checker.take(&piece).map_err(|_| corrupt_batch(at.position))?;
            position += piece.len() as u32;
        }
        checker.confirm(&self.head(end).await?).map_err(|_| corrupt_batch(at.position))
    }

    fn checker(&self, at: Mark) -> Checker {
        Checker::new(at.position.into(), at.floor, self.segment.last.plus(1))
    }

    /// The batch header at `position`; `None` if it is invalid or the batch would extend beyond the segment.
    async fn header(&mut self, position: u32) -> Outcome<Option<Header>> {
        let header = Header::parse(&self.head(position).await?).ok();
        Ok(header.filter(|it| it.size <= self.segment.size_bytes - position && it.last <= self.segment.last))
    }

    /// The bytes of the batch header at `position`, or fewer if the segment ends first.
    async fn head(&mut self, position: u32) -> Outcome<Bytes> {
        match self.segment.size_bytes.saturating_sub(position).min(HEADER_BYTES as u32) {
            0 => Ok(Bytes::new()),
            len => self.bytes(position, len, len).await,
        }
    }

    /// Reads at least `len_min` bytes at `position`, and continues up to `len_max` while the blocks are
    /// cached. The range must be within the segment.
    async fn bytes(&mut self, position: u32, len_min: u32, len_max: u32) -> Outcome<Bytes> {
        let mut pieces = Vec::new();
        let mut len = 0;
        while len < len_max {
            if len >= len_min && !self.is_cached(position + len) {
                self.has_waited = true;
                break;
            }
            let piece = self.piece(position + len, position + len_min, position + len_max).await?;
            len += piece.len() as u32;
            pieces.push(piece);
        }
        // A slice keeps its whole block in memory until the response is sent, so a small one is copied.
        let block_len = self.loaded.as_ref().map_or(0, |loaded| loaded.bytes.len() as u32);
        if let [piece] = &pieces[..]
            && len >= block_len / 8
            && let Some(slice) = self.loader.cache.pin(piece, block_len as usize)
        {
            return Ok(slice);
        }
        Ok(joined(&pieces))
    }

    fn is_cached(&self, position: u32) -> bool {
        let block = Part::Block(position / self.format.block_size);
        self.loader.cache.find::<Bytes>((self.segment.into(), block)).is_some()
    }

    /// Reads from `position` to `end`, or to the end of the block if that comes first. The caller needs all
    /// bytes up to `end_min`.
    async fn piece(&mut self, position: u32, end_min: u32, end: u32) -> Outcome<Bytes> {
        self.first_position = self.first_position.min(position);
        self.release_below(position);
        let loaded = match self.loaded.take().filter(|loaded| loaded.range.contains(&position)) {
            Some(loaded) => loaded,
            None => {
                let block = position / self.format.block_size;
                let (part, range) = match self.span_for(position, end_min) {
                    Some(span) => (Part::Span(span.start, span.end), span),
                    None => (Part::Block(block), self.format.block_range(block)),
                };
                let entry = self.loader.range(self.segment, &self.format, part, range.clone());
                self.has_waited |= !entry.is_ready();
                Loaded { part, range, bytes: Bytes::clone(&*entry.value().await?) }
            }
        };
        let Loaded { range, bytes, .. } = self.loaded.insert(loaded);
        Ok(bytes.slice((position - range.start) as usize..(end.min(range.end) - range.start) as usize))
    }

    /// The span to use in place of the block of `position`, if any.
    fn span_for(&self, position: u32, end_min: u32) -> Option<Range<u32>> {
        if self.is_search || self.is_cached(position) {
            return None;
        }
        let cache = &self.loader.cache;
        let key = self.segment.into();
        let block_size = self.format.block_size;
        let recent = cache.find::<Vec<Range<u32>>>((key, Part::Spans)).unwrap_or_default();
        let is_usable = |span: &&Range<u32>| {
            span.start <= self.first_position
                && position < span.end
                && cache.contains((key, Part::Span(span.start, span.end)))
        };
        if let Some(span) = recent.iter().find(is_usable) {
            return Some(span.clone());
        }
        let block = position / block_size;
        let needed = self.first_position..end_min.max(position + 1);
        if needed.start / block_size == block
            || needed.len() > READ_BYTES_MAX as usize
            || cache.contains((key, Part::Block(block)))
            || self.loader.has_room_ahead(self.segment, self.format.load_bytes(block))
        {
            return None;
        }
        let span = self.format.span(needed);
        let spans = Vec::from_iter([&span].into_iter().chain(&*recent).take(SPANS_COUNT_MAX).cloned());
        cache.put((key, Part::Spans), spans, 0);
        Some(span)
    }
}

fn joined(pieces: &[Bytes]) -> Bytes {
    let mut buffer = Buffer::new(pieces.iter().map(Bytes::len).sum());
    let mut filled = 0;
    for piece in pieces {
        for slice in slices(piece.len()) {
            buffer[filled..][slice.clone()].copy_from_slice(&piece[slice]);
        }
        filled += piece.len();
    }
    buffer.freeze()
}

fn corrupt_batch(position: u32) -> Failure {
    Failure::new(StoreError::CorruptBatch, format_args!("the batch at position {position} is corrupt"))
}

/// The last entry whose key is below `key`.
fn entry_below<E: Entry>(index: &[u8], base: Offset, key: E::Key) -> Option<E> {
    let number = count_below::<E>(index, base, key).checked_sub(1)?;
    Some(E::decode(&index[number * E::BYTES..], base))
}

fn count_below<E: Entry>(index: &[u8], base: Offset, key: E::Key) -> usize {
    let mut low = 0;
    let mut high = index.len() / E::BYTES;
    while low < high {
        let middle = low.midpoint(high);
        let entry = E::decode(&index[middle * E::BYTES..], base);
        if entry.key() < key {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    low
}

/// `batches` are whole and checked.
fn search_batches(
    mut batches: &[u8],
    oldest: Timestamp,
    from: Offset,
) -> Option<(Offset, Timestamp, LeaderEpoch)> {
    loop {
        let header = Header::parse(batches).ok()?;
        let (batch, rest) = batches.split_at_checked(header.size as usize)?;
        if header.max_timestamp >= oldest
            && let Some((offset, timestamp)) =
                find_record(batch, |offset, time| offset >= from && time >= oldest)
        {
            return Some((offset, timestamp, header.epoch));
        }
        batches = rest;
    }
}
