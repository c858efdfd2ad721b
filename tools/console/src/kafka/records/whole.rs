//! Reads the record at an offset with all its bytes, to download it or to produce it again.
//!
//! Invariant: the result is the record at exactly that offset and topic id, or a failure. It is never
//! truncated.

use super::decode::{DECOMPRESSED_BYTES_MAX, decompressed, describe};
use super::entry::{decode_part, shown_decoded};
use super::scan::fetch;
use crate::api::lists::Int64;
use crate::api::records::{self as api, PayloadEncoding};
use crate::call::{Call, Failure, Kind};
use crate::kafka::context::{Context, leader_of};
use crate::kafka::incarnation;
use crate::kafka::page::known;
use crate::kafka::warnings::checked;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use decode::{Decoded, Part};
use protocol::ErrorCode;
use protocol::compress::{Codec, Scratch};
use protocol::records::{HEAD_SIZE, Header, LegacyError, MixedBatch, Records, peek_header};
use std::fmt;
use std::ops::RangeInclusive;

/// An empty header takes two bytes in a batch, and hundreds as JSON.
const HEADERS_COUNT_MAX: usize = 10_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    pub topic: String,
    /// `None` for whichever topic has the name now.
    pub topic_id: Option<String>,
    pub partition: i32,
    pub offset: i64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WholeRecord {
    pub timestamp: i64,
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    pub codec: Codec,
}

/// Keeps the last batch, so that its other records need no fetch.
#[derive(Default)]
pub struct Reader {
    last: Option<Fetched>,
}

struct Fetched {
    topic: String,
    partition: i32,
    offsets: RangeInclusive<i64>,
    batch: Vec<u8>,
}

pub fn get(call: &Call, context: &mut Context<'_>) -> Result<api::WholeRecord, Failure> {
    let at = Position::parse(call.required("topic")?, call.param("topicId"), call.required("record")?)?;
    let record = Reader::default().read(context, &at)?;
    let key = record.key.as_deref();
    let value = record.value.as_deref();
    let mut detector = context.access.detector(&at.topic);
    let mut decoded = |part, bytes| {
        let headers = record.headers.iter().map(|(key, value)| Header { key, value: value.as_deref() });
        payload(bytes, decode_part(&mut detector, part, bytes, key, headers))
    };
    let headers = record.headers.iter().map(|(name, value)| api::Header {
        name: String::from_utf8_lossy(name).into_owned(),
        value: value.as_deref().map(|bytes| payload(bytes, None)),
    });
    Ok(api::WholeRecord {
        partition: at.partition,
        offset: Int64(at.offset),
        timestamp: known(record.timestamp),
        key: key.map(|bytes| decoded(Part::Key, bytes)),
        value: value.map(|bytes| decoded(Part::Value, bytes)),
        headers: headers.collect(),
        header_count: record.headers.len(),
    })
}

impl Position {
    /// `text` is `PARTITION:OFFSET`.
    pub fn parse(topic: &str, topic_id: Option<&str>, text: &str) -> Result<Self, Failure> {
        let position = text.split_once(':').and_then(|(partition, offset)| {
            let partition = known(partition.parse().ok()?)?;
            let offset = known(offset.parse().ok()?)?;
            Some(Self { topic: topic.to_owned(), topic_id: topic_id.map(str::to_owned), partition, offset })
        });
        position.ok_or_else(|| Failure::invalid(format!("\"{text:.100}\" is not PARTITION:OFFSET.")))
    }

    fn missing(&self) -> Failure {
        Failure::not_found(format!(
            "There is no record at {self}. Retention or compaction may have deleted it."
        ))
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "offset {} of {}-{}", self.offset, self.topic, self.partition)
    }
}

impl Reader {
    pub fn read(&mut self, context: &mut Context<'_>, at: &Position) -> Result<WholeRecord, Failure> {
        let kept = self.last.take().filter(|last| {
            last.topic == at.topic && last.partition == at.partition && last.offsets.contains(&at.offset)
        });
        let fetched = self.last.insert(kept.map_or_else(|| fetch_batch(context, at), Ok)?);
        find(&fetched.batch, at.offset).map_err(Failure::invalid)?.ok_or_else(|| at.missing())
    }
}

