//! Java classes that Kafka has stored in the metadata log as dynamic broker configs.

use it::node::Node;
use protocol::Timestamp;
use protocol::records::{BatchBuilder, Batches};
use std::process::Command;

const BUILDER: &str = "listener.name.external.principal.builder.class";
const CLASS: &str = "com.example.Plugin";

/// Appends a ConfigRecord for the broker `name` to a stopped node's log. AlterConfigs would reject it.
fn store(node: &Node, name: &str, key: &str, value: &str) {
    let path = node.data().join("__cluster_metadata-0/00000000000000000000.log");
    let mut log = std::fs::read(&path).expect("a segment");
    let last = Batches::new(&log).map_while(Result::ok).last().expect("it has batches");
    let mut record = vec![1, 4, 0, 4];
    for text in [name, key, value] {
        record.push(text.len() as u8 + 1);
        record.extend(text.bytes());
    }
    record.push(0);
    let mut batch = BatchBuilder::new(last.next_offset()).leader_epoch(last.leader_epoch());
    batch.append(Timestamp(0), None, Some(&record), []);
    log.extend(batch.finish());
    std::fs::write(&path, log).expect("it can be written");
}

fn takeover(node: &Node) -> (Option<i32>, String) {
    let done = Command::new(it::binary()).args(["inspect", "--takeover"]).arg(node.data()).output();
    let done = done.expect("the binary runs");
    (done.status.code(), String::from_utf8_lossy(&done.stdout).into_owned())
}

#[test]
fn a_dynamic_class_that_decides_access_stops_the_start_until_it_is_removed() {
    const JAAS: &str = "listener.name.external.plain.sasl.jaas.config";
    let mut node = Node::up("stored-access", &[]);
    node.stop();
    store(&node, "1", BUILDER, CLASS);
    store(&node, "", JAAS, "com.example.Login required password=\"hunter2\";");
    let (code, report) = takeover(&node);
    node.start();
    assert_eq!((code, node.wait().code()), (Some(1), Some(1)), "{report}");
    let ignored = format!("corelog.ignored.dynamic.configs={JAAS},{BUILDER}");
    let removals = [
        format!("--alter --entity-type brokers --entity-name 1 --delete-config {BUILDER}"),
        format!("--alter --entity-type brokers --entity-default --delete-config {JAAS}"),
    ];
    for text in [report, node.log()] {
        assert!(text.contains(&ignored) && removals.iter().all(|it| text.contains(it)), "{text}");
        assert!(!text.contains("hunter2"), "{text}");
    }

    node.start_with(|command| _ = command.args(["--override", &ignored]));
    node.wait_until_it_serves();
    for removal in removals {
        node.tool(&format!("configs {removal}"));
    }
    node.stop();
    assert_eq!(takeover(&node).0, Some(0));
    node.start();
    node.wait_until_it_serves();
}

#[test]
fn any_other_dynamic_class_is_named_in_a_warning() {
    let mut node = Node::up("stored-other", &[]);
    node.stop();
    store(&node, "", "metric.reporters", CLASS);
    let (code, report) = takeover(&node);
    assert!(code == Some(0) && report.contains("dynamic config metric.reporters is ignored"), "{report}");
    node.start();
    node.wait_until_it_serves();
    node.wait_until("a warning", |node| node.times_logged("ignoring it\" key=metric.reporters") > 0);
}

#[test]
fn the_takeover_check_does_not_guess_the_security_protocols_of_the_file() {
    let mut node = Node::up("stored-protocols", &[]);
    node.stop();
    store(&node, "1", "listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT");
    let (code, report) = takeover(&node);
    assert!(code == Some(0) && !report.contains("is ignored"), "{report}");
}

#[test]
fn a_running_broker_stops_when_a_class_that_decides_access_arrives() {
    let mut controller = Node::up("stored-controller", &[]);
    let voters = format!("1@{}", controller.controller());
    let listeners = format!("PLAINTEXT://127.0.0.1:{}", it::node::free_ports::<1>()[0]);
    let settings = [
        ("process.roles", "broker"),
        ("node.id", "2"),
        ("controller.quorum.voters", &*voters),
        ("listeners", &*listeners),
        ("advertised.listeners", &*listeners),
    ];
    let mut broker = Node::format("stored-broker", &settings);
    broker.start();
    broker.wait_until("it is ready", |node| node.times_logged("msg=ready") > 0);
    controller.stop();
    store(&controller, "2", BUILDER, CLASS);
    controller.start();
    assert_eq!(broker.wait().code(), Some(1));
    assert!(broker.log().contains(&format!("--entity-name 2 --delete-config {BUILDER}")), "{}", broker.log());
    controller.wait_until_it_serves();
}
