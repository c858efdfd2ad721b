//! Finds a record in a batch of any format. A compressed batch is decompressed for that, so this never runs
//! on a shard.

use protocol::compress::Scratch;
use protocol::records::{BatchView, MixedBatch, RecordStream};
use protocol::{Offset, Timestamp};

/// The limit on a batch's decompressed size during a search.
const DECOMPRESSED_BYTES_MAX: u64 = 2_147_483_647;

/// The offset and timestamp of the first record that satisfies `fits`, in the first batch of `bytes`.
pub fn find_record(bytes: &[u8], fits: impl Fn(Offset, Timestamp) -> bool) -> Option<(Offset, Timestamp)> {
    match MixedBatch::parse(bytes).ok()? {
        MixedBatch::V2(batch) => find_in_batch(&batch, fits),
        MixedBatch::Old(message) => {
            let mut scratch = Scratch::default();
            let mut buffer = Vec::new();
            let mut records = message.records(DECOMPRESSED_BYTES_MAX, &mut scratch, &mut buffer).ok()?;
            records.find_map(|record| {
                let candidate = (record.offset, record.timestamp);
                fits(candidate.0, candidate.1).then_some(candidate)
            })
        }
    }
}

fn find_in_batch(
    batch: &BatchView<'_>,
    fits: impl Fn(Offset, Timestamp) -> bool,
) -> Option<(Offset, Timestamp)> {
    let candidate = |offset_delta: i32, timestamp_delta: i64| {
        let candidate =
            (batch.base_offset().plus(i64::from(offset_delta)), batch.record_timestamp(timestamp_delta));
        fits(candidate.0, candidate.1).then_some(candidate)
    };
    if let Some(mut records) = batch.records() {
        return records
            .find_map(|record| record.ok().and_then(|r| candidate(r.offset_delta, r.timestamp_delta)));
    }
    let mut scratch = Scratch::default();
    let codec = batch.codec().ok()?;
    let mut stream = RecordStream::new(batch, codec, DECOMPRESSED_BYTES_MAX, i32::MAX, &mut scratch);
    while let Ok(Some(record)) = stream.next_record() {
        if let Some(found) = candidate(record.offset_delta, record.timestamp_delta) {
            return Some(found);
        }
    }
    None
}
