//! Which records a search keeps. The user's text is matched in the whole key, value and headers, and in the
//! decoded key and value.
//!
//! Each step costs more than the one before, and sees fewer records: `may_have_text` takes a whole batch,
//! `may_match` a record's bytes, and only `matches` decodes.

use super::entry::{RecordView, decode_part};
use super::field::{Field, advice};
use super::json::resembles_document;
use super::needle::Needle;
use crate::call::{Call, Failure};
use crate::kafka::context::is_internal;
use decode::{Decoded, Detector, Encoding, Part};
use protocol::records::Record;

const MALFORMED: &str =
    "A key or value starts like JSON, but is malformed, nested too deeply or not in UTF-8.";

#[derive(Debug, Default)]
pub struct Filter {
    key: Option<Needle>,
    /// A header's name, and what its value contains.
    header: Option<(Needle, Option<Needle>)>,
    text: Option<Needle>,
    field: Option<Field>,
    is_internal_topic: bool,
    /// The header filter looks like another syntax. See [`Self::doubt`].
    is_header_doubtful: bool,
}

/// A record whose key and value are decoded on first use.
struct Lazy<'a> {
    record: &'a RecordView<'a>,
    detector: &'a mut Detector,
    /// By [`Part`].
    decoded: [Option<Decoded>; 2],
}

impl Filter {
    pub fn of(call: &Call) -> Result<Self, Failure> {
        let ignores_case = call.parsed("ignoreCase")?.unwrap_or(false);
        let param = |name| call.param(name).unwrap_or_default();
        let needle = |text: &str| (!text.is_empty()).then(|| Needle::new(text, ignores_case)).transpose();
        let (name, value) = param("header").split_once('=').unwrap_or((param("header"), ""));
        let header = (Needle::new(name, ignores_case)?, needle(value)?);
        let field = (!param("field").is_empty()).then(|| Field::parse(param("field"), ignores_case));
        Ok(Self {
            key: needle(param("key"))?,
            header: (!param("header").is_empty()).then_some(header),
            text: needle(param("text"))?,
            field: field.transpose()?,
            is_internal_topic: is_internal(param("topic")),
            is_header_doubtful: name.contains(['~', '<', '>', '!', '*', ' '])
                || name.contains(':') && !param("header").contains('=')
                || value.starts_with('='),
        })
    }

    /// Names and values may have any characters, so a filter that looks like JSONPath or SQL is first taken
    /// literally. If it then finds nothing, this is the message.
    pub fn doubt(&self) -> Option<String> {
        let of_header = self.is_header_doubtful.then(|| "Header takes name or name=text.".to_owned());
        let cause = of_header.or_else(|| self.field.as_ref()?.doubt.map(advice))?;
        Some(format!("The filter is not understood. {cause}"))
    }

    pub fn is_empty(&self) -> bool {
        self.key.is_none() && self.header.is_none() && self.text.is_none() && self.field.is_none()
    }

    /// False only if no record of a batch has the text in its bytes, escaped or not.
    pub fn may_have_text(&self, records: &[u8]) -> bool {
        self.text.as_ref().is_none_or(|text| text.may_be_in(records) || text.may_be_escaped_in(records))
    }

    /// Whether decoding can reveal a text that is not in a record's bytes.
    #[inline]
    pub fn may_hide_text(&self, record: &Record<'_>) -> bool {
        let names_schema = |part: Part| part.schema_header(record.headers()).is_some();
        self.looks_encoded(Part::Key, record.key)
            || self.looks_encoded(Part::Value, record.value)
            || (record.headers().len() > 0 && (names_schema(Part::Key) || names_schema(Part::Value)))
    }

    pub fn may_match(&self, record: &RecordView<'_>) -> bool {
        self.key.as_ref().is_none_or(|text| self.is_encoded(Part::Key, record) || has(record.key, text))
            && self.header.as_ref().is_none_or(|(name, text)| {
                let mut named = record.headers().filter(|header| name.equals(header.key));
                named.any(|header| text.as_ref().is_none_or(|text| has(header.value, text)))
            })
    }

