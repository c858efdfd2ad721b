//! The records of `__consumer_offsets`, as Apache Kafka 4.4 writes them.
//!
//! Every record replaces the value of its key, and a tombstone deletes it. So applying the previous record
//! rolls a change back, and a compacted log gives the same state. Unknown record types decode as `None`.

use protocol::group::Key;
use protocol::group::consumer_group_current_member_assignment::{
    ConsumerGroupCurrentMemberAssignmentKey, ConsumerGroupCurrentMemberAssignmentValue,
};
use protocol::group::consumer_group_member_metadata::{
    ConsumerGroupMemberMetadataKey, ConsumerGroupMemberMetadataValue,
};
use protocol::group::consumer_group_metadata::{ConsumerGroupMetadataKey, ConsumerGroupMetadataValue};
use protocol::group::consumer_group_partition_metadata::{
    ConsumerGroupPartitionMetadataKey, ConsumerGroupPartitionMetadataValue,
};
use protocol::group::consumer_group_regular_expression::{
    ConsumerGroupRegularExpressionKey, ConsumerGroupRegularExpressionValue,
};
use protocol::group::consumer_group_target_assignment_member::{
    ConsumerGroupTargetAssignmentMemberKey, ConsumerGroupTargetAssignmentMemberValue,
};
use protocol::group::consumer_group_target_assignment_metadata::{
    ConsumerGroupTargetAssignmentMetadataKey, ConsumerGroupTargetAssignmentMetadataValue,
};
use protocol::group::group_metadata::{GroupMetadataKey, GroupMetadataValue};
use protocol::group::legacy_offset_commit::LegacyOffsetCommitKey;
use protocol::group::offset_commit::{OffsetCommitKey, OffsetCommitValue};
use protocol::group::share_group_current_member_assignment::{
    ShareGroupCurrentMemberAssignmentKey, ShareGroupCurrentMemberAssignmentValue,
};
use protocol::group::share_group_member_metadata::{
    ShareGroupMemberMetadataKey, ShareGroupMemberMetadataValue,
};
use protocol::group::share_group_metadata::{ShareGroupMetadataKey, ShareGroupMetadataValue};
use protocol::group::share_group_state_partition_metadata::{
    ShareGroupStatePartitionMetadataKey, ShareGroupStatePartitionMetadataValue,
};
use protocol::group::share_group_target_assignment_member::{
    ShareGroupTargetAssignmentMemberKey, ShareGroupTargetAssignmentMemberValue,
};
use protocol::group::share_group_target_assignment_metadata::{
    ShareGroupTargetAssignmentMetadataKey, ShareGroupTargetAssignmentMetadataValue,
};
use protocol::group::streams_group_current_member_assignment::{
    StreamsGroupCurrentMemberAssignmentKey, StreamsGroupCurrentMemberAssignmentValue,
};
use protocol::group::streams_group_member_metadata::{
    StreamsGroupMemberMetadataKey, StreamsGroupMemberMetadataValue,
};
use protocol::group::streams_group_metadata::{StreamsGroupMetadataKey, StreamsGroupMetadataValue};
use protocol::group::streams_group_target_assignment_member::{
    StreamsGroupTargetAssignmentMemberKey, StreamsGroupTargetAssignmentMemberValue,
};
use protocol::group::streams_group_target_assignment_metadata::{
    StreamsGroupTargetAssignmentMetadataKey, StreamsGroupTargetAssignmentMetadataValue,
};
use protocol::group::streams_group_topology::{StreamsGroupTopologyKey, StreamsGroupTopologyValue};
use protocol::wire::{DecodeError, EncodeError, Reader};

