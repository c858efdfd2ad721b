//! Runs a shard's jobs of one kind one at a time, so other jobs in the same queue wait for at most one of
//! them.

use std::collections::VecDeque;

use storage::Disk;

use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::Token;
use crate::messages::job::{Job, JobQueue, JobResult};

pub struct SerialJobs {
    queue: JobQueue,
    waiting: VecDeque<(Token, Job)>,
    at: Option<Token>,
}

impl SerialJobs {
    pub fn of(queue: JobQueue) -> Self {
        Self { queue, waiting: VecDeque::new(), at: None }
    }

    /// Queues a job. Its result must carry `token`.
    pub fn add(
        &mut self,
        token: Token,
        job: impl FnOnce(&dyn Disk) -> JobResult + Send + 'static,
        effects: &mut Effects,
    ) {
        self.waiting.push_back((token, Box::new(move |disk, _| job(disk))));
        if self.at.is_none() {
            self.next(effects);
        }
    }

    /// Starts the next job if `token` belongs to the running job.
    pub fn on_completed(&mut self, token: Token, effects: &mut Effects) {
        if self.at == Some(token) {
            self.next(effects);
        }
    }

    /// Cancels the jobs that have not started, and returns their tokens.
    pub fn cancel(&mut self) -> Vec<Token> {
        self.waiting.drain(..).map(|(token, _)| token).collect()
    }

    fn next(&mut self, effects: &mut Effects) {
        let next = self.waiting.pop_front();
        self.at = next.as_ref().map(|(token, _)| *token);
        if let Some((_, job)) = next {
            effects.push(Effect::Job { queue: self.queue, job });
        }
    }
}
