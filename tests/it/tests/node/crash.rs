//! Repeats kill -9 under load. Every acknowledged record must be at its offset, without gaps or idempotent
//! duplicates. The clean shutdowns that follow must need no recovery.

use client::Connection;
use it::lacks;
use it::ledger::{Ledger, ProducerState};
use it::node::Node;
use protocol::Rng;
use std::time::{Duration, SystemTime};

const ROUNDS: u64 = 10;
const PARTITIONS: i32 = 6;

/// Small segments make some kills hit a roll. The long session timeout shows that a restart does not wait for
/// the old session to expire.
fn node(runtime: &str, shards: &str) -> Node {
    Node::up(
        &format!("crash-{runtime}-{shards}"),
        &[
            ("corelog.runtime", runtime),
            ("corelog.shards", shards),
            ("log.segment.bytes", "1048576"),
            ("log.index.interval.bytes", "512"),
            ("broker.session.timeout.ms", "600000"),
            ("broker.heartbeat.interval.ms", "500"),
        ],
    )
}

fn leader_epochs(node: &Node) -> Vec<i32> {
    let mut connection =
        Connection::connect(node.address(), "epochs", Duration::from_secs(10)).expect("the node serves");
    let response = connection.metadata(Some(&["t"])).expect("a response");
    let mut epochs: Vec<(i32, i32)> =
        response.topics[0].partitions.iter().map(|row| (row.partition_index, row.leader_epoch)).collect();
    epochs.sort_unstable();
    epochs.into_iter().map(|(_, epoch)| epoch).collect()
}

fn crash_again_and_again(runtime: &str, shards: &str) {
    let seed =
        SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970").as_nanos() as u64;
    println!("seed {seed}");
    let mut rng = Rng::new(seed);
    let mut node = node(runtime, shards);
    let mut connection =
        Connection::connect(node.address(), "make", Duration::from_secs(10)).expect("the node serves");
    connection.create_topic("t", PARTITIONS, 1, &[]).expect("the topic is created");
    drop(connection);
    node.wait_for_leaders("t", PARTITIONS);
    let mut books: Vec<Ledger> = (0..PARTITIONS)
        .map(|partition| {
            let acks = if partition % 2 == 0 { 1 } else { -1 };
            Ledger::open(node.address(), "t", partition, acks, partition >= 2, rng.next_u64())
        })
        .collect();
    for _ in 0..ROUNDS {
        let address = node.address();
        let pause = Duration::from_millis(20 + rng.below(400));
        std::thread::scope(|scope| {
            for ledger in &mut books {
                scope.spawn(|| ledger.write_until_disconnected(address));
            }
            std::thread::sleep(pause);
            node.kill();
        });
        node.start();
        node.wait_for_leaders("t", PARTITIONS);
        for ledger in &mut books {
            ledger.resend_pending(address, ProducerState::AllInFlight);
            ledger.check(address, false);
        }
    }
    let acknowledged: usize = books.iter().map(|ledger| ledger.acknowledged).sum();
    let retried: usize = books.iter().map(|ledger| ledger.retried).sum();
    println!("{acknowledged} batches were acknowledged, {retried} sent again");
    assert!(acknowledged > 0 && retried > 0);
    let mut before = leader_epochs(&node);
    assert!(node.stop().success());
    let log = node.log();
    assert!(log.contains("recovered log") && lacks(&log, "repaired log"), "{log}");
    let crashed = log.len();
    for _ in 0..3 {
        node.start();
        node.wait_for_leaders("t", PARTITIONS);
        let after = leader_epochs(&node);
        assert!(
            before.iter().zip(&after).all(|(before, after)| before + 2 == *after),
            "{before:?} {after:?}"
        );
        before = after;
        for ledger in &mut books {
            ledger.check(node.address(), true);
        }
        assert!(node.stop().success());
    }
    let log = &node.log()[crashed..];
    assert!(lacks(log, "repaired log") && lacks(log, "recovered log"), "{log}");
}

#[test]
fn nothing_acknowledged_is_lost_on_one_io_uring_shard() {
    crash_again_and_again("ring", "1");
}

#[test]
fn nothing_acknowledged_is_lost_on_four_io_uring_shards() {
    crash_again_and_again("ring", "4");
}

#[test]
fn nothing_acknowledged_is_lost_on_one_epoll_shard() {
    crash_again_and_again("epoll", "1");
}

#[test]
fn nothing_acknowledged_is_lost_on_four_epoll_shards() {
    crash_again_and_again("epoll", "4");
}
