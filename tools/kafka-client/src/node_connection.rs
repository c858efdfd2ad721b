//! A line to one broker for a caller who must not wait for it, since records come from and go to others meanwhile.
//!
//! Looking up a name and connecting take as long as they take, so they are done in a thread of their own. From then on the
//! connection waits for nothing: whoever has it asks its socket.

use crate::sockets::{self, Buffer};
use client::{Connection, Error, Security};
use protocol::ApiKey;
use std::os::fd::AsRawFd;
use std::panic::resume_unwind;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// How soon it is looked at again while somebody connects.
pub const CONNECT_POLL_INTERVAL: Duration = Duration::from_millis(2);
/// How long a broker that was not reached is left alone.
const BACKOFF: Duration = Duration::from_millis(250);
/// Kafka's `socket.connection.setup.timeout.ms`.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// How lines are made.
#[derive(Clone, Copy, Debug)]
pub struct ConnectOptions<'a> {
    pub client_id: &'a str,
    pub security: &'a Security,
    pub timeout: Duration,
    pub buffer: (Buffer, i32),
    /// The API it is for, and the last version of it that the caller speaks.
    pub api: (ApiKey, i16),
}

#[derive(Debug)]
pub enum NodeConnection {
    /// Nobody tries before this time.
    Disconnected(Instant),
    Connecting(JoinHandle<Result<(Connection, i16), Error>>),
    /// With the version that the broker and the caller share.
    Connected(Connection, i16),
}

impl NodeConnection {
    #[must_use]
    pub fn new() -> Self {
        Self::Disconnected(Instant::now())
    }

    /// Whether it can be used. If not, somebody is connecting, or will when it is time to; an error is told once.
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

    /// What to wait for at its socket while an answer is on its way.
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
    let (client_id, timeout, security) =
        (options.client_id.to_owned(), options.timeout, options.security.clone());
    let ((buffer, size), (key, version_max)) = (options.buffer, options.api);
    std::thread::spawn(move || {
        let mut connection =
            Connection::connect_with(&address, &client_id, timeout.min(CONNECT_TIMEOUT), &security)?;
        connection.set_timeout(timeout)?;
        sockets::set_buffer(connection.stream().as_raw_fd(), buffer, size);
        let version = connection.version(key, version_max)?;
        connection.set_nonblocking()?;
        Ok((connection, version))
    })
}
