//! Performs the file effects of one core. Appends are written inline; operations that could block go to the
//! backend.
//!
//! An append is written on this core as long as that is quick. Otherwise it takes the *detour* through the
//! backend, one at a time for each file and in order. That is the case while the kernel throttles writes to
//! the device (`stalls.rs`), and while a worker thread may hold the file's lock and wait for the disk: for
//! `fallocate`, and on XFS for a cold read (`volume.rs`). It also applies to a log dir that the watchdog
//! suspects, to the metadata log, and to the backlog of a replica that catches up.
//!
//! Files are opened (`opens.rs`), written back (`pacing.rs`) and closed (`background.rs`) on other threads.
//!
//! The requester handles a failed write.
//!
//! Invariants:
//! - appends to one file are written in submission order;
//! - allocations also start in submission order, so a nearly full disk grants the earliest ones;
//! - every effect with a token ends in exactly one event.

pub mod background;
pub mod direct;
pub mod disk;
mod opens;
mod pacing;
pub mod reads;
pub mod stalls;
pub mod timing;
mod uncached;
pub mod volume;

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use broker::messages::event::Event;
use broker::messages::ids::{ConnId, Token};
use broker::messages::io::{IoFailure, IoResult, io_failure, sync_result};
use broker::messages::log::LogLine;
use broker::messages::trace::Span;
use bytes::Bytes;
use protocol::{Map, Mono};
use storage::{Disk, FileRef};

use crate::backend::{Backend, FileOp, FileTask, gather};
use crate::net::output::FileLoad;
use crate::sys;
use crate::sys::file::SLICES_MAX;
use background::Background;
use opens::{Opens, Pending};
use pacing::Pacing;
use reads::{Read, Reads};
use stalls::{StallThresholds, Stalls};
use timing::{Place, SlowOperations};
use volume::Volume;

/// How often detours (files whose appends go through worker threads) are checked for expiry. The check is not
/// run in every turn, since every file of a device may have a detour.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(20);

struct Append {
    token: Token,
    file: FileRef,
    position: u64,
    buffers: Vec<Bytes>,
}

impl Append {
    fn len(&self) -> usize {
        self.buffers.iter().map(Bytes::len).sum()
    }
}

/// A file whose appends go through the backend's worker threads instead of being written inline.
#[derive(Default)]
struct Detour {
    until: Mono,
    /// Preallocations in flight.
    allocations_count: u32,
    /// The device and start time of the write in flight.
    in_flight: Option<(u64, Mono)>,
    waiting: VecDeque<Append>,
}

impl Detour {
    fn is_over(&self, now: Mono) -> bool {
        self.until <= now
            && self.allocations_count == 0
            && self.in_flight.is_none()
            && self.waiting.is_empty()
    }
}

/// The file I/O state of a core.
pub struct Files {
    disk: Arc<dyn Disk>,
    pub may_write_inline: bool,
    appends: Vec<Append>,
    allocations: Vec<FileTask>,
    detours: Map<usize, Detour>,
    opens: Opens,
    pacing: Pacing,
    background: Arc<Background>,
    reads: Reads,
    stalls: Stalls,
    pub slow: SlowOperations,
    expires_at: Mono,
    log: Box<dyn Fn(LogLine)>,
}

impl Files {
    pub fn new(
        disk: Arc<dyn Disk>,
        background: Arc<Background>,
        thresholds: StallThresholds,
        log: Box<dyn Fn(LogLine)>,
    ) -> Self {
        Self {
            disk,
            may_write_inline: true,
            appends: Vec::new(),
            allocations: Vec::new(),
            detours: Map::default(),
            opens: Opens::default(),
            pacing: Pacing::default(),
            background,
            reads: Reads::default(),
            stalls: Stalls::new(thresholds),
            slow: SlowOperations::default(),
            expires_at: Mono(0),
            log,
        }
    }

