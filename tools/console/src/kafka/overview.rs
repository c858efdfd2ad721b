//! The state of the whole cluster: brokers, disks, the quorum and the partitions that lack replicas.

use super::brokers::{Brokers, Registry, TIMEOUT};
use super::context::{Context, Topics};
use super::log_dirs::{LogDir, LogDirs};
use super::page::{int64, known};
use super::problems::{self, Health, Partitions};
use super::topics::{is_offline, is_under_replicated};
use super::warnings::{Warnings, checked, warning};
use crate::call::{Call, Failure, Kind};
use kafka_client::admin::configs::Resource;
use kafka_client::admin::quorum;
use kafka_client::cluster::{Cluster, Route, exception_of};
use protocol::client::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::client::describe_quorum::{ReplicaState, ResponsePartitionData};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const SAMPLE_COUNT_MAX: usize = 50;

pub fn get(_: &Call, context: &mut Context<'_>) -> Result<Value, Failure> {
    let (brokers, topics) = (context.brokers()?, context.topics()?);
    let mut warnings = Warnings::default();
    let quorum = quorum(context.cluster());
    let dirs = context.log_dirs(&brokers)?;
    dirs.warn("Disk figures", &mut warnings);
    let offline: Partitions<'_> =
        topics.partitions().filter(|(_, partition)| is_offline(partition)).collect();
    let under_replicated: Partitions<'_> =
        topics.partitions().filter(|(_, partition)| is_under_replicated(partition)).collect();
    let under_min_isr = under_min_isr(context.cluster(), &under_replicated, &mut warnings);
    let loads = loads(&brokers, &topics);
    let health = Health {
        registry: &brokers.registry,
        broker_ids: loads.keys().copied().collect(),
        dirs: &dirs,
        quorum: &quorum,
        offline: &offline,
        under_min_isr: &under_min_isr,
        under_replicated: &under_replicated,
    };
    Ok(json!({
        "clusterId": brokers.registry.cluster_id,
        "problems": problems::find(&health),
        "brokers": loads.iter().map(|(id, load)| broker(*id, load, &brokers.registry, &dirs)).collect::<Value>(),
        "quorum": warnings.ok("The quorum is unknown", quorum).as_ref().map(quorum_json),
        "topicCount": topics.0.len(),
        "partitionCount": topics.partitions().count(),
        "offline": sample(&offline),
        "underMinIsr": sample(&under_min_isr),
        "underReplicated": sample(&under_replicated),
        "warnings": warnings.to_json(),
    }))
}

/// Adds the problems that this node's metrics show to a response of [`get`].
pub fn add_node_problems(overview: &mut Value, problems: Result<Vec<Value>, Failure>) {
    let (key, rows) = match problems {
        Ok(problems) => ("problems", problems),
        // The warning about the quorum already names the missing permission.
        Err(failure) if failure.kind == Kind::Denied => return,
        Err(mut failure) => {
            failure.message.insert_str(0, "The problems of this node are unknown. ");
            ("warnings", vec![warning(&failure)])
        }
    };
    if let Some(list) = overview[key].as_array_mut() {
        list.extend(rows);
        list.sort_by_key(|row| row["severity"] != "critical");
    }
}

#[derive(Default)]
struct Load {
    leader_count: usize,
    replica_count: usize,
}

/// The leader and replica counts of every broker that is registered or has a replica.
fn loads(brokers: &Brokers, topics: &Topics) -> BTreeMap<i32, Load> {
    let mut loads: BTreeMap<i32, Load> =
        brokers.registry.brokers.keys().map(|id| (*id, Load::default())).collect();
    for (_, partition) in topics.partitions() {
        for id in &partition.replicas {
            let load = loads.entry(*id).or_default();
            load.replica_count += 1;
            load.leader_count += usize::from(partition.leader == *id);
        }
    }
    loads
}

/// The broker forwards the request, so it times out while no controller leads.
fn quorum(cluster: &mut Cluster) -> Result<ResponsePartitionData<'static>, Failure> {
    let timeout = cluster.timeout();
    cluster.set_timeout(TIMEOUT);
    let response = cluster.call("describeMetadataQuorum", Route::Any, quorum::describe);
    cluster.set_timeout(timeout);
    let partition = response?.topics.into_iter().flat_map(|topic| topic.partitions).next();
    partition.ok_or_else(|| exception_of(&client::Error::Missing("partition")).into())
}

