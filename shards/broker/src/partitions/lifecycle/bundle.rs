//! Bundles many partitions into one job that creates, opens or closes their logs.
//!
//! Each job costs two wake-ups and an event, which is more than the file work of most partitions.

use storage::Disk;

use super::Queue;
use crate::messages::effect::Effects;
use crate::messages::ids::Token;
use crate::messages::job::{JobQueue, JobResult};
use crate::node::{Identity, LogDir};

/// Bounds a bundle, because its results are handled in one event, which must be short.
const PARTITIONS_MAX: usize = 128;
/// Bundles in flight per shard. The second is queued while the first runs.
const IN_FLIGHT_MAX: usize = 2;

/// The operation token and the job's input for each partition.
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

    /// Drains the bundle into a job. `work` returns one result per partition.
    pub fn submit<R: 'static>(
        &mut self,
        queue: &mut Queue,
        dir: Option<u16>,
        effects: &mut Effects,
        work: impl FnOnce(&dyn Disk, Vec<T>) -> Vec<R> + Send + 'static,
        done: fn(Vec<(Token, R)>) -> JobResult,
    ) {
        if self.0.is_empty() {
            return;
        }
        queue.in_flight += 1;
        let (tokens, partitions): (Vec<Token>, Vec<T>) = self.0.drain(..).unzip();
        effects.dir_job(JobQueue::File, dir, move |disk| {
            done(tokens.into_iter().zip(work(disk, partitions)).collect())
        });
    }
}

impl Queue {
    /// The bundles in flight may wait for a disk that hangs, which must not keep logs on others from opening.
    pub fn has_capacity(&self, identity: &Identity) -> bool {
        let is_suspect = |dir: &LogDir| dir.activity.is_suspect();
        self.in_flight < IN_FLIGHT_MAX
            || (identity.dirs.iter().any(is_suspect) && !identity.dirs.iter().all(is_suspect))
    }
}
