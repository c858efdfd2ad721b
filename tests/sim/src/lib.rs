//! A deterministic node under simulated disk, network and clock.
//!
//! Drives the state machines of `broker` exactly as the I/O layer does, but a seed decides event timing, disk
//! latency, faults, crashes and data loss. It uses none of the I/O layer's sockets, rings and threads.
//! `world` runs a simulation, and `model` checks the invariants. `rig` runs the same cores without
//! randomness, for scripted tests.
//!
//! `SIM_SEED=7 SIM_LOG=1 cargo test -p sim` runs one seed with logging; `SIM_SEEDS=5000` runs many.

pub mod admin;
pub mod assemble;
pub mod client;
pub mod clock;
pub mod consumer;
pub mod coordinator_host;
pub mod dice;
pub mod disk;
pub mod faults;
pub mod groups;
pub mod inode;
pub mod jobs;
pub mod limits;
pub mod logfile;
pub mod model;
pub mod net;
pub mod node;
pub mod notes;
pub mod offset_checker;
pub mod operator;
pub mod payload;
pub mod places;
pub mod plan;
pub mod producer;
pub mod queue;
pub mod rig;
pub mod seeds;
pub mod stage;
pub mod store;
pub mod trace;
pub mod world;
