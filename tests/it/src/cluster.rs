//! A cluster of nodes of the built binary. Node ids start at 1, and a failing test prints the tail of each
//! node's log.

use crate::binary;
use crate::node::{Node, free_ports};
use crate::proxy::Proxy;
use client::{Connection, Security};
use protocol::client::describe_quorum::{DescribeQuorumRequest, RequestPartitionData, RequestTopicData};
use std::net::SocketAddr;
use std::ops::{Index, IndexMut, RangeInclusive};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

pub const BOTH: &str = "broker,controller";
pub const BROKER: &str = "broker";
pub const CONTROLLER: &str = "controller";

/// The kind of KRaft quorum.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Voters {
    /// `controller.quorum.voters` lists all controllers.
    Static,
    /// The voters are stored in the metadata log. Node 1 is the only initial voter.
    Dynamic,
}

#[derive(Debug)]
pub struct Cluster {
    nodes: Vec<(&'static str, Node)>,
    /// The test's client security settings, and their properties file for tools. `None` means PLAINTEXT.
    admin: Option<(Security, PathBuf)>,
}

/// The quorum leader's DescribeQuorum result.
#[derive(Debug)]
pub struct Quorum {
    pub leader: i32,
    pub voters: Vec<i32>,
    pub observers: Vec<i32>,
}

/// A partition in one broker's metadata.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Partition {
    pub leader: i32,
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
}

