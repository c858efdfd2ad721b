//! Three brokers with two log dirs each and a controller, which all run Kafka or all run Corelog.

use crate::host::{Broker, format_with_kafka};
use crate::rounds::Client;
use it::cluster::{BROKER, CONTROLLER, Cluster, Voters, partitions, poll};
use it::node::Node;
use it::probe;
use protocol::Offset;
use std::path::PathBuf;
use std::time::Duration;

pub const BROKERS: [i32; 3] = [1, 2, 3];
const CONTROLLER_ID: i32 = 4;

/// Compaction, deletion, checkpoints and scrubbing run within a second or two.
const SETTINGS: [(&str, &str); 16] = [
    ("broker.session.timeout.ms", "6000"),
    ("broker.heartbeat.interval.ms", "500"),
    ("auto.leader.rebalance.enable", "false"),
    ("transaction.state.log.num.partitions", "1"),
    ("transaction.state.log.replication.factor", "3"),
    ("unclean.leader.election.enable", "true"),
    ("replica.fetch.backoff.ms", "100"),
    ("log.cleaner.backoff.ms", "200"),
    ("log.cleaner.dedupe.buffer.size", "2097152"),
    ("log.retention.check.interval.ms", "400"),
    ("log.flush.start.offset.checkpoint.interval.ms", "500"),
    ("log.initial.task.delay.ms", "1000"),
    ("log.segment.delete.delay.ms", "2000"),
    ("num.network.threads", "1"),
    ("num.io.threads", "2"),
    ("corelog.scrub.interval.ms", "2000"),
];

pub struct Nodes {
    pub cluster: Cluster,
    program: Broker,
}

pub fn log_dirs(node: &Node) -> [PathBuf; 2] {
    [node.data(), node.folder().join("second")]
}

impl Nodes {
    /// Formats the nodes with Kafka's storage tool, and starts Kafka on them.
    pub fn up(version: &'static str) -> Self {
        let cluster =
            Cluster::format("past", &[BROKER, BROKER, BROKER, CONTROLLER], Voters::Static, &SETTINGS);
        for id in cluster.ids() {
            let node = &cluster[id];
            let mut text = std::fs::read_to_string(node.properties()).expect("it was written");
            let dirs = log_dirs(node).map(|dir| dir.display().to_string()).join(",");
            text += &format!("log.dirs={dirs}\ncorelog.admin.listener={}\n", node.external());
            if id == CONTROLLER_ID {
                // Kafka 3 rejects the first key on a controller.
                text = text
                    .lines()
                    .filter(|line| !line.starts_with("advertised."))
                    .collect::<Vec<_>>()
                    .join("\n");
            }
            node.folder().file("server.properties", &text);
            format_with_kafka(version, node, &[]);
        }
        let mut nodes = Self { cluster, program: Broker::Kafka(version) };
        nodes.start_all();
        nodes
    }

    /// Stops or kills every node, and then starts `program` on all of them.
    pub fn replace_all(&mut self, program: Broker, is_killed: bool) {
        for id in self.cluster.ids() {
            if is_killed { self.cluster[id].kill() } else { self.stop(id) }
        }
        self.program = program;
        self.start_all();
    }

    fn start_all(&mut self) {
        self.program.start(&mut self.cluster[CONTROLLER_ID]);
        self.start(&BROKERS);
    }

    pub fn start(&mut self, ids: &[i32]) {
        ids.iter().for_each(|id| self.program.start(&mut self.cluster[*id]));
        for node in ids.iter().map(|id| &self.cluster[*id]) {
            // Four JVMs that start together can take minutes on a busy machine.
            poll(Duration::from_mins(5), || probe::serves(node.address()).then_some(())).expect("it serves");
        }
    }

    /// A JVM exits with the status of its signal, so that says nothing.
    pub fn stop(&mut self, id: i32) {
        self.cluster[id].stop();
    }

    pub fn client(&self, id: i32) -> Client {
        Client::at(&self.cluster[id])
    }

    /// A connection to one of the running brokers.
    pub fn any(&self) -> Client {
        self.client(BROKERS.into_iter().find(|id| self.is_running(*id)).expect("a broker runs"))
    }

    pub fn is_running(&self, id: i32) -> bool {
        self.cluster[id].pid().is_some()
    }

    /// A connection to the topic's leader, if that runs.
    pub fn leader(&self, topic: &str) -> Option<Client> {
        let leader = partitions(self.cluster.brokers()[0], topic)?.first()?.leader;
        (leader > 0 && self.is_running(leader)).then(|| self.client(leader))
    }

    /// The leader's log start offset and high watermark.
    pub fn offsets(&self, topic: &str) -> Option<(Offset, Offset)> {
        let mut leader = self.leader(topic)?;
        Some((Offset(leader.offset(topic, 0, -2)?), Offset(leader.offset(topic, 0, -1)?)))
    }

    pub fn wait_until_in_sync(&self, topic: &str) {
        self.cluster
            .wait_for(topic, "all are in sync", |it| it.leader > 0 && it.isr.len() == it.replicas.len());
    }
}
