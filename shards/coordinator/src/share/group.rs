//! The state of a share group: the newest record under each of its keys (types 10 to 15), and builders for
//! those records.
//!
//! Records may come in any order that compaction can leave.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};

use protocol::group::share_group_current_member_assignment::{
    ShareGroupCurrentMemberAssignmentKey, ShareGroupCurrentMemberAssignmentValue, TopicPartitions,
};
use protocol::group::share_group_member_metadata::{
    ShareGroupMemberMetadataKey, ShareGroupMemberMetadataValue,
};
use protocol::group::share_group_metadata::{ShareGroupMetadataKey, ShareGroupMetadataValue};
use protocol::group::share_group_state_partition_metadata::{
    ShareGroupStatePartitionMetadataKey, ShareGroupStatePartitionMetadataValue, TopicInfo,
    TopicPartitionsInfo,
};
use protocol::group::share_group_target_assignment_member::{
    ShareGroupTargetAssignmentMemberKey, ShareGroupTargetAssignmentMemberValue, TopicPartition,
};
use protocol::group::share_group_target_assignment_metadata::{
    ShareGroupTargetAssignmentMetadataKey, ShareGroupTargetAssignmentMetadataValue,
};
use protocol::{ErrorCode, Mono, Uuid};

use crate::consumer::assignor::Partitions;
use crate::events::MemberFields;
use crate::groups;
use crate::modern::{Counts, EPOCH_FIRST, Recorded, Roster, owned, replace};
use crate::offsets::Access;
use crate::record::Record;
use crate::topics::Topics;

/// A member's metadata, with its topics sorted and each once.
pub type MemberInfo = ShareGroupMemberMetadataValue<'static>;

/// Partitions by topic, with the topic's name.
pub type NamedPartitions = BTreeMap<Uuid, (String, BTreeSet<i32>)>;

/// A member's current assignment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Current {
    pub epoch: i32,
    /// A member whose heartbeat response was lost still sends this epoch.
    pub previous_epoch: i32,
    pub assigned: Partitions,
}

/// The partitions for which the share coordinator has, or may have, state for this group.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct StatePartitions {
    /// InitializeShareGroupState may have been sent, and has not succeeded.
    pub initializing: NamedPartitions,
    /// InitializeShareGroupState has succeeded. Only these partitions are assigned to members.
    pub initialized: NamedPartitions,
    /// DeleteShareGroupState may have been sent, and has not succeeded.
    pub deleting: BTreeMap<Uuid, String>,
}

#[derive(Clone, Default, Debug)]
pub struct Group {
    roster: Roster<MemberInfo, Current, Partitions>,
    /// The group epoch and its metadata hash.
    epoch: Option<(i32, i64)>,
    partitions: Option<StatePartitions>,
    /// How many members subscribe to each topic.
    pub(crate) topics: Counts,

    /// The target was found to cover the initialized partitions, and neither has changed since.
    pub(super) is_target_checked: bool,
    /// The version of the cluster's topics at which all subscribed partitions were initialized.
    pub(super) initialized_at: Option<u64>,
    /// Initialization backs off until this time.
    pub(super) retry_at: Mono,
}

impl Deref for Group {
    type Target = Roster<MemberInfo, Current, Partitions>;

    fn deref(&self) -> &Self::Target {
        &self.roster
    }
}

impl DerefMut for Group {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.roster
    }
}

impl Group {
    #[must_use]
    pub fn epoch(&self) -> i32 {
        self.epoch.map_or(EPOCH_FIRST, |(epoch, _)| epoch)
    }

