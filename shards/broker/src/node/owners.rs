//! Which shard owns a partition: a table that all shards share, indexed by a hash of the topic id plus the
//! partition's index.
//!
//! The quorum fills the slots of this broker's new replicas before it publishes them to the shards
//! (`quorum/placement.rs`). A slot that is still empty on first use gets its shard from the hash. Partitions
//! that share a slot share the owner.
//!
//! Invariant: a slot is written once in a run. So all shards agree on every owner, whatever image each holds,
//! and no owner changes, not even after the topic is deleted.

use std::sync::atomic::AtomicU16;
use std::sync::atomic::Ordering::Relaxed;

use crate::messages::ids::{CoreId, PartitionKey};

/// Every `u16` is an index, so a lookup needs no bounds check.
const SLOTS_COUNT: usize = 1 << 16;
const EMPTY: u16 = u16::MAX;

/// The owning shard of each slot, written once.
pub struct Owners {
    slots: Box<[AtomicU16; SLOTS_COUNT]>,
    shards: u16,
}

impl Owners {
    /// No partition has an owner yet.
    #[must_use]
    pub fn new(shards: u16) -> Self {
        Self { slots: Box::new([const { AtomicU16::new(EMPTY) }; SLOTS_COUNT]), shards: shards.max(1) }
    }

    /// Returns the owning shard. A partition without one is permanently assigned by its hash.
    #[inline]
    #[must_use]
    pub fn of(&self, key: PartitionKey) -> CoreId {
        self.assigned(key).unwrap_or_else(|| self.assign_by_hash(key))
    }

    /// The owner, if it is fixed already.
    #[inline]
    #[must_use]
    pub fn assigned(&self, key: PartitionKey) -> Option<CoreId> {
        let shard = self.slot(key).load(Relaxed);
        (shard != EMPTY).then_some(CoreId(shard))
    }

    /// Makes `shard` the owner unless there is one, and returns the owner.
    pub(crate) fn assign(&self, key: PartitionKey, shard: CoreId) -> CoreId {
        self.slot(key).compare_exchange(EMPTY, shard.0, Relaxed, Relaxed).map_or_else(CoreId, |_| shard)
    }

    /// The shard that the partition hashes to. It is the same on all nodes with the same shard count, and for
    /// all partitions of a slot, so that it matters little which of them has come first.
    pub(crate) fn by_hash(&self, key: PartitionKey) -> CoreId {
        CoreId(key.mixed() as u16 % self.shards)
    }

    #[cold]
    fn assign_by_hash(&self, key: PartitionKey) -> CoreId {
        self.assign(key, self.by_hash(key))
    }

    #[inline]
    fn slot(&self, key: PartitionKey) -> &AtomicU16 {
        &self.slots[usize::from(key.mixed() as u16)]
    }
}
