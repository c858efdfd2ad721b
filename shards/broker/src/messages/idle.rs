//! What the owner of a partition shares with the shards whose consumers have reached its end.
//!
//! A message alone could not invalidate a snapshot: a client may see a Produce response and send a Fetch
//! before that message arrives. So the owner first marks the snapshot stale, in shared memory.

use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};

use protocol::{LeaderEpoch, Offset};

use super::atomic::{AtomicBool, AtomicU32, AtomicU64};
use super::ids::{CoreId, PartitionKey};

/// Everything that the result of a fetch at the end of a partition depends on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct EndState {
    pub leader_epoch: LeaderEpoch,
    pub is_leader: bool,
    pub log_start: Offset,
    pub lso: Offset,
    pub hw: Offset,
}

/// A partition's state, which is current until the owner marks it stale.
#[derive(Debug)]
pub struct IdleSnapshot {
    pub key: PartitionKey,
    pub state: EndState,
    is_stale: AtomicBool,
    /// A bit for each of the first 128 shards, set once a fetch or a session there has waited for a change.
    awaited_by: [AtomicU64; 2],
}

/// For each shard, the count of stale snapshots whose `Mesh::SnapshotStale` it has not handled yet.
///
/// Their partition indexes are listed too, so that a fetch need not scan its session.
/// Any shard adds to a list, but only the notified shard reads it and removes from it.
#[derive(Clone)]
pub struct StaleCounts(Arc<[StaleCount]>);

#[derive(Default)]
#[repr(align(128))]
struct StaleCount {
    all: AtomicU32,
    /// Snapshots that found `listed` full.
    unlisted: AtomicU32,
    /// Each is a partition index plus one, or 0 if it is free.
    listed: [AtomicU32; LISTED_COUNT_MAX],
}

/// This many fill the 128 bytes of a `StaleCount`.
const LISTED_COUNT_MAX: usize = 30;

impl IdleSnapshot {
    #[must_use]
    pub fn new(key: PartitionKey, state: EndState) -> Self {
        Self { key, state, is_stale: AtomicBool::new(false), awaited_by: Default::default() }
    }

    /// Only a hint: it decides whether the shard's notification carries the new records.
    #[must_use]
    pub fn is_awaited_by(&self, shard: CoreId) -> bool {
        let bits = self.awaited_by.get(usize::from(shard.0 / 64));
        bits.is_some_and(|bits| bits.load(Relaxed) & (1 << (shard.0 % 64)) != 0)
    }

    pub fn mark_awaited_by(&self, shard: CoreId) {
        if !self.is_awaited_by(shard)
            && let Some(bits) = self.awaited_by.get(usize::from(shard.0 / 64))
        {
            bits.fetch_or(1 << (shard.0 % 64), Relaxed);
        }
    }

    #[must_use]
    pub fn is_stale(&self) -> bool {
        self.is_stale.load(Acquire)
    }

    pub fn mark_stale(&self) {
        self.is_stale.store(true, Release);
    }

    /// Marks the snapshot stale, and then counts a notification for each of `shards`.
    pub fn invalidate(&self, counts: &StaleCounts, shards: &[CoreId]) {
        self.mark_stale();
        shards.iter().for_each(|shard| counts.on_sent(*shard, self.key));
    }
}

impl StaleCounts {
    #[must_use]
    pub fn new(shards: u16) -> Self {
        Self((0..shards).map(|_| StaleCount::default()).collect())
    }

    pub fn on_sent(&self, to: CoreId, key: PartitionKey) {
        let count = &self.0[usize::from(to.0)];
        count.all.fetch_add(1, Release);
        if !count.replace(0, key.partition.0 as u32 + 1) {
            count.unlisted.fetch_add(1, Release);
        }
    }

    /// An unlisted snapshot may remove the entry of another with the same index, which becomes unlisted.
    pub fn on_handled(&self, core: CoreId, key: PartitionKey) {
        let count = &self.0[usize::from(core.0)];
        if !count.replace(key.partition.0 as u32 + 1, 0) {
            count.unlisted.fetch_sub(1, Release);
        }
        count.all.fetch_sub(1, Release);
    }

    #[must_use]
    pub fn has_in_flight(&self, to: CoreId) -> bool {
        self.0[usize::from(to.0)].all.load(Acquire) > 0
    }

    /// The partition indexes of the notifications in flight. `None` if there are too many.
    #[must_use]
    pub fn partition_indexes(&self, core: CoreId) -> Option<impl Iterator<Item = i32>> {
        let count = &self.0[usize::from(core.0)];
        let indexes = count.listed.iter().filter_map(|it| Some(it.load(Acquire).checked_sub(1)? as i32));
        (count.unlisted.load(Acquire) == 0).then_some(indexes)
    }
}

impl StaleCount {
    /// Replaces one entry of the list. Returns false if none equals `old`.
    fn replace(&self, old: u32, new: u32) -> bool {
        let mut entries = self.listed.iter();
        entries.any(|it| it.load(Relaxed) == old && it.compare_exchange(old, new, Release, Relaxed).is_ok())
    }
}

#[cfg(test)]
mod tests {
    use protocol::{PartitionIndex, Rng, Uuid};

    use super::*;

    #[test]
    fn stale_partitions_are_listed_exactly_or_not_at_all() {
        let counts = StaleCounts::new(1);
        let core = CoreId(0);
        let mut rng = Rng::new(1);
        let mut in_flight = Vec::new();
        let mut has_overflowed = false;
        for step in 0..2_000 {
            if in_flight.is_empty() || (step % 400 < 150) != rng.one_in(4) {
                let key = PartitionKey { topic: Uuid::ZERO, partition: PartitionIndex(rng.below(20) as i32) };
                counts.on_sent(core, key);
                in_flight.push(key);
            } else {
                counts.on_handled(core, in_flight.swap_remove(rng.below(in_flight.len() as u64) as usize));
            }
            let mut expected: Vec<_> = in_flight.iter().map(|key| key.partition.0).collect();
            let Some(mut listed) = counts.partition_indexes(core).map(Vec::from_iter) else {
                assert!(!expected.is_empty());
                has_overflowed = true;
                continue;
            };
            listed.sort_unstable();
            expected.sort_unstable();
            assert_eq!(listed, expected);
        }
        assert!(has_overflowed);
    }
}
