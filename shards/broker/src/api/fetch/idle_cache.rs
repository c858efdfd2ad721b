//! A shard's snapshots of idle partitions, and the fetches and fetch sessions that wait for them to change.
//!
//! The shard holds one watch on the owner for all its consumers (`partitions/partition/shard_watches.rs`). A
//! consumer's fetch at the end of such a partition gets its result here, and starts and stops waiting without
//! a message. One that names a last fetched epoch, or that may be redirected to its rack, always queries the
//! owner.
//!
//! Invariants:
//! - a stale snapshot is never served, and is here only while its notification is in flight;
//! - each waiter is a partition of a pending fetch or of a fetch session, so their memory bounds apply;
//! - beyond `ENTRIES_COUNT_MAX` entries, a snapshot is dropped with its last waiter.

use std::collections::hash_map;
use std::sync::Arc;

use protocol::{ErrorCode, LeaderEpoch, Map};

use crate::messages::idle::{EndState, IdleSnapshot};
use crate::messages::ids::{PartitionKey, Requester};
use crate::messages::partition::{FetchParams, FetchResult, FetchedBy, NewRecords};

/// About 8 MiB.
const ENTRIES_COUNT_MAX: usize = 50_000;

#[derive(Default)]
pub struct IdleCache {
    entries: Map<PartitionKey, Entry>,
    /// Set only while their waiters are being woken, so that the cache holds no file and no part of a tail.
    new_records: Option<Box<NewRecords>>,
    /// The count of snapshots that were dropped because the cache was full.
    pub drops: u64,
}

struct Entry {
    /// The newest snapshot. It may arrive before the notification that the previous one is stale.
    snapshot: Arc<IdleSnapshot>,
    /// The waiting fetches and fetch sessions, each with the snapshot that it last saw.
    waiters: Vec<(Requester, Arc<IdleSnapshot>)>,
}

impl IdleCache {
    /// The result that the owner would return to a consumer, if this shard knows it.
    #[inline]
    #[must_use]
    pub fn result(&self, partition: PartitionKey, params: &FetchParams) -> Option<FetchResult> {
        // Only the owner can detect divergence.
        if params.last_fetched_epoch.0 >= 0 {
            return None;
        }
        let snapshot = &self.entries.get(&partition)?.snapshot;
        let EndState { leader_epoch, is_leader, log_start, lso, hw } = snapshot.state;
        let readable_end = if params.committed { lso } else { hw };
        let is_valid = (params.leader_epoch == LeaderEpoch::NONE || params.leader_epoch == leader_epoch)
            && match params.by {
                FetchedBy::Consumer { .. } => true,
                FetchedBy::LeaderOnly => is_leader,
                FetchedBy::Follower(_) | FetchedBy::Repair => false,
            }
            && !snapshot.is_stale();
        if !is_valid {
            return None;
        }
        let (idle, plan, tail) = if (readable_end.max(log_start)..=hw).contains(&params.offset) {
            (Some(Arc::clone(snapshot)), None, None)
        } else {
            // Only the owner can leave a watch for more bytes, or shorten the range.
            let sizes = i64::from(params.watch_below)..=i64::from(params.max_bytes);
            let records = self.new_records.as_ref().filter(|records| {
                Arc::ptr_eq(&records.snapshot, snapshot)
                    && records.from == params.offset
                    && sizes.contains(&i64::from(records.plan.len))
            })?;
            (None, Some(records.plan.clone()), Some(Arc::clone(&records.tail)))
        };
        let aborted = params.committed.then(Box::default);
        Some(FetchResult {
            hw,
            lso,
            log_start,
            end: hw,
            aborted,
            idle,
            plan,
            tail,
            ..FetchResult::error(ErrorCode::None)
        })
    }

    /// Serves these records until the next call, and caches their snapshot.
    pub fn set_new_records(&mut self, records: Option<Box<NewRecords>>) {
        self.new_records = records.filter(|records| self.insert(&records.snapshot, None));
    }

