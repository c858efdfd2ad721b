//! Safe wrappers for system calls that the standard library lacks: record locks, signal masks, sending a
//! signal, host names, allocator settings. Also the wall clock, a random seed and file stamps.
//!
//! Invariant: every function of this file is safe to call from any thread, with any argument.

pub mod rndr;

use protocol::{Rng, Timestamp};
use rustix::fs::FlockOperation;
use rustix::io::Errno;
use rustix::process::{Flock, FlockType, Pid, Signal};
use rustix::time::ClockId;
use std::ffi::{CStr, CString, OsString};
use std::fs::File;
use std::io::{self, Read};
use std::net::{IpAddr, ToSocketAddrs};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The change time and the size. The change time also moves when an unreadable file gets its owner or mode.
pub type Stamp = Option<(i64, i64, u64)>;

pub fn stamp_of(path: impl AsRef<Path>) -> Stamp {
    path.as_ref().metadata().map(|it| (it.ctime(), it.ctime_nsec(), it.len())).ok()
}

/// Replaces this process with the same program and other arguments. It uses the path that it was executed by,
/// from which the kernel takes the process's name. Unlike `Command::exec`, a failure changes nothing.
pub fn execute_again(args: &[OsString]) -> io::Error {
    let args = match args.iter().map(|arg| CString::new(arg.as_bytes())).collect::<Result<Vec<_>, _>>() {
        Ok(args) => args,
        Err(error) => return error.into(),
    };
    let pointers: Vec<_> = args.iter().map(|arg| arg.as_ptr()).chain([std::ptr::null()]).collect();
    // SAFETY: Linux gives every process `AT_EXECFN`, a string that lives as long as the process. `pointers`
    // ends with null, and `args` outlives the call.
    unsafe { libc::execv(libc::getauxval(libc::AT_EXECFN) as *const libc::c_char, pointers.as_ptr()) };
    io::Error::last_os_error()
}

/// Makes the allocator return large freed blocks to the system at once. By default it keeps up to 32 MiB per
/// thread, once a block of that size was freed.
pub fn return_large_memory() {
    #[cfg(target_env = "gnu")]
    {
        /// Free bytes at an arena's end that are kept; `libc` does not define this constant.
        const M_TRIM_THRESHOLD: libc::c_int = -1;
        // SAFETY: the calls take two integers each, and reject unknown parameters.
        unsafe {
            libc::mallopt(libc::M_MMAP_THRESHOLD, 1 << 20);
            libc::mallopt(M_TRIM_THRESHOLD, 1 << 20);
        }
    }
}

