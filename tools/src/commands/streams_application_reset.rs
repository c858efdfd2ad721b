//! `kafka-streams-application-reset.sh`: resets the input topic offsets of a Kafka Streams application, and
//! deletes its internal topics.

use crate::cli::options::{COMMAND_CONFIG, Opt, Options};
use crate::cli::{EarlyExit, Outcome};
use crate::commands::consumer_groups::csv;
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::admin::groups::Member;
use kafka_client::admin::offsets::{self, EARLIEST, LATEST, PartitionName};
use kafka_client::cluster::{Cluster, load};
use kafka_client::failure::{ErrorKind, Exception};
use kafka_client::pattern::FullMatch;
use kafka_client::{calendar, hashed};
use metadata::config::java;
use protocol::ErrorCode;
use std::collections::BTreeMap;

pub static TOOL: Tool = Tool {
    name: "streams-application-reset",
    script: "kafka-streams-application-reset.sh",
    class: "StreamsResetter",
    description: "Rewind a Kafka Streams application so that it reprocesses its input.\n\
                  Resets the offsets of the input topics, by default to the earliest, and deletes the \
                  internal topics. Output topics are kept. Stop every instance first, and clear its local \
                  state before restarting it. A reset cannot be undone, so start with --dry-run.",
    examples: &[
        "--bootstrap-server localhost:9092 --application-id wordcount --input-topics lines --dry-run",
    ],
    grammar: Grammar::Flat,
    options: &[
        Opt::text(&["application-id"], "id", "The application.id of the application.").required(),
        Opt::text(
            &["bootstrap-server"],
            "host:port,...",
            "Brokers to connect to. Defaults to localhost:9092.",
        ),
        Opt::text(&["input-topics"], "a,b,...", "Topics whose offsets are reset.").repeated(),
        Opt::text(
            &["intermediate-topics"],
            "a,b,...",
            "Deprecated. Topics whose offsets move to the log end.",
        )
        .repeated(),
        Opt::text(&["internal-topics"], "a,b,...", "Delete only these internal topics.").repeated(),
        Opt::number(
            &["to-offset"],
            "Long",
            "offset",
            "Reset to this offset, clamped to the log start and end offsets.",
        ),
        Opt::text(
            &["to-datetime"],
            "datetime",
            "Reset to the first record at or after this time, such as `2026-01-31T23:59:59.000`. It is UTC \
             unless it ends in an offset such as +02:00.",
        ),
        Opt::text(
            &["by-duration"],
            "duration",
            "Reset to the first record newer than this ISO 8601 duration, such as PT1H30M.",
        ),
        Opt::flag(&["to-earliest"], "Reset to the log start offset."),
        Opt::flag(&["to-latest"], "Reset to the log end offset."),
        Opt::text(
            &["from-file"],
            "file",
            "Reset to the offsets in a CSV file, whose rows are topic,partition,offset.",
        ),
        Opt::number(
            &["shift-by"],
            "Long",
            "count",
            "Add this number to each committed offset. A negative one rewinds.",
        ),
        Opt::text(&["config-file"], "file", "Deprecated name of --command-config."),
        COMMAND_CONFIG,
        Opt::flag(&["force"], "First remove members that are still in the group."),
        Opt::flag(&["dry-run"], "Print the changes without applying them."),
    ],
    uncaught: Uncaught::Usage,
    runs_without_options: false,
    run,
};

/// The retries of `--force` when a member leaves before it can be removed.
const RETRIES_COUNT: u32 = 3;

const SCENARIOS: [&str; 7] =
    ["to-offset", "to-datetime", "by-duration", "to-earliest", "to-latest", "from-file", "shift-by"];

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    for scenario in SCENARIOS {
        let others: Vec<&str> = SCENARIOS.into_iter().filter(|other| *other != scenario).collect();
        options.exclude(scenario, &others)?;
    }
    options.exclude("config-file", &["command-config"])?;
    match reset(options, streams) {
        Err(EarlyExit::Thrown(exception)) => {
            Err(EarlyExit::Stopped(format!("ERROR: {exception}\n{}", exception.trace())))
        }
        done => done,
    }
}

