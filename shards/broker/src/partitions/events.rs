//! Routes a shard's events to the floor or the task that owns them: completed I/O and jobs, timers, messages
//! of other cores, and the end of a pass. It decides nothing.

use std::sync::Arc;

use bytes::Bytes;
use coordinator::transactions;
use protocol::Mono;
use storage::store::StoreResult;
use storage::work::SyncPlan;

use super::Partitions;
use super::cx::Cx;
use super::data_path::verifications::{VerificationResult, Verifications};
use super::data_path::{appends, early, failures, file_work, leading, searches};
use super::table::operation::Operation;
use super::tasks::{free_space, missing_files, retention};
use crate::messages::ids::{CoreId, PartitionKey, Token};
use crate::messages::io::IoResult;
use crate::messages::job::JobResult;
use crate::messages::mesh::{CleanerPermit, MetadataUpdate};
use crate::messages::partition::ShardResponse;
use crate::messages::timer::Timer;
use crate::node::Node;

impl Partitions {
    /// Applies a metadata update.
    pub fn publish(&mut self, cx: &mut Cx<'_>, update: &MetadataUpdate) {
        self.lifecycle.publish(cx, &mut self.table, &mut self.tasks, &self.path, update);
        self.handle_notices(cx);
    }

    pub fn on_appended(&mut self, cx: &mut Cx<'_>, token: Token, result: IoResult<()>, buffers: Vec<Bytes>) {
        self.table.recycle(buffers);
        if let Some((key, _)) = self.table.end(token) {
            appends::on_appended(cx, &mut self.table, key, token, result);
            self.step(cx, key);
        }
    }

    pub fn on_synced(&mut self, cx: &mut Cx<'_>, token: Token, result: IoResult<()>) {
        if let Some((key, Operation::Sync(plan))) = self.table.end(token) {
            self.complete_sync(cx, key, plan, result);
            self.step(cx, key);
        }
    }

    /// Handles a completed read of a search.
    pub fn on_read(&mut self, cx: &mut Cx<'_>, token: Token, result: IoResult<Bytes>) {
        self.path.searches.on_read(cx, &mut self.table, token, result);
        self.handle_notices(cx);
    }

    /// The remote store has responded.
    pub fn on_store(&mut self, cx: &mut Cx<'_>, token: Token, result: StoreResult) {
        let Self { tasks, path, table, .. } = self;
        if path.recalls.awaits_store(token) {
            path.recalls.on_store(cx, table, token, result);
        } else if tasks.remote_reads.awaits_store(token) {
            tasks.remote_reads.on_store(cx, table, path, token, result);
        } else {
            tasks.restores.on_store(cx, table, token, result);
        }
        self.handle_notices(cx);
    }

