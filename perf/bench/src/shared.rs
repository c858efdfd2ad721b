//! The state that the threads of a run share: its clock and schedule, the ledgers, and the tallies that the
//! main thread collects.
//!
//! Invariant: no lock is held across I/O, so a client that is stuck cannot keep the result from being
//! written.

use crate::latency::Latency;
use crate::ledger::Ledger;
use crate::payload::Payloads;
use crate::schedule::{Proportion, Schedule};
use crate::workload::{Kind, Workload};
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
    pub proportion: Proportion,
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
    /// The same records, once for each of their subscriptions.
    consumable: AtomicU64,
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
    ledgers: Vec<Vec<Mutex<Ledger>>>,
    tallies: Vec<Mutex<Tally>>,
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
        let ledgers = |kind: &Kind| {
            (0..kind.partitions_per_topic)
                .map(|_| Mutex::new(Ledger::new(kind.subscriptions_per_topic)))
                .collect()
        };
        let tallies = 0..(workload.producers() + workload.consumers()).min(TALLIES_MAX);
        Self {
            payloads: Payloads::new(&workload),
            topics,
            epoch: Instant::now(),
            schedule: OnceLock::new(),
            proportion: Proportion::new(&workload),
            end_us: AtomicU64::new(u64::MAX),
            is_paused: AtomicBool::new(false),
            is_closing: AtomicBool::new(false),
            producers_ready: AtomicUsize::new(0),
            assigned: (0..workload.consumers()).map(|_| AtomicUsize::new(0)).collect(),
            settled: AtomicU64::new(0),
            consumable: AtomicU64::new(0),
            passed: AtomicU64::new(0),
            reread: AtomicU64::new(0),
            fatal: OnceLock::new(),
            first_failure: OnceLock::new(),
            ledgers: workload.topic_kinds().map(ledgers).collect(),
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
        self.consumable.load(Relaxed).saturating_sub(self.passed.load(Relaxed))
    }

    /// Counts records that were acknowledged or have failed.
    pub fn settle(&self, kind: &Kind, count: usize) {
        self.settled.fetch_add(count as u64, Relaxed);
        self.consumable.fetch_add((count * kind.subscriptions_per_topic) as u64, Relaxed);
    }

    /// Whether every group has spread all partitions of its topic over its members.
    pub fn are_groups_stable(&self) -> bool {
        let mut assigned = self.assigned.iter().map(|count| count.load(Relaxed));
        self.workload.kinds.iter().all(|kind| {
            let members = kind.consumers_per_subscription;
            let partitions = kind.partitions_per_topic;
            (0..kind.topics * kind.subscriptions_per_topic).all(|_| {
                let counts: Vec<usize> = assigned.by_ref().take(members).filter(|count| *count > 0).collect();
                counts.len() == members.min(partitions) && counts.iter().sum::<usize>() == partitions
            })
        })
    }

    pub fn ledger(&self, topic: usize, partition: usize) -> MutexGuard<'_, Ledger> {
        lock(&self.ledgers[topic][partition])
    }

    /// By topic and partition, locked one at a time.
    pub fn ledgers(&self) -> impl Iterator<Item = MutexGuard<'_, Ledger>> {
        self.ledgers.iter().flatten().map(lock)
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
