//! `streams-groups --reset-offsets`.
//!
//! The topology says which topics a group reads, so a partition needs no committed offset to be reset
//! (KAFKA-21594).
//!
//! Invariant: a group that gets no new offsets keeps its internal topics.

use super::{Group, KIND, describe_groups, internal_topics, is_read, listed_as_internal, source_topics};
use crate::Streams;
use crate::cli::options::Options;
use crate::cli::{EarlyExit, Outcome};
use crate::commands::consumer_groups::print_error;
use crate::commands::consumer_groups::reset::{self, Plan};
use crate::commands::group_tools::{columns, usage};
use kafka_client::admin::batches::only;
use kafka_client::admin::offsets::{PartitionName, shown};
use kafka_client::cluster::{Cluster, find_topic};
use kafka_client::failure::{ErrorKind, Exception};
use kafka_client::hashed;
use protocol::ErrorCode;
use std::collections::BTreeSet;

/// The exit code is 1 if no group gets new offsets.
pub(super) fn run(options: &Options, cluster: &mut Cluster, streams: &mut Streams<'_>) -> Outcome {
    let mut ids = KIND.chosen(options, cluster)?;
    let buckets = hashed::buckets_grown_to(ids.len());
    hashed::sort(&mut ids, buckets, |id| hashed::text(id));
    options.warn_of_repeats(&reset::SCENARIOS);
    let from_file = reset::read(options, &ids)?;
    let mut plans = Vec::new();
    let mut reset_ids = Vec::new();
    let mut rejected = Vec::new();
    // A group may start meanwhile, and no commit fails if it has no offsets yet. So it is described late if
    // topics are to be deleted.
    let deletes_topics = options.has("delete-all-internal-topics") || options.has("delete-internal-topic");
    let mut described = describe_groups(cluster, if deletes_topics { &[] } else { &ids[..] }, false);
    for id in ids {
        if deletes_topics {
            described.extend(describe_groups(cluster, &[&id], false));
        }
        let group = match described[&id].clone() {
            Err(exception) if exception.is(ErrorCode::GroupIdNotFound) => None,
            described => Some(described.map_err(Exception::wrapped)?),
        };
        let plan = plan(options, cluster, &id, group.as_ref(), from_file.get(&id), streams)?;
        if plan.is_empty() {
            rejected.extend(group);
        } else if options.has("execute") {
            cluster.commit(&id, &plan)?;
            match &group {
                Some(group) if options.has("delete-all-internal-topics") => {
                    delete_internal_topics(cluster, &id, &internal_topics(group, streams)?, streams)?;
                }
                Some(_) => reset_ids.push(id.clone()),
                None => {}
            }
        }
        plans.push((id, plan));
    }
    if let Some(id) = reset_ids.first() {
        let mut named = options.values("delete-internal-topic").to_vec();
        named.retain(|name| !rejected.iter().flat_map(listed_as_internal).any(|kept| kept == name));
        delete_internal_topics(cluster, id, &named, streams)?;
    }
    print(options, &plans, streams)?;
    Ok(u8::from(plans.iter().all(|(_, plan)| plan.is_empty())))
}

fn print(options: &Options, plans: &[(String, Plan)], streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    if options.has("export") {
        return Ok(writeln!(streams.out, "{}", reset::csv(plans, options.values("group").len() == 1))?);
    }
    let rows = plans.iter().flat_map(|(id, plan)| {
        plan.iter().map(|((topic, index), offset)| {
            [id.clone(), topic.clone(), index.to_string(), offset.to_string()]
        })
    });
    let table = columns([("GROUP", 30), ("TOPIC", 30), ("PARTITION", 10), ("NEW-OFFSET", 15)], &[], rows);
    Ok(write!(streams.out, "\n{}", if plans.is_empty() { "" } else { &table })?)
}

