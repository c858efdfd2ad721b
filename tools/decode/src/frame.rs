//! The Confluent wire format: a magic byte and a schema's id or GUID, before the payload or in a header.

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

pub struct Frame<'a> {
    pub id: SchemaId,
    /// For Protobuf it starts with the message indexes, even if they were in the header.
    pub payload: Cow<'a, [u8]>,
}

impl Part {
    /// The value of the header that names this part's schema.
    pub fn schema_header<'a>(self, headers: impl IntoIterator<Item = Header<'a>>) -> Option<&'a [u8]> {
        let name = if self == Self::Key { "__key_schema_id" } else { "__value_schema_id" };
        headers.into_iter().filter(|header| header.key == name.as_bytes()).last()?.value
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

/// Splits the usual form, which is a zero byte, the schema id and the payload.
#[must_use]
pub fn unframe(bytes: &[u8]) -> Option<(i32, &[u8])> {
    let (id, payload) = bytes.strip_prefix(&[0])?.split_first_chunk()?;
    Some((i32::from_be_bytes(*id), payload))
}

impl SchemaId {
    pub(crate) fn number(self) -> Option<i32> {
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
