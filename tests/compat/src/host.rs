//! Runs a node as Corelog or Apache Kafka, so that the same test works on both.
//!
//! Each of Kafka's nodes is a child process, which `Node::stop` and `Node::kill` end, as does dropping the
//! `Node`.

use crate::here;
use it::node::{CLUSTER_ID, Node};
use it::probe;
use std::net::SocketAddr;
use std::process::Command;
use std::time::{Duration, Instant};

/// The version that Corelog is compared with.
pub const KAFKA_VERSION: &str = "4.4.0";
pub const KAFKA_START_MAX: Duration = Duration::from_mins(4);

/// The implementation that a node runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Broker {
    Corelog,
    /// The binary that `CORELOG_EARLIER` names, or else the binary under test.
    Earlier,
    /// Apache Kafka of this version.
    Kafka(&'static str),
}

impl Broker {
    pub const KAFKA: Self = Self::Kafka(KAFKA_VERSION);

    /// Starts the node's process without waiting for it. `Node::stop` and `Node::kill` end it.
    pub fn start(self, node: &mut Node) {
        let mut command;
        match (self, std::env::var_os("CORELOG_EARLIER")) {
            (Self::Kafka(version), _) => {
                command = kafka_server(version, Jvm::Small);
                // Each of the ten remote log readers can keep a direct buffer of `fetch.max.bytes`.
                command.env("JVM_OPTS", "-XX:MaxDirectMemorySize=1g");
            }
            (Self::Earlier, Some(binary)) => {
                command = Command::new(binary);
                command.arg("start");
            }
            _ => return node.start(),
        }
        command.arg(node.properties());
        node.start_program(command, |_| {});
    }
}

/// The options of a Kafka node's JVM.
#[derive(Debug, Clone, Copy)]
pub enum Jvm {
    /// A small heap and only the C1 compiler, which is cheapest for a run of seconds.
    Small,
    /// The collector and the compilers of Kafka's own start script.
    Production,
}

/// Returns the command of `peer/kafka`, which fetches this Kafka version on its first use.
pub fn kafka_script(version: &str) -> Command {
    let mut command = Command::new(here().join("peer/kafka"));
    command.env("KAFKA_VERSION", version);
    command
}

/// Returns the command that runs a tool of this Kafka version.
pub fn kafka_tool(version: &str) -> Command {
    let mut command = kafka_script(version);
    command.arg("tool").env("TOOL_HEAP", "384m");
    command
}

/// Returns the command that runs a node. Its next argument is the properties file.
pub fn kafka_server(version: &str, jvm: Jvm) -> Command {
    let mut command;
    match jvm {
        Jvm::Small => {
            command = kafka_tool(version);
            command.args(["run-class", "kafka.Kafka"]).env("LEVEL", "INFO");
        }
        Jvm::Production => {
            command = kafka_script(version);
            command.arg("run");
        }
    }
    command
}

/// Replaces the node's log dir by one that Kafka's storage tool has formatted.
pub fn format_with_kafka(version: &str, node: &Node, options: &[&str]) {
    std::fs::remove_dir_all(node.data()).expect("it was formatted");
    let mut format = kafka_tool(version);
    format.args(["storage", "format", "-t", CLUSTER_ID, "-c"]).arg(node.properties()).args(options);
    let done = format.output().expect("the script runs");
    assert!(done.status.success(), "{done:?}");
}

/// Starts Kafka on the node's properties, and waits until it serves. `prepare` can add variables and
/// `--override` arguments.
pub fn start_kafka(version: &str, node: &mut Node, prepare: impl FnOnce(&mut Command)) {
    // A download does not count against the start.
    let fetched = kafka_script(version).arg("classpath").output().expect("the script runs");
    assert!(fetched.status.success(), "{fetched:?}");
    let mut command = kafka_server(version, Jvm::Production);
    command.arg(node.properties());
    node.start_program(command, prepare);
    node.wait_at_most(KAFKA_START_MAX, "Kafka serves", |node| probe::serves(node.address()));
}

/// Starts Kafka on a directory that the tested binary has formatted.
pub fn kafka_up(settings: &[(&str, &str)]) -> Node {
    let mut node = Node::format("peer", settings);
    start_kafka(KAFKA_VERSION, &mut node, |_| {});
    node
}

/// A single node that is killed on drop.
pub struct Host {
    node: Node,
    broker: Broker,
    /// JVM options for Apache Kafka, which apply from its next start.
    pub jvm_options: Option<String>,
}

impl Host {
    /// Formats a directory and starts the broker on it.
    pub fn up(broker: Broker, word: &str, settings: &[(&str, &str)]) -> Host {
        let mut host = Host::format(broker, word, settings);
        host.start();
        host
    }

    /// Formats the log dir without starting the broker.
    pub fn format(broker: Broker, word: &str, settings: &[(&str, &str)]) -> Host {
        // Short sessions expire killed brokers quickly, and also members that left during an outage, whose
        // sessions each restart renews. Small internal topics are created faster.
        let own = [
            ("broker.session.timeout.ms", "3000"),
            ("broker.heartbeat.interval.ms", "500"),
            ("group.consumer.session.timeout.ms", "6000"),
            ("group.consumer.min.session.timeout.ms", "6000"),
            ("group.consumer.heartbeat.interval.ms", "1000"),
            ("group.consumer.min.heartbeat.interval.ms", "1000"),
            ("offsets.topic.num.partitions", "8"),
            ("transaction.state.log.num.partitions", "8"),
        ];
        Host { node: Node::format(word, &[&own, settings].concat()), broker, jvm_options: None }
    }

    pub fn start(&mut self) {
        match self.broker {
            Broker::Corelog | Broker::Earlier => {
                self.broker.start(&mut self.node);
                self.node.wait_until_it_serves();
            }
            Broker::Kafka(version) => start_kafka(version, &mut self.node, |command| {
                command.envs(self.jvm_options.iter().map(|options| ("JVM_OPTS", options)));
            }),
        }
    }

    /// Sends SIGKILL.
    pub fn kill(&mut self) {
        self.node.kill();
    }

    pub fn node(&self) -> &Node {
        &self.node
    }

    pub fn address(&self) -> SocketAddr {
        self.node.address()
    }

    /// Creates a topic and waits for its leaders.
    pub fn create_topic(&self, topic: &str, partitions: i32) -> Result<(), String> {
        let connection = client::Connection::connect(self.address(), "make", Duration::from_secs(20));
        let made = connection.and_then(|mut connection| connection.create_topic(topic, partitions, 1, &[]));
        made.map_err(|e| e.to_string())?;
        let is_led = || probe::has_leaders(self.address(), topic, partitions).then_some(());
        it::cluster::poll(Duration::from_secs(30), is_led)
            .ok_or_else(|| format!("{topic} has no leaders after 30 s"))
    }
}

/// Kills a node periodically. Kafka is never killed: it can lose the markers of an acknowledged EndTxn, which
/// blocks clients forever.
pub struct Kills {
    /// The time between a start and the next kill.
    uptime: Duration,
    started: Option<Instant>,
    pub count: u32,
}

impl Kills {
    pub fn new(broker: Broker, uptime: Duration) -> Kills {
        Kills { uptime, started: (broker == Broker::Corelog).then(Instant::now), count: 0 }
    }

    /// Kills and restarts the node once it has run for `uptime`.
    pub fn maybe_kill(&mut self, host: &mut Host) {
        if self.started.is_some_and(|started| started.elapsed() > self.uptime) {
            host.kill();
            host.start();
            self.count += 1;
            self.started = Some(Instant::now());
        }
    }
}
