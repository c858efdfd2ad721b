//! A shard's position in one partition of `__remote_log_metadata`, and the tiered partitions whose records it
//! applies.
//!
//! The *head* reads the partition once and then follows it. A tiered partition that is new here joins at the
//! head if no record of it has been read. Otherwise a *replay* reads from its first record up to the head.
//! The replay takes turns with the head, so loaded partitions keep copying. Partitions that arrive during a
//! replay wait for the next one, so each replay finishes.
//!
//! Invariants:
//! - Each record is applied to an index once, in order.
//! - An index counts as loaded only when the head reaches an end offset that ListOffsets returned after the
//!   index was created. The high watermark in a Fetch response is not used, since a new leader's may be
//!   stale.

use protocol::{Map, Mono, Offset, Set};
use storage::remote::RemoteLog;

use crate::messages::ids::{PartitionKey, Token};
use crate::messages::tiered::MetadataChunk;

/// Chunks that a replay reads before it is the head's turn.
const REPLAY_CHUNKS_COUNT: u32 = 32;
/// The most entries in `first_offsets`. Beyond that, a new tiered partition is replayed from the start of the
/// log.
const FIRST_OFFSETS_COUNT_MAX: usize = 16_384;

#[derive(Default)]
pub struct Cursor {
    head: Offset,
    /// The partitions whose records before `head` are applied.
    members: Set<PartitionKey>,
    /// Members that count as loaded once `head` reaches the end offset from the next ListOffsets.
    joined: Set<PartitionKey>,
    /// Members that count as loaded once `head` reaches the end offset from the current ListOffsets.
    loading: Set<PartitionKey>,
    /// The partitions whose records before `replay_next` are applied.
    replaying: Set<PartitionKey>,
    replay_next: Offset,
    /// The partitions that wait for the next replay.
    waiting: Set<PartitionKey>,
    /// The first record before `head` of each tiered partition of the cluster.
    first_offsets: Map<PartitionKey, Offset>,
    /// The topic has more partitions than configured. If it was created with that count, a tiered partition's
    /// records may be in another of its partitions. So only an index that has found records counts as loaded.
    pub may_be_misplaced: bool,
    pub stage: Stage,
    pub activity: Activity,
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
    Replaying {
        chunks_count: u32,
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
        if self.first_offsets.contains_key(&key) || self.first_offsets.len() == FIRST_OFFSETS_COUNT_MAX {
            self.waiting.insert(key);
        } else {
            self.members.insert(key);
            self.joined.insert(key);
        }
    }

    pub fn remove(&mut self, key: PartitionKey) {
        let Self { members, joined, loading, replaying, waiting, .. } = self;
        for keys in [members, joined, loading, replaying, waiting] {
            keys.remove(&key);
        }
    }

    pub fn keys(&self) -> impl Iterator<Item = &PartitionKey> {
        self.members.iter().chain(&self.replaying).chain(&self.waiting)
    }

    pub fn fetch_offset(&self) -> Offset {
        if let Stage::Replaying { .. } = self.stage { self.replay_next } else { self.head }
    }

    pub fn needs_end_offset(&self) -> bool {
        self.stage == Stage::Following && !(self.joined.is_empty() && self.waiting.is_empty())
    }

    /// Makes the next request a ListOffsets for the end offset. Call it only while no request is in flight.
    pub fn list_end(&mut self) {
        self.loading.extend(self.joined.drain());
        self.stage = Stage::ListingEnd;
    }

    /// Whether the records of `key` up to and including `offset` are applied.
    pub fn has_applied(&self, key: PartitionKey, offset: Offset) -> bool {
        self.members.contains(&key) && offset < self.head
    }

    /// The topic was re-created. The indexes keep their segments.
    pub fn forget_offsets(&mut self) {
        for key in std::mem::take(self).keys() {
            self.add(*key);
        }
    }

    /// Handles the ListOffsets response of the current stage.
    pub fn on_offset(&mut self, offset: Offset, logs: &mut Map<PartitionKey, RemoteLog>) {
        if self.stage == Stage::ListingStart {
            self.head = self.head.max(offset);
            self.replay_next = self.replay_next.max(offset);
            self.list_end();
        } else {
            // An unclean election may have truncated the partition.
            if offset < self.head {
                self.head = offset;
                self.first_offsets.values_mut().for_each(|first| *first = offset.min(*first));
            }
            self.stage = Stage::Loading { end: offset };
            self.maybe_finish_load(logs);
        }
    }

