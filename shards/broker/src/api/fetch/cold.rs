//! A range of a partition's file that may have to come from a disk: asked for, checked and handed on in small pieces.
//!
//! Knows no connection. Invariants:
//! - `sent <= asked <= end`; the pieces hold exactly what lies between the first two;
//! - a batch's last byte is handed on only when its checksum fits and the next header does not contradict its offsets;
//!   one that the range cuts is not checked.

use std::collections::VecDeque;

use bytes::Bytes;
use protocol::Offset;
use storage::batch::HEADER_BYTES;
use storage::checker::{Checker, CorruptBatch};
use storage::lookup::Outcome;
use storage::{FileRef, ReadRange, SegmentId};

use super::stream::PIECE_SIZE;
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{PartitionKey, Token};
use crate::messages::io::IoResult;

/// See the module's comment.
pub struct ColdRange {
    /// Whose bytes they are.
    pub key: PartitionKey,
    /// The file they lie in.
    pub segment: SegmentId,
    /// `None` for records from remote storage, which are in memory and checked.
    file: Option<FileRef>,
    begin: u64,
    asked: u64,
    sent: u64,
    end: u64,
    /// The first batch is no longer than this.
    first_len: u32,
    checker: Checker,
    pieces: VecDeque<(Token, Piece)>,
    /// The range ends before a batch that is unsound.
    is_cut: bool,
}

enum Piece {
    /// So many bytes are being read.
    Asked(u32),
    /// They have come, or fewer.
    Came(Bytes, u32),
    /// They are sound.
    Checked(Bytes),
}

impl ColdRange {
    /// The first `len` bytes of what answers a fetch from `from`; all of it lies below `end`.
    #[must_use]
    pub fn new(key: PartitionKey, plan: &ReadRange, len: u32, from: Offset, end: Offset) -> Box<Self> {
        let end = end.min(Offset(plan.segment.base.0.saturating_add(plan.segment_span.into())));
        Box::new(Self {
            key,
            segment: plan.segment,
            file: Some(FileRef::clone(&plan.file)),
            begin: plan.position,
            asked: plan.position,
            sent: plan.position,
            end: plan.position + u64::from(len),
            first_len: plan.first_len,
            checker: Checker::new(plan.position, from, end),
            pieces: VecDeque::new(),
            is_cut: false,
        })
    }

    /// Records from remote storage.
    #[must_use]
    pub fn in_memory(key: PartitionKey, batches: Bytes) -> Box<Self> {
        let (end, size) = (batches.len() as u64, PIECE_SIZE as usize);
        // One send of a megabyte would hold up the shard's other connections.
        let pieces =
            batches.chunks(size).map(|piece| (Token::NONE, Piece::Checked(batches.slice_ref(piece))));
        Box::new(Self {
            key,
            segment: SegmentId { base: Offset::NONE, copy: 0 },
            file: None,
            begin: 0,
            asked: end,
            sent: 0,
            end,
            first_len: 0,
            checker: Checker::new(0, Offset::ZERO, Offset::ZERO),
            pieces: pieces.collect(),
            is_cut: false,
        })
    }

    #[must_use]
    pub fn is_in_file(&self) -> bool {
        self.file.is_some()
    }

    /// How much is still to be handed on.
    #[must_use]
    pub fn len(&self) -> u32 {
        (self.end - self.sent) as u32
    }

