//! Times requests, and gives a slow one its cause. The only clock here is the one that a pass is given.
//!
//! A request carries a [`trace`]. Once its response is queued it is *finished*, and the end of the turn
//! splits its time into stages. Only a slow request costs more: [`cause`] matches it against the [`stalls`]
//! of the cores, and [`slow_log`] keeps and logs it. [`slow`] lists the causes. [`delays`] counts every
//! request against latency budgets.
//!
//! The node holds this folder's types, so the folder imports only `messages`. Code that reads the state of a
//! higher module stays there:
//! - `node/timing.rs` knows the owners and the log dirs;
//! - `connections/timing.rs` follows a response until the socket has it, and counts its times in the metrics;
//! - `api/awaited.rs` knows what each kind of pending request waits for.
//!
//! Invariant: no stage is negative, and the stages add up to the total.

mod blocked;
pub mod cause;
pub mod delays;
pub mod laps;
pub mod request_log;
mod seqlock;
pub mod slow;
pub mod slow_log;
pub mod stalls;
pub mod trace;

// `tests/races` compiles `seqlock` with loom's atomics in place of these.
use std::sync::atomic;
