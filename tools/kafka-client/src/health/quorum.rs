//! The state of the metadata quorum, and the voters that lag.

use crate::admin::quorum::describe;
use crate::cluster::{Cluster, Route, exception_of};
use crate::failure::Exception;
use protocol::client::describe_quorum::{ReplicaState, ResponsePartitionData};

pub type Quorum = ResponsePartitionData<'static>;

/// An idle voter fetches twice a second.
const BEHIND_MS_MAX: i64 = 5_000;

/// The broker forwards the request, so it times out while no controller leads.
pub fn load(cluster: &mut Cluster) -> Result<Quorum, Exception> {
    load_with_voters(cluster, &mut Vec::new())
}

/// Also lists each voter's first `host:port`, which controllers report from Kafka 3.9 on.
pub fn load_with_voters(cluster: &mut Cluster, voters: &mut Vec<(i32, String)>) -> Result<Quorum, Exception> {
    let response = cluster.call("describeMetadataQuorum", Route::Any, describe)?;
    for (id, listener) in response.nodes.iter().filter_map(|it| Some((it.node_id, it.listeners.first()?))) {
        let host = listener.host.trim_matches(['[', ']']);
        let port = listener.port;
        voters.push((
            id,
            if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") },
        ));
    }
    let partition = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
    partition.ok_or_else(|| exception_of(&client::Error::Missing("partition")))
}

/// The voters that lag, each with its lag in ms. `None` if no voter leads.
#[must_use]
pub fn voters_behind(quorum: &Quorum) -> Option<Vec<(&ReplicaState, i64)>> {
    let voters = &quorum.current_voters;
    let now = voters.iter().find(|voter| voter.replica_id == quorum.leader_id)?.last_caught_up_timestamp;
    let lags = voters.iter().map(|voter| (voter, now.saturating_sub(voter.last_caught_up_timestamp)));
    Some(lags.filter(|(_, lag_ms)| *lag_ms > BEHIND_MS_MAX).collect())
}

/// The observer as which the node of this voter has fetched since, under another directory id.
#[must_use]
pub fn observer_in_place_of<'q>(quorum: &'q Quorum, voter: &ReplicaState) -> Option<&'q ReplicaState> {
    quorum.observers.iter().find(|observer| {
        observer.replica_id == voter.replica_id
            && observer.replica_directory_id != voter.replica_directory_id
            && observer.last_fetch_timestamp > voter.last_fetch_timestamp
    })
}
