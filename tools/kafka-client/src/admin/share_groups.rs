//! Share groups: their members, and the start offsets of their share-partitions.

use super::batches::{ByName, NAMES_COUNT_MAX, OFFSETS_GROUPS_COUNT_MAX, only};
use super::entry_result;
use super::offsets::PartitionName;
use crate::cluster::{Cluster, Route};
use crate::failure::Exception;
use client::Error;
use protocol::client::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use protocol::client::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic,
};
use protocol::client::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsResponseGroup, DescribeShareGroupOffsetsResponsePartition,
};
use protocol::client::share_group_describe::{DescribedGroup, ShareGroupDescribeRequest};
use std::collections::BTreeMap;

/// A field is `None` until the broker knows it.
#[derive(Clone, Copy, Debug)]
pub struct ShareOffset {
    pub start: Option<i64>,
    pub leader_epoch: Option<i32>,
    pub lag: Option<i64>,
}

impl ShareOffset {
    #[must_use]
    pub fn of(entry: &DescribeShareGroupOffsetsResponsePartition<'_>) -> Self {
        let start = Some(entry.start_offset).filter(|offset| *offset >= 0);
        Self {
            start,
            leader_epoch: start.map(|_| entry.leader_epoch).filter(|epoch| *epoch >= 0),
            lag: start.map(|_| entry.lag).filter(|lag| *lag >= 0),
        }
    }
}

/// Every share-partition that a group has state for.
pub type ShareOffsets = BTreeMap<PartitionName, ShareOffset>;

impl Cluster {
    pub fn describe_share_groups(&mut self, ids: &[impl AsRef<str>]) -> ByName<DescribedGroup<'static>> {
        self.call_coordinators(
            "describeShareGroups",
            Route::Group,
            (ids, NAMES_COUNT_MAX),
            |connection, ids, _| {
                let group_ids = ids.iter().map(|&id| id.into()).collect();
                let request = ShareGroupDescribeRequest { group_ids, include_authorized_operations: false };
                let groups = connection.call_highest(&request)?.groups.into_iter().map(|group| {
                    let checked = entry_result(group.error_code, group.error_message.as_deref());
                    (group.group_id.to_string(), checked.map(|it| it.map(|()| group.into_owned())))
                });
                Ok(groups.collect())
            },
        )
    }

    pub fn share_offsets(&mut self, id: &str) -> Result<ShareOffsets, Exception> {
        only(self.share_offsets_of_each(&[id]))
    }

    pub fn share_offsets_of_each(&mut self, ids: &[impl AsRef<str>]) -> ByName<ShareOffsets> {
        let all = (ids, OFFSETS_GROUPS_COUNT_MAX);
        self.call_coordinators("describeShareGroupOffsets", Route::Group, all, |connection, ids, _| {
            let groups = ids
                .iter()
                .map(|&id| DescribeShareGroupOffsetsRequestGroup { group_id: id.into(), topics: None });
            let response =
                connection.call_highest(&DescribeShareGroupOffsetsRequest { groups: groups.collect() })?;
            Ok(response.groups.iter().map(|group| (group.group_id.to_string(), offsets_of(group))).collect())
        })
    }

    /// Sets start offsets of an empty group, which is created if need be. Returns the first error.
    pub fn alter_share_offsets(
        &mut self,
        id: &str,
        offsets: &[(PartitionName, i64)],
    ) -> Result<(), Exception> {
        let topics = super::offsets::by_topic(offsets).into_iter().map(|(name, entries)| {
            let partitions = entries.into_iter().map(|(partition_index, start_offset)| {
                AlterShareGroupOffsetsRequestPartition { partition_index, start_offset }
            });
            AlterShareGroupOffsetsRequestTopic { topic_name: name.into(), partitions: partitions.collect() }
        });
        let request = AlterShareGroupOffsetsRequest { group_id: id.into(), topics: topics.collect() };
        self.call("alterShareGroupOffsets", Route::Group(id), |connection| {
            let response = connection.call_highest(&request)?;
            let mut result = entry_result(response.error_code, response.error_message.as_deref())?;
            for entry in response.responses.iter().flat_map(|topic| &topic.partitions) {
                result = result.and(entry_result(entry.error_code, entry.error_message.as_deref())?);
            }
            Ok(result)
        })?
    }

    /// Deletes an empty group's state for these topics: the result for each, or an error of the whole
    /// request.
    pub fn delete_share_offsets(
        &mut self,
        id: &str,
        topics: &[&str],
    ) -> Result<BTreeMap<String, Result<(), Exception>>, Exception> {
        let topics =
            topics.iter().map(|name| DeleteShareGroupOffsetsRequestTopic { topic_name: (*name).into() });
        let request = DeleteShareGroupOffsetsRequest { group_id: id.into(), topics: topics.collect() };
        self.call("deleteShareGroupOffsets", Route::Group(id), |connection| {
            let response = connection.call_highest(&request)?;
            if let Err(exception) = entry_result(response.error_code, response.error_message.as_deref())? {
                return Ok(Err(exception));
            }
            let mut results = BTreeMap::new();
            for topic in &response.responses {
                results.insert(
                    topic.topic_name.to_string(),
                    entry_result(topic.error_code, topic.error_message.as_deref())?,
                );
            }
            Ok(Ok(results))
        })?
    }
}

fn offsets_of(
    group: &DescribeShareGroupOffsetsResponseGroup<'_>,
) -> Result<Result<ShareOffsets, Exception>, Error> {
    if let Err(exception) = entry_result(group.error_code, group.error_message.as_deref())? {
        return Ok(Err(exception));
    }
    let mut offsets = BTreeMap::new();
    for topic in &group.topics {
        for entry in &topic.partitions {
            // Kafka's client leaves out a partition with an error, too.
            if entry_result(entry.error_code, entry.error_message.as_deref())?.is_ok() {
                offsets.insert((topic.topic_name.to_string(), entry.partition_index), ShareOffset::of(entry));
            }
        }
    }
    Ok(Ok(offsets))
}
