//! Tells from the metadata which requests need not wait for a stuck shard any longer.
//!
//! A decision to resign is not enough: the controller may never hear of it.

use crate::messages::ids::PartitionKey;
use crate::messages::usage::Handover;
use crate::node::Node;

impl Node {
    /// Whether the partition's owner is stuck, and another broker is its leader. What the owner does with a
    /// request when it runs again is then truncated. Without a leader it is not: this broker may be the next.
    #[must_use]
    pub fn is_abandoned(&self, key: PartitionKey) -> bool {
        self.identity.shared.owners.assigned(key).is_some_and(|owner| self.is_stuck(owner))
            && self
                .image
                .partition(key.topic, key.partition)
                .is_none_or(|it| it.leader.0 >= 0 && it.leader != self.identity.id)
    }

    /// `None` while no other broker has taken this one's place in any partition.
    #[must_use]
    pub fn handover(&self) -> Option<Handover> {
        let (own, handover) = (self.identity.id, Handover::default());
        for (topic, index, partition) in self.image.partitions() {
            let key = PartitionKey { topic: topic.id, partition: index };
            if partition.leader == own {
                handover.kept.insert(key);
            } else if partition.leader.0 >= 0
                && partition.replicas.contains(&own)
                && !partition.isr.contains(&own)
            {
                handover.moved.insert(key);
            }
        }
        (!handover.moved.is_empty()).then_some(handover)
    }
}
