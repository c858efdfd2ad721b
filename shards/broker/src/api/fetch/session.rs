//! The cache of incremental fetch sessions (KIP-227), which keep a client's partitions between its requests.
//!
//! The low bits of a session id name its home shard, since a client may continue a session on another
//! connection. A session moves with its connection and returns home when that closes; until then other
//! connections do not find it. A pending fetch completes at once if it loses its session. The rules are those
//! of Kafka's `FetchManager` and `FetchSessionCache`:
//! - Epoch 0 closes the named session, if any, and opens a new one. Epoch -1 closes it and fetches without a
//!   session.
//! - Any other epoch must be the next one (INVALID_FETCH_SESSION_EPOCH) of an existing session
//!   (FETCH_SESSION_ID_NOT_FOUND), and must not switch between topic names and ids
//!   (FETCH_SESSION_TOPIC_ID_ERROR).
//! - A response omits unchanged partitions. Partitions that returned records move to the end, so that none
//!   starves.
//! - The number of sessions is bounded. A new session evicts a stale or a smaller one, or is not created. A
//!   follower's session counts as larger than any consumer's.
//!
//! Unlike Kafka, the cache also bounds the memory of a shard's sessions, since many sessions may each be at
//! the limit of partitions (`admission`). A follower has one session per shard, so each follower session
//! counts as one cache slot divided by the number of shards.
//!
//! Connections gather on the shards of busy partitions, so a shard may use the slots that others leave free.
//! It always has its equal share, since it cannot evict their stale sessions. The node thus holds fewer than
//! twice `max.incremental.fetch.session.cache.slots`, plus rounding.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use protocol::{ErrorCode, Map, Mono, Rng};

use super::idle_cache::IdleCache;
use crate::messages::fetch_session::{FetchSession, FollowerSession};
use crate::messages::ids::{CoreId, RequestRef, Requester};

/// A session unused for this long may be replaced (`min.incremental.fetch.session.eviction.ms`).
pub const EVICTION_MS: i64 = 120_000;

/// The memory budget of a shard's sessions: 80,000 partitions of as many topics, or 140,000 of a few.
pub const SESSIONS_SIZE_MAX: usize = 24 << 20;

/// How long a search that has found nothing to evict stands for later ones. A session may shrink meanwhile.
const NO_VICTIM_MS: i64 = 100;

/// The sessions that a core holds.
pub struct SessionCache {
    sessions: Map<i32, FetchSession>,
    /// Sessions of other cores, here for one request.
    borrowed: Map<i32, FetchSession>,
    /// This shard's equal share of `node_capacity`.
    capacity: usize,
    node_capacity: usize,
    /// The `sessions` of all shards.
    node_count: Arc<AtomicUsize>,
    core: u16,
    cores: u16,
    core_bits: u32,
    rng: Rng,
    /// What the last search for a victim has found, until a session leaves.
    no_victim: Option<NoVictim>,
    /// The count of evicted sessions, for the metric.
    pub evictions: u64,
    /// The count of fetches above `max.partitions.per.fetch.session`, for the metric.
    pub limit_excesses: u64,
    /// Until this time, follower fetches have a shortened wait (`followers`).
    pub expedited_until: Mono,
    pub idle: IdleCache,
    /// Pending fetches that have lost their session. Its idle partitions cannot wake them, so they complete.
    pub orphaned: Vec<RequestRef>,
}

/// The cache has no room for such a session. Clients without a session ask again with every fetch, and a
/// search visits all sessions.
#[derive(Clone, Copy)]
struct NoVictim {
    weight_max: usize,
    size_min: usize,
    /// Whether the slots were the limit, and not the memory.
    is_full: bool,
    until: Mono,
}

