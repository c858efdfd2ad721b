//! `kafka-leader-election.sh`: runs preferred or unclean leader elections.

use crate::cli::Outcome;
use crate::cli::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, Opt, Options};
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::admin::offsets::{PartitionName, shown};
use kafka_client::admin::replicas::{Results, elect};
use kafka_client::cluster::{Cluster, load};
use kafka_client::failure::{ErrorKind, Exception, OptionError};
use kafka_client::hashed;
use kafka_client::json;
use protocol::ErrorCode;
use std::collections::BTreeSet;

pub static TOOL: Tool = Tool {
    name: "leader-election",
    script: "kafka-leader-election.sh",
    class: "LeaderElectionCommand",
    description: "Run preferred or unclean leader elections.\n\
                  Select partitions with one of --topic, --path-to-json-file and --all-topic-partitions.",
    examples: &["--bootstrap-server localhost:9092 --election-type preferred --all-topic-partitions"],
    grammar: Grammar::Flat,
    options: &[
        BOOTSTRAP_SERVER,
        Opt::text(&["admin.config"], "file", "Deprecated name of --command-config."),
        COMMAND_CONFIG,
        Opt::text(
            &["path-to-json-file"],
            "file",
            "The partitions, as JSON:\n\
             {\"partitions\":[{\"topic\":\"orders\",\"partition\":0}]}",
        ),
        Opt::text(&["topic"], "name", "Topic of a single partition. Needs --partition."),
        Opt::number(&["partition"], "Integer", "index", "With --topic: the partition."),
        Opt::flag(&["all-topic-partitions"], "Every partition that needs an election of this type."),
        Opt::text(
            &["election-type"],
            "type",
            "Required. `preferred` moves leadership to the first replica. `unclean` gives a leaderless \
             partition any live replica, which can lose records.",
        ),
    ],
    uncaught: Uncaught::MessageAndTrace,
    runs_without_options: false,
    run,
};

fn failed(why: impl Into<String>) -> Exception {
    Exception::new(ErrorKind::CommandFailed, why)
}

fn check(options: &Options) -> Result<(), crate::cli::EarlyExit> {
    let absent: Vec<&str> =
        ["bootstrap-server", "election-type"].into_iter().filter(|name| !options.has(name)).collect();
    if !absent.is_empty() {
        return Err(failed(format!("Missing required option(s): {}", absent.join(", "))).into());
    }
    options.exclude("admin.config", &["command-config"])?;
    let scopes = ["topic", "all-topic-partitions", "path-to-json-file"];
    if scopes.iter().filter(|name| options.has(name)).count() != 1 {
        let scopes = scopes.join(", ");
        return Err(failed(format!("One and only one of the following options is required: {scopes}")).into());
    }
    match (options.has("topic"), options.has("partition")) {
        (true, false) => Err(failed("Missing required option(s): partition").into()),
        (false, true) => Err(failed("Option partition is only allowed if topic is used").into()),
        _ => Ok(()),
    }
}

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    check(options)?;
    let text = options.value("election-type").unwrap_or_default();
    let kind = ["PREFERRED", "UNCLEAN"].into_iter().position(|kind| kind.eq_ignore_ascii_case(text));
    let kind = kind.ok_or_else(|| {
        let why = format!("Cannot parse argument '{text}' of option election-type");
        let cause = format!("Value [{text}] is not one of [[PREFERRED,UNCLEAN]]");
        Exception::new(ErrorKind::Option(OptionError::ArgumentConversion), why)
            .because(Exception::new(ErrorKind::Option(OptionError::ValueConversion), cause))
    })?;
    let partitions = match (options.value("path-to-json-file"), options.value("topic")) {
        (Some(path), _) => {
            let read = json::load(path, &["partitions", "topic", "partition"], partitions);
            Some(read.map_err(|error| {
                if error.kind == ErrorKind::OperationFailed { error } else { error.caused() }
            })?)
        }
        (None, Some(topic)) => {
            let index = options.number("partition")?.unwrap_or(-1);
            Some(vec![(topic.to_owned(), index)])
        }
        (None, None) => None,
    };
    if options.has("admin.config") {
        writeln!(
            streams.out,
            "Option --admin.config has been deprecated and will be removed in a future version. Use --command-config instead."
        )?;
    }
    let file = options.value("admin.config").or(options.value("command-config"));
    let mut config = load(file)?;
    config.entry("default.api.timeout.ms".to_owned()).or_insert_with(|| "30000".to_owned());
    config.entry("request.timeout.ms".to_owned()).or_insert_with(|| "15000".to_owned());
    let servers = options.value("bootstrap-server").unwrap_or_default();
    let mut cluster = Cluster::new(servers, false, config)?;
    let results = match elect(&mut cluster, kind as i8, partitions.as_deref()) {
        Err(exception) if exception.is(ErrorCode::RequestTimedOut) => {
            let why = "Timeout waiting for election results";
            writeln!(streams.out, "{why}")?;
            return Err(Exception { cause: Some(Box::new(exception)), ..failed(why) }.into());
        }
        Err(exception) if exception.is(ErrorCode::ClusterAuthorizationFailed) => {
            let why = "Not authorized to perform leader election";
            writeln!(streams.out, "{why}")?;
            return Err(failed(why).into());
        }
        results => results.map_err(Exception::wrapped)?,
    };
    let kind = ["PREFERRED", "UNCLEAN"][kind];
    report(kind, results, streams)
}

