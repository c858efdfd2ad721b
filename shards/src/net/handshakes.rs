//! The TLS handshakes of accepted connections. Each TLS listener has a thread for them, so signatures never run on a shard, and a
//! flood on one listener does not hold up another.
//!
//! Invariants:
//! - every connection is handed to its loop or released in the acceptor's counts;
//! - at most `PENDING_COUNT_MAX` handshakes hold memory, each for at most `TIMEOUT`.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::AsFd;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender, TryRecvError};
use std::time::{Duration, Instant};

use broker::messages::ids::ListenerId;
use tls::{Context, Session};

use super::stores::ListenerTls;
use super::transport::Transport;
use crate::backend::Bell;
use crate::inbox::Command;
use crate::net::acceptor::Host;
use crate::sockets::Releases;
use crate::sys;

const PENDING_COUNT_MAX: usize = 1024;
/// Counted from the accept.
const TIMEOUT: Duration = Duration::from_secs(30);
/// While all slots are taken, a handshake that has waited this long for its client gives way to a new connection.
const SLOT_TIME_MIN: Duration = Duration::from_secs(1);
/// How often timeouts, and sockets that took no more, are looked at.
const TICK_MS: i32 = 50;

/// An accepted connection that is already counted for its loop.
pub struct Accepted {
    pub socket: TcpStream,
    pub listener: ListenerId,
    pub address: SocketAddr,
    pub host: Host,
    pub is_client: bool,
    pub at: Instant,
}

/// The acceptor's handle. The thread ends when it is dropped.
pub struct Handshakes {
    queue: Option<Sender<Accepted>>,
    bell: Arc<Bell>,
}

struct Pending {
    accepted: Accepted,
    context: Arc<Context>,
    session: Box<Session>,
    /// When it got its slot, and then when the client's first bytes were handled.
    since: Instant,
    /// A health check only connects, and is not worth a log message.
    has_sent: bool,
}

struct Worker {
    tls: Arc<ListenerTls>,
    releases: Arc<Releases>,
    /// The oldest first.
    pending: VecDeque<Pending>,
    /// Everything that clients had sent by then has been handled. Time spent on other handshakes since is not a client's delay.
    polled_at: Instant,
}

impl Handshakes {
    pub fn start(tls: Arc<ListenerTls>, releases: Arc<Releases>) -> io::Result<Self> {
        let ((queue, accepted), bell) = (mpsc::channel(), Arc::new(Bell::new()?));
        let worker = Worker { tls, releases, pending: VecDeque::new(), polled_at: Instant::now() };
        let own_bell = Arc::clone(&bell);
        std::thread::Builder::new()
            .name("tls-handshakes".into())
            .spawn(move || worker.run(&accepted, &own_bell))?;
        Ok(Self { queue: Some(queue), bell })
    }

    pub fn push(&self, accepted: Accepted) {
        if self.queue.as_ref().is_some_and(|queue| queue.send(accepted).is_ok()) {
            self.bell.raise();
        }
    }
}

impl Drop for Handshakes {
    fn drop(&mut self) {
        self.queue = None;
        self.bell.raise();
    }
}

impl Worker {
    fn run(mut self, queue: &Receiver<Accepted>, bell: &Bell) {
        let mut ready = Vec::new();
        while self.admit(queue) {
            let sockets = self.pending.iter().map(|pending| pending.accepted.socket.as_fd());
            let fds: Vec<_> = sockets.chain([bell.event()]).collect();
            if sys::wait::poll_readable(&fds, &mut ready, if self.pending.is_empty() { -1 } else { TICK_MS })
                .is_err()
            {
                std::thread::sleep(Duration::from_millis(10));
                continue;
            }
            self.polled_at = Instant::now();
            sys::wait::lower(bell.event());
            for (pending, is_ready) in std::mem::take(&mut self.pending).into_iter().zip(&ready) {
                if pending.accepted.at.elapsed() > TIMEOUT {
                    self.fail(pending.accepted, pending.has_sent.then_some("timed out"));
                } else if *is_ready || pending.session.has_unsent() {
                    self.advance(pending);
                } else {
                    self.pending.push_back(pending);
                }
            }
        }
    }

    /// Takes new connections as far as there are slots. Returns false when the acceptor is gone.
    fn admit(&mut self, queue: &Receiver<Accepted>) -> bool {
        while self.pending.len() < PENDING_COUNT_MAX || self.polled_at > self.pending[0].since + SLOT_TIME_MIN
        {
            let accepted = match queue.try_recv() {
                Ok(accepted) => accepted,
                Err(error) => return error == TryRecvError::Empty,
            };
            if self.pending.len() == PENDING_COUNT_MAX
                && let Some(oldest) = self.pending.pop_front()
            {
                self.fail(oldest.accepted, Some("too many handshakes are pending"));
            }
            let (context, since) = (self.tls.context(), Instant::now());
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
            (pending.has_sent, pending.since) = (true, Instant::now());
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
                let Accepted { socket, listener, address, host, .. } = pending.accepted;
                let transport = Transport { socket: socket.into(), tls: Some(pending.session) };
                host.inbox.put(Command::Open { transport, listener, address, user });
            }
            Err(cause) => self.fail(pending.accepted, pending.has_sent.then_some(&cause)),
        }
    }

    fn fail(&self, accepted: Accepted, cause: Option<&str>) {
        if let Some(cause) = cause {
            self.tls.on_failure(("client", accepted.address.to_string()), cause);
        }
        accepted.host.load.left(accepted.is_client);
        self.releases.put(accepted.listener, accepted.address.ip());
    }
}
