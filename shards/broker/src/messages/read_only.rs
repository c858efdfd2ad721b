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
    /// The controller's response to a forwarded request cannot be decoded.
    Controller,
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
    pub errors: ErrorCounts,
    /// The unknown topics that are to be created automatically.
    pub missing_topics: Vec<String>,
}

/// The error codes of a response and its entries.
#[derive(Default)]
pub struct ErrorCounts {
    pub successes: u64,
    pub errors: Vec<(ErrorCode, u64)>,
}

impl ErrorCounts {
    pub fn record_code(&mut self, code: i16) {
        match ErrorCode::try_from(code).unwrap_or(ErrorCode::UnknownServerError) {
            ErrorCode::None => self.successes += 1,
            code => add_errors(&mut self.errors, code, 1),
        }
    }
}

/// Adds to the count of an error code. The list is bounded by the number of Kafka's error codes.
pub fn add_errors(errors: &mut Vec<(ErrorCode, u64)>, code: ErrorCode, count: u64) {
    match errors.iter_mut().find(|(known, _)| *known == code) {
        Some((_, known)) => *known += count,
        None => errors.push((code, count)),
    }
}

/// What a job has made of a read-only request.
pub struct ReadOnlyResult {
    pub body: Result<Vec<u8>, ReadOnlyError>,
    pub side_effects: SideEffects,
}