    /// Whether all was handed on.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.sent == self.end
    }

    /// Whether all was asked for.
    #[must_use]
    pub fn is_requested(&self) -> bool {
        self.asked == self.end
    }

    /// How much was asked for and not handed on.
    #[must_use]
    pub fn held(&self) -> u32 {
        (self.asked - self.sent) as u32
    }

    /// Asks for the next bytes, `most` at most; says for how many.
    pub fn request_next(&mut self, token: Token, most: u32, effects: &mut Effects) -> u32 {
        let len = (self.end - self.asked).min(u64::from(most)) as u32;
        let position = self.asked;
        self.asked += u64::from(len);
        // The header behind a piece confirms the offsets before it; behind the last one it tells where the next fetch begins.
        let behind = HEADER_BYTES as u32;
        let file = self.file.clone().expect("a range in memory has nothing left to ask for");
        effects.push(Effect::Read { token, file, position, len: len + behind });
        self.pieces.push_back((token, Piece::Asked(len)));
        len
    }

    /// Takes what was read; false if it was not asked for here. A read that failed brought nothing: who owns the partition
    /// finds out why.
    pub fn on_read(&mut self, token: Token, result: &IoResult<Bytes>) -> bool {
        let asked = self.pieces.iter_mut().find(|(other, _)| *other == token);
        let Some((_, piece @ Piece::Asked(_))) = asked else { return false };
        if let Piece::Asked(len) = *piece {
            *piece = Piece::Came(result.clone().unwrap_or_default(), len);
        }
        true
    }

    /// Whether the next bytes are there.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        matches!(self.pieces.front(), Some((_, Piece::Came(..) | Piece::Checked(_))))
    }

    /// Hands on the next bytes if they are there and sound.
    pub fn take(&mut self) -> Option<Result<Bytes, CorruptBatch>> {
        if !self.is_ready() {
            return None;
        }
        let bytes = match self.pieces.pop_front()?.1 {
            Piece::Asked(_) => return None,
            Piece::Checked(bytes) => bytes,
            // The file has ended too soon.
            Piece::Came(bytes, len) if bytes.len() < len as usize => {
                let checked = self.checker.take(&bytes);
                return Some(Err(checked.err().unwrap_or(self.checker.here())));
            }
            Piece::Came(mut bytes, len) => {
                let behind = bytes.split_off(len as usize);
                if let Err(unsound) = self.checker.take(&bytes).and_then(|()| self.checker.confirm(&behind)) {
                    return Some(Err(unsound));
                }
                let is_last = self.sent + u64::from(len) == self.end;
                // As far as it takes to know the batch that is cut, or the next. What is broken there is met by its reader.
                for byte in behind.chunks(1) {
                    if !is_last || self.checker.is_placed() || self.checker.take(byte).is_err() {
                        break;
                    }
                }
                bytes
            }
        };
        self.sent += bytes.len() as u64;
        Some(Ok(bytes))
    }

    /// Checks the first bytes before anything is said of them: the range ends where they stop being sound. False if that is at
    /// once.
    pub fn open(&mut self) -> bool {
        let begin = self.sent;
        let Some((token, Piece::Came(bytes, _))) = self.pieces.front() else { return false };
        let (token, bytes) = (*token, bytes.clone());
        let mut taken = self.take();
        // A damaged length may reach beyond the file. The batch would be sent cut, and so unchecked, again and again.
        if self.checker.position() == begin
            && self.checker.spot(self.segment).is_some_and(|first| first.size > self.first_len)
        {
            taken = Some(Err(self.checker.here()));
        }
        let sound = match taken {
            Some(Ok(sound)) => sound,
            Some(Err(unsound)) => {
                self.is_cut = true;
                (self.asked, self.end) = (unsound.position, unsound.position);
                bytes.slice(..(unsound.position - begin) as usize)
            }
            None => Bytes::new(),
        };
        self.sent = begin;
        self.pieces.push_front((token, Piece::Checked(sound)));
        self.end > begin
    }

    /// Whether the range was shortened to end before a corrupt batch.
    #[must_use]
    pub fn is_cut(&self) -> bool {
        self.is_cut
    }

    /// Once all is handed on: the positions of the whole batches, which are valid.
    #[must_use]
    pub fn checked(&self) -> std::ops::Range<u32> {
        self.begin as u32..self.checker.position().min(self.end) as u32
    }

    /// Once all is handed on: where the reader's next fetch begins.
    #[must_use]
    pub fn behind(&self) -> Option<Outcome> {
        let spot = self.checker.spot(self.segment).filter(|_| !self.is_cut)?;
        Some(Outcome::Found(spot))
    }
}
