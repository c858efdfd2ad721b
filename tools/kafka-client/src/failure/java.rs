//! Words an error as the Java exception that Kafka's scripts print for it.
//!
//! Users search for these lines and programs parse them. They have no stack frames, since our own would not
//! help the user. Nothing decides by these names: that is what [`ErrorKind`] is for.

use super::{ErrorKind, Exception, OptionError};
use protocol::ErrorCode;
use std::fmt;

impl ErrorKind {
    /// The fully qualified name.
    #[must_use]
    pub fn java_class(&self) -> String {
        let class = match self {
            Self::Code(code) => return format!("org.apache.kafka.common.errors.{}", class_of(*code)),
            Self::Option(error) => return format!("joptsimple.{}Exception", option_class_of(*error)),
            Self::NoConnection => "org.apache.kafka.common.errors.TimeoutException",
            Self::BufferExhausted => "org.apache.kafka.clients.producer.BufferExhaustedException",
            Self::Config | Self::InvalidValue { .. } => "org.apache.kafka.common.config.ConfigException",
            Self::Kafka => "org.apache.kafka.common.KafkaException",
            Self::NoOffsetForPartition => "org.apache.kafka.clients.consumer.NoOffsetForPartitionException",
            Self::Serialization => "org.apache.kafka.common.errors.SerializationException",
            Self::SslAuthentication => "org.apache.kafka.common.errors.SslAuthenticationException",
            Self::TransactionAborted => "org.apache.kafka.common.errors.TransactionAbortedException",
            Self::ArgumentConflict => "net.sourceforge.argparse4j.inf.ArgumentParserException",
            Self::ClassNotFound => "java.lang.ClassNotFoundException",
            Self::DateFormat => "java.text.ParseException",
            Self::DurationFormat => "java.time.format.DateTimeParseException",
            Self::IllegalArgument => "java.lang.IllegalArgumentException",
            Self::JsonMapping => "com.fasterxml.jackson.databind.JsonMappingException",
            Self::NumberFormat => "java.lang.NumberFormatException",
            Self::PatternSyntax => "java.util.regex.PatternSyntaxException",
            Self::AccessDenied => "java.nio.file.AccessDeniedException",
            Self::BufferUnderflow => "java.nio.BufferUnderflowException",
            Self::CannotOpenFile => "java.io.FileNotFoundException",
            Self::CorruptIndex => "org.apache.kafka.storage.internals.log.CorruptIndexException",
            Self::Io => "java.io.IOException",
            Self::MalformedRecord => "org.apache.kafka.common.InvalidRecordException",
            Self::NoSuchFile => "java.nio.file.NoSuchFileException",
            Self::Schema => "org.apache.kafka.common.protocol.types.SchemaException",
            Self::CommandFailed => "org.apache.kafka.tools.AdminCommandFailedException",
            Self::OperationFailed => "org.apache.kafka.tools.AdminOperationException",
            Self::Terse => "org.apache.kafka.tools.TerseException",
            Self::Execution => "java.util.concurrent.ExecutionException",
            Self::IllegalState => "java.lang.IllegalStateException",
            Self::IndexOutOfBounds => "java.lang.StringIndexOutOfBoundsException",
            Self::NoSuchElement => "java.util.NoSuchElementException",
            Self::OutOfMemory => "java.lang.OutOfMemoryError",
            Self::Runtime => "java.lang.RuntimeException",
        };
        class.to_owned()
    }

    /// The class without its package.
    #[must_use]
    pub fn java_name(&self) -> String {
        self.java_class().rsplit('.').next().unwrap_or_default().to_owned()
    }

    /// The same, but only of a class that Kafka's clients and brokers share.
    #[must_use]
    pub fn kafka_name(&self) -> Option<String> {
        self.java_class().starts_with("org.apache.kafka.common.").then(|| self.java_name())
    }
}

impl Exception {
    /// Formats the exception and its causes as a stack trace without frames.
    #[must_use]
    pub fn trace(&self) -> String {
        let mut out = format!("{self}\n");
        self.suppressed.iter().for_each(|exception| out += &format!("\tSuppressed: {exception}\n"));
        let mut cause = self.cause.as_deref();
        while let Some(exception) = cause {
            out += &format!("Caused by: {exception}\n");
            cause = exception.cause.as_deref();
        }
        out
    }
}

impl fmt::Display for Exception {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.kind.java_class())?;
        self.message.as_ref().map_or(Ok(()), |message| write!(f, ": {message}"))
    }
}

fn option_class_of(error: OptionError) -> &'static str {
    match error {
        OptionError::ArgumentConversion => "OptionArgumentConversion",
        OptionError::MissingArgument => "OptionMissingRequiredArgument",
        OptionError::MissingOptions => "MissingRequiredOptions",
        OptionError::MultipleArguments => "MultipleArgumentsForOption",
        OptionError::Reflection => "internal.Reflection",
        OptionError::Unavailable => "UnavailableOption",
        OptionError::Unrecognized => "UnrecognizedOption",
        OptionError::ValueConversion => "ValueConversion",
    }
}

