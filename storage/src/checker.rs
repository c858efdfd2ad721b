//! Streaming validation of batches: headers, increasing offsets and CRCs.
//!
//! For callers that forward more data than they buffer. A batch is validated when its last byte arrives, so a
//! caller that withholds that byte never forwards a complete corrupt batch. No CRC covers the base offset, so
//! a batch that skips offsets is also checked against the next header: see [`Checker::confirm`].

use protocol::Offset;

use crate::batch::{Broken, FORMAT_BYTES, HEADER_BYTES, Header};
use crate::lookup::BatchLocation;
use crate::segment::SegmentId;

#[derive(Clone, Debug)]
pub struct Checker {
    /// Where the current batch begins: everything before it is valid.
    position: u64,
    /// The current batch must contain this offset or start after it.
    next: Offset,
    /// The exclusive upper bound for batch offsets.
    end: Offset,
    /// The first batch may begin before the requested offset, but not before `start`.
    is_first: bool,
    start: Offset,
    /// A lower bound for the end offset of the batch before the first.
    first_floor: Offset,
    /// The first bytes of the current batch, until its header is complete.
    head: [u8; HEADER_BYTES],
    filled: usize,
    /// Header bytes needed before parsing can continue.
    wanted: usize,
    body: Option<Body>,
    /// The previous batch if it skipped offsets, kept until the next header is complete.
    jump: Option<Jump>,
}

/// A batch that begins above the offset that was expected.
#[derive(Clone, Copy, Debug)]
struct Jump {
    header: Header,
    at: CorruptBatch,
    /// A lower bound for the end offset of the previous batch.
    floor: Offset,
}

#[derive(Clone, Copy, Debug)]
struct Body {
    header: Header,
    crc: u32,
    /// Bytes of the batch that have not arrived yet.
    left: usize,
}

/// The location of a batch with an invalid header or CRC.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CorruptBatch {
    /// The file position of the batch.
    pub position: u64,
    /// The lowest offset expected at that position.
    pub from: Offset,
}

impl Checker {
    /// Starts at `position`, with a batch that begins at `from` or later. All batches must end below `end`.
    #[must_use]
    pub fn new(position: u64, from: Offset, end: Offset) -> Self {
        Self {
            position,
            next: from,
            end,
            is_first: true,
            start: from,
            first_floor: Offset::ZERO,
            head: [0; HEADER_BYTES],
            filled: 0,
            wanted: FORMAT_BYTES,
            body: None,
            jump: None,
        }
    }

    /// For a `from` that a client chose. The first batch may begin before it, but not before the segment's
    /// base offset, even if `from` is in a gap there.
    #[must_use]
    pub fn in_segment(self, base: Offset) -> Self {
        Self { start: base, next: self.next.max(base), ..self }
    }

    /// For a reader that continues where a batch ended. A first batch after an offset gap is then not blamed
    /// for a lowered base offset of the second.
    #[must_use]
    pub fn continuing(self) -> Self {
        Self { first_floor: self.next, ..self }
    }

    /// Validates the next bytes.
    pub fn take(&mut self, mut bytes: &[u8]) -> Result<(), CorruptBatch> {
        while !bytes.is_empty() {
            let Some(body) = &mut self.body else {
                let count = bytes.len().min(self.wanted - self.filled);
                self.head[self.filled..self.filled + count].copy_from_slice(&bytes[..count]);
                self.filled += count;
                bytes = &bytes[count..];
                if self.filled == self.wanted {
                    self.on_head()?;
                }
                continue;
            };
            let count = bytes.len().min(body.left);
            body.crc = body.header.crc_append(body.crc, &bytes[..count]);
            body.left -= count;
            bytes = &bytes[count..];
            self.on_body()?;
        }
        Ok(())
    }

