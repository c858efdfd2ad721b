//! Drains and restores of brokers.

use super::field::Field;
use serde::{Deserialize, Serialize};

#[derive(Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct DrainBroker {
    pub broker: Field<i32>,
    /// The broker's id.
    pub confirm: Field<String>,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct RestoreBroker {
    pub broker: Field<i32>,
}

/// The drained brokers, and this node's drains and restores. It needs Describe on the cluster.
#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct MaintenanceList {
    pub brokers: Vec<Maintenance>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Maintenance {
    pub broker: i32,
    pub state: MaintenanceState,
    /// Partitions to move, and how many of them are left.
    pub total: usize,
    pub remaining: usize,
    /// What stays and why, or why it failed.
    pub messages: Vec<String>,
    /// Further messages, which name a topic that is deleted or that the user may not describe.
    pub hidden_messages: usize,
    /// `null` for a drain that this node did not run.
    pub started_ms: Option<i64>,
    /// The original replica order is saved, so `brokers/restore` has something to do.
    pub restorable: bool,
    /// What the broker leads now, in the topics that the user may describe.
    pub leader_count: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum MaintenanceState {
    Draining,
    /// It was drained, and leads nothing now.
    Drained,
    /// It was drained, but leads partitions now.
    Leading,
    /// It was drained, but may lead partitions that the user cannot see.
    Unconfirmed,
    Restoring,
    Restored,
    DrainFailed,
    RestoreFailed,
}