/// The kind of fetch that a request's session id and epoch select.
#[derive(Debug, PartialEq, Eq)]
pub enum Opening {
    /// A full fetch without a session.
    Sessionless,
    /// A full fetch that may create a session.
    Full,
    /// Like `Full`, and a job has built the session (`new_session`).
    Built,
    /// A fetch of the session's partitions, after the request has updated them.
    Incremental(i32),
    /// Like `Incremental`, after steps have added partitions to the session (`listed`).
    Grown(i32),
    /// The request fails with this top-level error.
    Error(ErrorCode),
}

impl SessionCache {
    /// The cache of `core` out of `cores`, which together have `node_capacity` slots and share `node_count`.
    #[must_use]
    pub fn new(node_capacity: usize, node_count: Arc<AtomicUsize>, core: u16, cores: u16, rng: Rng) -> Self {
        let core_bits = u32::from(cores.max(1)).next_power_of_two().trailing_zeros();
        Self {
            sessions: Map::default(),
            borrowed: Map::default(),
            capacity: node_capacity.div_ceil(usize::from(cores.max(1))),
            node_capacity,
            node_count,
            core,
            cores: cores.max(1),
            core_bits,
            rng,
            no_victim: None,
            evictions: 0,
            limit_excesses: 0,
            expedited_until: Mono(0),
            idle: IdleCache::default(),
            orphaned: Vec::new(),
        }
    }

    /// The home shard of the session of this id.
    #[must_use]
    pub fn core_of(&self, id: i32) -> u16 {
        (id as u32 & ((1 << self.core_bits) - 1)) as u16
    }

    /// Validates a request's session id and epoch, and advances or closes the session.
    #[inline]
    pub fn open(&mut self, id: i32, epoch: i32, by_id: bool, now: Mono) -> Opening {
        if epoch == 0 || epoch == -1 {
            if id != 0 {
                self.detach(id);
            }
            return if epoch == 0 { Opening::Full } else { Opening::Sessionless };
        }
        let Some(session) = self.sessions.get_mut(&id) else {
            return Opening::Error(ErrorCode::FetchSessionIdNotFound);
        };
        if session.epoch != epoch {
            return Opening::Error(ErrorCode::InvalidFetchSessionEpoch);
        }
        if session.by_id != by_id {
            return Opening::Error(ErrorCode::FetchSessionTopicIdError);
        }
        session.epoch = if session.epoch == i32::MAX { 1 } else { session.epoch + 1 };
        session.used = now;
        Opening::Incremental(id)
    }

    /// The session of this id, held or borrowed.
    pub fn get(&mut self, id: i32) -> Option<&mut FetchSession> {
        match self.sessions.get_mut(&id) {
            None => self.borrowed.get_mut(&id),
            held => held,
        }
    }

    /// Whether the session is here for more than one request.
    #[must_use]
    pub fn holds(&self, id: i32) -> bool {
        self.sessions.contains_key(&id)
    }

    /// Removes a session that is sent to another shard, unless another connection has a fetch pending in it,
    /// or is updating it.
    pub fn take(&mut self, id: i32) -> Option<FetchSession> {
        self.sessions.get(&id).filter(|session| session.pending.is_none() && session.epoch >= 0)?;
        self.detach(id)
    }

    /// Like [`Self::get`], with the cache that has the session's waiters.
    pub fn get_with_idle(&mut self, id: i32) -> Option<(&mut FetchSession, &mut IdleCache)> {
        Some((self.sessions.get_mut(&id).or_else(|| self.borrowed.get_mut(&id))?, &mut self.idle))
    }

    /// Removes the waiters of the session's partitions that are no longer idle.
    pub fn remove_released(&mut self, id: i32) {
        let Some(session) = self.sessions.get_mut(&id) else { return };
        for (key, index) in std::mem::take(&mut session.released) {
            self.idle.remove_waiter(key, Requester::of_session(CoreId(self.core), id, index));
        }
    }

    /// A fetch has ended without recording its results, so the next one reads all partitions.
    pub fn abandon(&mut self, id: i32, request: RequestRef) {
        if let Some(session) = self.get(id).filter(|session| session.pending == Some(request)) {
            session.pending = None;
            session.scope = None;
        }
    }

