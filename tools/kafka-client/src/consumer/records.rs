//! Iterates over the records of one partition in a Fetch response.
//!
//! Invariants:
//! - control batches are always skipped, and aborted records are skipped under `read_committed`;
//! - one batch is decompressed at a time, and a record is copied only if it is compressed or in a legacy
//!   format.

use crate::failure::{ErrorKind, Exception};
use client::{Aborted, FetchedRecord, decode_records};
use protocol::compress::{Codec, Scratch, decompress};
use protocol::records::{BatchError, Headers, LegacyError, MixedBatch, Record, TimestampType};
use protocol::{Offset, ProducerId, Timestamp};

/// The maximum size of a decompressed batch.
const DECOMPRESSED_SIZE_MAX: u64 = 1 << 30;

/// The fetched records of one partition.
#[derive(Debug)]
pub struct Fetched {
    pub topic: String,
    pub partition: i32,
    bytes: Vec<u8>,
    /// Where the next batch begins.
    at: usize,
    /// Records before this offset precede the fetch offset, or have been returned.
    next: Offset,
    aborted: Aborted,
    batch: Option<Batch>,
    /// The records of a legacy batch, in reverse order.
    old: Vec<FetchedRecord>,
    decompressed: Vec<u8>,
    scratch: Scratch,
}

/// The batch that is being iterated.
#[derive(Clone, Copy, Debug)]
struct Batch {
    /// The position of the next record: in `bytes`, or in `decompressed` if `is_compressed`.
    at: usize,
    end: usize,
    is_compressed: bool,
    left: i32,
    base_offset: Offset,
    next_offset: Offset,
    base_timestamp: Timestamp,
    /// Set if the timestamp type is LogAppendTime.
    append_time: Option<Timestamp>,
}

impl Batch {
    /// Advances past one record of `size` bytes.
    fn advance(self, size: usize) -> Self {
        Self { at: self.at + size, left: self.left - 1, ..self }
    }
}

#[derive(Clone, Copy, Debug)]
pub struct ConsumerRecord<'a> {
    pub offset: i64,
    pub timestamp: i64,
    /// `None` in message format v0.
    pub timestamp_type: Option<TimestampType>,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    pub headers: Option<Headers<'a>>,
    /// Only in a share group; the first delivery is 1.
    pub delivery_count: Option<i16>,
}

impl Fetched {
    pub fn new(
        topic: String,
        partition: i32,
        bytes: Vec<u8>,
        from: Offset,
        aborted: Vec<(Offset, ProducerId)>,
    ) -> Self {
        Self {
            topic,
            partition,
            bytes,
            at: 0,
            next: from,
            aborted: Aborted::new(aborted),
            batch: None,
            old: Vec::new(),
            decompressed: Vec::new(),
            scratch: Scratch::new(),
        }
    }

    /// The offset after the last returned or skipped record.
    #[must_use]
    pub fn position(&self) -> i64 {
        self.next.0
    }

    /// The offset after the last complete batch, which is the next fetch offset.
    #[must_use]
    pub fn end(&self) -> Offset {
        let mut rest = &self.bytes[self.at..];
        let mut end = self.next;
        while let Ok(batch) = MixedBatch::parse(rest) {
            rest = &rest[batch.total_len()..];
            end = end.max(batch.last_offset().plus(1));
        }
        end
    }

