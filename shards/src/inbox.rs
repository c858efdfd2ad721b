//! Commands to a core from other threads: the acceptor, job threads and the thread that stops the node.
//!
//! Commands are rare compared with channel messages, so a [`Mailbox`] with its lock is enough.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};

use broker::JobResult;
use broker::messages::ids::{ListenerId, Token};
use broker::messages::peer::DialError;
use broker::messages::security::SecurityUpdate;
use protocol::Mono;
use storage::store::StoreResult;

use crate::backend::Bell;
use crate::mailbox::Mailbox;
use crate::net::transport::Transport;
use crate::reports::{LastReports, PendingReport};

pub enum Command {
    /// Serve this connection, whose requests could not be read before `at`.
    Open { transport: Transport, listener: ListenerId, address: SocketAddr, user: Option<String>, at: Mono },
    /// An `Open` whose socket the watchdog has closed. The acceptor still counts the connection.
    Rejected { listener: ListenerId, address: SocketAddr },
    /// The result of connecting to another node.
    Dialed { token: Token, frame_size_max: usize, result: Result<(Transport, SocketAddr), DialError> },
    /// The listener id now refers to this name.
    Listens { listener: ListenerId, name: String },
    /// Updates the security settings. For a listener that is opened at run time, it is sent before `Listens`.
    Security(SecurityUpdate),
    /// The listener was removed: close its connections.
    Leave { listener: ListenerId },
    /// Close the least recently used connection that is not on the `spared` listener.
    Evict { spared: Option<ListenerId> },
    /// A job ended, or was cancelled. Its time is CPU time: a wait for the disk costs no client its quota.
    JobDone(Option<JobResult>, std::time::Duration),
    /// The remote store has completed a request.
    StoreDone { token: Token, result: StoreResult },
    /// A liveness probe.
    Pulse(mpsc::Sender<()>),
    /// Sends a report to the node's observer.
    Report(PendingReport),
    /// Sets or clears a logger's level.
    SetLogLevel { logger: u8, level: Option<u8> },
    /// Begin the controlled shutdown.
    Stop,
    /// Shut down immediately.
    Force,
}

/// A core's inbox.
pub struct Inbox {
    commands: Mailbox<Command>,
    is_rejecting: AtomicBool,
    pub last_reports: LastReports,
}

impl Inbox {
    /// Creates an empty inbox for the core that `bell` wakes.
    pub fn new(bell: Arc<Bell>) -> Arc<Self> {
        Arc::new(Self {
            commands: Mailbox::new(bell),
            is_rejecting: AtomicBool::new(false),
            last_reports: LastReports::default(),
        })
    }

    /// Queues a command and wakes the core.
    pub fn put(&self, command: Command) {
        self.commands.put(command);
    }

    pub fn is_stuck(&self) -> bool {
        self.commands.bell().is_stuck()
    }

    /// For a stuck core, also ends the queries that it has yet to take. Liveness probes
    /// succeed if `is_live`.
    pub fn set_stuck(&self, is_stuck: bool, is_live: bool) {
        self.commands.bell().set_stuck(is_stuck);
        let mut list = self.commands.queued();
        for command in std::mem::take(&mut *list) {
            match command {
                Command::Report(query) if is_stuck => self.last_reports.respond(query, is_live),
                Command::Pulse(ack) if is_stuck && is_live => drop(ack.send(())),
                _ => list.push(command),
            }
        }
    }

    /// Whether the core is stuck and other brokers have taken over, so that a new client should ask those.
    pub fn is_rejecting(&self) -> bool {
        self.is_rejecting.load(Ordering::Relaxed)
    }

    /// Also closes the connections that a rejecting core has yet to take, and returns their clients.
    pub fn set_rejecting(&self, is_rejecting: bool) -> Vec<SocketAddr> {
        let mut clients = Vec::new();
        self.is_rejecting.store(is_rejecting, Ordering::Relaxed);
        for command in self.commands.queued().iter_mut() {
            if is_rejecting && let Command::Open { listener, address, .. } = *command {
                *command = Command::Rejected { listener, address };
                clients.push(address);
            }
        }
        clients
    }

    /// Whether a command is queued.
    pub fn any(&self) -> bool {
        self.commands.any()
    }

    /// Swaps the queued commands into `with`, which must be empty.
    pub fn swap(&self, with: &mut Vec<Command>) {
        debug_assert!(with.is_empty());
        self.commands.take(with);
    }
}
