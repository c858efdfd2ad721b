//! Incremental fetch sessions (KIP-227): what a consumer fetches, remembered between its requests.
//!
//! A session id's low bits name the core that holds it, since a client may go on with a session from another
//! connection. Rules of Kafka's `FetchManager` and `FetchSessionCache`:
//! - epoch 0 opens a session (and ends the one named, if any), epoch -1 ends it and fetches without one;
//! - any other epoch must be the session's next one (error 71), of a session that is there (70), and speak of topics in
//!   the way it was opened (names or ids, 106);
//! - an answer leaves out partitions of which nothing has changed, and those that gave records go to the end of the
//!   order, so that none starves.
//! - the number of sessions is bounded; a new one takes the place of one that was not used for a while, or of a
//!   smaller one, else there is none. A follower's counts as larger than any consumer's.
//!
//! Ours alone: what all sessions of a core take is bounded too, since a request may name as much as it likes.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::{ErrorCode, LeaderEpoch, Map, Mono, Offset, Rng, Uuid};

use super::standing::Standing;
use crate::mesh::RequestRef;

/// A session unused for this long may be replaced (`min.incremental.fetch.session.eviction.ms`).
pub const EVICTION_MS: i64 = 120_000;

/// What all sessions of a core may take together: 80,000 partitions of as many topics, or 140,000 of a few.
pub const SESSIONS_SIZE_MAX: usize = 24 << 20;

/// About what a partition takes in the maps of its session, and a topic beside its name.
const MEMBER_SIZE: usize = 180;
const TOPIC_SIZE: usize = 100;

/// About what a topic with so many partitions takes in a session.
#[must_use]
pub fn size_of(name_size: usize, partitions_count: usize) -> usize {
    TOPIC_SIZE + name_size + partitions_count * MEMBER_SIZE
}

/// What a client asks of one partition, as last told.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Wanted {
    /// Where to read from.
    pub offset: Offset,
    /// At most this much.
    pub max_bytes: i32,
    /// What the client holds for the leader's epoch.
    pub leader_epoch: LeaderEpoch,
    /// The epoch of the last record it has.
    pub last_fetched_epoch: LeaderEpoch,
    /// A follower's log start.
    pub log_start: Offset,
    /// The high watermark that a follower knows.
    pub hw: Offset,
}

/// A topic as the client named it, by name or by id (the other one is empty).
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct TopicRef {
    /// Empty from version 13 on.
    pub name: Box<str>,
    /// Zero up to version 12.
    pub id: Uuid,
}

/// A partition of a session.
#[derive(Clone, Debug)]
pub struct Member {
    /// Its topic, shared by all its partitions.
    pub topic: Arc<TopicRef>,
    /// The topic's number in the session.
    number: u64,
    /// Its own number.
    pub partition: i32,
    /// What is asked of it.
    pub wanted: Wanted,
    /// The high watermark and log start of the last answer, -1 before the first.
    hw: i64,
    log_start: i64,
    /// The last answer had an error: the next one is given in any case.
    failed: bool,
    /// Whether its topic was there once, so that an id that is gone is known to be gone.
    found: bool,
    /// Fetches have no row for it (`standing`).
    is_asleep: bool,
}

/// What cores say of a session: its client may go on with it from a connection of another core.
pub enum Loan {
    /// Lend it for one request.
    Take { request: RequestRef, id: i32, epoch: i32, by_id: bool },
    /// Here it is, or why there is none.
    Taken { request: RequestRef, id: i32, session: Result<Box<Session>, ErrorCode> },
    /// The request is over: it comes back.
    Back { id: i32, session: Box<Session> },
    /// The client has ended it.
    Drop(i32),
}

/// One session.
#[derive(Debug)]
pub struct Session {
    /// Whether it was opened with topic ids.
    pub by_id: bool,
    /// Of a follower.
    pub standing: Option<Box<Standing>>,
    epoch: i32,
    used: Mono,
    members: BTreeMap<u64, Member>,
    /// The topics that have members, each with a number of its own.
    topics: Map<Arc<TopicRef>, u64>,
    /// Where the member is that has this partition of the topic with this number.
    places: Map<(u64, i32), u64>,
    /// What `topics` take.
    topics_size: usize,
    /// The next place, and the next number of a topic.
    next_place: u64,
}

