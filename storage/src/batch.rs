//! The batch header fields that locate a record batch, parsed from bytes or supplied by validation.
//!
//! Reads all three formats, since formats 0 and 1 are still found on disk. Knows nothing of records beyond
//! the first one of a control batch.
//!
//! Invariants:
//! - Nothing here trusts a length: every field is checked against the bytes given.
//! - In formats 0 and 1 the offset in a message set's header is its last offset; in format 2 it is the first.

use protocol::records::{EndTxnMarker, Record};
use protocol::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};

/// The size of the offset and length fields that start a batch of any format.
pub const PREFIX_BYTES: usize = 12;
/// Bytes needed to read a batch's magic.
pub const FORMAT_BYTES: usize = MAGIC_AT + 1;
/// Bytes needed to read a batch's offsets and size, in any format.
pub const EXTENT_BYTES: usize = 27;
/// The header of a format 2 batch.
pub const HEADER_BYTES: usize = 61;
/// The smallest message of format 0: prefix, checksum, magic, attributes, null key, null value.
pub const OLD_BYTES_MIN: usize = PREFIX_BYTES + 14;
pub const NO_SEQUENCE: i32 = -1;

const MAGIC_AT: usize = 16;
const ATTRIBUTES_AT: usize = 21;
const LAST_DELTA_AT: usize = 23;
const MAX_TIMESTAMP_AT: usize = 35;
const PRODUCER_ID_AT: usize = 43;
const PRODUCER_EPOCH_AT: usize = 51;
const BASE_SEQUENCE_AT: usize = 53;
const COUNT_AT: usize = 57;
const EPOCH_AT: usize = 12;
const CRC_AT: usize = 17;

const TRANSACTIONAL: i16 = 1 << 4;
const CONTROL: i16 = 1 << 5;
const DELETE_HORIZON: i16 = 1 << 6;
const APPEND_TIME: i16 = 1 << 3;

/// The outcome of a transaction, as recorded in its marker.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Marker {
    /// True for COMMIT, false for ABORT.
    pub commit: bool,
    /// Epoch of the coordinator that wrote it.
    pub coordinator_epoch: i32,
}

/// The header fields that the log needs for an append.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BatchInfo {
    /// Last offset minus first offset; one less than the number of records in a fresh batch.
    pub last_offset_delta: i32,
    /// The largest timestamp of its records.
    pub max_timestamp: Timestamp,
    /// -1 unless idempotent or transactional.
    pub producer_id: ProducerId,
    /// -1 unless idempotent or transactional.
    pub producer_epoch: ProducerEpoch,
    /// -1 if the producer is not idempotent, and always -1 in a control batch.
    pub base_sequence: i32,
    /// Part of a transaction, markers included.
    pub transactional: bool,
    pub control: bool,
    /// The transaction marker a control batch holds.
    pub marker: Option<Marker>,
    /// Whether the timestamp type is LogAppendTime.
    pub append_time: bool,
}

impl BatchInfo {
    /// The sequence of the last record; wraps from the largest to 0.
    #[must_use]
    pub fn last_sequence(&self) -> i32 {
        if self.base_sequence == NO_SEQUENCE {
            NO_SEQUENCE
        } else {
            add_sequence(self.base_sequence, self.last_offset_delta)
        }
    }

    /// Parses a whole format 2 batch; `None` if its length field does not match. Checks no CRC.
    #[must_use]
    #[inline]
    pub fn parse(batch: &[u8]) -> Option<Self> {
        let header = Header::parse(batch).ok()?;
        (header.magic == 2 && header.size as usize == batch.len()).then(|| header.info(batch))
    }
}

/// Adds `delta` to `sequence`, wrapping from `i32::MAX` to 0.
#[must_use]
pub fn add_sequence(sequence: i32, delta: i32) -> i32 {
    (i64::from(sequence) + i64::from(delta)).rem_euclid(SEQUENCES) as i32
}

