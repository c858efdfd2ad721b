//! Decodes fetched batches of `__remote_log_metadata` into changes of remote segments. Runs in a job.
//!
//! Invariant: a corrupt batch is never skipped, since the index would then lack segments that exist. A record
//! of an intact batch that is not remote log metadata is skipped and counted: any client may write to the
//! topic.

use std::borrow::Cow;

use protocol::compress::{Scratch, decompress};
use protocol::records::{BatchError, BatchView, Batches, Records};
use protocol::{Offset, PartitionIndex};
use storage::remote::records::SegmentRecord;

use crate::messages::tiered::MetadataChunk;

const DECOMPRESSED_BYTES_MAX: u64 = 64 << 20;
/// The most records per chunk. A chunk is applied in one turn, and a compressed batch may have a million
/// records. The next fetch returns the same batch for its remaining records.
const RECORDS_COUNT_MAX: usize = 2048;

/// Reads the records from offset `from` on, at most [`RECORDS_COUNT_MAX`]. The last batch may be incomplete.
pub fn decode(partition: PartitionIndex, from: Offset, bytes: &[u8]) -> MetadataChunk {
    let mut chunk = MetadataChunk {
        partition,
        records: Vec::new(),
        next: from,
        is_stuck: false,
        corrupt_at: None,
        malformed_count: 0,
    };
    for batch in Batches::new(bytes) {
        match batch {
            Err(BatchError::Torn { .. }) => break,
            // The CRC does not cover the base offset.
            Ok(batch) if batch.check_crc().is_ok() && batch.next_offset() > chunk.next => {
                if !batch.is_control() {
                    read_batch(&batch, &mut chunk);
                }
                if let Some((last, _)) = chunk.records.get(RECORDS_COUNT_MAX - 1) {
                    chunk.next = last.plus(1);
                    break;
                }
                chunk.next = batch.next_offset();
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
    let mut decompressed = Vec::new();
    if let (None, Ok(codec)) = (batch.records(), batch.codec()) {
        // The records before an error are still read, and the first missing one is counted.
        let _ = decompress(
            codec,
            batch.magic(),
            batch.payload(),
            DECOMPRESSED_BYTES_MAX,
            &mut Scratch::default(),
            &mut decompressed,
        );
    }
    for record in batch.records().unwrap_or_else(|| Records::new(&decompressed, batch.record_count())) {
        let Ok(record) = record else {
            chunk.malformed_count += 1;
            return;
        };
        let offset = batch.base_offset().plus(record.offset_delta.into());
        match record.value.filter(|_| offset >= chunk.next).map(SegmentRecord::decode) {
            Some(Ok(Some(SegmentRecord { topic, topic_id, partition, change }))) => {
                let topic = Cow::Owned(topic.into_owned());
                chunk.records.push((offset, SegmentRecord { topic, topic_id, partition, change }));
                if chunk.records.len() == RECORDS_COUNT_MAX {
                    return;
                }
            }
            Some(Err(_)) => chunk.malformed_count += 1,
            Some(Ok(None)) | None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::compress::{Codec, Compression};
    use protocol::records::BatchBuilder;
    use protocol::{Timestamp, Uuid};
    use storage::remote::SegmentState;
    use storage::remote::records::Change;

    use super::*;

    #[test]
    fn a_batch_with_a_lowered_base_offset_is_not_skipped() {
        let batches = [7, 0, 9].map(|base| {
            let mut batch = BatchBuilder::new(Offset(base));
            batch.append(Timestamp(1), None, None, []);
            batch.finish()
        });
        let chunk = decode(PartitionIndex(0), Offset(7), &batches.concat());
        assert_eq!((chunk.next, chunk.is_stuck), (Offset(8), true));
    }

    #[test]
    fn a_large_compressed_batch_is_read_in_chunks_that_have_each_record_once() {
        let id = Uuid([1; 16]);
        let partition = PartitionIndex(0);
        let change = Change::Update { id, state: SegmentState::DeleteStarted, custom_metadata: Vec::new() };
        let value =
            SegmentRecord { topic: "t".into(), topic_id: id, partition, change }.encode(1, Timestamp(1));
        let batch = |base, count| {
            let mut batch = BatchBuilder::new(Offset(base)).compression(Compression::new(Codec::Zstd));
            for _ in 0..count {
                batch.append(Timestamp(1), None, Some(&value), []);
            }
            batch.finish()
        };
        let bytes = [batch(0, 5_000), batch(5_000, 10)].concat();
        for (from, next) in [(0, 2_048), (2_048, 4_096), (4_096, 5_010)] {
            let chunk = decode(partition, Offset(from), &bytes);
            assert_eq!((chunk.next, chunk.is_stuck, chunk.malformed_count), (Offset(next), false, 0));
            assert!(chunk.records.iter().map(|(offset, _)| offset.0).eq(from..next));
        }
    }
}
