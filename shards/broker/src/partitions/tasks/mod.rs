//! The background tasks of a shard's logs. Each is a module below this one that owns its state, and uses the
//! table and the data path, but no other task. What one task needs of another is in the table, or is a
//! `Notice`.
//!
//! This file has what concerns several tasks: a replica that leaves, a truncation, a shutdown, and retries.
//! `rounds` runs the periodic ones.

mod cleaner;
pub(super) mod free_space;
mod idle;
pub(super) mod missing_files;
pub mod moves;
mod remote_reads;
mod remover;
mod repair;
pub mod restore;
pub(super) mod retention;
mod rounds;
mod scrubber;
mod slow;
mod unwritable;

use super::cx::Cx;
use super::data_path::failures::maybe_check_files;
use super::data_path::file_work;
use super::table::Table;
use super::table::notice::Notice;
use super::table::operation::Retry;
use crate::messages::ids::PartitionKey;
use crate::messages::job::JobQueue;
use crate::messages::timer::Timer;
use crate::node::Identity;
use crate::node::Node;
use cleaner::Cleaner;

use idle::Idle;
use moves::Moves;
use remote_reads::RemoteReads;
use remover::Remover;
use repair::Repairs;
use restore::Restores;
use rounds::Schedule;
use scrubber::Scrubber;
use slow::SlowReplicas;
use unwritable::Unwritable;

pub(super) struct Tasks {
    schedule: Schedule,
    /// So many of the first of `Table::retries` wait for a step.
    due_retries_count: usize,
    pub cleaner: Cleaner,
    pub idle: Idle,
    pub moves: Moves,
    pub remote_reads: RemoteReads,
    pub remover: Remover,
    pub repairs: Repairs,
    pub restores: Restores,
    pub scrubber: Scrubber,
    pub slow: SlowReplicas,
    pub unwritable: Unwritable,
}

impl Tasks {
    pub fn new(identity: &Identity) -> Self {
        Self {
            schedule: Schedule::new(identity),
            due_retries_count: 0,
            cleaner: Cleaner::default(),
            idle: Idle::default(),
            moves: Moves::default(),
            remote_reads: RemoteReads::default(),
            remover: Remover::default(),
            repairs: Repairs::default(),
            restores: Restores::default(),
            scrubber: Scrubber::default(),
            slow: SlowReplicas::new(identity),
            unwritable: Unwritable::default(),
        }
    }

    /// Retries the file work that is due in steps: on a full disk every partition may have some.
    pub fn on_retry_timer(&mut self, cx: &mut Cx<'_>, table: &mut Table) {
        if table.retry_at.take_if(|at| *at <= cx.now.mono).is_some() {
            self.due_retries_count = table.retries.len();
        }
        self.retry_first(cx, table, self.due_retries_count.min(cx.node.identity.slices.step_count));
        if self.due_retries_count > 0 {
            cx.node.steps.push_back(Timer::RetryFileWork);
        }
    }

    /// Retries all file work that failed for lack of a resource.
    pub fn retry_file_work(&mut self, cx: &mut Cx<'_>, table: &mut Table) {
        table.retry_at = None;
        self.due_retries_count = table.retries.len();
        self.retry_first(cx, table, self.due_retries_count);
    }

    fn retry_first(&mut self, cx: &mut Cx<'_>, table: &mut Table, count: usize) {
        self.due_retries_count -= count;
        // Some may have been cancelled since they became due.
        for (key, what) in Vec::from_iter(table.retries.drain(..count.min(table.retries.len()))) {
            match what {
                // Newer work may have superseded this work.
                Retry::Work(work) => match table.get(key) {
                    // The log is about to move. The work is retried when the log is released.
                    Some(partition) if partition.log.is_held() => {
                        table.retries.push((key, Retry::Work(work)))
                    }
                    Some(partition) if partition.log.is_pending(&work) => {
                        file_work::start(cx, table, key, *work);
                    }
                    // A truncation may have waited for it.
                    _ => table.replication.pending_truncations.push(key),
                },
                Retry::Sync(plan) => {
                    if table.get(key).is_some() {
                        file_work::sync(cx, table, key, *plan);
                    } else {
                        self.idle.forget_sync(key);
                    }
                }
                Retry::Rollback(back) => {
                    if table.get(key).is_some() {
                        file_work::roll_back(cx, table, key, back, JobQueue::AwaitedFile(Some(key)));
                    }
                }
                Retry::FileCheck => {
                    maybe_check_files(cx, table, key, None);
                    table.notices.push(Notice::OperationEnded(key));
                }
                Retry::Replace(replacing) => {
                    if table.get(key).is_some() {
                        cleaner::replace(cx, table, key, replacing);
                    } else {
                        self.cleaner.end(table, cx.node, key);
                    }
                }
            }
        }
    }

    /// Cancels the retries of a log that is about to close. Returns false if the log then needs recovery at
    /// the next start.
    pub fn abandon(&mut self, table: &mut Table, node: &mut Node, key: PartitionKey) -> bool {
        let is_whole = !self.cancel_retries(table, node, key) && !table.is_unavailable(key);
        if !is_whole && let Some(partition) = table.get(key) {
            // Closing truncates the file to its written end anyway.
            partition.on_rolled_back();
        }
        is_whole
    }

    /// Cancels a partition's retries. Returns whether that leaves work undone.
    pub fn cancel_retries(&mut self, table: &mut Table, node: &mut Node, key: PartitionKey) -> bool {
        let of_it = table.retries.extract_if(.., |(other, _)| *other == key);
        let of_it: Vec<Retry> = of_it.map(|(_, what)| what).collect();
        if of_it.iter().any(|what| matches!(what, Retry::Replace(_))) {
            self.cleaner.end(table, node, key);
        }
        if of_it.iter().any(|what| matches!(what, Retry::Sync(_))) {
            self.idle.forget_sync(key);
        }
        // Shutdown syncs the log anyway.
        !of_it.iter().all(|what| matches!(what, Retry::Sync(_)))
    }

    /// Tells each task of a replica that is no longer assigned to this broker.
    pub fn forget(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
        self.cleaner.abort_throttled(cx, table, Some(key));
        self.moves.forget(cx, table, key);
        self.scrubber.forget(key);
        self.repairs.recheck_holes(cx.node, key);
        self.unwritable.forget(key);
    }

    /// Ends the work that a shutdown must not wait for.
    pub fn stop(&mut self, cx: &mut Cx<'_>, table: &mut Table) {
        self.cleaner.abort_throttled(cx, table, None);
        let moving = self.moves.keys();
        self.moves.stop(cx, table);
        // Space may have been freed since the last attempt.
        self.retry_file_work(cx, table);
        // An idle log is closed before its `Notice::Released` is handled.
        for key in moving {
            file_work::start_pending(cx, table, key);
        }
    }

    /// Ends the work that a truncation must not wait for.
    pub fn on_truncation_requested(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
        self.cleaner.abort_throttled(cx, table, Some(key));
        self.scrubber.abandon_job(table, key);
        self.repairs.recheck_holes(cx.node, key);
    }

    pub fn apply_retention(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
        let is_rewriting = table.compactions.contains(&key) || self.repairs.holds_retention(cx.now.mono, key);
        retention::retain(cx, table, key, is_rewriting);
    }
}
