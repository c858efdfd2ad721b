//! The header of a record batch of format 2, read and stamped in place.
//!
//! This file handles the 61 header bytes and the CRC. `record.rs` parses the records.
//!
//! Invariants:
//! - A `BatchView` holds exactly the bytes of one batch, at least a whole header, so no accessor can fail.
//! - The checksum covers everything from the attributes on. Base offset, length, leader epoch and magic may
//!   be written without touching it.
//! - Sums that a hostile header can overflow saturate.

use crate::compress::Codec;
use crate::records::record::Records;
use crate::types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};

/// The size of the base offset and length fields, which the length excludes. It is the same in all formats.
pub const LOG_OVERHEAD: usize = 12;
/// The whole header of a batch of format 2.
pub const BATCH_OVERHEAD: usize = 61;
/// The bytes that `peek_header` needs, through the magic byte. Its position is the same in every format.
pub const HEAD_SIZE: usize = 17;

const LENGTH_AT: usize = 8;
const LEADER_EPOCH_AT: usize = 12;
const MAGIC_AT: usize = 16;
const CRC_AT: usize = 17;
const ATTRIBUTES_AT: usize = 21;
const LAST_OFFSET_DELTA_AT: usize = 23;
const BASE_TIMESTAMP_AT: usize = 27;
const MAX_TIMESTAMP_AT: usize = 35;
const PRODUCER_ID_AT: usize = 43;
const PRODUCER_EPOCH_AT: usize = 51;
const BASE_SEQUENCE_AT: usize = 53;
const COUNT_AT: usize = 57;

const _: () = assert!(COUNT_AT + 4 == BATCH_OVERHEAD);

const CODEC_MASK: u8 = 0x07;
const LOG_APPEND_TIME_BIT: u8 = 0x08;
const TRANSACTIONAL_BIT: u8 = 0x10;
const CONTROL_BIT: u8 = 0x20;
const DELETE_HORIZON_BIT: u8 = 0x40;

/// The smallest total size of a message of format 0, and so of any format.
const MESSAGE_V0_SIZE_MIN: usize = LOG_OVERHEAD + 14;

/// Attribute bit 3.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum TimestampType {
    /// The producer set each record's timestamp.
    CreateTime,
    /// The broker set the batch's max timestamp, which applies to every record.
    LogAppendTime,
}

/// Why bytes are not a batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BatchError {
    /// The input ends inside the batch: the tail is torn, or the caller must read more.
    Torn {
        /// Bytes from the start of the batch that are present.
        have: usize,
        /// The bytes needed to continue: the size of the header or of the whole batch.
        need: usize,
    },
    /// The length field is smaller than the format's own overhead.
    Length(i32),
    /// A format that the called function does not read.
    Magic(i8),
    /// The CRC in the header differs from the computed CRC.
    Crc { stored: u32, computed: u32 },
}

impl std::fmt::Display for BatchError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Torn { have, need } => write!(f, "incomplete batch: {have} of {need} bytes"),
            Self::Length(length) => write!(f, "invalid batch length {length}"),
            Self::Magic(magic) => write!(f, "unsupported magic {magic}"),
            Self::Crc { stored, computed } => write!(f, "CRC mismatch: stored {stored}, computed {computed}"),
        }
    }
}

/// The header fields that all formats share.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BatchHead {
    /// The first offset in format 2. In older formats the message's offset, or a wrapper's last offset.
    pub base_offset: Offset,
    /// The size of the whole batch, including the log overhead. It is at least the format's minimum.
    pub total_len: usize,
    /// Format: 0, 1 or 2.
    pub magic: i8,
}