    #[must_use]
    pub fn state(&self) -> &'static str {
        if self.is_empty() { "Empty" } else { "Stable" }
    }

    pub(super) fn metadata_hash(&self) -> i64 {
        self.epoch.map_or(0, |(_, hash)| hash)
    }

    pub(super) fn current(&self, id: &str) -> &Current {
        static JOINING: Current = Current { epoch: 0, previous_epoch: -1, assigned: BTreeMap::new() };
        self.currents.get(id).map_or(&JOINING, |current| current)
    }

    pub(super) fn partitions(&self) -> &StatePartitions {
        static NONE: StatePartitions = StatePartitions {
            initializing: BTreeMap::new(),
            initialized: BTreeMap::new(),
            deleting: BTreeMap::new(),
        };
        self.partitions.as_ref().unwrap_or(&NONE)
    }

    /// For each topic that may have state, its partitions as far as they are recorded.
    pub(crate) fn state_partitions_counts(&self) -> impl Iterator<Item = usize> {
        let StatePartitions { initializing, initialized, .. } = self.partitions();
        initialized.values().chain(initializing.values()).map(|(_, partitions)| partitions.len())
    }

    /// Whether a heartbeat need not look for partitions to initialize or assign.
    pub(crate) fn is_checked(&self, world: &groups::World<'_>) -> bool {
        self.is_target_checked && self.initialized_at == Some(world.topics.version())
    }

    /// The names of the subscribed topics, sorted.
    pub(super) fn subscribed_topics(&self) -> impl Iterator<Item = &str> {
        self.topics.0.keys().map(String::as_str)
    }

    /// Whether a subscribed topic may have changed after the metadata version `seen`.
    pub(super) fn has_changed_topic(&self, topics: &dyn Topics, seen: Option<u64>) -> bool {
        topics.changes().may_have_changed(seen, |name| self.topics.0.contains_key(name))
    }

    pub(super) fn member_fields(&self, id: &str) -> MemberFields {
        let info = self.member(id);
        MemberFields {
            id: id.to_owned(),
            instance_id: None,
            client_id: info.map_or_default(|info| info.client_id.to_string()),
            client_host: info.map_or_default(|info| info.client_host.to_string()),
        }
    }

    /// A share group has no committed offsets, and OffsetFetch finds none.
    pub(crate) fn check_offsets(&self, access: &Access<'_>) -> Result<(), ErrorCode> {
        match access {
            Access::Commit { .. } | Access::Delete => Err(ErrorCode::GroupIdNotFound),
            Access::DeleteGroup if !self.is_empty() => Err(ErrorCode::NonEmptyGroup),
            Access::Fetch { .. } | Access::DeleteGroup => Ok(()),
        }
    }

    /// The records that delete the group, in Kafka's order.
    pub(crate) fn tombstones(&self, name: &str) -> Vec<Record> {
        let mut records: Vec<_> = self.ids().iter().flat_map(|id| member_tombstones(name, id)).collect();
        records.extend([
            assignment_record(name, None),
            partitions_record(name, None),
            epoch_record(name, None),
        ]);
        records
    }
}

impl Recorded for Group {
    fn of(group: &groups::Group) -> Option<&Self> {
        if let groups::Group::Share(group) = group { Some(group) } else { None }
    }

    fn of_mut(group: &mut groups::Group) -> Option<&mut Self> {
        if let groups::Group::Share(group) = group { Some(group) } else { None }
    }

    fn into_group(self) -> groups::Group {
        groups::Group::Share(Box::new(self))
    }

    fn apply(&mut self, record: Record) -> Record {
        match record {
            Record::ShareGroupMetadata(key, value) => {
                let value = value.map(|value| (value.epoch, value.metadata_hash));
                epoch_record(&key.group_id, std::mem::replace(&mut self.epoch, value))
            }
            Record::ShareGroupTargetAssignmentMetadata(key, value) => {
                self.is_target_checked = false;
                let value = value.map(|value| (value.assignment_epoch, value.assignment_timestamp));
                assignment_record(&key.group_id, std::mem::replace(&mut self.roster.assignment, value))
            }
            Record::ShareGroupMemberMetadata(key, value) => {
                self.initialized_at = None;
                for topic in value.iter().flat_map(|info| &info.subscribed_topic_names) {
                    self.topics.add(topic);
                }
                let before = replace(&mut self.roster.infos, &key.member_id, value);
                for topic in before.iter().flat_map(|info| &info.subscribed_topic_names) {
                    self.topics.remove(topic);
                }
                Record::ShareGroupMemberMetadata(key, before.map(|info| (*info).clone()))
            }
            Record::ShareGroupTargetAssignmentMember(key, value) => {
                let target = value.map(|value| {
                    let topics = value.topic_partitions.into_iter();
                    topics.map(|topic| (topic.topic_id, BTreeSet::from_iter(topic.partitions))).collect()
                });
                let before = replace(&mut self.roster.targets, &key.member_id, target);
                target_record(&key.group_id, &key.member_id, before.as_deref())
            }
            Record::ShareGroupCurrentMemberAssignment(key, value) => {
                let current = value.map(|value| Current {
                    epoch: value.member_epoch,
                    previous_epoch: value.previous_member_epoch,
                    assigned: (value.assigned_partitions.into_iter())
                        .map(|topic| (topic.topic_id, BTreeSet::from_iter(topic.partitions)))
                        .collect(),
                });
                let before = replace(&mut self.roster.currents, &key.member_id, current);
                current_record(&key.group_id, &key.member_id, before.as_deref())
            }
            Record::ShareGroupStatePartitionMetadata(key, value) => {
                self.is_target_checked = false;
                self.initialized_at = None;
                let before = std::mem::replace(&mut self.partitions, value.map(state_partitions));
                partitions_record(&key.group_id, before.as_ref())
            }
            // The record belongs to another group type.
            record => record,
        }
    }

