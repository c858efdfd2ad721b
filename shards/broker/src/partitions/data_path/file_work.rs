//! The syncs and the other file work that a log asks for: their jobs, results and retries.

use std::io::ErrorKind;

use protocol::{Mono, Now};
use storage::Rollback;
use storage::jobs::perform;
use storage::work::{SyncPlan, Work};

use super::failures::{self, maybe_check_files};
use crate::messages::effect::Effect;
use crate::messages::ids::PartitionKey;
use crate::messages::io::{IoFailure, IoResult, io_result, sync_result};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::partitions::cx::Cx;
use crate::partitions::partition::{Partition, Role};
use crate::partitions::table::Table;
use crate::partitions::table::notice::{Notice, Removal};
use crate::partitions::table::operation::{Operation, Retry};
use crate::partitions::table::state::Entry;
use crate::timing::slow::DiskOperation;
use crate::timing::stalls::StallKind;
use crate::timing::trace::Span;

/// The backoff for file work that failed for lack of a resource.
const RETRY_BACKOFF_MS: i64 = 250;

/// Starts the syncs and the file work that are due after a write or a sync.
pub fn after_write(cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
    if let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open) {
        table.worklists.add_changed(partition);
        if let Some(deadline) = partition.next_expiry() {
            cx.node.timers.insert(deadline, Timer::ProduceTimeout(key));
        }
        partition.stamp_written(cx.now.mono);
        let dropped = partition.log.producers().dropped_count();
        if dropped != std::mem::replace(&mut partition.producers_dropped, dropped) {
            let what = "corelog.producers.max exceeded; evicted the producers that were idle longest";
            cx.node.log_limiter.log(cx.now.mono, cx.effects, Level::Warn, what, || {
                vec![partition.name_field(), partition.epoch_field(), ("forgotten", dropped.to_string())]
            });
        }
        let plan = partition.sync_due(cx.now);
        let has_work = partition.log.has_pending_work();
        table.worklists.add_unsynced(partition);
        if let Some(plan) = plan {
            sync(cx, table, key, plan);
        }
        if has_work {
            start_pending(cx, table, key);
        }
    }
}

pub fn sync(cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey, plan: SyncPlan) {
    let token = table.begin(cx.node, key, Operation::Sync(Box::new(plan.clone())));
    if let ([file], None) = (&plan.files[..], &plan.dir) {
        cx.effects.push(Effect::Sync { token, file: std::sync::Arc::clone(file) });
        return;
    }
    // A log has one sync in flight, so a Produce that arrives later waits for this one too.
    let is_awaited = table.get(key).is_some_and(|it| it.log.config().flush_messages < i64::MAX);
    let queue =
        if is_awaited { JobQueue::AwaitedFile(Some(key)) } else { JobQueue::BackgroundFile(Some(key)) };
    cx.effects.dir_job(queue, table.dir_of_log(key), move |disk| {
        let result = match perform::sync(disk, &plan) {
            Err(error) if error.kind() == ErrorKind::NotFound => Err(IoFailure::NotFound),
            synced => sync_result(synced).and_then(|()| io_result(perform::delete_unsynced(disk, &plan))),
        };
        JobResult::FileWork(token, result)
    });
}

/// Handles the result of a sync, whose operation has ended. Returns false if the sync is retried.
pub fn on_synced(
    cx: &mut Cx<'_>,
    table: &mut Table,
    key: PartitionKey,
    plan: Box<SyncPlan>,
    result: IoResult<()>,
) -> bool {
    if let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open) {
        let is_missing = result == Err(IoFailure::NotFound) && partition.role != Role::Offline;
        if let Some(failure) = result.err().filter(|it| is_missing || matches!(it, IoFailure::Full(_))) {
            if partition.safe_end() < partition.log.end() {
                table.notices.push(Notice::WriteFailed { key, size_bytes: 0, failure });
            }
            if is_missing {
                maybe_check_files(cx, table, key, None);
            }
            // No fsync has failed. The sync counts as in flight until its retry completes.
            retry_later(table, cx.now, cx.node, key, Retry::Sync(plan));
            return false;
        }
        let is_awaited = partition.safe_end() < partition.log.end() && !partition.isr.is_out_of_sync;
        let took = partition.on_synced(plan.upto, cx.now, result, &mut table.responses);
        cx.node.metrics.syncs.record(took.as_micros() as u64);
        // The event loop does not time the syncs that run as jobs.
        let began = Mono(cx.now.mono.0.saturating_sub(took.as_nanos() as u64));
        cx.node.maybe_record_stall(&StallKind::Disk(partition.dir, DiskOperation::Sync), began, cx.now.mono);
        if is_awaited {
            cx.node.on_disk_latency(partition.dir, Span::new(began, cx.now.mono), DiskOperation::Sync);
        }
        partition.fire(&mut table.fired);
        if let Err(failure) = result {
            failures::on_log_failure(cx, table, key, failure);
        }
    }
    true
}

