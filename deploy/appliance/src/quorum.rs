//! Asks the bootstrap servers whether a dynamic quorum exists, before a machine with only new disks creates
//! one. The machine may be a replacement with the config file of its predecessor.
//!
//! The requests run in a child without privileges, with the broker's credentials for the controller listener.

use crate::config::Config;
use crate::console::say;
use crate::os::{self, Context};
use crate::supervisor::PROPERTIES;
use crate::{job, power};
use client::{Connection, Error, Security};
use metadata::config::properties;
use protocol::client::describe_cluster::DescribeClusterRequest;
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::{ErrorCode, Uuid};
use std::collections::BTreeMap;
use std::net::{TcpStream, ToSocketAddrs, UdpSocket};
use std::os::unix::process::CommandExt;
use std::time::{Duration, Instant};

/// The argument with which init runs itself as that child.
pub const COMMAND: &str = "probe-quorum";
/// Covers a switch port that spanning tree still blocks.
const UNREACHABLE_WAIT: Duration = Duration::from_mins(1);
const TIMEOUT: Duration = Duration::from_secs(5);
const CHILD_TIMEOUT: Duration = Duration::from_mins(5);
const CONTROLLER_ENDPOINTS: i8 = 2;

type Props = BTreeMap<String, String>;

#[derive(Clone, Debug, PartialEq)]
enum Peer {
    Unreachable,
    /// It accepts connections, but the request failed.
    Failed(String),
    /// It has seen no election, or belongs to another cluster.
    Empty,
    /// It has seen an election. `knows_node`: a controller with our `node.id` has registered.
    Member {
        knows_node: bool,
    },
}

#[derive(Debug, PartialEq)]
enum Verdict {
    Create,
    Join,
    Wait,
}

/// Whether a new machine may apply `appliance.quorum.initial`. Call it with `PROPERTIES` written.
pub fn may_create(config: &Config) -> Result<bool, String> {
    let Some(initial) = config.initial_quorum.as_deref().filter(|initial| *initial != "join") else {
        return Ok(false);
    };
    say!("asking the bootstrap servers whether the quorum exists");
    let cluster_id = config.cluster_id.as_deref().unwrap_or_default();
    let mut command = os::command("/init", &[COMMAND, cluster_id, initial]);
    command.uid(os::BROKER_ID).gid(os::BROKER_ID);
    let (code, output) =
        job::run(COMMAND, CHILD_TIMEOUT, move || os::output(&mut command)).context(COMMAND)?;
    match (code, output.lines().next()) {
        _ if power::requested().is_some() => Err("the machine is stopping".into()),
        (Some(0), Some("create")) => Ok(true),
        (Some(0), Some("join")) => {
            say!("the quorum exists already; joining it instead of applying appliance.quorum.initial");
            Ok(false)
        }
        _ => Err(format!("it is unknown whether the quorum exists: {output}")),
    }
}

/// The child. Returns the line for `may_create`.
pub fn probe(cluster_id: &str, initial: &str) -> Result<String, String> {
    let entries = properties::parse(&std::fs::read(PROPERTIES).context(PROPERTIES)?).context(PROPERTIES)?;
    let props = properties::into_props(entries);
    let servers = get(&props, "controller.quorum.bootstrap.servers").split(',').map(str::trim);
    let servers: Vec<&str> = servers.filter(|server| !server.is_empty() && !is_local(server)).collect();
    let is_sole_voter = initial.matches('@').count() <= 1;
    let deadline = Instant::now() + UNREACHABLE_WAIT;
    loop {
        let peers: Vec<Peer> = servers.iter().map(|server| ask(server, cluster_id, &props)).collect();
        match decide(&peers, is_sole_voter, Instant::now() >= deadline)? {
            Verdict::Create => return Ok("create\n".into()),
            Verdict::Join => return Ok("join\n".into()),
            Verdict::Wait => std::thread::sleep(Duration::from_secs(2)),
        }
    }
}

