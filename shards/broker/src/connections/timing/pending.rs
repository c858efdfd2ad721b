//! Finds the requests that are slow already and have not ended: the oldest of each connection.
//!
//! A connection's core does not know what a partition of another shard waits for, and either may be blocked.
//! So the admin server collects the requests, then the operations in flight of their partitions, and calls
//! [`PendingRequest::explain`] on its own thread. Nothing is counted or kept.

use std::cmp::Reverse;

use protocol::Mono;

use super::{Finished, cause};
use crate::connections::{Connection, Connections};
use crate::messages::ids::{ConnId, CoreId, PartitionKey, RequestRef};
use crate::messages::slow::{DiskOperation, SlowRequest, Stage};
use crate::messages::trace::{Awaited, Dependency, Span, Trace};
use crate::node::Node;
use crate::node::stalls::{Cores, Stall, StallKind};
use crate::report::{OngoingStall, PendingRequest, Report};

/// A core lists this many requests that wait for their clients, and as many others.
const LISTED_COUNT_MAX: usize = 32;

impl Connections {
    /// `stamp` ends the current wait of a request at the given time, in a copy of its trace.
    #[must_use]
    pub fn report_pending(
        &self,
        node: &Node,
        now: Mono,
        stamp: impl Fn(RequestRef, Mono, &mut Trace) -> Dependency,
    ) -> Report {
        let mut slow = [Vec::new(), Vec::new()];
        for (&conn, connection) in &self.connections {
            let Connection { timing, started, client, .. } = connection;
            let (trace, completed, sending, dependency) = match (timing.unsent.front(), started.front()) {
                (Some((it, from)), _) => (it.trace, it.completed, Span::new(*from, now), Dependency::None),
                (None, Some(it)) if Span::new(it.trace.arrived, now).ns() >= node.slow_request_ns => {
                    let (mut trace, at) = (it.trace, now.max(it.trace.resumed));
                    let dependency =
                        stamp(RequestRef { conn, sequence: connection.first_sequence }, at, &mut trace);
                    if let Some(awaited) = trace.awaits {
                        trace.on_waited(awaited, Mono(0), Mono::NEVER, at);
                    }
                    (trace, at, Span::new(at, at), dependency)
                }
                _ => continue,
            };
            let Some(head) = trace.head else { continue };
            let request = so_far(trace, completed, client.replicates(head.key));
            let (times, delay_ns) = (request.times(sending), request.delay_ns(sending));
            if delay_ns >= node.slow_request_ns {
                let running = Span::new(trace.started, sending.to);
                let is_blocked = timing.blocked.explains(running, times.0[Stage::Send as usize]);
                let describe = move || PendingRequest {
                    request: request.describe(node, client, head, sending),
                    trace,
                    completed,
                    sending,
                    is_blocked,
                    is_replica_fetch: request.is_replica_fetch,
                    dependency,
                };
                slow[usize::from(is_blocked)].push((delay_ns, describe));
            }
        }
        let count = slow.iter().map(Vec::len).sum();
        let rows = slow.into_iter().flat_map(|mut requests| {
            requests.sort_unstable_by_key(|(delay_ns, _)| Reverse(*delay_ns));
            requests.into_iter().take(LISTED_COUNT_MAX).map(|(_, describe)| describe())
        });
        Report::PendingRequests { rows: rows.collect(), count }
    }
}

impl Connection {
    /// The responses that will count as slow once the client has read them.
    pub(super) fn overdue_count(&self, node: &Node, now: Mono) -> u64 {
        let is_overdue = |from: Mono| Span::new(from, now).ns() >= node.slow_request_ns;
        let unsent = self.timing.unsent.iter().filter(|(it, from)| !it.is_replica_fetch && is_overdue(*from));
        // A streamed response is resumed for each piece.
        let is_streaming = |trace: &Trace| trace.response_size > 0 && is_overdue(trace.resumed);
        let streamed = self.started.front().filter(|it| !self.client.is_follower && is_streaming(&it.trace));
        unsent.count() as u64 + u64::from(streamed.is_some())
    }
}

impl PendingRequest {
    #[must_use]
    pub fn partition(&self) -> Option<PartitionKey> {
        self.trace.partition
    }

    /// The request with the cause of its time so far. `ongoing` is what the shards have reported for the
    /// partitions of all pending requests.
    #[must_use]
    pub fn explain(self, cores: &impl Cores, ongoing: &[OngoingStall]) -> SlowRequest {
        let Self { request, mut trace, completed, sending, is_blocked, is_replica_fetch, dependency } = self;
        let own = ongoing.iter().filter(|(key, _)| key.is_none() || *key == trace.partition);
        let mut stalls: Vec<Stall> = own.map(|(_, stall)| stall.clone()).collect();
        let core = CoreId(request.shard);
        match dependency {
            Dependency::None => {}
            Dependency::Replication => {
                for stall in &stalls {
                    if let StallKind::Replication(_, follower) = stall.kind {
                        trace.on_waited(Awaited::Follower(follower), stall.span.from, Mono::NEVER, completed);
                    }
                }
            }
            Dependency::Read(dir, from) => {
                let kind = StallKind::Disk(dir, DiskOperation::Read);
                stalls.push(Stall::new(core, kind, Span::new(from, completed)));
            }
        }
        let so_far = so_far(trace, completed, is_replica_fetch);
        let cause = cause::of_pending(cores, core, &so_far, (sending, is_blocked), stalls);
        SlowRequest { times: so_far.times(sending), cause, ..request }
    }
}

/// The request as if it had ended. A throttle time delays only later requests.
fn so_far(trace: Trace, completed: Mono, is_replica_fetch: bool) -> Finished {
    Finished { conn: ConnId(0), trace, completed, throttle_ms: 0, quota: None, is_replica_fetch }
}
