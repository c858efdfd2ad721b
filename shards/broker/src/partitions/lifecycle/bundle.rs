//! Partitions whose files one job works on: making, opening and closing are handed over many at a time.
//!
//! Each hand-over costs two wake-ups and an event, which is more than most of these files take.

use storage::Disk;

use super::Queue;
use crate::messages::effect::Effects;
use crate::messages::ids::Token;
use crate::messages::job::{JobQueue, JobResult};

/// Partitions in one bundle. What follows from it is done in one event, which must be short.
const PARTITIONS_MAX: usize = 128;
/// Bundles of one core that are under way: the second waits while the first is being done.
const IN_FLIGHT_MAX: usize = 2;

/// See the module's comment. Each partition comes with the token of its operation and what the job has to know.
pub(super) struct Bundle<T>(Vec<(Token, T)>);

impl<T> Default for Bundle<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T: Send + 'static> Bundle<T> {
    pub fn push(&mut self, token: Token, partition: T) {
        self.0.push((token, partition));
    }

    pub fn is_full(&self) -> bool {
        self.0.len() >= PARTITIONS_MAX
    }

    /// Has a job do it, and leaves the bundle empty. The job says of each partition what came of it.
    pub fn submit<R: 'static>(
        &mut self,
        queue: &mut Queue,
        effects: &mut Effects,
        work: impl FnOnce(&dyn Disk, Vec<T>) -> Vec<R> + Send + 'static,
        done: fn(Vec<(Token, R)>) -> JobResult,
    ) {
        if self.0.is_empty() {
            return;
        }
        queue.in_flight += 1;
        let (tokens, partitions): (Vec<Token>, Vec<T>) = self.0.drain(..).unzip();
        effects
            .job(JobQueue::File, move |disk| done(tokens.into_iter().zip(work(disk, partitions)).collect()));
    }
}

impl Queue {
    /// Whether another bundle may be handed over.
    pub fn has_capacity(&self) -> bool {
        self.in_flight < IN_FLIGHT_MAX
    }
}
