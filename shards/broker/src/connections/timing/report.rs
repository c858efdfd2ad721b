//! Reports a core's slow requests and its connections to the admin server.

use protocol::Timestamp;

use crate::connections::{Connection, Connections};
use crate::messages::ids::ConnId;
use crate::messages::slow::printable;
use crate::node::Node;
use crate::report::{ConnectionReport, Report, SLICE_COUNT};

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
}
