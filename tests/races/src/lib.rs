//! The broker's lock-free protocols, compiled with loom's atomics. The simulator runs one shard at a time, so
//! only the tests of this crate interleave them.
//!
//! The files are included by path, so that `broker` is not built twice. They take their atomics from
//! `super::atomic`.

use loom::sync::atomic;

#[path = "../../../shards/broker/src/messages/idle.rs"]
pub mod idle;
#[path = "../../../shards/broker/src/messages/ids.rs"]
pub mod ids;
#[path = "../../../shards/broker/src/messages/share_session.rs"]
pub mod share_session;
#[path = "../../../shards/broker/src/node/slow_broker.rs"]
pub mod slow_broker;
