//! The bare replicated server: the minimum work of three replicas for `acks=all`. Followers fetch from the
//! leader, as in Kafka, or the leader pushes each batch at once and a fetch only acknowledges.
//!
//! Each node checks the CRC and writes. The leader serves only Produce, for one topic. It sends a follower
//! frames of a partition index and a batch; a follower's fetch is a frame with the count of batches it has.
//!
//! Invariants:
//! - unless the leader pushes, a follower gets batches only after its fetch for them has arrived;
//! - a Produce is acknowledged only after both followers have written its batch.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::Arc;

use protocol::records::BatchView;

use super::server::{decode_produce, put_produce_response};
use super::write_back::WriteBack;
use crate::measurements::cluster::until;
use crate::rig::free_port;
use crate::sys::{self, Epoll, Ready};

/// A leader and two followers as processes, which are killed on drop.
pub struct BareCluster {
    pub leader: SocketAddr,
    nodes: Vec<Child>,
}

/// How the followers get their batches.
#[derive(Clone, Copy)]
pub struct Link {
    /// The address at which the followers reach the leader. Unless it is on loopback, the leader accepts them
    /// on all addresses.
    pub leader: Ipv4Addr,
    /// Whether the leader sends without waiting for the next fetch.
    pub is_pushing: bool,
}

struct Logs {
    dir: PathBuf,
    /// The file and its size, by partition.
    files: BTreeMap<i32, (Arc<File>, u64)>,
    write_back: WriteBack,
}

struct Peer {
    stream: TcpStream,
    input: Vec<u8>,
    filled: usize,
}

/// A Produce that waits for the followers.
struct Pending {
    token: usize,
    response: Vec<u8>,
    partition: i32,
    file: Arc<File>,
    position: u64,
    size: usize,
}

pub const FETCHING_ON_LOOPBACK: Link = Link { leader: Ipv4Addr::LOCALHOST, is_pushing: false };
const FOLLOWERS_COUNT: usize = 2;
const FRAME_SIZE_MAX: usize = 1 << 20;
const LISTENER: usize = usize::MAX;

impl BareCluster {
    pub fn start(dir: &Path) -> io::Result<Self> {
        Self::start_with(dir, FETCHING_ON_LOOPBACK)
    }

    pub fn start_with(dir: &Path, link: Link) -> io::Result<Self> {
        let port = free_port()?;
        let mut cluster = Self { leader: ([127, 0, 0, 1], port).into(), nodes: Vec::new() };
        for (id, role) in ["leader", "follower", "follower"].into_iter().enumerate() {
            let mut command = Command::new(std::env::current_exe()?);
            command.args(["bare", "--role", role, "--port", &port.to_string()]);
            command.args(["--leader", &link.leader.to_string()]).args(link.is_pushing.then_some("--push"));
            cluster.nodes.push(command.arg("--dir").arg(dir.join(format!("bare-{id}"))).spawn()?);
        }
        until("the bare leader listens", || TcpStream::connect(cluster.leader).ok())?;
        Ok(cluster)
    }

    #[must_use]
    pub fn pids(&self) -> Vec<u32> {
        self.nodes.iter().map(Child::id).collect()
    }
}

impl Drop for BareCluster {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            let _ = node.kill();
            let _ = node.wait();
        }
    }
}

