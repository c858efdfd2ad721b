//! Diagnoses a cluster's problems, each with its cause and a link to the manual. It sends no request.

use super::brokers::Registry;
use super::log_dirs::{LogDir, LogDirs};
use super::page::counted;
use crate::call::{Failure, Kind};
use kafka_client::cluster::Partition;
use protocol::client::describe_quorum::ResponsePartitionData;
use serde_json::{Value, json};
use std::collections::BTreeSet;

pub type Partitions<'a> = Vec<(&'a str, &'a Partition)>;

pub struct Health<'a> {
    pub registry: &'a Registry,
    /// The brokers that are registered or have a replica.
    pub broker_ids: Vec<i32>,
    pub dirs: &'a LogDirs,
    pub quorum: &'a Result<ResponsePartitionData<'static>, Failure>,
    pub offline: &'a Partitions<'a>,
    pub under_min_isr: &'a Partitions<'a>,
    pub under_replicated: &'a Partitions<'a>,
}

/// The kind of each problem and its page of the manual.
const MANUAL: [(&str, &str); 9] = [
    ("quorum_no_leader", "recovery.md#a-majority-of-controllers-is-lost"),
    ("offline_partitions", "recovery.md#a-partition-has-no-leader"),
    ("under_min_isr", "cluster.md#failover"),
    ("log_dir_offline", "storage.md#a-failed-disk"),
    ("disk_full", "storage.md#a-full-disk"),
    ("broker_down", "cluster.md#failover"),
    ("broker_unreachable", "recovery.md#the-node-runs-but-something-is-wrong"),
    ("under_replicated", "cluster.md#failover"),
    ("quorum_voter_behind", "cluster.md#failover"),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    Critical,
    Warning,
}

#[derive(Debug)]
struct Problem {
    severity: Severity,
    kind: &'static str,
    title: String,
    cause: String,
}

/// Returns the problems, the critical ones first.
pub fn find(health: &Health<'_>) -> Value {
    let mut problems = of_quorum(health.quorum);
    problems.extend(of_partitions(health));
    for &id in &health.broker_ids {
        problems.extend(of_broker(health, id));
        let dirs = health.dirs.brokers.get(&id).into_iter().flatten().flatten();
        problems.extend(dirs.filter_map(|dir| of_log_dir(id, dir)));
    }
    let place = |problem: &Problem| MANUAL.iter().position(|(kind, _)| *kind == problem.kind);
    problems.sort_by_key(|problem| (problem.severity, place(problem)));
    let rows = problems.iter().map(|problem| {
        json!({
            "severity": if problem.severity == Severity::Critical { "critical" } else { "warning" },
            "kind": problem.kind,
            "title": problem.title,
            "cause": problem.cause,
            "manual": place(problem).map(|at| MANUAL[at].1),
        })
    });
    rows.collect()
}

/// Why a broker did not respond. An error code is a response.
pub fn unreachable(dirs: &LogDirs, id: i32) -> Option<&Failure> {
    dirs.brokers.get(&id)?.as_ref().err().filter(|failure| failure.kafka.is_none())
}

fn of_broker(health: &Health<'_>, id: i32) -> Option<Problem> {
    let (kind, title, cause) = if health.registry.is_unfenced(id) {
        let failure = &unreachable(health.dirs, id)?.message;
        let cause = format!(
            "{failure} It has just stopped, it hangs, or this node cannot reach its advertised address."
        );
        ("broker_unreachable", format!("Broker {id} is unreachable"), cause)
    } else {
        let cause =
            "The controller has fenced it: it has stopped, sends no heartbeats, or is still starting.";
        ("broker_down", format!("Broker {id} is down"), cause.to_owned())
    };
    Some(Problem { severity: Severity::Warning, kind, title, cause })
}

fn of_log_dir(id: i32, dir: &LogDir) -> Option<Problem> {
    const FREE_PERCENT_MIN: i64 = 5;
    const MIB: i64 = 1 << 20;
    const FREE_BYTES_CRITICAL: i64 = 100 * MIB;
    let path = &dir.path;
    if let Some(error) = &dir.error {
        let (title, cause) =
            (format!("A log directory of broker {id} is offline"), format!("{path}: {error}"));
        return Some(Problem { severity: Severity::Critical, kind: "log_dir_offline", title, cause });
    }
    let (total, usable) = (dir.total_bytes?, dir.usable_bytes?);
    (usable < total / 100 * FREE_PERCENT_MIN).then(|| Problem {
        severity: if usable < FREE_BYTES_CRITICAL { Severity::Critical } else { Severity::Warning },
        kind: "disk_full",
        title: format!("A disk of broker {id} is almost full"),
        cause: format!(
            "{path} has {} MiB free of {} MiB. Its replicas take {} MiB.",
            usable / MIB,
            total / MIB,
            dir.size_bytes / MIB
        ),
    })
}

