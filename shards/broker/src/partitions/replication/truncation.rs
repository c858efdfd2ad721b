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

use protocol::{Now, Offset};
use storage::jobs::open::OpenRules;
use storage::jobs::truncate::{RemoteStart, restart_log, restart_tiered_log, skip_hole, truncate_log};
use storage::names::DirName;
use storage::work::Work;
use storage::{Disk, Loaded};

use super::following::Following;
use crate::messages::checkpoint::CheckpointEntries;
use crate::messages::effect::Effects;
use crate::messages::ids::{PartitionKey, Token};
use crate::messages::io::{IoFailure, IoResult, io_result};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::node::Node;
use crate::partitions::lifecycle::is_wanted;
use crate::partitions::lifecycle::state::{Entry, ReplicaState, Transition};
use crate::partitions::maintenance::ScheduleState;
use crate::partitions::maintenance::cleaner::Cleaner;
use crate::partitions::maintenance::moves::Moves;
use crate::partitions::maintenance::scrubber::Scrubber;
use crate::partitions::{Operation, Partitions, Retry, log_config};

pub(in crate::partitions) struct Truncation {
    /// The highest log end offset after the truncation.
    to: Offset,
    /// For a full truncation, the batches that the new log starts with.
    restart_with: Option<Vec<u8>>,
    /// Set if the records before `to` are in remote storage: the leader epochs and producer state at that
    /// offset.
    remote: Option<RemoteStart>,
    /// Set if the leader has a hole at `to`, the log end offset: the hole's end, and the batches after it.
    hole: Option<(Offset, Vec<u8>)>,
}

impl Truncation {
    pub fn back_to(to: Offset) -> Self {
        Self { to, restart_with: None, remote: None, hole: None }
    }

    pub fn restart_at(to: Offset, records: Vec<u8>) -> Self {
        Self { restart_with: Some(records), ..Self::back_to(to) }
    }

    pub fn after_remote(to: Offset, start: RemoteStart) -> Self {
        Self { remote: Some(start), ..Self::restart_at(to, Vec::new()) }
    }

    pub fn past_hole(from: Offset, end: Offset, records: Vec<u8>) -> Self {
        Self { hole: Some((end, records)), ..Self::back_to(from) }
    }
}

impl Partitions {
    /// Requests the truncation of a follower's log.
    pub(super) fn truncate(
        &mut self,
        node: &mut Node,
        key: PartitionKey,
        truncation: Truncation,
        effects: &mut Effects,
    ) {
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else { return };
        let (level, what) = match truncation.restart_with {
            Some(_) if truncation.remote.is_some() => {
                (Level::Info, "truncated log fully; restarting after a remote segment")
            }
            Some(_) => (Level::Info, "truncated log fully; restarting at the leader's log start offset"),
            None if truncation.hole.is_some() => {
                (Level::Error, "the leader's batches are corrupt; fetches of these offsets fail here too")
            }
            None if truncation.to < partition.hw() => {
                (Level::Warn, "truncating log below its high watermark")
            }
            None => (Level::Info, "truncating log to where it diverges from the leader"),
        };
        let offsets = match truncation.hole {
            Some((end, _)) => vec![("from", truncation.to), ("end", end)],
            None => vec![("to", truncation.to), ("hw", partition.hw()), ("end", partition.log.end())],
        };
        let mut fields = vec![("partition", DirName::current(&partition.topic, key.partition))];
        fields.extend(offsets.into_iter().map(|(name, offset)| (name, offset.0.to_string())));
        fields.push(partition.epoch_field());
        effects.log(level, what, fields);
        partition.following.truncation = Some(Box::new(truncation));
        partition.fire(&mut self.fired);
        Cleaner::forget_cleaning(self, node, Some(key), effects);
        Scrubber::abandon_job(self, key);
        self.recheck_holes(node, key);
        self.work(node, key, effects);
        self.step(node, key, effects);
    }

    /// Starts the pending truncations of logs that have no operation in flight.
    pub fn begin_truncations(&mut self, now: Now, node: &mut Node, effects: &mut Effects) {
        while let Some(key) = self.replication.pending_truncations.pop() {
            let open = self.entries.get_mut(&key).and_then(Entry::open);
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
            let is_busy = self.cleaner.is_cleaning(key)
                || self.replication.repairs.is_running(key)
                || self.retries.iter().any(|(other, what)| *other == key && blocks(what));
            let Some(entry) = self.entries.get_mut(&key).filter(|it| it.in_flight == 0 && !is_busy) else {
                continue;
            };
            if let Some(partition) = entry.open()
                && let Some(Truncation { to, restart_with: None, hole: None, .. }) =
                    partition.following.truncation.as_deref()
                && let Some(back) = partition.log.maybe_rewind(*to, now)
            {
                partition.following = Following::default();
                partition.fire_all(&mut self.fired);
                partition.is_rolling_back = true;
                // Produce requests wait for this job, so it queues after other logs' syncs only if it syncs
                // too.
                let queue = if back.must_sync { JobQueue::File } else { JobQueue::Compute };
                self.roll_back(node, key, Box::new(back), queue, effects);
                self.after_write(now, node, key, effects);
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
                now: now.wall,
                clean: true,
                recovery_point: log.recovery_point(),
                log_start: Some(log.log_start()),
                holes_above_recovery_point: true,
                is_replicated: true,
                torn_from: None,
            };
            log.mark_deleted();
            self.retries.retain(|(other, _)| *other != key);
            partition.fire_all(&mut self.fired);
            if entry.open().is_some() {
                self.transition(node, key, Transition::Truncate, effects);
            }
            let token = self.begin(node, key, Operation::Truncate);
            let job = move |disk: &dyn Disk| {
                let opened = match (&remote, hole_end) {
                    (Some(start), _) => restart_tiered_log(disk, &dir, to, start, &rules),
                    (None, Some(end)) => skip_hole(disk, &dir, to, end, &rules),
                    (None, None) if is_restart => restart_log(disk, &dir, to, &rules),
                    (None, None) => truncate_log(disk, &dir, to, &rules),
                };
                JobResult::Truncated(token, io_result(opened).map(|(loaded, _)| Box::new(loaded)))
            };
            self.replication.truncations.add_to(self.dir_of_log(key), token, job, effects);
        }
    }

