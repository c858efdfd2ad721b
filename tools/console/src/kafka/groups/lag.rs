//! The offsets and lag of groups.

use super::listing::{ByGroup, Group, in_batches, only};
use crate::api::groups::GroupType;
use crate::call::Failure;
use crate::kafka::brokers::Brokers;
use crate::kafka::context::{Topics, partitions_of};
use crate::kafka::offsets;
use crate::kafka::warnings::{Warnings, checked};
use client::{Connection, Error};
use kafka_client::admin::groups::commits;
use kafka_client::admin::offsets::{EARLIEST, LATEST, PartitionName};
use kafka_client::admin::share_groups::ShareOffset;
use protocol::client::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
};
use std::collections::{BTreeMap, BTreeSet};

/// A group's position in one partition.
#[derive(Clone, Copy, Debug, Default)]
pub struct Position {
    /// The committed offset, or the start offset of a share group.
    pub offset: Option<i64>,
    pub end: Option<i64>,
    /// A share group's lag comes from the broker, because records after its start offset may be acknowledged
    /// already.
    pub lag: Option<i64>,
    /// The part of the lag that is before the log start offset, if any.
    pub deleted: Option<i64>,
}

/// Sorted by topic and partition.
pub type Positions = Vec<(PartitionName, Position)>;

pub fn committed_by(brokers: &Brokers, group: &Group) -> Result<Positions, Failure> {
    only(committed(brokers, std::slice::from_ref(group)))
}

/// Fetches the offsets of groups, without the log end offsets.
pub fn committed(brokers: &Brokers, groups: &[Group]) -> ByGroup<Positions> {
    in_batches(brokers, groups, |connection, kind, ids| {
        if kind == GroupType::Share {
            return start_offsets(connection, ids);
        }
        let rows = commits(connection, ids)?.into_iter().map(|(id, code, commits)| {
            let positions = commits.into_iter().map(|(name, commit)| {
                (name, Position { offset: Some(commit.offset), ..Position::default() })
            });
            (id, checked(code, None).map(|()| positions.collect()))
        });
        Ok(rows.collect())
    })
}

/// Reads the start and end offset of each partition once, however many groups consume it.
pub fn add_end_offsets(
    brokers: &Brokers,
    topics: &Topics,
    groups: Vec<&mut Positions>,
    warnings: &mut Warnings,
) {
    let mut wanted: BTreeMap<&str, BTreeSet<i32>> = BTreeMap::new();
    for ((topic, index), _) in groups.iter().flat_map(|positions| positions.iter()) {
        wanted.entry(topic).or_default().insert(*index);
    }
    let partitions = wanted.iter().flat_map(|(&topic, indexes)| {
        indexes.iter().filter_map(move |index| Some((topic, topics.partition(topic, *index)?)))
    });
    let [starts, ends] =
        [EARLIEST, LATEST].map(|it| offsets::bounds(brokers, partitions.clone(), it, warnings));
    for ((topic, index), position) in groups.into_iter().flatten() {
        position.end = ends.get(topic, *index);
        let behind = position.end.zip(position.offset).map(|(end, offset)| end.saturating_sub(offset).max(0));
        position.lag = position.lag.or(behind);
        let deleted =
            starts.get(topic, *index).zip(position.offset).map(|(start, at)| start.saturating_sub(at));
        position.deleted = deleted.min(position.lag).filter(|count| *count > 0);
    }
}

/// The partitions without a committed offset, in the topics for which the group has offsets or that are in
/// `assigned`.
pub fn uncommitted<'a>(
    topics: &'a Topics,
    positions: &Positions,
    assigned: &[&str],
) -> BTreeSet<(&'a str, i32)> {
    let names: BTreeSet<&str> =
        positions.iter().map(|((topic, _), _)| topic.as_str()).chain(assigned.iter().copied()).collect();
    let has_offset = |name: &(&str, i32)| {
        let found = positions.binary_search_by(|((topic, index), _)| (topic.as_str(), *index).cmp(name));
        found.is_ok_and(|at| positions[at].1.offset.is_some())
    };
    let partitions = names.into_iter().filter_map(|name| topics.get(name)).flat_map(partitions_of);
    partitions.map(|(topic, partition)| (topic, partition.index)).filter(|name| !has_offset(name)).collect()
}

/// Drops the partitions that are known to be empty. In the others, the lag of a group without an offset is
/// unknown: it depends on the members' `auto.offset.reset`.
pub fn with_records<'a>(
    brokers: &Brokers,
    topics: &Topics,
    mut names: BTreeSet<(&'a str, i32)>,
    warnings: &mut Warnings,
) -> BTreeSet<(&'a str, i32)> {
    let [starts, ends] = [EARLIEST, LATEST].map(|which| {
        let partitions =
            names.iter().filter_map(|&(topic, index)| Some((topic, topics.partition(topic, index)?)));
        offsets::bounds(brokers, partitions, which, warnings)
    });
    names.retain(|&(topic, index)| {
        starts.get(topic, index).zip(ends.get(topic, index)).is_none_or(|(start, end)| start < end)
    });
    names
}

/// The sum of the lags that are known; `None` if there is none.
pub fn total<'a>(positions: impl IntoIterator<Item = &'a Position>) -> Option<i64> {
    positions.into_iter().filter_map(|position| position.lag).reduce(i64::saturating_add)
}

fn start_offsets(connection: &mut Connection, ids: &[&str]) -> Result<ByGroup<Positions>, Error> {
    let groups =
        ids.iter().map(|&id| DescribeShareGroupOffsetsRequestGroup { group_id: id.into(), topics: None });
    let response = connection.call_highest(&DescribeShareGroupOffsetsRequest { groups: groups.collect() })?;
    let rows = response.groups.iter().map(|group| {
        let result = checked(group.error_code, group.error_message.as_deref()).and_then(|()| {
            let mut positions = Positions::new();
            for topic in &group.topics {
                for entry in &topic.partitions {
                    checked(entry.error_code, entry.error_message.as_deref())?;
                    let ShareOffset { start, lag, .. } = ShareOffset::of(entry);
                    let name = (topic.topic_name.to_string(), entry.partition_index);
                    positions.push((name, Position { offset: start, lag, ..Position::default() }));
                }
            }
            positions.sort_by(|a, b| a.0.cmp(&b.0));
            Ok(positions)
        });
        (group.group_id.to_string(), result)
    });
    Ok(rows.collect())
}
