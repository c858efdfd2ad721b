//! Runs a node as Corelog or Apache Kafka, so that the same test works on both.

use crate::exchange::{kafka, output_text};
use crate::here;
use it::node::Node;
use it::probe;
use std::net::SocketAddr;
use std::process::Command;
use std::time::{Duration, Instant};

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
    /// The Kafka version that Corelog is compared with.
    pub const KAFKA: Self = Self::Kafka("4.4.0");

    /// Starts the node's process without waiting for it. `Node::stop` and `Node::kill` end it.
    pub fn start(self, node: &mut Node) {
        let mut command;
        match (self, std::env::var_os("CORELOG_EARLIER")) {
            (Self::Kafka(version), _) => {
                command = kafka_tool(version);
                command.args(["run-class", "kafka.Kafka"]).env("LEVEL", "INFO");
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

/// Returns the command that runs a tool of this Kafka version.
pub fn kafka_tool(version: &str) -> Command {
    let mut command = Command::new(here().join("peer/kafka"));
    command.arg("tool").env("KAFKA_VERSION", version).env("TOOL_HEAP", "384m");
    command
}

/// A single node that is killed on drop.
pub struct Host {
    node: Node,
    broker: Broker,
    is_up: bool,
    /// JVM options for Apache Kafka, which apply from its next start.
    pub jvm_options: Option<String>,
}

impl Host {
    /// Formats a directory and starts the broker on it.
    pub fn up(broker: Broker, word: &str, settings: &[(&str, &str)]) -> Result<Host, String> {
        let mut host = Host::format(broker, word, settings);
        host.start().map(|()| host)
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
        Host { node: Node::format(word, &[&own, settings].concat()), broker, is_up: false, jvm_options: None }
    }

    pub fn start(&mut self) -> Result<(), String> {
        match self.broker {
            Broker::Corelog | Broker::Earlier => {
                self.broker.start(&mut self.node);
                self.node.wait_until_it_serves();
            }
            Broker::Kafka(_) => {
                let mut command = Command::new(here().join("peer/kafka"));
                command.envs(self.jvm_options.iter().map(|options| ("JVM_OPTS", options)));
                output_text(
                    command.arg("start").arg(self.node.properties()).output().map_err(|e| e.to_string())?,
                )?;
            }
        }
        self.is_up = true;
        Ok(())
    }

    /// Sends SIGKILL.
    pub fn kill(&mut self) -> Result<(), String> {
        self.is_up = false;
        match self.broker {
            Broker::Corelog | Broker::Earlier => self.node.kill(),
            Broker::Kafka(_) => drop(kafka(&["stop", "--kill"], &self.node)?),
        }
        Ok(())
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
    pub fn maybe_kill(&mut self, host: &mut Host) -> Result<(), String> {
        if self.started.is_some_and(|started| started.elapsed() > self.uptime) {
            host.kill()?;
            host.start()?;
            self.count += 1;
            self.started = Some(Instant::now());
        }
        Ok(())
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        if self.is_up {
            // Kafka runs detached, so dropping the `Node` would not end it.
            let _ = self.kill();
        }
    }
}
