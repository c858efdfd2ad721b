//! The share sessions of a broker (KIP-932): one per group and member, with its epoch and its partitions.
//!
//! Shard 0 opens, changes and closes them all, so a request may come on any connection of any shard. Other
//! requests only advance the [`SharedSession`] that their connection remembers. A session ends when its
//! client closes it or when the connection that opened it closes. Whether the member belongs to the group is
//! not checked, as in Kafka.
//!
//! Invariant: the sessions, and the partitions in all of them together, are bounded, and one group cannot
//! exhaust either limit at the expense of other groups.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use protocol::{ErrorCode, Map};

use crate::messages::ids::PartitionKey;
use crate::messages::share::{ConnectionTag, SessionRequest, SessionState, SessionUpdate};
use crate::messages::share_session::{Holder, ShardStatus, SharedSession, next_epoch};

/// About 40 MB.
const ALL_PARTITIONS_COUNT_MAX: usize = 2_000_000;
const GROUP_PARTITIONS_COUNT_MAX: usize = ALL_PARTITIONS_COUNT_MAX / 2;
/// Every ShareFetch walks the partitions of its session.
const SESSION_PARTITIONS_COUNT_MAX: usize = 50_000;

#[derive(Default)]
pub struct Sessions {
    /// By group, then member. No group is empty.
    groups: Map<Arc<str>, Map<Arc<str>, Session>>,
    pub count: usize,
    pub partitions_count: usize,
    last_holder: u64,
    last_generation: u64,
    requests_count: Arc<AtomicU64>,
}

struct Session {
    connection: ConnectionTag,
    shared: Arc<SharedSession>,
}

/// A session that has ended.
pub struct Closed {
    pub group: Arc<str>,
    pub holder: Holder,
    pub is_last: bool,
}

impl Sessions {
    /// Opens or continues the session of a request. A rejected request changes nothing.
    pub fn handle(
        &mut self,
        request: SessionRequest,
        count_max: usize,
        shards_count: u16,
        lock_duration_ms: i32,
    ) -> Result<SessionState, ErrorCode> {
        let SessionRequest { group, member, epoch, connection, update } = request;
        let known = self.groups.get(&group).and_then(|members| members.get(&member));
        match known {
            _ if epoch == 0 && update.is_none() => return Err(ErrorCode::InvalidShareSessionEpoch),
            None if epoch != 0 => return Err(ErrorCode::ShareSessionNotFound),
            None if self.count >= count_max => return Err(ErrorCode::ShareSessionLimitReached),
            Some(session) if ![0, -1, session.shared.epoch.load(SeqCst)].contains(&epoch) => {
                return Err(ErrorCode::InvalidShareSessionEpoch);
            }
            _ => {}
        }
        let before = known.map_or_default(|session| Arc::clone(&session.shared.partitions));
        let before_count = before.len();
        let others_count = self.partitions_count - before.len();
        let (partitions, added) = match &update {
            Some(update) if epoch == 0 => (update.wanted.as_slice().into(), update.wanted.clone()),
            Some(update) if epoch > 0 => apply(before, update),
            _ => (before, Vec::new()),
        };
        if partitions.len() > SESSION_PARTITIONS_COUNT_MAX.min(ALL_PARTITIONS_COUNT_MAX - others_count) {
            return Err(ErrorCode::ShareSessionLimitReached);
        }
        if partitions.len() > before_count && others_count + partitions.len() > GROUP_PARTITIONS_COUNT_MAX {
            let sessions = self.groups.get(&group).into_iter().flat_map(Map::values);
            let group_count: usize = sessions.map(|session| session.shared.partitions.len()).sum();
            if group_count - before_count + partitions.len() > GROUP_PARTITIONS_COUNT_MAX {
                return Err(ErrorCode::ShareSessionLimitReached);
            }
        }
        // A request on another shard may have taken the epoch since the check above.
        match known.map(|session| &session.shared) {
            Some(shared) if epoch == 0 => shared.retire(),
            Some(shared) if Arc::ptr_eq(&shared.partitions, &partitions) => {
                if epoch > 0 && !shared.advance(epoch) {
                    return Err(ErrorCode::InvalidShareSessionEpoch);
                }
                let fetch_count = shared.count_request(update.is_some());
                return Ok(SessionState { shared: Arc::clone(shared), added, fetch_count, lock_duration_ms });
            }
            Some(shared) if !shared.retire_at(epoch) => return Err(ErrorCode::InvalidShareSessionEpoch),
            Some(_) => {}
            None => (self.count, self.last_holder) = (self.count + 1, self.last_holder + 1),
        }
        self.partitions_count = others_count + partitions.len();
        self.last_generation += 1;
        let continued = known.filter(|_| epoch != 0);
        let shared = Arc::new(SharedSession {
            group: Arc::clone(&group),
            member: Arc::clone(&member),
            // A session that is opened again keeps its holder, and so its locks.
            holder: known.map_or(Holder(self.last_holder), |it| it.shared.holder),
            generation: known
                .filter(|_| added.is_empty())
                .map_or(self.last_generation, |it| it.shared.generation),
            partitions,
            epoch: next_epoch(epoch).into(),
            fetch_count: continued.map_or(0, |it| it.shared.fetch_count.load(Relaxed)).into(),
            requests_count: Arc::clone(&self.requests_count),
            used_at: 0.into(),
            has_waiter: false.into(),
            shards: (0..shards_count).map(|_| ShardStatus::default()).collect(),
        });
        let connection = continued.map_or(connection, |it| it.connection);
        self.groups
            .entry(group)
            .or_default()
            .insert(member, Session { connection, shared: Arc::clone(&shared) });
        Ok(SessionState { fetch_count: shared.count_request(true), shared, added, lock_duration_ms })
    }

