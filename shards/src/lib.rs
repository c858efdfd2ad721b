//! The I/O layer: one event loop per core, with its sockets, channels, files and timers. It performs the
//! effects of the state machines.
//!
//! [`run`] starts a node from a [`Setup`] and a function that creates each core's state machine. It returns a
//! [`Running`] handle to monitor and stop the node. The backends are private: only [`Runtime`] exposes
//! differences between kernels.

pub mod assemble;
mod backend;
mod buffers;
mod busy;
mod channels;
mod clock;
pub mod cpus;
mod event_loop;
pub mod examine;
mod files;
mod inbox;
mod jobs;
mod launch;
mod mailbox;
mod memory;
mod net;
mod node;
mod notice;
mod observer;
mod pending;
mod perform;
mod remote_store;
mod reports;
mod reserve;
mod setup;
mod spin;
mod spsc;
mod stats;
mod stopwatch;
mod sys;
mod workers;

/// What the protocols between threads are built from. `tests/races` compiles their files with loom's types.
mod sync {
    pub use std::cell::UnsafeCell;
    pub use std::sync::{Mutex, MutexGuard, atomic};
}

pub use backend::Calls;
pub use backend::ring::{RingSize, RingUnavailable, probe_ring};
pub use broker::messages::log::{Level, LogLine};
pub use broker::messages::peer::LinkPeer;
pub use broker::node::loggers;
pub use broker::{metrics, report};
pub use files::disk::RealDisk;
pub use files::stalls::StallThresholds;
pub use files::volume::{GATED_READ_AHEAD_KB_MAX, has_stable_writes, queue_setting};
pub use net::connection_quotas::{ConnectionLimits, ListenerLimits};
pub use net::listeners::listen;
pub use net::stores::{HttpsListener, ListenerTls, Resolve, Stores};
pub use node::{Pulse, Running, StillRunning, Stopper, run};
pub use notice::{Configured, ListenerSetup, Notice, Notify};
pub use observer::Observer;
pub use pending::{Pending, SilentCore};
pub use reports::{LinkReport, Observation, TlsReport, Traffic};
pub use setup::{CoreContext, Runtime, Setup, StartError, Tuning};
pub use stats::Snapshot;
pub use sys::file::space as disk_space;
pub use sys::tcp::{RoundTrips, can_shorten_retransmission_timeout};
pub use sys::thread::{cpu_quota, is_pod_without_cpu_limit, run_in_background};
