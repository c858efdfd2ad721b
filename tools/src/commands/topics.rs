//! `kafka-topics.sh`: creates, deletes, lists and describes topics, and adds partitions.
//!
//! `--topic` is a regular expression except with `--create`. As in Kafka's tool, an error is both printed on
//! standard output and logged.

use crate::cli::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, Opt, Options};
use crate::cli::{EarlyExit, Outcome, given};
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::admin::configs::{DEFAULT, Entry, Resource};
use kafka_client::admin::topics::{
    Described, Partition, Reassignment, add_partitions, create_topic, from_metadata,
};
use kafka_client::cluster::Cluster;
use kafka_client::failure::{ErrorKind, Exception};
use kafka_client::pattern::{TopicPattern, is_internal};
use metadata::config::keys;
use metadata::config::value::Value;
use protocol::client::create_partitions::{CreatePartitionsAssignment, CreatePartitionsTopic};
use protocol::client::create_topics::{CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig};
use protocol::{ErrorCode, Uuid};
use std::collections::{BTreeMap, BTreeSet};

pub static TOOL: Tool = Tool {
    name: "topics",
    script: "kafka-topics.sh",
    class: "TopicCommand",
    description: "Create, list, describe, grow and delete topics.\n\
                  Give exactly one of --create, --list, --describe, --alter and --delete. `corelog topics \
                  undelete` restores a topic that was just deleted.",
    examples: &[
        "--bootstrap-server localhost:9092 --create --topic orders --partitions 6",
        "--bootstrap-server localhost:9092 --describe --under-replicated-partitions",
    ],
    grammar: Grammar::Flat,
    options: &[
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        Opt::flag(&["list"], "Print topic names, one per line."),
        Opt::flag(&["create"], "Create the topic named by --topic."),
        Opt::flag(&["delete"], "Delete the matching topics with their records."),
        Opt::flag(
            &["alter"],
            "Add partitions to the matching topics. To change topic configs, use `corelog configs`.",
        ),
        Opt::flag(&["describe"], "Print configs, leaders, replicas and ISRs."),
        Opt::text(
            &["topic"],
            "name",
            "A topic name. Except with --create it is a regular expression that must match the whole \
             name.",
        ),
        Opt::text(&["topic-id"], "id", "With --describe: select the topic by id."),
        Opt::text(&["config"], "key=value", "With --create: a topic config. Repeatable.").repeated(),
        Opt::text(&["delete-config"], "key", "Has no effect since Kafka 4.0.").repeated(),
        Opt::number(
            &["partitions"],
            "Integer",
            "count",
            "The partition count. With --create it defaults to num.partitions. Adding partitions changes \
             which partition a key maps to.",
        ),
        Opt::number(
            &["replication-factor"],
            "Integer",
            "count",
            "With --create: replicas per partition. Defaults to default.replication.factor.",
        ),
        Opt::text(
            &["replica-assignment"],
            "1:2,2:3,...",
            "Broker ids for each partition, with colons between replicas and commas between partitions.",
        ),
        Opt::flag(
            &["under-replicated-partitions"],
            "With --describe: only partitions with a replica outside the ISR.",
        ),
        Opt::flag(&["unavailable-partitions"], "With --describe: only partitions without a live leader."),
        Opt::flag(
            &["under-min-isr-partitions"],
            "With --describe: only partitions whose ISR is smaller than min.insync.replicas, capped at the \
             replica count.",
        ),
        Opt::flag(
            &["at-min-isr-partitions"],
            "With --describe: only partitions whose ISR size equals min.insync.replicas, capped at the \
             replica count.",
        ),
        Opt::flag(&["topics-with-overrides"], "With --describe: only topics with non-default configs."),
        Opt::flag(&["if-exists"], "Succeed even when no topic matches."),
        Opt::flag(&["if-not-exists"], "With --create: succeed even when the topic already exists."),
        Opt::flag(&["exclude-internal"], "Skip internal topics such as __consumer_offsets."),
        Opt::number(
            &["partition-size-limit-per-response"],
            "Integer",
            "count",
            "Page size of DescribeTopicPartitions requests, in partitions.",
        ),
    ],
    uncaught: Uncaught::MessageAndTrace,
    runs_without_options: true,
    run,
};

