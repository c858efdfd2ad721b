//! The log cleaner of one shard: which logs are compacted next, and what follows from each step of a
//! compaction. The work itself is a job (`storage::jobs::clean`), which the caller starts; this module reads
//! no records.
//!
//! A node compacts up to `log.cleaner.threads` logs at once. As in Kafka each gets an equal part of
//! `log.cleaner.dedupe.buffer.size`, and all share `log.cleaner.io.max.bytes.per.second`. A log that cannot
//! be read is marked uncleanable until a restart or a repair; other logs are still compacted.
//!
//! Invariants:
//! - a compaction belongs to one incarnation of its partition, and a partition has at most one;
//! - a compaction holds a permit until [`Cleaner::end`], when none of its jobs is in flight.

mod jobs;
mod permits;

pub use jobs::replace;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use metadata::config::topic::TopicConfig;
use protocol::{Mono, Now, Offset, Rng};
use storage::jobs::clean::{CleanError, Cleaning, KeyBudget, Progress};
use storage::log::clean::{CleanRules, Dirtiness, Replaceable};
use storage::names::DirName;

use crate::messages::effect::Effects;
use crate::messages::ids::{CoreId, PartitionKey};
use crate::messages::io::{IoFailure, Shortage, io_failure};
use crate::messages::job::CleanerStep;
use crate::messages::log::Level;
use crate::messages::mesh::{CleanerPermit, Mesh};
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::node::disk_budget::Background;
use crate::partitions::data_path::failures::report_corruption;
use crate::partitions::partition::{Partition, Role};
use crate::partitions::table::Table;
use crate::partitions::table::operation::Replacing;
use crate::report::CleanerReport;
use permits::Permits;

/// The shard that hands out the permits.
const KEEPER: CoreId = CoreId(0);

#[derive(Default)]
pub struct Cleaner {
    /// The logs to compact next, the most urgent first; at most `log.cleaner.threads`.
    candidates: Vec<(Urgency, PartitionKey)>,
    /// Permits that were requested and not yet granted.
    requested_count: usize,
    /// Has the keys of `Table::compactions`.
    running: BTreeMap<PartitionKey, Running>,
    /// Used on [`KEEPER`] only.
    permits: Permits,
    /// The highest dirty ratio found in the current round.
    dirty_ratio_max: f64,
    pub report: CleanerReport,
}

/// The log that has failed least often goes first, and of those the dirtiest.
type Urgency = (Reverse<u32>, Dirtiness);

struct Running {
    began: Mono,
    /// Its part of `log.cleaner.dedupe.buffer.size`.
    key_bytes_max: u64,
    /// The compaction's state while it is throttled; `None` while a job owns it.
    throttled: Option<Box<Cleaning>>,
}

/// The action after a compaction step.
pub(super) enum Next {
    Continue(Box<Cleaning>),
    Replace(Box<Replacing>),
    /// The compaction is aborted, perhaps by a failure of its log dir.
    Discard(Box<Cleaning>, Option<IoFailure>),
    /// The log is compacted.
    Done,
}

impl Cleaner {
    fn is_cleaning(&self, key: PartitionKey) -> bool {
        self.running.contains_key(&key)
    }

    /// The log that the next permit is for.
    pub fn next_candidate(&self) -> Option<PartitionKey> {
        self.candidates.first().map(|(_, key)| *key)
    }

    /// A round over all partitions begins.
    pub fn begin_round(&mut self, now: Now) {
        self.report.looked_at = Some(now.wall);
    }

    /// Considers a partition for compaction. Returns whether its active segment was rolled for
    /// `max.compaction.lag.ms`.
    pub(super) fn evaluate(&mut self, now: Now, node: &Node, partition: &mut Partition) -> bool {
        let serves = matches!(partition.role, Role::Leader(_)) || partition.followed().is_some();
        if !serves || !is_cleanable(partition) {
            return false;
        }
        let key = partition.key;
        let rules = rules(&partition.config);
        let (dirty_bytes, Dirtiness { ratio, .. }) = partition.log.dirt(now.wall, &rules);
        if let Some(bytes) = &mut partition.cleaner.uncleanable_bytes {
            *bytes = dirty_bytes;
            return false;
        }
        self.dirty_ratio_max = ratio.max(self.dirty_ratio_max);
        let has_rolled = partition.log.roll_for_cleaner(now, &rules);
        self.candidates.retain(|(_, other)| *other != key);
        let held = node.identity.shared.retention_hold.apply(now).wall;
        if let Some(dirtiness) = partition.log.dirtiness(held, &rules).filter(|_| !self.is_cleaning(key)) {
            let urgency = (Reverse(partition.cleaner.clean_failures), dirtiness);
            let index = self.candidates.partition_point(|(other, _)| *other >= urgency);
            self.candidates.insert(index, (urgency, key));
            self.candidates.truncate(threads_count(node));
        }
        has_rolled
    }

