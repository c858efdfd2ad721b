//! Converts plain JSON, as `mod.rs` writes it, to Avro's binary encoding.
//!
//! Invariant: nothing is dropped or guessed. A member that the record lacks, digits that the type cannot
//! hold and an object that fits two branches of a union are errors. Only floats are rounded.

use super::logical::{self, Logical};
use super::types::{Branch, Field, Look, Shape, Type, Types};
use crate::encoding::{Effort, Encoded, Fit, Misfit, TYPE_KEY, base64, is_named, only_fit};
use crate::input::{parse_uuid, push_zigzag};
use crate::tree::Node;
use std::collections::BTreeMap;

#[derive(Clone, Copy)]
struct Writer<'a> {
    types: &'a [Type],
    /// A field's default has bytes as Latin-1, and takes the first branch that fits.
    is_default: bool,
}

pub fn encode(types: &Types, node: &Node) -> Fit<Encoded> {
    let writer = Writer { types: &types.all, is_default: false };
    let root = &types.all[types.root];
    let effort = &mut Effort::default();
    let mut body = Vec::new();
    let mut written = root;
    match &root.shape {
        // At the top level, Confluent's serializers write no length.
        Shape::Bytes => body = writer.bytes(root, node, effort)?,
        Shape::Union(branches) => {
            written = effort.nested(|effort| writer.union(branches, node, effort, &mut body))?;
        }
        _ => writer.value(types.root, node, effort, &mut body)?,
    }
    Ok(Encoded { type_name: written.own_name().map(str::to_owned), indexes: Vec::new(), body })
}

impl<'a> Writer<'a> {
    fn value(self, index: usize, node: &Node, effort: &mut Effort, out: &mut Vec<u8>) -> Fit {
        let own = &self.types[index];
        let expected = || Misfit::expected(&format!("a value of type {}", own.name));
        effort.nested(|effort| {
            if let Node::Text(text) | Node::Number(text) = node {
                effort.spend(text.len())?;
            }
            match (&own.shape, node) {
                (Shape::Null, Node::Null) => {}
                (Shape::Boolean, Node::Bool(value)) => out.push(u8::from(*value)),
                (Shape::Int | Shape::Long, _) => {
                    let time = || own.logical?.parse_time(node.text()?);
                    let fits = |it: &i64| matches!(own.shape, Shape::Long) || i32::try_from(*it).is_ok();
                    push_zigzag(out, node.integer().or_else(time).filter(fits).ok_or_else(expected)?);
                }
                (Shape::Float, _) => out.extend(node.float::<f32>().ok_or_else(expected)?.to_le_bytes()),
                (Shape::Double, _) => out.extend(node.float::<f64>().ok_or_else(expected)?.to_le_bytes()),
                (Shape::String, Node::Text(text)) => {
                    if own.logical.is_some() && !self.is_default && parse_uuid(text).is_none() {
                        return Err(Misfit::expected("a UUID"));
                    }
                    push_sized(out, text.as_bytes());
                }
                (Shape::Bytes, _) => push_sized(out, &self.bytes(own, node, effort)?),
                (Shape::Fixed(size), _) => match self.bytes(own, node, effort)? {
                    bytes if bytes.len() == *size => out.extend(bytes),
                    _ => return Err(Misfit::expected(&format!("{size} bytes"))),
                },
                (Shape::Enum(symbols), Node::Text(text)) => {
                    effort.spend(symbols.len())?;
                    let unknown = || Misfit::new(format!("{} has no symbol {text:?}", own.name));
                    push_zigzag(out, symbols.iter().position(|it| it == text).ok_or_else(unknown)? as i64);
                }
                (Shape::Array(item), Node::Array(items)) => {
                    push_zigzag(out, items.len() as i64);
                    for (position, node) in items.iter().enumerate() {
                        self.value(*item, node, effort, out).map_err(|it| it.within(position))?;
                    }
                    out.extend(items.first().map(|_| 0));
                }
                (Shape::Map(value), Node::Object(members)) => {
                    push_zigzag(out, members.len() as i64);
                    for (key, node) in members {
                        effort.spend(key.len())?;
                        push_sized(out, key.as_bytes());
                        self.value(*value, node, effort, out).map_err(|it| it.within(key))?;
                    }
                    out.extend(members.first().map(|_| 0));
                }
                (Shape::Record(fields), Node::Object(members)) => {
                    self.record(&own.name, fields, members, effort, out)?;
                }
                (Shape::Union(branches), _) => _ = self.union(branches, node, effort, out)?,
                _ => return Err(expected()),
            }
            Ok(())
        })
    }

