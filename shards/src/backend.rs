//! The interface between the event loop and the kernel: socket readiness, non-blocking socket calls,
//! asynchronous file operations, wake-ups, a deadline, and the clock.
//!
//! [`ring`] and [`epoll`] implement it, and the loop is compiled once for each. A backend does not depend on
//! connections, partitions or turns. [`glommio`] is the epoll backend with an executor that does the waiting.
//!
//! Invariants:
//! - readiness is edge-triggered: after "readable" the caller reads until a call would block;
//! - a file operation owns its file and its buffers from [`Backend::start`] until [`Backend::enter`] returns
//!   it, and completes exactly once;
//! - a turn calls `enter` once, which submits the started operations and waits for an event or the deadline.

pub mod bell;
pub mod epoll;
#[cfg(not(target_env = "musl"))]
pub mod glommio;
pub mod pool;
pub mod ring;

use std::io::{self, IoSlice};
use std::os::fd::BorrowedFd;
use std::sync::Arc;

use broker::messages::ids::{ConnId, Token};
use broker::node::activity::{InFlight, Operation};
use bytes::{Bytes, BytesMut};
use protocol::{Mono, Now};
use storage::{Disk, FileRef};

use crate::buffers::Buffer;
use crate::files::direct::DirectRead;
use crate::files::disk;
use crate::files::gate::Permit;
use crate::files::volume::{Access, LockUse};
use crate::sys;
pub use bell::Bell;

/// An append up to this size is never cut. A slice ends at a multiple of it, so that it fills large folios.
pub const SMALL_SIZE_MAX: usize = 64 << 10;

/// Identifies a socket to the backend. Events carry only 62 bits of it, so it must be below 2^62.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WatchKey(pub u64);

/// How long `enter` may sleep.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Wait {
    /// Do not sleep, because work is pending.
    No,
    /// Sleep until an event or this deadline; `Mono::NEVER` for no deadline.
    Until(Mono),
}

/// A change in a socket's readiness.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Readiness {
    /// The socket has unread input.
    pub readable: bool,
    /// The send buffer has space.
    pub writable: bool,
    /// The peer has shut down its sending side, or the connection has failed. The next read reports which.
    pub hung_up: bool,
    /// The backend has stopped watching the socket. The caller must watch it again to get more events.
    pub ended: bool,
}

/// An event returned by `enter`.
pub enum Ready {
    /// A change on a watched socket.
    Socket(WatchKey, Readiness),
    /// A file operation has completed, with the bytes transferred or an errno.
    File(FileTask, Result<usize, i32>),
}

/// A file operation with its token. It moves to the backend and back, together with its file and buffers.
pub struct FileTask {
    /// The token of the effect that requested the operation.
    pub token: Token,
    /// The file, kept open by this reference.
    pub file: FileRef,
    pub fd: i32,
    pub op: FileOp,
    pub began: Mono,
    /// Of a read that has passed a gate.
    pub permit: Option<Permit>,
    _lock_use: Option<LockUse>,
    _in_flight: Option<InFlight>,
}

impl FileTask {
    /// `file` is open, with the descriptor `fd`, unless `op` opens it.
    pub fn new(token: Token, file: FileRef, fd: i32, op: FileOp) -> Self {
        let access = match op {
            FileOp::Write { .. } | FileOp::Allocate { .. } => Some(Access::Write),
            FileOp::Read { is_cached: false, .. } | FileOp::Direct(_) => Some(Access::Read),
            FileOp::Read { is_cached: true, .. }
            | FileOp::Sync
            | FileOp::MarkFailedSync { .. }
            | FileOp::Open(_) => None,
        };
        let operation = match op {
            FileOp::Write { .. } | FileOp::Allocate { .. } => Some(Operation::Write),
            FileOp::Sync | FileOp::MarkFailedSync { .. } => Some(Operation::Sync),
            FileOp::Read { .. } | FileOp::Direct(_) | FileOp::Open(_) => None,
        };
        Self {
            _in_flight: operation.and_then(|operation| disk::volume_of(&file)?.begin(operation)),
            _lock_use: access.and_then(|access| disk::use_lock(&file, access)),
            token,
            file,
            fd,
            op,
            began: crate::clock::mono(),
            permit: None,
        }
    }

    pub fn with_permit(self, permit: Option<Permit>) -> Self {
        Self { permit, ..self }
    }
}

/// A file operation.
pub enum FileOp {
    /// Writes the buffers, of which `done` bytes are already written. One call takes at most
    /// [`sys::file::SLICES_MAX`] slices.
    Write { buffers: Vec<Bytes>, position: u64, done: usize },
    /// Appends to `buffer` until it holds `len` bytes; `position` is the file position of its first byte. A
    /// cached read does not block. With `conn`, the bytes go to that connection's output instead of the state
    /// machine. A read that `is_hinted` follows its [`hints`].
    Read { buffer: Buffer, position: u64, len: usize, is_cached: bool, is_hinted: bool, conn: Option<ConnId> },
    /// Reads with direct I/O, which waits only for the disk.
    Direct(DirectRead),
    /// `fdatasync`.
    Sync,
    /// Records in the log dir that a sync has failed with `errno`, always on a file thread.
    MarkFailedSync { errno: i32 },
    /// Preallocates space without changing the file's length.
    Allocate { from: u64, len: u64 },
    /// Opens or creates the file, always on a file thread.
    Open(Arc<dyn Disk>),
}

/// The ranges for `POSIX_FADV_WILLNEED` that send all of a read to the disk at once. Without them, a read
/// whose first page another read is filling waits for that page, and only then requests its others.
/// A hint ends at the device's request size, which may be 128 KiB, and skips the pages that are requested.
fn hints(position: u64, len: usize) -> impl Iterator<Item = (u64, usize)> {
    (0..len).step_by(128 << 10).map(move |skipped| (position + skipped as u64, len - skipped))
}

