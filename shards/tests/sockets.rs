//! Tests connections on all backends: framing, slow and idle clients, and connection quotas.

mod support;

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::time::{Duration, Instant};

use broker::messages::ids::ListenerId;
use broker::messages::meter::Window;
use shards::{Configured, ConnectionLimits, ListenerLimits, ListenerSetup};
use support::*;

#[test]
fn frames_are_reassembled_from_any_fragmentation() {
    for runtime in runtimes() {
        let node = start(runtime, 1, |_| {});
        let mut client = node.connect();
        let mut bytes = Vec::new();
        for i in 0..60u32 {
            bytes.extend_from_slice(&frame(b'E', &vec![i as u8; (i * i * 11) as usize]));
        }
        for step in [1usize, 700, 16 << 10, 100_000] {
            let bytes = if step == 1 { &bytes[..3000] } else { &bytes[..] };
            for piece in bytes.chunks(step) {
                client.socket.write_all(piece).expect("the node reads");
            }
            let whole = if step == 1 { whole_frames(bytes) } else { 60 };
            for i in 0..whole {
                assert_eq!(client.reply().expect("alive"), vec![i as u8; i * i * 11], "in steps of {step}");
            }
            if step == 1 {
                client = node.connect();
            }
        }
        node.stop();
    }
}

fn whole_frames(mut bytes: &[u8]) -> usize {
    let mut count = 0;
    while let Some(len) = bytes.first_chunk::<4>() {
        let Some(rest) = bytes.get(4 + u32::from_be_bytes(*len) as usize..) else { break };
        bytes = rest;
        count += 1;
    }
    count
}

#[test]
fn more_connections_than_ring_entries_are_all_served() {
    for runtime in runtimes() {
        let node = start(runtime, 1, |setup| setup.backlog = 1024);
        let mut clients: Vec<Client> = (0..500).map(|_| node.connect()).collect();
        for round in 0..5u32 {
            for client in &mut clients {
                client.send(b'E', &round.to_be_bytes());
            }
            for client in &mut clients {
                assert_eq!(client.reply().expect("alive"), round.to_be_bytes());
            }
        }
        drop(clients);
        eventually("all connections are closed", || node.running.stats()[0].connections == 0);
        node.stop();
    }
}

#[test]
fn an_invalid_frame_length_closes_the_connection() {
    for runtime in runtimes() {
        let node = start(runtime, 1, |setup| setup.request_size_max = 1000);
        for length in [0i32, -1, i32::MIN, 1001, i32::MAX, 0x1603_0101, 0x4745_5420] {
            let mut client = node.connect();
            client.socket.write_all(&length.to_be_bytes()).expect("the node reads");
            assert!(client.is_closed(), "length {length}");
        }
        let mut client = node.connect();
        assert_eq!(client.call(b'E', &[1; 999]), [1; 999], "1000 bytes are allowed");
        eventually("the closes are counted", || node.running.stats()[0].closed_bad_length == 7);
        node.stop();
    }
}

#[test]
fn large_frames_are_received_and_sent() {
    for runtime in runtimes() {
        let node = start(runtime, 2, |_| {});
        let mut client = node.connect();
        let bytes: Vec<u8> = (0..8_000_000u32).map(|i| (i / 7) as u8).collect();
        let mut writer = client.socket.try_clone().expect("a descriptor");
        let sent = frame(b'E', &bytes);
        let thread = std::thread::spawn(move || writer.write_all(&sent).expect("the node reads"));
        assert!(client.reply().expect("alive") == bytes);
        thread.join().expect("written");
        node.stop();
    }
}

#[test]
fn backpressured_client_loses_no_responses() {
    for runtime in runtimes() {
        let node = start(runtime, 1, |_| {});
        let mut client = node.connect();
        let request = frame(b'Z', &1_000_000u32.to_be_bytes());
        // Unread requests stay in the socket, so their responses are not allocated yet.
        for _ in 0..60 {
            client.socket.write_all(&request).expect("small enough for the socket's buffer");
        }
        let mut other = node.connect();
        assert_eq!(other.call(b'E', b"never notices"), b"never notices");
        for _ in 0..60 {
            assert_eq!(client.reply().expect("alive").len(), 1_000_000);
        }
        assert_eq!(client.call(b'E', b"goes on"), b"goes on");
        node.stop();
    }
}

#[test]
fn muted_connection_is_not_read() {
    for runtime in runtimes() {
        let node = start(runtime, 1, |_| {});
        let mut client = node.connect();
        let began = Instant::now();
        assert_eq!(client.call(b'P', &150u32.to_be_bytes()), b"paused");
        assert_eq!(client.call(b'E', b"later"), b"later");
        assert!(began.elapsed() >= Duration::from_millis(100), "{:?}", began.elapsed());
        node.stop();
    }
}