/// Accepts the followers on the port after `port`, then serves clients until a follower disconnects.
pub fn lead(port: u16, dir: PathBuf, link: Link) -> io::Result<()> {
    let mut logs = Logs::new(dir)?;
    let epoll = Epoll::new()?;
    let mut peers = Vec::new();
    let accept = |listener: &TcpListener, peers: &mut Vec<Option<Peer>>| {
        let peer = Peer::new(listener.accept()?.0)?;
        epoll.add(&peer.stream, peers.len()).map(|()| peers.push(Some(peer)))
    };
    let host = if link.leader.is_loopback() { link.leader } else { Ipv4Addr::UNSPECIFIED };
    let followers = TcpListener::bind((host, port.saturating_add(1)))?;
    (0..FOLLOWERS_COUNT).try_for_each(|_| accept(&followers, &mut peers))?;
    let clients = TcpListener::bind(("127.0.0.1", port))?;
    epoll.add(&clients, LISTENER)?;
    // Counts of batches: acknowledged <= fetched <= sent.
    let mut acknowledged = 0;
    let mut fetched = [0; FOLLOWERS_COUNT];
    let mut sent = [0; FOLLOWERS_COUNT];
    let mut pending = VecDeque::new();
    let mut ready = [Ready::NONE; 64];
    loop {
        for token in epoll.wait(&mut ready, -1)?.iter().map(Ready::token) {
            if token == LISTENER {
                accept(&clients, &mut peers)?;
                continue;
            }
            let Some(peer) = &mut peers[token] else { continue };
            let is_open = peer.read(|frame| {
                if let Some(count) = fetched.get_mut(token) {
                    *count = usize::from_be_bytes(frame.try_into().map_err(io::Error::other)?);
                    return Ok(());
                }
                let (id, topic, partition, batch) = decode_produce(frame)?;
                let (file, position) = logs.append(partition, batch)?;
                let mut response = Vec::new();
                put_produce_response(&mut response, id, topic, partition, 0)?;
                pending.push_back(Pending { token, response, partition, file, position, size: batch.len() });
                Ok(())
            })?;
            if !is_open {
                peers[token] = None;
            }
        }
        for ((peer, sent), fetched) in peers.iter_mut().zip(&mut sent).zip(fetched) {
            let Some(follower) = peer else { return Ok(()) };
            if link.is_pushing || *sent == fetched {
                pending.range(*sent - acknowledged..).try_for_each(|batch| follower.send(batch))?;
                *sent = acknowledged + pending.len();
            }
        }
        while fetched.iter().all(|count| *count > acknowledged)
            && let Some(produce) = pending.pop_front()
        {
            acknowledged += 1;
            if let Some(client) = &mut peers[produce.token] {
                // The generator disconnects with requests in flight.
                let _ = client.stream.write_all(&produce.response);
            }
        }
    }
}

/// Follows the leader whose client port is `port`, until it disconnects.
pub fn follow(port: u16, dir: PathBuf, link: Link) -> io::Result<()> {
    let connect = || TcpStream::connect((link.leader, port.saturating_add(1))).ok();
    let mut logs = Logs::new(dir)?;
    let mut leader = Peer::new(until("the bare leader listens", connect)?)?;
    let mut written = 0_usize;
    let mut fetched = 0;
    while leader.read(|frame| {
        let (partition, batch) = frame.split_first_chunk().ok_or(io::ErrorKind::InvalidData)?;
        logs.append(i32::from_be_bytes(*partition), batch).map(|_| written += 1)
    })? {
        if std::mem::replace(&mut fetched, written) < written {
            leader
                .stream
                .write_all(&[&(usize::BITS / 8).to_be_bytes()[..], &written.to_be_bytes()].concat())?;
        }
    }
    Ok(())
}

impl Logs {
    fn new(dir: PathBuf) -> io::Result<Self> {
        fs::create_dir_all(&dir)?;
        Ok(Self { dir, files: BTreeMap::new(), write_back: WriteBack::start() })
    }

    /// Returns the file and the batch's position in it.
    fn append(&mut self, partition: i32, batch: &[u8]) -> io::Result<(Arc<File>, u64)> {
        if !BatchView::parse(batch).is_ok_and(|batch| batch.check_crc().is_ok()) {
            return Err(io::Error::other("a corrupt batch"));
        }
        let (file, size) = match self.files.entry(partition) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let mut options = File::options();
                options.create_new(true).read(true).write(true).custom_flags(libc::O_NOATIME);
                entry.insert((Arc::new(options.open(self.dir.join(format!("{partition}.log")))?), 0))
            }
        };
        let position = *size;
        file.write_all_at(batch, position)?;
        *size += batch.len() as u64;
        self.write_back.on_append(file, position..*size);
        Ok((Arc::clone(file), position))
    }
}

