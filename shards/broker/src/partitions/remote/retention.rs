//! What retention and the removal of deleted directories need to know of the remote tier.

use protocol::{Now, Offset};
use storage::remote::records::METADATA_TOPIC;

use crate::messages::checkpoint::CheckpointEntries;
use crate::messages::effect::Effects;
use crate::messages::ids::{Issuer, PartitionKey, Requester, RequesterKind};
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::messages::partition::PartitionRequest;
use crate::node::Node;
use crate::partitions::lifecycle::state::Entry;
use crate::partitions::maintenance::retention::Retention;
use crate::partitions::partition::Role;
use crate::partitions::{Operation, Partitions};

/// Retention's additional state for a tiered partition.
#[derive(Default)]
pub(in crate::partitions) struct TieredRetentionState {
    /// In a tiered log, the segments below this offset may be deleted without another checkpoint.
    checkpointed_start: Offset,
}

impl Retention {
    pub(in crate::partitions) fn awaits_remote_deletion(
        partitions: &Partitions,
        node: &Node,
        key: PartitionKey,
    ) -> bool {
        node.topic(key.topic).is_none() && partitions.may_have_remote_segments(node, key)
    }

    /// A tiered log's start offset cannot be derived from its local segments. If a crash rolled it back after
    /// uncopied segments below it were deleted, neither tier would have those offsets. Returns whether
    /// retention waits for a checkpoint.
    pub(in crate::partitions) fn maybe_checkpoint_start(
        partitions: &mut Partitions,
        node: &mut Node,
        key: PartitionKey,
    ) -> bool {
        let partition =
            partitions.get(key).filter(|it| it.log.config().tiering.is_some() && !it.log.is_held());
        let Some(partition) = partition else { return false };
        let dir = partition.dir;
        let start = partition.log.log_start();
        let ends = partition.log.segments().skip(1).map(|(base, ..)| base).chain([partition.log.end()]);
        if ends
            .take_while(|end| *end <= start)
            .all(|end| end <= partition.tiered_retention.checkpointed_start)
        {
            return false;
        }
        let mut entries = CheckpointEntries::of(dir);
        entries.open(partition);
        entries.notify_partition_when_durable(
            partitions.core,
            partitions.begin(node, key, Operation::CheckpointStart(start)),
        );
        entries.send(node);
        true
    }

    /// Retention also continues after a failed checkpoint, since it is what frees a full disk.
    pub(in crate::partitions) fn on_start_checkpointed(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        start: Offset,
        effects: &mut Effects,
    ) {
        if !partitions.are_closing()
            && let Some(partition) =
                partitions.get(key).filter(|it| it.role != Role::Offline && it.following.truncation.is_none())
        {
            partition.tiered_retention.checkpointed_start = start;
            Self::retain(partitions, now, node, key, effects);
        }
    }

    /// On a leader, raises the log start past local segments that are out of retention. This needs neither
    /// the store nor the metadata topic, so an outage of either cannot fill the disk with expired records.
    pub(in crate::partitions) fn apply_total_retention(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        effects: &mut Effects,
    ) {
        let Some(index) = partitions.remote_logs.get(&key) else { return };
        let partition = partitions.entries.get_mut(&key).and_then(Entry::open);
        let Some(partition) = partition.filter(|it| matches!(it.role, Role::Leader(_))) else { return };
        let remote = index.is_loaded().then_some(index);
        let held = node.identity.shared.retention_hold.apply(now);
        let Some(before) = partition.log.start_by_total_retention(held, remote) else { return };
        let message = "retention raises the log start offset past local segments";
        let fields = || vec![partition.name_field(), partition.epoch_field(), ("offset", before.to_string())];
        node.log_limiter.log(now.mono, effects, Level::Info, message, fields);
        // The response is ignored: the next retention check retries.
        let kind = RequesterKind::Internal(node.token(Issuer::Tiered));
        let requester = Requester { kind, row: 0, core: node.core };
        let request = PartitionRequest::DeleteRecords { before, deadline: now.mono.after_ms(1_000) };
        node.send(node.core, Mesh::PartitionRequest { requester, key, request });
    }
}

impl Partitions {
    /// False only if the index is known to be empty, or there is no metadata topic to load it from.
    #[must_use]
    pub fn may_have_remote_segments(&self, node: &Node, key: PartitionKey) -> bool {
        self.remote_logs.get(&key).is_some_and(|index| {
            if index.is_loaded() { !index.is_empty() } else { node.topic_named(METADATA_TOPIC).is_some() }
        })
    }
}
