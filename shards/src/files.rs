//! Performs the file effects of one core. Appends are written inline if that is quick (`appends.rs`);
//! operations that could block go to the backend.
//!
//! Files are opened (`opens.rs`), written back (`gate.rs`) and closed (`closer.rs`) on other threads.
//!
//! Invariants:
//! - appends to one file are written in submission order;
//! - allocations also start in submission order, so a nearly full disk grants the earliest ones;
//! - every effect with a token ends in exactly one event.

pub mod appends;
pub mod closer;
pub mod direct;
pub mod disk;
pub mod gate;
mod opens;
mod page_cache;
pub mod reads;
pub mod stalls;
pub mod timing;
mod uncached;
pub mod volume;
mod write_back;

use std::io;
use std::sync::Arc;

use broker::messages::event::Event;
use broker::messages::ids::{ConnId, Token};
use broker::messages::io::{IoFailure, IoResult, io_failure, sync_result};
use broker::messages::log::LogLine;
use broker::timing::stalls::InlineWrite;
use bytes::Bytes;
use protocol::Mono;
use storage::{Disk, FileRef};

use crate::backend::{Backend, FileOp, FileTask};
use crate::net::output::FileLoad;
use appends::{Append, Appends, Io, Offload};
use opens::{Opens, Pending};
use reads::{Read, Reads};
use stalls::StallThresholds;
use timing::SlowOperations;
use volume::Volume;

/// The file I/O state of a core.
pub struct Files {
    disk: Arc<dyn Disk>,
    appends: Appends,
    allocations: Vec<FileTask>,
    opens: Opens,
    reads: Reads,
    pub slow: SlowOperations,
    log: Box<dyn Fn(LogLine)>,
}

impl Files {
    pub fn new(disk: Arc<dyn Disk>, thresholds: StallThresholds, log: Box<dyn Fn(LogLine)>) -> Self {
        Self {
            disk,
            appends: Appends::new(thresholds),
            allocations: Vec::new(),
            opens: Opens::default(),
            reads: Reads::default(),
            slow: SlowOperations::default(),
            log,
        }
    }

    pub fn set_offload(&mut self, offload: Offload) {
        self.appends.offload = offload;
    }

    pub fn set_inline_write(&mut self, published: Arc<InlineWrite>) {
        self.appends.inline_write = published;
    }

    /// The descriptor of a file that is open.
    fn descriptor(&self, file: &FileRef) -> io::Result<i32> {
        file.get(&*self.disk)?.raw_fd().ok_or_else(|| io::Error::from_raw_os_error(libc::EBADF))
    }

    /// Queues an open unless the file is already open. [`Files::write_out`] starts it.
    pub fn open(&mut self, file: &FileRef) {
        self.opens.queue_of(file);
    }

    /// Queues an append for [`Files::write_out`]. A worker writes it if `is_bulk`.
    pub fn append(&mut self, token: Token, file: FileRef, position: u64, buffers: Vec<Bytes>, is_bulk: bool) {
        let queue = self.opens.queue_of(&file);
        let is_reopened =
            position > 0 && queue.as_ref().is_some_and(|queue| !queue.iter().any(Pending::is_append));
        let append = Append::new(token, file, position, buffers, is_bulk || is_reopened);
        match queue {
            Some(queue) => queue.push(Pending::Append(append)),
            None => self.appends.push(append),
        }
    }

    /// Writes the queued appends, then starts preallocations, so that the append that triggered one does not
    /// wait for it.
    pub fn write_out<B: Backend>(&mut self, backend: &mut B, events: &mut Vec<Event>) {
        self.opens.start(&self.disk, backend);
        self.appends.write_new(&mut Io { backend, events, slow: &mut self.slow });
        for task in self.allocations.drain(..) {
            self.appends.on_allocation_started(&task.file);
            backend.start(task);
        }
    }

