//! The state of one incremental fetch session (KIP-227), and the messages that lend it to another shard when
//! the client continues it on a connection there. `api/fetch/session.rs` has the cache and its eviction
//! rules.
//!
//! Invariant: in a session with a scope, a partition is *awake*, or the pending fetch has an entry for it, or
//! it is idle and something will wake it: for a consumer a waiter in the `IdleCache`, for a follower a watch
//! on the partition's owner.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::BytesMut;
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Map, Mono, Offset, Uuid};

use super::audit::Decisions;
use super::idle::IdleSnapshot;
use super::ids::{ConnId, PartitionKey, RequestRef};

/// Approximate bytes per cached partition, and per topic without its name.
pub(crate) const CACHED_PARTITION_SIZE: usize = 180;
const TOPIC_SIZE: usize = 100;

pub enum SessionTransfer {
    /// Borrows the session for one Fetch request.
    BorrowRequest {
        request: RequestRef,
        id: i32,
        epoch: i32,
        by_id: bool,
    },
    BorrowResponse {
        request: RequestRef,
        id: i32,
        session: Result<Box<FetchSession>, ErrorCode>,
    },
    /// The Fetch request has completed.
    Return {
        id: i32,
        session: Box<FetchSession>,
    },
    /// The client has closed the session.
    Close(i32),
}

/// The session that a job has built for a full fetch (`api/fetch/new_session.rs`).
pub struct NewSession {
    /// The body of the request.
    pub body: BytesMut,
    pub session: FetchSession,
    /// The client is a consumer that may read all partitions, and all exist.
    pub is_readable: bool,
    pub decisions: Decisions,
}

#[derive(Debug)]
pub struct FetchSession {
    /// Whether it was opened with topic ids.
    pub by_id: bool,
    /// Only for a follower.
    pub follower_state: Option<Box<FollowerSession>>,
    /// The fetch that awake partitions are added to.
    pub pending: Option<RequestRef>,
    /// The scope of the last fetch. `None` makes the next fetch read all partitions.
    pub scope: Option<FetchScope>,
    /// A partition was denied, or a consumer's was unknown. The session ends with that response.
    pub is_uncacheable: bool,
    /// The indexes of the members that are awake. It may also have others, and repeat some.
    awake: Vec<u32>,
    /// The count of a consumer's idle partitions, by topic number.
    pub(crate) idle_topics: BTreeMap<u64, (Arc<TopicRef>, u64)>,
    /// A consumer's partitions that are no longer idle, with their indexes, until their waiters are removed.
    pub(crate) released: Vec<(PartitionKey, u32)>,
    pub(crate) epoch: i32,
    pub(crate) used: Mono,
    pub(crate) members: Vec<CachedPartition>,
    /// The session's own number for each topic that has a cached partition.
    pub(crate) topics: Map<Arc<TopicRef>, u64>,
    /// The index in `members` of each topic number and partition index.
    pub(crate) indexes: Map<(u64, i32), u32>,
    /// Approximate bytes of `topics`.
    topics_size: usize,
    /// A member may have a `sent` offset.
    has_sent: bool,
    /// The next rank, and the next topic number.
    next_rank: u64,
}

/// Refers to a member of a session, until it is forgotten or moves. Slots sort in the order of reading.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub struct Slot {
    rank: u64,
    pub index: u32,
}

/// What the results of a fetch depend on besides its partitions. Partitions stay idle only within one scope.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FetchScope {
    Follower,
    Consumer {
        conn: ConnId,
        acl_generation: u64,
        committed: bool,
        is_leader_only: bool,
        neighbour: Option<BrokerId>,
    },
}

/// The schedule of a follower's sweeps (`api/fetch/followers.rs`).
#[derive(Default, Debug)]
pub struct FollowerSession {
    /// When a fetch next reads all partitions.
    pub(crate) sweep_at: Mono,
    /// The current interval between such sweeps.
    pub(crate) sweep_ms: i64,
    /// No sweep is due before this.
    pub(crate) rests_until: Mono,
}

#[derive(Clone, Debug)]
pub struct CachedPartition {
    pub topic: Arc<TopicRef>,
    /// The topic's number in the session.
    pub(crate) number: u64,
    pub partition: i32,
    pub position: FetchPosition,
    sent: SentOffset,
    /// The high watermark and log start offset of the last response, -1 before the first.
    hw: i64,
    log_start: i64,
    /// The last response had an error, so the next one includes the partition.
    failed: bool,
    /// Whether the topic ever existed, which tells a deleted topic id from an unknown one.
    found: bool,
    /// Partitions are read in the order of their ranks. No rank is used twice.
    rank: u64,
    is_awake: bool,
    /// The index of its entry in the last follower's fetch that had one.
    pub entry: u32,
    /// A consumer's fetches skip the partition until this snapshot is stale.
    idle: Option<Arc<IdleSnapshot>>,
}