    pub fn on_job(&mut self, cx: &mut Cx<'_>, done: JobResult) {
        self.refresh_for_job(cx, &done);
        let Self { lifecycle, tasks, path, table } = self;
        match done {
            JobResult::FileWork(token, result) => self.on_file_work(cx, token, result),
            JobResult::HoleMeasured(token, hole) => {
                if let Some((key, requester, blocked)) = searches::on_hole_measured(cx, table, token, hole) {
                    // The response depends on whether the repair takes the hole for lost.
                    self.handle_notices(cx);
                    self.path.searches.retry_blocked(cx, &mut self.table, key, requester, blocked);
                }
            }
            JobResult::RecordSearched(token, found) => {
                path.searches.on_record_searched(cx, table, token, found)
            }
            JobResult::FilesSuspect(suspects) => {
                for (key, segment) in suspects {
                    failures::maybe_check_files(cx, table, key, Some(segment));
                }
            }
            JobResult::FilesChecked(token, result) => {
                missing_files::on_files_checked(cx, table, token, result)
            }
            JobResult::Scrubbed(token, step) => tasks.scrubber.on_scrubbed(cx, table, token, *step),
            JobResult::Repaired(token, step) => tasks.repairs.on_job(cx, table, token, *step),
            JobResult::Cleaned(token, step) => tasks.cleaner.on_cleaned(cx, table, token, *step),
            JobResult::Moved(token, step) => tasks.moves.on_moved(cx, table, token, *step),
            JobResult::FreeSpace(dir, space) => free_space::on_measured(table, cx.node, dir, space),
            JobResult::Probed(dir, result) => tasks.unwritable.on_probed(cx, table, dir, result),
            JobResult::Truncated(token, log) => lifecycle.on_truncated(cx, table, tasks, token, log),
            JobResult::LogsOpened(opened) => lifecycle.on_logs_opened(cx, table, tasks, opened),
            JobResult::LogsClosed(closed) => lifecycle.on_logs_closed(cx, table, tasks, closed),
            JobResult::DirsRenamed(renamed) => lifecycle.on_dirs_renamed(cx, table, tasks, renamed),
            JobResult::SetAside(deleted) => lifecycle.on_set_aside(table, tasks, cx.now, cx.node, deleted),
            // Other modules own these jobs.
            JobResult::SaltedPassword(..)
            | JobResult::TokenCredential(_)
            | JobResult::LoginStep(..)
            | JobResult::AuthenticationStep(_)
            | JobResult::Validated(_)
            | JobResult::ResponseBody(..)
            | JobResult::ReadOnly(..)
            | JobResult::Planned(..)
            | JobResult::Encoded(..)
            | JobResult::NewSession(..)
            | JobResult::PeerRequest(..)
            | JobResult::ForwardChecked(..)
            | JobResult::CommitChecked(..)
            | JobResult::AuthorizedBody(..)
            | JobResult::CoordinatorReturned(_)
            | JobResult::GroupsDecoded(..)
            | JobResult::VerificationBuilt(..)
            | JobResult::ShareDecoded(..)
            | JobResult::SecurityValidated(_)
            | JobResult::TelemetrySubscribed(_)
            | JobResult::TelemetryPushed(_)
            | JobResult::Share(..)
            | JobResult::Tiered(..)
            | JobResult::CheckpointsWritten(..)
            | JobResult::CoordinatorLoaded(_)
            | JobResult::CoordinatorComputed(_)
            | JobResult::Quorum(_)
            | JobResult::Untracked => {}
        }
        self.handle_notices(cx);
    }

