//! The soak's cluster starts on the previous release, is rolled to the tested binary, runs the balancer and
//! Cruise Control's reporter, and is rolled back as `docs/run/upgrading.md` describes.
//!
//! The active controller is replaced last, so that each release controls the brokers of the other while they
//! work together (`mixed`). In the end the clients read their whole histories from the previous release, out
//! of remote segments of both.
//!
//! The nodes reach one another across a delayed network, so those of the tested binary pipeline their
//! fetches. A plain and a heavy producer join the clients, and one node is killed. While both releases run,
//! they repair holes, pass on those that no replica can repair, rebuild replicas and continue a balance.
//! Nothing may be lost, and no denied client served.
//!
//! The previous release is built once from the history into `target/tmp/`, unless `RELEASED_CORELOG_BIN`
//! names its binary.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use it::balancing::{await_even, await_no_throttle};
use it::cluster::{Cluster, wait_until};
use it::node::Node;
use it::release;
use it::scrape::Scrape;
use wan::FAR;

use super::mixed::{self, Nodes};
use super::{PROGRAMS, Soak};
use crate::client_history::{check_history, check_plain_history};
use crate::cluster::denied::DeniedClients;
use crate::cluster::deployment::{End, await_commits};
use crate::cluster::security;
use crate::programs::RunningProgram;
use crate::report::Report;
use crate::secured::{append, data, scram_env};

/// Frequent metadata snapshots make each release load those of the other.
const SETTINGS: &str = "\
corelog.shards=2
metadata.log.max.snapshot.interval.ms=10000
corelog.scrub.interval.ms=1000
corelog.slow.request.ms=500
";
/// A node gets these with the new binary, and keeps them when it goes back. Setting the lag time turns off
/// the probation of slow brokers, which can last minutes on a loaded machine.
const NEW_SETTINGS: &str = "\
corelog.failover=fast
replica.lag.time.max.ms=30000
corelog.balancer.interval.ms=1000
metric.reporters=com.linkedin.kafka.cruisecontrol.metricsreporter.CruiseControlMetricsReporter
cruise.control.metrics.reporter.metrics.reporting.interval.ms=2000
cruise.control.metrics.topic.auto.create=true
cruise.control.metrics.topic.num.partitions=1
cruise.control.metrics.topic.replication.factor=3
";
/// The prefixes of the keys that would override the timing of `corelog.failover=fast`.
const TIMING_KEYS: [&str; 3] = ["broker.heartbeat.", "broker.session.", "controller.quorum.fetch."];
const ROUND_TRIP: Duration = Duration::from_millis(4);
/// A node's ports are these plus its id. All are free in the network's namespace.
const PEERS_PORT: u16 = 9100;
const ADMIN_PORT: u16 = 9400;

struct Upgrade {
    denied: DeniedClients,
    /// One that is not idempotent, and an idempotent one whose partitions are heavy.
    producers: [RunningProgram; 2],
    soak: Soak,
}

/// Returns how many checks failed.
pub fn run() -> u32 {
    let released = release::binary();
    let mut report = Report::new("upgrade");
    report.check(&format!("a cluster of {} is upgraded and rolled back under load", release::COMMIT), || {
        build_programs()?;
        let ran = wan::run(|wan| {
            wan.set_round_trip(ROUND_TRIP);
            std::panic::catch_unwind(|| upgrade_and_roll_back(&released)).unwrap_or(Err("see above".into()))
        });
        ran.map_err(|error| format!("cannot create the network: {error}"))?
    });
    report.close()
}

/// Their packages cannot be fetched from within the network's namespace.
fn build_programs() -> Result<(), String> {
    let names = PROGRAMS.iter().filter_map(|program| program.split(' ').next());
    let status = Command::new(crate::here().join("programs/run")).arg("build").args(names).status();
    status.is_ok_and(|it| it.success()).then_some(()).ok_or("cannot build the clients".into())
}

