//! Splits fetched bytes into batches, and decodes a batch into the entries that match a query.
//!
//! Invariants:
//! - a batch that cannot be decoded becomes an error entry, and costs no other batch;
//! - one batch is decompressed at a time, to at most `DECOMPRESSED_BYTES_MAX`.

use super::Query;
use super::entry::{Entry, Origin, Payload, Record};
use client::Aborted;
use protocol::compress::{Codec, DecompressError, Scratch, decompress};
use protocol::records::{
    BatchError, BatchView, ControlType, Header, Headers, LegacyError, LegacyMessage, MixedBatch, Records,
    TimestampType, peek_header,
};
use std::collections::VecDeque;
use std::ops::Range;

const DECOMPRESSED_BYTES_MAX: u64 = 32 << 20;
const HEADERS_COUNT_MAX: usize = 100;
const HEADER_NAME_BYTES_MAX: usize = 256;

#[derive(Debug)]
pub struct Batch<'a> {
    /// The offset after its last record.
    pub end: i64,
    /// The base offset. For a v0 or v1 batch, the end offset of the previous batch.
    pub start: i64,
    content: Result<MixedBatch<'a>, String>,
    is_aborted: bool,
}

/// The whole batches of a fetch from `from`.
pub fn split(mut bytes: &[u8], from: i64, mut aborted: Aborted) -> Vec<Batch<'_>> {
    let mut batches: Vec<Batch<'_>> = Vec::new();
    loop {
        let next = batches.last().map_or(from, |batch| batch.end);
        let head = match peek_header(bytes) {
            Ok(head) if head.total_len <= bytes.len() => head,
            Ok(_) | Err(BatchError::Torn { .. }) => return batches,
            Err(error) => {
                let content = Err(format!("The batch is corrupt: {error}."));
                batches.push(Batch { start: next, end: next.saturating_add(1), content, is_aborted: false });
                return batches;
            }
        };
        let (own, rest) = bytes.split_at(head.total_len);
        bytes = rest;
        let parsed = MixedBatch::parse(own).map_err(describe);
        let start = if head.magic == 2 { head.base_offset.0 } else { next };
        let mut end = parsed.as_ref().map_or(head.base_offset, MixedBatch::last_offset).plus(1).0;
        let content = parsed.clone().and_then(|batch| {
            batch.check_crc().map(|()| batch).map_err(|error| describe(LegacyError::Batch(error)))
        });
        // After a CRC failure the batch's last offset may be corrupt too. It is used only if it matches the
        // record count.
        if let (Ok(MixedBatch::V2(batch)), Err(_)) = (&parsed, &content)
            && i64::from(batch.last_offset_delta()) + 1 != i64::from(batch.record_count())
        {
            end = peek_header(rest).map_or(start, |next| next.base_offset.0);
        }
        let is_aborted = matches!(&content, Ok(MixedBatch::V2(batch)) if aborted.has(batch));
        batches.push(Batch { start, end: end.max(next.saturating_add(1)), content, is_aborted });
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Scanned {
    pub records: usize,
    /// The size in bytes after decompression.
    pub bytes: usize,
    /// The memory of the matches, which for many small headers is far more than their bytes.
    pub held_bytes: usize,
}

pub struct Decoder<'a> {
    pub query: &'a Query,
    pub scanned: Scanned,
    scratch: Scratch,
    buffer: Vec<u8>,
}

/// The part of a batch to decode.
pub struct Selection {
    pub partition: i32,
    pub offsets: Range<i64>,
    pub last_stable_offset: i64,
    pub count_max: usize,
}

/// The first matches in a batch, or the last ones when reading backwards.
struct Matches<'a> {
    query: &'a Query,
    wanted: &'a Selection,
    entries: VecDeque<Entry>,
    /// The offset after the last record that was decoded.
    next: i64,
    record_count: usize,
}

impl<'a> Decoder<'a> {
    pub fn new(query: &'a Query) -> Self {
        Self { query, scanned: Scanned::default(), scratch: Scratch::new(), buffer: Vec::new() }
    }

    /// Returns the matching entries in offset order.
    pub fn decode(&mut self, batch: &Batch<'_>, wanted: &Selection) -> VecDeque<Entry> {
        let next = batch.start.max(wanted.offsets.start);
        let mut matches =
            Matches { query: self.query, wanted, entries: VecDeque::new(), next, record_count: 0 };
        self.buffer.clear();
        let result = match &batch.content {
            Ok(MixedBatch::V2(view)) => self.decode_v2(view, batch.is_aborted, &mut matches),
            Ok(MixedBatch::Old(message)) => self.decode_old(message, &mut matches),
            Err(message) => Err(message.clone()),
        };
        let offsets = matches.next..batch.end.min(wanted.offsets.end);
        if let (Err(message), false) = (result, offsets.is_empty()) {
            matches.push(Entry { partition: wanted.partition, offsets, content: Err(message) });
        }
        self.scanned.records += matches.record_count;
        self.scanned.held_bytes += matches.entries.iter().map(Entry::size).sum::<usize>();
        self.scanned.bytes += batch.content.as_ref().map_or(0, MixedBatch::total_len).max(self.buffer.len());
        matches.entries
    }