const ACTIONS: [&str; 5] = ["create", "list", "alter", "describe", "delete"];

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    check(options, streams)?;
    let mut cluster = options.cluster()?;
    let done = match () {
        () if options.has("create") => create(options, &mut cluster, streams),
        () if options.has("alter") => alter(options, &mut cluster),
        () if options.has("list") => list(options, &mut cluster, streams),
        () if options.has("describe") => describe(options, &mut cluster, streams),
        () => find(options, &mut cluster).and_then(|topics| Ok(cluster.delete_topics(&topics)?)),
    };
    match done {
        Ok(()) => Ok(0),
        Err(EarlyExit::Thrown(exception)) => {
            writeln!(streams.out, "Error while executing topic command : {}", exception.message())?;
            streams.log("ERROR", TOOL.class, &exception.trace());
            Ok(1)
        }
        Err(exit) => Err(exit),
    }
}

fn check(options: &Options, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let usage = |text: &str| Err(EarlyExit::Usage(text.to_owned()));
    if options.args().is_empty() {
        return usage(&crate::cli::help::headline(options));
    }
    if ACTIONS.iter().filter(|action| options.has(action)).count() != 1 {
        return usage(
            "Command must include exactly one action: --list, --describe, --create, --alter or --delete",
        );
    }
    if options.has("delete-config") {
        let _ = writeln!(
            streams.err,
            "delete-config option is no longer supported and deprecated since version 4.0. The config will be fully removed \
             in future releases."
        );
    }
    if !options.has("bootstrap-server") {
        return Err(Exception::argument("--bootstrap-server must be specified").into());
    }
    if options.has("describe") && options.has("if-exists") {
        match (options.has("topic"), options.has("topic-id")) {
            (false, false) => return usage("--topic or --topic-id is required to describe a topic"),
            (true, true) => writeln!(
                streams.out,
                "Only topic id will be used when both --topic and --topic-id are specified and topicId is not Uuid.ZERO_UUID"
            )?,
            _ => {}
        }
    }
    if !options.has("list") && !options.has("describe") {
        options.require(&["topic"])?;
    }
    if options.has("alter") {
        if options.has("config") {
            return usage(
                "Option combination \"[[bootstrap-server], [config]]\" can't be used with option \"[alter]\" (To alter topic \
                 configurations, the kafka-configs tool can be used.)",
            );
        }
        options.require(&["partitions"])?;
    }
    for (name, with) in [
        ("config", &["alter", "create"][..]),
        ("partitions", &["alter", "create"]),
        ("replication-factor", &["create"]),
        ("replica-assignment", &["alter", "create"]),
    ] {
        exclude_actions(options, name, with)?;
    }
    if options.has("create") {
        options.exclude("replica-assignment", &["partitions", "replication-factor"])?;
    }
    let reports = [
        "under-replicated-partitions",
        "under-min-isr-partitions",
        "at-min-isr-partitions",
        "unavailable-partitions",
    ];
    for report in reports {
        options.exclude(report, &["topics-with-overrides"])?;
        exclude_actions(options, report, &["describe"])?;
    }
    exclude_actions(options, "topics-with-overrides", &["describe"])?;
    exclude_actions(options, "if-exists", &["alter", "delete", "describe"])?;
    exclude_actions(options, "if-not-exists", &["create"])?;
    exclude_actions(options, "exclude-internal", &["list", "describe"])
}

/// Rejects the option `name` unless the action is one of `with`.
fn exclude_actions(options: &Options, name: &str, with: &[&str]) -> Result<(), EarlyExit> {
    let others: Vec<&str> = ACTIONS.into_iter().filter(|action| !with.contains(action)).collect();
    options.exclude(name, &others)
}

