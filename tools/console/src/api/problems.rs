//! The problems of the cluster, and those that a node's own metrics show.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase", default)]
pub struct Problem {
    pub severity: Severity,
    /// Such as `broker_down`, or the name of a shipped alert in snake case. A peer may know others.
    pub kind: String,
    pub title: String,
    pub cause: String,
    /// A page of the manual by its file name, without its folder, such as `storage.md#a-full-disk`.
    pub manual: Option<String>,
    /// Selects the slow requests that it is about.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "super::present")]
    #[cfg_attr(test, ts(optional))]
    pub requests: Option<Option<RequestsOf>>,
    /// This and the next rank the problems of slow requests: the delay of those that still wait, and of those
    /// that have ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub waiting_ms: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub delay_ms: Option<f64>,
    /// Slow requests are one problem, which has their lesser causes here.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub others: Option<Vec<Problem>>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    Critical,
    #[default]
    Warning,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(default)]
pub struct RequestsOf {
    pub node: i32,
    pub cause: String,
}

#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(default)]
pub struct Problems {
    pub problems: Vec<Problem>,
    /// `null` from an earlier release, and while a shard has not reported its counts.
    pub produces: Option<Produces>,
}

/// A node's Produces of the last ten minutes, extended to the start of a minute.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Produces {
    /// `corelog.slow.request.ms`, as it is now.
    pub budget_ms: i64,
    pub count: u64,
    /// Those that reached the budget, as it was when they ended.
    pub late_count: u64,
}

impl Problem {
    /// The `kind` of a problem about slow requests.
    pub const SLOW_REQUESTS: &str = "slow_requests";
}
