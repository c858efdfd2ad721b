//! Opens a shard's logs at startup and when topics are created: finds the directory, recovers the log and
//! handles the result.

use std::ffi::OsStr;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use metadata::topics::directory;
use protocol::{ErrorCode, Now, Offset, PartitionIndex, Rng, Uuid};
use storage::jobs::create::{self, NewPartition, create_partitions};
use storage::jobs::open::{self, OpenReport, OpenRules};
use storage::jobs::{dir, log_start};
use storage::names::{DirKind, DirName};
use storage::{Disk, Loaded, Log};

use super::bundle::Bundle;
use super::creation::Creations;
use super::unavailable::occupant;
use super::{ReplicaState, Stage, is_electable, is_wanted};
use crate::messages::checkpoint::CheckpointEntries;
use crate::messages::effect::Effects;
use crate::messages::ids::{PartitionKey, Token};
use crate::messages::io::{IoFailure, IoResult, io_failure, io_result};
use crate::messages::job::{DirResolution, JobResult, OpenedLog};
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::messages::timer::Timer;
use crate::node::found::FoundDir;
use crate::node::recovery_progress::RecoveryProgress;
use crate::node::{LogDir, Node};
use crate::partitions::maintenance::Schedule;
use crate::partitions::maintenance::moves::Moves;
use crate::partitions::partition::Partition;
use crate::partitions::repair::start::{REMOVED, STARTS_LATER};
use crate::partitions::{Operation, Partitions, hole_fields, log_config};

/// How long to wait before a log that found its log dir full is opened again.
const FULL_RETRY_MS: i64 = 1_000;

/// A log to be opened.
struct Opening {
    path: PathBuf,
    rules: OpenRules,
    directory: Directory,
}

enum Directory {
    /// The directory was found at startup, has the topic's id, and was closed cleanly.
    Own,
    Unknown(Unknown),
}

struct Unknown {
    topic_id: Uuid,
    /// Whether a directory of that name existed at startup. If so, this run has not used it.
    was_found: bool,
    /// Whether an empty log is created if there is no directory.
    may_create: bool,
    /// Whether a directory without a topic id is adopted for this topic. It may belong to a deleted topic of
    /// the same name, so it is not adopted if the records can be fetched from a leader.
    may_adopt: bool,
    /// The name of a directory that was set aside although it holds this partition.
    own_stray: Option<String>,
    /// The new name for the directory if it belongs to another topic.
    stray: String,
    progress: Arc<RecoveryProgress>,
}

