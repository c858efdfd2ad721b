//! Jobs: long computations and file work of several steps, on threads of their own in several job queues.
//!
//! Each core has a thread for *Compute* and one for *File*; *Large*, *Failover* and *Long* are node-wide
//! pools. So a validation that a client waits for is never delayed by a sync, nor a failover by a compaction
//! or a deletion. The threads of a *Sasl* or *Probe* queue start with its first job.
//!
//! If the log dirs are on several devices, each device has its own *File* threads and its own two pools, so
//! that a disk that hangs delays only its own jobs. The common queues then keep the jobs that name no log
//! dir. The devices divide about one *File* thread per shard, and a shard always uses the same of a device.
//!
//! Invariants:
//! - every job produces exactly one `JobDone`, which is empty if the job was cancelled before it started;
//! - a queue with one thread runs its jobs in the order of [`FileOrder`];
//! - a panic in a job aborts the process, since the job's data is in an unknown state.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use broker::messages::file_order::FileOrder;
use broker::messages::job::{Job, JobQueue};
use broker::node::activity::{DirActivity, InFlight, Operation};
use protocol::compress::Scratch;
use storage::Disk;

use crate::cpus::ThreadCpus;
use crate::files::disk;
use crate::inbox::{Command, Inbox};
use crate::setup::LogDirSetup;
use crate::sys;
use crate::workers::{Tasks, Workers};

/// The niceness of file threads and of the long pool, relative to a core.
const FILE_NICE: i32 = 5;
/// A long job holds file system locks that appends and rolls need, so saturated shards must not starve it.
const LONG_NICE: i32 = 8;
/// A client waits for a large request, so it gets more of a saturated CPU than a long job.
const LARGE_NICE: i32 = 4;
/// So many shards can wait for their syncs on one device at the same time.
const FILE_THREADS_MIN: usize = 4;
const LONG_CPUS_MAX: usize = 32;
/// While one thread waits for a JWKS, the other validates tokens.
const SASL_THREADS_COUNT: usize = 2;

struct QueuedJob {
    queue: JobQueue,
    job: Job,
    inbox: Arc<Inbox>,
    /// The core's epoch at submission. Cancelling bumps the epoch.
    epoch: u64,
    current: Arc<AtomicU64>,
    in_flight: Option<InFlight>,
}

type Pool = Workers<QueuedJob>;

/// Starts `count` threads with niceness `nice`. They run on `cpus`, or on the caller's CPUs if that is empty.
fn start_pool(name: &str, count: usize, nice: i32, cpus: &[usize], disk: &Arc<dyn Disk>) -> io::Result<Pool> {
    let mut pool = Pool::new();
    for _ in 0..count {
        let cpus = cpus.to_vec();
        let disk = Arc::clone(disk);
        pool.spawn(name.to_owned(), move |tasks| {
            sys::thread::set_affinity(&cpus);
            if count == 1 { work(ordered(tasks), nice, &*disk) } else { work(tasks, nice, &*disk) }
        })?;
    }
    Ok(pool)
}

/// The jobs of a queue with one thread. The thread sorts them itself, so that no shard takes a lock.
fn ordered(tasks: Tasks<QueuedJob>) -> impl Iterator<Item = QueuedJob> {
    let mut order = FileOrder::default();
    std::iter::from_fn(move || {
        tasks.wait_and_drain().for_each(|queued| order.push(queued.queue, queued));
        order.pop()
    })
}

/// The pools that all cores share.
pub struct NodePools {
    cpus: ThreadCpus,
    large: Pool,
    common: SharedPools,
    of_devices: Vec<SharedPools>,
    /// The shards' *File* queues, in the order of `of_devices`.
    files_of_devices: Vec<Vec<Pool>>,
    /// For each log dir, its index in `of_devices`.
    dirs: Vec<(Option<usize>, Arc<DirActivity>)>,
}

struct SharedPools {
    failover: Pool,
    long: Pool,
}

