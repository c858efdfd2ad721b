//! Tests of multi-process clusters: the quorum, faults under load, and admin operations.

mod accidents;
mod balancer;
mod balancing;
mod configs;
mod daemon;
mod drains;
mod faults;
mod full;
mod hung_disk;
mod links;
mod metrics;
mod names;
mod network;
mod operator;
mod pipelining;
mod queue;
mod quorum;
mod scrubbing;
mod state_reports;
mod status;
mod stops;
mod strimzi;
mod zones;

/// For tests that wait for a broker session to expire.
const SHORT_SESSIONS: [(&str, &str); 2] =
    [("broker.session.timeout.ms", "2500"), ("broker.heartbeat.interval.ms", "300")];

/// Whether to run the long variants of the tests.
fn is_full() -> bool {
    std::env::var_os("CLUSTER_FULL").is_some()
}

/// Adds lines to a node's properties, where the last assignment of a key counts.
fn set(node: &it::node::Node, lines: &[&str]) {
    let text = std::fs::read_to_string(node.properties()).expect("it is there");
    std::fs::write(node.properties(), text + &lines.join("\n") + "\n").expect("the file is writable");
}
