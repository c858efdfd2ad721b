//! The figures of one node. Unless a type says otherwise, they need Describe on the cluster.

use super::lists::Int64;
use serde::Serialize;
use std::collections::BTreeMap;

#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(optional_fields)]
pub struct NodeOverviewQuery {
    /// Returns only later samples. Without this and the next, all that are kept: 10 minutes.
    pub since: Option<i64>,
    /// Returns the samples of this many last seconds.
    pub seconds: Option<u32>,
}

/// Poll it every 1 to 2 s. The first request after a pause takes 250 ms and returns one sample.
#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct NodeOverview {
    pub node_id: i32,
    pub state: NodeState,
    pub roles: Vec<Role>,
    pub started_at: i64,
    pub memory_bytes: u64,
    pub connections: u64,
    pub disks: Vec<Disk>,
    /// Oldest first; only those after `since`.
    pub samples: Vec<Sample>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    Starting,
    Ready,
    Stopping,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum Role {
    Broker,
    Controller,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Disk {
    pub path: String,
    pub state: DiskState,
    pub total_bytes: Option<u64>,
    pub usable_bytes: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum DiskState {
    Online,
    Cordoned,
    Offline,
}

/// Rates per second since the previous sample.
#[derive(Clone, Copy, Default, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Point {
    pub time: i64,
    /// The length of the interval. The node takes live samples only while a console polls: after a pause,
    /// `time - intervalMs` is later than the previous `time`.
    pub interval_ms: i64,
    pub bytes_in: f64,
    pub bytes_out: f64,
    pub records_in: f64,
    pub produces: f64,
    pub fetches: f64,
    pub produce: Latency,
    /// Of consumers. It includes the time that a fetch waits for records (`fetch.max.wait.ms`).
    pub fetch: Latency,
    /// Over the shards, from 0 to 1.
    pub load: Load,
}

/// Milliseconds; `null` if no request completed in the interval.
#[derive(Clone, Copy, Default, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Latency {
    pub p50: Option<f64>,
    pub p99: Option<f64>,
    pub p999: Option<f64>,
    pub max: Option<f64>,
}

#[derive(Clone, Copy, Default, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Load {
    pub mean: f64,
    pub busiest: f64,
}

#[derive(Clone, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Sample {
    #[serde(flatten)]
    pub point: Point,
    /// The busy part of each shard's time, from 0 to 1.
    pub shard_loads: Vec<f64>,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(optional_fields)]
pub struct HistoryQuery {
    pub seconds: Option<u32>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct History {
    pub node_id: i32,
    /// One for each minute of the last day, oldest first.
    pub samples: Vec<Minute>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Minute {
    #[serde(flatten)]
    pub point: Point,
    pub slow_requests: u64,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(optional_fields)]
pub struct CoresQuery {
    /// Of the partitions: 50 by default, and at most 1000.
    pub limit: Option<usize>,
    pub shard: Option<usize>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct NodeCores {
    pub node_id: i32,
    pub time: i64,
    pub shards: Vec<Shard>,
    /// The load of the thread that runs the KRaft quorum.
    pub quorum_load: f64,
    /// Hottest first, of all shards or of `shard`; only of topics that the user may describe.
    pub partitions: Vec<PartitionLoad>,
    /// How many there are without the limit.
    pub partitions_count: usize,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Shard {
    pub id: usize,
    /// The busy part of its time, from 0 to 1.
    pub load: f64,
    pub connections: u64,
    pub partitions: usize,
    pub leaders: usize,
    /// Network bytes per second.
    pub received: f64,
    pub sent: f64,
    /// Requests per second.
    pub requests: f64,
    pub produce: Latency,
}

/// One replica on this node. Its rates are those of appends, as leader or follower.
#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct PartitionLoad {
    pub topic: String,
    pub partition: i32,
    pub shard: usize,
    pub is_leader: bool,
    pub is_offline: bool,
    pub records_in: f64,
    /// Estimated from the growth of the log.
    pub bytes_in: f64,
    pub size_bytes: u64,
    /// Null unless the topic is tiered and this node leads the partition.
    pub remote_bytes: Option<u64>,
    pub log_end_offset: Int64,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Links {
    pub links: Vec<Link>,
}

/// All connections with one peer: a broker's id or a controller's address.
#[derive(Default, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "kebab-case")]
pub struct Link {
    /// `broker` or `controller`.
    pub role: String,
    pub peer: String,
    /// This and the next are absent after 10 s without traffic.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub round_trip_ms: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub round_trip_min_ms: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub segments_total: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub retransmissions_total: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub duplicates_total: Option<u64>,
    /// 0 while replication with this broker is not pipelined.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub fetch_window: Option<u64>,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(optional_fields)]
pub struct NodeTopicsQuery {
    /// Returns only this one, and its `partitions`.
    pub topic: Option<String>,
}

/// The topics with a replica on this node that the user may describe.
#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct NodeTopics {
    pub node_id: i32,
    pub time: i64,
    pub topics: Vec<TopicLoad>,
    pub partitions: Vec<PartitionLoad>,
}

/// Of the partitions that this node leads, per second.
#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct TopicLoad {
    pub name: String,
    pub bytes_in: f64,
    pub bytes_out: f64,
    pub records_in: f64,
    pub leaders: usize,
    /// This and `remoteBytes` are null, and `partitions` is empty, without Describe on the cluster.
    pub local_bytes: Option<u64>,
    /// Null unless the topic is tiered.
    pub remote_bytes: Option<u64>,
}

/// It needs Describe on the group, and not on the cluster.
#[cfg(test)]
#[derive(ts_rs::TS)]
pub struct OfGroup {
    pub group: String,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Rebalances {
    pub node_id: i32,
    /// The broker that coordinates the group now, if any.
    pub coordinator: Option<i32>,
    /// Set unless this node coordinates the group: a sentence that says so. `events` then has only what this
    /// node saw earlier.
    pub notice: Option<String>,
    /// Newest first.
    pub events: Vec<GroupEvent>,
}

/// A line of the group coordinator's log.
#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct GroupEvent {
    pub time: i64,
    pub kind: GroupEventKind,
    /// Such as `group rebalance started` or `group member expired; removing it`.
    pub message: String,
    /// Such as `member joined` or `no heartbeat within the session timeout`.
    pub reason: Option<String>,
    /// The other fields: `type`, `epoch`, `member`, `instance.id`, `client.id`, `client.host`,
    /// `client.reason`, `members`, `ms` and more.
    pub fields: BTreeMap<String, String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum GroupEventKind {
    RebalanceStarted,
    RebalanceCompleted,
    Other,
}

/// The lag while the node coordinated the group, over the topics that the user may describe.
#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct LagHistory {
    /// Zero if the node records none.
    pub interval_ms: u64,
    /// Times and lags, oldest first. The lag is `null` where a partition was unavailable.
    pub points: Vec<(i64, Option<i64>)>,
}
