//! The running reassignments.

#[cfg(test)]
use super::lists::PageQuery;
use super::lists::{Page, Warning};
use serde::Serialize;

#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(optional_fields)]
pub struct ReassignmentsQuery {
    #[ts(flatten)]
    pub page: PageQuery,
    /// Keeps the moves of this broker's replicas, and of the partitions that they belong to.
    pub broker: Option<i32>,
}

/// Of the topics that the user may describe; stalled ones first.
#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Reassignments {
    #[serde(flatten)]
    pub page: Page<Reassignment>,
    /// On all pages; `null` unless the progress of each is known.
    pub remaining_bytes: Option<i64>,
    pub warnings: Vec<Warning>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Reassignment {
    pub topic: String,
    pub partition: i32,
    /// Over all new replicas.
    pub copied_bytes: Option<i64>,
    pub total_bytes: Option<i64>,
    /// Why it cannot complete.
    pub stall: Option<String>,
    #[serde(flatten)]
    pub places: Places,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Places {
    Brokers { from: Vec<i32>, to: Vec<i32> },
    LogDirs { broker: i32, from: Option<String>, to: Option<String> },
}
