//! The checkpoint files of the log dirs that a shard owns, which is shard *dir mod shards*. Entries are
//! merged as they arrive, and a file is rewritten in full if it has changed.
//!
//! A job writes a temporary file, syncs it, renames it and syncs the directory. The job owns the table
//! meanwhile, so the shard pays only for changed entries, and new entries wait for the next write. The clean
//! shutdown marker is written last. Partitions that are not open yet keep their entries from startup.
//!
//! Invariant: a lost recovery point file is written again only once every partition found at startup has an
//! entry or is removed. After an unclean stop, a log without an entry is truncated at its first hole.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use protocol::{BrokerEpoch, ErrorCode, Mono, PartitionIndex};
use storage::Disk;
use storage::jobs::dir::{self, Checkpoint};
use storage::jobs::perform::replace_with_reserve;
use storage::jobs::unsynced::never_retried;
use storage::names::METADATA_TOPIC;

use super::partition::delete_records_error;
use crate::messages::checkpoint::{
    CheckpointEntries, CheckpointEntry, CheckpointOffsets, CheckpointTable, CheckpointWaiter,
};
use crate::messages::effect::Effects;
use crate::messages::ids::CoreId;
use crate::messages::io::{IoFailure, IoResult, io_result};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::messages::partition::ShardResponse;
use crate::messages::timer::Timer;
use crate::node::{Identity, Node};
use crate::report::OngoingStall;
use crate::timing::stalls::{Stall, StallKind};
use crate::timing::trace::Span;

/// An upper bound on the bytes of a checkpoint line, excluding the topic name.
const NUMBERS_BYTES_MAX: u64 = 32;
const RETRY_BACKOFF_MS: i64 = 250;

impl CheckpointTable {
    /// Returns whether any entry has changed.
    fn merge(&mut self, rows: impl IntoIterator<Item = CheckpointEntry>) -> bool {
        let mut is_changed = false;
        for CheckpointEntry { topic, partition, offsets } in rows {
            let key = (topic, partition);
            is_changed |= match offsets {
                Some(offsets) => self.0.insert(key, offsets) != Some(offsets),
                None => self.0.remove(&key).is_some(),
            };
        }
        is_changed
    }

    /// Returns whether the file was written, which has synced the directory too.
    fn write(&self, disk: &dyn Disk, path: &Path, file: Checkpoint, is_awaited: bool) -> io::Result<bool> {
        let pick = |offsets: &CheckpointOffsets| match file {
            Checkpoint::RecoveryPoint => offsets.recovery_point,
            Checkpoint::LogStart => offsets.log_start,
            Checkpoint::HighWatermark => offsets.hw,
            Checkpoint::Cleaner => offsets.cleaned,
        };
        let rows = self.0.iter();
        let rows =
            rows.filter_map(|((topic, partition), offsets)| Some((&**topic, *partition, pick(offsets)?)));
        let rows: Vec<_> = rows.collect();
        // Each sync commits the file system's journal, which appends may wait for.
        if dir::has_checkpoint(disk, path, file, rows.iter().copied()) {
            return Ok(false);
        }
        let write = || dir::write_checkpoint(disk, path, file, rows.iter().copied());
        if !is_awaited {
            return write().map(|()| true);
        }
        // DeleteRecords, topic deletion and truncation free disk space but first wait for these files, so the
        // write may use the log dir's reserved space.
        let size_bytes = rows.iter().map(|(topic, ..)| topic.len() as u64 + NUMBERS_BYTES_MAX).sum();
        replace_with_reserve(disk, path, size_bytes, &write).map(|()| true)
    }
}

#[derive(Default)]
struct Files {
    /// Empty while a job has it.
    table: CheckpointTable,
    /// The newest entry of each partition that arrived during a write, which may hang. They may be those of a
    /// whole round, so the next job merges them.
    waiting: BTreeMap<(Arc<str>, PartitionIndex), CheckpointEntry>,
    dirty: bool,
    writing: bool,
    /// Since when, or since the end of the last write, something has waited for the files.
    awaited_since: Option<Mono>,
    /// The last write failed. Only the first failure is logged.
    failing: bool,
    /// A log was not closed, so the dir is recovered at the next start.
    unclean: bool,
    /// Closed logs are not durable yet. The whole dir is synced once before their entries are written.
    unsynced: bool,
    /// Shutdown has finished with this dir, with or without the marker.
    closed: bool,
    /// The dir is offline. Nothing is written to it, especially not the clean shutdown marker.
    failed: bool,
    /// Notified when the next write completes.
    waiters: Vec<CheckpointWaiter>,
    waiters_in_flight: Vec<CheckpointWaiter>,
    /// Requests that wait for `Timer::CheckpointRetry`.
    postponed: Vec<CheckpointWaiter>,
}

