//! Makes the cost of a fetch depend on the partitions that changed, not on the size of its session.
//!
//! A partition is *idle* once a session's fetch has reached its end. Later fetches skip it until it changes
//! or the client names it; a pending fetch then gains an entry for it. A fetch in another `FetchScope` reads
//! all partitions. A consumer's session waits in the shard's `idle_cache`. A follower's session has a watch
//! on the partition's owner, which outlives the fetch and is never cancelled.
//!
//! For a follower, a periodic sweep reads all partitions, which shows their owners that it is alive.
//! A sweep runs half a second after a metadata change, then at growing intervals, and at least four times per
//! `replica.lag.time.max.ms`. A large session rests between sweeps, since the metadata changes for as long as
//! its partitions are created or rejoin their ISRs.
//!
//! A follower cannot add partitions to a pending fetch. So when this broker becomes a leader, it completes
//! follower fetches at once and shortens their waits for a while. The first `acks=all` produce then does not
//! wait for `replica.fetch.wait.max.ms`.
//!
//! Invariant: a partition is idle only on the shard that holds its session, and only while it has a waiter
//! or a watch.

use metadata::delta::Delta;
use protocol::enums::{AclOperation, ResourceType};
use protocol::{BrokerId, Mono, PartitionIndex};

use super::entries::metrics_slot;
use super::idle_cache::IdleCache;
use super::wait::{FetchEntry, FetchWait};
use super::{fetch_partition, proceed, retry_partition};
use crate::api::waiting::Wait;
use crate::api::{Cx, Outcome};
use crate::messages::fetch_session::{CachedPartition, FetchScope, FollowerSession, Slot, TopicRef};
use crate::messages::ids::{PartitionKey, Requester};
use crate::messages::partition::{FetchParams, FetchResult, FetchedBy, Readiness};
use crate::messages::timer::Timer;
use crate::messages::usage::Access;
use crate::metrics::TopicSlot;
use crate::node::Node;
use crate::node::moves::REQUEST_VOTES;
use crate::partitions::Partitions;
use crate::partitions::reads::Fired;

/// The shortest time between two sweeps, unless `replica.lag.time.max.ms` is very short.
const SWEEP_MS: i64 = 500;
const SWEEP_MS_MAX: i64 = 8_000;
/// After a sweep, a session rests for a millisecond per this many partitions, so that sweeps take a
/// bounded share of the shard.
const SWEPT_PER_REST_MS: i64 = 10;
/// For this long after the broker becomes a leader, follower fetches wait at most `EXPEDITED_WAIT_MS`.
pub const EXPEDITE_MS: i64 = 1_000;
pub(super) const EXPEDITED_WAIT_MS: i64 = 25;

impl FollowerSession {
    fn schedule_sweep(&mut self, now: Mono, partitions_count: usize, lag_ms_max: i64) {
        let sweep_ms_max = (lag_ms_max / 4).min(SWEEP_MS_MAX);
        self.sweep_ms = (2 * self.sweep_ms).max(SWEEP_MS).min(sweep_ms_max);
        self.rests_until = now.after_ms((partitions_count as i64 / SWEPT_PER_REST_MS).min(sweep_ms_max));
        self.sweep_at = now.after_ms(self.sweep_ms).max(self.rests_until);
    }

    /// Resets the sweep interval to its minimum.
    pub fn sweep_soon(&mut self, now: Mono) {
        (self.sweep_at, self.sweep_ms) = (self.sweep_at.min(now.after_ms(SWEEP_MS)).max(self.rests_until), 0);
    }
}

