//! Detects the encoding of a topic's keys and values, for a reader who has not named one.
//!
//! Only a schema or an internal topic makes the result certain. The rest are guesses, so the caller must keep
//! the bytes available.

use crate::input::{as_text, uuid};
use crate::internal::json::quoted;
use crate::internal::topic::InternalTopic;
use crate::schema::Reading;
use crate::{Format, Frame, Framing, Part, Schema, SchemaError, SchemaId, json, protobuf, unframe};
use protocol::records::Header;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A 64-bit integer looks like the wire format, with another schema id every few records. After this many
/// ids in a row that have no fitting schema, the registry is not queried for further ones.
const MISSES_MAX: usize = 8;

/// A source of schemas by id.
pub trait Schemas: Send {
    /// An id is unique only within a context of the registry, which `subject` selects.
    fn get(&mut self, id: SchemaId, subject: &str) -> Result<Arc<Schema>, SchemaError>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    Schema(Format),
    /// JSON after a schema id, without the schema.
    Json,
    /// Protobuf without the schema: fields by number.
    ProtobufFields,
    Int32,
    Int64,
    Uuid,
    Internal,
}

/// A key or a value. It has both `content` and `error` if its schema failed and a guess succeeded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decoded {
    /// Set if the bytes or a header can be read as naming a schema.
    pub framing: Option<Framing>,
    /// Compact JSON in [`crate::Style::Plain`].
    pub content: Option<(Encoding, String)>,
    /// The JSON with `@type` members, if it is ambiguous without them.
    pub typed_json: Option<String>,
    /// The full name of the Avro type or the Protobuf message, or the title of the JSON Schema.
    pub type_name: Option<String>,
    /// A sentence for the user.
    pub error: Option<String>,
    /// The cause of `error`, if the bytes name a schema.
    pub schema_error: Option<SchemaError>,
}

/// Decodes the records of one topic during one call.
pub struct Detector {
    internal: Option<InternalTopic>,
    schemas: Option<Box<dyn Schemas>>,
    /// By [`Part`].
    subjects: [String; 2],
    /// By [`Part`]. See `MISSES_MAX`.
    misses: [BTreeSet<i32>; 2],
}

impl Encoding {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Schema(Format::Avro) => "avro",
            Self::Schema(Format::Protobuf) => "protobuf",
            Self::Schema(Format::JsonSchema) => "json-schema",
            Self::Json => "json",
            Self::ProtobufFields => "protobuf-fields",
            Self::Int32 => "int32",
            Self::Int64 => "int64",
            Self::Uuid => "uuid",
            Self::Internal => "internal",
        }
    }
}

impl Decoded {
    /// No registry has a schema that fits the bytes. A schema that failed to load might fit.
    #[must_use]
    pub fn fits_no_schema(&self) -> bool {
        matches!(self.schema_error, Some(SchemaError::Missing(_)))
    }

    /// The bytes read as a long or a UUID, and only look like the wire format.
    #[must_use]
    pub fn is_likely_primitive(&self) -> bool {
        self.fits_no_schema() && matches!(self.content, Some((Encoding::Int64 | Encoding::Uuid, _)))
    }

    fn of(content: (Encoding, String)) -> Self {
        Self { content: Some(content), ..Self::default() }
    }

    fn of_failure(framing: Framing, error: &SchemaError, guess: Option<(Encoding, String)>) -> Self {
        let schema_error = Some(error.clone());
        let error = Some(error.to_string());
        Self { framing: Some(framing), content: guess, error, schema_error, ..Self::default() }
    }

    fn of_internal(result: Result<String, String>) -> Self {
        match result {
            Ok(json) => Self::of((Encoding::Internal, json)),
            Err(message) => Self { error: Some(message), ..Self::default() },
        }
    }
}

impl Detector {
    #[must_use]
    pub fn new(topic: &str, schemas: Option<Box<dyn Schemas>>) -> Self {
        let subjects = [Part::Key, Part::Value].map(|part| part.subject(topic));
        Self { internal: InternalTopic::named(topic), schemas, subjects, misses: Default::default() }
    }

    /// `None` for text, plain JSON included, and for bytes of no known encoding.
    pub fn key(&mut self, key: &[u8]) -> Option<Decoded> {
        match &self.internal {
            Some(topic) => topic.key(key).map(Decoded::of_internal),
            None => self.detect(Part::Key, key),
        }
    }