impl Peer {
    fn new(stream: TcpStream) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        Ok(Self { stream, input: vec![0; FRAME_SIZE_MAX], filled: 0 })
    }

    /// Reads once and handles each complete frame. Returns whether the connection is still open.
    fn read(&mut self, mut handle: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<bool> {
        let Ok(size @ 1..) = self.stream.read(&mut self.input[self.filled..]) else { return Ok(false) };
        let end = self.filled + size;
        let mut rest = &self.input[..end];
        while let Some((size, body)) = rest.split_first_chunk()
            && let Some((frame, next)) = body.split_at_checked(u32::from_be_bytes(*size) as usize)
        {
            handle(frame)?;
            rest = next;
        }
        self.filled = rest.len();
        self.input.copy_within(end - self.filled..end, 0);
        Ok(true)
    }

    fn send(&mut self, batch: &Pending) -> io::Result<()> {
        let header = [(batch.size as i32 + 4).to_be_bytes(), batch.partition.to_be_bytes()];
        // The socket blocks, so each call sends everything or fails.
        let size = sys::send(&self.stream, header.as_flattened(), true)?
            + sys::send_file(&self.stream, &batch.file, batch.position, batch.size)?;
        if size == size_of_val(&header) + batch.size { Ok(()) } else { Err(io::ErrorKind::WriteZero.into()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generator::produce::{self, Until};
    use crate::generator::template::{Batch, ProduceFrame, Topic};
    use crate::measurements::cluster::steady;

    fn temporary_dir(port: u16) -> PathBuf {
        std::env::temp_dir().join(format!("bare-replicated-{}-{port}", std::process::id()))
    }

    fn topic() -> Topic {
        Topic { id: protocol::Uuid([1; 16]), name: "t".to_owned(), partitions: 1 }
    }

    fn connect(port: u16) -> TcpStream {
        until("the leader listens", || TcpStream::connect(("127.0.0.1", port)).ok()).unwrap()
    }

    #[test]
    fn acknowledged_batches_are_on_all_replicas() {
        for is_pushing in [false, true] {
            let port = free_port().unwrap();
            let link = Link { is_pushing, ..FETCHING_ON_LOOPBACK };
            let dir = temporary_dir(port);
            for name in ["a", "b", "c"] {
                let dir = dir.join(name);
                let serve = if name == "a" { lead } else { follow };
                std::thread::spawn(move || serve(port, dir, link));
            }
            let at = connect(port).peer_addr().unwrap();
            let outcome = produce::run(&steady::load(at, topic(), Until::Count(5))).unwrap();
            let [a, b, c] = ["a", "b", "c"].map(|name| fs::read(dir.join(name).join("0.log")).unwrap());
            fs::remove_dir_all(dir).unwrap();
            assert_eq!((outcome.requests, outcome.bytes), (60, a.len() as u64));
            assert!(a == b && a == c);
        }
    }

    #[test]
    fn pushing_leader_sends_to_followers_that_have_acknowledged_nothing() {
        let port = free_port().unwrap();
        let link = Link { is_pushing: true, ..FETCHING_ON_LOOPBACK };
        std::thread::spawn(move || lead(port, temporary_dir(port), link));
        let mut followers = [(); FOLLOWERS_COUNT].map(|()| Peer::new(connect(port + 1)).unwrap());
        let mut client = connect(port);
        let request = ProduceFrame::new(&topic(), 0, &Batch::new(1, 100));
        for _ in 0..3 {
            client.write_all(request.bytes()).unwrap();
            for follower in &mut followers {
                follower.stream.set_read_timeout(Some(std::time::Duration::from_mins(1))).unwrap();
                follower.stream.read_exact(&mut vec![0; 8 + request.batch_size()]).unwrap();
            }
        }
        client.set_nonblocking(true).unwrap();
        assert_eq!(client.read(&mut [0]).unwrap_err().kind(), io::ErrorKind::WouldBlock);
        fs::remove_dir_all(temporary_dir(port)).unwrap();
    }
}
