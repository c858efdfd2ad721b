//! `kafka-consumer-groups.sh`: lists, describes and deletes consumer groups, and resets or deletes their
//! offsets.
//!
//! `print.rs` has the tables of `--describe`, and `reset.rs` has `--reset-offsets`. As in Kafka's tool, most
//! failures are printed on standard output, with exit code 0.

pub(crate) mod csv;
pub(crate) mod print;
pub mod reset;

use crate::cli::options::{COMMAND_CONFIG, Opt, Options};
use crate::cli::{EarlyExit, Outcome, given};
use crate::commands::group_tools;
use crate::commands::streams_groups;
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::admin::groups::{Commits, Described, Listed};
use kafka_client::admin::offsets::{LATEST, Offsets, PartitionName};
use kafka_client::cluster::{Cluster, find_topic};
use kafka_client::failure::{ErrorKind, Exception};
use kafka_client::hashed;
use protocol::ErrorCode;
use regex::bytes::RegexBuilder;
use std::collections::{BTreeMap, BTreeSet};

pub static TOOL: Tool = Tool {
    name: "consumer-groups",
    script: "kafka-consumer-groups.sh",
    class: "ConsumerGroupCommand",
    description: "Show consumer groups and their lag, reset their offsets, or delete them.",
    examples: &[
        "--bootstrap-server localhost:9092 --describe --group billing",
        "--bootstrap-server localhost:9092 --reset-offsets --group billing --topic orders --to-earliest \
         --dry-run",
    ],
    grammar: Grammar::Flat,
    options: &[
        Opt::text(
            &["bootstrap-server"],
            "host:port,...",
            "Brokers to connect to. Required except with --validate-regex.",
        ),
        Opt::text(&["group"], "id", "A group id. Repeatable.").repeated(),
        Opt::text(
            &["topic"],
            "topic[:0,1]",
            "Topic whose offsets are reset or deleted, optionally with partitions. Repeatable.",
        )
        .repeated(),
        Opt::flag(
            &["all-topics"],
            "With --reset-offsets: every topic for which the group has committed offsets.",
        ),
        Opt::flag(&["list"], "Print group ids, one per line."),
        Opt::flag(&["describe"], "Print the offsets and lag of a group, or its members or state."),
        Opt::flag(&["all-groups"], "Select every consumer group."),
        Opt::flag(&["delete"], "Delete empty groups with their committed offsets."),
        group_tools::TIMEOUT,
        COMMAND_CONFIG,
        Opt::flag(
            &["reset-offsets"],
            "Change the committed offsets of a group that has no active members. Needs a target (--to-*, \
             --by-duration, --shift-by or --from-file) and a scope (--topic or --all-topics). Nothing \
             changes without --execute.",
        ),
        Opt::flag(&["delete-offsets"], "Delete the committed offsets of --group for --topic."),
        reset::DRY_RUN,
        reset::EXECUTE,
        reset::EXPORT,
        reset::TO_OFFSET,
        reset::FROM_FILE,
        reset::TO_DATETIME,
        reset::BY_DURATION,
        reset::TO_EARLIEST,
        reset::TO_LATEST,
        reset::TO_CURRENT,
        reset::SHIFT_BY,
        group_tools::MEMBERS,
        Opt::flag(&["verbose"], "With --describe: add epochs and assignments.").only_with(&["describe"]),
        group_tools::OFFSETS,
        group_tools::STATE,
        Opt::text(
            &["type"],
            "types",
            "With --list: add a type column, and filter by a list such as classic,consumer.",
        )
        .optional()
        .only_with(&["list"]),
        Opt::text(&["validate-regex"], "regex", "Check that a subscription pattern is valid RE2 syntax."),
    ],
    uncaught: Uncaught::Trace,
    runs_without_options: false,
    run,
};

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    check(options, streams)?;
    let actions = ["list", "describe", "delete", "reset-offsets", "delete-offsets", "validate-regex"];
    if actions.iter().filter(|action| options.has(action)).count() != 1 {
        return Err(EarlyExit::Usage(format!(
            "Command must include exactly one action: --{}",
            actions.join(", --")
        )));
    }
    match act(options, streams) {
        Ok(()) => Ok(0),
        Err(EarlyExit::Thrown(exception)) => {
            if exception.kind == ErrorKind::IllegalArgument {
                return Err(EarlyExit::Usage(exception.message().to_owned()));
            }
            let why = format!("Executing consumer group command failed due to {}", exception.message());
            print_error(streams, &why)?;
            streams.note(&exception.trace());
            Ok(0)
        }
        Err(exit) => Err(exit),
    }
}

