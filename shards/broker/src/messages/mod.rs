//! The message types of a core: events in, effects out, job results, timers, and what shards send each other.
//!
//! Start with [`event`] and [`effect`]. There are two request/response protocols:
//! - between shards, [`mesh::Mesh`] carries typed requests to the shard that owns a partition, and their
//!   responses;
//! - between nodes, and from a shard to the controller, [`peer::PeerRequest`] carries encoded Kafka requests.
//!
//! Invariant: this folder imports nothing from the rest of the crate (`tests/tidy.rs`). A method that needs
//! the state of a shard is defined in the module that owns that state.

pub mod audit;
pub mod checkpoint;
pub mod client;
pub mod coordinator;
pub mod effect;
pub mod event;
pub mod fetch_session;
pub mod file_order;
pub mod idle;
pub mod ids;
pub mod io;
pub mod job;
pub mod log;
pub mod mesh;
pub mod meter;
pub mod moves;
pub mod partition;
pub mod peer;
pub mod plan;
pub mod quorum;
pub mod quota;
pub mod read_only;
pub mod request_head;
pub mod security;
pub mod series;
pub mod share;
pub mod share_session;
pub mod telemetry;
pub mod tiered;
pub mod timer;
pub mod usage;
pub mod volume;
pub mod window;

// `tests/races` compiles `idle` and `share_session` with loom's atomics in place of these.
use std::sync::atomic;
