//! A pass: the order in which a core handles events and emits effects.
//!
//! The event loop and the simulator both run this pure code. A pass handles all available events, then
//! expired timers, then calls the machine's `finish`. Its effects are performed together. Immediate
//! completions, such as an inline append, cause another pass before the loop sends and sleeps. Those passes
//! together form a turn; a machine sees only passes and uses both words for them.

use protocol::Now;

use crate::broker_lifecycle::producer_ids::ProducerIds;
use crate::machine::Machine;
use crate::messages::effect::Effects;
use crate::messages::event::Event;
use crate::node::Node;
use crate::partitions::Partitions;

/// The parts of a shard that a module may use while it handles an event.
pub struct Turn<'a> {
    pub now: Now,
    pub node: &'a mut Node,
    pub partitions: &'a mut Partitions,
    pub producer_ids: &'a mut ProducerIds,
    /// Collects the effects and the response bytes.
    pub effects: &'a mut Effects,
}

/// Runs one pass: drains `events` in order and collects the effects in `effects`, which must be empty.
pub fn run<M: Machine>(machine: &mut M, now: Now, events: &mut Vec<Event>, effects: &mut Effects) {
    debug_assert!(
        effects.list.is_empty() && effects.bytes.is_empty(),
        "effects of the last turn were not performed"
    );
    for event in events.drain(..) {
        machine.handle(now, event, effects);
    }
    if machine.deadline() <= now.mono {
        machine.tick(now, effects);
    }
    machine.finish(now, effects);
}
