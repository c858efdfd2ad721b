//! A node that starts with a retention hold file.

use client::Connection;
use it::node::Node;
use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use std::time::{Duration, UNIX_EPOCH};

fn start(held: &str) -> Node {
    let often = [
        ("log.initial.task.delay.ms", "0"),
        ("log.retention.check.interval.ms", "20"),
        ("offsets.retention.check.interval.ms", "20"),
        ("offsets.topic.num.partitions", "1"),
    ];
    let mut node = Node::format("hold", &often);
    let file = node.folder().file("hold", held);
    node.start_with(|command| {
        command.env("CORELOG_RETENTION_HOLD_FILE", file);
    });
    node
}

#[test]
fn records_and_offsets_expire_by_the_held_time_until_the_file_is_removed() {
    let mut node = start("15000\n");
    node.wait_until_it_serves();
    let mut connection = Connection::connect(node.address(), "hold", Duration::from_secs(20)).unwrap();
    connection.create_topic("t", 1, 1, &[("retention.ms", "1"), ("segment.ms", "1000")]).unwrap();
    node.wait_until("the partition is led", |node| node.times_logged("became leader") > 0);
    for ms in [10_000, 20_000, UNIX_EPOCH.elapsed().unwrap().as_millis() as i64] {
        let mut batch = BatchBuilder::new(Offset(0));
        batch.append(Timestamp(ms), None, Some(b"value"), []);
        connection.produce("t", 0, &batch.finish(), &Default::default()).unwrap();
    }
    // The tool waits for the coordinator.
    node.tool("consumer-groups --reset-offsets --group brief --topic t --to-latest --execute");
    let partitions = vec![OffsetCommitRequestPartition::default()];
    let topics = vec![OffsetCommitRequestTopic { name: "t".into(), partitions, ..Default::default() }];
    let commit =
        OffsetCommitRequest { group_id: "brief".into(), retention_time_ms: 1, topics, ..Default::default() };
    assert_eq!(connection.call(&commit, 4).unwrap().topics[0].partitions[0].error_code, 0);

    let log_start = |node: &Node| node.tool("get-offsets --topic t --time earliest");
    let has_group = |node: &Node| node.tool("consumer-groups --list").contains("brief");
    node.wait_until("one record expires", |node| log_start(node).trim() == "t:0:1");
    node.folder().file("hold", "25000\n");
    node.wait_until("the next one expires", |node| log_start(node).trim() == "t:0:2");
    assert!(has_group(&node));
    std::fs::remove_file(node.folder().join("hold")).unwrap();
    node.wait_until("the rest expires", |node| log_start(node).trim() == "t:0:3" && !has_group(node));
}

#[test]
fn a_hold_is_logged_only_while_its_time_is_behind_the_clock() {
    let ahead = i64::MAX.to_string();
    let mut node = start(&ahead);
    node.wait_until_it_serves();
    for (text, message) in
        [("15000", "retention by time is on hold"), (&ahead, "the retention hold has ended")]
    {
        assert_eq!(node.times_logged(message), 0);
        node.folder().file("hold", text);
        node.wait_until(message, |node| node.times_logged(message) == 1);
    }
}

#[test]
fn invalid_hold_file_fails_startup() {
    let mut node = start("yesterday");
    assert!(!node.wait().success());
    assert!(node.log().contains("expected milliseconds since 1970"), "{}", node.log());
}
