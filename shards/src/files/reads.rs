//! A core's file reads. Small ones go first, and each uses the cheapest method: the page cache, direct I/O,
//! or a kernel thread that may block on the disk.
//!
//! Invariant: every read produces exactly one event, or one entry of `loaded` if it is for a connection. The
//! result is short only at the end of the file.

use std::collections::VecDeque;
use std::io;

use broker::messages::event::Event;
use broker::messages::ids::{ConnId, Token};
use broker::messages::io::{IoResult, io_failure};
use bytes::Bytes;
use protocol::Mono;
use storage::batch::HEADER_BYTES;
use storage::{Disk, FileRef};

use crate::backend::{Backend, FileOp, FileTask};
use crate::buffers::{Budget, Buffers};
use crate::files::direct::{Direct, ReadMethod};
use crate::files::disk;

/// A queued read.
pub struct Read {
    /// Returned in the completion event.
    pub token: Token,
    /// Set where the read replaces a `sendfile` to this connection.
    pub conn: Option<ConnId>,
    pub file: FileRef,
    pub position: u64,
    pub len: usize,
}

pub struct Reads {
    /// Read buffers, which do not count against the request budget.
    buffers: Buffers,
    direct: Direct,
    small: VecDeque<Read>,
    large: VecDeque<Read>,
    in_flight: usize,
    /// Results of reads for connections.
    pub loaded: Vec<(ConnId, IoResult<Bytes>)>,
}

/// The most reads in flight. Further reads are queued.
const READS_MAX: usize = 64;
/// Reads up to this size have priority.
const SMALL_SIZE_MAX: usize = (16 << 10) + HEADER_BYTES;
/// Large reads started per turn. Cached bytes are copied on the core, during `enter`.
const LARGE_PER_TURN_MAX: usize = 4;
/// The largest initial read buffer. It grows as more bytes arrive.
const INITIAL_BUFFER_SIZE_MAX: usize = (256 << 10) + HEADER_BYTES;

impl Default for Reads {
    fn default() -> Self {
        Self {
            buffers: Buffers::new(Budget::new(u64::MAX)),
            direct: Direct::default(),
            small: VecDeque::new(),
            large: VecDeque::new(),
            in_flight: 0,
            loaded: Vec::new(),
        }
    }
}

impl Reads {
    /// Queues a read for [`Reads::start`].
    pub fn take(&mut self, read: Read) {
        let list = if read.len <= SMALL_SIZE_MAX { &mut self.small } else { &mut self.large };
        list.push_back(read);
    }

    /// Starts queued reads. Called once a turn.
    pub fn start<B: Backend>(&mut self, disk: &dyn Disk, backend: &mut B, events: &mut Vec<Event>) {
        self.buffers.collect();
        let mut large_count = 0;
        while self.in_flight < READS_MAX {
            let read = self.small.pop_front().or_else(|| {
                large_count += 1;
                if large_count <= LARGE_PER_TURN_MAX { self.large.pop_front() } else { None }
            });
            let Some(read) = read else { return };
            let opened = read.file.get(disk).map(storage::File::raw_fd);
            match opened.and_then(|fd| fd.ok_or_else(|| io::Error::from_raw_os_error(libc::EBADF))) {
                Ok(fd) => {
                    self.in_flight += 1;
                    self.start_one(read, fd, backend);
                }
                Err(error) => self.ended(read.token, read.conn, Err(io_failure(&error)), events),
            }
        }
    }

    pub fn ended(
        &mut self,
        token: Token,
        conn: Option<ConnId>,
        result: IoResult<Bytes>,
        events: &mut Vec<Event>,
    ) {
        match conn {
            Some(conn) => self.loaded.push((conn, result)),
            None => events.push(Event::Read { token, result }),
        }
    }