    fn decode_v2(
        &mut self,
        batch: &BatchView<'_>,
        is_aborted: bool,
        matches: &mut Matches<'_>,
    ) -> Result<(), String> {
        if batch.record_count() == 0 || ((is_aborted || batch.is_control()) && !self.query.with_uncommitted) {
            return Ok(());
        }
        let codec =
            batch.codec().map_err(|id| format!("The batch has the unknown compression type {id}."))?;
        let mut payload = batch.payload();
        if codec != Codec::None {
            decompress(codec, 2, payload, DECOMPRESSED_BYTES_MAX, &mut self.scratch, &mut self.buffer)
                .map_err(|error| describe(LegacyError::Decompress(error)))?;
            payload = &self.buffer;
        }
        let is_open = batch.base_offset().0 >= matches.wanted.last_stable_offset;
        for record in Records::new(payload, batch.record_count()) {
            let record =
                record.map_err(|error| format!("A record of the batch is malformed ({error:?})."))?;
            let transaction = match batch.is_control().then(|| ControlType::of_key(record.key)) {
                Some(Some(ControlType::Commit)) => Some("commit_marker"),
                Some(Some(ControlType::Abort)) => Some("abort_marker"),
                Some(_) => continue,
                None if !batch.is_transactional() => None,
                None if is_aborted => Some("aborted"),
                None if is_open => Some("open"),
                None => Some("committed"),
            };
            let is_append_time = batch.timestamp_type() == TimestampType::LogAppendTime;
            let origin = Origin { is_append_time, codec, producer_id: batch.producer_id().0, transaction };
            let offset = batch.base_offset().plus(record.offset_delta.into()).0;
            let timestamp = batch.record_timestamp(record.timestamp_delta).0;
            if !matches.offer(offset, timestamp, record.key, record.value, Some(record.headers()), origin) {
                break;
            }
        }
        Ok(())
    }

    fn decode_old(&mut self, message: &LegacyMessage<'_>, matches: &mut Matches<'_>) -> Result<(), String> {
        let origin = Origin {
            is_append_time: message.timestamp_type() == Some(TimestampType::LogAppendTime),
            codec: message.codec().unwrap_or(Codec::None),
            producer_id: -1,
            transaction: None,
        };
        for record in
            message.records(DECOMPRESSED_BYTES_MAX, &mut self.scratch, &mut self.buffer).map_err(describe)?
        {
            if !matches.offer(record.offset.0, record.timestamp.0, record.key, record.value, None, origin) {
                break;
            }
        }
        Ok(())
    }
}

impl Matches<'_> {
    /// Returns whether later records of the batch are of interest.
    fn offer(
        &mut self,
        offset: i64,
        timestamp: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: Option<Headers<'_>>,
        origin: Origin,
    ) -> bool {
        if offset < self.next || offset >= self.wanted.offsets.end {
            return offset < self.next;
        }
        self.next = offset + 1;
        self.record_count += 1;
        let all = headers.into_iter().flatten();
        if self.query.filter.matches(key, value, all.clone()) {
            let size_max = self.query.payload_bytes_max;
            // The values of all headers share one bound.
            let mut bytes_left = size_max;
            let shown = all.take(HEADERS_COUNT_MAX).map(|Header { key, value }| {
                let payload = value.map(|bytes| Payload::new(bytes, bytes_left));
                bytes_left = bytes_left.saturating_sub(value.map_or(0, <[u8]>::len));
                (Payload::new(key, HEADER_NAME_BYTES_MAX), payload)
            });
            let record = Record {
                timestamp,
                key: key.map(|bytes| Payload::new(bytes, size_max)),
                value: value.map(|bytes| Payload::new(bytes, size_max)),
                headers: shown.collect(),
                header_count: headers.map_or(0, |headers| headers.len()),
                origin,
            };
            self.push(Entry {
                partition: self.wanted.partition,
                offsets: offset..self.next,
                content: Ok(record),
            });
        }
        self.query.is_backward() || self.entries.len() < self.wanted.count_max
    }

    fn push(&mut self, entry: Entry) {
        if self.entries.len() == self.wanted.count_max {
            self.entries.pop_front();
        }
        self.entries.push_back(entry);
    }
}

fn describe(error: LegacyError) -> String {
    match error {
        LegacyError::Batch(error) => format!("The batch is corrupt: {error}."),
        LegacyError::Decompress(DecompressError::Budget) => {
            format!(
                "The batch decompresses to more than the console's limit of {} MiB.",
                DECOMPRESSED_BYTES_MAX >> 20
            )
        }
        LegacyError::Decompress(DecompressError::Corrupt) => "The batch cannot be decompressed.".to_owned(),
        _ => "The batch is malformed.".to_owned(),
    }
}
