//! Many connections, large size prefixes and clients that never read must not grow memory or affect other
//! clients.
//!
//! The memory bounds allow for a debug build on a busy machine.

use it::hostile::{BACKLOG, Control, create_topic};
use it::node::Node;
use it::requests::{fetch, produce, produced, versions};
use it::wire::{self, Outcome, WAIT_MAX, frame, outcome};
use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::{Duration, Instant};

const MIB: u64 = 1 << 20;

/// Combinations of runtime and shard count.
const CELLS: [(&str, &str); 4] = [("ring", "1"), ("epoll", "2"), ("ring", "4"), ("epoll", "4")];

/// A memory budget for one request of the maximum size.
const SMALL_BUDGET: &[(&str, &str)] =
    &[("queued.max.request.bytes", "1048576"), ("socket.request.max.bytes", "1048576")];

fn up(word: &str, (runtime, shards): (&str, &str), settings: &[(&str, &str)]) -> Node {
    let mut all = vec![("corelog.runtime", runtime), ("corelog.shards", shards), BACKLOG];
    all.extend(settings);
    let node = Node::up(word, &all);
    create_topic(node.address());
    node
}

fn next(stream: &mut TcpStream) -> Outcome {
    outcome(stream, Instant::now() + WAIT_MAX)
}

fn responds(stream: &mut TcpStream) -> bool {
    let _ = stream.write_all(&versions(5));
    matches!(next(stream), Outcome::Response(_))
}

/// Polls for a condition for at most `WAIT_MAX`.
fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    assert!(it::cluster::poll(WAIT_MAX, || holds().then_some(())).is_some(), "never saw that {what}");
}

/// How many descriptors the process has open.
fn descriptors(node: &Node) -> usize {
    let pid = node.pid().expect("it runs");
    std::fs::read_dir(format!("/proc/{pid}/fd")).expect("it runs").count()
}

