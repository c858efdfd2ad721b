//! The management port. It runs in a child of init without privileges, and passes commands to init's socket.
//!
//! Invariants:
//! - nothing is read or sent in plaintext until the client has proved that it has a trusted key;
//! - idle connections cannot lock an operator out: a new handshake displaces an old one.

use crate::channel::Channel;
use crate::message::{Command, Request, read_response, write_response};
use std::io::{self, ErrorKind};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tls::Context;

pub const HANDSHAKES_MAX: usize = 32;
pub const REQUESTS_MAX: usize = 4;
pub const IDLE_TIMEOUT: Duration = Duration::from_mins(1);
/// Allows for writing a slot on a slow USB stick.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_mins(10);
const LOG_INTERVAL: Duration = Duration::from_mins(1);

struct Server<'a> {
    context: &'a Context,
    init: &'a Path,
    /// Oldest first.
    handshakes: Mutex<Vec<(SocketAddr, TcpStream)>>,
    requests: AtomicUsize,
    failure_logged: Mutex<Option<Instant>>,
}

/// Serves until the process ends, and logs to standard error.
pub fn run(listener: &TcpListener, context: &Context, init: &Path) -> ! {
    let (handshakes, requests, failure_logged) = Default::default();
    let server = &Server { context, init, handshakes, requests, failure_logged };
    std::thread::scope(|scope| {
        loop {
            let started = listener.accept().and_then(|(socket, peer)| {
                server.admit(peer, socket.try_clone()?);
                std::thread::Builder::new().spawn_scoped(scope, move || {
                    server.serve(peer, socket).unwrap_or_else(|error| server.log_failure(peer, &error));
                })
            });
            if started.is_err() {
                std::thread::sleep(Duration::from_millis(100));
            }
        }
    })
}

impl Server<'_> {
    /// At the limit, the address with the most handshakes loses its oldest.
    fn admit(&self, peer: SocketAddr, socket: TcpStream) {
        let mut all = lock(&self.handshakes);
        if all.len() >= HANDSHAKES_MAX {
            let count = |index: &usize| all.iter().filter(|(it, _)| it.ip() == all[*index].0.ip()).count();
            let index = (0..all.len()).rev().max_by_key(count).unwrap_or(0);
            let _ = all.remove(index).1.shutdown(Shutdown::Both);
        }
        all.push((peer, socket));
    }

    fn serve(&self, peer: SocketAddr, socket: TcpStream) -> io::Result<()> {
        let session = self.context.accept().map_err(io::Error::other);
        let channel = session.and_then(|session| Channel::open(socket, session, IDLE_TIMEOUT));
        lock(&self.handshakes).retain(|(it, _)| *it != peer);
        let mut channel = channel?;
        let user = self.context.user(&channel.session).map_err(io::Error::other)?;
        let client =
            format!("{:?} at {}", user.ok_or(ErrorKind::PermissionDenied)?, peer.ip().to_canonical());
        let result = match self.requests.fetch_add(1, Ordering::Relaxed) {
            REQUESTS_MAX.. => Err(io::Error::other("too many requests are in flight")),
            _ => self.relay(&mut channel, &client),
        };
        self.requests.fetch_sub(1, Ordering::Relaxed);
        result.inspect_err(|error| drop(write_response(&Err(error.to_string()), &mut channel)))
    }

    fn relay(&self, channel: &mut Channel, client: &str) -> io::Result<()> {
        let request = Request::read(channel)?;
        if request.command.reboots() || matches!(request.command, Command::Confirm | Command::Stage { .. }) {
            eprintln!("management: {:?} requested by {client}", request.command);
        }
        let mut init = UnixStream::connect(self.init)?;
        init.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
        init.set_write_timeout(Some(IDLE_TIMEOUT))?;
        request.write(channel, &mut init)?;
        // init delays a reboot until its socket is closed, so that the client gets the response.
        write_response(&read_response(&mut init)?, channel)
    }

    fn log_failure(&self, peer: SocketAddr, error: &io::Error) {
        let mut logged = lock(&self.failure_logged);
        if error.kind() != ErrorKind::UnexpectedEof && logged.is_none_or(|at| at.elapsed() > LOG_INTERVAL) {
            *logged = Some(Instant::now());
            drop(logged);
            eprintln!("management: connection from {} failed: {error}", peer.ip().to_canonical());
        }
    }
}

/// Ignores poisoning: one failed thread must not make a machine unreachable.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
