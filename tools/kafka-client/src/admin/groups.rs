//! Admin calls for groups: list, describe and delete groups, their members and their committed offsets.

use super::batches::{ByName, NAMES_COUNT_MAX, OFFSETS_GROUPS_COUNT_MAX, only};
use super::entry_result;
use super::offsets::PartitionName;
use crate::cluster::{Cluster, Route, checked};
use crate::failure::{ErrorKind, Exception};
use client::{Connection, Error};
use protocol::client::consumer_group_describe::{self, Assignment, ConsumerGroupDescribeRequest};
use protocol::client::consumer_protocol_assignment::ConsumerProtocolAssignment;
use protocol::client::delete_groups::DeleteGroupsRequest;
use protocol::client::describe_groups::{self, DescribeGroupsRequest};
use protocol::client::leave_group::{LeaveGroupRequest, MemberIdentity};
use protocol::client::list_groups::ListGroupsRequest;
use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::client::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use protocol::client::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup};
use protocol::{ApiKey, Message, Reader};
use std::collections::BTreeMap;

/// A group as brokers list it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    pub id: String,
    /// `Classic`, `Consumer`, `Share` or `Streams`. Empty if the broker is too old to report the type.
    pub kind: String,
    /// The protocol type: `consumer`, `share`, `connect`, or empty.
    pub protocol: String,
    pub state: String,
}

#[derive(Clone, Debug)]
pub struct Described {
    pub id: String,
    pub state: String,
    pub assignor: String,
    pub coordinator: i32,
    /// The group epoch and the target assignment epoch. `None` in a classic group.
    pub epochs: Option<(i32, i32)>,
    pub members: Vec<Member>,
    pub is_classic: bool,
}

#[derive(Clone, Debug)]
pub struct Member {
    pub id: String,
    pub instance_id: Option<String>,
    pub client_id: String,
    pub host: String,
    pub epoch: Option<i32>,
    /// Whether the member uses the KIP-848 protocol. `None` if the broker does not report it.
    pub is_upgraded: Option<bool>,
    pub assignment: Vec<PartitionName>,
    pub target: Vec<PartitionName>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Committed {
    pub offset: i64,
    pub leader_epoch: Option<i32>,
}

/// The offsets that a group has committed.
pub type Commits = BTreeMap<PartitionName, Committed>;

impl Described {
    #[must_use]
    pub fn of_consumer(group: &consumer_group_describe::DescribedGroup<'_>, coordinator: i32) -> Self {
        let members = group.members.iter().map(|member| Member {
            id: member.member_id.to_string(),
            instance_id: member.instance_id.as_deref().map(str::to_owned),
            client_id: member.client_id.to_string(),
            host: member.client_host.to_string(),
            epoch: Some(member.member_epoch),
            is_upgraded: (member.member_type >= 0).then_some(member.member_type == 1),
            assignment: partitions(&member.assignment),
            target: partitions(&member.target_assignment),
        });
        Self {
            id: group.group_id.to_string(),
            state: group.group_state.to_string(),
            assignor: group.assignor_name.to_string(),
            coordinator,
            epochs: Some((group.group_epoch, group.assignment_epoch)),
            members: members.collect(),
            is_classic: false,
        }
    }

    /// The group's leader writes the assignments and no broker checks them, so `keep` chooses which
    /// partitions are copied.
    #[must_use]
    pub fn of_classic(
        group: &describe_groups::DescribedGroup<'_>,
        coordinator: i32,
        keep: &dyn Fn(&str, i32) -> bool,
    ) -> Self {
        // Other protocols, such as Connect's, have assignments of their own format.
        let has_consumers = matches!(&*group.protocol_type, "" | "consumer");
        let members = group.members.iter().map(|member| Member {
            id: member.member_id.to_string(),
            instance_id: member.group_instance_id.as_deref().map(str::to_owned),
            client_id: member.client_id.to_string(),
            host: member.client_host.to_string(),
            epoch: None,
            is_upgraded: None,
            assignment: if has_consumers { assigned(&member.member_assignment, keep) } else { Vec::new() },
            target: Vec::new(),
        });
        Self {
            id: group.group_id.to_string(),
            state: group.group_state.to_string(),
            assignor: group.protocol_data.to_string(),
            coordinator,
            epochs: None,
            members: members.collect(),
            is_classic: true,
        }
    }
}

impl Cluster {
    /// Lists the groups of all brokers, in the order of Kafka's client. An empty filter matches every type or
    /// state.
    pub fn list_groups(&mut self, kinds: &[&str], states: &[&str]) -> Result<Vec<Listed>, Exception> {
        let is_wanted = |text: &str, wanted: &[&str]| {
            wanted.is_empty() || wanted.iter().any(|known| known.eq_ignore_ascii_case(text))
        };
        let mut out: Vec<Listed> = Vec::new();
        let nodes = self.nodes_for("findAllBrokers").map_err(|cause| {
            let why = "Failed to find brokers to send ListGroups";
            Exception::new(ErrorKind::Kafka, why).because(cause)
        })?;
        for node in nodes {
            let groups = self.call("listGroups", Route::Broker(node.id), |it| list_of_kinds(it, kinds))?;
            out.extend(
                groups
                    .into_iter()
                    .filter(|group| is_wanted(&group.kind, kinds) && is_wanted(&group.state, states)),
            );
        }
        let buckets = crate::hashed::buckets_grown_to(out.len());
        crate::hashed::sort(&mut out, buckets, |group| crate::hashed::text(&group.id));
        Ok(out)
    }

