//! One row of a page of records, and its JSON.

use crate::kafka::page::{int64, known};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use protocol::compress::Codec;
use serde_json::{Value, json};
use std::ops::Range;

#[derive(Debug)]
pub struct Entry {
    pub partition: i32,
    /// One offset, unless it is an error.
    pub offsets: Range<i64>,
    pub content: Result<Record, String>,
}

#[derive(Debug)]
pub struct Record {
    pub timestamp: i64,
    pub key: Option<Payload>,
    pub value: Option<Payload>,
    pub headers: Vec<(Payload, Option<Payload>)>,
    pub header_count: usize,
    pub origin: Origin,
}

/// The attributes that a record inherits from its batch.
#[derive(Clone, Copy, Debug)]
pub struct Origin {
    pub is_append_time: bool,
    pub codec: Codec,
    /// -1 if the batch has no producer id.
    pub producer_id: i64,
    pub transaction: Option<&'static str>,
}

/// The first bytes of a key, a value or a header.
#[derive(Debug)]
pub struct Payload {
    bytes: Vec<u8>,
    size: usize,
}

impl Entry {
    pub fn timestamp(&self) -> Option<i64> {
        self.content.as_ref().ok().map(|record| record.timestamp)
    }

    /// The entry's memory use, in bytes.
    pub fn size(&self) -> usize {
        let Ok(record) = &self.content else { return size_of::<Self>() };
        let headers = record.headers.iter().flat_map(|(name, value)| std::iter::once(name).chain(value));
        let payloads = headers.chain(&record.key).chain(&record.value).map(|payload| payload.bytes.len());
        size_of::<Self>() + size_of_val(record.headers.as_slice()) + payloads.sum::<usize>()
    }

    pub fn to_json(&self) -> Value {
        let (partition, offset) = (self.partition, int64(self.offsets.start));
        let record = match &self.content {
            Ok(record) => record,
            Err(message) => {
                let last = int64(self.offsets.end.saturating_sub(1));
                return json!({"type": "error", "partition": partition, "offset": offset, "lastOffset": last, "message": message});
            }
        };
        let headers = record.headers.iter().map(|(name, value)| {
            let cut = if name.is_truncated() { "…" } else { "" };
            json!({"name": format!("{}{cut}", String::from_utf8_lossy(&name.bytes)), "value": value.as_ref().map(Payload::to_json)})
        });
        let compression = match record.origin.codec {
            Codec::None => "none",
            Codec::Gzip => "gzip",
            Codec::Snappy => "snappy",
            Codec::Lz4 => "lz4",
            Codec::Zstd => "zstd",
        };
        json!({
            "type": "record",
            "partition": partition,
            "offset": offset,
            "timestamp": known(record.timestamp),
            "timestampType": if record.origin.is_append_time { "append" } else { "create" },
            "key": record.key.as_ref().map(Payload::to_json),
            "value": record.value.as_ref().map(Payload::to_json),
            "headers": headers.collect::<Value>(),
            "headerCount": record.header_count,
            "compression": compression,
            "producerId": int64(known(record.origin.producer_id)),
            "transaction": record.origin.transaction,
        })
    }
}

impl Payload {
    pub fn new(bytes: &[u8], size_max: usize) -> Self {
        Self { bytes: bytes[..bytes.len().min(size_max)].to_vec(), size: bytes.len() }
    }

    fn is_truncated(&self) -> bool {
        self.bytes.len() < self.size
    }

    fn to_json(&self) -> Value {
        let (encoding, data) = match std::str::from_utf8(&self.bytes) {
            Ok(text) => ("utf8", text.to_owned()),
            // The truncation has split a character.
            Err(error) if self.is_truncated() && error.error_len().is_none() => {
                ("utf8", String::from_utf8_lossy(&self.bytes[..error.valid_up_to()]).into_owned())
            }
            Err(_) => ("base64", STANDARD.encode(&self.bytes)),
        };
        json!({"encoding": encoding, "data": data, "sizeBytes": self.size, "truncated": self.is_truncated()})
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payload_truncated_inside_a_character_stays_utf8() {
        let shown = |bytes: &[u8], size_max| {
            let json = Payload::new(bytes, size_max).to_json();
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
        let record = Record { timestamp: 0, key: None, value: None, headers, header_count: 100, origin };
        assert!(
            Entry { partition: 0, offsets: 0..1, content: Ok(record) }.size() > 100 * size_of::<Payload>()
        );
    }
}
