//! The sizes of this shard's logs, for DescribeLogDirs.

use std::sync::Arc;

use protocol::Offset;

use super::Table;
use super::placement::is_wanted;
use super::state::{Entry, ReplicaState};
use crate::messages::ids::PartitionKey;
use crate::messages::partition::LogSize;
use crate::node::Node;
use crate::partitions::partition::Partition;

/// A future replica, for DescribeLogDirs.
pub(in crate::partitions) struct FutureSize {
    pub dir: u16,
    pub size_bytes: u64,
    pub end: Option<Offset>,
}

/// The sizes of the given partitions, or of all. Listing 10,000 takes a third of a millisecond.
#[must_use]
pub fn sizes(
    table: &Table,
    node: &Node,
    wanted: Option<&[PartitionKey]>,
    futures: impl Iterator<Item = (PartitionKey, FutureSize)>,
) -> Vec<LogSize> {
    let mut sizes: Vec<LogSize> = match wanted {
        Some(keys) => {
            let size_of =
                |key| emptied_size(table, key).or_else(|| listed(node, key, table.entries.get(&key)?));
            keys.iter().copied().filter_map(size_of).collect()
        }
        None => {
            let logs = table.entries.iter().filter_map(|(key, entry)| listed(node, *key, entry));
            logs.chain(unavailable_logs(table)).collect()
        }
    };
    let is_named = |key: &PartitionKey| wanted.is_none_or(|wanted| wanted.contains(key));
    for (key, future) in futures.filter(|(key, _)| is_named(key)) {
        let state = table.entries.get(&key).map(Entry::state);
        if let Some(ReplicaState::Open(partition) | ReplicaState::Truncating(partition, _)) = state {
            let log = &partition.log;
            let lag = log.end().0 - future.end.unwrap_or(log.local_start()).0;
            let FutureSize { dir, size_bytes, .. } = future;
            sizes.push(LogSize { dir, size_bytes, lag, is_future: true, ..size_of_log(partition) });
        }
    }
    sizes
}

/// The unavailable replicas, for DescribeLogDirs.
fn unavailable_logs(table: &Table) -> impl Iterator<Item = LogSize> {
    table.entries.iter().filter_map(|(key, entry)| {
        let (dir, cause) = entry.availability()?.offline.as_ref()?;
        let empty = of_empty(*key, entry, *dir);
        Some(LogSize { end: Offset::NONE, unavailable: Some(Arc::clone(cause)), ..empty })
    })
}

/// An emptied replica that has no log yet is described as the empty log that Kafka would have created.
fn emptied_size(table: &Table, key: PartitionKey) -> Option<LogSize> {
    let entry = table.entries.get(&key)?;
    if !matches!(entry.state(), ReplicaState::Waiting(log) if log.availability.is_emptied) {
        return None;
    }
    let dir = table.identity.dirs.iter().position(|dir| !dir.is_lost())? as u16;
    Some(of_empty(key, entry, dir))
}

/// An operator who empties a log dir must also find the logs that are being created or truncated. After
/// a failed attempt they are omitted, because the balancer takes a listed replica for one that can catch up.
fn listed(node: &Node, key: PartitionKey, entry: &Entry) -> Option<LogSize> {
    match entry.state() {
        ReplicaState::Open(partition) => Some(size_of_log(partition)),
        ReplicaState::Truncating(partition, 0) => is_wanted(node, key).then(|| size_of_log(partition)),
        _ if entry.is_blocked() => None,
        // Another broker must not take this for the final state of an emptied replica.
        _ => Some(LogSize { end: Offset::NONE, ..of_empty(key, entry, entry.creation_dir()?) }),
    }
}

pub(in crate::partitions) fn of_empty(key: PartitionKey, entry: &Entry, dir: u16) -> LogSize {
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

fn size_of_log(partition: &Partition) -> LogSize {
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
