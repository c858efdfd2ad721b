//! The state of a pending fetch: its partitions' results, the wait for `min_bytes`, and the byte budget.
//!
//! A fetch completes when it has `min_bytes`, when `max_wait` has passed, or when a partition has an error,
//! has a diverging epoch or reads from an older segment. Unknown partitions get an error but do not end the
//! wait.
//!
//! The budget is divided as in Kafka: in order, each partition gets at most its own limit and the rest of the
//! request's. The first partition with records returns its whole first batch even beyond both limits.

use std::num::NonZeroI32;

use bytes::Bytes;
use metadata::topics::NAME_LENGTH_MAX;
use protocol::{ErrorCode, Mono, Offset, Uuid};
use storage::ReadRange;
use storage::batch::Header;

use crate::api::fetch::cold::ColdRange;
use crate::api::fetch::reader::ColdReader;
use crate::api::gather::is_small;
use crate::messages::fetch_session::{FetchPosition, Slot};
use crate::messages::ids::{PartitionKey, Token};
use crate::messages::io::IoResult;
use crate::messages::partition::{FetchParams, FetchResult, FetchedBy, Readiness, SessionMember};
use crate::messages::request_head::RequestHead;
use crate::metrics::TopicSlot;
use crate::partitions::partition::reads::WATCH_SIZE;

/// One partition of a fetch.
pub struct FetchEntry {
    /// Identifies the entry in messages and watches. It is the entry's index until [`FetchWait::sort`].
    pub id: u32,
    /// An index into the fetch's topics.
    pub topic: u32,
    pub partition: i32,
    pub position: FetchPosition,
    /// `None` if the partition does not exist.
    pub key: Option<PartitionKey>,
    /// The partition's slot in the fetch session, if there is one.
    pub session_slot: Slot,
    /// Whether the owning shard holds a watch for this entry.
    pub watching: bool,
    /// Whether it may have a waiter in this shard's `IdleCache`.
    pub has_waiter: bool,
    /// `None` while the request to the owning shard is in flight.
    pub result: Option<FetchResult>,
    /// The bytes of the plan that fit the budget.
    pub granted: u32,
    /// Tracks a cold range that starts with a corrupt batch.
    pub corruption: CorruptionState,
}

impl FetchEntry {
    /// Whether the partition is unknown or unauthorized. Such entries come last in the response.
    #[must_use]
    pub fn is_absent(&self) -> bool {
        self.key.is_none() && !self.has_topic_id_mismatch()
    }

    /// Whether the session cached a topic id that was since deleted. Unlike an unknown partition, this counts
    /// as a read error.
    #[must_use]
    pub fn has_topic_id_mismatch(&self) -> bool {
        self.result.as_ref().is_some_and(|result| result.error == ErrorCode::InconsistentTopicId)
    }

    /// Whether it has records that are remote, or may have to be read from the disk.
    #[must_use]
    pub fn is_cold(&self) -> bool {
        self.granted > 0
            && self.result.as_ref().is_some_and(|it| it.plan.as_ref().is_none_or(|plan| !plan.resident))
    }

    /// Whether the result has a high watermark that the follower lacks. A follower's high watermark cannot
    /// exceed its log end offset.
    #[must_use]
    pub fn has_newer_hw(&self) -> bool {
        self.result.as_ref().is_some_and(|result| self.position.hw < result.hw.min(self.position.offset))
    }

    /// The offset after the granted records, if there are any and the owner knows it.
    #[must_use]
    pub fn end(&self) -> Option<Offset> {
        let result = self.result.as_ref().filter(|result| result.is_end_exact)?;
        (result.plan.as_ref()?.len == self.granted).then_some(result.end)
    }

    /// The records of a cold entry, which is at `index` in the fetch.
    #[must_use]
    pub fn cold_range(&self, index: usize) -> Option<ColdRange> {
        let (key, result) = self.key.zip(self.result.as_ref()).filter(|_| self.is_cold())?;
        Some(match &result.plan {
            Some(plan) => ColdRange::new(index, key, plan, self.granted, self.position.offset, result.end),
            None => {
                ColdRange::in_memory(index, key, &result.remote_records()?.slice(..self.granted as usize))
            }
        })
    }
}

/// The handling of a corrupt first batch. The hole is measured once; a second corrupt batch is an error.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CorruptionState {
    None,
    /// The owning shard has yet to be notified.
    Detected,
    /// The owning shard was notified and measures the hole.
    Reported,
}

