//! Formats records of `__remote_log_metadata` as `toString` of Kafka's classes does.

use protocol::storage::Record;
use protocol::storage::remote_log_segment_metadata_snapshot_record as snapshot;
use protocol::{DecodeError, Reader, Uuid};
use std::collections::BTreeMap;

/// Formats a record's value.
pub fn read(value: &[u8]) -> Result<String, String> {
    let mut reader = Reader::new(value);
    let (type_id, version) = super::frame(&mut reader)?;
    let record = Record::decode(&mut reader, type_id, version).and_then(show);
    record.map_err(|_| format!("Failed to deserialize record with type {type_id}"))
}

fn show(record: Record<'_>) -> Result<String, DecodeError> {
    Ok(match record {
        Record::RemoteLogSegmentMetadataRecord(x) => {
            let at = &x.remote_log_segment_id.topic_id_partition;
            format!(
                "RemoteLogSegmentMetadata{{remoteLogSegmentId={}, startOffset={}, endOffset={}, brokerId={}, \
                 maxTimestampMs={}, eventTimestampMs={}, segmentLeaderEpochs={}, segmentSizeInBytes={}, \
                 customMetadata={}, state={}, txnIdxEmpty={}}}",
                segment_id((at.id, &at.name, at.partition), x.remote_log_segment_id.id),
                x.start_offset,
                x.end_offset,
                x.broker_id,
                x.max_timestamp_ms,
                x.event_timestamp_ms,
                epochs(x.segment_leader_epochs.iter().map(|row| (row.leader_epoch, row.offset))),
                x.segment_size_in_bytes,
                custom(x.custom_metadata.as_deref()),
                name(&SEGMENT_STATES, x.remote_log_segment_state)?,
                x.txn_index_empty,
            )
        }
        Record::RemoteLogSegmentMetadataUpdateRecord(x) => {
            let at = &x.remote_log_segment_id.topic_id_partition;
            format!(
                "RemoteLogSegmentMetadataUpdate{{remoteLogSegmentId={}, customMetadata={}, state={}, \
                 eventTimestampMs={}, brokerId={}}}",
                segment_id((at.id, &at.name, at.partition), x.remote_log_segment_id.id),
                custom(x.custom_metadata.as_deref()),
                name(&SEGMENT_STATES, x.remote_log_segment_state)?,
                x.event_timestamp_ms,
                x.broker_id,
            )
        }
        Record::RemotePartitionDeleteMetadataRecord(x) => {
            let at = &x.topic_id_partition;
            format!(
                "RemotePartitionDeleteMetadata{{topicPartition={}, state={}, eventTimestampMs={}, brokerId={}}}",
                partition((at.id, &at.name, at.partition)),
                name(&PARTITION_STATES, x.remote_partition_delete_state)?,
                x.event_timestamp_ms,
                x.broker_id,
            )
        }
        Record::RemoteLogSegmentMetadataSnapshotRecord(x) => of_snapshot(&x)?,
    })
}

const SEGMENT_STATES: [&str; 4] =
    ["COPY_SEGMENT_STARTED", "COPY_SEGMENT_FINISHED", "DELETE_SEGMENT_STARTED", "DELETE_SEGMENT_FINISHED"];
const PARTITION_STATES: [&str; 3] =
    ["DELETE_PARTITION_MARKED", "DELETE_PARTITION_STARTED", "DELETE_PARTITION_FINISHED"];

fn of_snapshot(x: &snapshot::RemoteLogSegmentMetadataSnapshotRecord<'_>) -> Result<String, DecodeError> {
    Ok(format!(
        "RemoteLogSegmentMetadataSnapshot{{segmentId={}, startOffset={}, endOffset={}, maxTimestampMs={}, \
         segmentLeaderEpochs={}, segmentSizeInBytes={}, customMetadata={}, state={}, txnIdxEmpty={}}}",
        x.segment_id,
        x.start_offset,
        x.end_offset,
        x.max_timestamp_ms,
        epochs(x.segment_leader_epochs.iter().map(|row| (row.leader_epoch, row.offset))),
        x.segment_size_in_bytes,
        custom(x.custom_metadata.as_deref()),
        name(&SEGMENT_STATES, x.remote_log_segment_state)?,
        x.txn_index_empty,
    ))
}

fn partition((topic_id, topic, partition): (Uuid, &str, i32)) -> String {
    format!("{topic_id}:{topic}-{partition}")
}

fn segment_id(at: (Uuid, &str, i32), id: Uuid) -> String {
    format!("RemoteLogSegmentId{{topicIdPartition={}, id={id}}}", partition(at))
}

/// Formats leader epochs as a sorted map. The last entry for an epoch wins.
fn epochs(rows: impl Iterator<Item = (i32, i64)>) -> String {
    let sorted: BTreeMap<i32, i64> = rows.collect();
    let rows: Vec<String> = sorted.iter().map(|(epoch, offset)| format!("{epoch}={offset}")).collect();
    format!("{{{}}}", rows.join(", "))
}

fn custom(bytes: Option<&[u8]>) -> String {
    bytes.map_or("Optional.empty".to_string(), |bytes| {
        format!("Optional[CustomMetadata{{{} bytes}}]", bytes.len())
    })
}

fn name(names: &[&'static str], id: i8) -> Result<&'static str, DecodeError> {
    let found = usize::try_from(id).ok().and_then(|id| names.get(id));
    found.copied().ok_or(DecodeError::UnknownType(i32::from(id)))
}
