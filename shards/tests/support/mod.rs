//! A state machine for tests of the event loop. Small commands make it emit the effects of the I/O layer.
//!
//! A frame's first byte is the command and the rest is its argument; every response is a frame. As in the
//! broker, the appends of a turn are written together at its end.

#![allow(dead_code)]

use std::collections::{HashMap, HashSet, VecDeque};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, LazyLock, Mutex};
use std::time::{Duration, Instant};

use broker::JobResult;
use broker::machine::Machine;
use broker::messages::effect::{Effect, Effects};
use broker::messages::event::Event;
use broker::messages::ids::{ConnId, CoreId, Issuer, Token};
use broker::messages::job::JobQueue;
use broker::messages::mesh::Mesh;
use broker::messages::peer::{Peer, PeerError, PeerRequest};
use bytes::{Bytes, BytesMut};
use protocol::{BrokerId, Mono, Now};
use shards::{CoreContext, ListenerSetup, Notice, RealDisk, Running, Runtime, Setup, run};
use storage::{FileHandle, FileRef};

/// Whether the host has io_uring. If not, the calling test is reported as skipped.
pub fn has_ring() -> bool {
    static HAS_RING: LazyLock<bool> = LazyLock::new(|| shards::probe_ring().is_ok());
    if !*HAS_RING {
        skips::lacks_io_uring();
    }
    *HAS_RING
}

/// The runtimes that the host has. A node must behave the same on each.
pub fn runtimes() -> Vec<Runtime> {
    if has_ring() { vec![Runtime::Ring, Runtime::Epoll, Runtime::Glommio] } else { vec![Runtime::Epoll] }
}

/// Those of them with a backend of their own.
pub fn backends() -> Vec<Runtime> {
    runtimes().into_iter().filter(|runtime| *runtime != Runtime::Glommio).collect()
}

/// A response that waits for a completion.
enum Waiting {
    /// Pending append responses: the connection and the file position.
    Appends(Vec<(ConnId, u64)>),
    Reply(ConnId),
}

/// The test state machine. On the quorum's core it echoes peer requests.
pub struct TestMachine {
    context: CoreContext,
    file: FileRef,
    end: u64,
    planned: Vec<Bytes>,
    planned_at: u64,
    planned_by: Vec<(ConnId, u64)>,
    /// An append that is queued once the previous append has completed.
    next_append: Option<(ConnId, BytesMut)>,
    spare: Vec<Vec<Bytes>>,
    spare_by: Vec<Vec<(ConnId, u64)>>,
    waiting: HashMap<Token, Waiting>,
    next_token: u64,
    /// The outputs of completed jobs.
    read: Arc<Mutex<VecDeque<Vec<u8>>>>,
    mesh_pending: HashMap<u32, ConnId>,
    timers: Vec<(Mono, ConnId)>,
    paused: Vec<(Mono, ConnId)>,
    open: HashSet<ConnId>,
    ignores_stop: bool,
    now: Mono,
}

/// Command `X` blocks its core until this gate opens.
pub struct Gate {
    pub is_open: AtomicBool,
    pub is_waited_at: AtomicBool,
}

impl Gate {
    /// Closes the gate. The guard reopens it when dropped, so that a failing test does not hang.
    pub fn close(&'static self) -> OpenAtEnd {
        self.is_open.store(false, Ordering::Release);
        self.is_waited_at.store(false, Ordering::Release);
        OpenAtEnd(self)
    }
}

