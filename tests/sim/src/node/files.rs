//! The file I/O of cores: appends, syncs, reads and jobs.
//!
//! An append is written in the turn that requests it, or takes the I/O layer's slow path for when the kernel
//! throttles writers. Later appends then follow it. A shard may also write an append in slices, with other
//! events between them. A test can hold and release any operation.

use std::ffi::OsString;
use std::path::Path;
use std::sync::Arc;

use broker::messages::event::Event;
use broker::messages::file_order::FileOrder;
use broker::messages::ids::Token;
use broker::messages::io::{IoFailure, IoResult, io_failure, sync_result};
use broker::messages::job::{Job, JobQueue};
use broker::node::activity::Operation;
use bytes::Bytes;
use protocol::Map;
use protocol::compress::Scratch;
use storage::FileRef;
use storage::file::read_full;

use crate::assemble::DIRS_MAX;
use crate::jobs::{Progress, Running};
use crate::node::RunningNode;
use crate::queue::{MS, Queue, SimEvent};

/// A file operation that is carried out later.
pub enum FileOp {
    /// An append on the slow path, and the time of its completion.
    Write(Append, u64),
    /// The next slice of an append, and the number of slices that are written.
    Slice(Append, usize),
    /// `fdatasync`.
    Sync(Token, FileRef),
    Read(Token, FileRef, u64, u32),
}

/// An append that is not written yet.
pub struct Append {
    pub(super) token: Token,
    pub(super) file: FileRef,
    pub(super) position: u64,
    pub(super) buffers: Vec<Bytes>,
}

/// A job queue, and the log dir if the job names one.
pub type Lane = (JobQueue, Option<u16>);

/// The queue of one job thread.
#[derive(Default)]
struct JobLane {
    waiting: FileOrder<Job>,
    running: Option<Running>,
    is_due: bool,
}

/// A core's I/O in flight.
#[derive(Default)]
pub struct Files {
    /// Indexed by [`Lane`]. Each queue runs serially, and concurrently with the others.
    lanes: [JobLane; 5 + 3 * DIRS_MAX],
    /// For each file with slow-path appends: the write time and completion time of the last append.
    detours: Map<OsString, (u64, u64)>,
}

fn lane_index(lane: Lane) -> usize {
    match lane {
        (JobQueue::Compute, None) => 0,
        (JobQueue::File | JobQueue::BackgroundFile(_) | JobQueue::AwaitedFile(_), None) => 1,
        (JobQueue::Failover | JobQueue::Long, None) => 2,
        (JobQueue::Large | JobQueue::Sasl(_), _) => 3,
        (JobQueue::Probe(dir), _) => dir.map_or(4, |dir| 5 + usize::from(dir)),
        (JobQueue::File | JobQueue::BackgroundFile(_) | JobQueue::AwaitedFile(_), Some(dir)) => {
            5 + DIRS_MAX + usize::from(dir)
        }
        (_, Some(dir)) => 5 + 2 * DIRS_MAX + usize::from(dir),
    }
}

/// The kinds of operations that a test holds back.
#[derive(Clone, Copy, Default)]
pub struct Hold {
    pub appends: bool,
    /// Sliced appends stop after this many slices.
    pub after_slice: Option<usize>,
    pub syncs: bool,
    pub reads: bool,
    pub jobs: bool,
    /// Clients stop reading, so no response leaves the node.
    pub drains: bool,
    /// If set, every range is in the page cache. Otherwise none is.
    pub evictions: bool,
    /// Connections that move do not reach their new shard.
    pub moves: bool,
}

impl Files {
    /// Runs the jobs in progress to their end after a crash.
    pub fn abandon(self) {
        self.lanes.into_iter().filter_map(|lane| lane.running).for_each(Running::abandon);
    }
}

impl RunningNode {
    /// Panics unless bytes served from the in-memory log tail equal those in the segment file. Only bytes
    /// that the file still has are compared, since it may have been truncated after the read was planned.
    pub(super) fn check_tail(&self, file: &FileRef, position: u64, copy: &[u8]) {
        let mut stored = vec![0; copy.len()];
        let size = file.get(&self.disk).and_then(|file| read_full(file, &mut stored, position)).unwrap_or(0);
        assert!(stored[..size] == copy[..size], "the tail differs from {file:?} at {position}");
    }

    fn file_delay(&mut self) -> u64 {
        let most = if self.dice.one_in(20) { 40 * MS } else { MS };
        self.dice.below(most)
    }

