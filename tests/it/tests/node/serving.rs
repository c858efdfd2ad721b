//! A running node with bad clients, without io_uring, and during shutdown.
//!
//! `tests/compat` compares its responses with Kafka's.

use client::Connection;
use it::node::Node;
use it::{lease, probe, seccomp};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

const BACKENDS: [&str; 2] = ["ring", "epoll"];

/// A Metadata request of version 1, for all topics, with its length in front.
const FRAME: &[u8] = b"\0\0\0\x0f\0\x03\0\x01\0\0\0\x01\0\x01p\xff\xff\xff\xff";

fn connect(node: &Node) -> TcpStream {
    let stream = TcpStream::connect(node.address()).expect("the node listens");
    stream.set_read_timeout(Some(Duration::from_secs(5))).expect("a socket option");
    stream
}

#[test]
fn the_clean_shutdown_file_exists_after_a_clean_stop_but_not_after_a_kill() {
    let mut node = Node::up("marker", &[]);
    let marker = node.data().join(".kafka_cleanshutdown");
    assert!(!marker.exists(), "a running node has taken the marker away");
    assert!(node.stop().success());
    assert!(marker.exists());
    assert!(!node.data().join(".lock").exists());
    node.start();
    node.wait_until_it_serves();
    node.kill();
    assert!(!marker.exists());
    node.start();
    node.wait_until_it_serves();
    assert!(node.stop().success());
}

#[test]
fn every_listener_opens() {
    let node = Node::up("listeners", &[]);
    assert!(probe::serves(node.external()));
    assert!(probe::responds(node.controller()));
}

/// Returns the broker's host and port from Metadata on this listener.
fn advertised_address(address: SocketAddr) -> (String, i32) {
    let mut connection =
        Connection::connect(address, "told", Duration::from_secs(20)).expect("the node serves");
    let response = connection.metadata(Some(&[])).expect("a response");
    assert_eq!(response.brokers.len(), 1);
    (response.brokers[0].host.to_string(), response.brokers[0].port)
}

#[test]
fn metadata_returns_the_address_of_each_listener() {
    let node = Node::up("addresses", &[("corelog.shards", "2")]);
    for address in [node.address(), node.external()] {
        assert_eq!(advertised_address(address), ("127.0.0.1".to_string(), i32::from(address.port())));
    }
}

#[test]
fn listener_without_a_host_advertises_the_hostname() {
    let mut node = Node::format("no-host", &[]);
    let client = node.address().port();
    let controller = node.controller().port();
    node.start_with(|command| {
        let listeners = format!("listeners=PLAINTEXT://:{client},CONTROLLER://:{controller}");
        command.args([
            "--override",
            &listeners,
            "--override",
            &format!("advertised.listeners=PLAINTEXT://:{client}"),
        ]);
    });
    node.wait_until_it_serves();
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").expect("Linux");
    let (host, port) = advertised_address(node.address());
    // The canonical name may be any name of the host's address, as in Java.
    let resolve = |name: &str| {
        Vec::from_iter(std::net::ToSocketAddrs::to_socket_addrs(&(name, 0)).into_iter().flatten())
    };
    let is_this_host = resolve(&host).iter().any(|address| resolve(name.trim()).contains(address));
    assert!(host == name.trim() || is_this_host, "{host}, on {name}");
    assert_eq!(port, i32::from(client));
}

#[test]
fn any_number_of_shards_serves_on_either_backend() {
    for backend in BACKENDS {
        for shards in ["1", "2", "4", "8"] {
            let mut node = Node::up("shards", &[("corelog.shards", shards), ("corelog.runtime", backend)]);
            assert!(node.stop().success(), "{shards} {backend}");
        }
    }
}

#[test]
fn runtime_falls_back_to_epoll_without_io_uring() {
    let without_enter =
        |command: &mut _| seccomp::without_call(command, libc::SYS_io_uring_enter, libc::EPERM);
    for filter in [seccomp::without_io_uring, without_enter] {
        let mut node = Node::format("seccomp", &[]);
        node.start_with(filter);
        node.wait_until_it_serves();
        assert!(node.stop().success());
        let log = node.log();
        let reported: Vec<&str> = log.lines().filter(|l| l.contains("io_uring")).collect();
        assert_eq!(reported.len(), 1, "{log}");
        assert!(reported[0].contains("epoll"), "{}", reported[0]);
    }
}

#[test]
fn runtime_ring_fails_startup_if_io_uring_is_denied() {
    let mut node = Node::format("ring-only", &[]);
    node.start_with(|command| {
        seccomp::without_io_uring(command.args(["--override", "corelog.runtime=ring"]))
    });
    assert_eq!(node.wait().code(), Some(1));
    assert!(node.log().contains("io_uring"), "{}", node.log());
}

