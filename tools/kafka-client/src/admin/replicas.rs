//! Admin calls for replicas: ElectLeaders, AlterPartitionReassignments and DescribeLogDirs.

use super::entry_result;
use super::offsets::PartitionName;
use crate::cluster::{Cluster, Partition, Route, checked};
use crate::failure::Exception;
use protocol::ApiKey;
use protocol::client::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use protocol::client::describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use protocol::client::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use std::collections::BTreeMap;

/// Fetches the metadata of all partitions.
pub fn partitions(cluster: &mut Cluster) -> Result<BTreeMap<PartitionName, Partition>, Exception> {
    let rows = cluster.topics(None)?.into_iter().flat_map(|topic| {
        topic.partitions.into_iter().map(move |partition| ((topic.name.clone(), partition.index), partition))
    });
    Ok(rows.collect())
}

pub type Results = BTreeMap<PartitionName, Option<Exception>>;

pub fn elect(
    cluster: &mut Cluster,
    kind: i8,
    partitions: Option<&[PartitionName]>,
) -> Result<Results, Exception> {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for (topic, index) in partitions.unwrap_or_default() {
        topics.entry(topic).or_default().push(*index);
    }
    let topics =
        topics.into_iter().map(|(topic, partitions)| TopicPartitions { topic: topic.into(), partitions });
    let request = ElectLeadersRequest {
        election_type: kind,
        topic_partitions: partitions.is_some().then(|| topics.collect()),
        timeout_ms: 15_000,
    };
    cluster.call("electLeaders", Route::Controller, |connection| {
        let response = connection.call_highest(&request)?;
        checked(response.error_code, None)?;
        let rows = response.replica_election_results.iter().flat_map(|topic| {
            topic.partition_result.iter().map(|row| {
                let exception = Exception::of_code(row.error_code, row.error_message.as_deref());
                ((topic.topic.to_string(), row.partition_id), (row.error_code != 0).then_some(exception))
            })
        });
        Ok(rows.collect())
    })
}

/// Starts reassignments, or cancels them where the replicas are `None`. Returns the partitions that failed.
pub fn reassign(
    cluster: &mut Cluster,
    wanted: &BTreeMap<PartitionName, Option<Vec<i32>>>,
    may_change_factor: bool,
) -> Result<BTreeMap<PartitionName, Exception>, Exception> {
    let mut topics: BTreeMap<&str, Vec<ReassignablePartition>> = BTreeMap::new();
    for ((topic, index), replicas) in wanted {
        let partition = ReassignablePartition { partition_index: *index, replicas: replicas.clone() };
        topics.entry(topic).or_default().push(partition);
    }
    let topics =
        topics.into_iter().map(|(name, partitions)| ReassignableTopic { name: name.into(), partitions });
    let request = AlterPartitionReassignmentsRequest {
        timeout_ms: 30_000,
        allow_replication_factor_change: may_change_factor,
        topics: topics.collect(),
    };
    cluster
        .call("alterPartitionReassignments", Route::Controller, |connection| {
            let version = connection.version(ApiKey::AlterPartitionReassignments, i16::MAX)?;
            let response = connection.call(&request, version)?;
            checked(response.error_code, response.error_message.as_deref())?;
            let mut errors = BTreeMap::new();
            for topic in &response.responses {
                for part in &topic.partitions {
                    if let Err(exception) = entry_result(part.error_code, part.error_message.as_deref())? {
                        errors.insert((topic.name.to_string(), part.partition_index), exception);
                    }
                }
            }
            Ok(errors)
        })
        .map_err(Exception::executed)
}

pub fn describe_log_dirs(
    cluster: &mut Cluster,
    id: i32,
) -> Result<DescribeLogDirsResponse<'static>, Exception> {
    describe_log_dirs_with(cluster, id, false)
}

/// With `include_holes`, a Corelog broker also reports the replicas that it cannot read.
pub fn describe_log_dirs_with(
    cluster: &mut Cluster,
    id: i32,
    include_holes: bool,
) -> Result<DescribeLogDirsResponse<'static>, Exception> {
    cluster.call("describeLogDirs", Route::Broker(id), |connection| {
        let request = DescribeLogDirsRequest { topics: None, include_holes, ..Default::default() };
        let response = connection.call_highest(&request)?;
        checked(response.error_code, None).map(|()| response.into_owned())
    })
}
