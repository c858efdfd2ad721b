//! A node's startup settings, runtime notices and startup errors.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use broker::messages::ids::{CoreId, ListenerId};
use broker::messages::log::{Level, LogLine};
use protocol::Now;
use storage::Disk;

use crate::backend::ring::{RingSize, RingUnavailable};
use crate::cpus;
use crate::event_loop::Notify;
use crate::files::stalls::StallThresholds;
use crate::net::connection_quotas::ConnectionLimits;
use crate::net::stores::Stores;

/// The backends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Runtime {
    /// io_uring, from kernel 6.1 on.
    Ring,
    /// epoll and a few file threads, everywhere.
    Epoll,
    /// The epoll backend under executors of glommio, where io_uring is allowed. Not in builds for musl.
    Glommio,
}

impl Runtime {
    /// Reads `corelog.runtime`.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        match name {
            "ring" => Some(Self::Ring),
            "epoll" => Some(Self::Epoll),
            "glommio" if cfg!(not(target_env = "musl")) => Some(Self::Glommio),
            _ => None,
        }
    }

    /// As `corelog.runtime` spells it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Ring => "ring",
            Self::Epoll => "epoll",
            Self::Glommio => "glommio",
        }
    }
}

/// One listener.
#[derive(Clone, Debug)]
pub struct ListenerSetup {
    /// Its name, for messages.
    pub name: String,
    /// Where it listens; empty for every address.
    pub host: String,
    /// Its port; 0 for any.
    pub port: u16,
    /// Its connections go to the quorum's core.
    pub for_controller: bool,
    /// It accepts only after a core has said `Ready`; until then clients wait in the backlog.
    pub when_ready: bool,
}

/// How the machinery behaves; the defaults are right except in tests.
#[derive(Clone, Copy, Debug)]
pub struct Tuning {
    /// How long a core looks for work before it sleeps, where there are CPUs to spare.
    pub spin: Duration,
    /// When appends leave the core.
    pub slowness: StallThresholds,
    /// The size of a core's ring.
    pub ring: RingSize,
    /// Threads for each device's file operations without a ring; a node with more shards has more.
    pub file_threads: usize,
}

impl Default for Tuning {
    fn default() -> Self {
        Self {
            spin: Duration::from_micros(30),
            slowness: StallThresholds::default(),
            ring: RingSize { submissions: 256, completions: 4096 },
            file_threads: 4,
        }
    }
}

/// What a node is started with.
pub struct Setup {
    /// `corelog.runtime`; `None` takes the first the kernel allows.
    pub runtime: Option<Runtime>,
    /// How many shards, 1 to 1024.
    pub shards: u16,
    /// Whether the quorum's machine runs here, on the core after the last shard.
    pub quorum: bool,
    /// The listeners, in the order of `listeners`; their numbers follow it.
    pub listeners: Vec<ListenerSetup>,
    /// The stores of those that have TLS, and of connections to other nodes.
    pub tls: Arc<Stores>,
    /// The inter-broker listener.
    pub inter_broker: Option<ListenerId>,
    /// Limits of connections at the start.
    pub connections: ConnectionLimits,
    /// `socket.request.max.bytes`.
    pub request_size_max: usize,
    /// `connections.max.idle.ms`; `None` for never.
    pub idle: Option<Duration>,
    /// `socket.send.buffer.bytes`; `None` leaves it to the kernel.
    pub send_buffer: Option<i32>,
    /// `socket.receive.buffer.bytes`; `None` leaves it to the kernel.
    pub receive_buffer: Option<i32>,
    /// `socket.listen.backlog.size`.
    pub backlog: i32,
    /// `queued.max.request.bytes` less the room for a frame that passes the budget; `None` takes a default of
    /// our own.
    pub queued_request_bytes_max: Option<u64>,
    /// The CPU of each shard, in their order; empty where the scheduler moves them.
    pub pinned: Vec<usize>,
    /// The CPUs of all other threads, that of the caller among them; empty for all that it may use.
    pub others: Vec<usize>,
    /// The disk for jobs and for opening files.
    pub disk: Arc<dyn Disk>,
    /// `None` if tiered storage is off.
    pub remote_store: Option<Arc<objects::Store>>,
    /// The devices of the log dirs, each of which gets its own file threads.
    pub devices: Vec<u64>,
    /// Receives log messages and lifecycle events. It runs on the cores, so it must be quick.
    pub notify: Notify,
    pub tuning: Tuning,
}