impl Files {
    /// Keeps DeleteRecords requests pending after a checkpoint write has failed for lack of a resource. Their
    /// log start offsets have advanced and cannot be rolled back, so they succeed on a retry or time out, as
    /// with a slow follower.
    fn postpone_requests(&mut self, now: Mono, node: &mut Node, dir: u16) {
        for waiter in std::mem::take(&mut self.waiters_in_flight) {
            match &waiter {
                CheckpointWaiter::Requester(_, _, deadline) if now < *deadline => {
                    if self.postponed.is_empty() {
                        node.timers.insert(now.after_ms(RETRY_BACKOFF_MS), Timer::CheckpointRetry(dir));
                    }
                    self.postponed.push(waiter);
                }
                CheckpointWaiter::Requester(requester, ShardResponse::DeleteRecords { log_start, .. }, _) => {
                    let response = ShardResponse::DeleteRecords {
                        error: ErrorCode::RequestTimedOut,
                        log_start: *log_start,
                    };
                    node.send(requester.core, Mesh::Response { requester: *requester, response });
                }
                _ => self.waiters_in_flight.push(waiter),
            }
        }
    }

    /// Loads the checkpoint entries of the partitions found in a log dir.
    fn found(identity: &Identity, dir: u16) -> Self {
        let log_dir = &identity.dirs[usize::from(dir)];
        let here =
            identity.found.iter().filter(|(topic, _, copy)| copy.dir == dir && *topic != METADATA_TOPIC);
        let offsets = here.map(|(topic, partition, _)| {
            let offsets = CheckpointOffsets {
                recovery_point: log_dir.recovery_point(topic, partition),
                log_start: log_dir.log_start(topic, partition),
                hw: log_dir.high_watermark(topic, partition),
                cleaned: log_dir.cleaned(topic, partition),
            };
            ((Arc::from(topic), partition), offsets)
        });
        Self { table: CheckpointTable(offsets.collect()), failed: log_dir.is_lost(), ..Self::default() }
    }
}

/// The checkpoint state of a shard's log dirs.
pub struct Dirs {
    identity: Arc<Identity>,
    files: BTreeMap<u16, Files>,
    /// The number of shards that have closed their logs and send no more entries.
    closed_cores: u16,
    /// The broker epoch for the clean shutdown marker, until every shard has closed its logs.
    requested_epoch: Option<BrokerEpoch>,
    /// The broker epoch, once the clean shutdown marker is due.
    closing: Option<BrokerEpoch>,
    has_reported_closed: bool,
}

impl Dirs {
    /// The dirs that `core` owns.
    #[must_use]
    pub fn new(core: CoreId, identity: &Arc<Identity>) -> Self {
        let files = (0..identity.dirs.len() as u16)
            .filter(|dir| identity.dir_owner(*dir) == core)
            .map(|dir| (dir, Files::found(identity, dir)))
            .collect();
        Self {
            identity: Arc::clone(identity),
            files,
            closed_cores: 0,
            requested_epoch: None,
            closing: None,
            has_reported_closed: false,
        }
    }

    pub fn merge(&mut self, now: Mono, node: &mut Node, entries: CheckpointEntries, effects: &mut Effects) {
        let Some(files) = self.files.get_mut(&entries.dir) else { return };
        if !entries.waiters.is_empty() {
            files.awaited_since.get_or_insert(now);
        }
        files.unclean |= entries.unclean;
        files.unsynced |= entries.is_unsynced;
        files.dirty |= entries.is_unsynced;
        files.dirty |= !entries.waiters.is_empty();
        files.waiters.extend(entries.waiters);
        if files.failed || files.closed {
            notify_waiters(node, std::mem::take(&mut files.waiters), false);
        }
        if files.writing || !files.waiting.is_empty() {
            files
                .waiting
                .extend(entries.rows.into_iter().map(|it| ((Arc::clone(&it.topic), it.partition), it)));
        } else {
            files.dirty |= files.table.merge(entries.rows);
        }
        self.write(node, entries.dir, effects);
    }