    /// Describes a KIP-848 or classic consumer group.
    pub fn describe_group(&mut self, id: &str) -> Result<Described, Exception> {
        only(self.describe_groups(&[id]))
    }

    pub fn describe_groups(&mut self, ids: &[impl AsRef<str>]) -> ByName<Described> {
        let all = (ids, NAMES_COUNT_MAX);
        let newer =
            self.call_coordinators("describeConsumerGroups", Route::Group, all, |connection, ids, node| {
                match connection.version(ApiKey::ConsumerGroupDescribe, i16::MAX) {
                    Err(Error::NoVersion(_)) => {
                        return Ok(ids.iter().map(|&id| (id.into(), Ok(Ok(None)))).collect());
                    }
                    known => known.map(drop)?,
                }
                let group_ids = ids.iter().map(|&id| id.into()).collect();
                let request =
                    ConsumerGroupDescribeRequest { group_ids, include_authorized_operations: false };
                let groups = connection.call_highest(&request)?.groups.into_iter().map(|group| {
                    let result = match group.error_code {
                        // The group may be a classic group.
                        GROUP_ID_NOT_FOUND | UNSUPPORTED_VERSION => Ok(Ok(None)),
                        code => entry_result(code, group.error_message.as_deref())
                            .map(|it| it.map(|()| Some(Described::of_consumer(&group, node)))),
                    };
                    (group.group_id.into_owned(), result)
                });
                Ok(groups.collect())
            });
        let others = newer.iter().filter(|(_, group)| matches!(group, Ok(None))).map(|(id, _)| id);
        let mut groups = self.describe_classic_groups(&Vec::from_iter(others));
        groups.extend(newer.into_iter().filter_map(|(id, group)| Some((id, group.transpose()?))));
        // A retry may have gone to another coordinator.
        let found = Vec::from_iter(ids.iter().map(AsRef::as_ref).filter(|id| groups[*id].is_ok()));
        for (id, node) in self.coordinators(Route::Group(""), &found) {
            if let (Some(Ok(group)), Ok(node)) = (groups.get_mut(&id), node) {
                group.coordinator = node;
            }
        }
        groups
    }

    fn describe_classic_groups(&mut self, ids: &[&String]) -> ByName<Described> {
        let all = (ids, NAMES_COUNT_MAX);
        self.call_coordinators("describeConsumerGroups", Route::Group, all, |connection, ids, node| {
            let groups = ids.iter().map(|&id| id.into()).collect();
            let request = DescribeGroupsRequest { groups, include_authorized_operations: false };
            let groups = connection.call_highest(&request)?.groups.into_iter().map(|group| {
                let id = group.group_id.to_string();
                let protocol = &*group.protocol_type;
                let described = |()| match protocol {
                    "" | "consumer" => Ok(Described::of_classic(&group, node, &|_, _| true)),
                    _ => Err(Exception::argument(format!(
                        "GroupId {id} is not a consumer group ({protocol})."
                    ))),
                };
                let result = entry_result(group.error_code, group.error_message.as_deref())
                    .map(|it| it.and_then(described));
                (id, result)
            });
            Ok(groups.collect())
        })
    }

    /// Fetches all committed offsets of a group.
    pub fn committed(&mut self, group: &str) -> Result<Commits, Exception> {
        only(self.committed_of_each(&[group]))
    }

    pub fn committed_of_each(&mut self, groups: &[impl AsRef<str>]) -> ByName<Commits> {
        let all = (groups, OFFSETS_GROUPS_COUNT_MAX);
        self.call_coordinators("listConsumerGroupOffsets", Route::Group, all, |connection, ids, _| {
            let groups = commits(connection, ids)?.into_iter();
            Ok(groups
                .map(|(id, code, commits)| (id, entry_result(code, None).map(|it| it.map(|()| commits))))
                .collect())
        })
    }

