//! Non-blocking socket calls: receive, vectored send, sendfile, accept, and socket setup.
//!
//! Invariants:
//! - only `connect` blocks, the others return `WouldBlock`; and only `sendfile` can raise SIGPIPE;
//! - every descriptor created here is close-on-exec and non-blocking.

use std::io::{self, IoSlice};
use std::mem;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::time::{Duration, Instant};

use bytes::BytesMut;
use rustix::io::Errno;
use rustix::net::{AddressFamily, Shutdown, SocketAddrAny, SocketFlags, SocketType, sockopt};

use super::{check, wait};

const SOCKET_FLAGS: SocketFlags = SocketFlags::NONBLOCK.union(SocketFlags::CLOEXEC);

/// Receives at most `max` bytes into the spare capacity of `bytes`. Returns 0 at the end of the stream.
pub fn recv(socket: BorrowedFd<'_>, bytes: &mut BytesMut, max: usize) -> io::Result<usize> {
    let free = bytes.spare_capacity_mut();
    let len = free.len().min(max);
    debug_assert!(len > 0, "a receive into a full buffer would look like the end of the stream");
    // SAFETY: the pointer and length describe memory that `bytes` owns and nothing reads meanwhile.
    let got =
        check(unsafe { libc::recv(socket.as_raw_fd(), free.as_mut_ptr().cast(), len, libc::MSG_DONTWAIT) })?;
    // SAFETY: the kernel has just filled `got <= len` bytes after the old end.
    unsafe { bytes.set_len(bytes.len() + got) };
    Ok(got)
}

/// Sends the slices in order. `more` sets `MSG_MORE`, which delays a small packet because a file range
/// follows.
pub fn send(socket: BorrowedFd<'_>, slices: &[IoSlice<'_>], more: bool) -> io::Result<usize> {
    let flags = libc::MSG_DONTWAIT | libc::MSG_NOSIGNAL | if more { libc::MSG_MORE } else { 0 };
    if let [one] = slices {
        // SAFETY: `one` is a live slice.
        return check(unsafe { libc::send(socket.as_raw_fd(), one.as_ptr().cast(), one.len(), flags) });
    }
    // SAFETY: an all-zero msghdr is a valid, empty one.
    let mut message: libc::msghdr = unsafe { mem::zeroed() };
    message.msg_iov = slices.as_ptr().cast_mut().cast();
    // An int with musl, a size_t with glibc.
    message.msg_iovlen = slices.len() as _;
    // SAFETY: `IoSlice` has the layout of `iovec`, and sendmsg only reads through it.
    check(unsafe { libc::sendmsg(socket.as_raw_fd(), &raw const message, flags) })
}

/// Sends a range of a file from the page cache; 0 means that the file ends at `position`.
pub fn sendfile(socket: BorrowedFd<'_>, file: i32, position: u64, len: usize) -> io::Result<usize> {
    let mut offset = position as libc::off_t;
    // SAFETY: `offset` lives across the call; a bad descriptor is an error, not undefined.
    check(unsafe { libc::sendfile(socket.as_raw_fd(), file, &raw mut offset, len) })
}

/// Sets or clears `TCP_CORK`. While it is set only full packets leave; clearing it sends the rest.
pub fn cork(socket: BorrowedFd<'_>, is_on: bool) -> io::Result<()> {
    set_option(&socket, libc::IPPROTO_TCP, libc::TCP_CORK, i32::from(is_on))
}

/// Accepts the next pending connection.
pub fn accept(listener: BorrowedFd<'_>) -> io::Result<(OwnedFd, SocketAddr)> {
    let (socket, address) = rustix::net::acceptfrom_with(listener, SOCKET_FLAGS)?;
    Ok((socket, canonical(address)))
}

/// Shows an IPv4 address that came over an IPv6 socket as IPv4, and drops the scope of an IPv6 address.
fn canonical(address: Option<SocketAddrAny>) -> SocketAddr {
    match address.and_then(|address| SocketAddr::try_from(address).ok()) {
        Some(address) => SocketAddr::new(address.ip().to_canonical(), address.port()),
        None => SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)),
    }
}

