//! Starts and stops the cores of a node.
//!
//! Startup chooses the backend, opens the listeners, starts one thread per core, and accepts once every core
//! runs. Shutdown notifies every state machine, and waits until each core has stopped, flushed its
//! connections and completed its operations. Only then are the rings closed, all together.
//!
//! The caller supplies the state machines.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use broker::machine::Machine;
use broker::messages::ids::CoreId;
use broker::node::Identity;

use crate::backend::ring::{Ring, RingUnavailable};
use crate::cpus::SHARDS_MAX;
use crate::inbox::{Command, Inbox};
use crate::launch::{Ended, Plan, launch};
use crate::net::acceptor::{Acceptor, Controls, Secured};
use crate::net::connection_quotas::{ConnectionLimits, Quotas};
use crate::net::handshakes::HandshakeThreads;
use crate::net::limits;
use crate::net::listeners::Listeners;
use crate::net::rates::AddressRates;
use crate::net::stores::Stores;
use crate::notice::Configured;
use crate::observer::Observer;
use crate::setup::{CoreContext, Runtime, Setup, StartError};
use crate::stats::{Snapshot, Stats};
use crate::sys;

/// How long a forced shutdown waits for operations in flight.
const FORCED_STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// A handle to a running node.
pub struct Running {
    runtime: Runtime,
    fallback: Option<RingUnavailable>,
    pinned: Vec<usize>,
    addresses: Vec<SocketAddr>,
    stats: Vec<Arc<Stats>>,
    stopper: Stopper,
    ended: Arc<Ended>,
    threads: Vec<JoinHandle<()>>,
    acceptor: Option<JoinHandle<()>>,
}

/// Requests a node's shutdown from any thread.
#[derive(Clone)]
pub struct Stopper {
    inboxes: Vec<Arc<Inbox>>,
    controls: Arc<Controls>,
    is_requested: Arc<AtomicBool>,
}

/// Checks the liveness of a node's cores from any thread.
#[derive(Clone)]
pub struct Pulse(Vec<Arc<Inbox>>);

impl Pulse {
    /// Whether every core responds within `limit`.
    #[must_use]
    pub fn beats(&self, limit: Duration) -> bool {
        let (ack, acks) = mpsc::channel();
        self.0.iter().for_each(|inbox| inbox.put(Command::Pulse(ack.clone())));
        let until = Instant::now() + limit;
        self.0.iter().all(|_| acks.recv_timeout(until.saturating_duration_since(Instant::now())).is_ok())
    }
}

/// Cores that have not stopped in time.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StillRunning(pub Vec<CoreId>);

impl Stopper {
    /// Starts the controlled shutdown. A second call forces an immediate shutdown.
    pub fn request(&self) {
        let is_second = self.is_requested.swap(true, Ordering::AcqRel);
        // A core may hang, and only a refused port makes the controller fence the broker at once.
        self.controls.is_stopped.fetch_or(is_second, Ordering::Release);
        self.controls.bell.raise();
        for inbox in &self.inboxes {
            inbox.put(if is_second { Command::Force } else { Command::Stop });
        }
    }
}

impl Running {
    /// The backend in use.
    #[must_use]
    pub fn runtime(&self) -> Runtime {
        self.runtime
    }

    /// The CPU of each shard; empty if shards are not pinned.
    #[must_use]
    pub fn pinned(&self) -> &[usize] {
        &self.pinned
    }

    /// Why the node fell back from io_uring to epoll, if it did.
    #[must_use]
    pub fn fallback(&self) -> Option<RingUnavailable> {
        self.fallback
    }

    /// The bound address of each listener.
    #[must_use]
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// The counters of each core.
    #[must_use]
    pub fn stats(&self) -> Vec<Snapshot> {
        self.stats.iter().map(|stats| stats.read()).collect()
    }

    /// A handle for inspecting this node from other threads.
    pub(crate) fn observer(
        &self,
        identity: Arc<Identity>,
        tls: Arc<Stores>,
        remote_store: Option<Arc<objects::Metrics>>,
    ) -> Observer {
        let Stopper { inboxes, controls, .. } = self.stopper();
        Observer { inboxes, controls, stats: self.stats.clone(), identity, tls, remote_store }
    }

    /// Applies new connection limits.
    pub fn set_connection_limits(&self, limits: ConnectionLimits) {
        self.configure(Configured { limits, listeners: None });
    }

    /// Applies the connection limits and listeners of a new broker config.
    pub fn configure(&self, configured: Configured) {
        self.stopper.controls.configure(configured);
    }

    /// A handle for liveness checks.
    #[must_use]
    pub fn pulse(&self) -> Pulse {
        Pulse(self.stopper.inboxes.clone())
    }

    /// A handle for stopping the node.
    #[must_use]
    pub fn stopper(&self) -> Stopper {
        self.stopper.clone()
    }

    /// Requests the shutdown and waits for it. If it takes longer than `limit`, the node keeps running, and a
    /// second call forces it.
    pub fn stop(&mut self, limit: Duration) -> Result<(), StillRunning> {
        self.stopper.request();
        self.wait(limit)
    }

    /// Waits until all cores have ended.
    pub fn wait(&mut self, limit: Duration) -> Result<(), StillRunning> {
        let still = self.ended.wait(limit);
        if !still.is_empty() {
            return Err(StillRunning(still));
        }
        self.join();
        Ok(())
    }

