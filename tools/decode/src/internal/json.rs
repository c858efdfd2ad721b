//! Converts messages to JSON by their schema tables, with the output of Kafka's JSON converters.
//!
//! The code is generic over messages. Fields are in schema order, whatever their order on the wire. A tagged
//! field with its default value is omitted.
//!
//! Invariant: the text is bounded by `TEXT_SIZE_MAX`, whatever lengths the input claims.

use crate::numbers::double;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use protocol::{DecodeError, Reader, Uuid};
use protocol_codegen::schema::{Field, Message, Struct, Type};

/// The longest text that one message becomes. A record at a broker's default limit stays far below it.
const TEXT_SIZE_MAX: usize = 256 << 20;

/// A field that is decoded further, identified by its name in the schema.
pub struct Special {
    pub field: &'static str,
    pub meaning: Meaning,
}

/// The content of a special field.
pub enum Meaning {
    /// A message with its version in front.
    Message(Message),
    /// An enum, with its names by ordinal.
    Name(&'static [&'static str]),
}

/// Decodes a message body into a JSON object. Special fields are decoded further where possible.
pub fn body(
    table: &Message,
    version: i16,
    reader: &mut Reader<'_>,
    specials: &[Special],
) -> Result<String, DecodeError> {
    if !table.versions.contains(version) {
        return Err(DecodeError::UnsupportedVersion(version));
    }
    Walk { table, version, flexible: table.flexible.contains(version), specials }
        .structure(&table.structs[0], reader)
}

struct Walk<'t> {
    table: &'t Message,
    version: i16,
    flexible: bool,
    specials: &'t [Special],
}

impl Walk<'_> {
    fn structure(&self, one: &Struct, reader: &mut Reader<'_>) -> Result<String, DecodeError> {
        let tag_of = |field: &Field| {
            field.tag.filter(|(_, versions)| versions.contains(self.version)).map(|(tag, _)| tag)
        };
        let fields = one.fields.iter().filter(|field| field.versions.contains(self.version));
        let mut values: Vec<(&Field, Option<String>)> = fields.map(|field| (field, None)).collect();
        for (field, value) in values.iter_mut().filter(|(field, _)| tag_of(field).is_none()) {
            *value = Some(self.field(field, false, reader)?);
        }
        if self.flexible {
            reader.tags(|reader, tag| {
                let found = values.iter_mut().find(|(field, _)| tag_of(field) == Some(tag));
                let Some((field, value)) = found else { return Ok(false) };
                *value = Some(self.field(field, true, reader)?).filter(|value| *value != default_of(field));
                Ok(true)
            })?;
        }
        let mut out = String::from("{");
        for (field, value) in values {
            let Some(value) = value else { continue };
            if out.len() > 1 {
                out.push(',');
            }
            out.push('"');
            let mut name = field.name.chars();
            out.extend(name.next().map(|first| first.to_ascii_lowercase()));
            out.push_str(name.as_str());
            out.push_str("\":");
            out.push_str(&value);
        }
        out.push('}');
        Ok(out)
    }

    fn field(&self, field: &Field, is_tagged: bool, r: &mut Reader<'_>) -> Result<String, DecodeError> {
        let may_be_null = field.nullable.contains(self.version);
        let value = match &field.ty {
            Type::Primitive(name) => Some(self.named_number(field, primitive(name, r)?)),
            Type::String => r.string_opt(self.flexible)?.map(|text| quoted(&text)),
            Type::Bytes => r.slice_opt(self.flexible)?.map(|bytes| self.bytes(field, bytes)),
            Type::Array(inner) => self.array(inner, r)?,
            Type::Struct(name) => {
                // A nullable struct has a presence marker, which is a varint in a tagged field.
                let is_there = !may_be_null || if is_tagged { r.uvarint()? != 0 } else { r.i8()? >= 0 };
                if is_there { Some(self.named(name, r)?) } else { None }
            }
        };
        match value {
            Some(value) => Ok(value),
            None if may_be_null => Ok("null".to_string()),
            None => Err(DecodeError::Null),
        }
    }

    fn array(&self, inner: &Type, r: &mut Reader<'_>) -> Result<Option<String>, DecodeError> {
        let Some(count) = r.count_opt(self.flexible)? else { return Ok(None) };
        let mut out = String::from("[");
        for index in 0..count {
            if index > 0 {
                out.push(',');
            }
            out += &match inner {
                Type::Primitive(name) => primitive(name, r)?,
                Type::String => quoted(&r.string(self.flexible)?),
                Type::Bytes => quoted(&STANDARD.encode(r.slice(self.flexible)?)),
                Type::Struct(name) => self.named(name, r)?,
                Type::Array(_) => unreachable!("the notation has no arrays of arrays"),
            };
            if out.len() > TEXT_SIZE_MAX {
                return Err(DecodeError::InvalidLength);
            }
        }
        out.push(']');
        Ok(Some(out))
    }

    fn named(&self, name: &str, r: &mut Reader<'_>) -> Result<String, DecodeError> {
        let one = self.table.structs.iter().find(|one| one.name == name).expect("a table has its structs");
        self.structure(one, r)
    }

    fn named_number(&self, field: &Field, number: String) -> String {
        let special = self.specials.iter().find(|special| special.field == field.name);
        match special.map(|special| &special.meaning) {
            Some(Meaning::Name(names)) => {
                let name = number.parse().ok().and_then(|place: usize| names.get(place));
                quoted(name.copied().unwrap_or(&number))
            }
            _ => number,
        }
    }

    fn bytes(&self, field: &Field, bytes: &[u8]) -> String {
        let special = self.specials.iter().find(|special| special.field == field.name);
        let shown = special.and_then(|special| {
            let Meaning::Message(table) = &special.meaning else { return None };
            let mut reader = Reader::new(bytes);
            let version = reader.i16().ok()?;
            body(table, version, &mut reader, &[]).ok()
        });
        shown.unwrap_or_else(|| quoted(&STANDARD.encode(bytes)))
    }
}

