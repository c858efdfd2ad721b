//! Starts and runs the threads of a node's cores.
//!
//! Each thread creates its backend and job threads, reports the result, and waits for the start signal.
//! Machines are created only after all have succeeded, since a machine may write to disk. On exit a thread
//! waits for the others, because they may still send to its ring.
//!
//! Linux puts a page on the NUMA node of the thread that first writes it. So a shard's thread is pinned from
//! its start, and allocates its own channels, ring, buffers and machine.
//!
//! The caller opens the listeners.

use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use broker::machine::Machine;
use broker::messages::ids::CoreId;
use broker::messages::log::{Level, LogLine};
use metadata::config::static_config::queued_request_bytes_default;

use crate::backend::epoll::Epoll;
use crate::backend::pool::FilePools;
use crate::backend::ring::{Reserve, Ring, RingSize};
use crate::backend::{Backend, Bell};
use crate::buffers::{Budget, Buffers};
use crate::channels::{Channels, Wiring};
use crate::cpus::ThreadCpus;
use crate::event_loop::{Loop, Parts};
use crate::files::Files;
use crate::files::appends::Offload;
use crate::files::closer::Closer;
use crate::inbox::Inbox;
use crate::jobs::{self, Jobs};
use crate::net::acceptor::{Controls, RejectedConnections};
use crate::net::close_log::CloseLog;
use crate::net::dialer;
use crate::net::load::{Host, Load};
use crate::net::sockets::{Releases, SocketLimits, Sockets};
use crate::notice::{Notice, Notify};
use crate::setup::{CoreContext, Runtime, Setup, StartError};
use crate::stats::Stats;
use crate::sys::thread::set_affinity;
use crate::{clock, sys};

/// The inputs for launching the cores.
pub struct Plan<F> {
    pub setup: Setup,
    /// Creates the state machine of a core.
    pub machine: F,
    /// How many CPUs' worth of time the node has. Counted before any thread is pinned.
    pub cpus_count: usize,
    pub cpus: ThreadCpus,
}

/// Handles to the running cores.
pub struct Launched {
    /// The shards by index, followed by the quorum's core.
    pub hosts: Vec<Host>,
    /// The counters of each core, in the order of `hosts`.
    pub stats: Vec<Arc<Stats>>,
    pub threads: Vec<JoinHandle<()>>,
    pub ended: Arc<Ended>,
    /// The acceptor's controls.
    pub controls: Arc<Controls>,
    /// The queue in which cores report closed connections.
    pub releases: Arc<Releases>,
}

/// Tracks the cores whose loops have exited.
#[derive(Default)]
pub struct Ended {
    state: Mutex<ExitState>,
    changed: Condvar,
}

#[derive(Default)]
struct ExitState {
    cores: Vec<CoreId>,
    /// The number of cores to wait for, excluding any that never started.
    expected: usize,
}

impl Ended {
    /// Waits up to `limit` for all cores, and returns those still running.
    pub fn wait(&self, limit: Duration) -> Vec<CoreId> {
        let began = Instant::now();
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        while state.cores.len() < state.expected {
            let left = limit.saturating_sub(began.elapsed());
            if left.is_zero() {
                let all = (0..state.expected as u16).map(CoreId);
                return all.filter(|core| !state.cores.contains(core)).collect();
            }
            state = self.changed.wait_timeout(state, left).unwrap_or_else(PoisonError::into_inner).0;
        }
        Vec::new()
    }

    /// Records that the loop of `core` has exited, and waits for all others. The core's resources may then be
    /// dropped.
    fn end(&self, core: CoreId) {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.cores.push(core);
        self.changed.notify_all();
        while state.cores.len() < state.expected {
            state = self.changed.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
    }

    fn expect(&self, count: usize) {
        self.state.lock().unwrap_or_else(PoisonError::into_inner).expected = count;
        self.changed.notify_all();
    }
}

/// The start signal for all cores.
#[derive(Default)]
struct StartSignal {
    should_run: Mutex<Option<bool>>,
    signalled: Condvar,
}

impl StartSignal {
    fn signal(&self, should_run: bool) {
        *self.should_run.lock().unwrap_or_else(PoisonError::into_inner) = Some(should_run);
        self.signalled.notify_all();
    }

