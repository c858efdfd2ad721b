//! Reads the keys of batches that are too large to decompress into memory.
//!
//! Such a batch is copied unchanged. Its keys still supersede older records, and a later tombstone of one of
//! them never expires, since the batch may hold the value that it has deleted.

use protocol::compress::{Decompressor, Scratch};
use protocol::records::BatchView;
use protocol::varint::{read_varint, read_varlong};
use protocol::{Offset, Set};

use super::keys::{KeyHash, Keys};

/// Twice what a Java producer can put in a batch.
const STREAMED_BYTES_MAX: u64 = 4 << 30;
const KEY_BYTES_MAX: usize = 16 << 20;
const KEYS_COUNT_MAX: usize = 1 << 20;

/// The keys of the large batches that a compaction has copied so far.
#[derive(Clone, Default)]
pub(super) struct LargeBatches {
    hashes: Set<KeyHash>,
    /// Some keys are unknown, so any key may be among them.
    is_incomplete: bool,
}

/// A record up to its key.
struct Head<'b> {
    record_size: usize,
    offset_delta: i32,
    key: Option<&'b [u8]>,
}

impl LargeBatches {
    pub fn add(&mut self, bytes: &[u8], keys: &Keys) {
        self.is_incomplete = self.is_incomplete
            || BatchView::parse(bytes).ok().is_none_or(|batch| {
                !visit_keys(&batch, |_, key| {
                    self.hashes.insert(keys.hash(key));
                    self.hashes.len() <= KEYS_COUNT_MAX
                })
            });
    }

    pub fn may_hold(&self, key: &[u8], keys: &Keys) -> bool {
        self.is_incomplete || (!self.hashes.is_empty() && self.hashes.contains(&keys.hash(key)))
    }
}

/// Calls `visit` with each key of a batch and its offset, while it returns true. Returns whether that were
/// all keys.
pub(super) fn visit_keys(batch: &BatchView<'_>, mut visit: impl FnMut(Offset, &[u8]) -> bool) -> bool {
    let Ok(codec) = batch.codec() else { return false };
    let mut scratch = Scratch::new();
    let mut chunks = Decompressor::new(&mut scratch, codec, 2, batch.payload(), STREAMED_BYTES_MAX);
    let mut buffer = Vec::new();
    // Where the next record begins, counted from the start of `buffer`. It may be in a later chunk.
    let mut at = 0;
    let mut left_count = batch.record_count();
    while left_count > 0 {
        if let Some(head) = buffer.get(at..).and_then(Head::parse) {
            let offset = batch.base_offset().plus(head.offset_delta.into());
            if head.key.is_some_and(|key| !visit(offset, key)) {
                return false;
            }
            at += head.record_size;
            left_count -= 1;
            continue;
        }
        let passed = at.min(buffer.len());
        buffer.drain(..passed);
        at -= passed;
        match chunks.next_chunk() {
            Ok(chunk) if !chunk.is_empty() && buffer.len() <= KEY_BYTES_MAX => {
                buffer.extend_from_slice(chunk)
            }
            _ => return false,
        }
    }
    true
}

impl<'b> Head<'b> {
    /// `None` if the bytes end too early, or are malformed.
    fn parse(bytes: &'b [u8]) -> Option<Self> {
        let (body_size, length_size) = read_varint(bytes)?;
        let rest = bytes.get(length_size + 1..)?;
        let rest = &rest[read_varlong(rest)?.1..];
        let (offset_delta, size) = read_varint(rest)?;
        let rest = &rest[size..];
        let (key_size, size) = read_varint(rest)?;
        let key = match usize::try_from(key_size) {
            Ok(key_size) => Some(rest[size..].get(..key_size)?),
            Err(_) => None,
        };
        Some(Self { record_size: length_size + usize::try_from(body_size).ok()?, offset_delta, key })
    }
}
