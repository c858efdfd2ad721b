//! The result of a read-only request (`api/read_only.rs`).

use protocol::wire::DecodeError;
use protocol::{EncodeError, ErrorCode};

use super::audit::Decisions;

/// Why a read-only handler has written no response.
#[derive(Debug, PartialEq, Eq)]
pub enum ReadOnlyError {
    /// The request takes too long for a turn, and starts again in a job.
    TooLargeForTurn,
    Malformed,
    Encode(EncodeError),
}

impl From<DecodeError> for ReadOnlyError {
    fn from(_: DecodeError) -> Self {
        Self::Malformed
    }
}

impl From<EncodeError> for ReadOnlyError {
    fn from(error: EncodeError) -> Self {
        Self::Encode(error)
    }
}

/// What a handler leaves for its core to apply, since it cannot change the node itself.
#[derive(Default)]
pub struct SideEffects {
    pub decisions: Decisions,
    /// The response's entries without an error, and the counts of its error codes.
    pub successes_count: u64,
    pub errors: Vec<(ErrorCode, u64)>,
    /// The unknown topics that are to be created automatically.
    pub missing_topics: Vec<String>,
}

/// What a job has made of a read-only request.
pub struct ReadOnlyResult {
    pub body: Result<Vec<u8>, ReadOnlyError>,
    pub side_effects: SideEffects,
}
