//! Finds batches in a remote segment, by offset or by timestamp, and checks them.
//!
//! Invariants:
//! - An index entry is trusted only if the log agrees with it; otherwise the segment is walked from its start.
//! - No batch is returned unless its CRC matches, and none is skipped because of a corrupt header.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use protocol::{LeaderEpoch, Offset, Timestamp};
use storage::batch::{HEADER_BYTES, Header, Place};
use storage::checker::Checker;
use storage::index::{Entry, OffsetEntry, TimeEntry};
use storage::search::find_record;
use storage::store::{IndexKind, StoreError, StoredSegment};

use crate::buffer::Buffer;
use crate::failure::{Failure, Outcome, blocking};
use crate::load::{Format, Loader};
use crate::slices::slices;

/// A read returns no more, unless one batch is larger.
pub const READ_BYTES_MAX: u32 = 16 << 20;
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

/// The log of one segment, for one request.
pub struct SegmentLog<'a> {
    loader: &'a Arc<Loader>,
    segment: &'a StoredSegment,
    pub format: Arc<Format>,
    /// The block that was used last.
    block: Option<(u32, Bytes)>,
    /// Whether the request needed anything that was not cached.
    pub has_waited: bool,
}

impl<'a> SegmentLog<'a> {
    pub async fn open(loader: &'a Arc<Loader>, segment: &'a StoredSegment) -> Outcome<Self> {
        let entry = loader.format(segment);
        let has_waited = !entry.is_ready();
        Ok(Self { loader, segment, format: entry.value().await?, block: None, has_waited })
    }

    /// A mark at or before the batch that holds `offset`.
    pub async fn seek(&mut self, offset: Offset) -> Outcome<Mark> {
        let start = Mark { position: 0, floor: self.segment.base };
        if offset <= self.segment.base || self.is_one_block() {
            return Ok(start);
        }
        let index = self.loader.index(self.segment, IndexKind::Offset).await?;
        let Some(entry) = entry_below::<OffsetEntry>(&index, self.segment.base, offset) else {
            return Ok(start);
        };
        match self.header(entry.position).await? {
            Some(header) if header.last <= entry.offset => Ok(Mark { position: entry.position, ..start }),
            _ => Ok(start),
        }
    }

