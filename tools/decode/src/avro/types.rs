//! Parses an Avro schema with its references into a table of types, in which recursion is an index.

use super::logical::Logical;
use crate::Source;
use crate::schema::{NAME_SIZE_MAX, with_stack};
use apache_avro::Schema;
use apache_avro::schema::{FixedSchema, InnerDecimalSchema, Name, UuidSchema};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The attributes that decide the encoding. The parser copies a type for each alias and resolves defaults
/// recursively, so it must not see those.
const ATTRIBUTES: [&str; 11] = [
    "type",
    "name",
    "namespace",
    "fields",
    "items",
    "values",
    "symbols",
    "size",
    "logicalType",
    "precision",
    "scale",
];
/// The parser copies a type into each record around it, so a JSON value weighs as much as it is deep.
const WEIGHT_MAX: usize = 300_000;
/// `serde_json` allocates about 600 bytes for an object, which may be 7 bytes of text.
const OBJECTS_MAX: usize = 30_000;

#[derive(Debug, Default)]
pub struct Types {
    pub(super) all: Vec<Type>,
    pub(super) root: usize,
    by_name: BTreeMap<String, usize>,
}

#[derive(Debug)]
pub(super) struct Type {
    /// The type's label as a branch of a union.
    pub name: String,
    pub shape: Shape,
    pub logical: Option<Logical>,
}

#[derive(Debug)]
pub(super) enum Shape {
    Null,
    Boolean,
    Integer,
    Float,
    Double,
    Bytes,
    String,
    Fixed(usize),
    Enum(Vec<String>),
    Array(usize),
    Map(usize),
    /// No branch is a union itself.
    Union(Vec<usize>),
    Record(Vec<(String, usize)>),
}

impl Types {
    pub fn parse(text: &str, references: &[Source]) -> Result<Self, String> {
        super::names::accept_all();
        with_stack(|| {
            // As the fields of one record, each schema sees the names of those before it.
            let (mut fields, mut weight, mut object_count) = (Vec::new(), 0, 0);
            for text in references.iter().map(|source| source.text.as_str()).chain([text]) {
                object_count += text.matches('{').count();
                if object_count > OBJECTS_MAX {
                    return Err("it has too many definitions".into());
                }
                let mut schema: Value = serde_json::from_str(text).map_err(|error| error.to_string())?;
                strip(&mut schema, 1, &mut weight)?;
                fields.push(json!({"name": format!("f{}", fields.len()), "type": schema}));
            }
            let outer = Schema::parse(json!({"type": "record", "name": "__Schemas", "fields": fields}));
            let mut types = Self::default();
            let Schema::Record(outer) = outer.map_err(|error| error.to_string())? else {
                return Err("it is not an Avro schema".into());
            };
            for field in &outer.fields {
                types.root = types.add(&field.schema)?;
            }
            Ok(types)
        })
    }

    pub fn size_bytes(&self) -> usize {
        let size = |name: &String| size_of::<Type>() + 2 * name.len();
        let members = |shape: &Shape| match shape {
            Shape::Enum(symbols) => symbols.iter().map(size).sum(),
            Shape::Record(fields) => fields.iter().map(|(name, _)| size(name)).sum(),
            Shape::Union(branches) => size_of_val(&branches[..]),
            _ => 0,
        };
        self.all.iter().map(|it| size(&it.name) + members(&it.shape)).sum()
    }

    fn add(&mut self, schema: &Schema) -> Result<usize, String> {
        let logical = Logical::of(schema);
        let (name, shape) = match schema {
            Schema::Ref { name } => {
                let found = self.by_name.get(&name.fullname(None));
                return found.copied().ok_or_else(|| format!("the type {name} is not defined"));
            }
            Schema::Record(record) => {
                let index = self.define(&record.name, Shape::Null, None);
                let fields = record.fields.iter().map(|it| Ok((it.name.clone(), self.add(&it.schema)?)));
                self.all[index].shape = Shape::Record(fields.collect::<Result<_, String>>()?);
                return Ok(index);
            }
            Schema::Enum(it) => return Ok(self.define(&it.name, Shape::Enum(it.symbols.clone()), None)),
            Schema::Fixed(FixedSchema { name, size, .. })
            | Schema::Duration(FixedSchema { name, size, .. })
            | Schema::Uuid(UuidSchema::Fixed(FixedSchema { name, size, .. })) => {
                return Ok(self.define(name, Shape::Fixed(*size), logical));
            }
            Schema::Decimal(decimal) => match &decimal.inner {
                InnerDecimalSchema::Fixed(it) => {
                    return Ok(self.define(&it.name, Shape::Fixed(it.size), logical));
                }
                InnerDecimalSchema::Bytes => ("bytes", Shape::Bytes),
            },
            Schema::Union(union) => {
                let branches = union.variants().iter().map(|branch| self.add(branch));
                ("union", Shape::Union(branches.collect::<Result<_, _>>()?))
            }
            Schema::Array(array) => ("array", Shape::Array(self.add(&array.items)?)),
            Schema::Map(map) => ("map", Shape::Map(self.add(&map.types)?)),
            Schema::Null => ("null", Shape::Null),
            Schema::Boolean => ("boolean", Shape::Boolean),
            Schema::Float => ("float", Shape::Float),
            Schema::Double => ("double", Shape::Double),
            Schema::Bytes | Schema::BigDecimal | Schema::Uuid(UuidSchema::Bytes) => ("bytes", Shape::Bytes),
            Schema::String | Schema::Uuid(UuidSchema::String) => ("string", Shape::String),
            Schema::Int | Schema::Date | Schema::TimeMillis => ("int", Shape::Integer),
            Schema::Long
            | Schema::TimeMicros
            | Schema::TimestampMillis
            | Schema::TimestampMicros
            | Schema::TimestampNanos
            | Schema::LocalTimestampMillis
            | Schema::LocalTimestampMicros
            | Schema::LocalTimestampNanos => ("long", Shape::Integer),
        };
        self.all.push(Type { name: name.to_owned(), shape, logical });
        Ok(self.all.len() - 1)
    }

    fn define(&mut self, name: &Name, shape: Shape, logical: Option<Logical>) -> usize {
        let (name, index) = (name.fullname(None), self.all.len());
        self.by_name.insert(name.clone(), index);
        self.all.push(Type { name, shape, logical });
        index
    }
}

/// Keeps only `ATTRIBUTES`, and enforces the limits on what is left.
fn strip(value: &mut Value, depth: usize, weight: &mut usize) -> Result<(), String> {
    *weight += depth;
    match value {
        _ if *weight > WEIGHT_MAX => Err("it has too many nested definitions".into()),
        Value::String(name) if name.len() > NAME_SIZE_MAX => Err("a name is too long".into()),
        Value::Array(items) => items.iter_mut().try_for_each(|item| strip(item, depth + 1, weight)),
        Value::Object(members) => {
            members.retain(|key, member| ATTRIBUTES.contains(&key.as_str()) && !member.is_null());
            members.values_mut().try_for_each(|member| strip(member, depth + 1, weight))
        }
        _ => Ok(()),
    }
}