fn class_of(code: ErrorCode) -> String {
    let odd = match code {
        ErrorCode::UnknownServerError => "UnknownServerException",
        ErrorCode::CorruptMessage => "CorruptRecordException",
        ErrorCode::RequestTimedOut => "TimeoutException",
        ErrorCode::MessageTooLarge => "RecordTooLargeException",
        ErrorCode::StaleControllerEpoch => "ControllerMovedException",
        ErrorCode::OffsetMetadataTooLarge => "OffsetMetadataTooLarge",
        ErrorCode::NetworkException => "NetworkException",
        ErrorCode::InvalidTopicException => "InvalidTopicException",
        ErrorCode::RecordListTooLarge => "RecordBatchTooLargeException",
        ErrorCode::TopicAuthorizationFailed => "TopicAuthorizationException",
        ErrorCode::GroupAuthorizationFailed => "GroupAuthorizationException",
        ErrorCode::ClusterAuthorizationFailed => "ClusterAuthorizationException",
        ErrorCode::TopicAlreadyExists => "TopicExistsException",
        ErrorCode::InvalidConfig => "InvalidConfigurationException",
        ErrorCode::OutOfOrderSequenceNumber => "OutOfOrderSequenceException",
        ErrorCode::DuplicateSequenceNumber => "DuplicateSequenceException",
        ErrorCode::InvalidProducerIdMapping => "InvalidPidMappingException",
        ErrorCode::InvalidTransactionTimeout => "InvalidTxnTimeoutException",
        ErrorCode::TransactionalIdAuthorizationFailed => "TransactionalIdAuthorizationException",
        ErrorCode::KafkaStorageError => "KafkaStorageException",
        ErrorCode::SaslAuthenticationFailed => "SaslAuthenticationException",
        ErrorCode::DelegationTokenAuthDisabled => "DelegationTokenDisabledException",
        ErrorCode::DelegationTokenRequestNotAllowed => "UnsupportedByAuthenticationException",
        ErrorCode::DelegationTokenAuthorizationFailed => "DelegationTokenAuthorizationException",
        ErrorCode::NonEmptyGroup => "GroupNotEmptyException",
        ErrorCode::FeatureUpdateFailed => "FeatureUpdateFailedException",
        _ => return format!("{code:?}Exception"),
    };
    odd.to_owned()
}

