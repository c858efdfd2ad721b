//! Tells `corelog cluster start` whether a node that it has started is ready, and how many brokers it lists.
//!
//! The node's standard input is a socket to that process. Once the node is ready, it responds to each byte
//! with one byte: the number of unfenced brokers in its metadata. So the starter needs no listener and no
//! credentials, and cannot mistake another process for its node.

use super::daemon;
use crate::log;
use shards::Observer;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::process::Command;
use std::time::Duration;

/// Set in the node's environment.
const VARIABLE: &str = "CORELOG_SUPERVISED";

const RESPONSE_TIMEOUT: Duration = Duration::from_millis(20);

/// The starter's end of the socket.
pub struct Probe {
    socket: UnixStream,
    is_in_flight: bool,
}

impl Probe {
    /// Prepares the command that starts a node.
    pub fn attach(command: &mut Command) -> io::Result<Self> {
        let (socket, other_end) = UnixStream::pair()?;
        socket.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
        command.env(VARIABLE, "true").env_remove(daemon::VARIABLE).stdin(OwnedFd::from(other_end));
        Ok(Self { socket, is_in_flight: false })
    }

    /// `None` if the node does not respond at once, as it does not until it is ready.
    pub fn brokers_count(&mut self) -> Option<usize> {
        if !self.is_in_flight {
            self.socket.write_all(&[0]).ok()?;
            self.is_in_flight = true;
        }
        let mut count = [0];
        self.socket.read_exact(&mut count).ok()?;
        self.is_in_flight = false;
        Some(count[0].into())
    }
}

/// Responds to the starter from now on, if there is one.
pub fn on_ready(observer: &Observer) {
    if std::env::var_os(VARIABLE).is_none() {
        return;
    }
    let observer = observer.clone();
    let respond = move |mut socket: UnixStream| -> io::Result<()> {
        loop {
            socket.read_exact(&mut [0])?;
            let image = super::newest_image(&observer);
            let count =
                image.map_or_default(|it| it.brokers.values().filter(|broker| !broker.fenced).count());
            socket.write_all(&[u8::try_from(count).unwrap_or(u8::MAX)])?;
        }
    };
    let thread = std::thread::Builder::new().name("supervisor".into());
    let socket = io::stdin().as_fd().try_clone_to_owned();
    if let Err(error) = socket.and_then(|socket| thread.spawn(move || respond(socket.into()))) {
        log::warn("failed to report readiness to cluster start", &[("error", &error)]);
    }
}
