//! A cluster of Kafka and Corelog nodes, and the clients that work on it.
//!
//! Invariant: between two steps all nodes but a spare run, all partitions have a full ISR and their preferred
//! leader, and clients have committed since the last step. In a secured cluster, every node has also rejected
//! every denied client since.

use super::denied::DeniedClients;
use super::evidence::Evidence;
use super::security;
use crate::client_history;
use crate::host::{Broker, format_with_kafka};
use crate::programs::RunningProgram;
use it::cluster::{BROKER, CONTROLLER, Cluster, Voters, eventually};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub const SETTINGS: [(&str, &str); 12] = [
    ("default.replication.factor", "3"),
    ("min.insync.replicas", "2"),
    ("offsets.topic.replication.factor", "3"),
    ("offsets.topic.num.partitions", "3"),
    ("transaction.state.log.replication.factor", "3"),
    ("transaction.state.log.num.partitions", "3"),
    ("transaction.state.log.min.isr", "2"),
    ("broker.session.timeout.ms", "6000"),
    ("broker.heartbeat.interval.ms", "500"),
    ("log.cleaner.dedupe.buffer.size", "16777216"),
    // Compaction would make the replicas differ, and they are compared byte by byte.
    ("log.cleaner.min.compaction.lag.ms", "86400000"),
    ("auto.create.topics.enable", "false"),
];

#[derive(Clone, Copy, Debug)]
pub enum End {
    Stop,
    Kill,
}

