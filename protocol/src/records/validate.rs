//! Validates a produced batch before it is appended, in Kafka's order and with Kafka's errors: framing, CRC,
//! header, then every record.
//!
//! The inputs are one partition's records field and the topic's config. The partition checks offsets, epochs,
//! sequences and transactions. `validate` decides whether the batch must be rewritten, and `rewrite` does it.
//!
//! Cost: an uncompressed batch takes one CRC and one scan, without allocation. A compressed batch is
//! decompressed through `Scratch`, one chunk at a time. Only recompression buffers a whole batch.
//!
//! Kafka's quirks are kept. Trailing bytes that begin no batch, reserved attribute bits, record attributes
//! and the LogAppendTime bit are accepted. A compressed stream with too few records gives INVALID_RECORD, and
//! a truncated codec frame gives UNKNOWN_SERVER_ERROR. Wrong offset deltas are rejected, as in Kafka 4.4.1.

use crate::compress::{Codec, Compression, DecompressError, Decompressor, Scratch};
use crate::records::batch::{BATCH_OVERHEAD, BatchError, BatchView, HEAD_SIZE, LOG_OVERHEAD, TimestampType};
use crate::records::builder::BatchBuilder;
use crate::records::record::{RecordError, Records};
use crate::records::stream::{RecordStream, StreamError};
use crate::types::{Offset, Timestamp};

/// Where the producer id ends in a header.
const PRODUCER_ID_END: usize = 51;

const _: () = assert!(PRODUCER_ID_END < BATCH_OVERHEAD);

/// The maximum number of record errors in a rejection. Further errors are only counted.
pub const RECORD_REJECTS_COUNT_MAX: usize = 10_000;

/// The topic configs and request fields that validation depends on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ValidateRules {
    /// Zstd requires Produce v7 or later.
    pub produce_version: i16,
    /// `max.message.bytes`.
    pub batch_size_max: usize,
    /// `max.decompressed.message.bytes`: the largest record body in a compressed batch.
    pub record_size_max: i32,
    /// Our own limit on a batch's decompressed size during validation, which costs time but no memory.
    pub decompressed_size_max: u64,
    /// Our own limit on the decompressed size during recompression, which buffers the whole batch.
    pub recompressed_size_max: u64,
    /// Whether `cleanup.policy` contains `compact`, which requires keys.
    pub compacted: bool,
    /// `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`.
    pub timestamp_before_ms_max: i64,
    /// `message.timestamp.after.max.ms`.
    pub timestamp_after_ms_max: i64,
    /// `compression.type` and its level; `None` is `producer`.
    pub target: Option<Compression>,
    /// The wall clock.
    pub now: Timestamp,
}

impl Default for ValidateRules {
    /// Kafka's defaults, at time 0. Our own limits are 2 GiB for validation and 256 MiB for recompression.
    fn default() -> Self {
        Self {
            produce_version: i16::MAX,
            batch_size_max: 1_048_588,
            record_size_max: 2_147_483_639,
            decompressed_size_max: 2_147_483_647,
            recompressed_size_max: 256 << 20,
            compacted: false,
            timestamp_type: TimestampType::CreateTime,
            timestamp_before_ms_max: i64::MAX,
            timestamp_after_ms_max: 3_600_000,
            target: None,
            now: Timestamp(0),
        }
    }
}

/// The result of validating a batch that may be appended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BatchSummary {
    /// The size of the batch. Any further bytes in the records field are dropped.
    pub batch_size: usize,
    /// The number of records, which is also the number of offsets that the batch takes.
    pub record_count: i32,
    /// The batch's max timestamp after any rewrite.
    pub max_timestamp: Timestamp,
    /// Offset delta of the first record with the largest timestamp of its own; 0 for LogAppendTime.
    pub max_timestamp_delta: i32,
    /// The change needed before the append, apart from assigning offsets and the leader epoch.
    pub rewrite: Rewrite,
}