/// The partitions that reject `acks=all`. A partition with a full ISR never does, because brokers cap the
/// minimum at the replica count.
fn under_min_isr<'a>(
    cluster: &mut Cluster,
    under_replicated: &Partitions<'a>,
    warnings: &mut Warnings,
) -> Partitions<'a> {
    const MISSING: &str = "min.insync.replicas of some topics is unknown";
    const SLICE_COUNT_MAX: usize = 100;
    let mut names: Vec<&str> = under_replicated.iter().map(|(topic, _)| *topic).collect();
    names.dedup();
    let mut minimums: BTreeMap<String, usize> = BTreeMap::new();
    for names in names.chunks(SLICE_COUNT_MAX) {
        let resources = names.iter().map(|&name| DescribeConfigsResource {
            resource_type: Resource::Topic as i8,
            resource_name: name.into(),
            configuration_keys: Some(vec!["min.insync.replicas".into()]),
        });
        let request = DescribeConfigsRequest { resources: resources.collect(), ..Default::default() };
        let response = cluster.call("describeConfigs", Route::Any, |connection| {
            Ok(connection.call_highest(&request)?.into_owned())
        });
        let Some(response) = warnings.ok(MISSING, response.map_err(Failure::from)) else { break };
        for result in response.results {
            warnings.ok(MISSING, checked(result.error_code, None));
            let minimum = result.configs.first().and_then(|config| config.value.as_deref()?.parse().ok());
            minimums.extend(minimum.map(|minimum| (result.resource_name.into_owned(), minimum)));
        }
    }
    let mut partitions = under_replicated.clone();
    partitions.retain(|(topic, partition)| {
        minimums.get(*topic).is_some_and(|minimum| partition.isr.len() < *minimum)
    });
    partitions
}

fn broker(id: i32, load: &Load, registry: &Registry, dirs: &LogDirs) -> Value {
    let (registered, described) = (registry.brokers.get(&id), dirs.brokers.get(&id));
    let state = match problems::unreachable(dirs, id) {
        _ if !registry.is_unfenced(id) => "fenced",
        Some(_) => "unreachable",
        None => "up",
    };
    json!({
        "id": id,
        "host": registered.map(|broker| &broker.host),
        "port": registered.map(|broker| broker.port),
        "rack": registered.and_then(|broker| broker.rack.as_deref()),
        "state": state,
        "leaderCount": load.leader_count,
        "replicaCount": load.replica_count,
        "logDirs": described.and_then(|dirs| dirs.as_ref().ok()).map(|dirs| dirs.iter().map(log_dir).collect::<Value>()),
        "error": described.and_then(|dirs| dirs.as_ref().err()).map(warning),
    })
}

fn log_dir(dir: &LogDir) -> Value {
    json!({
        "path": dir.path,
        "error": dir.error,
        "totalBytes": dir.total_bytes,
        "usableBytes": dir.usable_bytes,
        "sizeBytes": dir.size_bytes,
        "replicaCount": dir.replica_count,
    })
}

fn quorum_json(quorum: &ResponsePartitionData<'_>) -> Value {
    let end = quorum.current_voters.iter().map(|voter| voter.log_end_offset).max().unwrap_or(0);
    let row = |replica: &ReplicaState, role: &str| {
        json!({
            "id": replica.replica_id,
            "role": role,
            "logEndOffset": int64(replica.log_end_offset),
            "lag": end.saturating_sub(replica.log_end_offset.max(0)).max(0),
            "lastFetchMs": known(replica.last_fetch_timestamp),
            "lastCaughtUpMs": known(replica.last_caught_up_timestamp),
        })
    };
    let role =
        |voter: &ReplicaState| if voter.replica_id == quorum.leader_id { "leader" } else { "follower" };
    let voters = quorum.current_voters.iter().map(|voter| row(voter, role(voter)));
    let mut replicas: Vec<Value> =
        voters.chain(quorum.observers.iter().map(|observer| row(observer, "observer"))).collect();
    replicas.sort_by_key(|replica| (replica["role"] == "observer", replica["id"].as_i64()));
    json!({
        "leaderId": known(quorum.leader_id),
        "leaderEpoch": quorum.leader_epoch,
        "highWatermark": int64(quorum.high_watermark),
        "replicas": replicas,
    })
}

fn sample(partitions: &Partitions<'_>) -> Value {
    let rows = partitions.iter().take(SAMPLE_COUNT_MAX).map(|(topic, partition)| {
        json!({
            "topic": topic,
            "partition": partition.index,
            "leader": known(partition.leader),
            "replicas": partition.replicas,
            "isr": partition.isr,
        })
    });
    json!({"count": partitions.len(), "partitions": rows.collect::<Value>()})
}