    /// Writes the next slices of the appends that wait for their turn, and returns whether there were any.
    /// Called once a turn. The slices are short if `is_contended`.
    pub fn write_slices<B: Backend>(
        &mut self,
        is_contended: bool,
        backend: &mut B,
        events: &mut Vec<Event>,
    ) -> bool {
        self.appends.end_turn(is_contended, &mut Io { backend, events, slow: &mut self.slow })
    }

    /// How long inline writes have waited for the disk since the last call.
    pub fn take_waited_ns(&mut self) -> u64 {
        std::mem::take(&mut self.appends.waited_ns)
    }

    /// Starts `fdatasync`.
    pub fn sync<B: Backend>(
        &mut self,
        token: Token,
        file: FileRef,
        backend: &mut B,
        events: &mut Vec<Event>,
    ) {
        if let Some(queue) = self.opens.queue_of(&file) {
            return queue.push(Pending::Sync(token));
        }
        match self.descriptor(&file) {
            Ok(fd) => backend.start(FileTask::new(token, file, fd, FileOp::Sync)),
            Err(error) => events.push(Event::Synced { token, result: Err(io_failure(&error)) }),
        }
    }

    /// Queues a preallocation; it begins with [`Files::write_out`]. A failure is logged only if the file
    /// system does not support `fallocate`.
    pub fn allocate(&mut self, file: FileRef, from: u64, len: u64) {
        if let Some(queue) = self.opens.queue_of(&file) {
            queue.push(Pending::Allocate { from, len });
        } else if let Ok(fd) = self.descriptor(&file)
            && disk::volume_of(&file).is_none_or(Volume::can_allocate)
        {
            let op = FileOp::Allocate { from, len };
            self.allocations.push(FileTask::new(Token::NONE, file, fd, op));
        }
    }

    /// Queues a read for [`Files::start_reads`]. It may have to pass the gate if `is_bulk`.
    pub fn read(&mut self, token: Token, file: FileRef, position: u64, len: u32, is_bulk: bool) {
        let len = len as usize;
        self.queue_read(Read { token, conn: None, file, position, len, is_bulk, permit: None });
    }

    fn queue_read(&mut self, read: Read) {
        match self.opens.queue_of(&read.file) {
            Some(queue) => queue.push(Pending::Read(read)),
            None => self.reads.take(read),
        }
    }

    /// Whether `sendfile` would find all of a range in memory.
    pub fn is_cached(&self, file: &FileRef, position: u64, len: u32, is_recent: bool) -> bool {
        file.get_if_open().and_then(storage::File::raw_fd).is_some_and(|fd| match is_recent {
            true => !disk::is_evicted(file, fd, position, len as usize),
            false => direct::is_sendable(fd, position, len.into()),
        })
    }

    /// Queues a read that replaces a `sendfile`. [`Files::take_loaded`] returns the result.
    pub fn load(&mut self, FileLoad { conn, file, position, len }: FileLoad) {
        let conn = Some(conn);
        self.queue_read(Read { token: Token::NONE, conn, file, position, len, is_bulk: false, permit: None });
    }

    /// The results of [`Files::load`].
    pub fn take_loaded(&mut self) -> impl Iterator<Item = (ConnId, IoResult<Bytes>)> {
        self.reads.loaded.drain(..)
    }

    /// Starts queued opens and reads. Called once a turn.
    pub fn start_reads<B: Backend>(&mut self, backend: &mut B, events: &mut Vec<Event>) {
        self.opens.start(&self.disk, backend);
        self.reads.start(&*self.disk, backend, events);
    }

    /// Whether the next turn has slices to write, reads to start or results to deliver.
    pub fn has_work(&self) -> bool {
        self.appends.has_work() || self.reads.has_work()
    }

    /// Whether a gate has admitted a read. It then rings the core's bell.
    pub fn has_admitted(&self) -> bool {
        self.reads.has_admitted()
    }

    /// When [`Files::expire`] must be called at the latest.
    pub fn deadline(&self) -> Mono {
        self.reads.deadline()
    }

    /// The memory held by read buffers.
    pub fn buffer_bytes(&self) -> u64 {
        self.reads.buffer_bytes()
    }

