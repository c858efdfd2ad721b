//! Connections between nodes across a network with delay and loss: their tuning and timeouts, their metrics,
//! and the cause of requests that wait for them.

use crate::hung_disk::{patient, produce};
use crate::zones::{ONE_EACH, Zones};
use it::cluster::{BOTH, BROKER, Cluster, eventually, poll, wait_until};
use it::node::Node;
use it::scrape::Scrape;
use it::sockets::{self, Socket};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;
use wan::{FAR, Wan};

const ROUND_TRIP: Duration = Duration::from_millis(4);
/// Linux's least retransmission timeout, unless it is lowered.
const USUAL_TIMEOUT: Duration = Duration::from_millis(200);

/// Only TCP can then end a connection, and every write needs all replicas.
const NO_TIMEOUTS: [(&str, &str); 5] = [
    ("corelog.shards", "1"),
    ("min.insync.replicas", "3"),
    ("broker.session.timeout.ms", "600000"),
    ("replica.socket.timeout.ms", "600000"),
    ("replica.lag.time.max.ms", "600000"),
];

/// A node's connections across the network. Skips the test without the right to trace it.
fn links_of(node: &Node) -> Option<Vec<Socket>> {
    let all = sockets::of(node.pid().expect("it runs"));
    let all =
        all.map_err(|error| skips::not_applicable(&format!("needs the right to trace a node: {error}")));
    Some(Vec::from_iter(all.ok()?.into_iter().filter(|it| it.peer.ip().to_canonical() == FAR)))
}

#[test]
fn leader_keeps_linuxs_timeout_and_its_connections_with_slow_start_after_idle() {
    let zones = Zones::format("pauses", [BOTH, BROKER, BROKER], &NO_TIMEOUTS);
    zones.run(Duration::from_millis(40), "2:1:3", |_, zones| {
        let leader = &zones.cluster[2];
        let mut client = patient(leader.address());
        eventually("a record is replicated", || produce(&mut client, "t", 0, 100));
        let Some(links) = links_of(leader) else { return };
        assert!(links.iter().all(|it| it.has_cubic), "the network has Linux's defaults: {links:#?}");
        if links.iter().any(|it| it.timeout_min.is_none()) {
            return skips::not_applicable("needs Linux 6.15");
        }
        let [before, after] = [(100, 100, 0), (15, 100_000, 100)].map(|(count, size, pause_ms)| {
            for _ in 0..count {
                std::thread::sleep(Duration::from_millis(pause_ms));
                produce(&mut client, "t", 0, size).expect("all replicas are in sync");
            }
            let mut links = links_of(leader).expect("it can be traced");
            links.retain(|it| it.local.port() == leader.address().port());
            assert!(links.iter().all(|it| it.timeout_min >= Some(USUAL_TIMEOUT)), "{links:#?}");
            BTreeSet::from_iter(links.iter().map(|it| it.peer.port()))
        });
        assert!(before.len() >= 2 && after.is_superset(&before), "{before:?} and {after:?}");
    });
}

#[test]
fn followers_reconnect_after_a_firewall_has_forgotten_their_connections() {
    let zones = Zones::format("forgotten", [BOTH, BROKER, BROKER], &NO_TIMEOUTS);
    zones.run(ROUND_TRIP, "2:1:3", |wan, zones| {
        let mut client = patient(zones.cluster[2].address());
        eventually("a record is replicated", || produce(&mut client, "t", 0, 100));
        wan.forget_connections();
        eventually("a record is replicated again", || produce(&mut client, "t", 0, 100));
        assert!(wan.lost_count() > 0);
    });
}

#[test]
fn follower_keeps_its_connection_to_a_distant_leader_that_is_paused() {
    let zones = Zones::format("paused", [BOTH, BROKER, BROKER], &NO_TIMEOUTS);
    zones.run(ROUND_TRIP, "2:1:3", |wan, zones| {
        let leader = &zones.cluster[2];
        let follower = &zones.cluster[3];
        let mut client = patient(leader.address());
        let ports = || {
            let links =
                links_of(follower)?.into_iter().filter(|it| it.peer.port() == leader.address().port());
            Some(BTreeSet::from_iter(links.map(|it| it.local.port())))
        };
        eventually("a record is replicated", || produce(&mut client, "t", 0, 100));
        let Some(before) = ports() else { return };
        wan.set_round_trip(Duration::from_millis(600));
        eventually("a record is replicated over the distance", || produce(&mut client, "t", 0, 100));
        leader.signal("STOP");
        std::thread::sleep(Duration::from_secs(9));
        leader.signal("CONT");
        eventually("a record is replicated after the pause", || produce(&mut client, "t", 0, 100));
        assert!(!before.is_empty() && ports().is_some_and(|after| after.is_superset(&before)), "{before:?}");
    });
}

