//! Splits fetched bytes into batches, and decodes a batch into the entries that match a query.
//!
//! Invariants:
//! - a batch that cannot be decoded becomes an error entry, and costs no other batch;
//! - one batch is decompressed at a time, to at most `DECOMPRESSED_BYTES_MAX`;
//! - a search can stop inside a batch in either direction, so records that are slow to decode cannot hold it.

use super::Query;
use super::entry::{Entry, Origin, Record, RecordView};
use crate::api::records::TransactionState;
use client::Aborted;
use decode::Detector;
use protocol::compress::{Codec, DecompressError, Scratch, decompress};
use protocol::records::{
    BatchError, BatchView, ControlType, LegacyError, LegacyMessage, MixedBatch, Records, TimestampType,
    peek_header,
};
use std::collections::VecDeque;
use std::ops::Range;
use std::time::Instant;

pub const DECOMPRESSED_BYTES_MAX: u64 = 32 << 20;
/// A batch with more candidates is read in several passes.
const CANDIDATES_MAX: usize = 16_384;

#[derive(Debug)]
pub struct Batch<'a> {
    /// The offset after its last record.
    pub end: i64,
    /// The base offset. For a v0 or v1 batch, the end offset of the previous batch.
    pub start: i64,
    pub size: usize,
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
                let end = next.saturating_add(1);
                let size = bytes.len();
                batches.push(Batch { start: next, end, size, content, is_aborted: false });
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
        batches.push(Batch {
            start,
            end: end.max(next.saturating_add(1)),
            size: own.len(),
            content,
            is_aborted,
        });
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
    pub detector: Detector,
    /// Why the first record that a filter could not decode failed. That record might have matched.
    pub error: Option<String>,
    /// After this time a search stops inside a batch.
    pub deadline: Instant,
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

#[derive(Default)]
pub struct Matches {
    /// In the order of the scan.
    pub entries: Vec<Entry>,
    /// The position of the scan, if it has stopped inside the batch.
    pub stopped_at: Option<i64>,
}

/// The first records of a batch that may match, or the last ones when reading backwards.
struct Candidates<'a> {
    query: &'a Query,
    wanted: &'a Selection,
    list: VecDeque<Candidate<'a>>,
    count_max: usize,
    /// The offset after the last record that was parsed.
    next: i64,
    record_count: usize,
}

struct Candidate<'a> {
    offsets: Range<i64>,
    /// The number of records that were parsed up to and including this one.
    record_count: usize,
    content: Result<RecordView<'a>, String>,
}

impl<'a> Decoder<'a> {
    pub fn new(query: &'a Query, detector: Detector, deadline: Instant) -> Self {
        let scanned = Scanned::default();
        let scratch = Scratch::new();
        Self { query, scanned, detector, error: None, deadline, scratch, buffer: Vec::new() }
    }

    pub fn decode(&mut self, batch: &Batch<'_>, wanted: &Selection) -> Matches {
        let mut buffer = std::mem::take(&mut self.buffer);
        buffer.clear();
        let mut candidates = Candidates {
            query: self.query,
            wanted,
            list: VecDeque::new(),
            count_max: if self.query.is_search() { CANDIDATES_MAX } else { wanted.count_max },
            next: batch.start.max(wanted.offsets.start),
            record_count: 0,
        };
        let result = match &batch.content {
            Ok(MixedBatch::V2(view)) => {
                candidates.read_v2(view, batch.is_aborted, &mut self.scratch, &mut buffer)
            }
            Ok(MixedBatch::Old(message)) => candidates.read_old(message, &mut self.scratch, &mut buffer),
            Err(message) => Err(message.clone()),
        };
        let offsets = candidates.next..batch.end.min(wanted.offsets.end);
        if let (Err(message), false) = (result, offsets.is_empty()) {
            candidates.push(offsets, Err(message));
        }
        let matches = self.select(candidates);
        self.scanned.held_bytes += matches.entries.iter().map(Entry::size).sum::<usize>();
        self.scanned.bytes += batch.size.max(buffer.len());
        self.buffer = buffer;
        matches
    }

    /// Applies the filter to the candidates in the order of the scan, and to at least one.
    fn select(&mut self, candidates: Candidates<'_>) -> Matches {
        let Candidates { query, wanted, mut list, count_max, mut record_count, .. } = candidates;
        let mut matches = Matches::default();
        let has_more = list.len() == count_max;
        while let Some(next) = if query.is_backward() { list.pop_back() } else { list.pop_front() } {
            let (position, passed_count) = if query.is_backward() {
                (next.offsets.start, record_count - next.record_count + 1)
            } else {
                (next.offsets.end, next.record_count)
            };
            if next.content.as_ref().ok().is_none_or(|record| self.is_match(record)) {
                let content = next.content.map(|record| Record::new(&record, query.payload_bytes_max));
                matches.entries.push(Entry { partition: wanted.partition, offsets: next.offsets, content });
            }
            let is_late = || query.is_search() && Instant::now() >= self.deadline;
            if matches.entries.len() == wanted.count_max || if list.is_empty() { has_more } else { is_late() }
            {
                matches.stopped_at = Some(position);
                record_count = passed_count;
                break;
            }
        }
        self.scanned.records += record_count;
        matches
    }

