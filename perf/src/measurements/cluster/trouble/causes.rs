//! Collects the causes that Corelog's nodes give their slow requests, for each phase of a round.
//!
//! A request counts in the phase in which it ends. A node that does not respond is read at the end of the
//! next phase. Kafka has no causes.

use std::collections::BTreeMap;
use std::io;

use serde_json::{Value, json};

use crate::measurements::cluster::Cluster;
use crate::rig::http_get;
use crate::rig::servers::{RunningServer, Server};
use crate::rig::workload::{self, BROKER, connect};

#[derive(Default)]
pub struct Causes {
    /// The last value of each process's counters. A restarted node counts from zero.
    totals: BTreeMap<(u32, String), u64>,
    /// The increase since the last phase ended.
    counts: BTreeMap<String, u64>,
    /// The counts by cause of each phase that has ended.
    pub phases: Value,
}

/// In the order of a round.
pub const PHASES: [&str; 3] = ["quiet", "event", "recovery"];
/// The default is above the p99 of planned work.
const SLOW_REQUEST_MS: &str = "10";
const COUNTER: &str = "corelog_slow_requests_total{";

impl Causes {
    /// Lowers the threshold of a slow request.
    pub fn begin(cluster: &Cluster) -> io::Result<Self> {
        if let Some(node) = cluster.running().find(|node| node.server() == Server::Corelog) {
            workload::set_config(
                &mut connect(node.at)?,
                (BROKER, ""),
                "corelog.slow.request.ms",
                SLOW_REQUEST_MS,
            )?;
        }
        Ok(Self::default())
    }

    pub fn read(&mut self, node: &RunningServer) {
        if let Some(metrics) = node.plan().admin_listener().and_then(|admin| http_get(admin, "/metrics").ok())
        {
            self.add(node.pid, &metrics);
        }
    }

    /// Reads all nodes. The counts are dropped unless a `phase` is named.
    pub fn end_phase(&mut self, cluster: &Cluster, phase: Option<&str>) {
        cluster.running().for_each(|node| self.read(node));
        let counts = std::mem::take(&mut self.counts);
        if let Some(phase) = phase.filter(|_| !self.totals.is_empty()) {
            self.phases[phase] = json!(counts);
        }
    }

    fn add(&mut self, pid: u32, metrics: &str) {
        for (cause, total) in metrics.lines().filter_map(parse) {
            let before = self.totals.insert((pid, cause.to_owned()), total).unwrap_or(0);
            if total > before {
                *self.counts.entry(cause.to_owned()).or_default() += total - before;
            }
        }
    }
}

fn parse(line: &str) -> Option<(&str, u64)> {
    let (labels, total) = line.strip_prefix(COUNTER)?.split_once("} ")?;
    Some((labels.split_once("cause=\"")?.1.split_once('"')?.0, total.parse::<f64>().ok()? as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_the_increase_on_all_nodes_also_across_a_restart() {
        let metrics =
            |disk: u64| format!("other 9\n{COUNTER}cause=\"disk\"}} {disk}\n{COUNTER}cause=\"quota\"}} 0\n");
        let mut causes = Causes::default();
        causes.add(1, &metrics(5));
        causes.counts.clear();
        for (pid, disk) in [(1, 7), (2, 10), (3, 1)] {
            causes.add(pid, &metrics(disk));
        }
        assert_eq!(json!(causes.counts), json!({ "disk": 13 }));
    }
}
