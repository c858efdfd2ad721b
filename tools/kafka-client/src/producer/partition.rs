//! What waits for one partition: a batch that is being filled, and batches that are full, in the order of their records.
//!
//! Invariants:
//! - batches leave in the order in which they were begun, and a failed one goes back to its place;
//! - after a failure nothing is sent until all that was under way has come back;
//! - a batch that may be stored keeps its sequence numbers, by which the broker knows it again;
//! - the first batch of an identity is stored before the next one leaves;
//! - batches of two identities are never under way together, since the broker could not put them in order.

use client::{FetchedRecord, unpack_records};
use protocol::compress::Compression;
use protocol::records::{BatchBuilder, BatchView, Header, set_producer};
use protocol::{Offset, ProducerEpoch, ProducerId};
use std::collections::VecDeque;
use std::time::Instant;

/// An idempotent producer as brokers know it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    pub id: ProducerId,
    pub epoch: ProducerEpoch,
}

/// A batch that is being filled. `marks` are the caller's, one for each record.
pub struct OpenBatch<M> {
    pub builder: BatchBuilder,
    pub marks: Vec<M>,
    pub begun: Instant,
}

/// A batch as it is sent.
pub struct Batch<M> {
    /// Its place: how many records of the producer were put into batches before its first one.
    order: u64,
    pub bytes: Vec<u8>,
    pub marks: Vec<M>,
    pub begun: Instant,
    pub tries: u32,
    /// Of one that was too large.
    is_part: bool,
    stamp: Option<Stamp>,
}

/// The sequence numbers of a batch.
#[derive(Clone, Copy)]
struct Stamp {
    identity: Identity,
    /// Of its first record.
    sequence: i32,
    /// The partition's when they were given out.
    generation: u32,
}

pub struct Partition<M> {
    pub index: i32,
    /// -1: nobody, for now.
    pub leader: i32,
    pub open: Option<OpenBatch<M>>,
    pub full: VecDeque<Batch<M>>,
    pub in_flight: usize,
    /// After a failure: what is under way comes back first.
    is_draining: bool,
    /// After a failure: nothing is sent before.
    pub backoff_until: Option<Instant>,
    /// Under which numbers are given out now.
    identity: Option<Identity>,
    next_sequence: i32,
    /// How often numbers were discarded: only those of the last generation hold.
    generation: u32,
    /// Of what was sent last.
    sent_as: Option<Identity>,
    /// The broker has stored something under the identity of now. Before that it takes any sequence number, also that of a batch
    /// whose forerunner it has refused.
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

    /// Ends the batch that is being filled. `closed` counts the producer's records that are in full batches. Gives the batch's size.
    pub fn close(&mut self, closed: &mut u64) -> usize {
        let Some(OpenBatch { builder, marks, begun }) = self.open.take() else { return 0 };
        let (order, bytes) = (*closed, builder.finish());
        *closed += marks.len() as u64;
        let size = bytes.len();
        self.full.push_back(Batch { order, bytes, marks, begun, tries: 0, is_part: false, stamp: None });
        size
    }

    /// Whether a batch may leave now.
    pub fn may_send(&self, now: Instant) -> bool {
        let Some(next) = self.full.front() else { return false };
        let identity = self.identity_of(next);
        let is_first = identity.is_some() && !self.is_known;
        let is_held = self.in_flight > 0 && (self.is_draining || is_first || identity != self.sent_as);
        !is_held && self.backoff_until.is_none_or(|until| until <= now)
    }

    /// Whether something waits that belongs before this one.
    pub fn has_earlier(&self, batch: &Batch<M>) -> bool {
        self.full.front().is_some_and(|first| first.order < batch.order)
    }

    fn identity_of(&self, batch: &Batch<M>) -> Option<Identity> {
        let kept = batch.stamp.filter(|stamp| stamp.generation == self.generation);
        kept.map(|stamp| stamp.identity).or(self.identity)
    }

