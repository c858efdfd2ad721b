//! One call of the console's JSON API, and its result. It knows nothing of HTTP beyond methods and status
//! codes.

use crate::api::session::ApiError;
use kafka_client::failure::{ErrorKind, Exception};
use protocol::ErrorCode;
use serde_json::Value;
use std::str::FromStr;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    Get,
    Post,
    Put,
    Delete,
}

#[derive(Clone, Debug)]
pub struct Call {
    pub method: Method,
    /// The decoded segments after `/console/api/`.
    pub path: Vec<String>,
    /// The decoded query parameters in order. Names may repeat.
    pub query: Vec<(String, String)>,
    /// `Null` without a body.
    pub body: Value,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    pub kind: Kind,
    /// The message shown to the user.
    pub message: String,
    /// Kafka's exception, without its package.
    pub kafka: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(test, derive(ts_rs::TS), ts(rename = "ErrorCode", rename_all = "snake_case"))]
pub enum Kind {
    Invalid,
    /// This failure ends the user's session.
    Unauthenticated,
    /// Denied by the cluster's ACLs.
    Denied,
    ReadOnly,
    RecordsOff,
    /// Rejected by a guard of the console. A restart of the node changes the CSRF token.
    Forbidden,
    NotFound,
    Conflict,
    Busy,
    Unavailable,
    /// A change was sent, and its outcome is unknown.
    InDoubt,
}

impl Call {
    #[must_use]
    pub fn segments(&self) -> Vec<&str> {
        self.path.iter().map(String::as_str).collect()
    }

    /// The first query parameter of this name.
    #[must_use]
    pub fn param(&self, name: &str) -> Option<&str> {
        self.query.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    pub fn required(&self, name: &str) -> Result<&str, Failure> {
        self.param(name).ok_or_else(|| Failure::invalid(format!("The parameter {name} is missing.")))
    }

    pub fn parsed<T: FromStr>(&self, name: &str) -> Result<Option<T>, Failure> {
        let invalid = |text: &str| Failure::invalid(format!("\"{text:.100}\" is not a valid {name}."));
        self.param(name).map(|text| text.parse().map_err(|_| invalid(text))).transpose()
    }
}

impl Failure {
    pub fn new(kind: Kind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into(), kafka: None }
    }

    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(Kind::Invalid, message)
    }

    pub fn denied(message: impl Into<String>) -> Self {
        Self::new(Kind::Denied, message)
    }

    pub fn not_found(message: impl Into<String>) -> Self {
        Self::new(Kind::NotFound, message)
    }

    pub fn conflict(message: impl Into<String>) -> Self {
        Self::new(Kind::Conflict, message)
    }

    pub fn unavailable(message: impl Into<String>) -> Self {
        Self::new(Kind::Unavailable, message)
    }

    /// From the error code and message of a Kafka response.
    #[must_use]
    pub fn of_code(code: i16, message: Option<&str>) -> Self {
        Exception::of_code(code, message).into()
    }

    /// Appends a sentence to the message.
    #[must_use]
    pub fn noting(self, sentence: &str) -> Self {
        Self { message: format!("{}. {sentence}", self.message.trim_end_matches('.')), ..self }
    }
}

impl From<Failure> for ApiError {
    fn from(failure: Failure) -> Self {
        Self { code: failure.kind.code().to_owned(), message: failure.message, kafka: failure.kafka }
    }
}

impl From<Exception> for Failure {
    fn from(mut exception: Exception) -> Self {
        // The tools wrap exceptions as Java's futures do.
        let is_wrapper = |kind: &ErrorKind| matches!(kind, ErrorKind::Execution | ErrorKind::Runtime);
        while let Some(cause) = exception.cause.take_if(|_| is_wrapper(&exception.kind)) {
            exception = *cause;
        }
        let message = match &exception.cause {
            Some(cause) if exception.is(ErrorCode::RequestTimedOut) => {
                format!("The cluster did not respond in time. The last error was: {}", cause.message())
            }
            None if exception.kind == ErrorKind::NoConnection => {
                "No connection to the broker could be established. It may be down.".to_owned()
            }
            _ => exception.message().to_owned(),
        };
        Self { kind: Kind::of_error(&exception.kind), message, kafka: exception.kind.kafka_name() }
    }
}

impl Kind {
    #[must_use]
    pub fn status(self) -> u16 {
        match self {
            Self::Invalid => 400,
            Self::Unauthenticated => 401,
            Self::Denied | Self::ReadOnly | Self::RecordsOff | Self::Forbidden => 403,
            Self::NotFound => 404,
            Self::Conflict => 409,
            Self::Busy => 429,
            Self::Unavailable | Self::InDoubt => 503,
        }
    }

