//! The invariants by which no pending fetch misses a wake-up. The simulator checks them after every turn.
//!
//! `partitions/partition/shard_watches.rs` checks the first link: every change of a partition marks its
//! snapshot stale.

use protocol::PartitionIndex;

use super::session::SessionCache;
use super::wait::{CorruptionState, FetchWait};
use crate::api::waiting::{Wait, Waiting};
use crate::messages::fetch_session::{FetchScope, FetchSession};
use crate::messages::ids::{CoreId, PartitionKey, RequestRef, Requester, RequesterKind};
use crate::messages::partition::Readiness;
use crate::node::Node;
use crate::partitions::Partitions;

/// Each waiter belongs to a pending fetch or a session, and will be woken if its snapshot is stale.
pub fn waiters(node: &Node, sessions: &SessionCache, waiting: &Waiting) {
    let has_in_flight = node.identity.shared.stale_counts.has_in_flight(node.core);
    let mut of_sessions = 0;
    for (waiter, snapshot) in sessions.idle.waiters() {
        assert!(has_in_flight || !snapshot.is_stale(), "{waiter:?} has missed a wake-up by {snapshot:?}");
        if snapshot.is_stale()
            && let Some(mut indexes) = node.identity.shared.stale_counts.partition_indexes(node.core)
        {
            assert!(indexes.any(|it| it == snapshot.key.partition.0), "{snapshot:?} is not listed");
        }
        if let RequesterKind::Client { conn, sequence } = waiter.kind {
            assert!(waiting.watches(RequestRef { conn, sequence }, waiter.row), "{waiter:?} has leaked");
        } else {
            of_sessions += 1;
        }
    }
    let idle_count: usize = sessions.held().values().map(FetchSession::idle_count).sum();
    assert_eq!(of_sessions, idle_count, "each idle partition of a session has one waiter");
    assert!(sessions.orphaned.is_empty(), "a fetch has lost its session and still waits");
    assert!(waiting.woken_fetches.is_empty(), "a woken fetch has not resumed");
}

/// Each idle partition of a follower's session that this shard leads has a watch for that session.
pub fn followers(node: &Node, sessions: &SessionCache, waiting: &Waiting, partitions: &Partitions) {
    for (id, session) in sessions.held().iter().filter(|(_, it)| it.scope == Some(FetchScope::Follower)) {
        let entries = match session.pending.and_then(|request| waiting.get(request)) {
            Some(Wait::Fetch(fetch)) => &fetch.entries[..],
            _ => &[],
        };
        for (slot, member) in session.not_awake() {
            let entry = entries.get(member.entry as usize).filter(|entry| entry.session_slot == slot);
            let key = PartitionKey { topic: member.topic.id, partition: PartitionIndex(member.partition) };
            if entry.is_none_or(|it| it.result.as_ref().is_some_and(|it| it.readiness == Readiness::Idle))
                && node.topic(key.topic).is_some()
                && node.identity.shared.owners.assigned(key) == Some(node.core)
            {
                let watcher = Requester::of_session(node.core, *id, slot.index);
                assert!(partitions.table.is_watched_by(key, watcher), "{key:?} cannot wake session {id}");
            }
        }
    }
}

/// Each idle partition of a fetch that waits for records has a waiter, of the fetch or of its session.
pub fn pending(core: CoreId, sessions: &SessionCache, request: RequestRef, fetch: &FetchWait) {
    let has_read =
        fetch.awaits_disk() || fetch.entries.iter().any(|entry| entry.corruption != CorruptionState::None);
    if has_read || fetch.missing > 0 || fetch.wakes.watch_below == 0 {
        return;
    }
    for entry in &fetch.entries {
        if let Some(snapshot) = entry.result.as_ref().and_then(|result| result.idle.as_ref()) {
            let waiter = Requester::row_of(core, request, entry.id);
            assert!(sessions.idle.has_waiter(snapshot.key, waiter), "{snapshot:?} cannot wake {request:?}");
        }
    }
    // A follower learns of a deleted partition in its next sweep.
    if let Some(session) = sessions.held().get(&fetch.session.id)
        && session.pending == Some(request)
        && !fetch.is_from_follower()
    {
        let covered = fetch.entries.len() + session.idle_count();
        assert_eq!(covered, session.len(), "{request:?} skips only idle partitions");
    }
}