    fn wait_for_signal(&self) -> bool {
        let mut should_run = self.should_run.lock().unwrap_or_else(PoisonError::into_inner);
        loop {
            if let Some(should_run) = *should_run {
                return should_run;
            }
            should_run = self.signalled.wait(should_run).unwrap_or_else(PoisonError::into_inner);
        }
    }
}

/// Runs a core's loop to its end.
type Run<M, B> = fn(&mut Loop<M, B>) -> std::io::Result<()>;

/// The inputs of one core's thread.
struct CoreInputs {
    core: CoreId,
    inbox: Arc<Inbox>,
    bell: Arc<Bell>,
    load: Arc<Load>,
    stats: Arc<Stats>,
    init_sender: mpsc::Sender<Result<(), StartError>>,
}

/// The state shared by the threads of all cores.
struct Shared<F> {
    plan: Arc<Plan<F>>,
    hosts: Arc<[Host]>,
    wiring: Wiring,
    limits: Arc<SocketLimits>,
    budget: Arc<Budget>,
    releases: Arc<Releases>,
    controls: Arc<Controls>,
    ring: RingSize,
    shard_pools: Arc<FilePools>,
    quorum_pools: Arc<FilePools>,
    on_task_limit: Arc<dyn Fn() + Send + Sync>,
    closer: Arc<Closer>,
    node_pools: Arc<jobs::NodePools>,
    quorum: Option<CoreId>,
    /// There is a CPU for each shard, and one more.
    has_spare_cpu: bool,
    start_signal: StartSignal,
    ended: Arc<Ended>,
}

/// Starts all cores on a backend; either all run or none does.
pub fn launch<M, F>(runtime: Runtime, ring: RingSize, plan: &Arc<Plan<F>>) -> Result<Launched, StartError>
where
    M: Machine + 'static,
    F: Fn(CoreContext) -> M + Send + Sync + 'static,
{
    let setup = &plan.setup;
    let count = usize::from(setup.shards) + usize::from(setup.quorum);
    let bell = || Bell::new().map(Arc::new).map_err(StartError::System);
    let bells: Vec<Arc<Bell>> = (0..count).map(|_| bell()).collect::<Result<_, _>>()?;
    let controls = Arc::new(Controls {
        bell: bell()?,
        is_ready: AtomicBool::new(false),
        is_listening: AtomicBool::new(false),
        is_stopped: AtomicBool::new(false),
        configured: Mutex::new(None),
        listeners: Mutex::new(Vec::new()),
        rejected_connections: RejectedConnections::default(),
        blocked: Mutex::default(),
    });
    // Spinning only helps a shard that has its own CPU.
    let has_spare_cpu = !setup.pinned.is_empty() || plan.cpus_count > usize::from(setup.shards);
    // The file threads and write-back inherit these CPUs.
    set_affinity(&plan.cpus.jobs);
    if !setup.pinned.is_empty() {
        sys::thread::allow_an_arena_per_thread();
    }
    let (shard_threads, quorum_threads) = match runtime {
        // With io_uring, the shards' pool is needed mainly to open files.
        Runtime::Ring if setup.separate_devices().is_empty() => {
            (2 + usize::from(setup.shards / 8).min(FILE_THREADS_FOR_SHARDS_MAX), 1)
        }
        Runtime::Ring | Runtime::Epoll | Runtime::Glommio => {
            let for_shards = usize::from(setup.shards).min(FILE_THREADS_FOR_SHARDS_MAX)
                / setup.separate_devices().len().max(1);
            (setup.tuning.file_threads.max(for_shards), QUORUM_FILE_THREADS)
        }
    };
    let shard_pools = FilePools::new(&setup.devices, shard_threads).map_err(StartError::Thread)?;
    let quorum_pools = FilePools::new(&[], quorum_threads).map_err(StartError::Thread)?;
    let closer = Closer::start(&setup.devices).map_err(StartError::Thread)?;
    for gate in &setup.gates {
        let notify = setup.notify.clone();
        gate.spawn(&closer, move |line| notify(CoreId(0), line.into())).map_err(StartError::Thread)?;
    }
    let node_pools = jobs::NodePools::start(
        &setup.disk,
        plan.cpus.clone(),
        plan.cpus_count,
        &setup.log_dirs,
        &setup.separate_devices(),
        setup.shards,
    )
    .map_err(StartError::Thread)?;
    // The acceptor inherits these, and so does every thread that the caller starts later.
    set_affinity(&plan.cpus.services);
    let (budget, allowance, credit) = request_memory(setup, crate::memory::available());
    let shared = Arc::new(Shared {
        plan: plan.clone(),
        hosts: bells
            .iter()
            .map(|bell| Host { inbox: Inbox::new(bell.clone()), load: Arc::default() })
            .collect(),
        wiring: Wiring::new(&bells),
        limits: Arc::new(SocketLimits {
            request_size_max: setup.request_size_max,
            idle: setup.idle,
            inter_broker: setup.inter_broker,
        }),
        budget: Budget::with_allowance(budget, allowance, credit),
        releases: Releases::new(controls.bell.clone()),
        controls: controls.clone(),
        ring,
        shard_pools,
        quorum_pools,
        on_task_limit: task_limit_warning(setup.notify.clone()),
        closer,
        node_pools,
        quorum: setup.quorum.then_some(CoreId(setup.shards)),
        has_spare_cpu,
        start_signal: StartSignal::default(),
        ended: Arc::default(),
    });
    shared.ended.expect(count);
    let (init_sender, init_results) = mpsc::channel();
    let mut launched = Launched {
        hosts: Vec::with_capacity(count),
        stats: Vec::with_capacity(count),
        threads: Vec::with_capacity(count),
        ended: shared.ended.clone(),
        controls,
        releases: shared.releases.clone(),
    };
    let mut failure = None;
    let own_cpus = sys::thread::usable_cpus();
    for (index, bell) in bells.into_iter().enumerate() {
        let host = shared.hosts[index].clone();
        let inputs = CoreInputs {
            core: CoreId(index as u16),
            inbox: host.inbox.clone(),
            bell,
            load: host.load.clone(),
            stats: Arc::default(),
            init_sender: init_sender.clone(),
        };
        launched.hosts.push(host);
        launched.stats.push(inputs.stats.clone());
        let is_quorum = Some(inputs.core) == shared.quorum;
        let name = if is_quorum { "quorum".to_string() } else { format!("shard-{index}") };
        let shared = shared.clone();
        // A thread writes to its stack and its allocator's arena before its main function runs, so it has to
        // inherit its CPU.
        let cpus =
            if is_quorum { &plan.cpus.quorum } else { setup.pinned.get(index..=index).unwrap_or_default() };
        set_affinity(cpus);
        let spawned = std::thread::Builder::new().name(name).spawn(move || shared.core(runtime, inputs));
        if !cpus.is_empty() {
            set_affinity(&own_cpus);
        }
        match spawned {
            Ok(thread) => launched.threads.push(thread),
            Err(error) => {
                failure = Some(StartError::Thread(error));
                break;
            }
        }
    }
    drop(init_sender);
    for init_result in init_results.iter().take(launched.threads.len()) {
        if let Err(error) = init_result {
            failure.get_or_insert(error);
        }
    }
    shared.ended.expect(launched.threads.len());
    shared.start_signal.signal(failure.is_none());
    match failure {
        None => Ok(launched),
        Some(error) => {
            for thread in launched.threads {
                let _ = thread.join();
            }
            Err(error)
        }
    }
}

/// The budget for requests, its allowance, and the credit for slow ones. Kafka has no bound unless
/// `queued.max.request.bytes` is set, so all three may then take an eighth of the memory together.
fn request_memory(setup: &Setup, memory_bytes: u64) -> (u64, u64, u64) {
    let bound = setup.queued_request_bytes_max;
    let budget = bound.unwrap_or_else(|| queued_request_bytes_default(setup.shards, memory_bytes));
    let allowance = (setup.request_size_max as u64).clamp(budget / 3, budget);
    let credit = if bound.is_some() { 0 } else { (memory_bytes / 8).saturating_sub(budget + allowance) };
    (budget, allowance, credit)
}

/// Without io_uring or with several devices, those divide one file thread per shard, up to this many.
const FILE_THREADS_FOR_SHARDS_MAX: usize = 32;
/// One thread syncs the metadata log while the other reads or preallocates.
const QUORUM_FILE_THREADS: usize = 2;

/// Logs, at most once a minute, that the kernel had no worker thread for a ring.
fn task_limit_warning(notify: Notify) -> Arc<dyn Fn() + Send + Sync> {
    let quiet_until = AtomicU64::new(0);
    Arc::new(move || {
        let now = clock::mono();
        let next = |until| (until <= now.0).then_some(now.after_ms(60_000).0);
        if quiet_until.try_update(Ordering::Relaxed, Ordering::Relaxed, next).is_ok() {
            let message = "the task limit (TasksMax, pids.max, ulimit -u) is reached; using reserve threads for disk I/O";
            notify(CoreId(0), LogLine::new(Level::Warn, message, Vec::new()).into());
        }
    })
}

/// Aborts the process if it is dropped during a panic, so that the node does not run on with a dead core.
struct AbortOnPanic;

impl Drop for AbortOnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            std::process::abort();
        }
    }
}