    /// The round is over: requests a permit for each log that it has found.
    pub fn end_round(&mut self, node: &mut Node) {
        self.report.dirtiest_ratio = std::mem::take(&mut self.dirty_ratio_max);
        let wanted = self.candidates.len().min(threads_count(node).saturating_sub(self.running.len()));
        while self.requested_count < wanted {
            self.requested_count += 1;
            node.send(KEEPER, Mesh::Cleaner(CleanerPermit::Request));
        }
        // The limit may have been raised.
        self.grant(node);
    }

    /// Handles a message about permits. For a permit granted, returns the log to [`start`](Self::start) with.
    pub(super) fn on_permit(
        &mut self,
        node: &mut Node,
        from: CoreId,
        permit: CleanerPermit,
    ) -> Option<PartitionKey> {
        match permit {
            CleanerPermit::Request => self.permits.request(from),
            CleanerPermit::Release => self.permits.release(),
            CleanerPermit::Grant => {
                self.requested_count -= 1;
                if !self.candidates.is_empty() {
                    return Some(self.candidates.remove(0).1);
                }
                release(node);
            }
        }
        self.grant(node);
        None
    }

    /// Uses a permit to plan a compaction. Releases it if the partition is gone or has nothing to compact any
    /// more.
    pub(super) fn start(
        &mut self,
        now: Now,
        node: &mut Node,
        partition: Option<&mut Partition>,
        rng: &mut Rng,
    ) -> Option<Box<Cleaning>> {
        let held = node.identity.shared.retention_hold.apply(now).wall;
        let planned =
            partition.and_then(|it| Some((it.key, it.log.plan_cleaning(held, &rules(&it.config))?)));
        let Some((key, mut plan)) = planned else {
            release(node);
            return None;
        };
        // New delete horizons are based on the wall clock, not on the capped time of a retention hold.
        // Otherwise tombstones could expire as soon as the hold ends.
        plan.delete_retention_ms = plan.delete_retention_ms.saturating_add(now.wall.0 - held.0);
        let settings = &node.layers.settings;
        let bytes =
            settings.read::<i64>("log.cleaner.dedupe.buffer.size").max(0) as u64 / threads_count(node) as u64;
        let budget = KeyBudget { bytes, load_factor: settings.read("log.cleaner.io.buffer.load.factor") };
        let other =
            self.running.insert(key, Running { began: now.mono, key_bytes_max: bytes, throttled: None });
        assert!(other.is_none(), "a log that is being compacted is no candidate");
        Some(Box::new(Cleaning::new(plan, budget, rng)))
    }

    /// A step has ended. `partition` is `None` if its log is no longer open, or the node stops.
    pub(super) fn on_step(
        &mut self,
        now: Now,
        node: &mut Node,
        partition: Option<&mut Partition>,
        CleanerStep { cleaning, result }: CleanerStep,
        effects: &mut Effects,
    ) -> Next {
        let Some(partition) =
            partition.filter(|it| it.role != Role::Offline && is_cleanable(it) && !it.log.awaits_repair())
        else {
            return Next::Discard(cleaning, None);
        };
        match result {
            Ok(Progress::More) => Next::Continue(cleaning),
            Ok(Progress::Copied(copy)) => match partition.log.begin_replacement(&copy.old) {
                Replaceable::Yes(work) => Next::Replace(Box::new(Replacing { cleaning, copy, work })),
                Replaceable::Gone => Next::Continue(cleaning),
                Replaceable::Changed => {
                    partition.cleaner.clean_failures += 1;
                    Next::Discard(cleaning, None)
                }
            },
            Ok(Progress::Done(end)) => {
                self.on_done(now, partition, &cleaning, end, effects);

                Next::Done
            }
            Err(CleanError::Io(error)) => {
                let failure = io_failure(&error);
                if matches!(failure, IoFailure::Full(_)) {
                    // The log dir is not marked full here: appends detect a full disk themselves.
                    on_shortage(partition, vec![failure.field()], effects);
                    return Next::Discard(cleaning, None);
                }
                partition.cleaner.clean_failures += 1;
                Next::Discard(cleaning, Some(failure))
            }
            Err(CleanError::NoSpace { needed_bytes, free_bytes }) => {
                let details = vec![
                    IoFailure::Full(Shortage::Space).field(),
                    ("needed", needed_bytes.to_string()),
                    ("free", free_bytes.to_string()),
                ];
                on_shortage(partition, details, effects);
                Next::Discard(cleaning, None)
            }
            Err(CleanError::Unreadable(file, position)) => {
                // Retention may have deleted the segment meanwhile.
                if partition.log.has_file(file) {
                    partition.cleaner.uncleanable_bytes =
                        Some(partition.log.dirt(now.wall, &rules(&partition.config)).0);
                    let fields = vec![
                        ("partition", DirName::current(&partition.topic, partition.key.partition)),
                        partition.epoch_field(),
                        ("segment", file.base.0.to_string()),
                        ("position", position.to_string()),
                    ];
                    let what = "log cleaner found a corrupt batch; partition is uncleanable until the batch is repaired or given up";
                    effects.log(Level::Error, what, fields);
                    report_corruption(node, partition.key, file, position);
                }
                Next::Discard(cleaning, None)
            }
        }
    }

