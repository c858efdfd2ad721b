//! Opens a shard's logs at startup and when topics are created: starts the job for each log's origin, and
//! handles its result.

use std::sync::Arc;

use protocol::{ErrorCode, Now, Offset, Rng};
use storage::jobs::open::OpenReport;
use storage::names::{DirKind, DirName};
use storage::{Loaded, Log};

use super::bundle::Bundles;
use super::directory::{create_all, open_all};
use super::origin::{Directory, Evidence, Origin};
use super::state::{Entry, ReplicaState, Transition};
use super::{Stage, absent_dir, is_wanted, named_dir};
use crate::messages::checkpoint::CheckpointEntries;
use crate::messages::effect::Effects;
use crate::messages::ids::{PartitionKey, Token};
use crate::messages::io::{IoFailure, IoResult};
use crate::messages::job::{DirResolution, JobResult, OpenedLog};
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::messages::timer::Timer;
use crate::node::{Node, TopicEntry};
use crate::partitions::maintenance::Schedule;
use crate::partitions::maintenance::moves::Moves;
use crate::partitions::partition::Partition;
use crate::partitions::repair::start::{REMOVED, STARTS_LATER};
use crate::partitions::{Operation, Partitions, hole_fields, log_config};

/// How long to wait before a log that found its log dir full is opened again.
const FULL_RETRY_MS: i64 = 1_000;

impl Partitions {
    /// Opens or creates the queued logs in bundles. A log that may need recovery gets its own job.
    pub(in crate::partitions) fn open_next(&mut self, now: Now, node: &mut Node, effects: &mut Effects) {
        let mut clean_logs = Bundles::new(open_all, JobResult::LogsOpened);
        let mut new_logs = Bundles::new(create_all, JobResult::LogsOpened);
        while self.lifecycle.queue.has_capacity(&self.identity)
            && self.lifecycle.queue.stage < Stage::Closing
            && let Some(key) = self.lifecycle.queue.waiting.pop_front()
        {
            let Some(ReplicaState::Waiting(_)) = self.entries.get(&key).map(Entry::state) else { continue };
            let Some(topic) = node.topic(key.topic).map(Arc::clone) else {
                // The topic was deleted while another topic's directory still had the name.
                self.transition(node, key, Transition::Remove, effects);
                continue;
            };
            let evidence = self.evidence(node, key, &topic);
            let origin = evidence.origin();
            let was_emptied = evidence.was_emptied();
            if let Origin::New | Origin::Existing(_, Directory::Clean | Directory::Named) = origin {
                self.unopened(key).availability.is_emptied |= was_emptied;
                if self.maybe_withhold(now, node, key, &topic, effects) {
                    continue;
                }
            }
            let (dir, directory) = match origin {
                Origin::OfflineDir => {
                    self.transition(node, key, Transition::Fail, effects);
                    continue;
                }
                Origin::New if self.maybe_defer_creation(key) => continue,
                Origin::New => (self.choose_dir(node, key, &topic), None),
                Origin::Existing(dir, directory) => {
                    if self.entries[&key].creation_dir().is_some() {
                        // The replica has become electable while it was queued, so its old log is restored.
                        self.count_in(key, None);
                        self.reject_early(key, ErrorCode::NotLeaderOrFollower);
                    }
                    (dir, Some(directory))
                }
            };
            self.transition(node, key, Transition::Attempt, effects);
            let token = self.begin(node, key, Operation::Open(dir));
            let Some(directory) = directory else {
                let creation = self.evidence(node, key, &topic).creation(now.wall, dir);
                new_logs.push(&mut self.lifecycle.queue, Some(dir), (token, creation), effects);
                continue;
            };
            let salt = (!matches!(directory, Directory::Clean)).then(|| self.random());
            let opening = self.evidence(node, key, &topic).opening(now.wall, dir, directory, salt);
            if salt.is_none() {
                clean_logs.push(&mut self.lifecycle.queue, None, (token, opening), effects);
            } else {
                let mut alone = Bundles::new(open_all, JobResult::LogsOpened);
                alone.push(&mut self.lifecycle.queue, Some(dir), (token, opening), effects);
                alone.submit(&mut self.lifecycle.queue, effects);
            }
        }
        clean_logs.submit(&mut self.lifecycle.queue, effects);
        new_logs.submit(&mut self.lifecycle.queue, effects);
    }

    /// Chooses the log dir of a replica that starts empty, so that requests find it while it is queued.
    pub(super) fn maybe_choose_dir(&mut self, node: &Node, key: PartitionKey) {
        let Some(topic) = node.topic(key.topic) else { return };
        if let Origin::New = self.evidence(node, key, topic).origin() {
            self.choose_dir(node, key, topic);
        }
    }