/// Starts a fetch in its session. Unless it skips the idle partitions, all are awake afterwards.
pub(super) fn begin(cx: &mut Cx<'_>, fetch: &mut FetchWait, may_skip: bool) {
    let is_held = cx.fetch_sessions.holds(fetch.session);
    let Some(session) = cx.fetch_sessions.get(fetch.session) else { return };
    if !is_held {
        return session.activate_all();
    }
    let scope = match fetch.by {
        FetchedBy::Follower(_) => session.follower_state.as_ref().map(|_| FetchScope::Follower),
        by => Some(FetchScope::Consumer {
            conn: cx.request.conn,
            acl_generation: cx.node.acl_generation,
            committed: fetch.committed,
            is_leader_only: matches!(by, FetchedBy::LeaderOnly),
            neighbour: if let FetchedBy::Consumer { neighbour } = by { neighbour } else { None },
        }),
    };
    // A previous fetch that is still pending has not recorded which partitions stay active.
    let superseded = session.pending.replace(cx.request);
    let orphaned = superseded.filter(|_| session.wakes_its_fetch());
    let mut skips = may_skip && superseded.is_none() && scope.is_some() && session.scope == scope;
    // A stuck shard cannot mark its snapshots stale, so their readers would never learn of the new leader.
    skips &= cx.node.stuck_shards.is_empty();
    session.scope = scope;
    fetch.session_watches = scope == Some(FetchScope::Follower);
    if let Some(follower_state) = &mut session.follower_state {
        skips &= cx.now.mono < follower_state.sweep_at;
        if !skips {
            let lag_ms_max = cx.node.identity.config.fixed.replica_lag_time_max_ms;
            follower_state.schedule_sweep(cx.now.mono, session.members.len(), lag_ms_max);
        }
    } else if skips {
        // The client may already know of a change whose notification is still in flight.
        if cx.node.identity.shared.stale_counts.has_in_flight(cx.node.core) {
            session.activate_stale(cx.node.identity.shared.stale_counts.partition_indexes(cx.node.core));
        }
        // Skipped partitions are authorized and counted like the others.
        skips = session.idle_topics.values().all(|(topic, count)| {
            let known =
                if session.by_id { cx.node.topic(topic.id) } else { cx.node.topic_named(&topic.name) };
            let known = known
                .filter(|it| cx.client.allows(cx.node, AclOperation::Read, ResourceType::Topic, &it.name));
            let (slot, is_allowed) = (metrics_slot(known), known.is_some());
            cx.node.metrics.topics.of(slot).fetches += count;
            is_allowed
        });
    }
    if !skips {
        session.activate_all();
    }
    if !session.released.is_empty() {
        cx.fetch_sessions.remove_released(fetch.session);
    }
    cx.fetch_sessions.orphaned.extend(orphaned);
}

/// The result of an idle partition from this shard's cache. It is counted like a request to the owner.
#[inline]
pub(super) fn cached_result(
    cx: &mut Cx<'_>,
    fetch: &FetchWait,
    entry: &FetchEntry,
    params: &FetchParams,
) -> Option<FetchResult> {
    let key =
        entry.key.filter(|key| cx.node.stuck_shards.is_empty() && !may_redirect(cx.node, fetch.by, *key))?;
    let result = cx.fetch_sessions.idle.result(key, params)?;
    cx.node.metrics.topics.of(fetch.metrics_slot(entry.topic)).fetches += 1;
    cx.vote(cx.node.identity.owner(key), REQUEST_VOTES);
    cx.client.record_use(key, Access::Repeatable);
    Some(result)
}

/// Caches the snapshot of an idle partition's result, and makes the fetch wait for it.
#[inline]
pub fn on_result(
    cache: &mut IdleCache,
    partitions: &mut Partitions,
    fetch: &FetchWait,
    waiter: Requester,
    result: &FetchResult,
) {
    let waiter = (fetch.watch_below > 0).then_some(waiter);
    if result.idle.as_ref().is_some_and(|snapshot| !cache.insert(snapshot, waiter)) {
        partitions.fired.extend(waiter.map(Fired::Request));
    }
}

/// Whether the leader may name a preferred read replica (KIP-392). That depends on the progress of a
/// follower, which only the owner knows.
#[inline]
pub(super) fn may_redirect(node: &Node, by: FetchedBy, key: PartitionKey) -> bool {
    matches!(by, FetchedBy::Consumer { neighbour: Some(neighbour) } if may_redirect_to(node, neighbour, key))
}

#[inline(never)]
fn may_redirect_to(node: &Node, neighbour: BrokerId, key: PartitionKey) -> bool {
    let rack_of = |id| node.image.brokers.get(&id).and_then(|broker| broker.rack.as_deref());
    let (own, rack) = (node.identity.id, rack_of(neighbour));
    rack != rack_of(own)
        && node
            .image
            .partition(key.topic, key.partition)
            .is_some_and(|it| it.leader == own && it.replicas.iter().any(|id| rack_of(*id) == rack))
}

/// Adds a consumer's woken partition to the pending fetch of its session, and reads it while the idle cache
/// has its new records.
pub fn read_one(cx: &mut Cx<'_>, mut fetch: Box<FetchWait>, index: u32, key: PartitionKey) -> Outcome {
    let Some((slot, member)) = cx.fetch_sessions.get(fetch.session).and_then(|session| session.take(index))
    else {
        return proceed(cx, fetch);
    };
    let entry = add_entry(&mut fetch, slot, member, key, metrics_slot(cx.node.topic(key.topic)));
    fetch.is_unsorted = entry > 0;
    retry_partition(cx, fetch, entry)
}

