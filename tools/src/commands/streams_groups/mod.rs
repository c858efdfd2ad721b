//! `kafka-streams-groups.sh`: lists, describes and deletes streams groups (KIP-1071), and resets or deletes
//! their offsets.
//!
//! Invariant: a topic is deleted as internal only if `--delete-internal-topic` names it, or if the topology
//! lists it as a changelog or repartition topic and Kafka Streams would have named it so.

mod describe;
mod reset_offsets;

use crate::cli::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, Opt, Options};
use crate::cli::{EarlyExit, Outcome};
use crate::commands::consumer_groups::{self, print_error, reset};
use crate::commands::group_tools::{self, Kind, usage};
use crate::commands::streams_application_reset::is_streams_internal;
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::admin::batches::{ByName, NAMES_COUNT_MAX, only};
use kafka_client::admin::entry_result;
use kafka_client::admin::offsets::PartitionName;
use kafka_client::admin::streams_groups::subtopologies;
use kafka_client::cluster::{Cluster, Route};
use kafka_client::failure::Exception;
use protocol::ErrorCode;
use protocol::client::streams_group_describe::{DescribedGroup, StreamsGroupDescribeRequest};
use std::collections::BTreeSet;

pub static TOOL: Tool = Tool {
    name: "streams-groups",
    script: "kafka-streams-groups.sh",
    class: "StreamsGroupCommand",
    description: "Show streams groups with their tasks and lag, reset their offsets, or delete them.",
    examples: &[
        "--bootstrap-server localhost:9092 --describe --group wordcount --members",
        "--bootstrap-server localhost:9092 --reset-offsets --group wordcount --all-input-topics --to-earliest \
         --dry-run",
    ],
    grammar: Grammar::Flat,
    options: &[
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        group_tools::TIMEOUT,
        Opt::flag(&["list"], "Print group ids, one per line."),
        Opt::flag(&["describe"], "Print the lag of a group, or its members, state or topology."),
        Opt::flag(&["delete"], "Delete empty groups with their topology and committed offsets."),
        Opt::flag(
            &["reset-offsets"],
            "Change the committed offsets of a group that has no members. Needs a target (--to-*, \
             --by-duration, --shift-by or --from-file), a scope (--input-topic or --all-input-topics), and \
             --dry-run or --execute. Exits with 1 if no group gets new offsets.",
        ),
        Opt::flag(&["delete-offsets"], "Delete the committed offsets of --group for its input topics."),
        Opt::text(&["group"], "id", "A group id, which is the application.id. Repeatable.").repeated(),
        Opt::flag(&["all-groups"], "Select every streams group."),
        Opt::text(
            &["input-topic"],
            "topic[:0,1]",
            "Topic whose offsets are reset or deleted, optionally with partitions. Repeatable.",
        )
        .repeated(),
        Opt::flag(&["all-input-topics"], "Every source topic of the topology."),
        group_tools::MEMBERS,
        group_tools::OFFSETS,
        group_tools::STATE,
        Opt::flag(&["topology"], "With --describe: print the processor graph, if the broker stores it.")
            .only_with(&["describe"]),
        Opt::flag(&["verbose"], "With --describe: add epochs, offsets and target tasks.")
            .only_with(&["describe"]),
        reset::DRY_RUN,
        reset::EXECUTE,
        reset::EXPORT,
        reset::TO_OFFSET,
        reset::FROM_FILE,
        reset::TO_DATETIME,
        reset::BY_DURATION,
        reset::TO_EARLIEST,
        reset::TO_LATEST,
        Opt::flag(&["to-current"], "Keep the committed offsets. Partitions without one are skipped."),
        reset::SHIFT_BY,
        Opt::text(
            &["delete-internal-topic"],
            "topic",
            "With --reset-offsets --execute: also delete this topic. Repeatable.",
        )
        .repeated(),
        Opt::flag(
            &["delete-all-internal-topics"],
            "With --delete or --reset-offsets --execute: also delete the changelog and repartition topics.",
        ),
    ],
    uncaught: Uncaught::Message,
    runs_without_options: false,
    run,
};

const KIND: Kind =
    Kind { name: "Streams", states: &["Stable", "Dead", "Empty", "Assigning", "Reconciling", "NotReady"] };

