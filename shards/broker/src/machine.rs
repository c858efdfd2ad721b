//! The interface to the event loop: one synchronous state machine per core, which handles every event in
//! every state.
//!
//! The shards and the quorum are both machines; the loop and the simulator know nothing else of them.

use std::sync::Arc;
use std::time::Duration;

use protocol::{Mono, Now};

use crate::messages::effect::Effects;
use crate::messages::event::Event;
use crate::report::{Report, ReportRequest};
use crate::timing::slow::Task;
use crate::timing::stalls::InlineWrite;
use crate::timing::trace::{Delay, Span, TurnEnd};

/// A core's state machine. Only the event loop has mutable access to it.
pub trait Machine {
    /// Handles one event and appends the resulting effects.
    fn handle(&mut self, now: Now, event: Event, effects: &mut Effects);

    /// An event that must be handled before those that were collected for this pass.
    fn first_event(&mut self) -> Option<Event> {
        None
    }

    /// Runs expired timers, or queues them as steps. Called when `deadline` has passed, and may be called at
    /// any time.
    fn tick(&mut self, now: Now, effects: &mut Effects);

    /// Runs one step of deferred work (`budget.rs`), and returns what it was for; `None` if none is left.
    /// `deadline` has passed while any is left.
    fn step(&mut self, _now: Now, _effects: &mut Effects) -> Option<Task> {
        None
    }

    /// Ends a pass and emits its batched work, such as one append per partition.
    fn finish(&mut self, now: Now, effects: &mut Effects);

    /// Whether the event loop should measure passes for `on_pass_timed`, and jobs for `Event::TimedJob`.
    fn is_timed(&self) -> bool {
        false
    }

    /// Reports the duration of the last pass.
    fn on_pass_timed(&mut self, _now: Now, _time: Duration) {}

    /// The loop begins a turn at this time, or, with [`Mono::NEVER`], goes to sleep.
    fn on_turn(&mut self, _began: Mono) {}

    /// A pass has run, and its effects are about to be performed.
    fn on_pass_end(&mut self, _pass: Span) {}

    /// The loop has sent what it could of the turn's responses. The effects are log messages.
    fn on_turn_end(&mut self, _turn: &TurnEnd<'_>, _effects: &mut Effects) {}

    /// Something has taken long. The loop says so before the machine can respond to a request that it
    /// delayed.
    fn on_delay(&self, _span: Span, _delay: Delay<'_>) {}

    /// Where the loop publishes the inline write that it is in.
    fn inline_write(&self) -> Arc<InlineWrite> {
        Arc::default()
    }

    /// Builds a report for the admin server; `None` if the request does not apply to this core.
    fn report(&self, _request: &ReportRequest) -> Option<Report> {
        None
    }

    /// When `tick` wants to be called next; [`Mono::NEVER`] if nothing waits.
    fn deadline(&self) -> Mono;
}
