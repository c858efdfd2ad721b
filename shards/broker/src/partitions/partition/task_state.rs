//! What the upper floors keep for each open log. It is stored in the `Partition`, so that it ends with the
//! log and costs no lookup.

use std::sync::Arc;

use protocol::{Mono, Offset, Timestamp};

/// Tracks how long a partition has had no appends.
pub(in crate::partitions) struct IdleState {
    /// The log end offset at the last checkpoint. It has not changed since `idle_since`.
    pub checkpointed_end: Offset,
    pub idle_since: Mono,
}

/// The log cleaner's state for one partition.
#[derive(Default)]
pub(in crate::partitions) struct CleanerState {
    /// Set when the cleaner finds unreadable records and skips the log until restart. Holds the dirty bytes
    /// at the last count.
    pub uncleanable_bytes: Option<u64>,
    /// Consecutive failed compactions. Logs with failures are compacted last.
    pub clean_failures: u32,
}

/// Retention's state for one partition.
#[derive(Default)]
pub(in crate::partitions) struct RetentionState {
    /// The last segment for which a timestamp in the future was logged.
    pub dated_ahead: Option<(Offset, Timestamp)>,
    /// In a tiered log, the segments below this offset may be deleted without another checkpoint.
    pub checkpointed_start: Offset,
}

/// Records which of the table's work lists contain a partition.
#[derive(Default)]
pub(in crate::partitions) struct ScheduleState {
    pub is_changed: bool,
    pub is_unsynced: bool,
    pub is_preallocating: bool,
}

/// Why the controller must not rely on a replica whose log dir works.
#[derive(Default)]
pub struct Availability {
    /// Its log was gone at the start, and the controller may still elect it (`emptied`).
    pub is_emptied: bool,
    /// The log dir of a replica that cannot serve, and the cause (`unavailable`).
    pub offline: Option<(u16, Arc<str>)>,
}

impl IdleState {
    pub fn new(log_end: Offset) -> Self {
        Self { checkpointed_end: log_end, idle_since: Mono(0) }
    }
}

impl CleanerState {
    /// The batch that made the log uncleanable may be gone, or a hole now.
    pub fn on_holes_changed(&mut self) {
        self.uncleanable_bytes = None;
    }

    pub fn uncleanable_bytes(&self) -> Option<u64> {
        self.uncleanable_bytes
    }
}
