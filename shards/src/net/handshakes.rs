//! The TLS handshakes of accepted connections. Each TLS listener has threads for them, so signatures never
//! run on a shard, and a flood on one listener does not hold up another.
//!
//! Invariants:
//! - every connection is handed to its loop or released in the acceptor's counts;
//! - at most `PENDING_COUNT_MAX` handshakes of a listener hold memory, each for at most `TIMEOUT`.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, Sender, TryRecvError};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use broker::messages::ids::ListenerId;
use tls::{Context, Session};

use super::conn::LISTENER_CLOSED;
use super::stores::ListenerTls;
use super::transport::Transport;
use crate::backend::Bell;
use crate::inbox::Command;
use crate::net::load::Host;
use crate::net::sockets::Releases;
use crate::sys::thread::lock;
use crate::{clock, sys};

const PENDING_COUNT_MAX: usize = 1024;
/// The handshake timeout, measured from when the connection is accepted.
const TIMEOUT: Duration = Duration::from_secs(30);
/// While all handshake slots are taken, a handshake that has waited this long for its client is closed in
/// favour of a new connection.
const SLOT_TIME_MIN: Duration = Duration::from_secs(1);
/// How often timeouts are checked.
const TICK_MS: i32 = 50;

/// An accepted connection that is already included in its event loop's connection count.
pub struct Accepted {
    pub socket: TcpStream,
    pub listener: ListenerId,
    pub address: SocketAddr,
    pub host: Host,
    pub is_client: bool,
    pub at: Instant,
}

/// The threads that each TLS listener gets.
pub struct HandshakeThreads {
    /// At least 1.
    pub count: usize,
    /// Empty for those of the acceptor.
    pub cpus: Vec<usize>,
}

/// The acceptor's handle. The threads end when it is dropped.
pub struct Handshakes {
    queues: Vec<Queue>,
    is_closed: Arc<Mutex<bool>>,
}

/// The acceptor's end of one thread.
struct Queue {
    sender: Sender<Accepted>,
    bell: Arc<Bell>,
    load: Arc<AtomicUsize>,
}

struct Pending {
    accepted: Accepted,
    context: Arc<Context>,
    session: Box<Session>,
    /// When the handshake got its slot; reset when the client's first bytes are handled.
    since: Instant,
    /// Whether the client has sent any bytes. A health check only connects, and is not logged.
    has_sent: bool,
}

struct Worker {
    tls: Arc<ListenerTls>,
    releases: Arc<Releases>,
    slots_count: usize,
    /// The connections that are queued for this thread or pending on it.
    load: Arc<AtomicUsize>,
    /// The pending handshakes, oldest first.
    pending: VecDeque<Pending>,
    /// All input that had arrived by this time has been handled. Time spent on other handshakes since then
    /// does not count against a client.
    polled_at: Instant,
    /// Locked during a hand-over, so that no connection reaches a loop after its listener was removed there.
    is_closed: Arc<Mutex<bool>>,
}

/// The poll events that a handshake waits for. It does not read while it has unsent bytes, so input must not
/// wake it then.
pub fn interest(session: &Session) -> u32 {
    if session.has_unsent() { sys::wait::OUT } else { sys::wait::IN }
}

impl Handshakes {
    pub fn start(
        tls: &Arc<ListenerTls>,
        releases: &Arc<Releases>,
        threads: &HandshakeThreads,
    ) -> io::Result<Self> {
        let mut handshakes = Self { queues: Vec::new(), is_closed: Arc::default() };
        for index in 0..threads.count {
            let (sender, accepted) = mpsc::channel();
            let bell = Arc::new(Bell::new()?);
            // These shares add up to the bound.
            let slots_count = (PENDING_COUNT_MAX + index) / threads.count;
            let worker = Worker {
                is_closed: Arc::clone(&handshakes.is_closed),
                ..Worker::new(Arc::clone(tls), Arc::clone(releases), slots_count)
            };
            handshakes.queues.push(Queue { sender, bell: Arc::clone(&bell), load: Arc::clone(&worker.load) });
            let cpus = threads.cpus.clone();
            std::thread::Builder::new().name("tls-handshakes".into()).spawn(move || {
                sys::thread::set_affinity(&cpus);
                // The CPU may be a shard's. A lower priority would let busy shards lock clients out.
                sys::thread::run_in_short_slices();
                worker.run(&accepted, &bell);
            })?;
        }
        Ok(handshakes)
    }

    /// Gives the connection to the thread with the fewest, so that none evicts while another has free slots.
    pub fn push(&self, accepted: Accepted) {
        // Of equal threads this takes the last, which has the most slots.
        let least = self.queues.iter().rev().min_by_key(|queue| queue.load.load(Ordering::Relaxed));
        let queue = least.expect("a listener has a handshake thread");
        queue.load.fetch_add(1, Ordering::Relaxed);
        if queue.sender.send(accepted).is_ok() {
            queue.bell.raise();
        }
    }
}