impl<M: Machine, F: Fn(CoreContext) -> M> Shared<F> {
    /// The main function of a core's thread.
    fn core(&self, runtime: Runtime, inputs: CoreInputs) {
        let _guard = AbortOnPanic;
        let core = inputs.core;
        let setup = &self.plan.setup;
        let pools =
            Arc::clone(if Some(core) == self.quorum { &self.quorum_pools } else { &self.shard_pools });
        match runtime {
            Runtime::Ring => {
                let takes_all = Some(core) != self.quorum && !setup.separate_devices().is_empty();
                let reserve = Reserve { pools, takes_all, on_use: self.on_task_limit.clone() };
                let ring = Ring::new(inputs.bell.clone(), self.ring, reserve);
                if let (Ok(ring), Some(own)) = (&ring, setup.pinned.get(usize::from(core.0))) {
                    // The kernel would shrink a set that has the shard's own CPU to that CPU.
                    ring.set_worker_cpus(self.plan.cpus.jobs.iter().copied().filter(|cpu| cpu != own));
                }
                self.drive(ring.map_err(|why| StartError::Ring(runtime, why)), inputs, Loop::run);
            }
            Runtime::Epoll | Runtime::Glommio => {
                let epoll = Epoll::new(inputs.bell.clone(), pools).map_err(StartError::System);
                let run = Loop::run;
                #[cfg(not(target_env = "musl"))]
                let run = if runtime == Runtime::Glommio { crate::backend::glommio::run } else { run };
                self.drive(epoll, inputs, run);
            }
        }
    }

