//! The order in which a file thread runs its jobs. The event loops and the simulator both use it.
//!
//! A roll takes five syncs, and a topic's partitions often roll together. So a job that a client waits for
//! passes the jobs that none waits for, and takes the earlier jobs of its log along.
//!
//! Invariants:
//! - the jobs of one log run in submission order, and so do the awaited jobs;
//! - a [`JobQueue::File`] job neither passes another nor is passed;
//! - the oldest job runs after `PASSES_COUNT_MAX` others at most;
//! - no job passes one that has waited through `TOTAL_PASSES_COUNT_MAX` passes, so a backlog drains under
//!   steady awaited work.

use std::collections::VecDeque;

use super::ids::PartitionKey;
use super::job::JobQueue;

const PASSES_COUNT_MAX: usize = 4;
const TOTAL_PASSES_COUNT_MAX: u64 = 256;

/// The jobs that wait for one thread. Those of other threads than a file thread keep their order.
pub struct FileOrder<T> {
    jobs: VecDeque<Queued<T>>,
    awaited_count: usize,
    /// How many jobs have passed the oldest one.
    passes_count: usize,
    /// How many jobs have ever run out of turn.
    total_passes_count: u64,
}

struct Queued<T> {
    queue: JobQueue,
    job: T,
    /// The `total_passes_count` from which no job passes it.
    overdue_at: u64,
}

impl<T> Default for FileOrder<T> {
    fn default() -> Self {
        Self { jobs: VecDeque::new(), awaited_count: 0, passes_count: 0, total_passes_count: 0 }
    }
}

impl<T> FileOrder<T> {
    pub fn push(&mut self, queue: JobQueue, job: T) {
        self.awaited_count += usize::from(is_awaited(queue));
        let overdue_at = self.total_passes_count + TOTAL_PASSES_COUNT_MAX;
        self.jobs.push_back(Queued { queue, job, overdue_at });
    }

    /// Takes the job that runs next.
    pub fn pop(&mut self) -> Option<T> {
        let is_overdue = self.jobs.front()?.overdue_at <= self.total_passes_count;
        let may_pass = self.awaited_count > 0 && self.passes_count < PASSES_COUNT_MAX && !is_overdue;
        let index = if may_pass { self.most_urgent().unwrap_or(0) } else { 0 };
        let Queued { queue, job, .. } = self.jobs.remove(index)?;
        self.awaited_count -= usize::from(is_awaited(queue));
        self.passes_count = if index == 0 { 0 } else { self.passes_count + 1 };
        self.total_passes_count += u64::from(index > 0);
        Some(job)
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.jobs.is_empty()
    }

    /// The index of the first awaited job, or of the first job of its log. `None` if it cannot pass.
    fn most_urgent(&self) -> Option<usize> {
        let queues = || self.jobs.iter().map(|queued| queued.queue);
        let index = queues().position(|queue| !matches!(queue, JobQueue::BackgroundFile(_)))?;
        match self.jobs[index].queue {
            JobQueue::AwaitedFile(None) => Some(index),
            JobQueue::AwaitedFile(log) => queues().position(|queue| log_of(queue) == log),
            _ => None,
        }
    }
}

fn is_awaited(queue: JobQueue) -> bool {
    matches!(queue, JobQueue::AwaitedFile(_))
}

fn log_of(queue: JobQueue) -> Option<PartitionKey> {
    match queue {
        JobQueue::AwaitedFile(log) | JobQueue::BackgroundFile(log) => log,
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use protocol::{PartitionIndex, Rng, Uuid};

    use super::*;
    use JobQueue::{AwaitedFile, BackgroundFile, File};

    fn key(partition: i32) -> PartitionKey {
        PartitionKey { topic: Uuid([1; 16]), partition: PartitionIndex(partition) }
    }

    fn roll(partition: i32) -> JobQueue {
        BackgroundFile(Some(key(partition)))
    }

    /// The indexes of these jobs in the order in which they run.
    fn run(queues: &[JobQueue]) -> Vec<usize> {
        let mut order = FileOrder::default();
        queues.iter().enumerate().for_each(|(index, queue)| order.push(*queue, index));
        std::iter::from_fn(|| order.pop()).collect()
    }

    #[test]
    fn awaited_job_passes_background_jobs() {
        assert_eq!(run(&[roll(0), BackgroundFile(None), AwaitedFile(None), roll(1)]), [2, 0, 1, 3]);
    }

    #[test]
    fn awaited_job_takes_the_earlier_jobs_of_its_log_along() {
        let queues = [roll(0), roll(1), roll(2), roll(1), AwaitedFile(Some(key(1))), roll(1)];
        assert_eq!(run(&queues), [1, 3, 4, 0, 2, 5]);
    }

    #[test]
    fn no_job_passes_an_ordered_one() {
        assert_eq!(run(&[roll(0), File, roll(1), AwaitedFile(None)]), [0, 1, 3, 2]);
    }

    #[test]
    fn random_jobs_keep_their_orders_and_none_starves() {
        let mut rng = Rng::new(1);
        let mut order = FileOrder::default();
        let mut waiting: Vec<(JobQueue, u32)> = Vec::new();
        let mut passes_count = 0;
        for number in 0..20_000 {
            let log = (!rng.one_in(4)).then(|| key(rng.below(6) as i32));
            let queue = match rng.below(40) {
                0 => File,
                1..25 => AwaitedFile(log),
                _ => BackgroundFile(log),
            };
            order.push(queue, number);
            waiting.push((queue, number));
            while waiting.len() > 10 + rng.below(40) as usize {
                let next = order.pop().unwrap();
                let index = waiting.iter().position(|(_, number)| *number == next).unwrap();
                let (queue, _) = waiting.remove(index);
                for (passed, _) in &waiting[..index] {
                    assert!(queue != File && matches!(passed, BackgroundFile(_)));
                    assert!(log_of(queue).is_none() || log_of(queue) != log_of(*passed));
                }
                passes_count = if index == 0 { 0 } else { passes_count + 1 };
                assert!(passes_count <= PASSES_COUNT_MAX);
            }
        }
    }
}
