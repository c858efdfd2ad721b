//! Reads the deltas and key presence of a batch's records while it is decompressed. Keys, values and headers
//! are skipped, so only one chunk is in memory, however large the batch or a record is.
//!
//! Like Kafka's skipping iterator, it does not check that a record's fields add up to its declared size.

use crate::compress::{Codec, DecompressError, Decompressor, Scratch};
use crate::records::batch::BatchView;
use crate::records::record::{Record, RecordError};
use crate::varint::{VARINT_SIZE_MAX, VARLONG_SIZE_MAX, read_varint, read_varlong};

/// Why a `RecordStream` failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StreamError {
    /// The compressed data is corrupt or exceeds the budget.
    Decompress(DecompressError),
    /// A decompressed record is malformed.
    Record(RecordError),
}

impl From<DecompressError> for StreamError {
    fn from(error: DecompressError) -> Self {
        Self::Decompress(error)
    }
}

impl From<RecordError> for StreamError {
    fn from(error: RecordError) -> Self {
        Self::Record(error)
    }
}

/// The fields of a record that validation needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PartialRecord {
    /// Added to the batch's base timestamp.
    pub timestamp_delta: i64,
    /// Added to the batch's base offset.
    pub offset_delta: i32,
    /// Whether the key is other than null.
    pub has_key: bool,
}

/// Streams the records of one batch without buffering them.
pub struct RecordStream<'s, 'p> {
    decompressor: Decompressor<'s, 'p>,
    /// The read position in the current chunk.
    position: usize,
    left: i32,
    body_size_max: i32,
}

impl<'s, 'p> RecordStream<'s, 'p> {
    /// Starts reading `batch` with `codec`. At most `budget` bytes are decompressed, and a record that
    /// declares a body larger than `body_size_max` is rejected.
    #[must_use]
    pub fn new(
        batch: &BatchView<'p>,
        codec: Codec,
        budget: u64,
        body_size_max: i32,
        scratch: &'s mut Scratch,
    ) -> Self {
        let decompressor = Decompressor::new(scratch, codec, batch.magic(), batch.payload(), budget);
        Self { decompressor, position: 0, left: batch.record_count().max(0), body_size_max }
    }

    /// See [`Decompressor::set_strict`].
    pub(crate) fn set_strict(&mut self) {
        self.decompressor.set_strict();
    }

    /// Returns `None` after the declared number of records. Trailing bytes are an error.
    #[inline]
    pub fn next_record(&mut self) -> Result<Option<PartialRecord>, StreamError> {
        // Fast path: nearly every record is within one chunk. `Record::parse` is stricter than the streaming
        // path below, so it accepts no record that the streaming path would reject.
        if self.left > 1
            && let Ok(record) = Record::parse(self.ahead())
            && record.body_size as i64 <= i64::from(self.body_size_max)
        {
            let Record { timestamp_delta, offset_delta, size, .. } = record;
            let has_key = record.key.is_some();
            self.left -= 1;
            self.position += size;
            return Ok(Some(PartialRecord { timestamp_delta, offset_delta, has_key }));
        }
        self.next_across_chunks()
    }

    #[inline(never)]
    fn next_across_chunks(&mut self) -> Result<Option<PartialRecord>, StreamError> {
        if self.left == 0 {
            return Ok(None);
        }
        self.left -= 1;
        let body_size = self.varint()?;
        if body_size < 0 || body_size > self.body_size_max {
            return Err(RecordError::Structure.into());
        }
        self.skip(1)?;
        let timestamp_delta = self.varlong()?;
        let offset_delta = self.varint()?;
        let key_size = self.varint()?;
        self.skip(key_size)?;
        let value_size = self.varint()?;
        self.skip(value_size)?;
        let headers_count = self.varint()?;
        if headers_count < 0 {
            return Err(RecordError::Structure.into());
        }
        for _ in 0..headers_count {
            let name_size = self.varint()?;
            if name_size < 0 {
                return Err(RecordError::Structure.into());
            }
            self.skip(name_size)?;
            let value_size = self.varint()?;
            self.skip(value_size)?;
        }
        if self.left == 0 && self.byte()?.is_some() {
            return Err(RecordError::Surplus.into());
        }
        Ok(Some(PartialRecord { timestamp_delta, offset_delta, has_key: key_size >= 0 }))
    }

    #[inline]
    fn ahead(&self) -> &[u8] {
        &self.decompressor.chunk()[self.position..]
    }

    #[inline]
    fn byte(&mut self) -> Result<Option<u8>, DecompressError> {
        if self.ahead().is_empty() {
            self.position = 0;
            self.decompressor.next_chunk()?;
        }
        let byte = self.ahead().first().copied();
        self.position += usize::from(byte.is_some());
        Ok(byte)
    }

    #[inline]
    fn varint(&mut self) -> Result<i32, StreamError> {
        if self.ahead().len() >= VARINT_SIZE_MAX {
            let (value, size) = read_varint(self.ahead()).ok_or(RecordError::Structure)?;
            self.position += size;
            return Ok(value);
        }
        let (bytes, size) = self.gather::<VARINT_SIZE_MAX>()?;
        Ok(read_varint(&bytes[..size]).ok_or(RecordError::Truncated)?.0)
    }

    #[inline]
    fn varlong(&mut self) -> Result<i64, StreamError> {
        if self.ahead().len() >= VARLONG_SIZE_MAX {
            let (value, size) = read_varlong(self.ahead()).ok_or(RecordError::Structure)?;
            self.position += size;
            return Ok(value);
        }
        let (bytes, size) = self.gather::<VARLONG_SIZE_MAX>()?;
        Ok(read_varlong(&bytes[..size]).ok_or(RecordError::Truncated)?.0)
    }

    /// Collects the bytes of a varint that may span chunks.
    #[cold]
    fn gather<const N: usize>(&mut self) -> Result<([u8; N], usize), StreamError> {
        let mut bytes = [0; N];
        for at in 0..N {
            bytes[at] = self.byte()?.ok_or(RecordError::Truncated)?;
            if bytes[at] < 0x80 {
                return Ok((bytes, at + 1));
            }
        }
        Err(RecordError::Structure.into())
    }

    /// Skips `count` bytes. A negative count means null and skips nothing.
    #[inline]
    fn skip(&mut self, count: i32) -> Result<(), StreamError> {
        let mut count = usize::try_from(count).unwrap_or(0);
        loop {
            let step = count.min(self.ahead().len());
            self.position += step;
            count -= step;
            if count == 0 {
                return Ok(());
            }
            self.position = 0;
            if self.decompressor.next_chunk()?.is_empty() {
                return Err(RecordError::Truncated.into());
            }
        }
    }
}
