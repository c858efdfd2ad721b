//! Runs transactions with repeated kills, lost responses and late requests, and checks the history with
//! `history::check`.

use client::Connection;
use it::node::Node;
use it::transactions::{self, Plan, Protocol};
use std::time::{Duration, Instant};

const PARTITIONS: i32 = 4;

fn no_history_has_a_violation(protocol: Protocol, runtime: &str, shards: &str) {
    let settings = [
        ("corelog.runtime", runtime),
        ("corelog.shards", shards),
        ("broker.heartbeat.interval.ms", "500"),
        ("transaction.state.log.num.partitions", "5"),
    ];
    let mut node = Node::up(&format!("transactions-{runtime}-{shards}"), &settings);
    let mut connection =
        Connection::connect(node.address(), "make", Duration::from_secs(10)).expect("the node serves");
    connection.create_topic("t", PARTITIONS, 1, &[]).expect("the topic is created");
    drop(connection);
    node.wait_for_leaders("t", PARTITIONS);
    let plan =
        Plan { protocol, topic: "t", partitions: PARTITIONS, producers: 4, transactions: 100, seed: 1 };
    let mut born = Instant::now();
    let mut kills = 0;
    let events = transactions::run(node.address(), &plan, || {
        std::thread::sleep(Duration::from_millis(10));
        if born.elapsed() > Duration::from_millis(1500) {
            node.kill();
            node.start();
            node.wait_until_it_serves();
            born = Instant::now();
            kills += 1;
        }
    });
    println!("{} events, {kills} kills", events.len());
    let found = history::check(&events);
    assert!(found.is_empty(), "{} violations: {:#?}", found.len(), &found[..found.len().min(10)]);
    assert!(node.stop().success());
}

#[test]
fn transaction_histories_have_no_violation_with_transaction_version_2() {
    no_history_has_a_violation(Protocol::Second, "ring", "2");
}

#[test]
fn transaction_histories_have_no_violation_with_explicit_add_partitions_to_txn() {
    no_history_has_a_violation(Protocol::First, "epoll", "4");
}