    fn join(&mut self) {
        self.stopper.controls.is_stopped.store(true, Ordering::Release);
        self.stopper.controls.bell.raise();
        for thread in self.acceptor.take().into_iter().chain(self.threads.drain(..)) {
            let _ = thread.join();
        }
    }
}

/// Forces the shutdown. A core that waits for a hung disk is left behind, so that the process can report why
/// it ends.
impl Drop for Running {
    fn drop(&mut self) {
        if self.threads.is_empty() {
            return;
        }
        self.stopper.request();
        self.stopper.request();
        // A core that has ended its loop still waits for its jobs.
        let deadline = Instant::now() + FORCED_STOP_TIMEOUT;
        while Instant::now() < deadline && !self.threads.iter().all(JoinHandle::is_finished) {
            std::thread::sleep(Duration::from_millis(1));
        }
        self.threads.retain(JoinHandle::is_finished);
        self.join();
    }
}

/// Starts a node. `machine` is called on each core's own thread, in no particular order. Shards have the core
/// ids from 0, and the quorum has the next. A state machine with work before its first event signals that
/// through its deadline. No state machine is created unless every core has initialized.
///
/// The process must ignore SIGPIPE, as Rust programs do from their start: sending from a file can raise it.
pub fn run<M, F>(setup: Setup, machine: F) -> Result<Running, StartError>
where
    M: Machine + 'static,
    F: Fn(CoreContext) -> M + Send + Sync + 'static,
{
    if setup.shards == 0 || setup.shards > SHARDS_MAX {
        return Err(StartError::Shards(setup.shards));
    }
    sys::thread::raise_locked_memory_limit();
    let (mut runtime, mut fallback) = choose(setup.runtime)?;
    let descriptors = sys::thread::raise_descriptor_limit();
    let (listeners, addresses) = Listeners::open(&setup)?;
    // Read before a shard can apply the dynamic config, so that these are the listeners that were just
    // opened.
    let initial = setup.tls.listeners().unwrap_or_default();
    let cpus_count = match setup.others.len() + setup.pinned.len() {
        0 => sys::thread::cpu_count(),
        _ if setup.pinned.is_empty() => sys::thread::cpu_count().min(setup.others.len()),
        count => count,
    };
    let mut ring = setup.tuning.ring;
    let cpus = setup.thread_cpus();
    let handshake_threads =
        HandshakeThreads { count: cpus.handshake_threads_count(cpus_count), cpus: cpus.handshakes.clone() };
    let plan = Arc::new(Plan { setup, machine, cpus_count, cpus });
    let launched = loop {
        // The probe created one small ring, but the locked memory limit applies to all rings together.
        match (launch(runtime, ring, &plan), ring.smaller()) {
            (Err(StartError::Ring(_, RingUnavailable::NoMemory)), Some(smaller)) => {
                ring = smaller;
                std::thread::sleep(RING_TEARDOWN);
            }
            (Err(StartError::Ring(_, why)), _) if plan.setup.runtime.is_none() => {
                runtime = Runtime::Epoll;
                fallback = Some(why);
            }
            (result, _) => break result?,
        }
    };
    let setup = &plan.setup;
    let stopper = Stopper {
        inboxes: launched.hosts.iter().map(|host| host.inbox.clone()).collect(),
        controls: launched.controls.clone(),
        is_requested: Arc::new(AtomicBool::new(false)),
    };
    let mut running = Running {
        runtime,
        fallback,
        pinned: setup.pinned.clone(),
        addresses,
        stats: launched.stats,
        stopper,
        ended: launched.ended,
        threads: launched.threads,
        acceptor: None,
    };
    let quotas = || Quotas::new(setup.connections.clone(), setup.listeners.len(), limits::resolve);
    let mut shards = launched.hosts;
    let quorum = shards.split_off(usize::from(setup.shards)).pop();
    let secure = |listener| Secured::start(listener, &launched.releases, &handshake_threads);
    let secured = initial.into_iter().map(secure).collect::<Result<_, _>>().map_err(StartError::Thread)?;
    let acceptor = Acceptor {
        secured,
        handshake_threads,
        stores: Arc::clone(&setup.tls),
        listeners,
        shards,
        quorum,
        quotas: quotas().with_peers(setup.inter_broker, setup.shards),
        controller_quotas: quotas(),
        rates: AddressRates::default(),
        inter_broker: setup.inter_broker,
        releases: launched.releases,
        controls: launched.controls,
        send_buffer: setup.send_buffer,
        descriptor_max: i32::try_from(descriptors - descriptors / 4).unwrap_or(i32::MAX),
        notify: setup.notify.clone(),
        close_log: crate::net::close_log::CloseLog::new(setup.notify.clone()),
    };
    let thread = std::thread::Builder::new().name("acceptor".into()).spawn(move || acceptor.run());
    running.acceptor = Some(thread.map_err(StartError::Thread)?);
    Ok(running)
}

/// The kernel frees the memory of closed rings in the background.
const RING_TEARDOWN: Duration = Duration::from_millis(200);

fn choose(wanted: Option<Runtime>) -> Result<(Runtime, Option<RingUnavailable>), StartError> {
    match wanted {
        Some(Runtime::Epoll) => Ok((Runtime::Epoll, None)),
        Some(runtime) => {
            Ring::probe().map(|()| (runtime, None)).map_err(|why| StartError::Ring(runtime, why))
        }
        None => Ok(match Ring::probe() {
            Ok(()) => (Runtime::Ring, None),
            Err(why) => (Runtime::Epoll, Some(why)),
        }),
    }
}
