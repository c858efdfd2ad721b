//! System calls that the standard library lacks, such as epoll, pwritev, sendfile and CPU affinity. This is
//! the only file of the library with `unsafe`.
//!
//! It knows no protocol and keeps no state but descriptors, which it closes itself.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, IoSlice};
use std::net::TcpStream;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};

/// Readiness of descriptors, level-triggered.
#[derive(Debug)]
pub struct Epoll {
    fd: OwnedFd,
}

/// A descriptor's readiness event.
#[derive(Clone, Copy)]
#[repr(transparent)]
pub struct Ready(libc::epoll_event);

impl Ready {
    /// An empty event, to initialise the buffer of `Epoll::wait`.
    pub const NONE: Self = Self(libc::epoll_event { events: 0, u64: 0 });

    /// The token given when the descriptor was added.
    #[must_use]
    pub fn token(&self) -> usize {
        self.0.u64 as usize
    }

    /// Whether a read may return data, end of stream or an error.
    #[must_use]
    pub fn is_readable(&self) -> bool {
        self.0.events & !(libc::EPOLLOUT as u32) != 0
    }

    #[must_use]
    pub fn is_writable(&self) -> bool {
        self.0.events & libc::EPOLLOUT as u32 != 0
    }
}

impl Epoll {
    pub fn new() -> io::Result<Self> {
        // SAFETY: no pointers are passed, and the new descriptor has no other owner.
        let fd = unsafe {
            let fd = check(libc::epoll_create1(libc::EPOLL_CLOEXEC))?;
            OwnedFd::from_raw_fd(fd)
        };
        Ok(Self { fd })
    }

    /// Watches a descriptor for readability.
    pub fn add(&self, fd: &impl AsRawFd, token: usize) -> io::Result<()> {
        self.control(libc::EPOLL_CTL_ADD, fd.as_raw_fd(), token, false)
    }

    /// Sets whether a descriptor is also watched for writability.
    pub fn watch_writable(&self, fd: &impl AsRawFd, token: usize, writable: bool) -> io::Result<()> {
        self.control(libc::EPOLL_CTL_MOD, fd.as_raw_fd(), token, writable)
    }

    fn control(&self, operation: i32, fd: RawFd, token: usize, writable: bool) -> io::Result<()> {
        let events = libc::EPOLLIN | libc::EPOLLRDHUP | if writable { libc::EPOLLOUT } else { 0 };
        let mut event = libc::epoll_event { events: events as u32, u64: token as u64 };
        // SAFETY: `event` lives through the call, which only reads it.
        check(unsafe { libc::epoll_ctl(self.fd.as_raw_fd(), operation, fd, &raw mut event) }).map(drop)
    }

    /// Waits up to `timeout_ns` and returns the ready events.
    pub fn wait_ns<'r>(&self, ready: &'r mut [Ready], timeout_ns: u64) -> io::Result<&'r [Ready]> {
        let capacity = i32::try_from(ready.len()).unwrap_or(i32::MAX);
        let timeout = libc::timespec {
            tv_sec: (timeout_ns / 1_000_000_000) as libc::time_t,
            tv_nsec: (timeout_ns % 1_000_000_000) as libc::c_long,
        };
        // SAFETY: `Ready` is laid out as `epoll_event`, the kernel writes at most `capacity` of them, and it
        // reads `timeout`.
        let found = unsafe {
            let fd = self.fd.as_raw_fd();
            let list = ready.as_mut_ptr().cast();
            libc::epoll_pwait2(fd, list, capacity, &raw const timeout, std::ptr::null())
        };
        match check(found) {
            Ok(count) => Ok(&ready[..count as usize]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => Ok(&[]),
            Err(error) => Err(error),
        }
    }

    /// Waits up to `timeout_ms` and returns the ready events. -1 waits indefinitely.
    pub fn wait<'r>(&self, ready: &'r mut [Ready], timeout_ms: i32) -> io::Result<&'r [Ready]> {
        let capacity = i32::try_from(ready.len()).unwrap_or(i32::MAX);
        // SAFETY: `Ready` is laid out as `epoll_event`, and the kernel writes at most `capacity` of them.
        let found =
            unsafe { libc::epoll_wait(self.fd.as_raw_fd(), ready.as_mut_ptr().cast(), capacity, timeout_ms) };
        match check(found) {
            Ok(count) => Ok(&ready[..count as usize]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => Ok(&[]),
            Err(error) => Err(error),
        }
    }
}

