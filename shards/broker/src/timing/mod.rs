//! Times requests, and gives a slow one its cause. The only clock here is the one that a pass is given.
//!
//! A request carries a [`Trace`]. Once its response is queued it is [`Finished`], and the end of the turn
//! splits its time into stages. Only a slow request costs more: [`cause`] matches it against the [`stalls`]
//! of the cores, and [`slow_log`] keeps and logs it. [`slow`] lists the causes.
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
pub mod laps;
pub mod request_log;
mod seqlock;
pub mod slow;
pub mod slow_log;
pub mod stalls;
pub mod trace;

use std::collections::VecDeque;
// `tests/races` compiles `seqlock` with loom's atomics in place of these.
use std::sync::atomic;

use protocol::Mono;

use self::blocked::Blocked;
use self::slow::{Cause, Times};
use self::trace::{Span, Trace};
use crate::messages::ids::ConnId;
use crate::messages::quota::QuotaKind;

/// A request that has its response.
#[derive(Clone, Copy, Debug)]
pub struct Finished {
    pub conn: ConnId,
    pub trace: Trace,
    /// When its response was complete; `NEVER` until the pass has ended.
    pub completed: Mono,
    pub throttle_ms: u32,
    pub quota: Option<QuotaKind>,
    pub is_replica_fetch: bool,
}

/// A connection's share of the timing.
#[derive(Default)]
pub struct ConnectionTiming {
    /// The frames of the pass at the first time have been in the socket since the second.
    pub waited: (Mono, Mono),
    /// No request could have started earlier: the client was throttled, or had asked for a wait.
    pub free_at: Mono,
    /// The bytes that the socket has not taken.
    pub backlog_size: usize,
    pub blocked: Blocked,
    /// The requests whose responses are in the backlog, each with the time of the first attempt to send it.
    pub unsent: VecDeque<(Finished, Mono)>,
    pub last_slow: Option<(Span, Cause)>,
}

impl Finished {
    #[inline]
    pub fn times(&self, sending: Span) -> Times {
        let Trace { arrived, started, remote_ns, client_ns, .. } = self.trace;
        Times([
            Span::new(arrived, started).ns(),
            Span::new(started, self.completed).ns().saturating_sub(remote_ns + client_ns),
            remote_ns,
            self.throttle_ns(),
            Span::new(self.completed, sending.from).ns(),
            sending.ns() + client_ns,
        ])
    }

    fn throttle_ns(&self) -> u64 {
        u64::from(self.throttle_ms) * 1_000_000
    }

    pub fn total_ns(&self, ended: Mono) -> u64 {
        Span::new(self.trace.arrived, ended).ns() + self.throttle_ns()
    }

    /// What counts towards being slow. A follower may take its time to read a response, as it does while it
    /// catches up over a slow network. If it is in sync, the produces that wait for it name it.
    pub fn delay_ns(&self, sending: Span) -> u64 {
        let reading_ns = if self.is_replica_fetch { sending.ns() + self.trace.client_ns } else { 0 };
        self.total_ns(sending.to).saturating_sub(self.trace.requested.ns() + reading_ns)
    }
}

impl ConnectionTiming {
    /// When a frame of the pass at `now` could have been read.
    #[inline]
    pub fn arrival(&self, now: Mono) -> Mono {
        if self.waited.0 == now { self.waited.1 } else { now }
    }

    /// Whether the send buffer was full for most of the request's send time.
    pub fn was_blocked(&self, Finished { trace, .. }: &Finished, sending: Span) -> bool {
        self.blocked.explains(Span::new(trace.started, sending.to), sending.ns() + trace.client_ns)
    }
}
