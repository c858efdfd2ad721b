//! Groups, their members, lag and deliveries, and their changes.

#[cfg(test)]
use super::lists::PageQuery;
use super::lists::{Int64, Page, TopicPartitions, Warning};
use super::topics::Config;
use serde::Serialize;
#[cfg(test)]
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum GroupType {
    Classic,
    Consumer,
    Share,
    Streams,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(optional_fields)]
pub struct GroupsQuery {
    #[ts(flatten)]
    pub page: PageQuery,
    pub sort: Option<GroupsSort>,
    #[ts(rename = "type")]
    pub kind: Option<GroupType>,
    /// Keeps the groups that have offsets for this topic or hold its partitions, and counts only their lag on
    /// it.
    pub topic: Option<String>,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(rename_all = "snake_case")]
pub enum GroupsSort {
    Name,
    Lag,
    State,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Groups {
    #[serde(flatten)]
    pub page: Page<GroupRow>,
    pub sampled_ms: i64,
    pub warnings: Vec<Warning>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct GroupRow {
    #[serde(flatten)]
    pub summary: GroupSummary,
    pub error: Option<Warning>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct GroupSummary {
    pub id: String,
    #[serde(rename = "type")]
    pub kind: GroupType,
    /// `consumer`, `connect`, …; empty for a group that only commits offsets.
    pub protocol_type: String,
    pub state: String,
    pub coordinator: i32,
    /// `null` if the members or the offsets could not be read.
    pub member_count: Option<usize>,
    pub topic_count: Option<usize>,
    /// The sum over the partitions whose lag is known; `null` if there is none.
    pub lag: Option<Int64>,
    /// The lag of some partition is unknown, such as one with records and no committed offset.
    pub lag_partial: bool,
    /// The part of `lag` whose records are deleted; `null` if none is known to be.
    pub deleted_lag: Option<Int64>,
}

/// `skip` and `limit` page the partitions, and `search` filters them by topic.
#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(optional_fields)]
pub struct GroupQuery {
    #[ts(flatten)]
    pub page: PageQuery,
    pub id: String,
    pub sort: Option<GroupSort>,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(rename_all = "snake_case")]
pub enum GroupSort {
    Name,
    Lag,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Group {
    #[serde(flatten)]
    pub summary: GroupSummary,
    /// `null` for classic groups, which do not report their generation.
    pub epoch: Option<i32>,
    pub assignor: String,
    pub sampled_ms: i64,
    pub members: Vec<Member>,
    pub topics: Vec<GroupTopic>,
    pub partitions: Page<GroupPartition>,
    pub warnings: Vec<Warning>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Member {
    pub id: String,
    pub instance_id: Option<String>,
    pub client_id: String,
    pub host: String,
    pub epoch: Option<i32>,
    pub assignment: Vec<TopicPartitions>,
    pub lag: Option<Int64>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct GroupTopic {
    pub topic: String,
    pub partition_count: usize,
    pub lag: Option<Int64>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct GroupPartition {
    pub topic: String,
    pub partition: i32,
    /// The committed offset; for a share group, the start offset.
    pub offset: Option<Int64>,
    pub end_offset: Option<Int64>,
    pub lag: Option<Int64>,
    pub deleted_lag: Option<Int64>,
    /// Ids of the members that it is assigned to; several only in a share group.
    pub members: Vec<String>,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
pub struct GroupConfigsQuery {
    pub id: String,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct GroupConfigs {
    /// Those of all group types.
    pub configs: Vec<Config>,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
pub struct DeliveriesQuery {
    #[ts(flatten)]
    pub page: PageQuery,
    pub id: String,
}

/// The highest delivery count comes first.
#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Deliveries {
    #[serde(flatten)]
    pub page: Page<DeliveredRange>,
    /// Partitions with lag that were not read. Those with the most lag are.
    pub skipped_partitions: usize,
    pub warnings: Vec<Warning>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct DeliveredRange {
    pub topic: String,
    pub partition: i32,
    pub first_offset: Int64,
    pub last_offset: Int64,
    /// The records before it are deleted, and are not delivered again.
    pub log_start_offset: Option<Int64>,
    pub delivery_count: i16,
    /// The records wait for their dead letters, and are not delivered again.
    pub archiving: bool,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(optional_fields)]
pub struct PreviewReset {
    pub group: String,
    /// By default, every partition that the group has an offset for.
    pub topic: Option<String>,
    /// Such as `0,2,5`; needs `topic`.
    pub partitions: Option<String>,
    pub to: ResetTarget,
    /// The offset, the time in milliseconds or the signed shift.
    pub value: Option<Int64>,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(rename_all = "snake_case")]
pub enum ResetTarget {
    Earliest,
    Latest,
    Offset,
    Time,
    Shift,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct ResetPreview {
    pub group: String,
    pub rows: Vec<ResetRow>,
    /// Why it cannot be applied now, such as active members.
    pub blocked: Option<String>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct ResetRow {
    pub topic: String,
    pub partition: i32,
    pub current: Option<Int64>,
    pub target: Int64,
    pub end_offset: Option<Int64>,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
pub struct ApplyReset {
    pub group: String,
    /// Those of the preview. The change is rejected if an offset is no longer `current`.
    pub rows: Vec<ResetRow>,
    pub confirm: String,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
pub struct ConfigureGroup {
    pub group: String,
    /// A `null` value deletes the override.
    pub configs: BTreeMap<String, Option<String>>,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
pub struct DeleteGroup {
    pub group: String,
    pub confirm: String,
}
