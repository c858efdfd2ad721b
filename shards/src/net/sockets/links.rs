//! Tunes and measures the connections that the state machine has named as those of other nodes.

use std::os::fd::AsFd;

use broker::messages::ids::ConnId;
use broker::messages::peer::LinkPeer;

use super::Sockets;
use crate::net::links::Link;
use crate::reports::LinkReport;
use crate::sys;

impl Sockets {
    /// A connection keeps its first peer.
    pub fn set_link(&mut self, id: ConnId, peer: Option<LinkPeer>) {
        let Some(conn) = self.table.get(id) else { return };
        if conn.link.as_ref().is_some_and(|link| link.peer.is_some() || peer.is_none()) {
            return;
        }
        let link = conn.link.insert(Box::new(Link::new(peer)));
        // The dialer has tuned an outbound connection.
        if conn.listener.is_some() {
            sys::tcp::tune_accepted_link(&conn.transport.socket);
            // Otherwise Linux halves the congestion window for each retransmission timeout in which nothing
            // was sent. With the short timeout, a large response after a pause needs several round trips.
            if std::fs::read("/proc/sys/net/ipv4/tcp_slow_start_after_idle").is_ok_and(|it| it == b"0\n") {
                sys::tcp::shorten_retransmission_timeout(&conn.transport.socket);
            }
        }
        self.links.insert(id, link);
    }

    /// Takes one system call for each connection to another node.
    pub fn report_links(&mut self) -> Vec<(LinkPeer, LinkReport)> {
        self.links.begin_report();
        for id in Vec::from_iter(self.links.conns.keys().copied()) {
            if let Some(conn) = self.table.get(id)
                && let Some(link) = &mut conn.link
            {
                self.links.measure(link, conn.transport.socket.as_fd());
            }
        }
        self.links.report()
    }
}