    /// The descriptor of a file that is open.
    fn descriptor(&self, file: &FileRef) -> io::Result<i32> {
        file.get(&*self.disk)?.raw_fd().ok_or_else(|| io::Error::from_raw_os_error(libc::EBADF))
    }

    /// Queues an open unless the file is already open. [`Files::write_out`] starts it.
    pub fn open(&mut self, file: &FileRef) {
        self.opens.queue_of(file);
    }

    /// Sends this pass's appends to `file` through the backend.
    pub fn detour(&mut self, file: &FileRef) {
        self.detours.entry(key_of(file)).or_default();
    }

    /// Queues an append for [`Files::write_out`].
    pub fn append(&mut self, token: Token, file: FileRef, position: u64, buffers: Vec<Bytes>) {
        let append = Append { token, file, position, buffers };
        match self.opens.queue_of(&append.file) {
            Some(queue) => queue.push(Pending::Append(append)),
            None => self.appends.push(append),
        }
    }

    /// Writes the queued appends, then starts preallocations, so that the append that triggered one does not
    /// wait for it.
    pub fn write_out<B: Backend>(&mut self, backend: &mut B, events: &mut Vec<Event>) {
        self.opens.start(&self.disk, backend);
        self.write_appends(backend, events);
        for task in self.allocations.drain(..) {
            self.detours.entry(key_of(&task.file)).or_default().allocations_count += 1;
            backend.start(task);
        }
    }

    /// Contiguous appends to a file are written in one call.
    fn write_appends<B: Backend>(&mut self, backend: &mut B, events: &mut Vec<Event>) {
        if self.appends.is_empty() {
            return;
        }
        let mut appends = std::mem::take(&mut self.appends);
        let mut rest = &mut appends[..];
        while let Some(first) = rest.first() {
            let mut end = first.position + first.len() as u64;
            let mut count = 1;
            while let Some(next) = rest.get(count)
                && Arc::ptr_eq(&next.file, &rest[0].file)
                && next.position == end
            {
                end += next.len() as u64;
                count += 1;
            }
            let (group, others) = rest.split_at_mut(count);
            self.write_group(group, backend, events);
            rest = others;
        }
        appends.clear();
        self.appends = appends;
    }

    fn write_group<B: Backend>(&mut self, group: &mut [Append], backend: &mut B, events: &mut Vec<Event>) {
        let file = &group[0].file;
        let (key, opened) = (key_of(file), self.descriptor(file));
        if !self.stalls.is_empty()
            && let Some(until) = self.stalls.held_until(disk::device_of(file))
        {
            self.detours.entry(key).or_default().until = until;
        } else if !self.may_write_inline || disk::may_block_append(file) {
            self.detours.entry(key).or_default();
        }
        if !self.detours.is_empty()
            && let Some(detour) = self.detours.get_mut(&key)
        {
            detour.waiting.extend(group.iter_mut().map(take));
            self.advance_detour(key, backend, events);
            return;
        }
        let total: usize = group.iter().map(Append::len).sum();
        let (written, failure) = match opened {
            Ok(fd) => self.write_inline(fd, group, total, backend),
            Err(error) => (0, Some(io_failure(&error))),
        };
        self.write_back(&group[0].file, group[0].position..group[0].position + written as u64, backend);
        let mut end = 0;
        for append in group {
            end += append.len();
            let result = if end <= written { Ok(()) } else { Err(failure.unwrap_or(IoFailure::Short)) };
            events.push(ended(append.token, result, std::mem::take(&mut append.buffers)));
        }
    }

    /// On a saturated ext4, write-back holds a segment's extent lock while its read of a block bitmap queues
    /// behind writes, and the next append waits for that lock. That decides the p99.9; the throttling of
    /// dirty pages does not. Leaving write-back to the kernel still gives a p99.9 of 0.11 to 0.46 s.
    fn write_back<B: Backend>(&mut self, file: &FileRef, appended: Range<u64>, backend: &B) {
        let chunks = pacing::completed_chunks(appended);
        if !chunks.is_empty() && self.pacing.admit(chunks.end - chunks.start, backend.mono()) {
            self.background.write_back(file, chunks);
        }
    }

