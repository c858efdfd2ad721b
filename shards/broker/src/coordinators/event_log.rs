//! Writes the log events of one coordinator, rate-limited: clients can trigger nearly all of them.
//!
//! The limit is counted per message and per group or transactional id, so a group that rebalances without end
//! hides no other group's events. A second limit bounds the whole coordinator. When the window ends, one
//! message says how many were suppressed.

use std::collections::BTreeMap;

use coordinator::log::LogEvent;
use protocol::Mono;
use protocol::logging::{Counter, Window};

use crate::messages::effect::Effects;
use crate::messages::log::Level;

const WINDOW_MS: i64 = 10_000;
/// How often one message is logged per window for one group or transactional id.
const SUBJECT_COUNT_MAX: usize = 50;
/// How often one message is logged per window in total.
const MESSAGE_COUNT_MAX: usize = 500;

/// The counts of the current window.
#[derive(Default)]
pub struct EventLog {
    window: Window<BTreeMap<&'static str, Counts>>,
}

#[derive(Default)]
struct Counts {
    total: Counter,
    /// The count of logged events by their first field, such as the group id. At most `MESSAGE_COUNT_MAX`
    /// entries.
    written_by_subject: BTreeMap<String, usize>,
    /// The first field of the last event that was suppressed.
    last_suppressed: Option<(&'static str, String)>,
}

impl EventLog {
    /// Logs the event, or counts it as suppressed.
    pub fn write(&mut self, now: Mono, event: LogEvent, effects: &mut Effects) {
        self.maybe_end_window(now, effects);
        let counts = self.window.open(now, WINDOW_MS).entry(event.message).or_default();
        let subject = event.fields.first().map_or("", |field| &field.value);
        let written = counts.written_by_subject.get(subject).copied().unwrap_or(0);
        let count_max = if written < SUBJECT_COUNT_MAX { MESSAGE_COUNT_MAX } else { 0 };
        if !counts.total.admit(count_max as u64) {
            counts.last_suppressed = event.fields.into_iter().next().map(Into::into);
            return;
        }
        counts.written_by_subject.insert(subject.to_owned(), written + 1);
        effects.log(event.level, event.message, event.fields.into_iter().map(Into::into).collect());
    }

    /// When the window ends, if it holds any counts.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.window.end()
    }

    /// Reports what was suppressed, once the window has ended.
    pub fn maybe_end_window(&mut self, now: Mono, effects: &mut Effects) {
        if self.deadline() <= now {
            self.end_window(effects);
        }
    }

    /// Reports what was suppressed.
    pub fn end_window(&mut self, effects: &mut Effects) {
        for (message, counts) in self.window.close() {
            if counts.total.suppressed > 0 {
                let mut fields =
                    vec![("event", message.to_owned()), ("count", counts.total.suppressed.to_string())];
                fields.extend(counts.last_suppressed);
                effects.log(Level::Info, "suppressed repeated coordinator log messages", fields);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::effect::Effect;

    fn write(log: &mut EventLog, at_ms: i64, groups: impl Iterator<Item = usize>) -> Vec<String> {
        let mut effects = Effects::default();
        for group in groups {
            log.write(Mono(0).after_ms(at_ms), LogEvent::info("m").with("group", group), &mut effects);
        }
        let lines = effects.list.iter().filter_map(|effect| match effect {
            Effect::Log(line) => Some(format!("{} {:?}", line.message, line.fields)),
            _ => None,
        });
        lines.collect()
    }

    #[test]
    fn a_noisy_group_does_not_suppress_another_groups_events() {
        let mut log = EventLog::default();
        assert_eq!(write(&mut log, 0, std::iter::repeat_n(1, 2_000)).len(), SUBJECT_COUNT_MAX);
        assert_eq!(write(&mut log, 1, 2..3), [r#"m [("group", "2")]"#]);
        assert_eq!(
            write(&mut log, WINDOW_MS, 1..2),
            [
                r#"suppressed repeated coordinator log messages [("event", "m"), ("count", "1950"), ("group", "1")]"#,
                r#"m [("group", "1")]"#
            ]
        );
    }

    #[test]
    fn events_of_many_groups_are_bounded_too() {
        let mut log = EventLog::default();
        assert_eq!(write(&mut log, 0, 0..2_000).len(), MESSAGE_COUNT_MAX);
        assert_eq!(log.deadline(), Mono(0).after_ms(WINDOW_MS));
    }
}
