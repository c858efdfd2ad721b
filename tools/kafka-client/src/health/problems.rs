//! Diagnoses a cluster's problems, each with its cause and a link to the manual. It sends no request.

use super::broker_configs::{MIN_ISR, min_isr_command};
use super::brokers::{Broker, LogDir, State};
use super::partitions::{Degraded, THROTTLED_FOLLOWERS, THROTTLED_LEADERS};
use super::quorum::{Quorum, observer_in_place_of, voters_behind};
use crate::balance::RATES;
use crate::cluster::Partition;
use crate::failure::Exception;
use protocol::ErrorCode;
use std::collections::{BTreeMap, BTreeSet};

/// The kind of each problem and its page of the manual, by file name.
const MANUAL: [(&str, &str); 15] = [
    ("quorum_no_leader", "recovery.md#a-majority-of-controllers-is-lost"),
    ("offline_partitions", "recovery.md#a-partition-has-no-leader"),
    ("under_min_isr", "cluster.md#failover"),
    ("log_dir_offline", "storage.md#a-failed-disk"),
    ("replica_unreadable", "recovery.md#files-were-removed-or-replaced"),
    ("disk_full", "storage.md#a-full-disk"),
    ("certificate_invalid", "security.md#renewing-certificates"),
    ("broker_down", "cluster.md#failover"),
    ("broker_unreachable", "recovery.md#the-node-runs-but-something-is-wrong"),
    ("under_replicated", "cluster.md#failover"),
    ("quorum_voter_behind", "cluster.md#failover"),
    ("min_isr_overridden", "durability.md#by-setting"),
    ("balance_interrupted", "balancing.md#interrupt-continue-or-cancel"),
    ("decommission_unfinished", "balancing.md#decommission-a-broker"),
    ("stale_cordon", "balancing.md#decommission-a-broker"),
];

/// For a broker that a hole waits for. A replacement in one step would wait for it too.
pub const WAY_OUT: &str =
    "Start it, or first reassign the partition to its in-sync replicas alone, and then add replicas";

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
    problems.extend(brokers.keys().filter_map(|&id| of_awaited(id, brokers, degraded)));
    problems.extend(of_min_isr(brokers));
    problems.sort_by_key(|problem| (problem.severity, problem.rank()));
    problems
}

/// The problems of one broker and of its log directories.
#[must_use]
pub fn of_broker(id: i32, broker: &Broker) -> Vec<Problem> {
    let of_dirs = broker.dirs.iter().flatten().filter_map(|dir| of_log_dir(id, dir));
    let of_tls = (!broker.invalid_certificates.is_empty()).then(|| Problem {
        severity: Severity::Critical,
        kind: "certificate_invalid",
        title: format!("Peers reject a certificate of broker {id}"),
        cause: broker.invalid_certificates.clone(),
    });
    of_state(id, broker).into_iter().chain(of_dirs).chain(of_replicas(id, broker)).chain(of_tls).collect()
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
    /// The page of the manual.
    #[must_use]
    pub fn manual(&self) -> Option<&'static str> {
        self.rank().map(|at| MANUAL[at].1)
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

/// Readers wait at a hole until every replica of its partition has responded.
fn of_awaited(id: i32, brokers: &BTreeMap<i32, Broker>, degraded: &Degraded<'_>) -> Option<Problem> {
    let dirs = |id: &i32| brokers[id].dirs.iter().flatten();
    let is_away = brokers[&id].state != State::Up || dirs(&id).any(|dir| dir.error.is_some());
    let holes = brokers.keys().filter(|_| is_away).flat_map(dirs).flat_map(|dir| &dir.holes);
    let holes = BTreeSet::from_iter(holes.map(|(topic, index, _)| (topic.as_str(), *index)));
    let mut assigned = degraded.under_replicated.iter().filter(|(_, it)| it.replicas.contains(&id));
    let (topic, Partition { index, .. }) = assigned.find(|it| holes.contains(&(it.0, it.1.index)))?;
    let title = format!("Readers at a hole may wait for broker {id}");
    let cause = format!("It may have the only copy of the records that {topic}-{index} lacks. {WAY_OUT}.");
    Some(Problem { severity: Severity::Critical, kind: "replica_unreadable", title, cause })
}

fn of_log_dir(id: i32, dir: &LogDir) -> Option<Problem> {
    const FREE_PERCENT_MIN: i64 = 5;
    const MIB: i64 = 1 << 20;
    const FREE_BYTES_CRITICAL: i64 = 100 * MIB;
    let path = &dir.path;
    if let Some(error) = &dir.error {
        let title = format!("A log directory of broker {id} is offline");
        let cause = format!("{path}: {error}");
        return Some(Problem { severity: Severity::Critical, kind: "log_dir_offline", title, cause });
    }
    let total = dir.total_bytes?;
    let usable = dir.usable_bytes?;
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
        Err(exception) if exception.is(ErrorCode::RequestTimedOut) => {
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
        let id = voter.replica_id;
        let (title, cause) = match observer_in_place_of(quorum, voter) {
            Some(observer) => (
                format!("Controller {id} has no vote"),
                format!(
                    "It has the new directory id {}, as after a change of disk, and so is only an observer. Run \
                     `corelog metadata-quorum remove-controller --controller-id {id} --controller-directory-id {}`, \
                     and then `add-controller` with its config file.",
                    observer.replica_directory_id, voter.replica_directory_id
                ),
            ),
            None => (
                format!("Controller {id} is behind"),
                format!("It has not caught up with the metadata log {since}. It is down, slow or cut off."),
            ),
        };
        Problem { severity: Severity::Warning, kind: "quorum_voter_behind", title, cause }
    });
    behind.collect()
}

