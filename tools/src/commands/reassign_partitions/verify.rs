//! `--verify`: reports the progress of a reassignment plan.

use super::plan::{Dirs, Raw, Replica};
use super::{joined, throttle};
use crate::Streams;
use crate::cli::EarlyExit;
use kafka_client::admin::offsets::shown;
use kafka_client::cluster::{Cluster, Route, checked, find_topic};
use kafka_client::failure::Exception;
use protocol::ErrorCode;
use protocol::client::describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest};
use std::collections::BTreeMap;

/// The state of a replica's move between log directories.
pub(super) enum DirState {
    /// The replica is in none of the broker's live log directories.
    Absent,
    Done,
    /// The replica is in another directory, and no move is in progress.
    NotMoving {
        current: String,
    },
    Active {
        current: String,
        future: String,
    },
}

pub(super) fn run(
    cluster: &mut Cluster,
    (partitions, dirs): &Raw,
    keeps_throttles: bool,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    let in_progress = cluster.reassignments(None).map_err(Exception::executed)?;
    writeln!(streams.out, "Status of partition reassignment:")?;
    let mut sorted: Vec<_> = partitions.iter().collect();
    sorted.sort();
    let mut names = Vec::from_iter(sorted.iter().map(|((topic, _), _)| topic.as_str()));
    names.dedup();
    let topics = cluster.topics(Some(&names)).map_err(Exception::executed)?;
    for (name, target) in sorted {
        let shown = shown(name);
        if in_progress.contains_key(name) {
            writeln!(streams.out, "Reassignment of partition {shown} is still in progress.")?;
            continue;
        }
        let row = find_topic(&topics, &name.0).and_then(|topic| topic.partition(name.1));
        let replicas = row.map_or_default(|row| row.replicas.clone());
        if replicas == *target {
            writeln!(streams.out, "Reassignment of partition {shown} is completed.")?;
        } else {
            let has = joined(&replicas);
            let wants = joined(target);
            writeln!(
                streams.out,
                "There is no active reassignment of partition {shown}, but replica set is {has} rather than {wants}."
            )?;
        }
    }
    let states = dir_states(cluster, dirs)?;
    let lines: Vec<String> =
        states.iter().map(|(replica, state)| line(replica, state, &dirs[replica])).collect();
    writeln!(streams.out, "{}", lines.join("\n"))?;
    // An absent replica may still be moving.
    let is_moving = states.values().any(|state| matches!(state, DirState::Active { .. } | DirState::Absent));
    if in_progress.is_empty() && !is_moving && !keeps_throttles {
        throttle::clear(cluster, partitions, streams)?;
    }
    Ok(())
}

fn line(replica: &Replica, state: &DirState, target: &str) -> String {
    let (id, topic, index) = replica;
    let shown = super::plan::replica(replica);
    match state {
        DirState::Absent => format!(
            "Partition {topic}-{index} is not found in any live log dir on broker {id}. There is likely an offline log \
             directory on the broker."
        ),
        DirState::Done => format!("Reassignment of replica {shown} completed successfully."),
        DirState::Active { future, .. } if future == target => {
            format!("Reassignment of replica {shown} is still in progress.")
        }
        DirState::Active { future, .. } => format!(
            "Partition {topic}-{index} on broker {id} is being moved to log dir {future} instead of {target}."
        ),
        DirState::NotMoving { current } => format!(
            "Partition {topic}-{index} on broker {id} is not being moved from log dir {current} to {target}."
        ),
    }
}

pub(super) fn dir_states(
    cluster: &mut Cluster,
    targets: &Dirs,
) -> Result<BTreeMap<Replica, DirState>, Exception> {
    let replicas: Vec<Replica> = targets.keys().cloned().collect();
    let found = replica_dirs(cluster, &replicas)?;
    let state = |(replica, target): (&Replica, &String)| {
        let state = match found.get(replica).cloned().unwrap_or_default() {
            (None, _) => DirState::Absent,
            (Some(current), Some(future)) => DirState::Active { current, future },
            (Some(current), None) if current == *target => DirState::Done,
            (Some(current), None) => DirState::NotMoving { current },
        };
        (replica.clone(), state)
    };
    Ok(targets.iter().map(state).collect())
}

/// A replica's current and future log directory.
type ReplicaDirs = (Option<String>, Option<String>);

/// The log directories of replicas. Those on a broker that is down are left out.
pub(super) fn replica_dirs(
    cluster: &mut Cluster,
    replicas: &[Replica],
) -> Result<BTreeMap<Replica, ReplicaDirs>, Exception> {
    let mut by_broker: BTreeMap<i32, BTreeMap<&str, Vec<i32>>> = BTreeMap::new();
    for (id, topic, index) in replicas {
        by_broker.entry(*id).or_default().entry(topic).or_default().push(*index);
    }
    let mut out: BTreeMap<Replica, ReplicaDirs> = BTreeMap::new();
    for (id, topics) in by_broker {
        let topics = topics
            .into_iter()
            .map(|(topic, partitions)| DescribableLogDirTopic { topic: topic.into(), partitions });
        let request = DescribeLogDirsRequest { topics: Some(topics.collect()), ..Default::default() };
        let response = cluster.call("describeReplicaLogDirs", Route::Live(id), |connection| {
            let response = connection.call_highest(&request)?;
            checked(response.error_code, None).map(|()| response.into_owned())
        });
        let response = match response {
            Err(exception) if exception.is(ErrorCode::BrokerNotAvailable) => continue,
            response => response.map_err(Exception::executed)?,
        };
        for dir in response.results.iter().filter(|dir| dir.error_code == 0) {
            for topic in &dir.topics {
                for row in &topic.partitions {
                    let entry = out.entry((id, topic.name.to_string(), row.partition_index)).or_default();
                    let path = Some(dir.log_dir.to_string());
                    *(if row.is_future_key { &mut entry.1 } else { &mut entry.0 }) = path;
                }
            }
        }
    }
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_client::stub::{Reply, brokers};

    #[test]
    fn describe_log_dirs_skips_a_broker_that_is_down() {
        let mut cluster =
            Cluster::new(&brokers(1, &[0], |_| Reply::Default)[0], false, Default::default()).unwrap();
        cluster.set_timeout(std::time::Duration::from_secs(5));
        assert_eq!(replica_dirs(&mut cluster, &[(3, "t".to_owned(), 0)]), Ok(BTreeMap::new()));
    }
}
