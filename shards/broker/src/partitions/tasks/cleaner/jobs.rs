//! Runs the cleaner's jobs as operations of their partitions, so that a partition outlives them.

use protocol::Rng;
use storage::jobs::clean::Cleaning;
use storage::jobs::replace;

use super::{Cleaner, Next};
use crate::messages::ids::{CoreId, PartitionKey, Token};
use crate::messages::io::{IoFailure, IoResult, io_result};
use crate::messages::job::{CleanerStep, JobQueue, JobResult};
use crate::messages::mesh::CleanerPermit;
use crate::partitions::cx::Cx;
use crate::partitions::data_path::{failures, file_work};
use crate::partitions::table::Table;
use crate::partitions::table::notice::{Notice, Removal};
use crate::partitions::table::operation::{Operation, Replacing, Retry};
use crate::partitions::table::state::Entry;

impl Cleaner {
    /// Evaluates a partition in the cleaner's round.
    pub fn visit(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
        if let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open)
            && self.evaluate(cx.now, cx.node, partition)
        {
            table.mark_changed(key);
            file_work::start_pending(cx, table, key);
        }
    }

    /// A compaction has waited for the rate limit.
    pub fn on_timer(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
        let Some(cleaning) = self.take_throttled(key) else { return };
        if table.get(key).is_some() {
            run_cleaning(cx, table, key, cleaning);
        } else {
            self.end(table, cx.node, key);
        }
    }

    /// Aborts throttled compactions, at shutdown or when their partition is removed.
    pub fn abort_throttled(&mut self, cx: &mut Cx<'_>, table: &mut Table, only: Option<PartitionKey>) {
        let keys = self.running().map(|(key, _)| key);
        for key in keys.filter(|key| only.is_none_or(|only| only == *key)).collect::<Vec<_>>() {
            if let Some(cleaning) = self.take_throttled(key) {
                discard_cleaning(cx, table, key, cleaning);
            }
        }
    }

    /// Handles the result of replacing segments with their compacted copy.
    pub fn on_replaced(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        key: PartitionKey,
        mut replacing: Box<Replacing>,
        result: IoResult<()>,
    ) {
        // Once renaming has begun, the next start completes it if this run does not.
        replacing.cleaning.claim();
        let Some(partition) = table.get(key) else {
            return discard_cleaning(cx, table, key, replacing.cleaning);
        };
        let dir = partition.dir;
        match result {
            Ok(()) => {
                let Replacing { cleaning, copy, work } = *replacing;
                partition.log.replaced(copy.segment, &copy.old, cx.now.wall);
                table.notices.push(Notice::Renamed {
                    delay_ms: work.delay_ms,
                    removal: Removal::Segments(work.leftovers()),
                });
                table.mark_changed(key);
                if table.are_closing() {
                    discard_cleaning(cx, table, key, cleaning);
                } else {
                    self.continue_cleaning(cx, table, key, cleaning);
                }
            }
            Err(failure) => {
                failures::on_io_failure(cx, table, dir, failure);
                if let IoFailure::Broken(_) = failure {
                    discard_cleaning(cx, table, key, replacing.cleaning);
                } else {
                    // No segment of the log may be deleted until the compacted copy has replaced the original
                    // segments.
                    file_work::retry_later(table, cx.now, cx.node, key, Retry::Replace(replacing));
                }
            }
        }
    }

    /// Every compaction that holds a permit has exactly one thing in flight. For the simulator.
    pub fn check(&self, table: &Table) {
        let of_operations = table.operations.values().filter_map(|(key, operation)| {
            matches!(operation, Operation::Clean | Operation::Replace(_)).then_some(*key)
        });
        let of_retries =
            table.retries.iter().filter_map(|(key, what)| matches!(what, Retry::Replace(_)).then_some(*key));
        let mut in_flight: Vec<PartitionKey> = of_operations.chain(of_retries).collect();
        in_flight.sort_unstable();
        let expected = self.running().filter(|(_, is_throttled)| !is_throttled).map(|(key, _)| key);
        assert_eq!(in_flight, Vec::from_iter(expected), "a permit is held as long as its compaction lasts");
        assert!(self.running.keys().eq(&table.compactions), "the table lists the compactions");
    }

    fn continue_cleaning(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        key: PartitionKey,
        mut cleaning: Box<Cleaning>,
    ) {
        let moved_bytes = cleaning.take_moved();
        table.page_cache.pass(moved_bytes);
        let dir = table.dir_of_log(key);
        if let Some(cleaning) = self.throttle(cx.now, cx.node, key, dir, cleaning, moved_bytes) {
            run_cleaning(cx, table, key, cleaning);
        }
    }

    /// Handles a message between the cleaners of two shards.
    pub fn handle_permit(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        from: CoreId,
        permit: CleanerPermit,
        is_moving: impl Fn(PartitionKey) -> bool,
    ) {
        let Some(key) = self.on_permit(cx.node, from, permit) else { return };
        debug_assert!(!table.stale.contains(cx.node, key), "the cleaner starts on a stale replica");
        let is_free = !table.are_closing() && !is_moving(key);
        let partition = table.entries.get_mut(&key).and_then(Entry::open).filter(|_| is_free);
        if let Some(cleaning) = self.start(cx.now, cx.node, partition, &mut Rng::new(table.rng.next_u64())) {
            table.compactions.insert(key);
            run_cleaning(cx, table, key, cleaning);
        }
    }

    /// A step of a compaction has ended.
    pub fn on_cleaned(&mut self, cx: &mut Cx<'_>, table: &mut Table, token: Token, step: CleanerStep) {
        let Some((key, _)) = table.end(token) else { return };
        debug_assert!(!table.stale.contains(cx.node, key), "the cleaner continues on a stale replica");
        let is_running = !table.are_closing();
        let partition = table.entries.get_mut(&key).and_then(Entry::open).filter(|_| is_running);
        let dir = partition.as_ref().map(|partition| partition.dir);
        match self.on_step(cx.now, cx.node, partition, step, cx.effects) {
            Next::Continue(cleaning) => self.continue_cleaning(cx, table, key, cleaning),
            Next::Replace(replacing) => replace(cx, table, key, replacing),
            Next::Discard(cleaning, failure) => {
                if let Some((dir, failure)) = dir.zip(failure) {
                    failures::on_io_failure(cx, table, dir, failure);
                }
                discard_cleaning(cx, table, key, cleaning);
            }
            Next::Done => {
                self.end(table, cx.node, key);
                table.mark_changed(key);
                table.notices.push(Notice::Compacted(key));
            }
        }
        table.notices.push(Notice::OperationEnded(key));
    }
}

