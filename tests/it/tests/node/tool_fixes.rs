//! Faults of Kafka 4.4.0's tools that a later Kafka has fixed, and that our tools do not have.

use it::binary;
use it::members::Members;
use it::node::Node;
use it::tools::NODE;
use std::process::Command;

#[derive(Debug)]
struct Run {
    code: Option<i32>,
    out: String,
    err: String,
}

impl Run {
    /// The rows of the printed table, sorted and with single spaces.
    fn rows(&self) -> Vec<String> {
        let lines = self.out.lines().skip_while(|line| !line.starts_with("GROUP")).skip(1);
        let mut rows = Vec::from_iter(lines.map(|line| Vec::from_iter(line.split_whitespace()).join(" ")));
        rows.sort();
        rows
    }
}

fn run(node: &Node, words: &str) -> Run {
    let mut command = Command::new(binary());
    command.args(words.split(' ')).arg("--bootstrap-server").arg(node.address().to_string());
    let done = command.output().expect("the binary runs");
    Run {
        code: done.status.code(),
        out: String::from_utf8_lossy(&done.stdout).into_owned(),
        err: String::from_utf8_lossy(&done.stderr).into_owned(),
    }
}

/// The groups of [`Members`], and three records in each partition of their topic.
fn with_streams_groups() -> (Node, Members) {
    let node = Node::up("tool-fixes", &NODE);
    let members = Members::start(&node);
    node.tool(
        "producer-perf-test --topic words --num-records 6 --payload-monotonic --throughput -1 \
         --key-distribution range --record-key-range 6",
    );
    (node, members)
}

/// KAFKA-20454, and its converse in KAFKA-21594.
#[test]
fn a_group_tool_resets_no_group_of_the_other_type() {
    let (node, _members) = with_streams_groups();
    let file = node.folder().file("plan.csv", "words,0,2\n");
    let from_file = format!("--from-file {}", file.display());
    for scope in ["--topic words --to-latest", "--all-topics --shift-by 1", &from_file] {
        let done = run(&node, &format!("consumer-groups --reset-offsets --execute --group stopped {scope}"));
        assert!(done.out.contains("'stopped' is a streams group") && done.rows().is_empty(), "{done:?}");
    }
    let both = "--group stopped --group new --topic words:0 --to-offset 1";
    assert_eq!(
        run(&node, &format!("consumer-groups --reset-offsets --execute {both}")).rows(),
        ["new words 0 1"]
    );
    let lag = run(&node, "streams-groups --describe --group stopped");
    assert_eq!(lag.rows(), ["stopped words 0 3", "stopped words 1 3"]);

    for group in ["new", "busy"] {
        for scope in ["--input-topic words:0 --to-latest", &from_file] {
            let done =
                run(&node, &format!("streams-groups --reset-offsets --execute --group {group} {scope}"));
            assert!(done.err.contains("is not a streams group") && done.code == Some(1), "{done:?}");
        }
    }
    let current =
        run(&node, "consumer-groups --reset-offsets --dry-run --group new --all-topics --to-current");
    assert_eq!(current.rows(), ["new words 0 1"]);
}

/// KAFKA-21591.
#[test]
fn streams_groups_describes_the_committed_offsets_of_a_stopped_application() {
    let (node, _members) = with_streams_groups();
    let reset = "streams-groups --reset-offsets --execute --group stopped --to-offset 2";
    node.tool(&format!("{reset} --input-topic words:1"));
    let done = run(&node, "streams-groups --describe --group stopped --verbose");
    assert_eq!(done.rows(), ["stopped words 0 0 - 3 3", "stopped words 1 2 - 3 1"]);
    for view in ["--offsets", "--members", "--state"] {
        let done = run(&node, &format!("streams-groups --describe --group stopped {view}"));
        assert_eq!(done.err, "\nStreams group 'stopped' has no active members.\n", "{view}");
        assert!(done.code == Some(0) && !done.out.contains("Error"), "{done:?}");
    }
    assert_eq!(run(&node, "streams-groups --describe --group counter").err, "");
}

