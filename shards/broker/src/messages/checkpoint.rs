//! Entries for the checkpoint files of a log dir. `partitions/checkpoints.rs` collects, merges
//! and writes them.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::{Mono, Offset, PartitionIndex};

use super::ids::{CoreId, Requester, Token};
use super::partition::ShardResponse;

/// One shard's updates for one log dir.
pub struct CheckpointEntries {
    pub(crate) dir: u16,
    pub(crate) rows: Vec<CheckpointEntry>,
    /// The log dir must not get the clean shutdown marker.
    pub(crate) unclean: bool,
    /// A log was closed without syncing its files.
    pub(crate) is_unsynced: bool,
    /// Notified once the entries are durable.
    pub(crate) waiters: Vec<CheckpointWaiter>,
}

pub(crate) enum CheckpointWaiter {
    /// A pending request and its response. If it lacks disk space or another resource, the write is retried
    /// until the deadline.
    Requester(Requester, ShardResponse, Mono),
    /// A replica that is being removed or moved: its shard, and that shard's token for it.
    Partition(CoreId, Token),
}

pub(crate) struct CheckpointEntry {
    pub topic: Arc<str>,
    pub partition: PartitionIndex,
    /// `None` removes the partition from all files.
    pub offsets: Option<CheckpointOffsets>,
}

#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct CheckpointOffsets {
    pub recovery_point: Option<Offset>,
    /// `None` if the log starts at the base offset of its first segment, which needs no entry.
    pub log_start: Option<Offset>,
    pub hw: Option<Offset>,
    pub cleaned: Option<Offset>,
}

/// The content of a log dir's checkpoint files. The job that writes them owns it meanwhile.
#[derive(Default)]
pub struct CheckpointTable(pub(crate) BTreeMap<(Arc<str>, PartitionIndex), CheckpointOffsets>);
