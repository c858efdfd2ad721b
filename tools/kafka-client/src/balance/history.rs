//! What a driver remembers from step to step and from run to run, and adds to a snapshot for the planner.

use super::admin::Denials;
use super::deletions::Deletions;
use super::snapshot::Snapshot;
use super::space::Space;
use super::traffic::Traffic;
use crate::admin::offsets::PartitionName;
use std::collections::BTreeMap;

/// A partition that has moved does not move for load until its run has ended and this time has passed.
const PINNED_MS: u64 = 3_600_000;

#[derive(Debug, Default)]
pub(super) struct History {
    pub deletions: Deletions,
    pub space: Space,
    pub traffic: Traffic,
    /// When each broker that is down was first seen so.
    outages: BTreeMap<i32, u64>,
    /// Likewise for the running brokers with a failed log dir.
    failed_dirs: BTreeMap<i32, u64>,
    moved_ms: BTreeMap<PartitionName, u64>,
}

impl History {
    pub(super) fn update(&mut self, snapshot: &Snapshot, now_ms: u64) {
        let since_ms = |known: &BTreeMap<i32, u64>, id| (id, known.get(&id).copied().unwrap_or(now_ms));
        self.outages = snapshot.down_brokers().into_iter().map(|id| since_ms(&self.outages, id)).collect();
        let failed = snapshot.brokers.keys().copied().filter(|id| snapshot.has_failed_dir(*id));
        self.failed_dirs = failed.map(|id| since_ms(&self.failed_dirs, id)).collect();
    }

    pub(super) fn on_moved(&mut self, name: PartitionName, now_ms: u64) {
        self.moved_ms.insert(name, now_ms);
    }

    pub(super) fn on_run_ended(&mut self, now_ms: u64) {
        self.moved_ms.retain(|_, ms| now_ms.saturating_sub(*ms) < PINNED_MS);
    }

    pub(super) fn down_brokers(&self) -> impl Iterator<Item = i32> {
        self.outages.keys().copied()
    }

    pub(super) fn is_degraded(&self) -> bool {
        !self.outages.is_empty() || !self.failed_dirs.is_empty()
    }

    /// For how long a broker has been down, or else has had a failed log dir.
    pub(super) fn down_ms(&self, broker: i32, now_ms: u64) -> u64 {
        let since_ms = self.outages.get(&broker).or(self.failed_dirs.get(&broker));
        since_ms.map_or(0, |since_ms| now_ms.saturating_sub(*since_ms))
    }

    pub(super) fn describe(
        &self,
        snapshot: &Snapshot,
        denials: &Denials,
        has_window: bool,
        now_ms: u64,
    ) -> planner::Cluster {
        let mut cluster = snapshot.describe_for_driver(|id| self.down_ms(id, now_ms));
        for (topic, listed) in cluster.topics.iter_mut().zip(&snapshot.topics) {
            topic.forbidden = denials.topics.contains(&topic.name);
            for partition in &mut topic.partitions {
                partition.bytes_per_second = self.traffic.bytes_per_second(listed.id, partition.index);
                partition.burst_bytes_per_second =
                    self.traffic.burst_bytes_per_second(listed.id, partition.index);
                partition.pinned = self.moved_ms.contains_key(&(topic.name.clone(), partition.index));
            }
        }
        self.space.describe(&mut cluster, snapshot, has_window);
        cluster
    }
}
