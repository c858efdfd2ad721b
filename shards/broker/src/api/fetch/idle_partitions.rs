//! Makes the cost of a fetch depend on the partitions that changed, not on the size of its session.
//!
//! A partition is *idle* once a session's fetch has reached its end. Later fetches skip it until it changes
//! or the client names it; a pending fetch then gains an entry for it. A fetch in another `FetchScope` reads
//! all partitions. A consumer's session waits in the shard's `idle_cache`. A follower's session has a watch
//! on the partition's owner, which outlives the fetch and is never cancelled (`followers`).
//!
//! Invariant: a partition is idle only on the shard that holds its session, and only while it has a waiter
//! or a watch.

use protocol::BrokerId;
use protocol::enums::{AclOperation, ResourceType};

use super::entries::metrics_slot;
use super::idle_cache::IdleCache;
use super::wait::{FetchEntry, FetchWait};
use super::{proceed, retry_partition};
use crate::api::{Cx, Outcome};
use crate::messages::fetch_session::{CachedPartition, FetchScope, Slot};
use crate::messages::ids::{PartitionKey, Requester};
use crate::messages::partition::{FetchParams, FetchResult, FetchedBy};
use crate::messages::timer::Timer;
use crate::messages::usage::Access;
use crate::metrics::TopicSlot;
use crate::node::Node;
use crate::node::moves::REQUEST_VOTES;
use crate::partitions::Partitions;
use crate::partitions::partition::reads::Fired;

/// Starts a fetch in its session. Unless it skips the idle partitions, all are awake afterwards.
pub(super) fn begin(cx: &mut Cx<'_>, fetch: &mut FetchWait, may_skip: bool) {
    let is_held = cx.fetch_sessions.holds(fetch.session.id);
    let Some(session) = cx.fetch_sessions.get(fetch.session.id) else { return };
    if !is_held {
        return session.make_all_awake();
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
    // A previous fetch that is still pending has not recorded which partitions stay awake.
    let superseded = session.pending.replace(cx.request);
    let orphaned = superseded.filter(|_| session.wakes_its_fetch());
    let mut skips = may_skip && superseded.is_none() && scope.is_some() && session.scope == scope;
    // A stuck shard cannot mark its snapshots stale, so their readers would never learn of the new leader.
    skips &= cx.node.stuck_shards.is_empty();
    session.scope = scope;
    fetch.session.holds_watches = scope == Some(FetchScope::Follower);
    if let Some(follower_state) = &mut session.follower_state {
        skips &= cx.now.mono < follower_state.sweep_at || !fetch.pipelining.has_arrival();
        if !skips && fetch.pipelining.has_arrival() {
            let lag_ms_max = cx.node.identity.config.fixed.replica_lag_time_max_ms;
            follower_state.schedule_sweep(cx.now.mono, session.members.len(), lag_ms_max);
        }
    } else if skips {
        // The client may already know of a change whose notification is still in flight.
        if cx.node.identity.shared.stale_counts.has_in_flight(cx.node.core) {
            session.make_stale_awake(cx.node.identity.shared.stale_counts.partition_indexes(cx.node.core));
        }
        // Skipped partitions are authorized and counted like the others.
        skips = session.idle_topics.values().all(|(topic, count)| {
            let known =
                if session.by_id { cx.node.topic(topic.id) } else { cx.node.topic_named(&topic.name) };
            let known = known
                .filter(|it| cx.client.allows(cx.node, AclOperation::Read, ResourceType::Topic, &it.name));
            let slot = metrics_slot(known);
            let is_allowed = known.is_some();
            cx.node.metrics.topics.of(slot).fetches += count;
            is_allowed
        });
    }
    if !skips {
        session.make_all_awake();
    }
    if !session.released.is_empty() {
        cx.fetch_sessions.remove_released(fetch.session.id);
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
    let waiter = (fetch.wakes.watch_below > 0).then_some(waiter);
    if result.idle.as_ref().is_some_and(|snapshot| !cache.insert(snapshot, waiter)) {
        partitions.table.fired.extend(waiter.map(Fired::Request));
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
    let own = node.identity.id;
    let rack = rack_of(neighbour);
    rack != rack_of(own)
        && node
            .image
            .partition(key.topic, key.partition)
            .is_some_and(|it| it.leader == own && it.replicas.iter().any(|id| rack_of(*id) == rack))
}

/// Adds a consumer's awake partition to the pending fetch of its session, and reads it while the idle cache
/// has its new records.
pub fn read_one(cx: &mut Cx<'_>, mut fetch: Box<FetchWait>, index: u32, key: PartitionKey) -> Outcome {
    let Some((slot, member)) =
        cx.fetch_sessions.get(fetch.session.id).and_then(|session| session.take(index))
    else {
        return proceed(cx, fetch);
    };
    let entry = add_entry(&mut fetch, slot, member, key, metrics_slot(cx.node.topic(key.topic)));
    fetch.order.is_unsorted = entry > 0;
    retry_partition(cx, fetch, entry)
}

/// Returns the index of the new entry.
pub(super) fn add_entry(
    fetch: &mut FetchWait,
    slot: Slot,
    member: &mut CachedPartition,
    key: PartitionKey,
    metrics_slot: TopicSlot,
) -> u32 {
    let topic = fetch.topic(&member.topic.name, member.topic.id, metrics_slot);
    member.entry = fetch.entries.len() as u32;
    let position = member.read_position(fetch.pipelining.is_on());
    fetch.add_entry(topic, member.partition, position, Some(key), slot);
    fetch.missing += 1;
    member.entry
}

/// Ends the wait of a pending fetch.
pub fn expedite(cx: &mut Cx<'_>, mut fetch: Box<FetchWait>) -> Outcome {
    if std::mem::take(&mut fetch.wakes.has_timer) {
        cx.node.timers.remove(fetch.deadline, &Timer::Request(cx.request));
    }
    fetch.deadline = cx.now.mono;
    proceed(cx, fetch)
}
