//! A small blocking Kafka connection for tools, tests and the rig.
//!
//! It has one socket with ordered requests and responses, and no retries, metadata cache, leader discovery or
//! background threads. Tests can send malformed requests with `send_frame` and `send_bytes`.

#![forbid(unsafe_code)]

mod connection;
mod error;
mod records;
mod secure;
mod stream;
mod topics;

pub use connection::{Connection, FRAME_SIZE_MAX, Versions};
pub use error::Error;
pub use mechanisms::kerberos::export_config as export_kerberos_config;
pub use records::{
    Aborted, FetchOptions, Fetched, FetchedRecord, ProduceOptions, Produced, decode_committed, decode_records,
};
pub use secure::{Security, jaas_file, random_secret};
