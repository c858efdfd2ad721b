//! Retention of this shard's logs, and the delayed removal of the files that it, the cleaner, moves and topic
//! deletion have renamed.
//!
//! Which segments are due is decided by `storage::Log`. In a tiered partition this is local retention, on
//! every replica; it waits until the remote metadata is loaded. Remote segments are deleted by `tiered/`.

use std::path::{Path, PathBuf};

use protocol::{Map, Mono, Now, Offset, Timestamp};
use storage::Disk;
use storage::Log;
use storage::jobs::{dir, perform};
use storage::names::DirName;
use storage::work::DeleteSegments;

use crate::messages::effect::Effects;
use crate::messages::ids::{Issuer, PartitionKey, Token};
use crate::messages::io::{IoFailure, IoResult, io_result};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::node::disk_budget::Background;
use crate::partitions::Partitions;
use crate::partitions::lifecycle::is_wanted;
use crate::partitions::lifecycle::state::Entry;
use crate::partitions::maintenance::Schedule;
use crate::partitions::partition::Partition;
use crate::partitions::serial_jobs::SerialJobs;

/// How often it is checked whether a deleted directory may still be restored.
const REMOVAL_RETRY_MS: i64 = 1_000;
/// How often it is checked whether a deleted topic still has remote segments.
const MARKER_RETRY_MS: i64 = 10_000;
/// How long a failed removal waits for its retry.
const FAILURE_BACKOFF_MS: i64 = 5_000;
/// What the removal of a segment or a directory is charged to the disk's budget, for bitmaps and the journal.
const REMOVAL_BYTES: u64 = 256 << 10;

pub(in crate::partitions) struct Retention {
    pending: Vec<(Mono, Removal)>,
    /// The jobs that remove files, which may take long.
    pub(super) removals: SerialJobs,
    /// What those jobs remove, and whether it has failed before.
    in_flight: Map<Token, (Removal, bool)>,
    /// Removals that wait for the disk's budget or for a retry, and whether each has failed before.
    delayed: Vec<(Mono, Removal, bool)>,
}

#[derive(Clone)]
pub(in crate::partitions) enum Removal {
    Dir(PathBuf),
    /// The directory of a deleted partition, unless the partition is restored.
    Deleted(PartitionKey, PathBuf),
    /// The records and indexes in that directory.
    Contents(PartitionKey, PathBuf),
    /// The emptied directory. It stays while the partition has remote segments, so that a restart resumes
    /// their deletion.
    Marker(PartitionKey, PathBuf),
    Segments(DeleteSegments),
}

impl Removal {
    /// The partition directory.
    fn path(&self) -> &Path {
        match self {
            Self::Dir(path) | Self::Deleted(_, path) | Self::Contents(_, path) | Self::Marker(_, path) => {
                path
            }
            Self::Segments(segments) => &segments.dir,
        }
    }

    fn log_dir(&self, node: &Node) -> Option<u16> {
        let mut dirs = (0..).zip(&node.identity.dirs);
        dirs.find(|(_, dir)| self.path().parent() == Some(&dir.path)).map(|(index, _)| index)
    }
}

/// Retention's state for one partition.
#[derive(Default)]
pub(in crate::partitions) struct RetentionState {
    /// The last segment for which a timestamp in the future was logged.
    dated_ahead: Option<(Offset, Timestamp)>,
}

impl Default for Retention {
    fn default() -> Self {
        Self {
            pending: Vec::new(),
            removals: SerialJobs::of(JobQueue::Long),
            in_flight: Map::default(),
            delayed: Vec::new(),
        }
    }
}

impl Retention {
    pub fn remove_later(&mut self, now: Now, node: &mut Node, delay_ms: i64, removal: Removal) {
        let at = now.mono.after_ms(delay_ms);
        self.pending.push((at, removal));
        node.timers.insert(at, Timer::Removal);
    }

    fn take_due(&mut self, now: Mono) -> Vec<Removal> {
        self.pending.extract_if(.., |(at, _)| *at <= now).map(|(_, removal)| removal).collect()
    }

    fn remove(&mut self, now: Now, node: &mut Node, removal: Removal, effects: &mut Effects) {
        let count = if let Removal::Segments(segments) = &removal { segments.bases.len() as u64 } else { 1 };
        match node.charge_background(
            now.mono,
            removal.log_dir(node),
            Background::Other,
            count * REMOVAL_BYTES,
        ) {
            at if at > now.mono => self.delay(node, at, removal, false),
            _ => self.start_job(node, removal, false, effects),
        }
    }

    fn delay(&mut self, node: &mut Node, at: Mono, removal: Removal, is_retry: bool) {
        self.delayed.push((at, removal, is_retry));
        node.timers.insert(at, Timer::Removal);
    }

    fn start_job(&mut self, node: &mut Node, removal: Removal, is_retry: bool, effects: &mut Effects) {
        let token = node.token(Issuer::Partition);
        self.in_flight.insert(token, (removal.clone(), is_retry));
        let dir = removal.log_dir(node);
        // After a restart, a link has the key of the log behind it, which may be in use.
        let is_assigned = matches!(&removal, Removal::Deleted(key, _) if is_wanted(node, *key));
        let remove = move |disk: &dyn Disk| {
            let result = match &removal {
                Removal::Dir(path) => dir::remove_partition(disk, path),
                Removal::Deleted(key, path) | Removal::Marker(key, path) => {
                    dir::remove_partition_of(disk, path, (!is_assigned).then_some(key.topic))
                }
                Removal::Contents(key, path) => dir::empty_partition(disk, path, key.topic),
                Removal::Segments(segments) => perform::remove_deleted(disk, segments),
            };
            // Refills the log dir's reserved space before producers can use up the freed space.
            disk.refill_reserve(removal.path());
            JobResult::FileWork(token, io_result(result))
        };
        self.removals.add_to(dir, token, remove, effects);
    }

