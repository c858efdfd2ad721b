//! Slow requests and clients, which need Describe on the cluster. A name that the ACLs hide is `null`: a
//! topic without Describe on it, and another principal's client without DescribeConfigs on the cluster.

use serde::{Deserialize, Serialize};

/// The period is extended to whole minutes. Without one, it is the last day. `seconds` stands for `since`.
#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(optional_fields)]
pub struct SlowRequestsQuery {
    pub since: Option<i64>,
    pub until: Option<i64>,
    pub seconds: Option<u32>,
    pub cause: Option<String>,
    /// This and the next two match whole names, among the requests that were kept and that the user may see.
    pub topic: Option<String>,
    /// A client id.
    pub client: Option<String>,
    /// Such as `Produce`, in any case.
    pub api: Option<String>,
    /// 100 by default, and at most 1000.
    pub limit: Option<usize>,
}

#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase", default)]
pub struct SlowRequests {
    pub node_id: i32,
    /// Of all slow requests, also those that were not kept.
    pub count: u64,
    pub causes: Vec<CauseSummary>,
    /// Slowest first.
    pub requests: Vec<SlowRequest>,
    /// The oldest request of each connection, if it is slow already; longest first. This and the rest are
    /// empty for a period that is over.
    pub waiting: Vec<WaitingRequest>,
    /// Includes those that are not listed.
    pub waiting_count: usize,
    pub silent: Vec<SilentCore>,
    /// The log dirs and shards that the watchdog has found stuck.
    pub stuck: Vec<Stuck>,
    /// Set if `topic`, `client` or `api` was applied, which an earlier release ignores. The counts are then
    /// of the requests that were kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub is_filtered: Option<bool>,
}

#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase", default)]
pub struct CauseSummary {
    pub cause: String,
    pub count: u64,
    /// Up to three culprits. This and the next are null if no request was kept.
    pub culprit: Option<String>,
    pub worst_ms: Option<f64>,
}

#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase", default)]
pub struct WaitingRequest {
    pub shard: u16,
    pub api: String,
    pub version: i16,
    pub client_id: Option<String>,
    pub principal: Option<String>,
    pub address: Option<String>,
    pub listener: String,
    pub topic: Option<String>,
    pub partition: Option<i32>,
    /// The total without the waits that the client asked for, such as a fetch's wait for records.
    pub delay_ms: f64,
    /// Such as `disk`. `docs/failures/slow-requests.md` has them all.
    pub cause: String,
    pub culprit: String,
}

#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase", default)]
pub struct SlowRequest {
    #[serde(flatten)]
    pub request: WaitingRequest,
    /// When it ended.
    pub time: i64,
    /// The sum of the next six.
    pub total_ms: f64,
    pub queue_ms: f64,
    pub local_ms: f64,
    pub remote_ms: f64,
    pub throttle_ms: f64,
    pub response_queue_ms: f64,
    pub send_ms: f64,
}

/// A core that has not listed its waiting requests.
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase", default)]
pub struct SilentCore {
    pub core: usize,
    pub cause: String,
    pub culprit: String,
    /// For how long its turn has lasted; null if it is only late.
    pub blocked_ms: Option<f64>,
}

#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(default)]
pub struct Stuck {
    pub name: String,
}

#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase", default)]
pub struct Clients {
    pub node_id: i32,
    pub count: usize,
    /// The 1000 with the most bytes per second, or the first by `sort`: `requests`, `quota` or `software`.
    pub clients: Vec<Client>,
}

/// The open connections with one client id, principal, host and software.
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase", default)]
pub struct Client {
    pub client_id: Option<String>,
    pub principal: Option<String>,
    pub host: Option<String>,
    /// This and the version are empty if the client sent none.
    pub software: String,
    pub version: String,
    pub is_follower: bool,
    pub connections: u64,
    /// This and the next four are totals since the connections were opened.
    pub requests: u64,
    pub bytes_in: u64,
    pub bytes_out: u64,
    pub slow_requests: u64,
    pub throttled_ms: u64,
    /// Per second, over the last 11 to 22 seconds.
    pub request_rate: f64,
    pub bytes_in_rate: f64,
    pub bytes_out_rate: f64,
    /// Empty without DescribeConfigs on the cluster.
    pub quotas: Vec<QuotaUse>,
}

#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase", default)]
pub struct QuotaUse {
    /// Such as `producer_byte_rate`.
    pub key: String,
    pub limit: f64,
    /// In the unit of the limit, of all clients that share the quota.
    pub rate: f64,
    pub throttle_ms: f64,
}
