//! The newest lines of the console and the kernel, in memory, for syslog, the management port and the
//! copy on the boot disk.
//!
//! Invariants:
//! - a line is stored without secrets and control characters;
//! - a writer never waits for I/O: each reader has its own position, and a slow one misses lines.

mod area;
pub mod kernel;
pub mod panic;
pub mod previous;
mod secrets;
pub mod syslog;

use metadata::config::properties::Entry;
use secrets::Secrets;
use std::collections::VecDeque;
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

const SIZE_BYTES_MAX: usize = 1 << 20;
const LINE_BYTES_MAX: usize = 4096;
/// Syslog's facility for daemons, shifted as in a priority.
const DAEMON: u8 = 3 << 3;

#[derive(Clone, Debug)]
struct Record {
    /// Since 1970.
    time: Duration,
    /// Syslog's facility and severity.
    priority: u8,
    text: String,
}

#[derive(Default)]
struct Log {
    secrets: Secrets,
    records: VecDeque<Record>,
    /// The sequence number of the oldest record.
    start: u64,
    size_bytes: usize,
    /// The broker's last error and last warning since it was ready.
    complaints: [Option<String>; 2],
}

/// Stores a line of the console, and returns it as it was stored.
pub fn record(line: &str) -> String {
    lock().push(DAEMON | severity(line), line)
}

/// The stored lines from a sequence number on, and the number of the next line.
pub fn since(sequence: u64) -> (Vec<String>, u64) {
    let log = lock();
    (log.since(sequence).map(|(_, record)| record.text.clone()).collect(), log.end())
}

/// The broker's last error since it was ready, or else its last warning.
pub fn last_error() -> Option<String> {
    lock().last_error()
}

pub fn redact(text: &str) -> String {
    lock().secrets.redact(text)
}

/// Hides the secrets of a config file from now on, beside those of earlier files.
pub fn hide_secrets(entries: &[Entry]) {
    lock().secrets.add(entries);
}

/// The newest lines that have at most this size together.
fn tail(size_bytes_max: usize) -> Vec<String> {
    let log = lock();
    let mut size_bytes = 0;
    let fits = |record: &&Record| {
        size_bytes += record.text.len() + 1;
        size_bytes <= size_bytes_max
    };
    let count = log.records.iter().rev().take_while(fits).count();
    log.records.range(log.records.len() - count..).map(|record| record.text.clone()).collect()
}

fn lock() -> MutexGuard<'static, Log> {
    static LOG: LazyLock<Mutex<Log>> = LazyLock::new(Mutex::default);
    LOG.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The level is the second word, in our own lines and in the broker's.
fn severity(line: &str) -> u8 {
    match line.split(' ').nth(1) {
        Some("error:" | "level=error") => 3,
        Some("warning:" | "level=warn") => 4,
        Some("level=debug" | "level=trace") => 7,
        _ => 6,
    }
}

impl Log {
    fn push(&mut self, priority: u8, line: &str) -> String {
        let line = self.secrets.redact(line);
        let text = line[..line.floor_char_boundary(LINE_BYTES_MAX)].replace(char::is_control, " ");
        self.note_complaint(&text);
        self.size_bytes += size_of::<Record>() + text.len();
        self.records.push_back(Record {
            time: UNIX_EPOCH.elapsed().unwrap_or_default(),
            priority,
            text: text.clone(),
        });
        while self.size_bytes > SIZE_BYTES_MAX
            && let Some(oldest) = self.records.pop_front()
        {
            self.size_bytes -= size_of::<Record>() + oldest.text.len();
            self.start += 1;
        }
        text
    }

    /// The time is left out, so that a repeated error is the same text.
    fn note_complaint(&mut self, line: &str) {
        match line.splitn(3, ' ').collect::<Vec<_>>()[..] {
            ["corelog:", ..] => self.complaints[0] = Some(line.into()),
            [_, "level=error", rest] => self.complaints[0] = Some(rest.into()),
            [_, "level=warn", rest] => self.complaints[1] = Some(rest.into()),
            [_, "level=info", rest] if rest.starts_with("msg=ready ") => self.complaints = [None, None],
            _ => {}
        }
    }

    fn last_error(&self) -> Option<String> {
        let mut all = ["error", "warning"].iter().zip(&self.complaints);
        all.find_map(|(level, text)| Some(format!("the broker's last {level}: {}", text.as_ref()?)))
    }

    fn since(&self, sequence: u64) -> impl Iterator<Item = (u64, &Record)> {
        let first = sequence.clamp(self.start, self.end());
        (first..).zip(self.records.range((first - self.start) as usize..))
    }

    fn end(&self) -> u64 {
        self.start + self.records.len() as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_log_drops_its_oldest_lines() {
        let mut log = Log::default();
        (0..300).for_each(|_| assert_eq!(log.push(0, &"€".repeat(2000)).len(), 4095));
        assert_eq!(log.push(0, "a\n<0>\u{1b}b"), "a <0> b");
        assert!((1_000_000..SIZE_BYTES_MAX).contains(&log.since(0).map(|(_, it)| it.text.len()).sum()));
        assert_eq!(log.since(299).map(|(sequence, _)| sequence).collect::<Vec<_>>(), [299, 300]);
        assert_eq!(log.since(u64::MAX).count(), 0);
    }

    #[test]
    fn brokers_last_error_outranks_its_warnings_until_it_is_ready() {
        let mut log = Log::default();
        for (line, expected) in [
            ("appliance: error: x", None),
            ("time=1 level=warn msg=a", Some("warning: msg=a")),
            ("time=2 level=error msg=\"b c\"", Some("error: msg=\"b c\"")),
            ("time=3 level=warn msg=d", Some("error: msg=\"b c\"")),
            ("corelog: e", Some("error: corelog: e")),
            ("time=4 level=info msg=ready shards=1", None),
        ] {
            log.push(0, line);
            assert_eq!(log.last_error(), expected.map(|text| format!("the broker's last {text}")));
        }
    }

    #[test]
    fn severity_comes_from_the_level_and_not_from_the_message() {
        let lines = ["appliance: error: x", "time=1 level=warn", "time=1 level=info group= level=error", ""];
        assert_eq!(lines.map(severity), [3, 4, 6, 6]);
    }
}