/// The client's last fetch parameters for a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FetchPosition {
    pub offset: Offset,
    pub max_bytes: i32,
    /// The current leader epoch as the client knows it.
    pub leader_epoch: LeaderEpoch,
    pub last_fetched_epoch: LeaderEpoch,
    /// A follower's log start offset.
    pub log_start: Offset,
    /// A follower's high watermark.
    pub hw: Offset,
    /// The offset is where the last response to a follower ended. The follower may not have those records.
    pub is_ahead: bool,
}

/// Where the last response to a pipelining follower ended. The follower may not have those records, so a read
/// from here has `FetchPosition::is_ahead`, which keeps its offset from moving a high watermark.
#[derive(Clone, Copy, Debug)]
pub struct SentOffset(pub Offset);

/// A topic as the client named it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct TopicRef {
    /// Empty from Fetch v13 on.
    pub name: Box<str>,
    /// Zero up to Fetch v12.
    pub id: Uuid,
}

/// A partition's result, as far as [`FetchSession::record_result`] needs it.
#[derive(Clone, Copy, Debug)]
pub struct SentPartition {
    pub error: ErrorCode,
    pub hw: Offset,
    pub log_start: Offset,
    /// Bytes of records.
    pub records: u32,
    /// The response must include the partition, for example because it has a diverging epoch.
    pub is_urgent: bool,
}

/// Approximate bytes of a topic with this many partitions in a session.
#[must_use]
pub fn session_size(name_size: usize, partitions_count: usize) -> usize {
    TOPIC_SIZE + name_size + partitions_count * CACHED_PARTITION_SIZE
}

impl FetchSession {
    pub(crate) fn new(by_id: bool, now: Mono) -> Self {
        Self {
            by_id,
            follower_state: None,
            pending: None,
            scope: None,
            is_uncacheable: false,
            awake: Vec::new(),
            idle_topics: BTreeMap::new(),
            released: Vec::new(),
            epoch: 1,
            used: now,
            members: Vec::new(),
            topics: Map::default(),
            indexes: Map::default(),
            topics_size: 0,
            has_sent: false,
            next_rank: 0,
        }
    }

    /// Adds partitions of a topic, or updates their fetch positions.
    pub fn update_partitions(
        &mut self,
        topic: TopicRef,
        partitions: impl Iterator<Item = (i32, FetchPosition)>,
    ) {
        let mut known = self.topics.get_key_value(&topic).map(|(topic, number)| (Arc::clone(topic), *number));
        for (partition, position) in partitions {
            // A topic without partitions is not kept.
            let (topic, number) = known.get_or_insert_with(|| {
                self.topics_size += session_size(topic.name.len(), 0);
                let topic = Arc::new(topic.clone());
                self.topics.insert(Arc::clone(&topic), self.next_rank);
                (topic, self.next_rank)
            });
            let index = *self.indexes.entry((*number, partition)).or_insert_with(|| {
                self.members.push(CachedPartition {
                    topic: Arc::clone(topic),
                    number: *number,
                    partition,
                    position,
                    sent: SentOffset(Offset::NONE),
                    hw: -1,
                    log_start: -1,
                    failed: false,
                    found: false,
                    rank: self.next_rank,
                    is_awake: false,
                    entry: 0,
                    idle: None,
                });
                self.next_rank += 1;
                self.members.len() as u32 - 1
            });
            self.members[index as usize].position = position;
            self.make_awake(index);
        }
    }

    /// Makes pipelined fetches read a partition from `end` on.
    pub fn on_sent(&mut self, slot: Slot, end: Offset) {
        if let Some(member) = self.members.get_mut(slot.index as usize).filter(|it| it.rank == slot.rank) {
            member.sent = SentOffset(end);
            self.has_sent = true;
        }
    }

    /// Stores the position from a pipelined fetch, and returns where the last response ended. `None` if the
    /// position does not continue the previous one.
    pub fn on_written(
        &mut self,
        topic: &TopicRef,
        partition: i32,
        position: FetchPosition,
    ) -> Option<SentOffset> {
        let index = self.indexes.get(&(*self.topics.get(topic)?, partition))?;
        let member = &mut self.members[*index as usize];
        let continues = position.leader_epoch == member.position.leader_epoch
            && position.offset >= member.position.offset;
        continues.then(|| {
            member.position = position;
            member.sent
        })
    }

