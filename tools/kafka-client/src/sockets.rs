//! What the standard library does not do with sockets: waiting for one of several, and the size of their buffers.

use std::os::fd::RawFd;
use std::time::Duration;

/// A socket to wait for: until something can be read from it and, if a part of what was sent is left, until it takes more.
#[derive(Clone, Copy, Debug)]
pub struct Interest {
    pub socket: RawFd,
    pub has_unsent: bool,
}

impl From<RawFd> for Interest {
    fn from(socket: RawFd) -> Self {
        Self { socket, has_unsent: false }
    }
}

/// Waits for one of these, at most so long. Says which of them it was; one that is broken counts, since using it tells why. A signal
/// ends the waiting.
pub fn wait(interests: &[Interest], at_most: Duration) -> Vec<bool> {
    let events = |one: &Interest| libc::POLLIN | if one.has_unsent { libc::POLLOUT } else { 0 };
    let mut fds: Vec<libc::pollfd> = interests
        .iter()
        .map(|one| libc::pollfd { fd: one.socket, events: events(one), revents: 0 })
        .collect();
    // `poll` would round up to a millisecond, which a paced producer would count as latency.
    let timeout = libc::timespec {
        tv_sec: at_most.as_secs().min(i32::MAX as u64) as _,
        tv_nsec: at_most.subsec_nanos().into(),
    };
    let count = fds.len() as libc::nfds_t;
    // SAFETY: the pointer and the count are those of one live vector, and the timeout lives through the call.
    let ready = unsafe { libc::ppoll(fds.as_mut_ptr(), count, &raw const timeout, std::ptr::null()) };
    fds.iter().map(|one| ready > 0 && one.revents != 0).collect()
}

/// Which of a socket's buffers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Buffer {
    Send,
    Receive,
}

/// Sets the size of a buffer; -1 leaves it to the system, as Kafka's settings say it. The system may have a bound of its own, which is
/// no error.
pub fn set_buffer(socket: RawFd, buffer: Buffer, size: i32) {
    if size < 0 {
        return;
    }
    let option = if buffer == Buffer::Send { libc::SO_SNDBUF } else { libc::SO_RCVBUF };
    let length = size_of::<libc::c_int>() as libc::socklen_t;
    // SAFETY: the value is an `int` that lives through the call, and its length is said.
    unsafe {
        libc::setsockopt(socket, libc::SOL_SOCKET, option, (&raw const size).cast(), length);
    }
}