#[test]
fn close_flushes_pending_responses_first() {
    for runtime in runtimes() {
        let node = start(runtime, 1, |_| {});
        let mut client = node.connect();
        client.send(b'Z', &3_000_000u32.to_be_bytes());
        client.send(b'C', b"");
        assert_eq!(client.reply().expect("alive").len(), 3_000_000);
        assert_eq!(client.reply().expect("alive"), b"bye");
        assert!(client.is_closed());
        node.stop();
    }
}

#[test]
fn half_closed_client_still_gets_its_responses() {
    for runtime in runtimes() {
        let node = start(runtime, 1, |_| {});
        let mut client = node.connect();
        client.send(b'E', b"the last one");
        client.socket.shutdown(Shutdown::Write).expect("open");
        assert_eq!(client.reply().expect("alive"), b"the last one");
        assert!(client.is_closed());
        eventually("the connection is closed", || node.running.stats()[0].connections == 0);
        node.stop();
    }
}

#[test]
fn connections_max_idle_ms_closes_only_idle_connections() {
    for runtime in runtimes() {
        let is_conclusive = (0..5).any(|doublings| {
            let timeout = Duration::from_millis(1200 << doublings);
            let node = start(runtime, 1, |setup| setup.idle = Some(timeout));
            let is_conclusive = check_idle_timeout(&node, timeout).is_some();
            node.stop();
            is_conclusive
        });
        assert!(is_conclusive, "the busy connection was never served in time");
    }
}

/// Returns `None` if the machine paused the test for so long that the busy connection was idle too.
fn check_idle_timeout(node: &RunningShards, timeout: Duration) -> Option<()> {
    let mut sent_at = Instant::now();
    let mut idle = node.connect();
    let mut waiting = node.connect();
    let mut busy = node.connect();
    idle.send(b'E', b"x");
    // A pending request doubles the idle timeout.
    waiting.send(b'T', &(timeout.as_millis() as u32 * 3 / 2).to_be_bytes());
    for _ in 0..13 {
        std::thread::sleep(timeout / 8);
        let previous = std::mem::replace(&mut sent_at, Instant::now());
        busy.send(b'E', b"x");
        let response = busy.reply();
        if previous.elapsed() >= timeout / 2 {
            return None;
        }
        assert_eq!(response.expect("the busy connection is open"), b"x");
    }
    assert_eq!(idle.reply().expect("it was served first"), b"x");
    assert_eq!(waiting.reply().expect("alive"), b"tick");
    assert!(idle.is_closed() && busy.is_closed() && waiting.is_closed());
    eventually("the closes are counted", || node.running.stats()[0].closed_idle == 3);
    Some(())
}

#[test]
fn a_listener_pauses_at_max_connections() {
    for runtime in runtimes() {
        let node = start(runtime, 2, |setup| setup.connections.connections_max = 2);
        let mut first = node.connect();
        let mut second = node.connect();
        first.call(b'E', b"x");
        second.call(b'E', b"x");
        let mut third = node.connect();
        third.send(b'E', b"waits");
        assert!(third.receives_nothing_for(Duration::from_millis(150)), "not accepted yet");
        drop(first);
        assert_eq!(third.reply().expect("served now"), b"waits");
        // A higher limit applies immediately.
        let mut fourth = node.connect();
        node.running.set_connection_limits(ConnectionLimits { connections_max: 3, ..Default::default() });
        assert_eq!(fourth.call(b'E', b"x"), b"x");
        // A lower limit evicts the excess connections.
        node.running.set_connection_limits(ConnectionLimits { connections_max: 1, ..Default::default() });
        eventually("one connection is left", || {
            node.running.stats().iter().map(|core| core.connections).sum::<u64>() == 1
        });
        node.stop();
    }
}

#[test]
fn drained_event_follows_the_queued_output() {
    for runtime in runtimes() {
        let node = start(runtime, 1, |_| {});
        let mut client = node.connect();
        client.send(b'D', &[]);
        let mut all = vec![0; DRAINED_SIZE];
        client.socket.read_exact(&mut all).expect("the payload is sent");
        assert_eq!(client.reply().expect("a response follows the payload"), b"drained");
        node.stop();
    }
}