/// The change that a valid batch needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Rewrite {
    /// The batch is appended as received.
    Nothing,
    /// The header needs `set_max_timestamp`, with the topic's timestamp type and the summary's max timestamp.
    MaxTimestamp,
    /// The topic's `compression.type` differs, so `rewrite` must recompress the batch.
    Recompress,
}

/// A batch that may not be appended; each variant is one Kafka error code.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Reject {
    /// CORRUPT_MESSAGE (2).
    Corrupt(BatchError),
    /// MESSAGE_TOO_LARGE (10), with the size as sent or after recompression.
    TooLarge(usize),
    /// UNSUPPORTED_COMPRESSION_TYPE (76): zstd in a Produce below version 7.
    ZstdUnsupported,
    /// INVALID_RECORD (87) without record errors.
    Invalid(Invalid),
    /// INVALID_RECORD (87) with record errors, or INVALID_TIMESTAMP (32) if any of them is about a timestamp.
    Records(RecordRejects),
    /// UNKNOWN_SERVER_ERROR (-1), for input on which Kafka throws an unexpected exception.
    Unknown(Unknown),
    /// The decompressed size exceeds our own limit. Kafka has no such limit.
    DecompressedTooLarge,
}

/// Why a whole batch is rejected with INVALID_RECORD.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Invalid {
    /// The records field has no complete batch.
    NoBatch,
    /// A format before 2.
    OldFormat,
    /// The records field has more than one batch.
    SeveralBatches,
    /// A producer's batch must have base offset 0.
    BaseOffset(Offset),
    /// The last offset delta is negative. This and the variants below, except `Record`, count as an invalid
    /// offset or sequence.
    OffsetRange,
    /// The record count is not positive.
    Count(i32),
    /// Offset range and record count differ.
    OffsetsAndCount,
    /// A control batch.
    Control,
    /// A producer id without a sequence number.
    Sequence(i32),
    /// The records are malformed or do not match the record count.
    Record(RecordError),
}

/// Input for which Kafka returns UNKNOWN_SERVER_ERROR.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Unknown {
    /// The header ends before the end of the producer id, which Kafka reads first.
    ShortHeader,
    /// The size of an uncompressed record does not end within five bytes.
    RecordSize,
    /// Codec 5, 6 or 7.
    Codec(u8),
    /// The codec cannot read its payload.
    Undecodable,
    /// A record to be recompressed has a timestamp below -1.
    NegativeTimestamp,
}

/// The record errors of a rejected batch (KIP-467).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RecordRejects {
    /// The first rejected records in order, each with its batch index and reason.
    pub first: Vec<(i32, RecordReject)>,
    /// The total number of rejected records.
    pub count: usize,
    /// Whether any record is rejected for its timestamp.
    pub any_timestamp: bool,
}

/// Why a record is rejected.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RecordReject {
    /// The offset delta, which is not the record's index in the batch.
    OffsetDelta(i32),
    /// A null key in a compacted topic.
    NoKey,
    /// The timestamp violates `message.timestamp.before.max.ms` or `message.timestamp.after.max.ms`.
    TimestampRange {
        timestamp: Timestamp,
        /// The record's offset as sent, before offsets are assigned.
        offset: Offset,
    },
    /// The producer set LogAppendTime, which only the broker may set.
    LogAppendTime,
}

/// Checks one partition's records field of a Produce request.
pub fn validate(
    records: &[u8],
    rules: &ValidateRules,
    scratch: &mut Scratch,
) -> Result<BatchSummary, Reject> {
    let (batch, codec) = check_header(records, rules)?;
    let mut validator = RecordValidator::new(&batch, rules);
    if codec == Codec::None {
        for record in Records::new(batch.payload(), batch.record_count()) {
            let record = record.map_err(invalid_plain_record)?;
            validator.check_record(record.timestamp_delta, record.offset_delta, record.key.is_some());
        }
    } else if target_of(codec, rules) == codec {
        let mut stream =
            RecordStream::new(&batch, codec, rules.decompressed_size_max, rules.record_size_max, scratch);
        stream.set_strict();
        while let Some(record) = stream.next_record()? {
            validator.check_record(record.timestamp_delta, record.offset_delta, record.has_key);
        }
    } else {
        validate_buffered(&batch, codec, rules, scratch, &mut validator, |_, _| ())?;
    }
    validator.verdict(codec)
}

