//! Completion and retries of writes, syncs and the file work of logs.
//!
//! Invariant: a failed write is rolled back before another batch is planned.

use std::io::ErrorKind;

use bytes::Bytes;
use protocol::{ErrorCode, Mono, Now};
use storage::Rollback;
use storage::jobs::perform;
use storage::names::DirName;
use storage::work::{SyncPlan, Work};

use super::lifecycle::state::{Entry, ReplicaState};
use super::maintenance::retention::Removal;
use super::partition::{Partition, Role, error_response};
use super::transactions::Batch;
use super::{Operation, Partitions, Retry, serving};
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{PartitionKey, Requester, Token};
use crate::messages::io::{IoFailure, IoResult, io_result, sync_result};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::messages::partition::{PartitionRequest, ShardResponse};
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::partitions::maintenance::Schedule;
use crate::partitions::maintenance::cleaner::Cleaner;
use crate::partitions::maintenance::idle::Idle;
use crate::timing::slow::DiskOperation;
use crate::timing::stalls::StallKind;
use crate::timing::trace::Span;

/// Spare lists of write buffers that are kept.
const SPARE_MAX: usize = 256;
/// The backoff for file work that failed for lack of a resource.
const RETRY_BACKOFF_MS: i64 = 250;

impl Partitions {
    /// Plans the batch of a [`PartitionRequest::Produce`]. Returns `None` if the response comes later.
    #[inline]
    pub(super) fn produce(
        &mut self,
        now: Now,
        node: &mut Node,
        requester: Requester,
        key: PartitionKey,
        request: PartitionRequest,
        effects: &mut Effects,
    ) -> Option<ShardResponse> {
        let Some(partition) = serving(&mut self.entries, &self.lifecycle, &self.page_cache, key) else {
            return self.wait_or_reject(now, node, requester, key, request);
        };
        let PartitionRequest::Produce { records, info, acks, transaction, .. } = request else { return None };
        // The producer retries until the transaction is resolved.
        if partition.is_in_doubt(info.producer_id) {
            self.rejections.insert(now.mono, key, (&info).into(), ErrorCode::NotLeaderOrFollower);
            return Some(error_response(ErrorCode::NotLeaderOrFollower, None));
        }
        if let Some(transaction) = transaction
            && partition.needs_verification(&info)
        {
            let batch = Batch { records, info, acks, requester, transaction, arrived_at: now.mono };
            return self.start_verification(now, node, key, batch, effects);
        }
        if let Some(error) = self.rejections.check(now.mono, key, &info, partition) {
            return Some(error_response(error, None));
        }
        self.page_cache.pass(records.len() as u64);
        let response = partition.produce(now, records, &info, acks, requester, &mut self.spare);
        if let Some(ShardResponse::Produce { error, .. }) = response {
            if error == ErrorCode::OutOfOrderSequenceNumber {
                return match self.maybe_recall(now, node, key, info, effects) {
                    true => Some(error_response(ErrorCode::RequestTimedOut, None)),
                    false => response,
                };
            }
            self.rejections.insert(now.mono, key, (&info).into(), error);
            if error == ErrorCode::InvalidProducerEpoch {
                partition.log_fenced_producer(now.mono, node, &info, None, effects);
            }
        }
        if response.is_none() && !std::mem::replace(&mut partition.dirty, true) {
            self.dirty.push(key);
        }
        response
    }

    /// The log dir of a log that is open, or is being truncated or closed.
    #[must_use]
    pub fn dir_of_log(&self, key: PartitionKey) -> Option<u16> {
        match self.entries.get(&key)?.state() {
            ReplicaState::Open(it) | ReplicaState::Truncating(it, _) | ReplicaState::Closing(it) => {
                Some(it.dir)
            }
            _ => None,
        }
    }

