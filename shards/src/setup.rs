//! A node's startup settings and startup errors.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use broker::messages::ids::{CoreId, ListenerId};
use broker::node::activity::DirActivity;
use protocol::Now;
use storage::Disk;

use crate::backend::ring::{RingSize, RingUnavailable};
use crate::cpus::{self, Layout, ThreadCpus};
use crate::files::appends::Offload;
use crate::files::disk::distinct_devices;
use crate::files::gate::Gate;
use crate::files::stalls::StallThresholds;
use crate::net::connection_quotas::ConnectionLimits;
use crate::net::stores::Stores;
use crate::notice::{ListenerSetup, Notify};

/// The backends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Runtime {
    /// io_uring, from kernel 6.1 on.
    Ring,
    /// epoll and a few file threads; works on every kernel.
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

    /// The value of `corelog.runtime` that selects this backend.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Ring => "ring",
            Self::Epoll => "epoll",
            Self::Glommio => "glommio",
        }
    }
}

/// Tuning of the I/O layer. Only tests need to change the defaults.
#[derive(Clone, Copy, Debug)]
pub struct Tuning {
    /// How long a core polls for work before it sleeps, if the node has a spare CPU.
    pub spin: Duration,
    /// The thresholds for moving appends to worker threads.
    pub slowness: StallThresholds,
    /// The size of a core's ring.
    pub ring: RingSize,
    /// The number of file I/O threads per device when io_uring is not used. A node with many shards starts
    /// more.
    pub file_threads: usize,
    /// Whether the time of requests is measured. Then a slow machine takes fewer of them in a turn.
    pub measures_costs: bool,
}

impl Default for Tuning {
    fn default() -> Self {
        Self {
            spin: Duration::from_micros(30),
            slowness: StallThresholds::default(),
            ring: RingSize { submissions: 256, completions: 4096 },
            file_threads: 4,
            measures_costs: true,
        }
    }
}

/// The startup settings of a node.
pub struct Setup {
    /// `corelog.runtime`; `None` selects io_uring if it is available, and epoll otherwise.
    pub runtime: Option<Runtime>,
    /// `corelog.appends.offload`
    pub offloads_appends: Option<bool>,
    /// The number of shards, 1 to 1024.
    pub shards: u16,
    /// Whether the quorum's machine runs here, on the core after the last shard.
    pub quorum: bool,
    /// The listeners in config order. A listener's id is its index.
    pub listeners: Vec<ListenerSetup>,
    /// The key stores and trust stores of TLS listeners and of connections to other nodes.
    pub tls: Arc<Stores>,
    /// The inter-broker listener.
    pub inter_broker: Option<ListenerId>,
    /// The initial connection limits.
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
    /// `queued.max.request.bytes`, minus an allowance for the one frame that may exceed the budget; `None`
    /// selects Corelog's default.
    pub queued_request_bytes_max: Option<u64>,
    /// The CPU of each shard, by shard index; empty if shards are not pinned.
    pub pinned: Vec<usize>,
    /// The CPUs of all other threads, including the caller; empty means all that the process may use.
    pub others: Vec<usize>,
    /// Those of `others` that are kept for the quorum; empty if it shares them all.
    pub quorum_cpus: Vec<usize>,
    /// The disk for jobs and for opening files.
    pub disk: Arc<dyn Disk>,
    /// `None` if tiered storage is off.
    pub remote_store: Option<Arc<objects::Store>>,
    /// The devices of the log dirs, each of which gets its own file threads.
    pub devices: Vec<u64>,
    /// Those of the files that `disk` opens.
    pub gates: Vec<Arc<Gate>>,
    /// By their index in `log.dirs`.
    pub log_dirs: Vec<LogDirSetup>,
    /// Receives log messages and lifecycle events. It runs on the cores, so it must be quick.
    pub notify: Notify,
    pub tuning: Tuning,
}

/// A log dir, as the job queues know it.
#[derive(Clone)]
pub struct LogDirSetup {
    /// `None` if it was unusable at startup.
    pub device: Option<u64>,
    pub activity: Arc<DirActivity>,
}

impl Setup {
    /// The devices of the log dirs if there are several, and otherwise none. No thread may then work for two
    /// of them, since a disk that hangs would take the other with it.
    pub(crate) fn separate_devices(&self) -> Vec<u64> {
        let devices: Vec<u64> = self.log_dirs.iter().filter_map(|dir| dir.device).collect();
        Some(distinct_devices(&devices)).filter(|devices| devices.len() > 1).unwrap_or_default()
    }

    /// Which appends the shards leave to worker threads. By default, one disk may not block a shard that has
    /// partitions on another.
    pub(crate) fn offload(&self) -> Offload {
        match self.offloads_appends {
            Some(true) => Offload::All,
            None if !self.separate_devices().is_empty() => Offload::Unrefusable,
            Some(false) | None => Offload::None,
        }
    }

    pub(crate) fn thread_cpus(&self) -> ThreadCpus {
        ThreadCpus::of(&Layout {
            shards: self.shards,
            pinned: self.pinned.clone(),
            others: self.others.clone(),
            quorum: self.quorum_cpus.clone(),
        })
    }

    /// Creates a setup with one shard, no quorum, no listeners, and otherwise Kafka's defaults.
    #[must_use]
    pub fn new(disk: Arc<dyn Disk>, notify: Notify) -> Self {
        Self {
            runtime: None,
            offloads_appends: None,
            shards: 1,
            quorum: false,
            listeners: Vec::new(),
            tls: Arc::default(),
            inter_broker: None,
            connections: ConnectionLimits::default(),
            request_size_max: 100 << 20,
            idle: Some(Duration::from_mins(10)),
            send_buffer: Some(100 << 10),
            receive_buffer: Some(100 << 10),
            backlog: 50,
            queued_request_bytes_max: None,
            pinned: Vec::new(),
            others: Vec::new(),
            quorum_cpus: Vec::new(),
            disk,
            remote_store: None,
            devices: Vec::new(),
            gates: Vec::new(),
            log_dirs: Vec::new(),
            notify,
            tuning: Tuning::default(),
        }
    }
}

/// The context in which a machine is created.
pub struct CoreContext {
    pub core: CoreId,
    /// The number of shards, which have the lowest core ids.
    pub shards: u16,
    /// The quorum's core, if it is in this process.
    pub quorum: Option<CoreId>,
    pub now: Now,
    /// The seed of the state machine's random number generator.
    pub seed: u64,
    /// The disk, for reads before the first event.
    pub disk: Arc<dyn Disk>,
}

/// Why a node did not start.
#[derive(Debug)]
pub enum StartError {
    /// The number of shards is out of range.
    Shards(u16),
    /// The configured runtime needs io_uring, which is unavailable.
    Ring(Runtime, RingUnavailable),
    /// A listener's host does not resolve.
    Resolve { listener: String, host: String, error: io::Error },
    /// A listener's address cannot be bound.
    Bind { listener: String, address: SocketAddr, error: io::Error },
    /// `corelog.cpus` names a CPU that is not among those this process may use.
    Cpu(usize, Vec<usize>),
    /// A thread could not be started.
    Thread(io::Error),
    /// The process is out of descriptors or kernel memory.
    System(io::Error),
}

impl std::fmt::Display for StartError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Shards(count) => write!(f, "{count} shards: there must be between 1 and 1024"),
            Self::Cpu(cpu, usable) => {
                write!(
                    f,
                    "corelog.cpus: CPU {cpu} is not usable; this process may use {}. For isolated CPUs, \
                     also set systemd's CPUAffinity=, or use taskset",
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
