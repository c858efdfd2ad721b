//! Checks JSON against a JSON Schema before it is produced, and finds the title of a record's type.
//! The check is our own because it runs in a node, where each step must count against a budget.
//!
//! Invariants:
//! - a `$ref` is resolved only within the schema and its references from the registry;
//! - a value that meets a keyword of `UNCHECKED` is rejected, not passed. `format` is only an annotation;
//! - a record decodes whatever its schema is.

use crate::Source;
use crate::encoding::{Effort, Encoded, Fit, Misfit, STEP_COST};
use regex::bytes::{Regex, RegexBuilder};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

/// `serde_json` allocates about 600 bytes for an object, which may be 7 bytes of text.
const OBJECT_SIZE: usize = 600;
const OBJECTS_MAX: usize = 30_000;
/// A larger record gets the title of the whole schema, because the tree of its JSON is many times its size.
const TITLED_SIZE_MAX: usize = 64 << 10;
const TITLED_DEPTH_MAX: usize = 64;
const BRIEF_ITEMS_MAX: usize = 5;
const PATTERN_SIZE_MAX: usize = 256 << 10;
/// For each byte of a pattern. `regex` expands a class such as `\pL` to kilobytes before its limit applies.
const PATTERN_BYTE_COST: usize = 2 << 10;
/// The keywords whose argument is read whole.
const LITERAL: [&str; 5] = ["$ref", "const", "enum", "pattern", "required"];
const UNCHECKED: [&str; 12] = [
    "$dynamicRef",
    "$recursiveRef",
    "contains",
    "dependencies",
    "dependentRequired",
    "dependentSchemas",
    "multipleOf",
    "patternProperties",
    "prefixItems",
    "propertyNames",
    "unevaluatedItems",
    "unevaluatedProperties",
];

#[derive(Debug)]
pub struct JsonSchema {
    /// The references by name, and then the schema itself. The error is a clause.
    documents: Result<Vec<(String, Value)>, String>,
    pub size_bytes: usize,
}

/// A schema, and the document in which its `$ref`s start.
#[derive(Clone, Copy)]
struct Scoped<'a> {
    document: &'a Value,
    schema: &'a Value,
}

struct Check<'a> {
    documents: &'a [(String, Value)],
    /// `None` if patterns are skipped.
    patterns: Option<BTreeMap<&'a str, Option<Regex>>>,
    /// The first constraint that could not be checked.
    unchecked: Option<String>,
}

impl JsonSchema {
    pub fn parse(text: &str, references: &[Source]) -> Self {
        let all = || references.iter().map(|it| (it.name.as_str(), it.text.as_str())).chain([("", text)]);
        let object_count: usize = all().map(|(_, text)| text.matches('{').count()).sum();
        if object_count > OBJECTS_MAX {
            return Self { documents: Err("the schema has too many definitions".into()), size_bytes: 0 };
        }
        let documents = all().map(|(name, text)| Some((name.to_owned(), serde_json::from_str(text).ok()?)));
        Self {
            documents: documents.collect::<Option<_>>().ok_or_else(|| "the schema is not JSON".into()),
            size_bytes: object_count * OBJECT_SIZE + all().map(|(_, text)| 4 * text.len()).sum::<usize>(),
        }
    }

    pub fn title(&self) -> Option<&str> {
        self.start().ok().and_then(|(check, root)| check.title(root))
    }

    /// The title of the only alternative that the record fits, or else that of the schema.
    pub fn title_of(&self, json: &str) -> Option<&str> {
        let (mut check, root) = self.start().ok()?;
        let mut of_branch = || {
            let branches = root.schema.get("oneOf").or(root.schema.get("anyOf"))?.as_array()?;
            let value = serde_json::from_str(Some(json).filter(|it| it.len() <= TITLED_SIZE_MAX)?).ok()?;
            let effort = &mut Effort::new(TITLED_SIZE_MAX + 256 * json.len(), TITLED_DEPTH_MAX);
            let branches = branches.iter().map(|schema| Scoped { schema, ..root });
            let fitting = Vec::from_iter(branches.filter(|it| check.value(*it, &value, effort).is_ok()));
            let [branch] = fitting[..] else { return None };
            effort.spend(0).ok().and_then(|()| check.title(branch))
        };
        of_branch().or_else(|| self.title())
    }

    /// `json` is compact.
    pub fn encode(&self, json: String) -> Fit<Encoded> {
        let (mut check, root) = self.start()?;
        check.patterns = Some(BTreeMap::new());
        let result =
            check.value(root, &serde_json::from_str(&json).map_err(Misfit::new)?, &mut Effort::default());
        if let Some(what) = check.unchecked {
            return Err(Misfit::new(format!("the schema's {what} cannot be checked")));
        }
        let type_name = self.title_of(&json).map(str::to_owned);
        result.map(|()| Encoded { type_name, indexes: Vec::new(), body: json.into_bytes() })
    }