    /// The next batch, with sequence numbers where the producer has an identity.
    pub fn take(&mut self) -> Option<Batch<M>> {
        let mut batch = self.full.pop_front()?;
        (self.is_draining, self.backoff_until) = (false, None);
        self.in_flight += 1;
        batch.tries += 1;
        self.sent_as = self.identity_of(&batch);
        if let Some(identity) = self.sent_as
            && batch.stamp.is_none_or(|stamp| stamp.generation != self.generation)
        {
            let (sequence, generation) = (self.next_sequence, self.generation);
            batch.put_stamp(Stamp { identity, sequence, generation });
            self.next_sequence = add_sequence(self.next_sequence, batch.marks.len());
        }
        Some(batch)
    }

    /// A batch is back and is to be sent again.
    pub fn requeue(&mut self, batch: Batch<M>, backoff_until: Instant) {
        self.insert(batch);
        (self.is_draining, self.backoff_until) = (true, Some(backoff_until));
    }

    fn insert(&mut self, batch: Batch<M>) {
        let position = self.full.partition_point(|other| other.order < batch.order);
        self.full.insert(position, batch);
    }

    /// A batch is back that the broker finds too large: its parts take its place. Gives their size, or the batch where it has no parts.
    pub fn split_and_requeue(
        &mut self,
        batch: Batch<M>,
        size_max: usize,
        compression: Compression,
    ) -> Result<usize, Batch<M>> {
        let records = match unpack_records(&batch.bytes, Offset::ZERO) {
            Ok((records, _)) if records.len() > 1 && records.len() == batch.marks.len() => records,
            _ => return Err(batch),
        };
        let parts = batch.split(&records, size_max, compression);
        let size = parts.iter().map(|part| part.bytes.len()).sum();
        parts.into_iter().for_each(|part| self.insert(part));
        // What was sent behind it comes back first, or it would overtake the parts.
        self.is_draining = true;
        Ok(size)
    }

    /// Numbers are given out under this identity from now on, beginning with 0.
    pub fn identify(&mut self, identity: Identity) {
        (self.identity, self.next_sequence, self.is_known) = (Some(identity), 0, false);
    }

    /// A batch is stored.
    pub fn on_acknowledged(&mut self, batch: &Batch<M>) {
        self.is_known |= batch.stamp.is_some_and(|stamp| Some(stamp.identity) == self.identity);
    }

    /// The broker waits for numbers that will not come, those of this batch: what has later ones gets new ones, under the next
    /// identity. False: that is so already.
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

    /// Parts of it with records of `size_max` bytes at most, or of half its size where it is not larger anyway.
    fn split(self, records: &[FetchedRecord], size_max: usize, compression: Compression) -> Vec<Self> {
        let whole: usize = records.iter().map(size_of).sum();
        let size_max = if self.is_part || whole <= size_max { whole / 2 } else { size_max };
        let is_transactional = BatchView::parse(&self.bytes).is_ok_and(|view| view.is_transactional());
        let mut marks = self.marks.into_iter();
        let mut parts = Vec::new();
        let (mut from, mut size) = (0, 0);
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
                // Nobody has refused it so far.
                tries: 0,
                is_part: true,
                stamp: None,
            };
            if let Some(stamp) = self.stamp {
                part.put_stamp(Stamp { sequence: add_sequence(stamp.sequence, from), ..stamp });
            }
            parts.push(part);
            (from, size) = (at, 0);
        }
        parts
    }
}

/// The sequence number so many records further on; behind the last one comes 0.
fn add_sequence(sequence: i32, count: usize) -> i32 {
    ((i64::from(sequence) + count as i64) % (1 << 31)) as i32
}

fn size_of(record: &FetchedRecord) -> usize {
    let size = |bytes: &Option<Vec<u8>>| bytes.as_ref().map_or(0, Vec::len);
    let headers = record.headers.iter().map(|(key, value)| key.len() + size(value));
    // An empty one takes room too.
    1 + size(&record.key) + size(&record.value) + headers.sum::<usize>()
}

/// An empty batch.
pub fn builder(compression: Compression, is_transactional: bool) -> BatchBuilder {
    BatchBuilder::new(Offset::ZERO).compression(compression).transactional(is_transactional)
}