    /// Writes the collected appends, or defers them to the slow path. Contiguous appends fail together.
    pub(super) fn write_out(
        &mut self,
        queue: &mut Queue,
        core: u16,
        appends: &mut Vec<Append>,
        events: &mut Vec<Event>,
    ) {
        let mut failed: Option<(FileRef, u64, IoFailure)> = None;
        for append in appends.drain(..) {
            if self.disk.is_stopped() {
                return;
            }
            if self.hold.appends {
                self.held.push((core, FileOp::Write(append, 0)));
                continue;
            }
            let path = append.file.path().as_os_str();
            let detour = self.cores[usize::from(core)].files.detours.get(path).copied();
            let is_away = detour.is_some_and(|(_, arrived)| arrived >= queue.now());
            let delayed = self.delay(queue.now(), append.file.path(), Operation::Write);
            if let Some(until) = delayed.filter(|_| !is_away && self.is_inline(core, append.file.path())) {
                self.freeze(core, until);
                self.show_turn(core, self.clock.shows(queue).mono);
            }
            if is_away
                || delayed.is_some()
                || (self.detour_one_in > 0 && self.dice.one_in(self.detour_one_in))
            {
                let (written, arrived) = detour.unwrap_or_default();
                let at = written.max(delayed.unwrap_or(queue.now()) + self.file_delay());
                let back = arrived.max(at + self.dice.below(MS));
                self.cores[usize::from(core)].files.detours.insert(path.to_owned(), (at, back));
                queue.push_of(self.run, at, SimEvent::File(core, FileOp::Write(append, back)));
                continue;
            }
            // A shard has one write in flight for each file, so none can overtake this one.
            if self.slices_count > 1 && core < self.shards {
                self.write_slice(queue, core, append, 0);
                continue;
            }
            let len: usize = append.buffers.iter().map(Bytes::len).sum();
            let next = append.position + len as u64;
            let result = match failed.take() {
                Some((file, position, failure))
                    if Arc::ptr_eq(&file, &append.file) && position == append.position =>
                {
                    Err(failure)
                }
                _ => self.write(&append),
            };
            if let Err(failure) = result {
                failed = Some((append.file.clone(), next, failure));
            }
            events.push(appended(append, result));
        }
    }

    fn write(&mut self, append: &Append) -> IoResult<()> {
        let mut bytes = Vec::new();
        append.buffers.iter().for_each(|buffer| bytes.extend_from_slice(buffer));
        append
            .file
            .get(&self.disk)
            .and_then(|file| file.write_at(&bytes, append.position))
            .map_err(|error| io_failure(&error))
    }

    fn write_slice(&mut self, queue: &mut Queue, core: u16, append: Append, index: usize) {
        let bytes = append.buffers.concat();
        let [from, end] = [index, index + 1].map(|index| bytes.len() * index / self.slices_count);
        let file = append.file.get(&self.disk);
        let result = file.and_then(|file| file.write_at(&bytes[from..end], append.position + from as u64));
        if result.is_err() || end == bytes.len() {
            let event = appended(append, result.map_err(|error| io_failure(&error)));
            queue.push_of(self.run, queue.now(), SimEvent::Deliver(core, event));
        } else if self.hold.after_slice == Some(index + 1) {
            self.held.push((core, FileOp::Slice(append, index + 1)));
        } else {
            let at = queue.now() + self.file_delay();
            queue.push_of(self.run, at, SimEvent::File(core, FileOp::Slice(append, index + 1)));
        }
    }

    /// Schedules a sync or read after the disk latency.
    pub(super) fn file_soon(&mut self, queue: &mut Queue, core: u16, op: FileOp) {
        if (self.hold.syncs && matches!(op, FileOp::Sync(..)))
            || (self.hold.reads && matches!(op, FileOp::Read(..)))
        {
            self.held.push((core, op));
            return;
        }
        let delayed = if let FileOp::Sync(_, file) = &op {
            self.delay(queue.now(), file.path(), Operation::Sync)
        } else {
            None
        };
        let at = delayed.unwrap_or(queue.now()) + self.file_delay();
        queue.push_of(self.run, at, SimEvent::File(core, op));
    }

    /// Performs a deferred file operation.
    pub fn file(&mut self, queue: &mut Queue, core: u16, op: FileOp) {
        self.disk.set_now(self.clock.shows(queue).wall);
        let soon = queue.now() + self.dice.below(MS / 2);
        let (at, event) = match op {
            FileOp::Write(append, back) => {
                let result = self.write(&append);
                (back, appended(append, result))
            }
            FileOp::Slice(append, index) => return self.write_slice(queue, core, append, index),
            FileOp::Sync(token, file) => {
                let result = file.get(&self.disk).and_then(|file| file.sync_data());
                (soon, Event::Synced { token, result: sync_result(result) })
            }
            FileOp::Read(token, file, position, len) => {
                let mut bytes = vec![0; len as usize];
                let result =
                    file.get(&self.disk).and_then(|file| read_full(file, &mut bytes, position)).map(|read| {
                        bytes.truncate(read);
                        Bytes::from(bytes)
                    });
                (soon, Event::Read { token, result: result.map_err(|error| io_failure(&error)) })
            }
        };
        queue.push_of(self.run, at, SimEvent::Deliver(core, event));
    }