    fn is_match(&mut self, record: &RecordView<'_>) -> bool {
        self.query.filter.matches(record, &mut self.detector).unwrap_or_else(|message| {
            self.error.get_or_insert(message);
            false
        })
    }
}

impl<'a> Candidates<'a> {
    fn read_v2(
        &mut self,
        batch: &BatchView<'a>,
        is_aborted: bool,
        scratch: &mut Scratch,
        buffer: &'a mut Vec<u8>,
    ) -> Result<(), String> {
        if batch.record_count() == 0 || ((is_aborted || batch.is_control()) && !self.query.with_uncommitted) {
            return Ok(());
        }
        let (codec, payload) = decompressed(batch, scratch, buffer)?;
        let filter = &self.query.filter;
        let base_offset = batch.base_offset();
        let may_have_text = filter.may_have_text(payload);
        for record in Records::new(payload, batch.record_count()) {
            let record = match &record {
                Ok(record) => record,
                Err(error) => return Err(format!("A record of the batch is malformed ({error:?}).")),
            };
            let offset = base_offset.plus(record.offset_delta.into()).0;
            let key = record.key;
            let value = record.value;
            if offset >= self.wanted.offsets.end {
                break;
            }
            if self.advance(offset)
                && (may_have_text || filter.may_hide_text(record))
                && let Some(origin) = self.origin(batch, codec, is_aborted, key)
            {
                let timestamp = batch.record_timestamp(record.timestamp_delta).0;
                if !self.offer(RecordView { timestamp, key, value, headers: Some(record.headers()), origin })
                {
                    break;
                }
            }
        }
        Ok(())
    }

    /// `None` for a control record that is not a transaction marker.
    fn origin(
        &self,
        batch: &BatchView<'_>,
        codec: Codec,
        is_aborted: bool,
        key: Option<&[u8]>,
    ) -> Option<Origin> {
        let transaction = match batch.is_control().then(|| ControlType::of_key(key)) {
            Some(Some(ControlType::Commit)) => Some(TransactionState::CommitMarker),
            Some(Some(ControlType::Abort)) => Some(TransactionState::AbortMarker),
            Some(_) => return None,
            None if !batch.is_transactional() => None,
            None if is_aborted => Some(TransactionState::Aborted),
            None if batch.base_offset().0 >= self.wanted.last_stable_offset => Some(TransactionState::Open),
            None => Some(TransactionState::Committed),
        };
        let is_append_time = batch.timestamp_type() == TimestampType::LogAppendTime;
        Some(Origin { is_append_time, codec, producer_id: batch.producer_id().0, transaction })
    }

    fn read_old(
        &mut self,
        message: &'a LegacyMessage<'a>,
        scratch: &mut Scratch,
        buffer: &'a mut Vec<u8>,
    ) -> Result<(), String> {
        let origin = Origin {
            is_append_time: message.timestamp_type() == Some(TimestampType::LogAppendTime),
            codec: message.codec().unwrap_or(Codec::None),
            producer_id: -1,
            transaction: None,
        };
        for record in message.records(DECOMPRESSED_BYTES_MAX, scratch, buffer).map_err(describe)? {
            let offset = record.offset.0;
            let timestamp = record.timestamp.0;
            let view = RecordView { timestamp, key: record.key, value: record.value, headers: None, origin };
            if offset >= self.wanted.offsets.end || (self.advance(offset) && !self.offer(view)) {
                break;
            }
        }
        Ok(())
    }

    /// Moves past the record at `offset`. Returns false if the scan had already passed it.
    #[inline]
    fn advance(&mut self, offset: i64) -> bool {
        let is_new = offset >= self.next;
        if is_new {
            self.next = offset + 1;
            self.record_count += 1;
        }
        is_new
    }

    /// Takes the record that `advance` has just passed. Returns whether later ones are of interest.
    fn offer(&mut self, record: RecordView<'a>) -> bool {
        if self.query.filter.may_match(&record) {
            self.push(self.next - 1..self.next, Ok(record));
        }
        self.query.is_backward() || self.list.len() < self.count_max
    }

    fn push(&mut self, offsets: Range<i64>, content: Result<RecordView<'a>, String>) {
        if self.list.len() == self.count_max {
            self.list.pop_front();
        }
        self.list.push_back(Candidate { offsets, record_count: self.record_count, content });
    }
}

/// The batch's compression and the bytes of its records.
pub fn decompressed<'a>(
    batch: &BatchView<'a>,
    scratch: &mut Scratch,
    buffer: &'a mut Vec<u8>,
) -> Result<(Codec, &'a [u8]), String> {
    let codec = batch.codec().map_err(|id| format!("The batch has the unknown compression type {id}."))?;
    if codec == Codec::None {
        return Ok((codec, batch.payload()));
    }
    decompress(codec, 2, batch.payload(), DECOMPRESSED_BYTES_MAX, scratch, buffer)
        .map_err(|error| describe(LegacyError::Decompress(error)))?;
    Ok((codec, buffer.as_slice()))
}

pub fn describe(error: LegacyError) -> String {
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
