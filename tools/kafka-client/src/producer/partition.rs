//! The accumulator of one partition: an open batch, and a queue of closed batches in record order.
//!
//! Invariants:
//! - batches are sent in creation order, and a retried batch returns to its position in the queue;
//! - after a failure nothing is sent until all batches in flight have returned;
//! - a batch that may have been appended keeps its sequence numbers, so the broker detects the duplicate;
//! - the first batch of a producer epoch is acknowledged before the next is sent;
//! - batches of two epochs or producer ids are never in flight together, since the broker could not order
//!   them.

use client::{FetchedRecord, decode_records};
use protocol::compress::Compression;
use protocol::records::{BatchBuilder, BatchView, Header, set_producer};
use protocol::{Offset, ProducerEpoch, ProducerId};
use std::collections::VecDeque;
use std::time::Instant;

/// The producer id and epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    pub id: ProducerId,
    pub epoch: ProducerEpoch,
}

/// A batch that still accepts records. `marks` has the caller's mark for each record.
pub struct OpenBatch<M> {
    pub builder: BatchBuilder,
    pub marks: Vec<M>,
    pub begun: Instant,
}

/// A closed, encoded batch.
pub struct Batch<M> {
    /// The sort key: the number of records in the producer's earlier batches.
    order: u64,
    pub bytes: Vec<u8>,
    pub marks: Vec<M>,
    pub begun: Instant,
    pub tries: u32,
    /// The batch results from splitting an oversized batch.
    is_part: bool,
    stamp: Option<Stamp>,
}

/// The sequence numbers of a batch.
#[derive(Clone, Copy)]
struct Stamp {
    identity: Identity,
    /// The base sequence.
    sequence: i32,
    /// The partition's `generation` when the sequence was assigned.
    generation: u32,
}

pub struct Partition<M> {
    pub index: i32,
    /// -1 while the partition has no leader.
    pub leader: i32,
    pub open: Option<OpenBatch<M>>,
    pub full: VecDeque<Batch<M>>,
    pub in_flight: usize,
    /// Set after a failure: the batches in flight must return before the next is sent.
    is_draining: bool,
    /// The end of the retry backoff.
    pub backoff_until: Option<Instant>,
    /// The producer id and epoch for new sequence numbers.
    identity: Option<Identity>,
    next_sequence: i32,
    /// Counts sequence resets. Only sequences of the current generation are valid.
    generation: u32,
    /// The producer id and epoch of the last batch sent.
    sent_as: Option<Identity>,
    /// The broker has appended a batch with the current producer id and epoch. Until then it accepts any
    /// sequence, even that of a batch whose predecessor it rejected.
    is_known: bool,
}

impl<M> Partition<M> {
    pub fn new(index: i32, leader: i32, identity: Option<Identity>) -> Self {
        Self {
            index,
            leader,
            open: None,
            full: VecDeque::new(),
            in_flight: 0,
            is_draining: false,
            backoff_until: None,
            identity,
            next_sequence: 0,
            generation: 0,
            sent_as: None,
            is_known: false,
        }
    }

    /// Closes the open batch and returns its size. `closed` counts the producer's records in closed batches.
    pub fn close(&mut self, closed: &mut u64) -> usize {
        let Some(OpenBatch { builder, marks, begun }) = self.open.take() else { return 0 };
        let order = *closed;
        let bytes = builder.finish();
        *closed += marks.len() as u64;
        let size = bytes.len();
        self.full.push_back(Batch { order, bytes, marks, begun, tries: 0, is_part: false, stamp: None });
        size
    }

    pub fn may_send(&self, now: Instant) -> bool {
        let Some(next) = self.full.front() else { return false };
        let identity = self.identity_of(next);
        let is_first = identity.is_some() && !self.is_known;
        let is_held = self.in_flight > 0 && (self.is_draining || is_first || identity != self.sent_as);
        !is_held && self.backoff_until.is_none_or(|until| until <= now)
    }

    /// Whether a queued batch precedes this batch.
    pub fn has_earlier(&self, batch: &Batch<M>) -> bool {
        self.full.front().is_some_and(|first| first.order < batch.order)
    }

    fn identity_of(&self, batch: &Batch<M>) -> Option<Identity> {
        let kept = batch.stamp.filter(|stamp| stamp.generation == self.generation);
        kept.map(|stamp| stamp.identity).or(self.identity)
    }

    /// Dequeues the next batch, and assigns its sequence if the producer is idempotent.
    pub fn take(&mut self) -> Option<Batch<M>> {
        let mut batch = self.full.pop_front()?;
        self.is_draining = false;
        self.backoff_until = None;
        self.in_flight += 1;
        batch.tries += 1;
        self.sent_as = self.identity_of(&batch);
        if let Some(identity) = self.sent_as
            && batch.stamp.is_none_or(|stamp| stamp.generation != self.generation)
        {
            let sequence = self.next_sequence;
            let generation = self.generation;
            batch.put_stamp(Stamp { identity, sequence, generation });
            self.next_sequence = add_sequence(self.next_sequence, batch.marks.len());
        }
        Some(batch)
    }

