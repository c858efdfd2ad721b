//! The records of `__share_group_state`, as Apache Kafka 4.4 writes them.

use protocol::share::share_snapshot::{self, ShareSnapshotKey, ShareSnapshotValue};
use protocol::share::share_update::{self, ShareUpdateKey, ShareUpdateValue};
use protocol::wire::{DecodeError, EncodeError, Reader};

use super::{PartitionState, SharePartitionKey, StateBatch};
use crate::messages::LogRecord;
use crate::state_batches;

/// The only version of keys and values.
const VERSION: i16 = 0;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Record {
    /// The whole state. Earlier records of the key are obsolete.
    Snapshot(SharePartitionKey, Snapshot),
    /// A change since the snapshot of that epoch. It has no state epoch, which reads as 0.
    Update {
        key: SharePartitionKey,
        snapshot_epoch: i32,
        change: PartitionState,
    },
    Tombstone(SharePartitionKey),
}

#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Snapshot {
    pub epoch: i32,
    pub state: PartitionState,
    pub create_timestamp: i64,
    /// Differs from `create_timestamp` in a snapshot that was only written so that the log can be pruned.
    pub write_timestamp: i64,
}

impl Record {
    /// Returns `None` for a record of an unknown type, and for an update without a value.
    pub fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Self>, DecodeError> {
        let mut reader = Reader::new(key);
        let kind = reader.i16()?;
        if ![ShareSnapshotKey::TYPE, ShareUpdateKey::TYPE].contains(&kind) {
            return Ok(None);
        }
        // Both keys have the same fields.
        let key = ShareSnapshotKey::decode(&mut reader, VERSION)?;
        let key =
            SharePartitionKey { group: key.group_id.into(), topic: key.topic_id, partition: key.partition };
        let Some(value) = value else {
            return Ok((kind == ShareSnapshotKey::TYPE).then_some(Self::Tombstone(key)));
        };
        let mut reader = Reader::new(value);
        let version = reader.i16()?;
        if kind == ShareUpdateKey::TYPE {
            let value = ShareUpdateValue::decode(&mut reader, version)?;
            let change = PartitionState {
                state_epoch: 0,
                leader_epoch: value.leader_epoch,
                start_offset: value.start_offset,
                delivery_complete_count: value.delivery_complete_count,
                batches: state_batches!(value.state_batches => StateBatch),
            };
            return Ok(Some(Self::Update { key, snapshot_epoch: value.snapshot_epoch, change }));
        }
        let value = ShareSnapshotValue::decode(&mut reader, version)?;
        let snapshot = Snapshot {
            epoch: value.snapshot_epoch,
            state: PartitionState {
                state_epoch: value.state_epoch,
                leader_epoch: value.leader_epoch,
                start_offset: value.start_offset,
                delivery_complete_count: value.delivery_complete_count,
                batches: state_batches!(value.state_batches => StateBatch),
            },
            create_timestamp: value.create_timestamp,
            write_timestamp: value.write_timestamp,
        };
        Ok(Some(Self::Snapshot(key, snapshot)))
    }

    #[must_use]
    pub fn key(&self) -> &SharePartitionKey {
        match self {
            Self::Snapshot(key, _) | Self::Update { key, .. } | Self::Tombstone(key) => key,
        }
    }
}

impl LogRecord for Record {
    fn encode_to(&self, key: &mut Vec<u8>, value: &mut Vec<u8>) -> Result<bool, EncodeError> {
        let is_update = matches!(self, Self::Update { .. });
        let kind = if is_update { ShareUpdateKey::TYPE } else { ShareSnapshotKey::TYPE };
        let SharePartitionKey { group, topic, partition } = self.key();
        key.reserve(group.len() + 24);
        key.extend_from_slice(&kind.to_be_bytes());
        ShareSnapshotKey { group_id: (&**group).into(), topic_id: *topic, partition: *partition }
            .encode(key, VERSION)?;
        let mut begin = |batches: &[StateBatch]| {
            value.reserve(48 + 20 * batches.len());
            value.extend_from_slice(&VERSION.to_be_bytes());
        };
        match self {
            Self::Snapshot(_, Snapshot { epoch, state, create_timestamp, write_timestamp }) => {
                begin(&state.batches);
                let snapshot = ShareSnapshotValue {
                    snapshot_epoch: *epoch,
                    state_epoch: state.state_epoch,
                    leader_epoch: state.leader_epoch,
                    start_offset: state.start_offset,
                    delivery_complete_count: state.delivery_complete_count,
                    create_timestamp: *create_timestamp,
                    write_timestamp: *write_timestamp,
                    state_batches: state_batches!(state.batches => share_snapshot::StateBatch),
                };
                snapshot.encode(value, VERSION)?;
            }
            Self::Update { snapshot_epoch, change, .. } => {
                begin(&change.batches);
                let update = ShareUpdateValue {
                    snapshot_epoch: *snapshot_epoch,
                    leader_epoch: change.leader_epoch,
                    start_offset: change.start_offset,
                    delivery_complete_count: change.delivery_complete_count,
                    state_batches: state_batches!(change.batches => share_update::StateBatch),
                };
                update.encode(value, VERSION)?;
            }
            Self::Tombstone(_) => return Ok(false),
        }
        Ok(true)
    }

    fn subject(&self) -> &str {
        &self.key().group
    }
}
