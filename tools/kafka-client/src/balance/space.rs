//! Measures what fills the disks for good: each partition without what retention is about to delete, and the
//! data on each volume that is no replica's.
//!
//! Retention deletes whole segments, so a log's size rises and falls. The bytes within `retention.bytes` and
//! `retention.ms` do not, whenever they are measured. Each figure is the lowest of its last samples, which
//! also leaves out bursts, and the deletions that Kafka's brokers do not report.

use super::admin::Admin;
use super::snapshot::Snapshot;
use super::traffic::INTERVALS_COUNT;
use crate::admin::offsets::{EARLIEST_LOCAL, LATEST, PartitionName};
use crate::calendar;
use crate::retention::Retention;
use protocol::Uuid;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The samples of a window.
const SAMPLES_COUNT: usize = INTERVALS_COUNT + 1;
/// Between the samples of a run without a window.
const INTERVAL_MS_DEFAULT: u64 = 300_000;
/// Brokers report a volume at different moments, so its free space may differ by its size divided by this.
const DRIFT_DIVISOR: u64 = 500;

#[derive(Debug, Default)]
pub(super) struct Space {
    /// By topic id and index. The newest sample is first.
    retained_bytes: BTreeMap<(Uuid, i32), VecDeque<u64>>,
    /// By broker and path.
    dirs: BTreeMap<(i32, String), Dir>,
    samples_count: usize,
    sampled_ms: Option<u64>,
}

#[derive(Debug, Default)]
struct Dir {
    other_bytes: VecDeque<u64>,
    shares_volume: bool,
}

/// A log dir in one sample.
struct Usage {
    key: (i32, String),
    total_bytes: u64,
    used_bytes: u64,
    /// Its replicas, and what awaits deletion.
    log_bytes: u64,
}

/// A partition on its leader.
struct Led {
    topic: Uuid,
    name: PartitionName,
    size_bytes: u64,
    retention: Retention,
}

impl Space {
    pub(super) fn is_due(&self, snapshot: &Snapshot, window_ms: Option<u64>, now_ms: u64) -> bool {
        let interval_ms = window_ms.map_or(INTERVAL_MS_DEFAULT, |ms| ms / INTERVALS_COUNT as u64);
        let has_new_dir =
            |&id: &i32| snapshot.dirs(id).iter().any(|dir| !self.dirs.contains_key(&(id, dir.path.clone())));
        self.sampled_ms.is_none_or(|ms| now_ms.saturating_sub(ms) >= interval_ms)
            || snapshot.brokers.keys().any(has_new_dir)
    }

    pub(super) fn sample(&mut self, admin: &mut dyn Admin, snapshot: &Snapshot, now_ms: u64) {
        self.samples_count = self.samples_count.saturating_add(1);
        self.sampled_ms = Some(now_ms);
        self.sample_dirs(admin, snapshot);
        self.sample_partitions(admin, snapshot);
    }

    /// With a window, nothing counts until it has lasted that long. Without, the last sample does.
    pub(super) fn describe(&self, cluster: &mut planner::Cluster, snapshot: &Snapshot, has_window: bool) {
        let needed_count = if has_window { SAMPLES_COUNT } else { 1 };
        for (topic, listed) in cluster.topics.iter_mut().zip(&snapshot.topics) {
            for partition in &mut topic.partitions {
                let samples = self.retained_bytes.get(&(listed.id, partition.index));
                let lasting = samples.filter(|samples| samples.len() >= needed_count);
                let lowest = lasting.and_then(|samples| samples.iter().take(needed_count).min().copied());
                partition.retained_bytes = lowest.or(has_window.then_some(0));
            }
        }
        for broker in &mut cluster.brokers {
            for (index, dir) in broker.dirs.iter_mut().enumerate() {
                dir.volume = volume_of(snapshot, broker.id, index);
                // The check of a saved plan also counts the least free space that a volume's log dirs report.
                if let Some(fullest) = dir.volume {
                    dir.usable_bytes = snapshot.dirs(broker.id)[fullest].usable_bytes;
                }
                let Some(known) = self.dirs.get(&(broker.id, dir.path.clone())) else { continue };
                let lowest = known.other_bytes.iter().min().filter(|_| self.samples_count >= needed_count);
                dir.other_bytes = lowest.copied().unwrap_or(0);
                dir.shares_volume = known.shares_volume;
            }
        }
    }

    /// No API names a log dir's volume. Log dirs are taken to share one if they report the same size and free
    /// space, and all their logs fit into the used space together.
    fn sample_dirs(&mut self, admin: &mut dyn Admin, snapshot: &Snapshot) {
        self.dirs.retain(|(id, _), _| snapshot.brokers.contains_key(id));
        let mut all = usages(admin, snapshot);
        all.sort_by_key(|it| (it.total_bytes, it.used_bytes));
        let is_alike = |a: &Usage, b: &Usage| {
            a.total_bytes == b.total_bytes && b.used_bytes - a.used_bytes <= a.total_bytes / DRIFT_DIVISOR
        };
        for alike in all.chunk_by(is_alike) {
            let first = &alike[0];
            let last = &alike[alike.len() - 1];
            let log_bytes = alike.iter().map(|it| it.log_bytes).fold(0, u64::saturating_add);
            let is_shared = alike.len() > 1 && is_alike(first, last);
            let shared_bytes = last.used_bytes.checked_sub(log_bytes).filter(|_| is_shared);
            for usage in alike {
                let dir = self.dirs.entry(usage.key.clone()).or_default();
                // The log dirs of one volume must agree, whatever each has seen before.
                if dir.shares_volume || shared_bytes.is_some() {
                    dir.other_bytes.clear();
                }
                dir.shares_volume = shared_bytes.is_some();
                let own_bytes = usage.used_bytes.saturating_sub(usage.log_bytes);
                push(&mut dir.other_bytes, shared_bytes.unwrap_or(own_bytes));
            }
        }
    }

