//! The records of `__consumer_offsets`, as Apache Kafka 4.4 writes them.
//!
//! Every record says what now holds under its key; without a value, nothing does. So a record can be taken back by the one that
//! held before, and a log that compaction has thinned out gives the same state. Of share and streams groups, which are not served yet,
//! it is read that they are there; their other records, and those of types that are not known, read as `None`.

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
use protocol::group::share_group_metadata::ShareGroupMetadataKey;
use protocol::group::streams_group_metadata::StreamsGroupMetadataKey;
use protocol::wire::{DecodeError, EncodeError, Reader, put_string};

/// Declares the record types that belong to groups of consumers: `Name(Key, Value: its decoder, and how it stops to borrow) in version`.
macro_rules! records {
    ($($(#[$doc:meta])* $name:ident($key:ty, $type:ty: $value:ident $($owned:ident)?) in $version:literal;)*) => {
        /// One record: what holds under a key from now on.
        #[derive(Clone, PartialEq, Debug)]
        pub enum Record {
            $($(#[$doc])* $name($key, Option<$type>),)*
            /// The epoch of a share or a streams group, by the type of its key: as long as it has one, its name is taken.
            Unserved { kind: i16, group: String, value: Option<Vec<u8>> },
        }

        impl Record {
            /// Reads a record; `None` where it is not about a group of consumers.
            pub fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Self>, DecodeError> {
                if !matches!(key, [0, kind, ..] if KINDS.contains(&i16::from(*kind))) {
                    return Ok(None);
                }
                let key = Key::decode_framed(key)?.into_owned();
                let kind = key.type_id();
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
                    Key::ShareGroupMetadata(ShareGroupMetadataKey { group_id })
                    | Key::StreamsGroupMetadata(StreamsGroupMetadataKey { group_id }) => {
                        let value = value.map(<[u8]>::to_vec);
                        Ok(Some(Self::Unserved { kind, group: group_id.into_owned(), value }))
                    }
                    _ => Ok(None),
                }
            }

            /// Appends the key to one, the value to the other. Returns whether there is a value.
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
                    Self::Unserved { kind, group, value: v } => {
                        key.extend_from_slice(&kind.to_be_bytes());
                        put_string(key, group, false)?;
                        value.extend_from_slice(v.as_deref().unwrap_or_default());
                        Ok(v.is_some())
                    }
                }
            }

            /// Whether nothing holds under the key any more.
            #[must_use]
            pub fn is_tombstone(&self) -> bool {
                match self {
                    $(Self::$name(_, value) => value.is_none(),)*
                    Self::Unserved { value, .. } => value.is_none(),
                }
            }

            /// The group that it is about.
            #[must_use]
            pub fn group(&self) -> &str {
                match self {
                    $(Self::$name(key, _) => group_of!($name, key),)*
                    Self::Unserved { group, .. } => group,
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

/// An offset that says itself when it expires, as clients before Kafka 2.1 may want it, can do so in version 1 only.
macro_rules! version_of {
    (OffsetCommit, $value:ident, $version:literal) => {
        if $value.expire_timestamp == -1 { $version } else { 1 }
    };
    ($name:ident, $value:ident, $version:literal) => {
        $version
    };
}

/// The types of `__consumer_offsets` that [`Record`] knows. Type 0 is the offset commit of Kafka 0.8, whose value is read as the same.
const KINDS: [i16; 12] = [0, 1, 2, 3, 4, 5, 6, 7, 8, 11, 16, 17];

records! {
    /// What a group has committed of one partition.
    OffsetCommit(OffsetCommitKey<'static>, OffsetCommitValue<'static>: OffsetCommitValue into_owned) in 4;
    /// A classic group: its generation, its members and what they own.
    GroupMetadata(GroupMetadataKey<'static>, GroupMetadataValue<'static>: GroupMetadataValue into_owned) in 3;
    /// A group of KIP-848: its epoch.
    ConsumerGroupMetadata(ConsumerGroupMetadataKey<'static>, ConsumerGroupMetadataValue: ConsumerGroupMetadataValue) in 0;
    /// What Kafka before 4.0 kept of the topics that a group subscribes to; only ever taken away now.
    ConsumerGroupPartitionMetadata(ConsumerGroupPartitionMetadataKey<'static>, ConsumerGroupPartitionMetadataValue<'static>: ConsumerGroupPartitionMetadataValue into_owned) in 0;
    /// A member: what it subscribes to, and how it speaks.
    ConsumerGroupMemberMetadata(ConsumerGroupMemberMetadataKey<'static>, ConsumerGroupMemberMetadataValue<'static>: ConsumerGroupMemberMetadataValue into_owned) in 0;
    /// The epoch of the target assignment. Written behind the members' parts of it.
    ConsumerGroupTargetAssignmentMetadata(ConsumerGroupTargetAssignmentMetadataKey<'static>, ConsumerGroupTargetAssignmentMetadataValue: ConsumerGroupTargetAssignmentMetadataValue) in 0;
    /// What a member is to own.
    ConsumerGroupTargetAssignmentMember(ConsumerGroupTargetAssignmentMemberKey<'static>, ConsumerGroupTargetAssignmentMemberValue: ConsumerGroupTargetAssignmentMemberValue) in 0;
    /// What a member owns, and how far it is with that.
    ConsumerGroupCurrentMemberAssignment(ConsumerGroupCurrentMemberAssignmentKey<'static>, ConsumerGroupCurrentMemberAssignmentValue: ConsumerGroupCurrentMemberAssignmentValue) in 0;
    /// The topics that a regular expression of a group has matched.
    ConsumerGroupRegularExpression(ConsumerGroupRegularExpressionKey<'static>, ConsumerGroupRegularExpressionValue<'static>: ConsumerGroupRegularExpressionValue into_owned) in 0;
}