    fn evidence<'a>(&'a self, node: &'a Node, key: PartitionKey, topic: &'a TopicEntry) -> Evidence<'a> {
        let log = self.entries[&key].pending().expect("only a log that is to be opened has an origin");
        Evidence { node, key, topic, log, deleted: self.lifecycle.deleted.get(&key) }
    }

    /// Reports the replica's log dir to the controller if the metadata assigns another.
    pub(in crate::partitions) fn report_dir(&mut self, node: &mut Node, key: PartitionKey, dir_index: u16) {
        if self.must_stay_lost(node, key) {
            return;
        }
        let id = self.identity.dirs[usize::from(dir_index)].id;
        if node.image.metadata_version().has_directory_assignment() && named_dir(node, key) != Some(id) {
            node.send(node.identity.quorum(), Mesh::ReplicaPlaced(key, Some(dir_index)));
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
            self.on_log_opened(now, node, (key, dir_index), opened, effects);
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
        (key, dir_index): (PartitionKey, u16),
        opened: IoResult<OpenedLog>,
        effects: &mut Effects,
    ) {
        let name = DirName::current(&self.entries[&key].topic, key.partition);
        let log_dir = self.identity.dirs[usize::from(dir_index)].path.clone();
        let topic = node.topic(key.topic).filter(|_| is_wanted(node, key)).map(Arc::clone);
        match (opened, topic) {
            (Ok(OpenedLog::Busy(occupant)), _) => {
                self.on_name_taken(now, node, key, dir_index, occupant, effects)
            }
            // The replica was removed while its log was being opened.
            (_, None) => self.transition(node, key, Transition::Leave(log_dir.join(name)), effects),
            (Ok(OpenedLog::Log(loaded, Some(_), None)), _)
                if self.maybe_withhold_short(now, node, key, dir_index, loaded.end, effects) => {}
            (Ok(OpenedLog::Log(loaded, report, resolved)), Some(topic)) => {
                self.serve_log(now, node, key, (dir_index, &topic), (loaded, report, resolved), effects)
            }
            (Ok(OpenedLog::Suspect), _) => {
                self.unopened(key).is_suspect = true;
                self.transition(node, key, Transition::Retry, effects);
                self.lifecycle.queue.waiting.push_back(key);
            }
            (Err(failure @ IoFailure::Full(lack)), _) => {
                node.metrics.faults.resource_shortages += 1;
                // Only the first failure is logged: on a full disk there may be thousands.
                if node.dirs.record_space(dir_index, false) {
                    let fields =
                        vec![("partition", name), lack.field(), self.dir_field(dir_index), failure.field()];
                    effects.log(Level::Warn, "failed to open log for lack of a resource; retrying", fields);
                }
                self.transition(node, key, Transition::Retry, effects);
                self.retry_failed(now, node, key, FULL_RETRY_MS, failure, effects);
            }
            (Err(failure), _) if failure.is_denied() && self.unopened(key).found.is_some() => {
                self.transition(node, key, Transition::Retry, effects);
                let cause = format!("its files cannot be opened: {failure}");
                self.retry_unavailable(now, node, key, dir_index, &cause, effects);
            }
            (Err(failure), _) => {
                let fields = vec![("partition", name), self.dir_field(dir_index), failure.field()];
                effects.log(Level::Error, "failed to open log; its log dir is offline until restart", fields);
                self.transition(node, key, Transition::Fail, effects);
                self.fail_dir(node, dir_index);
                // The controller takes only those replicas offline that are assigned to the failed dir.
                self.report_dir(node, key, dir_index);
            }
        }
    }

    /// Lets the node, the clients and the other replicas go on without a log whose attempt has failed.
    pub(super) fn retry_failed(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        wait_ms: i64,
        failure: IoFailure,
        effects: &mut Effects,
    ) {
        self.unopened(key).has_failed = true;
        self.end_waits(key, ErrorCode::KafkaStorageError);
        node.timers.insert(now.mono.after_ms(wait_ms), Timer::RetryOpen(key));
        self.on_unwritable(now, node, key, 0, failure, effects);
    }

    /// Puts a log into service that a job has recovered or created.
    fn serve_log(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        (dir_index, topic): (u16, &TopicEntry),
        (loaded, report, resolved): (Loaded, Option<OpenReport>, Option<DirResolution>),
        effects: &mut Effects,
    ) {
        let field = ("partition", DirName::current(&topic.name, key.partition));
        let unopened = self.unopened(key);
        let was_found = unopened.found.is_some();
        let has_future = unopened.has_future;
        let is_emptied = unopened.availability.is_emptied;
        let early = std::mem::take(&mut unopened.early);
        let is_new = report.is_none();
        let is_resolved = resolved.is_some();
        let log_dir = &self.identity.dirs[usize::from(dir_index)];
        let is_whole = !is_resolved
            && (log_dir.recovery_point(&topic.name, key.partition).is_some() || loaded.end > Offset::ZERO)
            && report.as_ref().is_some_and(|it| !it.lost_below_recovery_point);
        let is_start_repaired = report.as_ref().is_some_and(|report| report.ignored_start.is_some());
        report.iter().for_each(|report| node.metrics.faults.opened(report));
        let epoch = node.image.partition(key.topic, key.partition).map_or(-1, |one| one.leader_epoch.0);
        log_recovery([field.clone(), ("epoch", epoch.to_string())], report, resolved, effects);
        let known = self.lifecycle.deleted.remove(&key).and_then(|deleted| deleted.known);
        let mut config = log_config(topic, node);
        config.has_gaps |= !is_new
            && (log_dir.was_compacted(&topic.name, key.partition) || known.is_some_and(|it| it.has_gaps));
        let mut log = Log::new(loaded, config, now, Rng::new(self.rng.next_u64()));
        // Only the cleaner checkpoint shows the next startup that a formerly compacted log has gaps.
        let cleaned = log_dir.cleaned(&topic.name, key.partition).filter(|_| !is_resolved);
        if let Some(cleaned) = known.and_then(|known| known.cleaned).or(cleaned).filter(|_| !is_new) {
            log.restore_cleaned(cleaned);
        }
        let hw = log_dir.high_watermark(&topic.name, key.partition).filter(|_| was_found);
        // As in Kafka, the high watermark is not below the first remaining segment.
        log.restore_high_watermark(hw.max(log.removed_end()).unwrap_or_default());
        let name = Arc::clone(&topic.name);
        let config = Arc::clone(&topic.config);
        let mut partition = Box::new(Partition::new(key, name, dir_index, log, config));
        partition.subscribers = self.subscribers.get(&key).cloned().unwrap_or_default();
        partition.mark_in_doubt();
        partition.metrics_slot = topic.metrics_slot;
        partition.availability.is_emptied = is_emptied;
        if is_resolved || is_start_repaired || (is_new && was_found) {
            // The checkpoints describe the previous directory of this name, or are corrupt.
            let mut entries = CheckpointEntries::of(dir_index);
            entries.open(&partition);
            entries.send(node);
        }
        if is_new {
            partition.log_created(now.mono, node, effects);
        }
        self.transition(node, key, Transition::Open(partition), effects);
        self.count_in(key, Some(dir_index));
        Schedule::mark_changed(self, key);
        self.apply_role(now, node, key, effects);
        // The leader epoch for the log message is known only after `apply_role`.
        let partition = self.get(key).expect("a role closes no log");
        for hole in partition.log.holes() {
            let what = if hole.has_bytes() {
                "found corrupt batches; fetches of these offsets fail"
            } else {
                REMOVED
            };
            effects.log(Level::Error, what, hole_fields(partition, hole));
        }
        self.replay_early(now, node, (key, dir_index), early, effects);
        self.report_opened_dir(node, key, dir_index, is_whole, effects);
        if let Some(named) = absent_dir(node, key).filter(|_| is_new) {
            let what = "assigned log dir is not in log.dirs; created an empty log";
            effects.log(Level::Warn, what, vec![field, ("directory.id", named.to_string())]);
        }
        self.work(node, key, effects);
        if has_future {
            Moves::resume_move(self, node, key, effects);
        }
    }
}

