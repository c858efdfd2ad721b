//! The lock-free protocols of `broker` and `shards`, compiled with loom's types. The simulator runs one shard
//! at a time, so only the tests of this crate interleave them.
//!
//! The files are included by path, so that those crates are not built twice. The broker's files take their
//! atomics from `super::atomic`, and the others from `crate::sync`.

// The channels name the broker's messages, for which this crate has stand-ins.
extern crate self as broker;

mod stand_ins;
pub mod sync;

pub use of_shards::{channels, mailbox};
pub use stand_ins::{backend, clock, messages, net, spsc, sys};

/// loom's atomics, with a fence that a test can remove.
pub mod atomic {
    pub use loom::sync::atomic::*;

    pub use crate::sync::atomic::fence;
}

#[path = "../../../shards/broker/src/messages/idle.rs"]
pub mod idle;
#[path = "../../../shards/broker/src/messages/ids.rs"]
pub mod ids;
#[path = "../../../shards/broker/src/timing/seqlock.rs"]
pub mod seqlock;
#[path = "../../../shards/broker/src/messages/share_session.rs"]
pub mod share_session;
#[path = "../../../shards/broker/src/node/slow_broker.rs"]
pub mod slow_broker;

#[path = "../../../shards/src"]
mod of_shards {
    #[path = "backend/bell.rs"]
    pub mod bell;
    pub mod channels;
    pub mod mailbox;
    pub mod spsc;
}