/// What a fetch waits for. It passes the stages in order, and only a corrupt batch sends it back to the
/// first.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stage {
    /// For results and `min_bytes`. The byte budget is divided when it ends.
    Waiting,
    /// For the kernel to tell which [`FetchWait::checked_plans`] are in the page cache.
    CheckingCache {
        includes_recent: bool,
    },
    CacheChecked,
    /// For the first pieces of the reader's leading ranges.
    Reading,
    /// For the steps that record the results of a wide fetch, which are final by now (`wide`).
    Recording,
    Read,
    Recorded,
}

/// A fetch's part in pipelined replication (`pipeline`), from the least to the most.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Pipelining {
    Off,
    /// It is an ordinary fetch of a follower that pipelines at other times, as once it has caught up.
    Later,
    /// It is an ordinary fetch, whose response may open the window.
    Offered,
    On,
    /// It is pipelined, and the follower has sent nothing since the previous fetch started.
    OnWithoutArrival,
}

impl Pipelining {
    #[must_use]
    pub fn is_on(self) -> bool {
        self >= Self::On
    }

    /// Whether its response may open the window, or keep it open.
    #[must_use]
    pub fn uses_window(self) -> bool {
        self >= Self::Offered
    }

    /// Whether the fetch shows that its sender is alive.
    #[must_use]
    pub fn has_arrival(self) -> bool {
        self != Self::OnWithoutArrival
    }
}

/// A fetch's use of its session. The default is that of a fetch without one.
#[derive(Clone, Copy, Default, Debug)]
pub struct InSession {
    /// The id for the response; 0 for none.
    pub id: i32,
    /// Whether the response omits unchanged partitions.
    pub is_incremental: bool,
    /// Whether the fetch also waits for idle partitions, which have no entries (`idle_partitions`).
    pub has_idle_partitions: bool,
    /// Whether the session, a follower's, holds the watches of the partitions that are at their log end.
    pub holds_watches: bool,
}

/// How a pending fetch is woken.
#[derive(Clone, Copy, Default, Debug)]
pub struct Wakes {
    /// A partition with fewer bytes than this leaves a watch; 0 leaves none.
    pub watch_below: i32,
    /// Whether a timer runs for the deadline.
    pub has_timer: bool,
    /// Whether the fetch is in `Waiting::woken_fetches`.
    pub is_woken: bool,
    /// The entries of a wide fetch from `next_entry` up to `entries_end` wait for a step (`wide`).
    pub next_entry: u32,
    pub entries_end: u32,
}

/// The bytes that a fetch has taken from the shard's budgets, until it ends.
#[derive(Clone, Copy, Default, Debug)]
pub struct Memory {
    /// The fetch and its possible watches; 0 for a small fetch.
    pub size: usize,
    /// The part of `size` for unknown topics and partitions.
    pub absent_size: usize,
    /// The buffers of cold and remote reads.
    pub cold_size: u32,
}

/// How the entries' positions differ from the order of the session, and from their ids.
#[derive(Default, Debug)]
pub struct Order {
    /// Whether awake partitions were appended out of the order of the session.
    pub is_unsorted: bool,
    /// The index of each entry by its id, as of the last sort.
    indexes: Vec<u32>,
}

/// A topic of a fetch.
#[derive(Clone, Copy, Debug)]
pub struct FetchTopic {
    name: (u32, u32),
    /// Zero up to version 12.
    pub id: Uuid,
    /// The topic's slot in the metrics.
    pub metrics_slot: TopicSlot,
}

/// A pending Fetch request.
pub struct FetchWait {
    pub head: RequestHead,
    /// The kind of fetcher. A follower's offsets are in the partition entries.
    pub by: FetchedBy,
    /// The follower's catch-up fetcher has sent it.
    pub is_catch_up: bool,
    /// `read_committed`: stop at the last stable offset.
    pub committed: bool,
    /// Bytes to wait for.
    pub min_bytes: i64,
    /// Limits the record bytes in the response. The first batch may exceed it.
    pub max_bytes: i64,
    /// When the fetch completes even without `min_bytes`.
    pub deadline: Mono,
    pub pipelining: Pipelining,
    pub session: InSession,

    /// The partitions, in read order.
    pub entries: Vec<FetchEntry>,
    pub order: Order,
    topics: Vec<FetchTopic>,
    names: String,
    /// The count of partitions without a result.
    pub missing: u32,
    /// The bytes in the read plans of all results.
    pub planned_size: i64,

    pub stage: Stage,
    pub wakes: Wakes,
    /// Since when in this wait every partition has had a result; `NEVER` before that.
    pub answered_at: Mono,
    /// The missing results are reads from remote storage.
    pub is_reading_remote: bool,
    /// Set from [`Stage::Reading`] on.
    pub reader: Option<ColdReader>,
    pub memory: Memory,
}

