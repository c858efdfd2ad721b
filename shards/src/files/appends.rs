//! Decides where and when a core's appends are written.
//!
//! An append is written *inline*, on the core, or takes the *detour* through a worker thread. Where the
//! kernel can refuse a write that would sleep (`volume.rs`), the core tries, and only a refused append takes
//! the detour. Elsewhere [`Offload`] decides. These appends always take the detour:
//! - those to a device on which an inline write has stalled (`stalls.rs`), or that the watchdog suspects;
//! - those to a file whose lock another thread may hold: for `fallocate`, for our own write-back, and on XFS
//!   for a cold read;
//! - the first to a log that was reopened, since it may read the last block from the disk;
//! - the backlog of a replica that catches up.
//!
//! Each append is judged when it is the next of its file, so a detour ends with its reason.
//!
//! A turn writes only so many bytes inline. What is left waits for the next turns, and a large append is cut
//! into *slices*. Small appends have their own allowance and queue, and large ones never get all workers.
//!
//! Invariants:
//! - appends to one file are written and completed in submission order, and each from its first byte on;
//! - an append completes only when it is written whole, or has failed. The requester handles a failure.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::sync::Arc;

use broker::messages::event::Event;
use broker::messages::ids::Token;
use broker::messages::io::{IoFailure, IoResult, io_failure};
use broker::timing::stalls::InlineWrite;
use broker::timing::trace::Span;
use bytes::Bytes;
use protocol::{Map, Mono};
use storage::FileRef;

use super::stalls::{StallThresholds, Stalls};
use super::timing::{Place, SlowOperations};
use super::volume::Volume;
use super::{disk, key_of};
use crate::backend::{Backend, FileOp, FileTask, SMALL_SIZE_MAX, gather};
use crate::sys::file::SLICES_MAX;

/// Which appends go to worker threads without an inline attempt.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Offload {
    None,
    /// Those that the kernel would not refuse if their file system were frozen or their disk hung.
    Unrefusable,
    All,
}

/// A write that does not wait takes at most this, and a nanosecond for each byte.
const WRITE_NS_MAX: u64 = 10_000;
/// An append up to this size is written at once, since the call costs more than its bytes.
const TINY_SIZE_MAX: usize = 4 << 10;
/// A turn's allowance for small appends, and for large ones, while other clients may be waiting. On ext4 it
/// takes 38 µs, and a mebibyte in such slices takes 12 % more CPU than in one call.
const CONTENDED_ALLOWANCE: usize = 128 << 10;
/// The allowance otherwise. Larger writes save nothing.
const ALLOWANCE: usize = 1 << 20;
/// Large appends of a core that workers write to one device at a time. A ring has at least four workers.
const LARGE_IN_FLIGHT_MAX: usize = 3;

const _: () = assert!(CONTENDED_ALLOWANCE >= SMALL_SIZE_MAX);

pub(super) struct Append {
    token: Token,
    file: FileRef,
    position: u64,
    buffers: Vec<Bytes>,
    size: usize,
    /// The bytes that are written.
    done: usize,
    /// It belongs to a catch-up, is the first to a reopened log, or an inline attempt was refused.
    needs_worker: bool,
}

/// What writing needs of its core.
pub(super) struct Io<'a, B> {
    pub backend: &'a mut B,
    pub events: &'a mut Vec<Event>,
    pub slow: &'a mut SlowOperations,
}

/// The appends of a file that could not be written at once.
#[derive(Default)]
struct Backlog {
    waiting: VecDeque<Append>,
    head: Head,
    /// Preallocations in flight.
    allocations_count: u32,
}

/// What a backlog waits for.
#[derive(Clone, Copy, Default)]
enum Head {
    #[default]
    Nothing,
    /// The file is in the queue of a [`Lane`] or of [`LargeWrites`].
    Queued,
    InFlight {
        device: u64,
        began: Mono,
        is_large: bool,
    },
}

/// The inline writes of small appends, or of large ones.
struct Lane {
    /// The bytes that this turn may still write.
    allowance: usize,
    /// The files that wait for it.
    queue: VecDeque<usize>,
}