impl Drop for Handshakes {
    fn drop(&mut self) {
        *lock(&self.is_closed) = true;
        for Queue { sender, bell, .. } in self.queues.drain(..) {
            drop(sender);
            bell.raise();
        }
    }
}

impl Worker {
    fn new(tls: Arc<ListenerTls>, releases: Arc<Releases>, slots_count: usize) -> Self {
        Self {
            tls,
            releases,
            slots_count,
            load: Arc::default(),
            pending: VecDeque::new(),
            polled_at: Instant::now(),
            is_closed: Arc::default(),
        }
    }

    fn run(mut self, queue: &Receiver<Accepted>, bell: &Bell) {
        while self.admit(queue) {
            self.poll(bell, if self.pending.is_empty() { -1 } else { TICK_MS });
        }
        // The listener is closed.
        for pending in std::mem::take(&mut self.pending) {
            self.abandon(pending);
        }
    }

    /// Polls the sockets, advances the ready handshakes, and returns their number.
    fn poll(&mut self, bell: &Bell, timeout_ms: i32) -> usize {
        let sockets = self.pending.iter().map(|it| (it.accepted.socket.as_fd(), interest(&it.session)));
        let mut ready = Vec::new();
        if sys::wait::poll(sockets.chain([(bell.event(), sys::wait::IN)]), &mut ready, timeout_ms).is_err() {
            std::thread::sleep(Duration::from_millis(10));
            return 0;
        }
        self.polled_at = Instant::now();
        sys::wait::lower(bell.event());
        let mut count = 0;
        for (pending, is_ready) in std::mem::take(&mut self.pending).into_iter().zip(ready) {
            if pending.accepted.at.elapsed() > TIMEOUT {
                self.fail(pending.accepted, pending.has_sent.then_some("timed out"));
            } else if is_ready {
                count += 1;
                self.advance(pending);
            } else {
                self.pending.push_back(pending);
            }
        }
        count
    }

    /// Admits new connections while slots are available. Returns false once the acceptor has dropped the
    /// queue.
    fn admit(&mut self, queue: &Receiver<Accepted>) -> bool {
        while self.pending.len() < self.slots_count || self.polled_at > self.pending[0].since + SLOT_TIME_MIN
        {
            let accepted = match queue.try_recv() {
                Ok(accepted) => accepted,
                Err(error) => return error == TryRecvError::Empty,
            };
            if self.tls.rejects_clients.load(Ordering::SeqCst) {
                self.fail(
                    accepted,
                    Some("the dynamic settings that check client certificates have not loaded"),
                );
                continue;
            }
            if self.pending.len() == self.slots_count
                && let Some(oldest) = self.pending.pop_front()
            {
                self.fail(oldest.accepted, Some("too many handshakes are pending"));
            }
            let context = self.tls.context();
            let since = Instant::now();
            match context.accept() {
                Ok(session) => {
                    self.pending.push_back(Pending {
                        accepted,
                        context,
                        session: Box::new(session),
                        since,
                        has_sent: false,
                    });
                }
                Err(cause) => self.fail(accepted, Some(&cause)),
            }
        }
        true
    }

