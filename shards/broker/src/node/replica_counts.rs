//! The number of this broker's replicas in each log dir. All shards share it, since a new replica goes to the
//! log dir that has the fewest on the whole broker, as in Kafka.
//!
//! Invariant: the counts begin with the directories found at startup, so they are complete before any shard
//! has seen the metadata.

use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;

use super::found::FoundPartitions;

/// In the order of `log.dirs`.
pub struct ReplicaCounts(Box<[AtomicU32]>);

impl ReplicaCounts {
    #[must_use]
    pub fn new(dirs_count: usize, found: &FoundPartitions) -> Self {
        let counts = Self((0..dirs_count).map(|_| AtomicU32::new(0)).collect());
        let found = found.iter().filter(|(topic, ..)| *topic != storage::names::METADATA_TOPIC);
        found.for_each(|(.., copy)| counts.add(copy.dir));
        counts
    }

    pub fn add(&self, dir: u16) {
        self.0[usize::from(dir)].fetch_add(1, Relaxed);
    }

    pub fn remove(&self, dir: u16) {
        self.0[usize::from(dir)].fetch_sub(1, Relaxed);
    }

    /// Adds a replica to the first of the emptiest log dirs among those of the lowest rank, and returns it.
    pub fn add_to_emptiest<R: Ord>(&self, rank: impl Fn(u16) -> R) -> u16 {
        loop {
            let dirs = (0..).zip(&self.0).map(|(dir, count)| (rank(dir), count.load(Relaxed), dir));
            let (_, count, dir) = dirs.min().expect("a broker has a log dir");
            // If another shard has just chosen this log dir, it may no longer be the emptiest.
            if self.0[usize::from(dir)].compare_exchange(count, count + 1, Relaxed, Relaxed).is_ok() {
                return dir;
            }
        }
    }
}
