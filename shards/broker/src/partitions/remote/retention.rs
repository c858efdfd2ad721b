//! What retention and the removal of deleted directories need to know of the remote tier.

use protocol::Now;
use storage::remote::records::METADATA_TOPIC;

use crate::messages::effect::Effects;
use crate::messages::ids::{Issuer, PartitionKey, Requester, RequesterKind};
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::messages::partition::PartitionRequest;
use crate::node::Node;
use crate::partitions::Partitions;
use crate::partitions::lifecycle::Entry;
use crate::partitions::partition::Role;

impl Partitions {
    /// False only if the index is known to be empty, or there is no metadata topic to load it from.
    #[must_use]
    pub fn may_have_remote_segments(&self, node: &Node, key: PartitionKey) -> bool {
        self.remote_logs.get(&key).is_some_and(|index| {
            if index.is_loaded() { !index.is_empty() } else { node.topic_named(METADATA_TOPIC).is_some() }
        })
    }

    pub(in crate::partitions) fn awaits_remote_deletion(&self, node: &Node, key: PartitionKey) -> bool {
        node.topic(key.topic).is_none() && self.may_have_remote_segments(node, key)
    }

    /// On a leader, raises the log start past local segments that are out of retention. This needs neither the
    /// store nor the metadata topic, so an outage of either cannot fill the disk with expired records.
    pub(in crate::partitions) fn apply_total_retention(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        effects: &mut Effects,
    ) {
        let Some(index) = self.remote_logs.get(&key) else { return };
        let partition = self.entries.get_mut(&key).and_then(Entry::open);
        let Some(partition) = partition.filter(|it| matches!(it.role, Role::Leader(_))) else { return };
        let remote = index.is_loaded().then_some(index);
        let Some(before) = partition.log.start_by_total_retention(now, remote) else { return };
        let message = "retention raises the log start offset past local segments";
        let fields = || vec![partition.name_field(), partition.epoch_field(), ("offset", before.to_string())];
        node.log_limiter.log(now.mono, effects, Level::Info, message, fields);
        // DeleteRecords writes the checkpoint, since the files do not tell a tiered log's start. Its response
        // is ignored: the next retention check retries.
        let kind = RequesterKind::Internal(node.token(Issuer::Tiered));
        let requester = Requester { kind, row: 0, core: node.core };
        let request = PartitionRequest::DeleteRecords { before, deadline: now.mono.after_ms(1_000) };
        node.send(node.core, Mesh::PartitionRequest { requester, key, request });
    }
}
