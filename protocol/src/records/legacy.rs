//! Reads the legacy message formats 0 and 1 from old segments. They are no longer written.
//!
//! A message is one record, or a wrapper whose value is a compressed message set. Inner offsets are absolute
//! in format 0. In format 1 they are relative, and the wrapper has the absolute offset of the last message.
//! `MixedBatches` reads logs that mix these formats with format 2.

use flate2::Crc;

use crate::compress::{Codec, DecompressError, Scratch, decompress};
use crate::records::batch::{BatchError, BatchView, LOG_OVERHEAD, TimestampType, peek_header};
use crate::types::{Offset, Timestamp};

const CRC_AT: usize = 12;
const MAGIC_AT: usize = 16;
const ATTRIBUTES_AT: usize = 17;
const TIMESTAMP_AT: usize = 18;
/// The position after the attributes: the key in format 0, the timestamp in format 1.
const BODY_AT: usize = 18;
const CODEC_MASK: u8 = 0x07;
const LOG_APPEND_TIME_BIT: u8 = 0x08;

/// Why a message cannot be read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LegacyError {
    /// The message is incomplete, or its header or CRC is wrong.
    Batch(BatchError),
    /// The key and value sizes do not match the message size.
    Structure,
    /// Codec 4 to 7, or a wrapper inside a wrapper.
    Codec,
    /// A wrapper without a value or without messages.
    Empty,
    /// A wrapper of format 1 with an offset below that of its last message.
    Offset,
    /// The compressed data is corrupt or exceeds the budget.
    Decompress(DecompressError),
}

/// One whole message of format 0 or 1, borrowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LegacyMessage<'a> {
    bytes: &'a [u8],
    key: Option<&'a [u8]>,
    value: Option<&'a [u8]>,
}

/// One record out of a message, its offset made absolute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LegacyRecord<'a> {
    pub offset: Offset,
    /// -1 in format 0.
    pub timestamp: Timestamp,
    /// Null and empty differ.
    pub key: Option<&'a [u8]>,
    /// Null and empty differ.
    pub value: Option<&'a [u8]>,
}

impl<'a> LegacyMessage<'a> {
    /// Parses the first message in `bytes` and ignores the rest. Does not verify the CRC.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, LegacyError> {
        let head = peek_header(bytes).map_err(LegacyError::Batch)?;
        if head.magic > 1 {
            return Err(LegacyError::Batch(BatchError::Magic(head.magic)));
        }
        let torn = BatchError::Torn { have: bytes.len(), need: head.total_len };
        let bytes = bytes.get(..head.total_len).ok_or(LegacyError::Batch(torn))?;
        let body_at = if head.magic == 0 { BODY_AT } else { BODY_AT + 8 };
        let mut rest = bytes.get(body_at..).ok_or(LegacyError::Structure)?;
        let key = take_nullable(&mut rest).ok_or(LegacyError::Structure)?;
        let value = take_nullable(&mut rest).ok_or(LegacyError::Structure)?;
        if !rest.is_empty() {
            return Err(LegacyError::Structure);
        }
        Ok(Self { bytes, key, value })
    }

    /// The bytes of this message and no more.
    #[must_use]
    pub fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// 0 or 1.
    #[must_use]
    pub fn magic(&self) -> i8 {
        self.bytes[MAGIC_AT] as i8
    }

    /// The record's offset, or the offset of a wrapper's last record.
    #[must_use]
    pub fn last_offset(&self) -> Offset {
        Offset(i64::from_be_bytes(*self.bytes.first_chunk().expect("a message has a header")))
    }

    /// The offset after the message.
    #[must_use]
    pub fn next_offset(&self) -> Offset {
        self.last_offset().plus(1)
    }

    /// -1 in format 0.
    #[must_use]
    pub fn timestamp(&self) -> Timestamp {
        if self.magic() == 0 {
            return Timestamp::NONE;
        }
        let field = self.bytes[TIMESTAMP_AT..].first_chunk().expect("a message of format 1 has a timestamp");
        Timestamp(i64::from_be_bytes(*field))
    }

    /// `None` in format 0.
    #[must_use]
    pub fn timestamp_type(&self) -> Option<TimestampType> {
        let own = self.bytes[ATTRIBUTES_AT] & LOG_APPEND_TIME_BIT != 0;
        (self.magic() == 1).then_some(if own {
            TimestampType::LogAppendTime
        } else {
            TimestampType::CreateTime
        })
    }

    /// A wrapper's codec. `Err` has the id of a codec that these formats do not support.
    pub fn codec(&self) -> Result<Codec, u8> {
        let id = self.bytes[ATTRIBUTES_AT] & CODEC_MASK;
        Codec::of_id(id).filter(|&codec| codec != Codec::Zstd).ok_or(id)
    }

    /// The stored checksum.
    #[must_use]
    pub fn crc(&self) -> u32 {
        u32::from_be_bytes(*self.bytes[CRC_AT..].first_chunk().expect("a message has a header"))
    }

    /// Computes the checksum and compares.
    pub fn check_crc(&self) -> Result<(), BatchError> {
        let stored = self.crc();
        let mut crc = Crc::new();
        crc.update(&self.bytes[MAGIC_AT..]);
        let computed = crc.sum();
        if stored == computed { Ok(()) } else { Err(BatchError::Crc { stored, computed }) }
    }

    /// Returns the message's own record, or a wrapper's inner records. At most `budget` bytes are
    /// decompressed into `buffer`.
    pub fn records<'b>(
        &self,
        budget: u64,
        scratch: &mut Scratch,
        buffer: &'b mut Vec<u8>,
    ) -> Result<LegacyRecords<'b>, LegacyError>
    where
        'a: 'b,
    {
        let codec = self.codec().map_err(|_| LegacyError::Codec)?;
        if codec == Codec::None {
            return Ok(LegacyRecords { bytes: self.bytes, base: 0, stamped: None });
        }
        let payload = self.value.ok_or(LegacyError::Empty)?;
        buffer.clear();
        decompress(codec, self.magic(), payload, budget, scratch, buffer).map_err(LegacyError::Decompress)?;
        // A truncated last message is ignored, as in Kafka.
        let mut end = 0;
        let mut last_inner = None;
        while let Some(message) = match LegacyMessage::parse(&buffer[end..]) {
            Err(LegacyError::Batch(BatchError::Torn { .. })) => None,
            other => Some(other?),
        } {
            if message.codec() != Ok(Codec::None) {
                return Err(LegacyError::Codec);
            }
            last_inner = Some(message.last_offset());
            end += message.bytes.len();
        }
        let last_inner = last_inner.ok_or(LegacyError::Empty)?;
        let base = match (self.magic(), self.last_offset().0) {
            // Inner offsets are used unchanged in format 0, and if the wrapper has offset 0, as some
            // producers wrote it.
            (0, _) | (_, 0) => 0,
            (_, last) if last < last_inner.0 => return Err(LegacyError::Offset),
            (_, last) => last.saturating_sub(last_inner.0),
        };
        let stamped = (self.timestamp_type() == Some(TimestampType::LogAppendTime)).then(|| self.timestamp());
        Ok(LegacyRecords { bytes: &buffer[..end], base, stamped })
    }
}

