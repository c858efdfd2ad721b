//! Finding a record in a batch, which is read and unpacked for that: a job, as a batch can be large and unpack to much more.
//!
//! One request may ask for the times of thousands of partitions. So one batch of a core is searched at a time: what else waits
//! for the compute lane stands behind no more than that, and no more than one is held in memory.

use std::io;

use crate::messages::job::FoundRecord;
use protocol::{Offset, Timestamp};
use storage::file::read_full;
use storage::search::find_record;
use storage::{Disk, ReadRange};

/// Which record is looked for.
#[derive(Clone, Copy, Debug)]
pub enum RecordQuery {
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
    pub sought: RecordQuery,
}

impl Find {
    /// Searches it.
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
