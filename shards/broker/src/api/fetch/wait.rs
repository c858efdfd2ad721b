//! A fetch on its connection's core: rows asked of the owners, the wait for enough bytes, the byte budget.
//!
//! A fetch is answered when its rows hold `min_bytes`, when one has an error, tells the client to truncate or ends with a
//! segment that is no longer the last, or when `max_wait` has passed. Rows of partitions that are not there are answered but do not end the wait.
//!
//! Budget, as in Kafka: rows in order, each at most its own limit and what is left of the request's; the first row that
//! has anything gives its first batch whole even beyond both.

use bytes::Bytes;
use metadata::topics::NAME_LENGTH_MAX;
use protocol::{ErrorCode, Mono, Uuid};
use storage::ReadRange;
use storage::batch::Header;

use crate::api::fetch::cold::ColdRange;
use crate::api::gather::is_small;
use crate::messages::fetch_session::FetchPosition;
use crate::messages::ids::{PartitionKey, Token};
use crate::messages::io::IoResult;
use crate::messages::partition::{FetchParams, FetchResult, FetchedBy, Readiness};
use crate::messages::request_head::RequestHead;
use crate::metrics::TopicSlot;
use crate::partitions::reads::WATCH_SIZE;

/// One partition of a fetch.
pub struct FetchEntry {
    /// Which of the fetch's topics.
    pub topic: u32,
    /// Its number.
    pub partition: i32,
    /// What is wanted.
    pub wanted: FetchPosition,
    /// Whom to ask; `None` where there is no such partition.
    pub key: Option<PartitionKey>,
    /// Its place in the session, if there is one.
    pub place: u64,
    /// Whether its owner holds a watch for it.
    pub watching: bool,
    /// What came in.
    pub answer: Option<FetchResult>,
    /// How much of the plan is given, once the budget is known.
    pub given: u32,
    /// What is given, where it may have to come from a disk and its first bytes were asked for.
    pub cold: Option<Box<ColdRange>>,
    /// What became of a cold range that begins with no sound batch.
    pub damage: CorruptionState,
}

impl FetchEntry {
    /// Whether the session knew its topic by an id that is gone: an error of reading, where a partition that never was is
    /// none.
    #[must_use]
    pub fn has_topic_id_mismatch(&self) -> bool {
        self.answer.as_ref().is_some_and(|answer| answer.error == ErrorCode::InconsistentTopicId)
    }

    /// Whether its records may have to be read from the disk.
    #[must_use]
    pub fn is_cold(&self) -> bool {
        self.given > 0
            && self.answer.as_ref().and_then(|it| it.plan.as_ref()).is_some_and(|plan| !plan.resident)
    }

    /// Whether it has a high watermark that the follower lacks. A follower's goes no further than its log.
    #[must_use]
    pub fn has_newer_hw(&self) -> bool {
        self.answer.as_ref().is_some_and(|answer| self.wanted.hw < answer.hw.min(self.wanted.offset))
    }

    /// What is given, if that may have to come from a disk.
    #[must_use]
    pub fn cold_range(&self, answer: &FetchResult) -> Option<Box<ColdRange>> {
        let plan = answer.plan.as_ref().filter(|plan| self.given > 0 && !plan.resident)?;
        Some(ColdRange::new(self.key?, plan, self.given, self.wanted.offset, answer.end))
    }
}

/// How far the damage that a row has met is dealt with. It is measured once: what is unsound again then is an error.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CorruptionState {
    /// None was met.
    None,
    /// Its owner is to be told.
    Met,
    /// Its owner was told and measures it.
    Reported,
}

/// A topic of a fetch.
#[derive(Clone, Copy, Debug)]
pub struct FetchTopic {
    name: (u32, u32),
    /// Zero up to version 12.
    pub id: Uuid,
    /// Where it is counted what is given of it.
    pub place: TopicSlot,
}

/// See the module's comment.
pub struct FetchWait {
    /// What the answer repeats.
    pub head: RequestHead,
    /// When it was taken up.
    pub since: Mono,
    /// When it is answered with whatever there is.
    pub deadline: Mono,
    /// Bytes to wait for.
    pub min_bytes: i64,
    /// Bytes of records in the answer, the first batch excepted.
    pub max_bytes: i64,
    /// Up to the last stable offset.
    pub committed: bool,
    /// Who fetches; what a follower says of each log is in the rows.
    pub by: FetchedBy,
    /// The session to be told in the answer; 0 for none.
    pub session: i32,
    /// Whether unchanged rows are left out.
    pub incremental: bool,
    /// Whether it waits for partitions that have no rows as well (`idle_partitions`).
    pub has_idle_partitions: bool,
    /// What rows leave watches below, 0 for none.
    pub watch_below: i32,
    /// Whether a timer runs for the deadline.
    pub timed: bool,
    /// The rows, in the order in which they are to be read.
    pub rows: Vec<FetchEntry>,
    /// Rows that have not been told yet.
    pub missing: u32,
    /// Cold reads under way.
    pub reading: u32,
    /// The budget was shared out before the page cache was checked, and stays as it is.
    pub is_budget_allocated: bool,
    /// Cold bytes that were asked for.
    pub held: u32,
    /// Its memory, with the watches that it may leave; 0 in a small one.
    pub size: usize,
    /// The part of that for topics and partitions that are not there.
    pub absent_size: usize,
    topics: Vec<FetchTopic>,
    names: String,
}