pub(crate) fn print_error(streams: &mut Streams<'_>, why: &str) -> Result<(), EarlyExit> {
    Ok(writeln!(streams.out, "\nError: {why}")?)
}

fn check(options: &Options, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let usage = |text: String| Err(EarlyExit::Usage(text));
    if !options.has("validate-regex") {
        options.require(&["bootstrap-server"])?;
    }
    let has_scope = options.has("group") || options.has("all-groups");
    if options.has("describe") {
        if !has_scope {
            return usage("Option [describe] takes one of these options: [group], [all-groups]".to_owned());
        }
        let views = ["members", "offsets", "state"];
        if views.iter().filter(|view| options.has(view)).count() > 1 {
            return usage(
                "Option [describe] takes at most one of these options: [members], [offsets], [state]"
                    .to_owned(),
            );
        }
        if options.value("state").is_some() {
            return usage("Option [describe] does not take a value for [state]".to_owned());
        }
    }
    if options.has("delete") {
        if !has_scope {
            return usage("Option [delete] takes one of these options: [group], [all-groups]".to_owned());
        }
        if options.has("topic") {
            return usage(
                "The consumer does not support topic-specific offset deletion from a consumer group."
                    .to_owned(),
            );
        }
    }
    if options.has("delete-offsets") && !(options.has("group") && options.has("topic")) {
        return usage("Option [delete-offsets] takes the following options: [group], [topic]".to_owned());
    }
    if options.has("reset-offsets") {
        match (options.has("dry-run"), options.has("execute")) {
            (true, true) => {
                return usage(
                    "Option [reset-offsets] only accepts one of [execute] and [dry-run]".to_owned(),
                );
            }
            (false, false) => {
                let _ = writeln!(
                    streams.err,
                    "WARN: No action will be performed as the --execute option is missing. In version 5.0, this command will \
                     require either --dry-run or --execute to be specified. You should add the --dry-run option explicitly if \
                     you are scripting this command and want to keep the current default behavior without prompting."
                );
            }
            _ => {}
        }
        if !has_scope {
            return usage(
                "Option [reset-offsets] takes one of these options: [group], [all-groups]".to_owned(),
            );
        }
        reset::check_scenarios(options)?;
    }
    options.exclude("group", &["all-groups", "list"])?;
    options.exclude("topic", &["list", "describe"])
}

fn act(options: &Options, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    if let Some(text) = options.value("validate-regex") {
        // Brokers use RE2, which has no lookaround, unlike client-side patterns.
        let output = match RegexBuilder::new(text).unicode(false).build() {
            Ok(_) => "valid.".to_owned(),
            Err(error) => {
                let error = error.to_string();
                let reason = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
                format!("invalid: {reason}.")
            }
        };
        return Ok(writeln!(streams.out, "The regular expression `{text}` is {output}")?);
    }
    let mut cluster = group_tools::connect(options)?;
    match () {
        () if options.has("list") => list(options, &mut cluster, streams),
        () if options.has("describe") => describe(options, &mut cluster, streams),
        () if options.has("delete") => delete(options, &mut cluster, streams),
        () if options.has("delete-offsets") => {
            options.warn_of_repeats(&["group"]);
            delete_offsets(
                &mut cluster,
                options.value("group").unwrap_or_default(),
                options.values("topic"),
                streams,
            )
        }
        () => reset_offsets(options, &mut cluster, streams),
    }
}

