//! Writes a message by its descriptor, following Protobuf's JSON mapping.
//!
//! Fields are in the order of their numbers, and map entries in that of the wire. An absent field is written
//! with its default value unless it tracks presence.

use super::wire::{Field, Fields};
use super::{numbered, well_known};
use crate::input::{Input, unzigzag};
use crate::output::{Outcome, Output};
use crate::{Error, Style};
use prost_reflect::prost::encoding::WireType;
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

const WRONG_TYPE: Error = Error::Malformed("a field has another type than in the schema");

#[derive(Clone, Copy)]
pub struct Printer {
    pub style: Style,
}

impl Printer {
    pub fn message(self, message: &MessageDescriptor, bytes: &[u8], out: &mut Output) -> Outcome {
        let fields = Fields::split(bytes, out)?;
        let special = well_known::write(self, message, &fields, out);
        special.unwrap_or_else(|| out.object(|out| self.members(message, &fields, out)))
    }

    /// Writes the message as an `Any` holds it.
    pub fn labelled(
        self,
        label: &str,
        message: &MessageDescriptor,
        bytes: &[u8],
        out: &mut Output,
    ) -> Outcome {
        out.labelled(label, |out| {
            if well_known::form(message).is_none() {
                return self.members(message, &Fields::split(bytes, out)?, out);
            }
            out.key("value")?;
            self.message(message, bytes, out)
        })
    }

    fn members(self, message: &MessageDescriptor, fields: &Fields<'_>, out: &mut Output) -> Outcome {
        for field in message.fields() {
            if is_written(&field, fields, out)? {
                let is_camel_case = self.style == Style::Standard { keeps_proto_names: false };
                out.key(if is_camel_case { field.json_name() } else { field.name() })?;
                self.field(&field, fields, out)?;
            }
        }
        if self.style != Style::Plain {
            return Ok(());
        }
        let mut unknown = fields.runs().filter(|run| message.get_field(run[0].number).is_none());
        unknown.try_for_each(|run| numbered::member(run, out))
    }

    pub fn field(self, field: &FieldDescriptor, fields: &Fields<'_>, out: &mut Output) -> Outcome {
        let kind = field.kind();
        let run = fields.all(field.number());
        if !accepts(field, &kind, run) {
            return Err(WRONG_TYPE);
        }
        match &kind {
            Kind::Message(entry) if field.is_map() => {
                out.object(|out| run.iter().try_for_each(|it| self.entry(entry, it.bytes, out)))
            }
            _ if field.is_list() => out.array(|out| {
                run.iter().try_for_each(|it| {
                    if is_packed(&kind, it) {
                        self.packed(&kind, it.bytes, out)
                    } else {
                        self.value(&kind, it, out)
                    }
                })
            }),
            // The occurrences of a message are merged.
            Kind::Message(message) if run.len() > 1 => {
                out.charge(run.iter().map(|it| it.bytes.len()).sum())?;
                self.message(message, &Vec::from_iter(run.iter().flat_map(|it| it.bytes).copied()), out)
            }
            _ => self.value(&kind, run.last().unwrap_or(&Field::ABSENT), out),
        }
    }

    fn packed(self, kind: &Kind, bytes: &[u8], out: &mut Output) -> Outcome {
        let mut input = Input(bytes);
        while !input.0.is_empty() {
            self.value(kind, &Field::read(&mut input, kind.wire_type())?, out)?;
        }
        Ok(())
    }

    fn entry(self, entry: &MessageDescriptor, bytes: &[u8], out: &mut Output) -> Outcome {
        let (key, value) = entry.get_field(1).zip(entry.get_field(2)).ok_or(WRONG_TYPE)?;
        let fields = Fields::split(bytes, out)?;
        let Field { bits, bytes, .. } = fields.last(1);
        match key.kind() {
            Kind::String => out.key(&String::from_utf8_lossy(bytes))?,
            Kind::Bool => out.key(&(bits != 0).to_string())?,
            kind => out.key(&integer(&kind, bits).to_string())?,
        }
        self.field(&value, &fields, out)
    }

    fn value(self, kind: &Kind, field: &Field<'_>, out: &mut Output) -> Outcome {
        let Field { bits, bytes, .. } = *field;
        match kind {
            Kind::Message(message) => self.message(message, bytes, out),
            Kind::String => out.string(&String::from_utf8_lossy(bytes)),
            Kind::Bytes => out.base64(bytes),
            Kind::Bool => out.literal(bits != 0),
            Kind::Float => out.float(f32::from_bits(bits as u32)),
            Kind::Double => out.double(f64::from_bits(bits)),
            Kind::Enum(values) if values.full_name() == "google.protobuf.NullValue" => out.literal("null"),
            Kind::Enum(values) => match values.get_value(bits as i32) {
                Some(value) => out.string(value.name()),
                None => out.literal(bits as i32),
            },
            Kind::Int64 | Kind::Uint64 | Kind::Sint64 | Kind::Fixed64 | Kind::Sfixed64
                if self.style != Style::Plain =>
            {
                out.string(&integer(kind, bits).to_string())
            }
            _ => out.literal(integer(kind, bits)),
        }
    }
}

/// Whether the message declares each of these fields, with its wire type.
pub fn fits(message: &MessageDescriptor, fields: &Fields<'_>) -> bool {
    fields.runs().all(|run| message.get_field(run[0].number).is_some_and(|it| accepts(&it, &it.kind(), run)))
}

fn accepts(field: &FieldDescriptor, kind: &Kind, run: &[Field<'_>]) -> bool {
    let wire_type = if field.is_group() { WireType::StartGroup } else { kind.wire_type() };
    run.iter().all(|it| it.wire_type == wire_type || (field.is_list() && is_packed(kind, it)))
}

fn is_packed(kind: &Kind, field: &Field<'_>) -> bool {
    field.wire_type == WireType::LengthDelimited && kind.wire_type() != WireType::LengthDelimited
}

fn is_written(field: &FieldDescriptor, fields: &Fields<'_>, out: &mut Output) -> Result<bool, Error> {
    out.charge(2)?;
    let Some(own) = fields.all(field.number()).last() else { return Ok(!field.supports_presence()) };
    let Some(oneof) = field.containing_oneof() else { return Ok(true) };
    // Of the members of a oneof, the last one on the wire counts.
    out.charge(oneof.fields().len())?;
    Ok(oneof.fields().all(|other| fields.last(other.number()).position <= own.position))
}

fn integer(kind: &Kind, bits: u64) -> i128 {
    match kind {
        Kind::Int32 | Kind::Sfixed32 => (bits as i32).into(),
        Kind::Int64 | Kind::Sfixed64 => (bits as i64).into(),
        Kind::Sint32 | Kind::Sint64 => unzigzag(bits).into(),
        Kind::Uint32 => (bits as u32).into(),
        _ => bits.into(),
    }
}
