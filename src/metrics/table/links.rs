//! TCP's figures for the connections with other nodes.

use crate::view::View;
use crate::view::metric::{Metric, Out, Value, attribute, total};
use shards::{LinkPeer, LinkReport, RoundTrips};
use std::collections::BTreeMap;
use std::time::Duration;

const LINK: &str = "corelog.network:type=Link,role=*,peer=*";

pub static ROWS: &[Metric] = super::table! {
    /// Smoothed milliseconds until the peer, a broker's id or a controller's address, acknowledges data.
    attribute(LINK, "round-trip-ms", |v, out| links(v, out, |it| round_trip_ms(it, |both| both.smoothed)));
    /// The shortest round trip of the last five minutes. Both are absent after 10 s without traffic.
    attribute(LINK, "round-trip-min-ms", |v, out| links(v, out, |it| round_trip_ms(it, |both| both.least)));
    /// TCP segments with data that this node has sent to the peer.
    total(LINK, "segments-total", |v, out| links(v, out, |it| Some(it.segments.into())));
    /// TCP segments that this node has retransmitted to the peer.
    total(LINK, "retransmissions-total", |v, out| links(v, out, |it| Some(it.retransmissions.into())));
    /// Retransmissions that the peer already had, because its acknowledgement was late or lost.
    total(LINK, "duplicates-total", |v, out| links(v, out, |it| Some(it.duplicates.into())));
    /// Replica fetches that may be in flight on a connection with the broker, in either direction. 0 while
    /// replication is not pipelined.
    attribute(LINK, "fetch-window", windows);
};

fn round_trip_ms(link: &LinkReport, of: fn(RoundTrips) -> Duration) -> Option<Value<'static>> {
    link.round_trips.map(|both| Value::Float(of(both).as_secs_f64() * 1e3))
}

fn windows(view: &View, out: &mut Out<'_>) {
    for id in view.image.brokers.keys().filter(|id| id.0 != view.facts.node_id && view.facts.is_broker) {
        let open = view.cores.iter().flat_map(|core| &core.report.windows).filter(|(peer, _)| peer == id);
        out(&["broker", &id.0.to_string()], open.map(|(_, window)| *window).max().unwrap_or(0).into());
    }
}

/// Leaves out brokers that are not registered, since a follower chooses its own id.
fn links(view: &View, out: &mut Out<'_>, of: fn(&LinkReport) -> Option<Value<'static>>) {
    let mut sums: BTreeMap<(&str, String), LinkReport> = BTreeMap::new();
    for (peer, link) in view.cores.iter().flat_map(|core| &core.links) {
        let labels = match peer {
            LinkPeer::Broker(id) if !view.image.brokers.contains_key(id) => continue,
            LinkPeer::Broker(id) => ("broker", id.0.to_string()),
            LinkPeer::Controller(address) => {
                ("controller", format!("{:.255}:{}", address.host, address.port))
            }
        };
        sums.entry(labels).or_default().add(link);
    }
    for ((role, peer), link) in &sums {
        if let Some(value) = of(link) {
            out(&[role, peer], value);
        }
    }
}
