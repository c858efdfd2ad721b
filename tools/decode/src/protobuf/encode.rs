//! Converts plain JSON, as `message.rs` writes it, or Protobuf's JSON mapping to a message.
//!
//! Invariant: nothing is dropped. A member that the message lacks is an error, also one that is shown by its
//! number, since JSON does not keep its wire type.

use super::well_known::{Form, form};
use crate::encoding::{Effort, Fit, Misfit, STEP_COST, TYPE_KEY, base64};
use crate::input::push_zigzag;
use crate::tree::Node;
use chrono::{DateTime, Utc};
use prost_reflect::prost::Message;
use prost_reflect::prost::encoding::{WireType, encode_key, encode_varint};
use prost_reflect::prost_types::{Duration, Timestamp};
use prost_reflect::{Cardinality, FieldDescriptor, Kind, MessageDescriptor};
use std::collections::BTreeMap;

pub fn message(own: &MessageDescriptor, node: &Node, effort: &mut Effort) -> Fit<Vec<u8>> {
    effort.nested(|effort| match form(own).filter(|form| !is_spelled_out(form, node)) {
        Some(form) => well_known(&form, own, node, effort),
        None => fields(own, node, false, effort),
    })
}

/// Like [`message`], for an object whose `@type` has been read.
pub fn labelled(own: &MessageDescriptor, node: &Node, effort: &mut Effort) -> Fit<Vec<u8>> {
    effort.nested(|effort| match (form(own), node.get("value")) {
        (None, _) => fields(own, node, true, effort),
        (Some(_), Some(value)) if node.members().is_some_and(|it| it.len() == 2) => {
            message(own, value, effort)
        }
        (Some(_), _) => Err(Misfit::expected("only \"@type\" and \"value\"")),
    })
}

/// An `Any` of an unknown type and a time that is out of range are shown as ordinary messages.
fn is_spelled_out(form: &Form, node: &Node) -> bool {
    matches!(form, Form::Any | Form::Timestamp | Form::Duration)
        && node.members().is_some()
        && node.get(TYPE_KEY).is_none()
}

fn fields(own: &MessageDescriptor, node: &Node, is_labelled: bool, effort: &mut Effort) -> Fit<Vec<u8>> {
    let members = node.members().ok_or_else(|| Misfit::expected(&format!("a {}", own.full_name())))?;
    effort.spend(own.fields().len())?;
    effort.spend_on_names(members.iter().map(|(key, _)| key))?;
    let mut given = BTreeMap::new();
    let mut oneofs = BTreeMap::new();
    for (key, node) in members.iter().filter(|(key, _)| !is_labelled || key != TYPE_KEY) {
        let found = own.get_field_by_name(key).or_else(|| own.get_field_by_json_name(key));
        let found = found.ok_or_else(|| Misfit::new(format!("{} has no field {key:?}", own.full_name())))?;
        if matches!(node, Node::Null) && !has_null(&found) {
            continue;
        }
        if let Some(other) = found.containing_oneof().and_then(|it| oneofs.insert(it.name().to_owned(), key))
        {
            return Err(Misfit::new(format!("only one of {other:?} and {key:?} may be set")));
        }
        if given.insert(found.number(), (found, node)).is_some() {
            return Err(Misfit::new("a field is given twice"));
        }
    }
    let mut required = own.fields().filter(|it| it.cardinality() == Cardinality::Required);
    if let Some(missing) = required.find(|it| !given.contains_key(&it.number())) {
        return Err(Misfit::new("the field is missing").within(missing.name()));
    }
    let mut out = Vec::new();
    for (own, node) in given.values() {
        field(own, node, effort, &mut out).map_err(|it| it.within(own.name()))?;
    }
    Ok(out)
}

/// Whether null is a value of the field, rather than its absence.
fn has_null(own: &FieldDescriptor) -> bool {
    !own.is_list()
        && match own.kind() {
            Kind::Message(it) => it.full_name() == "google.protobuf.Value",
            Kind::Enum(it) => it.full_name() == "google.protobuf.NullValue",
            _ => false,
        }
}