    fn advance(&mut self, mut pending: Pending) {
        if !pending.has_sent && pending.accepted.socket.peek(&mut [0]).is_ok_and(|size| size > 0) {
            pending.has_sent = true;
            pending.since = Instant::now();
        }
        let user = match pending.session.handshake(&mut pending.accepted.socket) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => return self.pending.push_back(pending),
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => {
                Err("the client closed the connection".to_owned())
            }
            Err(error) => Err(error.to_string()),
            Ok(()) => pending.context.user(&pending.session),
        };
        match user {
            Ok(user) => {
                let is_closed = lock(&self.is_closed);
                if *is_closed {
                    return self.abandon(pending);
                }
                self.load.fetch_sub(1, Ordering::Relaxed);
                let Accepted { socket, listener, address, host, .. } = pending.accepted;
                let transport = Transport { socket: socket.into(), tls: Some(pending.session) };
                host.inbox.put(Command::Open { transport, listener, address, user, at: clock::mono() });
            }
            Err(cause) => self.fail(pending.accepted, pending.has_sent.then_some(&cause)),
        }
    }

    /// Closes a connection of a closed listener, which does not count as a failed handshake.
    fn abandon(&self, Pending { accepted, has_sent, .. }: Pending) {
        if has_sent {
            self.tls.log_close(("client", accepted.address.to_string()), LISTENER_CLOSED);
        }
        self.fail(accepted, None);
    }

    fn fail(&self, accepted: Accepted, cause: Option<&str>) {
        if let Some(cause) = cause {
            self.tls.on_failure(("client", accepted.address.to_string()), cause);
        }
        self.load.fetch_sub(1, Ordering::Relaxed);
        accepted.host.load.left(accepted.is_client);
        self.releases.put(accepted.listener, accepted.address.ip());
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpListener;

    use super::*;
    use crate::inbox::Inbox;

    struct Rig {
        worker: Worker,
        bell: Arc<Bell>,
        host: Host,
        queue: (Sender<Accepted>, Receiver<Accepted>),
    }

    impl Rig {
        fn new(slots_count: usize) -> Self {
            let store =
                concat!(env!("CARGO_MANIFEST_DIR"), "/../protocol/security/tls/tests/data/server.pem");
            let settings = tls::Settings::of_client(&|key| key.ends_with("store.location").then_some(store));
            let context = Context::load(&settings.unwrap()).unwrap();
            let tls = Arc::new(ListenerTls::new("A", context, false, Arc::new(|_, _| {})));
            let bell = Arc::new(Bell::new().unwrap());
            let host = Host { inbox: Inbox::new(Arc::clone(&bell)), load: Arc::default() };
            Self { worker: Worker::new(tls, Arc::default(), slots_count), bell, host, queue: mpsc::channel() }
        }

        /// Queues a new connection, and returns the client's end.
        fn connect(&self) -> TcpStream {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            let (socket, address) = listener.accept().unwrap();
            socket.set_nonblocking(true).unwrap();
            let listener = ListenerId(0);
            let host = self.host.clone();
            let at = Instant::now();
            self.worker.load.fetch_add(1, Ordering::Relaxed);
            self.queue.0.send(Accepted { socket, listener, address, host, is_client: true, at }).unwrap();
            client
        }

        fn admitted(&mut self) -> Vec<SocketAddr> {
            assert!(self.worker.admit(&self.queue.1));
            self.worker.pending.iter().map(|pending| pending.accepted.address).collect()
        }
    }

    fn released_count(releases: &Releases) -> usize {
        let mut released = Vec::new();
        releases.take(false, &mut released);
        released.len()
    }

    #[test]
    fn a_handshake_that_ends_after_its_listener_is_closed_is_released() {
        let mut rig = Rig::new(1);
        let mut client = rig.connect();
        client.set_nonblocking(true).unwrap();
        rig.admitted();
        *lock(&rig.worker.is_closed) = true;
        let mut session = rig.worker.tls.context().connect("localhost").unwrap();
        while !rig.worker.pending.is_empty() {
            let _ = session.handshake(&mut client);
            rig.worker.poll(&rig.bell, 10);
        }
        assert_eq!(rig.worker.tls.failures.load(Ordering::Relaxed), 0);
        assert_eq!(released_count(&rig.worker.releases), 1);
    }

    #[test]
    fn the_oldest_tls_handshake_is_evicted_only_after_a_minimum_time_and_for_a_new_connection() {
        let mut rig = Rig::new(2);
        let mut clients = [(); 3].map(|()| rig.connect());
        let addresses = clients.each_ref().map(|client| client.local_addr().unwrap());
        assert_eq!(rig.admitted(), addresses[..2]);
        rig.worker.polled_at = rig.worker.pending[0].since + SLOT_TIME_MIN;
        assert_eq!(rig.admitted(), addresses[..2]);
        rig.worker.polled_at = Instant::now() + SLOT_TIME_MIN * 2;
        assert_eq!(rig.admitted(), addresses[1..]);
        assert_eq!(clients[0].read(&mut [0]).unwrap(), 0);
        assert_eq!(rig.worker.tls.failures.load(Ordering::Relaxed), 1);
        assert_eq!(rig.worker.load.load(Ordering::Relaxed), 2);
        let Rig { worker, bell, queue: (sender, queue), .. } = rig;
        let releases = Arc::clone(&worker.releases);
        assert_eq!(released_count(&releases), 1);
        drop(sender);
        worker.run(&queue, &bell);
        assert_eq!(released_count(&releases), 2, "a closed listener releases its pending connections");
    }

    #[test]
    fn input_does_not_wake_a_handshake_with_a_full_send_buffer() {
        let mut rig = Rig::new(1);
        let mut client = rig.connect();
        rig.admitted();
        let mut session = rig.worker.tls.context().connect("localhost").unwrap();
        let mut hello = Vec::new();
        session.flush(&mut hello).unwrap();
        client.write_all(&hello).unwrap();
        // The server has read the ClientHello and could send nothing of its response.
        let Pending { accepted, session, .. } = &mut rig.worker.pending[0];
        session.decrypt(&hello, |_| 0).unwrap();
        assert!(session.has_unsent());
        let mut is_writable = vec![true];
        while is_writable[0] {
            while accepted.socket.write(&[0; 1 << 16]).is_ok() {}
            sys::wait::poll([(accepted.socket.as_fd(), sys::wait::OUT)], &mut is_writable, 300).unwrap();
        }
        assert_eq!(accepted.socket.peek(&mut [0]).unwrap(), 1);
        assert_eq!(rig.worker.poll(&rig.bell, 0), 0);
        drop(client);
        assert_eq!(rig.worker.poll(&rig.bell, -1), 1);
        assert_eq!(released_count(&rig.worker.releases), 1);
    }
}