impl Session {
    fn new(by_id: bool, now: Mono) -> Self {
        Self {
            by_id,
            standing: None,
            epoch: 1,
            used: now,
            members: BTreeMap::new(),
            topics: Map::default(),
            places: Map::default(),
            topics_size: 0,
            next_place: 0,
        }
    }

    /// Adds partitions of a topic, or changes what is wanted of them.
    pub fn want(&mut self, topic: TopicRef, partitions: impl Iterator<Item = (i32, Wanted)>) {
        let (topic, number) = match self.topics.get_key_value(&topic) {
            Some((topic, number)) => (Arc::clone(topic), *number),
            None => (Arc::new(topic), self.next_place),
        };
        for (partition, wanted) in partitions {
            if let Some(place) = self.places.get(&(number, partition)) {
                let member = self.members.get_mut(place).expect("every place has a member");
                member.wanted = wanted;
                if let Some(standing) = &mut self.standing {
                    member.is_asleep = false;
                    standing.awake.insert(*place);
                }
                continue;
            }
            let topic = Arc::clone(&topic);
            let member = Member {
                topic,
                number,
                partition,
                wanted,
                hw: -1,
                log_start: -1,
                failed: false,
                found: false,
                is_asleep: false,
            };
            self.places.insert((number, partition), self.next_place);
            self.members.insert(self.next_place, member);
            if let Some(standing) = &mut self.standing {
                standing.awake.insert(self.next_place);
            }
            self.next_place += 1;
        }
        // One without partitions is not kept.
        if Arc::strong_count(&topic) > 1 {
            let size = size_of(topic.name.len(), 0);
            if self.topics.insert(topic, number).is_none() {
                self.topics_size += size;
            }
        }
    }

    /// Drops partitions of a topic.
    pub fn forget(&mut self, topic: &TopicRef, partitions: impl Iterator<Item = i32>) {
        let Some((topic, number)) = self.topics.get_key_value(topic) else { return };
        let (topic, number) = (Arc::clone(topic), *number);
        for partition in partitions {
            if let Some(place) = self.places.remove(&(number, partition)) {
                self.members.remove(&place);
            }
        }
        // This one and the map's.
        if Arc::strong_count(&topic) == 2 {
            self.topics.remove(&topic);
            self.topics_size -= size_of(topic.name.len(), 0);
        }
    }

