//! The broker's lock-free protocols, compiled with loom's atomics. The simulator runs one shard at a time, so
//! only the tests of this crate interleave them.
//!
//! The files are included by path, so that `broker` is not built twice. They take their atomics from
//! `super::atomic`.

/// loom's atomics, with a fence that a test can remove.
pub mod atomic {
    use std::cell::Cell;

    pub use loom::sync::atomic::*;

    thread_local! {
        /// Fences of this ordering do nothing. loom runs all threads of a model on the test's own.
        pub static REMOVED_FENCE: Cell<Option<Ordering>> = const { Cell::new(None) };
    }

    pub fn fence(ordering: Ordering) {
        if REMOVED_FENCE.get() != Some(ordering) {
            loom::sync::atomic::fence(ordering);
        }
    }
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