type Group = DescribedGroup<'static>;

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    check(options)?;
    let done = group_tools::connect(options).and_then(|mut cluster| {
        let done = match () {
            () if options.has("reset-offsets") => return reset_offsets::run(options, &mut cluster, streams),
            () if options.has("describe") => return describe::run(options, &mut cluster, streams),
            () if options.has("list") => KIND.list(options, &mut cluster, streams),
            () if options.has("delete") => delete(options, &mut cluster, streams),
            () => delete_offsets(options, &mut cluster, streams),
        };
        done.map(|()| 0)
    });
    done.or_else(|exit| KIND.report(exit, streams).map(|()| 1))
}

fn check(options: &Options) -> Result<(), EarlyExit> {
    options.require(&["bootstrap-server"])?;
    group_tools::check_describe(options, &["members", "offsets", "state", "topology"])?;
    let has_topics = options.has("input-topic") || options.has("all-input-topics");
    if options.has("delete") {
        group_tools::require_any(options, "delete", &["all-groups", "group"])?;
        if has_topics {
            return usage(
                "Kafka Streams does not support topic-specific offset deletion from a streams group.",
            );
        }
    }
    if options.has("delete-offsets") {
        let groups = options.values("group");
        if !has_topics || groups.is_empty() {
            return usage(
                "Option [delete-offsets] takes the [group] and one of these options: [all-input-topics], [input-topic]",
            );
        }
        if groups.len() > 1 {
            let groups = groups.join(", ");
            return usage(&format!(
                "Option [delete-offsets] supports only one [group] at a time, but found: [{groups}]"
            ));
        }
    }
    let is_resetting = options.has("reset-offsets");
    if is_resetting {
        group_tools::check_execution(options)?;
        group_tools::require_any(options, "reset-offsets", &["all-groups", "group"])?;
        options.exclude("all-input-topics", &["input-topic"])?;
        reset::check_scenarios(options)?;
    }
    if options.has("delete-all-internal-topics") {
        group_tools::require_any(options, "delete-all-internal-topics", &["delete", "reset-offsets"])?;
        if is_resetting && !options.has("execute") {
            return usage(
                "Option [delete-all-internal-topics] takes [execute] when [reset-offsets] is used.",
            );
        }
    } else if options.has("delete-internal-topic") && !(is_resetting && options.has("execute")) {
        return usage("Option [delete-internal-topic] takes [reset-offsets] when [execute] is used.");
    }
    if (options.has("dry-run") || options.has("execute")) && !is_resetting {
        return usage("Only Option [reset-offsets] accepts [execute] or [dry-run]");
    }
    options.exclude("group", &["all-groups", "list"])?;
    options.exclude("input-topic", &["list", "describe", "delete"])?;
    if group_tools::ACTIONS.iter().filter(|action| options.has(action)).count() != 1 {
        return usage(
            "Command must include exactly one action: --list, --describe, --delete, --reset-offsets, or --delete-offsets.",
        );
    }
    Ok(())
}

pub(crate) fn describe_group(cluster: &mut Cluster, id: &str, with_graph: bool) -> Result<Group, Exception> {
    only(describe_groups(cluster, &[id], with_graph))
}

fn describe_groups(cluster: &mut Cluster, ids: &[impl AsRef<str>], with_graph: bool) -> ByName<Group> {
    cluster.call_coordinators(
        "describeStreamsGroups",
        Route::Group,
        (ids, NAMES_COUNT_MAX),
        |connection, ids, _| {
            let request = StreamsGroupDescribeRequest {
                group_ids: ids.iter().map(|&id| id.into()).collect(),
                include_authorized_operations: false,
                include_topology_description: with_graph,
            };
            let groups = connection.call_highest(&request)?.groups.into_iter().map(|group| {
                let checked = entry_result(group.error_code, group.error_message.as_deref());
                (group.group_id.to_string(), checked.map(|it| it.map(|()| group.into_owned())))
            });
            Ok(groups.collect())
        },
    )
}

/// The ids among these that name a streams group.
pub(crate) fn select(cluster: &mut Cluster, ids: &[&String]) -> Result<BTreeSet<String>, Exception> {
    let mut selected = BTreeSet::new();
    let mut unsupported = BTreeSet::new();
    for (id, group) in describe_groups(cluster, ids, false) {
        match group {
            Ok(_) => _ = selected.insert(id),
            Err(exception) if exception.is(ErrorCode::GroupIdNotFound) => {}
            Err(exception) if exception.is(ErrorCode::UnsupportedVersion) => _ = unsupported.insert(id),
            Err(exception) => return Err(exception),
        }
    }
    // Streams groups stay when `streams.version` is lowered. An old broker cannot filter its list by type.
    if !unsupported.is_empty() {
        let listed = cluster.list_groups(&[], &[])?.into_iter();
        let listed = listed.filter(|group| group.kind.eq_ignore_ascii_case(KIND.name)).map(|group| group.id);
        selected.extend(listed.filter(|id| unsupported.contains(id)));
    }
    Ok(selected)
}

