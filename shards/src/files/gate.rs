//! The gate of one device, which keeps its queue short. All threads of the node share it.
//!
//! A file system's journal waits behind everything in the device's queue, and on ext4 an append waits for
//! the journal. So write-back and large cold reads wait here instead, and reach the device a few pieces at
//! a time (`queue.rs`, `window.rs`). The gate's own thread writes back. A reader gets a [`Permit`].
//!
//! Invariants:
//! - no shard waits for the lock, which a thread of low priority may hold;
//! - on a device without recent appends for clients, no read and no sync waits;
//! - write-back promises nothing: only a sync makes data durable.

mod queue;
mod spacing;
#[cfg(test)]
mod tests;
mod window;

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::atomic::{Ordering, fence};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, mpsc};
use std::thread::Thread;
use std::time::Duration;

use broker::messages::log::LogLine;
use broker::node::disk_budget::DiskBudget;
use crossbeam_queue::SegQueue;
use protocol::Mono;

use super::closer::Closer;
use super::write_back::OpenFile;
use crate::{clock, sys};
pub use queue::{FileKey, GRAIN_BYTES};
use queue::{Piece, Queue};
use window::Ticket;

/// A waiting reader calls [`Gate::poll`] this often, since a piece that hangs ends without an event.
pub const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Each takes a descriptor.
const WRITES_COUNT_MAX: usize = 16;
/// A sync leaves the gate if no piece has ended for this long.
const STALL_MS: i64 = 1_000;
/// The longest sleep of the gate's thread. Files age meanwhile.
const SLEEP_MS_MAX: i64 = 1_000;

type Reader = Box<dyn FnOnce(Permit) + Send>;
type Change = Box<dyn FnOnce(&mut State, Mono) + Send>;

#[derive(Default)]
pub struct Gate {
    /// Set once the log dirs are loaded, unless the gate is off or the device has only the metadata log.
    pub budget: OnceLock<Arc<DiskBudget>>,
    state: Mutex<State>,
    changes: SegQueue<Change>,
    writer: OnceLock<Thread>,
}

#[derive(Default)]
struct State {
    queue: Queue<OpenFile, Reader>,
    written_at: Mono,
    /// When the gate's thread wakes by itself.
    wakes_at: Mono,
}

/// A read's part of the window, until it is dropped.
pub struct Permit {
    gate: Arc<Gate>,
    ticket: Ticket,
    /// Set if the device has served the read, and nothing else has delayed it.
    pub is_sample: bool,
}

impl Drop for Permit {
    fn drop(&mut self) {
        let Self { ticket, is_sample, .. } = *self;
        self.gate.submit(move |state, now| state.queue.window.end(now, ticket, is_sample));
    }
}

impl std::fmt::Debug for Gate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Gate")
    }
}

impl Gate {
    /// Whether reads and syncs must pass the gate.
    pub fn applies(&self, now: Mono) -> bool {
        self.budget.get().is_some_and(|budget| budget.applies(now))
    }

    /// Takes a write that has crossed a multiple of [`GRAIN_BYTES`].
    pub fn on_written(self: &Arc<Self>, file: &Arc<OpenFile>, range: Range<u64>) {
        if self.budget.get().is_some() {
            let file = Arc::clone(file);
            self.submit(move |state, now| state.queue.on_written(now, file.key, &file, range));
        }
    }

    /// Calls `reader`, on any thread, when a read of `size` bytes may start.
    pub fn admit_read(self: &Arc<Self>, size: usize, reader: impl FnOnce(Permit) + Send + 'static) {
        self.submit(move |state, _| state.queue.push_read(size as u64, Box::new(reader)));
    }

    pub fn poll(self: &Arc<Self>) {
        self.submit(|_, _| ());
    }

    /// Blocks until a read of `size` bytes may start.
    pub fn wait_for_read(self: &Arc<Self>, size: usize) -> Permit {
        let (sender, receiver) = mpsc::channel();
        self.admit_read(size, move |permit| drop(sender.send(permit)));
        loop {
            match receiver.recv_timeout(POLL_INTERVAL) {
                Ok(permit) => return permit,
                Err(_) => self.poll(),
            }
        }
    }

