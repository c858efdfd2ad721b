//! Spreads this broker's replicas evenly over its shards, as they first appear in the images for the shards.
//!
//! Replicas that are their partition's preferred leader and the others are spread separately, since leaders do more work. The preferred
//! leader counts, not the current one, because a broker that starts leads nothing. Knows nothing of traffic, and never moves a partition.

use metadata::delta::Delta;
use metadata::topics::Partition;
use protocol::BrokerId;

use crate::messages::ids::{CoreId, PartitionKey};
use crate::node::owners::Owners;

/// How many more slots a shard may get than the one with the fewest. A slot outlives its partition and binds later ones, so the shard
/// that is the emptiest while topics come and go must not collect them all.
const SLOTS_LEAD_MAX: u32 = 64;

/// Chooses the owners of new replicas.
pub struct Placement {
    broker: BrokerId,
    /// The replicas of the last image, by shard and [`Rank`].
    counts: Vec<[u32; 2]>,
    /// By shard: the slots of [`Owners`] that it was given in this run.
    slots: Vec<u32>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Rank {
    PreferredLeader,
    Other,
}

impl Placement {
    /// Of a broker without replicas.
    #[must_use]
    pub fn new(broker: BrokerId, shards: u16) -> Self {
        let shards = usize::from(shards.max(1));
        Self { broker, counts: vec![[0; 2]; shards], slots: vec![0; shards] }
    }

    /// Gives an owner to each new replica. Takes every delta that the shards get, in the same order and before they do.
    pub fn place(&mut self, owners: &Owners, delta: &Delta) {
        let mut new = Vec::new();
        for topic in &delta.topics {
            for change in &topic.partitions {
                let key = PartitionKey { topic: topic.topic.id, partition: change.key };
                if let Some(rank) = self.rank(change.before.as_deref()) {
                    let count = self.count(owners.of(key), rank);
                    *count = count.saturating_sub(1);
                }
                match (self.rank(change.after.as_deref()), owners.assigned(key)) {
                    (Some(rank), Some(owner)) => *self.count(owner, rank) += 1,
                    (Some(rank), None) => new.push((key, rank)),
                    (None, _) => {}
                }
            }
        }
        for of_topic in new.chunk_by(|(a, _), (b, _)| a.topic == b.topic) {
            for rank in [Rank::PreferredLeader, Rank::Other] {
                let keys = of_topic.iter().filter(|(_, its)| *its == rank).map(|(key, _)| *key);
                self.spread(owners, keys, rank);
            }
        }
    }

    /// One topic may be all the traffic, so its replicas go to different shards even where one shard has far fewer than the others.
    /// Among equals the shard of the hash comes first.
    fn spread(&mut self, owners: &Owners, keys: impl Iterator<Item = PartitionKey>, rank: Rank) {
        let shards = self.counts.len();
        let mut of_topic = vec![0u32; shards];
        for key in keys {
            let first = usize::from(owners.by_hash(key).0);
            let slots_max = self.slots.iter().min().expect("there is a shard") + SLOTS_LEAD_MAX;
            let emptiest = (first..shards).chain(0..first).min_by_key(|shard| {
                let counts = self.counts[*shard];
                (
                    of_topic[*shard],
                    self.slots[*shard] >= slots_max,
                    counts[rank as usize],
                    counts[0] + counts[1],
                )
            });
            let owner = owners.assign(key, CoreId(emptiest.expect("there is a shard") as u16));
            of_topic[usize::from(owner.0)] += 1;
            self.slots[usize::from(owner.0)] += 1;
            *self.count(owner, rank) += 1;
        }
    }

    /// `None` without a replica on this broker.
    fn rank(&self, partition: Option<&Partition>) -> Option<Rank> {
        let index = partition?.replicas.iter().position(|id| *id == self.broker)?;
        Some(if index == 0 { Rank::PreferredLeader } else { Rank::Other })
    }

    fn count(&mut self, shard: CoreId, rank: Rank) -> &mut u32 {
        &mut self.counts[usize::from(shard.0)][rank as usize]
    }
}