/// The default message of Kafka's client for each error code that the tools can receive.
pub(super) fn text_of(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::OffsetOutOfRange => {
            "The requested offset is not within the range of offsets maintained by the server."
        }
        ErrorCode::UnknownTopicOrPartition => "This server does not host this topic-partition.",
        ErrorCode::LeaderNotAvailable => {
            "There is no leader for this topic-partition as we are in the middle of a leadership election."
        }
        ErrorCode::NotLeaderOrFollower => {
            "For requests intended only for the leader, this error indicates that the broker is not the current leader. \
             For requests intended for any replica, this error indicates that the broker is not a replica of the topic partition."
        }
        ErrorCode::RequestTimedOut => "The request timed out.",
        ErrorCode::MessageTooLarge => {
            "The request included a message larger than the max message size the server will accept."
        }
        ErrorCode::NetworkException => "The server disconnected before a response was received.",
        ErrorCode::CoordinatorLoadInProgress => {
            "The coordinator is loading and hence can't process requests."
        }
        ErrorCode::CoordinatorNotAvailable => "The coordinator is not available.",
        ErrorCode::NotCoordinator => "This is not the correct coordinator.",
        ErrorCode::InvalidTopicException => {
            "The request attempted to perform an operation on an invalid topic."
        }
        ErrorCode::NotEnoughReplicas => {
            "Messages are rejected since there are fewer in-sync replicas than required."
        }
        ErrorCode::IllegalGeneration => "Specified group generation id is not valid.",
        ErrorCode::InvalidGroupId => "The group id is invalid.",
        ErrorCode::UnknownMemberId => "The coordinator is not aware of this member.",
        ErrorCode::RebalanceInProgress => "The group is rebalancing, so a rejoin is needed.",
        ErrorCode::TopicAuthorizationFailed => "Topic authorization failed.",
        ErrorCode::GroupAuthorizationFailed => "Group authorization failed.",
        ErrorCode::ClusterAuthorizationFailed => "Cluster authorization failed.",
        ErrorCode::UnsupportedVersion => "The version of API is not supported.",
        ErrorCode::TopicAlreadyExists => "Topic with this name already exists.",
        ErrorCode::InvalidPartitions => "Number of partitions is below 1.",
        ErrorCode::InvalidReplicationFactor => {
            "Replication factor is below 1 or larger than the number of available brokers."
        }
        ErrorCode::InvalidReplicaAssignment => "Replica assignment is invalid.",
        ErrorCode::InvalidConfig => "Configuration is invalid.",
        ErrorCode::NotController => "This is not the correct controller for this cluster.",
        ErrorCode::InvalidRequest => {
            "This most likely occurs because of a request being malformed by the client library or the message was sent \
             to an incompatible broker. See the broker logs for more details."
        }
        ErrorCode::PolicyViolation => "Request parameters do not satisfy the configured policy.",
        ErrorCode::InvalidProducerEpoch => "Producer attempted to produce with an old epoch.",
        ErrorCode::InvalidTxnState => "The producer attempted a transactional operation in an invalid state.",
        ErrorCode::ConcurrentTransactions => {
            "The producer attempted to update a transaction while another concurrent operation on the same transaction was ongoing."
        }
        ErrorCode::TransactionCoordinatorFenced => {
            "Indicates that the transaction coordinator sending a WriteTxnMarker is no longer the current coordinator for a given producer."
        }
        ErrorCode::SecurityDisabled => "Security features are disabled.",
        ErrorCode::KafkaStorageError => "Disk error when trying to access log file on the disk.",
        ErrorCode::LogDirNotFound => "The user-specified log directory is not found in the broker config.",
        ErrorCode::ReassignmentInProgress => "A partition reassignment is in progress.",
        ErrorCode::DelegationTokenAuthDisabled => "The cluster has no delegation.token.secret.key.",
        ErrorCode::DelegationTokenNotFound => "No delegation token has this HMAC.",
        ErrorCode::DelegationTokenOwnerMismatch => "Only the token's owner and renewers may change it.",
        ErrorCode::DelegationTokenRequestNotAllowed => {
            "Token requests need a client that has authenticated, and not with a delegation token."
        }
        ErrorCode::DelegationTokenAuthorizationFailed => {
            "A token for another user needs CreateTokens on that user."
        }
        ErrorCode::DelegationTokenExpired => "The delegation token has expired.",
        ErrorCode::InvalidPrincipalType => "A renewer must be of the type User.",
        ErrorCode::NonEmptyGroup => "The group is not empty.",
        ErrorCode::GroupIdNotFound => "The group id does not exist.",
        ErrorCode::TopicDeletionDisabled => "Topic deletion is disabled.",
        ErrorCode::FencedLeaderEpoch => {
            "The leader epoch in the request is older than the epoch on the broker."
        }
        ErrorCode::UnknownLeaderEpoch => {
            "The leader epoch in the request is newer than the epoch on the broker."
        }
        ErrorCode::PreferredLeaderNotAvailable => "The preferred leader was not available.",
        ErrorCode::EligibleLeadersNotAvailable => "Eligible topic partition leaders are not available.",
        ErrorCode::ElectionNotNeeded => "Leader election not needed for topic partition.",
        ErrorCode::NoReassignmentInProgress => "No partition reassignment is in progress.",
        ErrorCode::GroupSubscribedToTopic => {
            "Deleting offsets of a topic is forbidden while the consumer group is actively subscribed to it."
        }
        ErrorCode::InvalidRecord => {
            "This record has failed the validation on broker and hence will be rejected."
        }
        ErrorCode::UnstableOffsetCommit => "There are unstable offsets that need to be cleared.",
        ErrorCode::ProducerFenced => {
            "There is a newer producer with the same transactionalId which fences the current one."
        }
        ErrorCode::UnknownTopicId => "This server does not host this topic ID.",
        ErrorCode::BrokerIdNotRegistered => "The given broker ID was not registered.",
        ErrorCode::TransactionalIdNotFound => "The transactionalId could not be found.",
        ErrorCode::MismatchedEndpointType => "The request was sent to an endpoint of the wrong type.",
        ErrorCode::UnsupportedEndpointType => "This endpoint type is not supported yet.",
        ErrorCode::UnknownControllerId => "This controller ID is not known.",
        ErrorCode::InvalidRecordState => {
            "The record state is invalid. The acknowledgement of delivery could not be completed."
        }
        ErrorCode::ShareSessionNotFound => "The share session was not found.",
        ErrorCode::InvalidShareSessionEpoch => "The share session epoch is invalid.",
        ErrorCode::GroupMaxSizeReached => "The group has reached its maximum size.",
        ErrorCode::InconsistentGroupProtocol => {
            "The group is of another type, or its members use another protocol."
        }
        ErrorCode::DuplicateVoter => "The voter is already part of the set of voters.",
        ErrorCode::VoterNotFound => "The voter is not part of the set of voters.",
        _ => "The server experienced an unexpected error when processing the request.",
    }
}
