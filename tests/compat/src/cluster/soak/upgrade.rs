//! The soak's cluster starts on the previous release, is rolled to the tested binary, uses its new features,
//! and is rolled back as `docs/upgrading.md` describes.
//!
//! The active controller is replaced last, so that each release controls the brokers of the other. In the end
//! the clients read their whole histories from the previous release, out of remote segments of both.

use std::path::{Path, PathBuf};

use it::balancing::{await_even, await_no_throttle};
use it::cluster::wait_until;
use it::node::Node;
use it::release;

use super::usage::files;
use super::{Soak, faults};
use crate::cluster::denied::DeniedClients;
use crate::cluster::deployment::End;
use crate::cluster::security;
use crate::report::Report;
use crate::secured::{append, data};

/// Frequent metadata snapshots make each release load those of the other.
const SETTINGS: &str = "corelog.shards=2\nmetadata.log.max.snapshot.interval.ms=10000\n";
/// A node gets these with the new binary, and keeps them when it goes back. Setting the lag time turns off
/// the probation of slow brokers, which can last minutes on a loaded machine.
const NEW_SETTINGS: &str = "\
corelog.failover=fast
replica.lag.time.max.ms=30000
corelog.scrub.interval.ms=1000
corelog.balancer.interval.ms=1000
metric.reporters=com.linkedin.kafka.cruisecontrol.metricsreporter.CruiseControlMetricsReporter
cruise.control.metrics.reporter.metrics.reporting.interval.ms=2000
cruise.control.metrics.topic.auto.create=true
cruise.control.metrics.topic.num.partitions=1
cruise.control.metrics.topic.replication.factor=3
";
/// The prefixes of the keys that would override the timing of `corelog.failover=fast`.
const TIMING_KEYS: [&str; 3] = ["broker.heartbeat.", "broker.session.", "controller.quorum.fetch."];

struct Upgrade {
    denied: DeniedClients,
    soak: Soak,
}

/// Returns how many checks failed.
pub fn run() -> u32 {
    let (released, mut report) = (release::binary(), Report::new("upgrade"));
    report.check(&format!("a cluster of {} is upgraded and rolled back under load", release::COMMIT), || {
        std::panic::catch_unwind(|| upgrade_and_roll_back(&released)).unwrap_or(Err("see above".into()))
    });
    report.close()
}

fn upgrade_and_roll_back(released: &Path) -> Result<String, String> {
    let version = it::cluster::run_binary(released, "--version")?;
    assert!(version.contains(release::COMMIT), "{} is {version}", released.display());
    let soak = Soak::start("upgrade", released, SETTINGS, 1)?;
    let mut test = Upgrade { denied: DeniedClients::start(&soak.cluster), soak };
    test.await_offload();
    let before = test.describe_security();

    test.roll_forward();
    test.use_new_features();
    test.roll_back(released);
    test.await_offload();

    assert_eq!(test.describe_security(), before);
    let mut remarks = test.soak.finish_clients()?;
    remarks.push(test.denied.finish()?);
    test.soak.evidence.discard();
    Ok(remarks.join("; "))
}

impl Upgrade {
    fn roll_forward(&mut self) {
        let order = self.controller_last();
        for id in order {
            if id == order[2] {
                self.change_topics();
            }
            add_new_settings(&self.soak.cluster[id]);
            self.replace(id, End::Stop, &it::binary());
        }
    }

    fn use_new_features(&mut self) {
        // `change_topics` has given one broker all leaderships of a topic.
        self.soak.evidence.note("the balancer runs");
        self.soak.admin("configs", "--alter --broker-defaults --add-config corelog.balancer.enable=true");
        let cluster = &self.soak.cluster;
        wait_until("the balancer completes a move", || {
            cluster.ids().any(|id| cluster[id].times_logged("balancer move completed") > 0)
        });
        await_even(cluster);
        wait_until("Cruise Control's topic has records", || {
            self.offsets("__CruiseControlMetrics", "latest").iter().any(|offset| *offset > 0)
        });
        wait_until("every node has scrubbed a log", || {
            cluster.ids().all(|id| self.files(id).any(|file| file.ends_with("scrub-checkpoint")))
        });
        self.await_offload();
    }

    /// The release gets one node after a clean shutdown, one after a kill, and one that is drained.
    fn roll_back(&mut self, released: &Path) {
        self.soak.admin("configs", "--alter --broker-defaults --add-config corelog.balancer.enable=false");
        self.soak.admin("cluster balance", "--cancel");
        await_no_throttle(&self.soak.cluster);

        let [first, second, last] = self.controller_last();
        self.replace(first, End::Stop, released);
        self.replace(second, End::Kill, released);
        self.change_topics();

        let (before, file) = (self.replicas(), self.soak.cluster[last].folder().join("drained.json"));
        self.soak.admin("cluster drain", &format!("--broker {last} --file {}", file.display()));
        wait_until("the drain changes the replica order", || self.replicas() != before);
        self.replace(last, End::Stop, released);
        // Without the file, this needs the record in the cluster.
        self.soak.admin("cluster restore", &format!("--broker {last}"));
        wait_until("the replica order is restored", || self.replicas() == before);

        wait_until("every node warns of the new keys", || {
            (1..=3).all(|id| self.soak.cluster[id].times_logged("unknown setting\" key=corelog.failover") > 0)
        });
        wait_until("no deleted replica leaves a scrub checkpoint", || {
            let mut all = self.soak.cluster.ids().flat_map(|id| self.files(id));
            !all.any(|file| file.to_string_lossy().ends_with("-delete/scrub-checkpoint"))
        });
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
        self.soak.cluster.start([id]);
        self.soak.await_recovery();
        self.denied.await_rejections();
    }

    /// Rebuilds replicas from the remote tier, and creates and deletes a tiered topic.
    fn change_topics(&mut self) {
        self.soak.evidence.note("reassignment and topic churn");
        faults::reassign(&mut self.soak);
        faults::churn(&mut self.soak);
        self.soak.await_recovery();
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
        std::thread::sleep(std::time::Duration::from_millis(500));
        let printed = self.soak.admin("get-offsets", &format!("--topic {topic} --time {time}"));
        printed.lines().filter_map(|line| line.rsplit_once(':')?.1.parse().ok()).collect()
    }

    fn replicas(&self) -> Vec<Vec<i32>> {
        let partitions = self.soak.cluster.wait_for("__consumer_offsets", "the brokers agree", |_| true);
        partitions.into_iter().map(|partition| partition.replicas).collect()
    }

    fn files(&self, id: i32) -> impl Iterator<Item = PathBuf> {
        self.soak.disks[id as usize - 1].iter().flat_map(|disk| files(&disk.at))
    }
}

fn add_new_settings(node: &Node) {
    let text = std::fs::read_to_string(node.properties()).expect("the node is formatted");
    let kept = text.split_inclusive('\n').filter(|line| !TIMING_KEYS.iter().any(|key| line.starts_with(key)));
    std::fs::write(node.properties(), String::from_iter(kept) + NEW_SETTINGS).expect("the file is writable");
    for line in security::tls("ca.crt", Some(&data("client.pem"))).lines() {
        append(node, &format!("cruise.control.metrics.reporter.{line}\n"));
    }
}
