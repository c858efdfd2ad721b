//! Background work on a shard's logs. This file schedules the periodic tasks: checkpoints, `flush.ms`,
//! retention, compaction, scrubbing, producer and ISR expiration. The cleaner, the scrubber, log-dir moves
//! and retention keep their own state.
//!
//! A task walks partitions in slices, a millisecond apart, and where it can only those that have changed: ten
//! thousand of them must not stall a shard, and must cost no CPU while they are idle.

pub mod checkpoints;
pub(super) mod cleaner;
mod compaction;
pub(super) mod idle;
mod missing_files;
pub mod moves;
mod moving;
mod permits;
pub(super) mod retention;
pub(super) mod scrubber;

use protocol::Now;
use storage::DiskSpace;
use storage::work::Work;

use crate::messages::checkpoint::CheckpointEntries;
use crate::messages::effect::Effects;
use crate::messages::ids::PartitionKey;
use crate::messages::io::{IoResult, io_result};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::mesh::Mesh;
use crate::messages::timer::{MaintenanceTask, Timer};
use crate::node::{Identity, Node};
use crate::partitions::Partitions;
use crate::partitions::lifecycle::Stage;
use crate::partitions::lifecycle::state::Entry;
use crate::partitions::maintenance::cleaner::Cleaner;
use crate::partitions::maintenance::idle::Idle;
use crate::partitions::maintenance::moves::Moves;
use crate::partitions::maintenance::retention::Retention;
use crate::partitions::maintenance::scrubber::Scrubber;
use crate::partitions::partition::{Partition, Role};
use crate::partitions::remote::RemoteReads;

/// The longest interval between `flush.ms` checks.
const SYNC_CHECK_MS: i64 = 5_000;
/// A log dir's free space divided by this may be preallocated for all its logs together.
const PREALLOCATION_DIVISOR: u64 = 100;
/// The shortest interval between cleaner rounds.
const CLEAN_CHECK_MS_MIN: i64 = 100;
/// The bounds of the interval between scrubber rounds, which is also the delay after a start.
const SCRUB_CHECK_MS_MIN: i64 = 100;
const SCRUB_CHECK_MS_MAX: i64 = 300_000;
/// The partitions in one slice, and the pause between slices.
const SLICE_COUNT: usize = 128;
const SLICE_MS: i64 = 1;
/// In a checkpoint slice of more partitions, a log keeps a few index entries in memory until it has more or
/// is idle. Each write costs a job and six system calls, and recovery rebuilds these indexes anyway.
const SMALL_INDEX_WRITES_MAX: usize = 16;

pub(super) struct Schedule {
    intervals: Intervals,
    /// The rounds in progress, each with its remaining partitions.
    rounds: Vec<(MaintenanceTask, Vec<PartitionKey>)>,
    /// Partitions that differ from their log dir's checkpoint files.
    changed: Vec<PartitionKey>,
    /// Partitions that have space preallocated.
    preallocating: Vec<PartitionKey>,
    /// Partitions with `flush.ms` that may have unsynced records.
    unsynced: Vec<PartitionKey>,
    /// Whether [`MaintenanceTask::IsrExpiration`] has begun.
    has_followers: bool,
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

/// Records which lists of the [`Schedule`] contain a partition.
#[derive(Default)]
pub(in crate::partitions) struct ScheduleState {
    is_changed: bool,
    is_unsynced: bool,
    is_preallocating: bool,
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
        Self {
            intervals,
            rounds: Vec::new(),
            changed: Vec::new(),
            preallocating: Vec::new(),
            unsynced: Vec::new(),
            has_followers: false,
        }
    }

