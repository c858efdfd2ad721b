//! Routes events to the [`cleaner`](super::cleaner), and runs its jobs as operations of their partitions, so
//! that a partition outlives them.

use protocol::{Now, Rng};
use storage::jobs::clean::Cleaning;
use storage::jobs::replace;

use super::cleaner::{Cleaner, Next, Replacing};
use super::retention::{Removal, Retention};
use crate::messages::effect::Effects;
use crate::messages::ids::{CoreId, PartitionKey, Token};
use crate::messages::io::{IoFailure, IoResult, io_result};
use crate::messages::job::{CleanerStep, JobQueue, JobResult};
use crate::messages::mesh::CleanerPermit;
use crate::messages::timer::MaintenanceTask;
use crate::node::Node;
use crate::partitions::lifecycle::state::Entry;
use crate::partitions::maintenance::Schedule;
use crate::partitions::{Operation, Partitions, Retry};

impl Cleaner {
    /// Evaluates a partition in the cleaner's round, unless it is moving.
    pub(super) fn visit(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        effects: &mut Effects,
    ) {
        if !partitions.moves.is_moving(key)
            && let Some(partition) = partitions.entries.get_mut(&key).and_then(Entry::open)
            && partitions.cleaner.evaluate(now, node, partition)
        {
            Schedule::mark_changed(partitions, key);
            partitions.work(node, key, effects);
        }
    }

    /// A compaction has waited for the rate limit.
    pub(super) fn wake_cleaning(
        partitions: &mut Partitions,
        node: &mut Node,
        key: PartitionKey,
        effects: &mut Effects,
    ) {
        let Some(cleaning) = partitions.cleaner.take_throttled(key) else { return };
        if partitions.get(key).is_some() {
            Self::run_cleaning(partitions, node, key, cleaning, effects);
        } else {
            partitions.cleaner.end(node, key);
        }
    }

    /// Aborts throttled compactions, at shutdown or when their partition is removed.
    pub(in crate::partitions) fn forget_cleaning(
        partitions: &mut Partitions,
        node: &mut Node,
        only: Option<PartitionKey>,
        effects: &mut Effects,
    ) {
        let keys = partitions.cleaner.running().map(|(key, _)| key);
        for key in keys.filter(|key| only.is_none_or(|only| only == *key)).collect::<Vec<_>>() {
            if let Some(cleaning) = partitions.cleaner.take_throttled(key) {
                Self::discard_cleaning(partitions, node, key, cleaning, effects);
            }
        }
    }

    /// Renames the files of a compacted copy, in order with rolls and deletions.
    pub(in crate::partitions) fn replace(
        partitions: &mut Partitions,
        node: &mut Node,
        key: PartitionKey,
        replacing: Box<Replacing>,
        effects: &mut Effects,
    ) {
        let work = replacing.work.clone();
        let token = partitions.begin(node, key, Operation::Replace(replacing));
        effects.dir_job(JobQueue::File, partitions.dir_of_log(key), move |disk| {
            JobResult::FileWork(token, io_result(replace::replace(disk, &work)))
        });
    }

    /// Handles the result of replacing segments with their compacted copy.
    pub(in crate::partitions) fn on_replaced(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        mut replacing: Box<Replacing>,
        result: IoResult<()>,
        effects: &mut Effects,
    ) {
        // Once renaming has begun, the next start completes it if this run does not.
        replacing.cleaning.claim();
        let Some(partition) = partitions.get(key) else {
            return Self::discard_cleaning(partitions, node, key, replacing.cleaning, effects);
        };
        let dir = partition.dir;
        match result {
            Ok(()) => {
                let Replacing { cleaning, copy, work } = *replacing;
                partition.log.replaced(copy.segment, &copy.old, now.wall);
                partitions.retention.remove_later(
                    now,
                    node,
                    work.delay_ms,
                    Removal::Segments(work.leftovers()),
                );
                Schedule::mark_changed(partitions, key);
                if partitions.are_closing() {
                    Self::discard_cleaning(partitions, node, key, cleaning, effects);
                } else {
                    Self::continue_cleaning(partitions, now, node, key, cleaning, effects);
                }
            }
            Err(failure) => {
                partitions.on_io_failure(node, dir, failure, effects);
                if let IoFailure::Broken(_) = failure {
                    Self::discard_cleaning(partitions, node, key, replacing.cleaning, effects);
                } else {
                    // No segment of the log may be deleted until the compacted copy has replaced the original
                    // segments.
                    partitions.retry_later(now, node, key, Retry::Replace(replacing));
                }
            }
        }
    }

