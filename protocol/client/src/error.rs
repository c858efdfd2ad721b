//! The errors of a connection to a broker.

use std::fmt;
use std::io;

use protocol::records::{BatchError, RecordError};
use protocol::{ApiKey, DecodeError, EncodeError, ErrorCode};

/// Why a request failed.
#[derive(Debug)]
pub enum Error {
    /// The socket failed.
    Io(io::Error),
    /// The response was not complete within the timeout. The connection is unusable afterwards.
    Timeout,
    /// The broker closed the connection.
    Closed,
    /// The TLS handshake failed, or a record was corrupt.
    Tls(String),
    /// The broker's part of the SASL exchange was wrong.
    Sasl(String),
    /// The broker announced a frame of this size, which is negative or above the connection's bound.
    FrameSize(i32),
    /// No request is in flight.
    NothingPending,
    /// The response's correlation id is not that of the oldest request in flight.
    Correlation { expected: i32, found: i32 },
    /// The caller expects the response of another API than that of the oldest request in flight.
    Api {
        /// The API key and version of that request.
        pending: (ApiKey, i16),
    },
    /// The response cannot be decoded.
    Decode(DecodeError),
    /// The request cannot be encoded in this version.
    Encode(EncodeError),
    /// The broker and this client have no common version of the API.
    NoVersion(ApiKey),
    /// The response has an error code.
    Kafka { code: i16, message: Option<String> },
    /// The response lacks the requested item.
    Missing(&'static str),
    /// A fetched batch is corrupt.
    Batch(BatchError),
    /// A fetched record is corrupt.
    Record(RecordError),
    /// A fetched batch cannot be decompressed.
    Decompress,
}

impl Error {
    /// The Kafka error code, if the broker returned an error response.
    #[must_use]
    pub fn code(&self) -> Option<i16> {
        match self {
            Self::Kafka { code, .. } => Some(*code),
            _ => None,
        }
    }

    /// Whether this is a TLS or SASL failure, which a retry cannot fix.
    #[must_use]
    pub fn is_authentication(&self) -> bool {
        use ErrorCode::{IllegalSaslState, SaslAuthenticationFailed, UnsupportedSaslMechanism};
        let codes = [UnsupportedSaslMechanism, IllegalSaslState, SaslAuthenticationFailed];
        matches!(self, Self::Tls(_) | Self::Sasl(_))
            || codes.iter().any(|code| self.code() == Some(code.code()))
    }

    /// Converts a non-zero error code into an error.
    pub(crate) fn of_code(code: i16, message: Option<&str>) -> Result<(), Self> {
        if code == 0 { Ok(()) } else { Err(Self::Kafka { code, message: message.map(str::to_owned) }) }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Io(error) => write!(f, "the connection failed: {error}"),
            Self::Timeout => f.write_str("no answer in time"),
            Self::Closed => f.write_str("the broker closed the connection"),
            Self::Tls(cause) => write!(f, "TLS failed: {cause}"),
            Self::Sasl(cause) => write!(f, "SASL authentication failed: {cause}"),
            // The first bytes of a TLS alert: its record type and the major version.
            Self::FrameSize(size) if size >> 16 == 0x1503 => f.write_str(
                "the listener expects TLS: set security.protocol to SSL or SASL_SSL in the client properties",
            ),
            Self::FrameSize(size) => write!(f, "the broker announced a frame of {size} bytes"),
            Self::NothingPending => f.write_str("no request waits for an answer"),
            Self::Correlation { expected, found } => {
                write!(f, "the answer is to request {found}, not {expected}")
            }
            Self::Api { pending: (key, version) } => {
                write!(f, "the next answer is to {} version {version}", key.name())
            }
            Self::Decode(error) => write!(f, "the answer cannot be read: {error:?}"),
            Self::Encode(error) => write!(f, "the request cannot be written: {error:?}"),
            Self::NoVersion(key) => {
                write!(f, "the broker serves no version of {} that is known here", key.name())
            }
            Self::Kafka { code, message } => {
                let name =
                    ErrorCode::all().find(|known| known.code() == *code).map_or("unknown", ErrorCode::name);
                write!(f, "{name} ({code})")?;
                message.as_ref().map_or(Ok(()), |message| write!(f, ": {message}"))
            }
            Self::Missing(what) => write!(f, "the answer has no {what}"),
            Self::Batch(error) => write!(f, "a batch is broken: {error:?}"),
            Self::Record(error) => write!(f, "a record is broken: {error:?}"),
            Self::Decompress => f.write_str("a batch cannot be unpacked"),
        }
    }
}

impl std::error::Error for Error {}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => Self::Timeout,
            io::ErrorKind::UnexpectedEof
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::ConnectionAborted
            | io::ErrorKind::BrokenPipe => Self::Closed,
            io::ErrorKind::InvalidData => Self::Tls(error.to_string()),
            _ => Self::Io(error),
        }
    }
}

impl From<DecodeError> for Error {
    fn from(error: DecodeError) -> Self {
        Self::Decode(error)
    }
}

impl From<EncodeError> for Error {
    fn from(error: EncodeError) -> Self {
        Self::Encode(error)
    }
}