/// Reads base offset, total length and magic from the first 17 bytes of a batch of any format. The caller
/// must check that the batch is complete.
#[inline]
pub fn peek_header(bytes: &[u8]) -> Result<BatchHead, BatchError> {
    let Some(head) = bytes.first_chunk::<HEAD_SIZE>() else {
        return Err(BatchError::Torn { have: bytes.len(), need: HEAD_SIZE });
    };
    let length = i32::from_be_bytes(array(head, LENGTH_AT));
    let magic = head[MAGIC_AT] as i8;
    let size_min = if magic == 2 { BATCH_OVERHEAD } else { MESSAGE_V0_SIZE_MIN };
    let total_len = usize::try_from(length).unwrap_or(0).saturating_add(LOG_OVERHEAD);
    if length < 0 || total_len < size_min {
        return Err(BatchError::Length(length));
    }
    if !(0..=2).contains(&magic) {
        return Err(BatchError::Magic(magic));
    }
    Ok(BatchHead { base_offset: Offset(i64::from_be_bytes(array(head, 0))), total_len, magic })
}

/// One whole batch of format 2, borrowed.
#[derive(Clone, Copy)]
pub struct BatchView<'a> {
    bytes: &'a [u8],
}

impl<'a> BatchView<'a> {
    /// Parses the first batch in `bytes` and ignores the rest. Does not verify the CRC.
    #[inline]
    pub fn parse(bytes: &'a [u8]) -> Result<Self, BatchError> {
        let head = peek_header(bytes)?;
        if head.magic != 2 {
            return Err(BatchError::Magic(head.magic));
        }
        match bytes.get(..head.total_len) {
            Some(bytes) => Ok(Self { bytes }),
            None => Err(BatchError::Torn { have: bytes.len(), need: head.total_len }),
        }
    }

    /// The bytes of this batch and no more.
    #[must_use]
    pub fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// Bytes of the whole batch, header included.
    #[must_use]
    pub fn total_len(&self) -> usize {
        self.bytes.len()
    }