/// The sequence `delta` before `sequence`, wrapping from 0 to `i32::MAX`.
#[must_use]
pub fn sub_sequence(sequence: i32, delta: i32) -> i32 {
    (i64::from(sequence) - i64::from(delta)).rem_euclid(SEQUENCES) as i32
}

const SEQUENCES: i64 = 1 << 31;

/// Why a batch header cannot be parsed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Broken {
    /// The header needs this many bytes, counted from the start of the batch.
    Short(usize),
    /// No batch begins here.
    Invalid,
}

/// The offsets and size of a batch of any format.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BatchBounds {
    pub magic: u8,
    /// The first offset in format 2. In formats 0 and 1 it is the last offset, the only one in the header.
    pub base: Offset,
    pub last: Offset,
    /// The total size on disk, in bytes.
    pub size: u32,
}

impl BatchBounds {
    /// Parses the batch at the start of `bytes`. If there are too few, the error has the number needed.
    #[inline]
    pub fn parse(bytes: &[u8]) -> Result<Self, Broken> {
        if bytes.len() < FORMAT_BYTES {
            return Err(Broken::Short(EXTENT_BYTES));
        }
        let base = i64_at(bytes, 0);
        let length = i32_at(bytes, 8);
        let magic = bytes[MAGIC_AT];
        let size_min = if magic == 2 { HEADER_BYTES } else { OLD_BYTES_MIN };
        let Ok(length) = u32::try_from(length) else { return Err(Broken::Invalid) };
        let size = length.saturating_add(PREFIX_BYTES as u32);
        if magic > 2 || base < 0 || (size as usize) < size_min || size > i32::MAX as u32 {
            return Err(Broken::Invalid);
        }
        let last = if magic == 2 {
            if bytes.len() < EXTENT_BYTES {
                return Err(Broken::Short(EXTENT_BYTES));
            }
            let delta = i32_at(bytes, LAST_DELTA_AT);
            if delta < 0 {
                return Err(Broken::Invalid);
            }
            base.checked_add(i64::from(delta)).ok_or(Broken::Invalid)?
        } else {
            base
        };
        // The next offset must not overflow.
        if last == i64::MAX {
            return Err(Broken::Invalid);
        }
        Ok(Self { magic, base: Offset(base), last: Offset(last), size })
    }
}

/// The header of a batch of any format.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Header {
    pub magic: u8,
    /// As in [`BatchBounds::base`].
    pub base: Offset,
    pub last: Offset,
    /// The total size on disk, in bytes.
    pub size: u32,
    /// Leader epoch; none in formats 0 and 1.
    pub epoch: LeaderEpoch,
    /// Largest timestamp; none in format 0.
    pub max_timestamp: Timestamp,
    /// Attribute bits.
    pub attributes: i16,
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    /// The first sequence.
    pub base_sequence: i32,
    /// The header's record count; 1 in formats 0 and 1.
    pub count: i32,
}

impl Header {
    /// Reads the header of the batch that begins at `bytes`; they may end before the batch does.
    #[inline]
    pub fn parse(bytes: &[u8]) -> Result<Self, Broken> {
        let BatchBounds { magic, base, last, size } = BatchBounds::parse(bytes)?;
        let mut header = Self {
            magic,
            base,
            last,
            size,
            epoch: LeaderEpoch::NONE,
            max_timestamp: Timestamp::NONE,
            attributes: 0,
            producer_id: ProducerId::NONE,
            producer_epoch: ProducerEpoch::NONE,
            base_sequence: NO_SEQUENCE,
            count: 1,
        };
        if magic == 2 {
            if bytes.len() < HEADER_BYTES {
                return Err(Broken::Short(HEADER_BYTES));
            }
            header.epoch = LeaderEpoch(i32_at(bytes, EPOCH_AT));
            header.attributes = i16_at(bytes, ATTRIBUTES_AT);
            header.max_timestamp = Timestamp(i64_at(bytes, MAX_TIMESTAMP_AT));
            header.producer_id = ProducerId(i64_at(bytes, PRODUCER_ID_AT));
            header.producer_epoch = ProducerEpoch(i16_at(bytes, PRODUCER_EPOCH_AT));
            header.base_sequence = i32_at(bytes, BASE_SEQUENCE_AT);
            header.count = i32_at(bytes, COUNT_AT);
        } else {
            if bytes.len() < OLD_BYTES_MIN {
                return Err(Broken::Short(OLD_BYTES_MIN));
            }
            header.attributes = i16::from(bytes[MAGIC_AT + 1]);
            if magic == 1 {
                header.max_timestamp = Timestamp(i64_at(bytes, MAGIC_AT + 2));
            }
        }
        Ok(header)
    }

