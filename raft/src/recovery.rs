//! Builds the state for `Raft::start` from `quorum-state`, the snapshots and the log, in that order.
//!
//! The caller reads the files. `storage` has already validated the batches, so only their order is checked
//! here.

use protocol::Offset;
use protocol::records::{BatchView, Batches};

use crate::config::RaftConfig;
use crate::control;
use crate::log::LogState;
use crate::quorum_state::{self, Election, QuorumStateError};
use crate::types::{LogPosition, SnapshotId};

/// A defect in the log or a snapshot that prevents startup.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RecoveryError {
    /// Not a snapshot: it does not begin with a snapshot header.
    BadSnapshot { id: SnapshotId },
    /// A batch is corrupt, or its offset or epoch is out of order. The log is valid up to `end`.
    BadLog { end: Offset },
    /// The log starts after the end of the newest snapshot: records in between are missing.
    Gap { snapshot_end: Offset, log_start: Offset },
}

impl std::fmt::Display for RecoveryError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::BadSnapshot { id } => {
                write!(f, "the snapshot that ends at offset {} has no header", id.end)
            }
            Self::BadLog { end } => write!(f, "corrupt or out-of-order batch at offset {end}"),
            Self::Gap { snapshot_end, log_start } => write!(
                f,
                "the newest snapshot ends at offset {snapshot_end}, but the log starts at {log_start}"
            ),
        }
    }
}

/// The state recovered so far.
#[derive(Clone, Debug)]
pub struct Recovery {
    log: LogState,
    election: Option<Election>,
}

impl Recovery {
    /// Starts with an empty log and no election state.
    #[must_use]
    pub fn new(config: &RaftConfig) -> Self {
        Self { log: LogState::new(config.static_voters.clone()), election: None }
    }

    /// Loads `quorum-state`. The caller decides how to handle a corrupt file. A sole voter may continue
    /// without it. Any other node might vote twice in an epoch and must not start.
    pub fn quorum_state(&mut self, text: &[u8]) -> Result<(), QuorumStateError> {
        self.election = Some(quorum_state::read(text)?);
        Ok(())
    }

    /// Registers a snapshot other than the newest.
    pub fn older_snapshot(&mut self, id: SnapshotId, size: u64) {
        self.log.add_snapshot(id, size);
    }

    /// Loads the newest snapshot; `head` is its content or the first part of it, with all control records
    /// that begin it (1 MiB is always enough). With the bootstrap snapshot this is all a fresh directory has.
    pub fn newest_snapshot(&mut self, id: SnapshotId, size: u64, head: &[u8]) -> Result<(), RecoveryError> {
        let controls = control::snapshot_controls(head).ok_or(RecoveryError::BadSnapshot { id })?;
        self.log.add_snapshot(id, size);
        for control in controls {
            let offset = id.end.plus(-1);
            match control {
                control::Control::KraftVersion(version) => self.log.voters.add_version(offset, version),
                control::Control::Voters(set) => self.log.voters.add_set(offset, set),
                _ => {}
            }
        }
        Ok(())
    }

    /// Sets the log start offset. Call it after the snapshots and before any batch.
    pub fn log_start(&mut self, start: Offset) -> Result<(), RecoveryError> {
        let snapshot_end = self.log.latest_snapshot().map_or(Offset::ZERO, |id| id.end);
        if start > snapshot_end {
            return Err(RecoveryError::Gap { snapshot_end, log_start: start });
        }
        self.log.start = start;
        self.log.end = start;
        self.log.synced = start;
        Ok(())
    }

    /// Stands for batches of one epoch up to `position`, which the newest snapshot covers. Their control
    /// records are not needed, since the snapshot has the voters.
    pub fn covered_batches(&mut self, position: LogPosition) -> Result<(), RecoveryError> {
        let is_covered = self.log.latest_snapshot().is_some_and(|id| position.end <= id.end);
        if !is_covered || position.end <= self.log.end || position.epoch < self.log.batches_epoch() {
            return Err(RecoveryError::BadLog { end: self.log.end });
        }
        self.log.append(position.epoch, position.end);
        Ok(())
    }

    /// Loads batches. The caller must pass the rest of the log, in order.
    pub fn batches(&mut self, bytes: &[u8]) -> Result<(), RecoveryError> {
        for batch in Batches::new(bytes) {
            match batch {
                Ok(batch) => self.batch(&batch)?,
                Err(_) => return Err(RecoveryError::BadLog { end: self.log.end }),
            }
        }
        Ok(())
    }

    /// Loads one batch. Skips batches below the log start offset, which the first segment may contain.
    pub fn batch(&mut self, batch: &BatchView<'_>) -> Result<(), RecoveryError> {
        if batch.next_offset() <= self.log.start {
            return Ok(());
        }
        let bad = RecoveryError::BadLog { end: self.log.end };
        let continues = batch.base_offset() == self.log.end && batch.next_offset() > self.log.end;
        if !continues || batch.leader_epoch() < self.log.batches_epoch() {
            return Err(bad);
        }
        let mut controls = Vec::new();
        if !control::collect(batch, &mut controls) {
            return Err(bad);
        }
        self.log.append(batch.leader_epoch(), batch.next_offset());
        let known = self.log.latest_snapshot().map_or(Offset::ZERO, |id| id.end);
        for (offset, control) in controls {
            if offset < known {
                continue;
            }
            match control {
                control::Control::KraftVersion(version) => self.log.voters.add_version(offset, version),
                control::Control::Voters(set) => self.log.voters.add_set(offset, set),
                _ => {}
            }
        }
        Ok(())
    }

    /// The exclusive end of the log read so far.
    #[must_use]
    pub fn log_end(&self) -> Offset {
        self.log.end
    }

    /// Returns the log state, the election state and, if needed, the snapshot to which the log on disk must
    /// be reset. A reset is needed if records before the snapshot are missing: they were not synced, or the
    /// node crashed between fetching the snapshot and resetting the log.
    pub(crate) fn into_parts(mut self) -> (LogState, Option<Election>, Option<SnapshotId>) {
        let snapshot = self.log.latest_snapshot();
        let reset = snapshot.filter(|id| self.log.end < id.end || self.log.last_epoch() < id.epoch);
        if let Some(id) = reset {
            let mut voters = self.log.voters.clone();
            voters.truncate(id.end);
            let size = self.log.snapshot_size(id).unwrap_or(0);
            self.log.reset_to(id, size);
            self.log.voters = voters;
        }
        (self.log, self.election, reset)
    }
}
