//! Searching, reading and producing records, and moving dead letters back to their topic.

use super::field::Field;
use super::lists::{Int64, Warning};
use super::schemas::DecodedFormat;
use super::session::ApiError;
use serde::{Deserialize, Serialize};

#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(rename_all = "camelCase", optional_fields)]
pub struct RecordsQuery {
    pub topic: String,
    /// The request fails with `conflict` if the topic has another id.
    pub topic_id: Option<String>,
    /// All by default.
    pub partition: Option<i32>,
    /// `newest` (the default) reads backwards from the end, newest first. The others read forwards, oldest
    /// first. `live` starts at the end: poll with the cursor, about once a second.
    pub from: Option<Start>,
    pub offset: Option<Int64>,
    pub time: Option<i64>,
    /// Continues where a response stopped. Send the other parameters unchanged.
    pub cursor: Option<String>,
    /// 50 by default, 500 at most.
    pub limit: Option<usize>,
    /// The key contains this text, in its bytes or decoded. All filters must match.
    pub key: Option<String>,
    /// `name` or `name=text`: a header has this name, and its value contains the text.
    pub header: Option<String>,
    /// The key, the value or a header contains this text.
    pub text: Option<String>,
    /// `path=value`, `path~text` or `path`: a field of the value or the key equals the value, contains the
    /// text or exists.
    pub field: Option<String>,
    /// For all filters, but not for the path of `field`.
    pub ignore_case: Option<bool>,
    /// Also returns aborted records, records of open transactions and transaction markers.
    pub uncommitted: Option<bool>,
    /// Keys, values and headers are cut after this many bytes: 16,384 by default, 1,048,576 at most.
    pub max_bytes: Option<usize>,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(rename_all = "snake_case")]
