//! Thread scheduling and process limits: priority, CPU affinity, descriptors and locked memory.

use std::mem;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use rustix::process::{Resource, Rlimit};
use rustix::thread::gettid;

use crate::cpus::{self, NUMBERS_END, Usable};

/// Ignores poisoning, since a panic ends the process.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Lowers the priority of the calling thread; on Linux niceness belongs to the thread.
pub fn set_low_priority(nice: i32) {
    let _ = rustix::process::setpriority_process(Some(gettid()), nice);
}

/// The first version of the kernel's `sched_attr`, for `sched_setattr`.
#[repr(C)]
#[derive(Default)]
struct Scheduling {
    size: u32,
    policy: u32,
    flags: u64,
    nice: i32,
    priority: u32,
    runtime: u64,
    deadline: u64,
    period: u64,
}

/// The shortest time slice that the kernel allows.
const SLICE_NS: u64 = 100_000;

/// Lets the calling thread preempt threads with a longer time slice when it wakes; otherwise it could wait
/// for milliseconds. Its CPU share is unchanged. Kernels before 6.12 ignore this.
pub fn run_as_soon_as_awake() {
    schedule(libc::SCHED_OTHER, 0, SLICE_NS);
}

/// For a thread that computes for milliseconds on a CPU that it may share with a core. It preempts no thread
/// when it wakes, and yields the CPU soon. It still gets a tenth of the CPU if the core never sleeps.
pub fn run_in_background() {
    schedule(libc::SCHED_BATCH, 10, SLICE_NS * 3 / 2);
}

/// Like [`run_in_background`], without a change of niceness.
pub fn run_in_short_slices() {
    schedule(libc::SCHED_BATCH, 0, SLICE_NS * 3 / 2);
}

/// The calling thread preempts no thread when it wakes, and keeps its share of the time.
pub fn run_without_preempting() {
    schedule(libc::SCHED_BATCH, 0, 0);
}

fn schedule(policy: i32, nicer: i32, slice_ns: u64) {
    let mut scheduling = Scheduling::default();
    let size = size_of::<Scheduling>() as u32;
    // SAFETY: the kernel writes at most the size given.
    let got = unsafe { libc::syscall(libc::SYS_sched_getattr, 0, &raw mut scheduling, size, 0) };
    // Real-time policies have no such time slices.
    if got == 0 && scheduling.policy == libc::SCHED_OTHER as u32 {
        scheduling.policy = policy as u32;
        scheduling.nice += nicer;
        scheduling.runtime = slice_ns;
        // SAFETY: the kernel reads only the size recorded in the structure.
        unsafe { libc::syscall(libc::SYS_sched_setattr, 0, &raw const scheduling, 0) };
    }
}

/// A set of CPUs for the kernel. `cpu_set_t` ends at 1024, which the kernel rejects on a machine that may
/// have more.
type CpuMask = [libc::c_ulong; NUMBERS_END / WORD_BITS];
const WORD_BITS: usize = libc::c_ulong::BITS as usize;

/// The CPUs this process may run on, by number.
pub fn usable_cpus() -> Vec<usize> {
    let mut mask: CpuMask = [0; _];
    // SAFETY: the kernel writes at most the size given.
    if unsafe { libc::sched_getaffinity(0, size_of::<CpuMask>(), mask.as_mut_ptr().cast()) } != 0 {
        return Vec::new();
    }
    (0..NUMBERS_END).filter(|cpu| mask[cpu / WORD_BITS] >> (cpu % WORD_BITS) & 1 == 1).collect()
}

/// The available CPU time, in CPUs: the number of usable CPUs, or the container's quota if that is lower.
pub fn cpu_count() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZeroUsize::get)
}

/// The CPUs and CPU time available to this process.
pub fn usable() -> Usable {
    let list =
        |name: &str| cpus::parse(&std::fs::read_to_string(format!("/sys/devices/system/cpu/{name}")).ok()?);
    let cpus = usable_cpus();
    let siblings = cpus.iter().filter_map(|cpu| list(&format!("cpu{cpu}/topology/thread_siblings_list")));
    let siblings = siblings.filter(|threads| threads.len() > 1).collect();
    let isolated = list("isolated").unwrap_or_default();
    let is_own = list("online").is_some_and(|online| cpus::is_own(&cpus, &online, &isolated));
    let is_assigned = is_own && !is_pod_without_cpu_limit();
    let slowness = topology::sysfs::slowness(Path::new("/"), &cpus);
    Usable { cpus, time: cpu_count(), is_assigned, siblings, slowness }
}

/// A pod without a CPU limit does not own its CPU set, even if the set lacks some of the host's CPUs: the
/// kubelet's static policy gives all such pods the same shared pool.
#[must_use]
pub fn is_pod_without_cpu_limit() -> bool {
    std::env::var_os("KUBERNETES_SERVICE_HOST").is_some() && cpu_quota().is_none()
}

