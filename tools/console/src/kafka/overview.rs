//! The state of the whole cluster: brokers, disks, the quorum and the partitions that lack replicas.

use super::brokers::{Brokers, TIMEOUT};
use super::context::{Context, is_internal};
use super::log_dirs::LogDirs;
use super::page::{Page, known};
use super::warnings::Warnings;
use crate::api::lists::{self, Int64, Warning};
use crate::api::overview::{
    self as api, BrokerState, BrokerSummary, LatencyBudget, NodeSoftware, Overview, PartitionReplicas,
};
use crate::api::overview::{PartitionSample, PartitionState, QuorumReplica, QuorumRole, UnhealthyPartition};
use crate::api::problems::{Problem, Produces, Severity};
use crate::call::{Call, Failure, Kind};
use crate::{NodeProblems, merge_slow_problems};
use kafka_client::cluster::{Cluster, Partition, Route};
use kafka_client::health::broker_configs::BrokerConfigs;
use kafka_client::health::brokers::{self, Broker, State};
use kafka_client::health::partitions::{Degraded, Partitions};
use kafka_client::health::software::{ByNode, Software};
use kafka_client::health::{problems, quorum};
use protocol::ErrorCode;
use protocol::enums::AclOperation;
use std::collections::{BTreeMap, BTreeSet};

const SAMPLE_COUNT_MAX: usize = 50;

pub fn get(call: &Call, context: &mut Context<'_>) -> Result<Overview, Failure> {
    let connections = context.brokers()?;
    let topics = context.topics()?;
    let mut warnings = Warnings::default();
    let mut voters = Vec::new();
    let quorum = with_short_timeout(context.cluster(), |it| quorum::load_with_voters(it, &mut voters));
    let dirs = context.log_dirs(&connections)?;
    dirs.warn("Disk figures", &mut warnings);
    let mut degraded = Degraded::find(&topics.0);
    let min_isr_errors = degraded.load_under_min_isr(context.cluster());
    let is_min_isr_known = min_isr_errors.is_empty();
    for exception in min_isr_errors {
        warnings.add("min.insync.replicas of some topics is unknown", &exception.into());
    }
    if quorum.is_ok() && !degraded.under_replicated.is_empty() {
        let moves = with_short_timeout(context.cluster(), |it| it.reassignments_at(Route::Any, None));
        degraded.ignore_adding_replicas(&moves.unwrap_or_default());
    }
    let mut brokers = with_log_dirs(brokers::list(&connections.registry, &topics.0), &dirs);
    if connections.registry.allows(AclOperation::DescribeConfigs) {
        load_configs(&mut brokers, &connections, &mut warnings);
    }
    let problems = problems::find(&brokers, &quorum, &degraded);
    let is_current = !quorum.as_ref().is_err_and(|exception| exception.is(ErrorCode::RequestTimedOut));
    let quorum = warnings
        .ok("The quorum is unknown, and leaders are shown as last known", quorum.map_err(Failure::from));
    let page = Page::of(call)?;
    let software = context.software(&connections, &voters)?;
    let row = |(id, broker): (&i32, &Broker)| api::Broker {
        summary: summary(*id, broker, &software),
        error: dirs.brokers.get(id).and_then(|dirs| dirs.as_ref().err()).map(Warning::from),
    };
    Ok(Overview {
        cluster_id: connections.registry.cluster_id.clone(),
        problems: problems.into_iter().map(Problem::from).collect(),
        has_pending_nodes: None,
        brokers: brokers.iter().map(row).collect(),
        quorum: quorum.map(|quorum| quorum_of(&quorum, &software)),
        topic_count: topics.0.len(),
        partition_count: topics.partitions().count(),
        offline: sample(&degraded.offline, is_current),
        under_min_isr: sample(&degraded.under_min_isr, is_current && is_min_isr_known),
        under_replicated: sample(&degraded.under_replicated, is_current),
        unhealthy: unhealthy(&degraded, &page),
        latency_budget: None,
        warnings: warnings.list(),
    })
}

fn sample(partitions: &Partitions<'_>, is_count_known: bool) -> PartitionSample {
    let first = partitions.iter().take(SAMPLE_COUNT_MAX);
    PartitionSample {
        count: is_count_known.then_some(partitions.len()),
        partitions: first.map(|(topic, partition)| replicas_of(topic, partition)).collect(),
    }
}