    /// The bytes after the header, still compressed if the batch has a codec.
    #[must_use]
    pub fn payload(&self) -> &'a [u8] {
        &self.bytes[BATCH_OVERHEAD..]
    }

    /// The offset that record deltas are added to.
    #[must_use]
    pub fn base_offset(&self) -> Offset {
        Offset(self.i64_at(0))
    }

    /// The partition leader epoch, which the CRC does not cover.
    #[must_use]
    pub fn leader_epoch(&self) -> LeaderEpoch {
        LeaderEpoch(self.i32_at(LEADER_EPOCH_AT))
    }

    /// Always 2.
    #[must_use]
    pub fn magic(&self) -> i8 {
        self.bytes[MAGIC_AT] as i8
    }

    /// The stored checksum.
    #[must_use]
    pub fn crc(&self) -> u32 {
        self.i32_at(CRC_AT) as u32
    }

    /// All sixteen attribute bits. Bits 7 to 15 are unused and may be set.
    #[must_use]
    pub fn attributes(&self) -> i16 {
        i16::from_be_bytes(array(self.bytes, ATTRIBUTES_AT))
    }

    /// How the records are compressed; `Err` has the id of an unknown codec (5 to 7).
    pub fn codec(&self) -> Result<Codec, u8> {
        let id = self.flags() & CODEC_MASK;
        Codec::of_id(id).ok_or(id)
    }

    #[must_use]
    pub fn timestamp_type(&self) -> TimestampType {
        if self.flags() & LOG_APPEND_TIME_BIT == 0 {
            TimestampType::CreateTime
        } else {
            TimestampType::LogAppendTime
        }
    }

    /// Whether the batch is part of a transaction.
    #[must_use]
    pub fn is_transactional(&self) -> bool {
        self.flags() & TRANSACTIONAL_BIT != 0
    }

    /// Whether the batch has control records, which applications do not see.
    #[must_use]
    pub fn is_control(&self) -> bool {
        self.flags() & CONTROL_BIT != 0
    }

    /// When the cleaner may drop this batch's tombstones and markers (KIP-534). It is stored in the base
    /// timestamp field.
    #[must_use]
    pub fn delete_horizon(&self) -> Option<Timestamp> {
        (self.flags() & DELETE_HORIZON_BIT != 0).then(|| self.base_timestamp())
    }

    /// The last offset minus the base offset. Compaction preserves it.
    #[must_use]
    pub fn last_offset_delta(&self) -> i32 {
        self.i32_at(LAST_OFFSET_DELTA_AT)
    }

    /// The timestamp that record deltas are added to. It is the delete horizon if the batch has one, and -1
    /// in a batch that compaction has emptied.
    #[must_use]
    pub fn base_timestamp(&self) -> Timestamp {
        Timestamp(self.i64_at(BASE_TIMESTAMP_AT))
    }

    /// The largest timestamp of the records, or with LogAppendTime the timestamp of all of them.
    #[must_use]
    pub fn max_timestamp(&self) -> Timestamp {
        Timestamp(self.i64_at(MAX_TIMESTAMP_AT))
    }

    /// -1 if the producer is not idempotent.
    #[must_use]
    pub fn producer_id(&self) -> ProducerId {
        ProducerId(self.i64_at(PRODUCER_ID_AT))
    }

    /// -1 if the producer is not idempotent.
    #[must_use]
    pub fn producer_epoch(&self) -> ProducerEpoch {
        ProducerEpoch(i16::from_be_bytes(array(self.bytes, PRODUCER_EPOCH_AT)))
    }

    /// The sequence number of the first record, or -1.
    #[must_use]
    pub fn base_sequence(&self) -> i32 {
        self.i32_at(BASE_SEQUENCE_AT)
    }

    /// The sequence number of the last record, or -1; wraps from 2^31-1 to 0.
    #[must_use]
    pub fn last_sequence(&self) -> i32 {
        match self.base_sequence() {
            -1 => -1,
            base => increment_sequence(base, self.last_offset_delta()),
        }
    }

    /// The record count that the header declares. It is negative only in a corrupt batch.
    #[must_use]
    pub fn record_count(&self) -> i32 {
        self.i32_at(COUNT_AT)
    }

    /// The inclusive last offset.
    #[must_use]
    pub fn last_offset(&self) -> Offset {
        self.base_offset().plus(i64::from(self.last_offset_delta()))
    }

    /// The offset after the batch.
    #[must_use]
    pub fn next_offset(&self) -> Offset {
        self.last_offset().plus(1)
    }

    /// Computes the checksum and compares.
    pub fn check_crc(&self) -> Result<(), BatchError> {
        let stored = self.crc();
        let computed = crate::crc::crc32c(&self.bytes[ATTRIBUTES_AT..]);
        if stored == computed { Ok(()) } else { Err(BatchError::Crc { stored, computed }) }
    }

    /// Iterates lazily over an uncompressed batch. Returns `None` for a compressed batch: decompress its
    /// `payload` and pass the result to `Records::new`.
    #[must_use]
    pub fn records(&self) -> Option<Records<'a>> {
        (self.flags() & CODEC_MASK == 0).then(|| Records::new(self.payload(), self.record_count()))
    }

    /// A record's timestamp: the max timestamp for LogAppendTime, otherwise the base timestamp plus `delta`.
    #[must_use]
    pub fn record_timestamp(&self, delta: i64) -> Timestamp {
        match self.timestamp_type() {
            TimestampType::LogAppendTime => self.max_timestamp(),
            TimestampType::CreateTime => Timestamp(self.base_timestamp().0.wrapping_add(delta)),
        }
    }

    fn flags(&self) -> u8 {
        self.bytes[ATTRIBUTES_AT + 1]
    }

    fn i32_at(&self, at: usize) -> i32 {
        i32::from_be_bytes(array(self.bytes, at))
    }

    fn i64_at(&self, at: usize) -> i64 {
        i64::from_be_bytes(array(self.bytes, at))
    }
}

