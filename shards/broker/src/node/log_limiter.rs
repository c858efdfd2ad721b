//! Bounds the log messages that clients can trigger, per message and core.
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
const MESSAGES_COUNT_MAX: u64 = 200;

#[derive(Default)]
pub struct LogLimiter {
    window: Window<BTreeMap<&'static str, Counter>>,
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
        if self.window.open(now, WINDOW_MS).entry(message).or_default().admit(MESSAGES_COUNT_MAX) {
            effects.log(level, message, fields());
        }
    }

    /// Reports the suppressed messages if the window has ended. Called periodically, so that no count waits
    /// for the next message.
    pub fn maybe_end_window(&mut self, now: Mono, effects: &mut Effects) {
        let Some(counts) = self.window.maybe_close(now) else { return };
        for (message, counter) in counts {
            if counter.suppressed > 0 {
                let fields = vec![("event", message.to_owned()), ("count", counter.suppressed.to_string())];
                effects.log(Level::Info, "suppressed repeated log messages", fields);
            }
        }
    }
}