/// Lists classic and KIP-848 consumer groups, without groups of other protocol types.
fn consumer_groups(cluster: &mut Cluster, kinds: &[&str], states: &[&str]) -> Result<Vec<Listed>, Exception> {
    let mut groups = cluster.list_groups(kinds, states)?;
    groups.retain(|group| matches!(group.protocol.as_str(), "" | "consumer"));
    Ok(groups)
}

fn chosen(options: &Options, cluster: &mut Cluster) -> Result<Vec<String>, Exception> {
    if !options.has("all-groups") {
        return Ok(options.values("group").to_vec());
    }
    let groups = consumer_groups(cluster, &["classic", "consumer"], &[]).map_err(Exception::wrapped)?;
    Ok(groups.into_iter().map(|group| group.id).collect())
}

fn list(options: &Options, cluster: &mut Cluster, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    const STATES: [&str; 7] =
        ["PreparingRebalance", "CompletingRebalance", "Stable", "Dead", "Empty", "Assigning", "Reconciling"];
    const TYPES: [&str; 2] = ["Classic", "Consumer"];
    let has_type = options.has("type");
    let has_state = options.has("state");
    let chosen = |name: &str, known: &[&str], what: &str, all: &str| {
        let text = options.value(name).unwrap_or_default();
        let parts: Vec<&str> = given::list(text).map(str::trim).filter(|_| !text.is_empty()).collect();
        if parts.iter().all(|part| known.iter().any(|known| known.eq_ignore_ascii_case(part))) {
            return Ok(parts);
        }
        let known = known.join(", ");
        Err(Exception::argument(format!("Invalid {what} list '{text}'. Valid {all} are: {known}")))
    };
    let types = chosen("type", &TYPES, "types", "types")?;
    let states = chosen("state", &STATES, "state", "states")?;
    if !has_type && !has_state {
        for group in consumer_groups(cluster, &["classic", "consumer"], &[]).map_err(Exception::wrapped)? {
            writeln!(streams.out, "{}", group.id)?;
        }
        return Ok(());
    }
    let groups = consumer_groups(cluster, &types, &states).map_err(Exception::executed)?;
    let width = groups.iter().map(|group| group.id.len()).max().unwrap_or(0).max(15) + 10;
    let mut row = |id: &str, kind: &str, state: &str| {
        let kind = if has_type { format!(" {kind:20}") } else { String::new() };
        let state = if has_state { format!(" {state:20}") } else { String::new() };
        writeln!(streams.out, "{id:width$}{kind}{state}")
    };
    row("GROUP", "TYPE", "STATE")?;
    for group in &groups {
        row(&group.id, &group.kind, &group.state)?;
    }
    Ok(())
}

fn describe(options: &Options, cluster: &mut Cluster, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let ids = chosen(options, cluster)?;
    let groups: Result<Vec<_>, _> = cluster.describe_groups(&ids).into_values().collect();
    let groups = groups.map_err(Exception::executed)?;
    let is_verbose = options.has("verbose");
    if options.has("members") {
        for group in &groups {
            print::members(group, is_verbose, streams)?;
        }
    } else if options.has("state") {
        let nodes = cluster.nodes()?;
        for group in &groups {
            let node = nodes.iter().find(|node| node.id == group.coordinator);
            print::state(group, node, is_verbose, streams)?;
        }
    } else {
        let committed: Result<Vec<_>, _> = cluster.committed_of_each(&ids).into_values().collect();
        let committed = committed.map_err(Exception::wrapped)?;
        let assigned = groups.iter().flat_map(|group| &group.members).flat_map(|member| &member.assignment);
        let all = BTreeSet::from_iter(assigned.chain(committed.iter().flat_map(Commits::keys)));
        let all = Vec::from_iter(all.into_iter().map(|name| (name.clone(), LATEST)));
        let ends = cluster.available_offsets(&all).map_err(Exception::wrapped)?;
        for (group, committed) in groups.iter().zip(&committed) {
            print::offsets(group, &offsets(group, committed, &ends), is_verbose, streams)?;
        }
    }
    Ok(())
}

