//! The state that the threads of a run share: its clock and schedule, the ledgers, and the tallies that the
//! main thread collects.
//!
//! Invariant: no lock is held across I/O, so a client that is stuck cannot keep the result from being
//! written.

use crate::latency::Latency;
use crate::ledger::Ledger;
use crate::payload::Payloads;
use crate::workload::Workload;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

const TALLIES_MAX: usize = 64;

pub struct Shared {
    pub workload: Workload,
    pub payloads: Payloads,
    pub topics: Vec<String>,
    epoch: Instant,
    /// Set once all clients are ready.
    pub schedule: OnceLock<Schedule>,
    /// No record is due at or after this time. It only decreases.
    pub end_us: AtomicU64,
    /// Consumers stop fetching, to build a backlog.
    pub is_paused: AtomicBool,
    /// Signals all clients to exit.
    pub is_closing: AtomicBool,
    pub producers_ready: AtomicUsize,
    /// By consumer: how many partitions it is fetching. Updated until the schedule is set.
    pub assigned: Vec<AtomicUsize>,
    /// Records that were acknowledged or have failed.
    pub settled: AtomicU64,
    /// Records that consumers have read or skipped, over all subscriptions. Lost records count too, or the
    /// backlog would never reach zero.
    pub passed: AtomicU64,
    /// Offsets that the final check has read.
    pub reread: AtomicU64,
    /// A client's fatal error, which ends the run.
    pub fatal: OnceLock<String>,
    /// Why the first record failed.
    pub first_failure: OnceLock<String>,
    /// By topic and partition.
    ledgers: Vec<Mutex<Ledger>>,
    tallies: Vec<Mutex<Tally>>,
}

/// When records are due: number `n`, counted over all producers, at `start + n / rate`.
#[derive(Clone, Copy, Debug)]
pub struct Schedule {
    pub start_us: u64,
    /// 0: every record is due as soon as a producer can take it.
    pub rate: u64,
}

/// The counts and latencies since the last collection.
#[derive(Debug, Default)]
pub struct Tally {
    pub sent: u64,
    pub failed: u64,
    /// Records without a stamp of this run.
    pub unexpected: u64,
    pub published_bytes: u64,
    pub consumed_bytes: u64,
    pub publish: Latency,
    pub end_to_end: Latency,
    /// The delay from the intended time to the send, for records that were delayed by the generator and not
    /// by the cluster.
    pub generator_delay: Latency,
    /// The largest delay from the intended time to the send, over all records.
    pub send_delay_us_max: u64,
    /// The largest share of a second in which a thread ran or waited for a CPU.
    pub producer_load: f64,
    pub consumer_load: f64,
}

impl Shared {
    pub fn new(workload: Workload, topics: Vec<String>) -> Self {
        let partitions = 0..workload.topics * workload.partitions_per_topic;
        let tallies = 0..(workload.producers() + workload.consumers()).min(TALLIES_MAX);
        Self {
            payloads: Payloads::new(&workload),
            topics,
            epoch: Instant::now(),
            schedule: OnceLock::new(),
            end_us: AtomicU64::new(u64::MAX),
            is_paused: AtomicBool::new(false),
            is_closing: AtomicBool::new(false),
            producers_ready: AtomicUsize::new(0),
            assigned: (0..workload.consumers()).map(|_| AtomicUsize::new(0)).collect(),
            settled: AtomicU64::new(0),
            passed: AtomicU64::new(0),
            reread: AtomicU64::new(0),
            fatal: OnceLock::new(),
            first_failure: OnceLock::new(),
            ledgers: partitions.map(|_| Mutex::new(Ledger::new(workload.subscriptions_per_topic))).collect(),
            tallies: tallies.map(|_| Mutex::default()).collect(),
            workload,
        }
    }

    pub fn now_us(&self) -> u64 {
        self.epoch.elapsed().as_micros() as u64
    }

    pub fn instant(&self, us: u64) -> Instant {
        self.epoch + Duration::from_micros(us)
    }

    /// Records that are still to be consumed, over all subscriptions.
    pub fn backlog(&self) -> u64 {
        let due = self.settled.load(Relaxed) * self.workload.subscriptions_per_topic as u64;
        due.saturating_sub(self.passed.load(Relaxed))
    }

    pub fn ledger(&self, topic: usize, partition: usize) -> MutexGuard<'_, Ledger> {
        lock(&self.ledgers[topic * self.workload.partitions_per_topic + partition])
    }

    /// By topic and partition, locked one at a time.
    pub fn ledgers(&self) -> impl Iterator<Item = MutexGuard<'_, Ledger>> {
        self.ledgers.iter().map(lock)
    }

    /// `client` counts the producers first, then the consumers.
    pub fn tally(&self, client: usize) -> MutexGuard<'_, Tally> {
        lock(&self.tallies[client % self.tallies.len()])
    }

    /// Takes and sums the tallies.
    pub fn collect(&self) -> Tally {
        let mut sum = Tally::default();
        for tally in &self.tallies {
            let empty = Tally::default();
            let taken = std::mem::replace(&mut *lock(tally), empty);
            sum.add(&taken);
        }
        sum
    }
}

impl Schedule {
    pub fn due_us(self, number: u64) -> Option<u64> {
        let after_us = (u128::from(number) * 1_000_000).checked_div(self.rate.into())?;
        Some(self.start_us + after_us as u64)
    }

    /// How many records are due before `end_us`.
    pub fn count_before(self, end_us: u64) -> u64 {
        (u128::from(end_us.saturating_sub(self.start_us)) * u128::from(self.rate)).div_ceil(1_000_000) as u64
    }
}

impl Tally {
    pub fn add(&mut self, other: &Self) {
        self.sent += other.sent;
        self.failed += other.failed;
        self.unexpected += other.unexpected;
        self.published_bytes += other.published_bytes;
        self.consumed_bytes += other.consumed_bytes;
        self.publish.add(&other.publish);
        self.end_to_end.add(&other.end_to_end);
        self.generator_delay.add(&other.generator_delay);
        self.send_delay_us_max = self.send_delay_us_max.max(other.send_delay_us_max);
        self.producer_load = self.producer_load.max(other.producer_load);
        self.consumer_load = self.consumer_load.max(other.consumer_load);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn count_before_returns_the_number_of_records_due_before_a_time() {
        for (rate, end_us) in [(3, 1_000_500), (7, 2_345_678), (3_000_000, 501), (1000, 0)] {
            let schedule = Schedule { start_us: 500, rate };
            let first_not_due = (0..).find(|number| schedule.due_us(*number) >= Some(end_us));
            assert_eq!(Some(schedule.count_before(end_us)), first_not_due);
        }
        assert_eq!(Schedule { start_us: 0, rate: 0 }.due_us(5), None);
    }
}
