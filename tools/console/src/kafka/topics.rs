//! The list of topics, and one topic with its partitions and configs.

use super::brokers::Brokers;
use super::context::{Context, partitions_of};
use super::log_dirs::LogDirs;
use super::offsets::{self, ByPartition};
use super::page::{Page, choice, int64, known, sum};
use super::warnings::Warnings;
use crate::call::{Call, Failure};
use kafka_client::admin::configs::{Entry, Resource};
use kafka_client::admin::offsets::{EARLIEST, EARLIEST_LOCAL, LATEST};
use kafka_client::calendar;
use kafka_client::cluster::Topic;
use kafka_client::health::partitions::{is_offline, is_under_replicated};
use protocol::enums::ConfigSource;
use serde_json::{Value, json};

pub fn list(call: &Call, context: &mut Context<'_>) -> Result<Value, Failure> {
    let page = Page::of(call)?;
    let sort = choice(call, "sort", &["name", "partitions", "size"])?;
    let with_internal = call.parsed("internal")?.unwrap_or(false);
    let topics = context.topics()?;
    let brokers = context.brokers()?;
    let dirs = context.log_dirs(&brokers)?;
    let mut warnings = Warnings::default();
    dirs.warn("Sizes", &mut warnings);
    let mut rows: Vec<&Topic> = topics
        .0
        .iter()
        .filter(|topic| (with_internal || !topic.is_internal) && page.matches(&topic.name))
        .collect();
    match sort {
        "partitions" => rows.sort_by_key(|topic| topic.partitions.len()),
        "size" => rows.sort_by_cached_key(|topic| dirs.topic_size(topic)),
        _ => {}
    }
    let total = rows.len();
    let rows = page.select(rows);
    let bounds = Bounds::load(&brokers, &rows, &mut warnings);
    let is_current = context.is_current(&dirs, &mut warnings)?;
    let rows: Value = rows.into_iter().map(|topic| summary(topic, &dirs, &bounds, is_current)).collect();
    Ok(json!({"rows": rows, "total": total, "sampledMs": bounds.sampled_ms, "warnings": warnings.to_json()}))
}

pub fn get(call: &Call, context: &mut Context<'_>) -> Result<Value, Failure> {
    let page = Page::of(call)?;
    let topic = context.topic(call.required("name")?)?;
    let brokers = context.brokers()?;
    let name = topic.name.as_str();
    let mut warnings = Warnings::default();
    let configs = context.cluster().describe_configs(Resource::Topic, name, false).map_err(Failure::from);
    let configs = warnings.ok("The configs are unknown", configs).map(|mut configs| {
        configs.sort_by(|a, b| a.name.cmp(&b.name));
        configs.iter().map(config).collect::<Value>()
    });
    let dirs = LogDirs::load(&brokers, Some(&topic));
    dirs.warn("Sizes", &mut warnings);
    let bounds = Bounds::load(&brokers, &[&topic], &mut warnings);
    let shown = page.select(partitions_of(&topic).collect());
    // Warnings are discarded here, because the lookup of `bounds` has already reported the same failures.
    let local = offsets::bounds(&brokers, shown.iter().copied(), EARLIEST_LOCAL, &mut Warnings::default());
    let rows = shown.into_iter().map(|(_, partition)| {
        json!({
            "partition": partition.index,
            "leader": known(partition.leader),
            "leaderEpoch": partition.leader_epoch,
            "replicas": partition.replicas,
            "isr": partition.isr,
            "startOffset": int64(bounds.starts.get(name, partition.index)),
            "localStartOffset": int64(local.get(name, partition.index).and_then(known)),
            "endOffset": int64(bounds.ends.get(name, partition.index)),
            "sizeBytes": dirs.sizes.get(name, partition.index),
        })
    });
    let mut response = summary(&topic, &dirs, &bounds, context.is_current(&dirs, &mut warnings)?);
    response["id"] = topic.id.to_string().into();
    response["sampledMs"] = bounds.sampled_ms.into();
    response["partitions"] = json!({"rows": rows.collect::<Value>(), "total": topic.partitions.len()});
    response["configs"] = configs.into();
    response["warnings"] = warnings.to_json();
    Ok(response)
}

/// Log start offsets and high watermarks.
struct Bounds {
    starts: ByPartition<i64>,
    ends: ByPartition<i64>,
    sampled_ms: i64,
}

impl Bounds {
    fn load(brokers: &Brokers, topics: &[&Topic], warnings: &mut Warnings) -> Self {
        let mut at =
            |which| offsets::bounds(brokers, topics.iter().copied().flat_map(partitions_of), which, warnings);
        Self { starts: at(EARLIEST), ends: at(LATEST), sampled_ms: calendar::now() }
    }
}

fn summary(topic: &Topic, dirs: &LogDirs, bounds: &Bounds, is_current: bool) -> Value {
    let partitions = || topic.partitions.iter();
    let total =
        |of: &ByPartition<i64>| sum(partitions().map(|partition| of.get(&topic.name, partition.index)));
    let starts = total(&bounds.starts);
    let ends = total(&bounds.ends);
    json!({
        "name": topic.name,
        "internal": topic.is_internal,
        "partitionCount": topic.partitions.len(),
        // A reassignment lengthens a replica list for a while.
        "replicationFactor": partitions().map(|partition| partition.replicas.len()).min().unwrap_or(0),
        "underReplicated": is_current.then(|| partitions().filter(|it| is_under_replicated(it)).count()),
        "offline": is_current.then(|| partitions().filter(|it| is_offline(it)).count()),
        "sizeBytes": dirs.topic_size(topic),
        "replicatedBytes": dirs.replicated_size(topic),
        "endOffsetSum": int64(ends),
        "recordCount": int64(starts.zip(ends).map(|(starts, ends)| ends.saturating_sub(starts).max(0))),
    })
}

pub fn config(entry: &Entry) -> Value {
    let source = match ConfigSource::try_from(entry.source) {
        Ok(ConfigSource::TopicConfig) => "topic",
        Ok(ConfigSource::GroupConfig) => "group",
        Ok(ConfigSource::DynamicBrokerConfig) => "broker",
        Ok(ConfigSource::DynamicDefaultBrokerConfig) => "cluster",
        Ok(ConfigSource::StaticBrokerConfig) => "static",
        Ok(ConfigSource::DefaultConfig) => "default",
        _ => "unknown",
    };
    json!({"name": entry.name, "value": entry.value, "source": source, "sensitive": entry.is_sensitive})
}