    /// The sessions that may have idle partitions.
    #[must_use]
    pub fn held(&self) -> &Map<i32, FetchSession> {
        &self.sessions
    }

    /// Removes a session and its waiters.
    fn detach(&mut self, id: i32) -> Option<FetchSession> {
        let session = self.sessions.get_mut(&id)?;
        self.orphaned.extend(session.pending.take().filter(|_| session.wakes_its_fetch()));
        session.scope = None;
        session.make_all_awake();
        self.remove_released(id);
        self.no_victim = None;
        self.node_count.fetch_sub(1, Relaxed);
        self.sessions.remove(&id)
    }

    /// Caches the session of a connection that has moved here, evicting as for a new one. Returns it if the
    /// cache is full.
    pub fn adopt(&mut self, id: i32, session: FetchSession, now: Mono) -> Option<FetchSession> {
        if self.evict_for(session.weight(), session.size(), now).is_none() {
            return Some(session);
        }
        self.on_returned(id, session);
        None
    }

    /// Validates and advances a session, then removes it so that another shard can use it for one request.
    pub fn lend(&mut self, id: i32, epoch: i32, by_id: bool, now: Mono) -> Result<FetchSession, ErrorCode> {
        match self.open(id, epoch, by_id, now) {
            Opening::Incremental(id) => self.detach(id).ok_or(ErrorCode::FetchSessionIdNotFound),
            Opening::Error(code) => Err(code),
            Opening::Full | Opening::Built | Opening::Grown(_) | Opening::Sessionless => {
                Err(ErrorCode::InvalidFetchSessionEpoch)
            }
        }
    }

    /// Holds another shard's session for one request.
    pub fn borrow(&mut self, id: i32, session: FetchSession) {
        self.borrowed.insert(id, session);
    }

    /// Removes a borrowed session after its request. Returns `None` if the session is local or was closed.
    pub fn give_back(&mut self, id: i32) -> Option<FetchSession> {
        // Every fetch calls this and few have borrowed a session, so the hash lookup is skipped.
        if self.borrowed.is_empty() {
            return None;
        }
        self.borrowed.remove(&id)
    }

    /// Caches a session that another shard has returned.
    pub fn on_returned(&mut self, id: i32, mut session: FetchSession) {
        if let Some(follower_state) = &mut session.follower_state {
            **follower_state = FollowerSession::default();
        }
        // A new session may have drawn the same id meanwhile.
        self.detach(id);
        self.node_count.fetch_add(1, Relaxed);
        self.sessions.insert(id, session);
    }

    /// Shortens the wait of follower fetches until `until`. Returns the pending ones.
    pub fn expedite(&mut self, until: Mono) -> Vec<RequestRef> {
        self.expedited_until = until;
        let mut parked: Vec<_> =
            self.sessions.values().filter_map(|it| it.follower_state.as_ref().and(it.pending)).collect();
        parked.sort_unstable_by_key(|request| request.conn);
        parked
    }

    /// Schedules early sweeps after a metadata change, which may make a follower eligible for an ISR.
    pub fn sweep_soon(&mut self, now: Mono) {
        for session in self.sessions.values_mut() {
            match &mut session.follower_state {
                Some(follower_state) => follower_state.sweep_soon(now),
                // A consumer may have a new preferred read replica.
                None => session.scope = None,
            }
        }
    }

    pub fn remove(&mut self, id: i32) {
        self.detach(id);
        self.borrowed.remove(&id);
    }