impl FetchWait {
    #[must_use]
    pub fn new(head: RequestHead) -> Box<Self> {
        Box::new(Self {
            head,
            by: FetchedBy::LeaderOnly,
            is_catch_up: false,
            committed: false,
            min_bytes: 0,
            max_bytes: 0,
            deadline: Mono(0),
            pipelining: Pipelining::Off,
            session: InSession::default(),
            entries: Vec::new(),
            order: Order::default(),
            topics: Vec::new(),
            names: String::new(),
            missing: 0,
            planned_size: 0,
            stage: Stage::Waiting,
            wakes: Wakes::default(),
            answered_at: Mono::NEVER,
            is_reading_remote: false,
            reader: None,
            memory: Memory::default(),
        })
    }

    /// Clears the fetch for reuse and keeps its allocations.
    pub fn reset(&mut self, head: RequestHead) {
        self.head = head;
        self.pipelining = Pipelining::Off;
        self.session = InSession::default();
        self.entries.clear();
        self.order.is_unsorted = false;
        self.order.indexes.clear();
        self.topics.clear();
        self.names.clear();
        self.missing = 0;
        self.planned_size = 0;
        self.stage = Stage::Waiting;
        self.wakes = Wakes::default();
        self.is_reading_remote = false;
        self.memory = Memory::default();
    }

    /// Whether the allocations are small enough to be pooled.
    #[must_use]
    pub fn is_small(&self) -> bool {
        is_small(&self.entries, &self.topics, &self.names)
    }

    /// Sets [`Memory::size`] and [`Memory::absent_size`].
    pub fn measure(&mut self) {
        let present = self.entries.iter().filter(|entry| entry.key.is_some()).count();
        self.memory.size = self.entries.len() * size_of::<FetchEntry>()
            + present * WATCH_SIZE
            + self.topics.len() * size_of::<FetchTopic>()
            + self.names.len();
        self.memory.absent_size = (self.entries.len() - present) * size_of::<FetchEntry>()
            + self.topics.len().saturating_sub(present) * size_of::<FetchTopic>()
            + self.names.len().saturating_sub(present * NAME_LENGTH_MAX);
    }

    /// Adds a topic unless it is the last one added; returns its index.
    #[inline(always)]
    pub fn topic(&mut self, name: &str, id: Uuid, metrics_slot: TopicSlot) -> u32 {
        if let Some(last) = self.topics.len().checked_sub(1)
            && self.topics[last].id == id
            && self.name(last as u32) == name
        {
            return last as u32;
        }
        let from = self.names.len() as u32;
        self.names.push_str(name);
        self.topics.push(FetchTopic { name: (from, name.len() as u32), id, metrics_slot });
        self.topics.len() as u32 - 1
    }

    /// The name of a topic, empty where ids are used.
    #[must_use]
    pub fn name(&self, topic: u32) -> &str {
        let (from, len) = self.topics[topic as usize].name;
        &self.names[from as usize..(from + len) as usize]
    }

    #[must_use]
    pub fn id(&self, topic: u32) -> Uuid {
        self.topics[topic as usize].id
    }

    /// The topic's slot in the metrics.
    #[must_use]
    pub fn metrics_slot(&self, topic: u32) -> TopicSlot {
        self.topics[topic as usize].metrics_slot
    }

    pub fn add_entry(
        &mut self,
        topic: u32,
        partition: i32,
        position: FetchPosition,
        key: Option<PartitionKey>,
        session_slot: Slot,
    ) {
        self.entries.push(FetchEntry {
            id: self.entries.len() as u32,
            topic,
            partition,
            position,
            key,
            session_slot,
            watching: false,
            has_waiter: false,
            result: None,
            granted: 0,
            corruption: CorruptionState::None,
        });
    }