fn of_quorum(quorum: &Result<ResponsePartitionData<'_>, Failure>) -> Vec<Problem> {
    const BEHIND_MS_MAX: i64 = 5_000;
    let quorum = match quorum {
        Ok(quorum) => quorum,
        Err(failure) if failure.kind == Kind::Unavailable => {
            return vec![Problem {
                severity: Severity::Critical,
                kind: "quorum_no_leader",
                title: "No active controller responds".to_owned(),
                cause: "An election is in progress, or a majority of controllers is down or unreachable. Until one leads, no \
                        partition leader is elected and no topic can change."
                    .to_owned(),
            }];
        }
        Err(_) => return Vec::new(),
    };
    let Some(leader) = quorum.current_voters.iter().find(|voter| voter.replica_id == quorum.leader_id) else {
        return Vec::new();
    };
    let behind = quorum.current_voters.iter().filter_map(|voter| {
        let behind_ms = leader.last_caught_up_timestamp.saturating_sub(voter.last_caught_up_timestamp);
        let since = match voter.last_caught_up_timestamp {
            _ if behind_ms <= BEHIND_MS_MAX => return None,
            ..0 => "since the last election".to_owned(),
            _ => format!("for {} s", behind_ms / 1_000),
        };
        Some(Problem {
            severity: Severity::Warning,
            kind: "quorum_voter_behind",
            title: format!("Controller {} is behind", voter.replica_id),
            cause: format!(
                "It has not caught up with the metadata log {since}. It is down, slow or cut off."
            ),
        })
    });
    behind.collect()
}

fn of_partitions(health: &Health<'_>) -> Vec<Problem> {
    let kinds = [
        (
            health.offline,
            Severity::Critical,
            "offline_partitions",
            "without a leader",
            "Reads and writes fail. ",
        ),
        (
            health.under_min_isr,
            Severity::Critical,
            "under_min_isr",
            "under min ISR",
            "Producers with acks=all are rejected. ",
        ),
        (health.under_replicated, Severity::Warning, "under_replicated", "under-replicated", ""),
    ];
    let problems = kinds.into_iter().filter(|(partitions, ..)| !partitions.is_empty());
    let problems = problems.map(|(partitions, severity, kind, state, effect)| {
        let missing: BTreeSet<i32> = partitions
            .iter()
            .flat_map(|(_, partition)| {
                partition
                    .replicas
                    .iter()
                    .filter(|id| partition.leader < 0 || !partition.isr.contains(id))
                    .copied()
            })
            .collect();
        let causes: Vec<String> = missing.into_iter().map(|id| why_missing(health, id)).collect();
        Problem {
            severity,
            kind,
            title: format!("{} {state}", counted(partitions.len(), "partition")),
            cause: format!("{effect}{}", causes.join(" ")),
        }
    });
    problems.collect()
}

fn why_missing(health: &Health<'_>, id: i32) -> String {
    let mut dirs = health.dirs.brokers.get(&id).into_iter().flatten().flatten();
    let why = match () {
        () if !health.registry.is_unfenced(id) => "is down",
        () if unreachable(health.dirs, id).is_some() => "is unreachable",
        () if dirs.any(|dir| dir.error.is_some()) => "has an offline log directory",
        () => "runs, but its replicas are not in sync: it is catching up, slow or out of disk space",
    };
    format!("Broker {id} {why}.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_problem_links_to_a_heading_of_the_manual() {
        for (_, link) in MANUAL {
            let (page, anchor) = link.split_once('#').unwrap();
            let text =
                std::fs::read_to_string(format!("{}/../../docs/{page}", env!("CARGO_MANIFEST_DIR"))).unwrap();
            let mut headings = text.lines().filter_map(|line| line.strip_prefix("## "));
            assert!(
                headings.any(|heading| heading.to_lowercase().replace(',', "").replace(' ', "-") == anchor),
                "{link}"
            );
        }
    }

    #[test]
    fn disk_full_severity_depends_on_free_space() {
        let severity = |usable_mib: i64| {
            let (total_bytes, usable_bytes) = (Some(100_000 << 20), Some(usable_mib << 20));
            let dir = LogDir {
                path: "/data".into(),
                error: None,
                total_bytes,
                usable_bytes,
                size_bytes: 0,
                replica_count: 0,
            };
            of_log_dir(1, &dir).map(|problem| problem.severity)
        };
        assert_eq!(
            [6_000, 4_000, 50].map(severity),
            [None, Some(Severity::Warning), Some(Severity::Critical)]
        );
    }
}
