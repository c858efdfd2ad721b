//! Config validation errors: the response's error code, and the message that clients and tools show.

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConfigError {
    pub code: Code,
    /// Matches Kafka's message, because tools show it and scripts parse it. Empty where Kafka returns none.
    pub message: String,
    pub subject: Subject,
}

/// What an error is about, for code that points at its place in a file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Subject {
    /// The value of this key, which the message quotes.
    Value(String),
    /// This key's list is empty, or has an empty element.
    EmptyList(String),
    /// An endpoint in `advertised.listeners`. Kafka's message says only "listeners".
    AdvertisedEndpoint,
    /// The keys that the message names.
    Other,
}

/// The error code of the response.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(i16)]
pub enum Code {
    /// Kafka returns this code for an unexpected exception.
    UnknownServerError = -1,
    /// The value, or the key, is not valid.
    InvalidConfig = 40,
    /// The request is malformed, or the key cannot be changed this way.
    InvalidRequest = 42,
}

impl ConfigError {
    pub fn invalid_config(message: impl Into<String>) -> ConfigError {
        ConfigError { code: Code::InvalidConfig, message: message.into(), subject: Subject::Other }
    }

    pub fn invalid_request(message: impl Into<String>) -> ConfigError {
        ConfigError { code: Code::InvalidRequest, message: message.into(), subject: Subject::Other }
    }

    /// Builds Kafka's standard message for an invalid value.
    pub fn invalid_value(name: &str, value: &str, reason: &str) -> ConfigError {
        ConfigError::invalid_config(format!("Invalid value {value} for configuration {name}: {reason}"))
            .about(Subject::Value(name.to_owned()))
    }

    #[must_use]
    pub fn about(self, subject: Subject) -> ConfigError {
        ConfigError { subject, ..self }
    }

    pub fn with_code(self, code: Code) -> ConfigError {
        ConfigError { code, ..self }
    }
}

impl std::fmt::Display for ConfigError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for ConfigError {}