    /// Charges a compaction's I/O to the cleaner throttle and the budget of its log dir. Returns the
    /// compaction if it may continue at once, and otherwise keeps it until [`Timer::Clean`].
    pub(super) fn throttle(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        dir: Option<u16>,
        cleaning: Box<Cleaning>,
        moved_bytes: u64,
    ) -> Option<Box<Cleaning>> {
        self.report.moved_bytes += moved_bytes;
        let rate: f64 = node.layers.settings.read("log.cleaner.io.max.bytes.per.second");
        let bucket = &node.identity.shared.cleaner_throttle;
        bucket.set_rate(
            now.mono,
            (rate < u64::MAX as f64).then_some(rate.max(1.0) as u64),
            0.0,
            f64::INFINITY,
        );
        bucket.add(now.mono, moved_bytes, 0.0, f64::INFINITY);
        // The throttle time is rounded up. Less than a millisecond is carried over to the next step instead
        // of causing a pause.
        let wait_ms = bucket.wait_ms(now.mono);
        let allowed_at = node.charge_background(now.mono, dir, Background::Compaction, moved_bytes);
        if wait_ms <= 1 && allowed_at <= now.mono {
            return Some(cleaning);
        }
        self.running.get_mut(&key).expect("it holds a permit").throttled = Some(cleaning);
        node.timers.insert(allowed_at.max(now.mono.after_ms(wait_ms)), Timer::Clean(key));
        None
    }

    /// Takes out the compaction of a log if it is throttled.
    pub(super) fn take_throttled(&mut self, key: PartitionKey) -> Option<Box<Cleaning>> {
        self.running.get_mut(&key)?.throttled.take()
    }

    /// The logs that are being compacted, in order, and whether each is throttled.
    pub(super) fn running(&self) -> impl Iterator<Item = (PartitionKey, bool)> {
        self.running.iter().map(|(key, running)| (*key, running.throttled.is_some()))
    }

    /// Ends a compaction that has no job in flight, and releases its permit.
    pub fn end(&mut self, table: &mut Table, node: &mut Node, key: PartitionKey) {
        self.running.remove(&key).expect("a compaction ends once");
        table.compactions.remove(&key);
        release(node);
    }

    fn on_done(
        &mut self,
        now: Now,
        partition: &mut Partition,
        cleaning: &Cleaning,
        end: Offset,
        effects: &mut Effects,
    ) {
        partition.log.set_cleaned(end);
        partition.cleaner.clean_failures = 0;
        let totals = cleaning.totals();
        let running = &self.running[&partition.key];
        self.report.last_before = totals.before;
        self.report.last_after = totals.after;
        self.report.last_key_percent = 100 * totals.key_bytes / running.key_bytes_max.max(1);
        self.report.last_ms = now.mono.since(running.began).as_millis() as u64;
        let fields = vec![
            ("partition", DirName::current(&partition.topic, partition.key.partition)),
            partition.epoch_field(),
            ("end", end.0.to_string()),
            ("before", totals.before.to_string()),
            ("after", totals.after.to_string()),
        ];
        effects.log(Level::Debug, "compacted log", fields);
    }

    fn grant(&mut self, node: &mut Node) {
        let count_max = threads_count(node);
        while let Some(next) = self.permits.grant(count_max) {
            node.send(next, Mesh::Cleaner(CleanerPermit::Grant));
        }
    }
}

/// The warning is repeated at doubling intervals.
fn on_shortage(partition: &mut Partition, details: Vec<(&'static str, String)>, effects: &mut Effects) {
    partition.cleaner.clean_failures += 1;
    if partition.cleaner.clean_failures.is_power_of_two() {
        let fields = [vec![partition.name_field(), partition.epoch_field()], details].concat();
        effects.log(
            Level::Warn,
            "log cleaner cannot compact the log for lack of a resource; retrying",
            fields,
        );
    }
}

fn release(node: &mut Node) {
    node.send(KEEPER, Mesh::Cleaner(CleanerPermit::Release));
}

fn threads_count(node: &Node) -> usize {
    node.layers.settings.read::<i32>("log.cleaner.threads").max(1) as usize
}

fn is_cleanable(partition: &Partition) -> bool {
    partition.config.is_compacted() && partition.following.truncation.is_none()
}

fn rules(config: &TopicConfig) -> CleanRules {
    CleanRules {
        dirty_ratio_min: config.min_cleanable_dirty_ratio,
        lag_ms_min: config.min_compaction_lag_ms,
        lag_ms_max: config.max_compaction_lag_ms,
        delete_retention_ms: config.delete_retention_ms,
    }
}
