//! One row of a page of records.

use crate::api::lists::Int64;
use crate::api::records::{self as api, Compression, PayloadEncoding, TimestampType, TransactionState};
use crate::kafka::changes::dead_letter::names_origin;
use crate::kafka::page::known;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use decode::{Decoded, Detector, Part};
use protocol::compress::Codec;
use protocol::records::{Header, Headers};
use std::ops::Range;

const HEADERS_COUNT_MAX: usize = 100;
const HEADER_NAME_BYTES_MAX: usize = 256;
/// Labels can make up most of the typed JSON.
const TYPED_FACTOR_MAX: usize = 4;

#[derive(Debug)]
pub struct Entry {
    pub partition: i32,
    /// One offset, unless it is an error.
    pub offsets: Range<i64>,
    pub content: Result<Record, String>,
}

/// A record inside its batch.
pub struct RecordView<'a> {
    pub timestamp: i64,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    pub headers: Option<Headers<'a>>,
    pub origin: Origin,
}

/// Its key and value are whole until `decode`, which only the records that reach a page need.
#[derive(Debug)]
pub struct Record {
    pub timestamp: i64,
    pub key: Option<Payload>,
    pub value: Option<Payload>,
    pub headers: Vec<(Payload, Option<Payload>)>,
    pub header_count: usize,
    /// Any of its headers names an original topic, also one beyond `headers`.
    has_origin_header: bool,
    /// The names and values of the headers that name a schema, which `headers` may have truncated.
    schema_headers: Vec<[Vec<u8>; 2]>,
    pub origin: Origin,
}

/// The attributes that a record inherits from its batch.
#[derive(Clone, Copy, Debug)]
pub struct Origin {
    pub is_append_time: bool,
    pub codec: Codec,
    /// -1 if the batch has no producer id.
    pub producer_id: i64,
    pub transaction: Option<TransactionState>,
}

/// The first bytes of a key, a value or a header.
#[derive(Debug)]
pub struct Payload {
    bytes: Vec<u8>,
    size: usize,
    /// With whether its JSON is truncated.
    decoded: Option<Box<(Decoded, bool)>>,
}

impl Entry {
    pub fn timestamp(&self) -> Option<i64> {
        self.content.as_ref().ok().map(|record| record.timestamp)
    }

    /// The entry's memory use, in bytes.
    pub fn size(&self) -> usize {
        let Ok(record) = &self.content else { return size_of::<Self>() };
        let headers = record.headers.iter().flat_map(|(name, value)| std::iter::once(name).chain(value));
        let payloads = headers.chain(&record.key).chain(&record.value).map(Payload::held_size);
        let payloads = payloads.chain(record.schema_headers.iter().flatten().map(Vec::len));
        size_of::<Self>() + size_of_val(record.headers.as_slice()) + payloads.sum::<usize>()
    }

    pub fn row(&self) -> api::Entry {
        let partition = self.partition;
        let offset = Int64(self.offsets.start);
        let record = match &self.content {
            Ok(record) => record,
            Err(message) => {
                return api::Entry::Error(api::BatchError {
                    tag: api::ErrorTag::Error,
                    partition,
                    offset,
                    last_offset: Int64(self.offsets.end.saturating_sub(1)),
                    message: message.clone(),
                });
            }
        };
        let headers = record.headers.iter().map(|(name, value)| {
            let cut = if name.is_truncated() { "…" } else { "" };
            let name = format!("{}{cut}", String::from_utf8_lossy(&name.bytes));
            api::Header { name, value: value.as_ref().map(Payload::shown) }
        });
        let origin = record.origin;
        let compression = match origin.codec {
            Codec::None => Compression::None,
            Codec::Gzip => Compression::Gzip,
            Codec::Snappy => Compression::Snappy,
            Codec::Lz4 => Compression::Lz4,
            Codec::Zstd => Compression::Zstd,
        };
        api::Entry::Record(Box::new(api::RecordEntry {
            tag: api::RecordTag::Record,
            partition,
            offset,
            timestamp: known(record.timestamp),
            timestamp_type: if origin.is_append_time { TimestampType::Append } else { TimestampType::Create },
            key: record.key.as_ref().map(Payload::shown),
            value: record.value.as_ref().map(Payload::shown),
            headers: headers.collect(),
            header_count: record.header_count,
            has_origin_header: record.has_origin_header,
            compression,
            producer_id: known(origin.producer_id).map(Int64),
            transaction: origin.transaction,
        }))
    }
}

