//! The cluster under a client's suite, with settings based on those that the client's own CI gives Kafka.
//!
//! Each node has a second client listener, EXTERNAL: with SASL, or for sarama behind Toxiproxy.

use super::Client;
use crate::cluster::evidence::Evidence;
use crate::host::Broker;
use crate::secured::{SCRAM, append};
use it::cluster::{BOTH, Cluster, Voters, connect, poll};
use it::node::Node;
use it::probe::{end_offset_of, serves};
use std::io::{self, BufRead, BufReader, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::time::Duration;

pub const USER: &str = "testuser";
pub const PASSWORD: &str = "testpass";
/// sarama's tests reach broker N through Toxiproxy on this port plus N.
const PROXY_PORT_BASE: u16 = 29090;
/// Five JVMs start slowly on a small machine.
const START_TIMEOUT: Duration = Duration::from_mins(4);

const EVERY_SUITE: &str = "controller.quorum.election.timeout.ms=1000
log.cleaner.dedupe.buffer.size=16777216
";
const THREE_REPLICAS: &str = "num.partitions=4
default.replication.factor=3
offsets.topic.replication.factor=3
transaction.state.log.replication.factor=3
transaction.state.log.min.isr=2
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,EXTERNAL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
";
/// The tests expect ACLs to deny the anonymous user, so nodes authenticate as a super user. 0113 and 0118
/// rely on Kafka's default delay, in which two consumers join the first generation.
///
/// 0091 and 0113 wait for multiples of 5 s, the default heartbeat interval, and then close or destroy their
/// consumers one by one. They fail if a heartbeat assigns partitions at that moment, on Kafka too. Another
/// interval only makes that rarer.
const LIBRDKAFKA: &str = "group.initial.rebalance.delay.ms=3000
group.consumer.min.heartbeat.interval.ms=4700
group.consumer.heartbeat.interval.ms=4700
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector
allow.everyone.if.no.acl.found=true
super.users=User:node
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,EXTERNAL:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT
inter.broker.listener.name=EXTERNAL
sasl.enabled.mechanisms=PLAIN
sasl.mechanism.inter.broker.protocol=PLAIN
sasl.mechanism.controller.protocol=PLAIN
";
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required \
                     username=\"node\" password=\"secret\" user_node=\"secret\"";
/// From its docker-compose.yml.
const SARAMA: &str = "default.replication.factor=2
offsets.topic.replication.factor=2
transaction.state.log.replication.factor=2
auto.create.topics.enable=false
replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector
";

pub struct Nodes {
    /// Dropped before the cluster, whose logs it copies.
    evidence: Evidence,
    cluster: Cluster,
    broker: Broker,
    /// Takes the requests of `peer/sarama/docker`.
    control: TcpListener,
}

impl Nodes {
    pub fn up(broker: Broker, client: Client, section: &str) -> Result<Self, String> {
        let count = if client == Client::Sarama { 5 } else { 3 };
        // No node may take a port of Toxiproxy.
        let reserved: Vec<_> =
            (1..=count).map(|id| TcpListener::bind((Ipv4Addr::LOCALHOST, PROXY_PORT_BASE + id))).collect();
        let cluster = Cluster::format("suites", &vec![BOTH; count.into()], Voters::Static, &[]);
        drop(reserved);
        for id in 1..=count {
            let node = &cluster[id.into()];
            append(node, &settings(client, section, id, node));
        }
        let logs = cluster.ids().map(|id| (cluster[id].log_file(), cluster[id].data()));
        let name = cluster[1].folder().path().file_name().expect("it is a folder").to_string_lossy();
        let evidence = Evidence::new(&name, logs);
        let control = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).map_err(|e| e.to_string())?;
        control.set_nonblocking(true).map_err(|e| e.to_string())?;
        let mut nodes = Self { evidence, cluster, broker, control };
        nodes.cluster.ids().for_each(|id| broker.start(&mut nodes.cluster[id]));
        let knows_all = |address: &SocketAddr| {
            let Some(mut connection) = connect(*address) else { return false };
            connection.metadata(None).is_ok_and(|metadata| metadata.brokers.len() == usize::from(count))
        };
        poll(START_TIMEOUT, || nodes.cluster.brokers().iter().all(knows_all).then_some(()))
            .ok_or("the cluster does not start")?;
        match client {
            Client::Franz => {
                let user = format!("--entity-type users --entity-name {USER}");
                let credential = format!("SCRAM-SHA-256=[password={PASSWORD}]");
                nodes.cluster.tool("configs", &format!("--alter {user} --add-config {credential}"))?;
            }
            Client::Librdkafka | Client::Sarama => nodes.create_offsets_topic()?,
        }
        Ok(nodes)
    }

    /// The first test would give its coordinator under a second to create the logs, too little on a busy
    /// machine.
    fn create_offsets_topic(&self) -> Result<(), String> {
        let brokers = self.cluster.brokers();
        let is_led = |partition: i32| {
            brokers.iter().any(|address| end_offset_of(*address, "__consumer_offsets", partition).is_some())
        };
        // The group does not exist, but the search for its coordinator creates the topic.
        let _ = self.cluster.tool("consumer-groups", "--describe --group none");
        poll(START_TIMEOUT, || (0..50).all(is_led).then_some(()))
            .ok_or_else(|| "__consumer_offsets has no leaders".to_owned())
    }

    /// Those of the listeners PLAINTEXT and EXTERNAL.
    pub fn bootstrap_servers(&self) -> (String, String) {
        let list = |address: fn(&Node) -> SocketAddr| {
            self.cluster.ids().map(|id| address(&self.cluster[id]).to_string()).collect::<Vec<_>>().join(",")
        };
        (list(Node::address), list(Node::external))
    }

    pub fn control_port(&self) -> u16 {
        self.control.local_addr().expect("it is bound").port()
    }

    /// A request is a line: `start`, `stop`, `log` or `address`, and a node id. Like Docker, `start` does not
    /// wait for the broker, and neither it nor `stop` minds if there is nothing to do.
    pub fn maybe_serve_request(&mut self) -> Result<(), String> {
        let Ok((mut stream, _)) = self.control.accept() else { return Ok(()) };
        let mut request = String::new();
        BufReader::new(&stream).read_line(&mut request).map_err(|e| e.to_string())?;
        let request = request.trim_end();
        self.evidence.note(request);
        let response =
            self.serve(request).map_or_else(|why| format!("{why}\n"), |text| format!("ok\n{text}"));
        stream.write_all(response.as_bytes()).map_err(|e| e.to_string())
    }

    fn serve(&mut self, request: &str) -> io::Result<String> {
        let (verb, id) = request.split_once(' ').unwrap_or_default();
        let id = id.parse().ok().filter(|id| self.cluster.ids().contains(id));
        let node = &mut self.cluster[id.ok_or_else(|| io::Error::other("no such node"))?];
        match (verb, node.pid()) {
            ("start", None) => self.broker.start(node),
            ("stop", Some(_)) => {
                let status = node.stop();
                if self.broker == Broker::Corelog && !status.success() {
                    return Err(io::Error::other(status.to_string()));
                }
            }
            ("start" | "stop", _) => {}
            ("log", _) => return std::fs::read_to_string(node.log_file()),
            ("address", _) => return Ok(node.address().to_string()),
            _ => return Err(io::Error::other("no such request")),
        }
        Ok(String::new())
    }

    /// Fails if a node has crashed, which replication can hide from the tests. Keeps the logs of a failure.
    pub fn finish(mut self, has_failed: bool) -> Result<(), String> {
        for address in self.cluster.brokers() {
            // The last test may just have started it.
            poll(Duration::from_mins(1), || serves(address).then_some(()))
                .ok_or_else(|| format!("the broker on {address} no longer serves"))?;
        }
        if !has_failed {
            self.evidence.discard();
        }
        Ok(())
    }
}

