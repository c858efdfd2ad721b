//! Bounds the log messages that clients can trigger, per message and core.
//!
//! Invariant: every message is either logged or counted, and the count is logged once its window has ended.

use std::collections::BTreeMap;

use protocol::Mono;

use crate::messages::effect::Effects;
use crate::messages::log::Level;

const WINDOW_MS: i64 = 10_000;
/// Per message and window. Leadership of this many partitions of a shard can move at once and be logged in
/// full.
const MESSAGES_COUNT_MAX: u64 = 200;

#[derive(Default)]
pub struct LogLimiter {
    window_end: Mono,
    /// How often each message occurred in the current window, including the suppressed ones.
    counts: BTreeMap<&'static str, u64>,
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
        self.maybe_end_window(now, effects);
        if self.counts.is_empty() {
            self.window_end = now.after_ms(WINDOW_MS);
        }
        let count = self.counts.entry(message).or_default();
        *count += 1;
        if *count <= MESSAGES_COUNT_MAX {
            effects.log(level, message, fields());
        }
    }

    /// Reports the suppressed messages if the window has ended. Called periodically, so that no count waits
    /// for the next message.
    pub fn maybe_end_window(&mut self, now: Mono, effects: &mut Effects) {
        if now < self.window_end {
            return;
        }
        for (message, count) in std::mem::take(&mut self.counts) {
            if count > MESSAGES_COUNT_MAX {
                let fields =
                    vec![("event", message.to_owned()), ("count", (count - MESSAGES_COUNT_MAX).to_string())];
                effects.log(Level::Info, "suppressed repeated log messages", fields);
            }
        }
    }
}
