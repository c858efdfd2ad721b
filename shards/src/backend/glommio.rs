//! The loop as one task of a glommio executor: the executor has the core's thread and does the waiting,
//! everything else is as on epoll.
//!
//! A turn is synchronous. Between two turns the task awaits the epoll set, which can be polled like any
//! descriptor. glommio has no public way to await one, but a stream that is made of a descriptor does nothing
//! else before its first read: it says "readable", and the read fails, since there is no socket behind it.
//! None of its calls on files, sockets or channels is used.
//!
//! Invariant: a wait owns no buffer of ours, so that ending it early, as a deadline does, leaves nothing with
//! the kernel.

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

/// Locked memory of an executor, whose buffers are unused: the least that it takes.
const IO_MEMORY: usize = 64 << 10;
/// Entries of each of its three rings; there is one wait at a time.
const RING_DEPTH: usize = 16;

/// Runs the loop to its end on an executor of its own. The thread stays on the CPUs that it has.
pub fn run<M: Machine>(running: &mut Loop<M, Epoll>) -> io::Result<()> {
    let executor = LocalExecutorBuilder::new(Placement::Unbound)
        .io_memory(IO_MEMORY)
        .ring_depth(RING_DEPTH)
        .make()
        .map_err(|error: GlommioError<()>| io::Error::from(error))?;
    executor.run(async {
        while let Some(wait) = running.step() {
            let mut rest = Wait::No;
            // File operations that finished before the core announced its sleep did not ring the bell.
            if let Wait::Until(until) = wait
                && !running.backend.peek()
            {
                let limit = (until != Mono::NEVER).then(|| until.since(running.backend.mono()));
                if readable(running.backend.as_fd(), limit).await.is_err() {
                    // No descriptor may be left for that. The thread waits itself then, since no other task
                    // needs it.
                    rest = wait;
                }
            }
            running.enter(rest)?;
        }
        running.enter(Wait::No)
    })
}

/// Waits until a descriptor is readable, or for so long.
async fn readable(descriptor: BorrowedFd<'_>, limit: Option<Duration>) -> io::Result<()> {
    if limit.is_some_and(|limit| limit.is_zero()) {
        return Ok(());
    }
    let own = descriptor.try_clone_to_owned()?.into_raw_fd();
    // SAFETY: the descriptor is a copy that nothing else has; the stream closes it.
    let mut stream = unsafe { TcpStream::from_raw_fd(own) };
    stream.set_read_timeout(limit).map_err(io::Error::from)?;
    // Either way there is nothing to be read: it is no socket, or the time is over.
    let _ = poll_fn(|cx| Pin::new(&mut stream).poll_read(cx, &mut [0])).await;
    Ok(())
}
