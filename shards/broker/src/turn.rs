//! A pass: the order in which a core handles events and emits effects.
//!
//! The event loop and the simulator both run this pure code. A pass handles all available events, then
//! expired timers, then calls the machine's `finish`. Its effects are performed together. Immediate
//! completions, such as an inline append, cause another pass before the loop sends and sleeps. Those passes
//! together form a turn; a machine sees only passes and uses both words for them.

use protocol::{Mono, Now};

use crate::broker_lifecycle::producer_ids::ProducerIds;
use crate::machine::Machine;
use crate::messages::effect::Effects;
use crate::messages::event::Event;
use crate::messages::ids::ConnId;
use crate::messages::mesh::Mesh;
use crate::node::Node;
use crate::partitions::Partitions;
use crate::timing::slow::Task;
use crate::timing::trace::{Span, TurnEnd, Worker};

/// The parts of a shard that a module may use while it handles an event.
pub struct Turn<'a> {
    pub now: Now,
    pub node: &'a mut Node,
    pub partitions: &'a mut Partitions,
    pub producer_ids: &'a mut ProducerIds,
    /// Collects the effects and the response bytes.
    pub effects: &'a mut Effects,
}

/// Frames that may take long are followed by a clock read: those of this size, every this many of one
/// connection in a row, and those of other APIs than Produce and Fetch.
const TIMED_FRAME_SIZE_MIN: usize = 16 << 10;
const TIMED_FRAMES_COUNT: u32 = 8;
/// This many small events in a row are a lap of their own, so that the next worker is not blamed for them.
const ROUTINE_EVENTS_COUNT_MIN: u32 = 2 * TIMED_FRAMES_COUNT;

/// The time of a pass, by who it was spent on.
struct Laps {
    lap_from: Mono,
    /// The connection of the last frames, and their count.
    run: (ConnId, u32),
    current: (Worker, u64),
    longest: (Worker, u64),
    total_ns: u64,
}

/// Runs a turn of one pass in which no time passes, and whose responses are sent at once.
pub fn run<M: Machine>(machine: &mut M, now: Now, events: &mut Vec<Event>, effects: &mut Effects) {
    run_pass(machine, now, events, effects, || now.mono);
    machine.on_turn_end(&TurnEnd { began: now.mono, sending: now.mono, now, backlogs: &[] }, effects);
}

/// Runs one pass: drains `events` in order and collects the effects in `effects`, which must be empty.
/// Returns when the pass ended, and who most of its time was spent on.
pub fn run_pass<M: Machine>(
    machine: &mut M,
    now: Now,
    events: &mut Vec<Event>,
    effects: &mut Effects,
    mut clock: impl FnMut() -> Mono,
) -> (Mono, Worker) {
    debug_assert!(
        effects.list.is_empty() && effects.bytes.is_empty(),
        "effects of the last turn were not performed"
    );
    let routine = (Worker::Task(Task::Requests), 0);
    let mut laps =
        Laps { lap_from: now.mono, run: (ConnId(0), 0), current: routine, longest: routine, total_ns: 0 };
    let mut small_count = 0;
    for event in events.drain(..) {
        let worker = laps.worker_of(&event);
        if worker.is_none() {
            small_count += 1;
        } else if std::mem::take(&mut small_count) >= ROUTINE_EVENTS_COUNT_MIN {
            laps.end(routine.0, clock());
        }
        machine.handle(now, event, effects);
        if let Some(worker) = worker {
            laps.end(worker, clock());
        }
    }
    if machine.deadline() <= now.mono {
        if small_count >= ROUTINE_EVENTS_COUNT_MIN {
            laps.end(routine.0, clock());
        }
        machine.tick(now, effects);
        laps.end(Worker::Task(Task::Timers), clock());
    }
    machine.finish(now, effects);
    let pass = Span::new(now.mono, clock());
    machine.on_pass_end(pass);
    (pass.to, if laps.total_ns * 2 > pass.ns() { laps.longest.0 } else { routine.0 })
}

impl Laps {
    /// `None` for an event that is too small to be timed by itself.
    #[inline]
    fn worker_of(&mut self, event: &Event) -> Option<Worker> {
        let task = match event {
            Event::Frame { conn, frame } => {
                self.run = (*conn, if self.run.0 == *conn { self.run.1 + 1 } else { 1 });
                let is_small = frame.len() < TIMED_FRAME_SIZE_MIN && matches!(frame[..], [0, 0 | 1, ..]);
                let is_timed = !is_small || self.run.1.is_multiple_of(TIMED_FRAMES_COUNT);
                return is_timed.then_some(Worker::Connection(*conn));
            }
            Event::Drained { conn } => return Some(Worker::Connection(*conn)),
            Event::Mesh { message: Mesh::MetadataPublished(_), .. } => Task::Metadata,
            Event::Mesh { message: Mesh::CoordinatorRequest { .. }, .. } => Task::Coordinators,
            Event::Job(_) | Event::Store { .. } => Task::Jobs,
            _ => return None,
        };
        Some(Worker::Task(task))
    }

    fn end(&mut self, worker: Worker, now: Mono) {
        let ns = Span::new(std::mem::replace(&mut self.lap_from, now), now).ns();
        self.total_ns += ns;
        self.current = (worker, ns + if self.current.0 == worker { self.current.1 } else { 0 });
        if self.current.1 > self.longest.1 {
            self.longest = self.current;
        }
    }
}