impl std::fmt::Debug for BatchView<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BatchView")
            .field("base_offset", &self.base_offset())
            .field("last_offset", &self.last_offset())
            .field("total_len", &self.total_len())
            .field("leader_epoch", &self.leader_epoch())
            .field("attributes", &self.attributes())
            .field("producer_id", &self.producer_id())
            .field("producer_epoch", &self.producer_epoch())
            .field("base_sequence", &self.base_sequence())
            .field("record_count", &self.record_count())
            .field("max_timestamp", &self.max_timestamp())
            .finish_non_exhaustive()
    }
}

/// Iterates over consecutive batches of format 2. At an incomplete or invalid batch it yields one error and
/// ends; `position` is then the start of that batch.
#[derive(Clone, Debug)]
pub struct Batches<'a> {
    bytes: &'a [u8],
    position: usize,
    failed: bool,
}

impl<'a> Batches<'a> {
    #[must_use]
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, position: 0, failed: false }
    }

    /// The total size of the batches yielded so far.
    #[must_use]
    pub fn position(&self) -> usize {
        self.position
    }
}

impl<'a> Iterator for Batches<'a> {
    type Item = Result<BatchView<'a>, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.failed || self.position == self.bytes.len() {
            return None;
        }
        let batch = BatchView::parse(&self.bytes[self.position..]);
        match &batch {
            Ok(view) => self.position += view.total_len(),
            Err(_) => self.failed = true,
        }
        Some(batch)
    }
}

/// Writes base offset and leader epoch into the batch at the front of `bytes`. The checksum does not cover
/// them.
///
/// # Panics
/// When `bytes` is shorter than a header: parse first.
#[inline]
pub fn stamp(bytes: &mut [u8], base_offset: Offset, leader_epoch: LeaderEpoch) {
    assert!(bytes.len() >= BATCH_OVERHEAD, "a batch was parsed here");
    bytes[..8].copy_from_slice(&base_offset.0.to_be_bytes());
    bytes[LEADER_EPOCH_AT..LEADER_EPOCH_AT + 4].copy_from_slice(&leader_epoch.0.to_be_bytes());
}

/// Sets the max timestamp and timestamp type, and updates the CRC. `bytes` must be exactly one batch. If both
/// fields already match, nothing changes; otherwise unknown attribute bits are cleared, as in Kafka.
///
/// # Panics
/// When `bytes` is shorter than a header: parse first.
pub fn set_max_timestamp(bytes: &mut [u8], timestamp_type: TimestampType, max_timestamp: Timestamp) {
    assert!(bytes.len() >= BATCH_OVERHEAD, "a batch was parsed here");
    let view = BatchView { bytes };
    if view.timestamp_type() == timestamp_type && view.max_timestamp() == max_timestamp {
        return;
    }
    let kept = view.flags() & (CODEC_MASK | TRANSACTIONAL_BIT | CONTROL_BIT | DELETE_HORIZON_BIT);
    bytes[ATTRIBUTES_AT] = 0;
    bytes[ATTRIBUTES_AT + 1] = kept | timestamp_bit(timestamp_type);
    bytes[MAX_TIMESTAMP_AT..MAX_TIMESTAMP_AT + 8].copy_from_slice(&max_timestamp.0.to_be_bytes());
    put_crc(bytes);
}

/// Sets the producer id, epoch and base sequence, and updates the CRC. `bytes` must be exactly one batch.
///
/// # Panics
/// When `bytes` is shorter than a header: parse first.
pub fn set_producer(bytes: &mut [u8], id: ProducerId, epoch: ProducerEpoch, base_sequence: i32) {
    assert!(bytes.len() >= BATCH_OVERHEAD, "a batch was parsed here");
    bytes[PRODUCER_ID_AT..PRODUCER_EPOCH_AT].copy_from_slice(&id.0.to_be_bytes());
    bytes[PRODUCER_EPOCH_AT..BASE_SEQUENCE_AT].copy_from_slice(&epoch.0.to_be_bytes());
    bytes[BASE_SEQUENCE_AT..COUNT_AT].copy_from_slice(&base_sequence.to_be_bytes());
    put_crc(bytes);
}