    /// Takes a record that has passed `may_match`. Fails if it does not match and could not be decoded.
    pub fn matches(&self, record: &RecordView<'_>, detector: &mut Detector) -> Result<bool, String> {
        let mut lazy = Lazy { record, detector, decoded: [None, None] };
        let mut is_malformed = false;
        let mut contains = |part, text| {
            has(part_of(record, part), text)
                || (self.is_encoded(part, record) && lazy.decoded(part).is_some_and(|it| shows(it, text)))
        };
        let is_match = self.key.as_ref().is_none_or(|text| contains(Part::Key, text))
            && self.text.as_ref().is_none_or(|text| {
                record.headers().any(|header| text.is_in(header.key) || has(header.value, text))
                    || contains(Part::Key, text)
                    || contains(Part::Value, text)
            })
            && self.field.as_ref().is_none_or(|field| {
                [Part::Value, Part::Key].into_iter().any(|part| {
                    let plain = part_of(record, part).and_then(|bytes| field.matches(bytes));
                    plain.unwrap_or_else(|| {
                        let decoded = lazy.decoded(part);
                        is_malformed |= decoded.is_some_and(|it| it.content.is_none())
                            && part_of(record, part).is_some_and(resembles_document);
                        decoded.is_some_and(|it| has_field(it, field))
                    })
                })
            });
        if is_match {
            return Ok(true);
        }
        lazy.into_error().or_else(|| is_malformed.then(|| MALFORMED.to_owned())).map_or(Ok(false), Err)
    }

    fn is_encoded(&self, part: Part, record: &RecordView<'_>) -> bool {
        self.looks_encoded(part, part_of(record, part)) || part.schema_header(record.headers()).is_some()
    }

    /// Whether the bytes can be in the wire format, an integer or a UUID. Protobuf without a schema id does
    /// not count: its strings are in its bytes, and to detect it would take a pass over every plain record.
    #[inline]
    fn looks_encoded(&self, part: Part, bytes: Option<&[u8]>) -> bool {
        let Some(bytes) = bytes else { return false };
        self.is_internal_topic
            || matches!(bytes, [0, ..])
            || (part == Part::Key
                && matches!(bytes.len(), 4 | 8 | 16)
                && !bytes.iter().all(u8::is_ascii_graphic))
    }
}

impl Lazy<'_> {
    fn decoded(&mut self, part: Part) -> Option<&Decoded> {
        let bytes = part_of(self.record, part).filter(|_| !self.record.origin.is_marker())?;
        let decoded = self.decoded[part as usize].get_or_insert_with(|| {
            decode_part(self.detector, part, bytes, self.record.key, self.record.headers())
                .unwrap_or_default()
        });
        Some(decoded)
    }

    fn into_error(self) -> Option<String> {
        // JSON is complete without its schema, and so is a long.
        let is_incomplete =
            |it: &Decoded| !it.is_likely_primitive() && !matches!(it.content, Some((Encoding::Json, _)));
        self.decoded.into_iter().flatten().filter(is_incomplete).find_map(|decoded| decoded.error)
    }
}

fn texts(decoded: &Decoded) -> impl Iterator<Item = &[u8]> {
    decoded.content.iter().map(|(_, json)| json).chain(&decoded.typed_json).map(String::as_bytes)
}

/// Only the whole name of the type counts, or a search for `order` would find every record of `shop.order`.
fn shows(decoded: &Decoded, text: &Needle) -> bool {
    texts(decoded).any(|json| text.is_in_json(json))
        || decoded.type_name.as_ref().is_some_and(|it| text.names(it))
}

fn has_field(decoded: &Decoded, field: &Field) -> bool {
    texts(decoded).any(|json| field.matches(json) == Some(true))
        || decoded.type_name.as_ref().is_some_and(|name| field.matches_type(name))
}

fn part_of<'a>(record: &RecordView<'a>, part: Part) -> Option<&'a [u8]> {
    match part {
        Part::Key => record.key,
        Part::Value => record.value,
    }
}

fn has(bytes: Option<&[u8]>, text: &Needle) -> bool {
    bytes.is_some_and(|bytes| text.is_in_json(bytes))
}