    fn drive<B: Backend>(&self, backend: Result<B, StartError>, inputs: CoreInputs, run: Run<M, B>) {
        let setup = &self.plan.setup;
        let jobs = || {
            let is_shard = Some(inputs.core) != self.quorum;
            Jobs::start(inputs.core.0, is_shard, &setup.disk, inputs.inbox.clone(), self.node_pools.clone())
                .map_err(StartError::Thread)
        };
        let resources = backend.and_then(|backend| Ok((backend, jobs()?)));
        let (init_result, resources) = match resources {
            Ok(resources) => (Ok(()), Some(resources)),
            Err(error) => (Err(error), None),
        };
        let channels = Channels::new(inputs.core, &self.wiring);
        let _ = inputs.init_sender.send(init_result);
        let may_run = self.start_signal.wait_for_signal();
        match resources {
            Some((backend, jobs)) if may_run => self.run(backend, jobs, channels, inputs, run),
            // Dropped only after the other cores have received the start signal too.
            resources => {
                self.ended.end(inputs.core);
                drop(resources);
            }
        }
    }

    fn run<B: Backend>(
        &self,
        backend: B,
        jobs: Jobs,
        mut channels: Channels,
        inputs: CoreInputs,
        run: Run<M, B>,
    ) {
        let core = inputs.core;
        let setup = &self.plan.setup;
        channels.connect(&self.wiring);
        sys::thread::run_as_soon_as_awake();
        self.closer.close_for_this_thread();
        dialer::run_attempts_of_this_thread_on(&self.plan.cpus.handshakes);
        let machine = (self.plan.machine)(CoreContext {
            core,
            shards: setup.shards,
            quorum: self.quorum,
            now: clock::now(),
            seed: RandomState::new().hash_one(core.0),
            disk: setup.disk.clone(),
        });
        // Spinning needs a backend that can see events without a system call.
        let spins = self.has_spare_cpu && B::PEEKS && Some(core) != self.quorum;
        let spin = if spins { setup.tuning.spin } else { Duration::ZERO };
        let notify = setup.notify.clone();
        let log = Box::new(move |line: LogLine| notify(core, line.into()));
        let mut files = Files::new(setup.disk.clone(), setup.tuning.slowness, log);
        // The quorum's core sends the heartbeats and runs the watchdog, so no disk may block it.
        files.set_offload(if Some(core) == self.quorum { Offload::All } else { setup.offload() });
        files.set_inline_write(machine.inline_write());
        let mut running = Loop::new(Parts {
            machine,
            backend,
            sockets: Sockets::new(
                Buffers::expiring(self.budget.clone()),
                self.limits.clone(),
                self.releases.clone(),
                inputs.load,
                CloseLog::new(setup.notify.clone()),
            ),
            files,
            channels,
            jobs,
            tls: setup.tls.clone(),
            remote_store: setup.remote_store.clone(),
            inbox: inputs.inbox,
            hosts: Arc::clone(&self.hosts),
            stats: inputs.stats,
            notify: self.notify(),
            quorum: self.quorum,
            spin,
        });
        running.sockets.schedule.measures_costs = setup.tuning.measures_costs;
        if let Err(error) = run(&mut running) {
            let text = format!("the event loop failed on core {}: {error}", core.0);
            (setup.notify)(core, Notice::Fatal(text.into()));
        }
        self.ended.end(core);
    }

