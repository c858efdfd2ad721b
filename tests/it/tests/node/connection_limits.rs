//! Dynamic connection limits and request quotas.
//!
//! As in Kafka, a limit applies shortly after the response to the change, so each test waits for it.

use client::Connection;
use it::node::Node;
use it::probe;
use it::scrape::Scrape;
use protocol::client::alter_client_quotas::{AlterClientQuotasRequest, EntityData, OpData, RequestEntryData};
use protocol::client::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use std::time::Duration;

const BROKER: i8 = 4;
const SET: i8 = 0;
const DELETE: i8 = 1;

fn connect(node: &Node) -> Connection {
    Connection::connect(node.address(), "admin", Duration::from_secs(20)).expect("the node listens")
}

/// Sets or deletes a broker config. An empty `broker` means the cluster default.
fn alter(admin: &mut Connection, broker: &str, key: &str, value: Option<&str>) {
    let request = IncrementalAlterConfigsRequest {
        resources: vec![AlterConfigsResource {
            resource_type: BROKER,
            resource_name: broker.into(),
            configs: vec![AlterableConfig {
                name: key.into(),
                config_operation: if value.is_some() { SET } else { DELETE },
                value: value.map(Into::into),
            }],
        }],
        validate_only: false,
    };
    let response = admin.call_highest(&request).expect("a response");
    assert_eq!(response.responses[0].error_code, 0, "{:?}", response.responses[0].error_message);
}

fn set_quota(admin: &mut Connection, (kind, name): (&str, &str), key: &str, value: Option<f64>) {
    let ops = vec![OpData { key: key.into(), value: value.unwrap_or(0.0), remove: value.is_none() }];
    let entity = vec![EntityData { entity_type: kind.into(), entity_name: Some(name.into()) }];
    let request =
        AlterClientQuotasRequest { entries: vec![RequestEntryData { entity, ops }], validate_only: false };
    assert_eq!(admin.call_highest(&request).expect("a response").entries[0].error_code, 0);
}

fn is_rejected(node: &Node) -> bool {
    !probe::responds(node.address())
}

#[test]
fn max_connections_per_ip_is_dynamic() {
    const KEY: &str = "max.connections.per.ip";
    let mut node = Node::up("per-ip", &[]);
    let mut admin = connect(&node);
    for broker in ["1", ""] {
        alter(&mut admin, broker, KEY, Some("1"));
        node.wait_until("one connection is enough", is_rejected);
        assert!(is_rejected(&node));
        assert!(!probe::responds(node.external()), "an address is counted over all listeners of the broker");
        // A per-address override takes precedence.
        alter(&mut admin, broker, "max.connections.per.ip.overrides", Some("127.0.0.1:100"));
        node.wait_until("the override goes first", |node| !is_rejected(node));
        alter(&mut admin, broker, "max.connections.per.ip.overrides", None);
        node.wait_until("the override is gone", is_rejected);
        alter(&mut admin, broker, KEY, None);
        node.wait_until("the limit is gone", |node| !is_rejected(node));
    }
    assert!(node.stop().success());
}

#[test]
fn dynamic_max_connections_per_ip_applies_right_after_restart() {
    let mut node = Node::up("stored-limit", &[]);
    let mut admin = connect(&node);
    // A limit of 0 is valid only with an override.
    alter(&mut admin, "1", "max.connections.per.ip.overrides", Some("127.0.0.2:5"));
    alter(&mut admin, "1", "max.connections.per.ip", Some("0"));
    node.wait_until("all connections are rejected", is_rejected);
    admin.metadata(Some(&[])).expect("open connections stay open");
    drop(admin);
    assert!(node.stop().success());
    node.start();
    node.wait_until("it is ready", |node| node.times_logged("msg=ready") > 1);
    for _ in 0..20 {
        assert!(is_rejected(&node));
    }
    assert!(node.stop().success());
}

#[test]
fn lowering_max_connections_closes_excess_connections() {
    let mut node = Node::up("lowered", &[]);
    let mut admin = connect(&node);
    let mut idle: Vec<Connection> = (0..6)
        .map(|_| {
            Connection::connect(node.external(), "idle", Duration::from_secs(20)).expect("the node listens")
        })
        .collect();
    for connection in &mut idle {
        connection.versions().expect("a response");
    }
    alter(&mut admin, "1", "max.connections", Some("3"));
    // The inter-broker connection counts toward the limit but is never closed.
    node.wait_until("all but two are closed", |_| {
        idle.iter().filter(|other| probe::is_closed(other.stream())).count() >= 4
    });
    admin.metadata(Some(&[])).expect("it is still there");
    alter(&mut admin, "1", "max.connections", None);
    assert!(node.stop().success());
}

#[test]
fn connections_over_the_ip_creation_rate_are_rejected() {
    let (mut node, admin) = Node::with_admin("rate", &[("quota.window.num", "2")]);
    let mut connection = connect(&node);
    assert_eq!(Scrape::of(admin).drops("connection", "address-rate"), 0.0);
    set_quota(&mut connection, ("ip", "127.0.0.1"), "connection_creation_rate", Some(1.0));
    node.wait_until("a connection is rejected", |node| {
        is_rejected(node) && Scrape::of(admin).drops("connection", "address-rate") > 0.0
    });
    set_quota(&mut connection, ("ip", "127.0.0.1"), "connection_creation_rate", None);
    node.wait_until("the quota is gone", |node| (0..20).all(|_| !is_rejected(node)));
}

#[test]
fn request_percentage_throttles_only_the_client_that_exceeds_it() {
    let mut node = Node::up("percentage", &[]);
    let mut other = connect(&node);
    // This quota allows 1 ns per second, which any request exceeds.
    set_quota(&mut other, ("client-id", "greedy"), "request_percentage", Some(1e-7));
    let throttle_ms =
        |connection: &mut Connection| connection.metadata(Some(&[])).expect("a response").throttle_time_ms;
    node.wait_until("it is to wait for a whole window", |node| {
        let mut greedy =
            Connection::connect(node.address(), "greedy", Duration::from_secs(20)).expect("the node listens");
        throttle_ms(&mut greedy) == 1000
    });
    assert_eq!(throttle_ms(&mut other), 0);
}