/// One of several initial voters may boot after the others have elected a leader. It is a replacement only if
/// it has registered before. It cannot elect itself, so it does not need every response.
fn decide(peers: &[Peer], is_sole_voter: bool, has_timed_out: bool) -> Result<Verdict, String> {
    let is_member = |peer: &Peer| matches!(peer, Peer::Member { .. });
    if peers.contains(&Peer::Member { knows_node: true }) || (is_sole_voter && peers.iter().any(is_member)) {
        return Ok(Verdict::Join);
    }
    if !has_timed_out && peers.iter().any(|peer| matches!(peer, Peer::Unreachable | Peer::Failed(_))) {
        return Ok(Verdict::Wait);
    }
    match peers.iter().find(|peer| matches!(peer, Peer::Failed(_))) {
        Some(Peer::Failed(error)) if is_sole_voter => Err(format!(
            "{error}\nset appliance.quorum.initial=join, or stop that server while this one creates a new cluster"
        )),
        _ => Ok(Verdict::Create),
    }
}

fn ask(server: &str, cluster_id: &str, props: &Props) -> Peer {
    let mut addresses = server.to_socket_addrs().into_iter().flatten();
    if !addresses.any(|address| TcpStream::connect_timeout(&address, TIMEOUT).is_ok()) {
        return Peer::Unreachable;
    }
    let result = Security::from_properties(&client_properties(props)).and_then(|security| {
        let connection = Connection::connect_with(server, "appliance", TIMEOUT, &security);
        connection.and_then(|it| describe(it, cluster_id, get(props, "node.id"))).context(server)
    });
    result.unwrap_or_else(Peer::Failed)
}

/// Only a leader serves DescribeQuorum, but every controller returns its epoch in a Fetch response (KIP-595).
fn describe(mut connection: Connection, cluster_id: &str, node_id: &str) -> Result<Peer, Error> {
    let partition = FetchPartition { current_leader_epoch: 0, last_fetched_epoch: 0, ..Default::default() };
    let topic =
        FetchTopic { topic_id: Uuid::METADATA_TOPIC, partitions: vec![partition], ..Default::default() };
    let request =
        FetchRequest { cluster_id: Some(cluster_id.into()), topics: vec![topic], ..Default::default() };
    let response = connection.call_highest(&request)?;
    match response.error_code {
        0 => {}
        code if code == ErrorCode::InconsistentClusterId.code() => return Ok(Peer::Empty),
        code => return Err(Error::Kafka { code, message: None }),
    }
    let partition = response.responses.first().and_then(|topic| topic.partitions.first());
    match partition.map(|partition| partition.current_leader.leader_epoch) {
        Some(0) => return Ok(Peer::Empty),
        Some(1..) => {}
        _ => return Err(Error::Missing("leader epoch")),
    }
    let request = DescribeClusterRequest { endpoint_type: CONTROLLER_ENDPOINTS, ..Default::default() };
    let knows_node = connection.call_highest(&request).is_ok_and(|response| {
        response.brokers.iter().any(|controller| node_id.parse() == Ok(controller.broker_id))
    });
    Ok(Peer::Member { knows_node })
}

/// The broker's settings for its controller listener, under the keys of a client.
fn client_properties(props: &Props) -> Props {
    let listener = get(props, "controller.listener.names").split(',').next().unwrap_or_default().trim();
    let mut map = get(props, "listener.security.protocol.map").split(',').filter_map(|it| it.split_once(':'));
    let protocol = match map.find(|(name, _)| name.trim().eq_ignore_ascii_case(listener)) {
        Some((_, protocol)) => protocol.trim(),
        None if matches!(listener, "SSL" | "SASL_SSL" | "SASL_PLAINTEXT") => listener,
        None => "PLAINTEXT",
    };
    let mechanism = get(props, "sasl.mechanism.controller.protocol");
    let mut client = props.clone();
    for prefix in [format!("listener.name.{listener}."), format!("listener.name.{listener}.{mechanism}.")] {
        let prefix = prefix.to_lowercase();
        client.extend(
            props.iter().filter_map(|(key, it)| Some((key.strip_prefix(&prefix)?.into(), it.clone()))),
        );
    }
    client.insert("security.protocol".into(), protocol.into());
    client.insert("sasl.mechanism".into(), mechanism.into());
    client
}

