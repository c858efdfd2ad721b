//! The part of a share session that all shards can read: its epoch, and which shards have no records for it.
//!
//! It replaces two round trips of each request by atomic operations: one to the shard of the sessions, and
//! one to each shard whose share-partitions are idle.
//!
//! Invariants:
//! - only one request is accepted per session epoch, across all shards;
//! - the partitions of a `SharedSession` never change: it is permanently retired when the session changes or
//!   closes;
//! - a fetch registers as waiting and then reads `idle_until`, while an owner writes `idle_until` and then
//!   looks for a waiting fetch. So at least one of them sees the other.

use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::{Arc, Weak};

use protocol::Mono;

use super::atomic::{AtomicBool, AtomicI32, AtomicU16, AtomicU64, AtomicUsize};
use super::ids::{CoreId, PartitionKey};

/// No request continues a session with this epoch.
const RETIRED: i32 = 0;
const NO_WAITER: u16 = u16::MAX;

/// The owner of acquisition locks: a member, from the opening of its session until the session closes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Holder(pub u64);

pub struct SharedSession {
    pub group: Arc<str>,
    pub member: Arc<str>,
    pub holder: Holder,
    /// Set higher than that of all other sessions whenever this session opens or adds a partition.
    pub generation: u64,
    /// Sorted.
    pub partitions: Arc<[PartitionKey]>,
    /// The session epoch that the next request must have.
    pub epoch: AtomicI32,
    /// Counts the session's fetches, so that each begins with another partition.
    pub fetch_count: AtomicUsize,
    /// Counts the requests of all share sessions of the broker.
    pub requests_count: Arc<AtomicU64>,
    /// `requests_count` at the last request.
    pub used_at: AtomicU64,
    /// One fetch at a time may register in `shards`.
    pub has_waiter: AtomicBool,
    pub shards: Box<[ShardStatus]>,
}

/// The status of a session's share-partitions on one shard.
pub struct ShardStatus {
    idle_until: AtomicU64,
    /// The shard of the fetch that has to be woken.
    waiter: AtomicU16,
}

/// The session of a connection's last request. It keeps no closed session in memory.
#[derive(Clone, Default, Debug)]
pub struct LastSession(pub Weak<SharedSession>);

impl PartialEq for LastSession {
    fn eq(&self, other: &Self) -> bool {
        self.0.ptr_eq(&other.0)
    }
}

impl Eq for LastSession {}

#[must_use]
pub fn next_epoch(epoch: i32) -> i32 {
    epoch.checked_add(1).unwrap_or(1)
}

impl SharedSession {
    /// Moves on to the next epoch. Returns false if `epoch` is not the expected one.
    pub fn advance(&self, epoch: i32) -> bool {
        epoch > 0 && self.epoch.compare_exchange(epoch, next_epoch(epoch), SeqCst, SeqCst).is_ok()
    }

    /// Retires the session if its epoch is still `epoch`. Returns false if another request has advanced it.
    pub fn retire_at(&self, epoch: i32) -> bool {
        self.epoch.compare_exchange(epoch, RETIRED, SeqCst, SeqCst).is_ok()
    }

    pub fn retire(&self) {
        self.epoch.store(RETIRED, SeqCst);
    }

    /// The epoch that the next request must have. `None` if the session is retired.
    pub fn expected_epoch(&self) -> Option<i32> {
        Some(self.epoch.load(SeqCst)).filter(|epoch| *epoch != RETIRED)
    }

    pub fn is_retired(&self) -> bool {
        self.epoch.load(SeqCst) == RETIRED
    }

    /// Counts an accepted request. Returns the number of earlier fetches.
    pub fn count_request(&self, is_fetch: bool) -> usize {
        self.used_at.store(self.requests_count.fetch_add(1, Relaxed), Relaxed);
        self.fetch_count.fetch_add(usize::from(is_fetch), Relaxed)
    }

    pub fn status(&self, shard: CoreId) -> &ShardStatus {
        &self.shards[usize::from(shard.0)]
    }
}

impl Default for ShardStatus {
    fn default() -> Self {
        Self { idle_until: 0.into(), waiter: NO_WAITER.into() }
    }
}

impl ShardStatus {
    /// The time until which fetches may skip this shard.
    pub fn idle_until(&self) -> Mono {
        Mono(self.idle_until.load(SeqCst))
    }

    pub fn set_idle_until(&self, until: Mono) {
        self.idle_until.store(until.0, SeqCst);
    }

    /// Registers a fetch on `shard` as waiting, and then returns `idle_until`.
    pub fn wait(&self, shard: CoreId) -> Mono {
        self.waiter.store(shard.0, SeqCst);
        self.idle_until()
    }

    pub fn has_waiter(&self) -> bool {
        self.waiter.load(SeqCst) != NO_WAITER
    }

    pub fn take_waiter(&self) -> Option<CoreId> {
        Some(CoreId(self.waiter.swap(NO_WAITER, SeqCst))).filter(|shard| shard.0 != NO_WAITER)
    }
}
