//! The results of tiered storage's jobs.

use protocol::{Offset, PartitionIndex};
use storage::jobs::copy::CheckResult;
use storage::remote::records::SegmentRecord;
use storage::segment::SegmentId;
use storage::store::SegmentCopy;

use super::io::IoResult;

pub enum TieredJobResult {
    Checked(IoResult<CheckResult>),
    /// The files and indexes of a segment are ready to be copied.
    Prepared(IoResult<SegmentCopy>),
    Decoded(Vec<MetadataChunk>),
}

/// The records that one fetch has returned for one partition of `__remote_log_metadata`.
pub struct MetadataChunk {
    pub partition: PartitionIndex,
    pub records: Vec<(Offset, SegmentRecord<'static>)>,
    /// The offset after the last batch that was read.
    pub next: Offset,
    /// The batch at `next` is corrupt or cannot be read.
    pub is_stuck: bool,
    /// The segment and position of the batch at `next`, if it is corrupt in this broker's log.
    pub corrupt_at: Option<(SegmentId, u32)>,
    /// Records of intact batches that are not remote log metadata.
    pub malformed_count: u64,
}
