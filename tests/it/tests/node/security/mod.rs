//! TLS and SASL on the built binary. The certificates are those of `protocol/security/tls/tests/data`.

mod admin;
mod cluster;
mod console;
mod cruise_control;
mod dynamic;
mod identity_provider;
mod java_ports;
mod lag;
mod local;
mod mechanisms;
mod moves;
mod providers;
mod sasl;
mod service_accounts;
mod stored_plugins;
mod strimzi;
mod tls;
mod tokens;
mod trust;

use std::time::Duration;

use client::{Connection, Error, Security};
use it::node::Node;

const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const SCRAM_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";
const TIMEOUT: Duration = Duration::from_secs(30);

#[test]
fn a_secured_listener_that_cannot_work_fails_startup_before_anything_is_opened() {
    for (protocol, cause) in [
        ("SSL", "TLS of listener EXTERNAL: neither ssl.keystore.location nor ssl.keystore.key is set"),
        ("SASL_PLAINTEXT", "listener.name.external.gssapi.sasl.jaas.config is not set"),
        ("SASL_SSL", "listener.name.external.gssapi.sasl.jaas.config is not set"),
    ] {
        let mut node = node(protocol, &[]);
        node.start();
        assert_eq!(node.wait().code(), Some(1));
        assert!(node.log().contains(cause) && !node.data().join(".lock").exists(), "{}", node.log());
        let checked = it::cluster::corelog(&format!("config check {}", node.properties().display()));
        assert!(checked.is_err_and(|report| report.contains(cause)));
    }
}

fn data(name: &str) -> String {
    format!("{}/../../protocol/security/tls/tests/data/{name}", env!("CARGO_MANIFEST_DIR"))
}

/// A formatted node whose listener EXTERNAL has this protocol. Its other listeners are PLAINTEXT.
fn node(protocol: &str, settings: &[(&str, &str)]) -> Node {
    let map = format!("PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,EXTERNAL:{protocol}");
    Node::format("security", &[&[("listener.security.protocol.map", map.as_str())], settings].concat())
}

fn started(mut node: Node) -> Node {
    node.start();
    node.wait_until_it_serves();
    node
}

/// Connects to EXTERNAL with the lines of a client's properties file.
fn connect(node: &Node, properties: &str) -> Result<Connection, Error> {
    connect_to(node.external().port(), properties)
}

fn connect_to(port: u16, properties: &str) -> Result<Connection, Error> {
    let pairs = properties.lines().filter_map(|line| line.split_once('='));
    let security = Security::from_properties(&pairs.map(|(key, value)| (key.into(), value.into())).collect());
    Connection::connect_with(
        &format!("127.0.0.1:{port}"),
        "test",
        TIMEOUT,
        &security.expect("the stores load"),
    )
}

fn login(mechanism: &str, user: &str, password: &str) -> String {
    let module = if mechanism == "PLAIN" { PLAIN_MODULE } else { SCRAM_MODULE };
    format!(
        "sasl.mechanism={mechanism}\nsasl.jaas.config={module} username=\"{user}\" password=\"{password}\";\n"
    )
}

fn log_so_far(node: &Node) -> String {
    std::fs::read_to_string(node.log_file()).unwrap_or_default()
}

#[track_caller]
fn wait_for_line(node: &mut Node, parts: &[&str]) {
    let has_line =
        |node: &Node| log_so_far(node).lines().any(|line| parts.iter().all(|part| line.contains(part)));
    node.wait_until(&format!("it logs {parts:?}"), has_line);
}
