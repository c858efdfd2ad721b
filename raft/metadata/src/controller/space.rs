//! Limits controller writes while the disks of the metadata log are full.

use protocol::ErrorCode;

use super::ApiError;
use crate::records::Record;

/// The disk space of the voters.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LogSpace {
    /// No voter is known to lack space.
    Enough,
    /// Some voter lacks space: no NoOp records are written.
    Low,
    /// Every commit consumes reserved disk space. New partitions, and config changes that cannot free space,
    /// are rejected too.
    Reserve,
}

/// Substrings of the names of the topic and broker configs that control disk usage, and so can free space.
const FREEING_CONFIGS: [&str; 7] =
    ["retention", "clean", "compaction", "segment", "roll.", "delete", "remote"];

impl LogSpace {
    /// Whether the records of a request may be written.
    pub(super) fn check(self, records: &[Record]) -> Result<(), ApiError> {
        if self != Self::Reserve {
            return Ok(());
        }
        let creates = |record: &Record| matches!(record, Record::Partition { .. });
        let frees_nothing = |record: &Record| {
            matches!(record, Record::Config { key, value: Some(_), .. }
                if !FREEING_CONFIGS.iter().any(|part| key.contains(part)))
        };
        if records.iter().any(creates) || (!records.is_empty() && records.iter().all(frees_nothing)) {
            let why =
                "The disk of the metadata log is full. Delete topics or records, or lower retention, first.";
            return Err(ApiError::new(ErrorCode::KafkaStorageError, why));
        }
        Ok(())
    }
}