    #[must_use]
    pub fn has_truncations(&self) -> bool {
        !self.replication.pending_truncations.is_empty()
    }

    pub fn on_truncated(
        &mut self,
        now: Now,
        node: &mut Node,
        token: Token,
        result: IoResult<Box<Loaded>>,
        effects: &mut Effects,
    ) {
        self.replication.truncations.on_completed(token, effects);
        let Some((key, _)) = self.end(token) else { return };
        let is_closing = self.are_closing();
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::partition) else { return };
        let dir = partition.dir;
        let mut entries = CheckpointEntries::of(partition.dir);
        match result {
            Ok(loaded) => {
                partition.log.reload(*loaded, now);
                entries.open(partition);
                entries.notify_partition_when_durable(self.core, self.begin(node, key, Operation::Truncate));
            }
            Err(_) if !is_wanted(node, key) => {
                let path = partition.log.dir().to_owned();
                self.transition(node, key, Transition::Leave(path), effects);
            }
            Err(failure @ IoFailure::Full(_)) if !is_closing => {
                self.on_unwritable(now, node, key, 0, failure, effects);
                return self.retry_with_backoff(
                    now,
                    node,
                    key,
                    "failed to truncate log for lack of a resource; retrying",
                    effects,
                );
            }
            Err(failure) => {
                let name = DirName::current(&partition.topic, key.partition);
                let path = self.identity.dirs[usize::from(dir)].path.display().to_string();
                let fields = vec![("partition", name), ("dir", path), failure.field()];
                effects.log(
                    Level::Error,
                    "failed to truncate log; its log dir is offline until restart",
                    fields,
                );
                self.transition(node, key, Transition::Fail, effects);
                Moves::forget_move(self, node, key, effects);
                self.fail_dir(node, dir);
            }
        }
        entries.send(node);
        self.replication.dirty.push(key);
        self.step(node, key, effects);
    }

    /// Whether a truncated log can still return to service, so that a retry is useful.
    pub(in crate::partitions) fn may_truncate_again(&self, node: &Node, key: PartitionKey) -> bool {
        let state = self.entries.get(&key).map(Entry::state);
        matches!(state, Some(ReplicaState::Truncating(it, _)) if !node.dirs.is_failed(it.dir))
            && is_wanted(node, key)
            && !self.are_closing()
    }

    /// Reopens a truncated log after its checkpoint, and applies the metadata changes that it has missed.
    pub(in crate::partitions) fn reopen(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        effects: &mut Effects,
    ) {
        self.transition(node, key, Transition::Reopen, effects);
        let partition = self.entries.get_mut(&key).and_then(Entry::open).expect("it was reopened");
        let records = partition
            .following
            .truncation
            .take()
            .and_then(|truncation| truncation.restart_with.or(truncation.hole.map(|(_, records)| records)))
            .unwrap_or_default();
        if records.is_empty() {
            partition.following = Following::default();
        }
        if let Some(topic) = node.topic(key.topic) {
            partition.config = Arc::clone(&topic.config);
            partition.log.set_config(log_config(topic, node));
        }
        partition.subscribers = self.subscribers.get(&key).cloned().unwrap_or_default();
        partition.schedule = ScheduleState::default();
        partition.cleaner.on_holes_changed();
        partition.log.roll(now);
        let role = partition.role;
        let dir = partition.dir;
        if !is_wanted(node, key) {
            return self.leave(node, key, effects);
        }
        // The replica may have been removed and assigned back meanwhile.
        self.count_in(key, Some(dir));
        self.apply_role(now, node, key, effects);
        if !self.are_closing() && self.get(key).is_some_and(|partition| partition.role == role) {
            // The next fetch runs into any error in these batches again.
            let _ = self.append_replicated(now, node, key, records.into(), effects);
        }
        self.work(node, key, effects);
        Moves::wake_move(self, now, node, key, effects);
        self.step(node, key, effects);
    }
}