/// Each partition once, with its worst state. The users' topics come first.
fn unhealthy(degraded: &Degraded<'_>, page: &Page) -> lists::Page<UnhealthyPartition> {
    let Degraded { offline, under_min_isr, under_replicated, .. } = degraded;
    let lists = [
        (PartitionState::Offline, offline),
        (PartitionState::UnderMinIsr, under_min_isr),
        (PartitionState::UnderReplicated, under_replicated),
    ];
    let mut rows = Vec::new();
    let mut seen = BTreeSet::new();
    for (state, list) in lists {
        rows.extend(list.iter().filter(|(topic, it)| seen.insert((*topic, it.index))).map(|it| (state, it)));
    }
    rows.sort_by_key(|(_, (topic, _))| is_internal(topic));
    page.rows(rows, |(state, (topic, partition))| UnhealthyPartition {
        partition: replicas_of(topic, partition),
        state,
    })
}

fn replicas_of(topic: &str, partition: &Partition) -> PartitionReplicas {
    PartitionReplicas {
        topic: topic.to_owned(),
        partition: partition.index,
        leader: known(partition.leader),
        replicas: partition.replicas.clone(),
        isr: partition.isr.clone(),
    }
}

/// Adds the problems and the late Produces that the nodes' metrics show to a response of [`get`].
pub fn add_node_problems(overview: &mut Overview, nodes: Result<Vec<NodeProblems>, Failure>) {
    // The warning about the quorum already names the missing permission.
    if nodes.as_ref().is_err_and(|failure| failure.kind == Kind::Denied) {
        return;
    }
    let mut problems = Vec::new();
    let mut produces = BTreeMap::new();
    let mut warnings = Warnings::default();
    for (id, result) in warnings.ok("The problems of this node are unknown", nodes).unwrap_or_default() {
        let mut brokers = overview.brokers.iter().map(|it| &it.summary);
        let is_reported_down = brokers.any(|it| it.id == id && it.state != BrokerState::Up);
        match result {
            Some(Ok(node)) => {
                problems.extend(node.problems);
                produces.extend(node.produces.map(|it| (id, it)));
            }
            _ if is_reported_down => {}
            None => overview.has_pending_nodes = Some(true),
            Some(Err(failure)) => warnings.add(&format!("The problems of node {id} are unknown"), &failure),
        }
    }
    overview.problems.extend(merge_slow_problems(problems));
    overview.problems.sort_by_key(|problem| problem.severity != Severity::Critical);
    overview.warnings.extend(warnings.list());
    overview.latency_budget = latency_budget(overview.brokers.iter().map(|it| it.summary.id), &produces);
}

/// `by_node` may also have controllers, whose budget does not matter.
fn latency_budget(
    brokers: impl Iterator<Item = i32>,
    by_node: &BTreeMap<i32, Produces>,
) -> Option<LatencyBudget> {
    let (counted, missing_brokers): (Vec<i32>, Vec<i32>) = brokers.partition(|id| by_node.contains_key(id));
    let all = || counted.iter().map(|id| by_node[id]);
    let budget_ms = all().next()?.budget_ms;
    Some(LatencyBudget {
        budget_ms: all().all(|it| it.budget_ms == budget_ms).then_some(budget_ms),
        count: all().map(|it| it.count).fold(0, u64::saturating_add),
        late_count: all().map(|it| it.late_count).fold(0, u64::saturating_add),
        missing_brokers,
    })
}

pub fn with_log_dirs(mut brokers: BTreeMap<i32, Broker>, dirs: &LogDirs) -> BTreeMap<i32, Broker> {
    for (id, broker) in &mut brokers {
        match dirs.brokers.get(id) {
            Some(Ok(dirs)) => broker.dirs = Some(dirs.clone()),
            // An error code is a response.
            Some(Err(failure)) if failure.kafka.is_none() && broker.state == State::Up => {
                broker.state = State::Unreachable(failure.message.clone());
            }
            _ => {}
        }
    }
    brokers
}

/// For requests that the broker forwards, which time out while no controller leads.
pub fn with_short_timeout<T>(cluster: &mut Cluster, request: impl FnOnce(&mut Cluster) -> T) -> T {
    cluster.with_timeout(TIMEOUT, request)
}

