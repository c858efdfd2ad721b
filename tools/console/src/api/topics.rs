//! Topics, their partitions and configs, and their changes.

use super::field::Field;
#[cfg(test)]
use super::lists::PageQuery;
use super::lists::{Int64, Page, Warning};
use serde::{Deserialize, Serialize};
#[cfg(test)]
use std::collections::BTreeMap;

#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(optional_fields)]
pub struct TopicsQuery {
    #[ts(flatten)]
    pub page: PageQuery,
    pub sort: Option<TopicsSort>,
    /// Includes internal topics.
    pub internal: Option<bool>,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(rename_all = "snake_case")]
pub enum TopicsSort {
    Name,
    Partitions,
    Size,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Topics {
    #[serde(flatten)]
    pub page: Page<TopicRow>,
    /// When the offsets were read: a rate is the difference of two `endOffsetSum` over the difference of two
    /// of these.
    pub sampled_ms: i64,
    pub warnings: Vec<Warning>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct TopicRow {
    pub name: String,
    pub internal: bool,
    pub partition_count: usize,
    pub replication_factor: usize,
    /// Both are `null` while no controller responds.
    pub under_replicated: Option<usize>,
    pub offline: Option<usize>,
    /// Local bytes of one replica of each partition.
    pub size_bytes: Option<i64>,
    /// Local bytes of all replicas; `null` unless each is known.
    pub replicated_bytes: Option<i64>,
    /// `null` unless every partition's offset is known.
    pub end_offset_sum: Option<Int64>,
    /// End minus start offsets, which counts markers and compacted records too.
    pub record_count: Option<Int64>,
}

/// `skip` and `limit` page the partitions.
#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(optional_fields)]
pub struct TopicQuery {
    pub name: String,
    pub skip: Option<usize>,
    pub limit: Option<usize>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Topic {
    #[serde(flatten)]
    pub row: TopicRow,
    pub id: String,
    pub sampled_ms: i64,
    pub partitions: Page<Partition>,
    pub configs: Option<Vec<Config>>,
    pub warnings: Vec<Warning>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Partition {
    pub partition: i32,
    pub leader: Option<i32>,
    pub leader_epoch: i32,
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
    pub start_offset: Option<Int64>,
    /// Records before it are only in remote storage.
    pub local_start_offset: Option<Int64>,
    pub end_offset: Option<Int64>,
    pub size_bytes: Option<i64>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Config {
    pub name: String,
    /// `null` if unset or sensitive.
    pub value: Option<String>,
    pub source: ConfigSource,
    pub sensitive: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum ConfigSource {
    Topic,
    Group,
    Broker,
    Cluster,
    Static,
    Default,
    Unknown,
}

/// What is left out takes the broker's default.
#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(rename_all = "camelCase", optional_fields)]
pub struct CreateTopic {
    pub name: String,
    pub partitions: Option<i32>,
    pub replication_factor: Option<i16>,
    pub configs: Option<BTreeMap<String, String>>,
}

/// The numbers are `null` if this node has not seen the topic yet.
#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct TopicCreated {
    pub name: String,
    pub partitions: Option<usize>,
    pub replication_factor: Option<usize>,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(rename_all = "camelCase", optional_fields)]
pub struct ConfigureTopic {
    pub name: String,
    /// The request fails with `conflict` if the topic has another id.
    pub topic_id: String,
    /// A `null` value deletes the override.
    pub configs: Option<BTreeMap<String, Option<String>>>,
    pub partitions: Option<i32>,
    /// Needed to add partitions, and for configs that can delete records: `cleanup.policy` and those with
    /// `retention`, `remote`, `compaction` or `unclean` in their name.
    pub confirm: Option<String>,
}

/// The response comes when the reassignments have started.
#[derive(Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Replicate {
    pub name: Field<String>,
    /// The request fails with `conflict` if the topic has another id.
    pub topic_id: Field<String>,
    pub confirm: Field<String>,
    pub replication_factor: Field<i32>,
}

/// `confirm` is the name as the user typed it.
#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(rename_all = "camelCase")]
pub struct ConfirmedTopic {
    pub name: String,
    /// The request fails with `conflict` if the topic has another id.
    pub topic_id: String,
    pub confirm: String,
}

/// The config `name` of a topic or of a group.
#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(optional_fields)]
pub struct InheritedQuery {
    pub topic: Option<String>,
    pub group: Option<String>,
    pub name: String,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct InheritedConfig {
    /// What applies without the override. `null` if it is unknown.
    pub value: Option<String>,
}
