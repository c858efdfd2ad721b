//! What a thread asks of the scheduler, and what the process may have: priority, CPUs, descriptors, locked
//! memory.

use std::io;
use std::mem;

use super::check;
use crate::cpus::{self, NUMBERS_END, Usable};

/// Lowers the priority of the calling thread; on Linux niceness belongs to the thread.
pub fn set_low_priority(nice: i32) {
    // SAFETY: plain calls without pointers.
    let thread = unsafe { libc::syscall(libc::SYS_gettid) };
    // SAFETY: as above.
    unsafe { libc::setpriority(libc::PRIO_PROCESS, thread as libc::id_t, nice) };
}

/// How the kernel is told of a thread's scheduling (`sched_setattr`, first version).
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

/// The shortest slice there is, in nanoseconds.
const SLICE_NS: u64 = 100_000;

/// Has the calling thread run as soon as it wakes, before threads that are in the middle of a longer slice:
/// otherwise it may wait milliseconds for a neighbour's to end. It gets no more time than before. Kernels
/// before 6.12 take no notice.
pub fn run_as_soon_as_awake() {
    schedule(libc::SCHED_OTHER, 0, SLICE_NS);
}

/// For a thread that computes for milliseconds on a CPU that it may share with a core: it preempts no thread
/// when it wakes, and gives it back soon. Beside a core that never sleeps it still gets a tenth of the time.
pub fn run_in_background() {
    schedule(libc::SCHED_BATCH, 10, SLICE_NS * 3 / 2);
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
    // A real-time policy knows no slices of this kind.
    if got == 0 && scheduling.policy == libc::SCHED_OTHER as u32 {
        scheduling.policy = policy as u32;
        scheduling.nice += nicer;
        scheduling.runtime = slice_ns;
        // SAFETY: the kernel reads the size that stands in the structure.
        unsafe { libc::syscall(libc::SYS_sched_setattr, 0, &raw const scheduling, 0) };
    }
}

/// A set of CPUs for the kernel. `cpu_set_t` ends at 1024, which the kernel rejects on a machine that may
/// have more.
type CpuMask = [libc::c_ulong; NUMBERS_END / WORD_BITS];
const WORD_BITS: usize = libc::c_ulong::BITS as usize;

/// The CPUs this process may run on, by number.
fn usable_cpus() -> Vec<usize> {
    let mut mask: CpuMask = [0; _];
    // SAFETY: the kernel writes at most the size given.
    if unsafe { libc::sched_getaffinity(0, size_of::<CpuMask>(), mask.as_mut_ptr().cast()) } != 0 {
        return Vec::new();
    }
    (0..NUMBERS_END).filter(|cpu| mask[cpu / WORD_BITS] >> (cpu % WORD_BITS) & 1 == 1).collect()
}

/// How many CPUs' worth of time this process may have: the usable ones, or less where a container's quota
/// says so.
pub fn cpu_count() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZeroUsize::get)
}

/// What of the machine this process may use.
pub fn usable() -> Usable {
    let list =
        |name: &str| cpus::parse(&std::fs::read_to_string(format!("/sys/devices/system/cpu/{name}")).ok()?);
    let cpus = usable_cpus();
    let siblings = cpus.iter().filter_map(|cpu| list(&format!("cpu{cpu}/topology/thread_siblings_list")));
    let siblings = siblings.filter(|threads| threads.len() > 1).collect();
    let is_assigned = list("online").is_some_and(|online| online != cpus) && !is_pod_without_cpu_limit();
    Usable { cpus, time: cpu_count(), is_assigned, siblings }
}

/// Such a pod's CPU set is not its own even if it lacks some of the host's CPUs: the kubelet's static policy
/// gives all such pods the same shared pool.
#[must_use]
pub fn is_pod_without_cpu_limit() -> bool {
    let quota = |name: &str| std::fs::read_to_string(format!("/sys/fs/cgroup/{name}"));
    std::env::var_os("KUBERNETES_SERVICE_HOST").is_some()
        && !quota("cpu.max")
            .or_else(|_| quota("cpu/cpu.cfs_quota_us"))
            .is_ok_and(|text| cpus::is_quota(&text))
}

/// Keeps the calling thread, and those it starts from now on, on these CPUs.
pub fn set_affinity(cpus: &[usize]) -> io::Result<()> {
    let mut mask: CpuMask = [0; _];
    for cpu in cpus.iter().filter(|cpu| **cpu < NUMBERS_END) {
        mask[cpu / WORD_BITS] |= 1 << (cpu % WORD_BITS);
    }
    // SAFETY: the kernel reads the size given.
    check(unsafe { libc::sched_setaffinity(0, size_of::<CpuMask>(), mask.as_ptr().cast()) as isize })
        .map(drop)
}

/// How often the calling thread has slept in the kernel. Being preempted or throttled by a CPU quota does not
/// count.
pub fn sleep_count() -> u64 {
    // SAFETY: an all-zero rusage is valid.
    let mut usage: libc::rusage = unsafe { mem::zeroed() };
    // SAFETY: the kernel fills one rusage.
    unsafe { libc::getrusage(libc::RUSAGE_THREAD, &raw mut usage) };
    usage.ru_nvcsw as u64
}

/// The CPU time of the calling thread.
pub fn cpu_time() -> std::time::Duration {
    // SAFETY: an all-zero timespec is valid.
    let mut time: libc::timespec = unsafe { mem::zeroed() };
    // SAFETY: the kernel fills one timespec.
    unsafe { libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &raw mut time) };
    std::time::Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// Raises the limit of open descriptors as far as it may go; says where it stands then.
pub fn raise_descriptor_limit() -> u64 {
    raise_limit(libc::RLIMIT_NOFILE as _).unwrap_or(1024)
}

/// Raises the limit of locked memory, against which some kernels count rings, as far as it may go.
pub fn raise_locked_memory_limit() {
    raise_limit(libc::RLIMIT_MEMLOCK as _);
}

fn raise_limit(resource: u8) -> Option<u64> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the kernel fills one rlimit.
    if unsafe { libc::getrlimit(resource.into(), &raw mut limit) } != 0 {
        return None;
    }
    if limit.rlim_cur < limit.rlim_max {
        let wanted = libc::rlimit { rlim_cur: limit.rlim_max, rlim_max: limit.rlim_max };
        // SAFETY: the kernel reads one rlimit.
        if unsafe { libc::setrlimit(resource.into(), &raw const wanted) } == 0 {
            return Some(wanted.rlim_cur);
        }
    }
    Some(limit.rlim_cur)
}