    /// Caches a snapshot and adds a waiter. Returns false, and does neither, if the snapshot is stale.
    pub fn insert(&mut self, snapshot: &Arc<IdleSnapshot>, waiter: Option<Requester>) -> bool {
        if snapshot.is_stale() {
            return false;
        }
        if let Some(waiter) = waiter {
            snapshot.mark_awaited_by(waiter.core);
        }
        if waiter.is_some() || self.entries.len() < ENTRIES_COUNT_MAX {
            let new = || Entry { snapshot: Arc::clone(snapshot), waiters: Vec::with_capacity(2) };
            let entry = self.entries.entry(snapshot.key).or_insert_with(new);
            if !Arc::ptr_eq(&entry.snapshot, snapshot) {
                entry.snapshot = Arc::clone(snapshot);
            }
            entry.waiters.extend(waiter.map(|waiter| (waiter, Arc::clone(snapshot))));
        } else if !self.entries.contains_key(&snapshot.key) {
            self.drops += 1;
        }
        true
    }

    pub fn remove_waiter(&mut self, key: PartitionKey, waiter: Requester) {
        let Some(Entry { waiters, .. }) = self.entries.get_mut(&key) else { return };
        waiters.retain(|(other, _)| *other != waiter);
        if waiters.capacity() > 4 * (waiters.len() + 1) {
            waiters.shrink_to(2 * (waiters.len() + 1));
        }
        if waiters.is_empty() && self.entries.len() > ENTRIES_COUNT_MAX {
            self.entries.remove(&key);
            self.drops += 1;
        }
    }

    /// Removes and returns the waiters whose snapshot is stale.
    pub fn take_stale(&mut self, key: PartitionKey) -> impl Iterator<Item = Requester> + use<> {
        let stale = match self.entries.entry(key) {
            hash_map::Entry::Vacant(_) => Vec::new(),
            hash_map::Entry::Occupied(entry) if entry.get().snapshot.is_stale() => entry.remove().waiters,
            hash_map::Entry::Occupied(entry) => {
                entry.into_mut().waiters.extract_if(.., |(_, seen)| seen.is_stale()).collect()
            }
        };
        stale.into_iter().map(|(waiter, _)| waiter)
    }

    pub fn waiters(&self) -> impl Iterator<Item = &(Requester, Arc<IdleSnapshot>)> {
        self.entries.values().flat_map(|entry| &entry.waiters)
    }

    #[must_use]
    pub fn has_waiter(&self, key: PartitionKey, waiter: Requester) -> bool {
        self.entries.get(&key).is_some_and(|entry| entry.waiters.iter().any(|(other, _)| *other == waiter))
    }
}

#[cfg(test)]
mod tests {
    use protocol::{Offset, PartitionIndex, Uuid};

    use super::*;
    use crate::messages::ids::CoreId;

    fn snapshot(index: usize) -> Arc<IdleSnapshot> {
        let partition = PartitionKey { topic: Uuid::ZERO, partition: PartitionIndex(index as i32) };
        let leader_epoch = LeaderEpoch(0);
        let end = Offset(0);
        let state = EndState { leader_epoch, is_leader: true, log_start: end, lso: end, hw: end };
        Arc::new(IdleSnapshot::new(partition, state))
    }

    #[test]
    fn a_full_idle_cache_keeps_an_extra_partition_only_while_a_fetch_waits_on_it() {
        let mut cache = IdleCache::default();
        let waiter = Requester::of_session(CoreId(0), 1, 0);
        assert!((1..ENTRIES_COUNT_MAX + 10).all(|index| cache.insert(&snapshot(index), None)));
        let further = snapshot(0);
        cache.insert(&further, Some(waiter));
        assert!(cache.has_waiter(further.key, waiter));
        cache.remove_waiter(further.key, waiter);
        assert_eq!((cache.entries.len(), cache.drops), (ENTRIES_COUNT_MAX, 10));
    }

    #[test]
    fn a_late_notification_wakes_only_fetches_that_wait_on_the_stale_partition_snapshot() {
        let mut cache = IdleCache::default();
        let older = snapshot(0);
        let newer = snapshot(0);
        let [first, second] = [1, 2].map(|id| Requester::of_session(CoreId(0), id, 0));
        cache.insert(&older, Some(first));
        older.mark_stale();
        assert!(!cache.insert(&older, Some(second)));
        cache.insert(&newer, Some(second));
        assert_eq!(cache.take_stale(older.key).collect::<Vec<_>>(), [first]);
        assert!(cache.has_waiter(newer.key, second));
    }
}
