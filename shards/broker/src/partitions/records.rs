//! Finds a record in a batch. This runs in a job, since a batch can be large and decompress to much more.
//!
//! One ListOffsets request may name thousands of partitions. A shard therefore searches one batch at a time,
//! which bounds both its memory and the delay for other compute jobs.

use std::io;

use crate::messages::job::FoundRecord;
use protocol::{Offset, Timestamp};
use storage::file::read_full;
use storage::search::find_record;
use storage::{Disk, ReadRange};

#[derive(Clone, Copy, Debug)]
pub enum RecordQuery {
    /// The first record with at least this offset and this timestamp.
    From(Offset, Timestamp),
    /// The first record with exactly this timestamp.
    Of(Timestamp),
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
        Ok(find_record(&bytes[..read], |offset, timestamp| match sought {
            RecordQuery::From(first, oldest) => offset >= first && timestamp >= oldest,
            RecordQuery::Of(time) => timestamp == time,
        }))
    }
}
