//! What a tiered partition knows of its remote tier without the index of remote segments.

use protocol::{ErrorCode, Offset};
use storage::remote::RemoteSegment;
use storage::store::StoredSegment;

use super::Partition;
use crate::messages::partition::{Alternative, FetchParams, FetchResult, FetchedBy, Readiness};

impl Partition {
    /// Whether a consumer's fetch at `offset` is served from remote storage.
    #[must_use]
    pub fn is_served_remotely(&self, offset: Offset) -> bool {
        let log = &self.log;
        log.config().tiering.is_some()
            && offset >= log.log_start()
            && (offset < log.local_start() || log.hole_at(offset).is_some())
    }

    pub(in crate::partitions) fn stored(&self, segment: &RemoteSegment) -> StoredSegment {
        segment.stored(&self.topic, self.key.topic, self.key.partition)
    }

    /// The result of a fetch for records that the local log of a tiered partition cannot serve.
    #[cold]
    pub(in crate::partitions) fn remote_result(&self, params: &FetchParams) -> FetchResult {
        let result = FetchResult { readiness: Readiness::Urgent, ..self.empty_result(params.committed) };
        match params.by {
            // Kafka's followers take the log start offset from this response.
            FetchedBy::Follower(_) => FetchResult { error: ErrorCode::OffsetMovedToTieredStorage, ..result },
            _ => FetchResult { alternative: Some(Box::new(Alternative::Remote)), ..result },
        }
    }
}
