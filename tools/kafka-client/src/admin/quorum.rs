//! DescribeQuorum for the metadata log.

use crate::cluster::checked;
use protocol::client::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumResponse, RequestPartitionData, RequestTopicData,
};

/// Describes the quorum. The response has a first topic with a first partition.
pub fn describe(
    connection: &mut client::Connection,
) -> Result<DescribeQuorumResponse<'static>, client::Error> {
    let request = DescribeQuorumRequest {
        topics: vec![RequestTopicData {
            topic_name: "__cluster_metadata".into(),
            partitions: vec![RequestPartitionData { partition_index: 0 }],
        }],
    };
    let response = connection.call_highest(&request)?;
    checked(response.error_code, response.error_message.as_deref())?;
    let partition = response.topics.first().and_then(|topic| topic.partitions.first());
    let partition = partition.ok_or(client::Error::Missing("partition"))?;
    checked(partition.error_code, partition.error_message.as_deref())?;
    Ok(response.into_owned())
}