/// The large appends to one device that take the detour.
#[derive(Default)]
struct LargeWrites {
    in_flight_count: usize,
    /// The files that wait for one of those to end.
    queue: VecDeque<usize>,
}

/// Why an inline write ended early.
#[derive(Clone, Copy)]
enum Stop {
    Refused,
    Failed(IoFailure),
}

pub(super) struct Appends {
    pub offload: Offload,
    pub inline_write: Arc<InlineWrite>,
    /// How much longer than their bytes explain inline writes have taken. The loop resets it.
    pub waited_ns: u64,
    /// The appends of this pass.
    new: Vec<Append>,
    backlogs: Map<usize, Backlog>,
    /// The lane of small appends, and that of large ones.
    lanes: [Lane; 2],
    large_writes: Map<u64, LargeWrites>,
    stalls: Stalls,
}

impl Append {
    pub fn new(token: Token, file: FileRef, position: u64, buffers: Vec<Bytes>, is_bulk: bool) -> Self {
        let size = buffers.iter().map(Bytes::len).sum();
        Self { token, file, position, size, buffers, done: 0, needs_worker: is_bulk }
    }

    pub fn end(&mut self, result: IoResult<()>) -> Event {
        ended(self.token, result, std::mem::take(&mut self.buffers))
    }

    fn take(&mut self) -> Self {
        Self { file: self.file.clone(), buffers: std::mem::take(&mut self.buffers), ..*self }
    }
}

impl Appends {
    pub fn new(thresholds: StallThresholds) -> Self {
        Self {
            offload: Offload::None,
            inline_write: Arc::default(),
            waited_ns: 0,
            new: Vec::new(),
            backlogs: Map::default(),
            lanes: [(); 2].map(|()| Lane { allowance: ALLOWANCE, queue: VecDeque::new() }),
            large_writes: Map::default(),
            stalls: Stalls::new(thresholds),
        }
    }

    /// Queues an append to an open file for [`Appends::write_new`].
    pub fn push(&mut self, append: Append) {
        self.new.push(append);
    }

    pub fn on_allocation_started(&mut self, file: &FileRef) {
        self.backlogs.entry(key_of(file)).or_default().allocations_count += 1;
    }

    pub fn on_allocated<B: Backend>(&mut self, file: &FileRef, io: &mut Io<'_, B>) {
        if let Some(backlog) = self.backlogs.get_mut(&key_of(file)) {
            backlog.allocations_count -= 1;
            self.advance(key_of(file), io);
        }
    }

    /// Writes or queues the appends of this pass. Contiguous appends to a file are written in one call.
    pub fn write_new<B: Backend>(&mut self, io: &mut Io<'_, B>) {
        if self.new.is_empty() {
            return;
        }
        let mut appends = std::mem::take(&mut self.new);
        let is_contiguous = |one: &Append, next: &Append| {
            Arc::ptr_eq(&one.file, &next.file)
                && next.position == one.position + one.size as u64
                && one.needs_worker == next.needs_worker
        };
        for group in appends.chunk_by_mut(is_contiguous) {
            self.write_group(group, io);
        }
        appends.clear();
        self.new = appends;
    }

    /// Spends the rest of the turn's allowance on waiting appends, and sets that of the next turn. Returns
    /// whether any was waiting.
    pub fn end_turn<B: Backend>(&mut self, is_contended: bool, io: &mut Io<'_, B>) -> bool {
        let has_waiting = self.has_work();
        let allowance = if is_contended { CONTENDED_ALLOWANCE } else { ALLOWANCE };
        for index in 0..self.lanes.len() {
            self.lanes[index].allowance = self.lanes[index].allowance.min(allowance);
            while self.lanes[index].allowance > 0
                && let Some(key) = self.lanes[index].queue.pop_front()
            {
                self.write_slice(key, index, io);
            }
            self.lanes[index].allowance = allowance;
        }
        has_waiting
    }

    /// Whether appends wait for the next turn's allowance.
    pub fn has_work(&self) -> bool {
        self.lanes.iter().any(|lane| !lane.queue.is_empty())
    }

