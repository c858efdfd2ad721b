//! Runs the event loop as one task of a glommio executor. The executor owns the core's thread and does the
//! waiting; the epoll backend does the rest.
//!
//! A turn is synchronous. Between two turns the task awaits the epoll set, which can be polled like any
//! descriptor. glommio has no public API for that, so the descriptor is wrapped in a `TcpStream`. Its first
//! read waits for readability and then fails, since the descriptor is not a socket. glommio performs no file,
//! socket or channel I/O.
//!
//! It is not the default, because glommio 0.9 has no vectored or borrowed file writes and no readiness wait
//! for `sendfile`. In prototypes it took 1.3 times the CPU per small request, 2.2 times per batch written
//! with its file API, and twice per fetched byte. Writes that were cancelled before its executor exited also
//! corrupted files.
//!
//! Invariant: a wait owns no buffer of ours, so cancelling it at a deadline leaves no memory with the kernel.

use std::future::poll_fn;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, FromRawFd, IntoRawFd};
use std::pin::Pin;
use std::time::Duration;

use broker::machine::Machine;
use futures_io::AsyncRead;
use glommio::net::TcpStream;
use glommio::{GlommioError, LocalExecutorBuilder, Placement};
use protocol::Mono;

use super::epoll::Epoll;
use super::{Backend, Wait};
use crate::event_loop::Loop;

/// The minimum of locked memory that an executor accepts. Its buffers are unused.
const IO_MEMORY: usize = 64 << 10;
/// Entries in each of the executor's three rings. Only one wait is in flight at a time.
const RING_DEPTH: usize = 16;

/// Runs the loop to completion on its own executor. The thread's CPU affinity is unchanged.
pub fn run<M: Machine>(running: &mut Loop<M, Epoll>) -> io::Result<()> {
    let executor = LocalExecutorBuilder::new(Placement::Unbound)
        .io_memory(IO_MEMORY)
        .ring_depth(RING_DEPTH)
        .make()
        .map_err(|error: GlommioError<()>| io::Error::from(error))?;
    executor.run(async {
        while let Some(wait) = running.step() {
            let mut remaining_wait = Wait::No;
            // File operations that finished before the core announced its sleep did not signal a wake-up.
            if let Wait::Until(until) = wait
                && !running.backend.peek()
            {
                let limit = (until != Mono::NEVER).then(|| until.since(running.backend.mono()));
                if readable(running.backend.as_fd(), limit).await.is_err() {
                    // The process may be out of descriptors. The thread then blocks in epoll, since no other
                    // task needs it.
                    remaining_wait = wait;
                }
            }
            running.enter(remaining_wait)?;
        }
        running.enter(Wait::No)
    })
}

/// Waits until a descriptor is readable or `limit` has passed.
async fn readable(descriptor: BorrowedFd<'_>, limit: Option<Duration>) -> io::Result<()> {
    if limit.is_some_and(|limit| limit.is_zero()) {
        return Ok(());
    }
    let own = descriptor.try_clone_to_owned()?.into_raw_fd();
    // SAFETY: the descriptor is a duplicate with no other owner; the stream closes it.
    let mut stream = unsafe { TcpStream::from_raw_fd(own) };
    stream.set_read_timeout(limit).map_err(io::Error::from)?;
    // The read always fails: either the descriptor is not a socket, or the wait has timed out.
    let _ = poll_fn(|cx| Pin::new(&mut stream).poll_read(cx, &mut [0])).await;
    Ok(())
}
