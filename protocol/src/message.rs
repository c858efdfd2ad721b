//! The traits that all messages implement.
//!
//! Every generated message also has `decode` and `encode` of its own, so that most callers need no trait.

use crate::api::ApiKey;
use crate::wire::{DecodeError, EncodeError, Reader};

/// A message with versions: request, response, record or file.
pub trait Message<'a>: Sized {
    /// Kafka's name for the message.
    const NAME: &'static str;
    const MIN_VERSION: i16;
    const MAX_VERSION: i16;

    /// Whether the version has compact lengths and tags.
    fn flexible(v: i16) -> bool;

    /// Decodes a message of version `v`. Trailing bytes stay unread.
    fn decode(r: &mut Reader<'a>, v: i16) -> Result<Self, DecodeError>;

    /// Appends the message in version `v`. After an error, the caller must truncate the partial output.
    fn encode(&self, out: &mut Vec<u8>, v: i16) -> Result<(), EncodeError>;

    /// Sets `throttle_time_ms` if the message has that field.
    fn set_throttle_time_ms(&mut self, _ms: i32) {}

    /// Visits every error code of a response, top-level and nested, including NONE.
    fn each_error_code(&self, _visit: &mut dyn FnMut(i16)) {}
}

/// Links a request to its API key and response type.
pub trait Request<'a>: Message<'a> {
    const KEY: ApiKey;
    type Response<'r>: Message<'r>;
}
