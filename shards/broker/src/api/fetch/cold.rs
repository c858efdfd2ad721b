//! A range of a segment that may not be in the page cache. It is read, checked and sent in small pieces.
//!
//! This module does not depend on connections. Invariants:
//! - `sent <= requested <= end`, and the pieces hold exactly the bytes from `sent` to `requested`;
//! - a batch's last byte is released only if its CRC matches and the next header is consistent with its
//!   offsets. A partial batch at the end of the range is not checked.

use std::collections::VecDeque;

use bytes::Bytes;
use protocol::Offset;
use storage::batch::HEADER_BYTES;
use storage::checker::{Checker, CorruptBatch};
use storage::lookup::Outcome;
use storage::{FileRef, ReadRange, SegmentId};

use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{PartitionKey, Token};
use crate::messages::io::IoResult;

/// A piece stays in a core's cache between being read, checked and sent. With the next batch header and at
/// any alignment, its pages are at most 256 KiB, which is one operation of a cloud volume.
/// Sends of 64 KiB a turn gave producers no lower p99, and `MSG_MORE` between pieces changed nothing.
pub const PIECE_SIZE: u32 = 248 << 10;

/// The progress of one partition's cold read.
pub struct ColdRange {
    /// The index of its entry in the fetch.
    pub entry: usize,
    pub key: PartitionKey,
    pub segment: SegmentId,
    /// `None` for records from remote storage, which are in memory and checked.
    file: Option<FileRef>,
    begin: u64,
    requested: u64,
    sent: u64,
    end: u64,
    /// An upper bound on the size of the first batch.
    first_len: u32,
    checker: Checker,
    pieces: VecDeque<(Token, Piece)>,
    /// The range was shortened to end before a corrupt batch.
    pub is_truncated: bool,
}

enum Piece {
    /// A read of this many bytes is in flight.
    InFlight(u32),
    /// The bytes that were read, and the requested length. The read may have been short.
    Read(Bytes, u32),
    /// The bytes have passed the CRC check.
    Checked(Bytes),
}

impl ColdRange {
    #[must_use]
    pub fn reading_count(&self) -> u32 {
        self.pieces.iter().filter(|(_, piece)| matches!(piece, Piece::InFlight(_))).count() as u32
    }

    /// Covers the first `len` bytes of the plan for fetch offset `from`. All its offsets are below `end`.
    #[must_use]
    pub fn new(
        entry: usize,
        key: PartitionKey,
        plan: &ReadRange,
        len: u32,
        from: Offset,
        end: Offset,
    ) -> Self {
        let end = end.min(Offset(plan.segment.base.0.saturating_add(plan.segment_span.into())));
        Self {
            entry,
            key,
            segment: plan.segment,
            file: Some(FileRef::clone(&plan.file)),
            begin: plan.position,
            requested: plan.position,
            sent: plan.position,
            end: plan.position + u64::from(len),
            first_len: plan.first_len,
            checker: Checker::new(plan.position, from, end).in_segment(plan.segment.base),
            pieces: VecDeque::new(),
            is_truncated: false,
        }
    }

    /// Records from remote storage.
    #[must_use]
    pub fn in_memory(entry: usize, key: PartitionKey, batches: &Bytes) -> Self {
        let end = batches.len() as u64;
        let size = PIECE_SIZE as usize;
        // One send of a megabyte would hold up the shard's other connections.
        let pieces =
            batches.chunks(size).map(|piece| (Token::NONE, Piece::Checked(batches.slice_ref(piece))));
        Self {
            entry,
            key,
            segment: SegmentId { base: Offset::NONE, copy: 0 },
            file: None,
            begin: 0,
            requested: end,
            sent: 0,
            end,
            first_len: 0,
            checker: Checker::new(0, Offset::ZERO, Offset::ZERO),
            pieces: pieces.collect(),
            is_truncated: false,
        }
    }

    #[must_use]
    pub fn is_in_file(&self) -> bool {
        self.file.is_some()
    }

    /// The bytes that remain to be sent.
    #[must_use]
    pub fn len(&self) -> u32 {
        (self.end - self.sent) as u32
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.sent == self.end
    }

    /// Whether reads have been issued for the whole range.
    #[must_use]
    pub fn is_requested(&self) -> bool {
        self.requested == self.end
    }

    /// The bytes that were requested from the disk and not yet sent.
    #[must_use]
    pub fn held(&self) -> u32 {
        (self.requested - self.sent) as u32
    }