    /// Checks the last complete batch against the next header in `following`, if the file has one. Does not
    /// consume those bytes.
    pub fn confirm(&self, following: &[u8]) -> Result<(), CorruptBatch> {
        match self.jump {
            Some(jump) if self.clone().take(following) == Err(jump.at) => Err(jump.at),
            _ => Ok(()),
        }
    }

    fn on_head(&mut self) -> Result<(), CorruptBatch> {
        let head = &self.head[..self.filled];
        let header = match Header::parse(head) {
            Ok(header) => header,
            Err(Broken::Short(wanted)) if wanted > self.filled => {
                self.wanted = wanted;
                return Ok(());
            }
            Err(_) => return Err(self.here()),
        };
        if let Some(jump) = self.jump.take()
            && jump.header.is_raised(jump.floor, &header)
        {
            return Err(jump.at);
        }
        // In formats 0 and 1 the header has the last offset.
        let rises = header.magic < 2 || header.base >= if self.is_first { self.start } else { self.next };
        if !rises || header.last < self.next || header.last >= self.end {
            return Err(self.here());
        }
        let crc = header.crc_append(0, &head[header.checked_from()..]);
        self.body = Some(Body { header, crc, left: header.size as usize - self.filled });
        self.on_body()
    }

    /// Advances to the next batch if the current one is complete.
    fn on_body(&mut self) -> Result<(), CorruptBatch> {
        let Some(Body { header, crc, left: 0 }) = self.body else { return Ok(()) };
        if crc != header.stored_crc(&self.head) {
            return Err(self.here());
        }
        if header.base > self.next {
            let floor = if self.is_first { self.first_floor } else { self.next };
            self.jump = Some(Jump { header, at: self.here(), floor });
        }
        self.position += u64::from(header.size);
        self.next = header.last.plus(1);
        self.is_first = false;
        self.filled = 0;
        self.wanted = FORMAT_BYTES;
        self.body = None;
        Ok(())
    }

    /// The location of the current batch, for reporting it as corrupt.
    #[must_use]
    pub fn here(&self) -> CorruptBatch {
        CorruptBatch { position: self.position, from: self.next }
    }

    /// Where the current batch begins: everything before it is valid.
    #[must_use]
    pub fn position(&self) -> u64 {
        self.position
    }

    /// Whether the header of the current batch is complete.
    #[must_use]
    pub fn is_placed(&self) -> bool {
        self.body.is_some()
    }

    /// The location of the current batch, where the next read starts; `None` until its header is complete.
    #[must_use]
    pub fn spot(&self, segment: SegmentId) -> Option<BatchLocation> {
        let header = self.body?.header;
        Some(BatchLocation {
            segment,
            from: if self.is_first { header.base } else { self.next },
            last: header.last,
            position: u32::try_from(self.position).ok()?,
            size: header.size,
        })
    }
}

#[cfg(test)]
mod tests {
    use protocol::Timestamp;
    use protocol::records::BatchBuilder;

    use super::*;

    const FILE: SegmentId = SegmentId { base: Offset(0), copy: 0 };

    /// Batches of one to four records each, from offset 10 on, and where each begins.
    fn batches() -> (Vec<u8>, Vec<usize>) {
        let mut bytes = Vec::new();
        let mut starts = Vec::new();
        let mut offset = 10;
        for count in 1..=4 {
            starts.push(bytes.len());
            let mut batch = BatchBuilder::new(Offset(offset));
            for _ in 0..count {
                batch.append(Timestamp(1), None, Some(&vec![b'v'; 30 * count]), []);
            }
            bytes.extend_from_slice(&batch.finish());
            offset += count as i64;
        }
        (bytes, starts)
    }

    fn check(bytes: &[u8], piece: usize) -> Result<Checker, CorruptBatch> {
        let mut checker = Checker::new(1000, Offset(10), Offset(20));
        bytes.chunks(piece).try_for_each(|piece| checker.take(piece))?;
        Ok(checker)
    }

