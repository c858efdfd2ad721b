//! The periodic tasks: checkpoints, `flush.ms`, retention, compaction, scrubbing, producer and ISR
//! expiration. A timer begins a *round* of one of them, which visits partitions.
//!
//! A round walks partitions in steps (`budget.rs`), and where it can only those that have changed: ten
//! thousand of them must not stall a shard, and must cost no CPU while they are idle. Rounds take turns.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use protocol::{Now, ProducerId};
use storage::producers::table::ProducerTable;
use storage::work::Work;

use super::{Tasks, free_space, missing_files};
use crate::messages::checkpoint::CheckpointEntries;
use crate::messages::ids::PartitionKey;
use crate::messages::mesh::Mesh;
use crate::messages::timer::{MaintenanceTask, Timer};
use crate::node::{Identity, Node};
use crate::partitions::cx::Cx;
use crate::partitions::data_path::failures::maybe_check_files;
use crate::partitions::data_path::{file_work, leading};
use crate::partitions::partition::Role;
use crate::partitions::table::Table;
use crate::partitions::table::state::Entry;

/// The longest interval between `flush.ms` checks.
const SYNC_CHECK_MS: i64 = 5_000;
/// The shortest interval between cleaner rounds.
const CLEAN_CHECK_MS_MIN: i64 = 100;
/// The bounds of the interval between scrubber rounds, which is also the delay after a start.
const SCRUB_CHECK_MS_MIN: i64 = 100;
const SCRUB_CHECK_MS_MAX: i64 = 300_000;
/// In a checkpoint round of more partitions, a log keeps a few index entries in memory until it has more or
/// is idle. Each write costs a job and six system calls, and recovery rebuilds these indexes anyway.
const SMALL_INDEX_WRITES_MAX: usize = 16;

pub(super) struct Schedule {
    intervals: Intervals,
    /// The rounds in progress. The first takes the next step.
    rounds: VecDeque<Round>,
    /// [`Timer::MaintenanceSlice`] is among the node's steps.
    is_queued: bool,
    /// Whether [`MaintenanceTask::IsrExpiration`] has begun.
    has_followers: bool,
}

struct Round {
    task: MaintenanceTask,
    /// The remaining partitions. The lowest goes first, and a heap spreads the cost of that over the steps.
    keys: BinaryHeap<Reverse<PartitionKey>>,
    partitions_count: usize,
    /// Where the expiration of the first partition's producers continues.
    producers_from: ProducerId,
}

impl Round {
    fn take(&mut self, count: usize) -> impl Iterator<Item = PartitionKey> {
        std::iter::from_fn(|| self.keys.pop()).take(count).map(|Reverse(key)| key)
    }

    /// Visits `count` chunks of producers. Most partitions have one.
    fn expire_producers(&mut self, table: &mut Table, now: Now, count: usize) {
        for _ in 0..count {
            let Some(&Reverse(key)) = self.keys.peek() else { return };
            let next = table.get(key).and_then(|it| it.log.expire_producers(now, self.producers_from));
            self.producers_from = next.unwrap_or(ProducerTable::START);
            if next.is_none() {
                self.keys.pop();
            }
        }
    }
}

/// The task intervals from the broker config.
struct Intervals {
    /// All checkpoint files are written at the shortest of their intervals.
    checkpoint_ms: i64,
    sync_check_ms: i64,
    retention_check_ms: i64,
    expiry_ms: i64,
    /// The delay before the first retention check.
    initial_ms: i64,
}

impl Schedule {
    pub fn new(identity: &Identity) -> Self {
        let fixed = &identity.config.fixed;
        let checkpoint_ms = fixed
            .replica_high_watermark_checkpoint_interval_ms
            .min(fixed.log_flush_offset_checkpoint_interval_ms.into())
            .min(fixed.log_flush_start_offset_checkpoint_interval_ms.into());
        let intervals = Intervals {
            checkpoint_ms: checkpoint_ms.max(1),
            sync_check_ms: fixed.log_flush_scheduler_interval_ms.clamp(1, SYNC_CHECK_MS),
            retention_check_ms: fixed.log_retention_check_interval_ms.max(1),
            expiry_ms: i64::from(fixed.producer_id_expiration_check_interval_ms).max(1),
            initial_ms: fixed.log_initial_task_delay_ms.max(0),
        };
        Self { intervals, rounds: VecDeque::new(), is_queued: false, has_followers: false }
    }

