//! The Confluent wire format: a magic byte and a schema's id or GUID, before the payload or in a header.

use crate::Encoded;
use crate::input::uuid;
use protocol::records::Header;
use std::borrow::Cow;
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SchemaId {
    Number(i32),
    Guid([u8; 16]),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    Key,
    Value,
}

/// How a record names its schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Framing {
    pub id: SchemaId,
    pub is_in_header: bool,
}

pub struct Frame<'a> {
    pub id: SchemaId,
    /// For Protobuf it starts with the message indexes, even if they were in the header.
    pub payload: Cow<'a, [u8]>,
}

impl Part {
    #[must_use]
    pub fn name(self) -> &'static str {
        if self == Self::Key { "key" } else { "value" }
    }

    /// The topic's subject under Confluent's default `TopicNameStrategy`.
    #[must_use]
    pub fn subject(self, topic: &str) -> String {
        format!("{topic}-{}", self.name())
    }

    #[must_use]
    pub fn header_name(self) -> &'static [u8] {
        if self == Self::Key { b"__key_schema_id" } else { b"__value_schema_id" }
    }

    /// The value of the header that names this part's schema.
    pub fn schema_header<'a>(self, headers: impl IntoIterator<Item = Header<'a>>) -> Option<&'a [u8]> {
        headers.into_iter().filter(|header| header.key == self.header_name()).last()?.value
    }
}

impl<'a> Frame<'a> {
    /// With a `header` from [`Part::schema_header`], `bytes` have no prefix.
    #[must_use]
    pub fn read(header: Option<&'a [u8]>, bytes: &'a [u8]) -> Option<Self> {
        let (id, rest) = match header.unwrap_or(bytes) {
            [1, rest @ ..] => rest.split_first_chunk().map(|(guid, rest)| (SchemaId::Guid(*guid), rest))?,
            other => unframe(other).map(|(id, rest)| (id.into(), rest))?,
        };
        Some(Self { id, payload: if header.is_some() { [rest, bytes].concat().into() } else { rest.into() } })
    }
}

impl Framing {
    /// The value of the header, if the id goes there, and the bytes of the key or the value.
    #[must_use]
    pub fn write(self, encoded: Encoded) -> (Option<Vec<u8>>, Vec<u8>) {
        let prefix = match self.id {
            SchemaId::Number(id) => [&[0][..], &id.to_be_bytes(), &encoded.indexes].concat(),
            SchemaId::Guid(guid) => [&[1][..], &guid, &encoded.indexes].concat(),
        };
        if self.is_in_header { (Some(prefix), encoded.body) } else { (None, [prefix, encoded.body].concat()) }
    }
}

/// Splits the usual form, which is a zero byte, the schema id and the payload.
#[must_use]
pub fn unframe(bytes: &[u8]) -> Option<(i32, &[u8])> {
    let (id, payload) = bytes.strip_prefix(&[0])?.split_first_chunk()?;
    Some((i32::from_be_bytes(*id), payload))
}

impl SchemaId {
    #[must_use]
    pub fn number(self) -> Option<i32> {
        if let Self::Number(id) = self { Some(id) } else { None }
    }
}

impl From<i32> for SchemaId {
    fn from(id: i32) -> Self {
        Self::Number(id)
    }
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(id) => id.fmt(f),
            Self::Guid(guid) => uuid(*guid).fmt(f),
        }
    }
}