#[test]
fn trickled_100_mb_frames_use_little_memory() {
    for cell in CELLS {
        let node = up("trickle", cell, &[]);
        let before = node.resident_bytes();
        let control = Control::on(node.address());
        let mut held: Vec<TcpStream> =
            (0..20).map(|_| wire::send(node.address(), &100_000_000_u32.to_be_bytes())).collect();
        for _ in 0..50 {
            for stream in &mut held {
                stream.write_all(&[0; 64]).expect("they may go on");
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        control.end();
        let grown = node.resident_bytes().saturating_sub(before);
        assert!(grown < 8 * MIB, "{cell:?}: {grown} bytes");
        drop(held);
        assert!(responds(&mut wire::connect(node.address())));
    }
}

#[test]
fn clients_that_never_read_hold_little_memory() {
    for cell in CELLS {
        let node = up("unread", cell, &[]);
        let large = produce(1, 1_000_000 - 1000);
        for _ in 0..4 {
            assert_eq!(produced(&wire::call(node.address(), &large)), 0);
        }
        let before = node.resident_bytes();
        let control = Control::on(node.address());
        // Covers small responses and responses served from files.
        for call in [versions(1).repeat(100), fetch(1).repeat(20)] {
            let mut held: Vec<TcpStream> = (0..20).map(|_| wire::connect(node.address())).collect();
            held.iter().for_each(|stream| stream.set_nonblocking(true).expect("a socket option"));
            let began = Instant::now();
            let mut sent = 0;
            while began.elapsed() < Duration::from_millis(1000) {
                for stream in &mut held {
                    // A partial write is fine, since only the volume matters.
                    sent += stream.write(&call).unwrap_or(0);
                }
                std::thread::sleep(Duration::from_millis(2));
            }
            let grown = node.resident_bytes().saturating_sub(before);
            assert!(grown < 48 * MIB, "{cell:?}: {grown} bytes after {sent} bytes of requests");
        }
        control.end();
    }
}

#[test]
fn a_client_that_has_finished_sending_still_gets_its_responses() {
    for cell in CELLS {
        let node = up("finished", cell, &[]);
        for call in [versions(1), produce(1, 100), fetch(1), [produce(1, 10), versions(2), fetch(3)].concat()]
        {
            let mut stream = wire::send(node.address(), &call);
            stream.shutdown(Shutdown::Write).expect("it is open");
            let mut count = 0;
            while let Outcome::Response(_) = next(&mut stream) {
                count += 1;
            }
            let want = if call.starts_with(&produce(1, 10)) { 3 } else { 1 };
            assert_eq!(count, want, "{cell:?} {call:x?}");
        }
    }
}

#[test]
fn partial_frames_and_idle_connections_do_not_block_other_clients() {
    for cell in CELLS {
        let node = up("half-open", cell, &[]);
        let before = node.resident_bytes();
        let control = Control::on(node.address());
        let whole = produce(1, 100);
        let held: Vec<TcpStream> =
            (0..300).map(|n| wire::send(node.address(), &whole[..n % whole.len()])).collect();
        let mut stream = wire::connect(node.address());
        for _ in 0..20 {
            assert!(responds(&mut stream));
        }
        control.end();
        let grown = node.resident_bytes().saturating_sub(before);
        // A connection that has begun a frame holds its smallest buffer, 16 KiB.
        assert!(grown < 16 * MIB, "{cell:?}: {grown} bytes for {} connections", held.len());
    }
}

#[test]
fn a_thousand_connections_that_come_and_go_leave_nothing_behind() {
    for cell in CELLS {
        let node = up("thousand", cell, &[]);
        let before = node.resident_bytes();
        let open = descriptors(&node);
        let control = Control::on(node.address());
        for n in 0..1000 {
            let stream = wire::connect(node.address());
            match n % 4 {
                0 => drop(stream),
                1 => assert!(responds(&mut { stream })),
                2 => drop(wire::send(node.address(), &versions(1)[..7])),
                _ => {
                    let mut stream = stream;
                    let _ = stream.write_all(&versions(1));
                }
            }
        }
        control.end();
        wait_until("their descriptors are closed", || descriptors(&node) <= open + 1);
        let grown = node.resident_bytes().saturating_sub(before);
        assert!(grown < 16 * MIB, "{cell:?}: {grown} bytes");
    }
}

#[test]
fn ten_thousand_requests_on_one_connection_get_responses_in_order() {
    for cell in CELLS {
        let node = up("pipeline", cell, &[]);
        let control = Control::on(node.address());
        let mut stream = wire::connect(node.address());
        let mut sender = stream.try_clone().expect("a descriptor");
        let writer = std::thread::spawn(move || {
            let all: Vec<u8> = (0..10_000).flat_map(versions).collect();
            sender.write_all(&all).expect("all are taken");
        });
        for id in 0..10_000_i32 {
            let Outcome::Response(body) = next(&mut stream) else { panic!("{cell:?}: no answer to {id}") };
            assert_eq!(body[..4], id.to_be_bytes(), "{cell:?}");
        }
        writer.join().expect("it has sent all");
        control.end();
    }
}

/// Whether a request gets neither a response nor a disconnect within 300 ms.
fn waits(stream: &mut TcpStream) -> bool {
    let _ = stream.write_all(&versions(1));
    outcome(stream, Instant::now() + Duration::from_millis(300)) == Outcome::Silent
}

fn fill(address: SocketAddr, count: usize) -> Vec<TcpStream> {
    let mut all: Vec<TcpStream> = (0..count).map(|_| wire::connect(address)).collect();
    assert!(all.iter_mut().all(responds));
    all
}

#[test]
fn at_max_connections_a_client_waits_until_another_disconnects() {
    for cell in [("ring", "2"), ("epoll", "1")] {
        // The readiness probe's connections have closed.
        let node = up("max", cell, &[("max.connections", "5")]);
        let mut held = Vec::new();
        wait_until("the listener takes five", || {
            let mut one = wire::connect(node.external());
            responds(&mut one).then(|| held.push(one)).is_some() && held.len() == 5
        });
        let mut sixth = wire::connect(node.external());
        assert!(waits(&mut sixth), "{cell:?}");
        // The inter-broker listener is exempt: the least recently used connection is closed instead.
        assert!(responds(&mut wire::connect(node.address())), "{cell:?}");
        held.pop();
        held.pop();
        assert!(matches!(next(&mut sixth), Outcome::Response(_)), "{cell:?}: it is its turn");
    }
}

#[test]
fn max_connections_applies_per_listener() {
    for cell in [("epoll", "2"), ("ring", "1")] {
        let node = up("max-listener", cell, &[("listener.name.external.max.connections", "2")]);
        let mut held = fill(node.external(), 2);
        let mut third = wire::connect(node.external());
        assert!(waits(&mut third), "{cell:?}");
        drop(fill(node.address(), 10));
        held.pop();
        assert!(matches!(next(&mut third), Outcome::Response(_)), "{cell:?}: it is its turn");
    }
}

#[test]
fn more_than_max_connections_per_ip_are_closed_at_once() {
    for cell in [("ring", "4"), ("epoll", "2")] {
        let node = Node::format("per-ip", &[("corelog.runtime", cell.0), ("corelog.shards", cell.1)]);
        let mut node = node;
        node.start_with(|command| {
            command.args(["--override", "max.connections.per.ip=3"]);
        });
        node.wait_until_it_serves();
        let mut held = Vec::new();
        wait_until("three are let in", || {
            let mut one = wire::connect(node.address());
            if responds(&mut one) {
                held.push(one);
            }
            held.len() == 3
        });
        for address in [node.address(), node.external()] {
            let mut fourth = wire::connect(address);
            assert_eq!(next(&mut fourth), Outcome::Closed, "{cell:?}");
        }
        held.pop();
        wait_until("a place is free again", || responds(&mut wire::connect(node.external())));
    }
}

#[test]
fn max_connections_per_ip_overrides_sets_the_limit_of_an_address() {
    let mut node = Node::format("per-ip-override", &[("corelog.shards", "2")]);
    node.start_with(|command| {
        command.args(["--override", "max.connections.per.ip=1"]);
        command.args(["--override", "max.connections.per.ip.overrides=127.0.0.1:4,203.0.113.7:1"]);
    });
    node.wait_until_it_serves();
    let mut held = Vec::new();
    wait_until("four are let in", || {
        let mut one = wire::connect(node.external());
        responds(&mut one).then(|| held.push(one)).is_some() && held.len() == 4
    });
    assert_eq!(next(&mut wire::connect(node.external())), Outcome::Closed);
}

/// The window over which connection rates are measured.
const ONE_SECOND: (&str, &str) = ("quota.window.num", "1");

#[test]
fn max_connection_creation_rate_allows_a_burst_of_the_quota_window() {
    let node =
        up("burst", ("epoll", "1"), &[("max.connection.creation.rate", "1"), ("quota.window.num", "200")]);
    let mut all: Vec<TcpStream> = (0..100).map(|_| wire::connect(node.external())).collect();
    // At one a second, the last would wait for longer than `WAIT_MAX`.
    assert!(all.iter_mut().rev().all(responds));
}

#[test]
fn max_connection_creation_rate_applies_per_listener() {
    let limits = [("listener.name.external.max.connection.creation.rate", "2"), ONE_SECOND];
    let node = up("rate-listener", ("epoll", "2"), &limits);
    let began = Instant::now();
    let mut all: Vec<TcpStream> = (0..6).map(|_| wire::connect(node.external())).collect();
    assert!(all.iter_mut().all(responds));
    // The broker accepts one second's quota immediately and throttles the rest.
    assert!(began.elapsed() > Duration::from_millis(1500), "{:?}", began.elapsed());
    // The other listener is not throttled. At the same rate, these connections would take 40 s.
    let began = Instant::now();
    assert!((0..80).all(|_| responds(&mut wire::connect(node.address()))));
    assert!(began.elapsed() < Duration::from_secs(25), "{:?}", began.elapsed());
}

#[test]
fn clients_above_max_connection_creation_rate_are_delayed_but_served() {
    let node = up("rate", ("ring", "2"), &[("max.connection.creation.rate", "20"), ONE_SECOND]);
    let began = Instant::now();
    let mut all: Vec<TcpStream> = (0..60).map(|_| wire::connect(node.external())).collect();
    assert!(all.iter_mut().all(responds));
    // The broker accepts one second's quota immediately and throttles the rest.
    let took = began.elapsed();
    assert!(took > Duration::from_millis(1500) && took < Duration::from_secs(10), "{took:?}");
}

#[test]
fn idle_connections_are_closed_and_busy_ones_are_not() {
    // The timeout is long enough for the busy connection to outlast a pause of the machine.
    let nodes =
        [("ring", "2"), ("epoll", "1")].map(|cell| up("idle", cell, &[("connections.max.idle.ms", "4000")]));
    let mut busy = Vec::new();
    let mut idle = Vec::new();
    for address in nodes.iter().map(Node::address) {
        busy.extend(fill(address, 1));
        idle.extend([wire::connect(address), wire::send(address, &versions(1)[..6])]);
        idle.extend(fill(address, 1));
    }
    // The busy connections are the oldest.
    wait_until("the idle connections are closed", || {
        assert!(busy.iter_mut().all(responds));
        idle.iter().all(it::probe::is_closed)
    });
    assert!(busy.iter_mut().all(responds));
}

#[test]
fn frame_over_socket_request_max_bytes_closes_the_connection() {
    for (runtime, shards) in [("ring", "1"), ("epoll", "4")] {
        let mut node = Node::format("longest", &[("corelog.runtime", runtime), ("corelog.shards", shards)]);
        node.start_with(|command| {
            command.args(["--override", "socket.request.max.bytes=10000"]);
        });
        node.wait_until_it_serves();
        let padded = |size: usize| frame(&[&versions(1)[4..], &vec![0; size - 10]].concat());
        assert_eq!(wire::call(node.address(), &padded(10_000)).letter(), 'a', "{runtime}");
        assert_eq!(wire::call(node.address(), &padded(10_001)), Outcome::Closed, "{runtime}");
        assert_eq!(wire::call(node.controller(), &padded(10_000)).letter(), 'a', "{runtime}");
        assert_eq!(wire::call(node.controller(), &padded(10_001)), Outcome::Closed, "{runtime}");
    }
}

#[test]
fn large_produces_complete_with_small_queued_max_request_bytes() {
    for cell in CELLS {
        let node = up("queued", cell, SMALL_BUDGET);
        let before = node.resident_bytes();
        let large = produce(9, 900_000);
        let control = Control::on(node.address());
        let address = node.address();
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| {
                    let mut stream = wire::connect(address);
                    let mut sender = stream.try_clone().expect("a descriptor");
                    let large = &large;
                    let writer = scope.spawn(move || {
                        for _ in 0..6 {
                            sender.write_all(large).expect("it is taken in the end");
                        }
                    });
                    for _ in 0..6 {
                        assert_eq!(produced(&next(&mut stream)), 0, "{cell:?}");
                    }
                    writer.join().expect("all was sent");
                });
            }
        });
        control.end();
        let grown = node.resident_bytes().saturating_sub(before);
        assert!(grown < 32 * MIB, "{cell:?}: {grown} bytes");
    }
}