/// Whether the topic's codec differs from the batch's, so that a valid batch must be recompressed. Reads only
/// the header, so that the caller can start `rewrite` as a job at once.
#[must_use]
pub fn must_recompress(records: &[u8], rules: &ValidateRules) -> bool {
    let codec = BatchView::parse(records).ok().and_then(|batch| batch.codec().ok());
    codec.is_some_and(|codec| target_of(codec, rules) != codec)
}

/// Validates the batch, and returns it in the topic's compression and timestamp type. The returned summary
/// describes the new bytes, so its `rewrite` is `Nothing`.
pub fn rewrite(
    records: &[u8],
    rules: &ValidateRules,
    scratch: &mut Scratch,
) -> Result<(Vec<u8>, BatchSummary), Reject> {
    let (batch, codec) = check_header(records, rules)?;
    let target = rules.target.unwrap_or(Compression::new(codec));
    if target.codec() == codec {
        // No recompression is needed, so rewriting must not accept a batch that `validate` rejects.
        validate(records, rules, scratch)?;
    }
    let mut builder = BatchBuilder::new(Offset::ZERO)
        .leader_epoch(batch.leader_epoch())
        .producer(batch.producer_id(), batch.producer_epoch(), batch.base_sequence())
        .transactional(batch.is_transactional())
        .compression(target);
    if rules.timestamp_type == TimestampType::LogAppendTime {
        builder = builder.log_append_time(rules.now);
    }
    let mut validator = RecordValidator::new(&batch, rules);
    validate_buffered(&batch, codec, rules, scratch, &mut validator, |record, timestamp| {
        builder.append(timestamp, record.key, record.value, record.headers());
    })?;
    let mut verdict = validator.verdict(codec)?;
    let bytes = builder.finish();
    if bytes.len() > rules.batch_size_max {
        return Err(Reject::TooLarge(bytes.len()));
    }
    verdict.batch_size = bytes.len();
    verdict.rewrite = Rewrite::Nothing;
    Ok((bytes, verdict))
}

/// Framing, checksum and header, in Kafka's order.
fn check_header<'a>(records: &'a [u8], rules: &ValidateRules) -> Result<(BatchView<'a>, Codec), Reject> {
    let Some((total_len, magic)) = frame(records)? else { return Err(Reject::Invalid(Invalid::NoBatch)) };
    if magic != 2 {
        return Err(Reject::Invalid(Invalid::OldFormat));
    }
    let early = rules.produce_version < 7;
    // The index is in bounds: even the shortest batch that `frame` accepts contains the codec bits.
    if early && records[22] & 7 == Codec::Zstd as u8 {
        return Err(Reject::ZstdUnsupported);
    }
    if frame(&records[total_len..])?.is_some() {
        return Err(Reject::Invalid(Invalid::SeveralBatches));
    }
    if total_len < PRODUCER_ID_END {
        return Err(Reject::Unknown(Unknown::ShortHeader));
    }
    let base_offset = Offset(i64::from_be_bytes(*records.first_chunk().expect("a frame was read here")));
    if base_offset != Offset::ZERO {
        return Err(Reject::Invalid(Invalid::BaseOffset(base_offset)));
    }
    if total_len > rules.batch_size_max {
        return Err(Reject::TooLarge(total_len));
    }
    let batch = BatchView::parse(records).map_err(Reject::Corrupt)?;
    batch.check_crc().map_err(Reject::Corrupt)?;
    let codec = batch.codec().map_err(|id| Reject::Unknown(Unknown::Codec(id)))?;

    let count = batch.record_count();
    let invalid = if batch.last_offset_delta() < 0 {
        Invalid::OffsetRange
    } else if count <= 0 {
        Invalid::Count(count)
    } else if i64::from(batch.last_offset_delta()) + 1 != i64::from(count) {
        Invalid::OffsetsAndCount
    } else if batch.is_control() {
        Invalid::Control
    } else if batch.producer_id().0 >= 0 && batch.base_sequence() < 0 {
        Invalid::Sequence(batch.base_sequence())
    } else {
        return Ok((batch, codec));
    };
    Err(Reject::Invalid(invalid))
}

