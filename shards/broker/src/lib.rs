//! Everything a broker decides: the turn, connections and their requests, partitions, coordinators, the node's life,
//! the quorum's core; one file per API.
//!
//! Pure: no clock, no I/O, no randomness but the generator each machine is given. Whoever runs a core owns its
//! [`Machine`], hands it events and performs its effects (see [`turn`]).

#![forbid(unsafe_code)]

pub mod api;
pub mod broker_lifecycle;
pub mod connections;
pub mod coordinators;
pub mod error;
pub mod machine;
pub mod messages;
pub mod metrics;
pub mod node;
pub mod partitions;
pub mod peers;
pub mod quorum;
pub mod replicas;
pub mod report;
pub mod shard;
pub mod share;
pub mod tiered;
pub mod turn;
pub mod txn_verification;

pub use machine::Machine;
pub use messages::effect::{Effect, Effects};
pub use messages::event::Event;
pub use messages::ids::{ConnId, CoreId, Issuer, ListenerId, Token};
pub use messages::io::{IoFailure, IoResult};
pub use messages::job::JobResult;
pub use node::{Identity, Node};
pub use quorum::Quorum;
pub use shard::Shard;