    /// Deletes the segments that retention no longer keeps.
    pub(in crate::partitions) fn retain(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        effects: &mut Effects,
    ) {
        if Self::maybe_checkpoint_start(partitions, node, key) {
            return;
        }
        let is_rewriting = partitions.cleaner.is_cleaning(key)
            || partitions.replication.repairs.holds_retention(now.mono, key);
        if !is_rewriting
            && let Ok((partition, remote)) = partitions.tiered(node, key, effects)
            && !may_hide_marker(&partition.log)
        {
            let deleted = partition.log.delete_copied_segments(now, remote);
            partition.log_deleted_local_segments(now.mono, node, deleted, effects);
        }
        Self::apply_total_retention(partitions, now, node, key, effects);
        let Some(partition) = partitions.entries.get_mut(&key).and_then(Entry::open) else { return };
        if !is_rewriting {
            let deleted = partition.log.delete_old_segments(node.identity.shared.retention_hold.apply(now));
            partition.log_deleted_segments(now.mono, node, deleted, effects);
            // A higher log start offset can also advance the last stable offset, which pending fetches may
            // wait for.
            partition.fire(&mut partitions.fired);
        }
        partitions.idle.close_later(partition.log.close_files(false));
        warn_of_future_timestamp(now, partition, effects);
        if partition.log.has_pending_work() {
            Schedule::mark_changed(partitions, key);
            partitions.work(node, key, effects);
        }
    }

    /// A job has ended, which may be a removal. A failed one is retried for as long as its log dir is online.
    pub(in crate::partitions) fn on_removed(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        token: Token,
        result: IoResult<()>,
        effects: &mut Effects,
    ) {
        partitions.retention.removals.on_completed(token, effects);
        let (Some((removal, is_retry)), Err(failure)) =
            (partitions.retention.in_flight.remove(&token), result)
        else {
            return;
        };
        if failure == IoFailure::NotFound
            || partitions.dir_of(removal.path()).is_some_and(|dir| node.dirs.is_failed(dir))
        {
            return;
        }
        if !is_retry {
            node.log_limiter.log(
                now.mono,
                effects,
                Level::Warn,
                "failed to remove deleted files; retrying",
                || vec![("dir", removal.path().display().to_string()), failure.field()],
            );
        }
        partitions.retention.delay(node, now.mono.after_ms(FAILURE_BACKOFF_MS), removal, true);
    }

    pub(super) fn remove_due(partitions: &mut Partitions, now: Now, node: &mut Node, effects: &mut Effects) {
        for (_, removal, is_retry) in
            Vec::from_iter(partitions.retention.delayed.extract_if(.., |(at, ..)| *at <= now.mono))
        {
            partitions.retention.start_job(node, removal, is_retry, effects);
        }
        for removal in partitions.retention.take_due(now.mono) {
            match removal {
                Removal::Deleted(key, ref path) if !partitions.release_deleted(node, key, path) => {
                    partitions.retention.remove_later(now, node, REMOVAL_RETRY_MS, removal);
                }
                Removal::Deleted(key, path) if Self::awaits_remote_deletion(partitions, node, key) => {
                    let message =
                        "keeping an emptied -delete directory until its remote segments are deleted";
                    let fields = || vec![("dir", path.display().to_string())];
                    node.log_limiter.log(now.mono, effects, Level::Info, message, fields);
                    partitions.retention.remove(now, node, Removal::Contents(key, path.clone()), effects);
                    partitions.retention.remove_later(
                        now,
                        node,
                        REMOVAL_RETRY_MS,
                        Removal::Marker(key, path),
                    );
                }
                Removal::Marker(key, _) if Self::awaits_remote_deletion(partitions, node, key) => {
                    partitions.retention.remove_later(now, node, MARKER_RETRY_MS, removal);
                }
                _ => partitions.retention.remove(now, node, removal, effects),
            }
        }
    }
}

/// Whether a hole that may yet be repaired follows the start of an open transaction. Local retention would
/// delete the hole, and keep the producer state that lacks its marker.
fn may_hide_marker(log: &Log) -> bool {
    let oldest = log.producers().ongoing().next().map_or(Offset(i64::MAX), |txn| txn.first);
    log.awaited_holes().any(|hole| oldest < hole.from)
}

fn warn_of_future_timestamp(now: Now, partition: &mut Partition, effects: &mut Effects) {
    let ahead = partition.log.dated_ahead(now);
    if let Some((_, timestamp)) = ahead.filter(|_| partition.retention.dated_ahead != ahead) {
        let what = "a record timestamp in the future delays segment rolling and time-based retention";
        let fields = vec![
            ("partition", DirName::current(&partition.topic, partition.key.partition)),
            partition.epoch_field(),
            ("timestamp", timestamp.0.to_string()),
        ];
        effects.log(Level::Warn, what, fields);
    }
    partition.retention.dated_ahead = ahead;
}