/// Returns the total length and magic of the first batch in `bytes`. An incomplete batch gives `None`, not an
/// error.
fn frame(bytes: &[u8]) -> Result<Option<(usize, i8)>, Reject> {
    const LENGTH_MIN: i32 = 14;
    let Some(&[_, _, _, _, _, _, _, _, l0, l1, l2, l3]) = bytes.first_chunk::<LOG_OVERHEAD>() else {
        return Ok(None);
    };
    let length = i32::from_be_bytes([l0, l1, l2, l3]);
    if length < LENGTH_MIN {
        return Err(Reject::Corrupt(BatchError::Length(length)));
    }
    let Some(&magic) = bytes.get(HEAD_SIZE - 1) else { return Ok(None) };
    if magic > 2 {
        return Err(Reject::Corrupt(BatchError::Magic(magic as i8)));
    }
    let total_len = length as usize + LOG_OVERHEAD;
    Ok((total_len <= bytes.len()).then_some((total_len, magic as i8)))
}

fn target_of(codec: Codec, rules: &ValidateRules) -> Codec {
    rules.target.map_or(codec, Compression::codec)
}

/// Kafka reads an uncompressed record's length outside the code that maps failures to INVALID_RECORD.
fn invalid_plain_record(error: RecordError) -> Reject {
    match error {
        RecordError::SizeOverlong => Reject::Unknown(Unknown::RecordSize),
        error => invalid_record(error),
    }
}

fn invalid_record(error: RecordError) -> Reject {
    Reject::Invalid(Invalid::Record(error))
}

impl From<StreamError> for Reject {
    fn from(error: StreamError) -> Self {
        match error {
            StreamError::Decompress(DecompressError::Corrupt) => Self::Unknown(Unknown::Undecodable),
            StreamError::Decompress(DecompressError::Budget) => Self::DecompressedTooLarge,
            StreamError::Record(error) => invalid_record(error),
        }
    }
}

/// Decompresses the whole batch and parses it strictly. `take` gets each record and its timestamp until a
/// record is rejected.
fn validate_buffered<'a>(
    batch: &BatchView<'a>,
    codec: Codec,
    rules: &ValidateRules,
    scratch: &mut Scratch,
    validator: &mut RecordValidator<'_>,
    mut take: impl FnMut(&crate::records::Record<'_>, Timestamp),
) -> Result<(), Reject> {
    let mut whole = std::mem::take(&mut scratch.whole);
    whole.clear();
    let (bytes, unpacked) = if codec == Codec::None {
        (batch.payload(), Ok(()))
    } else {
        let budget = rules.decompressed_size_max.min(rules.recompressed_size_max);
        let mut decompressor = Decompressor::new(scratch, codec, batch.magic(), batch.payload(), budget);
        decompressor.set_strict();
        let unpacked = decompressor.read_to_end(&mut whole);
        (&whole[..], unpacked)
    };
    let mut result = Ok(());
    for record in Records::new(bytes, batch.record_count()) {
        match record {
            Ok(record)
                if codec != Codec::None && record.body_size as i64 > i64::from(rules.record_size_max) =>
            {
                result = Err(invalid_record(RecordError::Structure));
            }
            Ok(record) => {
                validator.check_record(record.timestamp_delta, record.offset_delta, record.key.is_some());
                if validator.rejects.count == 0 {
                    take(&record, batch.record_timestamp(record.timestamp_delta));
                }
                continue;
            }
            // The record is truncated because decompression failed. That error is returned below.
            Err(RecordError::Truncated) if unpacked.is_err() => {}
            Err(error) if codec == Codec::None => result = Err(invalid_plain_record(error)),
            Err(error) => result = Err(invalid_record(error)),
        }
        break;
    }
    scratch.whole = whole;
    scratch.trim();
    result?;
    unpacked.map_err(|error| StreamError::Decompress(error).into())
}

