//! A shard for each partition of the cluster, such that each preferred leader's partitions are spread evenly.
//! Its only input from this broker is the shard count, so that brokers with the same count can agree.
//!
//! A partition takes the shard that it hashes to unless that one is full, and only then the emptiest. So a
//! topic that comes or goes displaces few partitions of others, and a broker that plans the whole image at
//! its start arrives at nearly the plan of those that have seen the changes one by one.
//!
//! - A leader's partitions of one topic form *rounds*, of one partition for each shard. Whole rounds leave
//!   the shards as even as they were, so they depend on nothing but their topic.
//! - The remaining partitions, and so all of a small topic, depend on which shards are full. That cannot be
//!   free of history: a broker that has kept its shards even at every step could not wait for later topics,
//!   and the image does not say in which order they came.

use std::cmp::Reverse;

use metadata::delta::Delta;
use metadata::topics::Partition;
use protocol::{BrokerId, Map};

use crate::messages::ids::{CoreId, PartitionKey};
use crate::node::owners::Owners;

/// A shard is full at this percentage of the mean count, of a broker's preferred leaders and of all replicas.
pub(super) const LEADERS_PERCENT_MAX: u64 = 102;
pub(super) const REPLICAS_PERCENT_MAX: u64 = 115;

pub(super) struct Plan {
    shards: Map<PartitionKey, u16>,
    /// By preferred leader and shard.
    counts: Map<BrokerId, Vec<u32>>,
    /// By shard, over all leaders. It balances the shards of brokers that replicate most partitions.
    totals: Vec<u32>,
}

struct NewPartition {
    key: PartitionKey,
    leader: BrokerId,
    shard: Option<usize>,
}

/// The counts at which a shard is full, once all partitions of a delta are planned.
struct Limits {
    by_leader: Map<BrokerId, u32>,
    total: u32,
}

#[derive(Clone, Copy)]
enum Choice {
    /// The shard that the partition hashes to, unless it is full.
    Hashed,
    Emptiest,
}

/// The count at which one of `shards` shards is full, if they have `sum` together.
pub(super) fn count_max(sum: u32, shards: usize, percent: u64) -> u32 {
    sum.div_ceil(shards as u32).max((u64::from(sum) * percent / 100 / shards as u64) as u32)
}

/// All shards, from `first` on.
pub(super) fn starting_at(first: CoreId, shards: usize) -> impl Iterator<Item = usize> {
    (usize::from(first.0)..shards).chain(0..usize::from(first.0))
}

/// How often each shard was chosen.
pub(super) fn tally(shards: usize, chosen: impl Iterator<Item = Option<usize>>) -> Vec<u32> {
    let mut counts = vec![0; shards];
    chosen.flatten().for_each(|shard| counts[shard] += 1);
    counts
}

impl Plan {
    pub fn new(shards: usize) -> Self {
        Self { shards: Map::default(), counts: Map::default(), totals: vec![0; shards] }
    }

    pub fn shard(&self, key: PartitionKey) -> Option<usize> {
        self.shards.get(&key).map(|shard| usize::from(*shard))
    }

    pub fn update(&mut self, owners: &Owners, delta: &Delta) {
        let mut new = self.recount(delta);
        if new.is_empty() {
            return;
        }
        let limits = self.limits(&new);
        new.sort_unstable_by_key(|it| (it.key.topic, it.leader, it.key.partition));
        for led in new.chunk_by_mut(|a, b| (a.key.topic, a.leader) == (b.key.topic, b.leader)) {
            self.plan_rounds(owners, led);
        }
        new.retain(|it| it.shard.is_none());
        let mut topics: Vec<_> = new.chunk_by_mut(|a, b| a.key.topic == b.key.topic).collect();
        topics.sort_by_key(|topic| Reverse(topic.len()));
        for choice in [Choice::Hashed, Choice::Emptiest] {
            topics.iter_mut().for_each(|topic| self.plan_remainder(owners, topic, &limits, choice));
        }
    }