impl Cluster {
    /// Formats a node for each role. `settings` apply to all nodes.
    pub fn format(word: &str, roles: &[&'static str], voters: Voters, settings: &[(&str, &str)]) -> Self {
        Self::format_behind(None, word, roles, voters, settings)
    }

    /// Like `format`, with nodes that reach one another through a proxy. The test itself reaches them
    /// directly.
    pub fn format_behind(
        proxy: Option<&Proxy>,
        word: &str,
        roles: &[&'static str],
        voters: Voters,
        settings: &[(&str, &str)],
    ) -> Self {
        let all: Vec<(i32, &str, [u16; 3])> =
            (1..).zip(roles).map(|(id, role)| (id, *role, free_ports())).collect();
        let front = |id: i32, port: u16| proxy.map_or(port, |proxy| proxy.front(id, port));
        let controllers =
            all.iter().filter(|(_, role, _)| *role != BROKER).map(|(id, _, ports)| match voters {
                Voters::Static => format!("{id}@127.0.0.1:{}", front(*id, ports[2])),
                Voters::Dynamic => format!("127.0.0.1:{}", front(*id, ports[2])),
            });
        let controllers = controllers.collect::<Vec<_>>().join(",");
        let node = |(id, role, ports): (i32, &'static str, [u16; 3])| {
            let (key, option) = match voters {
                Voters::Static => ("controller.quorum.voters", None),
                Voters::Dynamic => (
                    "controller.quorum.bootstrap.servers",
                    Some(if id == 1 { "--standalone" } else { "--no-initial-controllers" }),
                ),
            };
            let [listeners, advertised] = [ports, ports.map(|port| front(id, port))].map(|ports| {
                let listeners = role.split(',').map(|role| match role {
                    BROKER => format!("PLAINTEXT://127.0.0.1:{}", ports[0]),
                    _ => format!("CONTROLLER://127.0.0.1:{}", ports[2]),
                });
                listeners.collect::<Vec<_>>().join(",")
            });
            let id = id.to_string();
            let own = [
                ("node.id", id.as_str()),
                ("process.roles", role),
                (key, &controllers),
                ("listeners", &listeners),
                ("advertised.listeners", &advertised),
                ("controller.quorum.election.timeout.ms", "400"),
            ];
            (role, Node::format_on(word, ports, &[&own, settings].concat(), option))
        };
        Self { nodes: all.into_iter().map(node).collect(), admin: None }
    }

    /// Formats a static quorum and starts all nodes.
    pub fn up(word: &str, roles: &[&'static str], settings: &[(&str, &str)]) -> Self {
        let mut cluster = Self::format(word, roles, Voters::Static, settings);
        cluster.start(cluster.ids());
        cluster
    }

    /// Sets the client properties for all later connections to brokers and controllers.
    pub fn connect_as(&mut self, properties: &str) {
        self.admin = Some((security(properties), self[1].folder().file("admin.properties", properties)));
    }

    /// Connects to a broker or a controller, with a short timeout.
    pub fn connect(&self, address: SocketAddr) -> Option<Connection> {
        let Some((security, _)) = &self.admin else { return connect(address) };
        Connection::connect_with(&address.to_string(), "cluster", Duration::from_secs(5), security).ok()
    }

    pub fn ids(&self) -> RangeInclusive<i32> {
        1..=self.nodes.len() as i32
    }

    /// Starts nodes together, and waits until each has logged that it is ready.
    pub fn start(&mut self, ids: impl IntoIterator<Item = i32>) {
        let readies = |node: &Node| node.times_logged("msg=ready");
        let before: Vec<(i32, usize)> = ids.into_iter().map(|id| (id, readies(&self[id]))).collect();
        before.iter().for_each(|(id, _)| self[*id].start());
        for (id, count) in before {
            self[id].wait_until("it is ready", |node| readies(node) > count);
        }
    }

    fn running(&self, role: &str) -> impl Iterator<Item = &Node> {
        let nodes =
            self.nodes.iter().filter(move |(roles, node)| roles.contains(role) && node.pid().is_some());
        nodes.map(|(_, node)| node)
    }

    /// Returns the addresses of the running brokers.
    pub fn brokers(&self) -> Vec<SocketAddr> {
        self.running(BROKER).map(Node::address).collect()
    }

    /// Waits until a controller leads.
    pub fn quorum(&self) -> Quorum {
        let partitions = vec![RequestPartitionData { partition_index: 0 }];
        let topics = vec![RequestTopicData { topic_name: "__cluster_metadata".into(), partitions }];
        let request = DescribeQuorumRequest { topics };
        let describe = |node: &Node| {
            let mut connection = self.connect(node.controller())?;
            let response = connection.call_highest(&request).ok()?;
            let row = response.topics.first()?.partitions.first().filter(|row| row.error_code == 0)?;
            let [voters, observers] = [&row.current_voters, &row.observers].map(|replicas| {
                let mut ids: Vec<i32> = replicas.iter().map(|replica| replica.replica_id).collect();
                ids.sort_unstable();
                ids
            });
            Some(Quorum { leader: row.leader_id, voters, observers })
        };
        eventually("a controller leads", || self.running(CONTROLLER).find_map(describe))
    }

    /// Creates a topic, and waits until all brokers know it.
    pub fn create(&self, topic: &str, count: i32, factor: i16) {
        let address = self.brokers()[0];
        eventually("the topic is made", || {
            partitions_on(self.connect(address)?, topic)
                .map(drop)
                .or_else(|| self.connect(address)?.create_topic(topic, count, factor, &[]).ok().map(drop))
        });
        self.wait_for(topic, "it has leaders", |partition| partition.leader > 0);
    }

    /// Waits until all running brokers agree on the topic's metadata and every partition satisfies `holds`.
    pub fn wait_for(&self, topic: &str, what: &str, holds: impl Fn(&Partition) -> bool) -> Vec<Partition> {
        eventually(&format!("{what}, of {topic}"), || {
            let mut views =
                self.brokers().into_iter().map(|address| partitions_on(self.connect(address)?, topic));
            let first = views.next()??;
            (first.iter().all(&holds) && views.all(|view| view.as_ref() == Some(&first))).then_some(first)
        })
    }

    /// Runs a tool against the first broker that runs.
    pub fn tool(&self, name: &str, args: &str) -> Result<String, String> {
        let config = self.admin.as_ref().map(|(_, file)| format!("--command-config {}", file.display()));
        let config = config.unwrap_or_default();
        corelog(&format!("{name} --bootstrap-server {} {config} {args}", self.brokers()[0]))
    }
}

impl Index<i32> for Cluster {
    type Output = Node;

    fn index(&self, id: i32) -> &Node {
        &self.nodes[id as usize - 1].1
    }
}

impl IndexMut<i32> for Cluster {
    fn index_mut(&mut self, id: i32) -> &mut Node {
        &mut self.nodes[id as usize - 1].1
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.ids().for_each(|id| println!("node {id}:\n{}", self[id].log_end()));
        }
    }
}

/// Runs the binary with these arguments. Returns stdout, with stderr on failure.
pub fn corelog(line: &str) -> Result<String, String> {
    run_binary(&binary(), line)
}

/// Like `corelog`, with another build.
pub fn run_binary(binary: &Path, line: &str) -> Result<String, String> {
    let done = Command::new(binary).args(line.split_whitespace()).output().expect("the binary runs");
    let out = String::from_utf8_lossy(&done.stdout).into_owned();
    if done.status.success() { Ok(out) } else { Err(out + &String::from_utf8_lossy(&done.stderr)) }
}

/// Retries `attempt` until it returns a value. Returns `None` after the timeout.
pub fn poll<T>(timeout: Duration, mut attempt: impl FnMut() -> Option<T>) -> Option<T> {
    let deadline = Instant::now() + timeout;
    loop {
        let result = attempt();
        if result.is_some() || Instant::now() >= deadline {
            return result;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Polls for a value, and panics after a minute.
pub fn eventually<T>(what: &str, attempt: impl FnMut() -> Option<T>) -> T {
    poll(Duration::from_mins(1), attempt).unwrap_or_else(|| panic!("never saw that {what}"))
}

/// Polls for a condition, and panics after a minute.
pub fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    eventually(what, || holds().then_some(()));
}

/// Loads the lines of a client's properties file.
pub fn security(properties: &str) -> Security {
    let pairs = properties.lines().filter_map(|line| line.split_once('='));
    Security::from_properties(&pairs.map(|(key, value)| (key.into(), value.into())).collect())
        .expect("the stores load")
}

/// Uses a short timeout, since the node may be frozen.
pub fn connect(address: SocketAddr) -> Option<Connection> {
    // The kernel accepts the connection even then.
    let mut connection = Connection::connect(address, "cluster", Duration::from_secs(5)).ok()?;
    connection.set_timeout(Duration::from_millis(500)).ok()?;
    Some(connection)
}

/// Returns the topic's partitions by index, if the broker responds and knows the topic.
pub fn partitions(address: SocketAddr, topic: &str) -> Option<Vec<Partition>> {
    partitions_on(connect(address)?, topic)
}

fn partitions_on(mut connection: Connection, topic: &str) -> Option<Vec<Partition>> {
    let response = connection.metadata(None).ok()?;
    let mut rows = response.topics.into_iter().find(|row| row.name.as_deref() == Some(topic))?.partitions;
    rows.sort_by_key(|row| row.partition_index);
    Some(
        rows.into_iter()
            .map(|row| Partition { leader: row.leader_id, replicas: row.replica_nodes, isr: row.isr_nodes })
            .collect(),
    )
}