fn report(kind: &str, results: Results, streams: &mut Streams<'_>) -> Outcome {
    let mut done = Vec::new();
    let mut needless = Vec::new();
    let mut wrong = Vec::new();
    for (name, exception) in results {
        match exception {
            None => done.push(name),
            Some(exception) if exception.is(ErrorCode::ElectionNotNeeded) => needless.push(name),
            Some(exception) => wrong.push((name, exception)),
        }
    }
    let joined = |names: &mut Vec<PartitionName>| {
        let buckets = hashed::buckets_grown_to(names.len());
        hashed::sort(names, buckets, |(topic, index)| hashed::partition(topic, *index));
        names.iter().map(shown).collect::<Vec<_>>().join(", ")
    };
    if !done.is_empty() {
        let names = joined(&mut done);
        writeln!(streams.out, "Successfully completed leader election ({kind}) for partitions {names}")?;
    }
    if !needless.is_empty() {
        let names = joined(&mut needless);
        writeln!(streams.out, "Valid replica already elected for partitions {names}")?;
    }
    if wrong.is_empty() {
        return Ok(0);
    }
    let buckets = hashed::buckets_grown_to(wrong.len());
    hashed::sort(&mut wrong, buckets, |((topic, index), _)| hashed::partition(topic, *index));
    for (name, exception) in &wrong {
        let name = shown(name);
        writeln!(
            streams.out,
            "Error completing leader election ({kind}) for partition: {name}: {exception}"
        )?;
    }
    let root = failed(format!("{} replica(s) could not be elected", wrong.len()));
    let suppressed = wrong.into_iter().map(|(_, exception)| exception).collect();
    Err(Exception { suppressed, ..root }.into())
}

fn partitions(file: &serde_json::Value) -> Result<Vec<PartitionName>, Exception> {
    let wrong = |why: String| Exception::new(ErrorKind::OperationFailed, why);
    let rows = file.get("partitions");
    let rows =
        rows.ok_or_else(|| wrong("Replica election data is missing \"partitions\" field".to_owned()))?;
    let mut out = Vec::new();
    for row in json::elements(rows)? {
        out.push((json::text(row, "topic")?, json::int(row, "partition")?));
    }
    let mut seen = BTreeSet::new();
    let twice: BTreeSet<String> = out.iter().filter(|name| !seen.insert(*name)).map(shown).collect();
    if twice.is_empty() {
        return Ok(out);
    }
    let twice = twice.into_iter().collect::<Vec<_>>().join(", ");
    Err(wrong(format!("Replica election data contains duplicate partitions: [{twice}]")))
}
