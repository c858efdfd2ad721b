//! Each core's view of the log dirs. It is checked before every write and every acknowledgement.
//!
//! Invariant: a failed log dir stays offline until the node restarts.

use std::path::Path;

use protocol::Mono;

/// How often a core at most tells a disk's budget of its appends, so that an append writes no shared memory.
const REPORT_INTERVAL_MS: i64 = 10;

/// The state of a log dir.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Condition {
    /// The log dir accepts writes.
    #[default]
    Online,
    /// The last write found no free space. Writes are rejected, and other operations continue.
    Full,
    /// The log dir is offline.
    Failed,
}

#[derive(Clone, Copy, Debug, Default)]
struct Dir {
    condition: Condition,
    /// The bytes that this core may still preallocate.
    spare_bytes: u64,
    report_at: Mono,
}

/// The log dirs, in the order of `log.dirs`.
#[derive(Debug)]
pub struct LogDirs {
    dirs: Box<[Dir]>,
}

impl LogDirs {
    /// Log dirs that were unusable at startup begin as failed.
    #[must_use]
    pub fn new(found: &[super::LogDir]) -> Self {
        let conditions =
            found.iter().map(|dir| if dir.is_lost() { Condition::Failed } else { Condition::Online });
        Self { dirs: conditions.map(|condition| Dir { condition, ..Dir::default() }).collect() }
    }

    #[must_use]
    pub fn condition(&self, dir: u16) -> Condition {
        self.dirs[usize::from(dir)].condition
    }

    #[must_use]
    pub fn is_failed(&self, dir: u16) -> bool {
        self.condition(dir) == Condition::Failed
    }

    /// Takes the log dir offline. Returns false if it already was.
    pub fn fail(&mut self, dir: u16) -> bool {
        std::mem::replace(&mut self.dirs[usize::from(dir)].condition, Condition::Failed) != Condition::Failed
    }

    /// Records whether a write found free space. Returns whether the state changed; a failed log dir stays
    /// failed.
    pub fn record_space(&mut self, dir: u16, has_space: bool) -> bool {
        let condition = if has_space { Condition::Online } else { Condition::Full };
        let before = &mut self.dirs[usize::from(dir)].condition;
        *before != Condition::Failed && std::mem::replace(before, condition) != condition
    }

    /// Whether the disk's budget is to be notified of an append.
    #[inline]
    pub(super) fn is_report_due(&mut self, now: Mono, dir: u16) -> bool {
        let report_at = &mut self.dirs[usize::from(dir)].report_at;
        let is_due = *report_at <= now;
        if is_due {
            *report_at = now.after_ms(REPORT_INTERVAL_MS);
        }
        is_due
    }

    /// This core's remaining preallocation budget in the log dir.
    pub fn spare_bytes(&mut self, dir: u16) -> &mut u64 {
        &mut self.dirs[usize::from(dir)].spare_bytes
    }
}

/// A log dir as Kafka names it to clients and in metrics: absolute, and without a slash at its end.
#[must_use]
pub fn log_dir_name(path: &Path) -> String {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_path_buf());
    path.components().as_path().display().to_string()
}