impl Partitions {
    /// Opens or creates the queued logs in bundles. A log that may need recovery gets its own job.
    pub(in crate::partitions) fn open_next(&mut self, now: Now, node: &mut Node, effects: &mut Effects) {
        let (mut clean_logs, mut new) = (Bundle::default(), Creations::default());
        while self.lifecycle.queue.has_capacity(&self.identity) && self.lifecycle.queue.stage < Stage::Closing
        {
            let Some(key) = self.lifecycle.queue.waiting.pop_front() else { break };
            let Some(entry) = self.entries.get_mut(&key) else { continue };
            if !matches!(entry.state, ReplicaState::Waiting) {
                continue;
            }
            let Some(topic) = node.topic(key.topic).map(Arc::clone) else {
                // The topic was deleted while another topic's directory still had the name.
                self.entries.remove(&key);
                continue;
            };
            entry.state = ReplicaState::Opening;
            let (found, is_suspect) = (entry.found, entry.is_suspect);
            let own = found.filter(|copy| copy.may_be_of(key.topic));
            let is_awaited = entry.is_awaited;
            if is_awaited && self.may_be_lost(node, key, own) {
                self.entries.entry(key).and_modify(|entry| entry.state = ReplicaState::Offline);
                self.settle(key);
                self.reject_early(key, ErrorCode::KafkaStorageError);
                continue;
            }
            let future = self.abandoned_future(node, key, found);
            let known = self.lifecycle.deleted.get(&key).and_then(|deleted| deleted.known);
            // The startup scan is stale if the log has been open since, or was deleted with a spare copy.
            let is_spare = || self.identity.found.spare_future_of(&topic.name, key).is_some();
            let future = future.filter(|_| known.is_none() && !is_spare());
            let was_emptied = is_awaited
                && own.is_none_or(|copy| copy.is_blank)
                && self.was_emptied(node, key, &topic.name);
            // `LOST` no longer says in which log dir the replica was. A deleted directory may be the copy
            // that a move left behind.
            let is_reported = self.entries[&key].is_emptied
                || (was_emptied && self.named_dir(node, key) == Some(directory::LOST));
            let deleted = self.deleted_dir(node, key).filter(|_| own.is_none() && !is_reported);
            // A stray directory may lack tombstones that the leader has already compacted away. It is used
            // only if the controller relies on this replica's records.
            let stray = self.identity.found.stray_of(&topic.name, key.partition, key.topic);
            let is_replaced = self.entries[&key].is_emptied || (was_emptied && found.is_none());
            let stray = stray.filter(|_| is_electable(node, key) && !is_replaced);
            let aside = deleted.or_else(|| stray.filter(|_| known.is_none()).cloned());
            // The checkpoint entries under this name do not describe a stray or deleted directory.
            let has_checkpoints = future.is_some() || aside.is_none();
            let own_stray = future.or(aside);
            if own_stray.is_none() {
                self.entries.entry(key).and_modify(|entry| entry.is_emptied |= was_emptied);
                if self.maybe_withhold(now, node, key, &topic, effects) {
                    continue;
                }
            }
            let dir_index = match (&own_stray, found) {
                (Some((dir, _)), _) => *dir,
                (None, Some(copy)) => copy.dir,
                (None, None) if self.maybe_defer_creation(key) => continue,
                (None, None) => {
                    self.create_log(now, node, key, &topic, &mut new, effects);
                    continue;
                }
            };
            let log_dir = &self.identity.dirs[usize::from(dir_index)];
            let is_clean = log_dir.clean && has_checkpoints;
            let mut config = log_config(&topic, node);
            config.has_gaps |= log_dir.was_compacted(&topic.name, key.partition);
            let recovery_point = log_dir.recovery_point(&topic.name, key.partition);
            let mut rules = OpenRules {
                config,
                now: now.wall,
                clean: is_clean,
                recovery_point: recovery_point.filter(|_| has_checkpoints).unwrap_or(Offset::ZERO),
                log_start: log_dir.log_start(&topic.name, key.partition).filter(|_| has_checkpoints),
                holes_above_recovery_point: true,
                is_replicated: node
                    .image
                    .partition(key.topic, key.partition)
                    .is_some_and(|it| it.replicas.len() > 1),
                torn_from: None,
            };
            if let Some(known) = known {
                (rules.log_start, rules.recovery_point) =
                    (Some(known.log_start), known.recovery_point.max(known.log_start));
                rules.config.has_gaps |= known.has_gaps;
            }
            let path = log_dir.path.join(DirName::current(&topic.name, key.partition));
            let is_own = found.is_some_and(|copy| copy.topic == Some(key.topic));
            let is_intact = is_clean && is_own && !is_suspect;
            rules.torn_from = unsynced_from(log_dir, &topic.name, key.partition, &rules)
                .filter(|_| has_checkpoints && known.is_none());
            let directory = match is_intact {
                true => Directory::Own,
                false => Directory::Unknown(Unknown {
                    topic_id: key.topic,
                    was_found: found.is_some(),
                    may_create: own.is_none_or(|copy| copy.is_blank) || !self.is_unavailable(key),
                    may_adopt: found.is_some_and(|copy| copy.is_blank)
                        || is_electable(node, key)
                        || node.image.partition(key.topic, key.partition).is_none_or(|it| !it.has_leader()),
                    own_stray: own_stray.map(|(_, name)| name),
                    stray: DirName::marked(&topic.name, key.partition, self.random(), DirKind::Stray),
                    progress: Arc::clone(&self.identity.shared.recovery),
                }),
            };
            let token = self.begin(node, key, Operation::Open(dir_index));
            let mut alone = Bundle::default();
            let bundle = if is_intact { &mut clean_logs } else { &mut alone };
            bundle.push(token, Opening { path, rules, directory });
            if !is_intact || bundle.is_full() {
                let dir = (!is_intact).then_some(dir_index);
                bundle.submit(&mut self.lifecycle.queue, dir, effects, open_all, JobResult::LogsOpened);
            }
        }
        clean_logs.submit(&mut self.lifecycle.queue, None, effects, open_all, JobResult::LogsOpened);
        self.submit_remaining(now, new, effects);
    }

