//! The members of groups of all four types, in one form.

use super::listing::{ByGroup, Group, in_batches, only};
use crate::api::groups::GroupType;
use crate::call::Failure;
use crate::kafka::brokers::Brokers;
use crate::kafka::context::Topics;
use crate::kafka::warnings::checked;
use kafka_client::admin::groups::{Described, Member};
use kafka_client::admin::streams_groups::active_partitions;
use protocol::client::consumer_group_describe::{self, ConsumerGroupDescribeRequest};
use protocol::client::describe_groups::{self, DescribeGroupsRequest};
use protocol::client::share_group_describe::{self, ShareGroupDescribeRequest};
use protocol::client::streams_group_describe::{self, StreamsGroupDescribeRequest};
use std::cell::Cell;
use std::collections::BTreeSet;

/// Assigned partitions that are copied from one classic group, whose leader may name a partition any number
/// of times.
const ASSIGNED_COUNT_MAX: usize = 100_000;

pub fn one(brokers: &Brokers, topics: &Topics, group: &Group) -> Result<Described, Failure> {
    only(each(brokers, [group], |response| described(response, topics, group.coordinator)))
}

/// The member count of each group, and the topics of which its members have partitions.
pub fn summaries<'a>(
    brokers: &Brokers,
    topics: &Topics,
    groups: impl IntoIterator<Item = &'a Group>,
) -> ByGroup<(usize, BTreeSet<String>)> {
    each(brokers, groups, |response| {
        let members = described(response, topics, -1).members;
        (
            members.len(),
            members.into_iter().flat_map(|member| member.assignment).map(|(topic, _)| topic).collect(),
        )
    })
}

fn described(response: Response<'_>, topics: &Topics, coordinator: i32) -> Described {
    match response {
        Response::Classic(group) => {
            let count = Cell::new(0);
            Described::of_classic(group, coordinator, &|topic, index| {
                topics.partition(topic, index).is_some()
                    && count.replace(count.get() + 1) < ASSIGNED_COUNT_MAX
            })
        }
        Response::Consumer(group) => Described::of_consumer(group, coordinator),
        Response::Share(group) => of_share(group, coordinator),
        Response::Streams(group) => of_streams(group, coordinator),
    }
}

#[derive(Clone, Copy)]
enum Response<'a> {
    Classic(&'a describe_groups::DescribedGroup<'a>),
    Consumer(&'a consumer_group_describe::DescribedGroup<'a>),
    Share(&'a share_group_describe::DescribedGroup<'a>),
    Streams(&'a streams_group_describe::DescribedGroup<'a>),
}

fn each<'a, T: Send>(
    brokers: &Brokers,
    groups: impl IntoIterator<Item = &'a Group>,
    read: impl Fn(Response<'_>) -> T + Sync,
) -> ByGroup<T> {
    in_batches(brokers, groups, |connection, kind, ids| {
        let group_ids = ids.iter().map(|&id| id.into()).collect();
        // The four responses are of different types with the same fields.
        macro_rules! describe {
            ($request:expr, $variant:ident) => {
                connection
                    .call_highest(&$request)?
                    .groups
                    .iter()
                    .map(|group| {
                        let result = checked(group.error_code, group.error_message.as_deref());
                        (group.group_id.to_string(), result.map(|()| read(Response::$variant(group))))
                    })
                    .collect()
            };
        }
        Ok(match kind {
            GroupType::Classic => {
                describe!(DescribeGroupsRequest { groups: group_ids, ..Default::default() }, Classic)
            }
            GroupType::Consumer => {
                describe!(ConsumerGroupDescribeRequest { group_ids, ..Default::default() }, Consumer)
            }
            GroupType::Share => {
                describe!(ShareGroupDescribeRequest { group_ids, ..Default::default() }, Share)
            }
            GroupType::Streams => {
                describe!(StreamsGroupDescribeRequest { group_ids, ..Default::default() }, Streams)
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
