//! Kafka's own console tools against the binary: each line they print is the line they printed against Apache
//! Kafka 4.4.0, with times, rates, ids and ports taken out.
//!
//! `compat tools record [NAME...]` records the scripts from a Kafka that it starts on the same settings. The
//! binary's own tools are compared with the same lines by the test `tools` of `it`, and on an Apache Kafka by
//! `compat tools ours`, which is part of `--full`.

use crate::host::{KAFKA_VERSION, kafka_script, kafka_up};
use crate::report::Report;
use crate::tools_cluster;
use it::folder::Folder;
use it::node::Node;
use it::script::{self, Runner};
use it::tools::{DISPATCH, NODE, plain, words};
use std::path::Path;
use std::time::Duration;

const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy)]
enum Mode {
    Record,
    /// Kafka's tools.
    OnCorelog,
    /// Our tools. Kafka's controller acknowledges a change before the broker applies it, so queries are
    /// retried.
    OnKafka,
}

/// These scripts run only with `--full`, since each command starts a JVM.
const LONG: [&str; 12] = [
    "1-topics",
    "2-configs",
    "5-administration",
    "6-groups",
    "7-cluster",
    "8-partitions",
    "9-clients",
    "9-measures",
    "9-options",
    "9-replicas",
    "9-share-groups",
    "9-streams-groups",
];

/// Runs the scripts of `tools/`, or those named. Returns how many differ.
pub fn run(words: &[&str], is_full: bool) -> u32 {
    let mut report = Report::new("tools");
    let kafka = kafka_script(KAFKA_VERSION).get_program().display().to_string();
    let kafkas = ["timeout", "60", &kafka, "tool"];
    let all = it::tools::scripts();
    let all_but = |others: &[&str]| -> Vec<&str> {
        all.iter()
            .filter_map(|file| file.file_stem()?.to_str())
            .filter(|name| !others.contains(name))
            .collect()
    };
    if let ["cluster"] | ["record", "cluster"] = words {
        tools_cluster::run(&mut report, &kafka, words.len() == 2);
    } else if let ["record", only @ ..] = words {
        scripts(&mut report, only, &kafkas, &kafka_up(&NODE), Mode::Record);
    } else if words != ["ours"] {
        let node = Node::up("tools", &NODE);
        let usual = all_but(if is_full { &[] } else { &LONG });
        scripts(&mut report, if words.is_empty() { &usual } else { words }, &kafkas, &node, Mode::OnCorelog);
    }
    if words == ["ours"] || words.is_empty() && is_full {
        let ours = ["timeout", "60", "sh", "-c", DISPATCH, &it::binary().display().to_string()];
        scripts(&mut report, &all_but(&[]), &ours, &kafka_up(&NODE), Mode::OnKafka);
    }
    if is_full && words.is_empty() {
        tools_cluster::run(&mut report, &kafka, false);
    }
    report.close()
}

fn scripts(report: &mut Report, only: &[&str], program: &[&str], node: &Node, mode: Mode) {
    let folder = Folder::new("tools");
    for file in it::tools::scripts() {
        let name = file.file_stem().and_then(|n| n.to_str()).unwrap_or_default().to_string();
        if !only.is_empty() && !only.contains(&name.as_str()) {
            continue;
        }
        let _members = it::tools::members(&name, node);
        let words = words(node, &folder);
        let runner = Runner { program, folder: &folder, words: &words, plain };
        let compare = match mode {
            Mode::Record => {
                script::record(&file, &runner);
                continue;
            }
            Mode::OnCorelog => script::compare,
            Mode::OnKafka => |file: &Path, runner: &Runner| script::compare_ours(file, runner, RETRY_TIMEOUT),
        };
        report.check(&name, || compare(&file, &runner).map_or(Ok(String::new()), Err));
    }
}