    fn record(
        self,
        name: &str,
        fields: &[Field],
        members: &[(String, Node)],
        effort: &mut Effort,
        out: &mut Vec<u8>,
    ) -> Fit {
        effort.spend_on_names(members.iter().map(|(key, _)| key))?;
        let mut given = BTreeMap::from_iter(members.iter().map(|(key, node)| (key.as_str(), node)));
        if given.len() < members.len() {
            return Err(Misfit::new("a field is given twice"));
        }
        for field in fields {
            let written = match (given.remove(field.name.as_str()), &field.default) {
                (Some(node), _) => self.value(field.index, node, effort, out),
                (None, Some(node)) => Self { is_default: true, ..self }.value(field.index, node, effort, out),
                (None, None) => Err(Misfit::new("the field is missing and has no default")),
            };
            written.map_err(|it| it.within(&field.name))?;
        }
        given.retain(|key, node| *key != TYPE_KEY || !node.text().is_some_and(|it| is_named(name, it)));
        match given.into_keys().next().filter(|_| !self.is_default) {
            Some(TYPE_KEY) => Err(Misfit::expected(name).within(TYPE_KEY)),
            Some(key) => Err(Misfit::new(format!("{name} has no field {key:?}"))),
            None => Ok(()),
        }
    }

    /// Returns the type of the branch that it has written.
    fn union(
        self,
        branches: &[Branch],
        node: &Node,
        effort: &mut Effort,
        out: &mut Vec<u8>,
    ) -> Fit<&'a Type> {
        effort.spend(branches.len() + node.members().map_or(0, <[_]>::len))?;
        let type_at = |position: usize| &self.types[branches[position].index];
        let mut attempt = |position: usize, node: &Node| {
            let mut bytes = Vec::new();
            push_zigzag(&mut bytes, position as i64);
            self.value(branches[position].index, node, effort, &mut bytes).map(|()| (position, bytes))
        };
        let labelled = node.get(TYPE_KEY).and_then(Node::text).and_then(|label| {
            let all = || (0..branches.len()).filter(|it| branches[*it].needs_label);
            let mut similar = all().filter(|it| is_named(&type_at(*it).name, label));
            all()
                .find(|it| type_at(*it).name == label)
                .or(similar.next().filter(|_| similar.next().is_none()))
        });
        let (position, bytes) = match (labelled, node) {
            (Some(position), _) if matches!(type_at(position).shape, Shape::Record(_)) => {
                attempt(position, node)?
            }
            (Some(position), _) => {
                let value = node.get("value").filter(|_| node.members().is_some_and(|it| it.len() == 2));
                attempt(position, value.ok_or_else(|| Misfit::expected("only \"@type\" and \"value\""))?)?
            }
            (None, _) => {
                let look = look_of(node);
                let (alike, others): (Vec<_>, Vec<_>) =
                    (0..branches.len()).partition(|it| type_at(*it).look() == look);
                let first_fit = (look != Look::Object || self.is_default)
                    .then(|| alike.iter().chain(&others).find_map(|it| attempt(*it, node).ok()));
                match first_fit.flatten() {
                    Some(fit) => fit,
                    None => {
                        let tried = if alike.is_empty() { others } else { alike };
                        only_fit(tried.into_iter().map(|it| (type_at(it).name.as_str(), attempt(it, node))))?
                    }
                }
            }
        };
        out.extend(bytes);
        Ok(type_at(position))
    }

    fn bytes(self, own: &Type, node: &Node, effort: &mut Effort) -> Fit<Vec<u8>> {
        if self.is_default {
            let bytes = node.text().and_then(|text| text.chars().map(|c| u8::try_from(c).ok()).collect());
            return bytes.ok_or_else(|| Misfit::new("the field's default is not valid"));
        }
        match (own.logical, node) {
            (Some(Logical::Decimal { precision, scale }), _) => {
                let digits = if let Node::Number(digits) = node { digits.as_str() } else { "" };
                let mut bytes = logical::unscaled(digits, precision, scale).ok_or_else(|| {
                    Misfit::expected(&format!(
                        "a number of at most {precision} digits, {scale} after the point"
                    ))
                })?;
                if let Shape::Fixed(size) = own.shape {
                    effort.spend(size)?;
                    let sign = if bytes.first().is_some_and(|it| *it >= 0x80) { 0xff } else { 0 };
                    bytes = [vec![sign; size.saturating_sub(bytes.len())], bytes].concat();
                }
                Ok(bytes)
            }
            (Some(Logical::Uuid), _) => {
                node.text().and_then(parse_uuid).map(Vec::from).ok_or_else(|| Misfit::expected("a UUID"))
            }
            _ => base64(node),
        }
    }
}

fn look_of(node: &Node) -> Look {
    match node {
        Node::Null => Look::Null,
        Node::Bool(_) => Look::Boolean,
        Node::Number(digits) if digits.contains(['.', 'e', 'E']) => Look::Fraction,
        Node::Number(_) => Look::Integer,
        Node::Text(_) => Look::Text,
        Node::Array(_) => Look::Array,
        Node::Object(_) => Look::Object,
    }
}

fn push_sized(out: &mut Vec<u8>, bytes: &[u8]) {
    push_zigzag(out, bytes.len() as i64);
    out.extend(bytes);
}
