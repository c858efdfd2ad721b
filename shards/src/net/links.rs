//! Measures a core's connections to other nodes, by peer.
//!
//! The kernel is asked only for a report, when a connection leaves the core, and when a follower's request
//! or a further response comes long after the last response. So a busy link over a short distance costs no
//! system call.
//!
//! Invariant: each segment is counted once, on the core that had its connection, so the node's sums never
//! fall.

use std::os::fd::BorrowedFd;
use std::time::Duration;

use broker::messages::event::Event;
use broker::messages::ids::ConnId;
use broker::messages::peer::LinkPeer;
use protocol::{Map, Mono};

use crate::reports::LinkReport;
use crate::sys::tcp::{self, TcpInfo};

/// Above this many, peers without a connection are forgotten. A follower chooses its own id.
const PEERS_COUNT_MAX: usize = 4096;
/// The round trip of a connection without an acknowledgement for this long is out of date.
const ROUND_TRIP_AGE_MAX: Duration = Duration::from_secs(10);
/// A shorter wait for a follower's next request is not looked into.
const WAIT_MIN: Duration = Duration::from_millis(25);

/// The state of a connection to another node. It moves with the connection.
pub struct Link {
    /// `None` if the requests do not say which node sends them.
    pub peer: Option<LinkPeer>,
    pub has_received_frame: bool,
    /// What the reports have counted of it.
    counted: TcpInfo,
    /// Its counters at the end of the last long wait.
    examined: TcpInfo,
    /// When the first response after the last request was queued, unless it is known to be delivered. A
    /// follower that pipelines its fetches gets further responses while an earlier one is lost.
    first_responded_at: Mono,
}

#[derive(Default)]
pub struct Links {
    /// The connections with a known peer.
    pub conns: Map<ConnId, LinkPeer>,
    totals: Map<LinkPeer, LinkReport>,
}

impl Link {
    pub fn new(peer: Option<LinkPeer>) -> Self {
        let (counted, examined) = Default::default();
        Self { peer, has_received_frame: false, counted, examined, first_responded_at: Mono::NEVER }
    }

    /// A response is queued.
    #[inline]
    pub fn on_response(&mut self, socket: BorrowedFd<'_>, now: Mono) {
        let first = self.first_responded_at.min(now);
        let is_delivered = now.since(first) >= WAIT_MIN
            && self.peer.is_some()
            && tcp::info(socket).is_none_or(|info| !info.is_timed_out);
        self.first_responded_at = if is_delivered { now } else { first };
    }

    /// A request has come. Reports for how long the kernel has retransmitted the responses before it, of
    /// which the last was queued at `responded_at`.
    #[inline]
    pub fn on_request(&mut self, socket: BorrowedFd<'_>, responded_at: Mono, now: Mono) -> Option<Event> {
        let since = std::mem::replace(&mut self.first_responded_at, Mono::NEVER).min(responded_at);
        if now >= since.after(WAIT_MIN) { self.examine_wait(socket, since, now) } else { None }
    }

    #[inline(never)]
    fn examine_wait(&mut self, socket: BorrowedFd<'_>, responded_at: Mono, now: Mono) -> Option<Event> {
        let Some(LinkPeer::Broker(follower)) = self.peer else { return None };
        let info = tcp::info(socket)?;
        let before = std::mem::replace(&mut self.examined, info);
        let time = retransmission_time(&before, &info, now.since(responded_at))?;
        Some(Event::Retransmitted { follower, from: responded_at, to: responded_at.after(time) })
    }
}

/// The part of a wait in which the kernel was still sending, if that was for retransmissions. The kernel of a
/// paused follower still acknowledges, until its window is full.
fn retransmission_time(before: &TcpInfo, after: &TcpInfo, wait: Duration) -> Option<Duration> {
    let unread = after.window_limited.saturating_sub(before.window_limited);
    let time = wait.saturating_sub(after.sent_age + unread);
    (after.retransmissions != before.retransmissions && time >= WAIT_MIN).then_some(time)
}

impl Links {
    pub fn insert(&mut self, id: ConnId, link: &Link) {
        let Some(peer) = &link.peer else { return };
        self.conns.insert(id, peer.clone());
        if self.totals.len() >= PEERS_COUNT_MAX.max(2 * self.conns.len()) {
            let connected = self.conns.values().filter_map(|peer| self.totals.remove_entry(peer));
            self.totals = connected.collect();
        }
    }

    /// The connection closes, or moves to another shard.
    pub fn remove(&mut self, id: ConnId, link: &mut Link, socket: BorrowedFd<'_>) {
        self.measure(link, socket);
        self.conns.remove(&id);
    }

    /// Forgets the round trips, before all connections are measured for a report.
    pub fn begin_report(&mut self) {
        self.totals.values_mut().for_each(|total| total.round_trips = None);
    }

    pub fn measure(&mut self, link: &mut Link, socket: BorrowedFd<'_>) {
        let (Some(peer), Some(info)) = (&link.peer, tcp::info(socket)) else { return };
        let counted = std::mem::replace(&mut link.counted, info);
        self.totals.entry(peer.clone()).or_default().add(&LinkReport {
            round_trips: info.round_trips.filter(|_| info.acknowledged_age < ROUND_TRIP_AGE_MAX),
            segments: info.segments.wrapping_sub(counted.segments).into(),
            retransmissions: info.retransmissions.wrapping_sub(counted.retransmissions).into(),
            duplicates: info.duplicates.wrapping_sub(counted.duplicates).into(),
        });
    }

    pub fn report(&self) -> Vec<(LinkPeer, LinkReport)> {
        self.totals.iter().map(|(peer, total)| (peer.clone(), *total)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_is_for_retransmissions_only_while_the_kernel_has_sent_them() {
        let ms = Duration::from_millis;
        let of = |retransmissions, sent_age_ms, unread_ms| {
            let sent_age = ms(sent_age_ms);
            let window_limited = ms(unread_ms);
            let after = TcpInfo { retransmissions, sent_age, window_limited, ..TcpInfo::default() };
            retransmission_time(&TcpInfo::default(), &after, ms(1000))
        };
        assert_eq!(of(5, 30, 0), Some(ms(970)));
        assert_eq!(of(0, 30, 0), None, "a large response over a slow link");
        assert_eq!(of(1, 990, 0), None, "a paused follower that acknowledges late");
        assert_eq!(of(1, 0, 990), None, "a paused follower with a full window");
    }
}
