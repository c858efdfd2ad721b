//! Replication throttles: broker and topic configs that are set before a reassignment and removed after it.

use super::joined;
use super::plan::{Assignment, Dirs};
use crate::Streams;
use crate::cli::EarlyExit;
use kafka_client::admin::configs::{Change, Op, Resource};
use kafka_client::admin::offsets::PartitionName;
use kafka_client::admin::topics::Reassignment;
use kafka_client::cluster::Cluster;
use kafka_client::failure::Exception;
use std::collections::{BTreeMap, BTreeSet};

const LEADER_RATE: &str = "leader.replication.throttled.rate";
const FOLLOWER_RATE: &str = "follower.replication.throttled.rate";
const DIRS_RATE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";
const LEADERS: &str = "leader.replication.throttled.replicas";
const FOLLOWERS: &str = "follower.replication.throttled.replicas";

/// Removes the throttles from all brokers and from the plan's topics.
pub(super) fn clear(
    cluster: &mut Cluster,
    partitions: &[(PartitionName, Vec<i32>)],
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    let mut brokers: BTreeSet<i32> =
        cluster.nodes().map_err(Exception::executed)?.iter().map(|node| node.id).collect();
    brokers.extend(partitions.iter().flat_map(|(_, replicas)| replicas));
    let plural = if brokers.len() == 1 { "" } else { "s" };
    writeln!(streams.out, "Clearing broker-level throttles on broker{plural} {}", joined(&brokers))?;
    let delete =
        |keys: &[&str]| keys.iter().map(|key| ((*key).to_owned(), Op::Delete, None)).collect::<Vec<_>>();
    for id in &brokers {
        alter_broker(cluster, *id, &delete(&[LEADER_RATE, FOLLOWER_RATE, DIRS_RATE]))?;
    }
    let names: BTreeSet<&String> = partitions.iter().map(|((topic, _), _)| topic).collect();
    let mut topics: Vec<&String> = names.into_iter().collect();
    let buckets = kafka_client::hashed::buckets_grown_to(topics.len());
    kafka_client::hashed::sort(&mut topics, buckets, |topic| kafka_client::hashed::text(topic));
    let plural = if topics.len() == 1 { "" } else { "s" };
    writeln!(streams.out, "Clearing topic-level throttles on topic{plural} {}", joined(&topics))?;
    let changes = topics.iter().map(|topic| (topic.as_str(), delete(&[LEADERS, FOLLOWERS])));
    let results = cluster.alter_topic_configs(&changes.collect());
    Ok(topics.into_iter().try_for_each(|topic| results[topic].clone()).map_err(Exception::executed)?)
}

fn alter_broker(cluster: &mut Cluster, id: i32, changes: &[Change]) -> Result<(), Exception> {
    if !cluster.nodes()?.iter().any(|node| node.id == id) {
        // Only the broker itself accepts changes to its configs.
        kafka_client::warning::warn(&format!(
            "broker {id} is not running, so its throttle is left as it is."
        ));
        return Ok(());
    }
    cluster.alter_configs(Resource::Broker, &id.to_string(), changes).map_err(Exception::executed)
}

fn set(key: &str, value: impl ToString) -> Change {
    (key.to_owned(), Op::Set, Some(value.to_string()))
}

/// The source and destination brokers of a partition.
type Move = (BTreeSet<i32>, BTreeSet<i32>);

/// Throttles inter-broker replication for the plan and for the reassignments in progress.
pub(super) fn limit_moves(
    cluster: &mut Cluster,
    in_progress: &BTreeMap<PartitionName, Reassignment>,
    proposed: &Assignment,
    current: &Assignment,
    rate: i64,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    let mut moves: BTreeMap<PartitionName, Move> = BTreeMap::new();
    for (name, moved) in in_progress {
        let sources = moved.replicas.iter().filter(|id| !moved.adding.contains(id)).copied().collect();
        moves.insert(name.clone(), (sources, moved.adding.iter().copied().collect()));
    }
    for (name, replicas) in proposed {
        let known = moves.get(name).map(|(sources, _)| sources.clone());
        let sources = known.unwrap_or_else(|| current[name].iter().copied().collect());
        let targets = replicas.iter().filter(|id| !sources.contains(id)).copied().collect();
        moves.insert(name.clone(), (sources, targets));
    }
    let mut topics: BTreeMap<&str, (BTreeSet<String>, BTreeSet<String>)> = BTreeMap::new();
    for ((topic, index), (sources, targets)) in &moves {
        let (leaders, followers) = topics.entry(topic).or_default();
        leaders.extend(sources.iter().map(|id| format!("{index}:{id}")));
        followers.extend(targets.difference(sources).map(|id| format!("{index}:{id}")));
    }
    let changes = topics.into_iter().map(|(topic, (leaders, followers))| {
        (topic, vec![set(LEADERS, joined(leaders)), set(FOLLOWERS, joined(followers))])
    });
    let results = cluster.alter_topic_configs(&changes.collect());
    results.into_values().collect::<Result<(), _>>().map_err(Exception::executed)?;
    let brokers: BTreeSet<i32> = moves.values().flat_map(|(from, to)| from.union(to)).copied().collect();
    for id in brokers {
        alter_broker(cluster, id, &[set(LEADER_RATE, rate), set(FOLLOWER_RATE, rate)])?;
    }
    Ok(writeln!(streams.out, "The inter-broker throttle limit was set to {rate} B/s")?)
}

/// Throttles moves between log directories.
pub(super) fn limit_dirs(
    cluster: &mut Cluster,
    dirs: &Dirs,
    rate: i64,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    let brokers: BTreeSet<i32> = dirs.keys().map(|(id, ..)| *id).collect();
    for id in brokers {
        alter_broker(cluster, id, &[set(DIRS_RATE, rate)])?;
    }
    Ok(writeln!(streams.out, "The replica-alter-dir throttle limit was set to {rate} B/s")?)
}
