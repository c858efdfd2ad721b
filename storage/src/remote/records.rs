//! The records of `__remote_log_metadata` in Kafka's format, and the partition that each one goes to.
//!
//! Keys are ignored when reading and null when writing.

use std::borrow::Cow;

use protocol::storage::Record;
use protocol::storage::remote_log_segment_metadata_record as added;
use protocol::storage::remote_log_segment_metadata_update_record as updated;
use protocol::{LeaderEpoch, Offset, PartitionIndex, Timestamp, Uuid};

use super::{RemoteSegment, SegmentState};
use crate::checkpoint::Malformed;
use crate::epochs::EpochStart;

pub const METADATA_TOPIC: &str = "__remote_log_metadata";

/// A metadata record about one segment of a tiered partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SegmentRecord<'a> {
    pub topic: Cow<'a, str>,
    pub topic_id: Uuid,
    pub partition: PartitionIndex,
    pub change: Change,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Change {
    Add(RemoteSegment),
    /// Empty custom metadata is null in the record.
    Update {
        id: Uuid,
        state: SegmentState,
        custom_metadata: Vec<u8>,
    },
}

impl<'a> SegmentRecord<'a> {
    /// Reads a record's value. `None` for the two record types that Kafka defines and never writes to the
    /// topic.
    pub fn decode(value: &'a [u8]) -> Result<Option<Self>, Malformed> {
        let (topic, topic_id, partition, change) =
            match Record::decode_framed(value).map_err(|_| Malformed)?.0 {
                Record::RemoteLogSegmentMetadataRecord(record) => {
                    if record.start_offset < 0 || record.end_offset < record.start_offset {
                        return Err(Malformed);
                    }
                    let epochs = record.segment_leader_epochs.iter().map(|entry| EpochStart {
                        epoch: LeaderEpoch(entry.leader_epoch),
                        start: Offset(entry.offset),
                    });
                    let mut segment = RemoteSegment::new(
                        record.remote_log_segment_id.id,
                        Offset(record.start_offset),
                        Offset(record.end_offset),
                        u32::try_from(record.segment_size_in_bytes).map_err(|_| Malformed)?,
                        Timestamp(record.max_timestamp_ms),
                        record.txn_index_empty,
                        epochs.collect(),
                    );
                    segment.state = state_of(record.remote_log_segment_state)?;
                    segment.set_custom_metadata(&record.custom_metadata.unwrap_or_default());
                    let of = record.remote_log_segment_id.topic_id_partition;
                    (of.name, of.id, of.partition, Change::Add(segment))
                }
                Record::RemoteLogSegmentMetadataUpdateRecord(record) => {
                    let change = Change::Update {
                        id: record.remote_log_segment_id.id,
                        state: state_of(record.remote_log_segment_state)?,
                        custom_metadata: record.custom_metadata.unwrap_or_default().into_owned(),
                    };
                    let of = record.remote_log_segment_id.topic_id_partition;
                    (of.name, of.id, of.partition, change)
                }
                _ => return Ok(None),
            };
        Ok(Some(Self { topic, topic_id, partition: PartitionIndex(partition), change }))
    }

    /// Encodes the record's value, with `now` as its event timestamp.
    #[must_use]
    pub fn encode(&self, broker_id: i32, now: Timestamp) -> Vec<u8> {
        let name = Cow::Borrowed(&*self.topic);
        let id = self.topic_id;
        let partition = self.partition.0;
        let record: Record<'_> = match &self.change {
            Change::Add(segment) => added::RemoteLogSegmentMetadataRecord {
                remote_log_segment_id: added::RemoteLogSegmentIdEntry {
                    topic_id_partition: added::TopicIdPartitionEntry { name, id, partition },
                    id: segment.id,
                },
                start_offset: segment.base.0,
                end_offset: segment.last.0,
                broker_id,
                max_timestamp_ms: segment.max_timestamp.0,
                event_timestamp_ms: now.0,
                segment_leader_epochs: segment
                    .epochs()
                    .map(|entry| added::SegmentLeaderEpochEntry {
                        leader_epoch: entry.epoch.0,
                        offset: entry.start.0,
                    })
                    .collect(),
                segment_size_in_bytes: i32::try_from(segment.size_bytes).unwrap_or(i32::MAX),
                custom_metadata: null_if_empty(segment.custom_metadata()),
                remote_log_segment_state: segment.state as i8,
                txn_index_empty: segment.is_txn_index_empty,
            }
            .into(),
            Change::Update { id: segment_id, state, custom_metadata } => {
                updated::RemoteLogSegmentMetadataUpdateRecord {
                    remote_log_segment_id: updated::RemoteLogSegmentIdEntry {
                        topic_id_partition: updated::TopicIdPartitionEntry { name, id, partition },
                        id: *segment_id,
                    },
                    broker_id,
                    event_timestamp_ms: now.0,
                    custom_metadata: null_if_empty(custom_metadata),
                    remote_log_segment_state: *state as i8,
                }
                .into()
            }
        };
        let mut value = Vec::new();
        record.encode_framed(&mut value, 0).expect("version 0 exists, and a topic's name fits a string");
        value
    }
}

/// The partition of the metadata topic, which has `count` of them, that holds the records of a tiered
/// partition.
#[must_use]
pub fn metadata_partition(topic_id: Uuid, partition: PartitionIndex, count: usize) -> PartitionIndex {
    let id = u128::from_be_bytes(topic_id.0);
    let fold = |word: u64| (word >> 32) as u32 ^ word as u32;
    let parts = [fold(id as u64), fold((id >> 64) as u64), partition.0 as u32];
    let hash = parts.into_iter().fold(1u32, |hash, part| hash.wrapping_mul(31).wrapping_add(part));
    PartitionIndex(((murmur2(&hash.to_be_bytes()) & 0x7fff_ffff) as usize % count.max(1)) as i32)
}

fn state_of(id: i8) -> Result<SegmentState, Malformed> {
    use SegmentState::{CopyFinished, CopyStarted, DeleteFinished, DeleteStarted};
    let states = [CopyStarted, CopyFinished, DeleteStarted, DeleteFinished];
    states.into_iter().find(|&state| state as i8 == id).ok_or(Malformed)
}

fn null_if_empty(bytes: &[u8]) -> Option<Cow<'_, [u8]>> {
    (!bytes.is_empty()).then_some(Cow::Borrowed(bytes))
}

/// The hash of Kafka's default partitioner.
#[must_use]
pub fn murmur2(bytes: &[u8]) -> u32 {
    const M: u32 = 0x5bd1_e995;
    let (fours, rest) = bytes.as_chunks::<4>();
    let mut hash = 0x9747_b28c ^ bytes.len() as u32;
    for four in fours {
        let mut k = u32::from_le_bytes(*four).wrapping_mul(M);
        k ^= k >> 24;
        hash = hash.wrapping_mul(M) ^ k.wrapping_mul(M);
    }
    if !rest.is_empty() {
        for (place, &byte) in rest.iter().enumerate() {
            hash ^= u32::from(byte) << (8 * place);
        }
        hash = hash.wrapping_mul(M);
    }
    hash ^= hash >> 13;
    hash = hash.wrapping_mul(M);
    hash ^ (hash >> 15)
}