/// The new offsets of one group. If it gets none, this prints why. `group` is `None` unless it is a streams
/// group.
fn plan(
    options: &Options,
    cluster: &mut Cluster,
    id: &str,
    group: Option<&Group>,
    from_file: Option<&Plan>,
    streams: &mut Streams<'_>,
) -> Result<Plan, EarlyExit> {
    let state = group.map_or("Dead", |group| &group.group_state);
    if !matches!(state, "Empty" | "Dead") {
        reset::print_active_group_error(id, state, streams)?;
        return Ok(Plan::new());
    }
    if group.is_none() && is_of_another_type(cluster, id).map_err(Exception::wrapped)? {
        streams.note(&format!("Group '{id}' is not a streams group.\n"));
        return Ok(Plan::new());
    }
    let committed = reset::committed(cluster, id)?;
    let mut partitions = match group {
        None if options.has("all-input-topics") => {
            streams.note(&format!("Group '{id}' does not exist, so its input topics are unknown.\n"));
            return Ok(Plan::new());
        }
        _ if options.has("input-topic") => {
            let named =
                reset::partitions(cluster, options.values("input-topic")).map_err(reset::unwrapped)?;
            reset::check(cluster, &named)?;
            let is_of_group = |name: &PartitionName| {
                committed.contains_key(name) || group.is_some_and(|group| is_read(group, &name.0))
            };
            if !named.iter().all(is_of_group) {
                print_error(streams, &format!("One or more topics are not part of the group '{id}'."))?;
                return Ok(Plan::new());
            }
            named
        }
        _ if options.has("from-file") => Vec::new(),
        Some(group) if options.has("all-input-topics") => source_partitions(cluster, group, streams)?,
        _ => return usage("One of the reset scopes should be defined: --all-input-topics, --input-topic."),
    };
    // Such a partition has no offset to start from, and the log end offset would skip its records.
    if options.has("shift-by") || options.has("to-current") {
        for name in partitions.extract_if(.., |name| !committed.contains_key(name)) {
            streams
                .note(&format!("Skipping {} for group '{id}': it has no committed offset.\n", shown(&name)));
        }
    }
    reset::targets(options, cluster, id, &partitions, |_| Ok(committed), from_file, streams)
}

/// Whether the id names a classic, consumer or share group.
fn is_of_another_type(cluster: &mut Cluster, id: &str) -> Result<bool, Exception> {
    match cluster.describe_group(id) {
        // A broker before Kafka 4.0 describes an unknown group as dead.
        Ok(group) => return Ok(group.state != "Dead"),
        // It is a classic group of another protocol, such as Connect's.
        Err(exception) if exception.kind == ErrorKind::IllegalArgument => return Ok(true),
        Err(exception) if exception.is(ErrorCode::GroupIdNotFound) => {}
        Err(exception) => return Err(exception),
    }
    match only(cluster.describe_share_groups(&[id])) {
        Err(exception)
            if exception.is(ErrorCode::GroupIdNotFound) || exception.is(ErrorCode::UnsupportedVersion) =>
        {
            Ok(false)
        }
        described => described.map(|_| true),
    }
}

/// Every partition of the topology's source topics that exist.
fn source_partitions(
    cluster: &mut Cluster,
    group: &Group,
    streams: &mut Streams<'_>,
) -> Result<Vec<PartitionName>, Exception> {
    let names = Vec::from_iter(BTreeSet::from_iter(source_topics(group)));
    if names.is_empty() {
        streams.note(&format!("The input topics of group '{}' are unknown.\n", group.group_id));
        return Ok(Vec::new());
    }
    let topics = cluster.topics(Some(&names)).map_err(Exception::wrapped)?;
    let mut partitions = Vec::new();
    for name in names {
        match find_topic(&topics, name) {
            Some(topic) if topic.error_code == 0 => {
                partitions.extend(topic.partitions.iter().map(|it| (name.to_owned(), it.index)));
            }
            Some(topic) if topic.error_code != ErrorCode::UnknownTopicOrPartition as i16 => {
                return Err(Exception::of_code(topic.error_code, None).wrapped());
            }
            _ => streams.note(&format!("Skipping the input topic '{name}': it does not exist.\n")),
        }
    }
    Ok(partitions)
}

fn delete_internal_topics(
    cluster: &mut Cluster,
    id: &str,
    topics: &[String],
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    let Some(exception) = cluster.delete_each_topic(topics).into_values().find_map(Result::err) else {
        return Ok(());
    };
    let why = match exception.is(ErrorCode::UnknownTopicOrPartition) {
        true => "because the topics do not exist.".to_owned(),
        false => format!("due to {exception}"),
    };
    print_error(streams, &format!("Deleting internal topics for group '{id}' failed {why}"))
}