    /// Writes a group of contiguous appends on this thread. Returns the bytes written, and the error if the
    /// write is incomplete.
    /// For appends of 1 KiB, neither `fallocate` nor `pwrite` saves over 0.25 µs, and joining small batches
    /// before the write saves 20 to 70 ns each. Sleeping 0.4 ms after an append, to merge wake-ups, saves 8 %
    /// of the CPU with Java clients and adds up to that much latency.
    fn write_inline<B: Backend>(
        &mut self,
        fd: i32,
        group: &[Append],
        total: usize,
        backend: &mut B,
    ) -> (usize, Option<IoFailure>) {
        let mut written = 0;
        while written < total {
            let mut slices = [IoSlice::new(&[]); SLICES_MAX];
            let (mut count, mut skip) = (0, written);
            for append in group {
                let len = append.len();
                if skip >= len {
                    skip -= len;
                    continue;
                }
                count += gather(&append.buffers, skip, &mut slices[count..]);
                skip = 0;
                if count == SLICES_MAX {
                    break;
                }
            }
            let began = backend.mono();
            let sleeps = self.stalls.is_watching(began).then(|| sleep_count(backend));
            let result = backend.pwritev(fd, &slices[..count], group[0].position + written as u64);
            let now = backend.mono();
            if self.stalls.is_slow_inline(began, now) {
                let has_slept = sleeps.map(|before| sleep_count(backend) > before);
                self.stalls.on_slow_inline_write(disk::device_of(&group[0].file), began, now, has_slept);
                self.slow.record(&group[0].file, Span::new(began, now), Place::Inline { has_slept });
            }
            match result {
                Ok(0) => return (written, Some(IoFailure::Broken(libc::EIO))),
                Ok(more) => written += more,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return (written, Some(io_failure(&error))),
            }
        }
        (written, None)
    }