    fn maybe_queue_step(&mut self, node: &mut Node) {
        if !self.rounds.is_empty() && !std::mem::replace(&mut self.is_queued, true) {
            node.steps.push_back(Timer::MaintenanceSlice);
        }
    }

    fn period_ms(&self, node: &Node, round: MaintenanceTask) -> i64 {
        match round {
            MaintenanceTask::Checkpoint => self.intervals.checkpoint_ms,
            MaintenanceTask::Sync => self.intervals.sync_check_ms,
            MaintenanceTask::Retention => self.intervals.retention_check_ms,
            MaintenanceTask::Clean => {
                node.layers.settings.read::<i64>("log.cleaner.backoff.ms").max(CLEAN_CHECK_MS_MIN)
            }
            MaintenanceTask::Scrub => {
                node.identity.shared.scrub.interval_ms.clamp(SCRUB_CHECK_MS_MIN, SCRUB_CHECK_MS_MAX)
            }
            MaintenanceTask::ProducerExpiration => self.intervals.expiry_ms,
            MaintenanceTask::IsrExpiration => (node.identity.config.fixed.replica_lag_time_max_ms / 2).max(1),
        }
    }
}

impl Tasks {
    pub fn on_round_timer(&mut self, cx: &mut Cx<'_>, table: &mut Table, round: MaintenanceTask) {
        let next_at = cx.now.mono.after_ms(self.schedule.period_ms(cx.node, round));
        cx.node.timers.insert(next_at, Timer::Maintenance(round));
        self.begin_round(cx, table, round);
    }

    /// Starts the periodic tasks after the first metadata image.
    pub fn begin_maintenance(&mut self, cx: &mut Cx<'_>, table: &mut Table) {
        free_space::measure(cx, table);
        for round in [
            MaintenanceTask::Checkpoint,
            MaintenanceTask::Sync,
            MaintenanceTask::Retention,
            MaintenanceTask::Clean,
            MaintenanceTask::Scrub,
            MaintenanceTask::ProducerExpiration,
        ] {
            let first_ms = match round {
                MaintenanceTask::Retention => self.schedule.intervals.initial_ms,
                MaintenanceTask::Clean if !table.identity.config.fixed.log_cleaner_enable => continue,
                MaintenanceTask::Scrub if !table.identity.shared.scrub.is_enabled() => continue,
                _ => self.schedule.period_ms(cx.node, round),
            };
            cx.node.timers.insert(cx.now.mono.after_ms(first_ms), Timer::Maintenance(round));
        }
    }

    /// Starts ISR expiration when the first partition gets followers.
    pub fn begin_lag_checks(&mut self, now: Now, node: &mut Node) {
        if !std::mem::replace(&mut self.schedule.has_followers, true) {
            node.timers.insert(
                now.mono.after_ms(self.schedule.period_ms(node, MaintenanceTask::IsrExpiration)),
                Timer::Maintenance(MaintenanceTask::IsrExpiration),
            );
        }
    }

    /// Checks all followers after a broker change, so that no request waits for a fenced broker.
    pub fn restart_lag_checks(&mut self, cx: &mut Cx<'_>, table: &mut Table) {
        if self.schedule.has_followers && !table.are_closing() {
            self.schedule.rounds.retain(|round| round.task != MaintenanceTask::IsrExpiration);
            self.begin_round(cx, table, MaintenanceTask::IsrExpiration);
        }
    }

    pub fn begin_round(&mut self, cx: &mut Cx<'_>, table: &mut Table, round: MaintenanceTask) {
        if self.schedule.rounds.iter().any(|in_flight| in_flight.task == round) {
            return;
        }
        let keys = match round {
            MaintenanceTask::Checkpoint => {
                free_space::measure(cx, table);
                touch_checkpoints(table, cx.node);
                table.rejections.expire(cx.now.mono);
                self.idle.settle(cx, table);
                cx.node.log_limiter.maybe_end_window(cx.now.mono, cx.effects);
                std::mem::take(&mut table.worklists.changed)
            }
            MaintenanceTask::Sync => std::mem::take(&mut table.worklists.unsynced),
            MaintenanceTask::Retention
            | MaintenanceTask::Clean
            | MaintenanceTask::Scrub
            | MaintenanceTask::ProducerExpiration
            | MaintenanceTask::IsrExpiration => table.entries.keys().copied().collect(),
        };
        if round == MaintenanceTask::Clean {
            self.cleaner.begin_round(cx.now);
            if keys.is_empty() {
                self.cleaner.end_round(cx.node);
            }
        }
        if !keys.is_empty() {
            self.schedule.rounds.push_back(Round {
                task: round,
                partitions_count: keys.len(),
                keys: keys.into_iter().map(Reverse).collect(),
                producers_from: ProducerTable::START,
            });
            self.schedule.maybe_queue_step(cx.node);
        }
    }

