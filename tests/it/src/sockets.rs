//! Reads the options of another process's TCP connections, through copies of its descriptors.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::time::Duration;

/// From Linux 5.14 on.
const SO_BUF_LOCK: i32 = 72;
/// From Linux 6.15 on.
const TCP_RTO_MIN_US: i32 = 45;

#[derive(Debug)]
pub struct Socket {
    pub local: SocketAddr,
    pub peer: SocketAddr,
    /// The kernel does not tune one of its buffers.
    pub has_fixed_buffer: bool,
    /// The lower bound of the retransmission timeout, where the kernel has that option.
    pub timeout_min: Option<Duration>,
    pub timeout: Duration,
    pub has_cubic: bool,
}

/// The connections of a process. Needs the right to trace it.
pub fn of(pid: u32) -> io::Result<Vec<Socket>> {
    // SAFETY: the call takes no pointer.
    let process = owned(unsafe { libc::syscall(libc::SYS_pidfd_open, pid, 0) })?;
    let mut sockets = Vec::new();
    for entry in std::fs::read_dir(format!("/proc/{pid}/fd"))?.flatten() {
        // The process may have closed it meanwhile.
        let Ok(target) = std::fs::read_link(entry.path()) else { continue };
        if target.to_string_lossy().starts_with("socket:") {
            let number: i32 = entry.file_name().to_string_lossy().parse().expect("a number");
            // SAFETY: the call takes no pointer.
            match owned(unsafe { libc::syscall(libc::SYS_pidfd_getfd, process.as_raw_fd(), number, 0) }) {
                Ok(copy) => sockets.extend(read(&copy.into())),
                Err(error) if error.raw_os_error() == Some(libc::EBADF) => {}
                Err(error) => return Err(error),
            }
        }
    }
    Ok(sockets)
}

/// `None` unless it is a TCP connection.
fn read(stream: &TcpStream) -> Option<Socket> {
    let micros = |us: u32| Duration::from_micros(us.into());
    let [_, _, rto_us] = option(stream, libc::IPPROTO_TCP, libc::TCP_INFO)?;
    Some(Socket {
        local: stream.local_addr().ok()?,
        peer: stream.peer_addr().ok()?,
        has_fixed_buffer: option(stream, libc::SOL_SOCKET, SO_BUF_LOCK)? != [0],
        timeout_min: option(stream, libc::IPPROTO_TCP, TCP_RTO_MIN_US).map(|[us]| micros(us)),
        timeout: micros(rto_us),
        has_cubic: option(stream, libc::IPPROTO_TCP, libc::TCP_CONGESTION)? == [u32::from_ne_bytes(*b"cubi")],
    })
}

fn option<const COUNT: usize>(stream: &TcpStream, level: i32, name: i32) -> Option<[u32; COUNT]> {
    let mut words = [0; COUNT];
    let mut len = size_of_val(&words) as libc::socklen_t;
    // SAFETY: the kernel writes at most `len` bytes into `words`.
    let result =
        unsafe { libc::getsockopt(stream.as_raw_fd(), level, name, words.as_mut_ptr().cast(), &raw mut len) };
    (result == 0).then_some(words)
}

fn owned(result: libc::c_long) -> io::Result<OwnedFd> {
    if result < 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the callers pass a new descriptor that nothing else owns.
    Ok(unsafe { OwnedFd::from_raw_fd(result as i32) })
}
