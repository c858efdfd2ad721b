//! A request that is answered partition by partition: what has come in, what is still missing.
//!
//! Serves Produce, ListOffsets, OffsetForLeaderEpoch and what is about groups: rows in the request's order, each filled once, by
//! the plan itself, by the partition's owner or by a coordinator. Gathers are used again, so that a request costs no allocation once warm.

use std::hash::BuildHasher;
use std::sync::Arc;

use coordinator::Response;
use coordinator::consumer::expression::Expression;
use protocol::{ErrorCode, Mono, Set, Uuid};

use super::{Cx, Outcome};
use crate::messages::partition::{Acks, ShardResponse, Transactional};
use crate::messages::request_head::RequestHead;

/// How many rows, and bytes of names, a request may have had room for whose memory is kept for others.
const ROWS_KEPT_MAX: usize = 128;
const NAMES_SIZE_KEPT_MAX: usize = 8 << 10;

/// Whether the memory of a request is small enough to be kept.
pub fn is_small<R, T>(rows: &Vec<R>, topics: &Vec<T>, names: &String) -> bool {
    rows.capacity() <= ROWS_KEPT_MAX
        && topics.capacity() <= ROWS_KEPT_MAX
        && names.capacity() <= NAMES_SIZE_KEPT_MAX
}

/// One topic of the request.
#[derive(Clone, Copy, Debug)]
pub struct GatherTopic {
    name: (u32, u32),
    /// Zero where the version names topics.
    pub id: Uuid,
    rows_end: u32,
}

/// One partition of the request.
pub struct Row {
    /// Its number, as asked for.
    pub partition: i32,
    /// What came in for it.
    pub answer: Option<ShardResponse>,
}

/// The function of an API that makes an answer of the rows.
pub type Finish = fn(&mut Cx<'_>, &mut Gather) -> Outcome;

/// A request and its rows.
pub struct Gather {
    /// What the answer repeats.
    pub head: RequestHead,
    /// Puts the answer together once every row is filled.
    pub finish: Finish,
    /// Since when it waits; `NEVER` before that.
    pub since: Mono,
    /// Of a Produce.
    pub acks: i16,
    /// Of a Produce: how long it waits for replicas.
    pub timeout_ms: i32,
    /// Of a Produce: a topic or a partition comes more than once.
    pub repeats: bool,
    /// Of a Produce: whose transaction it is part of, if of any.
    pub transaction: Option<Arc<Transactional>>,
    /// Of a ListTransactions, which takes it out again: the ids that are wanted.
    pub pattern: Option<Box<Expression>>,
    topics: Vec<GatherTopic>,
    rows: Vec<Row>,
    names: String,
    missing: u32,
}

impl Gather {
    /// An empty one.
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

    /// Makes it as new and keeps its memory.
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

    /// Lets go of the answers: each may be long.
    pub fn clear(&mut self) {
        self.rows.clear();
    }

    /// Whether it is small enough to be kept when it is over.
    #[must_use]
    pub fn is_small(&self) -> bool {
        is_small(&self.rows, &self.topics, &self.names)
    }

    /// Begins a topic; rows that follow are its.
    pub fn topic(&mut self, name: &str, id: Uuid) {
        let from = self.names.len() as u32;
        self.names.push_str(name);
        let rows_end = self.rows.len() as u32;
        self.topics.push(GatherTopic { name: (from, name.len() as u32), id, rows_end });
    }

    /// Adds a row that is missing its answer; returns its number.
    pub fn row(&mut self, partition: i32) -> u32 {
        let topic = self.topics.last_mut().expect("a row comes after its topic");
        self.rows.push(Row { partition, answer: None });
        topic.rows_end = self.rows.len() as u32;
        self.missing += 1;
        self.rows.len() as u32 - 1
    }

    /// Fills a row. Returns whether none is missing any more.
    pub fn fill(&mut self, row: u32, answer: ShardResponse) -> bool {
        let Some(row) = self.rows.get_mut(row as usize) else { return self.missing == 0 };
        if row.answer.replace(answer).is_none() {
            self.missing -= 1;
        }
        self.missing == 0
    }

    /// Fills every row anew.
    pub fn refill(&mut self, answer: impl Fn() -> ShardResponse) {
        for row in &mut self.rows {
            row.answer = Some(answer());
        }
        self.missing = 0;
    }

    /// Finds out whether a topic or a partition comes more than once. `seen` is only memory.
    pub fn note_repeats(&mut self, seen: &mut Set<(u64, i32)>) {
        if self.rows.len() < 2 {
            return;
        }
        seen.clear();
        let hasher = seen.hasher().clone();
        // Two topics of one hash pass for one; who asks looks more closely then.
        let repeats = self.topics().any(|(name, id, rows)| {
            let topic = hasher.hash_one((name, id));
            !seen.insert((topic, i32::MIN)) || rows.iter().any(|row| !seen.insert((topic, row.partition)))
        });
        self.repeats = repeats;
    }

    /// When the owners of a Produce's partitions answer.
    #[must_use]
    pub fn produce_acks(&self) -> Acks {
        if self.acks == -1 { Acks::All { timeout_ms: self.timeout_ms } } else { Acks::Leader }
    }

    /// Whether every row is filled.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.missing == 0
    }

    /// How many rows there are.
    #[must_use]
    pub fn rows_count(&self) -> usize {
        self.rows.len()
    }

    /// Whether no row of a Produce has an error.
    #[must_use]
    pub fn all_produced(&self) -> bool {
        self.rows.iter().all(|row| {
            matches!(
                row.answer,
                Some(ShardResponse::Produce { error: ErrorCode::None, .. } | ShardResponse::Superseded)
            )
        })
    }

    /// Takes out what came in, in the order of the rows.
    pub fn take_results(&mut self) -> impl Iterator<Item = ShardResponse> + '_ {
        self.rows.iter_mut().filter_map(|row| row.answer.take())
    }

    /// Takes out what coordinators have answered, in the order of the rows.
    pub fn take_responses(&mut self) -> Vec<Response> {
        let answers = self.take_results();
        let response =
            |answer| if let ShardResponse::Coordinator(response) = answer { Some(*response) } else { None };
        answers.filter_map(response).collect()
    }

    /// The topics in order: name, id, rows.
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