    /// Blocks until a file, or every file, has passed the gate, so that its sync adds little to the device's
    /// queue. Those files go first, so this takes about as long as the sync would take to write them.
    pub fn wait_for_write_back(self: &Arc<Self>, only: Option<FileKey>) {
        let began = clock::mono();
        if !self.applies(began) {
            return;
        }
        let mut keys = self.update(|state, now| state.queue.expedite(now, only));
        while self.update(|state, now| {
            while keys.pop_if(|key| !state.queue.is_awaited(*key)).is_some() {}
            let is_stalled = state.written_at.max(began).after_ms(STALL_MS) <= now;
            !keys.is_empty() && !is_stalled && !state.queue.window.is_queue_foreign()
        }) {
            std::thread::sleep(Duration::from_millis(2));
        }
    }

    /// Starts the gate's thread, which ends after the last other reference to the gate.
    pub fn spawn(
        self: &Arc<Self>,
        closer: &Arc<Closer>,
        log: impl Fn(LogLine) + Send + 'static,
    ) -> io::Result<()> {
        let gate = Arc::clone(self);
        let closer = Arc::clone(closer);
        let work = move || {
            // At a lower priority, this thread could stay preempted with a lock that an append needs.
            sys::thread::run_without_preempting();
            closer.close_for_this_thread();
            gate.write_back(log);
        };
        std::thread::Builder::new().name("write-back".to_owned()).spawn(work).map(drop)
    }

    fn write_back(self: Arc<Self>, log: impl Fn(LogLine)) {
        self.writer.get_or_init(std::thread::current);
        let mut in_flight = VecDeque::new();
        while Arc::strong_count(&self) > 1 {
            let may_start = in_flight.len() < WRITES_COUNT_MAX;
            let (piece, wakes_at) = self.update(|state, now| {
                let piece = may_start.then(|| state.queue.next_write(now)).flatten();
                let spaced_until = state.queue.spaced_until(now).unwrap_or(Mono::NEVER);
                state.wakes_at = spaced_until.min(now.after_ms(SLEEP_MS_MAX));
                (piece, state.wakes_at)
            });
            if let Some(Piece { file, range, ticket }) = piece {
                match file.start_write_back(range) {
                    Some(started) => in_flight.push_back((ticket, started)),
                    None => self.end_write(ticket, false),
                }
            } else if let Some((ticket, started)) = in_flight.pop_front() {
                self.end_write(ticket, started.wait(&log));
            } else {
                std::thread::park_timeout(wakes_at.since(clock::mono()));
            }
        }
    }

    fn end_write(self: &Arc<Self>, ticket: Ticket, is_sample: bool) {
        self.update(|state, now| {
            state.queue.window.end(now, ticket, is_sample);
            state.written_at = now;
        });
    }

    /// Makes a change without waiting. If another thread has the lock, that thread makes it.
    fn submit(self: &Arc<Self>, change: impl FnOnce(&mut State, Mono) + Send + 'static) {
        self.changes.push(Box::new(change));
        self.apply_changes();
    }

    /// Waits for the lock, which a shard never does.
    fn update<T>(self: &Arc<Self>, change: impl FnOnce(&mut State, Mono) -> T) -> T {
        let result = self.with_state(self.state.lock().expect("a panic aborts the process"), change);
        self.apply_changes();
        result
    }

    /// Follows each push and each unlock. With the fence, a thread that fails to lock has its change seen.
    fn apply_changes(self: &Arc<Self>) {
        fence(Ordering::SeqCst);
        while !self.changes.is_empty()
            && let Ok(state) = self.state.try_lock()
        {
            self.with_state(state, |_, _| ());
            fence(Ordering::SeqCst);
        }
    }

    /// Makes the changes, publishes the load, releases the lock, and then wakes the threads that may go on.
    fn with_state<T>(
        self: &Arc<Self>,
        mut state: MutexGuard<'_, State>,
        change: impl FnOnce(&mut State, Mono) -> T,
    ) -> T {
        let now = clock::mono();
        std::iter::from_fn(|| self.changes.pop()).for_each(|change| change(&mut state, now));
        let result = change(&mut state, now);
        let admitted = Vec::from_iter(std::iter::from_fn(|| state.queue.next_read(now)));
        let wakes_writer = state.queue.write_size(now).is_some()
            || state.queue.spaced_until(now).is_some_and(|at| at < state.wakes_at);
        if let Some(budget) = self.budget.get() {
            budget.set_load(state.queue.load(now));
        }
        drop(state);
        self.writer.get().filter(|_| wakes_writer).into_iter().for_each(Thread::unpark);
        for (reader, ticket) in admitted {
            reader(Permit { gate: Arc::clone(self), ticket, is_sample: false });
        }
        result
    }
}