/// Resumes a fetch at the end of a pass. That of a follower first reads its session's woken partitions.
pub fn on_pass_ended(cx: &mut Cx<'_>, mut fetch: Box<FetchWait>) -> Outcome {
    if fetch.session_watches
        && fetch.watch_below > 0
        && let Some(session) = cx.fetch_sessions.get(fetch.session)
        && session.pending == Some(cx.request)
    {
        let (mut woken, by_id) = (std::mem::take(&mut cx.scratch.woken), session.by_id);
        let defers = fetch.awaits_only_results(cx.now.mono);
        session.take_awake(|slot, member| {
            // A superseded fetch that returns records changes the member's rank, but not its index.
            let entry = fetch.entries.get(member.entry as usize);
            let Some(entry) = entry.filter(|it| it.session_slot.index == slot.index) else {
                let TopicRef { name, id } = &*member.topic;
                // For a deleted topic, the next sweep returns the error.
                if let Some(known) = if by_id { cx.node.topic(*id) } else { cx.node.topic_named(name) } {
                    let key = PartitionKey { topic: known.id, partition: PartitionIndex(member.partition) };
                    woken.push(add_entry(&mut fetch, slot, member, key, known.metrics_slot));
                }
                return true;
            };
            // Any other entry has a request in flight, or is read again by the next fetch.
            if entry.result.as_ref().is_some_and(|result| result.readiness == Readiness::Idle) {
                if defers {
                    return false;
                }
                fetch.reopen(member.entry);
                woken.push(member.entry);
            }
            true
        });
        woken.drain(..).for_each(|entry| fetch_partition(cx, &mut fetch, entry, false));
        cx.scratch.woken = woken;
    }
    proceed(cx, fetch)
}

/// Returns the index of the new entry.
fn add_entry(
    fetch: &mut FetchWait,
    slot: Slot,
    member: &mut CachedPartition,
    key: PartitionKey,
    metrics_slot: TopicSlot,
) -> u32 {
    let topic = fetch.topic(&member.topic.name, member.topic.id, metrics_slot);
    member.entry = fetch.entries.len() as u32;
    fetch.add_entry(topic, member.partition, member.position, Some(key), slot);
    fetch.missing += 1;
    member.entry
}

/// Ends the wait of a pending fetch.
pub fn expedite(cx: &mut Cx<'_>, mut fetch: Box<FetchWait>) -> Outcome {
    if std::mem::take(&mut fetch.timed) {
        cx.node.timers.remove(fetch.deadline, &Timer::Request(cx.request));
    }
    fetch.deadline = cx.now.mono;
    proceed(cx, fetch)
}

/// A follower's fetch without records stays pending, as in Kafka, even if it has a newer high watermark: a
/// response for that alone would double the fetches of a slow producer. With a replica selector (KIP-392),
/// consumers may read from the follower, so it gets the high watermark at once.
pub(super) fn park(cx: &mut Cx<'_>, fetch: Box<FetchWait>) -> Outcome {
    let is_needed = cx.node.selects_by_rack && fetch.entries.iter().any(FetchEntry::has_newer_hw);
    if is_needed && cx.now.mono < fetch.deadline { expedite(cx, fetch) } else { cx.wait(Wait::Fetch(fetch)) }
}

/// Whether the delta gives followers new partitions to fetch from broker `own`.
#[must_use]
pub fn leads_more(delta: &Delta, own: BrokerId) -> bool {
    delta.topics.iter().flat_map(|topic| &topic.partitions).any(|change| {
        let led = change.after.as_ref().filter(|after| after.leader == own && after.replicas.len() > 1);
        led.is_some_and(|after| {
            change.before.as_ref().is_none_or(|it| it.leader != own || it.replicas != after.replicas)
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The times of the sweeps in 20 s, while the metadata changes every 100 ms.
    fn sweeps_ms(partitions_count: usize) -> Vec<i64> {
        let mut session = FollowerSession::default();
        let is_sweep = |ms: &i64| {
            let now = Mono(0).after_ms(*ms);
            let is_due = session.sweep_at <= now;
            if is_due {
                session.schedule_sweep(now, partitions_count, 30_000);
            }
            session.sweep_soon(now);
            is_due
        };
        (0..20_000).step_by(100).filter(is_sweep).collect()
    }

    #[test]
    fn a_large_session_is_swept_less_often_but_four_times_per_replica_lag_time() {
        assert_eq!(sweeps_ms(5_000).len(), 40);
        assert_eq!(sweeps_ms(50_000), [0, 5_000, 10_000, 15_000]);
        assert_eq!(sweeps_ms(1_000_000), [0, 7_500, 15_000]);
    }
}
