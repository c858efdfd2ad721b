//! Reports a core's connections and slow requests to the admin server. Of the requests that have not ended,
//! only the oldest of each connection is looked at.

use std::cmp::Reverse;

use protocol::{Mono, Timestamp};

use super::{Connection, Connections};
use crate::messages::ids::{ConnId, RequestRef};
use crate::node::Node;
use crate::report::{ConnectionReport, PendingRequest, Report, SLICE_COUNT};
use crate::timing::slow::printable;
use crate::timing::trace::{Dependency, Finished, Span, Trace};

/// A core lists this many requests that wait for their clients, and as many others.
const LISTED_COUNT_MAX: usize = 32;

impl Connections {
    #[must_use]
    pub fn report_slow_requests(&self, after: u64) -> Report {
        Report::SlowRequests(self.timing.slow.report(after, SLICE_COUNT))
    }

    /// One slice of the connections, starting after `behind`.
    #[must_use]
    pub fn report(&self, node: &Node, behind: Option<ConnId>) -> Report {
        // The quorum's core counts no quotas.
        let is_shard = node.core != node.identity.quorum();
        let now = is_shard.then(|| node.identity.shared.loads.turn_began(node.core).unwrap_or_default());
        let mut conns: Vec<_> =
            self.connections.keys().copied().filter(|conn| Some(*conn) > behind).collect();
        let next = (conns.len() > SLICE_COUNT).then(|| *conns.select_nth_unstable(SLICE_COUNT - 1).1);
        let connections = conns.iter().take(SLICE_COUNT).filter_map(|conn| self.connections.get(conn));
        let rows = connections.map(|connection @ Connection { client, .. }| ConnectionReport {
            client_id: printable(&client.id),
            principal: printable(&client.principal),
            address: client.address,
            listener: node.listener(client.listener).name.clone(),
            software_name: printable(&client.software.0),
            software_version: printable(&client.software.1),
            is_follower: client.is_follower,
            connected_at: Timestamp(client.traffic.connected_ms),
            volume: client.traffic.volume,
            slow_requests: client.traffic.slow_requests
                + now.map_or(0, |now| connection.overdue_count(node, now)),
            throttled_ms: client.traffic.throttled_ms,
            quotas: now.filter(|_| !client.is_follower).map_or_else(Vec::new, |now| {
                node.quotas.report_client(&node.image, (client.user(), &client.id), now)
            }),
        });
        Report::Connections { rows: rows.collect(), next }
    }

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
                    let mut trace = it.trace;
                    let at = now.max(it.trace.resumed);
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
            let is_replica_fetch = client.replicates(head.key);
            // A throttle time delays only later requests.
            let so_far = Finished { conn, trace, completed, throttle_ms: 0, quota: None, is_replica_fetch };
            let delay_ns = so_far.delay_ns(sending);
            if delay_ns >= node.slow_request_ns {
                let was_blocked = timing.was_blocked(&so_far, sending);
                let describe = move || {
                    let described = so_far.describe(node, client, head, sending);
                    PendingRequest { described, so_far, sending, was_blocked, dependency }
                };
                slow[usize::from(was_blocked)].push((delay_ns, describe));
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
    fn overdue_count(&self, node: &Node, now: Mono) -> u64 {
        let is_overdue = |from: Mono| Span::new(from, now).ns() >= node.slow_request_ns;
        let unsent = self.timing.unsent.iter().filter(|(it, from)| !it.is_replica_fetch && is_overdue(*from));
        // A streamed response is resumed for each piece.
        let is_streaming = |trace: &Trace| trace.response_size > 0 && is_overdue(trace.resumed);
        let streamed = self.started.front().filter(|it| !self.client.is_follower && is_streaming(&it.trace));
        unsent.count() as u64 + u64::from(streamed.is_some())
    }
}
