//! What threads that are no core tell a core: the acceptor, the job thread, whoever stops the node.
//!
//! Rare compared with what travels in the lanes, so a lock does; the core looks at a flag first.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, mpsc};

use broker::JobResult;
use broker::messages::ids::{ListenerId, Token};
use broker::messages::peer::DialError;
use broker::messages::security::SecurityUpdate;
use storage::store::StoreResult;

use crate::backend::Bell;
use crate::net::transport::Transport;
use crate::observer::PendingReport;

/// Something for the core to do.
pub enum Command {
    /// Serve this connection.
    Open { transport: Transport, listener: ListenerId, address: SocketAddr, user: Option<String> },
    /// A connection to another node is made, or is not.
    Dialed { token: Token, frame_size_max: usize, result: Result<(Transport, SocketAddr), DialError> },
    /// The number of a listener belongs to that name from now on.
    Listens { listener: ListenerId, name: String },
    /// Precedes the `Listens` of a listener that is opened at run time.
    Security(SecurityUpdate),
    /// It listens there no more: close what came in by it.
    Leave { listener: ListenerId },
    /// Close the connection that was idle longest, of those that did not come in by that listener.
    Evict { spared: Option<ListenerId> },
    /// A job ended, or was cancelled.
    JobDone(Option<JobResult>),
    /// The remote store has completed a request.
    StoreDone { token: Token, result: StoreResult },
    /// Say that you turn.
    Pulse(mpsc::Sender<()>),
    /// Tell whoever looks at the node.
    Report(PendingReport),
    /// Begin the controlled shutdown.
    Stop,
    /// End now.
    Force,
}

/// A core's inbox.
pub struct Inbox {
    list: Mutex<Vec<Command>>,
    any: AtomicBool,
    bell: Arc<Bell>,
}

impl Inbox {
    /// An empty inbox of the core behind `bell`.
    pub fn new(bell: Arc<Bell>) -> Arc<Self> {
        Arc::new(Self { list: Mutex::default(), any: AtomicBool::new(false), bell })
    }

    /// Puts a command in and wakes the core.
    pub fn put(&self, command: Command) {
        self.list.lock().unwrap_or_else(PoisonError::into_inner).push(command);
        self.any.store(true, Ordering::Release);
        self.bell.ring();
    }

    /// Whether something waits.
    pub fn any(&self) -> bool {
        self.any.load(Ordering::Acquire)
    }

    /// Changes places with what waits; `with` must be empty.
    pub fn swap(&self, with: &mut Vec<Command>) {
        debug_assert!(with.is_empty());
        if self.any.swap(false, Ordering::AcqRel) {
            std::mem::swap(&mut *self.list.lock().unwrap_or_else(PoisonError::into_inner), with);
        }
    }
}
