//! Turns a record's bytes and its schema into JSON. It does no I/O: `schema-registry` fetches the schemas.
//!
//! [`Schema`] decodes Avro, Protobuf and JSON Schema payloads, [`internal`] the records of Kafka's own
//! topics, and [`Detector`] chooses among them. Libraries parse the schemas. Payloads are streamed into one
//! bounded writer instead of the libraries' value trees, which can be hundreds of times the record's size.
//!
//! Invariants, because this runs inside a node:
//! - no schema or payload causes a panic or unbounded recursion;
//! - the time and memory for a payload are bounded by its size (`output.rs`).

mod avro;
mod detector;
mod error;
mod frame;
mod input;
pub mod internal;
mod json;
pub mod numbers;
mod output;
mod protobuf;
mod schema;
#[cfg(test)]
mod tests;

pub use detector::{Decoded, Detector, Encoding, Schemas};
pub use error::{Error, SchemaError};
pub use frame::{Frame, Part, SchemaId, unframe};
pub use schema::{Format, SCHEMA_SIZE_MAX, Schema, Source, Style};
