//! The backend for kernels and containers without io_uring. It uses epoll for readiness and a small thread
//! pool for file operations.
//!
//! Waking another core costs a separate system call here.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;

use protocol::Mono;
use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};

use super::pool::{FilePools, Finished};
use super::{Backend, Bell, Calls, FileTask, Readiness, Ready, Wait, WatchKey};
use crate::sys::wait::{self, EpollEvents};

/// Events per wait. The next wait returns any others.
const EVENTS_MAX: usize = 512;
/// The bell's key, which no socket can have.
const BELL: u64 = u64::MAX;

/// One core's epoll set.
pub struct Epoll {
    set: OwnedFd,
    events: EpollEvents,
    bell: Arc<Bell>,
    pool: Arc<FilePools>,
    finished: Arc<Finished>,
    completed: Vec<(FileTask, Result<usize, i32>)>,
    in_flight: usize,
    calls: Calls,
}

impl Epoll {
    /// Creates an epoll set that watches only the core's bell.
    pub fn new(bell: Arc<Bell>, pool: Arc<FilePools>) -> io::Result<Self> {
        let set = epoll::create(CreateFlags::CLOEXEC)?;
        epoll::add(&set, bell.event(), EventData::new_u64(BELL), EventFlags::IN | EventFlags::ET)?;
        Ok(Self {
            set,
            events: EpollEvents::new(EVENTS_MAX),
            finished: Arc::new(Finished::new(bell.clone())),
            bell,
            pool,
            completed: Vec::new(),
            in_flight: 0,
            calls: Calls::default(),
        })
    }
}

impl AsFd for Epoll {
    /// The descriptor is readable while events are pending.
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.set.as_fd()
    }
}

impl Backend for Epoll {
    const PEEKS: bool = false;

    fn calls(&mut self) -> &mut Calls {
        &mut self.calls
    }

    fn bell(&self) -> &Arc<Bell> {
        &self.bell
    }

    fn wake(&mut self, other: &Bell) {
        if other.must_wake() {
            other.raise();
            self.calls.wake += 1;
            self.calls.other += 1;
        }
    }

    fn watch(&mut self, key: WatchKey, socket: BorrowedFd<'_>) -> io::Result<()> {
        self.calls.other += 1;
        let events = EventFlags::IN | EventFlags::OUT | EventFlags::RDHUP | EventFlags::ET;
        Ok(epoll::add(&self.set, socket, EventData::new_u64(key.0), events)?)
    }

    fn unwatch(&mut self, _: WatchKey) {
        // Closing the only descriptor of a socket takes it out of the set.
    }

    fn release(&mut self, _: WatchKey, socket: BorrowedFd<'_>) -> io::Result<()> {
        self.calls.other += 1;
        Ok(epoll::delete(&self.set, socket)?)
    }

    fn start(&mut self, task: FileTask) {
        self.in_flight += 1;
        self.calls.file_ops += 1;
        self.pool.start(task, self.finished.clone());
    }

    fn in_flight(&self) -> usize {
        self.in_flight
    }

    fn peek(&mut self) -> bool {
        self.finished.any()
    }

    fn enter(&mut self, wait: Wait, ready: &mut Vec<Ready>) -> io::Result<()> {
        let timeout_ms = match wait {
            Wait::No => 0,
            Wait::Until(_) if self.finished.any() => 0,
            Wait::Until(Mono::NEVER) => -1,
            // Rounded up, since the core would only sleep again after an early wake-up.
            Wait::Until(until) => {
                let ns = until.since(self.mono()).as_nanos().div_ceil(1_000_000);
                i32::try_from(ns).unwrap_or(i32::MAX)
            }
        };
        self.calls.enter += 1;
        for (key, events) in self.events.wait(self.set.as_fd(), timeout_ms)? {
            if key == BELL {
                continue;
            }
            ready.push(Ready::Socket(WatchKey(key), readiness(events)));
        }
        self.finished.take(&mut self.completed);
        self.in_flight -= self.completed.len();
        ready.extend(self.completed.drain(..).map(|(task, result)| Ready::File(task, result)));
        Ok(())
    }
}

/// Converts the event bits of poll or epoll, which use the same values.
pub(super) fn readiness(events: u32) -> Readiness {
    let broken = events & wait::BROKEN != 0;
    Readiness {
        readable: broken || events & (wait::IN | wait::RDHUP) != 0,
        writable: broken || events & wait::OUT != 0,
        hung_up: broken || events & wait::RDHUP != 0,
        ended: false,
    }
}
