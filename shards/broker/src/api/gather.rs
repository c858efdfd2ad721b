//! Collects the per-partition results of a request.
//!
//! Produce, ListOffsets, OffsetForLeaderEpoch and the group APIs use it. A [`Row`] is one partition's entry,
//! in request order. It is filled once: by the handler, the owning shard or a coordinator. Gathers are
//! pooled, so a request allocates nothing in the steady state.

use std::hash::BuildHasher;
use std::sync::Arc;

use coordinator::Response;
use coordinator::consumer::expression::Expression;
use protocol::{ErrorCode, Mono, Set, Uuid};

use super::{Cx, Outcome};
use crate::messages::partition::{Acks, ShardResponse, Transactional};
use crate::messages::request_head::RequestHead;

/// The largest capacity, in entries and in bytes of names, that is pooled for reuse.
const ROWS_KEPT_MAX: usize = 128;
const NAMES_SIZE_KEPT_MAX: usize = 8 << 10;

/// Whether a request's allocations are small enough to be pooled.
pub fn is_small<R, T>(rows: &Vec<R>, topics: &Vec<T>, names: &String) -> bool {
    rows.capacity() <= ROWS_KEPT_MAX
        && topics.capacity() <= ROWS_KEPT_MAX
        && names.capacity() <= NAMES_SIZE_KEPT_MAX
}

/// One topic of the request.
#[derive(Clone, Copy, Debug)]
pub struct GatherTopic {
    name: (u32, u32),
    /// Zero if the version uses topic names.
    pub id: Uuid,
    rows_end: u32,
}

/// One partition of the request.
pub struct Row {
    pub partition: i32,
    /// `None` while the result is pending.
    pub result: Option<ShardResponse>,
}

/// Builds an API's response from the collected results.
pub type Finish = fn(&mut Cx<'_>, &mut Gather) -> Outcome;

/// A request and its per-partition results.
pub struct Gather {
    pub head: RequestHead,
    /// Called once every partition has a result.
    pub finish: Finish,
    /// When the request began to wait; `NEVER` before that.
    pub since: Mono,
    /// Produce only.
    pub acks: i16,
    /// Produce only: how long to wait for the ISR.
    pub timeout_ms: i32,
    /// Produce only: the request repeats a topic or a partition.
    pub repeats: bool,
    /// Produce only: the transactional id, if any.
    pub transaction: Option<Arc<Transactional>>,
    /// ListTransactions only: the transactional id pattern. The handler takes it out again.
    pub pattern: Option<Box<Expression>>,
    topics: Vec<GatherTopic>,
    rows: Vec<Row>,
    names: String,
    missing: u32,
}

impl Gather {
    #[must_use]
    pub fn new(head: RequestHead, finish: Finish) -> Box<Self> {
        Box::new(Self {
            head,
            finish,
            since: Mono::NEVER,
            acks: 0,
            timeout_ms: 0,
            repeats: false,
            transaction: None,
            pattern: None,
            topics: Vec::new(),
            rows: Vec::new(),
            names: String::new(),
            missing: 0,
        })
    }

    /// Clears the gather for reuse and keeps its allocations.
    pub fn reset(&mut self, head: RequestHead, finish: Finish) {
        self.head = head;
        self.finish = finish;
        self.since = Mono::NEVER;
        self.acks = 0;
        self.timeout_ms = 0;
        self.repeats = false;
        self.transaction = None;
        self.topics.clear();
        self.rows.clear();
        self.names.clear();
        self.missing = 0;
    }

    /// Drops the results, which may be large.
    pub fn clear(&mut self) {
        self.rows.clear();
    }

    /// Whether the allocations are small enough to be pooled.
    #[must_use]
    pub fn is_small(&self) -> bool {
        is_small(&self.rows, &self.topics, &self.names)
    }

    /// Starts a topic, to which the following partitions belong.
    pub fn topic(&mut self, name: &str, id: Uuid) {
        let from = self.names.len() as u32;
        self.names.push_str(name);
        let rows_end = self.rows.len() as u32;
        self.topics.push(GatherTopic { name: (from, name.len() as u32), id, rows_end });
    }

    /// Adds a partition without a result. Returns the index of its entry.
    pub fn row(&mut self, partition: i32) -> u32 {
        let topic = self.topics.last_mut().expect("a partition is added after its topic");
        self.rows.push(Row { partition, result: None });
        topic.rows_end = self.rows.len() as u32;
        self.missing += 1;
        self.rows.len() as u32 - 1
    }

    /// Stores a result. Returns whether the gather is complete. The first result counts, since a shard that
    /// was stuck may still acknowledge a batch for a partition that has moved.
    pub fn fill(&mut self, row: u32, result: ShardResponse) -> bool {
        let Some(row) = self.rows.get_mut(row as usize) else { return self.missing == 0 };
        if row.result.is_none() {
            row.result = Some(result);
            self.missing -= 1;
        }
        self.missing == 0
    }

    /// Overwrites the result of every partition.
    pub fn refill(&mut self, result: impl Fn() -> ShardResponse) {
        for row in &mut self.rows {
            row.result = Some(result());
        }
        self.missing = 0;
    }

    /// Detects repeated topics and partitions. `seen` is scratch space.
    pub fn note_repeats(&mut self, seen: &mut Set<(u64, i32)>) {
        if self.rows.len() < 2 {
            return;
        }
        seen.clear();
        let hasher = seen.hasher().clone();
        // A hash collision is a harmless false positive: the caller then compares exactly.
        let repeats = self.topics().any(|(name, id, rows)| {
            let topic = hasher.hash_one((name, id));
            !seen.insert((topic, i32::MIN)) || rows.iter().any(|row| !seen.insert((topic, row.partition)))
        });
        self.repeats = repeats;
    }

    /// When the owning shards complete this Produce.
    #[must_use]
    pub fn produce_acks(&self) -> Acks {
        if self.acks == -1 { Acks::All { timeout_ms: self.timeout_ms } } else { Acks::Leader }
    }

    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.missing == 0
    }

    #[must_use]
    pub fn rows_count(&self) -> usize {
        self.rows.len()
    }

    /// Whether every partition of a Produce succeeded.
    #[must_use]
    pub fn all_produced(&self) -> bool {
        self.rows.iter().all(|row| {
            matches!(
                row.result,
                Some(ShardResponse::Produce { error: ErrorCode::None, .. } | ShardResponse::Superseded)
            )
        })
    }

    /// Takes the results, in request order.
    pub fn take_results(&mut self) -> impl Iterator<Item = ShardResponse> + '_ {
        self.rows.iter_mut().filter_map(|row| row.result.take())
    }

    /// Takes the group coordinators' responses, in request order.
    pub fn take_responses(&mut self) -> Vec<Response> {
        let results = self.take_results();
        let response =
            |result| if let ShardResponse::Coordinator(response) = result { Some(*response) } else { None };
        results.filter_map(response).collect()
    }

    /// The name, id and partitions of each topic, in request order.
    pub fn topics(&self) -> impl ExactSizeIterator<Item = (&str, Uuid, &[Row])> + Clone + '_ {
        let mut from = 0;
        self.topics.iter().map(move |topic| {
            let (at, len) = topic.name;
            let rows = &self.rows[from as usize..topic.rows_end as usize];
            from = topic.rows_end;
            (&self.names[at as usize..(at + len) as usize], topic.id, rows)
        })
    }
}