    #[test]
    fn valid_batches_pass_in_chunks_of_any_size() {
        let (bytes, starts) = batches();
        for piece in 1..=bytes.len() {
            let whole = check(&bytes, piece).expect("valid batches");
            assert_eq!((whole.position(), whole.spot(FILE)), (1000 + bytes.len() as u64, None));
            let split = check(&bytes[..starts[3] + HEADER_BYTES], piece).expect("a valid prefix");
            let position = 1000 + starts[3] as u32;
            let size = (bytes.len() - starts[3]) as u32;
            let spot = BatchLocation { segment: FILE, from: Offset(16), last: Offset(19), position, size };
            assert_eq!(split.spot(FILE), Some(spot));
        }
    }

    #[test]
    fn the_smallest_messages_of_format_0_pass() {
        let message = |offset: i64| {
            let mut bytes = [0; 26];
            bytes[..8].copy_from_slice(&offset.to_be_bytes());
            bytes[11] = 14;
            bytes[18..].fill(0xff);
            let crc = crate::batch::Header::parse(&bytes).expect("a header").crc_append(0, &bytes[16..]);
            bytes[12..16].copy_from_slice(&crc.to_be_bytes());
            bytes
        };
        let bytes = [message(10), message(11)].concat();
        for piece in 1..=bytes.len() {
            assert_eq!(check(&bytes, piece).map(|checker| checker.position()), Ok(1052));
        }
    }

    #[test]
    fn a_corrupt_byte_is_detected_before_its_batch_is_complete() {
        let (bytes, starts) = batches();
        for at in 0..bytes.len() {
            let batch = starts.partition_point(|start| *start <= at) - 1;
            // The CRC does not cover the leader epoch.
            if (12..16).contains(&(at - starts[batch])) {
                continue;
            }
            let mut broken = bytes.clone();
            broken[at] ^= 0x40;
            for piece in [1, 61, 100, bytes.len()] {
                match check(&broken, piece) {
                    Err(corrupt) => assert_eq!(corrupt.position, 1000 + starts[batch] as u64, "byte {at}"),
                    // The corrupt length is too large, so the batch is still incomplete.
                    Ok(checker) => assert_eq!(checker.position(), 1000 + starts[batch] as u64, "byte {at}"),
                }
            }
        }
    }

    #[test]
    fn a_corrupt_base_offset_is_distinguished_from_a_gap() {
        let (mut bytes, starts) = batches();
        let with_gap = [&bytes[..starts[1]], &bytes[starts[2]..]].concat();
        bytes[starts[1] + 7] += 4;
        for split in starts[2]..with_gap.len() {
            let validate = |bytes: &[u8]| check(&bytes[..split], 7)?.confirm(&bytes[split..]);
            assert_eq!(
                validate(&bytes),
                Err(CorruptBatch { position: 1000 + starts[1] as u64, from: Offset(11) })
            );
            assert_eq!(validate(&with_gap), Ok(()));
        }
    }

    #[test]
    fn the_first_batch_begins_early_only_within_a_given_segment() {
        let (bytes, starts) = batches();
        let take = |mut checker: Checker| checker.take(&bytes[starts[1]..]).is_ok();
        let from = |offset| Checker::new(0, Offset(offset), Offset(20));
        assert!(take(from(11)) && take(from(12).in_segment(Offset(11))));
        assert!(!take(from(12)) && !take(from(11).in_segment(Offset(12))));
    }

    #[test]
    fn out_of_range_or_decreasing_offsets_are_corrupt() {
        let (bytes, starts) = batches();
        let mut checker = Checker::new(0, Offset(10), Offset(19));
        let corrupt = CorruptBatch { position: starts[3] as u64, from: Offset(16) };
        assert_eq!(checker.take(&bytes), Err(corrupt));
        let mut checker = Checker::new(0, Offset(10), Offset(20));
        assert_eq!(checker.take(&bytes[..starts[2]]), Ok(()));
        assert_eq!(checker.take(&bytes), Err(CorruptBatch { position: starts[2] as u64, from: Offset(13) }));
    }
}
