//! Fetched batches of `__remote_log_metadata` to changes of remote segments. Runs in a job.
//!
//! Invariant: a corrupt batch is never skipped, since the index would then lack segments that exist. A record of an intact batch
//! that is not remote log metadata is skipped and counted: any client may write to the topic.

use std::borrow::Cow;

use protocol::compress::{Scratch, decompress};
use protocol::records::{BatchError, BatchView, Batches, Records};
use protocol::{Offset, PartitionIndex};
use storage::remote::records::SegmentRecord;

use crate::messages::tiered::MetadataChunk;

const UNPACKED_BYTES_MAX: u64 = 64 << 20;

/// Reads the records from offset `from` on. The last batch may be incomplete.
pub fn decode(partition: PartitionIndex, from: Offset, bytes: &[u8]) -> MetadataChunk {
    let mut chunk =
        MetadataChunk { partition, records: Vec::new(), next: from, is_stuck: false, malformed_count: 0 };
    for batch in Batches::new(bytes) {
        match batch {
            Err(BatchError::Torn { .. }) => break,
            Ok(batch) if batch.check_crc().is_ok() => {
                if !batch.is_control() {
                    read_batch(&batch, &mut chunk);
                }
                chunk.next = chunk.next.max(batch.next_offset());
            }
            _ => {
                chunk.is_stuck = true;
                break;
            }
        }
    }
    chunk
}

fn read_batch(batch: &BatchView<'_>, chunk: &mut MetadataChunk) {
    let mut unpacked = Vec::new();
    if let (None, Ok(codec)) = (batch.records(), batch.codec()) {
        // The records before an error are still read, and the first missing one is counted.
        let _ = decompress(
            codec,
            batch.magic(),
            batch.payload(),
            UNPACKED_BYTES_MAX,
            &mut Scratch::default(),
            &mut unpacked,
        );
    }
    for record in batch.records().unwrap_or_else(|| Records::new(&unpacked, batch.record_count())) {
        let Ok(record) = record else {
            chunk.malformed_count += 1;
            return;
        };
        let offset = batch.base_offset().plus(record.offset_delta.into());
        match record.value.filter(|_| offset >= chunk.next).map(SegmentRecord::decode) {
            Some(Ok(Some(SegmentRecord { topic, topic_id, partition, change }))) => {
                let topic = Cow::Owned(topic.into_owned());
                chunk.records.push((offset, SegmentRecord { topic, topic_id, partition, change }));
            }
            Some(Err(_)) => chunk.malformed_count += 1,
            Some(Ok(None)) | None => {}
        }
    }
}
