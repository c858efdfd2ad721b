//! Parses an Avro schema with its references into a table of types, in which recursion is an index.
//!
//! The parser is our own because that of `apache-avro` rejects schemas that Java's Avro 1.12 reads, and
//! copies a type into each record around it, which is too costly for large schemas. This one reads comments,
//! `error` types, a name that is used before it is defined or is defined twice, and a name without a
//! namespace inside one. Names are not validated: registries hold namespaces such as `db-1.public`.

use super::logical::Logical;
use crate::Source;
use crate::schema::{NAME_SIZE_MAX, with_stack};
use crate::tree::Node;
use std::collections::{BTreeMap, BTreeSet};

/// The limit of Java's JSON parser.
const JSON_DEPTH_MAX: usize = 1_000;
const NAMES_MAX: usize = 30_000;

#[derive(Debug)]
pub struct Types {
    pub(super) all: Vec<Type>,
    pub(super) root: usize,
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
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Fixed(usize),
    Enum(Vec<String>),
    Array(usize),
    Map(usize),
    /// No branch is a union itself.
    Union(Vec<Branch>),
    Record(Vec<Field>),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Branch {
    pub index: usize,
    /// Its plain JSON could be taken for that of another branch.
    pub needs_label: bool,
}

#[derive(Debug)]
pub(super) struct Field {
    pub name: String,
    pub index: usize,
    pub default: Option<Node>,
}

/// What a type's values look like in plain JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Look {
    Null,
    Boolean,
    Integer,
    Fraction,
    Text,
    Array,
    Object,
}

#[derive(Default)]
struct Parser {
    all: Vec<Type>,
    defined: BTreeMap<String, usize>,
    /// The names that were used before their definition, each with the slot that it will fill.
    pending: BTreeMap<String, usize>,
    name_count: usize,
}

impl Types {
    pub fn parse(text: &str, references: &[Source]) -> Result<Self, String> {
        with_stack(|| {
            let mut parser = Parser::default();
            let mut root = 0;
            for text in references.iter().map(|source| source.text.as_str()).chain([text]) {
                root = parser.add(&Node::parse(&without_comments(text), JSON_DEPTH_MAX)?, "")?;
            }
            if let Some(name) = parser.pending.keys().next() {
                return Err(format!("the type {name} is not defined"));
            }
            let mut types = Self { all: parser.all, root };
            types.mark_ambiguous_branches();
            Ok(types)
        })
    }

    pub fn name(&self) -> Option<&str> {
        self.all[self.root].own_name()
    }

    pub fn size_bytes(&self) -> usize {
        let size = |name: &String| size_of::<Type>() + name.len();
        let field_size = |it: &Field| size(&it.name) + it.default.as_ref().map_or(0, Node::size_bytes);
        let members = |shape: &Shape| match shape {
            Shape::Enum(symbols) => symbols.iter().map(size).sum(),
            Shape::Record(fields) => fields.iter().map(field_size).sum(),
            Shape::Union(branches) => size_of_val(&branches[..]),
            _ => 0,
        };
        self.all.iter().map(|it| size(&it.name) + members(&it.shape)).sum()
    }

    /// Of scalars that look alike, the first needs no label, because the encoder prefers it.
    fn mark_ambiguous_branches(&mut self) {
        let looks = Vec::from_iter(self.all.iter().map(Type::look));
        for it in &mut self.all {
            let Shape::Union(branches) = &mut it.shape else { continue };
            let object_count = branches.iter().filter(|it| looks[it.index] == Look::Object).count();
            let mut seen = BTreeSet::new();
            for branch in branches {
                let look = looks[branch.index];
                branch.needs_label = !seen.insert(look) || (look == Look::Object && object_count > 1);
            }
        }
    }
}

impl Type {
    /// The name of a record, an enum or a fixed type.
    pub fn own_name(&self) -> Option<&str> {
        matches!(self.shape, Shape::Record(_) | Shape::Enum(_) | Shape::Fixed(_)).then_some(&self.name)
    }

    pub fn look(&self) -> Look {
        match (&self.shape, self.logical) {
            (_, Some(Logical::Decimal { scale: 0, .. })) => Look::Integer,
            (_, Some(Logical::Decimal { .. })) | (Shape::Float | Shape::Double, _) => Look::Fraction,
            (_, Some(_)) | (Shape::Bytes | Shape::String | Shape::Fixed(_) | Shape::Enum(_), _) => Look::Text,
            (Shape::Null | Shape::Union(_), _) => Look::Null,
            (Shape::Boolean, _) => Look::Boolean,
            (Shape::Int | Shape::Long, _) => Look::Integer,
            (Shape::Array(_), _) => Look::Array,
            (Shape::Map(_) | Shape::Record(_), _) => Look::Object,
        }
    }
}