    #[must_use]
    pub fn code(self) -> &'static str {
        match self {
            Self::Invalid => "invalid",
            Self::Unauthenticated => "unauthenticated",
            Self::Denied => "denied",
            Self::ReadOnly => "read_only",
            Self::RecordsOff => "records_off",
            Self::Forbidden => "forbidden",
            Self::NotFound => "not_found",
            Self::Conflict => "conflict",
            Self::Busy => "busy",
            Self::Unavailable => "unavailable",
            Self::InDoubt => "in_doubt",
        }
    }

    fn of_error(kind: &ErrorKind) -> Self {
        match kind {
            ErrorKind::Code(code) => Self::of_code(*code),
            ErrorKind::CannotOpenFile | ErrorKind::ClassNotFound => Self::NotFound,
            ErrorKind::Config
            | ErrorKind::IllegalArgument
            | ErrorKind::InvalidValue { .. }
            | ErrorKind::MalformedRecord
            | ErrorKind::NumberFormat
            | ErrorKind::Terse => Self::Invalid,
            _ => Self::Unavailable,
        }
    }

    fn of_code(code: ErrorCode) -> Self {
        match code {
            ErrorCode::SaslAuthenticationFailed => Self::Unauthenticated,
            ErrorCode::TopicAuthorizationFailed
            | ErrorCode::GroupAuthorizationFailed
            | ErrorCode::ClusterAuthorizationFailed
            | ErrorCode::TransactionalIdAuthorizationFailed
            | ErrorCode::DelegationTokenAuthorizationFailed => Self::Denied,
            ErrorCode::UnknownTopicOrPartition
            | ErrorCode::LogDirNotFound
            | ErrorCode::DelegationTokenNotFound
            | ErrorCode::GroupIdNotFound
            | ErrorCode::FetchSessionIdNotFound
            | ErrorCode::ListenerNotFound
            | ErrorCode::ResourceNotFound
            | ErrorCode::SnapshotNotFound
            | ErrorCode::UnknownTopicId
            | ErrorCode::TransactionalIdNotFound
            | ErrorCode::ShareSessionNotFound
            | ErrorCode::VoterNotFound => Self::NotFound,
            ErrorCode::UnknownMemberId
            | ErrorCode::RebalanceInProgress
            | ErrorCode::TopicAlreadyExists
            | ErrorCode::ReassignmentInProgress
            | ErrorCode::NonEmptyGroup
            | ErrorCode::TopicDeletionDisabled
            | ErrorCode::GroupSubscribedToTopic => Self::Conflict,
            ErrorCode::ThrottlingQuotaExceeded => Self::Busy,
            ErrorCode::OffsetOutOfRange
            | ErrorCode::InvalidFetchSize
            | ErrorCode::MessageTooLarge
            | ErrorCode::InvalidTopicException
            | ErrorCode::RecordListTooLarge
            | ErrorCode::InvalidRequiredAcks
            | ErrorCode::InvalidGroupId
            | ErrorCode::InvalidSessionTimeout
            | ErrorCode::InvalidCommitOffsetSize
            | ErrorCode::InvalidTimestamp
            | ErrorCode::InvalidPartitions
            | ErrorCode::InvalidReplicationFactor
            | ErrorCode::InvalidReplicaAssignment
            | ErrorCode::InvalidConfig
            | ErrorCode::InvalidRequest
            | ErrorCode::PolicyViolation
            | ErrorCode::InvalidProducerEpoch
            | ErrorCode::InvalidTxnState
            | ErrorCode::InvalidProducerIdMapping
            | ErrorCode::InvalidTransactionTimeout
            | ErrorCode::InvalidPrincipalType
            | ErrorCode::InvalidFetchSessionEpoch
            | ErrorCode::InvalidRecord
            | ErrorCode::UnacceptableCredential
            | ErrorCode::InvalidUpdateVersion
            | ErrorCode::InvalidRegistration
            | ErrorCode::InvalidRecordState
            | ErrorCode::InvalidShareSessionEpoch
            | ErrorCode::InvalidVoterKey
            | ErrorCode::InvalidRegularExpression => Self::Invalid,
            _ => Self::Unavailable,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kafka_error_codes_map_to_http_statuses() {
        for (code, status) in [
            (ErrorCode::TopicAuthorizationFailed, 403),
            (ErrorCode::TransactionalIdAuthorizationFailed, 403),
            (ErrorCode::SaslAuthenticationFailed, 401),
            (ErrorCode::UnknownTopicOrPartition, 404),
            (ErrorCode::GroupIdNotFound, 404),
            (ErrorCode::TopicAlreadyExists, 409),
            (ErrorCode::NonEmptyGroup, 409),
            (ErrorCode::InvalidReplicationFactor, 400),
            (ErrorCode::LeaderNotAvailable, 503),
        ] {
            let failure = Failure::from(Exception::of_code(code.code(), Some("why")).wrapped());
            assert_eq!((failure.kind.status(), &*failure.message), (status, "why"), "{code:?}");
        }
    }
}