    /// Commits offsets for an empty group. Returns the first error.
    pub fn commit(&mut self, group: &str, offsets: &[(PartitionName, i64)]) -> Result<(), Exception> {
        let mut topics: BTreeMap<&str, Vec<OffsetCommitRequestPartition<'_>>> = BTreeMap::new();
        for ((topic, index), offset) in offsets {
            topics.entry(topic).or_default().push(OffsetCommitRequestPartition {
                partition_index: *index,
                committed_offset: *offset,
                committed_leader_epoch: -1,
                committed_metadata: Some("".into()),
            });
        }
        let topics = topics.into_iter().map(|(name, partitions)| OffsetCommitRequestTopic {
            name: name.into(),
            partitions,
            ..Default::default()
        });
        let request = OffsetCommitRequest {
            group_id: group.into(),
            generation_id_or_member_epoch: -1,
            retention_time_ms: -1,
            topics: topics.collect(),
            ..Default::default()
        };
        if request.topics.is_empty() {
            return Ok(());
        }
        self.call("offsetCommit", Route::Group(group), |connection| {
            let version = connection.version(ApiKey::OffsetCommit, OFFSETS_BY_NAME_MAX)?;
            let response = connection.call(&request, version)?;
            for part in response.topics.iter().flat_map(|topic| &topic.partitions) {
                if let Err(exception) = entry_result(part.error_code, None)? {
                    return Ok(Err(exception));
                }
            }
            Ok(Ok(()))
        })?
    }

    /// Deletes committed offsets. Returns a result for each partition, or the top-level error.
    pub fn delete_offsets(
        &mut self,
        group: &str,
        partitions: &[PartitionName],
    ) -> Result<BTreeMap<PartitionName, Result<(), Exception>>, Exception> {
        let mut topics: BTreeMap<&str, Vec<OffsetDeleteRequestPartition>> = BTreeMap::new();
        for (topic, index) in partitions {
            let partition = OffsetDeleteRequestPartition { partition_index: *index };
            topics.entry(topic).or_default().push(partition);
        }
        let topics = topics
            .into_iter()
            .map(|(name, partitions)| OffsetDeleteRequestTopic { name: name.into(), partitions });
        let request = OffsetDeleteRequest { group_id: group.into(), topics: topics.collect() };
        self.call("offsetDelete", Route::Group(group), |connection| {
            let response = connection.call_highest(&request)?;
            if let Err(exception) = entry_result(response.error_code, None)? {
                return Ok(Err(exception));
            }
            let mut out = BTreeMap::new();
            for topic in &response.topics {
                for part in &topic.partitions {
                    let name = (topic.name.to_string(), part.partition_index);
                    out.insert(name, entry_result(part.error_code, None)?);
                }
            }
            Ok(Ok(out))
        })?
    }

    /// Removes members from a classic group.
    pub fn remove_members(&mut self, group: &str, members: &[Member]) -> Result<(), Exception> {
        let identity = |member: &Member| MemberIdentity {
            // A static member is identified by its `group.instance.id`.
            member_id: if member.instance_id.is_some() { "".into() } else { member.id.clone().into() },
            group_instance_id: member.instance_id.clone().map(Into::into),
            reason: Some("member was removed by an admin".into()),
        };
        let request = LeaveGroupRequest {
            group_id: group.into(),
            members: members.iter().map(identity).collect(),
            ..Default::default()
        };
        self.call("leaveGroup", Route::Group(group), |connection| {
            let response = connection.call_highest(&request)?;
            if let Err(exception) = entry_result(response.error_code, None)? {
                return Ok(Err(exception));
            }
            for member in &response.members {
                if let Err(exception) = entry_result(member.error_code, None)? {
                    return Ok(Err(exception));
                }
            }
            Ok(Ok(()))
        })?
    }

    /// Deletes an empty group.
    pub fn delete_group(&mut self, group: &str) -> Result<(), Exception> {
        only(self.delete_groups(&[group]))
    }