#[test]
fn max_connections_applies_per_listener_and_per_ip() {
    for runtime in runtimes() {
        let node = start(runtime, 1, |setup| {
            setup.listeners.push(listener("SECOND"));
            let second = ListenerLimits { connections_max: 1, ..Default::default() };
            setup.connections.listeners = vec![ListenerLimits::default(), second];
            setup.connections.connections_per_ip_max = 3;
        });
        let second = node.running.addresses()[1];
        let mut one = Client::to(second);
        assert_eq!(one.call(b'E', b"x"), b"x");
        let mut two = Client::to(second);
        two.send(b'E', b"x");
        assert!(two.receives_nothing_for(Duration::from_millis(150)), "the listener is full");
        let mut others = [node.connect(), node.connect()];
        for client in &mut others {
            assert_eq!(client.call(b'E', b"x"), b"x");
        }
        assert!(node.connect().is_closed(), "max.connections.per.ip is reached");
        drop(one);
        assert_eq!(two.reply().expect("served now"), b"x");
        node.stop();
    }
}

#[test]
fn inter_broker_connection_at_max_connections_evicts_the_longest_idle_client() {
    for runtime in runtimes() {
        let node = start(runtime, 1, |setup| {
            setup.listeners.push(listener("BROKERS"));
            setup.inter_broker = Some(ListenerId(1));
            setup.connections.connections_max = 2;
        });
        let mut oldest = node.connect();
        let mut newer = node.connect();
        oldest.call(b'E', b"x");
        std::thread::sleep(Duration::from_millis(20));
        newer.call(b'E', b"x");
        let mut broker = Client::to(node.running.addresses()[1]);
        assert_eq!(broker.call(b'E', b"x"), b"x");
        assert!(oldest.is_closed());
        assert_eq!(newer.call(b'E', b"x"), b"x");
        node.stop();
    }
}

#[test]
fn listeners_are_opened_and_closed_while_the_node_runs() {
    for runtime in runtimes() {
        let node = start(runtime, 2, |_| {});
        let reconfigure = |listeners: Vec<ListenerSetup>| {
            let alone = ListenerLimits { connections_max: 1, ..Default::default() };
            let limits =
                ConnectionLimits { listeners: vec![ListenerLimits::default(), alone], ..Default::default() };
            node.running.configure(Configured { limits, listeners: Some(listeners) });
        };
        let mut stays = node.connect();
        for name in ["SECOND", "SECOND", "THIRD"] {
            let free = TcpListener::bind("127.0.0.1:0").expect("a free port");
            let address = free.local_addr().expect("the socket is bound");
            drop(free);
            reconfigure(vec![
                listener("PLAINTEXT"),
                ListenerSetup { port: address.port(), ..listener(name) },
            ]);
            eventually("the listener is open", || TcpStream::connect(address).is_ok());
            let mut client = Client::to(address);
            assert_eq!(client.call(b'E', b"x"), b"x");
            let mut second = Client::to(address);
            second.send(b'E', b"x");
            assert!(second.receives_nothing_for(Duration::from_millis(50)), "the limit is this listener's");
            reconfigure(vec![listener("PLAINTEXT")]);
            assert!(client.is_closed());
            eventually("listener closed", || TcpStream::connect(address).is_err());
            assert_eq!(stays.call(b'E', b"x"), b"x");
        }
        node.stop();
    }
}

#[test]
fn max_connection_creation_rate_delays_connections() {
    for runtime in runtimes() {
        let node = start(runtime, 1, |setup| {
            setup.connections.creation_rate_max = 20;
            setup.connections.addresses.window = Window::new(1, 1);
        });
        let began = Instant::now();
        let mut clients: Vec<Client> = (0..30).map(|_| node.connect()).collect();
        for client in &mut clients {
            assert_eq!(client.call(b'E', b"x"), b"x");
        }
        assert!(began.elapsed() >= Duration::from_millis(400), "{:?}", began.elapsed());
        node.stop();
    }
}

#[test]
fn a_forced_stop_closes_the_ports_although_a_core_hangs() {
    let node = start(runtimes()[0], 2, |_| {});
    let mut blocker = node.connect();
    let closed = GATE.close();
    blocker.send(b'X', b"");
    eventually("the core is blocked", || GATE.is_waited_at.load(std::sync::atomic::Ordering::Acquire));
    (0..2).for_each(|_| node.running.stopper().request());
    eventually("the port refuses connections", || std::net::TcpStream::connect(node.address()).is_err());
    drop(closed);
}

