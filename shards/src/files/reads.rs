//! A core's file reads. Small ones go first, and each uses the cheapest method: the page cache, direct I/O,
//! or a kernel thread that may block on the disk. A large bulk read that misses the page cache first waits at
//! its device's gate.
//!
//! Invariants:
//! - every read produces exactly one event, or one entry of `loaded` if it is for a connection. The result is
//!   short only at the end of the file;
//! - each device has its own queue and its own limit, so a disk that hangs delays no read of another.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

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
use crate::files::gate::{self, Gate, Permit};
use crate::files::page_cache::{Location, Mincore, locate};
use crate::mailbox::Mailbox;

/// A queued read.
pub struct Read {
    /// Returned in the completion event.
    pub token: Token,
    /// Set where the read replaces a `sendfile` to this connection.
    pub conn: Option<ConnId>,
    pub file: FileRef,
    pub position: u64,
    pub len: usize,
    /// It may wait at the gate.
    pub is_bulk: bool,
    pub permit: Option<Permit>,
}

pub struct Reads {
    /// Read buffers, which do not count against the request budget.
    buffers: Buffers,
    direct: Direct,
    /// The devices take turns at being first, since they share `LARGE_PER_TURN_MAX`.
    queues: Vec<Queue>,
    queued_count: usize,
    /// The reads that a gate has admitted. Created with the first read that waits.
    admitted: Option<Arc<Mailbox<Read>>>,
    /// The reads that are at a gate or in `admitted`.
    gated_count: usize,
    poll_at: Mono,
    /// Results of reads for connections.
    pub loaded: Vec<(ConnId, IoResult<Bytes>)>,
}

/// The reads of one device.
#[derive(Default)]
struct Queue {
    device: u64,
    small: VecDeque<Read>,
    large: VecDeque<Read>,
    in_flight: usize,
    /// Set once a read has waited there.
    gate: Option<Arc<Gate>>,
}

/// The most reads in flight per device. Further reads are queued.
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
            queues: Vec::new(),
            queued_count: 0,
            admitted: None,
            gated_count: 0,
            poll_at: Mono(0),
            loaded: Vec::new(),
        }
    }
}

impl Queue {
    fn may_start(&self) -> bool {
        self.in_flight < READS_MAX && !(self.small.is_empty() && self.large.is_empty())
    }

    /// Takes the next read that may start. `large_count` counts the large ones of this turn.
    fn pop(&mut self, large_count: &mut usize) -> Option<Read> {
        if !self.may_start() {
            return None;
        }
        self.small.pop_front().or_else(|| {
            *large_count += 1;
            self.large.pop_front_if(|_| *large_count <= LARGE_PER_TURN_MAX)
        })
    }
}

impl Reads {
    /// Queues a read of an open file for [`Reads::start`].
    pub fn take(&mut self, read: Read) {
        let queue = self.queue_of(disk::device_of(&read.file));
        let list = if read.len <= SMALL_SIZE_MAX { &mut queue.small } else { &mut queue.large };
        list.push_back(read);
        self.queued_count += 1;
    }

    fn queue_of(&mut self, device: u64) -> &mut Queue {
        match self.queues.iter().position(|queue| queue.device == device) {
            Some(index) => &mut self.queues[index],
            None => self.queues.push_mut(Queue { device, ..Queue::default() }),
        }
    }

    /// Starts queued reads. Called once a turn.
    pub fn start<B: Backend>(&mut self, disk: &dyn Disk, backend: &mut B, events: &mut Vec<Event>) {
        self.buffers.collect();
        if self.is_idle() {
            return;
        }
        self.take_admitted();
        self.queues.rotate_left(1);
        let mut large_count = 0;
        for index in 0..self.queues.len() {
            while let Some(read) = self.queues[index].pop(&mut large_count) {
                self.queued_count -= 1;
                let Some(read) = self.pass_gate(index, read, backend) else { continue };
                let opened = read.file.get(disk).map(storage::File::raw_fd);
                match opened.and_then(|fd| fd.ok_or_else(|| io::Error::from_raw_os_error(libc::EBADF))) {
                    Ok(fd) => {
                        self.queues[index].in_flight += 1;
                        self.start_one(read, fd, backend);
                    }
                    Err(error) => self.ended(read.token, read.conn, Err(io_failure(&error)), events),
                }
            }
        }
    }

    /// Returns the read if it may start now, and otherwise leaves it at the gate.
    fn pass_gate<B: Backend>(&mut self, index: usize, mut read: Read, backend: &B) -> Option<Read> {
        let may_wait = read.is_bulk && read.len > SMALL_SIZE_MAX;
        disk::on_read(&read.file, may_wait);
        if !may_wait {
            return Some(read);
        }
        let Some(gate) = disk::gate_of_read(&read.file, read.position, read.len) else {
            // Another reader may have loaded the range meanwhile.
            return Some(Read { permit: None, ..read });
        };
        if read.permit.is_some() {
            return Some(read);
        }
        let admitted =
            self.admitted.get_or_insert_with(|| Arc::new(Mailbox::new(Arc::clone(backend.bell()))));
        let admitted = Arc::clone(admitted);
        self.gated_count += 1;
        self.queues[index].gate.insert(gate).admit_read(read.len, move |permit| {
            read.permit = Some(permit);
            admitted.put(read);
        });
        None
    }

