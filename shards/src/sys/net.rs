//! Non-blocking socket calls: receive, vectored send, sendfile, accept, and socket setup.
//!
//! Invariants:
//! - only `connect` blocks, the others return `WouldBlock`; and only `sendfile` can raise SIGPIPE;
//! - every descriptor created here is close-on-exec and non-blocking.

use std::io::{self, IoSlice};
use std::mem::{self, MaybeUninit};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd};
use std::time::{Duration, Instant};

use bytes::BytesMut;

use super::{check, wait};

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
    let mut storage = MaybeUninit::<libc::sockaddr_storage>::zeroed();
    let mut len = size_of::<libc::sockaddr_storage>() as libc::socklen_t;
    // SAFETY: the kernel writes at most `len` bytes into `storage`.
    let fd = check(unsafe {
        libc::accept4(
            listener.as_raw_fd(),
            storage.as_mut_ptr().cast(),
            &raw mut len,
            libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC,
        ) as isize
    })?;
    // SAFETY: accept4 returned a descriptor that nothing else owns.
    let socket = unsafe { OwnedFd::from_raw_fd(fd as i32) };
    // SAFETY: zeroed storage is valid for every field, written or not.
    let address = parse_address(unsafe { storage.assume_init_ref() });
    Ok((socket, address))
}

/// The address in a sockaddr; an IPv4 address that came over an IPv6 socket is shown as IPv4.
fn parse_address(storage: &libc::sockaddr_storage) -> SocketAddr {
    match i32::from(storage.ss_family) {
        libc::AF_INET => {
            // SAFETY: the family identifies the type in the storage, which is large enough for both types.
            let v4 = unsafe { &*(&raw const *storage).cast::<libc::sockaddr_in>() };
            let ip = Ipv4Addr::from(u32::from_be(v4.sin_addr.s_addr));
            SocketAddr::new(IpAddr::V4(ip), u16::from_be(v4.sin_port))
        }
        libc::AF_INET6 => {
            // SAFETY: as above.
            let v6 = unsafe { &*(&raw const *storage).cast::<libc::sockaddr_in6>() };
            let ip = Ipv6Addr::from(v6.sin6_addr.s6_addr);
            SocketAddr::new(IpAddr::V6(ip).to_canonical(), u16::from_be(v6.sin6_port))
        }
        _ => SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0),
    }
}

/// Opens a listening socket. An IPv6 wildcard takes IPv4 too. `receive_buffer` is set before listening, so
/// that accepted sockets inherit it; `None` leaves it to the kernel.
pub fn listen(address: SocketAddr, backlog: i32, receive_buffer: Option<i32>) -> io::Result<OwnedFd> {
    let socket = tcp_socket(address)?;
    set_option(&socket, libc::SOL_SOCKET, libc::SO_REUSEADDR, 1)?;
    if address.is_ipv6() {
        set_option(
            &socket,
            libc::IPPROTO_IPV6,
            libc::IPV6_V6ONLY,
            i32::from(!address.ip().is_unspecified()),
        )?;
    }
    if let Some(bytes) = receive_buffer {
        set_option(&socket, libc::SOL_SOCKET, libc::SO_RCVBUF, bytes)?;
    }
    call_with_address(libc::bind, &socket, address)?;
    start_listening(&socket, backlog)?;
    Ok(socket)
}

pub fn start_listening(socket: &OwnedFd, backlog: i32) -> io::Result<()> {
    set_option(socket, libc::SOL_SOCKET, libc::SO_REUSEADDR, 1)?;
    // SAFETY: plain call without pointers.
    check(unsafe { libc::listen(socket.as_raw_fd(), backlog.max(1)) as isize }).map(drop)
}

/// Makes a listening socket refuse connections, and resets those in its queue. The socket keeps its port:
/// another could bind to that only if both had SO_REUSEADDR, or if this one had never listened.
pub fn stop_listening(socket: &OwnedFd) -> io::Result<()> {
    let address = local_address(socket)?;
    // SAFETY: plain call without pointers.
    check(unsafe { libc::shutdown(socket.as_raw_fd(), libc::SHUT_RD) as isize })?;
    // The kernel has released the port if it had chosen it. Otherwise this fails, as the socket is bound.
    let _ = call_with_address(libc::bind, socket, address);
    set_option(socket, libc::SOL_SOCKET, libc::SO_REUSEADDR, 0)
}