impl<'a> RecordView<'a> {
    pub fn headers(&self) -> impl Iterator<Item = Header<'a>> {
        self.headers.into_iter().flatten()
    }
}

impl Record {
    /// The values of all headers share `headers_size_max`.
    pub fn new(view: &RecordView<'_>, headers_size_max: usize) -> Self {
        let sizes = view.headers().take(HEADERS_COUNT_MAX).map(|header| header.value.map_or(0, <[u8]>::len));
        let size_max = fair_share(sizes.collect(), headers_size_max);
        let headers = view.headers().take(HEADERS_COUNT_MAX).map(|Header { key, value }| {
            (Payload::new(key, HEADER_NAME_BYTES_MAX), value.map(|bytes| Payload::new(bytes, size_max)))
        });
        let schema_header = |part: Part| {
            let value = part.schema_header(view.headers())?;
            let name = view.headers().find(|header| part.schema_header([*header]).is_some())?.key;
            Some([name.to_vec(), value.to_vec()])
        };
        Self {
            timestamp: view.timestamp,
            key: view.key.map(|bytes| Payload::new(bytes, bytes.len())),
            value: view.value.map(|bytes| Payload::new(bytes, bytes.len())),
            headers: headers.collect(),
            header_count: view.headers.map_or(0, |headers| headers.len()),
            has_origin_header: view.headers().any(|header| names_origin(header.key)),
            schema_headers: [Part::Key, Part::Value].into_iter().filter_map(schema_header).collect(),
            origin: view.origin,
        }
    }

    /// Decodes the key and the value, and then truncates their bytes and their JSON.
    pub fn decode(&mut self, detector: &mut Detector, size_max: usize) {
        let [key, value] = [&self.key, &self.value]
            .map(|payload| payload.as_ref().filter(|_| !self.origin.is_marker()).map(|it| &it.bytes[..]));
        let headers = std::mem::take(&mut self.schema_headers);
        let headers = headers.iter().map(|[key, value]| Header { key, value: Some(value) });
        let decoded = [(Part::Key, key), (Part::Value, value)]
            .map(|(part, bytes)| decode_part(detector, part, bytes?, key, headers.clone()));
        for (payload, decoded) in [&mut self.key, &mut self.value].into_iter().zip(decoded) {
            if let Some(payload) = payload {
                let decoded = decoded.map(|decoded| Box::new(truncated(decoded, size_max)));
                *payload = Payload { decoded, ..Payload::new(&payload.bytes, size_max) };
            }
        }
    }
}

impl Origin {
    pub fn is_marker(&self) -> bool {
        matches!(self.transaction, Some(TransactionState::CommitMarker | TransactionState::AbortMarker))
    }
}

impl Payload {
    pub fn new(bytes: &[u8], size_max: usize) -> Self {
        Self { bytes: bytes[..bytes.len().min(size_max)].to_vec(), size: bytes.len(), decoded: None }
    }

    /// The default for text.
    pub fn into_decoded(self) -> Decoded {
        self.decoded.map_or_default(|it| it.0)
    }

    fn held_size(&self) -> usize {
        let texts = self.decoded.iter().map(|it| &it.0).flat_map(|decoded| {
            decoded.content.iter().map(|(_, json)| json).chain(&decoded.typed_json).chain(&decoded.type_name)
        });
        self.bytes.len() + texts.map(String::len).sum::<usize>()
    }

    fn is_truncated(&self) -> bool {
        self.bytes.len() < self.size
    }

