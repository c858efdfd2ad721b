//! The types of `google.protobuf` that have a JSON form of their own.
//!
//! Invariant: a schema cannot redefine them (`descriptor.rs`), so each recursion here opens an object or an
//! array.

use super::message::Printer;
use super::wire::Fields;
use crate::output::{Outcome, Output};
use chrono::DateTime;
use prost_reflect::MessageDescriptor;
use prost_reflect::prost_types::Duration;

pub enum Form {
    Any,
    Timestamp,
    Duration,
    FieldMask,
    /// The field that is set.
    Value,
    /// Field 1.
    Wrapper,
}

/// `None` if the message is to be written as an ordinary one, which includes a value that is out of range.
pub fn write(
    printer: Printer,
    message: &MessageDescriptor,
    fields: &Fields<'_>,
    out: &mut Output,
) -> Option<Outcome> {
    let time = || (fields.last(1).bits as i64, fields.last(2).bits as i32);
    Some(match form(message)? {
        Form::Any => any(printer, message, fields, out)?,
        Form::Timestamp => out.string(&timestamp(time())?),
        Form::Duration => out.string(&duration(time())?),
        Form::FieldMask => {
            let paths = fields.all(1).iter().map(|path| camel_case(&String::from_utf8_lossy(path.bytes)));
            out.string(&paths.collect::<Vec<_>>().join(","))
        }
        Form::Value => {
            let last = fields.runs().flatten().max_by_key(|field| field.position);
            printer.field(&message.get_field(last.map_or(1, |field| field.number))?, fields, out)
        }
        Form::Wrapper => printer.field(&message.get_field(1)?, fields, out),
    })
}

pub fn form(message: &MessageDescriptor) -> Option<Form> {
    Some(match message.full_name().strip_prefix("google.protobuf.")? {
        "Any" => Form::Any,
        "Timestamp" => Form::Timestamp,
        "Duration" => Form::Duration,
        "FieldMask" => Form::FieldMask,
        "Value" => Form::Value,
        "Struct" | "ListValue" | "BoolValue" | "BytesValue" | "StringValue" | "FloatValue"
        | "DoubleValue" | "Int32Value" | "Int64Value" | "UInt32Value" | "UInt64Value" => Form::Wrapper,
        _ => return None,
    })
}

/// The type URL is only looked up among the schema's own types.
fn any(
    printer: Printer,
    message: &MessageDescriptor,
    fields: &Fields<'_>,
    out: &mut Output,
) -> Option<Outcome> {
    let url = std::str::from_utf8(fields.last(1).bytes).ok()?;
    let bytes = fields.last(2).bytes;
    let inner = message.parent_pool().get_message_by_name(url.rsplit('/').next()?)?;
    Some(printer.labelled(url, &inner, bytes, out))
}

fn timestamp((seconds, nanos): (i64, i32)) -> Option<String> {
    Some(format!("{:?}", DateTime::from_timestamp(seconds, nanos.try_into().ok()?)?))
}

fn duration((seconds, nanos): (i64, i32)) -> Option<String> {
    const TEN_THOUSAND_YEARS: u64 = 315_576_000_000;
    (seconds.unsigned_abs() <= TEN_THOUSAND_YEARS).then(|| Duration { seconds, nanos }.to_string())
}

fn camel_case(path: &str) -> String {
    let mut words = path.split('_');
    let mut text = words.next().unwrap_or_default().to_owned();
    for mut word in words.map(str::chars) {
        text.extend(word.next().map(|first| first.to_ascii_uppercase()));
        text.extend(word);
    }
    text
}
