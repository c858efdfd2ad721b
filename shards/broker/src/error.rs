//! The only mapping from internal errors to Kafka's error codes and messages.

use protocol::ErrorCode;
use protocol::client::produce::BatchIndexAndErrorMessage;
use protocol::records::{BatchError, Invalid, RecordReject, RecordRejects, Reject, Unknown};
use storage::AppendError;

use crate::messages::partition::ErrorDetails;

/// The error code for a batch that the log has rejected.
#[must_use]
pub fn of_append(error: &AppendError) -> (ErrorCode, Option<Box<ErrorDetails>>) {
    let code = match error {
        AppendError::Duplicate(_) => ErrorCode::None,
        AppendError::OutOfOrderSequence => ErrorCode::OutOfOrderSequenceNumber,
        AppendError::OldProducerEpoch => ErrorCode::InvalidProducerEpoch,
        AppendError::CoordinatorFenced => ErrorCode::TransactionCoordinatorFenced,
        AppendError::TransactionOpen => ErrorCode::InvalidTxnState,
        AppendError::LargerThanSegment => ErrorCode::RecordListTooLarge,
        AppendError::OffsetOutOfOrder => ErrorCode::UnknownServerError,
    };
    (code, None)
}

/// The Produce error for a failed transaction verification. Clients before version 11 do not know
/// TRANSACTION_ABORTABLE. Those before 12 would not retry transient coordinator errors, but do retry
/// NOT_ENOUGH_REPLICAS.
#[must_use]
pub fn of_admission(code: ErrorCode, version: i16) -> (ErrorCode, Option<Box<ErrorDetails>>) {
    let code = match code {
        ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
        ErrorCode::TransactionAbortable if version < 11 => ErrorCode::InvalidTxnState,
        code => code,
    };
    let (code, message) = match code {
        ErrorCode::InvalidTxnState => (code, "Partition was not added to the transaction".to_owned()),
        ErrorCode::ConcurrentTransactions if version >= 12 => return (code, None),
        ErrorCode::ConcurrentTransactions
        | ErrorCode::NetworkException
        | ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::CoordinatorNotAvailable
        | ErrorCode::NotCoordinator => {
            let name = code.name();
            let message = format!(
                "Unable to verify the partition has been added to the transaction. Underlying error: {name}"
            );
            (ErrorCode::NotEnoughReplicas, message)
        }
        code => return (code, None),
    };
    (code, Some(Box::new(ErrorDetails { message: Some(message), records: Vec::new() })))
}

/// Maps a share coordinator's read or write error to the consumer's error, and to whether the leader's cached
/// state is invalid.
#[must_use]
pub fn of_share_state(code: ErrorCode) -> (ErrorCode, bool) {
    match code {
        ErrorCode::FencedLeaderEpoch | ErrorCode::FencedStateEpoch => (ErrorCode::NotLeaderOrFollower, true),
        ErrorCode::UnknownTopicOrPartition | ErrorCode::GroupIdNotFound => (code, true),
        // The group has no state for the partition.
        ErrorCode::InvalidRequest => (ErrorCode::UnknownServerError, true),
        code if code.retriable() => (ErrorCode::CoordinatorNotAvailable, false),
        _ => (ErrorCode::UnknownServerError, false),
    }
}

/// The error for a batch that has failed validation. Kafka has a specific message only for record errors.
#[must_use]
pub fn of_reject(reject: &Reject) -> (ErrorCode, Option<Box<ErrorDetails>>) {
    match reject {
        Reject::Corrupt(BatchError::Magic(magic)) => {
            let message = format!("A record batch has magic {magic}, which is unknown.");
            (
                ErrorCode::CorruptMessage,
                Some(Box::new(ErrorDetails { message: Some(message), records: Vec::new() })),
            )
        }
        Reject::Corrupt(_) => (ErrorCode::CorruptMessage, None),
        Reject::TooLarge(_) | Reject::DecompressedTooLarge => (ErrorCode::MessageTooLarge, None),
        Reject::ZstdUnsupported => (ErrorCode::UnsupportedCompressionType, None),
        Reject::Invalid(_) => (ErrorCode::InvalidRecord, None),
        Reject::Records(rejects) => {
            let (code, why) = of_records(rejects);
            (code, Some(Box::new(why)))
        }
        Reject::Unknown(_) => (ErrorCode::UnknownServerError, None),
    }
}

/// Whether Kafka detects this error after looking up the log, so that its response has the log start offset.
#[must_use]
pub fn names_log_start(reject: &Reject, version: i16) -> bool {
    match reject {
        Reject::Corrupt(_) | Reject::TooLarge(_) | Reject::DecompressedTooLarge | Reject::ZstdUnsupported => {
            false
        }
        Reject::Invalid(invalid) => {
            !matches!(invalid, Invalid::NoBatch | Invalid::OldFormat | Invalid::SeveralBatches)
        }
        // Below version 7, Kafka's zstd check also rejects higher codec ids.
        Reject::Unknown(Unknown::Codec(_)) => version >= 7,
        Reject::Records(_) | Reject::Unknown(_) => true,
    }
}

fn of_records(rejects: &RecordRejects) -> (ErrorCode, ErrorDetails) {
    let code = if rejects.any_timestamp { ErrorCode::InvalidTimestamp } else { ErrorCode::InvalidRecord };
    let records = rejects
        .first
        .iter()
        .map(|(index, reject)| BatchIndexAndErrorMessage {
            batch_index: *index,
            batch_index_error_message: Some(of_record(reject).into()),
        })
        .collect();
    let message = if rejects.any_timestamp {
        "One or more records have been rejected due to invalid timestamp".to_owned()
    } else {
        format!("One or more records have been rejected due to {} record errors in total", rejects.count)
    };
    (code, ErrorDetails { message: Some(message), records })
}

fn of_record(reject: &RecordReject) -> String {
    match reject {
        RecordReject::OffsetDelta(delta) => {
            format!("Offset delta {delta} is not the record's index in its batch.")
        }
        RecordReject::NoKey => "Compacted topic cannot accept message without key.".to_owned(),
        RecordReject::TimestampRange { timestamp, .. } => {
            format!("Timestamp {timestamp} is out of the topic's range.")
        }
        RecordReject::LogAppendTime => "A producer may not claim LogAppendTime.".to_owned(),
    }
}
