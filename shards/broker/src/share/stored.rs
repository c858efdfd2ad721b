//! Detects that the stored state of a loaded share-partition was replaced.
//!
//! No request tells a leader that a group's offsets were altered or deleted, and a group that is created
//! again may have any state epoch. So the leader reads the state again and compares it with what it has
//! written: before it serves a session that is new on the partition, and periodically while it is in use.

use coordinator::share_state::PartitionState;
use protocol::Mono;

/// A write waits for a verification if the last one is older than this. A fetch starts one and does not wait.
const VERIFY_INTERVAL_MS: i64 = 5_000;
/// Verifications that are due within this time share one visit, which walks all of a session's partitions.
const VISIT_INTERVAL_MS_MIN: i64 = 500;

/// What the leader knows of the state in the share coordinator.
pub struct StoredState {
    pub epoch: i32,
    /// The persister stores nothing, so the leader has the only copy.
    pub is_memory_only: bool,
    /// The start offset and the last offset of any state batch, as far as writes have succeeded.
    committed: (i64, Option<i64>),
    /// Like `committed`, for the newest write. A write that has failed may have been stored.
    sent: (i64, Option<i64>),
    /// Session generations: the newest that has fetched, the newest when the last read began, and the newest
    /// when the last successful read began.
    generation_seen: u64,
    generation_reading: u64,
    generation_verified: u64,
    expires_at: Mono,
    is_wanted: bool,
    /// Reads and writes alternate while both are due.
    was_read_last: bool,
}

impl StoredState {
    pub fn new() -> Self {
        Self {
            epoch: 0,
            is_memory_only: false,
            committed: (-1, None),
            sent: (-1, None),
            generation_seen: 0,
            generation_reading: 0,
            generation_verified: 0,
            expires_at: Mono::NEVER,
            is_wanted: false,
            was_read_last: false,
        }
    }

    /// Returns whether a session of this generation may acquire now.
    pub fn admit(&mut self, now: Mono, generation: u64) -> bool {
        self.generation_seen = self.generation_seen.max(generation);
        self.is_wanted |= self.expires_at <= now;
        generation <= self.generation_verified
    }

    /// When a fetch must next call `admit`, given that it was last called at `now`.
    pub fn next_verification(&self, now: Mono) -> Mono {
        let earliest = now.after_ms(VISIT_INTERVAL_MS_MIN);
        let latest = now.after_ms(VERIFY_INTERVAL_MS);
        if self.expires_at <= now { latest } else { self.expires_at.clamp(earliest, latest) }
    }

    /// Whether a session waits for a verification.
    pub fn is_awaited(&self) -> bool {
        self.generation_verified < self.generation_seen
    }

    /// Whether the next request to the coordinator has to be a read.
    pub fn must_verify(&self, now: Mono, has_unwritten: bool) -> bool {
        match has_unwritten {
            true => self.expires_at <= now || (self.is_awaited() && !self.was_read_last),
            false => self.is_wanted || self.is_awaited(),
        }
    }

    pub fn begin_read(&mut self) {
        self.generation_reading = self.generation_seen;
    }

    /// Whether this leader's writes can have led to `state`. A state that was replaced has no batches.
    pub fn matches(&self, state: &PartitionState) -> bool {
        let (start, last) = self.committed;
        state.state_epoch == self.epoch
            && (start..=self.sent.0).contains(&state.start_offset)
            && (last < Some(state.start_offset) || !state.batches.is_empty())
    }

    pub fn on_read(&mut self, now: Mono, state: &PartitionState) {
        self.epoch = state.state_epoch;
        self.committed = extent(state);
        self.sent.0 = self.sent.0.max(state.start_offset);
        self.generation_verified = self.generation_reading;
        self.expires_at = now.after_ms(VERIFY_INTERVAL_MS);
        self.is_wanted = false;
        self.was_read_last = true;
    }

    /// The next fetch asks for another read.
    pub fn on_read_failed(&mut self) {
        self.generation_seen = self.generation_verified;
        self.is_wanted = false;
    }

    /// For a persister that stores nothing. The state is never verified.
    pub fn set_memory_only(&mut self) {
        self.is_memory_only = true;
        self.generation_verified = u64::MAX;
        self.expires_at = Mono::NEVER;
    }

    pub fn begin_write(&mut self, change: &PartitionState) {
        self.sent = extent(change);
        self.was_read_last = false;
    }

    pub fn on_written(&mut self) {
        self.committed = (self.sent.0, self.committed.1.max(self.sent.1));
    }
}

fn extent(state: &PartitionState) -> (i64, Option<i64>) {
    (state.start_offset, state.batches.iter().map(|batch| batch.last_offset).max())
}
