//! Opens a shard's logs at startup and when topics are created: starts the job for each log's origin, and
//! handles its result.

use std::sync::Arc;

use protocol::{ErrorCode, Offset, Rng};
use storage::jobs::open::OpenReport;
use storage::names::{DirKind, DirName};
use storage::{Loaded, Log};

use super::bundle::Bundles;
use super::creation::choose_dir;
use super::directory::{create_all, open_all};
use super::origin::{Directory, Evidence, Origin};
use super::roles::apply_role;
use super::{Lifecycle, unavailable};
use crate::messages::checkpoint::CheckpointEntries;
use crate::messages::effect::Effects;
use crate::messages::ids::{PartitionKey, Token};
use crate::messages::io::{IoFailure, IoResult};
use crate::messages::job::{DirResolution, JobResult, OpenedLog};
use crate::messages::log::Level;
use crate::messages::timer::Timer;
use crate::node::{Node, TopicEntry};
use crate::partitions::config::log_config;
use crate::partitions::cx::Cx;
use crate::partitions::data_path::{early, failures, file_work};
use crate::partitions::partition::Partition;
use crate::partitions::partition::events::{REMOVED, STARTS_LATER, hole_fields};
use crate::partitions::table::Table;
use crate::partitions::table::operation::Operation;
use crate::partitions::table::placement::{absent_dir, is_wanted, report_dir};
use crate::partitions::table::state::{Entry, ReplicaState, Stage, Transition};
use crate::partitions::tasks::Tasks;

/// How long to wait before a log that found its log dir full is opened again.
const FULL_RETRY_MS: i64 = 1_000;

/// The results of a bundle that are still to be applied.
pub(super) type OpenedBundle = std::vec::IntoIter<(Token, IoResult<OpenedLog>)>;

impl Lifecycle {
    /// Opens or creates the queued logs in bundles. A log that may need recovery gets its own job.
    pub(super) fn open_next(&mut self, cx: &mut Cx<'_>, table: &mut Table, tasks: &mut Tasks) {
        let mut clean_logs = Bundles::new(open_all, JobResult::LogsOpened);
        let mut new_logs = Bundles::new(create_all, JobResult::LogsOpened);
        while self.queue.has_capacity(&table.identity)
            && table.stage < Stage::Closing
            && let Some(key) = self.queue.waiting.pop_front()
        {
            let Some(ReplicaState::Waiting(_)) = table.entries.get(&key).map(Entry::state) else { continue };
            let Some(topic) = cx.node.topic(key.topic).map(Arc::clone) else {
                // The topic was deleted while another topic's directory still had the name.
                self.transition(cx, table, key, Transition::Remove);
                continue;
            };
            let evidence = self.evidence(table, cx.node, key, &topic);
            let origin = evidence.origin();
            let was_emptied = evidence.was_emptied();
            if let Origin::New | Origin::Existing(_, Directory::Clean | Directory::Named) = origin {
                table.unopened(key).availability.is_emptied |= was_emptied;
                if self.maybe_withhold(cx, table, key, &topic) {
                    continue;
                }
            }
            let (dir, directory) = match origin {
                Origin::OfflineDir => {
                    self.transition(cx, table, key, Transition::Fail);
                    continue;
                }
                Origin::New if self.maybe_defer_creation(key) => continue,
                Origin::New => (choose_dir(table, tasks, cx.node, key, &topic), None),
                Origin::Existing(dir, directory) => {
                    if table.entries[&key].creation_dir().is_some() {
                        // The replica has become electable while it was queued, so its old log is restored.
                        table.count_in(key, None);
                        early::reject_all(table, key, ErrorCode::NotLeaderOrFollower);
                    }
                    (dir, Some(directory))
                }
            };
            self.transition(cx, table, key, Transition::Attempt);
            let token = table.begin(cx.node, key, Operation::Open(dir));
            let Some(directory) = directory else {
                let creation = self.evidence(table, cx.node, key, &topic).creation(cx.now.wall, dir);
                new_logs.push(&mut self.queue, Some(dir), (token, creation), cx.effects);
                continue;
            };
            let salt = (!matches!(directory, Directory::Clean)).then(|| table.random());
            let opening =
                self.evidence(table, cx.node, key, &topic).opening(cx.now.wall, dir, directory, salt);
            if salt.is_none() {
                clean_logs.push(&mut self.queue, None, (token, opening), cx.effects);
            } else {
                let mut alone = Bundles::new(open_all, JobResult::LogsOpened);
                alone.push(&mut self.queue, Some(dir), (token, opening), cx.effects);
                alone.submit(&mut self.queue, cx.effects);
            }
        }
        clean_logs.submit(&mut self.queue, cx.effects);
        new_logs.submit(&mut self.queue, cx.effects);
    }

    /// Chooses the log dir of a replica that starts empty, so that requests find it while it is queued.
    pub(super) fn maybe_choose_dir(
        &mut self,
        table: &mut Table,
        tasks: &mut Tasks,
        node: &Node,
        key: PartitionKey,
    ) {
        let Some(topic) = node.topic(key.topic) else { return };
        if let Origin::New = self.evidence(table, node, key, topic).origin() {
            choose_dir(table, tasks, node, key, topic);
        }
    }

