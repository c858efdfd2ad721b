//! A non-blocking connection to one broker, so that a slow broker does not delay traffic with the others.
//!
//! Name resolution and connecting block, so they run on their own thread. After that the owner polls the
//! socket.

use crate::sockets::{self, Buffer};
use client::{Connection, Error, Security};
use protocol::ApiKey;
use std::os::fd::AsRawFd;
use std::panic::resume_unwind;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The polling interval while a background thread connects.
pub const CONNECT_POLL_INTERVAL: Duration = Duration::from_millis(2);
/// The reconnect backoff.
const BACKOFF: Duration = Duration::from_millis(250);
/// Kafka's `socket.connection.setup.timeout.ms`.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug)]
pub struct ConnectOptions<'a> {
    pub client_id: &'a str,
    pub security: &'a Security,
    pub timeout: Duration,
    pub buffer: (Buffer, i32),
    /// The API that the connection is for, and the highest version that the caller supports.
    pub api: (ApiKey, i16),
}

#[derive(Debug)]
pub enum NodeConnection {
    /// No reconnect is attempted before this time.
    Disconnected(Instant),
    Connecting(JoinHandle<Result<(Connection, i16), Error>>),
    /// The connection and the negotiated API version.
    Connected(Connection, i16),
}

impl NodeConnection {
    #[must_use]
    pub fn new() -> Self {
        Self::Disconnected(Instant::now())
    }

    /// Returns whether the connection is ready. Otherwise connects once the backoff is over. Each failure is
    /// returned once.
    pub fn ensure_connected(&mut self, address: &str, options: &ConnectOptions<'_>) -> Result<bool, Error> {
        match self {
            Self::Connected(..) => return Ok(true),
            Self::Connecting(thread) if thread.is_finished() => {}
            Self::Connecting(_) => return Ok(false),
            Self::Disconnected(until) => {
                if *until <= Instant::now() {
                    *self = Self::Connecting(dial(address.to_owned(), options));
                }
                return Ok(false);
            }
        }
        let Self::Connecting(thread) = std::mem::replace(self, Self::Disconnected(Instant::now() + BACKOFF))
        else {
            return Ok(false);
        };
        let (connection, version) = thread.join().unwrap_or_else(|panic| resume_unwind(panic))?;
        *self = Self::Connected(connection, version);
        Ok(true)
    }

    pub fn connection(&mut self) -> Option<&mut Connection> {
        if let Self::Connected(connection, _) = self { Some(connection) } else { None }
    }

    /// The socket events to poll for while a request is in flight.
    #[must_use]
    pub fn interest(&self) -> Option<sockets::Interest> {
        let Self::Connected(connection, _) = self else { return None };
        Some(sockets::Interest {
            socket: connection.stream().as_raw_fd(),
            has_unsent: connection.has_unsent(),
        })
    }
}

fn dial(address: String, options: &ConnectOptions<'_>) -> JoinHandle<Result<(Connection, i16), Error>> {
    let client_id = options.client_id.to_owned();
    let timeout = options.timeout;
    let security = options.security.clone();
    let (buffer, size) = options.buffer;
    let (key, version_max) = options.api;
    std::thread::spawn(move || {
        let mut connection =
            Connection::connect_with(&address, &client_id, timeout.min(CONNECT_TIMEOUT), &security)?;
        connection.set_timeout(timeout)?;
        sockets::set_buffer(connection.stream(), buffer, size);
        let version = connection.version(key, version_max)?;
        connection.set_nonblocking()?;
        Ok((connection, version))
    })
}
