//! `kafka-share-groups.sh`: lists, describes and deletes share groups, and resets or deletes their offsets.
//!
//! As in Kafka's tool, most failures are printed on standard output, with exit code 0.

use crate::cli::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, Opt, Options};
use crate::cli::{EarlyExit, Outcome};
use crate::commands::consumer_groups::print::{assignment, or_dash};
use crate::commands::consumer_groups::{print_error, reset};
use crate::commands::group_tools::{self, Kind, columns, usage};
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::admin::batches::only;
use kafka_client::admin::offsets::PartitionName;
use kafka_client::admin::share_groups::ShareOffsets;
use kafka_client::cluster::Cluster;
use kafka_client::failure::{ErrorKind, Exception, OptionError};
use protocol::ErrorCode;
use protocol::client::share_group_describe::{DescribedGroup, Member};
use std::collections::BTreeSet;

pub static TOOL: Tool = Tool {
    name: "share-groups",
    script: "kafka-share-groups.sh",
    class: "ShareGroupCommand",
    description: "Show share groups and their lag, reset their start offsets, or delete them.",
    examples: &[
        "--bootstrap-server localhost:9092 --describe --group workers",
        "--bootstrap-server localhost:9092 --reset-offsets --group workers --topic jobs --to-earliest --execute",
    ],
    grammar: Grammar::Flat,
    options: &[
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        group_tools::TIMEOUT,
        Opt::flag(&["list"], "Print group ids, one per line."),
        Opt::flag(&["describe"], "Print the start offsets and lag of a group, or its members or state."),
        Opt::flag(&["delete"], "Delete empty groups with their delivery state."),
        Opt::flag(
            &["reset-offsets"],
            "Move the start offsets of a group that has no members, and clear its delivery counts. Needs a \
             target (--to-* or --from-file), a scope (--topic or --all-topics), and --dry-run or --execute.",
        ),
        Opt::flag(&["delete-offsets"], "Delete the delivery state of --group for --topic."),
        Opt::text(&["group"], "id", "A group id. Repeatable with --describe and --delete.").repeated(),
        Opt::flag(&["all-groups"], "Select every share group."),
        Opt::text(
            &["topic"],
            "topic[:0,1]",
            "Topic whose offsets are reset or deleted. A reset may name partitions. Repeatable.",
        )
        .repeated(),
        Opt::flag(&["all-topics"], "With --reset-offsets: every topic for which the group has state."),
        group_tools::MEMBERS,
        group_tools::OFFSETS,
        group_tools::STATE,
        Opt::flag(&["verbose"], "With --describe: add epochs.").only_with(&["describe"]),
        reset::DRY_RUN,
        reset::EXECUTE,
        reset::EXPORT,
        reset::TO_OFFSET,
        reset::FROM_FILE,
        reset::TO_DATETIME,
        reset::TO_EARLIEST,
        reset::TO_LATEST,
        Opt::flag(&["to-current"], "Keep the start offsets. Partitions without one get the log end offset."),
    ],
    uncaught: Uncaught::Usage,
    runs_without_options: false,
    run,
};

const KIND: Kind = Kind { name: "Share", states: &["Stable", "Dead", "Empty"] };
const SCOPES: [&str; 3] = ["all-topics", "from-file", "topic"];
const SCENARIOS: [&str; 6] =
    ["from-file", "to-current", "to-datetime", "to-earliest", "to-latest", "to-offset"];

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    check(options)?;
    let done = group_tools::connect(options).and_then(|mut cluster| match () {
        () if options.has("list") => KIND.list(options, &mut cluster, streams),
        () if options.has("describe") => describe(options, &mut cluster, streams),
        () if options.has("delete") => delete(options, &mut cluster, streams),
        () if options.has("delete-offsets") => delete_offsets(options, &mut cluster, streams),
        () => reset_offsets(options, &mut cluster, streams),
    });
    done.or_else(|exit| KIND.report(exit, streams)).map(|()| 0)
}