    /// Submits a file's next queued append to the backend, or switches the file back to inline writes.
    fn advance_detour<B: Backend>(&mut self, key: usize, backend: &mut B, events: &mut Vec<Event>) {
        let Some(detour) = self.detours.get_mut(&key) else { return };
        if detour.in_flight.is_some() {
            return;
        }
        while let Some(append) = detour.waiting.pop_front() {
            let opened = append.file.get(&*self.disk).map(storage::File::raw_fd);
            match opened {
                Ok(Some(fd)) => {
                    let Append { token, file, position, buffers } = append;
                    let op = FileOp::Write { buffers, position, done: 0 };
                    detour.in_flight = Some((disk::device_of(&file), backend.mono()));
                    backend.start(FileTask::new(token, file, fd, op));
                    return;
                }
                Ok(None) => {
                    events.push(ended(append.token, Err(IoFailure::Broken(libc::EBADF)), append.buffers));
                }
                Err(error) => events.push(ended(append.token, Err(io_failure(&error)), append.buffers)),
            }
        }
        // The detour also expires here if another file has reused the handle's address.
        if detour.is_over(backend.mono()) {
            self.detours.remove(&key);
        }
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

    /// Queues a read for [`Files::start_reads`].
    pub fn read(&mut self, token: Token, file: FileRef, position: u64, len: u32) {
        self.queue_read(Read { token, conn: None, file, position, len: len as usize });
    }

    fn queue_read(&mut self, read: Read) {
        match self.opens.queue_of(&read.file) {
            Some(queue) => queue.push(Pending::Read(read)),
            None => self.reads.take(read),
        }
    }

    /// Whether `sendfile` would find all of a range in memory.
    pub fn is_cached(&mut self, file: &FileRef, position: u64, len: u32) -> bool {
        let fd = file.get_if_open().and_then(storage::File::raw_fd);
        fd.is_some_and(|fd| self.reads.is_sendable(fd, position, len as usize))
    }

    /// Queues a read that replaces a `sendfile`. [`Files::take_loaded`] returns the result.
    pub fn load(&mut self, FileLoad { conn, file, position, len }: FileLoad) {
        self.queue_read(Read { token: Token::NONE, conn: Some(conn), file, position, len });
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

    /// Whether the next turn has reads to start or results to deliver.
    pub fn has_work(&self) -> bool {
        self.reads.has_work()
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
        mut task: FileTask,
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
        let key = key_of(&task.file);
        match task.op {
            FileOp::Write { buffers: ref written, position, ref mut done } => {
                let total: usize = written.iter().map(Bytes::len).sum();
                let result = match outcome.map_err(failure) {
                    Ok(0) if *done < total => Err(IoFailure::Broken(libc::EIO)),
                    Ok(more) => {
                        *done += more;
                        if *done < total {
                            backend.start(task);
                            return;
                        }
                        Ok(())
                    }
                    Err(failure) => Err(failure),
                };
                if result.is_ok() {
                    self.write_back(&task.file, position..position + total as u64, backend);
                }
                if let FileOp::Write { buffers, .. } = task.op {
                    events.push(ended(task.token, result, buffers));
                }
                if let Some(detour) = self.detours.get_mut(&key) {
                    if let Some((device, began)) = detour.in_flight.take() {
                        self.stalls.on_backend_write(device, began, backend.mono());
                    }
                    self.advance_detour(key, backend, events);
                }
            }
            FileOp::Sync => {
                if let (Err(_), Some(file)) = (outcome, task.file.get_if_open()) {
                    file.sync_failed();
                }
                let result = outcome.map(drop).map_err(io::Error::from_raw_os_error);
                events.push(Event::Synced { token: task.token, result: sync_result(result) });
            }
            FileOp::Allocate { .. } => {
                if outcome == Err(libc::EOPNOTSUPP)
                    && let Some(warning) = disk::volume_of(&task.file).and_then(Volume::stop_allocating)
                {
                    (self.log)(warning);
                }
                if let Some(detour) = self.detours.get_mut(&key) {
                    detour.allocations_count -= 1;
                    self.advance_detour(key, backend, events);
                }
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
                (Pending::Append(append), Some(failure)) => {
                    events.push(ended(append.token, Err(failure), append.buffers));
                }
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

    /// Whether no read or detoured append is waiting to be submitted.
    pub fn is_idle(&self) -> bool {
        self.reads.is_idle() && self.detours.values().all(|detour| detour.waiting.is_empty())
    }

    /// Removes expired detours and frees idle read resources. Called once a turn.
    pub fn expire(&mut self, now: Mono) {
        self.reads.expire(now);
        if (self.detours.is_empty() && self.stalls.is_empty()) || now < self.expires_at {
            return;
        }
        self.expires_at = now.after(EXPIRY_INTERVAL);
        self.detours.retain(|_, detour| !detour.is_over(now));
        let writes = self.detours.values().filter_map(|detour| detour.in_flight);
        let stuck = writes.filter(|(_, began)| self.stalls.is_slow_in_backend(*began, now));
        let stuck: Vec<u64> = stuck.map(|(device, _)| device).collect();
        self.stalls.expire(now, &stuck);
    }

    /// The number of files whose appends currently go through worker threads.
    pub fn detour_count(&self) -> usize {
        self.detours.len()
    }
}

fn sleep_count<B: Backend>(backend: &mut B) -> u64 {
    backend.calls().other += 1;
    sys::thread::sleep_count()
}

fn key_of(file: &FileRef) -> usize {
    Arc::as_ptr(file) as usize
}

fn take(append: &mut Append) -> Append {
    Append {
        token: append.token,
        file: append.file.clone(),
        position: append.position,
        buffers: std::mem::take(&mut append.buffers),
    }
}

fn ended(token: Token, result: IoResult<()>, mut buffers: Vec<Bytes>) -> Event {
    buffers.clear();
    Event::Appended { token, result, buffers }
}

#[cfg(test)]
mod tests;
