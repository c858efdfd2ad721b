//! `kafka-log-dirs.sh`: prints the replicas in each broker's log directories as JSON.

use crate::cli::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, Opt, Options};
use crate::cli::{EarlyExit, Outcome};
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::admin::replicas::describe_log_dirs;
use kafka_client::failure::Exception;
use kafka_client::hashed;
use kafka_client::json::quoted;
use protocol::client::describe_log_dirs::DescribeLogDirsResult;
use std::collections::BTreeSet;

pub static TOOL: Tool = Tool {
    name: "log-dirs",
    script: "kafka-log-dirs.sh",
    class: "LogDirsCommand",
    description: "Print the size and lag of the replicas in each log directory, as JSON.",
    examples: &["--bootstrap-server localhost:9092 --describe --topic-list orders"],
    grammar: Grammar::Flat,
    options: &[
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        Opt::flag(&["describe"], "Required. Print the log directories."),
        Opt::text(&["topic-list"], "a,b,...", "Only these topics.").default(""),
        Opt::text(&["broker-list"], "1,2,...", "Only these brokers.").default(""),
    ],
    uncaught: Uncaught::MessageAndTrace,
    runs_without_options: false,
    run,
};

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    options.require(&["bootstrap-server", "describe"])?;
    let mut cluster = options.cluster()?;
    let listed = |name: &str| -> Vec<String> {
        let text = options.value(name).unwrap_or_default();
        text.split(',').map(str::trim).filter(|part| !part.is_empty()).map(str::to_owned).collect()
    };
    let topics = listed("topic-list");
    let known: BTreeSet<i32> =
        cluster.nodes().map_err(Exception::executed)?.iter().map(|node| node.id).collect();
    let mut wanted = BTreeSet::new();
    for id in listed("broker-list") {
        let wrong = |_| Exception::number(&id);
        wanted.insert(id.parse::<i32>().map_err(wrong)?);
    }
    let joined =
        |ids: &mut dyn Iterator<Item = &i32>| ids.map(ToString::to_string).collect::<Vec<_>>().join(",");
    let unknown = joined(&mut wanted.difference(&known));
    if !unknown.is_empty() {
        let known = joined(&mut known.iter());
        return Err(EarlyExit::Stopped(format!(
            "ERROR: The given brokers do not exist from --broker-list: {unknown}. Current existent brokers: {known}\n"
        )));
    }
    let requested = if wanted.is_empty() { known } else { wanted };
    writeln!(streams.out, "Querying brokers for log directories information")?;
    let mut brokers = Vec::new();
    for id in &requested {
        let response = describe_log_dirs(&mut cluster, *id).map_err(Exception::executed)?;
        let mut dirs: Vec<&DescribeLogDirsResult<'_>> = response.results.iter().collect();
        let buckets = hashed::buckets_made_for(dirs.len());
        hashed::sort(&mut dirs, buckets, |dir| hashed::text(&dir.log_dir));
        let dirs: Vec<String> = dirs.into_iter().map(|found| dir(found, &topics)).collect();
        brokers.push(format!("{{\"broker\":{id},\"logDirs\":[{}]}}", dirs.join(",")));
    }
    let requested = joined(&mut requested.iter());
    writeln!(streams.out, "Received log directory information from brokers {requested}")?;
    writeln!(streams.out, "{{\"brokers\":[{}],\"version\":1}}", brokers.join(","))?;
    Ok(0)
}

fn dir(found: &DescribeLogDirsResult<'_>, topics: &[String]) -> String {
    let mut replicas: Vec<(&str, &protocol::client::describe_log_dirs::DescribeLogDirsPartition)> = found
        .topics
        .iter()
        .filter(|topic| topics.is_empty() || topics.iter().any(|name| *name == *topic.name))
        .flat_map(|topic| topic.partitions.iter().map(|row| (&*topic.name, row)))
        .collect();
    let buckets = hashed::buckets_grown_to(replicas.len());
    hashed::sort(&mut replicas, buckets, |(topic, row)| hashed::partition(topic, row.partition_index));
    let replicas: Vec<String> = replicas
        .into_iter()
        .map(|(topic, row)| {
            let name = quoted(&format!("{topic}-{}", row.partition_index));
            let size = row.partition_size;
            let lag = row.offset_lag;
            let future = row.is_future_key;
            format!("{{\"partition\":{name},\"size\":{size},\"offsetLag\":{lag},\"isFuture\":{future}}}")
        })
        .collect();
    let error = match found.error_code {
        0 => "null".to_owned(),
        code => quoted(&Exception::of_code(code, None).kind.java_class()),
    };
    let path = quoted(&found.log_dir);
    format!("{{\"partitions\":[{}],\"error\":{error},\"logDir\":{path}}}", replicas.join(","))
}