fn check(options: &Options) -> Result<(), EarlyExit> {
    options.require(&["bootstrap-server"])?;
    group_tools::check_describe(options, &["members", "offsets", "state"])?;
    if options.has("delete") {
        match (options.has("group"), options.has("all-groups")) {
            (false, false) => return usage("Option [delete] takes the options [group] or [all-groups]."),
            (true, true) => return usage("Option [delete] takes either [group] or [all-groups], not both."),
            _ if options.has("topic") || options.has("all-topics") => {
                return usage("Option [delete] does not take the options [topic] or [all-topics].");
            }
            _ => {}
        }
    }
    if options.has("delete-offsets") && !(options.has("group") && options.has("topic")) {
        return usage("Option [delete-offsets] takes the following options: [group], [topic]");
    }
    if options.has("reset-offsets") {
        group_tools::check_execution(options)?;
        if !options.has("group") {
            return usage("Option [reset-offsets] takes the option: [group]");
        }
        for names in [&SCOPES[..], &SCENARIOS] {
            group_tools::require_any(options, "reset-offsets", names)?;
            group_tools::exclude_each_other(options, names)?;
        }
    }
    options.exclude("group", &["all-groups", "list"])?;
    options.exclude("topic", &["list", "describe", "delete"])?;
    if group_tools::ACTIONS.iter().filter(|action| options.has(action)).count() != 1 {
        return usage(&format!(
            "Command must include exactly one action: --{}.",
            group_tools::ACTIONS.join(", --")
        ));
    }
    Ok(())
}

fn describe(options: &Options, cluster: &mut Cluster, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let ids = KIND.chosen(options, cluster)?;
    let groups: Result<Vec<_>, _> = cluster.describe_share_groups(&ids).into_values().collect();
    let groups = groups.map_err(Exception::executed)?;
    let has_offsets = !options.has("members") && !options.has("state");
    let all_offsets = cluster.share_offsets_of_each(if has_offsets { &ids[..] } else { &[] });
    let is_verbose = options.has("verbose");
    for group in groups {
        let id = &*group.group_id;
        if (options.has("members") || options.has("state")) && group.group_state == "Empty" {
            streams.note(&format!("\nShare group '{id}' has no active members.\n"));
        }
        let table = match () {
            () if options.has("members") && group.members.is_empty() => continue,
            () if options.has("members") => members(&group, is_verbose),
            () if options.has("state") => {
                state(&group, group_tools::coordinator(cluster, id, "  ")?, is_verbose)
            }
            () => offsets(id, all_offsets[id].clone()?, is_verbose),
        };
        write!(streams.out, "\n{table}")?;
    }
    Ok(())
}

fn offsets(id: &str, offsets: ShareOffsets, is_verbose: bool) -> String {
    if offsets.is_empty() {
        return format!("Share group '{id}' has no offset information.\n");
    }
    let rows = offsets.into_iter().map(|((topic, index), at)| {
        [
            id.to_owned(),
            topic,
            index.to_string(),
            or_dash(at.leader_epoch),
            or_dash(at.start),
            or_dash(at.lag),
        ]
    });
    let head = [
        ("GROUP", 15),
        ("TOPIC", 15),
        ("PARTITION", 10),
        ("LEADER-EPOCH", 13),
        ("START-OFFSET", 13),
        ("LAG", 0),
    ];
    columns(head, if is_verbose { &[] } else { &["LEADER-EPOCH"] }, rows)
}

fn members(group: &DescribedGroup<'_>, is_verbose: bool) -> String {
    let mut members: Vec<&Member<'_>> = group.members.iter().collect();
    members.sort_by(|a, b| a.member_id.cmp(&b.member_id));
    let rows = members.into_iter().map(|member| {
        let topics = member.assignment.topic_partitions.iter();
        let partitions: Vec<PartitionName> = topics
            .flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic_name.to_string(), *index)))
            .collect();
        [
            group.group_id.to_string(),
            member.member_id.to_string(),
            member.client_host.to_string(),
            member.client_id.to_string(),
            partitions.len().to_string(),
            member.member_epoch.to_string(),
            if partitions.is_empty() { String::new() } else { assignment(&partitions) },
        ]
    });
    let head = [
        ("GROUP", 15),
        ("CONSUMER-ID", 15),
        ("HOST", 15),
        ("CLIENT-ID", 15),
        ("#PARTITIONS", 12),
        ("MEMBER-EPOCH", 13),
        ("ASSIGNMENT", 0),
    ];
    columns(head, if is_verbose { &[] } else { &["MEMBER-EPOCH"] }, rows)
}