    pub fn on_appended(
        &mut self,
        now: Now,
        node: &mut Node,
        token: Token,
        result: IoResult<()>,
        mut buffers: Vec<Bytes>,
        effects: &mut Effects,
    ) {
        buffers.clear();
        if self.spare.len() < SPARE_MAX {
            self.spare.push(buffers);
        }
        let Some((key, _)) = self.end(token) else { return };
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else {
            return self.step(node, key, effects);
        };
        let size = partition.written_size();
        let end = partition.log.end();
        if result.is_err() && partition.followed().is_none() {
            for rejected in partition.log.producers().sequences_from(end) {
                self.rejections.insert(now.mono, key, rejected, ErrorCode::KafkaStorageError);
            }
        }
        let back = partition.on_appended(token, result, &mut self.responses);
        if result.is_ok() && partition.followed().is_none() {
            let counts = node.metrics.topics.of(partition.metrics_slot);
            counts.bytes_in += size;
            counts.messages_in += (partition.log.end().0 - end.0) as u64;
        }
        if result.is_ok() && !partition.isr.is_out_of_sync {
            node.on_appended(now.mono, partition.dir, partition.log.config(), size);
        }
        partition.fire(&mut self.fired);
        if partition.has_queued() && !std::mem::replace(&mut partition.dirty, true) {
            self.dirty.push(key);
        }
        let dir = partition.dir;
        match result {
            Ok(()) => self.record_space(node, dir, effects),
            Err(failure) => {
                self.on_log_failure(node, key, failure, effects);
                self.on_unwritable(now, node, key, size, failure, effects);
            }
        }
        if let Some(back) = back {
            self.roll_back(node, key, Box::new(back), JobQueue::File, effects);
        }
        self.after_write(now, node, key, effects);
    }