/// Renames the files of a compacted copy, in order with rolls and deletions.
pub fn replace(cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey, replacing: Box<Replacing>) {
    let work = replacing.work.clone();
    let token = table.begin(cx.node, key, Operation::Replace(replacing));
    cx.effects.dir_job(JobQueue::BackgroundFile(Some(key)), table.dir_of_log(key), move |disk| {
        JobResult::FileWork(token, io_result(replace::replace(disk, &work)))
    });
}

fn run_cleaning(cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey, mut cleaning: Box<Cleaning>) {
    let token = table.begin(cx.node, key, Operation::Clean);
    cx.effects.dir_job(JobQueue::Long, table.dir_of_log(key), move |disk| {
        let result = cleaning.step(disk);
        JobResult::Cleaned(token, Box::new(CleanerStep { cleaning, result }))
    });
}

/// Deletes an aborted compaction's temporary files, and then ends the compaction. Any leftover files are
/// deleted when the log is next opened.
fn discard_cleaning(cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey, cleaning: Box<Cleaning>) {
    let token = table.begin(cx.node, key, Operation::Clean);
    cx.effects.dir_job(JobQueue::BackgroundFile(Some(key)), table.dir_of_log(key), move |disk| {
        let _ = cleaning.discard(disk);
        JobResult::FileWork(token, Ok(()))
    });
}
