//! Three nodes, one on each runtime, that reach one another across a delayed network. The test's own
//! connections have no delay, but those of tools do.

use it::cluster::{BROKER, Cluster, Voters, eventually};
use it::node::free_ports;
use it::scrape::Scrape;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;
use wan::{FAR, Wan};

/// With this assignment, each node leads the partition before its id.
pub const ONE_EACH: &str = "1:2:3,2:3:1,3:1:2";

pub struct Zones {
    pub cluster: Cluster,
    pub admins: [SocketAddr; 3],
    pub has_slow_start_after_idle: bool,
}

impl Zones {
    /// Clients and brokers share the listener PLAINTEXT, unless the test then moves the brokers to EXTERNAL.
    pub fn format(word: &str, roles: [&'static str; 3], settings: &[(&str, &str)]) -> Self {
        // The ports are reserved before the namespace begins, since other tests share the reservations.
        let cluster = Cluster::format(word, &roles, Voters::Static, settings);
        let admins = free_ports::<3>().map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
        let is_voter = |id: &i32| roles[*id as usize - 1] != BROKER;
        let voter = |id: i32| format!("{id}@{FAR}:{}", cluster[id].controller().port());
        let voters = Vec::from_iter(cluster.ids().filter(is_voter).map(voter)).join(",");
        for ((id, admin), runtime) in cluster.ids().zip(admins).zip(["ring", "epoll", "glommio"]) {
            let node = &cluster[id];
            let mut own = vec![("PLAINTEXT", node.address()), ("EXTERNAL", node.external())];
            own.extend(is_voter(&id).then(|| ("CONTROLLER", node.controller())));
            let listeners = |host: Ipv4Addr| {
                Vec::from_iter(own.iter().map(|(name, at)| format!("{name}://{host}:{}", at.port())))
                    .join(",")
            };
            let lines = [
                format!("listeners={}", listeners(Ipv4Addr::UNSPECIFIED)),
                format!("advertised.listeners={}", listeners(FAR)),
                format!("controller.quorum.voters={voters}"),
                format!("corelog.admin.listener={admin}"),
                format!("corelog.runtime={}", it::runtime::choose(Some(runtime)).expect("one is wanted")),
            ];
            crate::set(node, &lines.each_ref().map(String::as_str));
        }
        Self { cluster, admins, has_slow_start_after_idle: true }
    }

    /// Starts the nodes, creates the topic `t` with this replica assignment, and runs the test. Skips it on a
    /// host that cannot have the network.
    pub fn run(mut self, round_trip: Duration, assignment: &str, test: impl FnOnce(&Wan, Zones) + Send) {
        let ran = wan::run(move |wan| {
            wan.set_round_trip(round_trip);
            wan.set_slow_start_after_idle(self.has_slow_start_after_idle);
            let cluster = &mut self.cluster;
            cluster.start(cluster.ids());
            let create = format!("--create --if-not-exists --topic t --replica-assignment {assignment}");
            eventually("the topic is created", || cluster.tool("topics", &create).ok());
            cluster.wait_for("t", "all are in sync", |it| {
                it.leader == it.replicas[0] && it.isr.len() == it.replicas.len()
            });
            test(wan, self);
        });
        if let Err(error) = ran {
            skips::not_applicable(&format!("needs a network namespace and /dev/net/tun: {error}"));
        }
    }

    /// The sum of a node's series of this name, which must exist.
    pub fn count(&self, id: i32, name: &str) -> f64 {
        let scrape = Scrape::of(self.admins[id as usize - 1]);
        assert!(scrape.all(name, &[]).next().is_some(), "node {id} has no {name}");
        scrape.sum(name, &[])
    }
}
