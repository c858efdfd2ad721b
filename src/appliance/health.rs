//! Whether a cluster can spare a node, as a Kafka client sees it.

use kafka_client::cluster::{Cluster, Route, Topic};
use kafka_client::failure::Exception;
use kafka_client::health::partitions::Degraded;
use kafka_client::health::quorum::{self, Quorum};
use std::collections::BTreeSet;

pub fn check(cluster: &mut Cluster, id: &str) -> Result<(), String> {
    let failed = |it: Exception| format!("{} (see --bootstrap-server and --command-config)", it.message());
    let found = cluster.id().map_err(failed)?;
    if found != id {
        return Err(format!("--bootstrap-server is in cluster {found}, and the node in {id}"));
    }
    check_voters(&quorum::load(cluster).map_err(failed)?)?;
    let topics = cluster.topics(None).map_err(failed)?;
    check_partitions(&topics)?;
    // Metadata lists no broker that lacks this listener, except as a replica.
    let mut brokers: BTreeSet<i32> = cluster.nodes().map_err(failed)?.iter().map(|node| node.id).collect();
    brokers.extend(topics.iter().flat_map(|topic| &topic.partitions).flat_map(|it| &it.replicas));
    let unreachable = brokers.into_iter().find(|id| cluster.connect(Route::Live(*id)).is_err());
    unreachable.map_or(Ok(()), |id| Err(format!("broker {id} does not respond at its advertised address")))
}

/// `None` if no broker of the cluster responds, or if it does not tell.
pub fn has_leader(cluster: &mut Cluster, id: &str) -> Option<bool> {
    cluster.id().ok().filter(|found| found == id)?;
    match quorum::load(cluster) {
        Ok(quorum) => Some(quorum.leader_id >= 0),
        Err(it) => (it.is("Timeout") || it.is("NotLeaderOrFollower")).then_some(false),
    }
}

fn check_voters(quorum: &Quorum) -> Result<(), String> {
    let behind = quorum::voters_behind(quorum).ok_or("the quorum has no leader")?;
    behind.first().map_or(Ok(()), |(voter, _)| Err(format!("controller {} is behind", voter.replica_id)))
}

fn check_partitions(topics: &[Topic]) -> Result<(), String> {
    let degraded = Degraded::find(topics);
    let mut lagging = degraded.offline.iter().chain(&degraded.under_replicated);
    let Some((topic, first)) = lagging.next() else { return Ok(()) };
    let count = 1 + lagging.count();
    Err(format!("offline or under-replicated partitions: {count}, such as {topic}-{}", first.index))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_client::cluster::Partition;
    use protocol::client::describe_quorum::ReplicaState;

    #[test]
    fn a_voter_that_is_behind_makes_the_cluster_unhealthy() {
        let voter =
            |replica_id, at| ReplicaState { replica_id, last_caught_up_timestamp: at, ..Default::default() };
        for (leader_id, at, is_healthy) in
            [(1, 99_000, true), (1, 90_000, false), (1, -1, false), (-1, 99_000, false)]
        {
            let current_voters = vec![voter(1, 100_000), voter(2, at)];
            let quorum = Quorum { leader_id, current_voters, ..Default::default() };
            assert_eq!(check_voters(&quorum).is_ok(), is_healthy, "{leader_id} {at}");
        }
    }

    #[test]
    fn an_offline_or_under_replicated_partition_makes_the_cluster_unhealthy() {
        for (leader, isr, is_healthy) in [(1, vec![2, 1], true), (1, vec![1], false), (-1, vec![1, 2], false)]
        {
            let partitions = vec![Partition {
                index: 0,
                error_code: 0,
                leader,
                leader_epoch: 0,
                replicas: vec![1, 2],
                isr,
            }];
            let topic = Topic {
                name: "t".into(),
                id: Default::default(),
                is_internal: false,
                error_code: 0,
                partitions,
            };
            assert_eq!(check_partitions(&[topic]).is_ok(), is_healthy);
        }
    }
}