impl NodePools {
    /// `devices` are those that get queues of their own. They divide the CPUs among them.
    pub fn start(
        disk: &Arc<dyn Disk>,
        cpus: ThreadCpus,
        cpus_count: usize,
        log_dirs: &[LogDirSetup],
        devices: &[u64],
        shards: u16,
    ) -> io::Result<Arc<Self>> {
        let cpus_count = if cpus.jobs.is_empty() { cpus_count } else { cpus_count.min(cpus.jobs.len()) };
        // Long jobs get a thread for each CPU, and one more for a job that waits for a disk.
        let start = |suffix: String, count: usize| {
            let failover = format!("jobs-failover{suffix}");
            let long = format!("jobs-long{suffix}");
            io::Result::Ok(SharedPools {
                failover: start_pool(&failover, 1 + count.div_ceil(4), FILE_NICE, &cpus.jobs, disk)?,
                long: start_pool(&long, 1 + count.clamp(1, LONG_CPUS_MAX), LONG_NICE, &cpus.jobs, disk)?,
            })
        };
        let common = start(String::new(), cpus_count)?;
        // Each shard may have a read-only request here, and its coordinators should not wait behind it.
        let large_count = 2 + cpus_count.min(usize::from(shards)).min(LONG_CPUS_MAX);
        let large = start_pool("jobs-large", large_count, LARGE_NICE, &cpus.jobs, disk)?;
        let of_devices =
            (0..devices.len()).map(|index| start(format!("-{index}"), cpus_count.div_ceil(devices.len())));
        let of_devices = of_devices.collect::<io::Result<_>>()?;
        let shards = usize::from(shards);
        let files_of_device = |device| {
            let start =
                |index| start_pool(&format!("files-{index}-{device}"), 1, FILE_NICE, &cpus.jobs, disk);
            (0..shards.div_ceil(devices.len()).max(shards.min(FILE_THREADS_MIN))).map(start).collect()
        };
        let files_of_devices = (0..devices.len()).map(files_of_device).collect::<io::Result<_>>()?;
        let dirs = log_dirs.iter().map(|dir| {
            (devices.iter().position(|device| Some(*device) == dir.device), Arc::clone(&dir.activity))
        });
        Ok(Arc::new(Self { cpus, large, common, of_devices, files_of_devices, dirs: dirs.collect() }))
    }
}

/// A core's job queues.
pub struct Jobs {
    compute: Pool,
    files: Pool,
    /// `None` on the quorum's core, whose file jobs must not wait for those of a shard.
    shard: Option<usize>,
    node: Arc<NodePools>,
    on_demand: Vec<(JobQueue, Pool)>,
    disk: Arc<dyn Disk>,
    inbox: Arc<Inbox>,
    epoch: Arc<AtomicU64>,
    running: usize,
}

impl Jobs {
    /// Starts a core's job threads. Job results go to `inbox`.
    pub fn start(
        core: u16,
        is_shard: bool,
        disk: &Arc<dyn Disk>,
        inbox: Arc<Inbox>,
        node: Arc<NodePools>,
    ) -> io::Result<Self> {
        Ok(Self {
            shard: is_shard.then_some(usize::from(core)),
            compute: start_pool(&format!("compute-{core}"), 1, 0, &node.cpus.jobs, disk)?,
            files: start_pool(&format!("files-{core}"), 1, FILE_NICE, &node.cpus.core_jobs, disk)?,
            node,
            on_demand: Vec::new(),
            disk: Arc::clone(disk),
            inbox,
            epoch: Arc::default(),
            running: 0,
        })
    }

