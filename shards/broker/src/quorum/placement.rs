//! Spreads this broker's replicas evenly over its shards, as they first appear in the images for the shards.
//!
//! Replicas that are their partition's preferred leader and the others are spread separately, since leaders
//! do more work. The preferred leader counts, not the current one, because a broker that starts leads
//! nothing. Knows nothing of traffic, and never moves a partition.
//!
//! A follower's shard has one connection to each leader, which can move only if the leader has those
//! partitions on one shard too. So every broker computes the same plan for the leaders of all brokers, and
//! follows it where that keeps its own shards even. Plans agree among brokers that have the same shard count,
//! and have seen the same topic creations and deletions or started on the same image.

use metadata::delta::{Delta, TopicDelta};
use metadata::topics::Partition;
use protocol::{BrokerId, Map};

use crate::messages::ids::{CoreId, PartitionKey};
use crate::node::owners::Owners;

/// How many more [`Owners`] slots a shard may get than the shard with the fewest. A slot outlives its
/// partition and fixes the owner of later partitions. So the least loaded shard must not collect all slots
/// while topics are repeatedly created and deleted.
const SLOTS_LEAD_MAX: u32 = 64;

/// The plan is followed until a shard has this percentage of the mean replica count per shard.
const PLANNED_PERCENT_MAX: u32 = 115;

/// Chooses the owners of new replicas.
pub struct Placement {
    broker: BrokerId,
    /// The replicas of the last image, by shard and [`Rank`].
    counts: Vec<[u32; 2]>,
    /// By shard: the slots of [`Owners`] that it was given in this run.
    slots: Vec<u32>,
    plan: Plan,
}

/// A planned shard for each partition of the cluster. Each preferred leader's partitions are spread evenly
/// over the shards.
#[derive(Default)]
struct Plan {
    shards: Map<PartitionKey, u16>,
    /// By preferred leader and shard.
    counts: Map<BrokerId, Vec<u32>>,
    /// The partition count per shard, over all leaders. It breaks ties, which also balances the shards of
    /// brokers that replicate most partitions.
    totals: Vec<u32>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Rank {
    PreferredLeader,
    Other,
}

impl Placement {
    /// Starts without any replicas.
    #[must_use]
    pub fn new(broker: BrokerId, shards: u16) -> Self {
        let shards = usize::from(shards.max(1));
        Self { broker, counts: vec![[0; 2]; shards], slots: vec![0; shards], plan: Plan::default() }
    }

    /// Gives an owner to each new replica. Takes every delta that the shards get, in the same order and
    /// before they do.
    pub fn place(&mut self, owners: &Owners, delta: &Delta) {
        let mut new = Vec::new();
        for topic in &delta.topics {
            if self.counts.len() > 1 {
                self.plan.update(owners, self.counts.len(), topic);
            }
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
        let shards = self.counts.len() as u32;
        let total = self.counts.iter().flatten().sum::<u32>() + new.len() as u32;
        let planned_count_max = total.div_ceil(shards).max(total * PLANNED_PERCENT_MAX / 100 / shards);
        for of_topic in new.chunk_by(|(a, _), (b, _)| a.topic == b.topic) {
            for rank in [Rank::PreferredLeader, Rank::Other] {
                let keys = of_topic.iter().filter(|(_, its)| *its == rank).map(|(key, _)| *key);
                self.spread(owners, &keys.collect::<Vec<_>>(), rank, planned_count_max);
            }
        }
    }

    /// A single topic may carry all the traffic, so its replicas go to different shards even if one shard has
    /// far fewer replicas than the others. Ties go to the shard that the partition hashes to.
    fn spread(&mut self, owners: &Owners, keys: &[PartitionKey], rank: Rank, planned_count_max: u32) {
        let shards = self.counts.len();
        let mut of_topic = vec![0u32; shards];
        for &key in keys {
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
            let emptiest = emptiest.expect("there is a shard");
            let planned = self.plan.shards.get(&key).map(|shard| usize::from(*shard)).filter(|shard| {
                let [leaders, others] = self.counts[*shard];
                (of_topic[*shard] as usize) < keys.len().div_ceil(shards)
                    && self.slots[*shard] < slots_max
                    && leaders + others < planned_count_max
                    && (rank == Rank::Other || leaders <= self.counts[emptiest][0])
            });
            let owner = owners.assign(key, CoreId(planned.unwrap_or(emptiest) as u16));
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

impl Plan {
    /// Updates the plan. Its only broker-specific input is the shard count, so that brokers compute the same
    /// plan.
    fn update(&mut self, owners: &Owners, shards: usize, topic: &TopicDelta) {
        let leader = |partition: Option<&Partition>| partition?.replicas.first().copied();
        let mut of_topic: Map<BrokerId, Vec<u32>> = Map::default();
        let mut topic_totals = vec![0_u32; shards];
        self.totals.resize(shards, 0);
        for change in &topic.partitions {
            let (before, after) = (leader(change.before.as_deref()), leader(change.after.as_deref()));
            if before == after {
                continue;
            }
            let key = PartitionKey { topic: topic.topic.id, partition: change.key };
            // A partition keeps its shard when its preferred leader changes, as its replicas do.
            let kept = self.shards.remove(&key).map(usize::from);
            if let Some((before, shard)) = before.zip(kept)
                && let Some(counts) = self.counts.get_mut(&before)
            {
                counts[shard] = counts[shard].saturating_sub(1);
                self.totals[shard] = self.totals[shard].saturating_sub(1);
                if counts.iter().all(|count| *count == 0) {
                    self.counts.remove(&before);
                }
            }
            let Some(after) = after else { continue };
            let counts = self.counts.entry(after).or_insert_with(|| vec![0; shards]);
            let of_topic = of_topic.entry(after).or_insert_with(|| vec![0; shards]);
            let first = usize::from(owners.by_hash(key).0);
            let fill = |at: &usize| (of_topic[*at], counts[*at], topic_totals[*at], self.totals[*at]);
            let emptiest = || (first..shards).chain(0..first).min_by_key(fill);
            let shard = kept.or_else(emptiest).expect("there is a shard");
            of_topic[shard] += 1;
            counts[shard] += 1;
            topic_totals[shard] += 1;
            self.totals[shard] += 1;
            self.shards.insert(key, shard as u16);
        }
    }
}
