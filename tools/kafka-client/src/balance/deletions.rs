//! Estimates the space that a full disk is about to get back.
//!
//! A broker deletes the files of a replica only `log.segment.delete.delay.ms` after it has moved away. Until
//! then the disk looks as full as before, and each new plan would take more replicas off it.
//!
//! Invariant: the estimate only ends the relief of a disk. No move counts on that space.

use planner::{BrokerId, Cluster};
use std::collections::BTreeMap;

/// Three times the default delay. Space that is not free by then counts as used.
const PENDING_MS_MAX: u64 = 180_000;

/// By broker and path.
#[derive(Debug, Default)]
pub(super) struct Deletions(BTreeMap<(BrokerId, String), Dir>);

#[derive(Debug, Default)]
struct Dir {
    replica_bytes: u64,
    /// The used space that no replica accounts for.
    other_bytes: u64,
    /// When `replica_bytes` fell, and by how much.
    decreases: Vec<(u64, u64)>,
    /// Follows `other_bytes`, up to the sum of `decreases`.
    pending_bytes: u64,
}

impl Deletions {
    /// Describes each disk above the limit as it will be after its pending deletions.
    pub(super) fn anticipate(&mut self, mut cluster: Cluster, percent_max: u8, now_ms: u64) -> Cluster {
        let sizes = replica_bytes(&cluster);
        let mut earlier = std::mem::take(&mut self.0);
        for broker in &mut cluster.brokers {
            for (index, dir) in broker.dirs.iter_mut().enumerate() {
                let key = (broker.id, dir.path.clone());
                let mut known = earlier.remove(&key).unwrap_or_default();
                let used_bytes = dir.total_bytes.saturating_sub(dir.usable_bytes);
                let volume = (broker.id, dir.volume.unwrap_or(index));
                known.update(sizes.get(&volume).copied().unwrap_or(0), used_bytes, now_ms);
                let is_full = used_bytes > (dir.total_bytes / 100).saturating_mul(percent_max.into());
                if is_full && known.pending_bytes > 0 {
                    dir.usable_bytes = dir.usable_bytes.saturating_add(known.pending_bytes);
                    dir.cordoned = true;
                }
                self.0.insert(key, known);
            }
        }
        cluster
    }
}

impl Dir {
    fn update(&mut self, replica_bytes: u64, used_bytes: u64, now_ms: u64) {
        self.decreases.retain(|(at_ms, _)| now_ms.saturating_sub(*at_ms) < PENDING_MS_MAX);
        if replica_bytes < self.replica_bytes {
            self.decreases.push((now_ms, self.replica_bytes - replica_bytes));
        }
        let other_bytes = used_bytes.saturating_sub(replica_bytes);
        let pending_bytes_max = self.decreases.iter().map(|(_, bytes)| *bytes).fold(0, u64::saturating_add);
        let pending_bytes = self.pending_bytes.saturating_add(other_bytes).saturating_sub(self.other_bytes);
        self.pending_bytes = pending_bytes.min(pending_bytes_max);
        self.replica_bytes = replica_bytes;
        self.other_bytes = other_bytes;
    }
}

/// By broker and index of the log dir or its volume.
fn replica_bytes(cluster: &Cluster) -> BTreeMap<(BrokerId, usize), u64> {
    let mut sizes = BTreeMap::new();
    for replica in cluster.topics.iter().flat_map(|topic| &topic.partitions).flat_map(|it| &it.replicas) {
        if let Some(dir) = replica.dir {
            let broker = cluster.brokers.iter().find(|broker| broker.id == replica.broker);
            let volume = broker.and_then(|broker| broker.dirs.get(dir)?.volume).unwrap_or(dir);
            let sum = sizes.entry((replica.broker, volume)).or_default();
            *sum = replica.size_bytes.saturating_add(*sum);
        }
    }
    sizes
}

#[cfg(test)]
mod tests {
    use super::*;
    use planner::{Broker, LogDir, Partition, Replica, Topic};

    #[test]
    fn a_pending_deletion_counts_for_every_log_dir_of_its_volume() {
        for (volume, expected) in [(Some(1), [30, 30]), (None, [30, 10])] {
            let mut deletions = Deletions::default();
            let [_, after] = [40, 20].map(|first_bytes| {
                let dir = |path: &str| LogDir {
                    path: path.into(),
                    total_bytes: 100,
                    usable_bytes: 10,
                    volume,
                    ..LogDir::default()
                };
                let replica =
                    |(dir, size_bytes)| Replica { dir: Some(dir), size_bytes, ..Replica::default() };
                let partition = |it| Partition { replicas: vec![replica(it)], ..Partition::default() };
                let partitions = [(0, first_bytes), (1, 40)].map(partition).into();
                let brokers = vec![Broker { dirs: vec![dir("/a"), dir("/b")], ..Broker::default() }];
                let topics = vec![Topic { partitions, ..Topic::default() }];
                deletions.anticipate(Cluster { brokers, topics }, 80, 0)
            });
            assert_eq!([0, 1].map(|index| after.brokers[0].dirs[index].usable_bytes), expected);
        }
    }

    #[test]
    fn the_space_of_a_moved_replica_is_pending_until_it_is_free_or_overdue() {
        let mut dir = Dir::default();
        // The second, the bytes of replicas, the used bytes, and the expected estimate.
        let steps = [
            (0, 70, 80, 0),
            (1, 70, 90, 0),
            (2, 50, 90, 20),
            (3, 40, 90, 30),
            (62, 40, 70, 10),
            (200, 40, 70, 0),
        ];
        for (second, replica_bytes, used_bytes, expected) in steps {
            dir.update(replica_bytes, used_bytes, second * 1000);
            assert_eq!(dir.pending_bytes, expected, "at {second} s");
        }
    }
}