    #[inline]
    pub fn track_preallocation(&mut self, partition: &mut Partition) {
        if partition.log.preallocated_bytes() > 0
            && !std::mem::replace(&mut partition.schedule.is_preallocating, true)
        {
            self.preallocating.push(partition.key);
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

    /// Starts the periodic tasks after the first metadata image.
    pub(super) fn begin_maintenance(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        effects: &mut Effects,
    ) {
        Self::measure_free_space(partitions, node, effects);
        for round in [
            MaintenanceTask::Checkpoint,
            MaintenanceTask::Sync,
            MaintenanceTask::Retention,
            MaintenanceTask::Clean,
            MaintenanceTask::Scrub,
            MaintenanceTask::ProducerExpiration,
        ] {
            let first_ms = match round {
                MaintenanceTask::Retention => partitions.schedule.intervals.initial_ms,
                MaintenanceTask::Clean if !partitions.identity.config.fixed.log_cleaner_enable => continue,
                MaintenanceTask::Scrub if !partitions.identity.shared.scrub.is_enabled() => continue,
                _ => partitions.schedule.period_ms(node, round),
            };
            node.timers.insert(now.mono.after_ms(first_ms), Timer::Maintenance(round));
        }
    }

    /// Starts ISR expiration when the first partition gets followers.
    pub(super) fn begin_lag_checks(partitions: &mut Partitions, now: Now, node: &mut Node) {
        if !std::mem::replace(&mut partitions.schedule.has_followers, true) {
            node.timers.insert(
                now.mono.after_ms(partitions.schedule.period_ms(node, MaintenanceTask::IsrExpiration)),
                Timer::Maintenance(MaintenanceTask::IsrExpiration),
            );
        }
    }

    /// Checks all followers after a broker change, so that no request waits for a fenced broker.
    pub(super) fn restart_lag_checks(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        effects: &mut Effects,
    ) {
        if partitions.schedule.has_followers && !partitions.are_closing() {
            partitions.schedule.rounds.retain(|(round, _)| *round != MaintenanceTask::IsrExpiration);
            Self::begin_round(partitions, now, node, MaintenanceTask::IsrExpiration, effects);
        }
    }

    pub(super) fn begin_round(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        round: MaintenanceTask,
        effects: &mut Effects,
    ) {
        if partitions.schedule.rounds.iter().any(|(in_flight, _)| *in_flight == round) {
            return;
        }
        let mut keys = match round {
            MaintenanceTask::Checkpoint => {
                Self::measure_free_space(partitions, node, effects);
                Self::touch_checkpoints(partitions, node);
                partitions.rejections.expire(now.mono);
                Idle::settle_idle(partitions, now, node, effects);
                node.log_limiter.maybe_end_window(now.mono, effects);
                std::mem::take(&mut partitions.schedule.changed)
            }
            MaintenanceTask::Sync => std::mem::take(&mut partitions.schedule.unsynced),
            MaintenanceTask::Retention
            | MaintenanceTask::Clean
            | MaintenanceTask::Scrub
            | MaintenanceTask::ProducerExpiration
            | MaintenanceTask::IsrExpiration => partitions.entries.keys().copied().collect(),
        };
        if round == MaintenanceTask::Clean {
            partitions.cleaner.begin_round(now);
            if keys.is_empty() {
                partitions.cleaner.end_round(node);
            }
        }
        if !keys.is_empty() {
            // Slices are taken from the end, so the lowest keys go first.
            keys.sort_unstable_by(|a, b| b.cmp(a));
            partitions.schedule.rounds.push((round, keys));
            Self::slice(partitions, now, node, effects);
        }
    }

    /// Does the next part of every round.
    fn slice(partitions: &mut Partitions, now: Now, node: &mut Node, effects: &mut Effects) {
        let mut rounds = std::mem::take(&mut partitions.schedule.rounds);
        for (round, keys) in &mut rounds {
            let part = keys.split_off(keys.len().saturating_sub(SLICE_COUNT));
            match round {
                MaintenanceTask::Checkpoint => Self::checkpoint(partitions, now, node, &part, effects),
                MaintenanceTask::Sync => {
                    part.iter().for_each(|key| Self::sync_if_due(partitions, now, node, *key, effects))
                }
                MaintenanceTask::Retention => {
                    part.iter().for_each(|key| Retention::retain(partitions, now, node, *key, effects))
                }
                MaintenanceTask::Clean => {
                    part.iter().for_each(|key| Cleaner::visit(partitions, now, node, *key, effects))
                }
                MaintenanceTask::Scrub => {
                    part.iter().for_each(|key| Scrubber::visit(partitions, now, node, *key))
                }
                MaintenanceTask::IsrExpiration => {
                    part.iter().for_each(|key| partitions.check_lag(now, node, *key))
                }
                MaintenanceTask::ProducerExpiration => part.iter().for_each(|key| {
                    if let Some(partition) = partitions.get(*key) {
                        partition.log.expire_producers(node.identity.shared.retention_hold.apply(now));
                    }
                }),
            }
        }
        let all_evaluated =
            rounds.iter().any(|(round, keys)| *round == MaintenanceTask::Clean && keys.is_empty());
        rounds.retain(|(_, keys)| !keys.is_empty());
        if !rounds.is_empty() {
            node.timers.insert(now.mono.after_ms(SLICE_MS), Timer::MaintenanceSlice);
        }
        partitions.schedule.rounds = rounds;
        Idle::settle_idle(partitions, now, node, effects);
        if all_evaluated {
            partitions.cleaner.end_round(node);
        }
    }

    /// Retries failed checkpoint writes, even if no entry has changed.
    fn touch_checkpoints(partitions: &Partitions, node: &mut Node) {
        for dir in (0..partitions.identity.dirs.len() as u16)
            .filter(|dir| partitions.identity.dir_owner(*dir) == partitions.core)
        {
            node.send(partitions.core, Mesh::CheckpointRequest(Box::new(CheckpointEntries::of(dir))));
        }
    }

    /// Adds a partition to the next checkpoint round.
    pub(super) fn mark_changed(partitions: &mut Partitions, key: PartitionKey) {
        if let Some(partition) = partitions.entries.get_mut(&key).and_then(Entry::open) {
            partitions.schedule.add_changed(partition);
        }
    }

    #[inline]
    pub(super) fn add_changed(&mut self, partition: &mut Partition) {
        if !std::mem::replace(&mut partition.schedule.is_changed, true) {
            self.changed.push(partition.key);
        }
    }

    /// Sends the checkpoint entries of changed partitions to the owners of their log dirs.
    fn checkpoint(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        part: &[PartitionKey],
        effects: &mut Effects,
    ) {
        partitions.check_open_files(part, effects);
        let mut by_dir: Vec<Option<CheckpointEntries>> =
            (0..partitions.identity.dirs.len()).map(|_| None).collect();
        for key in part {
            let is_awake = Idle::check_idle(partitions, now, *key);
            let Some(partition) = partitions.entries.get_mut(key).and_then(Entry::open) else { continue };
            // Entries for a stuck shard would pile up in its channel.
            let is_postponed = node.is_stuck(partitions.identity.dir_owner(partition.dir));
            let has_unlinked = partition.role != Role::Offline && partition.log.has_unlinked();
            partition.schedule.is_changed = is_awake || is_postponed || has_unlinked;
            if partition.schedule.is_changed {
                partitions.schedule.changed.push(*key);
            }
            if !is_postponed {
                let entries = &mut by_dir[usize::from(partition.dir)];
                entries.get_or_insert_with(|| CheckpointEntries::of(partition.dir)).open(partition);
            }
            let defers_index_write =
                is_awake && part.len() > SMALL_INDEX_WRITES_MAX && partition.log.has_few_buffered_entries();
            if partition.role != Role::Offline
                && !defers_index_write
                && let Some(write) = partition.log.gathered_sidecars()
            {
                partitions.work_on(node, *key, Work::Sidecars(write), effects);
            }
            if has_unlinked {
                partitions.maybe_check_files(node, *key, None, effects);
            }
            // Retention or the leader may have moved the log start offset past a hole.
            partitions.recheck_holes(node, *key);
        }
        by_dir.into_iter().flatten().for_each(|entries| entries.send(node));
    }

    /// Syncs what `flush.ms` has made due.
    fn sync_if_due(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        effects: &mut Effects,
    ) {
        let Some(partition) = partitions.get(key) else { return };
        partition.schedule.is_unsynced = false;
        if let Some(plan) = partition.sync_due(now) {
            partitions.sync(node, key, plan, effects);
        }
        Self::mark_unsynced(partitions, key);
    }

    /// Adds a partition to the next `flush.ms` round if it needs one.
    pub(super) fn mark_unsynced(partitions: &mut Partitions, key: PartitionKey) {
        if let Some(partition) = partitions.entries.get_mut(&key).and_then(Entry::open) {
            partitions.schedule.add_unsynced(partition);
        }
    }

    #[inline]
    pub(super) fn add_unsynced(&mut self, partition: &mut Partition) {
        if partition.needs_sync_check() && !std::mem::replace(&mut partition.schedule.is_unsynced, true) {
            self.unsynced.push(partition.key);
        }
    }

    fn measure_free_space(partitions: &Partitions, node: &mut Node, effects: &mut Effects) {
        for dir in 0..partitions.identity.dirs.len() as u16 {
            // The system call may hang on a failed disk.
            if node.dirs.is_failed(dir) {
                node.quotas.on_free_space(dir, None);
                continue;
            }
            let path = partitions.identity.dirs[usize::from(dir)].path.clone();
            effects.dir_job(JobQueue::File, Some(dir), move |disk| {
                disk.refill_reserve(&path);
                JobResult::FreeSpace(dir, io_result(disk.space(&path)))
            });
        }
    }
}

impl Partitions {
    /// Dispatches the timers of this module.
    pub fn on_due(&mut self, now: Now, node: &mut Node, due: Timer, effects: &mut Effects) {
        if self.lifecycle.queue.stage >= Stage::Closing && !matches!(due, Timer::RemoteRead(_)) {
            return;
        }
        match due {
            Timer::RemoteRead(token) => RemoteReads::on_remote_due(self, now, node, token, effects),
            Timer::Maintenance(round) => {
                node.timers.insert(now.mono.after_ms(self.schedule.period_ms(node, round)), due);
                Schedule::begin_round(self, now, node, round, effects);
            }
            Timer::MaintenanceSlice => Schedule::slice(self, now, node, effects),
            Timer::Clean(key) => Cleaner::wake_cleaning(self, node, key, effects),
            Timer::Repair(key) => self.on_repair_timer(now, node, key, effects),
            Timer::Scrub => Scrubber::on_timer(self, now, node, effects),
            Timer::Move(key) => Moves::wake_move(self, now, node, key, effects),
            Timer::Unwritable(key) => self.on_unwritable_due(now, node, key, effects),
            Timer::Probe(dir) => self.probe(node, dir, effects),
            Timer::SlowReplicas => self.check_slow_replicas(now, node, effects),
            Timer::RetryFileWork => self.retry_all(node, effects),
            Timer::TailExpiry => self.tail.expire(now.mono),
            Timer::Removal => Retention::remove_due(self, now, node, effects),
            Timer::ProduceTimeout(key) => self.expire_produces(now, node, key),
            Timer::DeleteRecordsTimeout(key) => self.settle_leader(now, node, key),
            Timer::EarlyRequestTimeout(key) => self.expire_early(now, node, key),
            Timer::RetryVerification => self.retry_verifications(now, node),
            Timer::RetryOpen(key) => {
                self.lifecycle.queue.waiting.push_back(key);
                self.open_next(now, node, effects);
                self.step(node, key, effects);
            }
            // Other modules own these timers.
            Timer::Request(_)
            | Timer::Unmute(_)
            | Timer::ConnectionMove
            | Timer::Coordinator(_)
            | Timer::RetryShareState(_)
            | Timer::SharePartition(_)
            | Timer::ShareFetch(_)
            | Timer::ShareWait(_)
            | Timer::ShareWatch(_)
            | Timer::Tiered
            | Timer::CheckpointRetry(_)
            | Timer::Listings => {}
        }
    }

    /// Updates a log dir's preallocation budget. Space that this shard has already preallocated counts
    /// against it.
    pub fn on_free_space(&mut self, node: &mut Node, dir: u16, space: IoResult<DiskSpace>) {
        // An offline log dir does not count for the free-space limit.
        let Some(space) = space.ok().filter(|_| !node.dirs.is_failed(dir)) else {
            return node.quotas.on_free_space(dir, None);
        };
        node.quotas.on_free_space(dir, Some(space));
        let mut kept = 0;
        // A partition that was removed and assigned again may be listed twice.
        self.schedule.preallocating.sort_unstable();
        self.schedule.preallocating.dedup();
        self.schedule.preallocating.retain(|key| {
            let Some(partition) = self.entries.get_mut(key).and_then(Entry::open) else { return false };
            let bytes = partition.log.preallocated_bytes();
            kept += if partition.dir == dir { bytes } else { 0 };
            partition.schedule.is_preallocating = bytes > 0;
            partition.schedule.is_preallocating
        });
        let share = space.free_bytes / PREALLOCATION_DIVISOR / u64::from(self.identity.shards.max(1));
        *node.dirs.spare_bytes(dir) = share.saturating_sub(kept);
    }
}