    /// The partitions in the order in which they are to be read, with their places.
    pub fn members(&self) -> impl Iterator<Item = (u64, &Member)> + '_ {
        self.members.iter().map(|(place, member)| (*place, member))
    }

    /// The member in a place.
    #[must_use]
    pub fn member(&self, place: u64) -> Option<&Member> {
        self.members.get(&place)
    }

    /// A member that was awake for the next fetch gets a row in this one.
    pub fn take_awake(&mut self, place: u64) -> Option<&Member> {
        self.standing.as_mut()?.awake.take(&place).and_then(|place| self.members.get(&place))
    }

    /// A member falls asleep. Answers the number of its topic.
    pub fn lull(&mut self, place: u64) -> Option<u64> {
        let member = self.members.get_mut(&place)?;
        self.standing.as_mut()?.awake.remove(&place);
        member.is_asleep = true;
        Some(member.number)
    }

    /// A member wakes. Answers the fetch that lacks a row for it, and its place.
    pub fn rouse(&mut self, topic: u64, partition: i32) -> Option<(RequestRef, u64)> {
        let (place, standing) = (*self.places.get(&(topic, partition))?, self.standing.as_mut()?);
        self.members.get_mut(&place).filter(|member| member.is_asleep)?.is_asleep = false;
        standing.awake.insert(place);
        Some((standing.parked?, place))
    }

    /// What it counts for when the cache is full.
    fn weight(&self) -> usize {
        if self.standing.is_some() { usize::MAX } else { self.len() }
    }

    /// A member has a row in a fetch. Notes whether its partition is there now; answers whether it ever was.
    pub fn find(&mut self, place: u64, is_there: bool) -> bool {
        let Some(member) = self.members.get_mut(&place) else { return is_there };
        member.found |= is_there;
        member.is_asleep = false;
        member.found
    }

    /// How many partitions it has.
    #[must_use]
    pub fn len(&self) -> usize {
        self.members.len()
    }

    /// Whether it has none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// About what it takes.
    #[must_use]
    pub fn size(&self) -> usize {
        self.topics_size + self.members.len() * MEMBER_SIZE
    }

    /// Notes what one partition is about to be answered, and whether that has to be said at all. `records` is how many
    /// bytes it gives.
    pub fn note(&mut self, mut place: u64, row: Row) -> bool {
        let Some(member) = self.members.get_mut(&place) else { return true };
        let mut say = row.records > 0 || row.is_urgent || row.error != ErrorCode::None;
        say |= member.hw != row.hw.0 || member.log_start != row.log_start.0 || member.failed;
        member.failed = row.error != ErrorCode::None;
        member.hw = row.hw.0;
        member.log_start = row.log_start.0;
        if row.records > 0 && self.members.len() > 1 {
            let member = self.members.remove(&place).expect("it was there a line ago");
            let last = self.next_place;
            self.next_place += 1;
            self.places.insert((member.number, member.partition), last);
            self.members.insert(last, member);
            place = last;
        }
        if let Some(standing) = &mut self.standing {
            standing.awake.insert(place);
        }
        say
    }
}

/// What [`Session::note`] needs to know of an answered partition.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    /// The row's error.
    pub error: ErrorCode,
    /// Its high watermark.
    pub hw: Offset,
    /// Its log start offset.
    pub log_start: Offset,
    /// How many bytes of records it gives.
    pub records: u32,
    /// Whether it tells the client to truncate, or something else that cannot wait.
    pub is_urgent: bool,
}

/// The sessions that a core holds.
pub struct SessionCache {
    sessions: Map<i32, Session>,
    /// Sessions of other cores, here for one request.
    borrowed: Map<i32, Session>,
    capacity: usize,
    core: u16,
    core_bits: u32,
    rng: Rng,
    /// How many sessions had to give way, for the metric.
    pub evictions: u64,
    /// Until then followers are answered soon (`standing`).
    pub hurried_until: Mono,
}

/// What a request's session id and epoch come to.
#[derive(Debug, PartialEq, Eq)]
pub enum Opening {
    /// Fetch what the request names and remember nothing.
    Sessionless,
    /// Fetch what the request names; a session may be made of it.
    Full,
    /// Fetch what the session holds after the request has changed it.
    Incremental(i32),
    /// Answer the error at the top of the response.
    Error(ErrorCode),
}

impl SessionCache {
    /// A cache for `capacity` sessions on `core` out of `cores`.
    #[must_use]
    pub fn new(capacity: usize, core: u16, cores: u16, rng: Rng) -> Self {
        let core_bits = u32::from(cores.max(1)).next_power_of_two().trailing_zeros();
        Self {
            sessions: Map::default(),
            borrowed: Map::default(),
            capacity,
            core,
            core_bits,
            rng,
            evictions: 0,
            hurried_until: Mono(0),
        }
    }

    /// Which core holds the session of this id.
    #[must_use]
    pub fn core_of(&self, id: i32) -> u16 {
        (id as u32 & ((1 << self.core_bits) - 1)) as u16
    }