fn field(own: &FieldDescriptor, node: &Node, effort: &mut Effort, out: &mut Vec<u8>) -> Fit {
    match own.kind() {
        Kind::Message(entry) if own.is_map() => {
            for (key, node) in node.members().ok_or_else(|| Misfit::expected("an object"))? {
                let bytes = map_entry(&entry, key, node, effort).map_err(|it| it.within(key))?;
                push(own.number(), WireType::LengthDelimited, &bytes, out);
            }
        }
        kind if own.is_list() => {
            let mut packed = Vec::new();
            for (position, node) in
                node.items().ok_or_else(|| Misfit::expected("an array"))?.iter().enumerate()
            {
                let bytes = value(&kind, node, effort).map_err(|it| it.within(position))?;
                if own.is_packed() { packed.extend(bytes) } else { push_field(own, &bytes, out) }
            }
            if !packed.is_empty() {
                push(own.number(), WireType::LengthDelimited, &packed, out);
            }
        }
        kind => {
            let bytes = value(&kind, node, effort)?;
            let is_sized = kind.wire_type() == WireType::LengthDelimited;
            let is_default = if is_sized { bytes.is_empty() } else { bytes.iter().all(|byte| *byte == 0) };
            if own.supports_presence() || !is_default {
                push_field(own, &bytes, out);
            }
        }
    }
    Ok(())
}

fn map_entry(entry: &MessageDescriptor, key: &str, node: &Node, effort: &mut Effort) -> Fit<Vec<u8>> {
    let mut out = Vec::new();
    for (number, node) in [(1, &Node::Text(key.to_owned())), (2, node)] {
        let own = numbered(entry, number)?;
        push_field(&own, &value(&own.kind(), node, effort)?, &mut out);
    }
    Ok(out)
}

/// One value without its tag and its length.
fn value(kind: &Kind, node: &Node, effort: &mut Effort) -> Fit<Vec<u8>> {
    let digits = match node {
        Node::Number(text) | Node::Text(text) => text.as_str(),
        _ => "",
    };
    effort.spend(STEP_COST + digits.len())?;
    let mut out = Vec::new();
    let mut varint = |bits: u64| encode_varint(bits, &mut out);
    let written = match (kind, node) {
        (Kind::Message(own), _) => return message(own, node, effort),
        (Kind::Bytes, _) => return base64(node),
        (Kind::String, _) => node.text().map(|text| out.extend(text.as_bytes())),
        (Kind::Bool, Node::Bool(value)) => return Ok(vec![u8::from(*value)]),
        (Kind::Bool, _) => digits.parse::<bool>().ok().map(|it| varint(it.into())),
        (Kind::Enum(own), Node::Null) if own.full_name() == "google.protobuf.NullValue" => {
            return Ok(vec![0]);
        }
        (Kind::Enum(own), _) => {
            let number = own.get_value_by_name(digits).map(|it| it.number()).or_else(|| node.integer());
            number.map(|it| varint(i64::from(it) as u64))
        }
        (Kind::Int32, _) => digits.parse::<i32>().ok().map(|it| varint(i64::from(it) as u64)),
        (Kind::Int64, _) => digits.parse::<i64>().ok().map(|it| varint(it as u64)),
        (Kind::Uint32, _) => digits.parse::<u32>().ok().map(|it| varint(it.into())),
        (Kind::Uint64, _) => digits.parse().ok().map(varint),
        (Kind::Sint32, _) => digits.parse::<i32>().ok().map(|it| push_zigzag(&mut out, it.into())),
        (Kind::Sint64, _) => digits.parse().ok().map(|it| push_zigzag(&mut out, it)),
        (Kind::Fixed32, _) => digits.parse::<u32>().ok().map(|it| out.extend(it.to_le_bytes())),
        (Kind::Fixed64, _) => digits.parse::<u64>().ok().map(|it| out.extend(it.to_le_bytes())),
        (Kind::Sfixed32, _) => digits.parse::<i32>().ok().map(|it| out.extend(it.to_le_bytes())),
        (Kind::Sfixed64, _) => digits.parse::<i64>().ok().map(|it| out.extend(it.to_le_bytes())),
        (Kind::Float, _) => node.float::<f32>().map(|it| out.extend(it.to_le_bytes())),
        (Kind::Double, _) => node.float::<f64>().map(|it| out.extend(it.to_le_bytes())),
    };
    written.map(|()| out).ok_or_else(|| Misfit::expected(&format!("a value of type {kind:?}")))
}

