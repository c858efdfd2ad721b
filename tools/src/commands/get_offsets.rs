//! `kafka-get-offsets.sh`: prints the earliest or latest offsets of partitions, or their offsets by
//! timestamp.

use crate::cli::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, Opt, Options};
use crate::cli::{EarlyExit, Outcome, given};
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::admin::offsets::{PartitionName, shown};
use kafka_client::failure::Exception;
use kafka_client::pattern::{TopicPattern, is_internal};
use std::collections::BTreeMap;

pub static TOOL: Tool = Tool {
    name: "get-offsets",
    script: "kafka-get-offsets.sh",
    class: "GetOffsetShell",
    description: "Print partition offsets: the latest, the earliest, or by timestamp.",
    examples: &["--bootstrap-server localhost:9092 --topic orders --time earliest"],
    grammar: Grammar::Flat,
    options: &[
        BOOTSTRAP_SERVER,
        Opt::text(
            &["topic-partitions"],
            "a:1,b:0-3,c,...",
            "Topic patterns, each with an optional partition or range. The upper bound of a range is \
             exclusive, and either bound may be omitted.",
        ),
        Opt::text(&["topic"], "regex", "A topic name or pattern. Excludes --topic-partitions."),
        Opt::text(&["partitions"], "0,1,...", "Only these partitions. Excludes --topic-partitions."),
        Opt::text(
            &["time"],
            "time",
            "A timestamp in epoch milliseconds, or latest (-1), earliest (-2), max-timestamp (-3), \
             earliest-local (-4), latest-tiered (-5) or earliest-pending-upload (-6). Partitions with no \
             such offset are omitted.",
        )
        .default("latest"),
        COMMAND_CONFIG,
        Opt::flag(&["exclude-internal-topics"], "Skip internal topics such as __consumer_offsets."),
    ],
    uncaught: Uncaught::Occurred,
    runs_without_options: false,
    run,
};

/// The names of the special timestamps, from -1 down.
const NAMES: [&str; 6] =
    ["latest", "earliest", "max-timestamp", "earliest-local", "latest-tiered", "earliest-pending-upload"];

/// A topic pattern with a partition filter.
struct Rule {
    topics: TopicPattern,
    partitions: Partitions,
}

enum Partitions {
    Listed(Vec<i32>),
    /// The upper bound is exclusive.
    Range(i32, i32),
}

impl Rule {
    fn allows(&self, (topic, index): &PartitionName) -> bool {
        let is_in = match &self.partitions {
            Partitions::Listed(indexes) => indexes.is_empty() || indexes.contains(index),
            Partitions::Range(from, to) => (*from..*to).contains(index),
        };
        is_in && self.topics.matches(topic)
    }
}

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    options.require(&["bootstrap-server"])?;
    given::check_servers(options.value("bootstrap-server").unwrap_or_default())?;
    if options.has("topic-partitions") && (options.has("topic") || options.has("partitions")) {
        return Err(terse("--topic-partitions cannot be used with --topic or --partitions"));
    }
    let time = time(options.value("time").unwrap_or_default())?;
    let rules = rules(options)?;
    let mut cluster = options.cluster()?;
    let mut partitions = Vec::new();
    for topic in cluster.topics(None).map_err(Exception::executed)? {
        if options.has("exclude-internal-topics") && is_internal(&topic.name) {
            continue;
        }
        let names = topic.partitions.iter().map(|partition| (topic.name.clone(), partition.index));
        partitions.extend(names.filter(|name| rules.iter().any(|rule| rule.allows(name))));
    }
    if partitions.is_empty() {
        return Err(terse("Could not match any topic-partitions with the specified filters"));
    }
    let wanted: Vec<(PartitionName, i64)> = partitions.into_iter().map(|name| (name, time)).collect();
    let mut found = BTreeMap::new();
    for (name, offset) in cluster.offsets(&wanted).map_err(Exception::executed)? {
        match offset {
            Ok(offset) if offset >= 0 => drop(found.insert(shown(&name), (name, offset))),
            Ok(_) => {}
            Err(exception) => {
                let name = shown(&name);
                let _ = writeln!(
                    streams.err,
                    "Skip getting offsets for topic-partition {name} due to error: {exception}"
                );
            }
        }
    }
    for ((topic, index), offset) in found.values() {
        writeln!(streams.out, "{topic}:{index}:{offset}")?;
    }
    Ok(0)
}

fn terse(why: impl Into<String>) -> EarlyExit {
    Exception::terse(why).into()
}

fn time(text: &str) -> Result<i64, EarlyExit> {
    if let Some(at) = NAMES.iter().position(|name| *name == text) {
        return Ok(-1 - at as i64);
    }
    text.parse().map_err(|_| {
        terse(format!(
            "Malformed time argument {text}. Please use -1 or latest / -2 or earliest / -3 or max-timestamp / -4 or \
             earliest-local / -5 or latest-tiered / -6 or earliest-pending-upload, or a specified long format timestamp"
        ))
    })
}

fn rules(options: &Options) -> Result<Vec<Rule>, EarlyExit> {
    if let Some(text) = options.value("topic-partitions") {
        // An empty element would stand for every topic.
        return given::list(text).filter(|it| !it.trim().is_empty() || text.is_empty()).map(rule).collect();
    }
    let listed = options.value("partitions").filter(|text| !text.is_empty());
    let indexes: Result<Vec<i32>, _> =
        listed.map(|text| given::list(text).map(str::parse).collect()).unwrap_or(Ok(Vec::new()));
    let indexes = indexes.map_err(|_| {
        let text = listed.unwrap_or_default();
        terse(format!(
            "--partitions expects a comma separated list of numeric partition ids, but received: {text}"
        ))
    })?;
    let topics = TopicPattern::new(options.value("topic").unwrap_or(".*"))?;
    Ok(vec![Rule { topics, partitions: Partitions::Listed(indexes) }])
}

/// `topic`, `topic:3`, `topic:0-3`, `topic:5-`, `:-3`.
fn rule(text: &str) -> Result<Rule, EarlyExit> {
    let wrong = || {
        let cause = Exception::terse(format!("Invalid rule specification: {text}"));
        EarlyExit::from(cause.caused())
    };
    let (topic, partitions) = text.split_once(':').unwrap_or((text, ""));
    let number = |digits: &str, without: i32| {
        if digits.is_empty() { Ok(without) } else { digits.parse().map_err(|_| wrong()) }
    };
    let partitions = match partitions.split_once('-') {
        Some((from, to)) => Partitions::Range(number(from, 0)?, number(to, i32::MAX)?),
        None if partitions.is_empty() => Partitions::Listed(Vec::new()),
        None => Partitions::Listed(vec![number(partitions, 0)?]),
    };
    Ok(Rule { topics: TopicPattern::new(if topic.is_empty() { ".*" } else { topic })?, partitions })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_range_excludes_its_upper_bound() {
        let allows = |text: &str, index| rule(text).unwrap().allows(&("orders".to_owned(), index));
        assert!(allows("orders:0-3", 2) && !allows("orders:0-3", 3));
        assert!(allows(":5-", 5) && !allows(":-3", 3) && allows("ord.*:7", 7) && !allows("ord.*:7", 6));
        assert!(rule("orders:x").is_err());
    }
}