#[test]
fn stalled_large_frames_do_not_starve_complete_requests() {
    // Two stalled partial frames hold the whole budget. The broker closes their connections to serve others.
    for cell in [("ring", "1"), ("epoll", "2")] {
        let node = up("holders", cell, SMALL_BUDGET);
        let large = produce(9, 900_000);
        let held: Vec<TcpStream> = (0..2).map(|_| wire::send(node.address(), &large[..600_000])).collect();
        std::thread::sleep(Duration::from_millis(200));
        let control = Control::on(node.address());
        let began = Instant::now();
        let mut stream = wire::connect(node.address());
        stream.set_write_timeout(Some(Duration::from_mins(1))).expect("a socket option");
        stream.write_all(&large).expect("it is taken in the end");
        let got = outcome(&mut stream, began + Duration::from_mins(1));
        assert_eq!(produced(&got), 0, "{cell:?} after {:?}", began.elapsed());
        control.end();
        drop(held);
    }
}

#[test]
fn broker_survives_disconnects_with_unread_responses() {
    // Writing to a closed socket must not raise SIGPIPE.
    let node = up("reset", ("ring", "2"), &[]);
    for _ in 0..50 {
        let mut stream = wire::send(node.address(), &versions(1).repeat(200));
        stream.set_nonblocking(true).expect("a socket option");
        match stream.read(&mut [0; 16]) {
            Err(e) if e.kind() == ErrorKind::WouldBlock => {}
            _ => {}
        }
    }
    assert!(responds(&mut wire::connect(node.address())));
}
