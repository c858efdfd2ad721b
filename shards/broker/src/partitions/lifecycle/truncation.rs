//! Truncates a follower's log to where it diverges from the leader's, or restarts it at the leader's log
//! start offset. The same steps continue a log after a hole of its leader.
//!
//! ```text
//! requested -> no operation in flight -> a job truncates the log -> checkpointed -> reopened
//! ```
//!
//! A few batches above the high watermark are truncated without any read (`Log::maybe_rewind`).
//!
//! Invariants:
//! - A new leader epoch cancels a truncation that has not started.
//! - Once the job starts the partition serves no requests, and nothing is appended until the lower recovery
//!   point is checkpointed.
//! - A truncated file is never appended to: the log rolls a new segment. A read that any shard planned
//!   earlier therefore comes up short and closes its connection, and never returns other records.

use std::sync::Arc;

use storage::jobs::open::OpenRules;
use storage::jobs::truncate::{restart_log, restart_tiered_log, skip_hole, truncate_log};
use storage::names::DirName;
use storage::work::Work;
use storage::{Disk, Loaded};

use super::Lifecycle;
use super::removal::retry_with_backoff;
use super::roles::apply_role;
use crate::messages::checkpoint::CheckpointEntries;
use crate::messages::ids::{PartitionKey, Token};
use crate::messages::io::{IoFailure, IoResult, Shortage, io_result};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::node::Node;
use crate::partitions::config::log_config;
use crate::partitions::cx::Cx;
use crate::partitions::data_path::{failures, file_work, following};
use crate::partitions::partition::following::{Following, Truncation};
use crate::partitions::partition::task_state::ScheduleState;
use crate::partitions::table::Table;
use crate::partitions::table::operation::{Operation, Retry};
use crate::partitions::table::placement::is_wanted;
use crate::partitions::table::state::{Entry, ReplicaState, Transition};
use crate::partitions::tasks::Tasks;

impl Lifecycle {
    /// Starts the pending truncations of logs that have no operation in flight.
    pub fn begin_truncations(&mut self, cx: &mut Cx<'_>, table: &mut Table, tasks: &mut Tasks) {
        while let Some(key) = table.replication.pending_truncations.pop() {
            let open = table.entries.get_mut(&key).and_then(Entry::open);
            // An unwritable follower fetches without waiting for its writes. The truncation is queued again
            // when the last write completes.
            if open.as_ref().is_some_and(|partition| partition.has_queued()) {
                continue;
            }
            // A full truncation does not wait for retries on files that it will remove. On a full disk they
            // would block the truncation that frees the space.
            let is_emptied = open.is_some_and(|it| {
                it.following.truncation.as_ref().is_some_and(|truncation| truncation.restart_with.is_some())
            });
            let blocks = |what: &Retry| {
                !is_emptied || !matches!(what, Retry::Work(work) if !matches!(**work, Work::Delete(_)))
            };
            let is_busy = table.compactions.contains(&key)
                || tasks.repairs.is_running(key)
                || table.retries.iter().any(|(other, what)| *other == key && blocks(what));
            let Some(entry) = table.entries.get_mut(&key).filter(|it| it.in_flight == 0 && !is_busy) else {
                continue;
            };
            if let Some(partition) = entry.open()
                && let Some(Truncation { to, restart_with: None, hole: None, .. }) =
                    partition.following.truncation.as_deref()
                && let Some(back) = partition.log.maybe_rewind(*to, cx.now)
            {
                partition.following = Following::default();
                partition.fire_all(&mut table.fired);
                partition.is_rolling_back = true;
                // Produce requests wait for this job, so it shares a thread with other logs' syncs only if it
                // syncs too.
                let queue = if back.must_sync { JobQueue::AwaitedFile(Some(key)) } else { JobQueue::Compute };
                file_work::roll_back(cx, table, key, Box::new(back), queue);
                file_work::after_write(cx, table, key);
                self.step(cx, table, tasks, key);
                continue;
            }
            let Some(partition) = entry.partition() else { continue };
            let log = &partition.log;
            let Some(truncation) = partition.following.truncation.as_ref().filter(|_| !log.is_held()) else {
                continue;
            };
            let to = truncation.to;
            let is_restart = truncation.restart_with.is_some() || truncation.to < log.log_start();
            let dir = log.dir().to_owned();
            let remote = truncation.remote.clone();
            let hole_end = truncation.hole.as_ref().map(|it| it.0);
            let rules = OpenRules {
                config: log.config().clone(),
                now: cx.now.wall,
                clean: true,
                recovery_point: log.recovery_point(),
                log_start: Some(log.log_start()),
                holes_above_recovery_point: true,
                is_replicated: true,
                torn_from: None,
            };
            log.mark_deleted();
            table.retries.retain(|(other, _)| *other != key);
            partition.fire_all(&mut table.fired);
            if entry.open().is_some() {
                self.transition(cx, table, key, Transition::Truncate);
            }
            let token = table.begin(cx.node, key, Operation::Truncate);
            let job = move |disk: &dyn Disk| {
                let opened = match (&remote, hole_end) {
                    (Some(start), _) => restart_tiered_log(disk, &dir, to, start, &rules),
                    (None, Some(end)) => skip_hole(disk, &dir, to, end, &rules),
                    (None, None) if is_restart => restart_log(disk, &dir, to, &rules),
                    (None, None) => truncate_log(disk, &dir, to, &rules),
                };
                JobResult::Truncated(token, io_result(opened).map(|(loaded, _)| Box::new(loaded)))
            };
            self.truncations.add_to(table.dir_of_log(key), token, job, cx.effects);
        }
    }

