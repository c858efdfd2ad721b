//! The state of one incremental fetch session (KIP-227), and the messages that lend it to another shard when
//! the client continues it on a connection there. `api/fetch/session.rs` has the cache and its eviction
//! rules.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::{BrokerId, ErrorCode, LeaderEpoch, Map, Mono, Offset, Uuid};

use super::idle::{IdleKey, IdleSnapshot};
use super::ids::{ConnId, RequestRef};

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

#[derive(Debug)]
pub struct FetchSession {
    /// Whether it was opened with topic ids.
    pub by_id: bool,
    /// Only for a follower.
    pub follower_state: Option<Box<FollowerSession>>,
    /// The fetch that woken partitions are added to.
    pub pending: Option<RequestRef>,
    /// The scope of the last fetch. `None` makes the next fetch read all partitions.
    pub scope: Option<FetchScope>,
    /// The slots of the partitions that are neither idle nor in the pending fetch.
    pub(crate) awake: BTreeSet<u64>,
    /// The count of idle partitions, by topic number.
    pub(crate) idle_topics: BTreeMap<u64, (Arc<TopicRef>, u64)>,
    /// Partitions that are no longer idle, with their topic numbers, until their waiters are removed.
    pub(crate) released: Vec<(IdleKey, u64)>,
    pub(crate) epoch: i32,
    pub(crate) used: Mono,
    /// By slot, which is the order in which they are read.
    pub(crate) members: Map<u64, CachedPartition>,
    /// The session's own number for each topic that has a cached partition.
    pub(crate) topics: Map<Arc<TopicRef>, u64>,
    /// The slot of each topic number and partition index.
    pub(crate) slots: Map<(u64, i32), u64>,
    /// Approximate bytes of `topics`.
    topics_size: usize,
    /// The next slot, and the next topic number.
    next_slot: u64,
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

/// The schedule of a follower's sweeps (`api/fetch/idle_partitions.rs`).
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
    /// The high watermark and log start offset of the last response, -1 before the first.
    hw: i64,
    log_start: i64,
    /// The last response had an error, so the next one includes the partition.
    failed: bool,
    /// Whether the topic ever existed, which tells a deleted topic id from an unknown one.
    found: bool,
    /// Fetches skip the partition until this snapshot is stale.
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
}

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
            awake: BTreeSet::new(),
            idle_topics: BTreeMap::new(),
            released: Vec::new(),
            epoch: 1,
            used: now,
            members: Map::default(),
            topics: Map::default(),
            slots: Map::default(),
            topics_size: 0,
            next_slot: 0,
        }
    }

    /// Adds partitions of a topic, or updates their fetch positions.
    pub fn update_partitions(
        &mut self,
        topic: TopicRef,
        partitions: impl Iterator<Item = (i32, FetchPosition)>,
    ) {
        let (topic, number) = match self.topics.get_key_value(&topic) {
            Some((topic, number)) => (Arc::clone(topic), *number),
            None => (Arc::new(topic), self.next_slot),
        };
        for (partition, position) in partitions {
            if let Some(slot) = self.slots.get(&(number, partition)) {
                let member = self.members.get_mut(slot).expect("every slot has a partition");
                member.position = position;
                self.activate(*slot);
                continue;
            }
            let topic = Arc::clone(&topic);
            let member = CachedPartition {
                topic,
                number,
                partition,
                position,
                hw: -1,
                log_start: -1,
                failed: false,
                found: false,
                idle: None,
            };
            self.slots.insert((number, partition), self.next_slot);
            self.members.insert(self.next_slot, member);
            self.awake.insert(self.next_slot);
            self.next_slot += 1;
        }
        // A topic without partitions is not kept.
        if Arc::strong_count(&topic) > 1 {
            let size = session_size(topic.name.len(), 0);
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
            if let Some(slot) = self.slots.remove(&(number, partition)) {
                self.activate(slot);
                self.members.remove(&slot);
            }
        }
        if self.members.capacity() > 4 * (self.members.len() + 16) {
            self.members.shrink_to_fit();
        }
        // Only this reference and the map's are left.
        if Arc::strong_count(&topic) == 2 {
            self.topics.remove(&topic);
            self.topics_size -= session_size(topic.name.len(), 0);
        }
    }

    /// The partitions in the order in which they are read, with their slots.
    pub fn members(&self) -> impl Iterator<Item = (u64, &CachedPartition)> + '_ {
        let mut members: Vec<_> = self.members.iter().map(|(slot, member)| (*slot, member)).collect();
        members.sort_unstable_by_key(|(slot, _)| *slot);
        members.into_iter()
    }

    #[must_use]
    pub fn member(&self, slot: u64) -> Option<&CachedPartition> {
        self.members.get(&slot)
    }

    /// Moves a woken partition from the next fetch into the pending one.
    pub fn take_awake(&mut self, slot: u64) -> Option<&CachedPartition> {
        self.awake.take(&slot).and_then(|slot| self.members.get(&slot))
    }

    /// Makes later fetches skip a partition. The caller has added its waiter.
    pub fn mark_idle(&mut self, slot: u64, snapshot: Arc<IdleSnapshot>) {
        let Some(member) = self.members.get_mut(&slot) else { return };
        self.awake.remove(&slot);
        if member.idle.replace(snapshot).is_none() {
            self.idle_topics.entry(member.number).or_insert_with(|| (Arc::clone(&member.topic), 0)).1 += 1;
        }
    }

    /// Makes the next fetch read a partition.
    pub fn activate(&mut self, slot: u64) {
        let released = self.end_idle(slot);
        self.released.extend(released);
    }

    /// Activates the idle partitions whose snapshots match.
    pub fn activate_if(&mut self, matches: impl Fn(&IdleSnapshot) -> bool) {
        let idle = self.members.iter().filter(|(_, member)| member.idle.as_deref().is_some_and(&matches));
        let slots: Vec<u64> = idle.map(|(slot, _)| *slot).collect();
        slots.into_iter().for_each(|slot| self.activate(slot));
    }

    /// Activates the idle partitions with stale snapshots. `indexes` has their partition indexes, if known.
    pub fn activate_stale(&mut self, indexes: Option<impl Iterator<Item = i32>>) {
        let indexes = indexes.map(Vec::from_iter);
        // With many small topics, a scan is cheaper than looking each index up in each topic.
        let Some(indexes) = indexes.filter(|it| it.len() * self.idle_topics.len() < self.len()) else {
            return self.activate_if(IdleSnapshot::is_stale);
        };
        for index in indexes {
            let slots = self.idle_topics.keys().filter_map(|topic| self.stale_slot(*topic, index));
            let slots: Vec<u64> = slots.collect();
            slots.into_iter().for_each(|slot| self.activate(slot));
        }
    }

    /// Activates an idle partition whose waiter has fired. Returns its slot and key.
    pub fn wake(&mut self, topic: u64, partition: i32) -> Option<(u64, IdleKey)> {
        let slot = self.stale_slot(topic, partition)?;
        Some((slot, self.end_idle(slot)?.0))
    }

    #[must_use]
    pub fn idle_count(&self) -> usize {
        self.idle_topics.values().map(|(_, count)| *count as usize).sum()
    }

    fn stale_slot(&self, topic: u64, partition: i32) -> Option<u64> {
        let slot = *self.slots.get(&(topic, partition))?;
        self.members.get(&slot)?.idle.as_ref()?.is_stale().then_some(slot)
    }

    fn end_idle(&mut self, slot: u64) -> Option<(IdleKey, u64)> {
        self.awake.insert(slot);
        let member = self.members.get_mut(&slot)?;
        let key = member.idle.take()?.key;
        let (_, count) = self.idle_topics.get_mut(&member.number).expect("idle partitions are counted");
        *count -= 1;
        if *count == 0 {
            self.idle_topics.remove(&member.number);
        }
        Some((key, member.number))
    }

    /// The session with the least weight is evicted first.
    pub(crate) fn weight(&self) -> usize {
        if self.follower_state.is_some() { usize::MAX } else { self.len() }
    }

    /// Records whether a fetched partition exists now, and returns whether it ever did.
    pub fn find(&mut self, slot: u64, is_there: bool) -> bool {
        let Some(member) = self.members.get_mut(&slot) else { return is_there };
        member.found |= is_there;
        member.found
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

    /// Records a partition's result, and returns whether the response must include it.
    pub fn record_result(&mut self, mut slot: u64, sent: SentPartition) -> bool {
        let Some(member) = self.members.get_mut(&slot) else { return true };
        let mut must_include = sent.records > 0 || sent.is_urgent || sent.error != ErrorCode::None;
        must_include |= member.hw != sent.hw.0 || member.log_start != sent.log_start.0 || member.failed;
        member.failed = sent.error != ErrorCode::None;
        member.hw = sent.hw.0;
        member.log_start = sent.log_start.0;
        if sent.records > 0 && self.members.len() > 1 {
            let member = self.members.remove(&slot).expect("the slot was found above");
            let last = self.next_slot;
            self.next_slot += 1;
            self.slots.insert((member.number, member.partition), last);
            self.members.insert(last, member);
            slot = last;
        }
        self.awake.insert(slot);
        must_include
    }
}
