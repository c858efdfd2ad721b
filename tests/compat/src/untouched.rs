//! Stored state is handed back unchanged: Kafka reports the same ACLs, SCRAM credentials, delegation tokens
//! and share groups before and after Corelog has had its directory, and has written the metadata snapshot
//! that Kafka starts from.

use crate::exchange::output_text;
use crate::host::{KAFKA_VERSION, kafka_tool, start_kafka};
use crate::report::Report;
use it::node::Node;
use std::path::PathBuf;

const LOGIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";

/// Commands of Kafka's tools, each with a text that its output must contain.
const COMMANDS: [(&str, &str); 4] = [
    ("acls --list", "t.txid-"),
    ("configs --describe --entity-type users --entity-name t.alice", "SCRAM-SHA-512=iterations=8192"),
    ("delegation-tokens --describe --owner-principal User:owner", "number of tokens : 1"),
    ("share-groups --describe --group t.g-share", "571"),
];

/// Returns how many checks failed.
pub fn run() -> u32 {
    let mut report = Report::new("untouched");
    let mut node = it::archive::unpacked("static-clean");
    let mut before = Vec::new();
    report.check("Kafka makes a token and describes what it has", || {
        before = with_kafka(&mut node, |node| {
            tool(node, "delegation-tokens --create --max-life-time-period -1")?;
            describe(node)
        })?;
        Ok(format!("{} lines", before.len()))
    });
    let kafkas = newest_snapshot(&node);
    node.start();
    node.wait_until_it_serves();
    // This exceeds `metadata.log.max.record.bytes.between.snapshots`.
    let replicas: Vec<String> = (0..3000).map(|partition| format!("{partition}:1")).collect();
    node.tool(&format!(
        "topics --create --topic new --config leader.replication.throttled.replicas={}",
        replicas.join(",")
    ));
    node.wait_until("there is a new snapshot", |node| newest_snapshot(node) > kafkas);
    assert!(node.stop().success());
    report.check("Kafka describes the same after Corelog's turn", || {
        let after = with_kafka(&mut node, describe)?;
        if after == before {
            Ok(String::new())
        } else {
            Err(format!("before: {before:#?}\nafter: {after:#?}"))
        }
    });
    report.close()
}

fn newest_snapshot(node: &Node) -> Option<PathBuf> {
    let files = std::fs::read_dir(node.data().join("__cluster_metadata-0")).ok()?.flatten();
    files.map(|file| file.path()).filter(|path| path.extension().is_some_and(|e| e == "checkpoint")).max()
}

/// Runs `work` while Kafka is up, with an authorizer and with SASL, which delegation tokens need.
fn with_kafka<T>(node: &mut Node, work: impl FnOnce(&Node) -> Result<T, String>) -> Result<T, String> {
    let clients = format!("PLAINTEXT://{},SASL://{}", node.address(), node.external());
    let settings = [
        &format!("listeners={clients},CONTROLLER://{}", node.controller()),
        &format!("advertised.listeners={clients}"),
        &format!("listener.name.sasl.plain.sasl.jaas.config={LOGIN} user_owner=word;"),
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "sasl.enabled.mechanisms=PLAIN",
        "delegation.token.secret.key=test",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:ANONYMOUS;User:owner",
    ];
    let overrides = settings.into_iter().flat_map(|setting| ["--override", setting]);
    start_kafka(KAFKA_VERSION, node, |command| _ = command.args(overrides));
    let result = work(node);
    node.stop();
    result
}

fn tool(node: &Node, words: &str) -> Result<String, String> {
    let login = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={LOGIN} username=owner password=word;\n"
    );
    let mut command = kafka_tool(KAFKA_VERSION);
    command.env("LEVEL", "OFF").args(words.split(' '));
    command.args(["--bootstrap-server", &node.external().to_string()]);
    command.arg("--command-config").arg(node.folder().file("client.properties", &login));
    output_text(command.output().map_err(|e| e.to_string())?)
}

/// The lines of all tools, sorted.
fn describe(node: &Node) -> Result<Vec<String>, String> {
    let mut lines = Vec::new();
    for (words, expected) in COMMANDS {
        let text = tool(node, words)?;
        if !text.contains(expected) {
            return Err(format!("{words}: no {expected} in {text}"));
        }
        // The order of a user's SCRAM mechanisms in Kafka's output varies between runs.
        let text = text.replace(", SCRAM-", " SCRAM-").replace(" SCRAM-", "\nSCRAM-");
        lines.extend(text.lines().map(str::to_owned));
    }
    lines.sort();
    Ok(lines)
}
