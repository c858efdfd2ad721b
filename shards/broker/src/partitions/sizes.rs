//! The sizes of this shard's logs, for DescribeLogDirs.

use std::sync::Arc;

use protocol::Offset;

use super::Partitions;
use super::lifecycle::is_wanted;
use super::lifecycle::state::{Entry, ReplicaState};
use super::maintenance::moves::FutureSize;
use super::partition::Partition;
use crate::messages::ids::PartitionKey;
use crate::messages::partition::LogSize;
use crate::node::Node;

impl Partitions {
    /// The sizes of the given partitions, or of all. Listing 10,000 takes a third of a millisecond.
    #[must_use]
    pub fn sizes(&self, node: &Node, wanted: Option<&[PartitionKey]>) -> Vec<LogSize> {
        let mut sizes: Vec<LogSize> = match wanted {
            Some(keys) => {
                let size_of =
                    |key| self.emptied_size(key).or_else(|| listed(node, key, self.entries.get(&key)?));
                keys.iter().copied().filter_map(size_of).collect()
            }
            None => {
                let logs = self.entries.iter().filter_map(|(key, entry)| listed(node, *key, entry));
                logs.chain(self.unavailable_logs()).collect()
            }
        };
        let is_named = |key: &PartitionKey| wanted.is_none_or(|wanted| wanted.contains(key));
        for (key, future) in self.moves.future_sizes().filter(|(key, _)| is_named(key)) {
            let state = self.entries.get(&key).map(Entry::state);
            if let Some(ReplicaState::Open(partition) | ReplicaState::Truncating(partition, _)) = state {
                let log = &partition.log;
                let lag = log.end().0 - future.end.unwrap_or(log.local_start()).0;
                let FutureSize { dir, size_bytes, .. } = future;
                sizes.push(LogSize { dir, size_bytes, lag, is_future: true, ..of(partition) });
            }
        }
        sizes
    }
}

/// An operator who empties a log dir must also find the logs that are being created or truncated. After
/// a failed attempt they are omitted, because the balancer takes a listed replica for one that can catch up.
fn listed(node: &Node, key: PartitionKey, entry: &Entry) -> Option<LogSize> {
    match entry.state() {
        ReplicaState::Open(partition) => Some(of(partition)),
        ReplicaState::Truncating(partition, 0) => is_wanted(node, key).then(|| of(partition)),
        _ if entry.is_blocked() => None,
        // Another broker must not take this for the final state of an emptied replica.
        _ => Some(LogSize { end: Offset::NONE, ..of_empty(key, entry, entry.creation_dir()?) }),
    }
}

pub(super) fn of_empty(key: PartitionKey, entry: &Entry, dir: u16) -> LogSize {
    LogSize {
        topic: Arc::clone(&entry.topic),
        partition: key.partition,
        dir,
        size_bytes: 0,
        lag: 0,
        is_future: false,
        end: Offset::ZERO,
        first_hole: None,
        unavailable: None,
    }
}

fn of(partition: &Partition) -> LogSize {
    LogSize {
        topic: Arc::clone(&partition.topic),
        partition: partition.key.partition,
        dir: partition.dir,
        size_bytes: partition.log.size_bytes(),
        is_future: false,
        end: partition.log.end(),
        first_hole: partition.log.holes().first().map(|hole| hole.from),
        lag: (partition.log.high_watermark().0 - partition.log.end().0).max(0),
        unavailable: None,
    }
}
