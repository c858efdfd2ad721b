//! Collects the per-partition results of a request.
//!
//! Produce, ListOffsets, OffsetForLeaderEpoch and the group APIs use it. A [`GatherEntry`] is one partition,
//! in request order. It is filled once: by the handler, the owning shard or a coordinator. Gathers are
//! pooled, so a request allocates nothing in the steady state.

use std::hash::BuildHasher;
use std::sync::Arc;

use coordinator::Response;
use coordinator::consumer::expression::Expression;
use protocol::{ErrorCode, PartitionIndex, Set, Uuid};

use super::{Cx, Outcome};
use crate::connections::close::CloseReason;
use crate::messages::ids::PartitionKey;
use crate::messages::partition::{Acks, ShardResponse, Transactional};
use crate::messages::request_head::RequestHead;

/// The largest capacity, in entries and in bytes of names, that is pooled for reuse.
const ENTRIES_KEPT_MAX: usize = 128;
const NAMES_SIZE_KEPT_MAX: usize = 8 << 10;

/// Whether a request's allocations are small enough to be pooled.
pub fn is_small<R, T>(entries: &Vec<R>, topics: &Vec<T>, names: &String) -> bool {
    entries.capacity() <= ENTRIES_KEPT_MAX
        && topics.capacity() <= ENTRIES_KEPT_MAX
        && names.capacity() <= NAMES_SIZE_KEPT_MAX
}

/// One topic of the request.
#[derive(Clone, Copy, Debug)]
pub struct GatherTopic {
    name: (u32, u32),
    /// Zero if the version uses topic names.
    pub id: Uuid,
    entries_end: u32,
}

/// One partition of the request.
pub struct GatherEntry {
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
    /// The entry that was filled last.
    pub last_filled: u32,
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
    entries: Vec<GatherEntry>,
    names: String,
    missing: u32,
}

impl Gather {
    #[must_use]
    pub fn new(head: RequestHead, finish: Finish) -> Box<Self> {
        Box::new(Self {
            head,
            finish,
            last_filled: 0,
            acks: 0,
            timeout_ms: 0,
            repeats: false,
            transaction: None,
            pattern: None,
            topics: Vec::new(),
            entries: Vec::new(),
            names: String::new(),
            missing: 0,
        })
    }

    /// Clears the gather for reuse and keeps its allocations.
    pub fn reset(&mut self, head: RequestHead, finish: Finish) {
        self.head = head;
        self.finish = finish;
        self.acks = 0;
        self.timeout_ms = 0;
        self.repeats = false;
        self.transaction = None;
        self.topics.clear();
        self.entries.clear();
        self.names.clear();
        self.missing = 0;
    }

    /// Drops the results, which may be large.
    pub fn clear(&mut self) {
        self.entries.clear();
    }

    /// Whether the allocations are small enough to be pooled.
    #[must_use]
    pub fn is_small(&self) -> bool {
        is_small(&self.entries, &self.topics, &self.names)
    }

    /// Starts a topic, to which the following partitions belong.
    pub fn topic(&mut self, name: &str, id: Uuid) {
        let from = self.names.len() as u32;
        self.names.push_str(name);
        let entries_end = self.entries.len() as u32;
        self.topics.push(GatherTopic { name: (from, name.len() as u32), id, entries_end });
    }

    /// Adds a partition without a result. Returns the index of its entry.
    pub fn add_entry(&mut self, partition: i32) -> u32 {
        let topic = self.topics.last_mut().expect("a partition is added after its topic");
        self.entries.push(GatherEntry { partition, result: None });
        topic.entries_end = self.entries.len() as u32;
        self.missing += 1;
        self.entries.len() as u32 - 1
    }

    /// Keeps the gather from completing until [`Self::release`], since more entries will be added.
    pub fn hold(&mut self) {
        self.missing += 1;
    }

    pub fn release(&mut self) {
        self.missing -= 1;
    }

    /// Stores a result. Returns whether the gather is complete. The first result counts, since a shard that
    /// was stuck may still acknowledge a batch for a partition that has moved.
    pub fn fill(&mut self, entry: u32, result: ShardResponse) -> bool {
        self.last_filled = entry;
        let Some(entry) = self.entries.get_mut(entry as usize) else { return self.missing == 0 };
        if entry.result.is_none() {
            entry.result = Some(result);
            self.missing -= 1;
        }
        self.missing == 0
    }

    /// The result that has completed the gather.
    #[inline]
    #[must_use]
    pub fn last_result(&self) -> Option<&ShardResponse> {
        self.entries.get(self.last_filled as usize).filter(|_| self.missing == 0)?.result.as_ref()
    }

    /// Overwrites the result of every partition.
    pub fn refill(&mut self, result: impl Fn() -> ShardResponse) {
        for entry in &mut self.entries {
            entry.result = Some(result());
        }
        self.missing = 0;
    }

    /// Detects repeated topics and partitions. `seen` is scratch space.
    pub fn note_repeats(&mut self, seen: &mut Set<(u64, i32)>) {
        if self.entries.len() < 2 {
            return;
        }
        seen.clear();
        let hasher = seen.hasher().clone();
        // A hash collision is a harmless false positive: the caller then compares exactly.
        let repeats = self.topics().any(|(name, id, entries)| {
            let topic = hasher.hash_one((name, id));
            let is_ascending = entries.is_sorted_by(|one, next| one.partition < next.partition);
            !seen.insert((topic, i32::MIN))
                || (!is_ascending && entries.iter().any(|entry| !seen.insert((topic, entry.partition))))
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
    pub fn entries_count(&self) -> usize {
        self.entries.len()
    }

    /// Whether every partition of a Produce succeeded.
    #[must_use]
    pub fn all_produced(&self) -> bool {
        self.entries.iter().all(|entry| {
            matches!(
                entry.result,
                Some(ShardResponse::Produce { error: ErrorCode::None, .. } | ShardResponse::Superseded)
            )
        })
    }

    /// Closes the connection of a Produce with `acks=0`, and names its first partition that has failed.
    #[cold]
    pub fn close_for_error(&self, cx: &mut Cx<'_>) -> Outcome {
        for (name, id, entries) in self.topics() {
            for entry in entries {
                if let Some(ShardResponse::Produce { error, .. }) = entry.result
                    && error != ErrorCode::None
                {
                    let topic = cx.node.topic_named(name).map_or(id, |topic| topic.id);
                    cx.trace.partition =
                        Some(PartitionKey { topic, partition: PartitionIndex(entry.partition) });
                    return Outcome::Close(CloseReason::ProduceFailed(error));
                }
            }
        }
        Outcome::NO_RESULT
    }

    /// Takes the results, in request order.
    pub fn take_results(&mut self) -> impl Iterator<Item = ShardResponse> + '_ {
        self.entries.iter_mut().filter_map(|entry| entry.result.take())
    }

    /// Takes the group coordinators' responses, in request order.
    pub fn take_responses(&mut self) -> Vec<Response> {
        let results = self.take_results();
        let response =
            |result| if let ShardResponse::Coordinator(response) = result { Some(*response) } else { None };
        results.filter_map(response).collect()
    }

    /// The name, id and partitions of each topic, in request order.
    pub fn topics(&self) -> impl ExactSizeIterator<Item = (&str, Uuid, &[GatherEntry])> + Clone + '_ {
        let mut from = 0;
        self.topics.iter().map(move |topic| {
            let (at, len) = topic.name;
            let entries = &self.entries[from as usize..topic.entries_end as usize];
            from = topic.entries_end;
            (&self.names[at as usize..(at + len) as usize], topic.id, entries)
        })
    }
}
