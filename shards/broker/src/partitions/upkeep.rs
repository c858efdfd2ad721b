//! What the clock asks of partitions: checkpoints, syncs for their age, retention, compaction, expiry of producers, removal of what
//! was deleted.
//!
//! Goes over partitions in slices, a millisecond apart, and where it can over those that have changed: ten thousand of them
//! must not hold a core, and cost nothing while nothing happens.

use std::path::PathBuf;
use std::sync::Arc;

use metadata::topics::Topic;
use protocol::{Mono, Now, PartitionIndex};
use storage::jobs::{dir, perform};
use storage::names::{self, DirKind, DirName};
use storage::work::{DeleteSegments, Work};
use storage::{Disk, Room};

use super::Partitions;
use super::life::{Entry, Stage};
use super::partition::Role;
use crate::messages::checkpoint::CheckpointEntries;
use crate::messages::effect::Effects;
use crate::messages::ids::{Issuer, PartitionKey};
use crate::messages::io::{IoResult, io_result};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::messages::timer::{MaintenanceTask, Timer};
use crate::node::found::FoundDir;
use crate::node::{Identity, Node};

/// How often it is looked whether a log has to be synced for its age, at least.
const SYNC_CHECK_MS: i64 = 5_000;
/// Of what is free where a log dir lies, this part may be kept ahead of the tails of all its logs.
const ROOM_PART: u64 = 100;
/// How often it is looked for something to be compacted at most.
const CLEAN_CHECK_MS_MIN: i64 = 100;
/// Partitions that are gone over at once, and how long the next ones wait.
const SLICE_COUNT: usize = 128;
const SLICE_MS: i64 = 1;
/// How often it is looked whether a deleted directory is still wanted back.
const REMOVAL_RETRY_MS: i64 = 1_000;

/// Something to be removed later.
pub(super) enum Removal {
    Dir(PathBuf),
    /// The directory of a partition, unless that wants it back.
    Deleted(PartitionKey, PathBuf),
    Segments(DeleteSegments),
}

/// See the module's comment.
pub(super) struct Upkeep {
    intervals: Intervals,
    /// Rounds under way, each with the partitions that are still to come.
    rounds: Vec<(MaintenanceTask, Vec<PartitionKey>)>,
    removals: Vec<(Mono, Removal)>,
    /// Partitions whose configs ask for a sync by age and that may have something unsynced.
    unsynced: Vec<PartitionKey>,
    /// Whether [`MaintenanceTask::IsrExpiration`] has begun.
    has_followers: bool,
}

/// How often things are done, by the settings of the node.
struct Intervals {
    /// All checkpoints go along with the one that is wanted most often.
    checkpoint_ms: i64,
    sync_check_ms: i64,
    retention_check_ms: i64,
    expiry_ms: i64,
    /// What the first retention waits for.
    initial_ms: i64,
}

impl Upkeep {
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
            removals: Vec::new(),
            unsynced: Vec::new(),
            has_followers: false,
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
            MaintenanceTask::ProducerExpiration => self.intervals.expiry_ms,
            MaintenanceTask::IsrExpiration => (node.identity.config.fixed.replica_lag_time_max_ms / 2).max(1),
        }
    }
}

impl Partitions {
    /// The first metadata is in: the clock begins to ask.
    pub(super) fn begin_upkeep(&mut self, now: Now, node: &mut Node, effects: &mut Effects) {
        self.measure_room(node, effects);
        for round in [
            MaintenanceTask::Checkpoint,
            MaintenanceTask::Sync,
            MaintenanceTask::Retention,
            MaintenanceTask::Clean,
            MaintenanceTask::ProducerExpiration,
        ] {
            let first_ms = match round {
                MaintenanceTask::Retention => self.upkeep.intervals.initial_ms,
                MaintenanceTask::Clean if !self.identity.config.fixed.log_cleaner_enable => continue,
                _ => self.upkeep.period_ms(node, round),
            };
            node.timers.insert(now.mono.after_ms(first_ms), Timer::Maintenance(round));
        }
    }

    /// A partition has followers.
    pub(super) fn begin_lag_checks(&mut self, now: Now, node: &mut Node) {
        if !std::mem::replace(&mut self.upkeep.has_followers, true) {
            node.timers.insert(
                now.mono.after_ms(self.upkeep.period_ms(node, MaintenanceTask::IsrExpiration)),
                Timer::Maintenance(MaintenanceTask::IsrExpiration),
            );
        }
    }

    /// Brokers have come or gone: nothing is to wait for one that is fenced.
    pub(super) fn check_lags_anew(&mut self, now: Now, node: &mut Node, effects: &mut Effects) {
        if self.upkeep.has_followers && !self.are_closing() {
            self.upkeep.rounds.retain(|(round, _)| *round != MaintenanceTask::IsrExpiration);
            self.begin_round(now, node, MaintenanceTask::IsrExpiration, effects);
        }
    }

