//! The console's routes that read and change the cluster, over HTTP against real nodes.

mod api;
mod brokers;
mod drains;
mod groups;
mod leadership;
mod records;
mod restricted;
mod schemas;
mod search;
mod slow;
mod topics;

use api::Api;
use client::Connection;
use it::cluster::eventually;
use it::node::Node;
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use std::time::Duration;

const HOSTILE: &str = "../<script>alert(1)</script>=cmd|' /C'!A0&x=%00+\u{1b}[2J\u{202e}\"\n";

fn start(settings: &[(&str, &str)]) -> (Node, Api) {
    let own = [
        ("corelog.console.changes", "true"),
        ("corelog.shards", "1"),
        ("offsets.topic.num.partitions", "2"),
        ("transaction.state.log.num.partitions", "1"),
        ("share.coordinator.state.topic.num.partitions", "1"),
        ("log.retention.ms", "-1"),
    ];
    let (node, admin) = Node::with_admin("console-api", &[&own, settings].concat());
    (node, Api::open(admin))
}

fn connect(node: &Node) -> Connection {
    Connection::connect(node.address(), "console-test", Duration::from_mins(1)).unwrap()
}

fn create(node: &Node, topic: &str, partitions: i32) {
    connect(node).create_topic(topic, partitions, 1, &[]).unwrap();
    for index in 0..partitions {
        eventually("the partition has a leader", || it::probe::end_offset_of(node.address(), topic, index));
    }
}

/// One batch with a record for each timestamp, whose value is the timestamp.
fn produce(connection: &mut Connection, topic: &str, partition: i32, times: impl IntoIterator<Item = i64>) {
    let mut batch = BatchBuilder::new(Offset(0));
    for time in times {
        batch.append(Timestamp(time), None, Some(time.to_string().as_bytes()), []);
    }
    connection.produce(topic, partition, &batch.finish(), &Default::default()).unwrap();
}
