//! Resets the offsets of a group, in two steps.
//!
//! The preview resolves a target such as a time to offsets. The second step commits exactly those, and only
//! if the group's offsets are still the ones that the preview showed.

use super::{confirm, integer, name, optional, required};
use crate::api::groups::{GroupType, ResetPreview, ResetRow};
use crate::api::lists::{Empty, Int64};
use crate::call::{Call, Failure};
use crate::kafka::context::Context;
use crate::kafka::groups::lag;
use crate::kafka::groups::listing::{self, Group};
use crate::kafka::page::choice;
use kafka_client::admin::offsets::{LATEST, PartitionName, shown};
use kafka_client::admin::reset::{self, Plan, Target};
use serde_json::Value;
use std::collections::BTreeMap;

pub fn preview(call: &Call, context: &mut Context<'_>) -> Result<ResetPreview, Failure> {
    let target = target(call)?;
    let (group, current) = load(context, call.required("group")?)?;
    let partitions: Vec<PartitionName> = match (call.param("topic"), call.param("partitions")) {
        (None, None) => current.keys().cloned().collect(),
        (None, Some(_)) => return Err(Failure::invalid("Partitions need a topic.")),
        (Some(topic), None) => context
            .topic(topic)?
            .partitions
            .iter()
            .map(|partition| (topic.to_owned(), partition.index))
            .collect(),
        (Some(topic), Some(list)) => {
            let topic = context.topic(topic)?.name;
            super::partitions(list)?.into_iter().map(|index| (topic.clone(), index)).collect()
        }
    };
    if partitions.is_empty() {
        return Err(Failure::invalid("The group has no offsets. Choose a topic."));
    }
    let cluster = context.cluster();
    reset::check(cluster, &partitions)?;
    let mut plan = reset::resolve(cluster, &partitions, target, |_| Ok(current.clone()))?.plan;
    plan.sort();
    let ends: BTreeMap<_, _> =
        reset::list_offsets(cluster, partitions.into_iter().map(|name| (name, LATEST)).collect())?
            .into_iter()
            .collect();
    let rows = plan.iter().map(|(name, offset)| ResetRow {
        topic: name.0.clone(),
        partition: name.1,
        current: current.get(name).copied().map(Int64),
        target: Int64(*offset),
        end_offset: ends.get(name).copied().map(Int64),
    });
    Ok(ResetPreview { blocked: blocked(&group), group: group.id, rows: rows.collect() })
}

pub fn apply(call: &Call, context: &mut Context<'_>) -> Result<Empty, Failure> {
    let id = name(&call.body, "group")?;
    confirm(&call.body, "group's id", id)?;
    let rows = optional(&call.body, "rows", "the rows of a preview", |rows| {
        rows.as_array().filter(|rows| !rows.is_empty())
    })?;
    let (group, current) = load(context, id)?;
    if let Some(why) = blocked(&group) {
        return Err(Failure::conflict(why));
    }
    let mut targets = BTreeMap::new();
    for row in required("rows", rows)? {
        let partition =
            (name(row, "topic")?.to_owned(), required("partition", integer(row, "partition", 0, i32::MAX)?)?);
        let target = required("target", offset(row, "target")?)?;
        let name = shown(&partition);
        if offset(row, "current")? != current.get(&partition).copied() {
            return Err(Failure::conflict(format!(
                "The offset of {name} has changed since the preview. Preview it again."
            )));
        }
        if targets.insert(partition, target).is_some() {
            return Err(Failure::invalid(format!("{name} is named twice.")));
        }
    }
    let cluster = context.cluster();
    reset::check(cluster, &targets.keys().cloned().collect::<Vec<_>>())?;
    let plan: Plan = targets.into_iter().collect();
    let result = match group.kind {
        GroupType::Share => cluster.alter_share_offsets(id, &plan),
        _ => cluster.commit(id, &plan),
    };
    let Err(exception) = result else { return Ok(Empty {}) };
    // A coordinator accepts or rejects each partition on its own.
    let mut failure = Failure::from(exception);
    let changed = load(context, id)
        .map(|(_, now)| plan.iter().filter(|(name, _)| now.get(name) != current.get(name)).count());
    match changed {
        Ok(0) => {}
        Ok(count) => failure.message += &format!(" Only {count} of the {} offsets changed.", plan.len()),
        Err(_) => failure.message += " Some offsets may have changed.",
    }
    Err(failure)
}

fn target(call: &Call) -> Result<Target, Failure> {
    call.required("to")?;
    let value = |min: i64| match required("value", call.parsed::<i64>("value")?)? {
        value if value < min => Err(Failure::invalid("The value must not be negative.")),
        value => Ok(value),
    };
    Ok(match choice(call, "to", &["earliest", "latest", "offset", "time", "shift"])? {
        "earliest" => Target::Earliest,
        "latest" => Target::Latest,
        "offset" => Target::Offset(value(0)?),
        "time" => Target::Time(value(0)?),
        _ => Target::Shift(value(i64::MIN)?),
    })
}

/// The group and its offsets.
fn load(context: &mut Context<'_>, id: &str) -> Result<(Group, BTreeMap<PartitionName, i64>), Failure> {
    let brokers = context.brokers()?;
    let group = listing::find(&brokers, &*context.topics()?, id)?;
    let positions = lag::committed_by(&brokers, &group)?.into_iter();
    Ok((group, positions.filter_map(|(name, position)| Some((name, position.offset?))).collect()))
}

fn blocked(group: &Group) -> Option<String> {
    let state = &group.state;
    (!group.is_empty())
        .then(|| format!("The group is {state}. Stop its members before you reset its offsets."))
}

fn offset(row: &Value, field: &str) -> Result<Option<i64>, Failure> {
    optional(row, field, "an offset in a string", |value| {
        value.as_str()?.parse().ok().filter(|offset| *offset >= 0)
    })
}