/// Takes a write lock on the whole file by fcntl, as a JVM does; false when another process has it.
///
/// The lock belongs to this process and this file: closing *any* descriptor of the file releases it, so the
/// file must not be opened a second time while the lock is needed.
pub fn try_lock(file: &File) -> io::Result<bool> {
    match rustix::fs::fcntl_lock(file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(true),
        Err(Errno::ACCESS | Errno::AGAIN) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// The other process that holds the lock that [`try_lock`] takes. Its pid is not positive if it is outside
/// this pid namespace. Does not acquire the lock, and needs a file that is open for reading.
pub fn lock_holder(file: &File) -> io::Result<Option<i32>> {
    let held = rustix::process::fcntl_getlk(file, &Flock::from(FlockType::WriteLock))?;
    Ok(held.map(|lock| Pid::as_raw(lock.pid)))
}

/// The kernel spares process 1, such as a container's command, every signal that has no handler. This makes
/// it exit on SIGINT, SIGTERM and SIGHUP with the code that a shell reports for any other process. A command
/// that shuts down cleanly replaces the handler, or blocks the signals.
pub fn maybe_exit_on_signals() {
    extern "C" fn exit(signal: libc::c_int) {
        // SAFETY: `_exit` may be called from a handler.
        unsafe { libc::_exit(128 + signal) }
    }
    if std::process::id() != 1 {
        return;
    }
    for signal in [libc::SIGINT, libc::SIGTERM, libc::SIGHUP] {
        // SAFETY: the handler is async-signal-safe.
        unsafe {
            if libc::signal(signal, exit as *const () as libc::sighandler_t) == libc::SIG_IGN {
                libc::signal(signal, libc::SIG_IGN);
            }
        }
    }
}

/// Keeps SIGQUIT pending until [`wait_for_signal`] takes it.
pub fn block_quit() {
    // SAFETY: a zeroed set is what sigemptyset expects to initialise, and it outlives the calls.
    unsafe {
        let mut set: libc::sigset_t = std::mem::zeroed();
        libc::sigemptyset(&raw mut set);
        libc::sigaddset(&raw mut set, libc::SIGQUIT);
        libc::pthread_sigmask(libc::SIG_BLOCK, &raw const set, std::ptr::null_mut());
    }
}

/// Blocks the termination signals and SIGQUIT in this thread and in threads that it starts later. An ignored
/// SIGHUP (`nohup`) stays ignored.
pub fn block_signals() {
    let set = handled_signals();
    // SAFETY: `set` is initialised and outlives the call; the old mask is not requested.
    unsafe { libc::pthread_sigmask(libc::SIG_BLOCK, &raw const set, std::ptr::null_mut()) };
}

/// Waits for one of the signals that `block_signals` blocked, and returns its number.
pub fn wait_for_signal() -> i32 {
    let set = handled_signals();
    let mut signal = 0;
    loop {
        // SAFETY: `set` is initialised and `signal` is valid for writes.
        if unsafe { libc::sigwait(&raw const set, &raw mut signal) } == 0 {
            return signal;
        }
    }
}

/// Makes the child receive SIGTERM when the calling thread exits for any reason.
pub fn end_with_parent(command: &mut std::process::Command) {
    use std::os::unix::process::CommandExt;
    // SAFETY: between fork and exec there is one system call, which involves no memory.
    unsafe {
        command.pre_exec(|| Ok(rustix::process::set_parent_process_death_signal(Some(Signal::TERM))?));
    }
}

/// Makes the child ignore SIGHUP, as `nohup` does. From Linux 5.11 on, it inherits no descriptor above 2.
pub fn detach(command: &mut std::process::Command) {
    use std::os::unix::process::CommandExt;
    // SAFETY: between fork and exec there are two system calls, which involve no memory.
    unsafe {
        command.pre_exec(|| {
            libc::syscall(libc::SYS_close_range, 3, libc::c_uint::MAX, libc::CLOSE_RANGE_CLOEXEC);
            libc::signal(libc::SIGHUP, libc::SIG_IGN);
            Ok(())
        });
    }
}

fn handled_signals() -> libc::sigset_t {
    // SAFETY: zeroed sets are what sigemptyset expects to initialise; the calls get valid signal numbers; the
    // old action is read into a struct for which all zeros are valid.
    unsafe {
        let mut set: libc::sigset_t = std::mem::zeroed();
        libc::sigemptyset(&raw mut set);
        libc::sigaddset(&raw mut set, libc::SIGTERM);
        libc::sigaddset(&raw mut set, libc::SIGINT);
        libc::sigaddset(&raw mut set, libc::SIGQUIT);
        let mut hangup: libc::sigaction = std::mem::zeroed();
        libc::sigaction(libc::SIGHUP, std::ptr::null(), &raw mut hangup);
        if hangup.sa_sigaction != libc::SIG_IGN {
            libc::sigaddset(&raw mut set, libc::SIGHUP);
        }
        set
    }
}

/// Sends SIGTERM.
pub fn terminate(pid: i32) -> io::Result<()> {
    send_signal(pid, libc::SIGTERM)
}

/// Signals one process. A pid that is not positive, which `kill` would take for a group, is an error.
pub fn send_signal(pid: i32, signal: i32) -> io::Result<()> {
    let pid = Pid::from_raw(pid.max(0)).ok_or(Errno::SRCH)?;
    let signal = Signal::from_named_raw(signal).ok_or(Errno::INVAL)?;
    Ok(rustix::process::kill_process(pid, signal)?)
}

/// The local time zone's UTC offset at that time.
pub fn seconds_east(second: i64) -> i64 {
    // SAFETY: all zeros are valid for `tm`; both pointers outlive the call, which writes nothing else.
    unsafe {
        let mut local: libc::tm = std::mem::zeroed();
        #[cfg_attr(target_env = "musl", allow(deprecated, reason = "it changes only on 32-bit targets"))]
        let second = second as libc::time_t;
        if libc::localtime_r(&raw const second, &raw mut local).is_null() {
            0
        } else {
            local.tm_gmtoff as i64
        }
    }
}

/// Whether a time daemon keeps the clock in sync; `None` where the query is not allowed.
pub fn is_clock_synchronised() -> Option<bool> {
    // SAFETY: all zeros are valid for `timex`, and with `modes` 0 the call only fills it.
    let state = unsafe {
        let mut status: libc::timex = std::mem::zeroed();
        libc::adjtimex(&raw mut status)
    };
    (state >= 0).then_some(state != libc::TIME_ERROR)
}

/// The kernel's boot id; empty if unavailable.
pub fn boot_id() -> String {
    let id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    id.trim().to_owned()
}

/// The effective user id.
pub fn user_id() -> u32 {
    rustix::process::geteuid().as_raw()
}

/// The canonical name of this machine, which is advertised for a listener without a host. May wait for a name
/// server.
pub fn host_name() -> String {
    let resolve = |name: &str| {
        let found = (name, 0).to_socket_addrs();
        found.map_or_else(|_| Vec::new(), |addresses| addresses.map(|address| address.ip()).collect())
    };
    canonical_name(short_host_name(), resolve, reverse_lookup)
}

/// Follows Java's `getCanonicalHostName`: the name of the host's first address, if that name resolves back to
/// the address, or else the address itself. A host name without an address, with which Kafka fails to start,
/// is kept.
fn canonical_name(
    name: String,
    resolve: impl Fn(&str) -> Vec<IpAddr>,
    reverse: impl Fn(IpAddr) -> Option<String>,
) -> String {
    let Some(address) = resolve(&name).into_iter().min_by_key(IpAddr::is_ipv6) else { return name };
    reverse(address).filter(|full| resolve(full).contains(&address)).unwrap_or_else(|| address.to_string())
}

fn reverse_lookup(address: IpAddr) -> Option<String> {
    fn look_up<T>(address: &T) -> Option<String> {
        let mut name = [0u8; 1025];
        // SAFETY: the lengths are those of the address and the buffer, and no service name is requested.
        let failed = unsafe {
            libc::getnameinfo(
                std::ptr::from_ref(address).cast(),
                size_of::<T>() as libc::socklen_t,
                name.as_mut_ptr().cast(),
                name.len() as libc::socklen_t,
                std::ptr::null_mut(),
                0,
                libc::NI_NAMEREQD,
            )
        };
        let name = CStr::from_bytes_until_nul(&name).ok().filter(|_| failed == 0)?;
        name.to_str().ok().map(str::to_owned)
    }
    match address {
        IpAddr::V4(v4) => look_up(&libc::sockaddr_in {
            sin_family: libc::AF_INET as libc::sa_family_t,
            sin_port: 0,
            sin_addr: libc::in_addr { s_addr: u32::from_ne_bytes(v4.octets()) },
            sin_zero: [0; 8],
        }),
        IpAddr::V6(v6) => look_up(&libc::sockaddr_in6 {
            sin6_family: libc::AF_INET6 as libc::sa_family_t,
            sin6_port: 0,
            sin6_flowinfo: 0,
            sin6_addr: libc::in6_addr { s6_addr: v6.octets() },
            sin6_scope_id: 0,
        }),
    }
}

/// The name that `hostname` prints.
pub fn short_host_name() -> String {
    match rustix::system::uname().nodename().to_str() {
        Ok(name) if !name.is_empty() => name.to_string(),
        _ => "localhost".to_string(),
    }
}

/// The CPU time of this process, exited threads included.
pub fn processor_time() -> Duration {
    rustix::time::clock_gettime(ClockId::ProcessCPUTime).try_into().unwrap_or_default()
}

pub fn wall_clock() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}

/// A generator seeded by the operating system.
pub fn rng() -> Rng {
    let mut seed = [0; 8];
    let is_read = std::fs::File::open("/dev/urandom").and_then(|mut f| f.read_exact(&mut seed)).is_ok();
    if !is_read {
        // Ids must differ between machines and starts. The fallback seed uses the clock and a stack address.
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        seed = ((since.as_nanos() as u64) ^ (&raw const seed as u64) ^ u64::from(std::process::id()) << 32)
            .to_le_bytes();
    }
    Rng::new(u64::from_le_bytes(seed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advertised_host_name_is_the_one_that_its_address_resolves_to() {
        let v4: IpAddr = [10, 0, 0, 7].into();
        let v6: IpAddr = [0xfd00, 0, 0, 0, 0, 0, 0, 7].into();
        let resolve = |name: &str| match name {
            "pod-0" | "pod-0.brokers.test" => vec![v6, v4],
            _ => Vec::new(),
        };
        for (name, reverse, expected) in [
            ("pod-0", Some("pod-0.brokers.test"), "pod-0.brokers.test"),
            ("pod-0", Some("stale.test"), "10.0.0.7"),
            ("pod-0", None, "10.0.0.7"),
            ("unknown", Some("pod-0.brokers.test"), "unknown"),
        ] {
            let reverse = |address| reverse.filter(|_| address == v4).map(str::to_owned);
            assert_eq!(canonical_name(name.to_owned(), resolve, reverse), expected);
        }
    }
}