    /// Takes one step of the next round.
    pub fn continue_rounds(&mut self, cx: &mut Cx<'_>, table: &mut Table) {
        self.schedule.is_queued = false;
        let Some(mut round) = self.schedule.rounds.pop_front() else { return };
        let count = cx.node.identity.slices.step_count;
        match round.task {
            MaintenanceTask::Checkpoint => self.checkpoint(cx, table, &mut round, count),
            MaintenanceTask::Sync => round.take(count).for_each(|key| sync_if_due(cx, table, key)),
            MaintenanceTask::Retention => {
                round.take(count).for_each(|key| self.apply_retention(cx, table, key))
            }
            MaintenanceTask::Clean => {
                for key in round.take(count).filter(|key| !self.moves.is_moving(*key)) {
                    self.cleaner.visit(cx, table, key);
                }
            }
            MaintenanceTask::Scrub => {
                round.take(count).for_each(|key| self.scrubber.visit(table, cx.now, cx.node, key))
            }
            MaintenanceTask::IsrExpiration => {
                round.take(count).for_each(|key| leading::check_lag(table, cx.now, cx.node, key))
            }
            MaintenanceTask::ProducerExpiration => {
                round.expire_producers(table, cx.node.identity.shared.retention_hold.apply(cx.now), count)
            }
        }
        self.idle.settle(cx, table);
        if !round.keys.is_empty() {
            self.schedule.rounds.push_back(round);
        } else if round.task == MaintenanceTask::Clean {
            self.cleaner.end_round(cx.node);
        }
        self.schedule.maybe_queue_step(cx.node);
    }

    /// Sends the checkpoint entries of changed partitions to the owners of their log dirs.
    fn checkpoint(&mut self, cx: &mut Cx<'_>, table: &mut Table, round: &mut Round, count: usize) {
        let part = Vec::from_iter(round.take(count));
        let is_large = round.partitions_count > SMALL_INDEX_WRITES_MAX;
        missing_files::check_open_files(table, &part, cx.effects);
        let mut by_dir: Vec<Option<CheckpointEntries>> =
            (0..table.identity.dirs.len()).map(|_| None).collect();
        for key in &part {
            let is_awake = self.idle.visit(table, cx.now, *key);
            let Some(partition) = table.entries.get_mut(key).and_then(Entry::open) else { continue };
            // Entries for a stuck shard would pile up in its channel.
            let is_postponed = cx.node.is_stuck(table.identity.dir_owner(partition.dir));
            let has_unlinked = partition.role != Role::Offline && partition.log.has_unlinked();
            partition.schedule.is_changed = is_awake || is_postponed || has_unlinked;
            if partition.schedule.is_changed {
                table.worklists.changed.push(*key);
            }
            if !is_postponed {
                let entries = &mut by_dir[usize::from(partition.dir)];
                entries.get_or_insert_with(|| CheckpointEntries::of(partition.dir)).open(partition);
            }
            let defers_index_write = is_awake && is_large && partition.log.has_few_buffered_entries();
            if partition.role != Role::Offline
                && !defers_index_write
                && let Some(write) = partition.log.gathered_sidecars()
            {
                file_work::start(cx, table, *key, Work::Sidecars(write));
            }
            if has_unlinked {
                maybe_check_files(cx, table, *key, None);
            }
            // Retention or the leader may have moved the log start offset past a hole.
            self.repairs.recheck_holes(cx.node, *key);
        }
        by_dir.into_iter().flatten().for_each(|entries| entries.send(cx.node));
    }
}

/// Retries failed checkpoint writes, even if no entry has changed.
fn touch_checkpoints(table: &Table, node: &mut Node) {
    for dir in
        (0..table.identity.dirs.len() as u16).filter(|dir| table.identity.dir_owner(*dir) == table.core)
    {
        node.send(table.core, Mesh::CheckpointRequest(Box::new(CheckpointEntries::of(dir))));
    }
}

/// Syncs what `flush.ms` has made due.
fn sync_if_due(cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
    let Some(partition) = table.get(key) else { return };
    partition.schedule.is_unsynced = false;
    if let Some(plan) = partition.sync_due(cx.now) {
        file_work::sync(cx, table, key, plan);
    }
    table.mark_unsynced(key);
}
