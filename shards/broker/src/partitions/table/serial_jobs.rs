//! Runs a shard's jobs of one kind one at a time in each log dir, so other jobs in the same queue wait for at
//! most one of them.

use std::collections::{BTreeMap, VecDeque};

use storage::Disk;

use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::Token;
use crate::messages::job::{Job, JobQueue, JobResult};

pub struct SerialJobs {
    queue: JobQueue,
    by_dir: BTreeMap<Option<u16>, Series>,
}

#[derive(Default)]
struct Series {
    waiting: VecDeque<(Token, Job)>,
    running: Option<Token>,
}

impl SerialJobs {
    pub fn of(queue: JobQueue) -> Self {
        Self { queue, by_dir: BTreeMap::new() }
    }

    /// Queues a job. Its result must carry `token`.
    pub fn add_to(
        &mut self,
        dir: Option<u16>,
        token: Token,
        job: impl FnOnce(&dyn Disk) -> JobResult + Send + 'static,
        effects: &mut Effects,
    ) {
        let series = self.by_dir.entry(dir).or_default();
        series.waiting.push_back((token, Box::new(move |disk, _| job(disk))));
        if series.running.is_none() {
            series.start_next(self.queue, dir, effects);
        }
    }

    /// Starts the next job if `token` belongs to a running job.
    pub fn on_completed(&mut self, token: Token, effects: &mut Effects) {
        if let Some((dir, series)) = self.by_dir.iter_mut().find(|(_, it)| it.running == Some(token)) {
            series.start_next(self.queue, *dir, effects);
        }
    }

    /// Cancels the jobs that have not started, and returns their tokens.
    pub fn cancel(&mut self) -> Vec<Token> {
        self.by_dir.values_mut().flat_map(|it| it.waiting.drain(..)).map(|(token, _)| token).collect()
    }
}

impl Series {
    fn start_next(&mut self, queue: JobQueue, dir: Option<u16>, effects: &mut Effects) {
        let next = self.waiting.pop_front();
        self.running = next.as_ref().map(|(token, _)| *token);
        if let Some((_, job)) = next {
            effects.push(Effect::Job { queue, dir, job });
        }
    }
}
