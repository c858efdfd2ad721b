//! What a thread asks of the scheduler, and what the process may have: priority, CPUs, descriptors.

use std::io;
use std::mem;

use super::check;
use crate::cpus::Usable;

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

/// Has the calling thread run as soon as it wakes, before threads that are in the middle of a longer slice: otherwise it may
/// wait milliseconds for a neighbour's to end. It gets no more time than before. Kernels before 6.12 take no notice.
pub fn run_as_soon_as_awake() {
    schedule(libc::SCHED_OTHER, 0, SLICE_NS);
}

/// For a thread that computes for milliseconds on a CPU that it may share with a core: it takes the CPU from nobody when it wakes,
/// and gives it back soon. Beside a core that never sleeps it still gets a tenth of the time.
pub fn run_in_background() {
    schedule(libc::SCHED_BATCH, 10, SLICE_NS * 3 / 2);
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

/// The CPUs this process may run on, by number.
fn usable_cpus() -> Vec<usize> {
    // SAFETY: an all-zero set is a valid, empty one.
    let mut set: libc::cpu_set_t = unsafe { mem::zeroed() };
    // SAFETY: the kernel writes at most the size given.
    if unsafe { libc::sched_getaffinity(0, size_of::<libc::cpu_set_t>(), &raw mut set) } != 0 {
        return Vec::new();
    }
    // SAFETY: the number is below the size of the set.
    (0..libc::CPU_SETSIZE as usize).filter(|&cpu| unsafe { libc::CPU_ISSET(cpu, &set) }).collect()
}

/// How many CPUs' worth of time this process may have: the usable ones, or less where a container's quota says so.
pub fn cpu_count() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZeroUsize::get)
}

/// What of the machine this process may use.
pub fn usable() -> Usable {
    Usable { cpus: usable_cpus(), time: cpu_count() }
}

/// Keeps the calling thread, and those it starts from now on, on these CPUs.
pub fn keep_on(cpus: &[usize]) -> io::Result<()> {
    // SAFETY: an all-zero set is a valid, empty one.
    let mut set: libc::cpu_set_t = unsafe { mem::zeroed() };
    for &cpu in cpus.iter().filter(|cpu| **cpu < libc::CPU_SETSIZE as usize) {
        // SAFETY: the number is below the size of the set.
        unsafe { libc::CPU_SET(cpu, &mut set) };
    }
    // SAFETY: the kernel reads the size given.
    check(unsafe { libc::sched_setaffinity(0, size_of::<libc::cpu_set_t>(), &raw const set) as isize })
        .map(drop)
}

/// Raises the limit of open descriptors as far as it may go; says where it stands then.
pub fn raise_descriptor_limit() -> u64 {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the kernel fills one rlimit.
    if unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit) } != 0 {
        return 1024;
    }
    if limit.rlim_cur < limit.rlim_max {
        let wanted = libc::rlimit { rlim_cur: limit.rlim_max, rlim_max: limit.rlim_max };
        // SAFETY: the kernel reads one rlimit.
        if unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &raw const wanted) } == 0 {
            return wanted.rlim_cur;
        }
    }
    limit.rlim_cur
}
