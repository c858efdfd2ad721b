//! Why a payload or a schema cannot be used.

use crate::output::DEPTH_MAX;
use std::fmt;

/// Why a payload does not decode. It is displayed as a clause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Error {
    Truncated,
    Malformed(&'static str),
    TooDeep,
    TooLarge,
}

/// Why an id has no schema, with a sentence for the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SchemaError {
    /// The registry has no such schema or none that fits the bytes, or there is no registry.
    Missing(String),
    /// The schema is forbidden, invalid or too large.
    Unusable(String),
    /// The registry is slow or down. A retry may succeed.
    Unavailable(String),
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Truncated => f.write_str("the data ends too early"),
            Self::Malformed(cause) => f.write_str(cause),
            Self::TooDeep => write!(f, "the data is nested more than {DEPTH_MAX} levels deep"),
            Self::TooLarge => f.write_str("the decoded data is too large"),
        }
    }
}

impl fmt::Display for SchemaError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Missing(message) | Self::Unusable(message) | Self::Unavailable(message)) = self;
        f.write_str(message)
    }
}