    /// Makes room for a new session of a group with fewer than `members_max`, at the cost of a group that has
    /// more sessions than it can have members. That group loses its least recently used one.
    pub fn evict_for(&mut self, request: &SessionRequest, members_max: usize) -> Option<Closed> {
        let own = self.groups.get(&request.group);
        if request.update.is_none()
            || own.is_some_and(|it| it.len() >= members_max || it.contains_key(&request.member))
        {
            return None;
        }
        let oversized = self.groups.iter().filter(|(_, members)| members.len() > members_max);
        let (group, members) = oversized.max_by_key(|(group, members)| (members.len(), *group))?;
        let (member, _) = members.iter().min_by_key(|(_, session)| session.shared.used_at.load(Relaxed))?;
        let group = Arc::clone(group);
        let member = Arc::clone(member);
        self.close(group, &member)
    }

    pub fn close(&mut self, group: Arc<str>, member: &str) -> Option<Closed> {
        let members = self.groups.get_mut(&group)?;
        let session = members.remove(member)?.shared;
        session.retire();
        let is_last = members.is_empty();
        if is_last {
            self.groups.remove(&group);
        }
        self.count -= 1;
        self.partitions_count -= session.partitions.len();
        Some(Closed { group, holder: session.holder, is_last })
    }

    /// Closes the sessions that a connection has opened.
    pub fn disconnect(&mut self, connection: ConnectionTag) -> Vec<Closed> {
        let mut opened = Vec::new();
        for (group, members) in &self.groups {
            let members = members.iter().filter(|(_, session)| session.connection == connection);
            opened.extend(members.map(|(member, _)| (Arc::clone(group), Arc::clone(member))));
        }
        opened.into_iter().filter_map(|(group, member)| self.close(group, &member)).collect()
    }
}

/// The partitions after an incremental request, and those that it has added. A partition that is in both
/// lists is forgotten.
fn apply(before: Arc<[PartitionKey]>, update: &SessionUpdate) -> (Arc<[PartitionKey]>, Vec<PartitionKey>) {
    let is_kept = |key: &PartitionKey| update.forgotten.binary_search(key).is_err();
    let is_new = |key: &PartitionKey| before.binary_search(key).is_err();
    let added: Vec<PartitionKey> = update.wanted.iter().copied().filter(is_new).filter(is_kept).collect();
    if added.is_empty() && update.forgotten.iter().all(is_new) {
        return (before, added);
    }
    let mut after: Vec<PartitionKey> = before.iter().chain(&added).copied().filter(is_kept).collect();
    after.sort();
    (after.into(), added)
}

#[cfg(test)]
mod tests {
    use protocol::{PartitionIndex, Uuid};

    use super::*;

    #[test]
    fn share_session_partitions_are_bounded_per_group_and_per_broker() {
        let key = |index| PartitionKey { topic: Uuid::ZERO, partition: PartitionIndex(index) };
        let keys = Vec::from_iter((0..50_000).map(key));
        let open = |sessions: &mut Sessions, group: &str, member: usize, count: usize| {
            let update = Some(SessionUpdate { wanted: keys[..count].to_vec(), forgotten: Vec::new() });
            let group = group.into();
            let member = member.to_string().into();
            let request = SessionRequest { group, member, epoch: 0, connection: ConnectionTag(0), update };
            sessions.handle(request, 100, 1, 0).err()
        };
        let mut sessions = Sessions::default();
        let rejected = Some(ErrorCode::ShareSessionLimitReached);
        for group in ["g", "h"] {
            for member in 0..20 {
                assert_eq!(open(&mut sessions, group, member, keys.len()), None);
            }
            assert_eq!(open(&mut sessions, group, 20, 1), rejected);
            assert_eq!(open(&mut sessions, group, 0, keys.len()), None, "a session may be opened again");
        }
        assert_eq!(open(&mut sessions, "i", 0, 1), rejected);
        assert_eq!((sessions.count, sessions.partitions_count), (40, ALL_PARTITIONS_COUNT_MAX));
        sessions.close("g".into(), "0");
        assert_eq!(open(&mut sessions, "h", 20, 1), rejected);
        assert_eq!(open(&mut sessions, "i", 0, keys.len()), None);
    }
}