#[test]
fn size_prefixes_of_100_mb_use_little_memory() {
    for backend in BACKENDS {
        let node = Node::up("announce", &[("corelog.runtime", backend)]);
        let before = node.resident_bytes();
        let held: Vec<TcpStream> = (0..20)
            .map(|_| {
                let mut stream = connect(&node);
                stream.write_all(&100_000_000_u32.to_be_bytes()).expect("sent");
                stream.write_all(&FRAME[4..]).expect("sent");
                stream
            })
            .collect();
        std::thread::sleep(Duration::from_millis(300));
        assert!(probe::serves(node.address()), "others are served");
        let grown = node.resident_bytes().saturating_sub(before);
        assert!(grown < 32 << 20, "{backend}: {grown} bytes for {} announcements", held.len());
    }
}

#[test]
fn corrupt_frame_does_not_affect_other_connections() {
    let node = Node::up("flips", &[]);
    let mut other = connect(&node);
    for bit in 0..FRAME.len() * 8 {
        let mut frame = FRAME.to_vec();
        frame[bit / 8] ^= 1 << (bit % 8);
        let mut stream = connect(&node);
        stream.set_read_timeout(Some(Duration::from_millis(20))).expect("a socket option");
        stream.write_all(&frame).expect("sent");
        // The outcome is a response, a disconnect, or silence if the length grew.
        let _ = stream.read(&mut [0; 512]);
    }
    other.write_all(FRAME).expect("sent");
    let mut size = [0; 4];
    other.read_exact(&mut size).expect("an old connection is still served");
    assert!(probe::serves(node.address()));
}

#[test]
fn truncated_frame_gets_no_response() {
    let node = Node::up("cuts", &[]);
    for n in 0..FRAME.len() {
        let mut stream = connect(&node);
        stream.write_all(&FRAME[..n]).expect("sent");
        stream.shutdown(std::net::Shutdown::Write).expect("open");
        assert_eq!(stream.read(&mut [0; 64]).expect("it ends"), 0, "cut at {n}");
    }
    assert!(probe::serves(node.address()));
}

#[test]
fn simultaneous_signals_cause_one_clean_shutdown() {
    // Both signals are pending before the process handles either.
    let mut node = Node::up("together", &[]);
    for name in ["STOP", "TERM", "INT", "CONT"] {
        node.signal(name);
    }
    assert!(node.wait().success(), "{}", node.log());
    assert!(node.data().join(".kafka_cleanshutdown").exists());
}

#[test]
fn sigquit_logs_a_thread_dump_at_any_log_level_and_the_node_goes_on() {
    let mut node = Node::format("quit", &[("corelog.shards", "1")]);
    node.start_with(|command| _ = command.env("CORELOG_LOG", "error"));
    node.wait_until_it_serves();
    for count in [1, 2] {
        node.signal("QUIT");
        node.wait_until("the dump is complete", |node| node.times_logged("thread dump ends") == count);
    }
    for words in ["shard activity", "quorum activity", "log dir activity", "name=files-0"] {
        assert_eq!(node.times_logged(words), 2, "{words}");
    }
    // glommio starts a second thread, which inherits the shard's name.
    assert!([2, 4].contains(&node.times_logged("name=shard-0")));
    assert!(node.stop().success(), "{}", node.log());
}

#[test]
fn second_sigint_forces_exit_during_shutdown() {
    let mut node = Node::up("forced", &[]);
    // The lease blocks the last step of shutdown, which writes the clean shutdown marker.
    let marker = node.data().join(".kafka_cleanshutdown");
    std::fs::write(&marker, "").expect("writable");
    let lease = lease::take(&marker);
    node.signal("TERM");
    node.wait_until("it stops", |node| node.times_logged("stopping") > 0);
    // SIGINTs within a second count as one, and the process may exit before the last signal.
    node.wait_until("it is forced to end", |node| {
        std::thread::sleep(Duration::from_millis(300));
        let _ = it::process::signal(node.pid().expect("it was started"), "INT");
        node.times_logged("forced exit") > 0
    });
    assert_eq!(node.wait().code(), Some(130), "{}", node.log());
    assert_eq!(std::fs::read(&marker).expect("there"), b"", "it is not marked clean");
    drop(lease);
}

#[test]
fn repeated_sigterm_and_sighup_and_one_sigint_leave_a_shutdown_clean() {
    let mut node = Node::format("repeated", &[]);
    node.start_with(|command| _ = command.env("CORELOG_LOG", "debug"));
    node.wait_until_it_serves();
    let marker = node.data().join(".kafka_cleanshutdown");
    std::fs::write(&marker, "").expect("writable");
    let lease = lease::take(&marker);
    node.signal("TERM");
    node.wait_until("it stops", |node| node.times_logged("msg=\"stopping") > 0);
    // Within a second, every signal is ignored.
    std::thread::sleep(Duration::from_millis(1100));
    for (count, signal) in (1..).zip(["TERM", "INT", "TERM"]) {
        node.signal(signal);
        node.wait_until("it ignores the signal", |node| node.times_logged("ignoring a signal") == count);
    }
    node.signal("HUP");
    drop(lease);
    assert!(node.wait().success(), "{}", node.log());
    assert_ne!(std::fs::read(&marker).expect("there"), b"");
}