/// Declares the group record types: `Name(Key, Value: decoder [conversion to owned]) in version`.
macro_rules! records {
    ($($(#[$doc:meta])* $name:ident($key:ty, $type:ty: $value:ident $($owned:ident)?) in $version:literal;)*) => {
        /// A key and its new value, or `None` for a tombstone.
        #[derive(Clone, PartialEq, Debug)]
        pub enum Record {
            $($(#[$doc])* $name($key, Option<$type>),)*
        }

        impl Record {
            /// Returns `None` for a record of an unknown type.
            pub fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Self>, DecodeError> {
                if !matches!(key, [0, kind, ..] if KINDS.contains(&i16::from(*kind))) {
                    return Ok(None);
                }
                let key = Key::decode_framed(key)?.into_owned();
                let key = match key {
                    Key::LegacyOffsetCommit(LegacyOffsetCommitKey { group, topic, partition }) => {
                        Key::OffsetCommit(OffsetCommitKey { group, topic, partition })
                    }
                    key => key,
                };
                match key {
                    $(Key::$name(key) => {
                        let value = value.map(|bytes| {
                            let mut reader = Reader::new(bytes);
                            let version = reader.i16()?;
                            $value::decode(&mut reader, version)$(.map(|value| value.$owned()))?
                        });
                        Ok(Some(Self::$name(key, value.transpose()?)))
                    })*
                    _ => Ok(None),
                }
            }

            /// Appends the key and value to their buffers. Returns whether there is a value.
            pub fn encode(&self, key: &mut Vec<u8>, value: &mut Vec<u8>) -> Result<bool, EncodeError> {
                match self {
                    $(Self::$name(k, v) => {
                        Key::from(k.clone()).encode_framed(key)?;
                        if let Some(v) = v {
                            let version = version_of!($name, v, $version);
                            value.extend_from_slice(&i16::to_be_bytes(version));
                            v.encode(value, version)?;
                        }
                        Ok(v.is_some())
                    })*
                }
            }

            #[must_use]
            pub fn is_tombstone(&self) -> bool {
                match self {
                    $(Self::$name(_, value) => value.is_none(),)*
                }
            }

            #[must_use]
            pub fn group(&self) -> &str {
                match self {
                    $(Self::$name(key, _) => group_of!($name, key),)*
                }
            }
        }
    };
}

/// Kafka calls a group's name `group` in the oldest keys, `group_id` in the others.
macro_rules! group_of {
    (OffsetCommit, $key:ident) => {
        &$key.group
    };
    (GroupMetadata, $key:ident) => {
        &$key.group
    };
    ($name:ident, $key:ident) => {
        &$key.group_id
    };
}

/// Only version 1 can store an expiry timestamp, which clients before Kafka 2.1 may request.
macro_rules! version_of {
    (OffsetCommit, $value:ident, $version:literal) => {
        if $value.expire_timestamp == -1 { $version } else { 1 }
    };
    ($name:ident, $value:ident, $version:literal) => {
        $version
    };
}

/// The record types of `__consumer_offsets` that [`Record`] supports. Type 0 is the offset commit of Kafka
/// 0.8, which is decoded like type 1.
const KINDS: [i16; 22] = [0, 1, 2, 3, 4, 5, 6, 7, 8, 10, 11, 12, 13, 14, 15, 16, 17, 19, 20, 21, 22, 23];

records! {
    /// A group's committed offset for one partition.
    OffsetCommit(OffsetCommitKey<'static>, OffsetCommitValue<'static>: OffsetCommitValue into_owned) in 4;
    /// A classic group's generation, members and assignments.
    GroupMetadata(GroupMetadataKey<'static>, GroupMetadataValue<'static>: GroupMetadataValue into_owned) in 3;
    /// A group of KIP-848: its epoch.
    ConsumerGroupMetadata(ConsumerGroupMetadataKey<'static>, ConsumerGroupMetadataValue: ConsumerGroupMetadataValue) in 0;
    /// The topic metadata that Kafka stored before 4.0. Only its tombstone is written now.
    ConsumerGroupPartitionMetadata(ConsumerGroupPartitionMetadataKey<'static>, ConsumerGroupPartitionMetadataValue<'static>: ConsumerGroupPartitionMetadataValue into_owned) in 0;
    /// A member's subscription and protocol.
    ConsumerGroupMemberMetadata(ConsumerGroupMemberMetadataKey<'static>, ConsumerGroupMemberMetadataValue<'static>: ConsumerGroupMemberMetadataValue into_owned) in 0;
    /// The epoch of the target assignment, written after the members' targets.
    ConsumerGroupTargetAssignmentMetadata(ConsumerGroupTargetAssignmentMetadataKey<'static>, ConsumerGroupTargetAssignmentMetadataValue: ConsumerGroupTargetAssignmentMetadataValue) in 0;
    /// A member's target assignment.
    ConsumerGroupTargetAssignmentMember(ConsumerGroupTargetAssignmentMemberKey<'static>, ConsumerGroupTargetAssignmentMemberValue: ConsumerGroupTargetAssignmentMemberValue) in 0;
    /// A member's current assignment, epoch and reconciliation state.
    ConsumerGroupCurrentMemberAssignment(ConsumerGroupCurrentMemberAssignmentKey<'static>, ConsumerGroupCurrentMemberAssignmentValue: ConsumerGroupCurrentMemberAssignmentValue) in 0;
    /// The topics that a regular expression of a group has matched.
    ConsumerGroupRegularExpression(ConsumerGroupRegularExpressionKey<'static>, ConsumerGroupRegularExpressionValue<'static>: ConsumerGroupRegularExpressionValue into_owned) in 0;
    /// A member of a share group, and its subscription.
    ShareGroupMemberMetadata(ShareGroupMemberMetadataKey<'static>, ShareGroupMemberMetadataValue<'static>: ShareGroupMemberMetadataValue into_owned) in 0;
    /// A share group: its epoch.
    ShareGroupMetadata(ShareGroupMetadataKey<'static>, ShareGroupMetadataValue: ShareGroupMetadataValue) in 0;
    /// The epoch of a share group's target assignment.
    ShareGroupTargetAssignmentMetadata(ShareGroupTargetAssignmentMetadataKey<'static>, ShareGroupTargetAssignmentMetadataValue: ShareGroupTargetAssignmentMetadataValue) in 0;
    /// A share group member's target assignment.
    ShareGroupTargetAssignmentMember(ShareGroupTargetAssignmentMemberKey<'static>, ShareGroupTargetAssignmentMemberValue: ShareGroupTargetAssignmentMemberValue) in 0;
    /// A member's epoch and partitions.
    ShareGroupCurrentMemberAssignment(ShareGroupCurrentMemberAssignmentKey<'static>, ShareGroupCurrentMemberAssignmentValue: ShareGroupCurrentMemberAssignmentValue) in 0;
    /// The partitions that have state in the share coordinator.
    ShareGroupStatePartitionMetadata(ShareGroupStatePartitionMetadataKey<'static>, ShareGroupStatePartitionMetadataValue<'static>: ShareGroupStatePartitionMetadataValue into_owned) in 0;
    /// A streams group: its epoch.
    StreamsGroupMetadata(StreamsGroupMetadataKey<'static>, StreamsGroupMetadataValue<'static>: StreamsGroupMetadataValue into_owned) in 0;
    /// A member of a streams group: its process, endpoint and tags.
    StreamsGroupMemberMetadata(StreamsGroupMemberMetadataKey<'static>, StreamsGroupMemberMetadataValue<'static>: StreamsGroupMemberMetadataValue into_owned) in 0;
    /// The epoch of a streams group's target assignment.
    StreamsGroupTargetAssignmentMetadata(StreamsGroupTargetAssignmentMetadataKey<'static>, StreamsGroupTargetAssignmentMetadataValue: StreamsGroupTargetAssignmentMetadataValue) in 0;
    /// A streams group member's target assignment.
    StreamsGroupTargetAssignmentMember(StreamsGroupTargetAssignmentMemberKey<'static>, StreamsGroupTargetAssignmentMemberValue<'static>: StreamsGroupTargetAssignmentMemberValue into_owned) in 0;
    /// A member's epoch and tasks.
    StreamsGroupCurrentMemberAssignment(StreamsGroupCurrentMemberAssignmentKey<'static>, StreamsGroupCurrentMemberAssignmentValue<'static>: StreamsGroupCurrentMemberAssignmentValue into_owned) in 0;
    /// The group's topology.
    StreamsGroupTopology(StreamsGroupTopologyKey<'static>, StreamsGroupTopologyValue<'static>: StreamsGroupTopologyValue into_owned) in 0;
}

impl Record {
    pub(crate) fn is_of_share_group(&self) -> bool {
        matches!(
            self,
            Self::ShareGroupMemberMetadata(..)
                | Self::ShareGroupMetadata(..)
                | Self::ShareGroupTargetAssignmentMetadata(..)
                | Self::ShareGroupTargetAssignmentMember(..)
                | Self::ShareGroupCurrentMemberAssignment(..)
                | Self::ShareGroupStatePartitionMetadata(..)
        )
    }

    pub(crate) fn is_of_streams_group(&self) -> bool {
        matches!(
            self,
            Self::StreamsGroupMetadata(..)
                | Self::StreamsGroupMemberMetadata(..)
                | Self::StreamsGroupTargetAssignmentMetadata(..)
                | Self::StreamsGroupTargetAssignmentMember(..)
                | Self::StreamsGroupCurrentMemberAssignment(..)
                | Self::StreamsGroupTopology(..)
        )
    }
}