    fn shown(&self) -> api::Payload {
        let (encoding, data) = match std::str::from_utf8(&self.bytes) {
            Ok(text) => (PayloadEncoding::Utf8, text.to_owned()),
            // The truncation has split a character.
            Err(error) if self.is_truncated() && error.error_len().is_none() => (
                PayloadEncoding::Utf8,
                String::from_utf8_lossy(&self.bytes[..error.valid_up_to()]).into_owned(),
            ),
            Err(_) => (PayloadEncoding::Base64, STANDARD.encode(&self.bytes)),
        };
        let decoded =
            self.decoded.as_deref().map(|(decoded, is_cut)| shown_decoded(decoded.clone(), *is_cut));
        api::Payload { encoding, data, size_bytes: self.size, truncated: self.is_truncated(), decoded }
    }
}

pub fn shown_decoded(decoded: Decoded, is_truncated: bool) -> api::Decoded {
    let (encoding, json) = decoded.content.unzip();
    api::Decoded {
        schema_id: decoded.framing.and_then(|it| it.id.number()),
        format: encoding.map(Into::into),
        json,
        typed_json: decoded.typed_json,
        kind: decoded.type_name,
        truncated: is_truncated,
        error: decoded.error,
    }
}

/// Decodes `bytes`, which are one part of the record with this key and these headers.
pub fn decode_part<'a>(
    detector: &mut Detector,
    part: Part,
    bytes: &[u8],
    key: Option<&[u8]>,
    headers: impl Iterator<Item = Header<'a>>,
) -> Option<Decoded> {
    detector.by_header(part, headers, bytes).or_else(|| match part {
        Part::Key => detector.key(bytes),
        Part::Value => detector.value(key, bytes),
    })
}

/// The size at which to truncate values so that together they fit `total`. Only the largest are truncated.
fn fair_share(mut sizes: Vec<usize>, total: usize) -> usize {
    sizes.sort_unstable();
    let mut left = total;
    for (index, size) in sizes.iter().enumerate() {
        let share = left / (sizes.len() - index);
        if *size > share {
            return share;
        }
        left -= size;
    }
    total
}

/// Also returns whether the JSON was longer than `size_max`. The typed JSON is whole or absent.
fn truncated(mut decoded: Decoded, size_max: usize) -> (Decoded, bool) {
    decoded.typed_json.take_if(|json| json.len() > TYPED_FACTOR_MAX * size_max);
    let Some((_, json)) = decoded.content.as_mut().filter(|(_, json)| json.len() > size_max) else {
        return (decoded, false);
    };
    json.truncate((0..=size_max).rfind(|end| json.is_char_boundary(*end)).unwrap_or(0));
    json.shrink_to_fit();
    decoded.typed_json = None;
    (decoded, true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payload_truncated_inside_a_character_stays_utf8() {
        let shown = |bytes: &[u8], size_max| {
            let json = crate::api::to_json(&Payload::new(bytes, size_max).shown());
            format!("{} {} {}", json["encoding"], json["data"], json["truncated"])
        };
        assert_eq!(shown("aé".as_bytes(), 2), r#""utf8" "a" true"#);
        assert_eq!(shown(b"a\xc3", 2), r#""base64" "YcM=" false"#);
        assert_eq!(shown(b"", 0), r#""utf8" "" false"#);
    }

    #[test]
    fn empty_record_headers_count_towards_the_entry_size() {
        let origin = Origin { is_append_time: false, codec: Codec::None, producer_id: -1, transaction: None };
        let headers = (0..100).map(|_| (Payload::new(b"", 0), None)).collect();
        let record = Record {
            timestamp: 0,
            key: None,
            value: None,
            headers,
            header_count: 100,
            has_origin_header: false,
            schema_headers: Vec::new(),
            origin,
        };
        assert!(
            Entry { partition: 0, offsets: 0..1, content: Ok(record) }.size() > 100 * size_of::<Payload>()
        );
    }
}
