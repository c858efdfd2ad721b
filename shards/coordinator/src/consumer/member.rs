//! The metadata and current assignment of a KIP-848 member, and builders for the group's records.

use std::borrow::Cow;
use std::collections::BTreeMap;

use protocol::Uuid;
use protocol::client::consumer_group_heartbeat::TopicPartitions as Owned;
use protocol::group::consumer_group_current_member_assignment::{
    ConsumerGroupCurrentMemberAssignmentKey, ConsumerGroupCurrentMemberAssignmentValue, TopicPartitions,
};
use protocol::group::consumer_group_member_metadata::{
    ConsumerGroupMemberMetadataKey, ConsumerGroupMemberMetadataValue,
};
use protocol::group::consumer_group_metadata::{ConsumerGroupMetadataKey, ConsumerGroupMetadataValue};
use protocol::group::consumer_group_partition_metadata::ConsumerGroupPartitionMetadataKey;
use protocol::group::consumer_group_regular_expression::{
    ConsumerGroupRegularExpressionKey, ConsumerGroupRegularExpressionValue,
};
use protocol::group::consumer_group_target_assignment_member::{
    ConsumerGroupTargetAssignmentMemberKey, ConsumerGroupTargetAssignmentMemberValue, TopicPartition,
};
use protocol::group::consumer_group_target_assignment_metadata::{
    ConsumerGroupTargetAssignmentMetadataKey, ConsumerGroupTargetAssignmentMetadataValue,
};

use super::assignor::Partitions;
pub use crate::modern::AWAY;
use crate::modern::owned;
use crate::record::Record;

/// A member's metadata, with its topics sorted and deduplicated.
pub type MemberInfo = ConsumerGroupMemberMetadataValue<'static>;

/// Partitions by topic, each with the epoch in which the member was given it.
pub type Assigned = BTreeMap<Uuid, BTreeMap<i32, i32>>;

/// Kafka's reconciliation states of a member.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum State {
    /// The member owns the target assignment of its epoch.
    #[default]
    Stable,
    /// The member must revoke partitions before it gets the next epoch.
    UnrevokedPartitions,
    /// Other members still own partitions of the member's target.
    UnreleasedPartitions,
    /// An unknown state value, written by a newer broker version.
    Unknown,
}

/// A member's current assignment, epoch and reconciliation state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Current {
    /// 0 while the member joins; [`AWAY`] for a static member that has left temporarily.
    pub epoch: i32,
    /// A member whose response was lost still sends this epoch.
    pub previous_epoch: i32,
    pub state: State,
    pub assigned: Assigned,
    pub revoking: Assigned,
}

impl Current {
    /// The state of a new member.
    pub const JOINING: Self = Self {
        epoch: 0,
        previous_epoch: -1,
        state: State::Stable,
        assigned: BTreeMap::new(),
        revoking: BTreeMap::new(),
    };

    #[must_use]
    pub fn is_reconciled_to(&self, epoch: i32) -> bool {
        self.state == State::Stable && self.epoch == epoch
    }

    /// The epoch in which the member was given a partition that it still owns.
    #[must_use]
    pub fn assigned_in(&self, topic: Uuid, partition: i32) -> Option<i32> {
        let find = |assigned: &Assigned| assigned.get(&topic)?.get(&partition).copied();
        find(&self.assigned).or_else(|| find(&self.revoking))
    }

    /// The assigned partitions and those pending revocation.
    pub fn owned(&self) -> impl Iterator<Item = (Uuid, i32)> + '_ {
        let all = self.assigned.iter().chain(&self.revoking);
        all.flat_map(|(topic, partitions)| partitions.keys().map(|partition| (*topic, *partition)))
    }

    #[must_use]
    pub fn from_value(value: &ConsumerGroupCurrentMemberAssignmentValue) -> Self {
        let assigned = |topics: &[TopicPartitions]| {
            let mut assigned = Assigned::new();
            for topic in topics {
                // Kafka before 4.4 did not store an assignment epoch per partition.
                let epochs =
                    topic.assignment_epochs.as_ref().filter(|epochs| epochs.len() == topic.partitions.len());
                let epoch = |index| epochs.map_or(value.member_epoch.max(0), |epochs| epochs[index]);
                let partitions = topic.partitions.iter().enumerate().map(|(index, id)| (*id, epoch(index)));
                assigned.entry(topic.topic_id).or_default().extend(partitions);
            }
            assigned
        };
        Self {
            epoch: value.member_epoch,
            previous_epoch: value.previous_member_epoch,
            state: match value.state {
                0 => State::Stable,
                1 => State::UnrevokedPartitions,
                2 => State::UnreleasedPartitions,
                _ => State::Unknown,
            },
            assigned: assigned(&value.assigned_partitions),
            revoking: assigned(&value.partitions_pending_revocation),
        }
    }

    #[must_use]
    pub fn to_value(&self) -> ConsumerGroupCurrentMemberAssignmentValue {
        let topics = |assigned: &Assigned| {
            let topic = |(topic, partitions): (&Uuid, &BTreeMap<i32, i32>)| TopicPartitions {
                topic_id: *topic,
                partitions: partitions.keys().copied().collect(),
                assignment_epochs: Some(partitions.values().copied().collect()),
            };
            assigned.iter().map(topic).collect()
        };
        ConsumerGroupCurrentMemberAssignmentValue {
            member_epoch: self.epoch,
            previous_member_epoch: self.previous_epoch,
            state: match self.state {
                State::Stable => 0,
                State::UnrevokedPartitions => 1,
                State::UnreleasedPartitions => 2,
                State::Unknown => 127,
            },
            assigned_partitions: topics(&self.assigned),
            partitions_pending_revocation: topics(&self.revoking),
        }
    }
}