    /// Starts the syncs, file work and lifecycle steps that are due after a write or a sync.
    pub(super) fn after_write(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        effects: &mut Effects,
    ) {
        if let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) {
            self.schedule.add_changed(partition);
            if let Some(deadline) = partition.next_expiry() {
                node.timers.insert(deadline, Timer::ProduceTimeout(key));
            }
            partition.stamp_written(now.mono);
            let dropped = partition.log.producers().dropped_count();
            if dropped != std::mem::replace(&mut partition.producers_dropped, dropped) {
                let what = "corelog.producers.max exceeded; evicted the producers that were idle longest";
                let name = DirName::current(&partition.topic, key.partition);
                let fields =
                    vec![("partition", name), partition.epoch_field(), ("forgotten", dropped.to_string())];
                effects.log(Level::Warn, what, fields);
            }
            let plan = partition.sync_due(now);
            let has_work = partition.log.has_pending_work();
            self.schedule.add_unsynced(partition);
            if let Some(plan) = plan {
                self.sync(node, key, plan, effects);
            }
            if has_work {
                self.work(node, key, effects);
            }
        }
        self.step(node, key, effects);
    }

    pub(super) fn expire_produces(&mut self, now: Now, node: &mut Node, key: PartitionKey) {
        if let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) {
            let before = self.responses.len();
            partition.expire_produces(now.mono, &mut self.responses);
            node.metrics.produces_expired += (self.responses.len() - before) as u64;
            if let Some(deadline) = partition.next_expiry() {
                node.timers.insert(deadline, Timer::ProduceTimeout(key));
            }
        }
    }

    pub(super) fn sync(&mut self, node: &mut Node, key: PartitionKey, plan: SyncPlan, effects: &mut Effects) {
        let token = self.begin(node, key, Operation::Sync(Box::new(plan.clone())));
        if let ([file], None) = (&plan.files[..], &plan.dir) {
            effects.push(Effect::Sync { token, file: std::sync::Arc::clone(file) });
            return;
        }
        effects.dir_job(JobQueue::File, self.dir_of_log(key), move |disk| {
            let result = match perform::sync(disk, &plan) {
                Err(error) if error.kind() == ErrorKind::NotFound => Err(IoFailure::NotFound),
                synced => sync_result(synced),
            };
            JobResult::FileWork(token, result)
        });
    }

    pub fn on_synced(
        &mut self,
        now: Now,
        node: &mut Node,
        token: Token,
        result: IoResult<()>,
        effects: &mut Effects,
    ) {
        if let Some((key, Operation::Sync(plan))) = self.end(token) {
            self.complete_sync(now, node, key, plan, result, effects);
        }
    }

    pub(super) fn complete_sync(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        plan: Box<SyncPlan>,
        result: IoResult<()>,
        effects: &mut Effects,
    ) {
        if let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) {
            let is_missing = result == Err(IoFailure::NotFound) && partition.role != Role::Offline;
            if let Some(failure) = result.err().filter(|it| is_missing || matches!(it, IoFailure::Full(_))) {
                if partition.safe_end() < partition.log.end() {
                    self.on_unwritable(now, node, key, 0, failure, effects);
                }
                if is_missing {
                    self.maybe_check_files(node, key, None, effects);
                }
                // The sync has not started, but counts as in flight until its retry completes.
                self.retry_later(now, node, key, Retry::Sync(plan));
                return self.step(node, key, effects);
            }
            let is_awaited = partition.safe_end() < partition.log.end() && !partition.isr.is_out_of_sync;
            let took = partition.on_synced(plan.upto, now, result, &mut self.responses);
            node.metrics.syncs.record(took.as_micros() as u64);
            // The event loop does not time the syncs that run as jobs.
            let began = Mono(now.mono.0.saturating_sub(took.as_nanos() as u64));
            node.maybe_record_stall(&StallKind::Disk(partition.dir, DiskOperation::Sync), began, now.mono);
            if is_awaited {
                node.on_disk_latency(partition.dir, Span::new(began, now.mono), DiskOperation::Sync);
            }
            partition.fire(&mut self.fired);
            if let Err(failure) = result {
                self.on_log_failure(node, key, failure, effects);
            }
        }
        Idle::on_synced(self, now, node, key, effects);
        self.after_write(now, node, key, effects);
    }

    /// Hands the log's own file work to jobs. On a disk that has failed each would fail again, or hang.
    pub(super) fn work(&mut self, node: &mut Node, key: PartitionKey, effects: &mut Effects) {
        let next =
            |open: &mut Partition| if open.role == Role::Offline { None } else { open.log.next_work() };
        while let Some(work) = self.get(key).and_then(next) {
            self.work_on(node, key, work, effects);
        }
    }

    pub(super) fn work_on(&mut self, node: &mut Node, key: PartitionKey, work: Work, effects: &mut Effects) {
        let todo = work.clone();
        let token = self.begin(node, key, Operation::Work(Box::new(work)));
        effects.dir_job(JobQueue::File, self.dir_of_log(key), move |disk| {
            JobResult::FileWork(token, io_result(perform::work(disk, &todo)))
        });
    }

    pub(super) fn on_work(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        work: Work,
        result: IoResult<()>,
        effects: &mut Effects,
    ) {
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else { return };
        let blocks_truncation = partition.following.truncation.is_some();
        match (work, result) {
            (Work::Finish(finish), Ok(())) => {
                partition.log.finished(&finish);
                // A Produce may have waited for the sync of this segment.
                partition.advance(&mut self.responses);
                partition.fire(&mut self.fired);
                if finish.log.is_gone() {
                    self.work(node, key, effects);
                }
            }
            (Work::Sidecars(write), Ok(())) => partition.log.on_sidecars_written(&write.done()),
            (Work::Sidecars(_), Err(_)) => partition.log.on_sidecars_failed(),
            (Work::Delete(segments), Ok(())) => {
                partition.log.deleted(&segments);
                self.retention.remove_later(now, node, segments.delay_ms, Removal::Segments(segments));
            }
            (work, Err(IoFailure::Full(_))) => self.retry_later(now, node, key, Retry::Work(Box::new(work))),
            // The check for missing files makes the retry succeed. It does not run before a truncation.
            (work, Err(IoFailure::NotFound)) if partition.role != Role::Offline && !blocks_truncation => {
                self.retry_later(now, node, key, Retry::Work(Box::new(work)));
            }
            _ => {}
        }
        // The recovery point may have moved.
        Schedule::mark_changed(self, key);
        if let Err(failure) = result {
            self.on_log_failure(node, key, failure, effects);
            if blocks_truncation {
                self.on_unwritable(now, node, key, 0, failure, effects);
            }
        }
    }

    pub(super) fn roll_back(
        &mut self,
        node: &mut Node,
        key: PartitionKey,
        back: Box<Rollback>,
        queue: JobQueue,
        effects: &mut Effects,
    ) {
        let token = self.begin(node, key, Operation::Rollback(back.clone()));
        effects.dir_job(queue, self.dir_of_log(key), move |disk| {
            JobResult::FileWork(token, io_result(perform::roll_back(disk, &back)))
        });
    }

    pub(super) fn on_rollback_completed(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        back: Box<Rollback>,
        result: IoResult<()>,
        effects: &mut Effects,
    ) {
        let Some(partition) = self.get(key) else { return };
        let dir = partition.dir;
        match result {
            Ok(()) => partition.on_rolled_back(),
            Err(failure) => {
                self.on_log_failure(node, key, failure, effects);
                // For an offline replica, recovery truncates the file at the next start.
                if !node.dirs.is_failed(dir) && !self.is_unavailable(key) {
                    self.retry_later(now, node, key, Retry::Rollback(back));
                    self.on_unwritable(now, node, key, 0, failure, effects);
                }
            }
        }
    }

    pub(super) fn retry_later(&mut self, now: Now, node: &mut Node, key: PartitionKey, what: Retry) {
        self.retries.push((key, what));
        if self.retry_at.is_none() {
            let at = now.mono.after_ms(RETRY_BACKOFF_MS);
            self.retry_at = Some(at);
            node.timers.insert(at, Timer::RetryFileWork);
        }
    }

    /// Retries all file work that failed for lack of a resource.
    pub(super) fn retry_all(&mut self, node: &mut Node, effects: &mut Effects) {
        self.retry_at = None;
        for (key, what) in std::mem::take(&mut self.retries) {
            match what {
                // Newer work may have superseded this work.
                Retry::Work(work) => match self.get(key) {
                    // The log is about to move. The work is retried when the log is released.
                    Some(partition) if partition.log.is_held() => self.retries.push((key, Retry::Work(work))),
                    Some(partition) if partition.log.is_pending(&work) => {
                        self.work_on(node, key, *work, effects);
                    }
                    // A truncation may have waited for it.
                    _ => self.replication.pending_truncations.push(key),
                },
                Retry::Sync(plan) => {
                    if self.get(key).is_some() {
                        self.sync(node, key, *plan, effects);
                    } else {
                        self.idle.forget_sync(key);
                    }
                }
                Retry::Rollback(back) => {
                    if self.get(key).is_some() {
                        self.roll_back(node, key, back, JobQueue::File, effects);
                    }
                }
                Retry::FileCheck => {
                    self.maybe_check_files(node, key, None, effects);
                    self.step(node, key, effects);
                }
                Retry::Replace(replacing) => {
                    if self.get(key).is_some() {
                        Cleaner::replace(self, node, key, replacing, effects);
                    } else {
                        self.cleaner.end(node, key);
                    }
                }
            }
        }
    }

    /// Cancels the retries of a log that is about to close. Returns false if the log then needs recovery at
    /// the next start.
    pub(super) fn abandon(&mut self, node: &mut Node, key: PartitionKey) -> bool {
        let is_whole = !self.cancel_retries(node, key) && !self.is_unavailable(key);
        if !is_whole && let Some(partition) = self.get(key) {
            // Closing truncates the file to its written end anyway.
            partition.on_rolled_back();
        }
        is_whole
    }

    /// Cancels a partition's retries. Returns whether that leaves work undone.
    pub(super) fn cancel_retries(&mut self, node: &mut Node, key: PartitionKey) -> bool {
        let of_it = self.retries.extract_if(.., |(other, _)| *other == key);
        let of_it: Vec<Retry> = of_it.map(|(_, what)| what).collect();
        if of_it.iter().any(|what| matches!(what, Retry::Replace(_))) {
            self.cleaner.end(node, key);
        }
        if of_it.iter().any(|what| matches!(what, Retry::Sync(_))) {
            self.idle.forget_sync(key);
        }
        // Shutdown syncs the log anyway.
        !of_it.iter().all(|what| matches!(what, Retry::Sync(_)))
    }
}
