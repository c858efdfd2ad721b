//! Reads, validates and generates reassignment plans.

pub(crate) use kafka_client::admin::reassignment_plan::{Assignment, Dirs, Raw, Replica, write};

use crate::Streams;
use crate::cli::{EarlyExit, given};
use kafka_client::admin::offsets::{PartitionName, shown};
use kafka_client::admin::reassignment_plan::{FIELDS, decode};
use kafka_client::cluster::Cluster;
use kafka_client::failure::{ErrorKind, Exception};
use kafka_client::json;
use metadata::controller::placement::{Usable, place};
use protocol::{BrokerId, ErrorCode, Rng};
use std::collections::BTreeSet;

/// Formats a replica as Kafka does: `orders-3-1`.
pub(super) fn replica((id, topic, index): &Replica) -> String {
    format!("{topic}-{index}-{id}")
}

fn failed(why: String) -> Exception {
    Exception::new(ErrorKind::CommandFailed, why)
}

pub(crate) fn read(path: &str) -> Result<Raw, Exception> {
    json::load(path, &FIELDS, decode)
}

/// Returns the duplicates.
fn twice<T: Ord + Clone>(items: &[T]) -> Vec<T> {
    let mut seen = BTreeSet::new();
    let twice: BTreeSet<T> = items.iter().filter(|item| !seen.insert(*item)).cloned().collect();
    twice.into_iter().collect()
}

/// Validates a plan for `--execute`.
pub(super) fn checked((partitions, dirs): Raw) -> Result<(Assignment, Dirs), Exception> {
    if partitions.is_empty() {
        return Err(failed("Partition reassignment list cannot be empty".to_owned()));
    }
    if partitions.iter().any(|(_, replicas)| replicas.is_empty()) {
        return Err(failed("Partition replica list cannot be empty".to_owned()));
    }
    let names: Vec<PartitionName> = partitions.iter().map(|(name, _)| name.clone()).collect();
    let again = super::joined(twice(&names).iter().map(shown));
    if !again.is_empty() {
        return Err(failed(format!("Partition reassignment contains duplicate topic partitions: {again}")));
    }
    let wrong = partitions.iter().filter_map(|(name, replicas)| {
        let again = super::joined(twice(replicas));
        (!again.is_empty()).then(|| format!("{} contains multiple entries for {again}", shown(name)))
    });
    let wrong = wrong.collect::<Vec<_>>().join(". ");
    if !wrong.is_empty() {
        return Err(failed(format!("Partition replica lists may not contain duplicate entries: {wrong}")));
    }
    Ok((partitions.into_iter().collect(), dirs))
}

/// The current assignment of all partitions of these topics.
fn assignments(cluster: &mut Cluster, topics: BTreeSet<&String>) -> Result<Assignment, Exception> {
    let names = Vec::from_iter(topics.into_iter().map(String::as_str));
    let mut out = Assignment::new();
    for topic in cluster.topics(Some(&names)).map_err(Exception::executed)? {
        if topic.error_code != 0 {
            let is_unknown = topic.error_code == ErrorCode::UnknownTopicOrPartition.code();
            let why = is_unknown.then(|| format!("Topic {} not found.", topic.name));
            return Err(Exception::of_code(topic.error_code, why.as_deref()).executed());
        }
        out.extend(topic.partitions.into_iter().map(|row| ((topic.name.clone(), row.index), row.replicas)));
    }
    Ok(out)
}

/// The current assignment of a plan's partitions. Fails if a partition does not exist.
pub(super) fn current(cluster: &mut Cluster, proposed: &Assignment) -> Result<Assignment, Exception> {
    let mut current = assignments(cluster, proposed.keys().map(|(topic, _)| topic).collect())?;
    current.retain(|name, _| proposed.contains_key(name));
    let absent: Vec<String> = proposed.keys().filter(|name| !current.contains_key(name)).map(shown).collect();
    if absent.is_empty() {
        return Ok(current);
    }
    let why = format!("Unable to find partition: {}", absent.join(", "));
    Err(Exception::kafka(ErrorCode::UnknownTopicOrPartition, why).executed())
}

