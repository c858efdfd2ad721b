//! What the replica fetchers ask about the partitions that this broker follows.

use std::ops::Range;

use protocol::{BrokerId, Mono, Now, Offset};

use super::Table;
use super::state::{Entry, ReplicaState};
use super::throttle::Side;
use crate::messages::ids::PartitionKey;
use crate::node::Node;
use crate::partitions::partition::Partition;
use crate::partitions::partition::following::{BEYOND, Position, Readiness, ReplicationFailure};

impl Table {
    /// The broker from which a partition is fetched.
    #[must_use]
    pub fn leader_of(&self, key: PartitionKey) -> Option<BrokerId> {
        let (ReplicaState::Open(partition) | ReplicaState::Truncating(partition, _)) =
            self.entries.get(&key)?.state()
        else {
            return None;
        };
        partition.followed().map(|(leader, _)| leader)
    }

    /// Whether a replica is out of sync and lacks committed records, and no produce waits for it. Produces
    /// wait for one that is joining the ISR, and for any below `min.insync.replicas`.
    pub fn is_catching_up(&mut self, now: Mono, key: PartitionKey) -> bool {
        let is_behind = |it: &&mut Partition| it.isr.is_out_of_sync && it.following.joining_until <= now;
        let partition = self.get(key).filter(|it| is_behind(it) && !it.is_unwritable);
        partition.is_some_and(|it| it.log.planned_end() < it.following.leader_hw && !it.is_under_min_isr())
    }

    /// Whether a write or a sync is in flight, after which the partition is marked dirty.
    pub fn is_writing(&mut self, key: PartitionKey) -> bool {
        self.get(key).is_some_and(|partition| partition.safe_end() < partition.log.planned_end())
    }

    pub fn readiness(&mut self, now: Now, node: &Node, key: PartitionKey) -> Readiness {
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else {
            return Readiness::Paused;
        };
        let is_in_sync = partition.isr.members.contains(&node.identity.id);
        let following = &partition.following;
        if partition.assignment.is_throttled
            && !is_in_sync
            && partition.log.end() < following.leader_hw
            && following.joining_until <= now.mono
            && let wait_ms @ 1.. = self.replication.throttles.wait_ms(now.mono, Side::Follower)
        {
            return Readiness::Throttled(wait_ms);
        }
        partition.readiness()
    }

    /// The offsets of the records that are not yet written, or not yet synced if the topic asks for that.
    pub fn write_progress(&mut self, key: PartitionKey) -> Option<Range<Offset>> {
        self.get(key).map(|partition| partition.safe_end()..partition.log.planned_end())
    }

    /// The position for a pipelined fetch, which need not wait for the writes in flight. `None` if the
    /// partition cannot take further records.
    pub fn written_position(&mut self, now: Now, node: &Node, key: PartitionKey) -> Option<Position> {
        match self.readiness(now, node, key) {
            Readiness::Ready(position) => Some(position).filter(|it| it.offset != BEYOND),
            Readiness::Writing => {
                let partition = self.get(key)?;
                Some(partition.position(partition.followed()?.1))
            }
            Readiness::Paused | Readiness::Throttled(_) => None,
        }
    }

    pub(in crate::partitions) fn still_at(
        &mut self,
        key: PartitionKey,
        requested: &Position,
    ) -> Result<&mut Partition, ReplicationFailure> {
        let is_same =
            |at: Position| (at.leader_epoch, at.offset) == (requested.leader_epoch, requested.offset);
        let is_there = |it: &&mut Partition| matches!(it.readiness(), Readiness::Ready(at) if is_same(at));
        self.get(key).filter(is_there).ok_or(ReplicationFailure::Retry)
    }

    /// Whether the follower starts after the last tiered offset, instead of at the leader's local log start
    /// offset (KIP-1023).
    pub fn starts_at_last_tiered(&mut self, node: &Node, key: PartitionKey) -> bool {
        self.get(key)
            .is_some_and(|it| it.log.config().tiering.is_some() && it.log.end() == it.log.log_start())
            && node.layers.settings.read::<bool>("follower.fetch.last.tiered.offset.enable")
    }
}