/// KAFKA-21594.
#[test]
fn streams_groups_resets_partitions_without_a_committed_offset() {
    let (mut node, _members) = with_streams_groups();
    node.tool("topics --alter --topic words --partitions 3");
    node.wait_for_leaders("words", 3);
    let reset = |words: &str| run(&node, &format!("streams-groups --reset-offsets --group stopped {words}"));
    for scope in ["--input-topic words", "--all-input-topics"] {
        let done = reset(&format!("{scope} --to-latest --dry-run"));
        assert_eq!(done.rows(), ["stopped words 0 3", "stopped words 1 3", "stopped words 2 0"], "{done:?}");
        // These have no offset to start from, and must not skip the new partition's records.
        for (target, offset) in [("--shift-by 1", 1), ("--to-current", 0)] {
            let done = reset(&format!("{scope} {target} --dry-run"));
            assert_eq!(
                done.rows(),
                [0, 1].map(|index| format!("stopped words {index} {offset}")),
                "{done:?}"
            );
        }
    }
    let done = reset("--input-topic words:2 --shift-by 1 --execute --delete-all-internal-topics");
    assert!(done.code == Some(1) && done.err.contains("words-2"), "{done:?}");
    assert_eq!(node.tool("topics --list").matches("stopped-counts-").count(), 2);
    assert_eq!(reset("--input-topic words --all-input-topics --to-latest --dry-run").code, Some(1));

    for topic in ["words:2", "stopped-counts-repartition:0"] {
        assert_eq!(reset(&format!("--input-topic {topic} --to-earliest --execute")).code, Some(0));
    }
    assert_eq!(run(&node, "streams-groups --describe --group stopped").rows().len(), 4);
}

/// KAFKA-21816.
#[test]
fn delete_records_exits_with_1_if_any_partition_fails() {
    let mut node = Node::up("tool-fixes", &[]);
    node.tool("topics --create --topic t --partitions 3");
    node.wait_for_leaders("t", 3);
    let delete = |offsets: [i64; 3]| {
        let row =
            |index: usize| format!(r#"{{"topic":"t","partition":{index},"offset":{}}}"#, offsets[index]);
        let json = format!(r#"{{"version":1,"partitions":[{}]}}"#, [0, 1, 2].map(row).join(","));
        let file = node.folder().file("offsets.json", &json);
        run(&node, &format!("delete-records --offset-json-file {}", file.display()))
    };
    assert_eq!(delete([0, -1, 0]).code, Some(0));
    let done = delete([7, 0, 9]);
    assert!(done.code == Some(1) && done.out.contains("t-1\tlow_watermark: 0"), "{done:?}");
    assert!(done.err.starts_with("Failed to delete records for partitions [t-0, t-2]\n"), "{done:?}");
}

/// KAFKA-21377.
#[test]
fn the_min_isr_filters_cap_the_minimum_at_the_replica_count() {
    let mut node = Node::up("tool-fixes", &[]);
    node.tool("topics --create --topic t --partitions 1 --config min.insync.replicas=2");
    node.wait_for_leaders("t", 1);
    assert_eq!(node.tool("topics --describe --under-min-isr-partitions"), "");
    assert!(node.tool("topics --describe --at-min-isr-partitions").contains("Topic: t\t"));
}

/// KAFKA-21931.
#[test]
fn a_topic_is_created_with_an_empty_config_value_if_the_config_allows_it() {
    let node = Node::up("tool-fixes", &[]);
    node.tool(
        "topics --create --topic t --config cleanup.policy= --config leader.replication.throttled.replicas=",
    );
    let described = node.tool("configs --describe --topic t");
    assert!(described.contains("  cleanup.policy= sensitive"), "{described}");
    for (config, why) in
        [("retention.ms=", "Invalid value"), ("retention.ms=1=", "key=val"), ("a", "key=val")]
    {
        let done = run(&node, &format!("topics --create --topic u --config {config}"));
        assert!(done.code == Some(1) && done.out.contains(why), "{done:?}");
    }
}
