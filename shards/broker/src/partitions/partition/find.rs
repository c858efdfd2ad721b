//! Finds a record in a batch. This runs in a job, since a batch can be large and decompress to much more.
//!
//! One ListOffsets request may name thousands of partitions. A shard therefore searches one batch at a time,
//! which bounds both its memory and the delay for other compute jobs.

use std::cell::Cell;
use std::io;

use protocol::{Offset, Timestamp};
use storage::file::read_full;
use storage::search::find_record;
use storage::{Disk, ReadRange};

use crate::messages::job::FoundRecord;

#[derive(Clone, Copy, Debug)]
pub enum RecordQuery {
    /// The first record with at least this offset and this timestamp.
    From(Offset, Timestamp),
    /// The first record from this offset on with exactly this timestamp.
    Of(Offset, Timestamp),
    /// Of the records from this offset on, the first with their largest timestamp.
    Largest(Offset),
}

/// A batch to be searched.
pub struct Find {
    pub range: ReadRange,
    pub sought: RecordQuery,
}

impl Find {
    pub fn run(self, disk: &dyn Disk) -> io::Result<FoundRecord> {
        let Self { range, sought } = self;
        let mut bytes = vec![0; range.len as usize];
        let read = read_full(range.file.get(disk)?, &mut bytes, range.position)?;
        let largest: Cell<FoundRecord> = Cell::new(None);
        let found = find_record(&bytes[..read], |offset, timestamp| match sought {
            RecordQuery::From(first, oldest) => offset >= first && timestamp >= oldest,
            RecordQuery::Of(first, time) => offset >= first && timestamp == time,
            RecordQuery::Largest(first) => {
                if offset >= first && timestamp > largest.get().map_or(Timestamp::NONE, |(_, time)| time) {
                    largest.set(Some((offset, timestamp)));
                }
                false
            }
        });
        Ok(found.or(largest.get()))
    }
}
