//! A core's connections as other threads see them: the acceptor counts them, and the watchdog's core closes
//! those of a stuck shard. The shard itself only keeps the counts and the list current.

use std::net::SocketAddr;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};

use broker::messages::usage::{Handover, Usage};
use protocol::Map;

use crate::inbox::Inbox;
use crate::sys::{self, thread::lock};

/// The acceptor's handle to a core.
#[derive(Clone)]
pub struct Host {
    /// Receives the accepted connections.
    pub inbox: Arc<Inbox>,
    pub load: Arc<Load>,
}

/// A core's connection counts. The acceptor increments them on assignment, and the core decrements them on
/// close.
#[derive(Default)]
pub struct Load {
    connections: AtomicU32,
    /// The connections that are not on the inter-broker listener.
    clients: AtomicU32,
    pub sockets: OpenSockets,
}

/// The accepted sockets of a shard, and those that are moving to it. A socket is removed before it is closed
/// or moves on, so no descriptor here can have been reused.
#[derive(Default)]
pub struct OpenSockets(Mutex<Map<RawFd, (SocketAddr, Arc<Usage>)>>);

impl Load {
    /// A connection was handed to the core, or has moved there.
    pub fn joined(&self, is_client: bool) {
        self.connections.fetch_add(1, Ordering::Relaxed);
        self.clients.fetch_add(u32::from(is_client), Ordering::Relaxed);
    }

    pub(super) fn count(&self, only_clients: bool) -> u32 {
        if only_clients { &self.clients } else { &self.connections }.load(Ordering::Relaxed)
    }

    /// A new connection goes to the core that ranks lowest. Other brokers' connections do not keep a client
    /// away, since they move on to the shards of their partitions.
    pub(super) fn rank(&self, is_client: bool) -> (u32, u32) {
        let clients = if is_client { self.clients.load(Ordering::Relaxed) } else { 0 };
        (clients, self.connections.load(Ordering::Relaxed))
    }

    /// A connection has ended, or has moved away.
    pub fn left(&self, is_client: bool) {
        self.connections.fetch_sub(1, Ordering::Relaxed);
        self.clients.fetch_sub(u32::from(is_client), Ordering::Relaxed);
    }
}

impl OpenSockets {
    pub fn insert(&self, socket: &OwnedFd, client: SocketAddr, usage: Arc<Usage>) {
        lock(&self.0).insert(socket.as_raw_fd(), (client, usage));
    }

    pub fn get(&self, socket: &OwnedFd) -> Option<Arc<Usage>> {
        lock(&self.0).get(&socket.as_raw_fd()).map(|(_, usage)| Arc::clone(usage))
    }

    pub fn remove(&self, socket: &OwnedFd) {
        lock(&self.0).remove(&socket.as_raw_fd());
    }

    /// Disconnects the clients that are better off elsewhere, and returns them. The shard closes the
    /// descriptors when it runs again.
    pub fn shut_down(&self, handover: &Handover) -> Vec<SocketAddr> {
        let mut sockets = lock(&self.0);
        let cut = sockets.extract_if(|_, (_, usage)| handover.maybe_cut(usage));
        cut.inspect(|(fd, _)| sys::net::shut_down(*fd)).map(|(_, (client, _))| client).collect()
    }
}
