//! Reads YAML, or JSON, into a tree whose nodes know their lines. Scalars stay text.
//!
//! As in the exporter, the last of two equal keys wins, and aliases and merge keys are resolved.
//!
//! Bounds: the depth, and the size of the tree with its aliases expanded, and that of the anchors' copies.

use saphyr_parser::{Event, Parser, ScalarStyle};
use std::collections::HashMap;

const DEPTH_MAX: usize = 32;
/// Bytes of text, and one more for each node.
const TREE_SIZE_MAX: usize = 2 << 20;

/// A line, and a message about it.
pub type Remark = (usize, String);

#[derive(Clone)]
pub struct Node {
    pub line: usize,
    value: Value,
}

#[derive(Clone)]
enum Value {
    Null,
    Scalar(String),
    List(Vec<Node>),
    Mapping(Vec<(String, Node)>),
}

struct Reader<'a> {
    events: std::vec::IntoIter<(Event<'a>, usize)>,
    /// Each anchored node with its size and height.
    anchors: HashMap<usize, (Node, usize, usize)>,
    size: usize,
    /// Of all anchored nodes. One within another counts twice.
    anchored_size: usize,
}

/// An empty file is an empty mapping.
pub fn parse(text: &str) -> Result<Node, Remark> {
    let text = text.trim_prefix('\u{feff}');
    // The parser takes a NUL for the end of the text.
    if let Some(at) = text.find('\0') {
        return Err((1 + text[..at].matches('\n').count(), "a NUL byte; this is not text".to_owned()));
    }
    let mut events = Vec::new();
    for item in Parser::new_from_str(text) {
        let (event, span) = item.map_err(|error| {
            (error.marker().line().min(text.lines().count()), format!("invalid YAML: {}", error.info()))
        })?;
        if !matches!(
            event,
            Event::StreamStart | Event::StreamEnd | Event::DocumentStart(_) | Event::DocumentEnd
        ) {
            events.push((event, span.start.line()));
        }
    }
    let mut reader =
        Reader { events: events.into_iter(), anchors: HashMap::new(), size: 0, anchored_size: 0 };
    let root = reader.node(0)?.unwrap_or(Node { line: 1, value: Value::Null });
    match reader.node(0)? {
        Some(second) if !second.is_null() => Err(second.remark("a second YAML document")),
        _ => Ok(root),
    }
}

impl Reader<'_> {
    /// `None` at the end of a list, a mapping or the text.
    fn node(&mut self, depth: usize) -> Result<Option<Node>, Remark> {
        let Some((event, line)) = self.events.next() else { return Ok(None) };
        let size_before = self.size;
        self.grow(1, depth, line)?;
        let (value, anchor) = match event {
            Event::Scalar(text, style, anchor, _) => {
                self.grow(text.len(), depth, line)?;
                let is_null =
                    style == ScalarStyle::Plain && ["", "~", "null", "Null", "NULL"].contains(&&*text);
                (if is_null { Value::Null } else { Value::Scalar(text.into_owned()) }, anchor)
            }
            Event::SequenceStart(anchor, _) => {
                let items = std::iter::from_fn(|| self.node(depth + 1).transpose());
                (Value::List(items.collect::<Result<_, _>>()?), anchor)
            }
            Event::MappingStart(anchor, _) => (Value::Mapping(self.entries(depth + 1)?), anchor),
            Event::Alias(anchor) => {
                let unknown = || (line, "an alias of an unknown or enclosing anchor".to_owned());
                let (node, size, height) = self.anchors.get(&anchor).cloned().ok_or_else(unknown)?;
                self.grow(size, depth + height, line)?;
                (node.value, 0)
            }
            _ => return Ok(None),
        };
        let node = Node { line, value };
        if anchor != 0 {
            self.anchored_size += self.size - size_before;
            self.grow(0, depth, line)?;
            self.anchors.insert(anchor, (node.clone(), self.size - size_before, node.height()));
        }
        Ok(Some(node))
    }

    fn entries(&mut self, depth: usize) -> Result<Vec<(String, Node)>, Remark> {
        let mut merged = Vec::new();
        let mut own = Vec::new();
        while let Some(key) = self.node(depth)? {
            let mut value = self.node(depth)?.ok_or_else(|| key.remark("a key without a value"))?;
            value.line = key.line;
            match (key.text("a key")?, &value.value) {
                ("<<", Value::List(sources)) => {
                    for source in sources.iter().rev() {
                        merged.extend_from_slice(source.entries("<<")?);
                    }
                }
                ("<<", _) => merged.extend_from_slice(value.entries("<<")?),
                (key, _) => own.push((key.to_owned(), value)),
            }
        }
        merged.append(&mut own);
        Ok(merged)
    }

    fn grow(&mut self, size: usize, depth: usize, line: usize) -> Result<(), Remark> {
        self.size += size;
        if self.size.max(self.anchored_size) > TREE_SIZE_MAX || depth > DEPTH_MAX {
            return Err((line, "the YAML is too large or too deeply nested".to_owned()));
        }
        Ok(())
    }
}

