//! Offsets of many partitions, from all their leaders at once.

use super::brokers::Brokers;
use super::warnings::Warnings;
use crate::call::Failure;
use kafka_client::admin::offsets;
use kafka_client::cluster::Partition;
use protocol::enums::IsolationLevel;
use std::collections::BTreeMap;

/// Partitions in one request, so that no request occupies a broker for long.
pub const SLICE_COUNT_MAX: usize = 500;

/// A value for each of some partitions.
#[derive(Debug)]
pub struct ByPartition<T>(BTreeMap<String, BTreeMap<i32, T>>);

impl<T> Default for ByPartition<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T: Copy> ByPartition<T> {
    pub fn get(&self, topic: &str, index: i32) -> Option<T> {
        self.0.get(topic)?.get(&index).copied()
    }

    pub fn count(&self) -> usize {
        self.0.values().map(BTreeMap::len).sum()
    }

    pub fn topic_mut(&mut self, topic: String) -> &mut BTreeMap<i32, T> {
        self.0.entry(topic).or_default()
    }
}

/// Partitions by their leader. Those without one are left out, with a warning.
pub fn by_leader<'a>(
    partitions: impl IntoIterator<Item = (&'a str, &'a Partition)>,
    missing: &str,
    warnings: &mut Warnings,
) -> BTreeMap<i32, Vec<(&'a str, i32)>> {
    let mut leaders: BTreeMap<i32, Vec<_>> = BTreeMap::new();
    for (topic, partition) in partitions {
        leaders.entry(partition.leader).or_default().push((topic, partition.index));
    }
    if let Some(offline) = leaders.remove(&-1) {
        let (topic, index) = offline[0];
        let message = match offline.len() {
            1 => format!("{topic}-{index} has no leader."),
            count => format!("{count} partitions have no leader, such as {topic}-{index}."),
        };
        warnings.add(missing, &Failure::unavailable(message));
    }
    leaders
}

/// `timestamp` is a time, or one of the constants of `kafka_client::admin::offsets`. An offset of -1 means
/// that there is no record at or after the timestamp.
pub fn list<'a>(
    brokers: &Brokers,
    partitions: impl IntoIterator<Item = (&'a str, &'a Partition)>,
    timestamp: i64,
    isolation: IsolationLevel,
    warnings: &mut Warnings,
) -> ByPartition<i64> {
    const MISSING: &str = "Some offsets are unknown";
    let results = brokers.each(&by_leader(partitions, MISSING, warnings), |connection, partitions| {
        let mut rows = Vec::new();
        for slice in partitions.chunks(SLICE_COUNT_MAX) {
            let slice: Vec<_> =
                slice.iter().map(|&(topic, index)| ((topic.to_owned(), index), timestamp)).collect();
            rows.extend(offsets::list(connection, &slice, isolation)?);
        }
        Ok(rows)
    });
    let mut found = ByPartition::default();
    for result in results.into_values() {
        for ((topic, index), code, offset) in warnings.ok(MISSING, result).into_iter().flatten() {
            match code {
                0 => drop(found.topic_mut(topic).insert(index, offset)),
                _ => warnings.add(MISSING, &Failure::of_code(code, None)),
            }
        }
    }
    found
}

/// Like `list`, for log start offsets or high watermarks.
pub fn bounds<'a>(
    brokers: &Brokers,
    partitions: impl IntoIterator<Item = (&'a str, &'a Partition)>,
    which: i64,
    warnings: &mut Warnings,
) -> ByPartition<i64> {
    list(brokers, partitions, which, IsolationLevel::ReadUncommitted, warnings)
}