/// A table row for each partition that is assigned or has a committed offset.
fn offsets(group: &Described, committed: &Commits, ends: &Offsets) -> Vec<print::Row> {
    let mut owned: Vec<(Option<&kafka_client::admin::groups::Member>, Vec<PartitionName>)> = Vec::new();
    let mut members: Vec<_> = group.members.iter().filter(|member| !member.assignment.is_empty()).collect();
    members.sort_by_key(|member| std::cmp::Reverse(member.assignment.len()));
    for member in members {
        let mut partitions = member.assignment.clone();
        partitions.sort();
        owned.push((Some(member), partitions));
    }
    let assigned = BTreeSet::from_iter(group.members.iter().flat_map(|member| &member.assignment));
    owned.push((None, committed.keys().filter(|name| !assigned.contains(name)).cloned().collect()));
    let mut rows = Vec::new();
    for (member, partitions) in owned {
        for name in partitions {
            let at = committed.get(&name);
            rows.push(print::Row {
                offset: at.map(|at| at.offset),
                leader_epoch: at.and_then(|at| at.leader_epoch),
                end: ends.get(&name).and_then(|end| end.as_ref().ok().copied()),
                consumer: member
                    .map(|member| (member.id.clone(), member.host.clone(), member.client_id.clone())),
                partition: name,
            });
        }
    }
    rows
}

fn delete(options: &Options, cluster: &mut Cluster, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let mut deleted = Vec::new();
    let mut failed = Vec::new();
    let ids = chosen(options, cluster)?;
    let mut results = cluster.delete_groups(&ids);
    for (id, result) in ids.iter().filter_map(|id| results.remove_entry(id)) {
        match result {
            Ok(()) => deleted.push(id),
            Err(exception) => failed.push((id, exception)),
        }
    }
    let buckets = hashed::buckets_grown_to(deleted.len());
    hashed::sort(&mut deleted, buckets, |id| hashed::text(id));
    let buckets = hashed::buckets_grown_to(failed.len());
    hashed::sort(&mut failed, buckets, |(id, _)| hashed::text(id));
    let deleted = deleted.iter().map(|id| format!("'{id}'")).collect::<Vec<_>>().join(", ");
    if failed.is_empty() {
        let line = format!("Deletion of requested consumer groups ({deleted}) was successful.");
        return Ok(writeln!(streams.out, "{line}")?);
    }
    print_error(streams, "Deletion of some consumer groups failed:")?;
    for (id, exception) in &failed {
        writeln!(streams.out, "* Group '{id}' could not be deleted due to: {exception}")?;
    }
    if !deleted.is_empty() {
        writeln!(streams.out, "\nThese consumer groups were deleted successfully: {deleted}")?;
    }
    Ok(())
}