    /// How many appends and syncs are held back.
    #[must_use]
    pub fn held_ops(&self) -> usize {
        self.held.len()
    }

    /// The files of the appends that are held back.
    pub fn held_appends(&self) -> impl Iterator<Item = &Path> {
        self.held.iter().filter_map(|(_, op)| match op {
            FileOp::Write(append, _) | FileOp::Slice(append, _) => Some(append.file.path()),
            FileOp::Sync(..) | FileOp::Read(..) => None,
        })
    }

    /// Performs the oldest append or sync that is held back, if any.
    pub fn release_one(&mut self, queue: &mut Queue) {
        if !self.held.is_empty() {
            let (core, op) = self.held.remove(0);
            self.file(queue, core, op);
        }
    }

    /// Performs the held appends and syncs in request order.
    pub fn release(&mut self, queue: &mut Queue) {
        for (core, op) in std::mem::take(&mut self.held) {
            self.file(queue, core, op);
        }
        for (core, conn) in std::mem::take(&mut self.held_drains) {
            self.drained(queue, core, conn);
        }
        for thing in std::mem::take(&mut self.held_moves) {
            queue.push_of(self.run, queue.now(), thing);
        }
    }

    /// Queues a job for one of the core's job threads.
    pub(super) fn job(&mut self, queue: &mut Queue, core: u16, lane: Lane, job: Job) {
        if self.hold.jobs {
            self.held_jobs.push((core, job));
            return;
        }
        // Each log dir is a device. A node with only one has no separate queues.
        let lane = (lane.0, lane.1.filter(|_| self.identity.dirs.len() > 1));
        self.cores[usize::from(core)].files.lanes[lane_index(lane)].waiting.push(lane.0, job);
        self.job_soon(queue, core, lane);
    }

    /// How many jobs are held back.
    #[must_use]
    pub fn held_jobs(&self) -> usize {
        self.held_jobs.len()
    }

    /// Runs one held job, regardless of queue order.
    pub fn run_held_job(&mut self, queue: &mut Queue, place: usize) {
        let (core, job) = self.held_jobs.remove(place);
        let done = job(&self.disk, &mut Scratch::new());
        queue.push_of(self.run, queue.now(), SimEvent::Deliver(core, Event::Job(done)));
    }

    fn job_soon(&mut self, queue: &mut Queue, core: u16, lane: Lane) {
        let at = queue.now() + self.file_delay();
        let entry = &mut self.cores[usize::from(core)].files.lanes[lane_index(lane)];
        if !entry.is_due && (entry.running.is_some() || !entry.waiting.is_empty()) {
            entry.is_due = true;
            let at = self.delay_job(queue.now(), core, lane).unwrap_or(at);
            queue.push_of(self.run, at, SimEvent::JobStep(core, lane));
        }
    }

    /// Resumes one of a core's job threads.
    pub fn job_step(&mut self, queue: &mut Queue, core: u16, lane: Lane) {
        self.disk.set_now(self.clock.shows(queue).wall);
        let entry = &mut self.cores[usize::from(core)].files.lanes[lane_index(lane)];
        entry.is_due = false;
        let done = match entry.running.take() {
            Some(running) => match running.go_on() {
                (Some(running), _) => {
                    entry.running = Some(running);
                    None
                }
                (None, Progress::Done(done)) => Some(done),
                (None, Progress::Paused) => unreachable!("a paused job is there"),
            },
            None => {
                let Some(job) = entry.waiting.pop() else { return };
                if self.pause_one_in > 0 && self.dice.one_in(self.pause_one_in) {
                    entry.running = Some(Running::new(job, self.disk.clone(), self.dice.seed()));
                    None
                } else {
                    Some(job(&self.disk, &mut Scratch::new()))
                }
            }
        };
        if self.disk.is_stopped() {
            return;
        }
        if let Some(done) = done {
            let at = queue.now() + self.dice.below(MS);
            queue.push_of(self.run, at, SimEvent::Deliver(core, Event::Job(done)));
        }
        self.job_soon(queue, core, lane);
    }
}

fn appended(append: Append, result: IoResult<()>) -> Event {
    let mut buffers = append.buffers;
    buffers.clear();
    Event::Appended { token: append.token, result, buffers }
}