fn load_configs(brokers: &mut BTreeMap<i32, Broker>, connections: &Brokers, warnings: &mut Warnings) {
    let up = brokers.iter().filter(|(_, broker)| broker.state == State::Up).map(|(id, _)| (*id, *id));
    for (id, result) in connections.each(&up.collect(), |connection, id| BrokerConfigs::read(connection, *id))
    {
        match result.and_then(|configs| configs.map_err(Failure::from)) {
            Ok(configs) => brokers.entry(id).or_default().configs = configs,
            Err(failure) => warnings.add(&format!("The configs of broker {id} are unknown"), &failure),
        }
    }
}

pub fn summary(id: i32, broker: &Broker, software: &ByNode) -> BrokerSummary {
    let registration = broker.registration.as_ref();
    let log_dir = |dir: &brokers::LogDir| api::LogDir {
        path: dir.path.clone(),
        error: dir.error.clone(),
        cordoned: dir.is_cordoned,
        total_bytes: dir.total_bytes,
        usable_bytes: dir.usable_bytes,
        size_bytes: dir.size_bytes,
        replica_count: dir.replica_count,
    };
    BrokerSummary {
        id,
        host: registration.map(|it| it.host.to_string()),
        port: registration.map(|it| it.port),
        rack: registration.and_then(|it| it.rack.as_deref()).map(str::to_owned),
        state: match broker.state {
            State::Up => BrokerState::Up,
            State::Fenced => BrokerState::Fenced,
            State::Unreachable(_) => BrokerState::Unreachable,
        },
        leader_count: broker.leader_count,
        replica_count: broker.replica_count,
        log_dirs: broker.dirs.as_ref().map(|dirs| dirs.iter().map(log_dir).collect()),
        software: software_of(id, software),
    }
}

fn quorum_of(quorum: &quorum::Quorum, software: &ByNode) -> api::Quorum {
    let end = quorum.current_voters.iter().map(|voter| voter.log_end_offset).max().unwrap_or(0);
    let role = |id| if id == quorum.leader_id { QuorumRole::Leader } else { QuorumRole::Follower };
    let voters = quorum.current_voters.iter().map(|voter| (voter, role(voter.replica_id)));
    let observers = quorum.observers.iter().map(|observer| (observer, QuorumRole::Observer));
    let mut replicas = Vec::from_iter(voters.chain(observers).map(|(replica, role)| QuorumReplica {
        id: replica.replica_id,
        role,
        log_end_offset: Int64(replica.log_end_offset),
        lag: end.saturating_sub(replica.log_end_offset.max(0)).max(0),
        last_fetch_ms: known(replica.last_fetch_timestamp),
        last_caught_up_ms: known(replica.last_caught_up_timestamp),
        software: software_of(replica.replica_id, software),
    }));
    replicas.sort_by_key(|replica| (replica.role == QuorumRole::Observer, replica.id));
    api::Quorum {
        leader_id: known(quorum.leader_id),
        leader_epoch: quorum.leader_epoch,
        high_watermark: Int64(quorum.high_watermark),
        replicas,
    }
}

fn software_of(id: i32, software: &ByNode) -> NodeSoftware {
    match software.get(&id) {
        Some(Software::Corelog(version)) => {
            NodeSoftware { software: Some(api::Software::Corelog), corelog_version: Some(version.clone()) }
        }
        Some(Software::Kafka) => NodeSoftware { software: Some(api::Software::Kafka), corelog_version: None },
        None => NodeSoftware { software: None, corelog_version: None },
    }
}

impl From<problems::Problem> for Problem {
    fn from(problem: problems::Problem) -> Self {
        Self {
            severity: match problem.severity {
                problems::Severity::Critical => Severity::Critical,
                problems::Severity::Warning => Severity::Warning,
            },
            kind: problem.kind.to_owned(),
            manual: problem.manual().map(str::to_owned),
            title: problem.title,
            cause: problem.cause,
            ..Self::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latency_budget_sums_the_brokers_and_names_those_that_it_lacks() {
        let produces = |budget_ms, count, late_count| Produces { budget_ms, count, late_count };
        let by_node = [(1, produces(10, 900, 1)), (2, produces(10, 100, 4)), (9, produces(100, 0, 0))].into();
        let of = |brokers: &[i32]| latency_budget(brokers.iter().copied(), &by_node);
        let sum = LatencyBudget { budget_ms: Some(10), count: 1000, late_count: 5, missing_brokers: vec![3] };
        assert_eq!(of(&[1, 2, 3]), Some(sum));
        assert_eq!(of(&[1, 9]).unwrap().budget_ms, None);
        assert_eq!(of(&[3]), None);
    }
}