/// The CPU limit of the process's cgroup, in CPUs. A privileged container sees the host's cgroups, whose root
/// has none.
#[must_use]
pub fn cpu_quota() -> Option<f64> {
    let cgroups = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    cpus::quota(&cgroups, |path| std::fs::read_to_string(Path::new("/sys/fs/cgroup").join(path)).ok())
}

/// Keeps the calling thread, and those it starts from now on, on these CPUs.
///
/// An empty list changes nothing. Nor does one whose CPUs have all been removed from the process.
pub fn set_affinity(cpus: &[usize]) {
    set_affinity_of(0, cpus);
}

/// Like [`set_affinity`], for every thread of the process but the caller.
pub fn set_affinity_of_other_threads(cpus: &[usize]) {
    let own = gettid().as_raw_pid();
    let tasks = std::fs::read_dir("/proc/self/task").into_iter().flatten().flatten();
    let threads: Vec<libc::pid_t> =
        tasks.filter_map(|task| task.file_name().to_str()?.parse().ok()).collect();
    // The `/proc` of another PID namespace has other ids.
    if threads.contains(&own) {
        threads.into_iter().filter(|thread| *thread != own).for_each(|thread| set_affinity_of(thread, cpus));
    }
}

fn set_affinity_of(thread: libc::pid_t, cpus: &[usize]) {
    if cpus.is_empty() {
        return;
    }
    let mut mask: CpuMask = [0; _];
    for cpu in cpus.iter().filter(|cpu| **cpu < NUMBERS_END) {
        mask[cpu / WORD_BITS] |= 1 << (cpu % WORD_BITS);
    }
    // SAFETY: the kernel reads the size given.
    unsafe { libc::sched_setaffinity(thread, size_of::<CpuMask>(), mask.as_ptr().cast()) };
}

/// Gives each later thread an arena of glibc's allocator, so that a shard reuses no memory that a thread on
/// another NUMA node has touched. The default is eight arenas per CPU, and a node with many disks has more
/// threads. It has no effect once the process has ten arenas.
pub fn allow_an_arena_per_thread() {
    let is_configured = std::env::var_os("MALLOC_ARENA_MAX").is_some()
        || std::env::var("GLIBC_TUNABLES").is_ok_and(|all| all.contains("arena_max"));
    if !is_configured {
        #[cfg(target_env = "gnu")]
        // SAFETY: the call takes two integers.
        unsafe {
            libc::mallopt(libc::M_ARENA_MAX, 4_096);
        }
    }
}

/// What the calling thread has used so far.
#[derive(Clone, Copy)]
pub struct Usage {
    pub cpu_ns: u64,
    /// Includes being throttled by a CPU quota.
    pub preemptions_count: u64,
}

pub fn usage() -> Usage {
    // The CPU time of `getrusage` is only as recent as the last timer tick.
    Usage { cpu_ns: cpu_time().as_nanos() as u64, preemptions_count: resource_usage().ru_nivcsw as u64 }
}

/// How often the calling thread has slept in the kernel. Being preempted or throttled by a CPU quota does not
/// count.
pub fn sleep_count() -> u64 {
    resource_usage().ru_nvcsw as u64
}

fn resource_usage() -> libc::rusage {
    // SAFETY: an all-zero rusage is valid.
    let mut usage: libc::rusage = unsafe { mem::zeroed() };
    // SAFETY: the kernel fills one rusage.
    unsafe { libc::getrusage(libc::RUSAGE_THREAD, &raw mut usage) };
    usage
}

/// The CPU time of the calling thread.
pub fn cpu_time() -> std::time::Duration {
    std::time::Duration::from_nanos(clock_ns(libc::CLOCK_THREAD_CPUTIME_ID))
}

/// Reads one of the kernel's clocks. A time before 1970 counts as 0.
#[inline]
pub fn clock_ns(clock: libc::clockid_t) -> u64 {
    // SAFETY: an all-zero timespec is valid.
    let mut time: libc::timespec = unsafe { mem::zeroed() };
    // SAFETY: the kernel fills one timespec.
    unsafe { libc::clock_gettime(clock, &raw mut time) };
    u64::try_from(time.tv_sec).map_or(0, |seconds| seconds.wrapping_mul(1_000_000_000) + time.tv_nsec as u64)
}

/// Raises the soft limit of open descriptors to the hard limit, and returns the resulting limit.
pub fn raise_descriptor_limit() -> u64 {
    raise_limit(Resource::Nofile).unwrap_or(u64::MAX)
}

/// Raises the soft limit of locked memory to the hard limit. Some kernels charge rings against it.
pub fn raise_locked_memory_limit() {
    raise_limit(Resource::Memlock);
}

/// Returns the resulting soft limit, if there is one.
fn raise_limit(resource: Resource) -> Option<u64> {
    let limit = rustix::process::getrlimit(resource);
    let raised = Rlimit { current: limit.maximum, ..limit };
    let is_raised = raised != limit && rustix::process::setrlimit(resource, raised).is_ok();
    if is_raised { raised.current } else { limit.current }
}
