//! Resolves the target of an offset reset to an offset in each partition.

use super::offsets::{EARLIEST, LATEST, PartitionName, shown};
use crate::cluster::Cluster;
use crate::failure::Exception;
use protocol::ErrorCode;
use std::collections::BTreeMap;

/// New offsets, in the order in which they are printed.
pub type Plan = Vec<(PartitionName, i64)>;

/// Where a reset moves offsets to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    Offset(i64),
    Earliest,
    Latest,
    /// Added to the current offset.
    Shift(i64),
    /// The first record at or after this time, in milliseconds.
    Time(i64),
}

/// The new offsets of a reset, and the partitions in which they differ from the target.
#[derive(Debug, Default)]
pub struct Resolution {
    pub plan: Plan,
    pub adjustments: Vec<(PartitionName, Adjustment)>,
}

#[derive(Clone, Copy, Debug)]
pub enum Adjustment {
    /// The partition has no record at or after the timestamp, so it gets the log end offset.
    NoRecord,
    /// The requested offset is out of range.
    Clamped { requested: i64, offset: i64 },
}

/// The offset that a target means in each partition.
pub fn resolve(
    cluster: &mut Cluster,
    partitions: &[PartitionName],
    target: Target,
    current: impl FnOnce(&mut Cluster) -> Result<BTreeMap<PartitionName, i64>, Exception>,
) -> Result<Resolution, Exception> {
    let all = |offset: i64| partitions.iter().map(|name| (name.clone(), offset)).collect::<Plan>();
    match target {
        Target::Offset(offset) => clamp(cluster, all(offset)),
        Target::Earliest => {
            Ok(Resolution { plan: list_offsets(cluster, all(EARLIEST))?, adjustments: Vec::new() })
        }
        Target::Latest => {
            Ok(Resolution { plan: list_offsets(cluster, all(LATEST))?, adjustments: Vec::new() })
        }
        Target::Time(time) => from_time(cluster, all(time)),
        Target::Shift(by) => {
            let committed = current(cluster)?;
            let mut wanted = Plan::new();
            for name in partitions {
                let at = committed.get(name).ok_or_else(|| {
                    let name = shown(name);
                    Exception::argument(format!(
                        "Cannot shift offset for partition {name} since there is no current committed offset"
                    ))
                })?;
                wanted.push((name.clone(), at.saturating_add(by)));
            }
            clamp(cluster, wanted)
        }
    }
}

/// Checks that all partitions exist and have a leader.
pub fn check(cluster: &mut Cluster, partitions: &[PartitionName]) -> Result<(), Exception> {
    let mut names: Vec<String> = partitions.iter().map(|(topic, _)| topic.clone()).collect();
    names.sort();
    names.dedup();
    let topics = cluster.describe_topics(&names, 2000).map_err(Exception::wrapped)?;
    let leaders: BTreeMap<(&str, i32), i32> = topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|row| ((topic.name.as_str(), row.index), row.leader)))
        .collect();
    let leader = |(topic, index): &PartitionName| leaders.get(&(topic.as_str(), *index)).copied();
    let named = |is_wrong: &dyn Fn(Option<i32>) -> bool| {
        let wrong = partitions.iter().filter(|name| is_wrong(leader(name))).map(shown);
        wrong.collect::<Vec<_>>().join(",")
    };
    let absent = named(&|leader| leader.is_none());
    if !absent.is_empty() {
        let why = format!("The partitions \"{absent}\" do not exist");
        return Err(Exception::kafka(ErrorCode::UnknownTopicOrPartition, why));
    }
    let leaderless = named(&|leader| leader == Some(-1));
    if !leaderless.is_empty() {
        let why = format!("The partitions \"{leaderless}\" have no leader");
        return Err(Exception::kafka(ErrorCode::LeaderNotAvailable, why));
    }
    Ok(())
}

/// Lists the offset of each partition. Fails if any partition fails.
pub fn list_offsets(cluster: &mut Cluster, wanted: Plan) -> Result<Plan, Exception> {
    let mut out = Plan::new();
    for (name, offset) in cluster.offsets(&wanted).map_err(Exception::wrapped)? {
        out.push((name, offset.map_err(Exception::wrapped)?));
    }
    Ok(out)
}

/// Clamps each offset to the log start and end offsets.
pub fn clamp(cluster: &mut Cluster, wanted: Plan) -> Result<Resolution, Exception> {
    let at = |which: i64| wanted.iter().map(|(name, _)| (name.clone(), which)).collect::<Plan>();
    let starts: BTreeMap<PartitionName, i64> = list_offsets(cluster, at(EARLIEST))?.into_iter().collect();
    let ends: BTreeMap<PartitionName, i64> = list_offsets(cluster, at(LATEST))?.into_iter().collect();
    let mut out = Resolution::default();
    for (name, offset) in wanted {
        let (Some(&start), Some(&end)) = (starts.get(&name), ends.get(&name)) else {
            return Err(crate::cluster::exception_of(&client::Error::Missing("partition")));
        };
        let kept = if offset > end { end } else { offset.max(start) };
        if kept != offset {
            out.adjustments.push((name.clone(), Adjustment::Clamped { requested: offset, offset: kept }));
        }
        out.plan.push((name, kept));
    }
    Ok(out)
}

/// Lists the first offset at or after each timestamp, or the log end offset if there is no such record.
fn from_time(cluster: &mut Cluster, wanted: Plan) -> Result<Resolution, Exception> {
    let (mut out, old): (Plan, Plan) =
        list_offsets(cluster, wanted)?.into_iter().partition(|(_, offset)| *offset >= 0);
    let adjustments = old.iter().map(|(name, _)| (name.clone(), Adjustment::NoRecord)).collect();
    out.extend(list_offsets(cluster, old.into_iter().map(|(name, _)| (name, LATEST)).collect())?);
    Ok(Resolution { plan: out, adjustments })
}