fn of_min_isr(brokers: &BTreeMap<i32, Broker>) -> Option<Problem> {
    let values =
        |(id, broker): (&i32, &Broker)| Some((*id, broker.configs.min_isr?, broker.configs.min_isr_in_file?));
    let lowered: Vec<_> =
        brokers.iter().filter_map(values).filter(|(_, enforced, file)| enforced < file).collect();
    let wanted = lowered.iter().map(|(.., file)| *file).max()?;
    let facts =
        lowered.iter().map(|(id, enforced, file)| format!("Broker {id} enforces {enforced}, not {file}."));
    let remedy = if lowered.iter().all(|(id, ..)| brokers[id].configs.has_cluster_min_isr) {
        format!(
            "The cluster's default wins. It was set by an operator, or by ELR from the controller's file. \
             Raise it with {}",
            min_isr_command(wanted)
        )
    } else {
        "A dynamic config wins. Delete or raise it with `corelog configs`".to_owned()
    };
    Some(Problem {
        severity: Severity::Warning,
        kind: "min_isr_overridden",
        title: format!("{MIN_ISR} is lower than in server.properties"),
        cause: format!("{} {remedy}, or lower the value in the files.", Vec::from_iter(facts).join(" ")),
    })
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
        // Each missing replica, with the leaders that it lags behind.
        let mut missing = BTreeMap::<i32, BTreeSet<i32>>::new();
        for (_, it) in partitions.iter() {
            for id in it.replicas.iter().filter(|id| it.leader < 0 || !it.isr.contains(id)) {
                missing.entry(*id).or_default().insert(it.leader);
            }
        }
        let plural = if partitions.len() == 1 { "" } else { "s" };
        let known: BTreeMap<i32, Option<String>> = missing
            .keys()
            .filter_map(|&id| Some((id, why_missing(brokers.get(&id)?, &throttles(id, degraded, brokers)))))
            .collect();
        let is_unexplained = |id: &i32| known.get(id) == Some(&None) && missing[id].len() == 1;
        let is_alone = |it: &Partition| {
            it.isr == [it.leader] && it.replicas.iter().any(|id| *id != it.leader && is_unexplained(id))
        };
        let leaders = BTreeSet::from_iter(partitions.iter().filter(|it| is_alone(it.1)).map(|it| it.1.leader));
        let of_leaders = leaders.iter().map(|id| {
            format!("No follower keeps up with leader {id}: check its network, and that other brokers can reach it.")
        });
        let lagging = "runs, but its replicas are not in sync: it is stopping, catching up, slow or out of disk space";
        let of_followers =
            known.iter().map(|(id, why)| format!("Broker {id} {}.", why.as_deref().unwrap_or(lagging)));
        let causes = Vec::from_iter(of_leaders.chain(of_followers));
        Problem {
            severity,
            kind,
            title: format!("{} partition{plural} {state}", partitions.len()),
            cause: format!("{effect}{}", causes.join(" ")),
        }
    });
    problems.collect()
}