    /// The future replica of a move that was interrupted between its two renames. The assignment in the
    /// metadata proves that it is complete, since the controller is notified before the renames.
    fn abandoned_future(
        &self,
        node: &Node,
        key: PartitionKey,
        found: Option<FoundDir>,
    ) -> Option<(u16, String)> {
        let copy = self.identity.found.future_of(key.topic, key.partition)?;
        let is_there = found.is_some_and(|found| found.may_be_of(key.topic));
        // Older metadata versions assign no log dir. The future replica is then the only copy left.
        let is_placed = !node.image.metadata_version().has_directory_assignment()
            || self.named_dir(node, key) == Some(self.identity.dirs[usize::from(copy.0)].id);
        (!is_there && is_placed).then(|| copy.clone())
    }

    /// The log dir that the metadata names for this broker's replica.
    pub(in crate::partitions) fn named_dir(&self, node: &Node, key: PartitionKey) -> Option<Uuid> {
        let partition = node.image.partition(key.topic, key.partition)?;
        let at = partition.replicas.iter().position(|id| *id == self.identity.id)?;
        partition.directories.get(at).copied()
    }

    /// The assigned log dir, if this node does not have it.
    pub(super) fn absent_dir(&self, node: &Node, key: PartitionKey) -> Option<Uuid> {
        let is_absent = |id: &Uuid| self.identity.dirs.iter().all(|dir| dir.id != *id);
        self.named_dir(node, key).filter(|id| !directory::is_reserved(*id) && is_absent(id))
    }

    /// Whether the log may be in a log dir that was offline at startup. It must not be re-created then.
    fn may_be_lost(&self, node: &Node, key: PartitionKey, own: Option<FoundDir>) -> bool {
        let (dirs, named) = (&self.identity.dirs, self.named_dir(node, key));
        match own {
            Some(own) => dirs[usize::from(own.dir)].is_lost(),
            None => {
                dirs.iter().any(LogDir::is_lost)
                    && dirs.iter().all(|dir| dir.is_lost() || Some(dir.id) != named)
            }
        }
    }

    /// Reports the replica's log dir to the controller if the metadata assigns another.
    pub(in crate::partitions) fn report_dir(&mut self, node: &mut Node, key: PartitionKey, dir_index: u16) {
        if self.must_stay_lost(node, key) {
            return;
        }
        let id = self.identity.dirs[usize::from(dir_index)].id;
        if node.image.metadata_version().has_directory_assignment() && self.named_dir(node, key) != Some(id) {
            node.send(node.identity.quorum(), Mesh::ReplicaPlaced(key, Some(dir_index)));
        }
    }