fn create(options: &Options, cluster: &mut Cluster, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let name = options.value("topic").unwrap_or_default();
    let partitions: Option<i32> = options.number("partitions")?;
    let factor: Option<i32> = options.number("replication-factor")?;
    let assignments = assignments(options)?;
    let configs = configs(options.values("config"))?;
    if name.contains(['.', '_']) {
        writeln!(
            streams.out,
            "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore ('_') could collide. To \
             avoid issues it is best to use either, but not both."
        )?;
    }
    if factor.is_some_and(|factor| !(1..=i32::from(i16::MAX)).contains(&factor)) {
        let why = format!("The replication factor must be between 1 and {} inclusive", i16::MAX);
        return Err(Exception::argument(why).into());
    }
    if partitions.is_some_and(|partitions| partitions < 1) {
        return Err(Exception::argument("The partitions must be greater than 0").into());
    }
    let assigned = assignments
        .into_iter()
        .enumerate()
        .map(|(index, broker_ids)| CreatableReplicaAssignment { partition_index: index as i32, broker_ids });
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: partitions.unwrap_or(-1),
        replication_factor: factor.map_or(-1, |factor| factor as i16),
        assignments: assigned.collect(),
        configs: configs
            .into_iter()
            .map(|(name, value)| CreatableTopicConfig { name: name.into(), value: Some(value.into()) })
            .collect(),
    };
    match create_topic(cluster, topic)? {
        Err(exception) if exception.is(ErrorCode::TopicAlreadyExists) && options.has("if-not-exists") => {
            Ok(())
        }
        Err(exception) => Err(exception.into()),
        Ok(_) => Ok(writeln!(streams.out, "Created topic {name}.")?),
    }
}

/// Parses `name=value` pairs, and validates them as far as possible without the broker.
fn configs(given: &[String]) -> Result<Vec<(String, String)>, Exception> {
    let mut out: Vec<(String, String)> = Vec::new();
    for text in given {
        let parts: Vec<&str> = text.split('=').map(str::trim).collect();
        let [name, value] = parts[..] else {
            return Err(Exception::argument(INVALID_CONFIG));
        };
        out.retain(|(known, _)| known != name);
        out.push((name.to_owned(), value.to_owned()));
    }
    for (name, value) in &out {
        let Some(key) = keys::TOPIC.get(name) else {
            return Err(Exception::kafka(
                ErrorCode::InvalidConfig,
                format!("Unknown topic config name: {name}"),
            ));
        };
        let wrong =
            |error: metadata::config::error::ConfigError| Exception::new(ErrorKind::Config, error.message);
        Value::parse(key, value).map_err(wrong)?;
    }
    Ok(out)
}

const INVALID_CONFIG: &str =
    "requirement failed: Invalid topic config: all configs to be added must be in the format \"key=val\".";

/// Parses `--replica-assignment`, such as `1:2,2:3`.
fn assignments(options: &Options) -> Result<Vec<Vec<i32>>, Exception> {
    let text = options.value("replica-assignment").unwrap_or_default();
    let mut out: Vec<Vec<i32>> = Vec::new();
    for part in given::list(text).filter(|_| !text.is_empty()) {
        let mut brokers = Vec::new();
        for id in part.split(':').map(str::trim) {
            brokers.push(id.parse().map_err(|_| Exception::number(id))?);
        }
        let mut seen = BTreeSet::new();
        let twice: BTreeSet<i32> = brokers.iter().copied().filter(|id| !seen.insert(*id)).collect();
        if !twice.is_empty() {
            let why =
                format!("Partition replica lists may not contain duplicate entries: {}", joined(&twice));
            return Err(Exception::new(ErrorKind::CommandFailed, why));
        }
        if out.first().is_some_and(|first| first.len() != brokers.len()) {
            let why = format!("Partition {} has different replication factor: {brokers:?}", out.len());
            return Err(Exception::new(ErrorKind::OperationFailed, why));
        }
        out.push(brokers);
    }
    Ok(out)
}

