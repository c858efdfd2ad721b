//! Many clients ask for large responses at once, as after a deployment or a change of leader.

use it::hostile::{BACKLOG, create_topic};
use it::node::Node;
use it::requests::{produce, produced, versions};
use it::wire::{self, WAIT_MAX, frame, outcome};
use std::io::Write;
use std::net::TcpStream;
use std::time::Instant;

const CLIENTS_COUNT: usize = 60;

/// All configs of the broker twenty times: a small request with a response of over 256 KiB, as Metadata has
/// on a large cluster.
fn describe() -> Vec<u8> {
    let broker = [4, 0, 1, b'1', 0xff, 0xff, 0xff, 0xff];
    frame(&[&[0, 32, 0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 20][..], &broker.repeat(20), &[1]].concat())
}

/// All requests arrive while the node is stopped, so their times in the request log give their order.
#[test]
fn produce_overtakes_most_of_a_storm_of_large_responses() {
    let mut node = Node::up("storm", &[("corelog.shards", "1"), BACKLOG]);
    create_topic(node.address());
    let next = |stream: &mut TcpStream| outcome(stream, Instant::now() + WAIT_MAX);
    let mut clients: Vec<_> = (0..CLIENTS_COUNT).map(|_| wire::send(node.address(), &versions(1))).collect();
    clients.iter_mut().for_each(|client| assert_eq!(next(client).letter(), 'a'));
    let mut producer = wire::send(node.address(), &produce(1, 1));
    assert_eq!(produced(&next(&mut producer)), 0);
    node.tool("configs --alter --entity-type broker-loggers --entity-name 1 --add-config kafka.request.logger=DEBUG");
    node.signal("STOP");
    clients.iter_mut().for_each(|client| client.write_all(&describe()).expect("it is open"));
    producer.write_all(&produce(2, 1)).expect("it is open");
    node.signal("CONT");
    clients.iter_mut().for_each(|client| assert_eq!(next(client).letter(), 'a'));
    assert_eq!(produced(&next(&mut producer)), 0);
    node.wait_until("all are logged", |node| node.times_logged("requestApiKey=32 ") >= CLIENTS_COUNT);
    node.stop();
    let log = node.log();
    let times_ms = |api: &str, field: &str| -> Vec<f64> {
        let lines = log.lines().filter(|line| line.contains(api));
        lines.filter_map(|line| line.split_once(field)?.1.split(' ').next()?.parse().ok()).collect()
    };
    let produce_ms = times_ms("requestApiKey=0 ", "totalTimeMs=")[0];
    let describes_ms = times_ms("requestApiKey=32 ", "totalTimeMs=");
    let later_count = describes_ms.iter().filter(|ms| **ms > produce_ms).count();
    assert!(later_count >= CLIENTS_COUNT - 15, "{produce_ms} beside {describes_ms:?}");
}
