//! One producer thread: sends its share of the schedule and accounts for each response.
//!
//! Invariants:
//! - a record's intended time never depends on a response, so a stalled broker shows in every record that was
//!   due;
//! - a record that cannot be buffered stays a number in the schedule, which takes no memory;
//! - a transactional record is acknowledged when its transaction has committed.

use crate::host::LoadMeter;
use crate::payload::{KEY_COUNT, STAMP_HEADER, STAMP_SIZE, Stamp, skewed_partition};
use crate::schedule::Schedule;
use crate::shared::Shared;
use crate::workload::{Keys, Kind, ProducerRole};
use crate::{Props, explain};
use kafka_client::failure::Exception;
use kafka_client::producer::{BatchResult, Producer, ProducerRecord, partition_of_key};
use protocol::Rng;
use protocol::records::Header;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// How long after the end a producer still sends records that were due before it.
pub const CATCH_UP_US: u64 = 2_000_000;
/// At high rates, records that are due within this time share one wake-up.
const WAKE_INTERVAL_US_MIN: u64 = 50;
const WAIT_US_MAX: u64 = 100_000;
/// An upper bound of what the producer adds to a value: batch, key and header.
pub const RECORD_OVERHEAD: usize = 128;
/// At the maximum rate producers wait for a subscription that is this far behind, so the rate is sustainable.
const BACKLOG_BYTES_MAX: u64 = 128 << 20;

#[derive(Clone, Copy, Default)]
struct Mark {
    intended_us: u64,
    sequence: u64,
    size: u32,
}

struct Worker<'a> {
    shared: &'a Shared,
    client: usize,
    role: ProducerRole,
    kind: &'a Kind,
    producer: Producer<Mark>,
    rng: Rng,
    value: Vec<u8>,
    /// The next sequence number of each partition.
    sequences: Vec<u64>,
    next_key: usize,
    /// Counts the records from a random start. It chooses their sizes and skewed partitions.
    turn: u64,
    /// Records without a key go to one partition until they fill a batch.
    sticky: usize,
    sticky_size: usize,
    /// The number of sent records that are neither acknowledged nor failed.
    pending: usize,
    transaction_us: Option<u64>,
    /// Set while a transaction is open.
    commit_due_us: Option<u64>,
    uncommitted: Vec<BatchResult<Mark>>,
    /// When the cluster last kept this producer from sending.
    blocked_us: u64,
}

