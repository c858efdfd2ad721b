//! The log level and the rate limit of log messages, shared by every crate that logs.
//!
//! The caller passes the time and chooses the limits, so pure code can use both.

use crate::Mono;

/// Ordered from least to most verbose.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Level {
    /// An operator must act. A client's mistake is never an error.
    Error,
    /// The broker repaired or rejected something.
    Warn,
    /// A change of state that an operator may ask about.
    Info,
    Debug,
}

impl Level {
    /// The valid values, for error messages.
    pub const CHOICES: &str = "error, warn, info, debug";

    /// Parses a level's name, ignoring case.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let all = [Self::Error, Self::Warn, Self::Info, Self::Debug];
        all.into_iter().find(|level| level.name().eq_ignore_ascii_case(text))
    }

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Error => "ERROR",
            Self::Warn => "WARN",
            Self::Info => "INFO",
            Self::Debug => "DEBUG",
        }
    }
}

/// How often a message was logged and suppressed.
#[derive(Clone, Copy, Default, Debug)]
pub struct Counter {
    logged: u64,
    pub suppressed: u64,
}

impl Counter {
    /// Counts a message. Returns whether it is among the first `count_max`, which are logged.
    pub fn admit(&mut self, count_max: u64) -> bool {
        let is_admitted = self.logged < count_max;
        self.logged += u64::from(is_admitted);
        self.suppressed += u64::from(!is_admitted);
        is_admitted
    }
}

/// The counts of a fixed time window, which opens with its first message.
#[derive(Default, Debug)]
pub struct Window<T = Counter> {
    end: Option<Mono>,
    pub counts: T,
}

impl<T: Default> Window<T> {
    /// Opens the window unless it is open, and returns its counts.
    pub fn open(&mut self, now: Mono, length_ms: i64) -> &mut T {
        self.end.get_or_insert(now.after_ms(length_ms));
        &mut self.counts
    }

    /// [`Mono::NEVER`] while the window is closed.
    #[must_use]
    pub fn end(&self) -> Mono {
        self.end.unwrap_or(Mono::NEVER)
    }

    /// Closes the window and takes its counts.
    pub fn close(&mut self) -> T {
        std::mem::take(self).counts
    }

    /// Closes the window and takes its counts, if it has ended.
    pub fn maybe_close(&mut self, now: Mono) -> Option<T> {
        (self.end() <= now).then(|| self.close())
    }
}

impl Window {
    /// Counts a message for a caller that has no timer to close the window. Returns `None` if the message is
    /// suppressed, and otherwise the number suppressed since the last logged message.
    pub fn admit(&mut self, now: Mono, length_ms: i64, count_max: u64) -> Option<u64> {
        let suppressed = self.maybe_close(now).map_or(0, |counter| counter.suppressed);
        self.open(now, length_ms).admit(count_max).then_some(suppressed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_message_of_a_window_reports_the_suppressed_count() {
        let mut window = Window::<Counter>::default();
        let admitted = [5, 6, 7, 14, 15, 16, 17].map(|ms| window.admit(Mono(0).after_ms(ms), 10, 2));
        assert_eq!(admitted, [Some(0), Some(0), None, None, Some(2), Some(0), None]);
    }

    #[test]
    fn level_names_are_parsed_ignoring_case() {
        assert_eq!(
            ["Warn", "debug", "trace"].map(Level::parse),
            [Some(Level::Warn), Some(Level::Debug), None]
        );
    }
}
