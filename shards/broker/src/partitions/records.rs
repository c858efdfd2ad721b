//! Finding a record in a batch, which is read and unpacked for that: a job, as a batch can be large and unpack to much more.
//!
//! One request may ask for the times of thousands of partitions. So one batch of a core is searched at a time: what else waits
//! for the compute lane stands behind no more than that, and no more than one is held in memory.

use std::io;

use crate::messages::job::FoundRecord;
use protocol::compress::Scratch;
use protocol::records::{BatchView, MixedBatch, RecordStream};
use protocol::{Offset, Timestamp};
use storage::file::read_full;
use storage::{Disk, ReadRange};

/// Which record is looked for.
#[derive(Clone, Copy, Debug)]
pub enum Sought {
    /// The first one from this offset on that is not older.
    From(Offset, Timestamp),
    /// The first one of this time.
    Of(Timestamp),
}

/// A batch to be searched.
pub struct Find {
    /// Where it lies.
    pub range: ReadRange,
    /// For what.
    pub sought: Sought,
}

impl Find {
    /// Searches it.
    pub fn run(self, disk: &dyn Disk) -> io::Result<FoundRecord> {
        let Self { range, sought } = self;
        let mut bytes = vec![0; range.len as usize];
        let read = read_full(range.file.get(disk)?, &mut bytes, range.position)?;
        Ok(find(&bytes[..read], |offset, timestamp| match sought {
            Sought::From(first, oldest) => offset >= first && timestamp >= oldest,
            Sought::Of(time) => timestamp == time,
        }))
    }
}

/// What may come out of one batch while it is searched.
const UNPACKED_BYTES_MAX: u64 = 2_147_483_647;

/// The first record of the batch at the front of `bytes` that `fits`, by offset and timestamp.
fn find(bytes: &[u8], fits: impl Fn(Offset, Timestamp) -> bool) -> Option<(Offset, Timestamp)> {
    match MixedBatch::parse(bytes).ok()? {
        MixedBatch::V2(batch) => find_in_batch(&batch, fits),
        MixedBatch::Old(message) => {
            let (mut scratch, mut buffer) = (Scratch::default(), Vec::new());
            let mut records = message.records(UNPACKED_BYTES_MAX, &mut scratch, &mut buffer).ok()?;
            records.find_map(|record| {
                let place = (record.offset, record.timestamp);
                fits(place.0, place.1).then_some(place)
            })
        }
    }
}

fn find_in_batch(
    batch: &BatchView<'_>,
    fits: impl Fn(Offset, Timestamp) -> bool,
) -> Option<(Offset, Timestamp)> {
    let place = |offset_delta: i32, timestamp_delta: i64| {
        let place =
            (batch.base_offset().plus(i64::from(offset_delta)), batch.record_timestamp(timestamp_delta));
        fits(place.0, place.1).then_some(place)
    };
    if let Some(mut records) = batch.records() {
        return records.find_map(|record| record.ok().and_then(|r| place(r.offset_delta, r.timestamp_delta)));
    }
    let mut scratch = Scratch::default();
    let codec = batch.codec().ok()?;
    let mut stream = RecordStream::new(batch, codec, UNPACKED_BYTES_MAX, i32::MAX, &mut scratch);
    while let Ok(Some(record)) = stream.next_record() {
        if let Some(found) = place(record.offset_delta, record.timestamp_delta) {
            return Some(found);
        }
    }
    None
}