    /// Warns if an empty log was created because the assigned log dir is not configured.
    fn warn_of_absent_dir(
        &self,
        node: &Node,
        key: PartitionKey,
        field: (&'static str, String),
        effects: &mut Effects,
    ) {
        if let Some(named) = self.absent_dir(node, key) {
            let what = "assigned log dir is not in log.dirs; created an empty log";
            effects.log(Level::Warn, what, vec![field, ("directory.id", named.to_string())]);
        }
    }

    pub fn on_logs_opened(
        &mut self,
        now: Now,
        node: &mut Node,
        opened: Vec<(Token, IoResult<OpenedLog>)>,
        effects: &mut Effects,
    ) {
        self.lifecycle.queue.in_flight -= 1;
        for (token, opened) in opened {
            let Some((key, Operation::Open(dir_index))) = self.end(token) else { continue };
            self.on_log_opened(now, node, key, dir_index, opened, effects);
            self.step(node, key, effects);
        }
        self.next_bundle(now, node, effects);
        self.maybe_report_opened(node);
    }

    /// Submits the next bundle after one has completed.
    pub(super) fn next_bundle(&mut self, now: Now, node: &mut Node, effects: &mut Effects) {
        if self.lifecycle.queue.stage == Stage::Closing {
            self.close_next(node, effects);
        } else {
            self.open_next(now, node, effects);
        }
    }

    fn on_log_opened(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        dir_index: u16,
        opened: IoResult<OpenedLog>,
        effects: &mut Effects,
    ) {
        if let Ok(OpenedLog::Busy(occupant)) = opened {
            return self.on_name_taken(now, node, key, dir_index, occupant, effects);
        }
        if let Ok(OpenedLog::Log(loaded, Some(_), None)) = &opened
            && self.maybe_withhold_short(now, node, key, dir_index, loaded.end, effects)
        {
            return;
        }
        let Some(entry) = self.entries.get_mut(&key) else { return };
        let name = DirName::current(&entry.topic, key.partition);
        let field = ("partition", name.clone());
        let topic = node.topic(key.topic).filter(|_| is_wanted(node, key)).map(Arc::clone);
        if topic.is_some() && matches!(opened, Ok(OpenedLog::Suspect)) {
            (entry.state, entry.is_suspect) = (ReplicaState::Waiting, true);
            return self.lifecycle.queue.waiting.push_back(key);
        }
        self.settle(key);
        let Some(entry) = self.entries.get_mut(&key) else { return };
        let Some(topic) = topic else {
            // The topic was deleted while its log was being opened.
            entry.state = ReplicaState::Leaving(self.identity.dirs[usize::from(dir_index)].path.join(name));
            return self.delete_found_future(node, key, effects);
        };
        match opened {
            Ok(OpenedLog::Log(loaded, report, resolved)) => {
                let (is_new, is_resolved) = (report.is_none(), resolved.is_some());
                let has_checkpoint = self.identity.dirs[usize::from(dir_index)]
                    .recovery_point(&topic.name, key.partition)
                    .is_some();
                let is_whole = !is_resolved
                    && (has_checkpoint || loaded.end > Offset::ZERO)
                    && report.as_ref().is_some_and(|it| !it.lost_below_recovery_point);
                self.lifecycle.unavailable.remove(&key);
                let is_start_repaired = report.as_ref().is_some_and(|report| report.ignored_start.is_some());
                report.iter().for_each(|report| node.metrics.faults.opened(report));
                let epoch =
                    node.image.partition(key.topic, key.partition).map_or(-1, |one| one.leader_epoch.0);
                log_recovery(&field, epoch, report, resolved, effects);
                let log_dir = &self.identity.dirs[usize::from(dir_index)];
                let mut config = log_config(&topic, node);
                config.has_gaps |= !is_new && log_dir.was_compacted(&topic.name, key.partition);
                let known = self.lifecycle.deleted.remove(&key).and_then(|deleted| deleted.known);
                config.has_gaps |= !is_new && known.is_some_and(|known| known.has_gaps);
                let mut log = Log::new(loaded, config, now, Rng::new(self.rng.next_u64()));
                // Only the cleaner checkpoint shows the next startup that a formerly compacted log has gaps.
                let cleaned = log_dir.cleaned(&topic.name, key.partition).filter(|_| !is_resolved);
                if let Some(cleaned) = known.and_then(|known| known.cleaned).or(cleaned).filter(|_| !is_new) {
                    log.restore_cleaned(cleaned);
                }
                let hw = log_dir.high_watermark(&topic.name, key.partition).filter(|_| entry.found.is_some());
                // As in Kafka, the high watermark is not below the first remaining segment.
                log.restore_high_watermark(hw.max(log.removed_end()).unwrap_or_default());
                let (name, config) = (Arc::clone(&topic.name), Arc::clone(&topic.config));
                let mut partition = Box::new(Partition::new(key, name, dir_index, log, config));
                partition.subscribers = self.subscribers.get(&key).cloned().unwrap_or_default();
                partition.mark_in_doubt();
                partition.metrics_slot = topic.metrics_slot;
                if is_resolved || is_start_repaired || (is_new && entry.found.is_some()) {
                    // The checkpoints describe the previous directory of this name, or are corrupt.
                    let mut entries = CheckpointEntries::of(dir_index);
                    entries.open(&partition);
                    node.send(self.identity.dir_owner(dir_index), Mesh::CheckpointRequest(Box::new(entries)));
                }
                if is_new {
                    partition.log_created(now.mono, node, effects);
                }
                entry.state = ReplicaState::Open(partition);
                (entry.found, entry.tries_count) = (None, 0);
                self.count_in(key, Some(dir_index));
                Schedule::mark_changed(self, key);
                self.apply_role(now, node, key, effects);
                // The leader epoch for the log message is known only after `apply_role`.
                if let Some(ReplicaState::Open(partition) | ReplicaState::Truncating(partition)) =
                    self.entries.get(&key).map(|entry| &entry.state)
                {
                    for hole in partition.log.holes() {
                        let what = match hole.has_bytes() {
                            true => "found corrupt batches; fetches of these offsets fail",
                            false => REMOVED,
                        };
                        effects.log(Level::Error, what, hole_fields(partition, hole));
                    }
                }
                self.replay_early(now, node, key, effects);
                self.report_opened_dir(node, key, dir_index, is_whole, effects);
                if is_new {
                    self.warn_of_absent_dir(node, key, field, effects);
                }
                self.work(node, key, effects);
                Moves::resume_move(self, node, key, effects);
            }
            Err(IoFailure::Full(lack)) => {
                node.metrics.faults.resource_shortages += 1;
                // Only the first failure is logged: on a full disk there may be thousands.
                if node.dirs.record_space(dir_index, false) {
                    effects.log(
                        Level::Warn,
                        "failed to open log for lack of a resource; retrying",
                        vec![
                            field,
                            lack.field(),
                            ("dir", self.identity.dirs[usize::from(dir_index)].path.display().to_string()),
                            IoFailure::Full(lack).field(),
                        ],
                    );
                }
                entry.state = ReplicaState::Waiting;
                entry.tries_count = entry.tries_count.max(1);
                self.reject_early(key, ErrorCode::KafkaStorageError);
                node.timers.insert(now.mono.after_ms(FULL_RETRY_MS), Timer::RetryOpen(key));
                self.on_unwritable(now, node, key, 0, IoFailure::Full(lack), effects);
            }
            Err(failure) if failure.is_denied() && entry.found.is_some() => {
                let cause = format!("its files cannot be opened: {failure}");
                self.retry_unavailable(now, node, key, dir_index, &cause, effects);
            }
            Err(failure) => {
                entry.state = ReplicaState::Offline;
                let message = "failed to open log; its log dir is offline until restart";
                effects.log(Level::Error, message, vec![field, self.dir_field(dir_index), failure.field()]);
                self.reject_early(key, ErrorCode::KafkaStorageError);
                self.fail_dir(node, dir_index);
                // The controller takes only those replicas offline that are assigned to the failed dir.
                self.report_dir(node, key, dir_index);
            }
            Ok(OpenedLog::Busy(_) | OpenedLog::Suspect) => {}
        }
    }
}

/// After an unclean stop: the offset from which a log may have reached the disk in any order. A hole there
/// would stop consumers, and fail the producer's retry of the torn batch.
fn unsynced_from(dir: &LogDir, topic: &str, partition: PartitionIndex, rules: &OpenRules) -> Option<Offset> {
    if !dir.may_be_torn {
        return None;
    }
    if rules.config.flush_messages != 1 {
        // The checkpointed high watermark runs ahead of the disk.
        return Some(rules.recovery_point);
    }
    let committed = dir.high_watermark(topic, partition).unwrap_or_default();
    (!dir.lacks_high_watermarks).then_some(committed.max(rules.recovery_point))
}

fn open_all(disk: &dyn Disk, openings: Vec<Opening>) -> Vec<IoResult<OpenedLog>> {
    openings.into_iter().map(|opening| io_result(opening.open(disk))).collect()
}

impl Opening {
    fn open(self, disk: &dyn Disk) -> io::Result<OpenedLog> {
        match self.directory {
            Directory::Unknown(unknown) => unknown.open(disk, self.path, &self.rules),
            Directory::Own => match open::try_open_log_quickly(disk, &self.path, &self.rules) {
                Ok(Some((loaded, report))) => Ok(OpenedLog::Log(loaded, Some(report), None)),
                Ok(None) => Ok(OpenedLog::Suspect),
                // The directory was removed after the startup scan.
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(OpenedLog::Suspect),
                Err(error) => Err(error),
            },
        }
    }
}

impl Unknown {
    fn open(self, disk: &dyn Disk, path: PathBuf, rules: &OpenRules) -> io::Result<OpenedLog> {
        let is_there = exists(disk, &path)?;
        let stored_id = if is_there { dir::topic_of(disk, &path)? } else { None };
        let stored_id = stored_id.filter(|id| !is_corrupted(*id, self.topic_id));
        if is_there
            && (stored_id == Some(self.topic_id) || (stored_id.is_none() && self.was_found && self.may_adopt))
        {
            let (loaded, report) = self.progress.open_log(disk, &path, rules)?;
            let adopted = stored_id.is_none().then_some(DirResolution::Adopted);
            if adopted.is_some()
                && let Err(error) = dir::write_partition_metadata(disk, &path, self.topic_id)
                && !matches!(io_failure(&error), IoFailure::Full(_))
            {
                return Err(error);
            }
            return Ok(OpenedLog::Log(loaded, Some(report), adopted));
        }
        let mut set_aside = None;
        if is_there && self.was_found {
            // The directory belongs to a deleted topic of the same name, and this run does not use it.
            dir::rename_partition(disk, &path, &self.stray)?;
            set_aside = Some(DirResolution::SetAside(self.stray));
        } else if is_there || !self.may_create {
            return Ok(OpenedLog::Busy(occupant(disk, &path)));
        }
        let own = self.own_stray.map(|own| (path.with_file_name(&own), own));
        if let (Some((stray, own)), Some(name)) = (own, path.file_name().and_then(OsStr::to_str))
            && exists(disk, &stray)?
        {
            let mut rules = rules.clone();
            if rules.log_start.is_none()
                && DirName::parse(&own).is_some_and(|own| own.kind != DirKind::Future)
            {
                rules.log_start = log_start::by_epochs(disk, &stray)?;
            }
            dir::rename_partition(disk, &stray, name)?;
            let (loaded, report) = self.progress.open_log(disk, &path, &rules)?;
            return Ok(OpenedLog::Log(loaded, Some(report), Some(DirResolution::Restored(own))));
        }
        let root = path.parent().ok_or(ErrorKind::InvalidInput)?.to_owned();
        let new = [NewPartition { path, topic_id: self.topic_id, epoch: None }];
        match create_partitions(disk, &root, &new).pop() {
            Some(Err(error)) if create::is_already_exists(&error) => {
                return Ok(OpenedLog::Busy(occupant(disk, &new[0].path)));
            }
            made => made.unwrap_or(Ok(()))?,
        }
        let [NewPartition { path, .. }] = new;
        Ok(OpenedLog::Log(Loaded::made(path, None, &rules.config, rules.now), None, set_aside))
    }
}

fn exists(disk: &dyn Disk, dir: &Path) -> io::Result<bool> {
    match disk.list(dir) {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        // After any other error a log may exist, so none must be created.
        Err(error) => Err(error),
    }
}

/// Whether `id` is `of` with a few corrupt characters. Unrelated ids differ in about half of their bits.
fn is_corrupted(id: Uuid, of: Uuid) -> bool {
    let bits: u32 = id.0.iter().zip(of.0).map(|(one, other)| (one ^ other).count_ones()).sum();
    (1..=12).contains(&bits)
}

/// Logs the repairs made to an existing log and its directory.
fn log_recovery(
    field: &(&'static str, String),
    epoch: i32,
    mut report: Option<OpenReport>,
    resolved: Option<DirResolution>,
    effects: &mut Effects,
) {
    let epoch = || ("epoch", epoch.to_string());
    match resolved {
        Some(DirResolution::Adopted) => {
            let what = "partition.metadata is missing or corrupt; rewrote it";
            effects.log(Level::Warn, what, vec![field.clone(), epoch()]);
        }
        Some(DirResolution::SetAside(name)) => {
            let what =
                "partition directory has another topic id; renamed it as stray and created an empty log";
            effects.log(Level::Warn, what, vec![field.clone(), epoch(), ("directory", name)]);
        }
        Some(DirResolution::Restored(name)) => {
            let what = match DirName::parse(&name).map(|name| name.kind) {
                Some(DirKind::Future) => "replica move was interrupted; promoted the future replica",
                Some(DirKind::Delete) => {
                    "restored a deleted partition directory that the metadata assigns to this broker"
                }
                _ => "restored a stray partition directory that the metadata assigns to this broker",
            };
            effects.log(Level::Warn, what, vec![field.clone(), epoch(), ("directory", name)]);
        }
        None => {}
    }
    if let Some((from, end)) = report.as_mut().and_then(|report| report.unconfirmed_start.take()) {
        let what =
            "raised log start offset to its checkpoint: a deletion was interrupted, or a file is corrupt";
        effects.log(
            Level::Warn,
            what,
            vec![field.clone(), epoch(), ("from", from.0.to_string()), ("to", end.0.to_string())],
        );
    }
    if let Some((from, to)) = report.as_mut().and_then(|report| report.removed_start.take()) {
        let fields = vec![field.clone(), epoch(), ("from", from.to_string()), ("to", to.to_string())];
        effects.log(Level::Error, STARTS_LATER, fields);
    }
    if let Some(report) = report.filter(|report| *report != OpenReport::default()) {
        let (level, message) = match report.is_harmless() {
            true => (Level::Info, "recovered log"),
            false => (Level::Warn, "repaired log"),
        };
        effects.log(level, message, vec![field.clone(), epoch(), ("what", report.to_string())]);
    }
}