fn joined<'a>(ids: impl IntoIterator<Item = &'a i32>) -> String {
    ids.into_iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

/// The topics that match `--topic`, or all. No match is an error except with `--if-exists` or `--list`.
fn find(options: &Options, cluster: &mut Cluster) -> Result<Vec<String>, EarlyExit> {
    let pattern = options.value("topic").map(TopicPattern::new);
    let topics = cluster.topics(None)?;
    let pattern = pattern.transpose()?;
    let is_wanted = |name: &str| {
        pattern.as_ref().is_none_or(|pattern| pattern.matches(name))
            && !(options.has("exclude-internal") && is_internal(name))
    };
    let found: Vec<String> =
        topics.into_iter().map(|topic| topic.name).filter(|name| is_wanted(name)).collect();
    let requested = options.value("topic").filter(|text| !text.is_empty());
    match requested {
        Some(text) if found.is_empty() && !options.has("if-exists") && !options.has("list") => {
            Err(Exception::argument(format!("Topic '{text}' does not exist as expected")).into())
        }
        _ => Ok(found),
    }
}

fn list(options: &Options, cluster: &mut Cluster, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    Ok(writeln!(streams.out, "{}", find(options, cluster)?.join("\n"))?)
}

fn alter(options: &Options, cluster: &mut Cluster) -> Result<(), EarlyExit> {
    let count: i32 = options.number("partitions")?.unwrap_or(-1);
    let assignments = assignments(options)?;
    let topics = find(options, cluster)?;
    if topics.is_empty() {
        return Ok(());
    }
    let assigned = if assignments.is_empty() { &[] } else { &topics[..] };
    let described = cluster.describe_topics(assigned, PARTITIONS_PER_RESPONSE)?.into_iter();
    let counts = BTreeMap::from_iter(described.map(|topic| (topic.name, topic.partitions.len())));
    let mut rows = Vec::new();
    for name in &topics {
        let new = if assignments.is_empty() {
            None
        } else {
            let have = counts.get(name).copied().unwrap_or(0);
            let new = assignments.iter().skip(have).cloned();
            Some(new.map(|broker_ids| CreatePartitionsAssignment { broker_ids }).collect())
        };
        rows.push(CreatePartitionsTopic { name: name.as_str().into(), count, assignments: new });
    }
    Ok(add_partitions(cluster, rows)?)
}

const PARTITIONS_PER_RESPONSE: i32 = 2000;

fn describe(options: &Options, cluster: &mut Cluster, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let id = options.value("topic-id").map(uuid).transpose()?.filter(|id| !id.is_zero());
    let topics = match id {
        Some(id) => {
            let all = cluster.topics(None)?;
            let is_wanted = |topic: &kafka_client::cluster::Topic| {
                topic.id == id && !(options.has("exclude-internal") && topic.is_internal)
            };
            let found: Vec<Described> = all.into_iter().filter(is_wanted).map(from_metadata).collect();
            if found.is_empty() && !options.has("if-exists") {
                return Err(Exception::argument(format!("TopicId '{id}' does not exist as expected")).into());
            }
            found
        }
        None => {
            let names = find(options, cluster)?;
            let limit = options.number("partition-size-limit-per-response")?;
            cluster.describe_topics(&names, limit.unwrap_or(PARTITIONS_PER_RESPONSE))?
        }
    };
    let names = Vec::from_iter(topics.iter().map(|topic| &topic.name));
    let mut configs = cluster.describe_configs_of_each(Resource::Topic, &names, false);
    let configs: Vec<_> =
        names.into_iter().filter_map(|name| configs.remove(name)).collect::<Result<_, _>>()?;
    let live: Vec<i32> = cluster.nodes()?.iter().map(|node| node.id).collect();
    let partitions: Vec<(String, i32)> = topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|partition| (topic.name.clone(), partition.index)))
        .collect();
    let moves = if partitions.is_empty() { None } else { Some(cluster.reassignments(Some(&partitions))) };
    let moves = match moves {
        Some(Err(exception))
            if !exception.is(ErrorCode::UnsupportedVersion)
                && !exception.is(ErrorCode::ClusterAuthorizationFailed) =>
        {
            return Err(exception.into());
        }
        Some(Ok(moves)) => moves,
        _ => Default::default(),
    };
    for (topic, configs) in topics.iter().zip(&configs) {
        let moved = |partition: &Partition| moves.get(&(topic.name.clone(), partition.index));
        let report = Report { options, configs, live: &live };
        if report.has_heads() {
            let first = topic.partitions.first();
            let factor = first.map_or(0, |partition| factor(partition, moved(partition)));
            report.head(topic, factor, streams)?;
        }
        if options.has("topics-with-overrides") {
            continue;
        }
        for partition in &topic.partitions {
            if report.has(partition, moved(partition)) {
                print(&topic.name, partition, moved(partition), streams)?;
            }
        }
    }
    Ok(())
}

