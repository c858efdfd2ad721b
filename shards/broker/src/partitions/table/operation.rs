//! The operations that may be in flight on a replica, and the file work that may wait for a retry.

use std::path::PathBuf;

use protocol::Offset;
use storage::jobs::clean::{CleanedCopy, Cleaning};
use storage::work::{Replace, SyncPlan, Work};
use storage::{Rollback, SegmentId};

use crate::messages::ids::Requester;
use crate::partitions::partition::search::{BlockedRequest, Search};

/// File work that waits for a retry.
pub(in crate::partitions) enum Retry {
    Work(Box<Work>),
    Sync(Box<SyncPlan>),
    Rollback(Box<Rollback>),
    Replace(Box<Replacing>),
    FileCheck,
}

/// An operation in flight on a partition.
pub(in crate::partitions) enum Operation {
    Append,
    Sync(Box<SyncPlan>),
    Search(Requester, Box<Search>),
    /// Measures the corruption in this segment that blocks a request.
    CorruptionScan(Requester, BlockedRequest, SegmentId),
    /// Compacts the log, or removes the files of an aborted compaction.
    Clean,
    Scrub,
    /// Looks for segment files that were removed from outside.
    FileCheck,
    /// A job of a repair, or the checkpoint that it waits for.
    Repair,
    /// A compacted copy takes the place of some segments.
    Replace(Box<Replacing>),
    /// File work that the log has requested.
    Work(Box<Work>),
    Rollback(Box<Rollback>),
    /// Opens the log in this log dir.
    Open(u16),
    /// Closes the log. `is_whole` is false if file work was abandoned.
    Close {
        is_whole: bool,
    },
    /// Removes the partition from the checkpoint files.
    RemoveCheckpoint,
    /// Adds the partition to the checkpoint files of the log dir that it moves to.
    CheckpointMove,
    /// Checkpoints at least this log start offset before retention deletes the segments below it.
    CheckpointStart(Offset),
    /// Works on the future replica.
    Move,
    /// Truncates the log, or writes the checkpoint files afterwards.
    Truncate,
    /// Renames the directory to this path for delayed removal.
    Rename(PathBuf),
}

/// A compacted copy that takes the place of some segments.
pub(in crate::partitions) struct Replacing {
    pub cleaning: Box<Cleaning>,
    pub copy: CleanedCopy,
    pub work: Replace,
}
