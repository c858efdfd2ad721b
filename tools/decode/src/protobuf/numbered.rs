//! Fields without a schema, by number. The wire has no types, so a length-delimited field is shown as text,
//! a message or Base64, whichever fits first.

use super::wire::{Field, Fields};
use crate::Error;
use crate::input::as_text;
use crate::output::{Outcome, Output};
use prost_reflect::prost::encoding::WireType;

pub fn by_number(message: &[u8]) -> Result<String, Error> {
    if message.is_empty() {
        return Err(Error::Truncated);
    }
    Output::collect(message, |out| object(&Fields::split(message, out)?, out))
}

/// Writes the occurrences of one field.
pub fn member(run: &[Field<'_>], out: &mut Output) -> Outcome {
    out.key(&run[0].number.to_string())?;
    match run {
        [field] => value(field, out),
        _ => out.array(|out| run.iter().try_for_each(|field| value(field, out))),
    }
}

fn object(fields: &Fields<'_>, out: &mut Output) -> Outcome {
    out.object(|out| fields.runs().try_for_each(|run| member(run, out)))
}

fn value(field: &Field<'_>, out: &mut Output) -> Outcome {
    // Read as floating point, the usual integers are tiny or not a number.
    let is_usual = |number: f64| (1e-9..1e15).contains(&number.abs());
    let float = f32::from_bits(field.bits as u32);
    let double = f64::from_bits(field.bits);
    match field.wire_type {
        WireType::ThirtyTwoBit if is_usual(float.into()) => out.float(float),
        WireType::SixtyFourBit if is_usual(double) => out.double(double),
        WireType::Varint | WireType::ThirtyTwoBit | WireType::SixtyFourBit => out.literal(field.bits as i64),
        _ => delimited(field.bytes, out),
    }
}

fn delimited(bytes: &[u8], out: &mut Output) -> Outcome {
    let text = as_text(bytes);
    // A line feed is also the tag of a string in field 1.
    if text.is_none_or(|text| text.starts_with('\n'))
        && let Ok(fields) = Fields::split(bytes, out)
    {
        out.charge(bytes.len() / 8)?;
        return object(&fields, out);
    }
    match text {
        Some(text) => out.string(text),
        None => out.base64(bytes),
    }
}