    pub fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        self.refresh_for_timer(cx, timer);
        let has_stale = self.has_stale(cx.node);
        let Self { lifecycle, tasks, path, table } = self;
        if table.are_closing() && !matches!(timer, Timer::RemoteRead(_) | Timer::OpenedLogs) {
            return;
        }
        match timer {
            Timer::ProduceTimeout(key) => appends::expire_produces(table, cx.now, cx.node, key),
            Timer::DeleteRecordsTimeout(key) => leading::settle_leader(table, cx.now, cx.node, key),
            Timer::EarlyRequestTimeout(key) => early::expire(table, cx.now, cx.node, key),
            Timer::RetryVerification => path.transactions.retry_verifications(cx.now, cx.node),
            Timer::TailExpiry => {
                if path.tail.expire(cx.now.mono) {
                    cx.node.steps.push_back(timer);
                }
            }
            Timer::RemoteRead(token) => tasks.remote_reads.on_timer(cx, table, path, token),
            Timer::Maintenance(round) => tasks.on_round_timer(cx, table, round),
            // Retention and the cleaner must not delete records under a config that was replaced.
            Timer::MaintenanceSlice if has_stale => cx.node.steps.push_back(timer),
            Timer::MaintenanceSlice => tasks.continue_rounds(cx, table),
            Timer::Clean(key) => tasks.cleaner.on_timer(cx, table, key),
            Timer::Repair(key) => tasks.repairs.on_timer(cx, table, key),
            Timer::Scrub => tasks.scrubber.on_timer(cx, table),
            Timer::Move(key) => tasks.moves.wake(cx, table, key),
            Timer::Unwritable(key) => tasks.unwritable.on_timer(cx, table, key),
            Timer::Probe(dir) => tasks.unwritable.probe(cx, table, dir),
            Timer::SlowReplicas => tasks.slow.on_timer(cx, table),
            Timer::RetryFileWork => tasks.on_retry_timer(cx, table),
            Timer::Removal => tasks.remover.remove_due(cx, table, |table, node, key, dir| {
                lifecycle.release_deleted(table, node, key, dir)
            }),
            Timer::StaleReplicas => {
                cx.node.metrics.deferred.stale_replica_steps += 1;
                lifecycle.refresh_next(cx, table, tasks, cx.node.identity.slices.step_count);
                table.stale.end_step(cx.node);
            }
            Timer::OpenedLogs => lifecycle.continue_opened(cx, table, tasks),
            Timer::RetryOpen(key) => lifecycle.on_retry_timer(cx, table, tasks, key),
            // Other modules own these timers.
            Timer::Request(_)
            | Timer::Unmute(_)
            | Timer::ConnectionMove
            | Timer::Coordinator(_)
            | Timer::PacedMessages
            | Timer::VerificationResults
            | Timer::SharePartitions
            | Timer::RetryShareState(_)
            | Timer::SharePartition(_)
            | Timer::ShareFetch(_)
            | Timer::ShareWait(_)
            | Timer::ShareWatch(_)
            | Timer::Tiered
            | Timer::CheckpointRetry(_)
            | Timer::AlterPartitionResponse
            | Timer::StaleConfigs
            | Timer::WideFetch(_)
            | Timer::WideProduce(_)
            | Timer::WideRequests
            | Timer::SlicedQueue
            | Timer::AutoCreate
            | Timer::FetchResponse(_)
            | Timer::Wakeups
            | Timer::Listings => {}
        }
        self.handle_notices(cx);
    }

    /// Continues the operation that waited for a checkpoint write, which may have failed.
    pub fn on_checkpointed(&mut self, cx: &mut Cx<'_>, token: Token, is_durable: bool) {
        self.refresh_for_operation(cx, token);
        let Self { lifecycle, tasks, table, .. } = self;
        let Some((key, operation)) = table.end(token) else { return };
        match operation {
            Operation::CheckpointMove => {
                tasks.moves.on_move_checkpointed(cx, table, key);
                self.step(cx, key);
            }
            Operation::CheckpointStart(start) => {
                if retention::on_start_checkpointed(table, key, start) {
                    tasks.apply_retention(cx, table, key);
                }
                self.step(cx, key);
            }
            Operation::Repair => tasks.repairs.on_checkpointed(cx, table, key, is_durable),
            Operation::Truncate => lifecycle.on_truncation_checkpointed(cx, table, tasks, key, is_durable),
            _ => lifecycle.on_checkpoint_removed(key),
        }
        self.handle_notices(cx);
    }

    /// Handles a message between the cleaners of two shards.
    pub fn on_cleaner_permit(&mut self, cx: &mut Cx<'_>, from: CoreId, permit: CleanerPermit) {
        if let Some(key) = self.tasks.cleaner.next_candidate() {
            self.maybe_refresh(cx, key);
        }
        let is_moving = |key| self.tasks.moves.is_moving(key);
        self.tasks.cleaner.handle_permit(cx, &mut self.table, from, permit, is_moving);
    }

    /// Records the preferred log dirs of partitions that this broker does not have yet.
    pub fn prefer(&mut self, wanted: &[(Arc<str>, i32, u16)]) {
        self.tasks.moves.prefer(wanted);
    }

    /// A deleted topic has freed the directory name of a new log.
    pub fn on_name_freed(&mut self, cx: &mut Cx<'_>, key: PartitionKey) {
        self.lifecycle.on_name_freed(cx, &mut self.table, &mut self.tasks, key);
        self.handle_notices(cx);
    }

    pub fn on_dir_failed(&mut self, cx: &mut Cx<'_>, dir: u16) {
        failures::on_dir_failed(&mut self.table, dir);
        self.handle_notices(cx);
    }

    /// Another module has missed one of the log's files.
    pub fn maybe_check_files(&mut self, cx: &mut Cx<'_>, key: PartitionKey) {
        failures::maybe_check_files(cx, &mut self.table, key, None);
    }

    /// The watchdog takes a replica out of the ISR, or lets it rejoin.
    pub fn set_suspended(&mut self, node: &Node, key: PartitionKey, is_suspended: bool) {
        self.tasks.unwritable.set_suspended(&mut self.table, node, key, is_suspended);
    }

    /// A shard of this broker was stuck, so followers got errors and are still backing off.
    pub fn excuse_followers(&mut self, now: Mono) {
        self.tasks.slow.excuse_followers(now, &self.table.identity);
    }

    /// The requests to transaction coordinators that this pass has gathered.
    #[inline]
    pub fn verifications(&mut self) -> &mut Verifications {
        &mut self.path.transactions.verifications
    }

    /// Handles the coordinator's AddPartitionsToTxn response.
    pub fn on_verification_response(&mut self, cx: &mut Cx<'_>, token: Token, response: ShardResponse) {
        let ShardResponse::Transaction(response) = response else { return };
        let transactions::Response::AddPartitions(response) = *response else { return };
        let results = self.verifications().on_response(cx.node, token, response, cx.effects);
        self.apply_verifications(cx, results);
    }

    /// One step of the responses for many partitions.
    pub fn continue_verifications(&mut self, cx: &mut Cx<'_>) {
        let results = self.verifications().next_results(cx.node, cx.effects);
        self.apply_verifications(cx, results);
    }

    fn apply_verifications(&mut self, cx: &mut Cx<'_>, results: Vec<VerificationResult>) {
        let mut retry_at = None;
        for result in results {
            self.maybe_refresh(cx, result.key);
            retry_at =
                retry_at.or(self.path.transactions.on_verification_result(cx, &mut self.table, result));
        }
        if let Some(at) = retry_at {
            cx.node.timers.insert(at, Timer::RetryVerification);
        }
    }

    /// Starts to close all logs for a clean shutdown.
    pub fn close_all(&mut self, cx: &mut Cx<'_>) {
        self.refresh_all(cx);
        self.lifecycle.close_all(cx, &mut self.table, &mut self.tasks);
        self.handle_notices(cx);
    }

    /// Starts the pending truncations of logs that have no operation in flight.
    pub fn begin_truncations(&mut self, cx: &mut Cx<'_>) {
        self.lifecycle.begin_truncations(cx, &mut self.table, &mut self.tasks);
        self.handle_notices(cx);
    }

    /// Ends a pass: writes the queued batches, and renames the directories of removed replicas.
    #[inline(always)]
    pub fn finish(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now.mono;
        self.path.write_queued(cx, &mut self.table, |node, partition| {
            self.tasks.slow.on_write(now, node, partition)
        });
        if self.lifecycle.has_leaving() {
            self.lifecycle.rename_leaving(cx, &mut self.table);
        }
    }

    /// Like [`Self::finish`], after a step. It is a function of its own so that `finish` stays inlined.
    #[inline(never)]
    pub fn finish_step(&mut self, cx: &mut Cx<'_>) {
        // The end of the pass begins truncations before it writes.
        if self.table.replication.pending_truncations.is_empty() {
            self.finish(cx);
        }
    }

    fn on_file_work(&mut self, cx: &mut Cx<'_>, token: Token, result: IoResult<()>) {
        let Self { tasks, table, .. } = self;
        tasks.remover.on_removed(cx, table, token, result);
        let Some((key, operation)) = table.end(token) else { return };
        match operation {
            Operation::Sync(plan) => self.complete_sync(cx, key, plan, result),
            Operation::Rollback(back) => file_work::on_rollback_completed(cx, table, key, back, result),
            Operation::Work(work) => file_work::on_completed(cx, table, key, *work, result),
            Operation::Replace(replacing) => tasks.cleaner.on_replaced(cx, table, key, replacing, result),
            Operation::Clean => tasks.cleaner.end(table, cx.node, key),
            Operation::Close { .. }
            | Operation::Rename(_)
            | Operation::RemoveCheckpoint
            | Operation::CheckpointMove
            | Operation::CheckpointStart(_)
            | Operation::Move
            | Operation::Scrub
            | Operation::FileCheck
            | Operation::Repair
            | Operation::Truncate
            | Operation::Append
            | Operation::Search(..)
            | Operation::CorruptionScan(..)
            | Operation::Open(_) => {}
        }
        self.step(cx, key);
    }

    fn complete_sync(
        &mut self,
        cx: &mut Cx<'_>,
        key: PartitionKey,
        plan: Box<SyncPlan>,
        result: IoResult<()>,
    ) {
        if file_work::on_synced(cx, &mut self.table, key, plan, result) {
            self.tasks.idle.on_synced(cx, &mut self.table, key);
            file_work::after_write(cx, &mut self.table, key);
        }
    }
}
