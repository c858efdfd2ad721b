//! Reads and validates a range of a log, for the parts of the broker that decode its batches themselves.

use std::io;

use protocol::Offset;

use crate::ReadRange;
use crate::batch::HEADER_BYTES;
use crate::checker::Checker;
use crate::file::{Disk, read_full};

#[derive(Default)]
pub struct ValidBatches {
    pub bytes: Vec<u8>,
    /// Whether the batch after `bytes` is corrupt.
    pub ends_at_corruption: bool,
}

/// The complete batches of a range that was located for `from`, up to the first corrupt one.
pub fn valid_batches(disk: &dyn Disk, range: &ReadRange, from: Offset) -> io::Result<ValidBatches> {
    // The next header validates the last batch's base offset, which the CRC does not cover.
    let mut bytes = vec![0; range.len as usize + HEADER_BYTES];
    let len = read_full(range.file.get(disk)?, &mut bytes, range.position)?;
    let (batches, following) = bytes[..len].split_at(len.min(range.len as usize));
    let end = Offset(range.segment.base.0.saturating_add(range.segment_span.into()));
    let mut checker = Checker::new(0, from, end).in_segment(range.segment.base).continuing();
    let corrupt = checker.take(batches).and_then(|()| checker.confirm(following)).err();
    bytes.truncate(corrupt.map_or(checker.position(), |it| it.position) as usize);
    Ok(ValidBatches { bytes, ends_at_corruption: corrupt.is_some() })
}
