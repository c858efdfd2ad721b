//! What a core tells the rest of the process.

use std::sync::Arc;

use broker::messages::ids::CoreId;
use broker::messages::log::{Level, LogLine};

use crate::net::connection_quotas::ConnectionLimits;

/// Receives a core's notices.
pub type Notify = Arc<dyn Fn(CoreId, Notice) + Send + Sync>;

/// A notification from a core to the rest of the process.
#[derive(Debug)]
pub enum Notice {
    /// A log message.
    Log(Box<LogLine>),
    /// Sets the log level. It never becomes less verbose than at startup.
    LogLevel(Level),
    /// Whether the broker's listeners take connections. The acceptor is notified too.
    Listening(bool),
    /// The broker is registered, unfenced and caught up. The acceptor sends it on, once it accepts.
    Ready,
    /// The broker's config has changed. The acceptor is notified too.
    Configured(Box<Configured>),
    /// The machine of this core has stopped.
    Stopped,
    /// An unrecoverable error; the process should exit with status 1.
    Fatal(Box<str>),
}

/// The part of the broker's config that the acceptor uses.
#[derive(Clone, Debug)]
pub struct Configured {
    /// The per-listener limits are in the order of `listeners`.
    pub limits: ConnectionLimits,
    /// The new listeners; `None` if they are unchanged.
    pub listeners: Option<Vec<ListenerSetup>>,
}

/// The settings of one listener.
#[derive(Clone, Debug)]
pub struct ListenerSetup {
    pub name: String,
    /// The host to bind; empty for all interfaces.
    pub host: String,
    /// The port to bind; 0 for an ephemeral port.
    pub port: u16,
    /// Whether connections go to the quorum's core.
    pub for_controller: bool,
    /// Whether the listener follows `Listening`, and accepts only after a core has reported `Ready`.
    pub when_ready: bool,
}

impl From<LogLine> for Notice {
    fn from(line: LogLine) -> Self {
        Self::Log(Box::new(line))
    }
}