pub struct Deployment {
    /// The clients that record histories, then the pipeline.
    clients: Vec<RunningProgram>,
    /// Set only in a secured cluster.
    denied: Option<DeniedClients>,
    /// Dropped before the cluster, whose files it copies.
    evidence: Evidence,
    cluster: Cluster,
    nodes: Vec<(&'static str, Broker)>,
    pub kills_count: u32,
}

impl Deployment {
    /// Starts the controllers and three brokers. A further broker is left for the scenario to start.
    pub fn up(
        word: &str,
        nodes: &[(&'static str, Broker)],
        voters: Voters,
        is_secured: bool,
    ) -> Result<Self, String> {
        let roles: Vec<&str> = nodes.iter().map(|(roles, _)| *roles).collect();
        let mut cluster = Cluster::format(word, &roles, voters, &SETTINGS);
        if is_secured {
            security::configure(&mut cluster);
        }
        let evidence =
            Evidence::new(word, cluster.ids().map(|id| (cluster[id].log_file(), cluster[id].data())));
        let mut deployment = Self {
            clients: Vec::new(),
            denied: None,
            evidence,
            cluster,
            nodes: nodes.to_vec(),
            kills_count: 0,
        };
        deployment.cluster.ids().for_each(|id| deployment.prepare(id, voters));
        let spare = deployment.with_role(BROKER).nth(3);
        deployment.cluster.ids().filter(|id| Some(*id) != spare).for_each(|id| deployment.start(id));
        deployment.settle();
        let mut brokers = deployment.cluster.brokers();
        let mut env = Vec::new();
        if is_secured {
            (brokers, env) = security::add_users(&deployment.cluster);
            deployment.denied = Some(DeniedClients::start(&deployment.cluster));
        }
        let brokers: Vec<String> = brokers.iter().map(ToString::to_string).collect();
        for (name, more) in [("history", None), ("history-librdkafka", None), ("pipeline", Some("classic"))] {
            let words = more.into_iter().chain(["endless"]).map(str::to_owned);
            let words: Vec<String> = [brokers.join(",")].into_iter().chain(words).collect();
            let client = RunningProgram::start(name, &words, &env)?;
            deployment.evidence.client_errors.push(Arc::clone(&client.errors));
            deployment.clients.push(client);
        }
        // Creating `__consumer_offsets` needs all three brokers.
        deployment.cluster.wait_for("__consumer_offsets", "it is there", |_| true);
        deployment.settle();
        Ok(deployment)
    }

    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns the active controller.
    pub fn controller(&self) -> i32 {
        self.cluster.quorum().leader
    }

    pub fn program(&self, id: i32) -> Broker {
        self.nodes[id as usize - 1].1
    }

    pub fn restart(&mut self, id: i32, end: End) {
        self.replace(id, end, self.program(id));
    }

    /// Stops or kills a node, waits for client commits, and starts `program` on its log dir.
    pub fn replace(&mut self, id: i32, end: End, program: Broker) {
        self.end(id, end);
        self.await_commits();
        self.nodes[id as usize - 1].1 = program;
        self.start(id);
        self.settle();
    }

    pub fn rotate_certificates(&mut self) {
        self.evidence.note("certificates are rotated");
        security::rotate(&self.cluster, || self.await_commits());
        self.settle();
    }

    pub fn kill_all(&mut self) {
        self.cluster.ids().for_each(|id| self.end(id, End::Kill));
        self.cluster.ids().for_each(|id| self.start(id));
        self.settle();
    }

    /// Checks the clients' histories and compares the replicas.
    pub fn finish(mut self) -> Result<String, String> {
        self.clients.iter_mut().for_each(RunningProgram::request_stop);
        let mut remarks = vec![format!("{} kills", self.kills_count)];
        for client in std::mem::take(&mut self.clients) {
            remarks.push(client_history::check_history(&client.finish(|| Ok(()))?)?);
        }
        let is_unnoticed = remarks[1..=2].iter().all(|remark| remark.contains(" 0 failed, 0 restarts"));
        if self.kills_count == 0 && !is_unnoticed {
            return Err(format!("clean stops have caused errors: {}", remarks.join("; ")));
        }
        if let Some(denied) = self.denied.take() {
            remarks.push(denied.finish()?);
        }
        let logs = eventually("all replicas have the same bytes", || {
            let mut all = self.with_role(BROKER).take(3).map(|id| logs(&self.cluster[id].data()));
            let first = all.next()?;
            all.all(|other| other == first).then_some(first)
        });
        let size: usize = logs.values().map(Vec::len).sum();
        assert!(size > 0, "there are logs to be compared");
        self.evidence.discard();
        Ok(format!("{}; {} logs of {size} bytes equal on all brokers", remarks.join("; "), logs.len()))
    }

    fn with_role(&self, role: &str) -> impl Iterator<Item = i32> {
        (1..).zip(&self.nodes).filter(move |(_, (roles, _))| roles.contains(role)).map(|(id, _)| id)
    }

    /// Controllers join a dynamic quorum by themselves. Kafka's nodes are formatted by Kafka's storage tool.
    fn prepare(&self, id: i32, voters: Voters) {
        let node = &self.cluster[id];
        if voters == Voters::Dynamic && self.with_role(CONTROLLER).any(|controller| controller == id) {
            let text = std::fs::read_to_string(node.properties()).expect("it was written");
            node.folder().file("server.properties", &(text + "controller.quorum.auto.join.enable=true\n"));
        }
        if let (Broker::Kafka(version), Voters::Static) = (self.program(id), voters) {
            format_with_kafka(version, node, &[]);
        }
    }

    pub fn start(&mut self, id: i32) {
        self.evidence.note(&format!("node {id} starts as {:?}", self.program(id)));
        self.program(id).start(&mut self.cluster[id]);
    }

    pub fn end(&mut self, id: i32, end: End) {
        self.evidence.note(&format!("node {id} ends: {end:?}"));
        match end {
            End::Stop => {
                let status = self.cluster[id].stop();
                assert!(
                    status.success() || matches!(self.program(id), Broker::Kafka(_)),
                    "node {id}: {status}"
                );
            }
            End::Kill => {
                self.cluster[id].kill();
                self.kills_count += 1;
            }
        }
    }

    pub fn settle(&self) {
        for id in self.with_role(CONTROLLER) {
            eventually("every controller answers, and is a voter", || {
                let connection = self.cluster.connect(self.cluster[id].controller());
                connection.filter(|_| self.cluster.quorum().voters.contains(&id))
            });
        }
        await_preferred_leaders(&self.cluster);
        self.await_commits();
        self.denied.iter().for_each(DeniedClients::await_rejections);
    }

    fn await_commits(&self) {
        await_commits(&self.clients[..self.clients.len().min(2)]);
    }
}

/// Waits until every partition has three in-sync replicas and its preferred leader.
pub fn await_preferred_leaders(cluster: &Cluster) {
    let brokers = cluster.brokers();
    for address in &brokers {
        eventually("every broker shows all in sync under the preferred leaders", || {
            let mut connection = cluster.connect(*address)?;
            let metadata = connection.metadata(None).ok()?;
            let rows = || metadata.topics.iter().flat_map(|topic| &topic.partitions);
            let is_whole =
                metadata.brokers.len() == brokers.len() && rows().all(|row| row.isr_nodes.len() == 3);
            if is_whole && rows().any(|row| row.leader_id != row.replica_nodes[0]) {
                // The next poll checks the result.
                let _ = cluster.tool("leader-election", "--election-type preferred --all-topic-partitions");
                return None;
            }
            is_whole.then_some(())
        });
    }
}

/// Waits for more commits of each client than can have been in flight.
pub fn await_commits(clients: &[RunningProgram]) {
    let targets: Vec<u64> = clients.iter().map(|client| client.commits() + 5).collect();
    for (index, (client, target)) in clients.iter().zip(targets).enumerate() {
        eventually(&format!("client {index} commits"), || (client.commits() >= target).then_some(()));
    }
}

/// The batches of each partition in a log dir. Segments are concatenated, since replicas roll independently.
fn logs(data: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let list = |folder: &Path| {
        let mut paths: Vec<PathBuf> =
            folder.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()).collect();
        paths.sort();
        paths.into_iter()
    };
    let partitions = list(data).filter(|path| path.is_dir() && !path.ends_with("__cluster_metadata-0"));
    let partitions = partitions.filter(|path| !path.to_string_lossy().ends_with("-delete"));
    let log = |partition: PathBuf| {
        let segments = list(&partition).filter(|path| path.extension().is_some_and(|suffix| suffix == "log"));
        let segments: Vec<Vec<u8>> = segments.map(|path| std::fs::read(path).unwrap_or_default()).collect();
        (partition.file_name().expect("it is an entry").into(), segments.concat())
    };
    partitions.map(log).collect()
}
