//! Socket calls that the standard library lacks: polling several sockets, and setting buffer sizes.

use rustix::net::sockopt;
use std::os::fd::{AsFd, RawFd};
use std::time::Duration;

/// A socket to poll for reading, and also for writing if it has unsent bytes.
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

/// Polls for up to `at_most`, or until a signal arrives. Returns whether each socket is ready. A broken
/// socket counts as ready, so that its next use returns the error.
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Buffer {
    Send,
    Receive,
}

/// Sets a buffer size. As in Kafka's configs, -1 keeps the OS default. The OS may cap the size without an
/// error.
pub fn set_buffer(socket: impl AsFd, buffer: Buffer, size: i32) {
    let Ok(size) = usize::try_from(size) else { return };
    let _ = match buffer {
        Buffer::Send => sockopt::set_socket_send_buffer_size(socket, size),
        Buffer::Receive => sockopt::set_socket_recv_buffer_size(socket, size),
    };
}
