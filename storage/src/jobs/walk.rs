//! Scans a segment's batches or their headers, and finds the next valid batch after corruption.
//!
//! Invariant: no buffer is larger than the file it reads from.

use std::io;
use std::ops::Range;

use protocol::Offset;

use crate::batch::{Broken, HEADER_BYTES, Header};
use crate::file::{File, read_full};
use crate::log::Hole;

/// Bytes per read when scanning whole batches. The kernel does not yield the CPU while it copies, so larger
/// reads would delay other threads.
const READ_BYTES: usize = 128 << 10;
const HEADER_READ_BYTES: usize = 4096;
/// A larger batch is buffered only if its CRC matches, since a corrupt length can claim a whole segment.
const UNCHECKED_BYTES_MAX: usize = 16 << 20;
/// Enough for a batch header and a transaction marker.
const FIRST_BYTES: usize = HEADER_BYTES + 64;

/// A cursor over a segment's batches.
pub struct Walk<'f> {
    file: &'f dyn File,
    len: u64,
    position: u64,
    buffer: Vec<u8>,
    buffer_at: u64,
    read_bytes: u64,
}

/// The result of one step of a scan.
pub enum Step<'w> {
    /// A batch that ends within the file. Its CRC is not checked. `bytes` is the whole batch or the requested
    /// prefix.
    Batch { position: u64, header: Header, bytes: &'w [u8] },
    /// The end of the file.
    End,
    /// No batch begins here, or it does not end within the file.
    Bad,
}

impl<'f> Walk<'f> {
    /// Begins at `position` of a file of `len` bytes.
    #[must_use]
    pub fn new(file: &'f dyn File, position: u64, len: u64) -> Self {
        Self { file, len, position, buffer: Vec::new(), buffer_at: 0, read_bytes: 0 }
    }

    /// The position of the next batch.
    #[must_use]
    pub fn position(&self) -> u64 {
        self.position
    }

    /// Bytes read so far.
    #[must_use]
    pub fn read_bytes(&self) -> u64 {
        self.read_bytes
    }

