//! Jobs of a core that run one after the other, however many there are: whoever else waits for their lane stands behind one of them
//! and no more.

use std::collections::VecDeque;

use storage::Disk;

use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::Token;
use crate::messages::job::{Job, JobQueue, JobResult};

/// See the module's comment.
pub struct SerialJobs {
    queue: JobQueue,
    waiting: VecDeque<(Token, Job)>,
    at: Option<Token>,
}

impl SerialJobs {
    /// None yet, for this lane.
    pub fn of(queue: JobQueue) -> Self {
        Self { queue, waiting: VecDeque::new(), at: None }
    }

    /// Runs a job in its turn. What it brings back carries the token.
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

    /// A job has ended. If it was one of these, the next one runs.
    pub fn on_completed(&mut self, token: Token, effects: &mut Effects) {
        if self.at == Some(token) {
            self.next(effects);
        }
    }

    /// Those that have not begun never will. Answers which.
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
