//! KRaft consensus: events in, messages and log operations out.
//!
//! `Raft` is the state machine; it owns no file, no socket and no clock. `Recovery` builds its initial state
//! from the files on disk. The supporting modules are `quorum_state` (the file), `snapshot` (the
//! `.checkpoint` files), `control` (the control records), `wire` (the protocol's messages).
//!
//! The order of calls:
//!
//! 1. `Recovery`: `quorum_state`, snapshots from old to new, `log_start`, `batches`. Then `Raft::start`, and
//!    its effects. The application loads the newest snapshot itself.
//! 2. Every turn: `handle` each event, `propose` the controller's records, then perform the drained effects
//!    in order (`event` has the durability rules), and call again when a sync has ended or `deadline` has
//!    come.
//! 3. `Committed { end }`: the records before `end` go to the application.
//! 4. `snapshot::Policy` decides when a snapshot is due; `snapshot_id`, `voters_at` and `snapshot::Writer`
//!    build it; `SnapshotFrozen` reports it as durable.

#![forbid(unsafe_code)]

pub mod bugs;
mod config;
pub mod control;
mod elect;
mod event;
mod follow;
mod lead;
mod leader_address;
mod log;
pub mod message;
mod peers;
pub mod quorum_state;
mod raft;
mod reconfigure;
mod recovery;
mod role;
pub mod snapshot;
mod types;
pub mod wire;

pub use config::{BATCH_BYTES_MAX, RaftConfig};
pub use event::{CallToken, Fault, Peer, RaftEffect, RaftEffects, RaftEvent, RequestToken, SyncToken};
pub use raft::{ProposeError, Proposed, Raft, RoleName};
pub use recovery::{Recovery, RecoveryError};
pub use types::{Endpoint, Endpoints, LeaderAndEpoch, LogPosition, ReplicaKey, SnapshotId, Voter, VoterSet};
