//! A shard's position in one partition of `__remote_log_metadata`, and the tiered partitions whose records it applies.
//!
//! A *pass* lists the start and the end offset, reads from the one to the other, and then follows the partition. A tiered partition
//! that is new here waits for the next pass, which starts when the present one has reached its end. So each pass finishes, however
//! many partitions arrive.
//!
//! Invariants:
//! - Each record is applied to an index once, in order.
//! - An index is loaded only at an end offset that ListOffsets gave after it was created. A fetch's high watermark would not do:
//!   a new leader's may be behind.

use protocol::{Map, Mono, Offset};
use storage::remote::RemoteLog;

use crate::messages::ids::{PartitionKey, Token};
use crate::messages::tiered::MetadataChunk;

#[derive(Default)]
pub struct Cursor {
    /// For each tiered partition, the offset from which its records are not applied yet, unless `next` is higher.
    members: Map<PartitionKey, Offset>,
    waiting: Vec<PartitionKey>,
    pub stage: Stage,
    pub activity: Activity,
    pub next: Offset,
    /// Consecutive failures.
    pub failures_count: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub enum Stage {
    #[default]
    ListingStart,
    ListingEnd,
    Loading {
        end: Offset,
    },
    Following,
}

#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub enum Activity {
    #[default]
    Idle,
    /// A request, or the job that decodes its response.
    InFlight(Token),
    /// This broker leads the partition, and will report new records to that request.
    Watching(Token),
    BackingOff(Mono),
}

impl Cursor {
    pub fn add(&mut self, key: PartitionKey) {
        self.waiting.push(key);
    }

    pub fn remove(&mut self, key: PartitionKey) {
        if self.members.remove(&key).is_none() {
            self.waiting.retain(|other| *other != key);
        }
    }

    pub fn is_unused(&self) -> bool {
        self.members.is_empty() && self.waiting.is_empty()
    }

    pub fn wants_pass(&self) -> bool {
        self.stage == Stage::Following && !self.waiting.is_empty()
    }

    /// Whether the records of `key` up to and including `offset` are applied.
    pub fn has_applied(&self, key: PartitionKey, offset: Offset) -> bool {
        self.members.get(&key).is_some_and(|from| offset < self.next.max(*from))
    }

    /// The topic was re-created. The indexes keep their segments.
    pub fn forget_offsets(&mut self) {
        self.members.values_mut().for_each(|from| *from = Offset::ZERO);
        (self.stage, self.activity, self.next) = (Stage::ListingStart, Activity::Idle, Offset::ZERO);
    }

    /// Handles the ListOffsets response of the current stage.
    pub fn on_offset(&mut self, offset: Offset, logs: &mut Map<PartitionKey, RemoteLog>) {
        if self.stage == Stage::ListingStart {
            self.members.values_mut().for_each(|from| *from = self.next.max(*from));
            self.members.extend(self.waiting.drain(..).map(|key| (key, offset)));
            self.next = self.members.values().copied().min().unwrap_or(offset).max(offset);
            self.stage = Stage::ListingEnd;
        } else {
            // An unclean election may have truncated the partition.
            self.members.values_mut().for_each(|from| *from = offset.min(*from));
            self.next = self.next.min(offset);
            self.stage = Stage::Loading { end: offset };
            self.maybe_finish_load(logs);
        }
    }

    pub fn apply(&mut self, chunk: MetadataChunk, logs: &mut Map<PartitionKey, RemoteLog>) {
        for (offset, record) in chunk.records {
            let key = PartitionKey { topic: record.topic_id, partition: record.partition };
            if self.members.get(&key).is_some_and(|from| offset >= *from)
                && let Some(log) = logs.get_mut(&key)
            {
                log.apply(record.change);
            }
        }
        self.next = chunk.next;
        self.maybe_finish_load(logs);
    }

    fn maybe_finish_load(&mut self, logs: &mut Map<PartitionKey, RemoteLog>) {
        if matches!(self.stage, Stage::Loading { end } if self.next >= end) {
            self.stage = Stage::Following;
            for key in self.members.keys() {
                logs.entry(*key).or_default().set_loaded();
            }
        }
    }
}