    /// Issues the next read, of at most `most` bytes. Returns its length.
    pub fn request_next(&mut self, token: Token, most: u32, is_bulk: bool, effects: &mut Effects) -> u32 {
        let len = (self.end - self.requested).min(u64::from(most)) as u32;
        let position = self.requested;
        self.requested += u64::from(len);
        // The next batch header is read too, to validate the previous batch's offsets. After the last piece,
        // that header also locates the start of the next fetch.
        let lookahead = HEADER_BYTES as u32;
        let file = self.file.clone().expect("an in-memory range needs no reads");
        effects.push(Effect::Read { token, file, position, len: len + lookahead, is_bulk });
        self.pieces.push_back((token, Piece::InFlight(len)));
        len
    }

    /// Stores the result of a read. Returns false if the token belongs to another range. A failed read counts
    /// as empty; the owning shard diagnoses it.
    pub fn on_read(&mut self, token: Token, result: &IoResult<Bytes>) -> bool {
        let requested = self.pieces.iter_mut().find(|(other, _)| *other == token);
        let Some((_, piece @ Piece::InFlight(_))) = requested else { return false };
        if let Piece::InFlight(len) = *piece {
            *piece = Piece::Read(result.clone().unwrap_or_default(), len);
        }
        true
    }

    /// Whether the next piece has been read.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        matches!(self.pieces.front(), Some((_, Piece::Read(..) | Piece::Checked(_))))
    }

    /// Checks and returns the next piece, if it has been read.
    pub fn take(&mut self) -> Option<Result<Bytes, CorruptBatch>> {
        if !self.is_ready() {
            return None;
        }
        let bytes = match self.pieces.pop_front()?.1 {
            Piece::InFlight(_) => return None,
            Piece::Checked(bytes) => bytes,
            // The file ends before the range does.
            Piece::Read(bytes, len) if bytes.len() < len as usize => {
                let checked = self.checker.take(&bytes);
                return Some(Err(checked.err().unwrap_or(self.checker.here())));
            }
            Piece::Read(mut bytes, len) => {
                let lookahead = bytes.split_off(len as usize);
                if let Err(corrupt) =
                    self.checker.take(&bytes).and_then(|()| self.checker.confirm(&lookahead))
                {
                    return Some(Err(corrupt));
                }
                let is_last = self.sent + u64::from(len) == self.end;
                // Parses just enough to locate the partial batch or the next one. The next fetch detects any
                // corruption there.
                for byte in lookahead.chunks(1) {
                    if !is_last || self.checker.is_placed() || self.checker.take(byte).is_err() {
                        break;
                    }
                }
                bytes
            }
        };
        self.sent += bytes.len() as u64;
        assert!(self.sent <= self.requested);
        Some(Ok(bytes))
    }

    /// Checks the first piece before the response is encoded, and shortens the range to end before a corrupt
    /// batch. Returns false if the first batch is corrupt.
    pub fn open(&mut self) -> bool {
        let begin = self.sent;
        let Some((token, Piece::Read(bytes, _))) = self.pieces.front() else { return false };
        let token = *token;
        let bytes = bytes.clone();
        let mut taken = self.take();
        // A corrupt length may point beyond the file. Every fetch would then send a partial, unchecked batch.
        if self.checker.position() == begin
            && self.checker.spot(self.segment).is_some_and(|first| first.size > self.first_len)
        {
            taken = Some(Err(self.checker.here()));
        }
        let valid = match taken {
            Some(Ok(valid)) => valid,
            Some(Err(corrupt)) => {
                self.is_truncated = true;
                self.requested = corrupt.position;
                self.end = corrupt.position;
                self.pieces.clear();
                bytes.slice(..(corrupt.position - begin) as usize)
            }
            None => Bytes::new(),
        };
        self.sent = begin;
        self.pieces.push_front((token, Piece::Checked(valid)));
        self.end > begin
    }

    /// The positions of the whole, valid batches. Call it after the range has been sent.
    #[must_use]
    pub fn checked(&self) -> std::ops::Range<u32> {
        self.begin as u32..self.checker.position().min(self.end) as u32
    }

    /// Where the client's next fetch starts. Call it after the range has been sent.
    #[must_use]
    pub fn next_batch(&self) -> Option<Outcome> {
        let spot = self.checker.spot(self.segment).filter(|_| !self.is_truncated)?;
        Some(Outcome::Found(spot))
    }
}
