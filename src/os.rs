//! The few calls of the operating system that the standard library has no safe name for: record locks, signal masks,
//! sending a signal, settings of the allocator. Everything unsafe of this crate is here.
//!
//! Invariant: every function is safe to call from any thread, with any argument.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::time::Duration;

/// Has large pieces of memory go back to the system as soon as they are free. By itself the allocator keeps up to 32 MiB of
/// such for each thread, once one of that size was freed.
pub fn return_large_memory() {
    #[cfg(target_env = "gnu")]
    {
        /// Free bytes at an arena's end that are kept; the crate has no name for it.
        const M_TRIM_THRESHOLD: libc::c_int = -1;
        // SAFETY: the calls take two integers each, and refuse what they do not know.
        unsafe {
            libc::mallopt(libc::M_MMAP_THRESHOLD, 1 << 20);
            libc::mallopt(M_TRIM_THRESHOLD, 1 << 20);
        }
    }
}

/// Takes a write lock on the whole file by fcntl, as a JVM does; false when another process has it.
///
/// The lock belongs to this process and this file: closing *any* descriptor of the file gives it up, so the file must not
/// be opened a second time while the lock is wanted.
pub fn try_lock(file: &File) -> io::Result<bool> {
    // SAFETY: `flock` is a plain C struct for which all zeros are valid.
    let mut lock: libc::flock = unsafe { std::mem::zeroed() };
    lock.l_type = libc::F_WRLCK as libc::c_short;
    lock.l_whence = libc::SEEK_SET as libc::c_short;
    // SAFETY: the descriptor is open for as long as `file` is borrowed, and `lock` outlives the call.
    if unsafe { libc::fcntl(file.as_raw_fd(), libc::F_SETLK, &raw const lock) } == 0 {
        return Ok(true);
    }
    match io::Error::last_os_error() {
        e if matches!(e.raw_os_error(), Some(libc::EACCES | libc::EAGAIN)) => Ok(false),
        e => Err(e),
    }
}

/// Whether another process holds the lock that [`try_lock`] takes. Takes nothing, and needs a file that is open for reading.
pub fn is_locked(file: &File) -> io::Result<bool> {
    // SAFETY: `flock` is a plain C struct for which all zeros are valid.
    let mut lock: libc::flock = unsafe { std::mem::zeroed() };
    lock.l_type = libc::F_WRLCK as libc::c_short;
    lock.l_whence = libc::SEEK_SET as libc::c_short;
    // SAFETY: the descriptor is open for as long as `file` is borrowed, and `lock` outlives the call.
    if unsafe { libc::fcntl(file.as_raw_fd(), libc::F_GETLK, &raw mut lock) } == 0 {
        return Ok(lock.l_type != libc::F_UNLCK as libc::c_short);
    }
    Err(io::Error::last_os_error())
}

/// Blocks the signals that ask for an end, in this thread and those it starts from now on. A hangup that the caller
/// had ignored (`nohup`) stays ignored.
pub fn block_end_signals() {
    let set = end_signals();
    // SAFETY: `set` is initialised and outlives the call; the old mask is not asked for.
    unsafe { libc::pthread_sigmask(libc::SIG_BLOCK, &raw const set, std::ptr::null_mut()) };
}

/// Waits for one of the signals that `block_end_signals` blocked, and returns its number.
pub fn wait_for_end_signal() -> i32 {
    let set = end_signals();
    let mut signal = 0;
    loop {
        // SAFETY: `set` is initialised and `signal` is a valid place for the answer.
        if unsafe { libc::sigwait(&raw const set, &raw mut signal) } == 0 {
            return signal;
        }
    }
}

/// Has the process that this starts get SIGTERM when the calling thread ends, however it does.
pub fn end_with_parent(command: &mut std::process::Command) {
    use std::os::unix::process::CommandExt;
    // SAFETY: between fork and exec there is one system call, which involves no memory.
    unsafe {
        command.pre_exec(|| match libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGTERM as libc::c_ulong) {
            0 => Ok(()),
            _ => Err(io::Error::last_os_error()),
        });
    }
}

fn end_signals() -> libc::sigset_t {
    // SAFETY: zeroed sets are what sigemptyset expects to initialise; the calls get valid signal numbers; the old
    // action is read into a struct for which all zeros are valid.
    unsafe {
        let mut set: libc::sigset_t = std::mem::zeroed();
        libc::sigemptyset(&raw mut set);
        libc::sigaddset(&raw mut set, libc::SIGTERM);
        libc::sigaddset(&raw mut set, libc::SIGINT);
        let mut hangup: libc::sigaction = std::mem::zeroed();
        libc::sigaction(libc::SIGHUP, std::ptr::null(), &raw mut hangup);
        if hangup.sa_sigaction != libc::SIG_IGN {
            libc::sigaddset(&raw mut set, libc::SIGHUP);
        }
        set
    }
}

/// Asks a process to end.
pub fn terminate(pid: i32) -> io::Result<()> {
    // SAFETY: no memory is involved.
    if unsafe { libc::kill(pid, libc::SIGTERM) } == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// How many seconds the clocks of this machine's place were ahead of UTC then.
pub fn seconds_east(second: i64) -> i64 {
    // SAFETY: all zeros are valid for `tm`; both places outlive the call, which writes nothing else.
    unsafe {
        let mut local: libc::tm = std::mem::zeroed();
        let second = second as libc::time_t;
        if libc::localtime_r(&raw const second, &raw mut local).is_null() {
            0
        } else {
            local.tm_gmtoff as i64
        }
    }
}

/// Names this run of the operating system; empty where it has no name.
pub fn boot_id() -> String {
    let id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    id.trim().to_owned()
}

/// The user this process acts as.
pub fn user_id() -> u32 {
    // SAFETY: no memory is involved.
    unsafe { libc::geteuid() }
}

/// The name of this machine, which clients are told where a listener names no host.
pub fn host_name() -> String {
    let mut name = [0u8; 256];
    // SAFETY: the buffer is as long as is said, and the call writes nothing beyond.
    let said = unsafe { libc::gethostname(name.as_mut_ptr().cast(), name.len()) };
    let len = name.iter().position(|byte| *byte == 0).unwrap_or(name.len());
    match std::str::from_utf8(&name[..len]) {
        Ok(name) if said == 0 && !name.is_empty() => name.to_string(),
        _ => "localhost".to_string(),
    }
}
/// Processor time that this process has had, threads that have ended included.
pub fn processor_time() -> Duration {
    let mut used = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the call writes to the place that it is given, which lives as long as the call.
    let failed = unsafe { libc::clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &raw mut used) };
    if failed == 0 { Duration::new(used.tv_sec as u64, used.tv_nsec as u32) } else { Duration::ZERO }
}
