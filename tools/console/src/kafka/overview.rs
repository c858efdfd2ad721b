//! The state of the whole cluster: brokers, disks, the quorum and the partitions that lack replicas.

use super::brokers::{Brokers, TIMEOUT};
use super::context::{Context, is_internal};
use super::log_dirs::LogDirs;
use super::page::Page;
use super::warnings::{Warnings, warning};
use crate::call::{Call, Failure, Kind};
use crate::{NodeProblems, merge_slow_problems};
use kafka_client::cluster::{Cluster, Route};
use kafka_client::health::broker_configs::BrokerConfigs;
use kafka_client::health::brokers::{self, Broker, State};
use kafka_client::health::partitions::Degraded;
use kafka_client::health::software::ByNode;
use kafka_client::health::{problems, quorum, report};
use protocol::ErrorCode;
use protocol::enums::AclOperation;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

pub fn get(call: &Call, context: &mut Context<'_>) -> Result<Value, Failure> {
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
    let counted = |partitions, is_known: bool| {
        let mut counted = json!(report::Sample::new(partitions));
        counted["count"] = is_known.then(|| counted["count"].take()).into();
        counted
    };
    let quorum = warnings
        .ok("The quorum is unknown, and leaders are shown as last known", quorum.map_err(Failure::from));
    let page = Page::of(call)?;
    let software = context.software(&connections, &voters)?;
    Ok(json!({
        "clusterId": connections.registry.cluster_id,
        "problems": Vec::from_iter(problems.iter().map(report::Problem::new)),
        "brokers": brokers.iter().map(|(id, broker)| broker_json(*id, broker, &dirs, &software)).collect::<Value>(),
        "quorum": quorum.as_ref().map(|quorum| report::Quorum::new(quorum, &software)),
        "topicCount": topics.0.len(),
        "partitionCount": topics.partitions().count(),
        "offline": counted(&degraded.offline, is_current),
        "underMinIsr": counted(&degraded.under_min_isr, is_current && is_min_isr_known),
        "underReplicated": counted(&degraded.under_replicated, is_current),
        "unhealthy": unhealthy(&degraded, &page),
        "warnings": warnings.to_json(),
    }))
}

/// Each partition once, with its worst state. The users' topics come first.
fn unhealthy(degraded: &Degraded<'_>, page: &Page) -> Value {
    let Degraded { offline, under_min_isr, under_replicated, .. } = degraded;
    let lists =
        [("offline", offline), ("under_min_isr", under_min_isr), ("under_replicated", under_replicated)];
    let mut rows = Vec::new();
    let mut seen = BTreeSet::new();
    for (state, list) in lists {
        rows.extend(list.iter().filter(|(topic, it)| seen.insert((*topic, it.index))).map(|it| (state, it)));
    }
    rows.sort_by_key(|(_, (topic, _))| is_internal(topic));
    page.to_json(rows, |(state, (topic, partition))| {
        let mut row = json!(report::Partition::new(topic, partition));
        row["state"] = state.into();
        row
    })
}

/// Adds the problems that the nodes' metrics show to a response of [`get`].
pub fn add_node_problems(overview: &mut Value, nodes: Result<Vec<NodeProblems>, Failure>) {
    // The warning about the quorum already names the missing permission.
    if nodes.as_ref().is_err_and(|failure| failure.kind == Kind::Denied) {
        return;
    }
    let mut problems = Vec::new();
    let mut warnings = Warnings::default();
    for (id, result) in warnings.ok("The problems of this node are unknown", nodes).unwrap_or_default() {
        let mut brokers = overview["brokers"].as_array().into_iter().flatten();
        let is_reported_down = brokers.any(|broker| broker["id"] == id && broker["state"] != "up");
        match result {
            Some(Ok(rows)) => problems.extend(rows),
            _ if is_reported_down => {}
            None => overview["hasPendingNodes"] = true.into(),
            Some(Err(failure)) => warnings.add(&format!("The problems of node {id} are unknown"), &failure),
        }
    }
    for (key, rows) in [("problems", merge_slow_problems(problems).into()), ("warnings", warnings.to_json())]
    {
        if let (Some(list), Value::Array(rows)) = (overview[key].as_array_mut(), rows) {
            list.extend(rows);
            list.sort_by_key(|row| row["severity"] != "critical");
        }
    }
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

fn broker_json(id: i32, broker: &Broker, dirs: &LogDirs, software: &ByNode) -> Value {
    let mut row = json!(report::Broker::new(id, broker, software));
    row["error"] = dirs.brokers.get(&id).and_then(|dirs| dirs.as_ref().err()).map(warning).into();
    row
}
