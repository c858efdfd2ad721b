//! Diagnoses a cluster's problems, each with its cause and a link to the manual. It sends no request.

use super::brokers::{Broker, LogDir, State};
use super::partitions::Degraded;
use super::quorum::{Quorum, voters_behind};
use crate::failure::Exception;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The kind of each problem and its page of the manual.
const MANUAL: [(&str, &str); 13] = [
    ("quorum_no_leader", "recovery.md#a-majority-of-controllers-is-lost"),
    ("offline_partitions", "recovery.md#a-partition-has-no-leader"),
    ("under_min_isr", "cluster.md#failover"),
    ("log_dir_offline", "storage.md#a-failed-disk"),
    ("replica_unreadable", "recovery.md#files-were-removed-or-replaced"),
    ("disk_full", "storage.md#a-full-disk"),
    ("broker_down", "cluster.md#failover"),
    ("broker_unreachable", "recovery.md#the-node-runs-but-something-is-wrong"),
    ("under_replicated", "cluster.md#failover"),
    ("quorum_voter_behind", "cluster.md#failover"),
    ("balance_interrupted", "balancing.md#interrupt-continue-or-cancel"),
    ("decommission_unfinished", "balancing.md#decommission-a-broker"),
    ("stale_cordon", "balancing.md#decommission-a-broker"),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    Critical,
    Warning,
}

#[derive(Debug)]
pub struct Problem {
    pub severity: Severity,
    pub kind: &'static str,
    pub title: String,
    pub cause: String,
}

/// Returns the problems, the critical ones first.
#[must_use]
pub fn find(
    brokers: &BTreeMap<i32, Broker>,
    quorum: &Result<Quorum, Exception>,
    degraded: &Degraded<'_>,
) -> Vec<Problem> {
    let mut problems = of_quorum(quorum);
    problems.extend(of_partitions(degraded, brokers));
    problems.extend(brokers.iter().flat_map(|(&id, broker)| of_broker(id, broker)));
    problems.sort_by_key(|problem| (problem.severity, problem.rank()));
    problems
}

/// The problems of one broker and of its log directories.
#[must_use]
pub fn of_broker(id: i32, broker: &Broker) -> Vec<Problem> {
    let of_dirs = broker.dirs.iter().flatten().filter_map(|dir| of_log_dir(id, dir));
    of_state(id, broker).into_iter().chain(of_dirs).chain(of_replicas(id, broker)).collect()
}

impl Severity {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Critical => "critical",
            Self::Warning => "warning",
        }
    }
}

impl Problem {
    #[must_use]
    pub fn to_json(&self) -> Value {
        json!({
            "severity": self.severity.name(),
            "kind": self.kind,
            "title": self.title,
            "cause": self.cause,
            "manual": self.rank().map(|at| MANUAL[at].1),
        })
    }

    fn rank(&self) -> Option<usize> {
        MANUAL.iter().position(|(kind, _)| *kind == self.kind)
    }
}

fn of_state(id: i32, broker: &Broker) -> Option<Problem> {
    let (kind, state, cause) = match &broker.state {
        State::Up => return None,
        State::Unreachable(why) => {
            let causes = "It has just stopped, it hangs, or its advertised address is unreachable from here.";
            ("broker_unreachable", "unreachable", format!("{why} {causes}"))
        }
        State::Fenced => {
            let cause =
                "The controller has fenced it: it has stopped, sends no heartbeats, or is still starting.";
            ("broker_down", "down", cause.to_owned())
        }
    };
    Some(Problem { severity: Severity::Warning, kind, title: format!("Broker {id} is {state}"), cause })
}

fn unreadable(broker: &Broker) -> impl Iterator<Item = &str> {
    broker.dirs.iter().flatten().flat_map(|dir| &dir.unreadable).map(String::as_str)
}

fn of_replicas(id: i32, broker: &Broker) -> Option<Problem> {
    const NAMED_COUNT_MAX: usize = 10;
    let count = unreadable(broker).count();
    let mut cause = unreadable(broker).take(NAMED_COUNT_MAX).collect::<Vec<_>>().join(" ");
    if count > NAMED_COUNT_MAX {
        cause += " The broker's log names the others.";
    }
    let title = format!("Broker {id} cannot read {count} replica{}", if count == 1 { "" } else { "s" });
    (count > 0).then_some(Problem { severity: Severity::Critical, kind: "replica_unreadable", title, cause })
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

fn of_quorum(quorum: &Result<Quorum, Exception>) -> Vec<Problem> {
    let quorum = match quorum {
        Ok(quorum) => quorum,
        Err(exception) if exception.is("Timeout") => {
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
    let behind = voters_behind(quorum).into_iter().flatten().map(|(voter, behind_ms)| {
        let since = match voter.last_caught_up_timestamp {
            ..0 => "since the last election".to_owned(),
            _ => format!("for {} s", behind_ms / 1_000),
        };
        Problem {
            severity: Severity::Warning,
            kind: "quorum_voter_behind",
            title: format!("Controller {} is behind", voter.replica_id),
            cause: format!(
                "It has not caught up with the metadata log {since}. It is down, slow or cut off."
            ),
        }
    });
    behind.collect()
}

fn of_partitions(degraded: &Degraded<'_>, brokers: &BTreeMap<i32, Broker>) -> Vec<Problem> {
    let kinds = [
        (
            &degraded.offline,
            Severity::Critical,
            "offline_partitions",
            "without a leader",
            "Reads and writes fail. ",
        ),
        (
            &degraded.under_min_isr,
            Severity::Critical,
            "under_min_isr",
            "under min ISR",
            "Producers with acks=all are rejected. ",
        ),
        (&degraded.under_replicated, Severity::Warning, "under_replicated", "under-replicated", ""),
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
        let plural = if partitions.len() == 1 { "" } else { "s" };
        let causes: Vec<String> =
            missing.into_iter().filter_map(|id| Some(why_missing(id, brokers.get(&id)?))).collect();
        Problem {
            severity,
            kind,
            title: format!("{} partition{plural} {state}", partitions.len()),
            cause: format!("{effect}{}", causes.join(" ")),
        }
    });
    problems.collect()
}

fn why_missing(id: i32, broker: &Broker) -> String {
    let why = match broker.state {
        State::Fenced => "is down",
        State::Unreachable(_) => "is unreachable",
        State::Up if broker.dirs.iter().flatten().any(|dir| dir.error.is_some()) => {
            "has an offline log directory"
        }
        State::Up if unreadable(broker).next().is_some() => "cannot read some of its replicas",
        State::Up => "runs, but its replicas are not in sync: it is catching up, slow or out of disk space",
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
            let dir = LogDir { total_bytes, usable_bytes, ..LogDir::default() };
            of_log_dir(1, &dir).map(|problem| problem.severity)
        };
        assert_eq!(
            [6_000, 4_000, 50].map(severity),
            [None, Some(Severity::Warning), Some(Severity::Critical)]
        );
    }
}
