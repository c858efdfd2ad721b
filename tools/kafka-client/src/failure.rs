//! The client's error: its kind, by which callers decide, and a message and a cause for people.
//!
//! Kafka's scripts print an exception with the same three parts. `java.rs` has their wording.

mod java;

use protocol::ErrorCode;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exception {
    pub kind: ErrorKind,
    pub message: Option<String>,
    pub cause: Option<Box<Exception>>,
    pub suppressed: Vec<Exception>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// A broker's error, or the same fault found by the client. Every timeout is `RequestTimedOut`.
    Code(ErrorCode),
    /// A call has timed out before any connection to its node was open. It counts as `RequestTimedOut` too.
    NoConnection,
    /// A config that is invalid whatever the others are.
    InvalidValue {
        key: String,
        why: String,
    },
    Option(OptionError),

    // Errors of a client that no error code stands for.
    BufferExhausted,
    Config,
    Kafka,
    NoOffsetForPartition,
    Serialization,
    SslAuthentication,
    TransactionAborted,

    // A tool's options and input.
    ArgumentConflict,
    ClassNotFound,
    DateFormat,
    DurationFormat,
    IllegalArgument,
    JsonMapping,
    NumberFormat,
    PatternSyntax,

    // Files and their records.
    AccessDenied,
    BufferUnderflow,
    CannotOpenFile,
    CorruptIndex,
    Io,
    MalformedRecord,
    NoSuchFile,
    Schema,

    // A tool's own verdict on its work.
    CommandFailed,
    OperationFailed,
    Terse,

    // Errors with which Kafka's scripts end, and that say little by themselves.
    Execution,
    IllegalState,
    IndexOutOfBounds,
    NoSuchElement,
    OutOfMemory,
    Runtime,
}

/// Why the parser of a tool's options rejects them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OptionError {
    ArgumentConversion,
    MissingArgument,
    MissingOptions,
    MultipleArguments,
    Reflection,
    Unavailable,
    Unrecognized,
    ValueConversion,
}

impl Exception {
    #[must_use]
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: Some(message.into()), cause: None, suppressed: Vec::new() }
    }

    #[must_use]
    pub fn argument(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::IllegalArgument, message)
    }

    /// Java's exception for text that is not a number.
    #[must_use]
    pub fn number(text: &str) -> Self {
        Self::new(ErrorKind::NumberFormat, format!("For input string: \"{text}\""))
    }

    /// Sets the cause.
    #[must_use]
    pub fn because(self, cause: Self) -> Self {
        Self { cause: Some(Box::new(cause)), ..self }
    }

    /// An exception that scripts print without a trace.
    #[must_use]
    pub fn terse(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Terse, message)
    }

    #[must_use]
    pub fn is_terse(&self) -> bool {
        self.kind == ErrorKind::Terse
    }

    /// Whether the option parser raised the exception.
    #[must_use]
    pub fn is_option_error(&self) -> bool {
        matches!(self.kind, ErrorKind::Option(_))
    }

    #[must_use]
    pub fn invalid_value(key: &str, value: &str, why: &str) -> Self {
        let kind = ErrorKind::InvalidValue { key: key.to_owned(), why: why.to_owned() };
        Self::new(kind, format!("Invalid value {value} for configuration {key}: {why}"))
    }

    #[must_use]
    pub fn kafka(code: ErrorCode, message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Code(code), message)
    }

    /// The `TopicAuthorizationException` for these topics.
    #[must_use]
    pub fn unauthorized(topics: &[&str]) -> Self {
        Self::kafka(
            ErrorCode::TopicAuthorizationFailed,
            format!("Not authorized to access topics: [{}]", topics.join(", ")),
        )
    }

    /// Whether Kafka's producer passes this exception to the record's callback instead of throwing it.
    #[must_use]
    pub fn is_record_error(&self) -> bool {
        matches!(
            self.kind,
            ErrorKind::Code(_)
                | ErrorKind::NoConnection
                | ErrorKind::BufferExhausted
                | ErrorKind::Serialization
                | ErrorKind::SslAuthentication
                | ErrorKind::TransactionAborted
        )
    }

    /// The exception for an error code, with the broker's message or else the code's default message.
    #[must_use]
    pub fn of_code(code: i16, message: Option<&str>) -> Self {
        let code = ErrorCode::try_from(code).unwrap_or(ErrorCode::UnknownServerError);
        let message = message.unwrap_or_else(|| java::text_of(code));
        Self::kafka(code, message)
    }

    /// Wraps the exception in an `ExecutionException`, as a failed Java future does.
    #[must_use]
    pub fn executed(self) -> Self {
        let message = self.to_string();
        Self { cause: Some(Box::new(self)), ..Self::new(ErrorKind::Execution, message) }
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
        Self { cause: Some(Box::new(self)), ..Self::new(ErrorKind::Runtime, message) }
    }

    /// Rewords a failure to create the admin client as a failure to construct `client`.
    #[must_use]
    pub fn constructing(self, client: &str) -> Self {
        let message = Some(format!("Failed to construct kafka {client}"));
        if self.cause.is_some() { Self { message, ..self } } else { self }
    }

    #[must_use]
    pub fn is(&self, code: ErrorCode) -> bool {
        match self.kind {
            ErrorKind::Code(own) => own == code,
            ErrorKind::NoConnection => code == ErrorCode::RequestTimedOut,
            _ => false,
        }
    }

    #[must_use]
    pub fn is_any(&self, codes: &[ErrorCode]) -> bool {
        codes.iter().any(|code| self.is(*code))
    }

    /// The message, or `null` as in Java.
    #[must_use]
    pub fn message(&self) -> &str {
        self.message.as_deref().unwrap_or("null")
    }
}
