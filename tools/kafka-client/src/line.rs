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
pub const DIALLING_SLICE: Duration = Duration::from_millis(2);
/// How long a broker that was not reached is left alone.
const BACKOFF: Duration = Duration::from_millis(250);
/// Kafka's `socket.connection.setup.timeout.ms`.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// How lines are made.
#[derive(Clone, Copy, Debug)]
pub struct Manner<'a> {
    pub client_id: &'a str,
    pub security: &'a Security,
    pub timeout: Duration,
    pub buffer: (Buffer, i32),
    /// The API it is for, and the last version of it that the caller speaks.
    pub api: (ApiKey, i16),
}

#[derive(Debug)]
pub enum Line {
    /// Nobody tries before this time.
    Down(Instant),
    Dialled(JoinHandle<Result<(Connection, i16), Error>>),
    /// With the version that the broker and the caller share.
    Up(Connection, i16),
}

impl Line {
    #[must_use]
    pub fn new() -> Self {
        Self::Down(Instant::now())
    }

    /// Whether it can be used. If not, somebody is connecting, or will when it is time to; an error is told once.
    pub fn raise(&mut self, address: &str, manner: &Manner<'_>) -> Result<bool, Error> {
        match self {
            Self::Up(..) => return Ok(true),
            Self::Dialled(thread) if thread.is_finished() => {}
            Self::Dialled(_) => return Ok(false),
            Self::Down(until) => {
                if *until <= Instant::now() {
                    *self = Self::Dialled(dial(address.to_owned(), manner));
                }
                return Ok(false);
            }
        }
        let Self::Dialled(thread) = std::mem::replace(self, Self::Down(Instant::now() + BACKOFF)) else {
            return Ok(false);
        };
        let (connection, version) = thread.join().unwrap_or_else(|panic| resume_unwind(panic))?;
        *self = Self::Up(connection, version);
        Ok(true)
    }

    pub fn connection(&mut self) -> Option<&mut Connection> {
        if let Self::Up(connection, _) = self { Some(connection) } else { None }
    }

    /// What to wait for at its socket while an answer is on its way.
    #[must_use]
    pub fn wanted(&self) -> Option<sockets::Wanted> {
        let Self::Up(connection, _) = self else { return None };
        Some(sockets::Wanted { socket: connection.stream().as_raw_fd(), has_unsent: connection.has_unsent() })
    }
}

fn dial(address: String, manner: &Manner<'_>) -> JoinHandle<Result<(Connection, i16), Error>> {
    let (client_id, timeout, security) =
        (manner.client_id.to_owned(), manner.timeout, manner.security.clone());
    let ((buffer, size), (key, version_max)) = (manner.buffer, manner.api);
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