/// The records of one message.
#[derive(Clone, Debug)]
pub struct LegacyRecords<'a> {
    /// Complete messages that have already been validated.
    bytes: &'a [u8],
    /// Added to every offset.
    base: i64,
    /// The wrapper's timestamp, if its type is LogAppendTime.
    stamped: Option<Timestamp>,
}

impl<'a> Iterator for LegacyRecords<'a> {
    type Item = LegacyRecord<'a>;

    fn next(&mut self) -> Option<LegacyRecord<'a>> {
        let message = LegacyMessage::parse(self.bytes).ok()?;
        self.bytes = &self.bytes[message.bytes.len()..];
        let timestamp = match self.stamped {
            Some(stamped) if message.magic() == 1 => stamped,
            _ => message.timestamp(),
        };
        let offset = message.last_offset().plus(self.base);
        Some(LegacyRecord { offset, timestamp, key: message.key, value: message.value })
    }
}

/// A batch of any format.
#[derive(Clone, Copy, Debug)]
pub enum MixedBatch<'a> {
    V2(BatchView<'a>),
    Old(LegacyMessage<'a>),
}

impl<'a> MixedBatch<'a> {
    /// Parses the first batch in `bytes`. Does not verify the CRC.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, LegacyError> {
        match peek_header(bytes).map_err(LegacyError::Batch)?.magic {
            2 => BatchView::parse(bytes).map(Self::V2).map_err(LegacyError::Batch),
            _ => LegacyMessage::parse(bytes).map(Self::Old),
        }
    }

    /// Bytes of the whole batch.
    #[must_use]
    pub fn total_len(&self) -> usize {
        match self {
            Self::V2(batch) => batch.total_len(),
            Self::Old(message) => message.bytes.len(),
        }
    }

    /// The inclusive last offset.
    #[must_use]
    pub fn last_offset(&self) -> Offset {
        match self {
            Self::V2(batch) => batch.last_offset(),
            Self::Old(message) => message.last_offset(),
        }
    }

    /// The largest timestamp; -1 in format 0.
    #[must_use]
    pub fn max_timestamp(&self) -> Timestamp {
        match self {
            Self::V2(batch) => batch.max_timestamp(),
            Self::Old(message) => message.timestamp(),
        }
    }

    /// Computes the checksum and compares.
    pub fn check_crc(&self) -> Result<(), BatchError> {
        match self {
            Self::V2(batch) => batch.check_crc(),
            Self::Old(message) => message.check_crc(),
        }
    }
}

/// Iterates over consecutive batches of any format. At an incomplete or invalid batch it yields one error and
/// ends.
#[derive(Clone, Debug)]
pub struct MixedBatches<'a> {
    bytes: &'a [u8],
}

impl<'a> MixedBatches<'a> {
    #[must_use]
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { bytes }
    }
}

impl<'a> Iterator for MixedBatches<'a> {
    type Item = Result<MixedBatch<'a>, LegacyError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.bytes.is_empty() {
            return None;
        }
        let batch = MixedBatch::parse(self.bytes);
        self.bytes = match &batch {
            Ok(batch) => &self.bytes[batch.total_len()..],
            Err(_) => &[],
        };
        Some(batch)
    }
}

fn take_nullable<'a>(rest: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    let (&size, tail) = rest.split_first_chunk::<4>()?;
    let size = i32::from_be_bytes(size);
    let Ok(size) = usize::try_from(size) else {
        *rest = tail;
        return Some(None);
    };
    let (bytes, tail) = tail.split_at_checked(size)?;
    *rest = tail;
    Some(Some(bytes))
}

const _: () = assert!(LOG_OVERHEAD == CRC_AT);