/// Computes the CRC of `bytes`, which must be exactly one batch. Returns 0 if it is shorter than a header.
#[must_use]
pub fn batch_crc(bytes: &[u8]) -> u32 {
    if bytes.len() < BATCH_OVERHEAD { 0 } else { crate::crc::crc32c(&bytes[ATTRIBUTES_AT..]) }
}

/// The fields for writing a header. The length and the CRC are computed from the bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HeaderFields {
    pub base_offset: Offset,
    pub leader_epoch: LeaderEpoch,
    pub codec: Codec,
    pub timestamp_type: TimestampType,
    pub is_transactional: bool,
    pub is_control: bool,
    pub has_delete_horizon: bool,
    pub last_offset_delta: i32,
    pub base_timestamp: Timestamp,
    pub max_timestamp: Timestamp,
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    pub base_sequence: i32,
    pub record_count: i32,
}

impl HeaderFields {
    /// Writes the header over the first 61 bytes of `batch`, which already contains the records.
    pub(crate) fn put(&self, batch: &mut [u8]) {
        let length =
            i32::try_from(batch.len() - LOG_OVERHEAD).expect("the builder keeps a batch below 2 GiB");
        let mut flags = self.codec as u8 | timestamp_bit(self.timestamp_type);
        for (set, bit) in [
            (self.is_transactional, TRANSACTIONAL_BIT),
            (self.is_control, CONTROL_BIT),
            (self.has_delete_horizon, DELETE_HORIZON_BIT),
        ] {
            flags |= if set { bit } else { 0 };
        }
        let mut put = |at: usize, field: &[u8]| batch[at..at + field.len()].copy_from_slice(field);
        put(0, &self.base_offset.0.to_be_bytes());
        put(LENGTH_AT, &length.to_be_bytes());
        put(LEADER_EPOCH_AT, &self.leader_epoch.0.to_be_bytes());
        put(MAGIC_AT, &[2]);
        put(ATTRIBUTES_AT, &[0, flags]);
        put(LAST_OFFSET_DELTA_AT, &self.last_offset_delta.to_be_bytes());
        put(BASE_TIMESTAMP_AT, &self.base_timestamp.0.to_be_bytes());
        put(MAX_TIMESTAMP_AT, &self.max_timestamp.0.to_be_bytes());
        put(PRODUCER_ID_AT, &self.producer_id.0.to_be_bytes());
        put(PRODUCER_EPOCH_AT, &self.producer_epoch.0.to_be_bytes());
        put(BASE_SEQUENCE_AT, &self.base_sequence.to_be_bytes());
        put(COUNT_AT, &self.record_count.to_be_bytes());
        put_crc(batch);
    }
}

/// Adds `by` to `sequence`, wrapping from 2^31-1 to 0.
pub(crate) fn increment_sequence(sequence: i32, by: i32) -> i32 {
    if sequence > i32::MAX.wrapping_sub(by) {
        by.wrapping_sub(i32::MAX.wrapping_sub(sequence)).wrapping_sub(1)
    } else {
        sequence.wrapping_add(by)
    }
}

fn timestamp_bit(timestamp_type: TimestampType) -> u8 {
    match timestamp_type {
        TimestampType::CreateTime => 0,
        TimestampType::LogAppendTime => LOG_APPEND_TIME_BIT,
    }
}

fn put_crc(batch: &mut [u8]) {
    let crc = crate::crc::crc32c(&batch[ATTRIBUTES_AT..]);
    batch[CRC_AT..CRC_AT + 4].copy_from_slice(&crc.to_be_bytes());
}

fn array<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    bytes[at..at + N].try_into().expect("the slice has N bytes")
}
