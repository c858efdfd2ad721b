//! The figures of several nodes. Every route under `node/` takes `nodes=all` or `nodes=ID`, and then returns
//! `Nodes`.

use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Nodes<Figures> {
    /// The node that serves the page, those in its `corelog.console.peers`, and brokers that list themselves.
    pub ids: Vec<i32>,
    /// The brokers that are up and not in `ids`.
    pub unlisted: Vec<i32>,
    /// The requested nodes that are in `ids`.
    pub nodes: Vec<NodeResult<Figures>>,
}

/// While a peer's first response is pending, it has neither figures nor an error.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct NodeResult<Figures> {
    pub id: i32,
    /// A peer's figures are from an earlier poll, at most 15 s ago.
    pub figures: Option<Figures>,
    pub error: Option<String>,
}