    /// A partition whose offsets cannot be looked up counts with its size, up to `retention.bytes`.
    fn sample_partitions(&mut self, admin: &mut dyn Admin, snapshot: &Snapshot) {
        let ids: BTreeSet<Uuid> = snapshot.topics.iter().map(|topic| topic.id).collect();
        self.retained_bytes.retain(|(topic, _), _| ids.contains(topic));
        let names = Vec::from_iter(snapshot.topics.iter().map(|topic| topic.name.as_str()));
        let Ok(configs) = admin.retention_configs(&names) else { return };
        let mut by_leader: BTreeMap<i32, Vec<Led>> = BTreeMap::new();
        for topic in &snapshot.topics {
            let retention = configs.get(&topic.name).map_or_default(Retention::local);
            for now in &topic.partitions {
                let name = (topic.name.clone(), now.index);
                if let Some(log) = snapshot.log(now.leader, &name) {
                    let led = Led { topic: topic.id, name, size_bytes: log.size_bytes, retention };
                    by_leader.entry(now.leader).or_default().push(led);
                }
            }
        }
        for (leader, all) in by_leader {
            let shares = unexpired_shares(admin, leader, &all).unwrap_or_default();
            for Led { topic, name, size_bytes, retention } in all {
                let bytes = shares.get(&name).map_or(size_bytes, |share| (size_bytes as f64 * share) as u64);
                let samples = self.retained_bytes.entry((topic, name.1)).or_default();
                push(samples, bytes.min(retention.bytes.unwrap_or(u64::MAX)));
            }
        }
    }
}

/// The `LogDir::volume` of a broker's log dir, much as `sample_dirs` decides it, but without a sample.
pub(super) fn volume_of(snapshot: &Snapshot, broker: i32, index: usize) -> Option<usize> {
    let dirs = snapshot.dirs(broker).iter().zip(0..);
    let mut all = Vec::from_iter(dirs.map(|(dir, at)| (dir.total_bytes, dir.usable_bytes, at)));
    all.sort_unstable();
    let mut chunks = all.chunk_by(|a, b| a.0 == b.0 && b.1 - a.1 <= a.0 / DRIFT_DIVISOR);
    let alike = chunks.find(|alike| alike.len() > 1 && alike.iter().any(|it| it.2 == index))?;
    let (size, free, first) = alike[0];
    let log_bytes = snapshot.log_bytes(broker);
    let sum = alike.iter().map(|it| log_bytes[it.2]).fold(free, u64::saturating_add);
    (sum.saturating_sub(size) <= size / DRIFT_DIVISOR).then_some(first)
}

fn push(samples: &mut VecDeque<u64>, bytes: u64) {
    samples.push_front(bytes);
    samples.truncate(SAMPLES_COUNT);
}

fn usages(admin: &mut dyn Admin, snapshot: &Snapshot) -> Vec<Usage> {
    let mut all = Vec::new();
    for &id in snapshot.brokers.keys().filter(|id| snapshot.is_up(**id)) {
        let deleted = admin.deleted_bytes(id).unwrap_or_default();
        all.extend(snapshot.dirs(id).iter().zip(snapshot.log_bytes(id)).map(|(dir, log_bytes)| Usage {
            key: (id, dir.path.clone()),
            total_bytes: dir.total_bytes,
            used_bytes: dir.total_bytes.saturating_sub(dir.usable_bytes),
            log_bytes: log_bytes.saturating_add(deleted.get(&dir.path).copied().unwrap_or(0)),
        }));
    }
    all
}

/// The share of each log's local offsets that is within `retention.ms`, where that is known.
fn unexpired_shares(admin: &mut dyn Admin, leader: i32, all: &[Led]) -> Option<BTreeMap<PartitionName, f64>> {
    let now_ms = calendar::now();
    let horizon = |led: &Led| {
        let timestamp = now_ms.checked_sub_unsigned(led.retention.ms?)?;
        (led.size_bytes > 0 && timestamp > 0).then(|| (led.name.clone(), timestamp))
    };
    let horizons = Vec::from_iter(all.iter().filter_map(horizon));
    let mut list = |partitions: &[(PartitionName, i64)]| match partitions {
        [] => Some(BTreeMap::new()),
        _ => admin.list_offsets(leader, partitions).ok(),
    };
    let at = |timestamp: i64| horizons.iter().map(move |(name, _)| (name.clone(), timestamp));
    let unexpired = list(&horizons)?;
    // A log without such a record has expired as a whole, unless it has no timestamps.
    let dated = list(&Vec::from_iter(at(0).filter(|(name, _)| unexpired.get(name) == Some(&-1))))?;
    let starts = list(&Vec::from_iter(at(EARLIEST_LOCAL)))?;
    let ends = list(&Vec::from_iter(at(LATEST)))?;
    let share = |(name, end): (PartitionName, i64)| {
        let found =
            |offsets: &BTreeMap<PartitionName, i64>| offsets.get(&name).copied().filter(|it| *it >= 0);
        let first = found(&unexpired).or(found(&dated).map(|_| end))?;
        let start = found(&starts).filter(|start| *start < end)?;
        Some((name, (end - first.clamp(start, end)) as f64 / (end - start) as f64))
    };
    Some(ends.into_iter().filter_map(share).collect())
}
