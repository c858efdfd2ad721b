//! The list of groups with their lag, and one group with its members and partitions.

pub mod configs;
pub mod deliveries;
pub mod describe;
pub mod lag;
pub mod listing;

use super::context::Context;
use super::page::{Page, choice};
use super::warnings::Warnings;
use crate::api::groups::{
    self as api, GroupPartition, GroupRow, GroupSummary, GroupTopic, GroupType, Groups,
};
use crate::api::lists::{self, Int64, TopicPartitions, Warning};
use crate::call::{Call, Failure, Kind};
use kafka_client::admin::groups::Member;
use kafka_client::admin::offsets::PartitionName;
use kafka_client::calendar;
use lag::{Position, Positions, total};
use listing::{Group, MISSING};
use std::collections::{BTreeMap, BTreeSet};

pub fn list(call: &Call, context: &mut Context<'_>) -> Result<Groups, Failure> {
    let page = Page::of(call)?;
    let sort = choice(call, "sort", &["name", "lag", "state"])?;
    let kind = choice(call, "type", &["", "classic", "consumer", "share", "streams"])?;
    let brokers = context.brokers()?;
    let topics = context.topics()?;
    let mut warnings = Warnings::default();
    let mut groups = listing::list(&brokers, &topics, &mut warnings);
    groups.retain(|group| page.matches(&group.id) && (kind.is_empty() || kind == group.kind.name()));
    if sort == "state" {
        groups.sort_by(|a, b| a.state.cmp(&b.state));
    }
    // Fetching offsets is expensive, so it is done only for the groups on the requested page, unless the
    // filter or sort order depends on them.
    let topic = call.param("topic");
    let needs_all = sort == "lag" || topic.is_some();
    let mut count = groups.len();
    if !needs_all {
        groups = page.select(groups);
    }
    let mut positions = lag::committed(&brokers, &groups);
    if let Some(topic) = topic {
        let mut has_offsets = BTreeSet::new();
        for (id, positions) in &mut positions {
            match positions {
                Ok(positions) => {
                    positions.retain(|((name, _), _)| name == topic);
                    has_offsets.extend(positions.first().map(|_| id.clone()));
                }
                Err(failure) => warnings.add(MISSING, failure),
            }
        }
        // A group reads the topic before its first commit, and some never commit.
        let others = groups.iter().filter(|group| !group.is_empty() && !has_offsets.contains(&group.id));
        let mut readers = BTreeSet::new();
        for (id, summary) in describe::summaries(&brokers, &topics, others) {
            match summary {
                Ok((_, assigned)) => readers.extend(assigned.contains(topic).then_some(id)),
                Err(failure) if failure.kind == Kind::Denied => {}
                Err(failure) => warnings.add(MISSING, &failure),
            }
        }
        positions.retain(|id, _| has_offsets.contains(id) || readers.contains(id));
        groups.retain(|group| positions.contains_key(&group.id));
        count = groups.len();
    }
    lag::add_end_offsets(&brokers, &topics, positions.values_mut().flatten().collect(), &mut warnings);
    let positions_of = |group: &Group| positions.get(&group.id).and_then(|positions| positions.as_ref().ok());
    if sort == "lag" {
        groups.sort_by_cached_key(|group| total(positions_of(group).into_iter().flatten().map(|(_, at)| at)));
    }
    if needs_all {
        groups = page.select(groups);
    }
    let counts = describe::summaries(&brokers, &topics, groups.iter().filter(|group| !group.is_empty()));
    let uncommitted = |group: &Group| {
        let assigned = counts.get(&group.id).into_iter().flatten().flat_map(|(_, assigned)| assigned);
        let assigned: Vec<&str> =
            assigned.map(String::as_str).filter(|name| topic.is_none_or(|it| it == *name)).collect();
        positions_of(group).map_or_default(|positions| lag::uncommitted(&topics, positions, &assigned))
    };
    let mut all_uncommitted = BTreeSet::new();
    all_uncommitted.extend(groups.iter().flat_map(uncommitted));
    let uncounted = lag::with_records(&brokers, &topics, all_uncommitted, &mut warnings);
    let rows = groups.iter().map(|group| {
        let count = counts.get(&group.id);
        let own = positions_of(group);
        let errors = [
            positions.get(&group.id).and_then(|positions| positions.as_ref().err()),
            count.and_then(|count| count.as_ref().err()),
        ];
        let member_count = count.map_or(Some(0), |count| count.as_ref().ok().map(|(count, _)| *count));
        GroupRow {
            summary: summary(group, member_count, own, !uncommitted(group).is_disjoint(&uncounted)),
            error: errors.into_iter().flatten().next().map(Warning::from),
        }
    });
    Ok(Groups {
        page: lists::Page { rows: rows.collect(), total: count },
        sampled_ms: calendar::now(),
        warnings: warnings.list(),
    })
}