/// Checks a batch's records one by one, and collects the results.
struct RecordValidator<'r> {
    rules: &'r ValidateRules,
    batch_size: usize,
    record_count: i32,
    batch_type: TimestampType,
    base_timestamp: i64,
    header_max_timestamp: Timestamp,
    /// The number of records checked so far.
    checked_count: i32,
    max_timestamp: i64,
    max_timestamp_delta: i32,
    any_negative: bool,
    rejects: RecordRejects,
}

impl<'r> RecordValidator<'r> {
    fn new(batch: &BatchView<'_>, rules: &'r ValidateRules) -> Self {
        Self {
            rules,
            batch_size: batch.total_len(),
            record_count: batch.record_count(),
            batch_type: batch.timestamp_type(),
            base_timestamp: batch.base_timestamp().0,
            header_max_timestamp: batch.max_timestamp(),
            checked_count: 0,
            max_timestamp: -1,
            max_timestamp_delta: 0,
            any_negative: false,
            rejects: RecordRejects::default(),
        }
    }

    #[inline]
    fn check_record(&mut self, timestamp_delta: i64, offset_delta: i32, has_key: bool) {
        let timestamp = match self.batch_type {
            TimestampType::CreateTime => self.base_timestamp.wrapping_add(timestamp_delta),
            TimestampType::LogAppendTime => self.header_max_timestamp.0,
        };
        self.any_negative |= timestamp < -1;
        if timestamp > self.max_timestamp {
            self.max_timestamp = timestamp;
            self.max_timestamp_delta = self.checked_count;
        }
        if offset_delta != self.checked_count {
            self.reject(RecordReject::OffsetDelta(offset_delta));
        } else if self.rules.compacted && !has_key {
            self.reject(RecordReject::NoKey);
        } else if self.rules.timestamp_type == TimestampType::CreateTime && timestamp != -1 {
            let age = self.rules.now.0.wrapping_sub(timestamp);
            if age > self.rules.timestamp_before_ms_max
                || age.wrapping_neg() > self.rules.timestamp_after_ms_max
            {
                let timestamp = Timestamp(timestamp);
                let offset = Offset(i64::from(offset_delta));
                self.reject(RecordReject::TimestampRange { timestamp, offset });
            }
        } else if self.batch_type == TimestampType::LogAppendTime {
            self.reject(RecordReject::LogAppendTime);
        }
        self.checked_count += 1;
    }

    #[cold]
    fn reject(&mut self, reason: RecordReject) {
        self.rejects.count += 1;
        self.rejects.any_timestamp |= !matches!(reason, RecordReject::NoKey | RecordReject::OffsetDelta(_));
        if self.rejects.first.len() < RECORD_REJECTS_COUNT_MAX {
            self.rejects.first.push((self.checked_count, reason));
        }
    }

    fn verdict(self, codec: Codec) -> Result<BatchSummary, Reject> {
        if self.rejects.count > 0 {
            return Err(Reject::Records(self.rejects));
        }
        if self.any_negative && target_of(codec, self.rules) != codec {
            return Err(Reject::Unknown(Unknown::NegativeTimestamp));
        }
        let is_log_append_time = self.rules.timestamp_type == TimestampType::LogAppendTime;
        let max_timestamp = if is_log_append_time { self.rules.now } else { Timestamp(self.max_timestamp) };
        let header_right =
            self.batch_type == self.rules.timestamp_type && self.header_max_timestamp == max_timestamp;
        let rewrite = if target_of(codec, self.rules) != codec {
            Rewrite::Recompress
        } else if header_right {
            Rewrite::Nothing
        } else {
            Rewrite::MaxTimestamp
        };
        Ok(BatchSummary {
            batch_size: self.batch_size,
            record_count: self.record_count,
            max_timestamp,
            max_timestamp_delta: if is_log_append_time { 0 } else { self.max_timestamp_delta },
            rewrite,
        })
    }
}

const _: () =
    assert!(BATCH_OVERHEAD > 27, "a header that ends before its offset delta is shorter than any batch");
