//! What a replica keeps of its partition's assignment, so that a request needs no lookup in the image.

use metadata::config::topic::TopicConfig;
use metadata::topics;
use protocol::{BrokerId, PartitionIndex};

use super::isr::min_isr_max;

#[derive(Clone, Copy)]
pub struct Assignment {
    pub replica_count: i32,
    /// How many of the replicas a reassignment is adding.
    pub adding_count: i32,
    /// Caps `min.insync.replicas`.
    pub min_isr_max: i32,
    /// Whether replicas are being added or removed.
    pub is_reassigned: bool,
    /// Whether the topic's configs throttle this replica in its current role.
    pub is_throttled: bool,
}

impl Assignment {
    /// Holds until the metadata has given the replica a role.
    pub const SOLE_REPLICA: Self =
        Self { replica_count: 1, adding_count: 0, min_isr_max: 1, is_reassigned: false, is_throttled: false };

    pub fn new(
        image: &topics::Partition,
        config: &TopicConfig,
        index: PartitionIndex,
        own: BrokerId,
        leads: bool,
    ) -> Self {
        let throttled = match leads {
            true => &config.leader_replication_throttled_replicas,
            false => &config.follower_replication_throttled_replicas,
        };
        Self {
            replica_count: image.replicas.len() as i32,
            adding_count: image.adding.len() as i32,
            min_isr_max: min_isr_max(image) as i32,
            is_reassigned: !image.adding.is_empty() || !image.removing.is_empty(),
            is_throttled: throttled.contains(index.0, own.0),
        }
    }
}
