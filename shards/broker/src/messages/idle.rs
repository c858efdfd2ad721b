//! What the owner of a partition shares with the shards whose fetches have reached its end.
//!
//! A message alone could not invalidate a snapshot: a client may see a Produce response and send a Fetch
//! before that message arrives. So the owner first marks the snapshot stale, in shared memory.

use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};

use protocol::{LeaderEpoch, Offset};

use super::ids::{CoreId, PartitionKey};

/// Followers and consumers have separate snapshots, since an append concerns only followers.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct IdleKey {
    pub partition: PartitionKey,
    pub is_for_followers: bool,
}

/// Everything that the result of a fetch at the end of a partition depends on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct EndState {
    pub leader_epoch: LeaderEpoch,
    pub is_leader: bool,
    pub log_start: Offset,
    pub lso: Offset,
    pub hw: Offset,
    /// The log end offset for followers, and the high watermark for consumers.
    pub end: Offset,
}

/// A partition's state, which is current until the owner marks it stale.
#[derive(Debug)]
pub struct IdleSnapshot {
    pub key: IdleKey,
    pub state: EndState,
    is_stale: AtomicBool,
    /// A bit for each of the first 128 shards, set once a fetch or a session there has waited for a change.
    awaited_by: [AtomicU64; 2],
}

/// For each shard, the count of stale snapshots whose `Mesh::SnapshotStale` it has not handled yet.
#[derive(Clone)]
pub struct StaleCounts(Arc<[StaleCount]>);

#[derive(Default)]
#[repr(align(128))]
struct StaleCount(AtomicU32);

impl IdleSnapshot {
    #[must_use]
    pub fn new(key: IdleKey, state: EndState) -> Self {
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
}

impl StaleCounts {
    #[must_use]
    pub fn new(shards: u16) -> Self {
        Self((0..shards).map(|_| StaleCount::default()).collect())
    }

    pub fn on_sent(&self, to: CoreId) {
        self.0[usize::from(to.0)].0.fetch_add(1, Release);
    }

    pub fn on_handled(&self, core: CoreId) {
        self.0[usize::from(core.0)].0.fetch_sub(1, Release);
    }

    #[must_use]
    pub fn has_in_flight(&self, to: CoreId) -> bool {
        self.0[usize::from(to.0)].0.load(Acquire) > 0
    }
}