    /// Retries a checkpoint write that failed for lack of a resource, for the requests that still wait for
    /// it.
    pub fn retry(&mut self, now: Mono, node: &mut Node, dir: u16, effects: &mut Effects) {
        let Some(files) = self.files.get_mut(&dir) else { return };
        let waiters = std::mem::take(&mut files.postponed);
        self.merge(now, node, CheckpointEntries { waiters, ..CheckpointEntries::of(dir) }, effects);
    }

    fn write(&mut self, node: &mut Node, dir: u16, effects: &mut Effects) {
        let Some(files) = self.files.get_mut(&dir) else { return };
        let marker = self.closing.filter(|_| !files.dirty && !files.writing);
        let is_early = files.unsynced && self.closing.is_none();
        if is_early {
            // Shutdown waits for some of these waiters, but writes the files only at its end.
            notify_waiters(node, std::mem::take(&mut files.waiters), false);
        }
        if files.failed || files.writing || files.closed || is_early || (!files.dirty && marker.is_none()) {
            return;
        }
        if marker.is_some() && files.unclean {
            files.closed = true;
            self.maybe_report_closed(node);
            return;
        }
        files.writing = true;
        files.dirty = false;
        files.waiters_in_flight = std::mem::take(&mut files.waiters);
        let is_awaited = !files.waiters_in_flight.is_empty();
        let mut table = std::mem::take(&mut files.table);
        let waiting = std::mem::take(&mut files.waiting);
        let path = self.identity.dirs[usize::from(dir)].path.clone();
        let unsynced = std::mem::take(&mut files.unsynced);
        // A request that arrives later waits for this write too, before its own can begin.
        let queue = if marker.is_some() { JobQueue::File } else { JobQueue::AwaitedFile(None) };
        effects.dir_job(queue, Some(dir), move |disk| {
            table.merge(waiting.into_values());
            let write = || -> io::Result<()> {
                if let Some(epoch) = marker {
                    return dir::write_clean_shutdown(disk, &path, epoch.0);
                }
                if unsynced {
                    disk.sync_below(&path).map_err(never_retried)?;
                }
                let is_complete = table.0.values().all(|offsets| offsets.recovery_point.is_some());
                let mut is_synced = false;
                if is_complete || dir::has_recovery_points(disk, &path)? {
                    is_synced = table.write(disk, &path, Checkpoint::RecoveryPoint, is_awaited)?;
                }
                for file in [Checkpoint::LogStart, Checkpoint::HighWatermark, Checkpoint::Cleaner] {
                    is_synced |= table.write(disk, &path, file, is_awaited)?;
                }
                // An earlier job or run may have renamed an unchanged file, and not synced the directory.
                if is_awaited && !is_synced { disk.sync_dir(&path) } else { Ok(()) }
            };
            let written = io_result(write()).map(|()| marker.is_some());
            JobResult::CheckpointsWritten(dir, written, table)
        });
    }