    pub fn next_record(&mut self) -> Result<Option<ConsumerRecord<'_>>, Exception> {
        while self.old.is_empty() {
            match self.batch {
                Some(batch) if batch.left > 0 => break,
                Some(batch) => {
                    self.next = self.next.max(batch.next_offset);
                    self.batch = None;
                }
                None => {
                    if !self.open_next()? {
                        return Ok(None);
                    }
                }
            }
        }
        if let Some(record) = self.old.pop() {
            return Ok(Some(self.keep_old(record)));
        }
        let batch = self.batch.as_mut().expect("the loop ends with an open batch");
        let bytes = if batch.is_compressed { &self.decompressed } else { &self.bytes };
        let record =
            Record::parse(&bytes[batch.at..batch.end]).map_err(|why| fetch_error(format!("{why:?}")))?;
        let next = batch.base_offset.plus(i64::from(record.offset_delta) + 1);
        self.next = next;
        *batch = batch.advance(record.size);
        let timestamp = batch.base_timestamp.0.wrapping_add(record.timestamp_delta);
        Ok(Some(ConsumerRecord {
            offset: next.0 - 1,
            timestamp: batch.append_time.map_or(timestamp, |time| time.0),
            timestamp_type: Some(if batch.append_time.is_some() {
                TimestampType::LogAppendTime
            } else {
                TimestampType::CreateTime
            }),
            key: record.key,
            value: record.value,
            headers: Some(record.headers()),
            delivery_count: None,
        }))
    }

    fn record(&self, batch: &Batch) -> Result<Record<'_>, Exception> {
        let bytes = if batch.is_compressed { &self.decompressed } else { &self.bytes };
        Record::parse(&bytes[batch.at..batch.end]).map_err(|why| fetch_error(format!("{why:?}")))
    }

    /// Opens the next batch. Returns false if there is none.
    fn open_next(&mut self) -> Result<bool, Exception> {
        let bytes = &self.bytes[self.at..];
        let batch = match MixedBatch::parse(bytes) {
            // The broker may truncate the last batch at the fetch size limit.
            _ if bytes.is_empty() => return Ok(false),
            Err(LegacyError::Batch(BatchError::Torn { .. })) => return Ok(false),
            parsed => parsed.map_err(|why| fetch_error(format!("{why:?}")))?,
        };
        batch.check_crc().map_err(|why| fetch_error(format!("{why:?}")))?;
        let begin = self.at;
        self.at += batch.total_len();
        let view = match batch {
            MixedBatch::V2(view) => view,
            MixedBatch::Old(message) => {
                let (records, next) =
                    decode_records(message.bytes(), self.next).map_err(|why| fetch_error(why.to_string()))?;
                self.old = records;
                self.old.reverse();
                if self.old.is_empty() {
                    self.next = self.next.max(next);
                }
                return Ok(true);
            }
        };
        if self.aborted.has(&view) || view.is_control() || view.record_count() <= 0 {
            self.next = self.next.max(view.next_offset());
            return Ok(true);
        }
        let codec = view.codec().map_err(|id| fetch_error(format!("Unknown compression type id: {id}")))?;
        let is_compressed = codec != Codec::None;
        if is_compressed {
            self.decompressed.clear();
            decompress(
                codec,
                2,
                view.payload(),
                DECOMPRESSED_SIZE_MAX,
                &mut self.scratch,
                &mut self.decompressed,
            )
            .map_err(|why| fetch_error(format!("{why:?}")))?;
        }
        let header = view.total_len() - view.payload().len();
        let mut batch = Batch {
            at: if is_compressed { 0 } else { begin + header },
            end: if is_compressed { self.decompressed.len() } else { self.at },
            is_compressed,
            left: view.record_count(),
            base_offset: view.base_offset(),
            next_offset: view.next_offset(),
            base_timestamp: view.base_timestamp(),
            append_time: (view.timestamp_type() == TimestampType::LogAppendTime)
                .then(|| view.max_timestamp()),
        };
        // The first batch may begin before the fetch offset.
        while batch.left > 0 && batch.base_offset < self.next {
            let record = self.record(&batch)?;
            if batch.base_offset.plus(i64::from(record.offset_delta)) >= self.next {
                break;
            }
            batch = batch.advance(record.size);
        }
        self.batch = Some(batch);
        Ok(true)
    }

    /// Copies a legacy record into the buffer, so that the result can borrow from it.
    fn keep_old(&mut self, record: FetchedRecord) -> ConsumerRecord<'_> {
        self.next = record.offset.plus(1);
        self.decompressed.clear();
        let key_size = record.key.as_ref().map(Vec::len);
        self.decompressed.extend(record.key.unwrap_or_default());
        let value_at = self.decompressed.len();
        let has_value = record.value.is_some();
        self.decompressed.extend(record.value.unwrap_or_default());
        ConsumerRecord {
            offset: record.offset.0,
            timestamp: record.timestamp.0,
            timestamp_type: (record.timestamp.0 >= 0).then_some(TimestampType::CreateTime),
            key: key_size.map(|size| &self.decompressed[..size]),
            value: has_value.then(|| &self.decompressed[value_at..]),
            headers: None,
            delivery_count: None,
        }
    }
}

fn fetch_error(why: String) -> Exception {
    Exception::new(ErrorKind::Kafka, format!("Received exception when fetching: {why}"))
}