/// Hands the log's own file work to jobs. On a disk that has failed each would fail again, or hang.
pub fn start_pending(cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
    let next = |open: &mut Partition| if open.role == Role::Offline { None } else { open.log.next_work() };
    while let Some(work) = table.get(key).and_then(next) {
        start(cx, table, key, work);
    }
}

pub fn start(cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey, work: Work) {
    let todo = work.clone();
    let token = table.begin(cx.node, key, Operation::Work(Box::new(work)));
    cx.effects.dir_job(JobQueue::BackgroundFile(Some(key)), table.dir_of_log(key), move |disk| {
        JobResult::FileWork(token, io_result(perform::work(disk, &todo)))
    });
}

/// Lets the log's queued jobs pass those of other logs, since a client now waits for them to end.
pub fn expedite(cx: &mut Cx<'_>, table: &Table, key: PartitionKey) {
    if table.entries.get(&key).is_some_and(|entry| entry.in_flight > 0) {
        cx.effects.dir_job(JobQueue::AwaitedFile(Some(key)), table.dir_of_log(key), |_| JobResult::Untracked);
    }
}

pub fn on_completed(cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey, work: Work, result: IoResult<()>) {
    let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open) else { return };
    let blocks_truncation = partition.following.truncation.is_some();
    match (work, result) {
        (Work::Finish(finish), Ok(())) => {
            partition.log.finished(&finish);
            // A Produce may have waited for the sync of this segment.
            partition.advance(&mut table.responses);
            partition.fire(&mut table.fired);
            if finish.log.is_gone() {
                start_pending(cx, table, key);
            }
        }
        (Work::Sidecars(write), Ok(())) => partition.log.on_sidecars_written(&write.done()),
        (Work::Sidecars(_), Err(_)) => partition.log.on_sidecars_failed(),
        (Work::Delete(segments), Ok(())) => {
            partition.log.deleted(&segments);
            // The synced offset may have waited for this deletion.
            partition.advance(&mut table.responses);
            partition.fire(&mut table.fired);
            table
                .notices
                .push(Notice::Renamed { delay_ms: segments.delay_ms, removal: Removal::Segments(segments) });
        }
        (work, Err(IoFailure::Full(_))) => {
            retry_later(table, cx.now, cx.node, key, Retry::Work(Box::new(work)))
        }
        // The check for missing files makes the retry succeed. It does not run before a truncation.
        (work, Err(IoFailure::NotFound)) if partition.role != Role::Offline && !blocks_truncation => {
            retry_later(table, cx.now, cx.node, key, Retry::Work(Box::new(work)));
        }
        _ => {}
    }
    // The recovery point may have moved.
    table.mark_changed(key);
    if let Err(failure) = result {
        failures::on_log_failure(cx, table, key, failure);
        if blocks_truncation {
            table.notices.push(Notice::WriteFailed { key, size_bytes: 0, failure });
        }
    }
}

pub fn roll_back(
    cx: &mut Cx<'_>,
    table: &mut Table,
    key: PartitionKey,
    back: Box<Rollback>,
    queue: JobQueue,
) {
    let token = table.begin(cx.node, key, Operation::Rollback(back.clone()));
    cx.effects.dir_job(queue, table.dir_of_log(key), move |disk| {
        JobResult::FileWork(token, io_result(perform::roll_back(disk, &back)))
    });
}

pub fn on_rollback_completed(
    cx: &mut Cx<'_>,
    table: &mut Table,
    key: PartitionKey,
    back: Box<Rollback>,
    result: IoResult<()>,
) {
    let Some(partition) = table.get(key) else { return };
    let dir = partition.dir;
    match result {
        Ok(()) => partition.on_rolled_back(),
        Err(failure) => {
            failures::on_log_failure(cx, table, key, failure);
            // For an offline replica, recovery truncates the file at the next start.
            if !cx.node.dirs.is_failed(dir) && !table.is_unavailable(key) {
                retry_later(table, cx.now, cx.node, key, Retry::Rollback(back));
                table.notices.push(Notice::WriteFailed { key, size_bytes: 0, failure });
            }
        }
    }
}

pub fn retry_later(table: &mut Table, now: Now, node: &mut Node, key: PartitionKey, what: Retry) {
    table.retries.push((key, what));
    if table.retry_at.is_none() {
        let at = now.mono.after_ms(RETRY_BACKOFF_MS);
        table.retry_at = Some(at);
        node.timers.insert(at, Timer::RetryFileWork);
    }
}