    fn is_gone(&self) -> bool {
        self.epoch.is_none() && self.partitions.is_none() && !self.has_records()
    }
}

fn state_partitions(value: ShareGroupStatePartitionMetadataValue<'static>) -> StatePartitions {
    let named = |topics: Vec<TopicPartitionsInfo<'static>>| {
        let entry = |topic: TopicPartitionsInfo<'static>| {
            (topic.topic_id, (topic.topic_name.into_owned(), BTreeSet::from_iter(topic.partitions)))
        };
        topics.into_iter().map(entry).collect()
    };
    StatePartitions {
        initializing: named(value.initializing_topics),
        initialized: named(value.initialized_topics),
        deleting: (value.deleting_topics.into_iter())
            .map(|topic| (topic.topic_id, topic.topic_name.into_owned()))
            .collect(),
    }
}

pub fn partitions_record(group: &str, partitions: Option<&StatePartitions>) -> Record {
    let infos = |topics: &NamedPartitions| {
        let infos = topics.iter().map(|(id, (name, partitions))| TopicPartitionsInfo {
            topic_id: *id,
            topic_name: owned(name),
            partitions: partitions.iter().copied().collect(),
        });
        infos.collect()
    };
    Record::ShareGroupStatePartitionMetadata(
        ShareGroupStatePartitionMetadataKey { group_id: owned(group) },
        partitions.map(|partitions| ShareGroupStatePartitionMetadataValue {
            initializing_topics: infos(&partitions.initializing),
            initialized_topics: infos(&partitions.initialized),
            deleting_topics: (partitions.deleting.iter())
                .map(|(id, name)| TopicInfo { topic_id: *id, topic_name: owned(name) })
                .collect(),
        }),
    )
}

pub fn info_record(group: &str, member: &str, info: Option<MemberInfo>) -> Record {
    let key = ShareGroupMemberMetadataKey { group_id: owned(group), member_id: owned(member) };
    Record::ShareGroupMemberMetadata(key, info)
}

pub fn current_record(group: &str, member: &str, current: Option<&Current>) -> Record {
    Record::ShareGroupCurrentMemberAssignment(
        ShareGroupCurrentMemberAssignmentKey { group_id: owned(group), member_id: owned(member) },
        current.map(|current| ShareGroupCurrentMemberAssignmentValue {
            member_epoch: current.epoch,
            previous_member_epoch: current.previous_epoch,
            // A member of a share group is always stable.
            state: 0,
            assigned_partitions: (current.assigned.iter())
                .map(|(id, all)| TopicPartitions { topic_id: *id, partitions: all.iter().copied().collect() })
                .collect(),
        }),
    )
}

pub fn target_record(group: &str, member: &str, target: Option<&Partitions>) -> Record {
    Record::ShareGroupTargetAssignmentMember(
        ShareGroupTargetAssignmentMemberKey { group_id: owned(group), member_id: owned(member) },
        target.map(|target| ShareGroupTargetAssignmentMemberValue {
            topic_partitions: (target.iter())
                .map(|(id, all)| TopicPartition { topic_id: *id, partitions: all.iter().copied().collect() })
                .collect(),
        }),
    )
}

pub fn epoch_record(group: &str, epoch: Option<(i32, i64)>) -> Record {
    Record::ShareGroupMetadata(
        ShareGroupMetadataKey { group_id: owned(group) },
        epoch.map(|(epoch, metadata_hash)| ShareGroupMetadataValue { epoch, metadata_hash }),
    )
}

pub fn assignment_record(group: &str, assignment: Option<(i32, i64)>) -> Record {
    Record::ShareGroupTargetAssignmentMetadata(
        ShareGroupTargetAssignmentMetadataKey { group_id: owned(group) },
        assignment.map(|(assignment_epoch, assignment_timestamp)| ShareGroupTargetAssignmentMetadataValue {
            assignment_epoch,
            assignment_timestamp,
        }),
    )
}

pub fn member_tombstones(group: &str, member: &str) -> [Record; 3] {
    [
        current_record(group, member, None),
        target_record(group, member, None),
        info_record(group, member, None),
    ]
}
