//! Groups that commit offsets of the topic `t`, and a `__consumer_offsets` with two partitions.

use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetCommitResponse,
};
use protocol::client::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics, OffsetFetchResponse,
};

use crate::rig::Rig;
use crate::rig::clients::Sent;
use crate::rig::records::partition_in;

/// The id of `__consumer_offsets`.
pub const OFFSETS: u8 = 1;

/// Commits offsets of `t` without group membership.
pub fn commit(rig: &mut Rig, group: &str, offsets: &[i64]) -> Sent<OffsetCommitResponse<'static>> {
    let partition = |(index, offset): (i32, &i64)| OffsetCommitRequestPartition {
        partition_index: index,
        committed_offset: *offset,
        committed_leader_epoch: -1,
        committed_metadata: Some("".into()),
    };
    let request = OffsetCommitRequest {
        group_id: group.to_owned().into(),
        generation_id_or_member_epoch: -1,
        topics: vec![OffsetCommitRequestTopic {
            name: "t".into(),
            partitions: (0..).zip(offsets).map(partition).collect(),
            ..Default::default()
        }],
        ..Default::default()
    };
    rig.send(9, &request)
}

pub fn send_offset_fetch(rig: &mut Rig, groups: &[&str]) -> Sent<OffsetFetchResponse<'static>> {
    let group = |name: &&str| OffsetFetchRequestGroup {
        group_id: (*name).to_owned().into(),
        topics: Some(vec![OffsetFetchRequestTopics {
            name: "t".into(),
            partition_indexes: vec![0, 1],
            ..Default::default()
        }]),
        ..Default::default()
    };
    let request = OffsetFetchRequest { groups: groups.iter().map(group).collect(), ..Default::default() };
    rig.send(9, &request)
}

/// The groups' committed offsets for the first two partitions, or the error.
pub fn committed(rig: &mut Rig, groups: &[&str]) -> String {
    let sent = send_offset_fetch(rig, groups);
    let Some(response) = rig.take_response(sent) else { return "-".to_owned() };
    let text = response.groups.iter().map(|group| match group.error_code {
        0 => {
            let rows = group.topics.iter().flat_map(|topic| &topic.partitions);
            let offsets = rows.map(|row| row.committed_offset.to_string()).collect::<Vec<_>>().join(",");
            format!("{}={offsets}", group.group_id)
        }
        code => format!("{}:{code}", group.group_id),
    });
    text.collect::<Vec<_>>().join(" ")
}

/// Changes the leader of `__consumer_offsets`.
pub fn lead(rig: &mut Rig, leader: i32, epoch: i32) {
    rig.apply(&[0, 1].map(|index| partition_in(epoch, OFFSETS, index, &[1, 2], &[leader], leader)));
}
