//! Compares responses with those recorded from Apache Kafka 4.4.0; see `answers/README.md`.

use crate::cases::python;
use crate::here;
use crate::host::kafka_up;
use crate::report::Report;
use it::node::{Node, SHARE_STATE_ON_ONE_NODE};
use std::process::Command;

/// Settings that show in the responses. The records have old timestamps, so retention must not start during a
/// list.
const NODE: [(&str, &str); 3] = [
    ("num.partitions", "2"),
    ("socket.request.max.bytes", "104857600"),
    ("log.initial.task.delay.ms", "3600000"),
];

/// The lists, each sent to a fresh node.
const LISTS: [&str; 4] = ["requests", "transactions", "authorization", "groups"];

/// Calls `run` with the node settings for a list.
fn with_settings<T>(list: &str, more: &[(&str, &str)], run: impl FnOnce(&[(&str, &str)]) -> T) -> T {
    let named = ["node", "none", "describer", "owner", "renewer", "requester", "auditor"].map(String::from);
    let users = named.into_iter().chain((0..96).map(|number| format!("user{number}")));
    let users: Vec<String> = users.map(|user| format!("user_{user}={user}")).collect();
    let plain = format!(
        "org.apache.kafka.common.security.plain.PlainLoginModule required username=node password=node {};",
        users.join(" ")
    );
    let secure = [
        (
            "listener.security.protocol.map",
            "PLAINTEXT:PLAINTEXT,EXTERNAL:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
        ),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("sasl.mechanism.controller.protocol", "PLAIN"),
        ("listener.name.controller.plain.sasl.jaas.config", &plain),
        ("listener.name.external.sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256"),
        ("listener.name.external.plain.sasl.jaas.config", &plain),
        (
            "listener.name.external.scram-sha-256.sasl.jaas.config",
            "org.apache.kafka.common.security.scram.ScramLoginModule required;",
        ),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS;User:node"),
        ("delegation.token.secret.key", "answers"),
    ];
    let coordinators = [
        ("offsets.topic.num.partitions", "4"),
        ("transaction.state.log.num.partitions", "4"),
        ("share.coordinator.state.topic.num.partitions", "4"),
        ("group.share.assignment.interval.ms", "0"),
        ("group.share.assignor.offload.enable", "false"),
        ("group.streams.assignment.interval.ms", "0"),
        ("group.streams.assignor.offload.enable", "false"),
        ("group.streams.initial.rebalance.delay.ms", "0"),
    ];
    let own = match list {
        "authorization" => [&secure[..], &coordinators, &SHARE_STATE_ON_ONE_NODE].concat(),
        "groups" => [&coordinators[..], &SHARE_STATE_ON_ONE_NODE].concat(),
        _ => Vec::new(),
    };
    run(&[&NODE[..], &own, more].concat())
}

/// Compares the responses, or rewrites the tables with `record`. An argument selects a list by name, or
/// requests by label prefix. Returns how many runs failed.
pub fn run(words: &[&str], is_full: bool) -> u32 {
    let mut report = Report::new("answers");
    let (named, words): (Vec<&str>, Vec<&str>) = words.iter().partition(|word| LISTS.contains(word));
    let lists = if named.is_empty() { LISTS.to_vec() } else { named };
    let call = |node: &Node, list: &str, more: &[&str]| -> Result<String, String> {
        let mut command = Command::new(python()?);
        command.arg(here().join("answers/run")).arg(node.address().to_string());
        command.args(["--controller", &node.controller().port().to_string()]);
        command.args(["--secure", &node.external().port().to_string()]);
        command.args(["--list", list]).args(more);
        match command.status().map_err(|e| e.to_string())? {
            status if status.success() => Ok(String::new()),
            status => Err(status.to_string()),
        }
    };
    if words == ["record"] {
        for list in lists {
            with_settings(list, &[], |settings| {
                let node = kafka_up(settings);
                report.check(&format!("the answers to {list} are recorded"), || {
                    call(&node, list, &["--record"])
                });
            });
        }
        return report.close();
    }
    let ways: &[(&str, &str)] = match (words.is_empty(), is_full) {
        (true, true) => &[("1", "ring"), ("2", "epoll"), ("4", "epoll"), ("8", "ring")],
        (true, false) => &[("1", "ring"), ("4", "epoll")],
        (false, _) => &[("1", "ring")],
    };
    for (shards, backend) in ways {
        let settings = [("corelog.shards", *shards), ("corelog.runtime", *backend)];
        let only = words.first().map_or_default(|w| vec!["--only", *w]);
        for list in &lists {
            let node = with_settings(list, &settings, |settings| Node::up("answers", settings));
            report.check(&format!("{list}, {shards} shards {backend}"), || call(&node, list, &only));
        }
    }
    report.close()
}