impl FetchWait {
    /// An empty one.
    #[must_use]
    pub fn new(head: RequestHead) -> Box<Self> {
        Box::new(Self {
            head,
            since: Mono(0),
            deadline: Mono(0),
            min_bytes: 0,
            max_bytes: 0,
            committed: false,
            by: FetchedBy::LeaderOnly,
            session: 0,
            incremental: false,
            has_idle_partitions: false,
            watch_below: 0,
            timed: false,
            rows: Vec::new(),
            missing: 0,
            reading: 0,
            is_budget_allocated: false,
            held: 0,
            size: 0,
            absent_size: 0,
            topics: Vec::new(),
            names: String::new(),
        })
    }

    /// Makes it as new and keeps its memory.
    pub fn reset(&mut self, head: RequestHead) {
        self.head = head;
        self.session = 0;
        self.incremental = false;
        self.has_idle_partitions = false;
        self.watch_below = 0;
        self.timed = false;
        self.rows.clear();
        self.missing = 0;
        self.reading = 0;
        self.is_budget_allocated = false;
        self.held = 0;
        self.size = 0;
        self.absent_size = 0;
        self.topics.clear();
        self.names.clear();
    }

    /// Whether it is small enough to be kept when it is over.
    #[must_use]
    pub fn is_small(&self) -> bool {
        is_small(&self.rows, &self.topics, &self.names)
    }

    /// Sets `size` and `absent_size`.
    pub fn measure(&mut self) {
        let present = self.rows.iter().filter(|row| row.key.is_some()).count();
        self.size = self.rows.len() * size_of::<FetchEntry>()
            + present * WATCH_SIZE
            + self.topics.len() * size_of::<FetchTopic>()
            + self.names.len();
        self.absent_size = (self.rows.len() - present) * size_of::<FetchEntry>()
            + self.topics.len().saturating_sub(present) * size_of::<FetchTopic>()
            + self.names.len().saturating_sub(present * NAME_LENGTH_MAX);
    }

    /// Adds a topic unless it is the last one added; returns its number.
    pub fn topic(&mut self, name: &str, id: Uuid, place: TopicSlot) -> u32 {
        if let Some(last) = self.topics.len().checked_sub(1)
            && self.topics[last].id == id
            && self.name(last as u32) == name
        {
            return last as u32;
        }
        let from = self.names.len() as u32;
        self.names.push_str(name);
        self.topics.push(FetchTopic { name: (from, name.len() as u32), id, place });
        self.topics.len() as u32 - 1
    }

    /// The name of a topic, empty where ids are used.
    #[must_use]
    pub fn name(&self, topic: u32) -> &str {
        let (from, len) = self.topics[topic as usize].name;
        &self.names[from as usize..(from + len) as usize]
    }

    /// The id of a topic.
    #[must_use]
    pub fn id(&self, topic: u32) -> Uuid {
        self.topics[topic as usize].id
    }

    /// Where it is counted what is given of a topic.
    #[must_use]
    pub fn place(&self, topic: u32) -> TopicSlot {
        self.topics[topic as usize].place
    }

    /// Adds a row.
    pub fn row(
        &mut self,
        topic: u32,
        partition: i32,
        wanted: FetchPosition,
        key: Option<PartitionKey>,
        place: u64,
    ) {
        self.rows.push(FetchEntry {
            topic,
            partition,
            wanted,
            key,
            place,
            watching: false,
            answer: None,
            given: 0,
            cold: None,
            damage: CorruptionState::None,
        });
    }

    /// What the owner of a row's partition is asked; `is_fresh` when the request has just come.
    #[must_use]
    pub fn params(&self, row: usize, is_fresh: bool) -> FetchParams {
        let FetchPosition { offset, max_bytes, leader_epoch, last_fetched_epoch, log_start, hw } =
            self.rows[row].wanted;
        let Self { committed, watch_below, mut by, .. } = *self;
        // The owner lists the aborted transactions of all that it plans, so it plans no more than the response can hold.
        let max_bytes = if committed { max_bytes.min(self.max_bytes.max(0) as i32) } else { max_bytes };
        if let FetchedBy::Follower(replica) = &mut by {
            (replica.log_start, replica.hw, replica.is_fresh) = (log_start, hw, is_fresh);
        }
        FetchParams { offset, max_bytes, leader_epoch, last_fetched_epoch, committed, watch_below, by }
    }

