//! Many clients connect to a TLS listener at once.

use std::io::{ErrorKind, Read};
use std::net::TcpStream;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use metadata::config::Props;
use metadata::config::static_config::StaticConfig;
use shards::{Runtime, Stores};

use crate::support::*;

const DATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../protocol/security/tls/tests/data");
/// The tests find the handshake threads among all threads of the process.
static ONE_TEST: Mutex<()> = Mutex::new(());

fn start_with_tls() -> RunningShards {
    let props = [
        ("node.id", "1"),
        ("process.roles", "broker,controller"),
        ("listeners", "SSL://127.0.0.1:23000,CONTROLLER://127.0.0.1:23001"),
        ("listener.security.protocol.map", "SSL:SSL,CONTROLLER:PLAINTEXT"),
        ("inter.broker.listener.name", "SSL"),
        ("controller.listener.names", "CONTROLLER"),
        ("controller.quorum.voters", "1@127.0.0.1:23001"),
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.location", &format!("{DATA}/server.pem")),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.location", &format!("{DATA}/ca.crt")),
    ];
    let props: Props = props.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    let (config, _) = StaticConfig::load(props).unwrap();
    start(Runtime::Epoll, 2, |setup| {
        setup.tls = Arc::new(Stores::start(&config, &[], |_| Ok(()), &setup.notify).unwrap());
        setup.listeners = vec![listener("SSL")];
        setup.backlog = 2048;
    })
}

/// The write calls of each handshake thread so far; `None` if the kernel does not count them.
fn writes_by_thread() -> Option<Vec<u64>> {
    let tasks = std::fs::read_dir("/proc/self/task").unwrap().flatten().map(|task| task.path());
    let tasks =
        tasks.filter(|task| std::fs::read(task.join("comm")).is_ok_and(|it| it == b"tls-handshakes\n"));
    let writes = tasks.map(|task| {
        let io = std::fs::read_to_string(task.join("io")).ok()?;
        io.lines().find_map(|line| line.strip_prefix("syscw: ")?.parse().ok())
    });
    writes.collect()
}

fn connections_count(node: &RunningShards) -> u64 {
    node.running.stats().iter().map(|core| core.connections).sum()
}

#[test]
fn tls_clients_that_connect_at_once_are_spread_over_threads() {
    const COUNT: u64 = 160;
    let _alone = ONE_TEST.lock().unwrap_or_else(PoisonError::into_inner);
    if std::thread::available_parallelism().unwrap().get() < 2 || std::fs::read("/proc/self/io").is_err() {
        return skips::not_applicable("this host has one CPU, or does not count the I/O of threads");
    }
    let node = start_with_tls();
    let store = format!("{DATA}/ca.crt");
    let settings = tls::Settings::of_client(&|key| (key == "ssl.truststore.location").then_some(&*store));
    let context = tls::Context::load(&settings.unwrap()).unwrap();
    let connect = |_| (TcpStream::connect(node.address()).unwrap(), context.connect("localhost").unwrap());
    let mut clients: Vec<_> = (0..COUNT).map(connect).collect();
    // Connections are accepted in order, so all have their thread once the last has its response.
    for (socket, session) in clients.iter_mut().rev() {
        socket.set_read_timeout(Some(Duration::from_mins(1))).unwrap();
        session.handshake(socket).unwrap();
    }
    eventually("the shards have all connections", || connections_count(&node) == COUNT);
    // A thread that served no client may be one of the other test's node, which is about to end.
    let writes: Vec<u64> = writes_by_thread().unwrap().into_iter().filter(|count| *count > 0).collect();
    assert!(writes.len() >= 2, "{writes:?}");
    assert!(writes.iter().all(|count| *count >= COUNT / writes.len() as u64), "{writes:?}");
    node.stop();
}

#[test]
fn the_handshake_threads_of_a_listener_together_keep_1024_tls_handshakes_pending() {
    const SURPLUS: usize = 40;
    let _alone = ONE_TEST.lock().unwrap_or_else(PoisonError::into_inner);
    let node = start_with_tls();
    let connect = |_| TcpStream::connect(node.address()).unwrap();
    let silent: Vec<TcpStream> = (0..1024 + SURPLUS).map(connect).collect();
    silent.iter().for_each(|socket| socket.set_nonblocking(true).unwrap());
    let is_closed =
        |mut socket: &TcpStream| !socket.read(&mut [0]).is_err_and(|it| it.kind() == ErrorKind::WouldBlock);
    let closed_count = || silent.iter().filter(|socket| is_closed(socket)).count();
    eventually("the surplus is evicted", || closed_count() >= SURPLUS);
    assert_eq!(closed_count(), SURPLUS);
    assert_eq!(connections_count(&node), 0);
    node.stop();
}
