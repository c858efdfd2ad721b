//! Iterates over the batches of a file by their headers. Records are read on demand.
//!
//! As in Kafka, a truncated last batch is skipped, and an impossible batch size is an exception.
//!
//! Invariant: memory holds only a header and a chunk of a body, or one batch and one record of bounded size.

use kafka_client::failure::{ErrorKind, Exception};
use protocol::compress::{Codec, Decompressor, Scratch};
use protocol::records::{BATCH_OVERHEAD, BatchView, HEAD_SIZE, LOG_OVERHEAD, LegacyMessage, Record};
use protocol::varint::{VARINT_SIZE_MAX, read_varint};
use protocol::{ErrorCode, Offset, Timestamp};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// The minimum length of a v0 message, which Kafka requires of every format here.
const LENGTH_MIN: i32 = 14;
/// How much of a body is read at once to compute its checksum.
const PIECE_SIZE: usize = 1 << 20;
/// A larger batch or record is not loaded. With its default heap, Kafka's script fails at a smaller size.
const OPENED_SIZE_MAX: usize = 512 << 20;

const LENGTH_AT: usize = 8;
const MAGIC_AT: usize = 16;
/// The v2 CRC covers the bytes from here on. Legacy CRCs start at the magic byte.
const CHECKED_AT: usize = 21;

/// A file of batches.
pub struct Segment {
    pub path: PathBuf,
    file: File,
    pub size: u64,
}

/// One batch, of which the header was read.
pub struct FileBatch<'s> {
    segment: &'s Segment,
    pub position: u64,
    pub size: u64,
    pub magic: i8,
    /// The header bytes. For v2 the length field is shortened, so that the header parses without the body.
    head: [u8; BATCH_OVERHEAD],
}

impl Segment {
    pub fn open(path: &Path) -> Result<Self, Exception> {
        let file = File::open(path).map_err(|why| super::read_error(path, &why))?;
        let size = file.metadata().map_err(|why| super::read_error(path, &why))?.len();
        Ok(Self { path: path.to_path_buf(), file, size })
    }

    /// The batches from `position` on that lie within `size` bytes.
    pub fn batches(&self, position: u64, size: u64) -> Result<FileBatches<'_>, Exception> {
        if position > self.size {
            let text = format!("Slice from position {position} exceeds end position of {}", self.describe());
            return Err(Exception::new(ErrorKind::IllegalArgument, text));
        }
        Ok(FileBatches { segment: self, position, end: position.saturating_add(size).min(self.size) })
    }

    fn describe(&self) -> String {
        format!("FileRecords(size={}, file={}, start=0, end=2147483647)", self.size, self.path.display())
    }

    fn read(&self, buffer: &mut [u8], position: u64) -> Result<(), Exception> {
        self.file.read_exact_at(buffer, position).map_err(|why| super::read_error(&self.path, &why))
    }
}

pub struct FileBatches<'s> {
    segment: &'s Segment,
    position: u64,
    end: u64,
}

impl<'s> FileBatches<'s> {
    /// The next complete batch.
    pub fn next_batch(&mut self) -> Result<Option<FileBatch<'s>>, Exception> {
        let position = self.position;
        let left = self.end - self.position;
        if left <= HEAD_SIZE as u64 {
            return Ok(None);
        }
        let mut head = [0; BATCH_OVERHEAD];
        let have = (self.segment.size - position).min(BATCH_OVERHEAD as u64) as usize;
        self.segment.read(&mut head[..have], position)?;
        let length = i32::from_be_bytes(head[LENGTH_AT..LENGTH_AT + 4].try_into().expect("four bytes"));
        if length < LENGTH_MIN {
            return Err(Exception::kafka(
                ErrorCode::CorruptMessage,
                format!(
                    "Found record size {length} smaller than minimum record overhead ({LENGTH_MIN}) in file {}.",
                    self.segment.path.display()
                ),
            ));
        }
        let size = length as u64 + LOG_OVERHEAD as u64;
        if size > left {
            return Ok(None);
        }
        let magic = head[MAGIC_AT] as i8;
        if magic >= 2 {
            head[MAGIC_AT] = 2;
            head[LENGTH_AT..LENGTH_AT + 4]
                .copy_from_slice(&((BATCH_OVERHEAD - LOG_OVERHEAD) as i32).to_be_bytes());
        }
        self.position += size;
        Ok(Some(FileBatch { segment: self.segment, position, size, magic, head }))
    }
}