impl Parser {
    fn add(&mut self, schema: &Node, namespace: &str) -> Result<usize, String> {
        let kind = match (schema, schema.get("type")) {
            (Node::Text(name), _) if primitive(name).is_none() => return self.find(name, namespace),
            (Node::Text(kind), _) | (_, Some(Node::Text(kind))) => kind.as_str(),
            (Node::Array(branches), _) => return self.union(branches, namespace),
            (_, Some(inner)) => return self.add(inner, namespace),
            _ => return Err("a definition has no type".into()),
        };
        let shape = match kind {
            "record" | "error" | "enum" | "fixed" => return self.define(kind, schema, namespace),
            "array" => Shape::Array(self.add(attribute(schema, "items", Some)?, namespace)?),
            "map" => Shape::Map(self.add(attribute(schema, "values", Some)?, namespace)?),
            _ => match primitive(kind) {
                Some(shape) => shape,
                None => return self.find(kind, namespace),
            },
        };
        Ok(self.push(kind, shape, Logical::of(schema)))
    }

    fn union(&mut self, schemas: &[Node], namespace: &str) -> Result<usize, String> {
        let mut branches = Vec::new();
        for schema in schemas {
            let index = self.add(schema, namespace)?;
            if matches!(self.all[index].shape, Shape::Union(_)) {
                return Err("a union is a branch of a union".into());
            }
            branches.push(Branch { index, needs_label: false });
        }
        Ok(self.push("union", Shape::Union(branches), None))
    }

    fn define(&mut self, kind: &str, schema: &Node, namespace: &str) -> Result<usize, String> {
        let namespace = schema.get("namespace").and_then(Node::text).unwrap_or(namespace);
        let name = full_name(attribute(schema, "name", Node::text)?, namespace)?;
        let index = match self.pending.remove(&name) {
            Some(index) => index,
            None => self.reserve(&name)?,
        };
        self.defined.insert(name.clone(), index);
        self.all[index].shape = match kind {
            "enum" => {
                let symbols = |it: &Node| it.items()?.iter().map(|it| Some(it.text()?.to_owned())).collect();
                Shape::Enum(attribute(schema, "symbols", symbols)?)
            }
            "fixed" => {
                self.all[index].logical = Logical::of(schema);
                Shape::Fixed(attribute(schema, "size", Node::integer)?)
            }
            _ => {
                let namespace = name.rsplit_once('.').map_or("", |(namespace, _)| namespace);
                let fields = attribute(schema, "fields", Node::items)?.iter();
                Shape::Record(fields.map(|field| self.field(field, namespace)).collect::<Result<_, _>>()?)
            }
        };
        Ok(index)
    }

    fn field(&mut self, field: &Node, namespace: &str) -> Result<Field, String> {
        Ok(Field {
            name: attribute(field, "name", Node::text)?.to_owned(),
            index: self.add(attribute(field, "type", Some)?, namespace)?,
            default: field.get("default").cloned(),
        })
    }

    /// Looks in the enclosing namespace, then in none. A name in neither must be defined later.
    fn find(&mut self, name: &str, namespace: &str) -> Result<usize, String> {
        let full = full_name(name, namespace)?;
        let known = self.defined.get(&full).or_else(|| self.defined.get(name));
        if let Some(index) = known.or_else(|| self.pending.get(&full)) {
            return Ok(*index);
        }
        let index = self.reserve(&full)?;
        self.pending.insert(full, index);
        Ok(index)
    }

    fn reserve(&mut self, name: &str) -> Result<usize, String> {
        self.name_count += 1;
        if self.name_count > NAMES_MAX {
            return Err(format!("it has more than {NAMES_MAX} named types"));
        }
        Ok(self.push(name, Shape::Null, None))
    }

    fn push(&mut self, name: &str, shape: Shape, logical: Option<Logical>) -> usize {
        self.all.push(Type { name: name.to_owned(), shape, logical });
        self.all.len() - 1
    }
}

fn primitive(name: &str) -> Option<Shape> {
    Some(match name {
        "null" => Shape::Null,
        "boolean" => Shape::Boolean,
        "int" => Shape::Int,
        "long" => Shape::Long,
        "float" => Shape::Float,
        "double" => Shape::Double,
        "bytes" => Shape::Bytes,
        "string" => Shape::String,
        _ => return None,
    })
}

fn attribute<'a, T>(of: &'a Node, name: &str, read: impl FnOnce(&'a Node) -> Option<T>) -> Result<T, String> {
    of.get(name).and_then(read).ok_or_else(|| format!("a definition has no valid {name:?}"))
}

fn full_name(name: &str, namespace: &str) -> Result<String, String> {
    let (namespace, name) = name.rsplit_once('.').unwrap_or((namespace, name));
    if namespace.len() + name.len() >= NAME_SIZE_MAX {
        return Err("a name is too long".into());
    }
    Ok(if namespace.is_empty() { name.to_owned() } else { format!("{namespace}.{name}") })
}

fn without_comments(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut chars = text.chars();
    let mut is_in_string = false;
    while let Some(c) = chars.next() {
        let rest = chars.as_str();
        if c == '/' && !is_in_string && rest.starts_with(['/', '*']) {
            let end = if rest.starts_with('/') { "\n" } else { "*/" };
            chars = rest[1..].split_once(end).map_or("", |(_, after)| after).chars();
            out.push(' ');
            continue;
        }
        out.push(c);
        match c {
            '\\' => out.extend(chars.next()),
            '"' => is_in_string = !is_in_string,
            _ => {}
        }
    }
    out
}
