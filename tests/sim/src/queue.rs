//! Scheduled events, ordered by time and then by insertion.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use broker::messages::event::Event;
use broker::messages::ids::Token;
use broker::messages::moves::MovedConnection;
use bytes::BytesMut;
use protocol::{Mono, Now, Timestamp};
use storage::store::StoreRequest;

use crate::node::files::{FileOp, Lane};

/// The wall clock at the start of every simulation.
pub const WALL_BEGIN: i64 = 1_700_000_000_000;
/// The monotonic clock at the start.
const MONO_BEGIN: u64 = 1_000_000_000;
/// A millisecond in nanoseconds.
pub const MS: u64 = 1_000_000;

/// A scheduled event.
pub enum SimEvent {
    /// A core runs a turn.
    Turn(u16),
    /// A core gets an event.
    Deliver(u16, Event),
    /// A core's job resumes.
    JobStep(u16, Lane),
    /// A file operation is carried out.
    File(u16, FileOp),
    /// A core's request reaches the remote store.
    Store(u16, Token, Box<StoreRequest>),
    /// A connection reaches the node, with the event for its core.
    Opened(usize, Event),
    /// A connection reaches the shard that it moves to.
    Moved(usize, Box<MovedConnection>),
    /// A frame reaches the node.
    Frame(usize, BytesMut),
    /// The node learns that the client has closed.
    Hangup(usize),
    /// A connection's queued data is sent.
    Flush(usize),
    /// Bytes reach a client.
    Bytes(usize, Vec<u8>),
    /// A client learns that its connection is gone.
    Gone(usize),
    /// A client's timer.
    Timer(usize),
    /// The node starts.
    Boot,
    /// The plan's fault with this index starts.
    Fault(usize),
    /// The fault with this index ends.
    Over(usize),
    /// The workload ends.
    Drain,
}

/// A time, a sequence number and a slot in one number, which compares quickly.
type Item = Reverse<u128>;
const SLOT_BITS: u32 = 24;
/// Most events are due within this time. They have a small heap of their own, apart from the timers.
const SOON: u64 = 50 * MS;

/// The event queue, which drives the clock.
pub struct Queue {
    soon: BinaryHeap<Item>,
    later: BinaryHeap<Item>,
    /// Each event with the node incarnation that it belongs to.
    slots: Vec<Option<(u32, SimEvent)>>,
    free: Vec<usize>,
    sequence: u64,
    now: u64,
    wall_begin: i64,
}

impl Default for Queue {
    fn default() -> Self {
        Self {
            soon: BinaryHeap::new(),
            later: BinaryHeap::new(),
            slots: Vec::new(),
            free: Vec::new(),
            sequence: 0,
            now: MONO_BEGIN,
            wall_begin: WALL_BEGIN,
        }
    }
}

impl Queue {
    /// A queue whose wall clock starts at `wall`.
    #[must_use]
    pub fn at(wall: Timestamp) -> Self {
        Self { wall_begin: wall.0, ..Self::default() }
    }

    /// Schedules an event that survives restarts.
    pub fn push(&mut self, at: u64, thing: SimEvent) {
        self.push_of(0, at, thing);
    }

    /// Schedules an event that is dropped when incarnation `run` ends.
    pub fn push_of(&mut self, run: u32, at: u64, thing: SimEvent) {
        self.sequence += 1;
        let at = at.max(self.now);
        let slot = self.free.pop().unwrap_or_else(|| {
            assert!(self.slots.len() < 1 << SLOT_BITS, "things pile up");
            self.slots.push(None);
            self.slots.len() - 1
        });
        self.slots[slot] = Some((run, thing));
        let heap = if at - self.now < SOON { &mut self.soon } else { &mut self.later };
        heap.push(Reverse(u128::from(at) << 64 | u128::from(self.sequence << SLOT_BITS | slot as u64)));
    }

    /// The next event. Events of incarnations other than `run` are dropped.
    pub fn pop(&mut self, run: u32) -> Option<SimEvent> {
        self.pop_until(run, u64::MAX)
    }

    /// Like `pop`, but only for events due by `limit`.
    pub fn pop_until(&mut self, run: u32, limit: u64) -> Option<SimEvent> {
        self.pop_of(|of| of == run, limit).map(|(_, thing)| thing)
    }

    /// The next event due by `limit` and its incarnation, for simulations of several nodes.
    pub fn pop_of(&mut self, is_running: impl Fn(u32) -> bool, limit: u64) -> Option<(u32, SimEvent)> {
        loop {
            let heap = if self.soon.peek() > self.later.peek() { &mut self.soon } else { &mut self.later };
            let Reverse(item) = *heap.peek()?;
            let at = (item >> 64) as u64;
            let slot = item as usize % (1 << SLOT_BITS);
            if at > limit {
                return None;
            }
            heap.pop();
            self.free.push(slot);
            if self.slots[slot].as_ref().is_some_and(|(run, _)| *run == 0 || is_running(*run)) {
                self.now = at;
                return self.slots[slot].take();
            }
            self.slots[slot] = None;
        }
    }

    /// Advances the clock without running events.
    pub fn pass_until(&mut self, at: u64) {
        self.now = self.now.max(at);
    }

    /// Nanoseconds of the monotonic clock.
    #[must_use]
    pub fn now(&self) -> u64 {
        self.now
    }

    /// The monotonic and wall clocks, as passed to a state machine.
    #[must_use]
    pub fn clocks(&self) -> Now {
        Now { mono: Mono(self.now), wall: Timestamp(self.wall_begin + (self.now / MS) as i64) }
    }
}