    pub fn delete_groups(&mut self, groups: &[impl AsRef<str>]) -> ByName<()> {
        let all = (groups, NAMES_COUNT_MAX);
        self.call_coordinators("deleteConsumerGroups", Route::Group, all, |connection, ids, _| {
            let request = DeleteGroupsRequest { groups_names: ids.iter().map(|&id| id.into()).collect() };
            let results = connection.call_highest(&request)?.results.into_iter();
            Ok(results
                .map(|it| (it.group_id.to_string(), entry_result(it.error_code, it.error_message.as_deref())))
                .collect())
        })
    }
}

/// The groups that one broker coordinates.
pub fn list(connection: &mut Connection) -> Result<Vec<Listed>, Error> {
    list_of_kinds(connection, &[])
}

/// Brokers before version 5 return all kinds.
fn list_of_kinds(connection: &mut Connection, kinds: &[&str]) -> Result<Vec<Listed>, Error> {
    let version = connection.version(ApiKey::ListGroups, i16::MAX)?;
    let types_filter = kinds.iter().filter(|_| version >= 5).map(|&kind| kind.into()).collect();
    let response = connection.call(&ListGroupsRequest { types_filter, ..Default::default() }, version)?;
    checked(response.error_code, None)?;
    let groups = response.groups.iter().map(|group| Listed {
        id: group.group_id.to_string(),
        kind: capitalised(&group.group_type),
        protocol: group.protocol_type.to_string(),
        state: group.group_state.to_string(),
    });
    Ok(groups.collect())
}

/// Fetches the offsets of groups from their coordinator: the id, the error code and the offsets of each.
pub fn commits(connection: &mut Connection, groups: &[&str]) -> Result<Vec<(String, i16, Commits)>, Error> {
    const BATCHED_MIN: i16 = 8;
    let entry = |topic: &str, index: i32, offset: i64, epoch: i32| {
        let leader_epoch = (epoch >= 0).then_some(epoch);
        (offset >= 0).then(|| ((topic.to_owned(), index), Committed { offset, leader_epoch }))
    };
    let version = connection.version(ApiKey::OffsetFetch, OFFSETS_BY_NAME_MAX)?;
    let mut out = Vec::new();
    if version < BATCHED_MIN {
        for &group in groups {
            let request = OffsetFetchRequest { group_id: group.into(), topics: None, ..Default::default() };
            let response = connection.call(&request, version)?;
            let commits = response.topics.iter().flat_map(|topic| {
                topic.partitions.iter().filter_map(|row| {
                    entry(&topic.name, row.partition_index, row.committed_offset, row.committed_leader_epoch)
                })
            });
            out.push((group.to_owned(), response.error_code, commits.collect()));
        }
        return Ok(out);
    }
    let groups = groups.iter().map(|&group| OffsetFetchRequestGroup {
        group_id: group.into(),
        member_epoch: -1,
        topics: None,
        ..Default::default()
    });
    let request =
        OffsetFetchRequest { topics: Some(Vec::new()), groups: groups.collect(), ..Default::default() };
    for group in &connection.call(&request, version)?.groups {
        let commits = group.topics.iter().flat_map(|topic| {
            topic.partitions.iter().filter_map(|row| {
                entry(&topic.name, row.partition_index, row.committed_offset, row.committed_leader_epoch)
            })
        });
        out.push((group.group_id.to_string(), group.error_code, commits.collect()));
    }
    Ok(out)
}

const GROUP_ID_NOT_FOUND: i16 = 69;
const UNSUPPORTED_VERSION: i16 = 35;
/// Later versions of OffsetFetch and OffsetCommit name topics by id.
const OFFSETS_BY_NAME_MAX: i16 = 9;

fn partitions(assignment: &Assignment<'_>) -> Vec<PartitionName> {
    let topics = assignment.topic_partitions.iter();
    topics
        .flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic_name.to_string(), *index)))
        .collect()
}

/// Brokers return group types in lower case, and the tools print them capitalised.
fn capitalised(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or(String::new(), |first| first.to_ascii_uppercase().to_string() + letters.as_str())
}

/// Decodes the assignment of a classic group member. A malformed assignment counts as empty.
fn assigned(bytes: &[u8], keep: &dyn Fn(&str, i32) -> bool) -> Vec<PartitionName> {
    let Some((version, body)) = bytes.split_first_chunk::<2>() else { return Vec::new() };
    let version = i16::from_be_bytes(*version).min(ConsumerProtocolAssignment::MAX_VERSION);
    let Ok(assignment) = ConsumerProtocolAssignment::decode(&mut Reader::new(body), version) else {
        return Vec::new();
    };
    let topics = assignment.assigned_partitions.iter();
    let partitions = topics.flat_map(|topic| topic.partitions.iter().map(|index| (&*topic.topic, *index)));
    partitions
        .filter(|(topic, index)| keep(topic, *index))
        .map(|(topic, index)| (topic.to_owned(), index))
        .collect()
}