    /// Like [`Self::key`]. In an internal topic, the key has the value's type.
    pub fn value(&mut self, key: Option<&[u8]>, value: &[u8]) -> Option<Decoded> {
        match &self.internal {
            Some(topic) => Some(Decoded::of_internal(topic.value(key.unwrap_or_default(), value))),
            None => self.detect(Part::Value, value),
        }
    }

    /// `None` unless a header names the schema. It takes precedence over [`Self::key`] and [`Self::value`].
    pub fn by_header<'a>(
        &mut self,
        part: Part,
        headers: impl IntoIterator<Item = Header<'a>>,
        bytes: &[u8],
    ) -> Option<Decoded> {
        let frame = Frame::read(Some(part.schema_header(headers)?), bytes)?;
        Some(self.framed(part, Framing { id: frame.id, is_in_header: true }, &frame.payload))
    }

    fn detect(&mut self, part: Part, bytes: &[u8]) -> Option<Decoded> {
        if let Some((id @ 1.., payload)) = unframe(bytes) {
            return Some(match primitive(part, bytes) {
                Some(primitive) => self.framed_or_primitive(part, id, payload, primitive),
                None => self.framed(part, Framing { id: id.into(), is_in_header: false }, payload),
            });
        }
        if as_text(bytes).is_some() {
            return None;
        }
        let fields = || Some((Encoding::ProtobufFields, protobuf::by_number(bytes).ok()?));
        primitive(part, bytes).or_else(fields).map(Decoded::of)
    }

    fn framed(&mut self, part: Part, framing: Framing, payload: &[u8]) -> Decoded {
        self.by_schema(part, framing, payload).unwrap_or_else(|error| {
            let json = json::compact(payload).ok().filter(|json| json.starts_with(['{', '[', '"']));
            let fields = || Some((Encoding::ProtobufFields, protobuf::framed_by_number(payload).ok()?));
            Decoded::of_failure(framing, &error, json.map(|json| (Encoding::Json, json)).or_else(fields))
        })
    }

    /// If the schema fails, the result has both readings: nothing tells a number from a framed record then.
    fn framed_or_primitive(
        &mut self,
        part: Part,
        id: i32,
        payload: &[u8],
        primitive: (Encoding, String),
    ) -> Decoded {
        let framing = Framing { id: id.into(), is_in_header: false };
        let misses = &self.misses[part as usize];
        let both = |error| Decoded::of_failure(framing, &error, Some(primitive));
        if self.schemas.is_some() && misses.len() == MISSES_MAX && !misses.contains(&id) {
            let cause = format!("Schema {id} was not looked up, because {MISSES_MAX} other ids did not fit.");
            return both(SchemaError::Missing(cause));
        }
        let result = self.by_schema(part, framing, payload);
        let misses = &mut self.misses[part as usize];
        match &result {
            Ok(_) => misses.clear(),
            Err(SchemaError::Unavailable(_)) => {}
            Err(_) => misses.extend((misses.len() < MISSES_MAX).then_some(id)),
        }
        result.unwrap_or_else(both)
    }

    fn by_schema(&mut self, part: Part, framing: Framing, payload: &[u8]) -> Result<Decoded, SchemaError> {
        let id = framing.id;
        let unset = || SchemaError::Missing("No schema registry is configured.".into());
        let schema = self.schemas.as_mut().ok_or_else(unset)?.get(id, &self.subjects[part as usize])?;
        let Reading { json, typed_json, type_name } = schema.read(payload).map_err(|cause| {
            SchemaError::Missing(format!("The bytes do not decode with schema {id}: {cause}."))
        })?;
        let content = Some((Encoding::Schema(schema.format()), json));
        Ok(Decoded { framing: Some(framing), content, typed_json, type_name, ..Decoded::default() })
    }
}

/// Big-endian integers, as Kafka's serializers write them, and binary UUIDs. A value is less likely to be one
/// than a key, so it must be in the range of a count or of a timestamp.
fn primitive(part: Part, bytes: &[u8]) -> Option<(Encoding, String)> {
    if part == Part::Value
        && !matches!(bytes, [0, 0, 0, 0, 0, _, _, _] | [0, 0, 1..=3, _, _, _, _, _] | [0, 0, _, _])
    {
        return None;
    }
    Some(match bytes.len() {
        4 => (Encoding::Int32, i32::from_be_bytes(*bytes.first_chunk()?).to_string()),
        8 => (Encoding::Int64, i64::from_be_bytes(*bytes.first_chunk()?).to_string()),
        // Two leading zeros are far more likely the wire format.
        16 if !bytes.starts_with(&[0, 0]) => (Encoding::Uuid, quoted(&uuid(*bytes.first_chunk()?))),
        _ => return None,
    })
}