    /// Requeues a batch for a retry.
    pub fn requeue(&mut self, batch: Batch<M>, backoff_until: Instant) {
        self.insert(batch);
        self.is_draining = true;
        self.backoff_until = Some(backoff_until);
    }

    fn insert(&mut self, batch: Batch<M>) {
        let position = self.full.partition_point(|other| other.order < batch.order);
        self.full.insert(position, batch);
    }

    /// Splits a batch after MESSAGE_TOO_LARGE and queues the parts. Returns their size, or the batch if it
    /// cannot be split.
    pub fn split_and_requeue(
        &mut self,
        batch: Batch<M>,
        size_max: usize,
        compression: Compression,
    ) -> Result<usize, Batch<M>> {
        let records = match decode_records(&batch.bytes, Offset::ZERO) {
            Ok((records, _)) if records.len() > 1 && records.len() == batch.marks.len() => records,
            _ => return Err(batch),
        };
        let parts = batch.split(&records, size_max, compression);
        let size = parts.iter().map(|part| part.bytes.len()).sum();
        parts.into_iter().for_each(|part| self.insert(part));
        // Later batches in flight must return first, or they would overtake the parts.
        self.is_draining = true;
        Ok(size)
    }

    /// Switches to a new producer id or epoch. Sequences restart at 0.
    pub fn identify(&mut self, identity: Identity) {
        self.identity = Some(identity);
        self.next_sequence = 0;
        self.is_known = false;
    }

    pub fn on_acknowledged(&mut self, batch: &Batch<M>) {
        self.is_known |= batch.stamp.is_some_and(|stamp| Some(stamp.identity) == self.identity);
    }

    /// Invalidates the assigned sequences after this batch has left a gap. Later batches get new sequences in
    /// the next epoch. Returns false if they were already invalid.
    pub fn reset_sequences(&mut self, batch: &Batch<M>) -> bool {
        let is_new = batch.stamp.is_some_and(|stamp| stamp.generation == self.generation);
        self.generation += u32::from(is_new);
        is_new
    }
}

impl<M> Batch<M> {
    fn put_stamp(&mut self, stamp: Stamp) {
        set_producer(&mut self.bytes, stamp.identity.id, stamp.identity.epoch, stamp.sequence);
        self.stamp = Some(stamp);
    }

    /// Splits into batches of at most `size_max` record bytes. A batch that is that small already, or was
    /// split before, is halved.
    fn split(self, records: &[FetchedRecord], size_max: usize, compression: Compression) -> Vec<Self> {
        let whole: usize = records.iter().map(size_of).sum();
        let size_max = if self.is_part || whole <= size_max { whole / 2 } else { size_max };
        let is_transactional = BatchView::parse(&self.bytes).is_ok_and(|view| view.is_transactional());
        let mut marks = self.marks.into_iter();
        let mut parts = Vec::new();
        let mut from = 0;
        let mut size = 0;
        for at in 1..=records.len() {
            size += size_of(&records[at - 1]);
            if records.get(at).is_some_and(|next| size + size_of(next) <= size_max) {
                continue;
            }
            let mut builder = builder(compression, is_transactional);
            for record in &records[from..at] {
                let headers = record.headers.iter();
                let headers = headers.map(|(key, value)| Header { key, value: value.as_deref() });
                builder.append(record.timestamp, record.key.as_deref(), record.value.as_deref(), headers);
            }
            let mut part = Self {
                order: self.order + from as u64,
                bytes: builder.finish(),
                marks: marks.by_ref().take(at - from).collect(),
                begun: self.begun,
                // A split batch gets the full number of retries.
                tries: 0,
                is_part: true,
                stamp: None,
            };
            if let Some(stamp) = self.stamp {
                part.put_stamp(Stamp { sequence: add_sequence(stamp.sequence, from), ..stamp });
            }
            parts.push(part);
            from = at;
            size = 0;
        }
        parts
    }
}

/// Adds `count` to a sequence number, which wraps to 0 after `i32::MAX`.
fn add_sequence(sequence: i32, count: usize) -> i32 {
    ((i64::from(sequence) + count as i64) % (1 << 31)) as i32
}

fn size_of(record: &FetchedRecord) -> usize {
    let size = |bytes: &Option<Vec<u8>>| bytes.as_ref().map_or(0, Vec::len);
    let headers = record.headers.iter().map(|(key, value)| key.len() + size(value));
    // An empty record must not count as zero bytes.
    1 + size(&record.key) + size(&record.value) + headers.sum::<usize>()
}

pub fn builder(compression: Compression, is_transactional: bool) -> BatchBuilder {
    BatchBuilder::new(Offset::ZERO).compression(compression).transactional(is_transactional)
}