fn source_topics(group: &Group) -> impl Iterator<Item = &str> {
    subtopologies(group).flat_map(|it| &it.source_topics).map(|topic| &**topic)
}

fn is_source(group: &Group, topic: &str) -> bool {
    source_topics(group).any(|source| source == topic)
}

/// Whether tasks read the topic, as a source or a repartition topic.
fn is_read(group: &Group, topic: &str) -> bool {
    let mut repartitioned = subtopologies(group).flat_map(|it| &it.repartition_source_topics);
    is_source(group, topic) || repartitioned.any(|it| it.name == topic)
}

/// The partitions of source topics for which the group has committed an offset.
fn input_partitions(cluster: &mut Cluster, id: &str) -> Result<Vec<PartitionName>, Exception> {
    let group = describe_group(cluster, id, false).map_err(Exception::wrapped)?;
    let committed = cluster.committed(id).map_err(Exception::wrapped)?;
    Ok(committed.into_keys().filter(|(topic, _)| is_source(&group, topic)).collect())
}

fn listed_as_internal(group: &Group) -> impl Iterator<Item = &str> {
    subtopologies(group)
        .flat_map(|it| it.repartition_source_topics.iter().chain(&it.state_changelog_topics))
        .map(|topic| &*topic.name)
}

fn internal_topics(group: &Group, streams: &mut Streams<'_>) -> Result<Vec<String>, EarlyExit> {
    let id = &group.group_id;
    let mut topics = Vec::new();
    for name in listed_as_internal(group).map(str::to_owned).filter(|name| !is_source(group, name)) {
        if !name.starts_with(&format!("{id}-")) || !is_streams_internal(&name) {
            let why = format!(
                "The internal topic '{name}' is not inferred as internal and thus will not be deleted with the group '{id}'."
            );
            print_error(streams, &why)?;
        } else if !topics.contains(&name) {
            topics.push(name);
        }
    }
    Ok(topics)
}

fn delete(options: &Options, cluster: &mut Cluster, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let missing =
        |id: &str| Exception::argument(format!("Group '{id}' does not exist or is not a streams group."));
    let mut results = KIND.check_deletable(options, cluster, missing)?;
    let ids =
        if options.has("delete-all-internal-topics") { group_tools::deletable(&results) } else { Vec::new() };
    let groups = describe_groups(cluster, &ids, false);
    let mut owned = Vec::new();
    for id in ids {
        owned
            .push((id.clone(), internal_topics(&groups[id].clone().map_err(Exception::executed)?, streams)?));
    }
    group_tools::delete(cluster, &mut results);
    let deleted = BTreeSet::from_iter(group_tools::deletable(&results));
    owned.retain(|(id, topics)| deleted.contains(id) && !topics.is_empty());
    let deleted = cluster.delete_each_topic(&Vec::from_iter(owned.iter().flat_map(|(_, topics)| topics)));
    let mut cleaned = Vec::new();
    let mut failures = Vec::new();
    for (id, topics) in &owned {
        let mut failure = None;
        for topic in topics {
            if let Err(exception) = &deleted[topic] {
                writeln!(streams.out, "Failed to delete internal topic: {topic}")?;
                failure.get_or_insert(exception);
            }
        }
        match failure {
            Some(exception) => failures.push((id.clone(), exception)),
            None => cleaned.push(id.clone()),
        }
    }
    KIND.print_deleted(&results, ".", streams)?;
    if !failures.is_empty() {
        writeln!(streams.out, "Deletion of some associated internal topics failed:")?;
    } else if !cleaned.is_empty() {
        let ids = cleaned.join("', '");
        writeln!(
            streams.out,
            "Deletion of associated internal topics of the streams groups ('{ids}') was successful."
        )?;
    }
    for (id, exception) in failures {
        writeln!(
            streams.out,
            "* Internal topics of the streams group '{id}' could not be deleted due to: {exception}"
        )?;
    }
    Ok(())
}

fn delete_offsets(
    options: &Options,
    cluster: &mut Cluster,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    let id = options.value("group").unwrap_or_default();
    let mut topics = options.values("input-topic").to_vec();
    if options.has("all-input-topics") {
        topics =
            input_partitions(cluster, id)?.iter().map(|(topic, index)| format!("{topic}:{index}")).collect();
    }
    consumer_groups::delete_offsets(cluster, id, &topics, streams)
}
