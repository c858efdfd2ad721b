//! Encodes metadata records into as few Raft batches as possible.
//!
//! A batch is atomic, so it may be split only before a self-contained record: a partition or broker change.
//! Fencing a broker can change more partitions than one batch holds. A change that is too large is rejected
//! here, before any state depends on it.

use super::ApiError;
use crate::features::MetadataVersion;
use crate::records::Record;
use bytes::Bytes;
use protocol::ErrorCode;
use protocol::records::BATCH_OVERHEAD;
use raft::control::record_size_max;

/// Encodes `records` for the metadata.version `level` and groups them into batches.
pub(super) fn encode(records: &[Record], level: MetadataVersion) -> Result<Vec<Vec<Bytes>>, ApiError> {
    // Kafka returns the same error code, and its leader also resigns.
    let error = |text: &'static str| ApiError::new(ErrorCode::UnknownServerError, text);
    let mut batches = Vec::new();
    let mut values: Vec<Bytes> = Vec::with_capacity(records.len());
    let mut size: usize = BATCH_OVERHEAD;
    // The last index at which the batch may be split.
    let mut cut = 0;
    for record in records {
        let mut value = Vec::new();
        record.encode(level, &mut value).map_err(|_| error("The metadata log cannot hold the change."))?;
        if is_self_contained(record) {
            cut = values.len();
        }
        size += record_size_max(&value);
        values.push(value.into());
        if size > raft::BATCH_BYTES_MAX {
            let rest = values.split_off(cut);
            size = rest.iter().map(|value| record_size_max(value)).sum::<usize>() + BATCH_OVERHEAD;
            if cut == 0 || size > raft::BATCH_BYTES_MAX {
                return Err(error("The change is larger than a batch of the metadata log may be."));
            }
            batches.push(std::mem::replace(&mut values, rest));
            cut = 0;
        }
    }
    if !values.is_empty() {
        batches.push(values);
    }
    Ok(batches)
}

fn is_self_contained(record: &Record) -> bool {
    matches!(
        record,
        Record::PartitionChange(_)
            | Record::BrokerChange(_)
            | Record::RegisterBroker(_)
            | Record::UnregisterBroker { .. }
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::Resource;
    use crate::topics::PartitionChange;
    use protocol::{BrokerId, PartitionIndex, Uuid};

    fn config(value: usize) -> Record {
        let value = Some("x".repeat(value));
        Record::Config { resource: Resource::topic("t"), key: "k".to_owned(), value }
    }

    fn change(replicas: i32) -> Record {
        let replicas = Some((0..replicas).map(BrokerId).collect());
        let change = PartitionChange { replicas, ..PartitionChange::of(Uuid::ZERO, PartitionIndex(0)) };
        Record::PartitionChange(Box::new(change))
    }

    /// How many records each batch has.
    fn cut(records: &[Record]) -> Option<Vec<usize>> {
        let batches = encode(records, MetadataVersion::LATEST).ok()?;
        for batch in &batches {
            let size = batch.iter().map(|value| record_size_max(value)).sum::<usize>() + BATCH_OVERHEAD;
            assert!(size <= raft::BATCH_BYTES_MAX);
        }
        Some(batches.iter().map(Vec::len).collect())
    }

    #[test]
    fn batches_split_only_before_self_contained_records() {
        assert_eq!(cut(&[]), Some(vec![]));
        assert_eq!(cut(&vec![config(30_000); 270]), Some(vec![270]));
        assert_eq!(cut(&vec![config(30_000); 290]), None);
        let large = vec![change(100_000); 50];
        assert_eq!(cut(&large), Some(vec![20, 20, 10]));
        // The configs of one change stay together, after the preceding changes.
        let mixed = [&large[..15], &vec![config(30_000); 255], &large[..2]].concat();
        assert_eq!(cut(&mixed), Some(vec![14, 256, 2]));
    }

    #[test]
    fn oversized_records_are_rejected() {
        assert_eq!(cut(&[config(32_768)]), None);
        assert_eq!(cut(&[change(3_000_000)]), None);
    }
}