/// Fetches the first batch that ends at or after the position, and checks its CRC.
fn fetch_batch(context: &mut Context<'_>, at: &Position) -> Result<Fetched, Failure> {
    let topic = incarnation::topic(context, &at.topic, at.topic_id.as_deref())?;
    let leader = leader_of(&topic, at.partition)?;
    let part = [(at.partition, at.offset, HEAD_SIZE)];
    let mut response =
        context.brokers()?.call(leader, |connection| fetch(connection, &topic, part, false))?;
    let throttled = || {
        Failure::unavailable(format!("The leader returns nothing for {at}. A quota may be throttling you."))
    };
    let data = response.remove(&at.partition).ok_or_else(throttled)?;
    checked(data.error_code, None).map_err(|failure| match failure.kind {
        Kind::Denied => Failure::denied(format!("You are not authorized to read the topic {}.", at.topic)),
        _ if data.error_code == ErrorCode::OffsetOutOfRange.code() => at.missing(),
        _ => failure,
    })?;
    let bytes: &[u8] = data.records.as_deref().unwrap_or_default();
    if bytes.is_empty() {
        return Err(if at.offset < data.high_watermark { throttled() } else { at.missing() });
    }
    let corrupt = |error| Failure::invalid(describe(error));
    let bytes = peek_header(bytes).ok().and_then(|head| bytes.get(..head.total_len)).unwrap_or(bytes);
    let batch = MixedBatch::parse(bytes).map_err(corrupt)?;
    batch.check_crc().map_err(|error| corrupt(LegacyError::Batch(error)))?;
    let offsets = at.offset..=batch.last_offset().0;
    Ok(Fetched { topic: at.topic.clone(), partition: at.partition, offsets, batch: bytes.to_vec() })
}

fn find(batch: &[u8], offset: i64) -> Result<Option<WholeRecord>, String> {
    let mut scratch = Scratch::new();
    let mut buffer = Vec::new();
    let owned = |bytes: Option<&[u8]>| bytes.map(<[u8]>::to_vec);
    let batch = match MixedBatch::parse(batch).map_err(describe)? {
        MixedBatch::V2(batch) if batch.is_control() || batch.record_count() == 0 => return Ok(None),
        MixedBatch::V2(batch) => batch,
        MixedBatch::Old(message) => {
            let mut records =
                message.records(DECOMPRESSED_BYTES_MAX, &mut scratch, &mut buffer).map_err(describe)?;
            return Ok(records.find(|record| record.offset.0 == offset).map(|record| WholeRecord {
                timestamp: record.timestamp.0,
                key: owned(record.key),
                value: owned(record.value),
                headers: Vec::new(),
                codec: message.codec().unwrap_or(Codec::None),
            }));
        }
    };
    let (codec, payload) = decompressed(&batch, &mut scratch, &mut buffer)?;
    for record in Records::new(payload, batch.record_count()) {
        let record = record.map_err(|error| format!("A record of the batch is malformed ({error:?})."))?;
        if batch.base_offset().plus(record.offset_delta.into()).0 != offset {
            continue;
        }
        if record.headers().len() > HEADERS_COUNT_MAX {
            return Err(format!(
                "The record has more than the console's limit of {HEADERS_COUNT_MAX} headers."
            ));
        }
        return Ok(Some(WholeRecord {
            timestamp: batch.record_timestamp(record.timestamp_delta).0,
            key: owned(record.key),
            value: owned(record.value),
            headers: record.headers().map(|header| (header.key.to_vec(), owned(header.value))).collect(),
            codec,
        }));
    }
    Ok(None)
}

/// Text with control characters is sent as Base64, because JSON takes six bytes for each of them.
fn payload(bytes: &[u8], decoded: Option<Decoded>) -> api::Payload {
    let is_plain = bytes.iter().all(|byte| *byte >= b' ' || byte.is_ascii_whitespace());
    let (encoding, data) = match std::str::from_utf8(bytes) {
        Ok(text) if is_plain => (PayloadEncoding::Utf8, text.to_owned()),
        _ => (PayloadEncoding::Base64, STANDARD.encode(bytes)),
    };
    let decoded = decoded.map(|decoded| shown_decoded(decoded, false));
    api::Payload { encoding, data, size_bytes: bytes.len(), truncated: false, decoded }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::records::BatchBuilder;
    use protocol::{Offset, Timestamp};

    #[test]
    fn a_compacted_offset_does_not_yield_its_neighbour() {
        let mut batch = BatchBuilder::new(Offset(5));
        batch.append_at(0, Timestamp(1), None, Some(&[5]), []);
        batch.append_at(2, Timestamp(1), None, Some(&[7]), []);
        let batch = batch.finish();
        let values = [4, 5, 6, 7].map(|offset| find(&batch, offset).unwrap().and_then(|record| record.value));
        assert_eq!(values, [None, Some(vec![5]), None, Some(vec![7])]);
    }
}