    /// Whether every append is written or with a worker.
    pub fn is_idle(&self) -> bool {
        self.backlogs.values().all(|backlog| backlog.waiting.is_empty())
    }

    /// The number of files whose appends currently take the detour; at least one during a hold.
    pub fn detour_count(&self) -> usize {
        let count = self.backlogs.len() - self.lanes.iter().map(|lane| lane.queue.len()).sum::<usize>();
        count.max(usize::from(!self.stalls.is_empty()))
    }

    /// Handles the completion of a worker's write.
    pub fn on_worker_write<B: Backend>(
        &mut self,
        mut task: FileTask,
        outcome: IoResult<usize>,
        io: &mut Io<'_, B>,
    ) {
        let FileOp::Write { buffers, position, done } = &mut task.op else { return };
        let size: usize = buffers.iter().map(Bytes::len).sum();
        let result = match outcome {
            Ok(0) if *done < size => Err(IoFailure::Broken(libc::EIO)),
            Ok(more) => {
                let from = *position + *done as u64;
                disk::on_appended(&task.file, from..from + more as u64);
                *done += more;
                if *done < size {
                    return io.backend.start(task);
                }
                Ok(())
            }
            Err(failure) => Err(failure),
        };
        io.events.push(ended(task.token, result, std::mem::take(buffers)));
        let key = key_of(&task.file);
        let head = self.backlogs.get_mut(&key).map(|backlog| std::mem::take(&mut backlog.head));
        if let Some(Head::InFlight { device, began, is_large }) = head {
            self.stalls.on_backend_write(device, began, io.backend.mono());
            if is_large {
                self.on_large_write_ended(device, io);
            }
        }
        self.advance(key, io);
    }

    /// Ends the holds that have expired, except on a device with a slow write in flight.
    pub fn expire(&mut self, now: Mono) {
        self.stalls.expire(now, || {
            self.backlogs.values().filter_map(|backlog| match backlog.head {
                Head::InFlight { device, began, .. } => Some((device, began)),
                Head::Nothing | Head::Queued => None,
            })
        });
    }

    fn write_group<B: Backend>(&mut self, mut group: &mut [Append], io: &mut Io<'_, B>) {
        let key = key_of(&group[0].file);
        let size: usize = group.iter().map(|append| append.size).sum();
        let is_detoured = self.is_detoured(&group[0], io.backend);
        let lane = &mut self.lanes[lane_of(size)];
        let may_write = size <= TINY_SIZE_MAX || (lane.queue.is_empty() && size <= lane.allowance);
        if may_write && !is_detoured && (self.backlogs.is_empty() || !self.backlogs.contains_key(&key)) {
            if size > TINY_SIZE_MAX {
                lane.allowance -= size;
            }
            let stop = self.write_inline(group, size, io);
            while let Some(first) = group.first_mut() {
                let result = match stop {
                    _ if first.done == first.size => Ok(()),
                    Some(Stop::Failed(failure)) => Err(failure),
                    Some(Stop::Refused) | None => break,
                };
                io.events.push(first.end(result));
                group = &mut group[1..];
            }
            let Some(refused) = group.first_mut() else { return };
            refused.needs_worker = true;
        }
        self.backlogs.entry(key).or_default().waiting.extend(group.iter_mut().map(Append::take));
        self.advance(key, io);
    }

    /// Whether an append must go to a worker now, if no preallocation of its file is in flight.
    fn is_detoured<B: Backend>(&self, append: &Append, backend: &B) -> bool {
        let file = &append.file;
        let is_offloaded = match self.offload {
            Offload::None => false,
            Offload::Unrefusable => {
                let refuses_all = |volume: &Volume| volume.can_refuse() && !volume.has_stable_writes;
                !(backend.refuses_frozen_writes() && disk::volume_of(file).is_some_and(refuses_all))
            }
            Offload::All => true,
        };
        is_offloaded
            || append.needs_worker
            || (!self.stalls.is_empty() && self.stalls.is_held(disk::device_of(file)))
            || disk::may_block_append(file)
    }