/// The comma-separated topics of an option.
fn listed(options: &Options, name: &str) -> Vec<String> {
    let parts = options.values(name).iter().flat_map(|text| text.split(','));
    parts.filter(|part| !part.is_empty()).map(str::to_owned).collect()
}

fn reset(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    if options.has("config-file") {
        writeln!(
            streams.out,
            "Option --config-file has been deprecated and will be removed in a future version. Use --command-config instead."
        )?;
    }
    let file = options.value("config-file").or(options.value("command-config"));
    let mut config = load(file)?;
    let servers = options.value("bootstrap-server").unwrap_or("localhost:9092");
    crate::cli::given::impose(&mut config, "bootstrap.servers", servers, options, "bootstrap-server");
    let mut cluster = Cluster::new(servers, false, config)?;
    let group = options.value("application-id").unwrap_or_default();
    empty(&mut cluster, group, options.has("force"), RETRIES_COUNT, streams)?;
    let mut topics: Vec<String> = cluster
        .topics(None)
        .map_err(Exception::executed)?
        .into_iter()
        .filter(|topic| !topic.is_internal)
        .map(|topic| topic.name)
        .collect();
    let buckets = hashed::buckets_grown_to(topics.len());
    hashed::sort(&mut topics, buckets, |topic| hashed::text(topic));
    if options.has("dry-run") {
        writeln!(
            streams.out,
            "----Dry run displays the actions which will be performed when running Streams Reset Tool----"
        )?;
    }
    let internal = internal_topics(options, &topics)?;
    let code = reset_offsets(options, &mut cluster, &topics, streams)?;
    let inputs = listed(options, "input-topics");
    if inputs.is_empty() || inputs.iter().any(|name| topics.contains(name)) {
        delete_topics(options, &mut cluster, &internal, streams)?;
    } else {
        writeln!(streams.err, "ERROR: No input topic was found, so the internal topics are kept.")?;
    }
    Ok(code)
}

/// Checks that the application's group is empty. With `--force` its members are removed.
fn empty(
    cluster: &mut Cluster,
    group: &str,
    is_forced: bool,
    retries: u32,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    let described = match cluster.describe_group(group) {
        Err(exception) if exception.is(ErrorCode::GroupIdNotFound) => {
            return check_streams_group(cluster, group);
        }
        described => described.map_err(Exception::executed)?,
    };
    if described.members.is_empty() {
        return Ok(());
    }
    if !is_forced {
        let members: Vec<String> = described.members.iter().map(shown).collect();
        let why = format!(
            "Consumer group '{group}' is still active and has following members: [{}]. Make sure to stop all running \
             application instances before running the reset tool. You can use option '--force' to remove active members from \
             the group.",
            members.join(", ")
        );
        return Err(Exception::new(ErrorKind::IllegalState, why).into());
    }
    writeln!(streams.out, "Force deleting all active members in the group: {group}")?;
    match cluster.remove_members(group, &described.members) {
        Err(exception) if exception.is(ErrorCode::UnknownMemberId) && retries > 0 => {
            empty(cluster, group, is_forced, retries - 1, streams)
        }
        Err(exception) if exception.is(ErrorCode::GroupIdNotFound) => Ok(()),
        removed => Ok(removed.map_err(Exception::executed)?),
    }
}

