//! Committed offsets, requests for all groups, and a group coordinator that moves.

use std::borrow::Cow;

use protocol::ErrorCode;
use protocol::client::delete_groups::DeleteGroupsRequest;
use protocol::client::describe_groups::DescribeGroupsRequest;
use protocol::client::list_groups::ListGroupsRequest;
use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::client::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use protocol::client::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics};

use crate::cluster::{
    self, CONSUMER_OFFSETS, GROUP_TOPICS_COUNT, PARTITIONS_COUNT, Size, Topic, each_partition,
};
use crate::host::{FIRST_CONNECTION, Host};

/// It has an offset for every local partition.
const MIRROR: &str = "mirror";
pub const GROUP_OFFSETS_COUNT: usize = GROUP_TOPICS_COUNT * PARTITIONS_COUNT as usize;

pub fn run(host: &mut Host) {
    let mut request = commit("", host.size.group_topics());
    for group_id in group_ids(host.size) {
        request.group_id = group_id;
        host.request(&request);
    }
    all_groups(host);
    wide_group(host);
    coordinator_moves(host);
}

/// The groups that only have offsets.
pub fn group_ids(size: Size) -> Vec<Cow<'static, str>> {
    (0..size.groups_count()).map(|number| format!("application-{number}").into()).collect()
}

fn commit(group: &'static str, topics: impl Iterator<Item = Topic>) -> OffsetCommitRequest<'static> {
    let topics = topics.map(|topic| OffsetCommitRequestTopic {
        name: topic.name(),
        topic_id: topic.id(),
        partitions: each_partition(|partition_index| OffsetCommitRequestPartition {
            partition_index,
            committed_offset: 1,
            ..Default::default()
        }),
    });
    OffsetCommitRequest { group_id: group.into(), topics: topics.collect(), ..Default::default() }
}

/// Fetches the groups' offsets for these topics, or for all. Returns how many are committed.
pub fn committed_count(host: &mut Host, groups: &[Cow<'static, str>], topics: Option<Vec<Topic>>) -> usize {
    let row = |topic: &Topic| OffsetFetchRequestTopics {
        name: topic.name(),
        topic_id: topic.id(),
        partition_indexes: each_partition(|index| index),
    };
    let groups = groups.iter().map(|group_id| OffsetFetchRequestGroup {
        group_id: group_id.clone(),
        topics: topics.as_ref().map(|topics| topics.iter().map(row).collect()),
        ..Default::default()
    });
    let response = host.request(&OffsetFetchRequest { groups: groups.collect(), ..Default::default() });
    let topics = response.groups.iter().flat_map(|group| &group.topics);
    topics.flat_map(|topic| &topic.partitions).filter(|row| row.committed_offset >= 0).count()
}

pub fn groups_count(host: &mut Host) -> usize {
    host.request(&ListGroupsRequest::default()).groups.len()
}

fn all_groups(host: &mut Host) {
    let groups = group_ids(host.size);
    assert_eq!(host.measure("all_groups_are_listed", groups_count), groups.len());

    let request = DescribeGroupsRequest { groups: groups.clone(), include_authorized_operations: true };
    assert_eq!(host.measure_request("all_groups_are_described", &request).groups.len(), groups.len());

    let count = host.measure("offsets_of_all_groups", |host| committed_count(host, &groups, None));
    assert_eq!(count, groups.len() * GROUP_OFFSETS_COUNT);

    let groups_names =
        Vec::from_iter(groups.iter().take(host.size.of(500)).map(|id| Cow::from(format!("old-{id}"))));
    let mut request = commit("", host.size.group_topics().take(5));
    for group_id in &groups_names {
        request.group_id = group_id.clone();
        host.request(&request);
    }
    host.measure_request("many_groups_are_deleted", &DeleteGroupsRequest { groups_names });
    assert_eq!(groups_count(host), groups.len());
}

fn wide_group(host: &mut Host) {
    let size = host.size;
    let group = [MIRROR.into()];
    let request = commit(MIRROR, size.local_topics());
    host.measure_request("commit_of_all_partitions", &request);
    host.measure("offsets_of_all_partitions", |host| {
        for topics in [None, Some(size.local_topics().collect())] {
            assert_eq!(committed_count(host, &group, topics), size.local_partitions_count());
        }
    });

    let topics = size.local_topics().map(|topic| OffsetDeleteRequestTopic {
        name: topic.name(),
        partitions: each_partition(|partition_index| OffsetDeleteRequestPartition { partition_index }),
    });
    let deletion = OffsetDeleteRequest { group_id: MIRROR.into(), topics: topics.collect() };
    host.measure_request("offsets_of_all_partitions_are_deleted", &deletion);
    assert_eq!(committed_count(host, &group, None), 0);

    host.request(&request);
    let deletion = DeleteGroupsRequest { groups_names: group.to_vec() };
    host.measure_request("group_with_many_offsets_is_deleted", &deletion);
    assert_eq!(committed_count(host, &group, None), 0);
}

fn coordinator_moves(host: &mut Host) {
    let groups = group_ids(host.size);
    host.measure_change("group_coordinators_move_away", cluster::move_to(host, CONSUMER_OFFSETS, 2));
    let sent = host.send(FIRST_CONNECTION, &commit(MIRROR, host.size.group_topics()));
    host.receive_with(ErrorCode::NotCoordinator.code(), sent);

    host.measure_change("group_coordinators_load", cluster::move_to(host, CONSUMER_OFFSETS, 1));
    assert_eq!(groups_count(host), groups.len());
    assert_eq!(committed_count(host, &groups[groups.len() - 1..], None), GROUP_OFFSETS_COUNT);
}
