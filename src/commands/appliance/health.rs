//! Whether a cluster can spare a node, as a Kafka client sees it.

use kafka_client::admin::offsets::PartitionName;
use kafka_client::admin::topics::Reassignment;
use kafka_client::cluster::{Cluster, Route, Topic};
use kafka_client::failure::Exception;
use kafka_client::health::partitions::Degraded;
use kafka_client::health::quorum::{self, Quorum};
use protocol::ErrorCode;
use std::collections::{BTreeMap, BTreeSet};

type Moves = BTreeMap<PartitionName, Reassignment>;

pub fn check(cluster: &mut Cluster, id: &str) -> Result<(), String> {
    let failed = |it: Exception| format!("{} (see --bootstrap-server and --command-config)", it.message());
    let found = cluster.id().map_err(failed)?;
    if found != id {
        return Err(format!("--bootstrap-server is in cluster {found}, and the node in {id}"));
    }
    check_voters(&quorum::load(cluster).map_err(failed)?)?;
    // A reassignment that starts or ends meanwhile is in one of the two lists.
    let earlier = moves(cluster);
    let topics = cluster.topics(None).map_err(failed)?;
    check_partitions(&topics, &[earlier, moves(cluster)])?;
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
        Err(it) => {
            (it.is(ErrorCode::RequestTimedOut) || it.is(ErrorCode::NotLeaderOrFollower)).then_some(false)
        }
    }
}

fn check_voters(quorum: &Quorum) -> Result<(), String> {
    let behind = quorum::voters_behind(quorum).ok_or("the quorum has no leader")?;
    behind.first().map_or(Ok(()), |(voter, _)| Err(format!("controller {} is behind", voter.replica_id)))
}

/// If the request fails, a replica that is being added counts as lagging.
fn moves(cluster: &mut Cluster) -> Moves {
    cluster.reassignments_at(Route::Any, None).unwrap_or_default()
}

/// A balancer can copy replicas for hours, and a config on trial would be rolled back meanwhile.
fn check_partitions(topics: &[Topic], moves: &[Moves]) -> Result<(), String> {
    let mut degraded = Degraded::find(topics);
    moves.iter().for_each(|moves| degraded.ignore_adding_replicas(moves));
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

    fn topic(leader: i32, replicas: &[i32], isr: &[i32]) -> Topic {
        let replicas = replicas.to_vec();
        let isr = isr.to_vec();
        let partitions = vec![Partition { index: 0, error_code: 0, leader, leader_epoch: 0, replicas, isr }];
        Topic { name: "t".into(), id: Default::default(), is_internal: false, error_code: 0, partitions }
    }

    #[test]
    fn an_offline_or_under_replicated_partition_makes_the_cluster_unhealthy() {
        for (leader, isr, is_healthy) in [(1, vec![2, 1], true), (1, vec![1], false), (-1, vec![1, 2], false)]
        {
            assert_eq!(check_partitions(&[topic(leader, &[1, 2], &isr)], &[]).is_ok(), is_healthy);
        }
    }

    #[test]
    fn a_move_in_flight_leaves_the_cluster_healthy_while_its_old_replicas_are_in_sync() {
        let moving = Reassignment { replicas: vec![1, 3, 2], adding: vec![3], removing: vec![2] };
        let moves = [Moves::new(), [(("t".to_owned(), 0), moving)].into()];
        let is_healthy = |isr: &[i32]| check_partitions(&[topic(1, &[1, 3, 2], isr)], &moves).is_ok();
        assert_eq!([is_healthy(&[1, 2]), is_healthy(&[1]), is_healthy(&[1, 3])], [true, false, false]);
    }
}