    /// Something of this room is due.
    pub fn on_due(&mut self, now: Now, node: &mut Node, due: Timer, effects: &mut Effects) {
        if self.queue.stage >= Stage::Closing {
            return;
        }
        match due {
            Timer::Maintenance(round) => {
                node.timers.insert(now.mono.after_ms(self.upkeep.period_ms(node, round)), due);
                self.begin_round(now, node, round, effects);
            }
            Timer::MaintenanceSlice => self.slice(now, node, effects),
            Timer::Clean(key) => self.wake_cleaning(node, key, effects),
            Timer::Move(key) => self.wake_move(now, node, key, effects),
            Timer::Unwritable(key) => self.on_unwritable_due(now, node, key, effects),
            Timer::Probe(dir) => self.probe(node, dir, effects),
            Timer::RetryFileWork => self.retry_all(node, effects),
            Timer::Removal => self.remove_due(now, node, effects),
            Timer::ProduceTimeout(key) => self.expire_produces(now, node, key),
            Timer::DeleteRecordsTimeout(key) => self.settle_leader(now, node, key),
            Timer::EarlyProduceTimeout(key) => self.expire_early(now, key),
            Timer::RetryVerification => self.ask_again(now, node),
            Timer::RetryOpen(key) => {
                self.queue.waiting.push_back(key);
                self.open_next(now, node, effects);
                self.step(node, key, effects);
            }
            // Not of a partition.
            Timer::Request(_)
            | Timer::Unmute(_)
            | Timer::Coordinator(_)
            | Timer::RetryShareState(_)
            | Timer::SharePartition(_)
            | Timer::ShareFetch(_)
            | Timer::Listings => {}
        }
    }

    pub(super) fn begin_round(
        &mut self,
        now: Now,
        node: &mut Node,
        round: MaintenanceTask,
        effects: &mut Effects,
    ) {
        if self.upkeep.rounds.iter().any(|(under_way, _)| *under_way == round) {
            return;
        }
        let mut keys = match round {
            MaintenanceTask::Checkpoint => {
                self.measure_room(node, effects);
                self.touch_checkpoints(node);
                node.log_limiter.maybe_end_window(now.mono, effects);
                std::mem::take(&mut self.changed)
            }
            MaintenanceTask::Sync => std::mem::take(&mut self.upkeep.unsynced),
            MaintenanceTask::Retention
            | MaintenanceTask::Clean
            | MaintenanceTask::ProducerExpiration
            | MaintenanceTask::IsrExpiration => self.entries.keys().copied().collect(),
        };
        if round == MaintenanceTask::Clean {
            self.cleaner.begin_round(now);
            if keys.is_empty() {
                self.cleaner.end_round(node);
            }
        }
        if !keys.is_empty() {
            // From the end, so that the first come first.
            keys.sort_unstable_by(|a, b| b.cmp(a));
            self.upkeep.rounds.push((round, keys));
            self.slice(now, node, effects);
        }
    }

    /// Does the next part of every round.
    fn slice(&mut self, now: Now, node: &mut Node, effects: &mut Effects) {
        let mut rounds = std::mem::take(&mut self.upkeep.rounds);
        for (round, keys) in &mut rounds {
            let part = keys.split_off(keys.len().saturating_sub(SLICE_COUNT));
            match round {
                MaintenanceTask::Checkpoint => self.checkpoint(now, node, &part, effects),
                MaintenanceTask::Sync => {
                    part.iter().for_each(|key| self.sync_if_due(now, node, *key, effects))
                }
                MaintenanceTask::Retention => {
                    part.iter().for_each(|key| self.retain(now, node, *key, effects))
                }
                MaintenanceTask::Clean => part.iter().for_each(|key| self.weigh(now, node, *key, effects)),
                MaintenanceTask::IsrExpiration => part.iter().for_each(|key| self.check_lag(now, node, *key)),
                MaintenanceTask::ProducerExpiration => part.iter().for_each(|key| {
                    if let Some(partition) = self.get(*key) {
                        partition.log.expire_producers(now);
                    }
                }),
            }
        }
        let all_weighed =
            rounds.iter().any(|(round, keys)| *round == MaintenanceTask::Clean && keys.is_empty());
        rounds.retain(|(_, keys)| !keys.is_empty());
        if !rounds.is_empty() {
            node.timers.insert(now.mono.after_ms(SLICE_MS), Timer::MaintenanceSlice);
        }
        self.upkeep.rounds = rounds;
        self.settle_idle(now, node, effects);
        if all_weighed {
            self.cleaner.end_round(node);
        }
    }