/// A group with `group.protocol=streams` is not found among the consumer groups.
fn check_streams_group(cluster: &mut Cluster, group: &str) -> Result<(), EarlyExit> {
    let members = match crate::commands::streams_groups::describe_group(cluster, group, false) {
        Err(exception)
            if exception.is(ErrorCode::GroupIdNotFound) || exception.is(ErrorCode::UnsupportedVersion) =>
        {
            Vec::new()
        }
        described => described.map_err(Exception::executed)?.members,
    };
    if members.is_empty() {
        return Ok(());
    }
    let why = format!(
        "Streams group '{group}' is still active. Stop all its instances before running the reset tool."
    );
    Err(Exception::new(ErrorKind::IllegalState, why).into())
}

/// Formats a member as Java's `MemberDescription` does.
fn shown(member: &Member) -> String {
    let Member { id, client_id, host, .. } = member;
    let mut partitions = member.assignment.clone();
    let buckets = hashed::buckets_grown_to(partitions.len());
    hashed::sort(&mut partitions, buckets, |(topic, index)| hashed::partition(topic, *index));
    let partitions = partitions.iter().map(offsets::shown).collect::<Vec<_>>().join(",");
    let or_null = |text: Option<String>| text.unwrap_or_else(|| "null".to_owned());
    let instance = or_null(member.instance_id.clone());
    let epoch = or_null(member.epoch.map(|n| n.to_string()));
    let upgraded = or_null(member.is_upgraded.map(|is| is.to_string()));
    format!(
        "(memberId={id}, groupInstanceId={instance}, rackId=null, clientId={client_id}, host={host}, \
         assignment=(topicPartitions={partitions}), targetAssignment=Optional.empty, memberEpoch={epoch}, upgraded={upgraded})"
    )
}

fn reset_offsets(
    options: &Options,
    cluster: &mut Cluster,
    topics: &[String],
    streams: &mut Streams<'_>,
) -> Outcome {
    let inputs = listed(options, "input-topics");
    let between = listed(options, "intermediate-topics");
    if options.has("intermediate-topics") {
        writeln!(
            streams.out,
            "WARN: `--intermediate-topics` is deprecated and will be removed in a future release"
        )?;
    }
    if inputs.is_empty() && between.is_empty() {
        writeln!(streams.out, "No input or intermediate topics specified. Skipping seek.")?;
        return Ok(0);
    }
    if !inputs.is_empty() {
        writeln!(streams.out, "Reset-offsets for input topics {}", java::list_text(&inputs))?;
    }
    if !between.is_empty() {
        writeln!(streams.out, "Seek-to-end for intermediate topics {}", java::list_text(&between))?;
    }
    let mut code = 0;
    for (kind, names, space) in [("input", &inputs, " "), ("intermediate", &between, "")] {
        let absent: Vec<&String> = names.iter().filter(|name| !topics.contains(name)).collect();
        if !absent.is_empty() {
            writeln!(streams.out, "Following {kind} topics are not found, skipping them")?;
            absent.iter().try_for_each(|name| writeln!(streams.out, "Topic:{space}{name}"))?;
            code = 1;
        }
    }
    let mut partitions_of = |names: &[String]| -> Result<Vec<PartitionName>, Exception> {
        // Filtering the cluster's topics removes duplicate names.
        let known: Vec<String> = topics.iter().filter(|topic| names.contains(topic)).cloned().collect();
        let described = cluster.describe_topics(&known, 2000)?;
        let mut out: Vec<PartitionName> = described
            .iter()
            .flat_map(|topic| topic.partitions.iter().map(|row| (topic.name.clone(), row.index)))
            .collect();
        let buckets = hashed::buckets_grown_to(out.len());
        hashed::sort(&mut out, buckets, |(topic, index)| hashed::partition(topic, *index));
        Ok(out)
    };
    // A topic in both lists counts as an input topic.
    let between: Vec<String> = between.into_iter().filter(|name| !inputs.contains(name)).collect();
    let of_inputs = partitions_of(&inputs)?;
    let of_between = partitions_of(&between)?;
    if of_inputs.is_empty() && of_between.is_empty() {
        return Ok(code);
    }
    let group = options.value("application-id").unwrap_or_default();
    let mut plan = Vec::new();
    if !of_inputs.is_empty() {
        writeln!(
            streams.out,
            "Following input topics offsets will be reset to (for consumer group {group})"
        )?;
        plan = wanted(options, cluster, &of_inputs, streams)?;
        for ((topic, index), offset) in &plan {
            writeln!(streams.out, "Topic: {topic} Partition: {index} Offset: {offset}")?;
        }
    }
    if !of_between.is_empty() {
        writeln!(
            streams.out,
            "Following intermediate topics offsets will be reset to end (for consumer group {group})"
        )?;
        of_between.iter().try_for_each(|(topic, _)| writeln!(streams.out, "Topic: {topic}"))?;
        plan.extend(list_offsets(cluster, &of_between, LATEST)?);
    }
    if !options.has("dry-run") {
        cluster.commit(group, &plan)?;
    }
    writeln!(streams.out, "Done.")?;
    Ok(code)
}