pub enum Start {
    Newest,
    Oldest,
    Offset,
    Time,
    Live,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Records {
    pub topic_id: String,
    pub entries: Vec<Entry>,
    /// False if a later page may have entries that belong before some of these.
    pub is_order_final: bool,
    /// `null` when there is nothing more to read; never for `live`.
    pub cursor: Option<String>,
    /// `limit`: the page is full. `budget`: the scan reached its bound of bytes or time, and the cursor
    /// continues it.
    pub stopped: Stop,
    pub scanned_records: i64,
    pub scanned_bytes: u64,
    /// How far this response has moved the cursor, and how far it has left to go, over the partitions whose
    /// offsets are known.
    pub passed_offsets: i64,
    pub remaining_offsets: i64,
    /// The partitions that could not be read. The cursor tries them again.
    pub unread_partitions: Vec<i32>,
    /// `live` has continued at the start of a new topic of this name. Any other scan fails with `conflict`
    /// then.
    pub is_recreated: bool,
    /// Why a filter could not decode a record, which therefore might have matched.
    pub decode_error: Option<String>,
    /// Set if a filter looks like another syntax. It is taken literally, and a search that finds nothing in a
    /// single response fails with this.
    pub filter_doubt: Option<String>,
    /// Offsets that `live` jumped over, because records arrive faster than they are shown.
    pub skipped_records: i64,
    /// Offsets from the first open transaction on, which only `uncommitted` returns.
    pub unstable_records: i64,
    pub warnings: Vec<Warning>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum Stop {
    End,
    Limit,
    Budget,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(untagged)]
pub enum Entry {
    Record(Box<RecordEntry>),
    Error(BatchError),
}

#[derive(Clone, Copy, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum RecordTag {
    Record,
}

#[derive(Clone, Copy, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum ErrorTag {
    Error,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct RecordEntry {
    #[serde(rename = "type")]
    pub tag: RecordTag,
    pub partition: i32,
    pub offset: Int64,
    /// As the producer set it, so it may be outside the range of `Date`.
    pub timestamp: Option<i64>,
    pub timestamp_type: TimestampType,
    pub key: Option<Payload>,
    pub value: Option<Payload>,
    /// The first 100.
    pub headers: Vec<Header>,
    pub header_count: usize,
    /// A header names a dead letter's original topic. It may be beyond the first 100.
    pub has_origin_header: bool,
    pub compression: Compression,
    pub producer_id: Option<Int64>,
    /// `null` outside transactions. `commit_marker` and `abort_marker` are control records. `open` is at or
    /// after the last stable offset, where the outcome is not known.
    pub transaction: Option<TransactionState>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum TimestampType {
    Create,
    Append,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum Compression {
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum TransactionState {
    Committed,
    Aborted,
    Open,
    CommitMarker,
    AbortMarker,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Header {
    pub name: String,
    pub value: Option<Payload>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Payload {
    /// `utf8` if the bytes are valid UTF-8, which may still hold control characters.
    pub encoding: PayloadEncoding,
    pub data: String,
    /// Of the whole, before any cut.
    pub size_bytes: usize,
    pub truncated: bool,
    /// Absent for headers, for text (plain JSON included) and for bytes of no known format.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub decoded: Option<Decoded>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum PayloadEncoding {
    Utf8,
    Base64,
}

/// A decoded key or value. It has both `json` and `error` if its schema failed and a guess succeeded.
#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Decoded {
    /// `null` outside the Confluent wire format.
    pub schema_id: Option<i32>,
    /// `null` if `json` is.
    pub format: Option<DecodedFormat>,
    /// Compact JSON, as text so that numbers keep their digits. It is decoded from all the bytes, and then
    /// cut after `maxBytes`.
    pub json: Option<String>,
    /// `json` with `@type` members, if the branch of a union or the message cannot be told without them. It
    /// is never cut.
    pub typed_json: Option<String>,
    /// The full name of the Avro type or the Protobuf message, or the title of the JSON Schema.
    #[serde(rename = "type")]
    pub kind: Option<String>,
    /// `json` is cut, so it does not parse.
    pub truncated: bool,
    /// A sentence for the user.
    pub error: Option<String>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct BatchError {
    #[serde(rename = "type")]
    pub tag: ErrorTag,
    pub partition: i32,
    pub offset: Int64,
    pub last_offset: Int64,
    pub message: String,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(rename_all = "camelCase")]
pub struct RecordQuery {
    pub topic: String,
    /// The request fails with `conflict` if the topic has another id.
    pub topic_id: String,
    /// `PARTITION:OFFSET`.
    pub record: String,
}

/// Nothing is truncated, and text with control characters is in Base64.
#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct WholeRecord {
    pub partition: i32,
    pub offset: Int64,
    pub timestamp: Option<i64>,
    pub key: Option<Payload>,
    pub value: Option<Payload>,
    pub headers: Vec<Header>,
    pub header_count: usize,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS), ts(optional_fields))]
#[serde(rename_all = "camelCase")]
pub struct Produce {
    pub topic: Field<String>,
    /// The request fails with `conflict` if the topic has another id.
    pub topic_id: Option<Field<String>>,
    /// Without it, the key chooses one as in the Java client.
    pub partition: Option<Field<i32>>,
    #[cfg_attr(test, ts(optional = false))]
    pub key: Option<Field<PayloadInput>>,
    #[cfg_attr(test, ts(optional = false))]
    pub value: Option<Field<PayloadInput>>,
    pub headers: Option<Field<Vec<Field<HeaderInput>>>>,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS), ts(optional_fields))]
pub struct HeaderInput {
    pub name: Field<String>,
    #[cfg_attr(test, ts(optional = false))]
    pub value: Option<Field<PayloadInput>>,
}

/// If the topic's keys or values have a schema, `utf8` is JSON that is encoded with it, or with the `schema`
/// of this id. `raw` is always text.
#[derive(Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS), ts(optional_fields))]
pub struct PayloadInput {
    pub encoding: Field<InputEncoding>,
    pub schema: Option<Field<String>>,
    pub data: Field<String>,
}

#[derive(PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum InputEncoding {
    Utf8,
    Raw,
    Base64,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Produced {
    pub topic_id: String,
    pub partition: i32,
    pub offset: Int64,
}

/// Writes a record of `from` to `topic`. Without `partition`, the key chooses it.
#[derive(Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS), ts(optional_fields))]
#[serde(rename_all = "camelCase")]
pub struct Resend {
    pub from: Field<String>,
    /// The request fails with `conflict` if `from` has another id.
    pub from_id: Field<String>,
    /// `PARTITION:OFFSET`.
    pub record: Field<String>,
    pub topic: Field<String>,
    pub partition: Option<Field<i32>>,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(rename_all = "camelCase")]
pub struct PreviewMove {
    pub from: String,
    /// If `from` has another id, no letter can be moved.
    pub from_id: String,
    /// Up to 100 of `PARTITION:OFFSET`, separated by commas.
    pub records: String,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct MovePreview {
    /// For the first records, at least one.
    pub letters: Vec<LetterPreview>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct LetterPreview {
    /// `null` if the letter cannot be moved.
    pub topic: Option<String>,
    /// The reason for that, or else a warning.
    pub message: Option<String>,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct MoveBack {
    /// These three are as in the preview.
    pub from: Field<String>,
    pub from_id: Field<String>,
    pub records: Field<String>,
    pub topic: Field<String>,
    /// Repeats `topic`.
    pub confirm: Field<String>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Moved {
    /// The first of the records.
    pub moved: Vec<String>,
    /// About the record after them. The others were not attempted.
    pub failure: Option<ApiError>,
    /// That record may be written.
    pub in_doubt: bool,
}
