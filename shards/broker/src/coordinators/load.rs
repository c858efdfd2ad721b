//! Loads a coordinator from its partition in chunks. A job decodes the next chunk while the previous one is
//! replayed. From a large record on, such as that of a large classic group, a job replays the chunk too.
//!
//! Unreadable batches and records are skipped and counted.

use std::collections::VecDeque;
use std::io;

use coordinator::topics::Topic;
use protocol::compress::{Codec, Scratch, decompress};
use protocol::records::{BatchView, EndTxnMarker, MixedBatch, MixedBatches, Records};
use protocol::{LeaderEpoch, Mono, Offset, ProducerId};
use storage::jobs::read::valid_batches;
use storage::{Disk, ReadRange};

use crate::messages::coordinator::{
    AnyCoordinator, Decode, DecodedChunk, LoanResult, ReplayEntry, ReturnedCoordinator,
};
use crate::messages::ids::PartitionKey;
use crate::messages::job::{JobQueue, JobResult};
use crate::turn::Turn;

/// The log bytes that one job decodes.
pub const CHUNK_BYTES_MAX: i32 = 128 << 10;
/// The maximum decompressed size of a batch.
const DECOMPRESSED_BYTES_MAX: u64 = 1 << 30;
/// How often a load that keeps failing is logged.
const FAILURE_LOG_INTERVAL_MS: i64 = 60_000;

/// A coordinator that is loading.
pub struct Load {
    /// When this broker became the partition's leader.
    pub begun: Mono,
    pub epoch: LeaderEpoch,
    /// The start offset of the next chunk.
    pub next: Offset,
    /// The log end offset when this broker became the leader. Loading stops there.
    pub end: Offset,
    /// A chunk is in flight.
    pub is_busy: bool,
    /// `None` while a job has borrowed it.
    pub coordinator: Option<AnyCoordinator>,
    decode: Decode,
    /// Topics that were deleted meanwhile.
    pub deleted: Vec<Topic>,
    /// How many batches and records could not be read.
    pub unread: u64,
    pub replayed_count: u64,
    /// The failed reads since the last chunk was read.
    pub failures_count: u64,
    next_failure_log_at: Mono,
    entries: VecDeque<ReplayEntry>,
}

impl Load {
    #[must_use]
    pub fn new(begun: Mono, epoch: LeaderEpoch, end: Offset, coordinator: AnyCoordinator) -> Self {
        Self {
            begun,
            epoch,
            next: Offset::ZERO,
            end,
            is_busy: false,
            decode: coordinator.decoder(),
            coordinator: Some(coordinator),
            deleted: Vec::new(),
            unread: 0,
            replayed_count: 0,
            failures_count: 0,
            next_failure_log_at: begun,
            entries: VecDeque::new(),
        }
    }

    /// Discards what has been replayed, and starts again with an empty `coordinator`.
    pub fn restart(&mut self, coordinator: AnyCoordinator) {
        let deleted = std::mem::take(&mut self.deleted);
        *self = Self { deleted, ..Self::new(self.begun, self.epoch, self.end, coordinator) };
    }

    /// The input of the job that decodes the next chunk.
    pub fn chunk(&mut self, range: ReadRange) -> Chunk {
        self.is_busy = true;
        Chunk { range, from: self.next, decode: self.decode }
    }

    /// Queues a decoded chunk for replay.
    pub fn read(&mut self, read: DecodedChunk) {
        self.next = self.next.max(read.next);
        self.unread += read.unread;
        self.failures_count = 0;
        self.entries.extend(read.entries);
    }

    /// Whether a failed read is to be logged now.
    pub fn may_log_failure(&mut self, now: Mono) -> bool {
        let is_due = self.next_failure_log_at <= now;
        if is_due {
            self.next_failure_log_at = now.after_ms(FAILURE_LOG_INTERVAL_MS);
        }
        is_due
    }

    /// Whether to read the next chunk: none is in flight, and few records are left to replay.
    #[must_use]
    pub fn wants_more(&self) -> bool {
        !self.is_busy && self.next < self.end && self.entries.len() <= READ_AHEAD_COUNT
    }

    /// Whether the whole log is replayed.
    #[must_use]
    pub fn is_done(&self) -> bool {
        !self.is_busy && self.next >= self.end && self.entries.is_empty() && self.coordinator.is_some()
    }