    /// Creates a session for `count` partitions and `size` bytes, evicting others if needed. Returns `None`
    /// if the cache is full and no session may be evicted.
    pub fn create(
        &mut self,
        by_id: bool,
        count: usize,
        size: usize,
        now: Mono,
    ) -> Option<(i32, &mut FetchSession)> {
        self.evict_for(count, size, now)?;
        let id = loop {
            let random = self.rng.next_u64() as i32 & i32::MAX;
            let id = (random >> self.core_bits << self.core_bits) | i32::from(self.core);
            if id != 0 && !self.sessions.contains_key(&id) {
                break id;
            }
        };
        self.node_count.fetch_add(1, Relaxed);
        Some((id, self.sessions.entry(id).or_insert_with(|| FetchSession::new(by_id, now))))
    }

    /// Whether all slots are taken.
    fn is_full(&self) -> bool {
        if self.node_count.load(Relaxed) < self.node_capacity {
            return false;
        }
        let followers_count =
            self.sessions.values().filter(|session| session.follower_state.is_some()).count();
        self.sessions.len() - followers_count + followers_count / usize::from(self.cores) >= self.capacity
    }

    fn evict_for(&mut self, count: usize, size: usize, now: Mono) -> Option<()> {
        if self.capacity == 0 || size > SESSIONS_SIZE_MAX {
            return None;
        }
        let has_free_slot = self.node_count.load(Relaxed) < self.node_capacity;
        if self.no_victim.is_some_and(|it| {
            now < it.until && count <= it.weight_max && size >= it.size_min && !(it.is_full && has_free_slot)
        }) {
            return None;
        }
        while self.is_full() || self.size() + size > SESSIONS_SIZE_MAX {
            let (oldest, session) = self.sessions.iter().min_by_key(|(id, s)| (s.used, **id))?;
            let stale = now.since(session.used).as_millis() as i64 > EVICTION_MS;
            let until = session.used.after_ms(EVICTION_MS).min(now.after_ms(NO_VICTIM_MS));
            let victim = if stale {
                *oldest
            } else {
                let (smallest, session) = self.sessions.iter().min_by_key(|(id, s)| (s.weight(), **id))?;
                // Only a follower may evict active sessions to free memory.
                let is_full = self.is_full();
                if session.weight() >= count || (!is_full && count != usize::MAX) {
                    let weight_max = session.weight().max(count);
                    let size_min = if is_full { 0 } else { size };
                    self.no_victim = Some(NoVictim { weight_max, size_min, is_full, until });
                    return None;
                }
                *smallest
            };
            self.detach(victim);
            self.evictions += 1;
        }
        Some(())
    }

    /// The count of cached partitions in all sessions.
    #[must_use]
    pub fn partitions(&self) -> usize {
        self.sessions.values().chain(self.borrowed.values()).map(FetchSession::len).sum()
    }

    fn size(&self) -> usize {
        self.sessions.values().chain(self.borrowed.values()).map(FetchSession::size).sum()
    }

    /// Whether the sessions exceed their memory budget.
    #[must_use]
    pub fn is_overfull(&self) -> bool {
        self.size() > SESSIONS_SIZE_MAX
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.sessions.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.sessions.is_empty()
    }
}

#[cfg(test)]
pub mod tests {
    use std::sync::Arc;

    use protocol::{LeaderEpoch, Offset, Uuid};

    use super::*;
    use crate::messages::fetch_session::{
        CACHED_PARTITION_SIZE, FetchPosition, SentPartition, Slot, TopicRef, session_size,
    };
    use crate::messages::ids::ConnId;

    fn topic(name: &str) -> TopicRef {
        TopicRef { name: name.into(), id: Uuid::ZERO }
    }

    pub const WANTED: FetchPosition = FetchPosition {
        offset: Offset(0),
        max_bytes: 1,
        leader_epoch: LeaderEpoch::NONE,
        last_fetched_epoch: LeaderEpoch::NONE,
        log_start: Offset(-1),
        hw: Offset(i64::MAX),
        is_ahead: false,
    };

    fn sent(hw: i64, records: u32) -> SentPartition {
        SentPartition {
            error: ErrorCode::None,
            hw: Offset(hw),
            log_start: Offset(0),
            records,
            is_urgent: false,
        }
    }

