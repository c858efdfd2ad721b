//! Spreads this broker's replicas evenly over its shards, as they first appear in the images for the shards.
//!
//! Replicas that are their partition's preferred leader and the others are spread separately, since leaders
//! do more work. The preferred leader counts, not the current one, because a broker that starts leads
//! nothing. Knows nothing of traffic, and never moves a partition.
//!
//! A follower's shard has one connection to each leader, which can move only if the leader has those
//! partitions on one shard too. So every broker computes a [`Plan`] for the whole cluster, and follows it
//! where that keeps its own shards even.

mod plan;

use std::cmp::Reverse;

use metadata::delta::Delta;
use metadata::topics::Partition;
use protocol::BrokerId;

use crate::messages::ids::{CoreId, PartitionKey};
use crate::node::owners::Owners;
use plan::{LEADERS_PERCENT_MAX, Plan, REPLICAS_PERCENT_MAX, count_max, starting_at, tally};

/// How many more [`Owners`] slots a shard may get than the shard with the fewest. A slot outlives its
/// partition and fixes the owner of later partitions. So the least loaded shard must not collect all slots
/// while topics are repeatedly created and deleted.
const SLOTS_LEAD_MAX: u32 = 64;

/// Chooses the owners of new replicas.
pub struct Placement {
    broker: BrokerId,
    /// The replicas of the last image, by shard and [`Rank`].
    counts: Vec<[u32; 2]>,
    /// By shard: the slots of [`Owners`] that it was given in this run.
    slots: Vec<u32>,
    plan: Plan,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    PreferredLeader,
    Other,
}

struct NewReplica {
    key: PartitionKey,
    rank: Rank,
    owner: Option<usize>,
}

/// What a shard may have once all replicas of a delta are placed.
struct Limits {
    leaders: u32,
    replicas: u32,
    slots: u32,
}

impl Placement {
    /// Starts without any replicas.
    #[must_use]
    pub fn new(broker: BrokerId, shards: u16) -> Self {
        let shards = usize::from(shards.max(1));
        Self { broker, counts: vec![[0; 2]; shards], slots: vec![0; shards], plan: Plan::new(shards) }
    }

    /// Gives an owner to each new replica. Takes every delta that the shards get, in the same order and
    /// before they do.
    pub fn place(&mut self, owners: &Owners, delta: &Delta) {
        if self.counts.len() > 1 {
            self.plan.update(owners, delta);
        }
        let mut new = self.recount(owners, delta);
        if new.is_empty() {
            return;
        }
        let limits = self.limits(&new);
        new.sort_unstable_by_key(|replica| (replica.rank, replica.key));
        let mut groups: Vec<_> =
            new.chunk_by_mut(|a, b| (a.rank, a.key.topic) == (b.rank, b.key.topic)).collect();
        groups.sort_by_key(|group| (group[0].rank, Reverse(group.len())));
        // A replica that leaves the plan must not take the place of one that could follow it.
        groups.iter_mut().for_each(|group| self.follow_plan(owners, group, &limits));
        groups.iter_mut().for_each(|group| self.fill_emptiest(owners, group, &limits));
    }

    /// Updates the counts of the replicas that have an owner, and returns the others.
    fn recount(&mut self, owners: &Owners, delta: &Delta) -> Vec<NewReplica> {
        let mut new = Vec::new();
        for topic in &delta.topics {
            for change in &topic.partitions {
                let key = PartitionKey { topic: topic.topic.id, partition: change.key };
                if let Some(rank) = self.rank(change.before.as_deref()) {
                    let count = &mut self.counts[usize::from(owners.of(key).0)][rank as usize];
                    *count = count.saturating_sub(1);
                }
                match (self.rank(change.after.as_deref()), owners.assigned(key)) {
                    (Some(rank), Some(owner)) => self.counts[usize::from(owner.0)][rank as usize] += 1,
                    (Some(rank), None) => new.push(NewReplica { key, rank, owner: None }),
                    (None, _) => {}
                }
            }
        }
        new
    }

    fn limits(&self, new: &[NewReplica]) -> Limits {
        let shards = self.counts.len();
        let new_leaders = new.iter().filter(|replica| replica.rank == Rank::PreferredLeader).count() as u32;
        let leaders = self.counts.iter().map(|[leaders, _]| leaders).sum::<u32>() + new_leaders;
        let replicas = self.counts.iter().flatten().sum::<u32>() + new.len() as u32;
        let slots_min = self.slots.iter().min().expect("there is a shard");
        Limits {
            leaders: count_max(leaders, shards, LEADERS_PERCENT_MAX),
            replicas: count_max(replicas, shards, REPLICAS_PERCENT_MAX),
            slots: slots_min + (new.len() / shards) as u32 + SLOTS_LEAD_MAX,
        }
    }

    /// `group` has the new replicas of one topic and rank. A single topic may carry all the traffic, so no
    /// shard gets more than its share of them. What all shards get alike is not checked against the limits.
    fn follow_plan(&mut self, owners: &Owners, group: &mut [NewReplica], limits: &Limits) {
        let shards = self.counts.len();
        let share = (group.len() / shards) as u32..group.len().div_ceil(shards) as u32;
        let mut of_topic = vec![0; shards];
        for replica in group {
            let Some(shard) = self.plan.shard(replica.key) else { continue };
            let [leaders, others] = self.counts[shard];
            let is_within_limits = self.slots[shard] < limits.slots
                && match replica.rank {
                    // A leader that leaves the plan parts from all its followers, so they make way instead.
                    Rank::PreferredLeader => leaders < limits.leaders,
                    Rank::Other => leaders + others < limits.replicas,
                };
            if of_topic[shard] < if is_within_limits { share.end } else { share.start } {
                of_topic[self.assign(owners, replica, shard)] += 1;
            }
        }
    }

    /// Places the rest of a group. Ties go to the shard that the partition hashes to.
    fn fill_emptiest(&mut self, owners: &Owners, group: &mut [NewReplica], limits: &Limits) {
        let shards = self.counts.len();
        let mut of_topic = tally(shards, group.iter().map(|replica| replica.owner));
        for replica in group.iter_mut().filter(|replica| replica.owner.is_none()) {
            let emptiest = starting_at(owners.by_hash(replica.key), shards).min_by_key(|shard| {
                let [leaders, others] = self.counts[*shard];
                let of_rank = if replica.rank == Rank::PreferredLeader { leaders } else { 0 };
                (of_topic[*shard], self.slots[*shard] >= limits.slots, of_rank, leaders + others)
            });
            of_topic[self.assign(owners, replica, emptiest.expect("there is a shard"))] += 1;
        }
    }

    /// Returns the owner, which is not `shard` if another partition has just taken the slot.
    fn assign(&mut self, owners: &Owners, replica: &mut NewReplica, shard: usize) -> usize {
        let owner = usize::from(owners.assign(replica.key, CoreId(shard as u16)).0);
        self.slots[owner] += 1;
        self.counts[owner][replica.rank as usize] += 1;
        *replica.owner.insert(owner)
    }

    /// `None` without a replica on this broker.
    fn rank(&self, partition: Option<&Partition>) -> Option<Rank> {
        let index = partition?.replicas.iter().position(|id| *id == self.broker)?;
        Some(if index == 0 { Rank::PreferredLeader } else { Rank::Other })
    }
}