    fn start_one<B: Backend>(&mut self, read: Read, fd: i32, backend: &mut B) {
        let way = match read.len > SMALL_SIZE_MAX {
            // This read replaces a `sendfile`.
            _ if read.conn.is_some() && disk::is_evicted(&read.file, fd, read.position, read.len) => {
                ReadMethod::Kernel
            }
            _ if read.conn.is_some() => ReadMethod::Cached,
            true => self.direct.way(&read.file, fd, read.position, read.len, backend.mono()),
            false if self.direct.is_cached(fd, read.position, read.len) => ReadMethod::Cached,
            false => ReadMethod::Kernel,
        };
        match way {
            ReadMethod::Direct(direct) => {
                backend.start(FileTask::new(read.token, read.file, fd, FileOp::Direct(direct)))
            }
            ReadMethod::Cached => self.start_buffered(read, fd, true, backend),
            ReadMethod::Kernel => self.start_buffered(read, fd, false, backend),
        }
    }

    fn start_buffered<B: Backend>(&mut self, read: Read, fd: i32, is_cached: bool, backend: &mut B) {
        let Read { token, conn, file, position, len } = read;
        // A log read includes the header of the next batch.
        let buffer_size = len.saturating_sub(HEADER_BYTES).next_power_of_two() + HEADER_BYTES;
        let buffer_size = buffer_size.clamp(SMALL_SIZE_MAX, INITIAL_BUFFER_SIZE_MAX);
        let op = FileOp::Read { buffer: self.buffers.take(buffer_size), position, len, is_cached, conn };
        backend.start(FileTask::new(token, file, fd, op));
    }

    /// Handles a read completion from the backend.
    pub fn completed<B: Backend>(
        &mut self,
        mut task: FileTask,
        outcome: Result<usize, i32>,
        backend: &mut B,
        events: &mut Vec<Event>,
    ) {
        let conn = if let FileOp::Read { conn, .. } = task.op { conn } else { None };
        let result = match task.op {
            FileOp::Direct(direct) => {
                let (position, len) = direct.range();
                match self.direct.completed(direct, outcome, backend.mono()) {
                    Some(bytes) => Ok(bytes),
                    None => {
                        let read = Read { token: task.token, conn, file: task.file, position, len };
                        self.start_buffered(read, task.fd, false, backend);
                        return;
                    }
                }
            }
            FileOp::Read { ref mut buffer, len, .. } => {
                let is_incomplete = match outcome {
                    Ok(more) => more > 0 && buffer.bytes.len() < len,
                    Err(errno) => matches!(errno, libc::EINTR | libc::EAGAIN),
                };
                if is_incomplete {
                    let have = buffer.bytes.len();
                    if have == buffer.bytes.capacity() {
                        let mut larger = self.buffers.take(len.min(have * 2));
                        larger.bytes.extend_from_slice(&buffer.bytes);
                        self.buffers.give(std::mem::replace(buffer, larger));
                    }
                    backend.start(task);
                    return;
                }
                let FileOp::Read { mut buffer, .. } = task.op else { return };
                let failure = |errno| io_failure(&io::Error::from_raw_os_error(errno));
                let result = outcome.map(|_| buffer.bytes.split().freeze()).map_err(failure);
                self.buffers.give(buffer);
                result
            }
            _ => return,
        };
        self.ended(task.token, conn, result, events);
        self.in_flight -= 1;
    }

    /// See [`Direct::is_sendable`].
    pub fn is_sendable(&mut self, fd: i32, position: u64, len: usize) -> bool {
        self.direct.is_sendable(fd, position, len)
    }

    /// Whether the next turn has reads to start or results to deliver.
    pub fn has_work(&self) -> bool {
        (self.in_flight < READS_MAX && !self.is_idle()) || !self.loaded.is_empty()
    }

    /// Whether no read is queued.
    pub fn is_idle(&self) -> bool {
        self.small.is_empty() && self.large.is_empty()
    }

    /// Frees idle buffers and descriptors. Called once a turn.
    pub fn expire(&mut self, now: Mono) {
        self.direct.expire(now);
    }

    /// The memory held by read buffers.
    pub fn buffer_bytes(&self) -> u64 {
        self.buffers.held_by_node() + self.direct.memory() as u64
    }

    /// The number of direct reads.
    pub fn direct_count(&self) -> u64 {
        self.direct.count
    }
}