type Plan = Vec<(PartitionName, i64)>;

/// Lists the offsets for a timestamp, in the order of `partitions`.
fn list_offsets(cluster: &mut Cluster, partitions: &[PartitionName], time: i64) -> Result<Plan, Exception> {
    let requested: Plan = partitions.iter().map(|name| (name.clone(), time)).collect();
    let mut offsets = cluster.offsets(&requested)?;
    let mut take = |name: &PartitionName| {
        let offset = offsets.remove(name).unwrap_or_else(|| Err(Exception::of_code(3, None)))?;
        Ok((name.clone(), offset))
    };
    partitions.iter().map(&mut take).collect()
}

fn wanted(
    options: &Options,
    cluster: &mut Cluster,
    partitions: &[PartitionName],
    streams: &mut Streams<'_>,
) -> Result<Plan, EarlyExit> {
    let time = match (options.value("to-datetime"), options.value("by-duration")) {
        (Some(text), _) => Some(calendar::date_time(text)?),
        (_, Some(text)) => Some(calendar::ago(calendar::duration(text)?)),
        _ => None,
    };
    if let Some(time) = time {
        let mut plan = list_offsets(cluster, partitions, time)?;
        let empty =
            Vec::from_iter(plan.iter().filter(|(_, offset)| *offset < 0).map(|(name, _)| name.clone()));
        let ends = list_offsets(cluster, &empty, LATEST)?;
        for ((name, offset), (_, end)) in plan.iter_mut().filter(|(_, offset)| *offset < 0).zip(ends) {
            let (topic, index) = &*name;
            writeln!(
                streams.out,
                "Partition {index} from topic {topic} is empty, without a committed record. Falling back to latest known offset."
            )?;
            *offset = end;
        }
        return Ok(plan);
    }
    if options.has("to-latest") {
        return Ok(list_offsets(cluster, partitions, LATEST)?);
    }
    let wanted: BTreeMap<PartitionName, i64> = if let Some(offset) = options.number("to-offset")? {
        partitions.iter().map(|name| (name.clone(), offset)).collect()
    } else if let Some(by) = options.number::<i64>("shift-by")? {
        // Without a committed offset the shift starts from the log end offset.
        let committed = cluster.committed(options.value("application-id").unwrap_or_default())?;
        let ends = list_offsets(cluster, partitions, LATEST)?;
        let at = |(name, end): (PartitionName, i64)| {
            let at = committed.get(&name).map_or(end, |at| at.offset);
            (name, at.saturating_add(by))
        };
        ends.into_iter().map(at).collect()
    } else if let Some(path) = options.value("from-file") {
        plan_of(path, partitions)?
    } else {
        return Ok(list_offsets(cluster, partitions, EARLIEST)?);
    };
    let starts = list_offsets(cluster, partitions, EARLIEST)?;
    let ends = list_offsets(cluster, partitions, LATEST)?;
    let mut plan = Plan::new();
    for ((name, start), (_, end)) in starts.into_iter().zip(ends) {
        let absent = || Exception::argument(format!("The reset plan has no row for {}-{}", name.0, name.1));
        let offset = *wanted.get(&name).ok_or_else(absent)?;
        let (kept, what) = match offset {
            _ if offset >= end => (end, "higher than latest"),
            _ if offset <= start => (start, "lower than earliest"),
            _ => (offset, ""),
        };
        if !what.is_empty() {
            writeln!(streams.out, "New offset ({offset}) is {what} offset. Value will be set to {kept}")?;
        }
        plan.push((name, kept));
    }
    Ok(plan)
}

