//! Errors in the form of Java exceptions, as Kafka's scripts print them.
//!
//! Users search for these lines and programs parse them, so an error has the same three parts: class, message
//! and cause. It has no stack frames, since our own would not help the user.

use protocol::ErrorCode;
use std::fmt;

/// The parts of a Java exception that Kafka's scripts print.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exception {
    /// The fully qualified class name.
    pub class: String,
    pub message: Option<String>,
    pub cause: Option<Box<Exception>>,
    pub suppressed: Vec<Exception>,
}

impl Exception {
    #[must_use]
    pub fn new(class: impl Into<String>, message: impl Into<String>) -> Self {
        Self { class: class.into(), message: Some(message.into()), cause: None, suppressed: Vec::new() }
    }

    #[must_use]
    pub fn argument(message: impl Into<String>) -> Self {
        Self::new("java.lang.IllegalArgumentException", message)
    }

    /// Java's exception for text that is not a number.
    #[must_use]
    pub fn number(text: &str) -> Self {
        Self::new("java.lang.NumberFormatException", format!("For input string: \"{text}\""))
    }

    /// Sets the cause.
    #[must_use]
    pub fn because(self, cause: Self) -> Self {
        Self { cause: Some(Box::new(cause)), ..self }
    }

    /// An exception that scripts print without a trace.
    #[must_use]
    pub fn terse(message: impl Into<String>) -> Self {
        Self::new(TERSE, message)
    }

    #[must_use]
    pub fn is_terse(&self) -> bool {
        self.class == TERSE
    }

    /// Whether the option parser raised the exception.
    #[must_use]
    pub fn is_option_error(&self) -> bool {
        self.class.starts_with("joptsimple.")
    }

    /// An exception in `org.apache.kafka.common.errors`. `name` omits the suffix `Exception`.
    #[must_use]
    pub fn kafka(name: &str, message: impl Into<String>) -> Self {
        Self::new(format!("org.apache.kafka.common.errors.{name}Exception"), message)
    }

    /// The `TopicAuthorizationException` for these topics.
    #[must_use]
    pub fn unauthorized(topics: &[&str]) -> Self {
        Self::kafka("TopicAuthorization", format!("Not authorized to access topics: [{}]", topics.join(", ")))
    }

    /// Whether Kafka's producer passes this exception to the record's callback instead of throwing it.
    #[must_use]
    pub fn is_record_error(&self) -> bool {
        self.class.starts_with("org.apache.kafka.common.errors.")
            || self.class.ends_with(".BufferExhaustedException")
    }

    /// The exception for an error code, with the broker's message or else the code's default message.
    #[must_use]
    pub fn of_code(code: i16, message: Option<&str>) -> Self {
        let code = ErrorCode::try_from(code).unwrap_or(ErrorCode::UnknownServerError);
        let message = message.unwrap_or_else(|| text_of(code));
        Self::new(format!("org.apache.kafka.common.errors.{}", class_of(code)), message)
    }

    /// Wraps the exception in an `ExecutionException`, as a failed Java future does.
    #[must_use]
    pub fn executed(self) -> Self {
        let message = self.to_string();
        Self { cause: Some(Box::new(self)), ..Self::new("java.util.concurrent.ExecutionException", message) }
    }

    /// Wraps the exception in an `ExecutionException` and then in a `RuntimeException`.
    #[must_use]
    pub fn wrapped(self) -> Self {
        self.executed().caused()
    }

    /// Wraps the exception in a `RuntimeException`.
    #[must_use]
    pub fn caused(self) -> Self {
        let message = self.to_string();
        Self { cause: Some(Box::new(self)), ..Self::new("java.lang.RuntimeException", message) }
    }

    /// Rewords a failure to create the admin client as a failure to construct `client`.
    #[must_use]
    pub fn constructing(self, client: &str) -> Self {
        let message = Some(format!("Failed to construct kafka {client}"));
        if self.cause.is_some() { Self { message, ..self } } else { self }
    }

    /// Whether it is this class of `org.apache.kafka.common.errors`; `name` is without `Exception`.
    #[must_use]
    pub fn is(&self, name: &str) -> bool {
        let class = self.class.strip_prefix("org.apache.kafka.common.errors.");
        class.and_then(|class| class.strip_suffix("Exception")) == Some(name)
    }

    /// The message, or `null` as in Java.
    #[must_use]
    pub fn message(&self) -> &str {
        self.message.as_deref().unwrap_or("null")
    }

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

const TERSE: &str = "org.apache.kafka.tools.TerseException";

impl fmt::Display for Exception {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.class)?;
        self.message.as_ref().map_or(Ok(()), |message| write!(f, ": {message}"))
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
fn text_of(code: ErrorCode) -> &'static str {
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