fn primitive(name: &str, r: &mut Reader<'_>) -> Result<String, DecodeError> {
    Ok(match name {
        "bool" => r.bool()?.to_string(),
        "int8" => r.i8()?.to_string(),
        "int16" => r.i16()?.to_string(),
        "uint16" => r.u16()?.to_string(),
        "int32" => r.i32()?.to_string(),
        "uint32" => r.u32()?.to_string(),
        "int64" => r.i64()?.to_string(),
        "float64" => double(r.f64()?),
        "uuid" => quoted(&r.uuid()?.to_string()),
        other => unreachable!("the notation has no {other}"),
    })
}

/// The JSON of a tagged field's default value.
fn default_of(field: &Field) -> String {
    match (&field.default, &field.ty) {
        (Some(text), Type::String) if text != "null" => quoted(text),
        (Some(text), _) => text.clone(),
        (None, Type::String | Type::Bytes) => "\"\"".to_string(),
        (None, Type::Array(_)) => "[]".to_string(),
        // A default struct is never written and null is not the default, so no value may match.
        (None, Type::Struct(_)) => String::new(),
        (None, Type::Primitive(name)) => match name.as_str() {
            "bool" => "false".to_string(),
            "uuid" => quoted(&Uuid::ZERO.to_string()),
            "float64" => "0.0".to_string(),
            _ => "0".to_string(),
        },
    }
}

/// A JSON string with as few escapes as possible.
pub fn quoted(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 2);
    push_quoted(&mut out, text);
    out
}

pub(crate) fn push_quoted(out: &mut String, text: &str) {
    out.push('"');
    for c in text.chars() {
        match c {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\u{8}' => out.push_str("\\b"),
            '\u{c}' => out.push_str("\\f"),
            c if c < ' ' => out.push_str(&format!("\\u{:04X}", u32::from(c))),
            c => out.push(c),
        }
    }
    out.push('"');
}
