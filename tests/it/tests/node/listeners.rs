//! Dynamic listeners. As in Kafka 4.4, the advertised listeners stay static.

use client::Connection;
use it::node::{Node, free_ports};
use it::probe;
use protocol::client::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::time::Duration;

const BROKER: i8 = 4;
const INVALID_REQUEST: i16 = 42;

/// Sets `listeners` to the static listeners without `left_out`, plus `others`. Returns the error code.
fn listen(node: &Node, left_out: &str, others: &[(&str, SocketAddr)]) -> i16 {
    let of_file =
        [("PLAINTEXT", node.address()), ("EXTERNAL", node.external()), ("CONTROLLER", node.controller())];
    let kept = of_file.iter().filter(|(name, _)| *name != left_out).chain(others);
    let listeners: Vec<String> = kept.map(|(name, address)| format!("{name}://{address}")).collect();
    let request = IncrementalAlterConfigsRequest {
        resources: vec![AlterConfigsResource {
            resource_type: BROKER,
            resource_name: "1".into(),
            configs: vec![AlterableConfig {
                name: "listeners".into(),
                config_operation: 0,
                value: Some(listeners.join(",").into()),
            }],
        }],
        validate_only: false,
    };
    let mut admin = connect(node.address());
    admin.call_highest(&request).expect("a response").responses[0].error_code
}

fn connect(address: SocketAddr) -> Connection {
    Connection::connect(address, "admin", Duration::from_secs(20)).expect("the node listens")
}

fn listens(address: SocketAddr) -> bool {
    std::net::TcpStream::connect(address).is_ok()
}

#[test]
fn listeners_are_added_and_removed_dynamically() {
    let map = "PLAINTEXT:PLAINTEXT,EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT,NEW:PLAINTEXT,TAKEN:PLAINTEXT";
    let mut node = Node::up("listeners", &[("listener.security.protocol.map", map)]);
    let [new, taken] = free_ports::<2>().map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    let stranger = TcpListener::bind(taken).expect("the port is free");
    assert_eq!(listen(&node, "", &[("TAKEN", taken), ("NEW", new)]), 0);
    node.wait_until("the new one serves", |_| listens(new) && probe::responds(new));
    node.wait_until("the other is missed", |node| node.times_logged("failed to open listener") > 0);
    drop(stranger);
    // Metadata returns only the statically advertised listeners.
    let brokers = connect(node.address()).metadata(Some(&[])).expect("a response").brokers.len();
    let reported = connect(new).metadata(Some(&[])).expect("a response").brokers.len();
    assert_eq!((brokers, reported), (1, 0));
    assert_eq!(listen(&node, "EXTERNAL", &[]), INVALID_REQUEST, "the listener is advertised");
    assert!(node.stop().success());

    node.start();
    node.wait_until_it_serves();
    node.wait_until("both listen", |_| listens(new) && listens(taken));
    let mut client = connect(new);
    client.versions().expect("a response");
    assert_eq!(listen(&node, "", &[]), 0);
    node.wait_until("both listeners are closed", |_| !listens(new) && !listens(taken));
    node.wait_until("their connections are closed", |_| probe::is_closed(client.stream()));
    assert!(probe::responds(node.external()));
    assert!(node.stop().success());
}

#[test]
fn metadata_omits_a_listener_that_is_not_advertised() {
    let mut node = Node::format("unadvertised", &[]);
    let text = std::fs::read_to_string(node.properties()).expect("it is there");
    let external = format!(",EXTERNAL://{}", node.external());
    let (of_listeners, advertised) = text.split_once("advertised.listeners=").expect("test nodes have it");
    let text = format!("{of_listeners}advertised.listeners={}", advertised.replacen(&external, "", 1));
    std::fs::write(node.properties(), text).expect("the file is writable");
    node.start();
    node.wait_until_it_serves();
    let reported = |address| connect(address).metadata(Some(&[])).expect("a response").brokers.len();
    assert_eq!((reported(node.address()), reported(node.external())), (1, 0));
    assert!(node.stop().success());
}