/// A socket of the family of `address`.
pub fn tcp_socket(address: SocketAddr) -> io::Result<OwnedFd> {
    let family = if address.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
    let kind = libc::SOCK_STREAM | libc::SOCK_CLOEXEC | libc::SOCK_NONBLOCK;
    // SAFETY: plain call without pointers.
    let fd = check(unsafe { libc::socket(family, kind, 0) as isize })?;
    // SAFETY: socket() returned a descriptor that nothing else owns.
    Ok(unsafe { OwnedFd::from_raw_fd(fd as i32) })
}

/// Connects a new socket, and waits for the result.
pub fn connect(socket: &OwnedFd, address: SocketAddr, timeout: Duration) -> io::Result<()> {
    match call_with_address(libc::connect, socket, address) {
        Err(error) if error.raw_os_error() == Some(libc::EINPROGRESS) => {}
        result => return result,
    }
    let began = Instant::now();
    let mut ready = Vec::new();
    loop {
        let left = timeout.saturating_sub(began.elapsed());
        let left_ms = i32::try_from(left.as_micros().div_ceil(1000)).unwrap_or(i32::MAX);
        wait::poll([(socket.as_fd(), wait::OUT)], &mut ready, left_ms)?;
        if ready == [true] {
            return match option(socket, libc::SOL_SOCKET, libc::SO_ERROR)? {
                0 => Ok(()),
                errno => Err(io::Error::from_raw_os_error(errno)),
            };
        }
        if left.is_zero() {
            return Err(io::ErrorKind::TimedOut.into());
        }
    }
}

/// `bind` or `connect`.
type AddressCall = unsafe extern "C" fn(i32, *const libc::sockaddr, libc::socklen_t) -> i32;

fn call_with_address(call: AddressCall, socket: &OwnedFd, address: SocketAddr) -> io::Result<()> {
    let result = match address {
        SocketAddr::V4(v4) => {
            // SAFETY: an all-zero sockaddr_in is valid.
            let mut raw: libc::sockaddr_in = unsafe { mem::zeroed() };
            raw.sin_family = libc::AF_INET as libc::sa_family_t;
            raw.sin_port = v4.port().to_be();
            raw.sin_addr.s_addr = u32::from(*v4.ip()).to_be();
            let len = size_of::<libc::sockaddr_in>() as libc::socklen_t;
            // SAFETY: `raw` is a sockaddr of the length given.
            unsafe { call(socket.as_raw_fd(), (&raw const raw).cast(), len) }
        }
        SocketAddr::V6(v6) => {
            // SAFETY: an all-zero sockaddr_in6 is valid.
            let mut raw: libc::sockaddr_in6 = unsafe { mem::zeroed() };
            raw.sin6_family = libc::AF_INET6 as libc::sa_family_t;
            raw.sin6_port = v6.port().to_be();
            raw.sin6_scope_id = v6.scope_id();
            raw.sin6_addr.s6_addr = v6.ip().octets();
            let len = size_of::<libc::sockaddr_in6>() as libc::socklen_t;
            // SAFETY: as above.
            unsafe { call(socket.as_raw_fd(), (&raw const raw).cast(), len) }
        }
    };
    check(result as isize).map(drop)
}

/// The bound address of a socket, with the actual port if port 0 was requested.
pub fn local_address(socket: &OwnedFd) -> io::Result<SocketAddr> {
    let mut storage = MaybeUninit::<libc::sockaddr_storage>::zeroed();
    let mut len = size_of::<libc::sockaddr_storage>() as libc::socklen_t;
    // SAFETY: the kernel writes at most `len` bytes into `storage`.
    let result = unsafe { libc::getsockname(socket.as_raw_fd(), storage.as_mut_ptr().cast(), &raw mut len) };
    check(result as isize)?;
    // SAFETY: zeroed storage is valid for every field, written or not.
    Ok(parse_address(unsafe { storage.assume_init_ref() }))
}

/// Configures an accepted socket: `TCP_NODELAY`, keep-alive probes and the send buffer size. The peer may
/// have disconnected already, so errors are left for the first receive to report.
pub fn prepare(socket: &OwnedFd, send_buffer: Option<i32>) {
    let _ = set_option(socket, libc::IPPROTO_TCP, libc::TCP_NODELAY, 1);
    let _ = set_option(socket, libc::SOL_SOCKET, libc::SO_KEEPALIVE, 1);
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
    // SAFETY: the call takes no pointer.
    unsafe { libc::shutdown(socket, libc::SHUT_RDWR) };
}
