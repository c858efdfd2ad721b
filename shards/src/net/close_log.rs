//! Logs the connections that the I/O layer closes for a reason of its own, at a limited rate.
//!
//! Each reason has its own limit, so a flood of one hides no other. The next message of a reason has the
//! number that were suppressed.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use broker::messages::ids::CoreId;
use broker::messages::log::{CLOSES_LOGGED_COUNT_MAX, CLOSING, Level, LogLine};
use protocol::Mono;
use protocol::logging::Window;

use crate::clock;
use crate::notice::Notify;

const WINDOW_MS: i64 = 10_000;
/// A TLS error can contain a client's text. Beyond this many reasons, new ones share a limit.
const REASONS_COUNT_MAX: usize = 64;

type Fields = Vec<(&'static str, String)>;

#[derive(Default)]
pub struct Reasons(BTreeMap<String, Window>);

pub struct CloseLog {
    reasons: Reasons,
    notify: Notify,
}

impl Reasons {
    /// Counts a close. Returns its last fields, unless it is suppressed.
    pub fn admit(&mut self, now: Mono, reason: &str, count_max: u64) -> Option<Fields> {
        if self.0.len() >= REASONS_COUNT_MAX {
            self.0.retain(|_, window| now < window.end());
        }
        let has_own = self.0.len() < REASONS_COUNT_MAX || self.0.contains_key(reason);
        let window = self.0.entry(if has_own { reason } else { "" }.to_owned()).or_default();
        let suppressed = window.admit(now, WINDOW_MS, count_max)?;
        let mut fields = vec![("reason", reason.to_owned())];
        fields.extend((suppressed > 0).then(|| ("suppressed", suppressed.to_string())));
        Some(fields)
    }
}

impl CloseLog {
    pub fn new(notify: Notify) -> Self {
        Self { reasons: Reasons::default(), notify }
    }

    pub fn warn(&mut self, client: SocketAddr, reason: &str) {
        self.log(Level::Warn, vec![("client", client.to_string())], reason);
    }

    #[cold]
    pub fn log(&mut self, level: Level, fields: Fields, reason: &str) {
        if let Some(last) = self.reasons.admit(clock::mono(), reason, CLOSES_LOGGED_COUNT_MAX) {
            (self.notify)(CoreId(0), LogLine::new(level, CLOSING, [fields, last].concat()).into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flood_of_one_reason_is_counted_and_hides_no_other() {
        let mut reasons = Reasons::default();
        let later = Mono(0).after_ms(WINDOW_MS);
        assert_eq!((0..100).filter_map(|_| reasons.admit(Mono(0), "flood", 3)).count(), 3);
        assert!(reasons.admit(Mono(0), "other", 3).is_some());
        assert_eq!(reasons.admit(later, "flood", 3).unwrap()[1], ("suppressed", "97".to_owned()));
        let logged_count =
            (0..1000).filter_map(|number| reasons.admit(later, &number.to_string(), 3)).count();
        assert!(logged_count < REASONS_COUNT_MAX + 3 && reasons.0.len() <= REASONS_COUNT_MAX + 1);
    }
}