    /// Hands a file's next append to a worker or to its queue. Removes a backlog that is over.
    fn advance<B: Backend>(&mut self, key: usize, io: &mut Io<'_, B>) {
        let Some(mut backlog) = self.backlogs.remove(&key) else { return };
        while matches!(backlog.head, Head::Nothing)
            && let Some(next) = backlog.waiting.front_mut()
        {
            if backlog.allocations_count == 0 && !self.is_detoured(next, io.backend) {
                self.lanes[lane_of(next.size)].queue.push_back(key);
                backlog.head = Head::Queued;
                break;
            }
            let Some(fd) = descriptor(&next.file) else {
                io.events.push(next.end(Err(IoFailure::Broken(libc::EBADF))));
                backlog.waiting.pop_front();
                continue;
            };
            let device = disk::device_of(&next.file);
            let is_large = next.size > SMALL_SIZE_MAX;
            if is_large {
                let large = self.large_writes.entry(device).or_default();
                if large.in_flight_count == LARGE_IN_FLIGHT_MAX {
                    large.queue.push_back(key);
                    backlog.head = Head::Queued;
                    break;
                }
                large.in_flight_count += 1;
            }
            let Append { token, file, position, buffers, done, .. } =
                backlog.waiting.pop_front().expect("it is the front");
            backlog.head = Head::InFlight { device, began: io.backend.mono(), is_large };
            io.backend.start(FileTask::new(token, file, fd, FileOp::Write { buffers, position, done }));
        }
        if !matches!(backlog.head, Head::Nothing) || backlog.allocations_count > 0 {
            self.backlogs.insert(key, backlog);
        }
    }

    fn on_large_write_ended<B: Backend>(&mut self, device: u64, io: &mut Io<'_, B>) {
        self.large_writes.entry(device).and_modify(|large| large.in_flight_count -= 1);
        while let Some(large) = self.large_writes.get_mut(&device)
            && large.in_flight_count < LARGE_IN_FLIGHT_MAX
            && let Some(key) = large.queue.pop_front()
        {
            self.backlogs.entry(key).and_modify(|backlog| backlog.head = Head::Nothing);
            self.advance(key, io);
        }
    }

    /// Writes as much of a file's first append as the lane allows. The file has left the lane's queue.
    fn write_slice<B: Backend>(&mut self, key: usize, lane: usize, io: &mut Io<'_, B>) {
        let mut backlog = self.backlogs.remove(&key).expect("a queued file has a backlog");
        backlog.head = Head::Nothing;
        let append = backlog.waiting.front_mut().expect("a queued file has an append");
        if backlog.allocations_count > 0 || self.is_detoured(append, io.backend) {
            append.needs_worker = true;
        } else {
            let allowance = self.lanes[lane].allowance;
            let (size, is_cut) = slice_size(append, allowance);
            self.lanes[lane].allowance = if is_cut { 0 } else { allowance.saturating_sub(size) };
            match self.write_inline(std::slice::from_mut(append), size, io) {
                Some(Stop::Refused) => append.needs_worker = true,
                Some(Stop::Failed(failure)) => {
                    io.events.push(append.end(Err(failure)));
                    backlog.waiting.pop_front();
                }
                None if is_cut => {
                    // Finishing one append first completes more of them sooner than taking turns.
                    self.lanes[lane].queue.push_front(key);
                    backlog.head = Head::Queued;
                }
                None => {
                    io.events.push(append.end(Ok(())));
                    backlog.waiting.pop_front();
                }
            }
        }
        self.backlogs.insert(key, backlog);
        self.advance(key, io);
    }