    /// Whether another replica fetches.
    #[must_use]
    pub fn is_from_follower(&self) -> bool {
        matches!(self.by, FetchedBy::Follower(_))
    }

    /// Fills a row that was asked for.
    pub fn fill(&mut self, row: u32, answer: FetchResult) {
        let Some(row) = self.rows.get_mut(row as usize) else { return };
        row.watching |= answer.readiness == Readiness::Watching;
        if row.answer.replace(answer).is_none() {
            self.missing -= 1;
        }
    }

    /// Takes what was read of a cold row, as far as its batches are sound. Whether nothing more is being read.
    pub fn on_read(&mut self, token: Token, result: &IoResult<Bytes>) -> bool {
        let mut rows = self.rows.iter_mut();
        let Some(row) = rows.find_map(|row| row.cold.as_mut()?.on_read(token, result).then_some(row)) else {
            return false;
        };
        self.reading -= 1;
        if row.cold.as_mut().is_some_and(|range| range.open()) {
            row.given = row.cold.as_ref().map_or(0, |range| range.len());
        } else if row.damage == CorruptionState::Reported {
            row.answer = Some(FetchResult::error(ErrorCode::KafkaStorageError));
            row.given = 0;
        } else {
            row.damage = CorruptionState::Met;
        }
        self.reading == 0
    }

    /// The cold plans whose CRCs were checked in this run, each with the bytes that are given of it.
    pub fn checked_plans(&mut self) -> impl Iterator<Item = (&mut ReadRange, u32)> {
        let rows = self.rows.iter_mut().filter(|row| row.given > 0);
        rows.filter_map(|row| {
            Some((row.answer.as_mut()?.plan.as_mut().filter(|plan| plan.is_checked)?, row.given))
        })
    }

    /// Records which of the first [`FetchWait::checked_plans`] are in the page cache. Those go out by `sendfile`.
    #[cold]
    pub fn on_cache_checked(&mut self, cached: &[bool]) {
        self.checked_plans().zip(cached).for_each(|((plan, _), is_cached)| plan.resident = *is_cached);
        self.reading -= 1;
        self.is_budget_allocated = true;
    }

    /// A row is about to be asked for again. False if it is being asked for already.
    pub fn reopen(&mut self, row: u32) -> bool {
        let Some(row) = self.rows.get_mut(row as usize) else { return false };
        row.watching = false;
        let answer = row.answer.take();
        self.missing += u32::from(answer.is_some());
        answer.is_some()
    }

    /// Whether it is to be answered now.
    #[must_use]
    pub fn is_due(&self, now: Mono) -> bool {
        if self.missing > 0 {
            return false;
        }
        if now >= self.deadline {
            return true;
        }
        let mut bytes = 0;
        let mut asked = self.has_idle_partitions;
        for row in &self.rows {
            let Some(answer) = &row.answer else { continue };
            if row.key.is_none() && !row.has_topic_id_mismatch() {
                continue;
            }
            asked = true;
            if answer.error != ErrorCode::None
                || answer.alternative.is_some()
                || answer.readiness == Readiness::Urgent
            {
                return true;
            }
            if let Some(plan) = &answer.plan {
                if plan.on_older_segment {
                    return true;
                }
                bytes += i64::from(plan.len);
            }
        }
        !asked || bytes >= self.min_bytes
    }

    /// Shares the budget out over the rows. Returns whether any has its records in remote storage.
    pub fn share(&mut self) -> bool {
        let mut has_remote = false;
        let mut left = self.max_bytes;
        let mut first = true;
        for row in &mut self.rows {
            row.given = 0;
            let Some(answer) = &row.answer else { continue };
            let (len, first_len) = match &answer.plan {
                Some(plan) => (plan.len, plan.first_len),
                None => {
                    let Some(sizes) = remote_sizes(answer) else { continue };
                    has_remote = true;
                    sizes
                }
            };
            let limit = i64::from(row.wanted.max_bytes).min(left).max(0);
            let mut given = i64::from(len).min(limit);
            if given < i64::from(first_len) {
                // Half a batch helps nobody: the first row gives it whole, the others give nothing.
                given = if first { i64::from(first_len) } else { 0 };
            }
            if given > 0 {
                first = false;
            }
            left = (left - given).max(0);
            row.given = given as u32;
        }
        has_remote
    }
}

/// The size of a result's remote records and of their first batch. Before they are read they count as enough to fill any share.
fn remote_sizes(answer: &FetchResult) -> Option<(u32, u32)> {
    let Some(batches) = answer.remote_records() else { return answer.is_remote().then_some((u32::MAX, 1)) };
    let len = batches.len() as u32;
    Some((len, Header::parse(batches).map_or(len, |first| first.size.min(len))))
}