    fn awake(session: &mut FetchSession) -> Vec<(Slot, String)> {
        let mut found = Vec::new();
        session.take_awake(|slot, member| {
            found.push((slot, member.topic.name.to_string()));
            true
        });
        found
    }

    fn read(session: &mut FetchSession) -> Vec<(Slot, String)> {
        session.make_all_awake();
        awake(session)
    }

    #[test]
    fn incremental_fetch_omits_unchanged_partitions_and_rotates_the_others() {
        let mut cache = SessionCache::new(10, Arc::default(), 0, 1, Rng::new(1));
        let (_, session) = cache.create(false, 2, 0, Mono(0)).expect("the cache has capacity");
        session.update_partitions(topic("a"), [(0, WANTED)].into_iter());
        session.update_partitions(topic("b"), [(0, WANTED)].into_iter());
        let [(a, _), (b, _)] = read(session)[..] else { panic!("both are read") };
        assert_eq!(session.record_result(a, sent(5, 10)), Some(true));
        assert_eq!(session.record_result(b, sent(5, 0)), Some(true), "the first response includes all");
        assert_eq!(Vec::from_iter(read(session).into_iter().map(|(_, name)| name)), ["b", "a"]);
        assert_eq!(session.record_result(a, sent(5, 0)), None, "a superseded fetch records nothing");
        assert_eq!(session.record_result(b, sent(5, 0)), Some(false));
        assert_eq!(session.record_result(b, sent(6, 0)), Some(true), "a new high watermark is included");
    }

    #[test]
    fn forgetting_a_partition_wakes_only_the_one_that_takes_its_index() {
        let mut session = FetchSession::new(false, Mono(0));
        for name in ["a", "b", "c", "d"] {
            session.update_partitions(topic(name), [(0, WANTED)].into_iter());
        }
        let before = read(&mut session);
        session.forget(&topic("b"), 0..1);
        assert_eq!(Vec::from_iter(awake(&mut session).into_iter().map(|(_, name)| name)), ["d"]);
        let recorded = before.iter().map(|(slot, _)| session.record_result(*slot, sent(0, 0)).is_some());
        assert_eq!(Vec::from_iter(recorded), [true, false, true, false]);
        session.update_partitions(topic("d"), [(0, WANTED)].into_iter());
        assert_eq!(Vec::from_iter(read(&mut session).into_iter().map(|(_, name)| name)), ["a", "c", "d"]);
    }

    /// Each wake-up scans all entries of the fetch.
    #[test]
    fn watches_wake_a_followers_fetch_once_after_it_has_forgotten_partitions() {
        let mut session = FetchSession::new(false, Mono(0));
        session.update_partitions(topic("a"), (0..4).map(|partition| (partition, WANTED)));
        session.forget(&topic("a"), 0..2);
        read(&mut session);
        session.pending = Some(RequestRef { conn: ConnId(1), sequence: 0 });
        let wakes = [3, 2, 1, 0].map(|index| session.on_watch_fired(index).is_some());
        assert_eq!(wakes, [false, false, true, false]);
    }

    #[test]
    fn incremental_fetch_includes_a_partition_after_its_error() {
        let mut cache = SessionCache::new(10, Arc::default(), 0, 1, Rng::new(1));
        let (_, session) = cache.create(false, 1, 0, Mono(0)).expect("the cache has capacity");
        session.update_partitions(topic("a"), [(0, WANTED)].into_iter());
        let failed = SentPartition { error: ErrorCode::NotLeaderOrFollower, ..sent(-1, 0) };
        let slot = read(session)[0].0;
        let included = [failed, failed, sent(-1, 0), sent(-1, 0)].map(|it| session.record_result(slot, it));
        assert_eq!(included, [true, true, true, false].map(Some));
    }

