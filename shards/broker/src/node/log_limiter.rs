//! Bounds the log messages that clients can trigger, per message, reason and core.
//!
//! Invariant: every message is either logged or counted, and the count is logged once its window has ended.

use std::collections::BTreeMap;

use protocol::Mono;
use protocol::logging::{Counter, Window};

use crate::messages::effect::Effects;
use crate::messages::log::Level;

const WINDOW_MS: i64 = 10_000;
/// How often each message is logged per window. A leader change of this many of a shard's partitions is still
/// logged in full.
pub const MESSAGES_COUNT_MAX: u64 = 200;
/// A reason can contain a client's text. Beyond this many counters, new reasons of a message share one.
const COUNTERS_COUNT_MAX: usize = 64;

#[derive(Default)]
pub struct LogLimiter {
    window: Window<BTreeMap<(&'static str, String), Counter>>,
}

impl LogLimiter {
    /// Logs the message, or counts it as suppressed without computing its fields.
    #[track_caller]
    pub fn log(
        &mut self,
        now: Mono,
        effects: &mut Effects,
        level: Level,
        message: &'static str,
        fields: impl FnOnce() -> Vec<(&'static str, String)>,
    ) {
        if self.admit(now, effects, (message, ""), MESSAGES_COUNT_MAX) {
            effects.log(level, message, fields());
        }
    }

    /// Counts a message, and returns whether the caller should log it. Each reason has its own limit, so a
    /// flood of one hides no other.
    pub fn admit(
        &mut self,
        now: Mono,
        effects: &mut Effects,
        (message, reason): (&'static str, &str),
        count_max: u64,
    ) -> bool {
        self.counter(now, effects, (message, reason)).admit(count_max)
    }

    /// The message's counter in the current window, for a caller that has many of them.
    pub fn counter(
        &mut self,
        now: Mono,
        effects: &mut Effects,
        (message, reason): (&'static str, &str),
    ) -> &mut Counter {
        self.maybe_end_window(now, effects);
        let counts = self.window.open(now, WINDOW_MS);
        let mut key = (message, reason.to_owned());
        if counts.len() >= COUNTERS_COUNT_MAX && !counts.contains_key(&key) {
            key.1.clear();
        }
        counts.entry(key).or_default()
    }

    /// Reports the suppressed messages if the window has ended. Called periodically, so that no count waits
    /// for the next message.
    pub fn maybe_end_window(&mut self, now: Mono, effects: &mut Effects) {
        let Some(counts) = self.window.maybe_close(now) else { return };
        for ((message, reason), counter) in counts {
            if counter.suppressed > 0 {
                let mut fields =
                    vec![("event", message.to_owned()), ("count", counter.suppressed.to_string())];
                fields.extend((!reason.is_empty()).then_some(("reason", reason)));
                effects.log(Level::Info, "suppressed repeated log messages", fields);
            }
        }
    }
}