    /// Writes the next `size` bytes of contiguous appends on this thread, and counts them as done.
    ///
    /// For appends of 1 KiB, neither `fallocate` nor `pwrite` saves over 0.25 µs, and joining small batches
    /// before the write saves 20 to 70 ns each. Sleeping 0.4 ms after an append, to merge wake-ups, saves 8 %
    /// of the CPU with Java clients and adds up to that much latency.
    fn write_inline<B: Backend>(
        &mut self,
        group: &mut [Append],
        size: usize,
        io: &mut Io<'_, B>,
    ) -> Option<Stop> {
        let Some(fd) = descriptor(&group[0].file) else {
            return Some(Stop::Failed(IoFailure::Broken(libc::EBADF)));
        };
        let from = group[0].position + group[0].done as u64;
        let mut written = 0;
        let mut stop = None;
        while written < size && stop.is_none() {
            match self.write_once(fd, group, from + written as u64, size - written, io) {
                Ok(0) => stop = Some(Stop::Failed(IoFailure::Broken(libc::EIO))),
                Ok(mut more) => {
                    written += more;
                    for append in group.iter_mut() {
                        let part = more.min(append.size - append.done);
                        append.done += part;
                        more -= part;
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                // The file may be linked to a file system that rejects the attempt. A real error recurs on
                // the worker.
                Err(error) if error.kind() == io::ErrorKind::WouldBlock || can_refuse(&group[0].file) => {
                    stop = Some(Stop::Refused);
                }
                Err(error) => stop = Some(Stop::Failed(io_failure(&error))),
            }
        }
        disk::on_appended(&group[0].file, from..from + written as u64);
        stop
    }

    /// Makes and times one system call for at most `size_max` of the bytes that are not done.
    fn write_once<B: Backend>(
        &mut self,
        fd: i32,
        group: &[Append],
        position: u64,
        size_max: usize,
        io: &mut Io<'_, B>,
    ) -> io::Result<usize> {
        // Most writes have one buffer, and filling all slices would cost more than the rest of this function.
        let (mut one, mut many);
        let slices: &mut [IoSlice<'_>] = if matches!(group, [only] if only.buffers.len() == 1) {
            one = [IoSlice::new(&[])];
            &mut one
        } else {
            many = [IoSlice::new(&[]); SLICES_MAX];
            &mut many
        };
        let mut count = 0;
        let mut left = size_max;
        for append in group {
            count += gather(&append.buffers, append.done, left, &mut slices[count..]);
            left = left.saturating_sub(append.size - append.done);
            if count == slices.len() {
                break;
            }
        }
        let file = &group[0].file;
        let backend = &mut *io.backend;
        let Some(_extents) = disk::try_lock_extents(file) else {
            return Err(io::ErrorKind::WouldBlock.into());
        };
        let began = backend.mono();
        let sleeps = self.stalls.is_watching(began).then(|| backend.sleep_count());
        let volume = disk::volume_of(file);
        self.inline_write.set(volume.and_then(|volume| volume.activity.get()));
        let result = if volume.is_some_and(Volume::can_refuse) {
            backend.try_pwritev(fd, &slices[..count], position)
        } else {
            backend.pwritev(fd, &slices[..count], position)
        };
        self.inline_write.set(None);
        let now = backend.mono();
        self.waited_ns += (now.0 - began.0).saturating_sub(WRITE_NS_MAX + (size_max - left) as u64);
        if self.stalls.is_slow_inline(began, now) {
            let has_slept = sleeps.map(|before| backend.sleep_count() > before);
            let has_slept = self.stalls.on_slow_inline_write(disk::device_of(file), began, now, has_slept);
            io.slow.record(file, Span::new(began, now), Place::Inline { has_slept });
        }
        result
    }
}

fn lane_of(size: usize) -> usize {
    usize::from(size > SMALL_SIZE_MAX)
}

/// The size of an append's next slice, and whether more follows. It exceeds `allowance` by less than
/// [`SMALL_SIZE_MAX`].
fn slice_size(append: &Append, allowance: usize) -> (usize, bool) {
    let from = append.position + append.done as u64;
    let left = append.size - append.done;
    let end = (from + allowance as u64).next_multiple_of(SMALL_SIZE_MAX as u64);
    let size = (end - from) as usize;
    if left <= size.max(SMALL_SIZE_MAX) { (left, false) } else { (size, true) }
}

fn descriptor(file: &FileRef) -> Option<i32> {
    file.get_if_open()?.raw_fd()
}

fn can_refuse(file: &FileRef) -> bool {
    disk::volume_of(file).is_some_and(Volume::can_refuse)
}

fn ended(token: Token, result: IoResult<()>, mut buffers: Vec<Bytes>) -> Event {
    buffers.clear();
    Event::Appended { token, result, buffers }
}
