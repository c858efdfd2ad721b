//! The list of topics, and one topic with its partitions and configs.

use super::brokers::Brokers;
use super::context::{Context, partitions_of};
use super::log_dirs::LogDirs;
use super::offsets::{self, ByPartition};
use super::page::{Page, choice, known, sum};
use super::warnings::Warnings;
use crate::api::lists::{self, Int64};
use crate::api::topics::{self as api, Config, TopicRow, Topics};
use crate::call::{Call, Failure};
use kafka_client::admin::configs::{Entry, Resource};
use kafka_client::admin::offsets::{EARLIEST, EARLIEST_LOCAL, LATEST};
use kafka_client::calendar;
use kafka_client::cluster::Topic;
use kafka_client::health::partitions::{is_offline, is_under_replicated};
use protocol::enums::ConfigSource;

pub fn list(call: &Call, context: &mut Context<'_>) -> Result<Topics, Failure> {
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
    let rows = rows.into_iter().map(|topic| summary(topic, &dirs, &bounds, is_current)).collect();
    Ok(Topics { page: lists::Page { rows, total }, sampled_ms: bounds.sampled_ms, warnings: warnings.list() })
}

pub fn get(call: &Call, context: &mut Context<'_>) -> Result<api::Topic, Failure> {
    let page = Page::of(call)?;
    let topic = context.topic(call.required("name")?)?;
    let brokers = context.brokers()?;
    let name = topic.name.as_str();
    let mut warnings = Warnings::default();
    let configs = context.cluster().describe_configs(Resource::Topic, name, false).map_err(Failure::from);
    let configs = warnings.ok("The configs are unknown", configs).map(|mut configs| {
        configs.sort_by(|a, b| a.name.cmp(&b.name));
        configs.iter().map(config).collect()
    });
    let dirs = LogDirs::load(&brokers, Some(&topic));
    dirs.warn("Sizes", &mut warnings);
    let bounds = Bounds::load(&brokers, &[&topic], &mut warnings);
    let shown = page.select(partitions_of(&topic).collect());
    // Warnings are discarded here, because the lookup of `bounds` has already reported the same failures.
    let local = offsets::bounds(&brokers, shown.iter().copied(), EARLIEST_LOCAL, &mut Warnings::default());
    let rows = shown.into_iter().map(|(_, partition)| api::Partition {
        partition: partition.index,
        leader: known(partition.leader),
        leader_epoch: partition.leader_epoch,
        replicas: partition.replicas.clone(),
        isr: partition.isr.clone(),
        start_offset: bounds.starts.get(name, partition.index).map(Int64),
        local_start_offset: local.get(name, partition.index).and_then(known).map(Int64),
        end_offset: bounds.ends.get(name, partition.index).map(Int64),
        size_bytes: dirs.sizes.get(name, partition.index),
    });
    let is_current = context.is_current(&dirs, &mut warnings)?;
    Ok(api::Topic {
        row: summary(&topic, &dirs, &bounds, is_current),
        id: topic.id.to_string(),
        sampled_ms: bounds.sampled_ms,
        partitions: lists::Page { rows: rows.collect(), total: topic.partitions.len() },
        configs,
        warnings: warnings.list(),
    })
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

fn summary(topic: &Topic, dirs: &LogDirs, bounds: &Bounds, is_current: bool) -> TopicRow {
    let partitions = || topic.partitions.iter();
    let total =
        |of: &ByPartition<i64>| sum(partitions().map(|partition| of.get(&topic.name, partition.index)));
    let starts = total(&bounds.starts);
    let ends = total(&bounds.ends);
    TopicRow {
        name: topic.name.clone(),
        internal: topic.is_internal,
        partition_count: topic.partitions.len(),
        // A reassignment lengthens a replica list for a while.
        replication_factor: partitions().map(|partition| partition.replicas.len()).min().unwrap_or(0),
        under_replicated: is_current.then(|| partitions().filter(|it| is_under_replicated(it)).count()),
        offline: is_current.then(|| partitions().filter(|it| is_offline(it)).count()),
        size_bytes: dirs.topic_size(topic),
        replicated_bytes: dirs.replicated_size(topic),
        end_offset_sum: ends.map(Int64),
        record_count: starts.zip(ends).map(|(starts, ends)| Int64(ends.saturating_sub(starts).max(0))),
    }
}

pub fn config(entry: &Entry) -> Config {
    let source = match ConfigSource::try_from(entry.source) {
        Ok(ConfigSource::TopicConfig) => api::ConfigSource::Topic,
        Ok(ConfigSource::GroupConfig) => api::ConfigSource::Group,
        Ok(ConfigSource::DynamicBrokerConfig) => api::ConfigSource::Broker,
        Ok(ConfigSource::DynamicDefaultBrokerConfig) => api::ConfigSource::Cluster,
        Ok(ConfigSource::StaticBrokerConfig) => api::ConfigSource::Static,
        Ok(ConfigSource::DefaultConfig) => api::ConfigSource::Default,
        _ => api::ConfigSource::Unknown,
    };
    Config { name: entry.name.clone(), value: entry.value.clone(), source, sensitive: entry.is_sensitive }
}
