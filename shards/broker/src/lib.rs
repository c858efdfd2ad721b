//! The broker's logic: connections, request handlers, partitions, coordinators, the broker lifecycle and the
//! quorum's core.
//!
//! The crate is pure: it has no clock, no I/O, and no randomness beyond each machine's seeded generator. The
//! event loop or the simulator owns a core's [`Machine`], feeds it events and performs its effects (see
//! [`turn`]).

#![forbid(unsafe_code)]

pub mod api;
pub mod broker_lifecycle;
pub mod budget;
pub mod connections;
pub mod coordinators;
pub mod error;
pub mod health;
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
pub mod timing;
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