/// Runs producer number `client` until the schedule ends and its records are settled.
pub fn run(
    shared: &Shared,
    client: usize,
    props: Props,
    transaction_ms: Option<u64>,
) -> Result<(), Exception> {
    let role = shared.workload.producer(client);
    let kind = &shared.workload.kinds[role.kind];
    let mut rng = Rng::new(client as u64);
    let mut worker = Worker {
        shared,
        client,
        role,
        kind,
        producer: Producer::new(props)?,
        value: Vec::new(),
        sequences: vec![0; kind.partitions_per_topic],
        next_key: rng.below(KEY_COUNT as u64) as usize,
        turn: rng.below(1 << 32),
        sticky: rng.below(kind.partitions_per_topic as u64) as usize,
        sticky_size: 0,
        pending: 0,
        transaction_us: transaction_ms.or(kind.transaction_ms).map(|ms| ms * 1000),
        commit_due_us: None,
        uncommitted: Vec::new(),
        blocked_us: 0,
        rng,
    };
    worker.connect()?;
    shared.producers_ready.fetch_add(1, Relaxed);
    while !shared.is_closing.load(Relaxed) {
        if let Some(schedule) = shared.schedule.get() {
            return worker.run_schedule(*schedule);
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    Ok(())
}

impl Worker<'_> {
    /// Sends a few records without a value, so that metadata, connections and the producer id exist before
    /// the clock starts. Consumers skip them.
    fn connect(&mut self) -> Result<(), Exception> {
        const PROBES_MAX: usize = 32;
        self.producer.forbid_topic_creation();
        if self.transaction_us.is_some() {
            self.producer.init_transactions()?;
        }
        let topic = &self.shared.topics[self.role.topic];
        for partition in 0..self.sequences.len().min(PROBES_MAX) {
            let probe = ProducerRecord {
                topic,
                partition: Some(partition as i32),
                key: Some(b"probe"),
                ..ProducerRecord::default()
            };
            self.producer.send(&probe, Mark::default())?;
        }
        self.producer.flush();
        while let Some(delivered) = self.producer.delivered() {
            delivered.failure.map_or(Ok(()), Err)?;
        }
        self.producer.commit()
    }

    fn run_schedule(&mut self, schedule: Schedule) -> Result<(), Exception> {
        let shared = self.shared;
        let workload = &self.shared.workload;
        let size_max = self.kind.size_max() + RECORD_OVERHEAD;
        // Bounds the memory of the `Mark` kept for each pending record. `buffer.memory` alone does not,
        // because a compressed record can be smaller than its `Mark`.
        let pending_max = self.producer.config().buffer_size_max / size_of::<Mark>();
        let backlog_max = (BACKLOG_BYTES_MAX / workload.size_mean().max(64)).max(16) as f64;
        let backlog_max = (backlog_max * workload.subscriptions_mean()) as u64;
        let own = schedule.of_kind(workload, self.role.kind);
        let mut number = self.role.first;
        let mut meter = LoadMeter::new(shared.now_us());
        let mut woken_us = 0;
        loop {
            let now_us = shared.now_us();
            let end_us = shared.end_us.load(Relaxed);
            let intended_us = own.due_us(number).unwrap_or(now_us.max(schedule.start_us));
            if intended_us >= end_us || now_us.saturating_sub(CATCH_UP_US) >= end_us {
                break;
            }
            if let Some(load) = meter.maybe_sample(now_us) {
                let mut tally = shared.tally(self.client);
                tally.producer_load = tally.producer_load.max(load);
            }
            if self.commit_due_us.is_some_and(|due_us| due_us <= now_us || self.pending >= pending_max) {
                self.commit()?;
                continue;
            }
            let wake_us = if intended_us > now_us {
                intended_us.max(woken_us + WAKE_INTERVAL_US_MIN)
            } else if !self.producer.has_capacity(size_max)
                || self.pending >= pending_max
                || (schedule.rate == 0
                    && (shared.backlog() > backlog_max || !shared.proportion.try_take(self.role.kind)))
            {
                let mut tally = shared.tally(self.client);
                tally.send_delay_us_max = tally.send_delay_us_max.max(now_us - intended_us);
                self.blocked_us = now_us + 1000;
                self.blocked_us
            } else {
                self.send(intended_us, now_us)?;
                number += self.kind.producers() as u64;
                self.take_responses();
                continue;
            };
            let wake_us = wake_us.min(now_us + WAIT_US_MAX).min(self.commit_due_us.unwrap_or(u64::MAX));
            self.producer.wait(shared.instant(wake_us));
            woken_us = shared.now_us();
            self.take_responses();
        }
        if self.commit_due_us.is_some() {
            self.commit()?;
        }
        while !self.producer.is_idle() && !shared.is_closing.load(Relaxed) {
            self.producer.wait(shared.instant(shared.now_us() + WAIT_US_MAX));
            self.take_responses();
        }
        Ok(())
    }

    fn send(&mut self, intended_us: u64, now_us: u64) -> Result<(), Exception> {
        let shared = self.shared;
        self.turn += 1;
        let payload = shared.payloads.pick(self.role.kind, self.turn, &mut self.rng);
        self.next_key = (self.next_key + 1) % KEY_COUNT;
        let key = match self.kind.keys {
            Keys::None => None,
            Keys::RoundRobin => Some(self.next_key),
            Keys::Random => Some(self.rng.below(KEY_COUNT as u64) as usize),
        };
        let key = key.map(|index| shared.payloads.key(index, self.kind.key_size));
        // The partition is chosen here because the stamp counts per partition.
        let partition = match (skewed_partition(self.kind, self.turn), key) {
            (Some(partition), _) => partition,
            (None, Some(key)) => partition_of_key(key, self.sequences.len()),
            (None, None) => self.sticky_partition(payload.len()),
        };
        let sequence = self.sequences[partition];
        self.sequences[partition] += 1;
        let stamp = Stamp { intended_us, producer: self.role.index, sequence }.encode();
        let header = [Header { key: STAMP_HEADER, value: Some(&stamp) }];
        self.value.clear();
        self.value.extend_from_slice(payload);
        let headers: &[Header<'_>] = match self.value.first_chunk_mut::<STAMP_SIZE>() {
            Some(start) => {
                *start = stamp;
                &[]
            }
            None => &header,
        };
        let topic = &shared.topics[self.role.topic];
        let value = Some(&self.value[..]);
        let record =
            ProducerRecord { topic, partition: Some(partition as i32), timestamp: None, key, value, headers };

        let mut tally = shared.tally(self.client);
        tally.sent += 1;
        tally.send_delay_us_max = tally.send_delay_us_max.max(now_us - intended_us);
        // Transactional producers are excluded from the generator's delay, because `send` also waits for the
        // transaction coordinator.
        if shared.workload.rate > 0 && intended_us > self.blocked_us && self.transaction_us.is_none() {
            tally.generator_delay.record(now_us - intended_us, 1);
        }
        drop(tally);
        self.pending += 1;
        self.commit_due_us = self.commit_due_us.or(self.transaction_us.map(|us| now_us + us));
        match self.producer.send(&record, Mark { intended_us, sequence, size: payload.len() as u32 }) {
            Err(error) if self.transaction_us.is_some() => {
                self.fail(1, &error);
                self.commit()
            }
            result => result,
        }
    }

    fn sticky_partition(&mut self, size: usize) -> usize {
        // Uses the producer's own estimates of record and batch overhead, so that the sticky partition
        // changes after one full batch.
        let size = size + 21;
        let capacity = self.producer.config().batch_size.saturating_sub(61);
        if self.sticky_size > 0 && self.sticky_size + size > capacity {
            self.sticky = (self.sticky + 1) % self.sequences.len();
            self.sticky_size = 0;
        }
        self.sticky_size += size;
        self.sticky
    }

    fn take_responses(&mut self) {
        while let Some(delivered) = self.producer.delivered() {
            match &delivered.failure {
                Some(error) => self.fail(delivered.marks.len(), error),
                None if self.transaction_us.is_some() => self.uncommitted.push(delivered),
                None => self.acknowledge(&delivered),
            }
        }
    }

    fn commit(&mut self) -> Result<(), Exception> {
        self.commit_due_us = None;
        let result = self.producer.commit();
        if result.is_err() {
            self.producer.abort();
        }
        self.take_responses();
        for delivered in std::mem::take(&mut self.uncommitted) {
            match &result {
                Ok(()) => self.acknowledge(&delivered),
                Err(error) => self.fail(delivered.marks.len(), error),
            }
        }
        // InitProducerId bumps the epoch, which aborts any open transaction and restarts the sequence
        // numbers.
        result.or_else(|_| self.producer.init_transactions())
    }

    fn acknowledge(&mut self, delivered: &BatchResult<Mark>) {
        let shared = self.shared;
        let marks = &delivered.marks;
        let now_us = self.shared.now_us();
        self.pending -= marks.len();
        let sequences = marks.iter().map(|mark| mark.sequence);
        let mut ledger = shared.ledger(self.role.topic, delivered.partition as usize);
        ledger.acknowledge(self.role.index, sequences);
        ledger.acknowledged_end =
            ledger.acknowledged_end.max(delivered.base_offset.saturating_add(marks.len() as i64));
        drop(ledger);
        shared.settle(self.kind, marks.len());
        let mut tally = shared.tally(self.client);
        for mark in marks {
            tally.publish.record(now_us - mark.intended_us, 1);
            tally.published_bytes += u64::from(mark.size);
        }
    }

    fn fail(&mut self, count: usize, error: &Exception) {
        self.pending -= count;
        self.shared.settle(self.kind, count);
        self.shared.first_failure.get_or_init(|| explain(error));
        self.shared.tally(self.client).failed += count as u64;
    }
}