    /// Returns a callback that forwards notices, and passes those that concern it to the acceptor.
    fn notify(&self) -> Notify {
        let outer = self.plan.setup.notify.clone();
        let controls = self.controls.clone();
        Arc::new(move |core, notice| {
            match &notice {
                Notice::Listening(on) => {
                    controls.is_listening.store(*on, Ordering::Release);
                    controls.bell.raise();
                }
                Notice::Ready => {
                    controls.is_ready.store(true, Ordering::Release);
                    return controls.bell.raise();
                }
                Notice::Configured(configured) => controls.configure((**configured).clone()),
                Notice::Log(_) | Notice::LogLevel(_) | Notice::Stopped | Notice::Fatal(_) => {}
            }
            outer(core, notice);
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::disk::RealDisk;

    #[test]
    fn slow_requests_may_take_an_eighth_of_the_memory_unless_queued_max_request_bytes_is_set() {
        const MIB: u64 = 1 << 20;
        let mut setup = Setup::new(Arc::new(RealDisk::default()), Arc::new(|_, _| {}));
        assert_eq!(request_memory(&setup, 24_000 * MIB), (256 * MIB, 100 * MIB, 2_644 * MIB));
        assert_eq!(request_memory(&setup, 1_000 * MIB), (256 * MIB, 100 * MIB, 0));
        setup.queued_request_bytes_max = Some(200 * MIB);
        assert_eq!(request_memory(&setup, 24_000 * MIB), (200 * MIB, 100 * MIB, 0));
    }

    #[test]
    fn default_request_budget_is_at_most_a_third_of_the_memory_limit() {
        let setup = Setup::new(Arc::new(RealDisk::default()), Arc::new(|_, _| {}));
        assert_eq!(request_memory(&setup, 240 << 20), (80 << 20, 80 << 20, 0));
    }
}
