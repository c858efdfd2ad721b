//! One broker with its problems, replicas and configs.

#[cfg(test)]
use super::lists::PageQuery;
use super::lists::{Page, Warning};
use super::overview::BrokerSummary;
use super::problems::Problem;
use super::topics::Config;
use serde::Serialize;

/// The page, the search and the order apply to the replicas.
#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(optional_fields)]
pub struct BrokerQuery {
    #[ts(flatten)]
    pub page: PageQuery,
    pub id: String,
    pub sort: Option<BrokerSort>,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(rename_all = "snake_case")]
pub enum BrokerSort {
    State,
    Name,
    Size,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct BrokerDetails {
    #[serde(flatten)]
    pub summary: BrokerSummary,
    pub log_dirs_error: Option<Warning>,
    pub problems: Vec<Problem>,
    /// Both are `null` while no controller responds.
    pub offline_count: Option<usize>,
    pub out_of_sync_count: Option<usize>,
    pub warnings: Vec<Warning>,
    /// Of the topics that the user may describe.
    pub replicas: Page<Replica>,
    /// Unless the broker is up, only the dynamic defaults of the cluster.
    pub configs: BrokerConfigs,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct BrokerConfigs {
    pub rows: Vec<Config>,
    pub error: Option<Warning>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Replica {
    pub topic: String,
    pub partition: i32,
    /// `offline`: the broker is fenced, or has an offline log directory and this replica in no other.
    pub state: ReplicaState,
    pub leader: Option<i32>,
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
    pub log_dir: Option<String>,
    pub size_bytes: Option<i64>,
}

/// The worst state sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum ReplicaState {
    Offline,
    OutOfSync,
    Leader,
    Follower,
}
