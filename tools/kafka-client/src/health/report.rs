//! What `cluster status --json` prints.
//!
//! Invariant: scripts read these keys, so each stays, and is `null` where its value is unknown. Offsets are
//! strings, because they can exceed the integers of JavaScript.

use super::partitions::Partitions;
use super::software::{self, ByNode};
use super::{balancing, brokers, problems, quorum, status};
use crate::admin::offsets::PartitionName;
use crate::{cluster, strays};
use protocol::client::describe_quorum::ReplicaState;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

const SAMPLE_COUNT_MAX: usize = 50;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Status<'a> {
    health: &'a str,
    cluster_id: &'a str,
    problems: Vec<Problem<'a>>,
    unknown: &'a BTreeSet<String>,
    brokers: Vec<Broker<'a>>,
    quorum: Option<Quorum<'a>>,
    topic_count: usize,
    partition_count: usize,
    offline: &'a Sample,
    under_min_isr: &'a Sample,
    under_replicated: &'a Sample,
    moves: Vec<Move<'a>>,
    balancing: Option<Balancing<'a>>,
    broker_throttles: Vec<Throttle>,
    strays: Vec<Strays>,
}

#[derive(Serialize)]
pub struct Problem<'a> {
    severity: &'static str,
    kind: &'static str,
    title: &'a str,
    cause: &'a str,
    manual: Option<&'static str>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Broker<'a> {
    id: i32,
    host: Option<&'a str>,
    port: Option<i32>,
    rack: Option<&'a str>,
    state: &'static str,
    leader_count: usize,
    replica_count: usize,
    log_dirs: Option<Vec<LogDir<'a>>>,
    #[serde(flatten)]
    software: Software<'a>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct LogDir<'a> {
    path: &'a str,
    error: Option<&'a str>,
    cordoned: bool,
    total_bytes: Option<i64>,
    usable_bytes: Option<i64>,
    size_bytes: i64,
    replica_count: usize,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Software<'a> {
    software: Option<&'static str>,
    corelog_version: Option<&'a str>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Quorum<'a> {
    leader_id: Option<i32>,
    leader_epoch: i32,
    high_watermark: String,
    /// The voters first.
    replicas: Vec<QuorumReplica<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct QuorumReplica<'a> {
    id: i32,
    role: Role,
    log_end_offset: String,
    lag: i64,
    last_fetch_ms: Option<i64>,
    last_caught_up_ms: Option<i64>,
    #[serde(flatten)]
    software: Software<'a>,
}

#[derive(Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Role {
    Leader,
    Follower,
    Observer,
}

/// A count of partitions, and the first of them.
#[derive(Debug, Default, Serialize)]
pub struct Sample {
    count: usize,
    partitions: Vec<Partition>,
}

#[derive(Debug, Serialize)]
pub struct Partition {
    topic: String,
    partition: i32,
    leader: Option<i32>,
    replicas: Vec<i32>,
    isr: Vec<i32>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Move<'a> {
    topic: &'a str,
    partition: i32,
    replicas: &'a [i32],
    adding: &'a [i32],
    removing: &'a [i32],
    copied_bytes: i64,
    total_bytes: i64,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Balancing<'a> {
    run: &'static str,
    drivers: Vec<&'a String>,
    recorded_move_count: usize,
    throttle_rates: BTreeMap<&'static str, u64>,
    throttled_topics: BTreeSet<&'a str>,
    decommissioning: &'a BTreeSet<i32>,
}

#[derive(Serialize)]
struct Throttle {
    broker: i32,
    key: &'static str,
    rate: Option<u64>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Strays {
    broker: i32,
    count: usize,
    size_bytes: u64,
}

impl<'a> Status<'a> {
    #[must_use]
    pub fn new(status: &'a status::Status, health: &'a str) -> Self {
        let [offline, under_min_isr, under_replicated] = &status.samples;
        let brokers = status.brokers.iter().map(|(&id, broker)| Broker::new(id, broker, &status.software));
        let throttles =
            status.broker_throttles().map(|(broker, it)| Throttle { broker, key: it.key, rate: it.rate });
        let strays = status.strays.iter().map(|(&broker, found)| Strays {
            broker,
            count: found.len(),
            size_bytes: strays::size_bytes(found),
        });
        Self {
            health,
            cluster_id: &status.cluster_id,
            problems: status.problems.iter().map(Problem::new).collect(),
            unknown: &status.unknown,
            brokers: brokers.collect(),
            quorum: status.quorum.as_ref().map(|quorum| Quorum::new(quorum, &status.software)),
            topic_count: status.topic_count,
            partition_count: status.partition_count,
            offline,
            under_min_isr,
            under_replicated,
            moves: status.moves.iter().map(|(name, moving)| Move::new(name, moving)).collect(),
            balancing: status.balancing.as_ref().map(Balancing::new),
            broker_throttles: throttles.collect(),
            strays: strays.collect(),
        }
    }
}

impl<'a> Problem<'a> {
    #[must_use]
    pub fn new(problem: &'a problems::Problem) -> Self {
        Self {
            severity: problem.severity.name(),
            kind: problem.kind,
            title: &problem.title,
            cause: &problem.cause,
            manual: problem.manual(),
        }
    }
}

impl<'a> Broker<'a> {
    #[must_use]
    pub fn new(id: i32, broker: &'a brokers::Broker, software: &'a ByNode) -> Self {
        let registration = broker.registration.as_ref();
        Self {
            id,
            host: registration.map(|it| &*it.host),
            port: registration.map(|it| it.port),
            rack: registration.and_then(|it| it.rack.as_deref()),
            state: broker.state.name(),
            leader_count: broker.leader_count,
            replica_count: broker.replica_count,
            log_dirs: broker.dirs.as_ref().map(|dirs| dirs.iter().map(LogDir::new).collect()),
            software: Software::new(software.get(&id)),
        }
    }
}

impl<'a> LogDir<'a> {
    fn new(dir: &'a brokers::LogDir) -> Self {
        Self {
            path: &dir.path,
            error: dir.error.as_deref(),
            cordoned: dir.is_cordoned,
            total_bytes: dir.total_bytes,
            usable_bytes: dir.usable_bytes,
            size_bytes: dir.size_bytes,
            replica_count: dir.replica_count,
        }
    }
}

impl<'a> Software<'a> {
    fn new(known: Option<&'a software::Software>) -> Self {
        match known {
            Some(software::Software::Corelog(version)) => {
                Self { software: Some("corelog"), corelog_version: Some(version) }
            }
            Some(software::Software::Kafka) => Self { software: Some("kafka"), corelog_version: None },
            None => Self { software: None, corelog_version: None },
        }
    }
}

impl<'a> Quorum<'a> {
    #[must_use]
    pub fn new(quorum: &quorum::Quorum, software: &'a ByNode) -> Self {
        let known = |number: i64| (number >= 0).then_some(number);
        let end = quorum.current_voters.iter().map(|voter| voter.log_end_offset).max().unwrap_or(0);
        let row = |replica: &ReplicaState, role: Role| QuorumReplica {
            id: replica.replica_id,
            role,
            log_end_offset: replica.log_end_offset.to_string(),
            lag: end.saturating_sub(replica.log_end_offset.max(0)).max(0),
            last_fetch_ms: known(replica.last_fetch_timestamp),
            last_caught_up_ms: known(replica.last_caught_up_timestamp),
            software: Software::new(software.get(&replica.replica_id)),
        };
        let role = |voter: &ReplicaState| {
            if voter.replica_id == quorum.leader_id { Role::Leader } else { Role::Follower }
        };
        let voters = quorum.current_voters.iter().map(|voter| row(voter, role(voter)));
        let observers = quorum.observers.iter().map(|observer| row(observer, Role::Observer));
        let mut replicas = Vec::from_iter(voters.chain(observers));
        replicas.sort_by_key(|replica| (replica.role == Role::Observer, replica.id));
        Self {
            leader_id: (quorum.leader_id >= 0).then_some(quorum.leader_id),
            leader_epoch: quorum.leader_epoch,
            high_watermark: quorum.high_watermark.to_string(),
            replicas,
        }
    }
}

impl Sample {
    #[must_use]
    pub fn new(partitions: &Partitions<'_>) -> Self {
        let first = partitions.iter().take(SAMPLE_COUNT_MAX);
        Self {
            count: partitions.len(),
            partitions: first.map(|(topic, partition)| Partition::new(topic, partition)).collect(),
        }
    }
}

impl Partition {
    #[must_use]
    pub fn new(topic: &str, partition: &cluster::Partition) -> Self {
        Self {
            topic: topic.to_owned(),
            partition: partition.index,
            leader: (partition.leader >= 0).then_some(partition.leader),
            replicas: partition.replicas.clone(),
            isr: partition.isr.clone(),
        }
    }
}

impl<'a> Move<'a> {
    fn new((topic, partition): &'a PartitionName, moving: &'a status::Move) -> Self {
        Self {
            topic,
            partition: *partition,
            replicas: &moving.reassignment.replicas,
            adding: &moving.reassignment.adding,
            removing: &moving.reassignment.removing,
            copied_bytes: moving.copied_bytes,
            total_bytes: moving.total_bytes(),
        }
    }
}

impl<'a> Balancing<'a> {
    fn new(balancing: &'a balancing::Balancing) -> Self {
        Self {
            run: balancing.run().name(),
            drivers: balancing.record.drivers.keys().collect(),
            recorded_move_count: balancing.record.moves.len(),
            throttle_rates: balancing.rates().collect(),
            throttled_topics: balancing.throttled_topics(),
            decommissioning: &balancing.record.leaving,
        }
    }
}
