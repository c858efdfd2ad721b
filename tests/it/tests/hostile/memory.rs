//! Small requests that could make the node hold much memory, through many connections or a name repeated for
//! many partitions.

use it::hostile::{BACKLOG, create_topic};
use it::node::Node;
use it::requests::{produce, produced, versions};
use it::wire::{self, Outcome, WAIT_MAX, frame, outcome};
use protocol::ApiKey;
use std::io::Write;
use std::net::{Shutdown, TcpStream};
use std::time::{Duration, Instant};

const MIB: usize = 1 << 20;
const BUDGET: usize = 32 * MIB;

/// Runs an attack on a node of one shard. The connections that it returns are open while another client is
/// served.
fn withstands(word: &str, attack: impl FnOnce(&mut Node) -> Vec<TcpStream>) {
    let budget = BUDGET.to_string();
    let mut node = Node::up(
        word,
        &[
            ("corelog.shards", "1"),
            ("queued.max.request.bytes", &budget),
            ("socket.request.max.bytes", &budget),
            BACKLOG,
        ],
    );
    create_topic(node.address());
    let idle = node.resident_bytes();
    let _open = attack(&mut node);
    assert_eq!(produced(&wire::call(node.address(), &produce(1, 100_000))), 0);
    let peak = node.resident_bytes_peak().saturating_sub(idle) as usize;
    assert!(peak <= BUDGET + 128 * MIB, "{} MiB above idle", peak / MIB);
}

fn request(key: ApiKey, version: i16, fields: &[&[u8]]) -> Vec<u8> {
    frame(&[&key.code().to_be_bytes()[..], &version.to_be_bytes(), &[0; 6], &fields.concat()].concat())
}

fn int(value: usize) -> [u8; 4] {
    (value as u32).to_be_bytes()
}

fn text(value: &str) -> Vec<u8> {
    [&int(value.len())[2..], value.as_bytes()].concat()
}

/// Builds a Fetch with an endless wait for partitions of `t`, which initially has one.
fn endless_fetch(partitions: usize) -> Vec<u8> {
    timed_fetch(partitions, i32::MAX)
}

fn timed_fetch(partitions: usize, wait_ms: i32) -> Vec<u8> {
    let rows: Vec<u8> =
        (0..partitions).flat_map(|index| [int(index), int(0), int(0), int(MIB)].concat()).collect();
    let head = [[0xff; 4], wait_ms.to_be_bytes(), int(MIB), int(MIB)].concat();
    request(ApiKey::Fetch, 4, &[&head, &[0], &int(1), &text("t"), &int(partitions), &rows])
}

/// Waits until the shard has run a turn.
fn settle(node: &Node) {
    assert_eq!(wire::call(node.address(), &versions(1)).letter(), 'a');
}

/// Returns the last partition's error code.
fn last_code(response: &Outcome) -> i16 {
    let Outcome::Response(body) = response else { panic!("not answered: {response:?}") };
    i16::from_be_bytes(*body.last_chunk().expect("a code"))
}

#[test]
fn long_group_id_is_not_copied_for_every_partition() {
    withstands("long-group", |node| {
        let group = text(&"g".repeat(32_000));
        let rows =
            |count, size: usize| [&int(1)[..], &text("t"), &int(count), &vec![0; count * size]].concat();
        let commit = |count| {
            request(ApiKey::OffsetCommit, 2, &[&group, &[0xff; 4], &text(""), &[0xff; 8], &rows(count, 14)])
        };
        wire::call(node.address(), &request(ApiKey::FindCoordinator, 0, &[&group]));
        node.wait_until("one is committed", |node| last_code(&wire::call(node.address(), &commit(1))) == 0);
        assert_eq!(last_code(&wire::call(node.address(), &commit(10_000))), -1);
        let delete = request(ApiKey::OffsetDelete, 0, &[&group, &rows(10_000, 4)]);
        assert_eq!(wire::call(node.address(), &delete).letter(), 'a');
        Vec::new()
    });
}

#[test]
fn write_txn_markers_ignores_duplicate_partitions() {
    withstands("markers", |node| {
        let topic: &[u8] = &[&[2, 2, b't', 101][..], &[0; 400], &[0]].concat();
        let markers =
            request(ApiKey::WriteTxnMarkers, 1, &[&[0, 2], &7_i64.to_be_bytes(), &[0, 0, 1], topic, &[0; 6]]);
        assert_eq!(wire::call(node.address(), &markers).letter(), 'a');
        assert_eq!(it::probe::end_offset(node.address(), "t"), Some(1));
        Vec::new()
    });
}

