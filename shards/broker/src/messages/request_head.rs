//! The fields of a request header that its response depends on.

use protocol::api::ApiKey;

/// Selects the encoding of a response and matches it to its request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RequestHead {
    pub key: ApiKey,
    pub version: i16,
    pub correlation_id: i32,
}
