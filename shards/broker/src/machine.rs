//! What the loop runs: one synchronous, total state machine per core.
//!
//! The shards and the quorum are both machines; the loop and the simulator know nothing else of them.

use std::time::Duration;

use protocol::{Mono, Now};

use crate::messages::effect::Effects;
use crate::messages::event::Event;
use crate::report::{Report, ReportRequest};

/// A core's deciding part. The loop is the only owner of the `&mut`.
pub trait Machine {
    /// Takes one event in and adds what follows from it to the effects.
    fn handle(&mut self, now: Now, event: Event, effects: &mut Effects);

    /// Runs what is due. Called when `deadline` has passed, and may be called at any time.
    fn tick(&mut self, now: Now, effects: &mut Effects);

    /// Ends a pass: emits what was collected over its events (one append per partition).
    fn finish(&mut self, now: Now, effects: &mut Effects);

    /// Whether it wants to know how long its passes take.
    fn is_timed(&self) -> bool {
        false
    }

    /// The last pass took so long.
    fn on_pass_timed(&mut self, _now: Now, _time: Duration) {}

    /// The loop begins a turn at this time, or, with [`Mono::NEVER`], goes to sleep.
    fn on_turn(&mut self, _began: Mono) {}

    /// Answers whoever looks at the node, if it has something to tell.
    fn report(&self, _question: &ReportRequest) -> Option<Report> {
        None
    }

    /// When `tick` wants to be called next; [`Mono::NEVER`] if nothing waits.
    fn deadline(&self) -> Mono;
}