    pub fn run(&mut self, queue: JobQueue, dir: Option<u16>, job: Job) {
        self.running += 1;
        let epoch = self.epoch.load(Ordering::Relaxed);
        let dir = dir.and_then(|dir| self.node.dirs.get(usize::from(dir)));
        let is_file =
            matches!(queue, JobQueue::File | JobQueue::BackgroundFile(_) | JobQueue::AwaitedFile(_));
        let in_flight = dir.filter(|_| is_file).map(|(_, activity)| activity.begin(Operation::Job));
        let inbox = Arc::clone(&self.inbox);
        let current = Arc::clone(&self.epoch);
        let queued = QueuedJob { queue, job, inbox, epoch, current, in_flight };
        let device = dir.and_then(|(device, _)| *device);
        let pools = device.map_or(&self.node.common, |device| &self.node.of_devices[device]);
        match queue {
            JobQueue::Compute if device.is_none() => self.compute.put(queued),
            JobQueue::File | JobQueue::BackgroundFile(_) | JobQueue::AwaitedFile(_) => {
                match device.map(|it| &self.node.files_of_devices[it]).zip(self.shard) {
                    Some((queues, shard)) => queues[shard % queues.len()].put(queued),
                    None => self.files.put(queued),
                }
            }
            JobQueue::Compute | JobQueue::Failover => pools.failover.put(queued),
            JobQueue::Large => self.node.large.put(queued),
            JobQueue::Long => pools.long.put(queued),
            JobQueue::Sasl(_) | JobQueue::Probe(_) => {
                if self.on_demand.iter().all(|(known, _)| *known != queue) {
                    let ThreadCpus { jobs, core_jobs, .. } = &self.node.cpus;
                    let started = match queue {
                        JobQueue::Probe(_) => start_pool("jobs-probe", 1, 0, jobs, &self.disk),
                        _ => start_pool("jobs-sasl", SASL_THREADS_COUNT, FILE_NICE, core_jobs, &self.disk),
                    };
                    self.on_demand.extend(started.map(|pool| (queue, pool)));
                }
                let pool = self.on_demand.iter().find(|(known, _)| *known == queue);
                pool.map_or(&self.node.common.long, |(_, pool)| pool).put(queued);
            }
        }
    }

    pub fn on_completed(&mut self) {
        self.running -= 1;
    }

    /// Cancels the jobs that have not started.
    pub fn cancel(&mut self) {
        self.epoch.fetch_add(1, Ordering::Relaxed);
    }

    /// The number of queued and running jobs.
    pub fn count(&self) -> usize {
        self.running
    }
}

impl Drop for Jobs {
    fn drop(&mut self) {
        self.cancel();
        // These jobs write no logs, and shutdown must not wait for an identity provider, a KDC or a probe.
        self.on_demand.iter_mut().for_each(|(_, pool)| pool.detach());
    }
}

/// Aborts the process if it is dropped during a panic.
struct AbortOnPanic;

impl Drop for AbortOnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            std::process::abort();
        }
    }
}

