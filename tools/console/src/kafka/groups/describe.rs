//! The members of groups of all four types, in one form.

use super::listing::{ByGroup, Group, GroupType, in_batches, only};
use crate::call::Failure;
use crate::kafka::brokers::Brokers;
use crate::kafka::warnings::checked;
use protocol::client::consumer_group_describe::ConsumerGroupDescribeRequest;
use protocol::client::describe_groups::DescribeGroupsRequest;
use protocol::client::share_group_describe::{self, ShareGroupDescribeRequest};
use protocol::client::streams_group_describe::{self, StreamsGroupDescribeRequest};
use tools::admin::groups::{Described, Member};
use tools::admin::streams_groups::active_partitions;

pub fn one(brokers: &Brokers, group: &Group) -> Result<Described, Failure> {
    only(all(brokers, [group]))
}

pub fn all<'a>(brokers: &Brokers, groups: impl IntoIterator<Item = &'a Group>) -> ByGroup<Described> {
    in_batches(brokers, groups, |connection, coordinator, kind, ids| {
        let group_ids = ids.iter().map(|&id| id.into()).collect();
        // The four responses are of different types with the same fields.
        macro_rules! describe {
            ($request:expr, $convert:path) => {
                connection
                    .call_highest(&$request)?
                    .groups
                    .iter()
                    .map(|group| {
                        let result = checked(group.error_code, group.error_message.as_deref());
                        (group.group_id.to_string(), result.map(|()| $convert(group, coordinator)))
                    })
                    .collect()
            };
        }
        Ok(match kind {
            GroupType::Classic => {
                describe!(
                    DescribeGroupsRequest { groups: group_ids, ..Default::default() },
                    Described::of_classic
                )
            }
            GroupType::Consumer => {
                describe!(
                    ConsumerGroupDescribeRequest { group_ids, ..Default::default() },
                    Described::of_consumer
                )
            }
            GroupType::Share => {
                describe!(ShareGroupDescribeRequest { group_ids, ..Default::default() }, of_share)
            }
            GroupType::Streams => {
                describe!(StreamsGroupDescribeRequest { group_ids, ..Default::default() }, of_streams)
            }
        })
    })
}

fn of_share(group: &share_group_describe::DescribedGroup<'_>, coordinator: i32) -> Described {
    let members = group.members.iter().map(|member| {
        let topics = member.assignment.topic_partitions.iter();
        let assignment = topics
            .flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic_name.to_string(), *index)));
        Member {
            id: member.member_id.to_string(),
            instance_id: None,
            client_id: member.client_id.to_string(),
            host: member.client_host.to_string(),
            epoch: Some(member.member_epoch),
            is_upgraded: None,
            assignment: assignment.collect(),
            target: Vec::new(),
        }
    });
    Described {
        id: group.group_id.to_string(),
        state: group.group_state.to_string(),
        assignor: group.assignor_name.to_string(),
        coordinator,
        epochs: Some((group.group_epoch, group.assignment_epoch)),
        members: members.collect(),
        is_classic: false,
    }
}

fn of_streams(group: &streams_group_describe::DescribedGroup<'_>, coordinator: i32) -> Described {
    let members = group.members.iter().map(|member| Member {
        id: member.member_id.to_string(),
        instance_id: member.instance_id.as_deref().map(str::to_owned),
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
        epoch: Some(member.member_epoch),
        is_upgraded: None,
        assignment: active_partitions(group, member).into_iter().collect(),
        target: Vec::new(),
    });
    Described {
        id: group.group_id.to_string(),
        state: group.group_state.to_string(),
        assignor: group.assignor_name.as_deref().unwrap_or_default().to_owned(),
        coordinator,
        epochs: Some((group.group_epoch, group.assignment_epoch)),
        members: members.collect(),
        is_classic: false,
    }
}