    fn start(&self) -> Fit<(Check<'_>, Scoped<'_>)> {
        let documents = self.documents.as_ref().map_err(Misfit::new)?;
        let (_, document) = documents.last().expect("the schema itself is a document");
        Ok((Check { documents, patterns: None, unchecked: None }, Scoped { document, schema: document }))
    }
}

impl<'a> Check<'a> {
    fn title(&self, at: Scoped<'a>) -> Option<&'a str> {
        let referenced = || self.resolve(at, at.schema["$ref"].as_str()?)?.schema["title"].as_str();
        at.schema["title"].as_str().or_else(referenced)
    }

    fn resolve(&self, at: Scoped<'a>, reference: &str) -> Option<Scoped<'a>> {
        let (base, pointer) = reference.split_once('#').unwrap_or((reference, ""));
        let mut named = self.documents.iter().filter(|(name, it)| name == base || it["$id"] == base);
        let document = if base.is_empty() { at.document } else { &named.next()?.1 };
        Some(Scoped { document, schema: document.pointer(pointer)? })
    }

    fn value(&mut self, at: Scoped<'a>, value: &Value, effort: &mut Effort) -> Fit {
        effort.nested(|effort| match at.schema {
            Value::Object(keywords) => keywords.iter().try_for_each(|(keyword, argument)| {
                effort.spend(STEP_COST + argument.as_array().map_or(0, |it| it.len() * STEP_COST))?;
                effort.spend(if LITERAL.contains(&keyword.as_str()) { weight(argument) } else { 0 })?;
                let within = Scoped { schema: argument, ..at };
                match self.holds(keyword, within, keywords, value, effort)? {
                    true => Ok(()),
                    false => Err(Misfit::new(format!("it violates {keyword:?}: {}", brief(argument)))),
                }
            }),
            Value::Bool(false) => Err(Misfit::new("the schema allows no such member")),
            _ => Ok(()),
        })
    }

    /// `at` is the keyword's argument. An error is that of a subschema.
    fn holds(
        &mut self,
        keyword: &str,
        at: Scoped<'a>,
        siblings: &'a Map<String, Value>,
        value: &Value,
        effort: &mut Effort,
    ) -> Fit<bool> {
        let argument = at.schema;
        let scoped = |schema| Scoped { schema, ..at };
        let listed = argument.as_array().map_or(std::slice::from_ref(argument), Vec::as_slice);
        match (keyword, value) {
            ("$ref", _) => match argument.as_str().and_then(|reference| self.resolve(at, reference)) {
                Some(target) => self.value(target, value, effort)?,
                None => self.skip(format!("$ref {}", brief(argument))),
            },
            ("allOf", _) => listed.iter().try_for_each(|it| self.value(scoped(it), value, effort))?,
            ("anyOf" | "oneOf", _) => {
                let count = listed.iter().filter(|it| self.value(scoped(it), value, effort).is_ok()).count();
                return Ok(count == 1 || (count > 1 && keyword == "anyOf"));
            }
            ("not", _) => return Ok(self.value(at, value, effort).is_err()),
            ("if", _) => {
                let next = if self.value(at, value, effort).is_ok() { "then" } else { "else" };
                siblings.get(next).into_iter().try_for_each(|it| self.value(scoped(it), value, effort))?;
            }
            ("required", Value::Object(members)) => {
                if let Some(name) =
                    listed.iter().filter_map(Value::as_str).find(|it| !members.contains_key(*it))
                {
                    return Err(Misfit::new("the field is missing").within(name));
                }
            }
            ("properties" | "additionalProperties", Value::Object(members)) => {
                effort.spend_on_names(members.keys())?;
                for (name, member) in members {
                    let declared = siblings.get("properties").and_then(|it| it.get(name));
                    let is_additional = declared.is_none() && !siblings.contains_key("patternProperties");
                    let schema =
                        if keyword == "properties" { declared } else { is_additional.then_some(argument) };
                    if let Some(schema) = schema {
                        self.value(scoped(schema), member, effort).map_err(|it| it.within(name))?;
                    }
                }
            }
            ("items", Value::Array(_)) if argument.is_array() => self.skip("array of items".into()),
            ("items", Value::Array(items)) => {
                for (position, item) in items.iter().enumerate() {
                    self.value(at, item, effort).map_err(|it| it.within(position))?;
                }
            }
            ("uniqueItems", Value::Array(items)) if argument == true => {
                effort.spend(weight(value))?;
                return Ok(BTreeSet::from_iter(items.iter().map(Value::to_string)).len() == items.len());
            }
            ("pattern", Value::String(text)) => return self.is_match(argument, text, effort),
            ("minLength" | "maxLength", Value::String(text)) => {
                effort.spend(text.len())?;
                return Ok(is_within(keyword, text.chars().count() as f64, argument));
            }
            _ if UNCHECKED.contains(&keyword) => self.skip(keyword.to_owned()),
            _ => return Ok(leaf_holds(keyword, argument, listed, siblings, value)),
        }
        Ok(true)
    }

    fn is_match(&mut self, argument: &'a Value, text: &str, effort: &mut Effort) -> Fit<bool> {
        let (Some(patterns), Some(pattern)) = (&mut self.patterns, argument.as_str()) else {
            return Ok(true);
        };
        let compile_cost = if patterns.contains_key(pattern) {
            0
        } else {
            PATTERN_SIZE_MAX + PATTERN_BYTE_COST * pattern.len()
        };
        effort.spend(compile_cost + text.len() * pattern.len())?;
        // Classes such as `\d` compile only as ASCII, which they also are in ECMAScript.
        let compile =
            |unicode| RegexBuilder::new(pattern).unicode(unicode).size_limit(PATTERN_SIZE_MAX).build();
        let regex = patterns.entry(pattern).or_insert_with(|| compile(true).or_else(|_| compile(false)).ok());
        Ok(regex.as_ref().map(|it| it.is_match(text.as_bytes())).unwrap_or_else(|| {
            self.skip(format!("pattern {}", brief(argument)));
            true
        }))
    }

    fn skip(&mut self, what: String) {
        self.unchecked.get_or_insert(what);
    }
}

/// The keywords without a subschema. Those that it does not know are annotations.
fn leaf_holds(
    keyword: &str,
    argument: &Value,
    listed: &[Value],
    siblings: &Map<String, Value>,
    value: &Value,
) -> bool {
    let is_equal =
        |it: &Value| it == value || ((it.is_f64() || value.is_f64()) && it.as_f64() == value.as_f64());
    match (keyword, value) {
        ("type", _) => listed.iter().any(|name| has_type(value, name.as_str().unwrap_or_default())),
        ("enum", _) => listed.iter().any(is_equal),
        ("const", _) => is_equal(argument),
        ("minItems" | "maxItems", Value::Array(it)) => is_within(keyword, it.len() as f64, argument),
        ("minProperties" | "maxProperties", Value::Object(it)) => {
            is_within(keyword, it.len() as f64, argument)
        }
        ("minimum" | "maximum", _) => value.as_f64().is_none_or(|it| is_within(keyword, it, argument)),
        ("exclusiveMinimum" | "exclusiveMaximum", Value::Number(_)) => {
            let inclusive = if keyword == "exclusiveMinimum" { "minimum" } else { "maximum" };
            // In draft 4 it is a flag on the inclusive bound.
            let bound = siblings.get(inclusive).filter(|_| argument == true).unwrap_or(argument);
            !is_equal(bound) && value.as_f64().is_none_or(|it| is_within(inclusive, it, bound))
        }
        _ => true,
    }
}

fn has_type(value: &Value, name: &str) -> bool {
    match value {
        Value::Null => name == "null",
        Value::Bool(_) => name == "boolean",
        Value::Number(it) => {
            name == "number" || (name == "integer" && it.as_f64().is_some_and(|it| it.fract() == 0.0))
        }
        Value::String(_) => name == "string",
        Value::Array(_) => name == "array",
        Value::Object(_) => name == "object",
    }
}

fn is_within(keyword: &str, number: f64, bound: &Value) -> bool {
    bound
        .as_f64()
        .is_none_or(|bound| if keyword.starts_with("min") { number >= bound } else { number <= bound })
}

/// The cost of comparing or printing a value.
fn weight(value: &Value) -> usize {
    match value {
        Value::String(text) => 1 + text.len(),
        Value::Array(items) => STEP_COST + items.iter().map(weight).sum::<usize>(),
        Value::Object(members) => {
            STEP_COST + members.iter().map(|(name, it)| name.len() + weight(it)).sum::<usize>()
        }
        _ => STEP_COST,
    }
}

/// The start of a keyword's argument, at a cost that does not depend on its size.
fn brief(argument: &Value) -> String {
    let item = |it: &Value| match it {
        Value::String(text) => format!("\"{text:.100}\""),
        Value::Array(_) => "[...]".into(),
        Value::Object(_) => "{...}".into(),
        _ => it.to_string(),
    };
    let Value::Array(items) = argument else { return item(argument) };
    let more = items.get(BRIEF_ITEMS_MAX).map(|_| "...".into());
    format!("[{}]", Vec::from_iter(items.iter().take(BRIEF_ITEMS_MAX).map(item).chain(more)).join(", "))
}