    /// Handles a completed write. `Ok(true)` means that the clean shutdown marker was written.
    pub fn on_written(
        &mut self,
        now: Mono,
        node: &mut Node,
        dir: u16,
        result: IoResult<bool>,
        table: CheckpointTable,
        effects: &mut Effects,
    ) {
        let Some(files) = self.files.get_mut(&dir) else { return };
        files.writing = false;
        if let Some(since) = files.awaited_since.take() {
            node.maybe_record_stall(&StallKind::Checkpoint(dir), since, now);
            files.awaited_since = (!files.waiters.is_empty()).then_some(now);
        }
        if matches!(result, Err(IoFailure::Full(_))) && self.closing.is_none() {
            files.postpone_requests(now, node, dir);
        }
        notify_waiters(node, std::mem::take(&mut files.waiters_in_flight), result.is_ok());
        files.table = table;
        files.dirty |= !files.waiting.is_empty();
        match result {
            Ok(is_marked) => {
                files.failing = false;
                files.closed = is_marked;
            }
            Err(failure) => {
                // If the write lacked a resource, waiters that arrived during it get another attempt, which
                // may use the reserved disk space.
                if !matches!(failure, IoFailure::Full(_)) || self.closing.is_some() {
                    notify_waiters(node, std::mem::take(&mut files.waiters), false);
                }
                let is_new = !std::mem::replace(&mut files.failing, true);
                let path = ("dir", self.identity.dirs[usize::from(dir)].path.display().to_string());
                let errno = match failure {
                    IoFailure::Broken(errno) => Some(errno),
                    // The log dir was removed.
                    IoFailure::NotFound => Some(2),
                    _ => None,
                };
                if let Some(errno) = errno {
                    let fields = vec![
                        path,
                        ("errno", errno.to_string()),
                        ("file", "checkpoints".to_owned()),
                        failure.field(),
                    ];
                    effects.log(Level::Error, "log dir failed; it is offline until restart", fields);
                    for core in 0..=self.identity.quorum().0 {
                        node.send(CoreId(core), Mesh::DirFailed(dir));
                    }
                } else if is_new {
                    let fields = vec![path, failure.field()];
                    effects.log(Level::Warn, "failed to write checkpoint files; retrying", fields);
                }
                // The next entries trigger a retry. Without its marker the dir is recovered at the next
                // start.
                files.dirty = true;
                files.closed = self.closing.is_some();
            }
        }
        if files.closed {
            self.maybe_report_closed(node);
        } else if !files.failing || !files.waiters.is_empty() {
            self.write(node, dir, effects);
        }
    }

    /// The writes in flight that something waits for.
    pub fn ongoing_stalls(&self, core: CoreId, now: Mono) -> impl Iterator<Item = OngoingStall> {
        self.files.iter().filter(|(_, files)| files.writing).filter_map(move |(dir, files)| {
            Some((None, Stall::new(core, StallKind::Checkpoint(*dir), Span::new(files.awaited_since?, now))))
        })
    }

    /// All partitions of the node are closed: the last checkpoints, then the clean marker.
    pub fn close(&mut self, node: &mut Node, epoch: BrokerEpoch, effects: &mut Effects) {
        self.requested_epoch = Some(epoch);
        self.maybe_mark(node, effects);
    }

    /// Counts a shard that has closed its logs and sent all its entries. The request for the marker may
    /// overtake the entries of other shards.
    pub fn on_logs_closed(&mut self, node: &mut Node, effects: &mut Effects) {
        self.closed_cores += 1;
        self.maybe_mark(node, effects);
    }

    fn maybe_mark(&mut self, node: &mut Node, effects: &mut Effects) {
        if self.closing.is_some()
            || self.requested_epoch.is_none()
            || self.closed_cores < self.identity.shards
        {
            return;
        }
        self.closing = self.requested_epoch;
        for dir in self.files.keys().copied().collect::<Vec<_>>() {
            self.write(node, dir, effects);
        }
        self.maybe_report_closed(node);
    }

    /// Stops writing to a failed log dir.
    pub fn on_dir_failed(&mut self, node: &mut Node, dir: u16) {
        if let Some(files) = self.files.get_mut(&dir) {
            files.failed = true;
            notify_waiters(node, std::mem::take(&mut files.waiters), false);
            self.maybe_report_closed(node);
        }
    }

    /// Notifies the broker lifecycle, once, that all dirs are closed.
    fn maybe_report_closed(&mut self, node: &mut Node) {
        let is_done = self.closing.is_some() && self.files.values().all(|files| files.failed || files.closed);
        if is_done && !std::mem::replace(&mut self.has_reported_closed, true) {
            node.send(node.identity.quorum(), Mesh::DirsClosed);
        }
    }
}

fn notify_waiters(node: &mut Node, waiters: Vec<CheckpointWaiter>, is_durable: bool) {
    for waiters in waiters {
        match waiters {
            CheckpointWaiter::Requester(requester, response, _) => {
                let response =
                    if is_durable { response } else { delete_records_error(ErrorCode::KafkaStorageError) };
                node.send(requester.core, Mesh::Response { requester, response });
            }
            CheckpointWaiter::Partition(core, token) => {
                node.send(core, Mesh::CheckpointResponse { token, is_durable })
            }
        }
    }
}
