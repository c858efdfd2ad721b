//! A small blocking Kafka connection for tools, tests and the rig.
//!
//! One socket, requests in order, answers in order. It does what it is told: no retries, no metadata cache, no leader to
//! look for, no background threads. Whoever wants to send what no client would send can (`send_frame`, `send_bytes`).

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
    Aborted, FetchOptions, Fetched, FetchedRecord, ProduceOptions, Produced, unpack_committed, unpack_records,
};
pub use secure::{Security, jaas_file, random_secret};