fn upgrade_and_roll_back(released: &Path) -> Result<String, String> {
    let version = it::cluster::run_binary(released, "--version")?;
    assert!(version.contains(release::COMMIT), "{} is {version}", released.display());
    let soak = Soak::start("upgrade", released, configure, 1)?;
    let bootstrap = [1, 2, 3].map(|id| soak.cluster[id].external().to_string()).join(",");
    let start = |words: &[String]| RunningProgram::start("history-plain", words, &scram_env("app"));
    let producers = [start(std::slice::from_ref(&bootstrap))?, start(&[bootstrap, "heavy".into()])?];
    let mut test = Upgrade { denied: DeniedClients::start(&soak.cluster), producers, soak };
    test.await_offload();
    let before = test.describe_security();

    test.roll_forward(released);
    test.run_services();
    let pipelined = |id| Scrape::of(admin_address(id)).sum("corelog_replica_pipelined_fetches_total", &[]);
    assert!((1..=3).any(|id| pipelined(id) > 0.0), "no fetch was pipelined");
    test.roll_back(released);
    test.await_offload();

    assert_eq!(test.describe_security(), before);
    let mut remarks = test.soak.finish_clients()?;
    let [plain, heavy] = test.producers;
    remarks.push(check_plain_history(&plain.finish(|| Ok(()))?)?);
    remarks.push(check_history(&heavy.finish(|| Ok(()))?)?);
    remarks.push(test.denied.finish()?);
    test.soak.evidence.discard();
    Ok(remarks.join("; "))
}

impl Upgrade {
    fn roll_forward(&mut self, released: &Path) {
        let [new, third, old] = self.controller_last();
        for id in [new, third, old] {
            if id == old {
                mixed::exercise(&mut self.soak, Nodes { new, old, third }, released);
            }
            add_new_settings(&self.soak.cluster[id]);
            self.replace(id, End::Stop, &it::binary());
        }
    }

    fn run_services(&mut self) {
        // One broker has all leaderships of a topic.
        self.soak.evidence.note("the balancer runs");
        let keys = "corelog.balancer.enable=true,corelog.balancer.load.enable=true,\
                    corelog.balancer.load.window.ms=5000,corelog.slow.request.ms=200";
        self.soak.admin("configs", &format!("--alter --broker-defaults --add-config {keys}"));
        let cluster = &self.soak.cluster;
        wait_until("the balancer completes a move", || {
            cluster.ids().any(|id| cluster[id].times_logged("balancer move completed") > 0)
        });
        await_even(cluster);
        wait_until("Cruise Control's topic has records", || {
            self.offsets("__CruiseControlMetrics", "latest").iter().any(|offset| *offset > 0)
        });
        self.await_offload();
    }

    /// The release gets one node after a clean shutdown, one after a kill, and one that is drained.
    fn roll_back(&mut self, released: &Path) {
        let [first, second, last] = self.controller_last();
        self.replace(first, End::Stop, released);
        self.replace(second, End::Kill, released);
        // The balancer would undo the reassignments.
        self.soak.admin("configs", "--alter --broker-defaults --add-config corelog.balancer.enable=false");
        self.soak.admin("cluster balance", "--cancel");
        await_no_throttle(&self.soak.cluster);
        mixed::exercise(&mut self.soak, Nodes { new: last, old: first, third: second }, released);

        let before = self.replicas();
        let file = self.soak.cluster[last].folder().join("drained.json");
        self.soak.admin("cluster drain", &format!("--broker {last} --file {}", file.display()));
        wait_until("the drain changes the replica order", || self.replicas() != before);
        self.replace(last, End::Stop, released);
        // Without the file, this needs the record in the cluster.
        self.soak.admin("cluster restore", &format!("--broker {last}"));
        wait_until("the replica order is restored", || self.replicas() == before);

        for id in 1..=3 {
            assert_eq!(self.soak.cluster[id].times_logged("unknown setting"), 0, "node {id} knows every key");
        }
    }