    /// Decides what a request with this id and epoch is.
    pub fn open(&mut self, id: i32, epoch: i32, by_id: bool, now: Mono) -> Opening {
        if epoch == 0 || epoch == -1 {
            if id != 0 {
                self.sessions.remove(&id);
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
    pub fn get(&mut self, id: i32) -> Option<&mut Session> {
        match self.sessions.get_mut(&id) {
            None => self.borrowed.get_mut(&id),
            held => held,
        }
    }

    /// Hands a session to another core for one request, once it is opened there.
    pub fn lend(&mut self, id: i32, epoch: i32, by_id: bool, now: Mono) -> Result<Session, ErrorCode> {
        match self.open(id, epoch, by_id, now) {
            Opening::Incremental(id) => self.sessions.remove(&id).ok_or(ErrorCode::FetchSessionIdNotFound),
            Opening::Error(code) => Err(code),
            Opening::Full | Opening::Sessionless => Err(ErrorCode::InvalidFetchSessionEpoch),
        }
    }

    /// Takes a session of another core in for one request.
    pub fn borrow(&mut self, id: i32, mut session: Session) {
        if let Some(standing) = &mut session.standing {
            // Its watches fire where it is not, and a request of another core means nothing here.
            **standing = Standing::default();
        }
        self.borrowed.insert(id, session);
    }

    /// The request is over: the session goes back where it belongs. `None` if it is this core's own, or was ended.
    pub fn give_back(&mut self, id: i32) -> Option<Session> {
        // Every fetch asks, and hardly any has borrowed one: no hash for those.
        if self.borrowed.is_empty() {
            return None;
        }
        self.borrowed.remove(&id)
    }

    /// Takes a session back that was lent.
    pub fn take_back(&mut self, id: i32, mut session: Session) {
        if let Some(standing) = &mut session.standing {
            **standing = Standing::default();
        }
        self.sessions.insert(id, session);
    }

    /// Followers are answered soon from now on. Answers their fetches that are parked.
    pub fn hurry(&mut self, until: Mono) -> Vec<RequestRef> {
        self.hurried_until = until;
        let mut parked: Vec<_> =
            self.sessions.values().filter_map(|it| it.standing.as_ref()?.parked).collect();
        parked.sort_unstable_by_key(|request| request.conn);
        parked
    }

    /// The metadata has changed, and a follower may be let into an ISR that it was kept out of.
    pub fn sweep_soon(&mut self, now: Mono) {
        self.sessions.values_mut().filter_map(|it| it.standing.as_mut()).for_each(|it| it.sweep_soon(now));
    }

    /// Ends a session.
    pub fn remove(&mut self, id: i32) {
        self.sessions.remove(&id);
        self.borrowed.remove(&id);
    }

    /// Makes room for a session of `count` partitions that takes `size` bytes, and opens it; `None` when the cache is full of
    /// better ones.
    pub fn create(
        &mut self,
        by_id: bool,
        count: usize,
        size: usize,
        now: Mono,
    ) -> Option<(i32, &mut Session)> {
        if self.capacity == 0 || size > SESSIONS_SIZE_MAX {
            return None;
        }
        while self.sessions.len() >= self.capacity || self.size() + size > SESSIONS_SIZE_MAX {
            let (oldest, session) = self.sessions.iter().min_by_key(|(id, s)| (s.used, **id))?;
            let stale = now.since(session.used).as_millis() as i64 > EVICTION_MS;
            let victim = if stale {
                *oldest
            } else {
                let (smallest, session) = self.sessions.iter().min_by_key(|(id, s)| (s.weight(), **id))?;
                // For memory alone, others make way only for a follower.
                if session.weight() >= count || (self.sessions.len() < self.capacity && count != usize::MAX) {
                    return None;
                }
                *smallest
            };
            self.sessions.remove(&victim);
            self.evictions += 1;
        }
        let id = loop {
            let random = self.rng.next_u64() as i32 & i32::MAX;
            let id = (random >> self.core_bits << self.core_bits) | i32::from(self.core);
            if id != 0 && !self.sessions.contains_key(&id) {
                break id;
            }
        };
        Some((id, self.sessions.entry(id).or_insert_with(|| Session::new(by_id, now))))
    }

    /// How many partitions are in them.
    #[must_use]
    pub fn partitions(&self) -> usize {
        self.sessions.values().chain(self.borrowed.values()).map(Session::len).sum()
    }

    fn size(&self) -> usize {
        self.sessions.values().chain(self.borrowed.values()).map(Session::size).sum()
    }

    /// Whether the sessions have come to take more than they may.
    #[must_use]
    pub fn is_overfull(&self) -> bool {
        self.size() > SESSIONS_SIZE_MAX
    }

    /// How many sessions there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.sessions.len()
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.sessions.is_empty()
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;

    fn topic(name: &str) -> TopicRef {
        TopicRef { name: name.into(), id: Uuid::ZERO }
    }

    pub const WANTED: Wanted = Wanted {
        offset: Offset(0),
        max_bytes: 1,
        leader_epoch: LeaderEpoch::NONE,
        last_fetched_epoch: LeaderEpoch::NONE,
        log_start: Offset(-1),
        hw: Offset(i64::MAX),
    };

    fn row(hw: i64, records: u32) -> Row {
        Row { error: ErrorCode::None, hw: Offset(hw), log_start: Offset(0), records, is_urgent: false }
    }

    #[test]
    fn an_unchanged_partition_is_left_out_and_one_that_gave_records_goes_last() {
        let mut cache = SessionCache::new(10, 0, 1, Rng::new(1));
        let (_, session) = cache.create(false, 2, 0, Mono(0)).expect("there is room");
        session.want(topic("a"), [(0, WANTED)].into_iter());
        session.want(topic("b"), [(0, WANTED)].into_iter());
        assert!(session.note(0, row(5, 10)));
        assert!(session.note(1, row(5, 0)), "the first answer says everything");
        let order: Vec<_> = session.members().map(|(_, m)| m.topic.name.to_string()).collect();
        assert_eq!(order, ["b", "a"]);
        assert!(!session.note(1, row(5, 0)));
        assert!(session.note(1, row(6, 0)), "a moved high watermark is answer");
    }

    #[test]
    fn a_row_after_an_error_is_told_even_if_nothing_else_changed() {
        let mut cache = SessionCache::new(10, 0, 1, Rng::new(1));
        let (_, session) = cache.create(false, 1, 0, Mono(0)).expect("there is room");
        session.want(topic("a"), [(0, WANTED)].into_iter());
        let failed = Row { error: ErrorCode::NotLeaderOrFollower, ..row(-1, 0) };
        assert!(session.note(0, failed));
        assert!(session.note(0, failed));
        assert!(session.note(0, row(-1, 0)));
        assert!(!session.note(0, row(-1, 0)));
    }

    #[test]
    fn ids_name_their_core_and_epochs_count_up() {
        let mut cache = SessionCache::new(10, 2, 3, Rng::new(1));
        let (id, _) = cache.create(true, 1, 0, Mono(0)).expect("there is room");
        assert_eq!(cache.core_of(id), 2);
        assert_eq!(cache.open(id, 1, true, Mono(1)), Opening::Incremental(id));
        assert_eq!(cache.open(id, 1, true, Mono(1)), Opening::Error(ErrorCode::InvalidFetchSessionEpoch));
        assert_eq!(cache.open(id, 2, false, Mono(1)), Opening::Error(ErrorCode::FetchSessionTopicIdError));
        assert_eq!(cache.open(id, -1, true, Mono(1)), Opening::Sessionless);
        assert_eq!(cache.open(id, 2, true, Mono(1)), Opening::Error(ErrorCode::FetchSessionIdNotFound));
    }

    #[test]
    fn a_session_is_lent_for_a_request_and_goes_on_where_it_came_from() {
        let (mut home, mut away) =
            (SessionCache::new(10, 0, 2, Rng::new(1)), SessionCache::new(10, 1, 2, Rng::new(2)));
        let (id, session) = home.create(true, 1, 0, Mono(0)).expect("there is room");
        session.want(topic("a"), [(0, WANTED)].into_iter());
        assert!(matches!(home.lend(id, 7, true, Mono(1)), Err(ErrorCode::InvalidFetchSessionEpoch)));
        let session = home.lend(id, 1, true, Mono(1)).expect("the epoch is right");
        away.borrow(id, session);
        assert_eq!(away.get(id).map(|session| session.len()), Some(1));
        home.take_back(id, away.give_back(id).expect("it was borrowed"));
        assert_eq!(home.open(id, 2, true, Mono(2)), Opening::Incremental(id));
    }

    #[test]
    fn a_full_cache_gives_way_to_larger_sessions_and_to_none_smaller() {
        let mut cache = SessionCache::new(1, 0, 1, Rng::new(1));
        let (_, session) = cache.create(false, 2, 0, Mono(0)).expect("there is room");
        session.want(topic("a"), [(0, WANTED)].into_iter());
        session.want(topic("a"), [(1, WANTED)].into_iter());
        assert!(cache.create(false, 2, 0, Mono(1)).is_none());
        assert!(cache.create(false, 3, 0, Mono(1)).is_some());
        assert!(cache.create(false, 1, 0, Mono(1).after_ms(EVICTION_MS + 1)).is_some());
        assert_eq!(cache.len(), 1);
    }

    #[test]
    fn a_topic_is_kept_once_for_all_its_partitions_and_as_long_as_it_has_any() {
        let mut cache = SessionCache::new(1, 0, 1, Rng::new(1));
        let (_, session) = cache.create(false, 2, 0, Mono(0)).expect("there is room");
        session.want(topic("a"), (0..100).map(|partition| (partition, WANTED)));
        session.want(topic("a"), (50..200).map(|partition| (partition, WANTED)));
        session.want(topic("none"), std::iter::empty());
        assert_eq!((session.len(), session.topics.len()), (200, 1));
        let first = &session.members[&0].topic;
        assert!(session.members.values().all(|member| Arc::ptr_eq(&member.topic, first)));
        session.forget(&topic("a"), 0..199);
        assert_eq!((session.len(), session.topics.len()), (1, 1));
        session.forget(&topic("a"), 199..200);
        assert_eq!((session.places.len(), session.topics.len()), (0, 0));
    }

    #[test]
    fn sessions_have_a_bound_of_what_they_take_together() {
        let mut cache = SessionCache::new(10, 0, 1, Rng::new(1));
        assert!(cache.create(false, 1, SESSIONS_SIZE_MAX + 1, Mono(0)).is_none());
        let count = SESSIONS_SIZE_MAX / 2 / MEMBER_SIZE - 1;
        let half = size_of(1, count);
        let fill =
            |session: &mut Session, count| session.want(topic("a"), (0..count).map(|part| (part, WANTED)));
        for _ in 0..2 {
            let (_, session) = cache.create(false, count, half, Mono(0)).expect("there is room");
            fill(session, count as i32);
            assert_eq!(session.size(), half);
        }
        let one = size_of(1, 1);
        assert!(cache.create(false, 1, one, Mono(1)).is_none() && !cache.is_overfull());
        let later = Mono(1).after_ms(EVICTION_MS + 1);
        let (id, session) = cache.create(false, 1, one, later).expect("others are old");
        fill(session, count as i32 + 2);
        assert!(cache.is_overfull());
        cache.remove(id);
        assert!(!cache.is_overfull() && cache.len() == 1);
        assert!(
            cache.create(false, usize::MAX, SESSIONS_SIZE_MAX, Mono(1)).is_some(),
            "a follower gets room"
        );
    }

    #[test]
    fn long_names_count_as_much_as_they_take() {
        let mut cache = SessionCache::new(1000, 0, 1, Rng::new(1));
        let long = |n: usize| topic(&format!("{n}{}", "x".repeat(32_000)));
        let open = |cache: &mut SessionCache, n: usize| {
            let (_, session) = cache.create(false, 1, size_of(32_000, 1), Mono(0))?;
            (0..100).for_each(|more| session.want(long(n * 100 + more), [(0, WANTED)].into_iter()));
            Some(())
        };
        let opened = (0..1000).take_while(|n| open(&mut cache, *n).is_some()).count();
        assert_eq!(opened, SESSIONS_SIZE_MAX / 3_200_000 + 1);
        let session = cache.sessions.values_mut().next().expect("there are some");
        let all: Vec<TopicRef> = session.topics.keys().map(|topic| (**topic).clone()).collect();
        all.iter().for_each(|topic| session.forget(topic, 0..1));
        assert_eq!(session.size(), 0);
    }
}