pub fn get(call: &Call, context: &mut Context<'_>) -> Result<api::Group, Failure> {
    let page = Page::of(call)?;
    let sort = choice(call, "sort", &["name", "lag"])?;
    let brokers = context.brokers()?;
    let topics = context.topics()?;
    let mut group = listing::find(&brokers, &topics, call.required("id")?)?;
    let mut warnings = Warnings::default();
    let described = warnings.ok("The members are unknown", describe::one(&brokers, &topics, &group));
    let mut members: Vec<Member> = described.as_ref().map_or_default(|described| described.members.clone());
    members.sort_by(|a, b| a.id.cmp(&b.id));
    let mut owners: BTreeMap<PartitionName, Vec<&str>> = BTreeMap::new();
    for member in &mut members {
        if group.kind == GroupType::Streams {
            member.assignment.retain(|(topic, index)| topics.partition(topic, *index).is_some());
        }
        member.assignment.sort();
        member.assignment.dedup();
    }
    for member in &members {
        member.assignment.iter().for_each(|name| owners.entry(name.clone()).or_default().push(&member.id));
    }
    let committed = warnings.ok("The offsets are unknown", lag::committed_by(&brokers, &group));
    let mut positions: BTreeMap<_, _> =
        owners.keys().map(|name| (name.clone(), Position::default())).collect();
    let has_offsets = committed.is_some();
    positions.extend(committed.into_iter().flatten());
    let mut positions: Positions = positions.into_iter().collect();
    lag::add_end_offsets(&brokers, &topics, vec![&mut positions], &mut warnings);

    let topic_rows = by_topic(&positions).map(|rows| {
        let lag = total(rows.iter().map(|(_, position)| position));
        GroupTopic { topic: rows[0].0.0.clone(), partition_count: rows.len(), lag: lag.map(Int64) }
    });
    let mut rows: Vec<_> = positions.iter().filter(|((topic, _), _)| page.matches(topic)).collect();
    if sort == "lag" {
        rows.sort_by_key(|(_, position)| position.lag);
    }
    if let Some(described) = &described {
        group.state.clone_from(&described.state);
    }
    let uncounted =
        lag::with_records(&brokers, &topics, lag::uncommitted(&topics, &positions, &[]), &mut warnings);
    let partitions = page.rows(rows, |(name, position)| GroupPartition {
        topic: name.0.clone(),
        partition: name.1,
        offset: position.offset.map(Int64),
        end_offset: position.end.map(Int64),
        lag: position.lag.map(Int64),
        deleted_lag: position.deleted.map(Int64),
        members: owners.get(name).into_iter().flatten().map(|id| (*id).to_owned()).collect(),
    });
    let member_count = described.as_ref().map(|_| members.len());
    Ok(api::Group {
        summary: summary(&group, member_count, has_offsets.then_some(&positions), !uncounted.is_empty()),
        epoch: described.as_ref().and_then(|described| described.epochs).map(|(epoch, _)| epoch),
        assignor: described.map_or_default(|described| described.assignor),
        sampled_ms: calendar::now(),
        members: members.iter().map(|it| member(it, &positions)).collect(),
        topics: topic_rows.collect(),
        partitions,
        warnings: warnings.list(),
    })
}

/// `has_uncounted`: a partition has records, and the group has no offset in it.
fn summary(
    group: &Group,
    member_count: Option<usize>,
    positions: Option<&Positions>,
    has_uncounted: bool,
) -> GroupSummary {
    let all = || positions.into_iter().flatten().map(|(_, position)| position);
    GroupSummary {
        id: group.id.clone(),
        kind: group.kind,
        protocol_type: group.protocol.clone(),
        state: group.state.clone(),
        coordinator: group.coordinator,
        member_count,
        topic_count: positions.map(|positions| by_topic(positions).count()),
        lag: total(all()).map(Int64),
        lag_partial: has_uncounted
            || positions.is_none()
            || all().any(|position| position.offset.is_some() && position.lag.is_none()),
        deleted_lag: all().filter_map(|position| position.deleted).reduce(i64::saturating_add).map(Int64),
    }
}

fn member(member: &Member, positions: &Positions) -> api::Member {
    let position =
        |name| positions.binary_search_by_key(&name, |(name, _)| name).ok().map(|at| &positions[at].1);
    let assignment = member.assignment.chunk_by(|a, b| a.0 == b.0).map(|topic| TopicPartitions {
        topic: topic[0].0.clone(),
        partitions: topic.iter().map(|(_, index)| *index).collect(),
    });
    api::Member {
        id: member.id.clone(),
        instance_id: member.instance_id.clone(),
        client_id: member.client_id.clone(),
        host: member.host.clone(),
        epoch: member.epoch,
        assignment: assignment.collect(),
        lag: total(member.assignment.iter().filter_map(position)).map(Int64),
    }
}

fn by_topic(positions: &Positions) -> impl Iterator<Item = &[(PartitionName, Position)]> {
    positions.chunk_by(|((a, _), _), ((b, _), _)| a == b)
}
