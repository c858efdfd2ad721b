// Generated from src/api/records.rs by src/api/tests.rs. Do not edit.
import type { Int64, Warning } from "./lists.js";
import type { DecodedFormat } from "./schemas.js";
import type { ApiError } from "./session.js";

export type BatchError = {
  type: ErrorTag,
  partition: number,
  offset: Int64,
  lastOffset: Int64,
  message: string,
};

export type Compression = "none" | "gzip" | "snappy" | "lz4" | "zstd";

/** A decoded key or value. It has both `json` and `error` if its schema failed and a guess succeeded. */
export type Decoded = {
  /** `null` outside the Confluent wire format. */
  schemaId: number | null,
  /** `null` if `json` is. */
  format: DecodedFormat | null,
  /** Compact JSON, as text so that numbers keep their digits. It is decoded from all the bytes, and then cut after `maxBytes`. */
  json: string | null,
  /** `json` with `@type` members, if the branch of a union or the message cannot be told without them. It is never cut. */
  typedJson: string | null,
  /** The full name of the Avro type or the Protobuf message, or the title of the JSON Schema. */
  type: string | null,
  /** `json` is cut, so it does not parse. */
  truncated: boolean,
  /** A sentence for the user. */
  error: string | null,
};

export type Entry = RecordEntry | BatchError;

export type ErrorTag = "error";

export type Header = {
  name: string,
  value: Payload | null,
};

export type HeaderInput = {
  name: string,
  value: PayloadInput | null,
};

export type InputEncoding = "utf8" | "raw" | "base64";

export type LetterPreview = {
  /** `null` if the letter cannot be moved. */
  topic: string | null,
  /** The reason for that, or else a warning. */
  message: string | null,
};

export type MoveBack = {
  /** These three are as in the preview. */
  from: string,
  fromId: string,
  records: string,
  topic: string,
  /** Repeats `topic`. */
  confirm: string,
};

export type MovePreview = {
  /** For the first records, at least one. */
  letters: Array<LetterPreview>,
};

export type Moved = {
  /** The first of the records. */
  moved: Array<string>,
  /** About the record after them. The others were not attempted. */
  failure: ApiError | null,
  /** That record may be written. */
  inDoubt: boolean,
};

export type Payload = {
  /** `utf8` if the bytes are valid UTF-8, which may still hold control characters. */
  encoding: PayloadEncoding,
  data: string,
  /** Of the whole, before any cut. */
  sizeBytes: number,
  truncated: boolean,
  /** Absent for headers, for text (plain JSON included) and for bytes of no known format. */
  decoded?: Decoded,
};

export type PayloadEncoding = "utf8" | "base64";

/** If the topic's keys or values have a schema, `utf8` is JSON that is encoded with it, or with the `schema` of this id. `raw` is always text. */
export type PayloadInput = {
  encoding: InputEncoding,
  schema?: string,
  data: string,
};

export type PreviewMove = {
  from: string,
  /** If `from` has another id, no letter can be moved. */
  fromId: string,
  /** Up to 100 of `PARTITION:OFFSET`, separated by commas. */
  records: string,
};

export type Produce = {
  topic: string,
  /** The request fails with `conflict` if the topic has another id. */
  topicId?: string,
  /** Without it, the key chooses one as in the Java client. */
  partition?: number,
  key: PayloadInput | null,
  value: PayloadInput | null,
  headers?: Array<HeaderInput>,
};

export type Produced = {
  topicId: string,
  partition: number,
  offset: Int64,
};

export type RecordEntry = {
  type: RecordTag,
  partition: number,
  offset: Int64,
  /** As the producer set it, so it may be outside the range of `Date`. */
  timestamp: number | null,
  timestampType: TimestampType,
  key: Payload | null,
  value: Payload | null,
  /** The first 100. */
  headers: Array<Header>,
  headerCount: number,
  /** A header names a dead letter's original topic. It may be beyond the first 100. */
  hasOriginHeader: boolean,
  compression: Compression,
  producerId: Int64 | null,
  /** `null` outside transactions. `commit_marker` and `abort_marker` are control records. `open` is at or after the last stable offset, where the outcome is not known. */
  transaction: TransactionState | null,
};

