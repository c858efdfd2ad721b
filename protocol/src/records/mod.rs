//! Record batches in their wire and disk format: views, in-place header updates, lazy records, and a builder.
//!
//! All input is untrusted. Views borrow it and copy only on request. This module knows no topics, partitions
//! or files.

mod batch;
mod builder;
mod control;
mod legacy;
mod record;
mod stream;
mod validate;

pub use batch::{
    BATCH_OVERHEAD, BatchError, BatchHead, BatchView, Batches, HEAD_SIZE, LOG_OVERHEAD, TimestampType,
    batch_crc, peek_header, set_max_timestamp, set_producer, stamp,
};
pub use builder::BatchBuilder;
pub use control::{ControlType, EndTxnMarker};
pub use legacy::{LegacyError, LegacyMessage, LegacyRecord, LegacyRecords, MixedBatch, MixedBatches};
pub use record::{Header, Headers, Record, RecordError, Records};
pub use stream::{PartialRecord, RecordStream, StreamError};
pub use validate::{
    BatchSummary, Invalid, RECORD_REJECTS_COUNT_MAX, RecordReject, RecordRejects, Reject, Rewrite, Unknown,
    ValidateRules, must_recompress, rewrite, validate,
};