/// Prints the current assignment of the topics, and a proposed assignment on these brokers.
pub(super) fn generate(
    cluster: &mut Cluster,
    path: &str,
    brokers: &str,
    is_by_rack: bool,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    let wrong = |text: &str| Exception::number(text);
    let ids: Vec<i32> =
        given::list(brokers).map(|id| id.parse().map_err(|_| wrong(id))).collect::<Result<_, _>>()?;
    let again = twice(&ids);
    if !again.is_empty() {
        return Err(failed(format!("Broker list contains duplicate entries: {again:?}")).into());
    }
    let topics: Vec<String> = json::load(path, &["topics", "topic"], |file| {
        json::check_version(file)?;
        let rows = file.get("topics").map_or(Ok(&[][..]), json::elements)?;
        rows.iter().map(|row| json::text(row, "topic")).collect()
    })?;
    let again = twice(&topics).join(", ");
    if !again.is_empty() {
        return Err(
            failed(format!("List of topics to reassign contains duplicate entries: [{again}]")).into()
        );
    }
    let current = assignments(cluster, topics.iter().collect())?;
    let dirs = super::dirs_of(cluster, &current)?;
    let nodes = cluster.nodes().map_err(Exception::executed)?;
    for id in ids.iter().filter(|id| nodes.iter().all(|node| node.id != **id)) {
        kafka_client::warning::warn(&format!("ignoring broker {id} of --broker-list, which is not running."));
    }
    let usable: Vec<Usable> = nodes
        .into_iter()
        .filter(|node| ids.contains(&node.id))
        .map(|node| Usable { id: BrokerId(node.id), rack: node.rack.filter(|_| is_by_rack), fenced: false })
        .collect();
    let without = usable.iter().filter(|broker| broker.rack.is_none()).count();
    if is_by_rack && without != 0 && without != usable.len() {
        let why = "Not all brokers have rack information. Add --disable-rack-aware in command line to make replica assignment \
                   without rack information.";
        return Err(Exception::new(ErrorKind::OperationFailed, why).into());
    }
    let mut rng = Rng::new(kafka_client::calendar::now() as u64);
    let mut proposed = Assignment::new();
    for topic in &topics {
        let rows: Vec<&Vec<i32>> = current
            .range((topic.clone(), 0)..=(topic.clone(), i32::MAX))
            .map(|(_, replicas)| replicas)
            .collect();
        let factor = rows.first().map_or(1, |replicas| replicas.len()) as i32;
        let placed = place(usable.iter().cloned(), rows.len(), factor, &mut rng)
            .map_err(|why| Exception::kafka(ErrorCode::InvalidReplicationFactor, why))?;
        let placed = placed.into_iter().enumerate().map(|(index, brokers)| {
            ((topic.clone(), index as i32), brokers.into_iter().map(|BrokerId(id)| id).collect())
        });
        proposed.extend(placed);
    }
    writeln!(streams.out, "Current partition replica assignment\n{}\n", write(&current, &dirs))?;
    let proposed = write(&proposed, &Dirs::new());
    Ok(writeln!(streams.out, "Proposed partition reassignment configuration\n{proposed}")?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Raw, Exception> {
        super::read(&kafka_client::stub::TempFile::new(text).path)
    }

    #[test]
    fn reassignment_json_round_trips() {
        let text = r#"{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[1,2],"log_dirs":["/d","any"]}]}"#;
        let (partitions, dirs) = checked(read(text).unwrap()).unwrap();
        assert_eq!(write(&partitions, &dirs), text);
    }

    #[test]
    fn plan_with_duplicate_partitions_or_replicas_is_rejected() {
        let plan = |rows: &str| checked(read(&format!("{{\"partitions\":[{rows}]}}")).unwrap());
        let row = r#"{"topic":"t","partition":0,"replicas":[1]}"#;
        assert!(plan(row).is_ok() && plan("").is_err() && plan(&format!("{row},{row}")).is_err());
        assert!(plan(r#"{"topic":"t","partition":0,"replicas":[1,1]}"#).is_err());
    }
}