/// Each of `topics` is a name, or a name with partitions.
pub(crate) fn delete_offsets(
    cluster: &mut Cluster,
    group: &str,
    topics: &[String],
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    let mut results: BTreeMap<PartitionName, Option<Exception>> = BTreeMap::new();
    let mut partitions = BTreeSet::new();
    let whole = BTreeSet::from_iter(topics.iter().map(String::as_str).filter(|topic| !topic.contains(':')));
    let known = if whole.is_empty() { Vec::new() } else { cluster.topics(Some(&Vec::from_iter(whole)))? };
    for topic in topics {
        if topic.contains(':') {
            partitions.extend(reset::partitions_of(topic)?);
            continue;
        }
        match find_topic(&known, topic) {
            Some(found) if found.error_code == 0 => {
                partitions.extend(found.partitions.iter().map(|row| (topic.clone(), row.index)));
            }
            found => {
                let code = found.map_or(3, |found| found.error_code);
                results.insert((topic.clone(), -1), Some(Exception::of_code(code, None)));
            }
        }
    }
    let partitions: Vec<PartitionName> = partitions.into_iter().collect();
    let whole = match cluster.delete_offsets(group, &partitions) {
        Ok(rows) => {
            let failed = rows.values().find_map(|row| row.as_ref().err().cloned());
            results.extend(rows.into_iter().map(|(name, row)| (name, row.err())));
            failed
        }
        Err(exception) => {
            results.extend(partitions.into_iter().map(|name| (name, Some(exception.clone()))));
            Some(exception)
        }
    };
    match whole {
        None => writeln!(streams.out, "Request succeeded for deleting offsets from group {group}.")?,
        Some(exception)
            if exception.is_any(&[
                ErrorCode::InvalidGroupId,
                ErrorCode::GroupIdNotFound,
                ErrorCode::GroupAuthorizationFailed,
                ErrorCode::NonEmptyGroup,
            ]) =>
        {
            print_error(streams, exception.message())?;
        }
        Some(exception)
            if exception.is_any(&[
                ErrorCode::GroupSubscribedToTopic,
                ErrorCode::TopicAuthorizationFailed,
                ErrorCode::UnknownTopicOrPartition,
            ]) =>
        {
            print_error(streams, "Encountered some partition-level error, see the follow-up details.")?;
        }
        Some(exception) => {
            print_error(streams, &format!("Encountered some unknown error: {exception}"))?;
        }
    }
    let width = results.keys().map(|(topic, _)| topic.len()).max().unwrap_or(0).max(15);
    write!(streams.out, "\n{:width$} {:10} {:15}", "TOPIC", "PARTITION", "STATUS")?;
    let mut rows: Vec<_> = results.into_iter().collect();
    rows.sort_by_key(|((topic, index), _)| format!("{topic}{index}"));
    for ((topic, index), exception) in rows {
        let index = if index >= 0 { index.to_string() } else { "-".to_owned() };
        let status =
            exception.map_or_else(|| "Successful".to_owned(), |exception| format!("Error: {exception}"));
        write!(streams.out, "\n{topic:width$} {index:10} {status:15}")?;
    }
    Ok(writeln!(streams.out)?)
}

fn reset_offsets(
    options: &Options,
    cluster: &mut Cluster,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    let mut plans: Vec<(String, Vec<(PartitionName, i64)>)> = Vec::new();
    let mut groups = chosen(options, cluster)?;
    let buckets = hashed::buckets_made_for(groups.len());
    hashed::sort(&mut groups, buckets, |id| hashed::text(id));
    options.warn_of_repeats(&reset::SCENARIOS);
    if options.has("all-topics") && options.has("topic") {
        kafka_client::warning::warn("ignoring --topic: --all-topics resets every topic of the group.");
    }
    let from_file = reset::read(options, &groups)?;
    let described = cluster.describe_groups(&groups);
    let is_unknown =
        |id: &&String| described[*id].as_ref().is_err_and(|it| it.is(ErrorCode::GroupIdNotFound));
    let unknown = Vec::from_iter(groups.iter().filter(is_unknown));
    let of_streams = streams_groups::select(cluster, &unknown).map_err(Exception::wrapped)?;
    for group in groups {
        // The coordinator would accept the commit, and the application's state would no longer match its
        // offsets (KAFKA-20454).
        if of_streams.contains(&group) {
            let why = format!(
                "Group '{group}' is a streams group. Use kafka-streams-groups.sh to reset its offsets."
            );
            print_error(streams, &why)?;
            plans.push((group, Vec::new()));
            continue;
        }
        let state = match described[&group].clone() {
            Ok(described) => described.state,
            Err(exception) if exception.is(ErrorCode::GroupIdNotFound) => "Dead".to_owned(),
            Err(exception) => return Err(exception.wrapped().into()),
        };
        if !matches!(state.as_str(), "Empty" | "Dead") {
            reset::print_active_group_error(&group, &state, streams)?;
            plans.push((group, Vec::new()));
            continue;
        }
        let plan = reset::plan(options, cluster, &group, from_file.get(&group), streams)?;
        if options.has("execute") {
            cluster.commit(&group, &plan)?;
        }
        plans.push((group, plan));
    }
    let buckets = hashed::buckets_grown_to(plans.len());
    hashed::sort(&mut plans, buckets, |(group, _)| hashed::text(group));
    if options.has("export") {
        let is_single = options.values("group").len() == 1;
        return Ok(writeln!(streams.out, "{}", reset::csv(&plans, is_single))?);
    }
    reset::print(&plans, streams)
}