    /// Every compaction that holds a permit has exactly one thing in flight. For the simulator.
    pub(in crate::partitions) fn check_cleaning(partitions: &Partitions) {
        let of_operations = partitions.operations.values().filter_map(|(key, operation)| {
            matches!(operation, Operation::Clean | Operation::Replace(_)).then_some(*key)
        });
        let of_retries = partitions
            .retries
            .iter()
            .filter_map(|(key, what)| matches!(what, Retry::Replace(_)).then_some(*key));
        let mut in_flight: Vec<PartitionKey> = of_operations.chain(of_retries).collect();
        in_flight.sort_unstable();
        let expected =
            partitions.cleaner.running().filter(|(_, is_throttled)| !is_throttled).map(|(key, _)| key);
        assert_eq!(in_flight, Vec::from_iter(expected), "a permit is held as long as its compaction lasts");
    }

    fn continue_cleaning(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        mut cleaning: Box<Cleaning>,
        effects: &mut Effects,
    ) {
        let moved_bytes = cleaning.take_moved();
        partitions.page_cache.pass(moved_bytes);
        let dir = partitions.dir_of_log(key);
        if let Some(cleaning) = partitions.cleaner.throttle(now, node, key, dir, cleaning, moved_bytes) {
            Self::run_cleaning(partitions, node, key, cleaning, effects);
        }
    }

    fn run_cleaning(
        partitions: &mut Partitions,
        node: &mut Node,
        key: PartitionKey,
        mut cleaning: Box<Cleaning>,
        effects: &mut Effects,
    ) {
        let token = partitions.begin(node, key, Operation::Clean);
        effects.dir_job(JobQueue::Long, partitions.dir_of_log(key), move |disk| {
            let result = cleaning.step(disk);
            JobResult::Cleaned(token, Box::new(CleanerStep { cleaning, result }))
        });
    }

    /// Deletes an aborted compaction's temporary files, and then ends the compaction. Any leftover files are
    /// deleted when the log is next opened.
    fn discard_cleaning(
        partitions: &mut Partitions,
        node: &mut Node,
        key: PartitionKey,
        cleaning: Box<Cleaning>,
        effects: &mut Effects,
    ) {
        let token = partitions.begin(node, key, Operation::Clean);
        effects.dir_job(JobQueue::File, partitions.dir_of_log(key), move |disk| {
            let _ = cleaning.discard(disk);
            JobResult::FileWork(token, Ok(()))
        });
    }
}

impl Partitions {
    /// Handles a message between the cleaners of two shards.
    pub fn on_cleaner_permit(
        &mut self,
        now: Now,
        node: &mut Node,
        from: CoreId,
        permit: CleanerPermit,
        effects: &mut Effects,
    ) {
        let Some(key) = self.cleaner.on_permit(node, from, permit) else { return };
        let is_free = !self.are_closing() && !self.moves.is_moving(key);
        let partition = self.entries.get_mut(&key).and_then(Entry::open).filter(|_| is_free);
        if let Some(cleaning) = self.cleaner.start(now, node, partition, &mut Rng::new(self.rng.next_u64())) {
            Cleaner::run_cleaning(self, node, key, cleaning, effects);
        }
    }

    /// A step of a compaction has ended.
    pub fn on_cleaned(
        &mut self,
        now: Now,
        node: &mut Node,
        token: Token,
        step: CleanerStep,
        effects: &mut Effects,
    ) {
        let Some((key, _)) = self.end(token) else { return };
        let is_running = !self.are_closing();
        let partition = self.entries.get_mut(&key).and_then(Entry::open).filter(|_| is_running);
        let dir = partition.as_ref().map(|partition| partition.dir);
        match self.cleaner.on_step(now, node, partition, step, effects) {
            Next::Continue(cleaning) => Cleaner::continue_cleaning(self, now, node, key, cleaning, effects),
            Next::Replace(replacing) => Cleaner::replace(self, node, key, replacing, effects),
            Next::Discard(cleaning, failure) => {
                if let Some((dir, failure)) = dir.zip(failure) {
                    self.on_io_failure(node, dir, failure, effects);
                }
                Cleaner::discard_cleaning(self, node, key, cleaning, effects);
            }
            Next::Done => {
                Schedule::mark_changed(self, key);
                Retention::retain(self, now, node, key, effects);
                Schedule::begin_round(self, now, node, MaintenanceTask::Clean, effects);
            }
        }
        self.step(node, key, effects);
    }
}