    #[test]
    fn fetch_session_validates_its_id_and_epoch() {
        let mut cache = SessionCache::new(10, Arc::default(), 2, 3, Rng::new(1));
        let (id, _) = cache.create(true, 1, 0, Mono(0)).expect("the cache has capacity");
        assert_eq!(cache.core_of(id), 2);
        assert_eq!(cache.open(id, 1, true, Mono(1)), Opening::Incremental(id));
        assert_eq!(cache.open(id, 1, true, Mono(1)), Opening::Error(ErrorCode::InvalidFetchSessionEpoch));
        assert_eq!(cache.open(id, 2, false, Mono(1)), Opening::Error(ErrorCode::FetchSessionTopicIdError));
        assert_eq!(cache.open(id, -1, true, Mono(1)), Opening::Sessionless);
        assert_eq!(cache.open(id, 2, true, Mono(1)), Opening::Error(ErrorCode::FetchSessionIdNotFound));
    }

    #[test]
    fn borrowed_fetch_session_continues_on_its_home_shard() {
        let mut home = SessionCache::new(10, Arc::default(), 0, 2, Rng::new(1));
        let mut away = SessionCache::new(10, Arc::default(), 1, 2, Rng::new(2));
        let (id, session) = home.create(true, 1, 0, Mono(0)).expect("the cache has capacity");
        session.update_partitions(topic("a"), [(0, WANTED)].into_iter());
        assert!(matches!(home.lend(id, 7, true, Mono(1)), Err(ErrorCode::InvalidFetchSessionEpoch)));
        let session = home.lend(id, 1, true, Mono(1)).expect("the epoch is right");
        away.borrow(id, session);
        assert_eq!(away.get(id).map(|session| session.len()), Some(1));
        home.on_returned(id, away.give_back(id).expect("it was borrowed"));
        assert_eq!(home.open(id, 2, true, Mono(2)), Opening::Incremental(id));
    }

    #[test]
    fn full_fetch_session_cache_evicts_only_smaller_or_stale_sessions() {
        let mut cache = SessionCache::new(1, Arc::default(), 0, 1, Rng::new(1));
        let (_, session) = cache.create(false, 2, 0, Mono(0)).expect("the cache has capacity");
        session.update_partitions(topic("a"), [(0, WANTED)].into_iter());
        session.update_partitions(topic("a"), [(1, WANTED)].into_iter());
        assert!(cache.create(false, 2, 0, Mono(1)).is_none());
        assert!(cache.create(false, 3, 0, Mono(1)).is_some());
        assert!(cache.create(false, 1, 0, Mono(1).after_ms(EVICTION_MS + 1)).is_some());
        assert_eq!(cache.len(), 1);
    }

    #[test]
    fn full_fetch_session_cache_repeats_its_search_only_after_a_while() {
        let mut cache = SessionCache::new(1, Arc::default(), 0, 1, Rng::new(1));
        let (id, session) = cache.create(false, 2, 0, Mono(0)).expect("the cache has capacity");
        session.update_partitions(topic("a"), (0..2).map(|partition| (partition, WANTED)));
        assert!(cache.create(false, 2, 0, Mono(0)).is_none());
        // A search would find that this session is smaller now.
        cache.get(id).expect("it is cached").forget(&topic("a"), 0..1);
        assert!(cache.create(false, 2, 0, Mono(1)).is_none());
        let later = Mono(0).after_ms(NO_VICTIM_MS);
        let (id, _) = cache.create(false, 2, 0, later).expect("the smaller session is evicted");
        assert!(cache.create(false, 0, 0, later).is_none());
        cache.remove(id);
        assert!(cache.create(false, 0, 0, later).is_some(), "a free slot is used at once");
    }