fn well_known(form: &Form, own: &MessageDescriptor, node: &Node, effort: &mut Effort) -> Fit<Vec<u8>> {
    let mut out = Vec::new();
    let expected = || Misfit::expected(&format!("a {}", own.full_name()));
    match form {
        Form::Any => {
            let url = node.get(TYPE_KEY).and_then(Node::text).ok_or_else(expected)?;
            effort.spend(url.len())?;
            let inner = url.rsplit('/').next().and_then(|name| own.parent_pool().get_message_by_name(name));
            let inner = inner.ok_or_else(|| Misfit::new(format!("the schema has no type {url:?}")))?;
            let bytes = labelled(&inner, node, effort)?;
            push(1, WireType::LengthDelimited, url.as_bytes(), &mut out);
            if !bytes.is_empty() {
                push(2, WireType::LengthDelimited, &bytes, &mut out);
            }
        }
        Form::Timestamp => {
            let time = node.text().and_then(|it| it.parse::<DateTime<Utc>>().ok());
            let time = time.filter(|it| it.timestamp_subsec_nanos() < 1_000_000_000).ok_or_else(expected)?;
            let seconds = time.timestamp();
            let nanos = time.timestamp_subsec_nanos() as i32;
            out = Timestamp { seconds, nanos }.encode_to_vec();
        }
        Form::Duration => {
            let text = node.text().filter(|it| it.is_ascii());
            out = text.and_then(|it| it.parse::<Duration>().ok()).ok_or_else(expected)?.encode_to_vec();
        }
        Form::FieldMask => {
            let text = node.text().ok_or_else(expected)?;
            effort.spend(text.len())?;
            for path in text.split(',').filter(|path| !path.is_empty()) {
                push(1, WireType::LengthDelimited, snake_case(path).as_bytes(), &mut out);
            }
        }
        Form::Value => {
            let number = match node {
                Node::Null => 1,
                Node::Number(_) => 2,
                Node::Text(_) => 3,
                Node::Bool(_) => 4,
                Node::Object(_) => 5,
                Node::Array(_) => 6,
            };
            field(&numbered(own, number)?, node, effort, &mut out)?;
        }
        Form::Wrapper => field(&numbered(own, 1)?, node, effort, &mut out)?,
    }
    Ok(out)
}

fn numbered(own: &MessageDescriptor, number: u32) -> Fit<FieldDescriptor> {
    own.get_field(number).ok_or_else(|| Misfit::new(format!("{} has no field {number}", own.full_name())))
}

fn snake_case(path: &str) -> String {
    path.chars()
        .flat_map(|c| c.is_ascii_uppercase().then_some('_').into_iter().chain([c.to_ascii_lowercase()]))
        .collect()
}

fn push_field(own: &FieldDescriptor, bytes: &[u8], out: &mut Vec<u8>) {
    push(
        own.number(),
        if own.is_group() { WireType::StartGroup } else { own.kind().wire_type() },
        bytes,
        out,
    );
}

fn push(number: u32, wire_type: WireType, bytes: &[u8], out: &mut Vec<u8>) {
    encode_key(number, wire_type, out);
    if wire_type == WireType::LengthDelimited {
        encode_varint(bytes.len() as u64, out);
    }
    out.extend(bytes);
    if wire_type == WireType::StartGroup {
        encode_key(number, WireType::EndGroup, out);
    }
}