impl Setup {
    /// One shard without a quorum and without listeners, everything else as Kafka's defaults have it.
    #[must_use]
    pub fn new(disk: Arc<dyn Disk>, notify: Notify) -> Self {
        Self {
            runtime: None,
            shards: 1,
            quorum: false,
            listeners: Vec::new(),
            tls: Arc::default(),
            inter_broker: None,
            connections: ConnectionLimits::default(),
            request_size_max: 100 << 20,
            idle: Some(Duration::from_secs(600)),
            send_buffer: Some(100 << 10),
            receive_buffer: Some(100 << 10),
            backlog: 50,
            queued_request_bytes_max: None,
            pinned: Vec::new(),
            others: Vec::new(),
            disk,
            remote_store: None,
            devices: Vec::new(),
            notify,
            tuning: Tuning::default(),
        }
    }
}

/// The context in which a machine is created.
pub struct CoreContext {
    pub core: CoreId,
    /// How many shards there are; their cores come first.
    pub shards: u16,
    /// The quorum's core, if it is in this process.
    pub quorum: Option<CoreId>,
    /// Both clocks.
    pub now: Now,
    /// The seed of its random numbers.
    pub seed: u64,
    /// The disk, for what has to be read before the first event.
    pub disk: Arc<dyn Disk>,
}

/// The part of the broker's config that the acceptor uses.
#[derive(Clone, Debug)]
pub struct Configured {
    /// Those of `listeners` have their places there.
    pub limits: ConnectionLimits,
    /// The new listeners; `None` if they are unchanged.
    pub listeners: Option<Vec<ListenerSetup>>,
}

/// A notification from a core to the rest of the process.
#[derive(Debug)]
pub enum Notice {
    /// A log message.
    Log(Box<LogLine>),
    /// Sets the log level. It never becomes less verbose than at startup.
    LogLevel(Level),
    /// The broker is registered, unfenced and caught up.
    Ready,
    /// The broker's config has changed. The acceptor is notified too.
    Configured(Box<Configured>),
    /// The machine of this core has stopped.
    Stopped,
    /// The node cannot go on; the process should exit with 1.
    Fatal(Box<str>),
}

/// Why a node did not start.
#[derive(Debug)]
pub enum StartError {
    /// No such number of shards.
    Shards(u16),
    /// The configured runtime needs io_uring, which is unavailable.
    Ring(Runtime, RingUnavailable),
    /// A listener's host has no address.
    Resolve { listener: String, host: String, error: io::Error },
    /// A listener's address cannot be listened on.
    Bind { listener: String, address: SocketAddr, error: io::Error },
    /// `corelog.cpus` names a CPU that is not among those this process may use.
    Cpu(usize, Vec<usize>),
    /// A thread could not be started.
    Thread(io::Error),
    /// Descriptors or kernel memory could not be had.
    System(io::Error),
}

impl std::fmt::Display for StartError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Shards(count) => write!(f, "{count} shards: there must be between 1 and 1024"),
            Self::Cpu(cpu, usable) => {
                write!(
                    f,
                    "corelog.cpus: CPU {cpu} is not usable; this process may use {}",
                    cpus::list(usable)
                )
            }
            Self::Ring(runtime, why) => write!(f, "corelog.runtime={}: {why}", runtime.name()),
            Self::Resolve { listener, host, error } => {
                write!(f, "listener {listener}: {host} has no address: {error}")
            }
            Self::Bind { listener, address, error } => {
                write!(f, "listener {listener}: cannot listen on {address}: {error}")
            }
            Self::Thread(error) => write!(
                f,
                "cannot start a thread: {error}; raise the task limit (TasksMax, pids.max, ulimit -u) or lower corelog.shards"
            ),
            Self::System(error) => write!(f, "{error}"),
        }
    }
}

impl std::error::Error for StartError {}
