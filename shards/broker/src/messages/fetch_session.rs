//! The state of one incremental fetch session (KIP-227), and the messages that lend it to another shard when
//! the client continues it on a connection there. `api/fetch/session.rs` has the cache and its eviction
//! rules.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::{ErrorCode, LeaderEpoch, Map, Mono, Offset, Uuid};

use super::ids::RequestRef;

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
    pub(crate) epoch: i32,
    pub(crate) used: Mono,
    /// By slot, which is the order in which they are read.
    pub(crate) members: BTreeMap<u64, CachedPartition>,
    /// The session's own number for each topic that has a cached partition.
    pub(crate) topics: Map<Arc<TopicRef>, u64>,
    /// The slot of each topic number and partition index.
    pub(crate) slots: Map<(u64, i32), u64>,
    /// Approximate bytes of `topics`.
    topics_size: usize,
    /// The next slot, and the next topic number.
    next_slot: u64,
}

/// Lets a follower's fetch skip idle partitions (`api/fetch/idle_partitions.rs`).
#[derive(Default, Debug)]
pub struct FollowerSession {
    /// The slots of the partitions that the next fetch reads.
    pub awake: BTreeSet<u64>,
    /// The pending fetch.
    pub parked: Option<RequestRef>,
    /// When a fetch next reads all partitions.
    pub(crate) sweep_at: Mono,
    /// The current interval between such sweeps.
    pub(crate) sweep_ms: i64,
}

#[derive(Clone, Debug)]
pub struct CachedPartition {
    pub topic: Arc<TopicRef>,
    /// The topic's number in the session.
    number: u64,
    pub partition: i32,
    pub wanted: FetchPosition,
    /// The high watermark and log start offset of the last response, -1 before the first.
    hw: i64,
    log_start: i64,
    /// The last response had an error, so the next one includes the partition.
    failed: bool,
    /// Whether the topic ever existed, which tells a deleted topic id from an unknown one.
    found: bool,
    /// Idle: fetches skip it until its watch fires.
    is_idle: bool,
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
    /// It has a diverging epoch or other news that cannot wait.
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
            epoch: 1,
            used: now,
            members: BTreeMap::new(),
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
        for (partition, wanted) in partitions {
            if let Some(slot) = self.slots.get(&(number, partition)) {
                let member = self.members.get_mut(slot).expect("every slot has a partition");
                member.wanted = wanted;
                if let Some(follower_state) = &mut self.follower_state {
                    member.is_idle = false;
                    follower_state.awake.insert(*slot);
                }
                continue;
            }
            let topic = Arc::clone(&topic);
            let member = CachedPartition {
                topic,
                number,
                partition,
                wanted,
                hw: -1,
                log_start: -1,
                failed: false,
                found: false,
                is_idle: false,
            };
            self.slots.insert((number, partition), self.next_slot);
            self.members.insert(self.next_slot, member);
            if let Some(follower_state) = &mut self.follower_state {
                follower_state.awake.insert(self.next_slot);
            }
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
                self.members.remove(&slot);
            }
        }
        // Only this reference and the map's are left.
        if Arc::strong_count(&topic) == 2 {
            self.topics.remove(&topic);
            self.topics_size -= session_size(topic.name.len(), 0);
        }
    }

    /// The partitions in the order in which they are read, with their slots.
    pub fn members(&self) -> impl Iterator<Item = (u64, &CachedPartition)> + '_ {
        self.members.iter().map(|(slot, member)| (*slot, member))
    }

    #[must_use]
    pub fn member(&self, slot: u64) -> Option<&CachedPartition> {
        self.members.get(&slot)
    }

    /// Moves a woken partition from the next fetch into the pending one.
    pub fn take_awake(&mut self, slot: u64) -> Option<&CachedPartition> {
        self.follower_state.as_mut()?.awake.take(&slot).and_then(|slot| self.members.get(&slot))
    }

    /// Marks a partition idle. Returns the number of its topic.
    pub fn mark_idle(&mut self, slot: u64) -> Option<u64> {
        let member = self.members.get_mut(&slot)?;
        self.follower_state.as_mut()?.awake.remove(&slot);
        member.is_idle = true;
        Some(member.number)
    }

    /// Wakes an idle partition. Returns the pending fetch that lacks it, and its slot.
    pub fn wake(&mut self, topic: u64, partition: i32) -> Option<(RequestRef, u64)> {
        let (slot, follower_state) = (*self.slots.get(&(topic, partition))?, self.follower_state.as_mut()?);
        self.members.get_mut(&slot).filter(|member| member.is_idle)?.is_idle = false;
        follower_state.awake.insert(slot);
        Some((follower_state.parked?, slot))
    }

    /// The session with the least weight is evicted first.
    pub(crate) fn weight(&self) -> usize {
        if self.follower_state.is_some() { usize::MAX } else { self.len() }
    }

    /// Records whether a fetched partition exists now, and returns whether it ever did.
    pub fn find(&mut self, slot: u64, is_there: bool) -> bool {
        let Some(member) = self.members.get_mut(&slot) else { return is_there };
        member.found |= is_there;
        member.is_idle = false;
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
    pub fn record_result(&mut self, mut slot: u64, row: SentPartition) -> bool {
        let Some(member) = self.members.get_mut(&slot) else { return true };
        let mut must_include = row.records > 0 || row.is_urgent || row.error != ErrorCode::None;
        must_include |= member.hw != row.hw.0 || member.log_start != row.log_start.0 || member.failed;
        member.failed = row.error != ErrorCode::None;
        member.hw = row.hw.0;
        member.log_start = row.log_start.0;
        if row.records > 0 && self.members.len() > 1 {
            let member = self.members.remove(&slot).expect("the slot was found above");
            let last = self.next_slot;
            self.next_slot += 1;
            self.slots.insert((member.number, member.partition), last);
            self.members.insert(last, member);
            slot = last;
        }
        if let Some(follower_state) = &mut self.follower_state {
            follower_state.awake.insert(slot);
        }
        must_include
    }
}