/// `what` names the node in an error. No error quotes a value, which may be a password.
impl Node {
    pub fn remark(&self, message: impl Into<String>) -> Remark {
        (self.line, message.into())
    }

    pub fn is_null(&self) -> bool {
        matches!(self.value, Value::Null)
    }

    pub fn text(&self, what: &str) -> Result<&str, Remark> {
        match &self.value {
            Value::Scalar(text) => Ok(text),
            _ => Err(self.remark(format!("{what} must be a single value"))),
        }
    }

    pub fn items(&self, what: &str) -> Result<&[Node], Remark> {
        match &self.value {
            Value::List(items) => Ok(items),
            Value::Null => Ok(&[]),
            _ => Err(self.remark(format!("{what} must be a list"))),
        }
    }

    pub fn texts(&self, what: &str) -> Result<Vec<String>, Remark> {
        let text = |item: &Node| item.text(&format!("an entry of {what}")).map(str::to_owned);
        self.items(what)?.iter().map(text).collect()
    }

    pub fn entries(&self, what: &str) -> Result<&[(String, Node)], Remark> {
        match &self.value {
            Value::Mapping(entries) => Ok(entries),
            Value::Null => Ok(&[]),
            _ => Err(self.remark(format!("{what} must be a mapping of `key: value`"))),
        }
    }

    /// A key without a value counts as absent.
    pub fn get(&self, key: &str) -> Option<&Node> {
        let entry = self.entries(key).ok()?.iter().rev().find(|(other, _)| other == key);
        entry.map(|(_, value)| value).filter(|value| !value.is_null())
    }

    pub fn remove(&mut self, key: &str) {
        if let Value::Mapping(entries) = &mut self.value {
            entries.retain(|(other, _)| other != key);
        }
    }

    pub fn text_of(&self, key: &str) -> Result<Option<&str>, Remark> {
        self.get(key).map(|value| value.text(key)).transpose()
    }

    /// A boolean of YAML 1.1; false if the key is absent.
    pub fn flag(&self, key: &str) -> Result<bool, Remark> {
        let Some(value) = self.get(key) else { return Ok(false) };
        match &*value.text(key)?.to_ascii_lowercase() {
            "true" | "yes" | "on" => Ok(true),
            "false" | "no" | "off" => Ok(false),
            _ => Err(value.remark(format!("{key} must be true or false"))),
        }
    }

    /// The entries of a mapping whose keys are not in `known`, which is separated by blanks.
    pub fn unknown(&self, what: &str, known: &str) -> Result<Vec<&(String, Node)>, Remark> {
        let is_unknown = |(key, _): &&(String, Node)| !known.split(' ').any(|known| known == key);
        Ok(self.entries(what)?.iter().filter(is_unknown).collect())
    }

    fn height(&self) -> usize {
        match &self.value {
            Value::Null | Value::Scalar(_) => 0,
            Value::List(items) => 1 + items.iter().map(Node::height).max().unwrap_or(0),
            Value::Mapping(entries) => 1 + entries.iter().map(|(_, it)| it.height()).max().unwrap_or(0),
        }
    }
}