/// The metadata of a member before its first heartbeat.
#[must_use]
pub fn empty_info() -> MemberInfo {
    MemberInfo {
        instance_id: None,
        rack_id: None,
        server_assignor: None,
        classic_member_metadata: None,
        ..MemberInfo::default()
    }
}

/// The regular expression that a member subscribes to.
#[must_use]
pub fn expression(info: &MemberInfo) -> Option<&str> {
    info.subscribed_topic_regex.as_deref().filter(|expression| !expression.is_empty())
}

/// Converts an assignment to the format of a heartbeat response.
#[must_use]
pub fn as_owned(assigned: &Assigned) -> Vec<Owned> {
    let topic = |(topic, partitions): (&Uuid, &BTreeMap<i32, i32>)| Owned {
        topic_id: *topic,
        partitions: partitions.keys().copied().collect(),
    };
    assigned.iter().map(topic).collect()
}

/// A member's metadata record, or its tombstone.
pub fn info_record(group: &str, member: &str, info: Option<MemberInfo>) -> Record {
    Record::ConsumerGroupMemberMetadata(
        ConsumerGroupMemberMetadataKey { group_id: owned(group), member_id: owned(member) },
        info,
    )
}

/// A member's current assignment record, or its tombstone.
pub fn current_record(group: &str, member: &str, current: Option<&Current>) -> Record {
    Record::ConsumerGroupCurrentMemberAssignment(
        ConsumerGroupCurrentMemberAssignmentKey { group_id: owned(group), member_id: owned(member) },
        current.map(Current::to_value),
    )
}

/// A member's target assignment record, or its tombstone.
pub fn target_record(group: &str, member: &str, target: Option<&Partitions>) -> Record {
    let topic = |(topic, partitions): (&Uuid, &std::collections::BTreeSet<i32>)| TopicPartition {
        topic_id: *topic,
        partitions: partitions.iter().copied().collect(),
    };
    Record::ConsumerGroupTargetAssignmentMember(
        ConsumerGroupTargetAssignmentMemberKey { group_id: owned(group), member_id: owned(member) },
        target.map(|target| ConsumerGroupTargetAssignmentMemberValue {
            topic_partitions: target.iter().map(topic).collect(),
        }),
    )
}

/// The group epoch and its metadata hash.
pub fn epoch_record(group: &str, epoch: Option<(i32, i64)>) -> Record {
    Record::ConsumerGroupMetadata(
        ConsumerGroupMetadataKey { group_id: owned(group) },
        epoch.map(|(epoch, metadata_hash)| ConsumerGroupMetadataValue { epoch, metadata_hash }),
    )
}

/// The epoch of the target assignment, and when it was made.
pub fn assignment_record(group: &str, assignment: Option<(i32, i64)>) -> Record {
    Record::ConsumerGroupTargetAssignmentMetadata(
        ConsumerGroupTargetAssignmentMetadataKey { group_id: owned(group) },
        assignment.map(|(assignment_epoch, assignment_timestamp)| {
            ConsumerGroupTargetAssignmentMetadataValue { assignment_epoch, assignment_timestamp }
        }),
    )
}

/// The topics that an expression matches.
pub fn expression_record(
    group: &str,
    expression: &str,
    value: Option<ConsumerGroupRegularExpressionValue<'static>>,
) -> Record {
    Record::ConsumerGroupRegularExpression(
        ConsumerGroupRegularExpressionKey { group_id: owned(group), regular_expression: owned(expression) },
        value,
    )
}

/// Deletes the topic metadata that Kafka stored for a group before 4.0.
pub fn partition_metadata_tombstone(group: &str) -> Record {
    Record::ConsumerGroupPartitionMetadata(ConsumerGroupPartitionMetadataKey { group_id: owned(group) }, None)
}

pub fn member_tombstones(group: &str, member: &str) -> [Record; 3] {
    [
        current_record(group, member, None),
        target_record(group, member, None),
        info_record(group, member, None),
    ]
}

/// Sorts and deduplicates names, as the record stores them.
#[must_use]
pub fn in_order(mut names: Vec<Cow<'static, str>>) -> Vec<Cow<'static, str>> {
    names.sort();
    names.dedup();
    names
}