export type RecordQuery = {
  topic: string,
  /** The request fails with `conflict` if the topic has another id. */
  topicId: string,
  /** `PARTITION:OFFSET`. */
  record: string,
};

export type RecordTag = "record";

export type Records = {
  topicId: string,
  entries: Array<Entry>,
  /** False if a later page may have entries that belong before some of these. */
  isOrderFinal: boolean,
  /** `null` when there is nothing more to read; never for `live`. */
  cursor: string | null,
  /** `limit`: the page is full. `budget`: the scan reached its bound of bytes or time, and the cursor continues it. */
  stopped: Stop,
  scannedRecords: number,
  scannedBytes: number,
  /** How far this response has moved the cursor, and how far it has left to go, over the partitions whose offsets are known. */
  passedOffsets: number,
  remainingOffsets: number,
  /** The partitions that could not be read. The cursor tries them again. */
  unreadPartitions: Array<number>,
  /** `live` has continued at the start of a new topic of this name. Any other scan fails with `conflict` then. */
  isRecreated: boolean,
  /** Why a filter could not decode a record, which therefore might have matched. */
  decodeError: string | null,
  /** Set if a filter looks like another syntax. It is taken literally, and a search that finds nothing in a single response fails with this. */
  filterDoubt: string | null,
  /** Offsets that `live` jumped over, because records arrive faster than they are shown. */
  skippedRecords: number,
  /** Offsets from the first open transaction on, which only `uncommitted` returns. */
  unstableRecords: number,
  warnings: Array<Warning>,
};

export type RecordsQuery = {
  topic: string,
  /** The request fails with `conflict` if the topic has another id. */
  topicId?: string,
  /** All by default. */
  partition?: number,
  /** `newest` (the default) reads backwards from the end, newest first. The others read forwards, oldest first. `live` starts at the end: poll with the cursor, about once a second. */
  from?: Start,
  offset?: Int64,
  time?: number,
  /** Continues where a response stopped. Send the other parameters unchanged. */
  cursor?: string,
  /** 50 by default, 500 at most. */
  limit?: number,
  /** The key contains this text, in its bytes or decoded. All filters must match. */
  key?: string,
  /** `name` or `name=text`: a header has this name, and its value contains the text. */
  header?: string,
  /** The key, the value or a header contains this text. */
  text?: string,
  /** `path=value`, `path~text` or `path`: a field of the value or the key equals the value, contains the text or exists. */
  field?: string,
  /** For all filters, but not for the path of `field`. */
  ignoreCase?: boolean,
  /** Also returns aborted records, records of open transactions and transaction markers. */
  uncommitted?: boolean,
  /** Keys, values and headers are cut after this many bytes: 16,384 by default, 1,048,576 at most. */
  maxBytes?: number,
};

/** Writes a record of `from` to `topic`. Without `partition`, the key chooses it. */
export type Resend = {
  from: string,
  /** The request fails with `conflict` if `from` has another id. */
  fromId: string,
  /** `PARTITION:OFFSET`. */
  record: string,
  topic: string,
  partition?: number,
};

export type Start = "newest" | "oldest" | "offset" | "time" | "live";

export type Stop = "end" | "limit" | "budget";

export type TimestampType = "create" | "append";

export type TransactionState = "committed" | "aborted" | "open" | "commit_marker" | "abort_marker";

/** Nothing is truncated, and text with control characters is in Base64. */
export type WholeRecord = {
  partition: number,
  offset: Int64,
  timestamp: number | null,
  key: Payload | null,
  value: Payload | null,
  headers: Array<Header>,
  headerCount: number,
};