    /// The request for a partition's owning shard. `is_fresh` is false when a pending fetch is retried.
    #[must_use]
    pub fn params(&self, entry: usize, is_fresh: bool) -> FetchParams {
        let FetchEntry { position, session_slot, .. } = self.entries[entry];
        let FetchPosition { offset, max_bytes, leader_epoch, last_fetched_epoch, log_start, hw, is_ahead } =
            position;
        let Self { committed, wakes: Wakes { watch_below, .. }, mut by, .. } = *self;
        // The owning shard lists the aborted transactions of the whole planned range, so the range is limited
        // to what the response can hold. So is one whose end must be known.
        let needs_end = self.pipelining.uses_window();
        let max_bytes =
            if committed || needs_end { max_bytes.min(self.max_bytes.max(0) as i32) } else { max_bytes };
        if let FetchedBy::Follower(replica) = &mut by {
            replica.log_start = log_start;
            replica.hw = hw;
            replica.needs_end = needs_end;
            replica.is_fresh = is_fresh && self.pipelining.has_arrival() && !is_ahead;
            if self.pipelining != Pipelining::Off {
                replica.share_size = self.max_bytes as i32 / self.entries.len() as i32;
            }
            let id = NonZeroI32::new(self.session.id).filter(|_| self.session.holds_watches);
            replica.session = id.map(|id| SessionMember { id, index: session_slot.index });
        }
        FetchParams { offset, max_bytes, leader_epoch, last_fetched_epoch, committed, watch_below, by }
    }

    #[must_use]
    pub fn is_from_follower(&self) -> bool {
        matches!(self.by, FetchedBy::Follower(_))
    }

    /// Whether its cold reads may wait at a gate. An acknowledgement can wait for an in-sync follower, and a
    /// consumer with small fetches has too few reads in flight to do without the kernel's read-ahead.
    #[must_use]
    pub fn is_bulk(&self) -> bool {
        const SMALL_BYTES_MAX: i64 = 512 << 10;
        let mut limits = self.entries.iter().map(|entry| self.max_bytes.min(entry.position.max_bytes.into()));
        self.is_catch_up || (!self.is_from_follower() && limits.any(|limit| limit > SMALL_BYTES_MAX))
    }

    /// Whether a cold read or a check of the page cache is in flight, or the results are being recorded.
    /// Nothing else resumes the fetch then.
    #[must_use]
    pub fn awaits_disk(&self) -> bool {
        matches!(self.stage, Stage::CheckingCache { .. } | Stage::Reading | Stage::Recording)
    }

    /// The index of the entry with this id.
    #[must_use]
    pub fn index_of(&self, id: u32) -> u32 {
        self.order.indexes.get(id as usize).copied().unwrap_or(id)
    }

    /// Restores the order of the session, in which the byte budget is divided and the response is written.
    pub fn sort(&mut self) {
        self.order.is_unsorted = false;
        self.entries.sort_unstable_by_key(|entry| (entry.is_absent(), entry.session_slot));
        self.order.indexes.resize(self.entries.len(), 0);
        for (index, entry) in (0..).zip(&self.entries) {
            self.order.indexes[entry.id as usize] = index;
        }
        // Adjacent partitions of a topic share its entry in the response.
        for index in 1..self.entries.len() {
            let previous = self.entries[index - 1].topic;
            let topic = self.entries[index].topic;
            if previous != topic
                && self.id(previous) == self.id(topic)
                && self.name(previous) == self.name(topic)
            {
                self.entries[index].topic = previous;
            }
        }
    }

    /// Stores a partition's result.
    #[inline(always)]
    pub fn fill(&mut self, entry: u32, result: FetchResult) {
        let Some(entry) = self.entries.get_mut(entry as usize) else { return };
        entry.watching |= result.readiness == Readiness::Watching;
        entry.has_waiter |= result.idle.is_some() && self.wakes.watch_below > 0;
        self.planned_size += planned_size(&result);
        match &entry.result {
            Some(previous) => self.planned_size -= planned_size(previous),
            None => self.missing -= 1,
        }
        entry.result = Some(result);
    }

    /// Stores a cold read. Returns whether that ends [`Stage::Reading`].
    pub fn on_read(&mut self, token: Token, result: &IoResult<Bytes>) -> bool {
        let Some(reader) = &mut self.reader else { return false };
        // The reads behind the leading ranges may complete in a later stage.
        reader.on_read(token, result);
        if self.stage != Stage::Reading || !reader.leading().all(|range| range.is_ready()) {
            return false;
        }
        for range in reader.leading() {
            let entry = &mut self.entries[range.entry];
            if range.open() {
                entry.granted = range.len();
            } else if entry.corruption == CorruptionState::Reported {
                entry.result = Some(FetchResult::error(ErrorCode::KafkaStorageError));
                entry.granted = 0;
            } else {
                entry.corruption = CorruptionState::Detected;
            }
        }
        self.stage = Stage::Read;
        true
    }

    /// The plans that need no read if they are in the page cache, each with its share of the byte budget.
    pub fn checked_plans(&mut self, includes_recent: bool) -> impl Iterator<Item = (&mut ReadRange, u32)> {
        self.entries.iter_mut().filter(|entry| entry.granted > 0).filter_map(move |entry| {
            let result = entry.result.as_mut().filter(|result| result.tail.is_none())?;
            let plan = result.plan.as_mut().filter(|it| it.is_checked || (includes_recent && it.resident))?;
            Some((plan, entry.granted))
        })
    }

