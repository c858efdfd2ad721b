//! Runs one turn of a shard as the event loop does, and counts its instructions.
//!
//! The turn's clock is derived from the count. So the real [`Budget`] decides how many steps run, and it
//! decides the same on a busy machine. Performing the effects is not counted, and takes no time.
//!
//! This is not in `turns`, which is hardly optimised, because the generic `run_pass` is compiled with its
//! caller.

use std::cell::Cell;

use broker::budget::Budget;
use broker::messages::timer::Timer;
use broker::timing::slow::Task;
use broker::timing::trace::{Span, TurnEnd};
use broker::{Effects, Event, Machine, Shard, turn};
use protocol::{Mono, Now};

use crate::callgrind::{self, Counter};

pub const INSTRUCTIONS_PER_NS: u64 = 3;
/// As in the event loop.
const PASSES_MAX: usize = 8;

/// A shard with the buffers of its loop.
pub struct Core {
    pub shard: Shard,
    /// The events for the next pass.
    pub events: Vec<Event>,
    /// The steps of the last turn.
    pub steps: Vec<Timer>,
    effects: Effects,
}

impl Core {
    #[must_use]
    pub fn new(shard: Shard) -> Self {
        Self { shard, events: Vec::new(), steps: Vec::new(), effects: Effects::default() }
    }

    /// Returns the turn's instructions. `perform` gets the effects of each pass, and adds the events of those
    /// that complete at once. Without a counter, the clock stands still and the result is 0.
    pub fn run_turn(
        &mut self,
        now: Now,
        mut counter: Option<&mut Counter>,
        perform: &mut dyn FnMut(&mut Effects, &mut Vec<Event>),
    ) -> u64 {
        let Self { shard, events, steps, effects } = self;
        let count_before = counter.as_deref().map_or(0, Counter::last_read);
        let mut count = || counter.as_deref_mut().map_or(0, Counter::read) - count_before;
        let mut budget = Budget::new(now.mono);
        let mut time = now.mono;
        let is_stepping = Cell::new(false);
        steps.clear();
        for _ in 0..PASSES_MAX {
            if events.is_empty() && (shard.deadline() > now.mono || budget.is_spent(time)) {
                break;
            }
            // A read is slow, and only the budget depends on it.
            let clock = || {
                if is_stepping.get() {
                    callgrind::toggle();
                    time = Mono(now.mono.0 + count() / INSTRUCTIONS_PER_NS);
                    callgrind::toggle();
                }
                time
            };
            let mut observed = Observed { shard, steps, is_stepping: &is_stepping };
            callgrind::toggle();
            turn::run_pass(&mut observed, now, events, effects, &mut budget, clock);
            callgrind::toggle();
            perform(effects, events);
            effects.clear();
        }
        callgrind::toggle();
        shard.on_turn_end(&TurnEnd { began: now.mono, sending: now.mono, now, backlogs: &[] }, effects);
        callgrind::toggle();
        perform(effects, events);
        effects.clear();
        count()
    }
}

/// Records which steps a pass runs, and when.
struct Observed<'a> {
    shard: &'a mut Shard,
    steps: &'a mut Vec<Timer>,
    is_stepping: &'a Cell<bool>,
}

impl Machine for Observed<'_> {
    fn handle(&mut self, now: Now, event: Event, effects: &mut Effects) {
        self.shard.handle(now, event, effects);
    }

    fn first_event(&mut self) -> Option<Event> {
        // The budget pays for a metadata update.
        self.shard.first_event().inspect(|_| self.is_stepping.set(true))
    }

    fn tick(&mut self, now: Now, effects: &mut Effects) {
        self.is_stepping.set(true);
        self.shard.tick(now, effects);
    }

    fn step(&mut self, now: Now, effects: &mut Effects) -> Option<Task> {
        self.steps.extend(self.shard.next_step());
        self.shard.step(now, effects)
    }

    fn finish(&mut self, now: Now, effects: &mut Effects) {
        self.is_stepping.set(false);
        self.shard.finish(now, effects);
    }

    fn on_pass_end(&mut self, pass: Span) {
        self.shard.on_pass_end(pass);
    }

    fn deadline(&self) -> Mono {
        self.shard.deadline()
    }
}
