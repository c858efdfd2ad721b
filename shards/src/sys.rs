//! System calls that need more than one call of `rustix`, and safe forms of those that it lacks.
//!
//! The calls of every Produce and Fetch go to `libc` directly: receives, sends, appends, waits, wake-ups and
//! the clock. `rustix` would add a function call to each, and requests have budgets of instructions.
//!
//! All `unsafe` code of the I/O layer is in these files, except for that of the backends, direct reads and
//! the queues between cores.

pub mod aligned_buffers;
pub mod file;
pub mod net;
pub mod semaphore;
pub mod tcp;
pub mod thread;
pub mod wait;

use std::io;

/// Turns the -1 of a system call into its errno.
fn check(result: isize) -> io::Result<usize> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result as usize) }
}