    /// Whole batches from the one that holds `offset`, which is at or after `from`.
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
        // A corrupt length must not cause a large allocation, nor a corrupt offset look like the end of what may be read.
        if first.size > READ_BYTES_MAX || first.last >= end {
            self.verify(start, &first).await?;
        }
        if first.last >= end {
            return none(offset);
        }
        let len = bytes_max.min(READ_BYTES_MAX).min(self.segment.size_bytes - start.position).max(first.size);
        let mut bytes = self.bytes(start.position, first.size, len).await?;
        let (mut len, mut floor, mut ends_with_gap) = (0, start.floor, false);
        while let Ok(place) = Place::parse(&bytes[len..])
            && place.size as usize <= bytes.len() - len
            && place.last < end
        {
            ends_with_gap = place.base > floor;
            (len, floor) = (len + place.size as usize, place.last.plus(1));
        }
        let mut checker = self.checker(start);
        let mut checked = slices(len).try_for_each(|slice| checker.take(&bytes[slice]));
        if checked.is_ok() && ends_with_gap {
            checked = checker.confirm(&self.head(start.position + len as u32).await?);
        }
        if let Err(unsound) = checked {
            (len, floor) = ((unsound.position - u64::from(start.position)) as usize, unsound.from);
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
            (mark, offset) = (batches.end, batches.next);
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

    /// Walking it is faster than another request for an index.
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
            let header =
                header.filter(|header| header.base >= at.floor).ok_or_else(|| corrupt_batch(at.position))?;
            if header.last >= offset {
                break Some(header);
            }
            skipped = Some((at, header));
            at = Mark { position: at.position + header.size, floor: header.last.plus(1) };
        };
        // Either compaction left the offset out, or the header of the batch before is corrupt.
        if found.is_none_or(|header| header.base > offset)
            && let Some((mark, header)) = skipped
        {
            self.verify(mark, &header).await?;
        }
        Ok((at, found))
    }

    /// Checks one batch without holding all of it.
    async fn verify(&mut self, at: Mark, header: &Header) -> Outcome<()> {
        let mut checker = self.checker(at);
        let (mut position, end) = (at.position, at.position + header.size);
        while position < end {
            let piece = self.piece(position, end).await?;
            checker.take(&piece).map_err(|_| corrupt_batch(at.position))?;
            position += piece.len() as u32;
        }
        checker.confirm(&self.head(end).await?).map_err(|_| corrupt_batch(at.position))
    }

    fn checker(&self, at: Mark) -> Checker {
        Checker::new(at.position.into(), at.floor, self.segment.last.plus(1))
    }

    /// `None` unless a batch that fits into the segment starts there.
    async fn header(&mut self, position: u32) -> Outcome<Option<Header>> {
        let header = Header::parse(&self.head(position).await?).ok();
        Ok(header.filter(|it| it.size <= self.segment.size_bytes - position && it.last <= self.segment.last))
    }

    /// As much of a header as the segment has there.
    async fn head(&mut self, position: u32) -> Outcome<Bytes> {
        match self.segment.size_bytes.saturating_sub(position).min(HEADER_BYTES as u32) {
            0 => Ok(Bytes::new()),
            len => self.bytes(position, len, len).await,
        }
    }

    /// A range within the segment: `len_min` bytes, and up to `len_max` as far as their blocks are cached.
    ///
    /// Nothing is allocated while the store is awaited. A client retries a fetch that timed out, so many reads may be waiting.
    async fn bytes(&mut self, position: u32, len_min: u32, len_max: u32) -> Outcome<Bytes> {
        let (block_size, mut pieces, mut len) = (self.format.block_size, Vec::new(), 0);
        while len < len_max {
            if len >= len_min
                && !self.loader.block(self.segment, &self.format, (position + len) / block_size).is_ready()
            {
                self.has_waited = true;
                break;
            }
            let piece = self.piece(position + len, position + len_max).await?;
            len += piece.len() as u32;
            pieces.push(piece);
        }
        // A slice keeps its whole block in memory until the response is sent, so a small one is copied.
        let block_len = block_size.min(self.segment.size_bytes);
        if let [piece] = &pieces[..]
            && len >= block_len / 8
            && let Some(slice) = self.loader.cache.pin(piece, block_len as usize)
        {
            return Ok(slice);
        }
        let (mut buffer, mut filled) = (Buffer::new(len as usize), 0);
        for piece in pieces {
            for slice in slices(piece.len()) {
                buffer[filled..][slice.clone()].copy_from_slice(&piece[slice]);
            }
            filled += piece.len();
        }
        Ok(buffer.freeze())
    }

    /// From `position` to `end` or to the end of its block.
    async fn piece(&mut self, position: u32, end: u32) -> Outcome<Bytes> {
        let wanted = position / self.format.block_size;
        let block = match self.block.take() {
            Some((number, block)) if number == wanted => block,
            _ => {
                let entry = self.loader.block(self.segment, &self.format, wanted);
                self.has_waited |= !entry.is_ready();
                Bytes::clone(&*entry.value().await?)
            }
        };
        let origin = wanted * self.format.block_size;
        let piece = block.slice((position - origin) as usize..block.len().min((end - origin) as usize));
        self.block = Some((wanted, block));
        Ok(piece)
    }
}

fn corrupt_batch(position: u32) -> Failure {
    Failure::new(StoreError::CorruptBatch, format_args!("the batch at position {position} is corrupt"))
}

/// The last entry whose key is below `key`.
fn entry_below<E: Entry>(index: &[u8], base: Offset, key: E::Key) -> Option<E> {
    let (mut low, mut high, mut best) = (0, index.len() / E::BYTES, None);
    while low < high {
        let middle = low.midpoint(high);
        let entry = E::decode(&index[middle * E::BYTES..], base);
        if entry.key() < key {
            (low, best) = (middle + 1, Some(entry));
        } else {
            high = middle;
        }
    }
    best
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
