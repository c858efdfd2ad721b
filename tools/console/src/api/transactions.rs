//! Open and hanging transactions.

use super::lists::{Int64, Page, TopicPartitions, Warning};
use serde::Serialize;

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Transactions {
    /// Oldest first. `search` filters them by transactional id.
    pub open: Page<OpenTransaction>,
    /// Open in a partition, and unknown there to their coordinator. The first 1,000. May be ten seconds old.
    pub hanging: Vec<HangingTransaction>,
    pub sampled_ms: i64,
    pub warnings: Vec<Warning>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct OpenTransaction {
    pub id: String,
    pub state: String,
    pub coordinator: i32,
    pub producer_id: Int64,
    pub producer_epoch: i16,
    pub start_ms: Option<i64>,
    pub timeout_ms: i32,
    pub topics: Vec<TopicPartitions>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct HangingTransaction {
    pub topic: String,
    pub partition: i32,
    pub producer_id: Int64,
    pub producer_epoch: i32,
    pub coordinator_epoch: i32,
    pub start_offset: Int64,
    pub last_write_ms: i64,
}