    /// Replays a step's worth of records, or starts a job for them. Returns whether another step is due.
    pub fn replay_slice(&mut self, turn: &mut Turn<'_>, key: PartitionKey, generation: u32) -> bool {
        let slices = turn.node.identity.slices;
        let Some(mut coordinator) = self.coordinator.take() else { return false };
        let mut spent_count = 0;
        while spent_count < slices.step_count
            && let Some(entry) = self.entries.pop_front()
        {
            let count = coordinator.replay_entries_count(&entry);
            self.replayed_count += 1;
            if count > slices.inline_entries_count {
                let rest = std::mem::take(&mut self.entries);
                self.replayed_count += rest.len() as u64;
                turn.effects.job(JobQueue::Large, move |_| {
                    [entry].into_iter().chain(rest).for_each(|entry| coordinator.replay(entry));
                    let returned =
                        ReturnedCoordinator { key, generation, coordinator, result: LoanResult::default() };
                    JobResult::CoordinatorReturned(Box::new(returned))
                });
                return false;
            }
            spent_count += count.max(1);
            coordinator.replay(entry);
        }
        self.coordinator = Some(coordinator);
        !self.entries.is_empty()
    }
}

/// A job reads the next chunk in about the time that so many records take to replay.
const READ_AHEAD_COUNT: usize = 1_500;

/// A range of the log to read and decode.
pub struct Chunk {
    range: ReadRange,
    from: Offset,
    decode: Decode,
}

impl Chunk {
    pub fn run(self, disk: &dyn Disk) -> io::Result<DecodedChunk> {
        let Self { range, from, decode } = self;
        let valid = valid_batches(disk, &range, from)?;
        let mut read = DecodedChunk { entries: Vec::new(), next: from, unread: 0, corrupt_at: None, decode };
        let mut position = range.position as u32;
        for batch in MixedBatches::new(&valid.bytes).map_while(Result::ok) {
            read.batch(&batch);
            read.next = batch.last_offset().plus(1);
            position += batch.total_len() as u32;
        }
        // A range includes its first batch in full, unless that batch's length is corrupt.
        read.corrupt_at =
            (valid.ends_at_corruption || read.next == from).then_some((range.segment, position));
        Ok(read)
    }
}

impl DecodedChunk {
    fn batch(&mut self, batch: &MixedBatch<'_>) {
        let mut scratch = Scratch::default();
        let mut unpacked = Vec::new();
        match batch {
            MixedBatch::V2(batch) => {
                let records = match batch.records() {
                    Some(records) => records,
                    None => {
                        let Ok(codec) = batch.codec() else {
                            self.unread += 1;
                            return;
                        };
                        unpack(batch, codec, &mut scratch, &mut unpacked);
                        Records::new(&unpacked, batch.record_count())
                    }
                };
                for record in records {
                    match record {
                        Ok(record) if batch.is_control() => {
                            if let Some(marker) = EndTxnMarker::parse(record.key, record.value) {
                                self.entries
                                    .push(ReplayEntry::EndTransaction(batch.producer_id(), marker.commit));
                            }
                        }
                        Ok(record) => {
                            let of = batch.is_transactional().then(|| batch.producer_id());
                            self.record(of, record.key, record.value);
                        }
                        Err(_) => {
                            self.unread += 1;
                            break;
                        }
                    }
                }
            }
            MixedBatch::Old(message) => {
                match message.records(DECOMPRESSED_BYTES_MAX, &mut scratch, &mut unpacked) {
                    Ok(records) => records.for_each(|record| self.record(None, record.key, record.value)),
                    Err(_) => self.unread += 1,
                }
            }
        }
    }

    fn record(&mut self, producer: Option<ProducerId>, key: Option<&[u8]>, value: Option<&[u8]>) {
        match (self.decode)(self.next, key.unwrap_or_default(), value) {
            Ok(None) => {}
            Ok(Some(record)) => self.entries.push(match producer {
                Some(producer) => ReplayEntry::Transactional(producer, record),
                None => ReplayEntry::Record(record),
            }),
            Err(_) => self.unread += 1,
        }
    }
}

/// Keeps the bytes decompressed before an error. The caller detects the missing records.
fn unpack(batch: &BatchView<'_>, codec: Codec, scratch: &mut Scratch, unpacked: &mut Vec<u8>) {
    let _ = decompress(codec, batch.magic(), batch.payload(), DECOMPRESSED_BYTES_MAX, scratch, unpacked);
}