    fn replace(&mut self, id: i32, end: End, binary: &Path) {
        self.soak.evidence.note(&format!("node {id} ends ({end:?}), to run {}", binary.display()));
        let node = &mut self.soak.cluster[id];
        match end {
            End::Stop => assert!(node.stop().success(), "node {id} stops cleanly"),
            End::Kill => node.kill(),
        }
        node.set_binary(binary);
        self.soak.await_progress();
        await_commits(&self.producers);
        self.soak.cluster.start([id]);
        self.soak.await_recovery();
        self.denied.await_rejections();
    }

    /// Waits until the Java client's records so far are only in remote storage.
    fn await_offload(&self) {
        let ends = self.offsets("history", "latest");
        wait_until("the records are offloaded", || {
            let starts = self.offsets("history", "earliest-local");
            starts.len() == ends.len() && starts.iter().zip(&ends).all(|(start, end)| start >= end)
        });
    }

    fn controller_last(&self) -> [i32; 3] {
        let mut ids = [1, 2, 3];
        ids.rotate_left(self.soak.cluster.quorum().leader as usize);
        ids
    }

    /// The lines are sorted, since ACLs have no order.
    fn describe_security(&self) -> Vec<String> {
        let users = self.soak.admin("configs", "--describe --entity-type users");
        let mut lines = Vec::from_iter((users + &self.soak.admin("acls", "--list")).lines().map(Into::into));
        lines.sort();
        lines
    }

    fn offsets(&self, topic: &str, time: &str) -> Vec<i64> {
        // Each poll starts a process with several TLS handshakes.
        std::thread::sleep(Duration::from_millis(500));
        let printed = self.soak.admin("get-offsets", &format!("--topic {topic} --time {time}"));
        printed.lines().filter_map(|line| line.rsplit_once(':')?.1.parse().ok()).collect()
    }

    fn replicas(&self) -> Vec<Vec<i32>> {
        let partitions = self.soak.cluster.wait_for("__consumer_offsets", "the brokers agree", |_| true);
        partitions.into_iter().map(|partition| partition.replicas).collect()
    }
}

/// Moves the brokers' own traffic to a further listener, and that and the quorum across the network.
fn configure(cluster: &Cluster) {
    let voter = |id: i32| format!("{id}@{FAR}:{}", cluster[id].controller().port());
    let voters = Vec::from_iter(cluster.ids().map(voter)).join(",");
    for id in cluster.ids() {
        let node = &cluster[id];
        let peers = PEERS_PORT + id as u16;
        let near = format!("NODES://{},CLIENTS://{}", node.address(), node.external());
        let controller = node.controller();
        let admin = admin_address(id);
        let lines = [
            format!("listeners={near},PEERS://0.0.0.0:{peers},CONTROLLER://0.0.0.0:{}", controller.port()),
            format!("advertised.listeners={near},PEERS://{FAR}:{peers},CONTROLLER://{controller}"),
            format!("controller.quorum.voters={voters}\ncorelog.admin.listener={admin}"),
            "listener.security.protocol.map=NODES:SSL,CLIENTS:SASL_SSL,PEERS:SSL,CONTROLLER:SSL".to_owned(),
            // The certificates do not name the far address.
            "inter.broker.listener.name=PEERS\nssl.endpoint.identification.algorithm=".to_owned(),
        ];
        append(node, &format!("{}\n{SETTINGS}", lines.join("\n")));
    }
}

fn admin_address(id: i32) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, ADMIN_PORT + id as u16).into()
}

fn add_new_settings(node: &Node) {
    let text = std::fs::read_to_string(node.properties()).expect("the node is formatted");
    let kept = text.split_inclusive('\n').filter(|line| !TIMING_KEYS.iter().any(|key| line.starts_with(key)));
    std::fs::write(node.properties(), String::from_iter(kept) + NEW_SETTINGS).expect("the file is writable");
    for line in security::tls("ca.crt", Some(&data("client.pem"))).lines() {
        append(node, &format!("cruise.control.metrics.reporter.{line}\n"));
    }
}
