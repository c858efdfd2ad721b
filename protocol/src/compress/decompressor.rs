//! Streaming decompression for all codecs: chunk by chunk into the caller's buffer, within a budget.
//!
//! Invariants:
//! - At most one chunk is held between two calls. A chunk is at most 64 KiB, one lz4 block (4 MiB), or one
//!   snappy block, whose declared size must be plausible for its compressed size.
//! - The total output never exceeds the budget.

use crate::compress::gzip::GzipState;
use crate::compress::lz4::Lz4State;
use crate::compress::snappy::SnappyState;
use crate::compress::zstandard::{self, ZstdState};
use crate::compress::{Codec, gzip};

/// The chunk size for codecs that have no block size.
pub(super) const CHUNK_SIZE: usize = 64 * 1024;
/// A larger chunk buffer is freed after its batch.
const CHUNK_SIZE_KEPT: usize = 1024 * 1024;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DecompressError {
    /// The input is not valid for the codec.
    Corrupt,
    /// The output would exceed the budget.
    Budget,
}

/// A codec's output buffer. It stays initialised, so that a small batch does not pay for zeroing 64 KiB.
#[derive(Default)]
pub(super) struct Chunk {
    /// At least `len` bytes long. The bytes after `len` are stale.
    bytes: Vec<u8>,
    len: usize,
}

impl Chunk {
    pub(super) fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns `size` writable bytes with stale content. The caller then calls `set_len`.
    pub(super) fn writable(&mut self, size: usize) -> &mut [u8] {
        if self.bytes.len() < size {
            self.bytes.resize(size, 0);
        }
        &mut self.bytes[..size]
    }

    pub(super) fn set_len(&mut self, len: usize) {
        debug_assert!(len <= self.bytes.len());
        self.len = len;
    }

    /// Replaces the content with `bytes`.
    pub(super) fn set(&mut self, bytes: &[u8]) {
        self.writable(bytes.len()).copy_from_slice(bytes);
        self.len = bytes.len();
    }

    #[inline]
    fn filled(&self) -> &[u8] {
        &self.bytes[..self.len]
    }
}

/// Reusable buffers and codec states for decompression. Each shard or job has its own.
#[derive(Default)]
pub struct Scratch {
    pub(super) chunk: Chunk,
    pub(super) gzip: Option<Box<gzip::Inflate>>,
    pub(super) zstd: Option<zstandard::Context>,
    /// For callers that need a record or a batch in one piece.
    pub(crate) whole: Vec<u8>,
}

impl Scratch {
    /// Buffers are allocated on first use.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Frees the buffers that a large batch has grown.
    pub fn trim(&mut self) {
        for buffer in [&mut self.chunk.bytes, &mut self.whole] {
            if buffer.capacity() > CHUNK_SIZE_KEPT {
                *buffer = Vec::new();
            }
        }
        if self.zstd.as_ref().is_some_and(|context| context.size() > 4 * CHUNK_SIZE_KEPT) {
            self.zstd = None;
        }
    }
}

impl std::fmt::Debug for Scratch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Scratch").field("chunk", &self.chunk.bytes.capacity()).finish_non_exhaustive()
    }
}

enum State {
    Plain,
    Gzip(GzipState),
    Snappy(SnappyState),
    Lz4(Lz4State),
    Zstd(ZstdState),
    Ended,
}

/// Decompresses one payload.
pub struct Decompressor<'s, 'p> {
    scratch: &'s mut Scratch,
    /// The remaining compressed input.
    input: &'p [u8],
    state: State,
    budget: u64,
    is_strict: bool,
}

impl<'s, 'p> Decompressor<'s, 'p> {
    /// Reads no input yet. `magic` is the format of the enclosing batch.
    #[must_use]
    pub fn new(scratch: &'s mut Scratch, codec: Codec, magic: i8, payload: &'p [u8], budget: u64) -> Self {
        scratch.chunk.set_len(0);
        let state = match codec {
            Codec::None => State::Plain,
            Codec::Gzip => State::Gzip(GzipState::default()),
            Codec::Snappy => State::Snappy(SnappyState::default()),
            Codec::Lz4 => State::Lz4(Lz4State::new(magic == 0)),
            Codec::Zstd => State::Zstd(ZstdState::default()),
        };
        Self { scratch, input: payload, state, budget, is_strict: false }
    }

    /// Also rejects the streams that we can read and consumers cannot. That is for a Produce only, since a
    /// log may hold such a batch.
    pub(crate) fn set_strict(&mut self) {
        self.is_strict = true;
    }

    /// Appends all remaining output to `out`. On an error, `out` keeps the output so far.
    pub(crate) fn read_to_end(&mut self, out: &mut Vec<u8>) -> Result<(), DecompressError> {
        loop {
            let chunk = self.next_chunk()?;
            if chunk.is_empty() {
                return Ok(());
            }
            out.extend_from_slice(chunk);
        }
    }

    /// Returns the next chunk. It is empty at the end of the stream and after an error.
    pub fn next_chunk(&mut self) -> Result<&[u8], DecompressError> {
        self.scratch.chunk.set_len(0);
        let filled = self.fill();
        if filled.is_err() || self.scratch.chunk.is_empty() {
            self.scratch.chunk.set_len(0);
            self.state = State::Ended;
        }
        filled?;
        match self.budget.checked_sub(self.scratch.chunk.len as u64) {
            Some(left) => self.budget = left,
            None => {
                self.scratch.chunk.set_len(0);
                self.state = State::Ended;
                return Err(DecompressError::Budget);
            }
        }
        Ok(self.scratch.chunk.filled())
    }

    /// The chunk that `next_chunk` returned last.
    #[inline]
    pub(crate) fn chunk(&self) -> &[u8] {
        self.scratch.chunk.filled()
    }

    fn fill(&mut self) -> Result<(), DecompressError> {
        let Scratch { chunk, gzip, zstd, .. } = &mut *self.scratch;
        match &mut self.state {
            State::Plain => {
                let (head, rest) = self.input.split_at(self.input.len().min(CHUNK_SIZE));
                chunk.set(head);
                self.input = rest;
                Ok(())
            }
            State::Gzip(state) => {
                state.fill(gzip.get_or_insert_default(), &mut self.input, self.is_strict, chunk)
            }
            State::Snappy(state) => state.fill(&mut self.input, self.budget, chunk),
            State::Lz4(state) => state.fill(&mut self.input, self.is_strict, chunk),
            State::Zstd(state) => {
                state.fill(zstd.get_or_insert_default(), &mut self.input, self.is_strict, chunk)
            }
            State::Ended => Ok(()),
        }
    }
}

impl Drop for Decompressor<'_, '_> {
    fn drop(&mut self) {
        self.scratch.chunk.set_len(0);
        self.scratch.trim();
    }
}

/// Takes `count` bytes off the front of `input`.
pub(super) fn take<'p>(input: &mut &'p [u8], count: usize) -> Option<&'p [u8]> {
    let (head, rest) = input.split_at_checked(count)?;
    *input = rest;
    Some(head)
}
