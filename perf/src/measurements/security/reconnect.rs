//! Thousands of TLS clients connect to one of three nodes at once, as after a network outage. Meanwhile a
//! group member sends heartbeats to that node.
//!
//! One thread plays all clients, so that they take no more than one CPU from the nodes.

use std::fs;
use std::io::{self, ErrorKind, Read};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use protocol::client::find_coordinator::FindCoordinatorRequest;
use tls::{Context, Session};

use super::Run;
use super::storm::HANDSHAKE_THREAD;
use crate::clock::{self, SECOND, seconds_since};
use crate::generator::template::Topic;
use crate::measurements::cluster::{Cluster, until};
use crate::measurements::groups::members::{Members, Protocol};
use crate::measurements::groups::offsets;
use crate::rig::free_port;
use crate::rig::report::Bound::{AtLeast, AtMost};
use crate::rig::report::{Against, Report};
use crate::rig::servers::Server;
use crate::rig::workload::connect;
use crate::sys::{Epoll, Ready};

const ROW: &str = "all clients reconnect";
const GROUP: &str = "reconnect";
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(50);
/// After this many connects, the generator serves the handshakes that are ready.
const CONNECTS_COUNT_MAX: usize = 500;
const TIMEOUT: u64 = 300 * SECOND;
/// ApiVersions v0, without a client id.
const REQUEST: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xff];

struct Client {
    socket: TcpStream,
    session: Session,
    has_sent: bool,
    is_served: bool,
}

pub(super) fn measure(run: &Run, certificate: &str, report: &mut Report) -> io::Result<()> {
    let count = run.reconnects_count;
    report.note(format!(
        "*{ROW}*: {count} clients connect at once to one of three nodes, which share all CPUs with them, and send ApiVersions. \
         A failed client retries. `sessions_lost` counts a group member of that node that had to rejoin, and the partitions \
         whose leader epoch changed, as it does when a broker is fenced."
    ));
    bench::raise_open_files_limit();
    let cluster = Cluster::start_with(&run.setup, Server::Corelog, |plan| {
        plan.tls_port = free_port().ok();
        let key_store = run.setup.dir.join("server.pem").display().to_string();
        plan.set([("ssl.keystore.type", "PEM"), ("ssl.keystore.location", &key_store)]);
        plan.set([("group.initial.rebalance.delay.ms", "0")]);
    })?;
    let (topic, _) = cluster.topic(6)?;
    let nodes: Vec<_> = cluster.running().collect();
    let node = nodes[until("the group has a coordinator", || coordinator(nodes[0].at))?];
    let port = node.plan().tls_port.ok_or_else(|| io::Error::other("no port for a TLS listener"))?;
    offsets::wait_for_offsets(node.at, GROUP, 0)?;
    let mut member = Members::connect(node.at, Protocol::Classic, &topic, 1)?;
    member.join(GROUP)?;
    let epochs = leader_epochs(node.at, &topic)?;

    let props = [("ssl.truststore.type", "PEM"), ("ssl.truststore.certificates", certificate)];
    let settings = tls::Settings::of_client(&|key| props.iter().find(|it| it.0 == key).map(|it| it.1));
    let context = Context::load(&settings.map_err(io::Error::other)?).map_err(io::Error::other)?;
    let mut heartbeat_ns_max = 0;
    let mut is_member = true;
    let (seconds, retries_count) = std::thread::scope(|scope| {
        let clients = scope.spawn(|| connect_all(SocketAddr::new(node.at.ip(), port), &context, count));
        while is_member && !clients.is_finished() {
            // A call reads the response to the previous heartbeat, so the second one takes a round trip.
            let begin = clock::now();
            is_member = member.heartbeat().and_then(|()| member.heartbeat()).is_ok();
            heartbeat_ns_max = heartbeat_ns_max.max(clock::now() - begin);
            std::thread::sleep(HEARTBEAT_INTERVAL);
        }
        clients.join().map_err(|_| io::Error::other("a thread of the generator has panicked"))?
    })?;
    let changed_count = leader_epochs(node.at, &topic)?.iter().filter(|it| !epochs.contains(it)).count();
    let threads = handshake_threads_ns(node.pid)?;
    let figures = [
        ("clients", count as f64),
        ("all_served_s", seconds),
        ("retries", retries_count as f64),
        ("handshake_threads", threads.len() as f64),
        (
            "busiest_thread_percent",
            100.0 * threads.iter().fold(0.0, |a, b| b.max(a)) / threads.iter().sum::<f64>(),
        ),
        ("heartbeat_max_ms", heartbeat_ns_max as f64 / 1e6),
        ("sessions_lost", (changed_count + usize::from(!is_member)) as f64),
    ];
    report.add(ROW, Server::Corelog, &figures);
    report.goal(ROW, "handshake_threads", Against::Nothing, AtLeast(2.0));
    report.goal(ROW, "sessions_lost", Against::Nothing, AtMost(0.0));
    Ok(())
}

