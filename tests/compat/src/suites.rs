//! Public test suites of clients, unchanged from their packages: the tests named in `suites/`, which are
//! those that pass on Apache Kafka 4.4.0.

use crate::here;
use crate::report::Report;
use it::node::{Node, SHARE_STATE_ON_ONE_NODE};
use std::process::Command;

/// The test list, the suite, and the group protocol if it is configurable.
const SUITES: [(&str, &str, Option<&str>); 3] = [
    ("kgo", "kgo", None),
    ("librdkafka", "librdkafka", None),
    ("librdkafka-consumer", "librdkafka", Some("consumer")),
];
/// Settings that the suites rely on, as in the peer's `kafka up`.
const NODE: [(&str, &str); 3] =
    [("num.partitions", "4"), SHARE_STATE_ON_ONE_NODE[0], SHARE_STATE_ON_ONE_NODE[1]];

/// Runs the named suites, all by default. Returns how many failed.
pub fn run(only: &[&str]) -> u32 {
    let mut report = Report::new("suites");
    for (list, suite, protocol) in SUITES.iter().filter(|(list, ..)| only.is_empty() || only.contains(list)) {
        // librdkafka's 0118 fails if its second consumer forms the first generation alone.
        let delay = (*list == "librdkafka").then_some(("group.initial.rebalance.delay.ms", "250"));
        let node = Node::up("suites", &[&NODE, delay.as_slice()].concat());
        report.check(list, || tests(list, suite, *protocol, &node));
    }
    report.close()
}

fn tests(list: &str, suite: &str, protocol: Option<&str>, node: &Node) -> Result<String, String> {
    let list =
        std::fs::read_to_string(here().join(format!("suites/{list}.txt"))).map_err(|e| e.to_string())?;
    let wanted: Vec<&str> = list.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
    let output = Command::new(here().join("peer/suites"))
        .args([suite, &node.address().to_string()])
        .args(&wanted)
        .envs(protocol.map(|protocol| ("TEST_CONSUMER_GROUP_PROTOCOL", protocol)))
        .output()
        .map_err(|e| e.to_string())?;
    let text = String::from_utf8_lossy(&output.stdout);
    let passed = text.lines().filter(|line| line.starts_with("PASS ")).count();
    if passed == wanted.len() {
        return Ok(format!("{passed} tests"));
    }
    let others: Vec<&str> = text.lines().filter(|line| !line.starts_with("PASS ")).collect();
    Err(format!(
        "{passed} of {}\n{}\n{}",
        wanted.len(),
        others.join("\n"),
        String::from_utf8_lossy(&output.stderr)
    ))
}