    /// Applies deletions and changes of the preferred leader, and returns the partitions without a shard.
    fn recount(&mut self, delta: &Delta) -> Vec<NewPartition> {
        let leader = |partition: Option<&Partition>| partition?.replicas.first().copied();
        let mut new = Vec::new();
        for topic in &delta.topics {
            for change in &topic.partitions {
                let before = leader(change.before.as_deref());
                let after = leader(change.after.as_deref());
                if before == after {
                    continue;
                }
                let key = PartitionKey { topic: topic.topic.id, partition: change.key };
                match (after, before.and_then(|before| self.remove(key, before))) {
                    // A partition keeps its shard when its preferred leader changes, as its replicas do.
                    (Some(leader), Some(shard)) => self.insert(key, leader, shard),
                    (Some(leader), None) => new.push(NewPartition { key, leader, shard: None }),
                    (None, _) => {}
                }
            }
        }
        new
    }

    fn limits(&mut self, new: &[NewPartition]) -> Limits {
        let shards = self.totals.len();
        let mut by_leader: Map<BrokerId, u32> = Map::default();
        for it in new {
            *by_leader.entry(it.leader).or_insert_with(|| self.counts_of(it.leader).iter().sum()) += 1;
        }
        by_leader.values_mut().for_each(|sum| *sum = count_max(*sum, shards, LEADERS_PERCENT_MAX));
        let sum = self.totals.iter().sum::<u32>() + new.len() as u32;
        Limits { by_leader, total: count_max(sum, shards, REPLICAS_PERCENT_MAX) }
    }

    /// `led` has the new partitions of one topic and leader, by index. Those that their own shard has no
    /// place for take the next one that has.
    fn plan_rounds(&mut self, owners: &Owners, led: &mut [NewPartition]) {
        let shards = self.totals.len();
        let rounds_count = led.len() / shards;
        if rounds_count == 0 {
            return;
        }
        let mut left = vec![rounds_count; shards];
        for tries_count in [1, shards] {
            for it in led[..rounds_count * shards].iter_mut().filter(|it| it.shard.is_none()) {
                let mut tried = starting_at(owners.by_hash(it.key), shards).take(tries_count);
                it.shard = tried.find(|shard| left[*shard] > 0);
                if let Some(shard) = it.shard {
                    left[shard] -= 1;
                    self.insert(it.key, it.leader, shard);
                }
            }
        }
    }

    /// `topic` has the new partitions of one topic that are in no whole round, by leader.
    fn plan_remainder(
        &mut self,
        owners: &Owners,
        topic: &mut [NewPartition],
        limits: &Limits,
        choice: Choice,
    ) {
        let shards = self.totals.len();
        let share = topic.len().div_ceil(shards) as u32;
        let mut of_topic = tally(shards, topic.iter().map(|it| it.shard));
        for led in topic.chunk_by_mut(|a, b| a.leader == b.leader) {
            let mut of_leader = tally(shards, led.iter().map(|it| it.shard));
            for it in led.iter_mut().filter(|it| it.shard.is_none()) {
                let counts = &self.counts[&it.leader];
                let leader_limit = limits.by_leader[&it.leader];
                // The rules that a shard would break, the most important first.
                let broken = |at: usize| {
                    let is_full = self.totals[at] >= limits.total;
                    [of_leader[at] > 0, counts[at] >= leader_limit, of_topic[at] >= share, is_full]
                };
                let mut all = starting_at(owners.by_hash(it.key), shards);
                it.shard = match choice {
                    Choice::Hashed => all.next().filter(|at| !broken(*at).contains(&true)),
                    Choice::Emptiest => all.min_by_key(|at| (broken(*at), counts[*at], self.totals[*at])),
                };
                if let Some(shard) = it.shard {
                    of_leader[shard] += 1;
                    of_topic[shard] += 1;
                    self.insert(it.key, it.leader, shard);
                }
            }
        }
    }

    fn insert(&mut self, key: PartitionKey, leader: BrokerId, shard: usize) {
        self.shards.insert(key, shard as u16);
        self.counts_of(leader)[shard] += 1;
        self.totals[shard] += 1;
    }

    /// Returns the shard that the partition had.
    fn remove(&mut self, key: PartitionKey, leader: BrokerId) -> Option<usize> {
        let shard = usize::from(self.shards.remove(&key)?);
        self.totals[shard] = self.totals[shard].saturating_sub(1);
        let counts = self.counts_of(leader);
        counts[shard] = counts[shard].saturating_sub(1);
        if counts.iter().all(|count| *count == 0) {
            self.counts.remove(&leader);
        }
        Some(shard)
    }

    fn counts_of(&mut self, leader: BrokerId) -> &mut [u32] {
        self.counts.entry(leader).or_insert_with(|| vec![0; self.totals.len()])
    }
}