/// Leaders have the short timeout. Gives the test the admin listeners too.
fn across_a_network(test: impl FnOnce(&Wan, &Cluster, [SocketAddr; 3]) + Send) {
    let settings = [
        ("corelog.shards", "2"),
        ("corelog.slow.request.ms", "300"),
        ("socket.send.buffer.bytes", "102400"),
        ("socket.receive.buffer.bytes", "102400"),
    ];
    let mut zones = Zones::format("links", [BOTH, BROKER, BROKER], &settings);
    zones.has_slow_start_after_idle = false;
    zones.run(ROUND_TRIP, ONE_EACH, |wan, zones| test(wan, &zones.cluster, zones.admins));
}

#[test]
fn links_between_nodes_are_tuned_at_both_ends_and_clients_on_their_listener_are_not() {
    across_a_network(|_, cluster, _| {
        if let Err(error) = sockets::of(cluster[1].pid().expect("it runs")) {
            return skips::not_applicable(&format!("needs the right to trace a node: {error}"));
        }
        for id in cluster.ids() {
            let node = &cluster[id];
            let mut client = patient(cluster[id].address());
            eventually("a record is replicated", || produce(&mut client, "t", id - 1, 100));
            let own = client.stream().local_addr().expect("it is connected");
            let all = || sockets::of(node.pid().expect("it runs")).expect("it can be traced");
            let of_client = all()
                .into_iter()
                .find(|it| it.peer.port() == own.port() && it.local.port() == node.address().port());
            let of_client = of_client.expect("the node has accepted it");
            assert!(of_client.has_fixed_buffer, "{of_client:?}");

            let has_option = of_client.timeout_min.is_some();
            let is_tuned =
                |it: &Socket| !it.has_fixed_buffer && (!has_option || it.timeout < USUAL_TIMEOUT / 2);
            let lowered = Duration::from_millis(20);
            assert!(!has_option || of_client.timeout_min >= Some(lowered), "{of_client:?}");
            let mut links = Vec::new();
            let are_tuned = poll(Duration::from_mins(1), || {
                produce(&mut client, "t", id - 1, 100);
                links = all();
                links.retain(|it| it.peer.ip().to_canonical() == FAR);
                let count =
                    |port: u16| links.iter().filter(|it| it.local.port() == port && is_tuned(it)).count();
                let dialed = links.iter().filter(|it| {
                    ![node.address(), node.controller()].iter().any(|own| own.port() == it.local.port())
                });
                // A link on which nothing was sent after the handshake may still have a long timeout.
                let is_dialing_tuned = dialed.clone().filter(|it| is_tuned(it)).count() >= 2
                    && dialed.clone().all(|it| !it.has_fixed_buffer && it.timeout_min <= Some(lowered));
                let is_accepting_tuned =
                    count(node.address().port()) >= 2 && (id != 1 || count(node.controller().port()) >= 2);
                (is_dialing_tuned && is_accepting_tuned).then_some(())
            });
            assert!(are_tuned.is_some(), "node {id}: {links:#?}");
        }
    });
}

#[test]
fn metrics_and_slow_requests_name_the_network_that_loses_packets() {
    across_a_network(|wan, cluster, [leader, follower, _]| {
        let mut client = patient(cluster[1].address());
        eventually("a record is replicated", || produce(&mut client, "t", 0, 100));
        let controller = format!("{FAR}:{}", cluster[1].controller().port());
        for (admin, role, peer) in
            [(leader, "broker", "2"), (follower, "broker", "1"), (follower, "controller", &controller)]
        {
            for name in ["corelog_network_link_round_trip_ms", "corelog_network_link_round_trip_min_ms"] {
                let ms = eventually("the link is measured", || {
                    Some(Scrape::of(admin).all(name, &[("role", role), ("peer", peer)]).next()?.value)
                });
                assert!(ms >= ROUND_TRIP.as_secs_f64() * 1e3 * 0.9, "{name} of {role} {peer}: {ms}");
            }
        }
        let own = [("role", "broker"), ("peer", "1")];
        assert_eq!(Scrape::of(leader).all("corelog_network_link_segments_total", &own).count(), 0);

        let count = |name: &str, label| Scrape::of(leader).sum(name, &[label]);
        let retransmissions = || count("corelog_network_link_retransmissions_total", ("role", "broker"));
        let before = retransmissions();
        // On a busy machine, the host may explain more of a request than the network does.
        wait_until("a slow request is blamed on the network", || {
            produce(&mut client, "t", 0, 100);
            // The followers' next fetches arrive.
            std::thread::sleep(25 * ROUND_TRIP);
            wan.set_loss(1_000_000);
            std::thread::scope(|scope| {
                scope.spawn(|| produce(&mut client, "t", 0, 100));
                std::thread::sleep(Duration::from_millis(600));
                wan.set_loss(0);
            });
            count("corelog_slow_requests_total", ("cause", "network")) > 0.0
        });
        assert!(wan.lost_count() > 0 && retransmissions() > before);
    });
}
