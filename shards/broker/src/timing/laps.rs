//! Divides a pass into laps, to find who most of its time was spent on. Only events that may take long are
//! followed by a clock read, so a small Produce or Fetch causes none of its own.

use protocol::{ApiKey, Mono};

use super::slow::Task;
use super::trace::{Span, Worker};
use crate::messages::event::Event;
use crate::messages::ids::ConnId;
use crate::messages::mesh::Mesh;

/// A Produce or a Fetch is timed from this size on, and as every this many frames of one connection in a row.
const TIMED_FRAME_SIZE_MIN: usize = 16 << 10;
const TIMED_FRAMES_COUNT: u32 = 8;
/// This many small events in a row are a lap of their own, so that the next worker is not blamed for them.
const ROUTINE_EVENTS_COUNT_MIN: u32 = 2 * TIMED_FRAMES_COUNT;
const ROUTINE: Worker = Worker::Task(Task::Requests);
pub const TIMERS: Worker = Worker::Task(Task::Timers);
/// A frame begins with its API key.
const PRODUCE: [u8; 2] = (ApiKey::Produce as i16).to_be_bytes();
const FETCH: [u8; 2] = (ApiKey::Fetch as i16).to_be_bytes();

pub struct Laps<C> {
    clock: C,
    lap_from: Mono,
    /// The events since the last timed one.
    small_count: u32,
    /// The connection of the last frames, and their count.
    run: (ConnId, u32),
    /// The last and the longest series of laps for one worker, with their nanoseconds.
    current: (Worker, u64),
    longest: (Worker, u64),
    total_ns: u64,
}

impl<C: FnMut() -> Mono> Laps<C> {
    #[inline]
    pub fn new(lap_from: Mono, clock: C) -> Self {
        let run = (ConnId(0), 0);
        let current = (ROUTINE, 0);
        Self { clock, lap_from, small_count: 0, run, current, longest: current, total_ns: 0 }
    }

    /// Who the event is handled for; `None` if it is too small to be timed by itself.
    #[inline(always)]
    pub fn worker_of(&mut self, event: &Event) -> Option<Worker> {
        let task = match event {
            Event::Frame { conn, frame } => {
                let (last, count) = self.run;
                let count = if last == *conn { count + 1 } else { 1 };
                self.run = (*conn, count);
                let is_small = frame.len() < TIMED_FRAME_SIZE_MIN
                    && matches!(frame.first_chunk(), Some(&(PRODUCE | FETCH)));
                let is_timed = !is_small || count.is_multiple_of(TIMED_FRAMES_COUNT);
                return is_timed.then_some(Worker::Connection(*conn));
            }
            Event::Drained { conn } => return Some(Worker::Connection(*conn)),
            Event::Mesh { message: Mesh::MetadataPublished(_), .. } => Task::Metadata,
            Event::Mesh { message: Mesh::CoordinatorRequest { .. }, .. } => Task::Coordinators,
            Event::Job(_) | Event::TimedJob(..) | Event::Store { .. } => Task::Jobs,
            _ => return None,
        };
        Some(Worker::Task(task))
    }

    #[inline(always)]
    pub fn begin(&mut self, worker: Option<Worker>) {
        if worker.is_none() {
            self.small_count += 1;
        } else if std::mem::take(&mut self.small_count) >= ROUTINE_EVENTS_COUNT_MIN {
            self.end(ROUTINE);
        }
    }

    /// Returns when the lap ended, and its nanoseconds.
    pub fn end(&mut self, worker: Worker) -> (Mono, u64) {
        let now = (self.clock)();
        let lap_ns = Span::new(std::mem::replace(&mut self.lap_from, now), now).ns();
        self.total_ns += lap_ns;
        let (last, last_ns) = self.current;
        let (_, longest_ns) = self.longest;
        let ns = lap_ns + if last == worker { last_ns } else { 0 };
        self.current = (worker, ns);
        if ns > longest_ns {
            self.longest = self.current;
        }
        (now, lap_ns)
    }

    /// Returns the span of the pass, and the worker with the longest series if laps cover most of the pass.
    #[inline]
    pub fn finish(mut self, began: Mono) -> (Span, Worker) {
        let pass = Span::new(began, (self.clock)());
        let (busiest, _) = self.longest;
        (pass, if self.total_ns * 2 > pass.ns() { busiest } else { ROUTINE })
    }
}