    /// Makes the next fetch send again what the follower has not acknowledged.
    #[inline]
    pub fn rewind(&mut self) {
        if !std::mem::take(&mut self.has_sent) {
            return;
        }
        for index in 0..self.members.len() {
            let member = &mut self.members[index];
            if std::mem::replace(&mut member.sent.0, Offset::NONE) > member.position.offset {
                self.make_awake(index as u32);
            }
        }
    }

    /// Drops partitions of a topic.
    pub fn forget(&mut self, topic: &TopicRef, partitions: impl Iterator<Item = i32>) {
        let Some((topic, number)) = self.topics.get_key_value(topic) else { return };
        let topic = Arc::clone(topic);
        let number = *number;
        for partition in partitions {
            let Some(index) = self.indexes.remove(&(number, partition)) else { continue };
            // The last member takes the index, and its waiter or watch has the old one.
            self.make_awake(self.members.len() as u32 - 1);
            self.make_awake(index);
            self.members.swap_remove(index as usize);
            if let Some(moved) = self.members.get(index as usize) {
                self.indexes.insert((moved.number, moved.partition), index);
            }
        }
        if self.members.capacity() > 4 * (self.members.len() + 16) {
            self.members.shrink_to_fit();
            self.indexes.shrink_to_fit();
        }
        // Only this reference and the map's are left.
        if Arc::strong_count(&topic) == 2 {
            self.topics.remove(&topic);
            self.topics_size -= session_size(topic.name.len(), 0);
        }
    }

    /// Offers the partitions that are awake to a fetch, in the order in which they are read. Those that
    /// `take` declines stay awake.
    pub fn take_awake(&mut self, mut take: impl FnMut(Slot, &mut CachedPartition) -> bool) {
        let Self { awake, members, .. } = self;
        awake.retain(|index| {
            members.get_mut(*index as usize).is_some_and(|it| std::mem::take(&mut it.is_awake))
        });
        awake.sort_unstable_by_key(|index| members[*index as usize].rank);
        awake.retain(|&index| {
            let member = &mut members[index as usize];
            member.is_awake = !take(Slot { rank: member.rank, index }, member);
            member.is_awake
        });
        awake.shrink_to(4 * (members.len() + 16));
    }

    /// Makes a consumer's later fetches skip a partition. The caller has added its waiter.
    pub fn mark_idle(&mut self, index: u32, snapshot: Arc<IdleSnapshot>) {
        let member = &mut self.members[index as usize];
        member.is_awake = false;
        if member.idle.replace(snapshot).is_none() {
            self.idle_topics.entry(member.number).or_insert_with(|| (Arc::clone(&member.topic), 0)).1 += 1;
        }
    }

    #[inline]
    pub fn make_awake(&mut self, index: u32) {
        let Some(member) = self.members.get_mut(index as usize) else { return };
        if !std::mem::replace(&mut member.is_awake, true) {
            self.awake.push(index);
        }
        if member.idle.is_some() {
            let released = self.end_idle(index);
            self.released.extend(released.map(|key| (key, index)));
        }
    }

    pub fn make_all_awake(&mut self) {
        (0..self.members.len() as u32).for_each(|index| self.make_awake(index));
    }

    /// Makes a consumer's idle partitions with stale snapshots awake. `partitions` has their partition
    /// indexes, if known.
    pub fn make_stale_awake(&mut self, partitions: Option<impl Iterator<Item = i32>>) {
        let partitions = partitions.map(Vec::from_iter);
        // With many small topics, a scan is cheaper than looking each partition up in each topic.
        let stale: Vec<u32> = match partitions.filter(|it| it.len() * self.idle_topics.len() < self.len()) {
            None => (0..self.members.len() as u32).filter(|index| self.is_stale(*index)).collect(),
            Some(partitions) => {
                let keys =
                    partitions.iter().flat_map(|it| self.idle_topics.keys().map(|topic| (*topic, *it)));
                let indexes = keys.filter_map(|key| self.indexes.get(&key).copied());
                indexes.filter(|index| self.is_stale(*index)).collect()
            }
        };
        stale.into_iter().for_each(|index| self.make_awake(index));
    }

    /// Makes a consumer's idle partition awake after its waiter has fired.
    pub fn wake(&mut self, index: u32) -> Option<PartitionKey> {
        let key = self.is_stale(index).then(|| self.end_idle(index))?;
        self.make_awake(index);
        key
    }

