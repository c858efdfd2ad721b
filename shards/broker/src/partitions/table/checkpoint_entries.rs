//! Collects the entries for a log dir's checkpoint files, and sends them to the shard that writes the files.

use std::sync::Arc;

use protocol::{Mono, Offset, PartitionIndex};

use crate::messages::checkpoint::{CheckpointEntries, CheckpointEntry, CheckpointOffsets, CheckpointWaiter};
use crate::messages::ids::{CoreId, Requester, Token};
use crate::messages::mesh::Mesh;
use crate::messages::partition::ShardResponse;
use crate::node::Node;
use crate::partitions::partition::Partition;

impl CheckpointEntries {
    #[must_use]
    pub fn of(dir: u16) -> Self {
        Self { dir, rows: Vec::new(), unclean: false, is_unsynced: false, waiters: Vec::new() }
    }

    /// Sends the entries to the shard that owns the log dir's checkpoint files.
    pub fn send(self, node: &mut Node) {
        node.send(node.identity.dir_owner(self.dir), Mesh::CheckpointRequest(Box::new(self)));
    }

    /// Adds the offsets of an open partition.
    pub fn open(&mut self, partition: &Partition) {
        self.push(partition, partition.log.recovery_point());
    }

    /// Adds a partition that was closed cleanly, but whose files are not synced yet.
    pub fn closed(&mut self, partition: &Partition) {
        self.is_unsynced = true;
        self.push(partition, partition.log.closed_recovery_point());
    }

    /// A partition that could not be closed: its log dir must not be marked clean.
    pub fn unclean(&mut self, partition: &Partition) {
        self.unclean = true;
        self.open(partition);
    }

    /// Keeps the log dir from being marked clean, because a log that needs recovery was never opened in this
    /// run.
    pub fn unrecovered(&mut self) {
        self.unclean = true;
    }

    /// Sends the response once these entries are durable.
    pub fn respond_when_durable(&mut self, requester: Requester, response: ShardResponse, deadline: Mono) {
        self.waiters.push(CheckpointWaiter::Requester(requester, response, deadline));
    }

    /// Notifies the partition on `core` once these entries are durable.
    pub fn notify_partition_when_durable(&mut self, core: CoreId, token: Token) {
        self.waiters.push(CheckpointWaiter::Partition(core, token));
    }

    /// A partition that is no longer here.
    pub fn remove(&mut self, topic: &Arc<str>, partition: PartitionIndex) {
        self.rows.push(CheckpointEntry { topic: Arc::clone(topic), partition, offsets: None });
    }

    fn push(&mut self, partition: &Partition, recovery_point: Offset) {
        let start = partition.log.log_start();
        let first = partition.log.segments().next().map_or(start, |(base, _, _)| base);
        let is_tiered = partition.log.config().tiering.is_some();
        let offsets = CheckpointOffsets {
            recovery_point: Some(recovery_point),
            // The log start offset needs an entry unless a restart can derive it from the first segment. It
            // cannot while segments below it await deletion, or if the log is tiered.
            log_start: (start > first || partition.log.has_pending_deletions() || is_tiered).then_some(start),
            hw: Some(partition.hw()),
            cleaned: partition.log.cleaned(),
        };
        self.rows.push(CheckpointEntry {
            topic: Arc::clone(&partition.topic),
            partition: partition.key.partition,
            offsets: Some(offsets),
        });
    }
}
