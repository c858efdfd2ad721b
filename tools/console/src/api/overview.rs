//! The state of the whole cluster.

use super::lists::{Int64, Page, Warning};
use super::problems::Problem;
use serde::Serialize;

#[derive(Clone, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Overview {
    pub cluster_id: String,
    /// Critical ones first.
    pub problems: Vec<Problem>,
    /// A peer's problems have not arrived yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub has_pending_nodes: Option<bool>,
    pub brokers: Vec<Broker>,
    pub quorum: Option<Quorum>,
    pub topic_count: usize,
    pub partition_count: usize,
    pub offline: PartitionSample,
    pub under_min_isr: PartitionSample,
    pub under_replicated: PartitionSample,
    /// The partitions of those three, with internal topics last. `skip` and `limit` page them.
    pub unhealthy: Page<UnhealthyPartition>,
    /// `null` without Describe on the cluster, and if no broker has reported its counts.
    pub latency_budget: Option<LatencyBudget>,
    pub warnings: Vec<Warning>,
}

/// The sum of the brokers' Produces of the last ten minutes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct LatencyBudget {
    /// `corelog.slow.request.ms`; `null` if the brokers differ in it.
    pub budget_ms: Option<i64>,
    pub count: u64,
    /// Those that reached their broker's budget.
    pub late_count: u64,
    /// The brokers whose Produces are not counted, such as those that are down or run Kafka.
    pub missing_brokers: Vec<i32>,
}

#[derive(Clone, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Broker {
    #[serde(flatten)]
    pub summary: BrokerSummary,
    /// Why its log directories are unknown.
    pub error: Option<Warning>,
}

#[derive(Clone, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct BrokerSummary {
    pub id: i32,
    /// `null` for a broker that only replica lists name.
    pub host: Option<String>,
    pub port: Option<i32>,
    pub rack: Option<String>,
    pub state: BrokerState,
    pub leader_count: usize,
    pub replica_count: usize,
    pub log_dirs: Option<Vec<LogDir>>,
    #[serde(flatten)]
    pub software: NodeSoftware,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum BrokerState {
    Up,
    /// The controller has taken it out.
    Fenced,
    /// It is registered, but does not respond to the console.
    Unreachable,
}

#[derive(Clone, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct NodeSoftware {
    /// `null` if the node could not be asked.
    pub software: Option<Software>,
    pub corelog_version: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum Software {
    Corelog,
    Kafka,
}

#[derive(Clone, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct LogDir {
    pub path: String,
    /// Why it is offline.
    pub error: Option<String>,
    pub cordoned: bool,
    pub total_bytes: Option<i64>,
    pub usable_bytes: Option<i64>,
    /// The size of the replicas in it.
    pub size_bytes: i64,
    pub replica_count: usize,
}

#[derive(Clone, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Quorum {
    pub leader_id: Option<i32>,
    pub leader_epoch: i32,
    pub high_watermark: Int64,
    /// The voters first.
    pub replicas: Vec<QuorumReplica>,
}

#[derive(Clone, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct QuorumReplica {
    pub id: i32,
    pub role: QuorumRole,
    pub log_end_offset: Int64,
    pub lag: i64,
    pub last_fetch_ms: Option<i64>,
    pub last_caught_up_ms: Option<i64>,
    #[serde(flatten)]
    pub software: NodeSoftware,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum QuorumRole {
    Leader,
    Follower,
    Observer,
}

#[derive(Clone, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct PartitionSample {
    /// `null` while no controller responds; for `underMinIsr` also if a topic's minimum is hidden.
    pub count: Option<usize>,
    /// The first 50.
    pub partitions: Vec<PartitionReplicas>,
}

#[derive(Clone, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct PartitionReplicas {
    pub topic: String,
    pub partition: i32,
    pub leader: Option<i32>,
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
}

#[derive(Clone, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct UnhealthyPartition {
    #[serde(flatten)]
    pub partition: PartitionReplicas,
    pub state: PartitionState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum PartitionState {
    Offline,
    UnderMinIsr,
    UnderReplicated,
}