fn state(group: &DescribedGroup<'_>, coordinator: String, is_verbose: bool) -> String {
    let row = [
        group.group_id.to_string(),
        coordinator,
        group.group_state.to_string(),
        group.group_epoch.to_string(),
        group.assignment_epoch.to_string(),
        group.members.len().to_string(),
    ];
    let head = [
        ("GROUP", 15),
        ("COORDINATOR (ID)", 25),
        ("STATE", 15),
        ("GROUP-EPOCH", 12),
        ("ASSIGNMENT-EPOCH", 17),
        ("#MEMBERS", 0),
    ];
    columns(head, if is_verbose { &[] } else { &["GROUP-EPOCH", "ASSIGNMENT-EPOCH"] }, [row])
}

fn delete(options: &Options, cluster: &mut Cluster, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let missing = |id: &str| {
        Exception::kafka(ErrorCode::GroupIdNotFound, format!("Group '{id}' is not a share group."))
    };
    let mut results = KIND.check_deletable(options, cluster, missing)?;
    group_tools::delete(cluster, &mut results);
    KIND.print_deleted(&results, "", streams)
}

fn delete_offsets(
    options: &Options,
    cluster: &mut Cluster,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    let topics: BTreeSet<&str> = options.values("topic").iter().map(String::as_str).collect();
    let topics: Vec<&str> = topics.into_iter().collect();
    let results = cluster.delete_share_offsets(only_group(options)?, &topics).unwrap_or_else(|exception| {
        topics.iter().map(|topic| ((*topic).to_owned(), Err(exception.clone()))).collect()
    });
    if let Some(exception) = results.values().find_map(|result| result.as_ref().err()) {
        if exception.is_any(&[
            ErrorCode::InvalidGroupId,
            ErrorCode::GroupIdNotFound,
            ErrorCode::GroupAuthorizationFailed,
            ErrorCode::NonEmptyGroup,
        ]) {
            print_error(streams, exception.message())?;
        } else if !exception
            .is_any(&[ErrorCode::TopicAuthorizationFailed, ErrorCode::UnknownTopicOrPartition])
        {
            print_error(streams, &format!("Encounter some unknown error: {exception}"))?;
        }
    }
    let rows = results.into_iter().map(|(topic, result)| {
        [topic, result.map_or_else(|why| format!("Error: {}", why.message()), |()| "Successful".to_owned())]
    });
    Ok(write!(streams.out, "\n{}", columns([("TOPIC", 15), ("STATUS", 0)], &[], rows))?)
}

fn only_group(options: &Options) -> Result<&str, Exception> {
    match options.values("group") {
        [group] => Ok(group),
        _ => {
            let why = "Found multiple arguments for option group, but you asked for only one";
            Err(Exception::new(ErrorKind::Option(OptionError::MultipleArguments), why))
        }
    }
}

fn reset_offsets(
    options: &Options,
    cluster: &mut Cluster,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    let id = only_group(options)?;
    options.warn_of_repeats(&SCENARIOS);
    let from_file = reset::read(options, &[id.to_owned()])?;
    match only(cluster.describe_share_groups(&[id])) {
        Ok(group) if matches!(&*group.group_state, "Empty" | "Dead") => {}
        Ok(_) => return Err(EarlyExit::Stopped(format!("Share group '{id}' is not empty.\n"))),
        Err(exception) if exception.is(ErrorCode::GroupIdNotFound) => {}
        Err(exception) => return Err(EarlyExit::Stopped(format!("{}\n", exception.message()))),
    }
    let partitions = match () {
        () if options.has("topic") => {
            reset::partitions(cluster, options.values("topic")).map_err(reset::unwrapped)?
        }
        () if options.has("all-topics") => cluster.share_offsets(id)?.into_keys().collect(),
        () => Vec::new(),
    };
    let current = |cluster: &mut Cluster| {
        Ok(cluster.share_offsets(id)?.into_iter().filter_map(|(name, at)| Some((name, at.start?))).collect())
    };
    let plan = reset::targets(options, cluster, id, &partitions, current, from_file.get(id), streams)?;
    if options.has("execute") && !plan.is_empty() {
        cluster.alter_share_offsets(id, &plan)?;
    }
    let plans: Vec<_> = (!plan.is_empty()).then(|| (id.to_owned(), plan)).into_iter().collect();
    if options.has("export") {
        return Ok(writeln!(streams.out, "{}", reset::csv(&plans, true))?);
    }
    reset::print(&plans, streams)
}