/// Logs the repairs made to an existing log and its directory. `subject` names the partition and its epoch.
fn log_recovery(
    subject: [(&'static str, String); 2],
    report: Option<OpenReport>,
    resolved: Option<DirResolution>,
    effects: &mut Effects,
) {
    let mut log = |level, what, fields: &[_]| effects.log(level, what, [&subject, fields].concat());
    match resolved {
        Some(DirResolution::Adopted) => {
            log(Level::Warn, "partition.metadata is missing or corrupt; rewrote it", &[])
        }
        Some(DirResolution::SetAside(name)) => {
            let what =
                "partition directory has another topic id; renamed it as stray and created an empty log";
            log(Level::Warn, what, &[("directory", name)]);
        }
        Some(DirResolution::Restored(name)) => {
            let what = match DirName::parse(&name).map(|name| name.kind) {
                Some(DirKind::Future) => "replica move was interrupted; promoted the future replica",
                Some(DirKind::Delete) => {
                    "restored a deleted partition directory that the metadata assigns to this broker"
                }
                _ => "restored a stray partition directory that the metadata assigns to this broker",
            };
            log(Level::Warn, what, &[("directory", name)]);
        }
        None => {}
    }
    let Some(mut report) = report else { return };
    if let Some((from, to)) = report.unconfirmed_start.take() {
        let what =
            "raised log start offset to its checkpoint: a deletion was interrupted, or a file is corrupt";
        log(Level::Warn, what, &[("from", from.to_string()), ("to", to.to_string())]);
    }
    if let Some((from, to)) = report.removed_start.take() {
        log(Level::Error, STARTS_LATER, &[("from", from.to_string()), ("to", to.to_string())]);
    }
    if report != OpenReport::default() {
        let (level, what) =
            if report.is_harmless() { (Level::Info, "recovered log") } else { (Level::Warn, "repaired log") };
        log(level, what, &[("what", report.to_string())]);
    }
}
