//! The stamps that a request carries, and what the event loop tells a machine about its time.
//!
//! Invariant: `arrived <= started <= resumed`, and every remote wait lies between `started` and `resumed`.

use std::collections::VecDeque;
use std::path::Path;

use protocol::{BrokerId, Mono, Now};

use super::blocked::Blocked;
use super::slow::{Cause, DiskOperation, Task, Times};
use crate::messages::ids::{ConnId, PartitionKey};
use crate::messages::quota::QuotaKind;
use crate::messages::request_head::RequestHead;

/// Work and disk operations that take less are not worth remembering.
pub const STALL_NS_MIN: u64 = 2_000_000;

/// A stretch of time; empty unless `from < to`.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Span {
    pub from: Mono,
    pub to: Mono,
}

/// What a request waits for, other than a shard, a job or the disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Awaited {
    /// Records, or the other members of a group. The client has asked for this wait.
    Requested,
    Follower(BrokerId),
    /// Replicas, of which none is known to be the last.
    Replicas,
    GroupCoordinator,
    TransactionCoordinator,
    ShareCoordinator,
    Controller,
    RemoteStore,
    /// The client has to read a part of the response before the next is sent.
    Client,
}

#[derive(Clone, Copy, Default, Debug)]
pub struct Trace {
    /// `None` for a frame that is not a valid request, and for authentication. Those are not timed.
    pub head: Option<RequestHead>,
    /// When it could have been read.
    pub arrived: Mono,
    pub started: Mono,
    /// The last time that a handler ran for it.
    pub resumed: Mono,
    /// The sum of its waits, without those for the client.
    pub remote_ns: u64,
    pub client_ns: u64,
    /// From the first to the last wait that the client has asked for.
    pub requested: Span,
    /// From the first to the last of its other waits, and what that one was for.
    pub waited: Span,
    pub awaited: Option<Awaited>,
    /// A wait that lasts until the response, for a handler that is never resumed.
    pub awaits: Option<Awaited>,
    pub partition: Option<PartitionKey>,
    /// The log dir of `partition`, if its owner has reported it.
    pub dir: Option<u16>,
    pub topics: ProducedTopics,
    pub request_size: u32,
    pub response_size: u32,
}

/// The topics that a Produce has batches for, in the numbers of its core's `metrics::Topics`.
#[derive(Clone, Copy, Default, Debug)]
pub enum ProducedTopics {
    #[default]
    None,
    /// The topic's slot.
    One(u32),
    /// The index of a list of slots.
    Several(u32),
}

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

/// What a pending request depends on, beyond what its stamps tell.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Dependency {
    None,
    /// The followers, once its batch is written. Only the partition's owner knows whether it is.
    Replication,
    /// A read from this log dir, which is in flight since then.
    Read(u16, Mono),
}

/// Who an event's work is done for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Worker {
    Connection(ConnId),
    Task(Task),
}

/// What took at least [`STALL_NS_MIN`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Delay<'a> {
    /// An inline write to this log dir blocked the core.
    Blocked(&'a Path),
    /// An operation on another thread, or in the kernel.
    Disk(&'a Path, DiskOperation),
    Busy(Worker),
    /// The core had work and did not run.
    Host,
}

/// The end of a turn.
#[derive(Clone, Copy, Debug)]
pub struct TurnEnd<'a> {
    pub began: Mono,
    /// When the loop began to send responses.
    pub sending: Mono,
    pub now: Now,
    /// The connections that have sent, or have waited to send, and that had or have a backlog.
    pub backlogs: &'a [Backlog],
}

/// The bytes that a connection's socket has not taken yet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Backlog {
    pub conn: ConnId,
    pub size: usize,
    /// The send buffer is full.
    pub is_blocked: bool,
}

impl Span {
    #[must_use]
    pub fn new(from: Mono, to: Mono) -> Self {
        Self { from, to }
    }

    #[inline]
    #[must_use]
    pub fn ns(self) -> u64 {
        self.to.0.saturating_sub(self.from.0)
    }

    /// The time that both have in common.
    #[must_use]
    pub fn within(self, other: Self) -> Self {
        Self { from: self.from.max(other.from), to: self.to.min(other.to) }
    }

    /// Extends the span to the end of a later one.
    fn extend(&mut self, later: Self) {
        *self = if self.ns() == 0 { later } else { Self { from: self.from, to: later.to } };
    }
}

impl Trace {
    /// The request has waited for `awaited` since `from`, and before that for local work. A requested wait
    /// was due to end at `deadline`.
    #[inline]
    pub fn on_waited(&mut self, awaited: Awaited, from: Mono, deadline: Mono, now: Mono) {
        let span = Span::new(from.max(self.resumed), now);
        if span.ns() == 0 {
            return;
        }
        if awaited == Awaited::Client {
            self.client_ns += span.ns();
        } else {
            self.remote_ns += span.ns();
        }
        // A response that is streamed after a wait for the remote store keeps that wait.
        if awaited == Awaited::Client && self.awaited.is_some_and(|other| other != awaited) {
            return;
        }
        if awaited != Awaited::Requested {
            self.waited.extend(span);
            self.awaited = Some(awaited);
        } else if span.from < deadline {
            self.requested.extend(Span::new(span.from, now.min(deadline)));
        }
    }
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