/// Writes `buffers` consecutively at `position`, and returns the bytes written.
pub fn write_at(file: &File, buffers: &[IoSlice<'_>], position: u64) -> io::Result<usize> {
    let count = buffers.len().min(libc::UIO_MAXIOV as usize) as i32;
    // SAFETY: `IoSlice` is laid out as `iovec`; the slices live through the call, which only reads them.
    let written =
        unsafe { libc::pwritev(file.as_raw_fd(), buffers.as_ptr().cast(), count, position as libc::off_t) };
    usize::try_from(written).map_err(|_| io::Error::last_os_error())
}

/// Sends bytes. `more` sets `MSG_MORE`, so that the kernel may wait for the data that follows.
pub fn send(socket: &TcpStream, bytes: &[u8], more: bool) -> io::Result<usize> {
    let flags = libc::MSG_NOSIGNAL | if more { libc::MSG_MORE } else { 0 };
    // SAFETY: pointer and length are of one live slice, which the call only reads.
    let sent = unsafe { libc::send(socket.as_raw_fd(), bytes.as_ptr().cast(), bytes.len(), flags) };
    usize::try_from(sent).map_err(|_| io::Error::last_os_error())
}

/// While a socket is corked, only full packets leave it.
pub fn cork(socket: &TcpStream, is_corked: bool) -> io::Result<()> {
    let value = libc::c_int::from(is_corked);
    let pointer = (&raw const value).cast();
    let size = size_of_val(&value) as libc::socklen_t;
    // SAFETY: `value` lives through the call, which only reads it.
    check(unsafe { libc::setsockopt(socket.as_raw_fd(), libc::IPPROTO_TCP, libc::TCP_CORK, pointer, size) })
        .map(drop)
}

/// Discards up to `len` received bytes without copying them, and returns their count.
pub fn discard(socket: &TcpStream, len: usize) -> io::Result<usize> {
    let mut nowhere = 0_u8;
    // SAFETY: with `MSG_TRUNC` a TCP socket writes nothing to the pointer, whatever the length says.
    let got = unsafe {
        libc::recv(socket.as_raw_fd(), (&raw mut nowhere).cast(), len, libc::MSG_TRUNC | libc::MSG_DONTWAIT)
    };
    usize::try_from(got).map_err(|_| io::Error::last_os_error())
}

/// Takes a file's clean pages out of the page cache.
pub fn evict(file: &File) -> io::Result<()> {
    // SAFETY: no pointers are passed.
    match unsafe { libc::posix_fadvise(file.as_raw_fd(), 0, 0, libc::POSIX_FADV_DONTNEED) } {
        0 => Ok(()),
        errno => Err(io::Error::from_raw_os_error(errno)),
    }
}

/// Starts to write a range of a file to the disk, and does not wait.
pub fn start_write_back(file: &File, range: std::ops::Range<u64>) -> io::Result<()> {
    let from = range.start as _;
    let len = (range.end - range.start) as _;
    // SAFETY: no pointers are passed.
    check(unsafe { libc::sync_file_range(file.as_raw_fd(), from, len, libc::SYNC_FILE_RANGE_WRITE) })
        .map(drop)
}

/// Sends a file range from the page cache, and returns the bytes sent.
pub fn send_file(socket: &TcpStream, file: &File, position: u64, len: usize) -> io::Result<usize> {
    let mut offset = position as libc::off_t;
    // SAFETY: `offset` lives through the call, which reads and writes it.
    let sent = unsafe { libc::sendfile(socket.as_raw_fd(), file.as_raw_fd(), &raw mut offset, len) };
    usize::try_from(sent).map_err(|_| io::Error::last_os_error())
}

/// The CPUs this thread, and every process it starts from now on, may run on.
#[derive(Clone, Copy)]
pub struct Cpus(libc::cpu_set_t);

impl Cpus {
    #[must_use]
    pub fn one(cpu: usize) -> Self {
        Self::of(&[cpu])
    }

    #[must_use]
    pub fn of(cpus: &[usize]) -> Self {
        // SAFETY: all zeros is the empty set; `CPU_SET` checks the bound of its index by indexing.
        unsafe {
            let mut set: libc::cpu_set_t = std::mem::zeroed();
            for &cpu in cpus {
                libc::CPU_SET(cpu, &mut set);
            }
            Self(set)
        }
    }

    /// All CPUs that the system allows.
    #[must_use]
    pub fn all() -> Self {
        let mut all = Self::one(0);
        for cpu in 0..libc::CPU_SETSIZE as usize {
            // SAFETY: the index is within the set.
            unsafe { libc::CPU_SET(cpu, &mut all.0) };
        }
        all
    }

    #[must_use]
    pub fn list(&self) -> Vec<usize> {
        // SAFETY: the index is within the set.
        (0..libc::CPU_SETSIZE as usize).filter(|cpu| unsafe { libc::CPU_ISSET(*cpu, &self.0) }).collect()
    }

    /// The affinity of the calling thread.
    pub fn current() -> io::Result<Self> {
        // SAFETY: all zeros is a valid set, and the call writes at most the given size.
        unsafe {
            let mut set: libc::cpu_set_t = std::mem::zeroed();
            check(libc::sched_getaffinity(0, size_of_val(&set), &raw mut set))?;
            Ok(Self(set))
        }
    }

    /// Pins the calling thread to these CPUs.
    pub fn enter(&self) -> io::Result<()> {
        self.pin(0)
    }

    /// Pins the threads of `pid` whose names begin with `prefix` to these CPUs. Fails if there is no such
    /// thread.
    pub fn pin_threads(&self, pid: u32, prefix: &str) -> io::Result<()> {
        let mut pinned = BTreeSet::new();
        // A thread that starts meanwhile inherits the CPUs of a parent that may not have been moved yet.
        loop {
            let count = pinned.len();
            for task in fs::read_dir(format!("/proc/{pid}/task"))?.flatten() {
                let Ok(thread) = task.file_name().to_string_lossy().parse() else { continue };
                let name = fs::read_to_string(task.path().join("comm"));
                if name.is_ok_and(|name| name.starts_with(prefix))
                    && pinned.insert(thread)
                    && let Err(error) = self.pin(thread)
                    && error.raw_os_error() != Some(libc::ESRCH)
                {
                    return Err(error);
                }
            }
            if pinned.is_empty() {
                return Err(io::Error::other(format!("process {pid} has no thread named {prefix}*")));
            }
            if pinned.len() == count {
                return Ok(());
            }
        }
    }

    fn pin(&self, thread: libc::pid_t) -> io::Result<()> {
        // SAFETY: the set lives through the call, which only reads it.
        check(unsafe { libc::sched_setaffinity(thread, size_of_val(&self.0), &raw const self.0) }).map(drop)
    }
}

/// Gives the calling thread priority over all normal threads. It must not run for long.
pub fn set_realtime_priority() -> io::Result<()> {
    schedule(libc::SCHED_FIFO, 1)
}

/// The calling thread keeps its share of the CPU, but does not preempt another when it wakes.
pub fn never_preempt() -> io::Result<()> {
    schedule(libc::SCHED_BATCH, 0)
}

fn schedule(policy: i32, sched_priority: i32) -> io::Result<()> {
    let priority = libc::sched_param { sched_priority };
    // SAFETY: the struct lives through the call, which only reads it.
    check(unsafe { libc::sched_setscheduler(0, policy, &raw const priority) }).map(drop)
}

/// Gives a thread the niceness of the calling one, plus `change`.
pub fn set_relative_niceness(thread: u32, change: i32) -> io::Result<()> {
    // SAFETY: no pointers are passed.
    check(unsafe {
        let own = libc::getpriority(libc::PRIO_PROCESS, 0);
        libc::setpriority(libc::PRIO_PROCESS, thread, own + change)
    })
    .map(drop)
}

/// The CPU time of a process so far, with that of its ended threads.
pub fn cpu_seconds(pid: u32) -> io::Result<f64> {
    let mut clock = 0;
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `clock` and `time` live through the calls that write them.
    unsafe {
        match libc::clock_getcpuclockid(pid as libc::pid_t, &raw mut clock) {
            0 => check(libc::clock_gettime(clock, &raw mut time))?,
            errno => return Err(io::Error::from_raw_os_error(errno)),
        };
    }
    Ok(time.tv_sec as f64 + time.tv_nsec as f64 / 1e9)
}

/// Descendants whose parent exits become children of this process.
pub fn adopt_orphans() -> io::Result<()> {
    // SAFETY: no pointers are passed.
    check(unsafe { libc::prctl(libc::PR_SET_CHILD_SUBREAPER, 1 as libc::c_ulong) }).map(drop)
}

/// Waits until a child has exited.
pub fn reap(pid: u32) -> io::Result<()> {
    // SAFETY: the status may be null.
    check(unsafe { libc::waitpid(pid as libc::pid_t, std::ptr::null_mut(), 0) }).map(drop)
}

/// Gives the calling thread and its future children their own mount table, which goes away with the last of
/// them.
pub fn unshare_mounts() -> io::Result<()> {
    let none = std::ptr::null();
    // SAFETY: the path is a C string, and a change of propagation reads no other pointer.
    unsafe {
        check(libc::unshare(libc::CLONE_NEWNS))?;
        check(libc::mount(none, c"/".as_ptr(), none, libc::MS_REC | libc::MS_PRIVATE, none.cast())).map(drop)
    }
}

/// The bytes that are available on the file system of a file.
pub fn available_size(file: &File) -> io::Result<u64> {
    // SAFETY: all zeros is a valid `statvfs`, and it lives through the call that writes it.
    unsafe {
        let mut stats: libc::statvfs = std::mem::zeroed();
        check(libc::fstatvfs(file.as_raw_fd(), &raw mut stats))?;
        Ok(stats.f_bavail * stats.f_frsize)
    }
}

/// Syncs the file system that contains `file`.
pub fn sync_filesystem(file: &File) -> io::Result<()> {
    // SAFETY: no pointers are passed.
    check(unsafe { libc::syncfs(file.as_raw_fd()) }).map(drop)
}

/// Sends a signal to a process.
pub fn signal(pid: u32, signal: i32) -> io::Result<()> {
    // SAFETY: no pointers are passed.
    check(unsafe { libc::kill(pid as libc::pid_t, signal) }).map(drop)
}

/// How many clock ticks `/proc` counts in a second.
#[must_use]
pub fn ticks_per_second() -> u64 {
    // SAFETY: no pointers are passed.
    let ticks = unsafe { libc::sysconf(libc::_SC_CLK_TCK) };
    u64::try_from(ticks).unwrap_or(100).max(1)
}

fn check(result: i32) -> io::Result<i32> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
}
