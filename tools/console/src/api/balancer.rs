//! The automatic balancer, without the topics that ACLs hide. It needs Describe on the cluster.

use serde::Serialize;

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Balancer {
    /// On this node. `docs/run/balancing.md` explains each.
    pub state: BalancerState,
    /// The broker that runs it. Only that broker has the moves and figures. Always null on a controller-only
    /// node.
    pub active_broker: Option<i32>,
    /// Why it waits or is stalled, beside each move's `stall`. Null if ACLs hide a topic from the user.
    pub problems: Option<Vec<String>>,
    /// In flight.
    pub moves: Vec<MoveInFlight>,
    /// This and the next four are of the current run.
    pub completed_count: usize,
    pub pending_count: usize,
    pub copied_bytes: u64,
    pub remaining_bytes: u64,
    pub remaining_ms: Option<u64>,
    /// The last 100 on this node, newest first.
    pub events: Vec<MoveEvent>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum BalancerState {
    Off,
    Standby,
    Balanced,
    Moving,
    Waiting,
    Stalled,
}

#[derive(Clone, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct BalancerMove {
    pub topic: String,
    pub partition: i32,
    pub from: Vec<i32>,
    /// Equal to `from` if only a log directory changes.
    pub to: Vec<i32>,
    /// Such as `full_disk`.
    pub reason: String,
    /// Such as `relieve a full disk of broker 2`.
    pub reason_text: String,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct MoveInFlight {
    #[serde(flatten)]
    pub planned: BalancerMove,
    pub copied_bytes: u64,
    pub remaining_bytes: u64,
    pub stall: Option<String>,
}

#[derive(Clone, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct MoveEvent {
    #[serde(flatten)]
    pub planned: BalancerMove,
    pub time: i64,
    pub kind: MoveEventKind,
    pub cause: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum MoveEventKind {
    Started,
    Completed,
    Stalled,
    Cancelled,
}
