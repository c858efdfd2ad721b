//! Bundles many partitions into one job that creates, opens or closes their logs.
//!
//! Each job costs two wake-ups and an event, which is more than the file work of most partitions.

use std::collections::BTreeMap;

use storage::Disk;

use super::Queue;
use crate::messages::effect::Effects;
use crate::messages::ids::Token;
use crate::messages::job::{JobQueue, JobResult};
use crate::node::{Identity, LogDir};

/// Bounds a bundle, because one event prepares it, and handles its results unless it opens logs.
const PARTITIONS_MAX: usize = 128;
/// Bundles in flight per shard. The second is queued while the first runs.
const IN_FLIGHT_MAX: usize = 2;

/// Performs a bundle's file work, and returns one result per partition.
type Work<T, R> = fn(&dyn Disk, Vec<T>) -> Vec<R>;

/// The jobs that are being filled: one per log dir, so that its partitions share a sync.
pub(super) struct Bundles<T, R> {
    work: Work<T, R>,
    done: fn(Vec<(Token, R)>) -> JobResult,
    by_dir: BTreeMap<Option<u16>, Vec<(Token, T)>>,
}

impl<T: Send + 'static, R: 'static> Bundles<T, R> {
    pub fn new(work: Work<T, R>, done: fn(Vec<(Token, R)>) -> JobResult) -> Self {
        Self { work, done, by_dir: BTreeMap::new() }
    }

    /// Adds an operation's token and input, and submits the bundle if it is full.
    pub fn push(&mut self, queue: &mut Queue, dir: Option<u16>, input: (Token, T), effects: &mut Effects) {
        let bundle = self.by_dir.entry(dir).or_default();
        bundle.push(input);
        if bundle.len() == PARTITIONS_MAX {
            Self { by_dir: self.by_dir.remove_entry(&dir).into_iter().collect(), ..*self }
                .submit(queue, effects);
        }
    }

    pub fn submit(self, queue: &mut Queue, effects: &mut Effects) {
        let Self { work, done, by_dir } = self;
        for (dir, bundle) in by_dir {
            queue.in_flight += 1;
            let (tokens, inputs): (Vec<Token>, Vec<T>) = bundle.into_iter().unzip();
            let job = move |disk: &dyn Disk| done(tokens.into_iter().zip(work(disk, inputs)).collect());
            effects.dir_job(JobQueue::AwaitedFile(None), dir, job);
        }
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
