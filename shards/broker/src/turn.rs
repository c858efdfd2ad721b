//! A pass: the order in which a core handles events and emits effects.
//!
//! The event loop and the simulator both run this pure code. A pass handles all available events, then
//! expired timers and other deferred work within the turn's budget, then calls the machine's `finish`. Its
//! effects are performed together. Immediate completions, such as an inline append, cause another pass before
//! the loop sends and sleeps. Those passes together form a turn.

use protocol::{Mono, Now};

use crate::broker_lifecycle::producer_ids::ProducerIds;
use crate::budget::Budget;
use crate::machine::Machine;
use crate::messages::effect::Effects;
use crate::messages::event::Event;
use crate::messages::ids::PartitionKey;
use crate::node::Node;
use crate::partitions::Partitions;
use crate::partitions::cx::Cx;
use crate::timing::laps::{Laps, TIMERS};
use crate::timing::trace::{TurnEnd, Worker};

/// The parts of a shard that a module may use while it handles an event.
pub struct Turn<'a> {
    pub now: Now,
    pub node: &'a mut Node,
    pub partitions: &'a mut Partitions,
    pub producer_ids: &'a mut ProducerIds,
    /// Collects the effects and the response bytes.
    pub effects: &'a mut Effects,
}

impl Turn<'_> {
    /// The partitions, and the context that their methods take.
    #[inline]
    pub fn partitions_cx(&mut self) -> (&mut Partitions, Cx<'_>) {
        (self.partitions, Cx { now: self.now, node: self.node, effects: self.effects })
    }

    /// Applies the current metadata to a replica, if it or its topic is stale.
    #[inline]
    pub fn maybe_refresh(&mut self, key: PartitionKey) {
        let (partitions, cx) = &mut self.partitions_cx();
        partitions.maybe_refresh(cx, key);
    }
}

/// Runs a turn of one pass in which no time passes, and whose responses are sent at once.
pub fn run<M: Machine>(
    machine: &mut M,
    now: Now,
    events: &mut Vec<Event>,
    effects: &mut Effects,
    mut budget: Budget,
) {
    run_pass(machine, now, events, effects, &mut budget, || now.mono);
    machine.on_turn_end(&TurnEnd { began: now.mono, sending: now.mono, now, backlogs: &[] }, effects);
}

/// Runs one pass: drains `events` in order and collects the effects in `effects`, which must be empty.
/// Returns when the pass ended, and who most of its time was spent on.
pub fn run_pass<M: Machine>(
    machine: &mut M,
    now: Now,
    events: &mut Vec<Event>,
    effects: &mut Effects,
    budget: &mut Budget,
    clock: impl FnMut() -> Mono,
) -> (Mono, Worker) {
    debug_assert!(effects.list.is_empty() && effects.bytes.is_empty(), "the last pass has left effects");
    let mut laps = Laps::new(now.mono, clock);
    if let Some(event) = machine.first_event() {
        // A metadata update is no request: after a long one, all steps but one wait for the next turn.
        budget.spend_on_update(handle(machine, now, event, effects, &mut laps));
        // A shard's first image may be followed by the newest.
        events.splice(..0, machine.first_event());
    }
    for event in events.drain(..) {
        handle(machine, now, event, effects, &mut laps);
    }
    if machine.deadline() <= now.mono {
        run_deferred(machine, now, effects, budget, &mut laps);
    }
    machine.finish(now, effects);
    let (pass, busiest) = laps.finish(now.mono);
    machine.on_pass_end(pass);
    (pass.to, busiest)
}

#[inline(always)]
fn run_deferred<M: Machine>(
    machine: &mut M,
    now: Now,
    effects: &mut Effects,
    budget: &mut Budget,
    laps: &mut Laps<impl FnMut() -> Mono>,
) {
    laps.begin(Some(TIMERS));
    machine.tick(now, effects);
    let (mut ended, _) = laps.end(TIMERS);
    let mut effects_count = effects.list.len();
    while !budget.is_spent(ended)
        && let Some(task) = machine.step(now, effects)
    {
        let step_ns;
        (ended, step_ns) = laps.end(Worker::Task(task));
        budget.spend(step_ns, effects.list.len().saturating_sub(effects_count));
        effects_count = effects.list.len();
    }
}

/// Returns the nanoseconds that the event has taken, or 0 if it is not timed.
#[inline(always)]
fn handle<M: Machine>(
    machine: &mut M,
    now: Now,
    event: Event,
    effects: &mut Effects,
    laps: &mut Laps<impl FnMut() -> Mono>,
) -> u64 {
    let worker = laps.worker_of(&event);
    laps.begin(worker);
    machine.handle(now, event, effects);
    worker.map_or(0, |worker| laps.end(worker).1)
}