    /// Reads the next batch in full and advances past it.
    pub fn next_whole(&mut self) -> io::Result<Step<'_>> {
        self.next(usize::MAX, READ_BYTES, None)
    }

    /// Like `next_whole`, where the previous batch ends at `expected`. A batch whose base offset is too high
    /// ([`Header::is_raised`]) is corrupt.
    pub fn next_whole_from(&mut self, expected: Offset) -> io::Result<Step<'_>> {
        self.next(usize::MAX, READ_BYTES, Some(expected))
    }

    /// The next batch's header, if its CRC matches and it does not start below `expected`.
    pub fn next_valid(&mut self, expected: Offset) -> io::Result<Option<Header>> {
        Ok(match self.next_whole_from(expected)? {
            Step::Batch { header, bytes, .. } if header.base >= expected && header.crc_matches(bytes) => {
                Some(header)
            }
            Step::Batch { .. } | Step::End | Step::Bad => None,
        })
    }

    /// Reads the next batch's header, and enough bytes for a transaction marker.
    pub fn next_header(&mut self) -> io::Result<Step<'_>> {
        self.next(FIRST_BYTES, HEADER_READ_BYTES, None)
    }

    /// Like `next_header`, with the read size chosen by `size`, that of the previous batch. Large batches get
    /// one short read each. Small ones are read in bulk, which is cheaper than a read per batch.
    pub fn next_header_after(&mut self, size: u32) -> io::Result<Step<'_>> {
        let is_large = size as usize >= HEADER_READ_BYTES;
        self.next(FIRST_BYTES, if is_large { FIRST_BYTES } else { 4 * HEADER_READ_BYTES }, None)
    }

    /// Whether the next batch is in no transaction, has these offsets, and adjoins the header after it.
    pub(super) fn is_plain(&mut self, offsets: Range<Offset>, size: u32) -> io::Result<bool> {
        let Step::Batch { position, header, .. } = self.next_header_after(size)? else { return Ok(false) };
        let end = std::mem::replace(&mut self.position, position);
        let next = self.header_at(end)?.filter(|next| next.magic == header.magic).map(|next| next.base);
        let is_within = offsets.start <= header.base && header.last < offsets.end;
        let fits =
            is_within && Some(header.last.plus(1)) == if end == self.len { Some(offsets.end) } else { next };
        Ok(fits && !header.transactional() && !header.control())
    }

    pub fn seek(&mut self, position: u64) {
        self.position = position;
    }

    fn next(
        &mut self,
        wanted_max: usize,
        read_bytes: usize,
        expected: Option<Offset>,
    ) -> io::Result<Step<'_>> {
        let position = self.position;
        if position >= self.len {
            return Ok(Step::End);
        }
        let left = self.len - position;
        self.fill(position, HEADER_BYTES.min(left as usize), read_bytes)?;
        let header = match Header::parse(self.bytes_at(position)) {
            Ok(header) if u64::from(header.size) <= left => header,
            Ok(_) | Err(Broken::Invalid | Broken::Short(_)) => return Ok(Step::Bad),
        };
        let wanted = (header.size as usize).min(wanted_max);
        if wanted > UNCHECKED_BYTES_MAX && !self.crc_matches_in_pieces(position, &header)? {
            return Ok(Step::Bad);
        }
        self.fill(position, wanted, read_bytes)?;
        let have = self.bytes_at(position).len();
        if have < wanted {
            return Ok(Step::Bad);
        }
        let batch_end = position + u64::from(header.size);
        if let Some(expected) = expected.filter(|expected| header.base > *expected)
            && self.header_at(batch_end)?.is_some_and(|next| header.is_raised(expected, &next))
        {
            return Ok(Step::Bad);
        }
        self.position = batch_end;
        Ok(Step::Batch { position, header, bytes: &self.bytes_at(position)[..wanted] })
    }

    /// Finds the first complete format 2 batch from position `from` on that has a valid CRC and offsets
    /// within `offset_min..offset_end`. If the batch after it is valid, it must fit that batch (`precedes`).
    pub fn find_next(
        &mut self,
        from: u64,
        offset_min: Offset,
        offset_end: Offset,
    ) -> io::Result<Option<(u64, Header)>> {
        let mut position = from;
        while position + HEADER_BYTES as u64 <= self.len {
            self.fill(position, HEADER_BYTES, READ_BYTES)?;
            let window = self.bytes_at(position);
            if window.len() < HEADER_BYTES {
                return Ok(None);
            }
            let mut candidate = None;
            for at in 0..=window.len() - HEADER_BYTES {
                // The magic byte rules out nearly every position.
                if window[at + 16] != 2 {
                    continue;
                }
                let left = self.len - position - at as u64;
                match Header::parse(&window[at..]) {
                    Ok(header)
                        if header.base >= offset_min
                            && header.last < offset_end
                            && u64::from(header.size) <= left =>
                    {
                        candidate = Some((at, header));
                        break;
                    }
                    _ => {}
                }
            }
            match candidate {
                Some((at, header)) => {
                    let start = position + at as u64;
                    if self.valid_header_at(start)?.is_some() {
                        let next = self.valid_header_at(start + u64::from(header.size))?;
                        if next.is_none_or(|next| precedes(&header, &next)) {
                            return Ok(Some((start, header)));
                        }
                    }
                    position = start + 1;
                }
                None => position += (window.len() - HEADER_BYTES + 1) as u64,
            }
        }
        Ok(None)
    }

    /// Like [`Walk::find_next`], after the corrupt batch at `position`, whose expected base offset is
    /// `expected`.
    ///
    /// A record's value may contain batches. So a candidate within the corrupt batch's declared length counts
    /// only if that length is provably wrong: the CRC matches up to the candidate, or valid batches lead from
    /// it to the declared end or the end of the file.
    pub fn find_after(
        &mut self,
        position: u64,
        expected: Offset,
        offset_end: Offset,
    ) -> io::Result<Option<(u64, Header)>> {
        let offset_min = Offset(expected.0.saturating_add(1));
        if self.valid_header_at(position)?.is_some() {
            return self.find_next(self.position, offset_min, offset_end);
        }
        let mut found = self.find_next(position + 1, offset_min, offset_end)?;
        let near = expected.0..=expected.0.saturating_add(i32::MAX.into());
        self.fill(position.min(self.len), HEADER_BYTES, HEADER_BYTES)?;
        let head = self.bytes_at(position);
        let Some(bad) = Header::parse(head).ok().filter(|bad| bad.magic == 2 && near.contains(&bad.base.0))
        else {
            return Ok(found);
        };
        let stored = bad.stored_crc(head);
        let claimed_end = self.len.min(position + u64::from(bad.size));
        let mut crc = 0;
        let mut checked = position + bad.checked_from() as u64;
        while let Some((start, _)) = found.filter(|(start, _)| *start < claimed_end) {
            let Some(longer) = self.crc_append(&bad, crc, checked..start)? else { return Ok(None) };
            crc = longer;
            checked = checked.max(start);
            if crc == stored {
                break;
            }
            let mut reached = start;
            while reached < claimed_end && self.valid_header_at(reached)?.is_some() {
                reached = self.position;
            }
            if reached >= claimed_end {
                break;
            }
            found = self.find_next(reached + 1, offset_min, offset_end)?;
        }
        Ok(found)
    }

    /// The hole from the corrupt batch at `position`, whose expected base offset is `from`, to the next valid
    /// batch or the end of a segment with these offsets.
    pub fn measure_hole(&mut self, position: u64, from: Offset, segment: Range<Offset>) -> io::Result<Hole> {
        let next = self.find_after(position, from, segment.end)?;
        let (to, end) = next.map_or((self.len, segment.end), |(at, header)| (at, header.base));
        Ok(Hole { from, end, segment: segment.start, position: position as u32, position_end: to as u32 })
    }

    /// The header at `position`, unchecked. Leaves the buffer as it is.
    pub(super) fn header_at(&self, position: u64) -> io::Result<Option<Header>> {
        let wanted = self.len.saturating_sub(position).min(HEADER_BYTES as u64) as usize;
        if let Some(bytes) = self.bytes_at(position).get(..wanted) {
            return Ok(Header::parse(bytes).ok());
        }
        let mut bytes = [0; HEADER_BYTES];
        let read = read_full(self.file, &mut bytes[..wanted], position)?;
        Ok(Header::parse(&bytes[..read]).ok())
    }

    /// The header of the batch at `position`, if the batch is complete and its CRC matches.
    fn valid_header_at(&mut self, position: u64) -> io::Result<Option<Header>> {
        self.position = position;
        Ok(match self.next_whole()? {
            Step::Batch { header, bytes, .. } if header.crc_matches(bytes) => Some(header),
            Step::Batch { .. } | Step::End | Step::Bad => None,
        })
    }

    /// Checks the CRC of the batch at `position`, whose header is in the buffer.
    fn crc_matches_in_pieces(&mut self, position: u64, header: &Header) -> io::Result<bool> {
        let stored = header.stored_crc(self.bytes_at(position));
        let covered = position + header.checked_from() as u64..position + u64::from(header.size);
        Ok(self.crc_append(header, 0, covered)? == Some(stored))
    }

    /// Continues a batch's CRC over a range of the file. `None` if the file ends early.
    fn crc_append(
        &mut self,
        header: &Header,
        mut crc: u32,
        mut range: Range<u64>,
    ) -> io::Result<Option<u32>> {
        while !range.is_empty() {
            self.fill(range.start, 1, READ_BYTES)?;
            let bytes = self.bytes_at(range.start);
            let count = bytes.len().min((range.end - range.start) as usize);
            if count == 0 {
                return Ok(None);
            }
            crc = header.crc_append(crc, &bytes[..count]);
            range.start += count as u64;
        }
        Ok(Some(crc))
    }

    fn bytes_at(&self, position: u64) -> &[u8] {
        let at = position.checked_sub(self.buffer_at).map_or(self.buffer.len(), |at| at as usize);
        self.buffer.get(at..).unwrap_or(&[])
    }

    /// Ensures that `wanted` bytes from `position` on are in the buffer, if the file has them.
    fn fill(&mut self, position: u64, wanted: usize, read_bytes: usize) -> io::Result<()> {
        if self.bytes_at(position).len() >= wanted {
            return Ok(());
        }
        let left = (self.len - position) as usize;
        let size = wanted.max(read_bytes).min(left);
        self.buffer.resize(size, 0);
        let read = read_full(self.file, &mut self.buffer, position)?;
        self.buffer.truncate(read);
        self.read_bytes += read as u64;
        self.buffer_at = position;
        Ok(())
    }
}

/// Whether the offsets of `first`, which follows corrupt bytes, fit those of `next`. An offset gap may be
/// between them. But the CRC does not cover the base offset, so a lost page that ends within that field shows
/// only as a gap that its zeroed leading bytes explain exactly.
fn precedes(first: &Header, next: &Header) -> bool {
    if next.base <= first.last {
        return false;
    }
    let adjacent_base = first.base.0 + (next.base.0 - first.last.0 - 1);
    adjacent_base == first.base.0 || (1..8).all(|kept| adjacent_base % (1 << (8 * kept)) != first.base.0)
}