    /// Checkpoint files that could not be written are tried again, whether anything has changed since or not.
    fn touch_checkpoints(&self, node: &mut Node) {
        for dir in
            (0..self.identity.dirs.len() as u16).filter(|dir| self.identity.dir_owner(*dir) == self.core)
        {
            node.send(self.core, Mesh::CheckpointRequest(Box::new(CheckpointEntries::of(dir))));
        }
    }

    /// The next checkpoints are to look at a partition.
    pub(super) fn note_changed(&mut self, key: PartitionKey) {
        if let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open)
            && !std::mem::replace(&mut partition.is_changed, true)
        {
            self.changed.push(key);
        }
    }

    /// Sends what the checkpoint files should say of partitions that have changed.
    fn checkpoint(&mut self, now: Now, node: &mut Node, part: &[PartitionKey], effects: &mut Effects) {
        let mut by_dir: Vec<Option<CheckpointEntries>> =
            (0..self.identity.dirs.len()).map(|_| None).collect();
        for key in part {
            let is_awake = self.weigh_idleness(now, *key);
            let Some(partition) = self.entries.get_mut(key).and_then(Entry::open) else { continue };
            partition.is_changed = is_awake;
            if is_awake {
                self.changed.push(*key);
            }
            let entries = &mut by_dir[usize::from(partition.dir)];
            entries.get_or_insert_with(|| CheckpointEntries::of(partition.dir)).open(partition);
            if partition.role != Role::Offline
                && let Some(write) = partition.log.gathered_sidecars()
            {
                self.work_on(node, *key, Work::Sidecars(write), effects);
            }
        }
        for (dir, entries) in (0u16..).zip(by_dir) {
            if let Some(entries) = entries {
                node.send(self.identity.dir_owner(dir), Mesh::CheckpointRequest(Box::new(entries)));
            }
        }
    }

    /// Syncs what `flush.ms` has made due.
    fn sync_if_due(&mut self, now: Now, node: &mut Node, key: PartitionKey, effects: &mut Effects) {
        let Some(partition) = self.get(key) else { return };
        partition.is_unsynced = false;
        if let Some(plan) = partition.sync_due(now) {
            self.sync(node, key, plan, effects);
        }
        self.note_unsynced(key);
    }

    /// Looks at a partition again with the next syncs for age, if it has reason to.
    pub(super) fn note_unsynced(&mut self, key: PartitionKey) {
        if let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open)
            && partition.ages()
            && !std::mem::replace(&mut partition.is_unsynced, true)
        {
            self.upkeep.unsynced.push(key);
        }
    }

    /// Gives up what retention no longer keeps.
    pub(super) fn retain(&mut self, now: Now, node: &mut Node, key: PartitionKey, effects: &mut Effects) {
        let is_cleaned = self.cleaner.is_cleaning(key);
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else { return };
        if !is_cleaned {
            let deleted = partition.log.delete_old_segments(now);
            partition.log_deleted_segments(now.mono, node, deleted, effects);
            // The last stable offset is never before the log start.
            partition.fire(&mut self.fired);
        }
        self.idle.closed.extend(partition.log.close_files(false));
        let ahead = partition.log.dated_ahead(now);
        if ahead.is_some() && partition.dated_ahead != ahead {
            let what = "a record timestamp in the future delays segment rolling and time-based retention";
            let fields = vec![
                ("partition", DirName::current(&partition.topic, key.partition)),
                partition.epoch_field(),
                ("timestamp", ahead.map_or(0, |(_, timestamp)| timestamp.0).to_string()),
            ];
            effects.log(Level::Warn, what, fields);
        }
        partition.dated_ahead = ahead;
        if partition.log.owes_work() {
            self.note_changed(key);
            self.work(node, key, effects);
        }
    }

    fn measure_room(&self, node: &mut Node, effects: &mut Effects) {
        for dir in 0..self.identity.dirs.len() as u16 {
            // The question may hang there.
            if node.dirs.is_failed(dir) {
                node.quotas.measured(dir, None);
                continue;
            }
            let path = self.identity.dirs[usize::from(dir)].path.clone();
            effects.job(JobQueue::File, move |disk| JobResult::FreeSpace(dir, io_result(disk.room(&path))));
        }
    }

    /// It is known how much is free where a log dir lies. What this core's logs keep ahead of their tails already counts.
    pub fn measured(&mut self, node: &mut Node, dir: u16, room: IoResult<Room>) {
        // Nobody has to keep room free in a log dir that is out of service.
        let Some(room) = room.ok().filter(|_| !node.dirs.is_failed(dir)) else {
            return node.quotas.measured(dir, None);
        };
        node.quotas.measured(dir, Some(room));
        let mut kept = 0;
        // One that went and came again may be there twice.
        self.ahead.sort_unstable();
        self.ahead.dedup();
        self.ahead.retain(|key| {
            let Some(partition) = self.entries.get_mut(key).and_then(Entry::open) else { return false };
            let bytes = partition.log.preallocated_bytes();
            kept += if partition.dir == dir { bytes } else { 0 };
            partition.is_ahead = bytes > 0;
            partition.is_ahead
        });
        let share = room.free_bytes / ROOM_PART / u64::from(self.identity.shards.max(1));
        *node.dirs.spare_bytes(dir) = share.saturating_sub(kept);
    }

    pub(super) fn remove_later(&mut self, now: Now, node: &mut Node, delay_ms: i64, removal: Removal) {
        let at = now.mono.after_ms(delay_ms);
        self.upkeep.removals.push((at, removal));
        node.timers.insert(at, Timer::Removal);
    }

    fn remove_due(&mut self, now: Now, node: &mut Node, effects: &mut Effects) {
        let due: Vec<_> = self.upkeep.removals.extract_if(.., |(at, _)| *at <= now.mono).collect();
        for (_, removal) in due {
            if matches!(&removal, Removal::Deleted(key, path) if !self.let_go(node, *key, path)) {
                self.remove_later(now, node, REMOVAL_RETRY_MS, removal);
                continue;
            }
            let token = node.token(Issuer::Partition);
            let remove = move |disk: &dyn Disk| {
                // What stays behind is found and removed at the next start.
                let _ = match &removal {
                    Removal::Dir(path) | Removal::Deleted(_, path) => dir::remove_partition(disk, path),
                    Removal::Segments(segments) => perform::remove_deleted(disk, segments),
                };
                JobResult::FileWork(token, Ok(()))
            };
            self.removals.add(token, remove, effects);
        }
    }

    /// Directories of partitions that the metadata does not place here are set aside under their stray name.
    pub(super) fn clear_strays(&mut self, node: &mut Node, effects: &mut Effects) {
        let identity = Arc::clone(&self.identity);
        let mut found: Vec<_> = identity.found.iter().collect();
        found.sort_unstable_by_key(|(topic, index, copy)| (*topic, *index, copy.dir));
        for (topic, index, copy) in found {
            let placed = node.image.topic_named(topic).filter(|topic| {
                let partition = topic.partitions.get(&index);
                partition.is_some_and(|partition| partition.replicas.contains(&identity.id))
            });
            // The directory that is looked at when the log is opened is opened, or gives way then.
            let is_opened =
                |placed: &Arc<Topic>| identity.found.dir_of(topic, index, placed.id) == Some(copy);
            if placed.is_some_and(is_opened) || topic == names::METADATA_TOPIC {
                continue;
            }
            self.clear_stray(node, topic, index, copy, effects);
        }
        for (topic, index, (place, name)) in identity.found.futures() {
            let is_placed = node.image.partition(topic, index);
            if is_placed.is_some_and(|partition| partition.replicas.contains(&identity.id)) {
                continue;
            }
            if let Some(kept) = DirName::parse(name) {
                let path = identity.dirs[usize::from(*place)].path.join(name);
                let stray = DirName::marked(&kept.topic, index, self.random(), DirKind::Stray);
                self.strays_under_way += 1;
                let set_aside = move |disk: &dyn Disk| dir::rename_partition(disk, &path, &stray).map(drop);
                effects.job(JobQueue::File, move |disk| JobResult::SetAside(io_result(set_aside(disk))));
            }
        }
    }

    /// Sets a directory aside that was there at the start.
    pub(super) fn clear_stray(
        &mut self,
        node: &mut Node,
        topic: &str,
        index: PartitionIndex,
        copy: FoundDir,
        effects: &mut Effects,
    ) {
        let name = DirName::current(topic, index);
        let what = "partition is not assigned to this broker; renaming its directory as stray";
        effects.log(Level::Warn, what, vec![("partition", name.clone())]);
        let path = self.identity.dirs[usize::from(copy.dir)].path.join(name);
        let stray = DirName::marked(topic, index, self.random(), DirKind::Stray);
        self.strays_under_way += 1;
        let set_aside = move |disk: &dyn Disk| match dir::topic_of(disk, &path) {
            // It has given way already, and a newer topic has the name.
            Ok(says) if copy.topic.is_some() && says != copy.topic => Ok(()),
            _ => dir::rename_partition(disk, &path, &stray).map(drop),
        };
        effects.job(JobQueue::File, move |disk| JobResult::SetAside(io_result(set_aside(disk))));
        let mut entries = CheckpointEntries::of(copy.dir);
        entries.remove(&Arc::from(topic), index);
        node.send(self.identity.dir_owner(copy.dir), Mesh::CheckpointRequest(Box::new(entries)));
    }

    /// A directory without metadata has its stray name.
    pub fn set_aside(&mut self, node: &mut Node) {
        self.strays_under_way -= 1;
        self.maybe_closed(node);
    }
}
