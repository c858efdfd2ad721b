//! What whoever asked a coordinator is told when it cannot answer: Kafka's codes, in the shape of the answer that was owed.

pub use coordinator::errors::{replace_with_error, to_request, uncommitted, unfetched};
use coordinator::{Request, Response, checks};
use protocol::ErrorCode;

use super::world;
use crate::node::Node;

/// What a coordinator's client is told where the log has refused a write. It looks for its coordinator again, or asks again.
#[must_use]
pub fn from_append_error(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::UnknownTopicOrPartition | ErrorCode::NotEnoughReplicas | ErrorCode::RequestTimedOut => {
            ErrorCode::CoordinatorNotAvailable
        }
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => ErrorCode::NotCoordinator,
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => ErrorCode::UnknownServerError,
        code => code,
    }
}

/// Whether a write was refused for its producer's sake, and not for the log's.
#[must_use]
pub fn is_producer_error(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::InvalidProducerEpoch
            | ErrorCode::InvalidTxnState
            | ErrorCode::OutOfOrderSequenceNumber
            | ErrorCode::TransactionCoordinatorFenced
    )
}

/// What those are told whose writes came behind one that was refused: what is wrong with its producer is nothing of theirs.
#[must_use]
pub fn for_later_writes(code: ErrorCode) -> ErrorCode {
    if is_producer_error(code) { ErrorCode::NotCoordinator } else { code }
}

/// The answer where the coordinator is not here, or not loaded. What is wrong whoever is asked is refused for that, as by any broker of
/// Kafka's: its client is not sent to look for the coordinator first.
#[must_use]
pub fn without_coordinator(node: &Node, request: &Request, version: i16, code: ErrorCode) -> Response {
    let code = if checks::lacks_name(request) { ErrorCode::InvalidGroupId } else { code };
    // The settings of groups take a while to read, and a request has at most one of these.
    let needs_settings = matches!(
        request,
        Request::Join(_)
            | Request::ConsumerHeartbeat(_)
            | Request::ShareHeartbeat(_)
            | Request::StreamsHeartbeat(_)
    );
    let rejection =
        needs_settings.then(|| checks::validation_error(version, &world::settings(node), request));
    rejection.flatten().unwrap_or_else(|| to_request(request, version, code))
}