    fn evidence<'a>(
        &'a self,
        table: &'a Table,
        node: &'a Node,
        key: PartitionKey,
        topic: &'a TopicEntry,
    ) -> Evidence<'a> {
        let log = table.entries[&key].pending().expect("only a log that is to be opened has an origin");
        Evidence { node, key, topic, log, deleted: self.deleted.get(&key) }
    }

    pub fn on_logs_opened(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        tasks: &mut Tasks,
        opened: Vec<(Token, IoResult<OpenedLog>)>,
    ) {
        if opened.len() <= table.identity.slices.step_count {
            return self.apply_opened(cx, table, tasks, opened.into_iter(), usize::MAX);
        }
        if self.opened.is_empty() {
            cx.node.steps.push_back(Timer::OpenedLogs);
        }
        self.opened.push_back(opened.into_iter());
    }

    /// One step of a large bundle's results. The operations of the other logs stay in flight.
    pub fn continue_opened(&mut self, cx: &mut Cx<'_>, table: &mut Table, tasks: &mut Tasks) {
        let Some(results) = self.opened.pop_front() else { return };
        // Putting a log into service takes as long as several ordinary items.
        self.apply_opened(cx, table, tasks, results, table.identity.slices.step_count.div_ceil(4));
        if !self.opened.is_empty() {
            cx.node.steps.push_back(Timer::OpenedLogs);
        }
    }

    fn apply_opened(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        tasks: &mut Tasks,
        mut results: OpenedBundle,
        count: usize,
    ) {
        if results.len() <= count {
            self.queue.in_flight -= 1;
        }
        for (token, opened) in results.by_ref().take(count) {
            let Some((key, Operation::Open(dir_index))) = table.end(token) else { continue };
            self.on_log_opened(cx, table, tasks, (key, dir_index), opened);
            self.step(cx, table, tasks, key);
        }
        if results.len() > 0 {
            return self.opened.push_front(results);
        }
        self.next_bundle(cx, table, tasks);
        self.maybe_report_opened(table, cx.node);
    }

    /// Submits the next bundle after one has completed.
    pub(super) fn next_bundle(&mut self, cx: &mut Cx<'_>, table: &mut Table, tasks: &mut Tasks) {
        if table.stage == Stage::Closing {
            self.close_next(cx, table, tasks);
        } else {
            self.open_next(cx, table, tasks);
        }
    }

    fn on_log_opened(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        tasks: &mut Tasks,
        (key, dir_index): (PartitionKey, u16),
        opened: IoResult<OpenedLog>,
    ) {
        let name = DirName::current(&table.entries[&key].topic, key.partition);
        let log_dir = table.identity.dirs[usize::from(dir_index)].path.clone();
        let topic = cx.node.topic(key.topic).filter(|_| is_wanted(cx.node, key)).map(Arc::clone);
        match (opened, topic) {
            (Ok(OpenedLog::Busy(occupant)), _) => {
                self.on_name_taken(cx, table, tasks, key, dir_index, occupant)
            }
            // The replica was removed while its log was being opened.
            (_, None) => self.transition(cx, table, key, Transition::Leave(log_dir.join(name))),
            (Ok(OpenedLog::Log(loaded, Some(_), None)), _)
                if self.maybe_withhold_short(cx, table, key, dir_index, loaded.end) => {}
            (Ok(OpenedLog::Log(loaded, report, resolved)), Some(topic)) => {
                self.serve_log(cx, table, tasks, key, (dir_index, &topic), (loaded, report, resolved))
            }
            (Ok(OpenedLog::Suspect), _) => {
                table.unopened(key).is_suspect = true;
                self.transition(cx, table, key, Transition::Retry);
                self.queue.waiting.push_back(key);
            }
            (Err(failure @ IoFailure::Full(lack)), _) => {
                cx.node.metrics.faults.resource_shortages += 1;
                // Only the first failure is logged: on a full disk there may be thousands.
                if cx.node.dirs.record_space(dir_index, false) {
                    let fields =
                        vec![("partition", name), lack.field(), table.dir_field(dir_index), failure.field()];
                    cx.effects.log(
                        Level::Warn,
                        "failed to open log for lack of a resource; retrying",
                        fields,
                    );
                }
                self.transition(cx, table, key, Transition::Retry);
                self.retry_failed(cx, table, tasks, key, FULL_RETRY_MS, failure);
            }
            (Err(failure), _) if failure.is_denied() && table.unopened(key).found.is_some() => {
                self.transition(cx, table, key, Transition::Retry);
                let cause = format!("its files cannot be opened: {failure}");
                self.retry_unavailable(cx, table, tasks, key, dir_index, &cause);
            }
            (Err(failure), _) => {
                let fields = vec![("partition", name), table.dir_field(dir_index), failure.field()];
                cx.effects.log(
                    Level::Error,
                    "failed to open log; its log dir is offline until restart",
                    fields,
                );
                self.transition(cx, table, key, Transition::Fail);
                failures::fail_dir(table, cx.node, dir_index);
                // The controller takes only those replicas offline that are assigned to the failed dir.
                report_dir(table, cx.node, key, dir_index);
            }
        }
    }

    /// Lets the node, the clients and the other replicas go on without a log whose attempt has failed.
    pub(super) fn retry_failed(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        tasks: &mut Tasks,
        key: PartitionKey,
        wait_ms: i64,
        failure: IoFailure,
    ) {
        table.unopened(key).has_failed = true;
        self.end_waits(table, key, ErrorCode::KafkaStorageError);
        cx.node.timers.insert(cx.now.mono.after_ms(wait_ms), Timer::RetryOpen(key));
        tasks.unwritable.on_write_failed(cx, table, key, 0, failure);
    }

    /// Puts a log into service that a job has recovered or created.
    fn serve_log(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        tasks: &mut Tasks,
        key: PartitionKey,
        (dir_index, topic): (u16, &TopicEntry),
        (loaded, report, resolved): (Loaded, Option<OpenReport>, Option<DirResolution>),
    ) {
        let field = ("partition", DirName::current(&topic.name, key.partition));
        let unopened = table.unopened(key);
        let was_found = unopened.found.is_some();
        let has_future = unopened.has_future;
        let is_emptied = unopened.availability.is_emptied;
        let early = std::mem::take(&mut unopened.early);
        let is_new = report.is_none();
        let is_resolved = resolved.is_some();
        let log_dir = &table.identity.dirs[usize::from(dir_index)];
        let is_whole = !is_resolved
            && (log_dir.recovery_point(&topic.name, key.partition).is_some() || loaded.end > Offset::ZERO)
            && report.as_ref().is_some_and(|it| !it.lost_below_recovery_point);
        let is_start_repaired = report.as_ref().is_some_and(|report| report.ignored_start.is_some());
        report.iter().for_each(|report| cx.node.metrics.faults.opened(report));
        let epoch = cx.node.image.partition(key.topic, key.partition).map_or(-1, |one| one.leader_epoch.0);
        log_recovery([field.clone(), ("epoch", epoch.to_string())], report, resolved, cx.effects);
        let known = self.deleted.remove(&key).and_then(|deleted| deleted.known);
        let mut config = log_config(topic, cx.node);
        config.has_gaps |= !is_new
            && (log_dir.was_compacted(&topic.name, key.partition) || known.is_some_and(|it| it.has_gaps));
        let mut log = Log::new(loaded, config, cx.now, Rng::new(table.rng.next_u64()));
        // Only the cleaner checkpoint shows the next startup that a formerly compacted log has gaps.
        let cleaned = log_dir.cleaned(&topic.name, key.partition).filter(|_| !is_resolved);
        if let Some(cleaned) = known.and_then(|known| known.cleaned).or(cleaned).filter(|_| !is_new) {
            log.restore_cleaned(cleaned);
        }
        let hw = log_dir.high_watermark(&topic.name, key.partition).filter(|_| was_found);
        // As in Kafka, the high watermark is not below the first remaining segment.
        log.restore_high_watermark(hw.max(log.removed_end()).unwrap_or_default());
        let name = Arc::clone(&topic.name);
        let config = Arc::clone(topic.cached_config());
        let mut partition = Box::new(Partition::new(key, name, dir_index, log, config));
        partition.subscribers = table.subscribers.get(&key).cloned().unwrap_or_default();
        partition.mark_in_doubt();
        partition.metrics_slot = topic.metrics_slot;
        partition.availability.is_emptied = is_emptied;
        if is_resolved || is_start_repaired || (is_new && was_found) {
            // The checkpoints describe the previous directory of this name, or are corrupt.
            let mut entries = CheckpointEntries::of(dir_index);
            entries.open(&partition);
            entries.send(cx.node);
        }
        if is_new {
            partition.log_created(cx.now.mono, cx.node, cx.effects);
        }
        self.transition(cx, table, key, Transition::Open(partition));
        table.count_in(key, Some(dir_index));
        table.mark_changed(key);
        apply_role(cx, table, tasks, key);
        // The leader epoch for the log message is known only after `apply_role`.
        let partition = table.get(key).expect("a role closes no log");
        for hole in partition.log.holes() {
            let what = if hole.has_bytes() {
                "found corrupt batches; fetches of these offsets fail"
            } else {
                REMOVED
            };
            cx.effects.log(Level::Error, what, hole_fields(partition, hole));
        }
        early::replay(table, cx.now, cx.node, (key, dir_index), early);
        unavailable::report_opened_dir(cx, table, key, dir_index, is_whole);
        if let Some(named) = absent_dir(cx.node, key).filter(|_| is_new) {
            let what = "assigned log dir is not in log.dirs; created an empty log";
            cx.effects.log(Level::Warn, what, vec![field, ("directory.id", named.to_string())]);
        }
        file_work::start_pending(cx, table, key);
        if has_future {
            tasks.moves.resume_move(cx, table, key);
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