/// The rates that apply to the replicas of this broker that are not in sync, on it or on their leaders.
fn throttles(id: i32, degraded: &Degraded<'_>, brokers: &BTreeMap<i32, Broker>) -> Vec<String> {
    let [leader_rate, follower_rate, _] = RATES;
    let mut found = BTreeSet::new();
    let is_behind = |partition: &Partition| partition.replicas.contains(&id) && !partition.isr.contains(&id);
    for (topic, partition) in degraded.under_replicated.iter().filter(|(_, it)| is_behind(it)) {
        for (list, key, owner) in
            [(THROTTLED_LEADERS, leader_rate, partition.leader), (THROTTLED_FOLLOWERS, follower_rate, id)]
        {
            let throttle =
                brokers.get(&owner).and_then(|it| it.configs.throttles.iter().find(|it| it.key == key));
            let throttle = throttle.filter(|_| degraded.is_throttled(list, topic, partition.index, owner));
            found.extend(throttle.map(|it| format!("{it} on broker {owner}")));
        }
    }
    found.into_iter().collect()
}

/// `None` if nothing is known to be wrong with the broker.
fn why_missing(broker: &Broker, throttles: &[String]) -> Option<String> {
    let why = match broker.state {
        State::Fenced => "is down",
        State::Unreachable(_) => "is unreachable",
        State::Up if broker.dirs.iter().flatten().any(|dir| dir.error.is_some()) => {
            "has an offline log directory"
        }
        State::Up if unreadable(broker).next().is_some() => "cannot read some of its replicas",
        State::Up if !throttles.is_empty() => &format!(
            "runs, but catches up under a throttle: {}. If a reassignment has left it, remove it with \
             `corelog reassign-partitions --verify` or `corelog configs`",
            throttles.join(", ")
        ),
        State::Up => return None,
    };
    Some(why.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::broker_configs::{BrokerConfigs, Throttle};
    use protocol::client::describe_quorum::ReplicaState;

    #[test]
    fn a_voter_that_fetches_under_a_new_directory_id_has_no_vote() {
        let replica = |replica_id, directory: u8, time| ReplicaState {
            replica_id,
            replica_directory_id: protocol::Uuid([directory; 16]),
            last_fetch_timestamp: time,
            last_caught_up_timestamp: time,
            ..ReplicaState::default()
        };
        let problem = |observer| {
            let current_voters = vec![replica(1, 1, 60_000), replica(3, 3, 20_000)];
            let quorum =
                Quorum { leader_id: 1, current_voters, observers: vec![observer], ..Quorum::default() };
            of_quorum(&Ok(quorum)).remove(0)
        };
        let replaced = problem(replica(3, 4, 60_000));
        assert_eq!(replaced.title, "Controller 3 has no vote");
        let remove = format!("--controller-id 3 --controller-directory-id {}`", protocol::Uuid([3; 16]));
        assert!(
            replaced.cause.contains(&remove) && replaced.cause.contains("add-controller"),
            "{replaced:?}"
        );
        for other in [replica(4, 4, 60_000), replica(3, 4, 10_000)] {
            assert_eq!(problem(other).title, "Controller 3 is behind");
        }
    }

    #[test]
    fn a_throttle_is_blamed_only_if_it_applies_to_the_replica_that_is_behind() {
        let broker = |key| {
            let throttles = vec![Throttle { key, rate: Some(9), is_own: true }];
            Broker {
                state: State::Up,
                configs: BrokerConfigs { throttles, ..Default::default() },
                ..Broker::default()
            }
        };
        let brokers = [(1, broker(RATES[0])), (2, broker(RATES[1]))].into();
        let partition = Partition {
            index: 0,
            error_code: 0,
            leader: 1,
            leader_epoch: 0,
            replicas: vec![1, 2],
            isr: vec![1],
        };
        for (key, list, expected) in [
            (THROTTLED_LEADERS, "0:1", "throttle: leader.replication.throttled.rate=9 on broker 1."),
            (THROTTLED_FOLLOWERS, "*", "throttle: follower.replication.throttled.rate=9 on broker 2."),
            (THROTTLED_FOLLOWERS, "0:1,1:2", "slow or out of disk space"),
        ] {
            let mut degraded = Degraded::find(&[]);
            degraded.under_replicated.push(("t", &partition));
            degraded.configs.insert("t".into(), [(key.to_owned(), list.to_owned())].into());
            let cause = of_partitions(&degraded, &brokers).remove(0).cause;
            assert!(cause.contains(expected), "{cause}");
        }
    }

    #[test]
    fn leader_is_named_if_none_of_its_running_followers_is_in_sync() {
        let is_named = |isr: &[i32], fenced: &[i32]| {
            let state = |id| if fenced.contains(&id) { State::Fenced } else { State::Up };
            let brokers = [1, 2, 3].map(|id| (id, Broker { state: state(id), ..Broker::default() })).into();
            let replicas = vec![1, 2, 3];
            let isr = isr.to_vec();
            let partition = Partition { index: 0, error_code: 0, leader: 1, leader_epoch: 0, replicas, isr };
            let mut degraded = Degraded::find(&[]);
            degraded.under_replicated.push(("t", &partition));
            of_partitions(&degraded, &brokers).remove(0).cause.contains("leader 1: check its network")
        };
        assert!(is_named(&[1], &[]) && is_named(&[1], &[3]));
        assert!(!is_named(&[1, 2], &[]) && !is_named(&[1], &[2, 3]));
    }

    #[test]
    fn a_stopped_broker_is_named_for_the_holes_of_its_own_partitions() {
        let partition = |index, replicas: &[i32]| Partition {
            index,
            error_code: 0,
            leader: 1,
            leader_epoch: 0,
            replicas: replicas.to_vec(),
            isr: vec![1],
        };
        let partitions = [partition(0, &[1, 2, 3]), partition(1, &[1, 4]), partition(2, &[1, 3])];
        let mut degraded = Degraded::find(&[]);
        degraded.under_replicated.extend(partitions.iter().map(|it| ("t", it)));
        let dir = LogDir { holes: vec![("t".into(), 0, 7)], ..LogDir::default() };
        let up = |dirs| Broker { state: State::Up, dirs, ..Broker::default() };
        let brokers =
            [(1, up(Some(vec![dir]))), (2, up(None)), (3, Broker::default()), (4, Broker::default())].into();
        let named = Vec::from_iter((1..=4).filter_map(|id| of_awaited(id, &brokers, &degraded)));
        let [Problem { title, cause, .. }] = &named[..] else { panic!("{named:?}") };
        assert_eq!(title, "Readers at a hole may wait for broker 3");
        assert!(cause.contains("t-0 lacks. Start it, or first reassign"), "{cause}");
    }

    #[test]
    fn no_leader_is_named_for_a_follower_that_lags_behind_several() {
        let brokers = [1, 2, 3].map(|id| (id, Broker { state: State::Up, ..Broker::default() })).into();
        let partitions = [1, 2].map(|leader| {
            let replicas = vec![leader, 3];
            let isr = vec![leader];
            Partition { index: leader, error_code: 0, leader, leader_epoch: 0, replicas, isr }
        });
        let mut degraded = Degraded::find(&[]);
        degraded.under_replicated.extend(partitions.iter().map(|it| ("t", it)));
        let cause = of_partitions(&degraded, &brokers).remove(0).cause;
        assert!(cause.starts_with("Broker 3 runs"), "{cause}");
    }

    #[test]
    fn disk_full_severity_depends_on_free_space() {
        let severity = |usable_mib: i64| {
            let total_bytes = Some(100_000 << 20);
            let usable_bytes = Some(usable_mib << 20);
            let dir = LogDir { total_bytes, usable_bytes, ..LogDir::default() };
            of_log_dir(1, &dir).map(|problem| problem.severity)
        };
        assert_eq!(
            [6_000, 4_000, 50].map(severity),
            [None, Some(Severity::Warning), Some(Severity::Critical)]
        );
    }
}