/// System call counts by kind.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Calls {
    /// `recv`.
    pub recv: u64,
    /// `send` and `sendmsg`.
    pub send: u64,
    /// `sendfile`.
    pub sendfile: u64,
    /// `pwritev`.
    pub pwritev: u64,
    /// `io_uring_enter` or `epoll_wait`.
    pub enter: u64,
    /// Operations submitted to the ring or the thread pool.
    pub file_ops: u64,
    /// Wake-ups of other cores.
    pub wake: u64,
    /// All other calls, such as socket registration and eventfd reads and writes.
    pub other: u64,
}

impl Calls {
    /// The sum without wake-ups and file operations, which need no system call of their own with io_uring.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.recv + self.send + self.sendfile + self.pwritev + self.enter + self.other
    }
}

/// The loop's interface to the kernel.
pub trait Backend: Sized {
    /// Whether [`Backend::peek`] sees changes on sockets.
    const PEEKS: bool;

    /// Reads the monotonic clock and the wall clock.
    fn now(&self) -> Now {
        crate::clock::now()
    }

    /// The monotonic clock.
    fn mono(&self) -> Mono {
        crate::clock::mono()
    }

    /// How often this thread has slept in the kernel.
    fn sleep_count(&mut self) -> u64 {
        self.calls().other += 1;
        sys::thread::sleep_count()
    }

    /// This backend's system call counters.
    fn calls(&mut self) -> &mut Calls;

    /// The bell with which other threads wake this backend.
    fn bell(&self) -> &Arc<Bell>;

    /// Wakes another core if it sleeps. The wake-up may be deferred until the next `enter`.
    fn wake(&mut self, other: &Bell);

    /// Starts reporting readiness changes of a socket. The first event has its current state.
    fn watch(&mut self, key: WatchKey, socket: BorrowedFd<'_>) -> io::Result<()>;

    /// Stops watching a socket. Must be called before the socket is closed. A late event may still arrive.
    fn unwatch(&mut self, key: WatchKey);

    /// Stops watching a socket that stays open. If this call fails, the socket is still watched.
    fn release(&mut self, key: WatchKey, _socket: BorrowedFd<'_>) -> io::Result<()> {
        self.unwatch(key);
        Ok(())
    }

    /// Starts a file operation, which completes as [`Ready::File`].
    fn start(&mut self, task: FileTask);

    /// The number of file operations in flight.
    fn in_flight(&self) -> usize;

    /// Whether an event may be pending, checked without a system call. The loop calls it while spinning.
    fn peek(&mut self) -> bool;

    /// Whether wake-ups or file operations wait for the next `enter`. Spinning would only delay their
    /// results.
    fn has_unsubmitted(&mut self) -> bool {
        false
    }

    /// Submits, waits, and appends the events to `ready`. After an error the backend is unusable.
    fn enter(&mut self, wait: Wait, ready: &mut Vec<Ready>) -> io::Result<()>;

    /// Receives at most `max` bytes into the spare capacity of `bytes`.
    fn recv(&mut self, socket: BorrowedFd<'_>, bytes: &mut BytesMut, max: usize) -> io::Result<usize> {
        self.calls().recv += 1;
        sys::net::recv(socket, bytes, max)
    }

    /// Sends slices.
    fn send(&mut self, socket: BorrowedFd<'_>, slices: &[IoSlice<'_>], more: bool) -> io::Result<usize> {
        self.calls().send += 1;
        sys::net::send(socket, slices, more)
    }

    /// Sends a range of a file.
    fn sendfile(
        &mut self,
        socket: BorrowedFd<'_>,
        file: i32,
        position: u64,
        len: usize,
    ) -> io::Result<usize> {
        self.calls().sendfile += 1;
        sys::net::sendfile(socket, file, position, len)
    }

    /// Sets or clears `TCP_CORK`. If the socket has failed, the next send reports it.
    fn cork(&mut self, socket: BorrowedFd<'_>, is_on: bool) {
        self.calls().other += 1;
        let _ = sys::net::cork(socket, is_on);
    }

    /// Writes slices to a file inline, on this core.
    fn pwritev(&mut self, file: i32, slices: &[IoSlice<'_>], position: u64) -> io::Result<usize> {
        self.calls().pwritev += 1;
        sys::file::pwritev(file, slices, position)
    }

    /// Like [`Backend::pwritev`], but fails with `WouldBlock` instead of sleeping. The file system must
    /// support that.
    fn try_pwritev(&mut self, file: i32, slices: &[IoSlice<'_>], position: u64) -> io::Result<usize> {
        self.calls().pwritev += 1;
        sys::file::try_pwritev(file, slices, position)
    }

    /// Whether [`Backend::try_pwritev`] also returns while the file system is frozen.
    fn refuses_frozen_writes(&self) -> bool {
        false
    }
}

/// Fills `slices` with at most `size_max` bytes of `buffers`, after the first `skip`. Returns the number of
/// slices filled.
pub fn gather<'a>(
    buffers: &'a [Bytes],
    mut skip: usize,
    mut size_max: usize,
    slices: &mut [IoSlice<'a>],
) -> usize {
    let mut count = 0;
    for buffer in buffers {
        if skip >= buffer.len() {
            skip -= buffer.len();
            continue;
        }
        if count == slices.len() || size_max == 0 {
            break;
        }
        let size = size_max.min(buffer.len() - skip);
        slices[count] = IoSlice::new(&buffer[skip..skip + size]);
        size_max -= size;
        skip = 0;
        count += 1;
    }
    count
}