    /// Admitted reads go before the other large ones, since they hold a part of the window.
    fn take_admitted(&mut self) {
        let mut reads = Vec::new();
        self.admitted.iter().for_each(|admitted| admitted.take(&mut reads));
        self.gated_count -= reads.len();
        self.queued_count += reads.len();
        for read in reads {
            let large = &mut self.queue_of(disk::device_of(&read.file)).large;
            large.insert(large.partition_point(|other| other.permit.is_some()), read);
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
        let is_cached = || locate(fd, read.position, read.len as u64, Mincore::Never) == Location::Cached;
        let way = match read.len > SMALL_SIZE_MAX {
            // This read replaces a `sendfile`.
            _ if read.conn.is_some() && disk::is_evicted(&read.file, fd, read.position, read.len) => {
                ReadMethod::Kernel
            }
            _ if read.conn.is_some() => ReadMethod::Cached,
            true => self.direct.way(&read.file, fd, read.position, read.len, backend.mono()),
            false if is_cached() => ReadMethod::Cached,
            false => ReadMethod::Kernel,
        };
        match way {
            ReadMethod::Direct(direct) => {
                let task = FileTask::new(read.token, read.file, fd, FileOp::Direct(direct));
                backend.start(task.with_permit(read.permit));
            }
            ReadMethod::Cached => self.start_buffered(read, fd, true, backend),
            ReadMethod::Kernel => self.start_buffered(read, fd, false, backend),
        }
    }

    fn start_buffered<B: Backend>(&mut self, read: Read, fd: i32, is_cached: bool, backend: &mut B) {
        let Read { token, conn, file, position, len, is_bulk, permit } = read;
        // A hint would end a large read-ahead, which a disk that seeks needs.
        let may_hint = disk::volume_of(&file).is_some_and(|volume| volume.has_small_read_ahead);
        let is_hinted = may_hint && is_bulk && !is_cached && len > SMALL_SIZE_MAX;
        // A log read includes the header of the next batch.
        let buffer_size = len.saturating_sub(HEADER_BYTES).next_power_of_two() + HEADER_BYTES;
        let buffer_size = buffer_size.clamp(SMALL_SIZE_MAX, INITIAL_BUFFER_SIZE_MAX);
        let buffer = self.buffers.take(buffer_size);
        let op = FileOp::Read { buffer, position, len, is_cached, is_hinted, conn };
        backend.start(FileTask::new(token, file, fd, op).with_permit(permit));
    }

    /// Handles a read completion from the backend.
    pub fn completed<B: Backend>(
        &mut self,
        mut task: FileTask,
        outcome: Result<usize, i32>,
        backend: &mut B,
        events: &mut Vec<Event>,
    ) {
        let device = disk::device_of(&task.file);
        let conn = if let FileOp::Read { conn, .. } = task.op { conn } else { None };
        let result = match task.op {
            FileOp::Direct(direct) => {
                let (position, len) = direct.range();
                match self.direct.completed(direct, outcome, backend.mono()) {
                    Some(bytes) => Ok(bytes),
                    None => {
                        let FileTask { token, file, permit, .. } = task;
                        let read = Read { token, conn, file, position, len, is_bulk: false, permit };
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
        task.permit.iter_mut().for_each(|permit| permit.is_sample = result.is_ok());
        self.ended(task.token, conn, result, events);
        self.queue_of(device).in_flight -= 1;
    }

    /// Whether the next turn has reads to start or results to deliver.
    pub fn has_work(&self) -> bool {
        (!self.is_idle() && (self.has_admitted() || self.queues.iter().any(Queue::may_start)))
            || !self.loaded.is_empty()
    }

    pub fn has_admitted(&self) -> bool {
        self.gated_count > 0 && self.admitted.as_ref().is_some_and(|admitted| admitted.any())
    }

    pub fn deadline(&self) -> Mono {
        if self.gated_count > 0 { self.poll_at } else { Mono::NEVER }
    }

    /// Whether no read is queued, here or at a gate.
    pub fn is_idle(&self) -> bool {
        self.queued_count + self.gated_count == 0
    }

    /// Frees idle buffers and descriptors. Called once a turn.
    pub fn expire(&mut self, now: Mono) {
        self.direct.expire(now);
        if self.deadline() <= now {
            self.poll_at = now.after(gate::POLL_INTERVAL);
            self.queues.iter().flat_map(|queue| &queue.gate).for_each(Gate::poll);
        }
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