    #[test]
    fn follower_fetch_sessions_leave_slots_for_consumers_on_127_shards() {
        let mut cache = SessionCache::new(1000, Arc::new(1000.into()), 0, 127, Rng::new(1));
        for _ in 0..9 {
            let (_, session) = cache.create(true, usize::MAX, 0, Mono(0)).expect("the cache has capacity");
            session.follower_state = Some(Box::default());
        }
        let consumers_count = (0..20).filter(|_| cache.create(true, 0, 0, Mono(0)).is_some()).count();
        assert_eq!((consumers_count, cache.evictions), (8, 0));
    }

    #[test]
    fn fetch_session_stores_a_topic_once_while_it_has_partitions() {
        let mut cache = SessionCache::new(1, Arc::default(), 0, 1, Rng::new(1));
        let (_, session) = cache.create(false, 2, 0, Mono(0)).expect("the cache has capacity");
        session.update_partitions(topic("a"), (0..100).map(|partition| (partition, WANTED)));
        session.update_partitions(topic("a"), (50..200).map(|partition| (partition, WANTED)));
        session.update_partitions(topic("none"), std::iter::empty());
        assert_eq!((session.len(), session.topics.len()), (200, 1));
        let first = &session.members[0].topic;
        assert!(session.members.iter().all(|member| Arc::ptr_eq(&member.topic, first)));
        session.forget(&topic("a"), 0..199);
        assert_eq!((session.len(), session.topics.len()), (1, 1));
        session.forget(&topic("a"), 199..200);
        assert_eq!((session.indexes.len(), session.topics.len()), (0, 0));
    }

    #[test]
    fn fetch_session_cache_bounds_its_memory() {
        let mut cache = SessionCache::new(10, Arc::default(), 0, 1, Rng::new(1));
        assert!(cache.create(false, 1, SESSIONS_SIZE_MAX + 1, Mono(0)).is_none());
        let count = SESSIONS_SIZE_MAX / 2 / CACHED_PARTITION_SIZE - 1;
        let half = session_size(1, count);
        let fill = |session: &mut FetchSession, count| {
            session.update_partitions(topic("a"), (0..count).map(|part| (part, WANTED)))
        };
        for _ in 0..2 {
            let (_, session) = cache.create(false, count, half, Mono(0)).expect("the cache has capacity");
            fill(session, count as i32);
            assert_eq!(session.size(), half);
        }
        let one = session_size(1, 1);
        assert!(cache.create(false, 1, one, Mono(1)).is_none() && !cache.is_overfull());
        let later = Mono(1).after_ms(EVICTION_MS + 1);
        let (id, session) = cache.create(false, 1, one, later).expect("stale sessions are evicted");
        fill(session, count as i32 + 2);
        assert!(cache.is_overfull());
        cache.remove(id);
        assert!(!cache.is_overfull() && cache.len() == 1);
        assert!(
            cache.create(false, usize::MAX, SESSIONS_SIZE_MAX, Mono(1)).is_some(),
            "a follower evicts consumers"
        );
    }

    #[test]
    fn long_topic_names_count_against_fetch_session_memory() {
        let mut cache = SessionCache::new(1000, Arc::default(), 0, 1, Rng::new(1));
        let long = |n: usize| topic(&format!("{n}{}", "x".repeat(32_000)));
        let open = |cache: &mut SessionCache, n: usize| {
            let (_, session) = cache.create(false, 1, session_size(32_000, 1), Mono(0))?;
            (0..100)
                .for_each(|more| session.update_partitions(long(n * 100 + more), [(0, WANTED)].into_iter()));
            Some(())
        };
        let opened = (0..1000).take_while(|n| open(&mut cache, *n).is_some()).count();
        assert_eq!(opened, SESSIONS_SIZE_MAX / 3_200_000 + 1);
        let session = cache.sessions.values_mut().next().expect("the cache has sessions");
        let all: Vec<TopicRef> = session.topics.keys().map(|topic| (**topic).clone()).collect();
        all.iter().for_each(|topic| session.forget(topic, 0..1));
        assert_eq!(session.size(), 0);
    }
}
