//! Measures the bytes written to each partition, from its leader's offsets and log size at successive times.
//!
//! The growth of a log is exact until retention or compaction shrinks it, or another broker leads. The growth
//! of the end offset survives all that, and is then multiplied by the size of recent records.
//!
//! A partition's rate is the mean of its last intervals, in which the errors of sampling cancel. It leaves
//! out bursts: intervals with over twice the rate that the partition has reached in all but one. In a
//! command's short window, bursts that recur are a producer's batches, and count.

use super::admin::Admin;
use super::snapshot::Snapshot;
use crate::admin::offsets::{EARLIEST_LOCAL, LATEST, PartitionName};
use protocol::Uuid;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The intervals of a window.
pub const INTERVALS_COUNT: usize = 5;
/// A rate stays until a new one differs by more, or noise would push a broker across the margin.
const TOLERANCE_PERCENT: u64 = 15;

#[derive(Debug, Default)]
pub(super) struct Traffic {
    /// By topic id and index.
    partitions: BTreeMap<(Uuid, i32), Meter>,
    pub samples_count: usize,
    sampled_ms: Option<u64>,
}

#[derive(Debug, Default)]
struct Meter {
    last: Option<Sample>,
    /// Bytes per offset, in the last interval that showed it.
    record_bytes: Option<f64>,
    /// Of the last intervals.
    rates: VecDeque<u64>,
    bytes_per_second: Option<u64>,
    /// The rate leaves one out.
    has_burst: bool,
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    at_ms: u64,
    leader: i32,
    local_start: i64,
    end: i64,
    size_bytes: u64,
}

impl Traffic {
    pub(super) fn is_due(&self, window_ms: u64, now_ms: u64) -> bool {
        self.sampled_ms.is_none_or(|ms| now_ms.saturating_sub(ms) >= window_ms / INTERVALS_COUNT as u64)
    }

    pub(super) fn bytes_per_second(&self, topic: Uuid, index: i32) -> Option<u64> {
        self.partitions.get(&(topic, index))?.bytes_per_second
    }

    /// What the rate lacks of the mean.
    pub(super) fn burst_bytes_per_second(&self, topic: Uuid, index: i32) -> u64 {
        let Some(meter) = self.partitions.get(&(topic, index)).filter(|it| it.has_burst) else { return 0 };
        let mean = meter.rates.iter().copied().fold(0, u64::saturating_add) / meter.rates.len() as u64;
        mean.saturating_sub(meter.bytes_per_second.unwrap_or(0))
    }

    pub(super) fn bursts_count(&self) -> usize {
        self.partitions.values().filter(|meter| meter.has_burst).count()
    }

    /// A partition whose leader does not respond gets a longer interval.
    pub(super) fn sample(
        &mut self,
        admin: &mut dyn Admin,
        snapshot: &Snapshot,
        counts_recurring: bool,
        now_ms: u64,
    ) {
        let topics: BTreeSet<Uuid> = snapshot.topics.iter().map(|topic| topic.id).collect();
        self.partitions.retain(|(topic, _), _| topics.contains(topic));
        self.samples_count = self.samples_count.saturating_add(1);
        self.sampled_ms = Some(now_ms);
        let mut by_leader: BTreeMap<i32, Vec<(Uuid, PartitionName)>> = BTreeMap::new();
        for topic in &snapshot.topics {
            for now in topic.partitions.iter().filter(|now| snapshot.is_up(now.leader)) {
                by_leader.entry(now.leader).or_default().push((topic.id, (topic.name.clone(), now.index)));
            }
        }
        for (leader, led) in by_leader {
            let at = |timestamp| Vec::from_iter(led.iter().map(|(_, name)| (name.clone(), timestamp)));
            let Ok(ends) = admin.list_offsets(leader, &at(LATEST)) else { continue };
            let Ok(starts) = admin.list_offsets(leader, &at(EARLIEST_LOCAL)) else { continue };
            for (topic, name) in &led {
                if let (Some(local_start @ 0..), Some(end @ 0..), Some(log)) =
                    (starts.get(name).copied(), ends.get(name).copied(), snapshot.log(leader, name))
                {
                    let sample =
                        Sample { at_ms: now_ms, leader, local_start, end, size_bytes: log.size_bytes };
                    self.partitions.entry((*topic, name.1)).or_default().add(sample, counts_recurring);
                }
            }
        }
    }
}

impl Meter {
    fn add(&mut self, now: Sample, counts_recurring: bool) {
        let Some(last) = self.last.replace(now).filter(|last| last.at_ms < now.at_ms) else { return };
        let bytes = self.written_bytes(last, now);
        let is_settled = self.rates.len() == INTERVALS_COUNT;
        self.rates.push_front((bytes * 1000.0 / (now.at_ms - last.at_ms) as f64) as u64);
        self.rates.truncate(INTERVALS_COUNT);
        let lasting = self.lasting_rate(counts_recurring);
        let is_close =
            |(old, new): (u64, u64)| old.abs_diff(new) <= old.saturating_mul(TOLERANCE_PERCENT) / 100;
        if !(is_settled && self.bytes_per_second.zip(lasting).is_some_and(is_close)) {
            self.bytes_per_second = lasting;
        }
    }