    /// Makes a follower's partition awake after its watch has fired. Returns the pending fetch if no other is
    /// awake. A watch is never cancelled, so its index may no longer have a member.
    #[inline]
    pub fn on_watch_fired(&mut self, index: u32) -> Option<RequestRef> {
        let is_first = self.awake.is_empty() && (index as usize) < self.members.len();
        self.make_awake(index);
        self.pending.filter(|_| is_first)
    }

    /// Moves one partition that is awake into the pending fetch.
    pub fn take(&mut self, index: u32) -> Option<(Slot, &mut CachedPartition)> {
        let member = self.members.get_mut(index as usize).filter(|member| member.is_awake)?;
        member.is_awake = false;
        Some((Slot { rank: member.rank, index }, member))
    }

    /// The count of a consumer's idle partitions.
    #[must_use]
    pub fn idle_count(&self) -> usize {
        self.idle_topics.values().map(|(_, count)| *count as usize).sum()
    }

    /// Whether the pending fetch depends on this session to learn of new records.
    #[must_use]
    pub fn wakes_its_fetch(&self) -> bool {
        self.follower_state.is_some() || !self.idle_topics.is_empty() || !self.released.is_empty()
    }

    /// The members that are not awake, with their slots.
    pub fn not_awake(&self) -> impl Iterator<Item = (Slot, &CachedPartition)> {
        let members = (0..).zip(&self.members).filter(|(_, member)| !member.is_awake);
        members.map(|(index, member)| (Slot { rank: member.rank, index }, member))
    }

    fn is_stale(&self, index: u32) -> bool {
        self.members.get(index as usize).and_then(|it| it.idle.as_ref()).is_some_and(|it| it.is_stale())
    }

    fn end_idle(&mut self, index: u32) -> Option<PartitionKey> {
        let member = &mut self.members[index as usize];
        let key = member.idle.take()?.key;
        let (_, count) = self.idle_topics.get_mut(&member.number).expect("idle partitions are counted");
        *count -= 1;
        if *count == 0 {
            self.idle_topics.remove(&member.number);
        }
        Some(key)
    }

    /// The session with the least weight is evicted first.
    pub(crate) fn weight(&self) -> usize {
        if self.follower_state.is_some() { usize::MAX } else { self.len() }
    }

    /// The count of cached partitions.
    #[must_use]
    pub fn len(&self) -> usize {
        self.members.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Approximate bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        self.topics_size + self.members.len() * CACHED_PARTITION_SIZE
    }

    /// Records a partition's result, and returns whether the response must include it. `None` if the
    /// partition has left its slot. The caller then makes the partition awake, unless it is idle.
    #[inline]
    pub fn record_result(&mut self, slot: Slot, sent: SentPartition) -> Option<bool> {
        let member = self.members.get_mut(slot.index as usize).filter(|member| member.rank == slot.rank)?;
        let mut must_include = sent.records > 0 || sent.is_urgent || sent.error != ErrorCode::None;
        must_include |= member.hw != sent.hw.0 || member.log_start != sent.log_start.0 || member.failed;
        member.failed = sent.error != ErrorCode::None;
        if member.failed {
            self.is_uncacheable |= match sent.error {
                ErrorCode::TopicAuthorizationFailed => true,
                // A follower may learn of a partition before its leader.
                ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId => {
                    self.follower_state.is_none()
                }
                _ => false,
            };
        }
        member.hw = sent.hw.0;
        member.log_start = sent.log_start.0;
        if sent.records > 0 {
            member.rank = self.next_rank;
            self.next_rank += 1;
        }
        Some(must_include)
    }
}

impl CachedPartition {
    /// Where a fetch reads the partition. A pipelined one takes the earlier responses as received.
    #[inline]
    #[must_use]
    pub fn read_position(&self, is_pipelined: bool) -> FetchPosition {
        if !is_pipelined {
            return self.position;
        }
        let position = FetchPosition { hw: self.position.hw.max(Offset(self.hw)), ..self.position };
        if self.sent.0 <= position.offset {
            return position;
        }
        // The logs matched when the window opened, and the leader epoch is checked on every read.
        let SentOffset(offset) = self.sent;
        FetchPosition { offset, last_fetched_epoch: LeaderEpoch::NONE, is_ahead: true, ..position }
    }

    /// Records whether the partition exists now, and returns whether it ever did.
    pub fn find(&mut self, is_there: bool) -> bool {
        self.found |= is_there;
        self.found
    }
}