pub struct OpenAtEnd(&'static Gate);

impl Drop for OpenAtEnd {
    fn drop(&mut self) {
        self.0.is_open.store(true, Ordering::Release);
    }
}

pub static GATE: Gate = Gate { is_open: AtomicBool::new(false), is_waited_at: AtomicBool::new(false) };

/// The number of `L` jobs that have started. They run in pairs, and each waits for its partner.
static LONG_JOBS: AtomicU32 = AtomicU32::new(0);

const MESH_RESPONSE: u32 = 1 << 31;
/// The bytes that command `D` sends, without a size prefix, before its `drained` response.
pub const DRAINED_SIZE: usize = 8 << 20;

impl TestMachine {
    pub fn new(context: CoreContext, dir: &Path) -> Self {
        let file = FileHandle::new(dir.join(format!("core-{}.log", context.core.0)));
        Self {
            context,
            file,
            end: 0,
            planned: Vec::new(),
            planned_at: 0,
            planned_by: Vec::new(),
            next_append: None,
            spare: Vec::new(),
            spare_by: Vec::new(),
            waiting: HashMap::new(),
            next_token: 1,
            mesh_pending: HashMap::new(),
            read: Arc::default(),
            timers: Vec::new(),
            paused: Vec::new(),
            open: HashSet::new(),
            ignores_stop: false,
            now: Mono(0),
        }
    }

    fn token(&mut self, waiting: Waiting) -> Token {
        let token = Token::new(Issuer::Quorum, self.next_token);
        self.next_token += 1;
        self.waiting.insert(token, waiting);
        token
    }

    fn plan(&mut self, conn: ConnId, bytes: BytesMut) {
        self.planned_by.push((conn, self.end));
        self.end += bytes.len() as u64;
        self.planned.push(bytes.freeze());
    }

    fn frame(&mut self, conn: ConnId, mut frame: BytesMut, effects: &mut Effects) {
        assert!(self.open.contains(&conn), "a frame of a connection that is not open");
        let command = frame[0];
        let rest = frame.split_off(1);
        match command {
            b'E' => reply(effects, conn, &rest),
            b'A' => self.plan(conn, rest),
            b'G' => {
                effects.push(Effect::Allocate { file: self.file.clone(), from: self.end, len: 1 << 20 });
                self.next_append = Some((conn, rest.clone()));
                self.plan(conn, rest);
            }
            b'R' => {
                let (position, len) = range(&rest);
                let token = self.token(Waiting::Reply(conn));
                effects.push(Effect::Read { token, file: self.file.clone(), position, len, is_bulk: true });
            }
            b'F' => {
                let (position, len) = range(&rest);
                let from = effects.bytes.len();
                effects.bytes.extend_from_slice(&len.to_be_bytes());
                effects.send_since(conn, from);
                effects.push(Effect::SendFile { conn, file: self.file.clone(), position, len, copy: None });
            }
            // Echoes the request. Every second byte is sent as a file range with an in-memory copy, like
            // records served from the log tail.
            b'V' => {
                let rest = rest.freeze();
                let mut from = effects.bytes.len();
                effects.bytes.extend_from_slice(&(rest.len() as u32).to_be_bytes());
                for pair in rest.chunks(2) {
                    effects.bytes.push(pair[0]);
                    effects.send_since(conn, from);
                    from = effects.bytes.len();
                    let file = self.file.clone();
                    let copy = Some(rest.slice_ref(&pair[1..]));
                    effects.push(Effect::SendFile { conn, file, position: 0, len: 1, copy });
                }
            }
            b'S' => {
                let token = self.token(Waiting::Reply(conn));
                effects.push(Effect::Allocate { file: self.file.clone(), from: 0, len: 1 << 20 });
                effects.push(Effect::Sync { token, file: self.file.clone() });
            }
            b'M' => {
                let to = CoreId(u16::from_be_bytes([rest[0], rest[1]]));
                let number = self.next_token as u32;
                self.next_token += 1;
                self.mesh_pending.insert(number, conn);
                effects.push(Effect::Mesh { to, message: Mesh::LogsOpened(number) });
            }
            b'Q' | b'B' => {
                let token = self.token(Waiting::Reply(conn));
                let peer = if command == b'Q' { Peer::Controller } else { Peer::Broker(BrokerId(7)) };
                let body = rest.freeze();
                let request = Box::new(PeerRequest { key: 1, version: 0, body, client: None });
                effects.push(Effect::PeerRequest { token, peer, request });
            }
            b'J' => {
                let token = self.token(Waiting::Reply(conn));
                let path = self.file.path().to_owned();
                let read = Arc::clone(&self.read);
                effects.job(JobQueue::File, move |disk| {
                    let mut bytes = disk.read_all(&path, 1 << 20).unwrap_or_default();
                    bytes.extend_from_slice(&rest);
                    read.lock().expect("no job has panicked").push_back(bytes);
                    JobResult::FileWork(token, Ok(()))
                });
            }
            b'L' => {
                let token = self.token(Waiting::Reply(conn));
                let read = Arc::clone(&self.read);
                effects.job(JobQueue::Long, move |_| {
                    let pair = LONG_JOBS.fetch_add(1, Ordering::AcqRel) / 2;
                    let begin = Instant::now();
                    let has_partner = || LONG_JOBS.load(Ordering::Acquire) >= pair * 2 + 2;
                    while !has_partner() && begin.elapsed() < Duration::from_secs(5) {
                        std::thread::sleep(Duration::from_millis(1));
                    }
                    let outcome: &[u8] = if has_partner() { b"together" } else { b"alone" };
                    read.lock().expect("no job has panicked").push_back(outcome.to_vec());
                    JobResult::FileWork(token, Ok(()))
                });
            }
            b'Z' => {
                let len = u32::from_be_bytes(rest[..4].try_into().expect("four bytes"));
                let mut bytes = len.to_be_bytes().to_vec();
                bytes.resize(4 + len as usize, b'z');
                effects.push(Effect::SendBytes { conn, bytes: Bytes::from(bytes) });
            }
            b'C' => {
                reply(effects, conn, b"bye");
                effects.push(Effect::Close { conn });
            }
            b'T' => {
                let ms = u32::from_be_bytes(rest[..4].try_into().expect("four bytes"));
                self.timers.push((self.now.after_ms(i64::from(ms)), conn));
            }
            b'P' => {
                let ms = u32::from_be_bytes(rest[..4].try_into().expect("four bytes"));
                effects.push(Effect::SetReading { conn, on: false });
                self.paused.push((self.now.after_ms(i64::from(ms)), conn));
                reply(effects, conn, b"paused");
            }
            b'D' => {
                let bytes = Bytes::from(vec![b'd'; DRAINED_SIZE]);
                effects.push(Effect::SendBytes { conn, bytes });
                effects.push(Effect::Drain { conn });
            }
            b'X' => {
                GATE.is_waited_at.store(true, Ordering::Release);
                while !GATE.is_open.load(Ordering::Acquire) {
                    std::thread::sleep(Duration::from_millis(1));
                }
                reply(effects, conn, b"open");
            }
            b'W' => reply(effects, conn, &self.context.core.0.to_be_bytes()),
            b'O' => {
                effects.push(Effect::SetListening(rest[..] == *b"on"));
                reply(effects, conn, b"set");
            }
            b'Y' => {
                effects.push(Effect::Ready);
                reply(effects, conn, b"ready");
            }
            b'K' => {
                effects.job(JobQueue::Compute, |_| panic!("a job that fails"));
            }
            b'H' => {
                self.ignores_stop = true;
                reply(effects, conn, b"held");
            }
            b'N' => {}
            other => panic!("no such command: {other}"),
        }
    }
}

fn range(bytes: &[u8]) -> (u64, u32) {
    let position = u64::from_be_bytes(bytes[..8].try_into().expect("eight bytes"));
    (position, u32::from_be_bytes(bytes[8..12].try_into().expect("four bytes")))
}

fn reply(effects: &mut Effects, conn: ConnId, bytes: &[u8]) {
    let from = effects.bytes.len();
    effects.bytes.extend_from_slice(&(bytes.len() as u32).to_be_bytes());
    effects.bytes.extend_from_slice(bytes);
    effects.send_since(conn, from);
}

impl Machine for TestMachine {
    fn handle(&mut self, now: Now, event: Event, effects: &mut Effects) {
        self.now = now.mono;
        match event {
            Event::Frame { conn, frame } => self.frame(conn, frame, effects),
            Event::Drained { conn } => reply(effects, conn, b"drained"),
            Event::Appended { token, result, buffers } => {
                self.spare.push(buffers);
                let Some(Waiting::Appends(mut by)) = self.waiting.remove(&token) else {
                    panic!("unknown token")
                };
                for (conn, position) in by.drain(..) {
                    match result {
                        Ok(()) => reply(effects, conn, &position.to_be_bytes()),
                        Err(failure) => reply(effects, conn, format!("{failure:?}").as_bytes()),
                    }
                }
                self.spare_by.push(by);
                if let Some((conn, bytes)) = self.next_append.take() {
                    self.plan(conn, bytes);
                }
            }
            Event::Read { token, result } => {
                let Some(Waiting::Reply(conn)) = self.waiting.remove(&token) else { panic!("unknown token") };
                reply(effects, conn, &result.expect("the file can be read"));
            }
            Event::Synced { token, result } => {
                let Some(Waiting::Reply(conn)) = self.waiting.remove(&token) else { panic!("unknown token") };
                result.expect("the file can be synced");
                reply(effects, conn, b"synced");
            }
            Event::PeerResponse { token, result } => {
                let Some(Waiting::Reply(conn)) = self.waiting.remove(&token) else { panic!("unknown token") };
                match result {
                    Ok(body) => reply(effects, conn, &body),
                    Err(PeerError::Unreachable) => reply(effects, conn, b"unreachable"),
                    Err(other) => panic!("{other:?}"),
                }
            }
            Event::Store { .. } => panic!("no request is sent to the store"),
            Event::Dialed { .. } => panic!("unexpected dial"),
            Event::CacheChecked { .. } => panic!("unexpected cache check"),
            Event::PeerRequest { from, token, request } => {
                assert_eq!(Some(self.context.core), self.context.quorum);
                effects.push(Effect::PeerResponse { to: from, token, result: Ok(request.body) });
            }
            Event::Job(done) => {
                let JobResult::FileWork(token, Ok(())) = done else { panic!("unexpected job result") };
                let Some(Waiting::Reply(conn)) = self.waiting.remove(&token) else { panic!("unknown token") };
                let bytes = self.read.lock().expect("no job has panicked").pop_front().expect("a job output");
                reply(effects, conn, &bytes);
            }
            Event::Mesh { from, message: Mesh::LogsOpened(number) } => {
                if number & MESH_RESPONSE != 0 {
                    let conn =
                        self.mesh_pending.remove(&(number & !MESH_RESPONSE)).expect("a pending request");
                    reply(effects, conn, &from.0.to_be_bytes());
                } else {
                    effects
                        .push(Effect::Mesh { to: from, message: Mesh::LogsOpened(number | MESH_RESPONSE) });
                }
            }
            Event::Mesh { .. } => panic!("unexpected mesh message"),
            Event::Accepted { conn, .. } => assert!(self.open.insert(conn), "opened twice"),
            Event::InputClosed { conn } => effects.push(Effect::Close { conn }),
            Event::Closed { conn } => assert!(self.open.remove(&conn), "closed without being open"),
            Event::Stop if self.ignores_stop => {}
            Event::ListenerAdded { .. }
            | Event::Security(_)
            | Event::Certified { .. }
            | Event::TimedJob(..) => {}
            Event::Moved { .. } | Event::Load { .. } | Event::Waited { .. } | Event::Retransmitted { .. } => {
            }
            Event::Stop => effects.push(Effect::Stopped),
        }
    }

    fn tick(&mut self, now: Now, effects: &mut Effects) {
        self.timers.retain(|&(due, conn)| {
            if due <= now.mono {
                reply(effects, conn, b"tick");
            }
            due > now.mono
        });
        self.paused.retain(|&(due, conn)| {
            if due <= now.mono {
                effects.push(Effect::SetReading { conn, on: true });
            }
            due > now.mono
        });
    }

    fn finish(&mut self, _: Now, effects: &mut Effects) {
        if self.planned.is_empty() {
            return;
        }
        let buffers = std::mem::replace(&mut self.planned, self.spare.pop().unwrap_or_default());
        let by = std::mem::replace(&mut self.planned_by, self.spare_by.pop().unwrap_or_default());
        let position = self.planned_at;
        self.planned_at = self.end;
        let token = self.token(Waiting::Appends(by));
        effects.push(Effect::Append { token, file: self.file.clone(), position, buffers, is_bulk: false });
    }

    fn deadline(&self) -> Mono {
        let all = self.timers.iter().chain(&self.paused);
        all.map(|&(due, _)| due).min().unwrap_or(Mono::NEVER)
    }
}

/// A running node of test machines.
pub struct RunningShards {
    pub running: Running,
    pub dir: PathBuf,
    pub notices: Arc<Mutex<Vec<String>>>,
}

/// A node with one listener; `change` may alter the setup.
pub fn start(runtime: Runtime, shards: u16, change: impl FnOnce(&mut Setup)) -> RunningShards {
    static NUMBER: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(0);
    let number = NUMBER.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
    let dir = std::env::temp_dir().join(format!("corelog-edge-{}-{number}", std::process::id()));
    std::fs::create_dir_all(&dir).expect("the directory can be created");
    let notices: Arc<Mutex<Vec<String>>> = Arc::default();
    let sink = notices.clone();
    let notify = Arc::new(move |core: CoreId, notice: Notice| {
        sink.lock().expect("no thread panicked").push(format!("{} {notice:?}", core.0));
    });
    let mut setup = Setup::new(Arc::new(RealDisk::default()), notify);
    setup.runtime = Some(runtime);
    setup.shards = shards;
    setup.quorum = true;
    setup.listeners = vec![listener("PLAINTEXT")];
    setup.tuning.ring = shards::RingSize { submissions: 64, completions: 256 };
    // A busy host can stall any write, so stall detection is off except in the tests for it.
    setup.tuning.slowness.write_ns_max = u64::MAX;
    change(&mut setup);
    let files = dir.clone();
    let running = run(setup, move |context| TestMachine::new(context, &files)).expect("the node starts");
    RunningShards { running, dir, notices }
}

pub fn listener(name: &str) -> ListenerSetup {
    ListenerSetup {
        name: name.into(),
        host: "127.0.0.1".into(),
        port: 0,
        for_controller: false,
        when_ready: false,
    }
}

impl RunningShards {
    pub fn address(&self) -> SocketAddr {
        self.running.addresses()[0]
    }

    pub fn connect(&self) -> Client {
        Client::to(self.address())
    }

    /// Stops the node and removes its files.
    pub fn stop(mut self) {
        self.running.stop(Duration::from_secs(20)).expect("the node stops");
        let _ = std::fs::remove_dir_all(&self.dir);
    }
}

/// A client that sends and receives size-prefixed frames.
pub struct Client {
    pub socket: TcpStream,
    received: VecDeque<u8>,
}

impl Client {
    pub fn to(address: SocketAddr) -> Self {
        let socket = TcpStream::connect(address).expect("the node listens");
        socket.set_nodelay(true).expect("a TCP socket");
        socket.set_read_timeout(Some(Duration::from_secs(20))).expect("a TCP socket");
        Self { socket, received: VecDeque::new() }
    }

    pub fn send(&mut self, command: u8, rest: &[u8]) {
        self.socket.write_all(&frame(command, rest)).expect("the node reads");
    }

    pub fn call(&mut self, command: u8, rest: &[u8]) -> Vec<u8> {
        self.send(command, rest);
        self.reply().expect("the node responds")
    }

    /// Whether the node ends the connection without another response.
    pub fn is_closed(&mut self) -> bool {
        self.reply().is_none()
    }

    /// Whether no bytes arrive within `time`.
    pub fn receives_nothing_for(&mut self, time: Duration) -> bool {
        let end = std::time::Instant::now() + time;
        loop {
            let left = end.saturating_duration_since(std::time::Instant::now());
            if left.is_zero() {
                self.socket.set_read_timeout(Some(Duration::from_secs(20))).expect("a TCP socket");
                return true;
            }
            self.socket.set_read_timeout(Some(left)).expect("a TCP socket");
            match self.socket.peek(&mut [0; 1]) {
                Ok(_) => return false,
                // The kernel's teardown of a ring may interrupt the thread that closed it once.
                Err(error) => assert!(
                    matches!(error.kind(), std::io::ErrorKind::WouldBlock | std::io::ErrorKind::Interrupted),
                    "{error}"
                ),
            }
        }
    }

    /// The next response; `None` when the connection has ended.
    pub fn reply(&mut self) -> Option<Vec<u8>> {
        let mut len = [0; 4];
        self.read(&mut len)?;
        let mut bytes = vec![0; u32::from_be_bytes(len) as usize];
        self.read(&mut bytes)?;
        Some(bytes)
    }

    fn read(&mut self, into: &mut [u8]) -> Option<()> {
        match self.socket.read_exact(into) {
            Ok(()) => Some(()),
            Err(error)
                if matches!(
                    error.kind(),
                    std::io::ErrorKind::UnexpectedEof
                        | std::io::ErrorKind::ConnectionReset
                        | std::io::ErrorKind::BrokenPipe
                ) =>
            {
                None
            }
            Err(error) => panic!("{error}"),
        }
    }
}

/// Builds a frame with its size prefix.
pub fn frame(command: u8, rest: &[u8]) -> Vec<u8> {
    let mut bytes = ((rest.len() + 1) as u32).to_be_bytes().to_vec();
    bytes.push(command);
    bytes.extend_from_slice(rest);
    bytes
}

/// Encodes the file position and length for the commands `R` and `F`.
pub fn at(position: u64, len: u32) -> Vec<u8> {
    let mut bytes = position.to_be_bytes().to_vec();
    bytes.extend_from_slice(&len.to_be_bytes());
    bytes
}

/// Waits until `condition` holds.
pub fn eventually(description: &str, mut condition: impl FnMut() -> bool) {
    for _ in 0..1000 {
        if condition() {
            return;
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    panic!("timed out waiting until {description}");
}
