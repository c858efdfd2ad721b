//! The watches that shards hold on an idle partition. `api/fetch/idle_cache.rs` is the other side.
//!
//! A consumer's fetch at the end of the partition gets a snapshot in place of a watch of its own, and its
//! shard is notified once when the snapshot becomes stale. Such a watch is never cancelled.
//!
//! A consumer that keeps up from another shard costs one message per batch instead of five: the notification
//! carries the new records and the next snapshot. That stops with the first snapshot that nothing waits on.
//!
//! Invariants:
//! - a partition has at most one watch per shard, however many consumers fetch it;
//! - between two events, a snapshot that is not marked stale equals the partition's state.

use std::sync::Arc;

use protocol::ErrorCode;

use super::reads::Fired;
use super::{Partition, Role};
use crate::messages::idle::{EndState, IdleSnapshot, StaleCounts};
use crate::messages::ids::{CoreId, Requester, RequesterKind};
use crate::messages::partition::{FetchParams, FetchResult, ReadEnd};

/// The shards that hold one snapshot.
pub(in crate::partitions) struct ShardWatch {
    snapshot: Arc<IdleSnapshot>,
    /// Empty once the snapshot is stale.
    shards: Vec<CoreId>,
    counts: StaleCounts,
}

impl ShardWatch {
    pub(in crate::partitions) fn fire(&mut self, fired: &mut Vec<Fired>) {
        self.snapshot.invalidate(&self.counts, &self.shards);
        for shard in self.shards.drain(..) {
            let awaited = self.snapshot.is_awaited_by(shard).then_some(self.snapshot.state.hw);
            fired.push(Fired::Shard(shard, self.snapshot.key, awaited));
        }
    }
}

impl Partition {
    /// Adds a snapshot to the result of a consumer's fetch that has reached the end of the partition.
    #[inline]
    pub(in crate::partitions) fn maybe_watch_for_shard(
        &mut self,
        params: &FetchParams,
        requester: Requester,
        counts: &StaleCounts,
        result: &mut FetchResult,
    ) {
        if params.end() != ReadEnd::LogEnd
            && (self.end_for(params.end())..=self.hw()).contains(&params.offset)
            && result.error == ErrorCode::None
            && result.alternative.is_none()
            && matches!(requester.kind, RequesterKind::Client { .. })
            && let Some(state) = self.end_state()
        {
            result.idle = Some(self.watch_for_shard(requester.core, state, counts));
        }
    }

    /// Adds a snapshot to a consumer's last records, so that its next fetch needs no message.
    pub(in crate::partitions) fn maybe_watch_for_next_fetch(
        &mut self,
        params: &FetchParams,
        shard: CoreId,
        counts: &StaleCounts,
        result: &mut FetchResult,
    ) {
        if params.end() != ReadEnd::LogEnd
            && result.plan.as_ref().is_some_and(|plan| i64::from(plan.len) < i64::from(params.max_bytes))
            && let Some(state) = self.end_state()
        {
            result.idle = Some(self.watch_for_shard(shard, state, counts));
        }
    }

    pub(in crate::partitions) fn watch_for_shard(
        &mut self,
        shard: CoreId,
        state: EndState,
        counts: &StaleCounts,
    ) -> Arc<IdleSnapshot> {
        let snapshot = || IdleSnapshot::new(self.key, state);
        let watch = self.shard_watch.get_or_insert_with(|| {
            Box::new(ShardWatch {
                snapshot: Arc::new(snapshot()),
                shards: Vec::new(),
                counts: counts.clone(),
            })
        });
        if watch.snapshot.is_stale() {
            match Arc::get_mut(&mut watch.snapshot) {
                Some(unshared) => *unshared = snapshot(),
                None => watch.snapshot = Arc::new(snapshot()),
            }
        }
        if !watch.shards.contains(&shard) {
            watch.shards.push(shard);
        }
        Arc::clone(&watch.snapshot)
    }

    #[inline]
    pub(in crate::partitions) fn fire_shard_watch(&mut self, fired: &mut Vec<Fired>) {
        if self.shard_watch.as_ref().is_some_and(|watch| self.must_fire(watch))
            && let Some(watch) = &mut self.shard_watch
        {
            watch.fire(fired);
        }
    }

    pub(in crate::partitions) fn check_shard_watch(&self) {
        if let Some(watch) = &self.shard_watch {
            let snapshot = &watch.snapshot;
            let state = self.end_state();
            assert!(!self.must_fire(watch), "{snapshot:?} has missed the change to {state:?}");
            assert_eq!(snapshot.is_stale(), watch.shards.is_empty(), "{snapshot:?}");
        }
    }

    fn must_fire(&self, watch: &ShardWatch) -> bool {
        !watch.shards.is_empty() && self.end_state() != Some(watch.snapshot.state)
    }

    /// `None` if this replica serves no fetches at its end.
    pub(in crate::partitions) fn end_state(&self) -> Option<EndState> {
        let (leader_epoch, is_leader) = match self.role {
            Role::Leader(epoch) => (epoch, true),
            Role::Follower(_, epoch) if self.serves_as_follower() && self.is_keeping_up() => (epoch, false),
            Role::Follower(..) | Role::Offline => return None,
        };
        let log_start = self.log.log_start();
        let lso = self.end_for(ReadEnd::LastStable);
        let hw = self.hw();
        Some(EndState { leader_epoch, is_leader, log_start, lso, hw })
    }
}
