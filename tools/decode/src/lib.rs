//! Turns a record's bytes and its schema into JSON, and back. It does no I/O: `schema-registry` fetches the
//! schemas.
//!
//! [`Schema`] decodes Avro, Protobuf and JSON Schema payloads, [`internal`] the records of Kafka's own
//! topics, and [`Detector`] chooses among them. Payloads are streamed into one bounded writer instead of the
//! libraries' value trees, which can be hundreds of times the record's size.
//!
//! Invariants, because this runs inside a node:
//! - no schema or payload causes a panic or unbounded recursion;
//! - the time and memory for a payload are bounded by its size (`output.rs`, `encoding.rs`).

#![forbid(unsafe_code)]

mod avro;
mod detector;
mod encoding;
mod error;
mod frame;
mod input;
pub mod internal;
mod json;
mod json_schema;
pub mod numbers;
mod output;
mod protobuf;
mod schema;
#[cfg(test)]
mod tests;
mod tree;

pub use detector::{Decoded, Detector, Encoding, Schemas};
pub use encoding::{Encoded, TYPE_KEY};
pub use error::{Error, SchemaError};
pub use frame::{Frame, Framing, Part, SchemaId, unframe};
pub use schema::{Format, SCHEMA_SIZE_MAX, Schema, Source, Style};