/// Opens a listening socket. An IPv6 wildcard takes IPv4 too. `receive_buffer` is set before listening, so
/// that accepted sockets inherit it; `None` leaves it to the kernel.
pub fn listen(address: SocketAddr, backlog: i32, receive_buffer: Option<i32>) -> io::Result<OwnedFd> {
    let socket = tcp_socket(address)?;
    sockopt::set_socket_reuseaddr(&socket, true)?;
    if address.is_ipv6() {
        sockopt::set_ipv6_v6only(&socket, !address.ip().is_unspecified())?;
    }
    if let Some(bytes) = receive_buffer {
        set_option(&socket, libc::SOL_SOCKET, libc::SO_RCVBUF, bytes)?;
    }
    rustix::net::bind(&socket, &address)?;
    start_listening(&socket, backlog)?;
    Ok(socket)
}

pub fn start_listening(socket: &OwnedFd, backlog: i32) -> io::Result<()> {
    sockopt::set_socket_reuseaddr(socket, true)?;
    Ok(rustix::net::listen(socket, backlog.max(1))?)
}

/// Makes a listening socket refuse connections, and resets those in its queue. The socket keeps its port:
/// another could bind to that only if both had SO_REUSEADDR, or if this one had never listened.
pub fn stop_listening(socket: &OwnedFd) -> io::Result<()> {
    let address = local_address(socket)?;
    rustix::net::shutdown(socket, Shutdown::Read)?;
    // The kernel has released the port if it had chosen it. Otherwise this fails, as the socket is bound.
    let _ = rustix::net::bind(socket, &address);
    Ok(sockopt::set_socket_reuseaddr(socket, false)?)
}

/// A socket of the family of `address`.
pub fn tcp_socket(address: SocketAddr) -> io::Result<OwnedFd> {
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    Ok(rustix::net::socket_with(family, SocketType::STREAM, SOCKET_FLAGS, None)?)
}

/// Connects a new socket, and waits for the result.
pub fn connect(socket: &OwnedFd, address: SocketAddr, timeout: Duration) -> io::Result<()> {
    match rustix::net::connect(socket, &address) {
        Err(Errno::INPROGRESS) => {}
        result => return Ok(result?),
    }
    let began = Instant::now();
    let mut ready = Vec::new();
    loop {
        let left = timeout.saturating_sub(began.elapsed());
        let left_ms = i32::try_from(left.as_micros().div_ceil(1000)).unwrap_or(i32::MAX);
        wait::poll([(socket.as_fd(), wait::OUT)], &mut ready, left_ms)?;
        if ready == [true] {
            return sockopt::socket_error(socket)?.map_err(io::Error::from);
        }
        if left.is_zero() {
            return Err(io::ErrorKind::TimedOut.into());
        }
    }
}

/// The bound address of a socket, with the actual port if port 0 was requested.
pub fn local_address(socket: &OwnedFd) -> io::Result<SocketAddr> {
    Ok(canonical(Some(rustix::net::getsockname(socket)?)))
}

/// Configures an accepted socket: `TCP_NODELAY`, keep-alive probes and the send buffer size. The peer may
/// have disconnected already, so errors are left for the first receive to report.
pub fn prepare(socket: &OwnedFd, send_buffer: Option<i32>) {
    let _ = sockopt::set_tcp_nodelay(socket, true);
    let _ = sockopt::set_socket_keepalive(socket, true);
    if let Some(bytes) = send_buffer {
        let _ = set_option(socket, libc::SOL_SOCKET, libc::SO_SNDBUF, bytes);
    }
}

pub(super) fn option(socket: &impl AsRawFd, level: i32, name: i32) -> io::Result<i32> {
    let mut value = 0;
    let mut len = size_of::<i32>() as libc::socklen_t;
    // SAFETY: the kernel writes at most `len` bytes into `value`.
    let result =
        unsafe { libc::getsockopt(socket.as_raw_fd(), level, name, (&raw mut value).cast(), &raw mut len) };
    check(result as isize).map(|_| value)
}

pub(super) fn set_option(socket: &impl AsRawFd, level: i32, name: i32, value: i32) -> io::Result<()> {
    let len = size_of::<i32>() as libc::socklen_t;
    // SAFETY: `value` is an int of the length given.
    let result = unsafe { libc::setsockopt(socket.as_raw_fd(), level, name, (&raw const value).cast(), len) };
    check(result as isize).map(drop)
}

/// Ends a connection in both directions, and leaves its descriptor open.
pub fn shut_down(socket: i32) {
    let _ = rustix::net::shutdown(super::file::borrow(&socket), Shutdown::Both);
}