#[test]
fn controller_connections_go_to_the_quorum_and_clients_wait_until_the_node_is_ready() {
    for runtime in runtimes() {
        let node = start(runtime, 2, |setup| {
            setup.listeners.push(listener("CONTROLLER"));
            setup.listeners[0].when_ready = true;
            setup.listeners[1].for_controller = true;
        });
        let mut controller = Client::to(node.running.addresses()[1]);
        assert_eq!(controller.call(b'W', b""), 2u16.to_be_bytes());
        let takes_connections = || std::net::TcpStream::connect(node.address()).is_ok();
        let mut set_listening = |on: bool| {
            assert_eq!(controller.call(b'O', if on { b"on" } else { b"off" }), b"set");
            let began = Instant::now();
            while takes_connections() != on {
                assert!(began.elapsed() < Duration::from_secs(30), "listening: {on}");
                std::thread::sleep(Duration::from_millis(1));
            }
        };
        assert!(!takes_connections());
        assert!(std::net::TcpListener::bind(node.address()).is_err(), "the node holds its port");
        [true, false, true].into_iter().for_each(&mut set_listening);
        let mut client = node.connect();
        client.send(b'E', b"early");
        // Another broker's registration starts a lookup, which must not reset the queued connection.
        let limits = ConnectionLimits { peers: vec!["localhost".into()], ..Default::default() };
        node.running.configure(Configured { limits, listeners: None });
        assert!(client.receives_nothing_for(Duration::from_millis(100)), "not ready");
        assert_eq!(controller.call(b'Y', b""), b"ready");
        assert_eq!(client.reply().expect("served now"), b"early");
        node.stop();
    }
}

#[test]
fn all_clients_are_served_above_queued_max_request_bytes() {
    for runtime in runtimes() {
        let node = start(runtime, 2, |setup| setup.queued_request_bytes_max = Some(2 << 20));
        let address = node.address();
        let threads: Vec<_> = (0..16)
            .map(|number| {
                std::thread::spawn(move || {
                    let mut client = Client::to(address);
                    let bytes = vec![number; 1_500_000];
                    for _ in 0..3 {
                        // An append has a small response, so this thread need not read while it writes.
                        assert_eq!(client.call(b'A', &bytes).len(), 8);
                    }
                })
            })
            .collect();
        let mut most = 0;
        while threads.iter().any(|thread| !thread.is_finished()) {
            most = most.max(node.running.stats()[0].buffer_bytes);
            std::thread::sleep(Duration::from_millis(1));
        }
        for thread in threads {
            thread.join().expect("served");
        }
        assert!(most < 12 << 20, "{runtime:?}: {most} bytes held with a budget of 2 MiB");
        node.stop();
    }
}

#[test]
fn clients_that_stall_in_the_middle_of_frames_do_not_stop_the_others() {
    for runtime in runtimes() {
        let node = start(runtime, 1, |setup| setup.queued_request_bytes_max = Some(1 << 20));
        let began = Instant::now();
        let mut stalled: Vec<Client> = (0..4).map(|_| node.connect()).collect();
        for client in &mut stalled {
            let bytes = frame(b'E', &[0; 2_000_000]);
            client.socket.set_write_timeout(Some(Duration::from_millis(200))).expect("a TCP socket");
            // The write times out if the node stops reading.
            let _ = client.socket.write_all(&bytes[..600_000]);
        }
        let mut client = node.connect();
        for _ in 0..20 {
            assert_eq!(client.call(b'E', b"goes on"), b"goes on");
        }
        // A client that waited for the stalled ones would be served when they are closed, after over 5 s.
        assert!(began.elapsed() < Duration::from_secs(5), "{:?}", began.elapsed());
        drop(stalled);
        eventually("the buffers are released", || node.running.stats()[0].buffer_bytes < 1 << 20);
        assert_eq!(client.call(b'E', b"as before"), b"as before");
        node.stop();
    }
}

#[test]
fn pipelined_requests_with_large_responses_use_bounded_memory() {
    for runtime in runtimes() {
        let node = start(runtime, 1, |_| {});
        let mut client = node.connect();
        let before = resident_bytes();
        let burst: Vec<u8> = (0..600).flat_map(|_| frame(b'Z', &300_000u32.to_be_bytes())).collect();
        client.socket.write_all(&burst).expect("small enough for the socket's buffer");
        std::thread::sleep(Duration::from_millis(100));
        let grown = resident_bytes().saturating_sub(before);
        assert!(grown < 100 << 20, "{runtime:?}: grew by {grown} bytes for 180 MB of responses");
        for _ in 0..600 {
            assert_eq!(client.reply().expect("alive").len(), 300_000);
        }
        node.stop();
    }
}

fn resident_bytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("Linux");
    let kib = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.strip_suffix("kB"));
    kib.expect("a resident size").trim().parse::<u64>().expect("a number") << 10
}

#[test]
fn an_empty_host_listens_on_every_address() {
    let node = start(shards::Runtime::Epoll, 1, |setup| setup.listeners[0].host = String::new());
    let port = node.address().port();
    assert_eq!(Client::to(([127, 0, 0, 1], port).into()).call(b'E', b"x"), b"x");
    node.stop();
}
