//! Waiting for descriptors: eventfd, epoll and poll.
//!
//! A wait that a signal interrupts returns no events.

use std::io;
use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd};

use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec};
use rustix::io::Errno;

use super::check;

/// The descriptor is readable. `poll` and epoll use the same event bits.
pub const IN: u32 = libc::EPOLLIN as u32;
/// The socket is writable.
pub const OUT: u32 = libc::EPOLLOUT as u32;
/// The peer has shut down its sending side.
pub const RDHUP: u32 = libc::EPOLLRDHUP as u32;
/// The connection has failed or is closed.
pub const BROKEN: u32 = (libc::EPOLLERR | libc::EPOLLHUP) as u32;
/// Selects edge-triggered events.
pub const EDGE: u32 = libc::EPOLLET as u32;

/// A counter that wakes the thread that polls it.
pub fn eventfd() -> io::Result<OwnedFd> {
    Ok(rustix::event::eventfd(0, EventfdFlags::NONBLOCK | EventfdFlags::CLOEXEC)?)
}

/// Increments the counter. If the counter is full, its pollers have already been woken.
pub fn raise(event: BorrowedFd<'_>) {
    let one = 1u64;
    // SAFETY: eight readable bytes.
    unsafe { libc::write(event.as_raw_fd(), (&raw const one).cast(), 8) };
}

/// Sets the counter back to 0.
pub fn lower(event: BorrowedFd<'_>) {
    let _ = rustix::io::read(event, &mut [0; 8]);
}

/// The event buffer of one wait.
pub struct EpollEvents(Vec<libc::epoll_event>);

impl EpollEvents {
    /// A buffer for `count` events.
    pub fn new(count: usize) -> Self {
        Self(vec![libc::epoll_event { events: 0, u64: 0 }; count])
    }

    /// Waits; `timeout_ms` of -1 waits for ever.
    pub fn wait(
        &mut self,
        set: BorrowedFd<'_>,
        timeout_ms: i32,
    ) -> io::Result<impl Iterator<Item = (u64, u32)> + '_> {
        // SAFETY: the pointer and length describe memory that `self` owns.
        let result = check(unsafe {
            libc::epoll_wait(set.as_raw_fd(), self.0.as_mut_ptr(), self.0.len() as i32, timeout_ms) as isize
        });
        let count = match result {
            Ok(count) => count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => 0,
            Err(error) => return Err(error),
        };
        Ok(self.0[..count].iter().map(|event| (event.u64, event.events)))
    }
}

/// Waits until a descriptor is readable, and stores the readiness of each in `ready`. A `timeout_ms` of -1
/// waits indefinitely.
pub fn poll_readable(fds: &[BorrowedFd<'_>], ready: &mut Vec<bool>, timeout_ms: i32) -> io::Result<()> {
    poll(fds.iter().map(|fd| (*fd, IN)), ready, timeout_ms)
}

/// Like [`poll_readable`], with [`IN`] or [`OUT`] for each descriptor. A broken connection is always ready.
pub fn poll<'a>(
    fds: impl IntoIterator<Item = (BorrowedFd<'a>, u32)>,
    ready: &mut Vec<bool>,
    timeout_ms: i32,
) -> io::Result<()> {
    let entry =
        |(fd, events): (_, u32)| PollFd::from_borrowed_fd(fd, PollFlags::from_bits_retain(events as i16));
    let mut polled: Vec<PollFd<'a>> = fds.into_iter().map(entry).collect();
    let ms = i64::from(timeout_ms);
    let timeout = (ms >= 0).then_some(Timespec { tv_sec: ms / 1_000, tv_nsec: ms % 1_000 * 1_000_000 });
    match rustix::event::poll(&mut polled, timeout.as_ref()) {
        Ok(_) | Err(Errno::INTR) => {}
        Err(error) => return Err(error.into()),
    }
    ready.clear();
    ready.extend(polled.iter().map(|entry| !entry.revents().is_empty()));
    Ok(())
}