fn plan_of(path: &str, inputs: &[PartitionName]) -> Result<BTreeMap<PartitionName, i64>, Exception> {
    let mut plan = BTreeMap::new();
    for csv::Row { line, group, partition, offset } in csv::read(path)? {
        if group.is_some() {
            return Err(csv::invalid(path, line, "expected topic,partition,offset without a group"));
        }
        if !inputs.contains(&partition) {
            kafka_client::warning::warn(&format!(
                "{path}, line {line}: ignoring a partition that is not in --input-topics."
            ));
        }
        plan.insert(partition, offset);
    }
    Ok(plan)
}

fn internal_topics(options: &Options, topics: &[String]) -> Result<Vec<String>, EarlyExit> {
    let named = [listed(options, "input-topics"), listed(options, "intermediate-topics")].concat();
    let head = format!("{}-", options.value("application-id").unwrap_or_default());
    let is_own =
        |topic: &&String| !named.contains(topic) && topic.starts_with(&head) && is_streams_internal(topic);
    let own: Vec<String> = topics.iter().filter(is_own).cloned().collect();
    let chosen = listed(options, "internal-topics");
    if !chosen.iter().all(|topic| own.contains(topic)) {
        return Err(Exception::argument(
                "Invalid topic specified in the --internal-topics option. Ensure that the topics specified are all internal \
                 topics. Do a dry run without the --internal-topics option to see the list of all internal topics that can be \
                 deleted.",
            )
            .into());
    }
    Ok(if chosen.is_empty() { own } else { chosen })
}

fn delete_topics(
    options: &Options,
    cluster: &mut Cluster,
    wanted: &[String],
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    let which = if listed(options, "internal-topics").is_empty() { "inferred" } else { "specified" };
    writeln!(streams.out, "Deleting {which} internal topics {}", java::list_text(wanted))?;
    if !options.has("dry-run") {
        let results = cluster.delete_each_topic(wanted);
        let mut is_whole = true;
        for topic in wanted {
            if let Err(exception) = results[topic].clone() {
                // Kafka's tool also continues with the other topics.
                let trace = exception.executed().trace();
                let _ = write!(streams.err, "ERROR: deleting topic {topic}\n{trace}");
                is_whole = false;
            }
        }
        if !is_whole {
            let why = "Encountered an error deleting one or more topics";
            return Err(Exception::new(ErrorKind::Runtime, why).into());
        }
    }
    Ok(writeln!(streams.out, "Done.")?)
}

/// Whether the name has the form of a Kafka Streams internal topic.
pub(crate) fn is_streams_internal(topic: &str) -> bool {
    let ends =
        ["-changelog", "-repartition", "-subscription-registration-topic", "-subscription-response-topic"];
    let join = FullMatch::new(r".+-KTABLE-FK-JOIN-SUBSCRIPTION-(REGISTRATION|RESPONSE)-\d+-topic");
    ends.iter().any(|end| topic.ends_with(end)) || join.is_ok_and(|join| join.matches(topic))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streams_internal_topics_are_recognised_by_suffix() {
        assert!(is_streams_internal("app-store-changelog") && is_streams_internal("app-x-repartition"));
        assert!(is_streams_internal("app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000012-topic"));
        assert!(!is_streams_internal("app-orders") && !is_streams_internal("changelog"));
    }
}
