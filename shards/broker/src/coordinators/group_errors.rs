//! Error responses on behalf of a group coordinator, with Kafka's error codes.

pub use coordinator::errors::{replace_with_error, to_request, uncommitted, unfetched};
use coordinator::{Request, Response, checks};
use protocol::ErrorCode;

use super::any::AnyResponse;
use super::world;
use crate::node::Node;

/// Maps an append error to the error for the client, which then rediscovers its coordinator or retries.
#[must_use]
pub fn from_append_error(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::UnknownTopicOrPartition | ErrorCode::NotEnoughReplicas | ErrorCode::RequestTimedOut => {
            ErrorCode::CoordinatorNotAvailable
        }
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => ErrorCode::NotCoordinator,
        code => code,
    }
}

/// The error that replaces `response`. Only a commit has one for a write that is too large (KAFKA-21583).
#[must_use]
pub fn for_response(response: &AnyResponse, code: ErrorCode) -> ErrorCode {
    let is_commit = matches!(response, AnyResponse::Group(response)
        if matches!(**response, Response::Commit(_) | Response::CommitInTransaction(_)));
    match code {
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge if is_commit => {
            ErrorCode::InvalidCommitOffsetSize
        }
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => ErrorCode::UnknownServerError,
        code => code,
    }
}

/// Whether an append failed because of its producer's state rather than the log's.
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

/// The error for writes that are rolled back because an earlier write was rejected. A producer state error
/// applies only to that earlier write.
#[must_use]
pub fn for_later_writes(code: ErrorCode) -> ErrorCode {
    if is_producer_error(code) { ErrorCode::NotCoordinator } else { code }
}

/// The response if the coordinator is not here, or not loaded. As in Kafka, an invalid request gets its
/// validation error instead.
#[must_use]
pub fn without_coordinator(node: &Node, request: &Request, version: i16, code: ErrorCode) -> Response {
    let code = if checks::lacks_name(request) { ErrorCode::InvalidGroupId } else { code };
    // Reading the group settings is slow, but these APIs name only one group per request.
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