fn coordinator(at: SocketAddr) -> Option<usize> {
    let request = FindCoordinatorRequest { coordinator_keys: vec![GROUP.into()], ..Default::default() };
    let mut connection = connect(at).ok()?;
    let response = connection.call_highest(&request).ok()?;
    usize::try_from(response.coordinators.first().filter(|found| found.error_code == 0)?.node_id).ok()
}

/// Each partition with its leader epoch.
fn leader_epochs(at: SocketAddr, topic: &Topic) -> io::Result<Vec<(i32, i32)>> {
    let mut connection = connect(at)?;
    let metadata = connection.metadata(Some(&[&topic.name])).map_err(io::Error::other)?;
    let entries = metadata.topics.iter().flat_map(|topic| &topic.partitions);
    Ok(entries.map(|entry| (entry.partition_index, entry.leader_epoch)).collect())
}

/// The CPU time of each handshake thread.
fn handshake_threads_ns(pid: u32) -> io::Result<Vec<f64>> {
    let time = |thread: fs::DirEntry| {
        let read = |file| fs::read_to_string(thread.path().join(file)).ok();
        read("comm").filter(|name| name.starts_with(HANDSHAKE_THREAD))?;
        read("schedstat")?.split_whitespace().next()?.parse().ok()
    };
    Ok(fs::read_dir(format!("/proc/{pid}/task"))?.flatten().filter_map(time).collect())
}

/// Returns the seconds until all clients have a response, and how often one had to connect again.
fn connect_all(at: SocketAddr, context: &Context, count: usize) -> io::Result<(f64, usize)> {
    let new_session = || context.connect(&at.ip().to_string()).map_err(io::Error::other);
    // No ticket has arrived yet, so these all make a full handshake.
    let mut waiting = (0..count).map(|_| new_session()).collect::<io::Result<Vec<_>>>()?;
    let epoll = Epoll::new()?;
    let mut ready = vec![Ready::NONE; count];
    let mut clients: Vec<Option<Client>> = Vec::new();
    let begin = clock::now();
    let mut served_count = 0;
    while served_count < count {
        if clock::now() - begin > TIMEOUT {
            return Err(io::Error::other(format!("only {served_count} of {count} clients were served")));
        }
        for mut session in waiting.drain(waiting.len().saturating_sub(CONNECTS_COUNT_MAX)..) {
            let mut socket = TcpStream::connect(at)?;
            socket.set_nodelay(true)?;
            session.flush(&mut socket)?;
            socket.set_nonblocking(true)?;
            epoll.add(&socket, clients.len())?;
            clients.push(Some(Client { socket, session, has_sent: false, is_served: false }));
        }
        for event in epoll.wait(&mut ready, if waiting.is_empty() { 100 } else { 0 })? {
            let slot = &mut clients[event.token()];
            let Some(client) = slot else { continue };
            served_count -= usize::from(client.is_served);
            if client.advance().is_err_and(|error| error.kind() != ErrorKind::WouldBlock) {
                *slot = None;
                waiting.push(new_session()?);
            } else {
                served_count += usize::from(client.is_served);
            }
        }
    }
    Ok((seconds_since(begin), clients.len() - count))
}

impl Client {
    /// Its few bytes always fit into the socket's send buffer.
    fn advance(&mut self) -> io::Result<()> {
        if !self.has_sent {
            self.session.handshake(&mut self.socket)?;
            self.has_sent = true;
            self.session.encrypt(&REQUEST)?;
            return self.session.flush(&mut self.socket);
        }
        let mut ciphertext = [0; 4096];
        match self.socket.read(&mut ciphertext)? {
            0 => Err(ErrorKind::UnexpectedEof.into()),
            size => self.session.decrypt(&ciphertext[..size], |plaintext| {
                self.is_served |= !plaintext.is_empty();
                plaintext.len()
            }),
        }
    }
}