    pub fn on_truncated(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        tasks: &mut Tasks,
        token: Token,
        result: IoResult<Box<Loaded>>,
    ) {
        self.truncations.on_completed(token, cx.effects);
        let Some((key, _)) = table.end(token) else { return };
        let is_closing = table.are_closing();
        let Some(partition) = table.entries.get_mut(&key).and_then(Entry::partition) else { return };
        let dir = partition.dir;
        let mut entries = CheckpointEntries::of(partition.dir);
        match result {
            Ok(loaded) => {
                partition.log.reload(*loaded, cx.now);
                entries.open(partition);
                entries.notify_partition_when_durable(
                    table.core,
                    table.begin(cx.node, key, Operation::Truncate),
                );
            }
            Err(_) if !is_wanted(cx.node, key) => {
                let path = partition.log.dir().to_owned();
                self.transition(cx, table, key, Transition::Leave(path));
            }
            Err(failure @ IoFailure::Full(_)) if !is_closing => {
                tasks.unwritable.on_write_failed(cx, table, key, 0, failure);
                return retry_with_backoff(
                    cx,
                    table,
                    key,
                    "failed to truncate log for lack of a resource; retrying",
                );
            }
            Err(failure) => {
                let name = DirName::current(&partition.topic, key.partition);
                let path = table.identity.dirs[usize::from(dir)].path.display().to_string();
                let fields = vec![("partition", name), ("dir", path), failure.field()];
                cx.effects.log(
                    Level::Error,
                    "failed to truncate log; its log dir is offline until restart",
                    fields,
                );
                self.transition(cx, table, key, Transition::Fail);
                tasks.moves.forget(cx, table, key);
                failures::fail_dir(table, cx.node, dir);
            }
        }
        entries.send(cx.node);
        table.replication.dirty.push(key);
        self.step(cx, table, tasks, key);
    }

    /// The checkpoint files have the truncated log's recovery point, or could not be written.
    pub fn on_truncation_checkpointed(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        tasks: &mut Tasks,
        key: PartitionKey,
        is_durable: bool,
    ) {
        if is_durable || !may_truncate_again(table, cx.node, key) {
            return self.reopen(cx, table, tasks, key);
        }
        tasks.unwritable.on_write_failed(cx, table, key, 0, IoFailure::Full(Shortage::Space));
        let what = "failed to write checkpoints before truncation; retrying";
        retry_with_backoff(cx, table, key, what);
    }

    /// Reopens a truncated log after its checkpoint, and applies the metadata changes that it has missed.
    fn reopen(&mut self, cx: &mut Cx<'_>, table: &mut Table, tasks: &mut Tasks, key: PartitionKey) {
        self.transition(cx, table, key, Transition::Reopen);
        let partition = table.entries.get_mut(&key).and_then(Entry::open).expect("it was reopened");
        let records = partition
            .following
            .truncation
            .take()
            .and_then(|truncation| truncation.restart_with.or(truncation.hole.map(|(_, records)| records)))
            .unwrap_or_default();
        if records.is_empty() {
            partition.following = Following::default();
        }
        if let Some(topic) = cx.node.topic(key.topic) {
            partition.config = Arc::clone(topic.cached_config());
            partition.log.set_config(log_config(topic, cx.node));
        }
        partition.subscribers = table.subscribers.get(&key).cloned().unwrap_or_default();
        partition.schedule = ScheduleState::default();
        partition.cleaner.on_holes_changed();
        partition.log.roll(cx.now);
        let role = partition.role;
        let dir = partition.dir;
        if !is_wanted(cx.node, key) {
            return self.leave(cx, table, tasks, key);
        }
        // The replica may have been removed and assigned back meanwhile.
        table.count_in(key, Some(dir));
        apply_role(cx, table, tasks, key);
        if !table.are_closing() && table.get(key).is_some_and(|partition| partition.role == role) {
            // The next fetch runs into any error in these batches again.
            let _ = following::append_replicated(cx, table, key, records.into());
        }
        file_work::start_pending(cx, table, key);
        tasks.moves.wake(cx, table, key);
        self.step(cx, table, tasks, key);
    }
}

/// Whether a truncated log can still return to service, so that a retry is useful.
fn may_truncate_again(table: &Table, node: &Node, key: PartitionKey) -> bool {
    let state = table.entries.get(&key).map(Entry::state);
    matches!(state, Some(ReplicaState::Truncating(it, _)) if !node.dirs.is_failed(it.dir))
        && is_wanted(node, key)
        && !table.are_closing()
}