    /// The number of direct reads.
    pub fn direct_count(&self) -> u64 {
        self.reads.direct_count()
    }

    /// Handles a completion from the backend.
    pub fn completed<B: Backend>(
        &mut self,
        task: FileTask,
        outcome: Result<usize, i32>,
        backend: &mut B,
        events: &mut Vec<Event>,
    ) {
        if matches!(task.op, FileOp::Read { .. } | FileOp::Direct(_)) {
            self.reads.completed(task, outcome, backend, events);
            return;
        }
        if matches!(outcome, Err(libc::EINTR | libc::EAGAIN)) {
            backend.start(task);
            return;
        }
        let failure = |errno| io_failure(&io::Error::from_raw_os_error(errno));
        match task.op {
            FileOp::Write { .. } => {
                let io = &mut Io { backend, events, slow: &mut self.slow };
                self.appends.on_worker_write(task, outcome.map_err(failure), io);
            }
            FileOp::Sync => match outcome {
                Ok(_) if !disk::has_failed_write_back(&task.file) => {
                    events.push(Event::Synced { token: task.token, result: Ok(()) })
                }
                failed => {
                    let errno = failed.err().unwrap_or(libc::EIO);
                    backend.start(FileTask::new(
                        task.token,
                        task.file,
                        task.fd,
                        FileOp::MarkFailedSync { errno },
                    ));
                }
            },
            FileOp::MarkFailedSync { errno } => {
                let result = sync_result(Err(io::Error::from_raw_os_error(errno)));
                events.push(Event::Synced { token: task.token, result });
            }
            FileOp::Allocate { .. } => {
                if outcome == Err(libc::EOPNOTSUPP)
                    && let Some(warning) = disk::volume_of(&task.file).and_then(Volume::stop_allocating)
                {
                    (self.log)(warning);
                }
                self.appends.on_allocated(&task.file, &mut Io { backend, events, slow: &mut self.slow });
            }
            FileOp::Open(_) => self.on_opened(&task.file, outcome.err().map(failure), backend, events),
            FileOp::Read { .. } | FileOp::Direct(_) => {}
        }
    }

    /// Performs the effects that have waited for a file, or fails them.
    fn on_opened<B: Backend>(
        &mut self,
        file: &FileRef,
        failure: Option<IoFailure>,
        backend: &mut B,
        events: &mut Vec<Event>,
    ) {
        for pending in self.opens.take(file) {
            match (pending, failure) {
                (Pending::Append(append), None) => self.appends.push(append),
                (Pending::Allocate { from, len }, None) => self.allocate(file.clone(), from, len),
                (Pending::Sync(token), None) => {
                    self.write_out(backend, events);
                    self.sync(token, file.clone(), backend, events);
                }
                (Pending::Read(read), None) => self.reads.take(read),
                (Pending::Append(mut append), Some(failure)) => events.push(append.end(Err(failure))),
                (Pending::Allocate { .. }, Some(_)) => {}
                (Pending::Sync(token), Some(failure)) => {
                    events.push(Event::Synced { token, result: Err(failure) })
                }
                (Pending::Read(Read { token, conn, .. }), Some(failure)) => {
                    self.reads.ended(token, conn, Err(failure), events);
                }
            }
        }
        self.write_out(backend, events);
    }

    /// Whether no read or append is waiting to be submitted.
    pub fn is_idle(&self) -> bool {
        self.reads.is_idle() && self.appends.is_idle()
    }

    /// Ends expired holds and frees idle read resources. Called once a turn.
    pub fn expire(&mut self, now: Mono) {
        self.reads.expire(now);
        self.appends.expire(now);
    }

    /// The number of files whose appends currently go through worker threads.
    pub fn detour_count(&self) -> usize {
        self.appends.detour_count()
    }
}

fn key_of(file: &FileRef) -> usize {
    Arc::as_ptr(file) as usize
}

#[cfg(test)]
mod tests;