    /// Records which of the first [`FetchWait::checked_plans`] are in the page cache. Those go out by
    /// `sendfile`.
    #[cold]
    pub fn on_cache_checked(&mut self, cached: &[bool]) {
        let plans = self.checked_plans(self.stage == Stage::CheckingCache { includes_recent: true });
        plans.zip(cached).for_each(|((plan, _), is_cached)| plan.resident = *is_cached);
        self.stage = Stage::CacheChecked;
    }

    /// Clears a partition's result before a retry. Returns false if a request for it is already in flight.
    pub fn reopen(&mut self, entry: u32) -> bool {
        let Some(entry) = self.entries.get_mut(entry as usize) else { return false };
        entry.watching = false;
        let result = entry.result.take();
        self.missing += u32::from(result.is_some());
        self.planned_size -= result.as_ref().map_or(0, planned_size);
        result.is_some()
    }

    /// Whether a change of an idle partition is left to the next fetch.
    #[must_use]
    pub fn defers_change(&self, now: Mono, entry: u32) -> bool {
        let result = self.entries.get(entry as usize).and_then(|entry| entry.result.as_ref());
        self.awaits_only_results(now) && result.is_some_and(|result| result.idle.is_some())
    }

    /// Whether the fetch waits only for results in flight. It then reads no idle partition again: behind open
    /// transactions, partitions can change so often that a result is always in flight.
    #[must_use]
    pub fn awaits_only_results(&self, now: Mono) -> bool {
        self.missing > 0 && (now >= self.deadline || self.planned_size >= self.min_bytes)
    }

    /// Whether the fetch can complete now.
    #[must_use]
    pub fn is_due(&self, now: Mono) -> bool {
        if self.missing > 0 {
            return false;
        }
        if now >= self.deadline {
            return true;
        }
        let mut bytes = 0;
        let mut requested = self.session.has_idle_partitions;
        for entry in &self.entries {
            let Some(result) = &entry.result else { continue };
            if entry.is_absent() {
                continue;
            }
            requested = true;
            if result.error != ErrorCode::None
                || result.is_redirecting()
                || result.readiness == Readiness::Urgent
            {
                return true;
            }
            if let Some(plan) = &result.plan {
                if plan.on_older_segment {
                    return true;
                }
                bytes += i64::from(plan.len);
            }
        }
        !requested || bytes >= self.min_bytes
    }

    /// Divides the byte budget among the partitions. Returns whether any has its records in remote storage.
    #[inline]
    pub fn share(&mut self) -> bool {
        let mut has_remote = false;
        let mut left = self.max_bytes;
        let mut first = true;
        for entry in &mut self.entries {
            entry.granted = 0;
            let Some(result) = &entry.result else { continue };
            let (len, first_len) = match &result.plan {
                // Where a part of the plan ends is not known.
                Some(plan) if result.is_end_exact => (plan.len, plan.len),
                Some(plan) => (plan.len, plan.first_len),
                None => {
                    let Some(sizes) = remote_sizes(result) else { continue };
                    has_remote = true;
                    sizes
                }
            };
            // The owner has applied the partition's limit to a plan of several batches, or has raised it for
            // a follower (`Partition::size_max_for`).
            let is_limited = result.plan.as_ref().is_none_or(|plan| plan.first_len >= plan.len);
            let limit = if is_limited { left.min(entry.position.max_bytes.into()) } else { left }.max(0);
            let mut granted = i64::from(len).min(limit);
            if granted < i64::from(first_len) {
                // A partial batch is useless. The first partition returns the whole batch, and the others
                // return nothing.
                granted = if first { i64::from(first_len) } else { 0 };
            }
            if granted > 0 {
                first = false;
            }
            left = (left - granted).max(0);
            entry.granted = granted as u32;
        }
        has_remote
    }
}

fn planned_size(result: &FetchResult) -> i64 {
    result.plan.as_ref().map_or(0, |plan| i64::from(plan.len))
}

/// The size of a result's remote records and of their first batch. Before they are read they count as enough
/// to fill any share.
fn remote_sizes(result: &FetchResult) -> Option<(u32, u32)> {
    let Some(batches) = result.remote_records() else { return result.is_remote().then_some((u32::MAX, 1)) };
    let len = batches.len() as u32;
    Some((len, Header::parse(batches).map_or(len, |first| first.size.min(len))))
}