    /// Whether the stored CRC matches. False if `batch` is not exactly the whole batch.
    #[must_use]
    pub fn crc_matches(&self, batch: &[u8]) -> bool {
        batch.len() == self.size as usize
            && self.crc_append(0, &batch[self.checked_from()..]) == self.stored_crc(batch)
    }

    /// Whether corruption has raised the base offset, which no CRC covers. That is the case if this batch
    /// overlaps `next`, but its records would fit between `expected`, the previous batch's end offset, and
    /// `next`. A real offset gap is never followed by an overlap.
    #[must_use]
    pub fn is_raised(&self, expected: Offset, next: &Self) -> bool {
        next.base <= self.last && expected.0.saturating_add(self.last.0 - self.base.0) < next.base.0
    }

    /// The position in the batch where CRC coverage starts.
    #[must_use]
    pub fn checked_from(&self) -> usize {
        if self.magic == 2 { ATTRIBUTES_AT } else { MAGIC_AT }
    }

    /// Extends the running checksum `crc`, which starts at 0, over `bytes`.
    #[must_use]
    pub fn crc_append(&self, crc: u32, bytes: &[u8]) -> u32 {
        if self.magic == 2 { protocol::crc::crc32c_append(crc, bytes) } else { crc32_append(crc, bytes) }
    }

    /// The CRC stored in the batch; `batch` must contain at least the header.
    #[must_use]
    pub fn stored_crc(&self, batch: &[u8]) -> u32 {
        i32_at(batch, if self.magic == 2 { CRC_AT } else { PREFIX_BYTES }) as u32
    }

    #[must_use]
    pub fn transactional(&self) -> bool {
        self.magic == 2 && self.attributes & TRANSACTIONAL != 0
    }

    #[must_use]
    pub fn control(&self) -> bool {
        self.magic == 2 && self.attributes & CONTROL != 0
    }

    /// Whether a cleaner has removed records from this batch, or has set the time at which it will.
    #[must_use]
    pub fn is_compacted(&self) -> bool {
        self.magic == 2
            && (self.attributes & DELETE_HORIZON != 0 || i64::from(self.count) <= self.last.0 - self.base.0)
    }

    /// The fields needed for an append. `batch` is the whole batch, and is read only for a transaction
    /// marker.
    #[inline]
    #[must_use]
    pub fn info(&self, batch: &[u8]) -> BatchInfo {
        let marker = if self.control() && self.transactional() && self.count > 0 {
            batch.get(HEADER_BYTES..).and_then(read_marker)
        } else {
            None
        };
        BatchInfo {
            last_offset_delta: (self.last.0 - self.base.0) as i32,
            max_timestamp: self.max_timestamp,
            producer_id: self.producer_id,
            producer_epoch: self.producer_epoch,
            base_sequence: self.base_sequence,
            transactional: self.transactional(),
            control: self.control(),
            marker,
            append_time: self.attributes & APPEND_TIME != 0,
        }
    }
}

/// The transaction marker in the records of a control batch, which are never compressed.
fn read_marker(records: &[u8]) -> Option<Marker> {
    let record = Record::parse(records).ok()?;
    let EndTxnMarker { commit, coordinator_epoch } = EndTxnMarker::parse(record.key, record.value)?;
    Some(Marker { commit, coordinator_epoch })
}