#[test]
fn requests_pipelined_after_a_pending_fetch_stay_in_the_socket() {
    withstands("one-by-one", |node| {
        let mut streams: Vec<_> = (0..300).map(|_| wire::send(node.address(), &endless_fetch(1))).collect();
        streams.iter().for_each(|stream| stream.set_nonblocking(true).expect("a socket option"));
        let filler = request(ApiKey::ApiVersions, 0, &[&[0; 16_000]]);
        for _ in 0..60 {
            streams.iter_mut().for_each(|stream| drop(stream.write(&filler)));
            settle(node);
        }
        streams
    });
}

#[test]
fn unread_large_responses_are_bounded_across_connections() {
    withstands("unread-large", |node| {
        let broker = [&[4][..], &text("1"), &[0xff; 4]].concat();
        let describe = request(ApiKey::DescribeConfigs, 1, &[&int(100), &broker.repeat(100), &[1]]);
        let streams: Vec<_> = (0..80).map(|_| wire::send(node.address(), &describe)).collect();
        // Waits until each connection has response bytes or is closed.
        streams.iter().for_each(|stream| drop(stream.peek(&mut [0])));
        assert_eq!(wire::call(node.address(), &describe).letter(), 'a', "who reads is answered");
        streams
    });
}

#[test]
fn fetch_of_many_unknown_partitions_returns_immediately() {
    withstands("absent", |node| {
        assert_eq!(wire::call(node.address(), &endless_fetch(100_000)).letter(), 'a');
        Vec::new()
    });
}

#[test]
fn delayed_fetches_of_many_partitions_use_bounded_memory() {
    withstands("present", |node| {
        node.tool("topics --alter --topic t --partitions 1000");
        node.wait_until("all are there", |node| it::probe::end_offset_of(node.address(), "t", 999).is_some());
        let fetch = endless_fetch(1000);
        let mut streams = Vec::new();
        for _ in 0..800 {
            streams.push(wire::send(node.address(), &fetch));
            settle(node);
        }
        let mut stream = wire::connect(node.address());
        let mut throttle_ms_of = |request: &[u8]| {
            stream.write_all(request).expect("it is open");
            let Outcome::Response(body) = outcome(&mut stream, Instant::now() + WAIT_MAX) else {
                panic!("it waits")
            };
            u32::from_be_bytes(body[4..8].try_into().expect("four bytes"))
        };
        // While the steps of the other fetches delay its own, the throttle can end before the response.
        it::cluster::wait_until("a further fetch is throttled", || throttle_ms_of(&fetch) == 50);
        assert_eq!(throttle_ms_of(&timed_fetch(1, 0)), 0);

        // A burst arrives faster than the node takes steps.
        streams.iter_mut().for_each(|stream| stream.write_all(&fetch).expect("it is open"));
        let last = streams.last_mut().expect("there are some");
        for _ in 0..2 {
            assert_eq!(outcome(last, Instant::now() + WAIT_MAX).letter(), 'a');
        }
        streams
    });
}

#[test]
fn bursts_of_requests_for_many_groups_use_bounded_memory() {
    withstands("many-groups", |node| {
        let names: Vec<u8> = (0..1000).flat_map(|number| text(&number.to_string())).collect();
        let describe = request(ApiKey::DescribeGroups, 0, &[&int(1000), &names]);
        let mut streams: Vec<_> = (0..800).map(|_| wire::connect(node.address())).collect();
        streams.iter_mut().for_each(|stream| stream.write_all(&describe).expect("it is open"));
        for stream in &mut streams {
            assert_eq!(outcome(stream, Instant::now() + WAIT_MAX).letter(), 'a');
        }
        streams
    });
}

#[test]
fn a_fetch_does_not_wait_for_a_client_that_has_left() {
    withstands("left", |node| {
        let mut stream = wire::send(node.address(), &endless_fetch(1));
        stream.shutdown(Shutdown::Write).expect("it is open");
        assert_eq!(outcome(&mut stream, Instant::now() + WAIT_MAX).letter(), 'a');
        assert_eq!(outcome(&mut stream, Instant::now() + WAIT_MAX), Outcome::Closed);
        Vec::new()
    });
}

#[test]
fn trickled_frames_do_not_exhaust_the_request_memory_budget() {
    withstands("drops", |node| {
        let beginning = [&int(MIB)[..], &[0; 600_000]].concat();
        for _ in 0..24 {
            let mut stream = wire::connect(node.address());
            let beginning = beginning.clone();
            std::thread::spawn(move || {
                let mut sent = stream.write_all(&beginning);
                while sent.is_ok() {
                    std::thread::sleep(Duration::from_millis(200));
                    sent = stream.write_all(&[0]);
                }
            });
            (0..20).for_each(|_| settle(node));
        }
        Vec::new()
    });
}