fn is_local(server: &str) -> bool {
    server
        .to_socket_addrs()
        .is_ok_and(|mut all| all.all(|address| UdpSocket::bind((address.ip(), 0)).is_ok()))
}

fn get<'a>(props: &'a Props, key: &str) -> &'a str {
    props.get(key).map_or("", |value| value.trim())
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Create, Join, Wait};
    use super::*;
    use it::node::{CLUSTER_ID, Node, free_ports};

    fn props(settings: &[(&str, &str)]) -> Props {
        settings.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect()
    }

    #[test]
    fn replaced_machine_joins_and_a_late_initial_voter_keeps_its_vote() {
        let member = |knows_node| Peer::Member { knows_node };
        let failed = Peer::Failed("TLS".into());
        // The peers, whether this node is the sole voter, and the verdict before and after the timeout.
        for (peers, is_sole_voter, expected) in [
            (vec![], true, [Some(Create), Some(Create)]),
            (vec![Peer::Empty], true, [Some(Create), Some(Create)]),
            (vec![Peer::Empty, Peer::Unreachable], true, [Some(Wait), Some(Create)]),
            (vec![failed.clone(), member(false)], true, [Some(Join), Some(Join)]),
            (vec![failed.clone()], true, [Some(Wait), None]),
            (vec![failed], false, [Some(Wait), Some(Create)]),
            (vec![member(false)], false, [Some(Create), Some(Create)]),
            (vec![Peer::Unreachable, member(true)], false, [Some(Join), Some(Join)]),
        ] {
            assert_eq!(
                [false, true].map(|late| decide(&peers, is_sole_voter, late).ok()),
                expected,
                "{peers:?}"
            );
        }
    }

    #[test]
    fn controller_with_sasl_reports_its_quorum_and_its_registered_nodes() {
        let jaas = "org.apache.kafka.common.security.plain.PlainLoginModule required \
                    username=\"node\" password=\"secret\" user_node=\"secret\";";
        let settings = [
            ("controller.listener.names", "CONTROLLER"),
            (
                "listener.security.protocol.map",
                "PLAINTEXT:PLAINTEXT,EXTERNAL:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
            ),
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("sasl.mechanism.controller.protocol", "PLAIN"),
            ("listener.name.controller.plain.sasl.jaas.config", jaas),
        ];
        let mut node = Node::format_standalone("appliance", &settings);
        let server = node.controller().to_string();
        let ask_as =
            |id, cluster| ask(&server, cluster, &props(&[&settings[..], &[("node.id", id)]].concat()));
        assert_eq!(ask_as("1", CLUSTER_ID), Peer::Unreachable);
        node.start();
        node.wait_until("it registers", |_| ask_as("1", CLUSTER_ID) == Peer::Member { knows_node: true });
        assert_eq!(ask_as("2", CLUSTER_ID), Peer::Member { knows_node: false });
        assert_eq!(ask_as("1", "AAAAAAAAAAAAAAAAAAAAAg"), Peer::Empty);
        assert!(matches!(ask(&server, CLUSTER_ID, &Props::new()), Peer::Failed(_)));
    }

    #[test]
    fn controller_that_has_seen_no_election_is_no_quorum() {
        let [own, absent] = free_ports();
        let voters = format!("1@127.0.0.1:{own},2@127.0.0.1:{absent}");
        let listeners = format!("CONTROLLER://127.0.0.1:{own}");
        let settings = [
            ("process.roles", "controller"),
            ("controller.quorum.voters", &voters),
            ("listeners", &listeners),
            ("advertised.listeners", &listeners),
        ];
        let mut node = Node::format("appliance", &settings);
        node.start();
        let server = format!("127.0.0.1:{own}");
        node.wait_until("it responds", |_| ask(&server, CLUSTER_ID, &Props::new()) == Peer::Empty);
    }
}