#[inline]
fn i16_at(bytes: &[u8], at: usize) -> i16 {
    i16::from_be_bytes(bytes[at..at + 2].try_into().expect("the slice has two bytes"))
}

#[inline]
fn i32_at(bytes: &[u8], at: usize) -> i32 {
    i32::from_be_bytes(bytes[at..at + 4].try_into().expect("the slice has four bytes"))
}

#[inline]
fn i64_at(bytes: &[u8], at: usize) -> i64 {
    i64::from_be_bytes(bytes[at..at + 8].try_into().expect("the slice has eight bytes"))
}

/// The CRC of formats 0 and 1 (IEEE 802.3, reflected). Processes eight bytes per step, because old segments
/// are read in bulk too.
fn crc32_append(crc: u32, bytes: &[u8]) -> u32 {
    let mut crc = !crc;
    let (chunks, rest) = bytes.as_chunks::<8>();
    for chunk in chunks {
        let mixed = u64::from_le_bytes(*chunk) ^ u64::from(crc);
        crc = (0..8)
            .fold(0, |crc, place| crc ^ CRC32_TABLES[7 - place][((mixed >> (8 * place)) & 0xff) as usize]);
    }
    for byte in rest {
        crc = (crc >> 8) ^ CRC32_TABLES[0][((crc ^ u32::from(*byte)) & 0xff) as usize];
    }
    !crc
}

/// Table `n` has the CRC contribution of a byte that is followed by `n` more bytes.
static CRC32_TABLES: [[u32; 256]; 8] = {
    let mut tables = [[0; 256]; 8];
    let mut index = 0;
    while index < 256 {
        let mut crc = index as u32;
        let mut bit = 0;
        while bit < 8 {
            crc = if crc & 1 == 1 { (crc >> 1) ^ 0xedb8_8320 } else { crc >> 1 };
            bit += 1;
        }
        tables[0][index] = crc;
        index += 1;
    }
    let mut table = 1;
    while table < 8 {
        let mut index = 0;
        while index < 256 {
            let before = tables[table - 1][index];
            tables[table][index] = (before >> 8) ^ tables[0][(before & 0xff) as usize];
            index += 1;
        }
        table += 1;
    }
    tables
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequences_wrap_as_kafka_wraps_them() {
        assert_eq!(add_sequence(i32::MAX, 1), 0);
        assert_eq!(add_sequence(i32::MAX - 2, 4), 1);
        assert_eq!(add_sequence(5, 3), 8);
        assert_eq!(sub_sequence(0, 1), i32::MAX);
        assert_eq!(sub_sequence(1, 4), i32::MAX - 2);
        for (sequence, delta) in [(0, 0), (i32::MAX, i32::MAX), (7, 100), (i32::MAX - 1, 1)] {
            assert_eq!(sub_sequence(add_sequence(sequence, delta), delta), sequence);
        }
    }

    #[test]
    fn legacy_crc_is_ieee_crc32() {
        for cut in 0..9 {
            let (front, rest) = b"123456789".split_at(cut);
            assert_eq!(crc32_append(crc32_append(0, front), rest), 0xcbf4_3926);
        }
    }

    #[test]
    fn header_parser_does_not_panic_on_random_bytes() {
        let mut rng = protocol::Rng::new(3);
        let mut bytes = [0u8; 96];
        for _ in 0..20_000 {
            rng.fill(&mut bytes);
            bytes[16] = rng.below(4) as u8;
            if rng.one_in(2) {
                bytes[8..12].copy_from_slice(&(rng.below(100) as i32).to_be_bytes());
                bytes[0] = 0;
            }
            let cut = rng.below(97) as usize;
            if let Ok(header) = Header::parse(&bytes[..cut]) {
                let whole = &bytes[..cut.min(header.size as usize)];
                let _ = header.crc_matches(whole);
                let _ = header.info(whole);
            }
            let _ = read_marker(&bytes[..cut]);
        }
    }
}