fn settings(client: Client, section: &str, id: u16, node: &Node) -> String {
    let plain = node.address();
    let external = node.external();
    let controller = node.controller();
    let mut advertised = external.to_string();
    let own = match client {
        Client::Franz => format!(
            "{THREE_REPLICAS}group.share.delivery.count.limit=10\n\
             sasl.enabled.mechanisms=SCRAM-SHA-256,OAUTHBEARER\n\
             listener.name.external.scram-sha-256.sasl.jaas.config={SCRAM};\n\
             listener.name.external.oauthbearer.sasl.jaas.config=\
             org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
             unsecuredLoginStringClaim_sub=\"admin\";\n"
        ),
        Client::Librdkafka => format!(
            "{THREE_REPLICAS}{LIBRDKAFKA}broker.rack=RACK{id}\n\
             listener.name.external.plain.sasl.jaas.config={PLAIN} user_{USER}=\"{PASSWORD}\";\n\
             listener.name.controller.plain.sasl.jaas.config={PLAIN};\n"
        ),
        Client::Sarama => {
            advertised = format!("localhost:{}", PROXY_PORT_BASE + id);
            format!("{SARAMA}broker.rack={id}\n")
        }
    };
    let of_section = match section {
        "noautocreate" => "auto.create.topics.enable=false\n",
        "sasl" => "connections.max.reauth.ms=10000\n",
        _ => "",
    };
    format!(
        "listeners=PLAINTEXT://{plain},EXTERNAL://{external},CONTROLLER://{controller}\n\
         advertised.listeners=PLAINTEXT://{plain},EXTERNAL://{advertised},CONTROLLER://{controller}\n\
         {EVERY_SUITE}{own}{of_section}"
    )
}