    pub fn apply(&mut self, chunk: MetadataChunk, logs: &mut Map<PartitionKey, RemoteLog>) {
        let is_replay = matches!(self.stage, Stage::Replaying { .. });
        let (keys, end) =
            if is_replay { (&self.replaying, self.head) } else { (&self.members, Offset(i64::MAX)) };
        for (offset, record) in chunk.records.into_iter().take_while(|(offset, _)| *offset < end) {
            let key = PartitionKey { topic: record.topic_id, partition: record.partition };
            if self.first_offsets.len() < FIRST_OFFSETS_COUNT_MAX {
                self.first_offsets.entry(key).or_insert(offset);
            }
            if let Some(log) = logs.get_mut(&key).filter(|_| keys.contains(&key)) {
                log.apply(record.change);
            }
        }
        if let Stage::Replaying { chunks_count } = self.stage {
            self.replay_next = chunk.next;
            self.continue_replay(chunks_count + 1);
        } else {
            self.head = chunk.next;
            self.maybe_finish_load(logs);
        }
    }

    fn maybe_finish_load(&mut self, logs: &mut Map<PartitionKey, RemoteLog>) {
        if !matches!(self.stage, Stage::Loading { end } if self.head >= end) {
            return;
        }
        for key in self.loading.drain() {
            if let Some(log) = logs.get_mut(&key)
                && !(self.may_be_misplaced && log.is_empty() && log.highest_deleted().is_none())
            {
                log.set_loaded();
            }
        }
        if self.replaying.is_empty() {
            let firsts = self.waiting.iter().map(|key| self.first_offsets.get(key).copied());
            let Some(first) = firsts.min() else {
                self.stage = Stage::Following;
                return;
            };
            self.replay_next = first.unwrap_or(Offset::ZERO);
            self.replaying = std::mem::take(&mut self.waiting);
        }
        self.continue_replay(0);
    }

    fn continue_replay(&mut self, chunks_count: u32) {
        if self.replay_next >= self.head {
            self.members.extend(&self.replaying);
            self.joined.extend(self.replaying.drain());
        }
        if self.replaying.is_empty() || chunks_count == REPLAY_CHUNKS_COUNT {
            self.list_end();
        } else {
            self.stage = Stage::Replaying { chunks_count };
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::{PartitionIndex, Timestamp, Uuid};
    use storage::remote::RemoteSegment;
    use storage::remote::records::{Change, SegmentRecord};

    use super::*;

    /// Record `n` adds a segment to partition `n % 2`, and each fetch returns one record.
    #[derive(Default)]
    struct Reader {
        cursor: Cursor,
        logs: Map<PartitionKey, RemoteLog>,
        end: i64,
    }

    fn key(partition: i32) -> PartitionKey {
        PartitionKey { topic: Uuid([1; 16]), partition: PartitionIndex(partition) }
    }

    impl Reader {
        fn add(&mut self, partition: i32) {
            self.logs.insert(key(partition), RemoteLog::default());
            self.cursor.add(key(partition));
        }

        fn serve(&mut self, requests_count: u32) {
            for _ in 0..requests_count {
                if self.cursor.needs_end_offset() {
                    self.cursor.list_end();
                }
                let at = self.cursor.fetch_offset();
                match self.cursor.stage {
                    Stage::ListingStart => self.cursor.on_offset(Offset::ZERO, &mut self.logs),
                    Stage::ListingEnd => self.cursor.on_offset(Offset(self.end), &mut self.logs),
                    _ if at.0 == self.end => {}
                    _ => self.cursor.apply(chunk(at), &mut self.logs),
                }
            }
        }

        fn loaded_count(&self, partition: i32) -> Option<usize> {
            let log = &self.logs[&key(partition)];
            log.is_loaded().then(|| log.segments().count())
        }
    }

    fn chunk(at: Offset) -> MetadataChunk {
        let id = Uuid([at.0 as u8; 16]);
        let PartitionKey { topic, partition } = key(at.0 as i32 % 2);
        let change = Change::Add(RemoteSegment::new(id, at, at, 1, Timestamp(0), true, Vec::new()));
        let records = vec![(at, SegmentRecord { topic: "t".into(), topic_id: topic, partition, change })];
        MetadataChunk {
            partition,
            records,
            next: at.plus(1),
            is_stuck: false,
            corrupt_at: None,
            malformed_count: 0,
        }
    }

    fn following() -> Reader {
        let mut reader = Reader { end: 200, ..Reader::default() };
        reader.add(0);
        reader.serve(202);
        reader
    }

    #[test]
    fn a_partition_without_remote_log_metadata_loads_with_one_request() {
        let mut reader = following();
        reader.add(2);
        reader.serve(1);
        assert_eq!([0, 2].map(|it| reader.loaded_count(it)), [Some(100), Some(0)]);
    }

    #[test]
    fn loaded_partitions_get_new_records_during_a_replay() {
        let mut reader = following();
        reader.add(1);
        reader.serve(5);
        reader.end += 2;
        reader.serve(REPLAY_CHUNKS_COUNT);
        assert_eq!([0, 1].map(|it| reader.loaded_count(it)), [Some(101), None]);
        reader.serve(200);
        assert_eq!(reader.loaded_count(1), Some(101));
    }
}