impl FileBatch<'_> {
    /// The header of a batch of format 2.
    #[must_use]
    pub fn header(&self) -> BatchView<'_> {
        BatchView::parse(&self.head).expect("the length was set to that of the header")
    }

    /// In legacy formats the offset field holds the last offset.
    #[must_use]
    pub fn last_offset(&self) -> Offset {
        if self.magic >= 2 {
            self.header().last_offset()
        } else {
            Offset(i64::from_be_bytes(*self.head.first_chunk().expect("a header starts with the offset")))
        }
    }

    /// Reads a big-endian field from the header of a legacy message.
    #[must_use]
    pub fn old_field(&self, at: usize, size: usize) -> i64 {
        self.head[at..at + size].iter().fold(0, |value, &byte| value << 8 | i64::from(byte))
    }

    /// Whether the checksum is right.
    pub fn is_valid(&self) -> Result<bool, Exception> {
        if self.magic < 2 {
            return Ok(
                LegacyMessage::parse(&self.read_all()?).is_ok_and(|message| message.check_crc().is_ok())
            );
        }
        if self.size < BATCH_OVERHEAD as u64 {
            return Ok(false);
        }
        let mut piece = vec![0; PIECE_SIZE.min(self.size as usize)];
        let mut at = CHECKED_AT as u64;
        let mut crc = 0;
        while at < self.size {
            let size = (self.size - at).min(piece.len() as u64) as usize;
            self.segment.read(&mut piece[..size], self.position + at)?;
            crc = protocol::crc::crc32c_append(crc, &piece[..size]);
            at += size as u64;
        }
        Ok(crc == self.header().crc())
    }

    pub fn read_all(&self) -> Result<Vec<u8>, Exception> {
        if self.size > OPENED_SIZE_MAX as u64 {
            return Err(too_large(self.size));
        }
        let mut bytes = vec![0; self.size as usize];
        self.segment.read(&mut bytes, self.position)?;
        Ok(bytes)
    }
}

/// The records of a v2 batch, decompressed in chunks.
pub struct BatchRecords<'s, 'p> {
    decompressor: Decompressor<'s, 'p>,
    /// Decompressed bytes. The unread part begins at `at`.
    buffer: Vec<u8>,
    at: usize,
    left: i32,
}

impl<'s, 'p> BatchRecords<'s, 'p> {
    pub fn new(batch: &BatchView<'p>, scratch: &'s mut Scratch) -> Result<Self, Exception> {
        let codec = batch.codec().map_err(|id| {
            let text = format!("Unknown compression type id: {id}");
            Exception::new(ErrorKind::IllegalArgument, text)
        })?;
        Ok(Self {
            decompressor: Decompressor::new(scratch, codec, 2, batch.payload(), u64::MAX),
            buffer: Vec::new(),
            at: 0,
            left: batch.record_count(),
        })
    }

    /// The next record, or `None` after the header's record count.
    pub fn next_record(&mut self) -> Result<Option<Record<'_>>, Exception> {
        if self.left <= 0 {
            return Ok(None);
        }
        self.left -= 1;
        self.fill(VARINT_SIZE_MAX)?;
        let (size, prefix) = read_varint(&self.buffer[self.at..]).ok_or_else(invalid_record)?;
        let size = usize::try_from(size).map_err(|_| invalid_record())? + prefix;
        if size > OPENED_SIZE_MAX {
            return Err(too_large(size as u64));
        }
        self.fill(size)?;
        let begin = self.at;
        self.at += size;
        let record = self.buffer.get(begin..self.at).and_then(|bytes| Record::parse(bytes).ok());
        record.map(Some).ok_or_else(invalid_record)
    }

    /// Buffers at least `size` bytes, unless the batch ends first.
    fn fill(&mut self, size: usize) -> Result<(), Exception> {
        if self.buffer.len() - self.at >= size {
            return Ok(());
        }
        self.buffer.drain(..self.at);
        self.at = 0;
        while self.buffer.len() < size {
            let piece = self.decompressor.next_chunk().map_err(|_| {
                let text = "Failed to decompress record stream".to_string();
                Exception::new(ErrorKind::Kafka, text)
            })?;
            if piece.is_empty() {
                return Ok(());
            }
            self.buffer.extend_from_slice(piece);
        }
        Ok(())
    }
}

fn invalid_record() -> Exception {
    Exception::new(ErrorKind::MalformedRecord, "Found invalid record structure".to_string())
}

fn too_large(size: u64) -> Exception {
    let text = format!("{size} bytes are more than are opened at once ({OPENED_SIZE_MAX})");
    Exception::new(ErrorKind::OutOfMemory, text)
}

/// One record of formats 0 and 1.
pub struct OldFileRecord {
    pub offset: Offset,
    pub timestamp: Timestamp,
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub crc: u32,
    pub is_valid: bool,
}

/// The records of a v0 or v1 message: the message itself, or the inner messages of a compressed wrapper.
pub fn old_records(bytes: &[u8], scratch: &mut Scratch) -> Result<Vec<OldFileRecord>, Exception> {
    let broken = |_| invalid_record();
    let message = LegacyMessage::parse(bytes).map_err(broken)?;
    let is_wrapper = message.codec().map_err(|_| invalid_record())? != Codec::None;
    let mut unpacked = Vec::new();
    let records = message.records(OPENED_SIZE_MAX as u64, scratch, &mut unpacked).map_err(broken)?;
    let mut found: Vec<OldFileRecord> = records
        .map(|record| OldFileRecord {
            offset: record.offset,
            timestamp: record.timestamp,
            key: record.key.map(<[u8]>::to_vec),
            value: record.value.map(<[u8]>::to_vec),
            crc: 0,
            is_valid: false,
        })
        .collect();
    let mut rest = if is_wrapper { &unpacked[..] } else { bytes };
    for record in &mut found {
        let inner = LegacyMessage::parse(rest).map_err(broken)?;
        rest = &rest[inner.bytes().len()..];
        record.crc = inner.crc();
        record.is_valid = inner.check_crc().is_ok();
    }
    Ok(found)
}