/// Parses a UUID, with Kafka's error messages.
pub(crate) fn uuid(text: &str) -> Result<Uuid, Exception> {
    let why = match text.len() {
        25.. => {
            format!(
                "Input string with prefix `{}` is too long to be decoded as a base64 UUID",
                text.chars().take(24).collect::<String>()
            )
        }
        length => format!(
            "Input string `{text}` decoded as {} bytes, which is not equal to the expected 16 bytes of a base64-encoded UUID",
            length * 3 / 4
        ),
    };
    Uuid::parse(text).ok_or_else(|| Exception::argument(why))
}

/// The replication factor, without the replicas that a reassignment is adding.
fn factor(partition: &Partition, moved: Option<&Reassignment>) -> usize {
    match moved {
        Some(moved)
            if partition
                .replicas
                .iter()
                .any(|id| moved.adding.contains(id) || moved.removing.contains(id)) =>
        {
            moved.replicas.len() - moved.adding.len()
        }
        _ => partition.replicas.len(),
    }
}

/// The filters of `--describe` for one topic.
struct Report<'a> {
    options: &'a Options,
    configs: &'a [Entry],
    live: &'a [i32],
}

impl Report<'_> {
    fn has_heads(&self) -> bool {
        ![
            "unavailable-partitions",
            "under-replicated-partitions",
            "under-min-isr-partitions",
            "at-min-isr-partitions",
        ]
        .iter()
        .any(|report| self.options.has(report))
    }

    fn head(&self, topic: &Described, factor: usize, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
        let own = self.configs.iter().filter(|config| config.source != DEFAULT);
        let own: Vec<String> = own
            .map(|config| format!("{}={}", config.name, config.value.as_deref().unwrap_or("null")))
            .collect();
        if self.options.has("topics-with-overrides") && own.is_empty() {
            return Ok(());
        }
        let id = if topic.id.is_zero() { String::new() } else { format!("\tTopicId: {}", topic.id) };
        let name = &topic.name;
        let count = topic.partitions.len();
        let own = own.join(",");
        Ok(writeln!(
            streams.out,
            "Topic: {name}{id}\tPartitionCount: {count}\tReplicationFactor: {factor}\tConfigs: {own}"
        )?)
    }

    fn has(&self, partition: &Partition, moved: Option<&Reassignment>) -> bool {
        let has_leader = partition.leader >= 0;
        let isr = partition.isr.len();
        let least = self.configs.iter().find(|config| config.name == "min.insync.replicas");
        let least = least.and_then(|config| config.value.as_deref()?.parse().ok()).unwrap_or(1);
        // A broker asks for no more replicas than the partition has (KAFKA-21377).
        let least = partition.replicas.len().min(least);
        let requested = |report: &str, holds: bool| holds && self.options.has(report);
        self.has_heads()
            || requested("under-replicated-partitions", factor(partition, moved) > isr)
            || requested("unavailable-partitions", !has_leader || !self.live.contains(&partition.leader))
            || requested("under-min-isr-partitions", !has_leader || isr < least)
            || requested("at-min-isr-partitions", isr == least)
    }
}

fn print(
    topic: &str,
    partition: &Partition,
    moved: Option<&Reassignment>,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    let leader = if partition.leader >= 0 { partition.leader.to_string() } else { "none".to_owned() };
    write!(
        streams.out,
        "\tTopic: {topic}\tPartition: {}\tLeader: {leader}\tReplicas: {}\tIsr: {}",
        partition.index,
        joined(&partition.replicas),
        joined(&partition.isr)
    )?;
    if let Some(moved) = moved {
        let adding = joined(&moved.adding);
        let removing = joined(&moved.removing);
        write!(streams.out, "\tAdding Replicas: {adding}\tRemoving Replicas: {removing}")?;
    }
    let or_unknown = |ids: &Option<Vec<i32>>| ids.as_ref().map_or_else(|| "N/A".to_owned(), joined);
    let elr = or_unknown(&partition.elr);
    let last = or_unknown(&partition.last_known_elr);
    Ok(writeln!(streams.out, "\tElr: {elr}\tLastKnownElr: {last}")?)
}