fn work(tasks: impl Iterator<Item = QueuedJob>, nice: i32, disk: &dyn Disk) {
    let _guard = AbortOnPanic;
    if matches!(nice, LONG_NICE | LARGE_NICE) {
        // Niceness alone lets a job finish its time slice while a woken thread waits.
        sys::thread::run_in_short_slices();
    }
    if nice == LONG_NICE {
        disk::gate_this_thread();
    }
    if nice > 0 {
        sys::thread::set_low_priority(nice);
    } else {
        sys::thread::run_as_soon_as_awake();
    }
    let mut scratch = Scratch::new();
    for QueuedJob { job, inbox, epoch, current, in_flight, .. } in tasks {
        let before = sys::thread::cpu_time();
        let result = (current.load(Ordering::Relaxed) == epoch).then(|| job(disk, &mut scratch));
        drop(in_flight);
        inbox.put(Command::JobDone(result, sys::thread::cpu_time().saturating_sub(before)));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{RwLock, mpsc};
    use std::time::Duration;

    use broker::messages::job::JobResult;

    use super::*;
    use crate::backend::Bell;
    use crate::files::disk::RealDisk;

    #[test]
    fn jobs_that_hang_on_one_device_count_as_its_activity_and_delay_no_other_job() {
        const QUEUES: [JobQueue; 4] = [JobQueue::Compute, JobQueue::File, JobQueue::Failover, JobQueue::Long];
        let disk: Arc<dyn Disk> = Arc::new(RealDisk::default());
        let dirs = [7, 8].map(|device| LogDirSetup { device: Some(device), activity: Arc::default() });
        let node = NodePools::start(&disk, ThreadCpus::default(), 2, &dirs, &[7, 8], 1).unwrap();
        let mut jobs = Jobs::start(0, true, &disk, Inbox::new(Arc::new(Bell::new().unwrap())), node).unwrap();
        let gate = Arc::new(RwLock::new(()));
        let _closed = gate.write().unwrap();
        for queue in QUEUES.repeat(10) {
            let gate = Arc::clone(&gate);
            let job = move |_: &dyn Disk, _: &mut Scratch| {
                drop(gate.read());
                JobResult::Untracked
            };
            jobs.run(queue, Some(0), Box::new(job));
        }
        assert_eq!(dirs[0].activity.in_flight_count(Operation::Job), 10);
        for (queue, dir) in QUEUES.into_iter().flat_map(|queue| [(queue, Some(1)), (queue, None)]) {
            let (ran, has_run) = mpsc::channel();
            let job = move |_: &dyn Disk, _: &mut Scratch| {
                let _ = ran.send(());
                JobResult::Untracked
            };
            jobs.run(queue, dir, Box::new(job));
            assert_eq!(has_run.recv_timeout(Duration::from_mins(1)), Ok(()), "{queue:?} {dir:?}");
        }
    }

    #[test]
    fn awaited_file_job_passes_the_queued_background_jobs() {
        let disk: Arc<dyn Disk> = Arc::new(RealDisk::default());
        let node = NodePools::start(&disk, ThreadCpus::default(), 1, &[], &[], 1).unwrap();
        let mut jobs = Jobs::start(0, true, &disk, Inbox::new(Arc::new(Bell::new().unwrap())), node).unwrap();
        let gate = Arc::new(RwLock::new(()));
        let closed = gate.write().unwrap();
        let (ran, order) = mpsc::channel();
        let background = JobQueue::BackgroundFile(None);
        let queues = [JobQueue::File, background, background, JobQueue::AwaitedFile(None), background];
        for (number, queue) in queues.into_iter().enumerate() {
            let gate = Arc::clone(&gate);
            let ran = ran.clone();
            let job = move |_: &dyn Disk, _: &mut Scratch| {
                drop(gate.read());
                let _ = ran.send(number);
                JobResult::Untracked
            };
            jobs.run(queue, None, Box::new(job));
        }
        drop(closed);
        assert_eq!(queues.map(|_| order.recv_timeout(Duration::from_mins(1)).unwrap()), [0, 3, 1, 2, 4]);
    }

    #[test]
    fn file_threads_grow_with_shards_plus_devices() {
        let disk: Arc<dyn Disk> = Arc::new(RealDisk::default());
        let node = NodePools::start(&disk, ThreadCpus::default(), 2, &[], &[1, 2, 3, 4, 5, 6], 16).unwrap();
        assert_eq!(Vec::from_iter(node.files_of_devices.iter().map(Vec::len)), [4; 6]);
    }

    #[test]
    fn concurrent_long_jobs_do_not_delay_a_failover_job() {
        let disk: Arc<dyn Disk> = Arc::new(RealDisk::default());
        let inbox = Inbox::new(Arc::new(Bell::new().unwrap()));
        let mut jobs = Jobs::start(
            0,
            true,
            &disk,
            inbox,
            NodePools::start(&disk, ThreadCpus::default(), 4, &[], &[], 1).unwrap(),
        )
        .unwrap();
        let gate = Arc::new(RwLock::new(()));
        let _closed = gate.write().unwrap();
        let (began, begins) = mpsc::channel();
        let mut run = |queue: JobQueue| {
            let gate = Arc::clone(&gate);
            let began = began.clone();
            let job = move |_: &dyn Disk, _: &mut Scratch| {
                let _ = began.send(queue);
                drop(gate.read());
                JobResult::Untracked
            };
            jobs.run(queue, None, Box::new(job));
        };
        let next = || begins.recv_timeout(Duration::from_mins(1));
        (0..10).for_each(|_| run(JobQueue::Long));
        (0..5).for_each(|_| assert_eq!(next(), Ok(JobQueue::Long)));
        run(JobQueue::Failover);
        assert_eq!(next(), Ok(JobQueue::Failover));
    }
}