    fn lasting_rate(&mut self, counts_recurring: bool) -> Option<u64> {
        let mut rates = Vec::from(self.rates.clone());
        rates.sort_unstable_by(|a, b| b.cmp(a));
        let burst = rates.get(INTERVALS_COUNT - 2)?.saturating_mul(2);
        let earlier = self.rates.iter().skip(1).chain([&0]);
        let bursts_count =
            self.rates.iter().zip(earlier).filter(|(it, last)| **it > burst && **last <= burst).count();
        self.has_burst = bursts_count == 1 || (bursts_count > 1 && !counts_recurring);
        rates.retain(|rate| !self.has_burst || *rate <= burst);
        Some(rates.iter().copied().fold(0, u64::saturating_add) / rates.len() as u64)
    }

    fn written_bytes(&mut self, last: Sample, now: Sample) -> f64 {
        if now.end <= last.end {
            return 0.0;
        }
        let records = (now.end - last.end) as f64;
        if (now.leader, now.local_start) == (last.leader, last.local_start)
            && now.size_bytes > last.size_bytes
        {
            let seen = (now.size_bytes - last.size_bytes) as f64 / records;
            // Compaction has probably hidden most of the growth. If records did shrink, the estimate follows.
            let known = self.record_bytes.filter(|known| seen < known / 2.0);
            self.record_bytes = Some(known.map_or(seen, |known| known * 0.9));
        }
        let mean = || now.size_bytes as f64 / (now.end - now.local_start).max(1) as f64;
        records * self.record_bytes.unwrap_or_else(mean)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A sample a second: the leader, the log start offset, the end offset and the size.
    fn rate(samples: &[(i32, i64, i64, u64)]) -> Option<u64> {
        let mut meter = Meter::default();
        for (second, &(leader, local_start, end, size_bytes)) in (0..).zip(samples) {
            meter.add(Sample { at_ms: second * 1000, leader, local_start, end, size_bytes }, true);
        }
        meter.bytes_per_second
    }

    fn growing(ends: &[i64]) -> Option<u64> {
        rate(&Vec::from_iter(ends.iter().map(|&end| (1, 0, end, end as u64 * 100))))
    }

    #[test]
    fn only_traffic_that_lasts_has_a_rate() {
        assert_eq!(growing(&[0, 10, 20, 30]), None);
        assert_eq!(growing(&[0, 10, 20, 30, 40, 50]), Some(1000));
        assert_eq!(growing(&[0, 10, 10, 20, 30, 40]), Some(800), "one pause");
        assert_eq!(growing(&[0, 10, 900, 1800, 2700, 2710]), Some(1000), "a burst");
        assert_eq!(growing(&[0, 10, 20, 30, 40, 40, 40]), Some(0), "the end");
    }

    #[test]
    fn a_producer_that_writes_every_few_intervals_has_its_mean_rate() {
        assert_eq!(growing(&[0, 25, 25, 25, 50, 50]), Some(1000));
        assert_eq!(growing(&[0, 0, 0, 25, 25, 50]), Some(1000));
        assert_eq!(growing(&[0, 0, 10, 25, 25, 50]), Some(1000), "a batch that a sample splits");
    }

    #[test]
    fn a_rate_ignores_noise_and_follows_a_change() {
        assert_eq!(growing(&[0, 10, 20, 30, 40, 50, 61, 72, 83, 94, 105]), Some(1000));
        assert_eq!(growing(&[0, 7, 20, 27, 40, 50]), Some(1000), "samples that are taken early or late");
        assert_eq!(growing(&[0, 10, 20, 30, 40, 70, 100, 130, 160]), Some(2600));
    }

    #[test]
    fn a_rate_survives_retention_in_every_interval() {
        assert_eq!(rate(&Vec::from_iter((0..6).map(|n| (1, n * 10, n * 10 + 50, 5000)))), Some(1000));
    }

    #[test]
    fn a_rate_survives_compaction() {
        let sizes = [500, 1500, 600, 700, 600, 600];
        assert_eq!(
            rate(&Vec::from_iter((0..).zip(sizes).map(|(n, it)| (1, 0, 9000 + n * 10, it)))),
            Some(940)
        );
    }

    #[test]
    fn a_rate_survives_changes_of_leader_whose_logs_differ_in_size() {
        let samples =
            [(1, 0, 10, 1000), (1, 0, 20, 2000), (2, 0, 30, 90_000), (1, 0, 40, 4000), (2, 0, 50, 92_000)];
        assert_eq!(rate(&samples), Some(1000));
    }
}
