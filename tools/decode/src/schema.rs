//! A parsed schema of any format.

use crate::json_schema::JsonSchema;
use crate::output::{DEPTH_MAX, Output};
use crate::tree::Node;
use crate::{Encoded, Error, avro, json, protobuf};

/// The limit on the text of a schema together with its references.
pub const SCHEMA_SIZE_MAX: usize = 1 << 20;
/// The parsers copy a namespace into each name under it.
pub(crate) const NAME_SIZE_MAX: usize = 512;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Avro,
    Protobuf,
    JsonSchema,
}

/// The text of a schema that another one references.
#[derive(Clone, Debug)]
pub struct Source {
    /// Protobuf's import path, or the target of a `$ref`. It is never opened.
    pub name: String,
    pub text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// For reading and filtering: fields have the schema's names, unions have no wrapper, logical types are
    /// converted, integers are numbers and bytes are Base64.
    Plain,
    /// Avro's JSON encoding and Protobuf's JSON mapping, which Confluent's formatters print.
    Standard { keeps_proto_names: bool },
}

#[derive(Debug)]
pub struct Schema(Parsed);

#[derive(Debug)]
enum Parsed {
    Avro(avro::Types),
    Protobuf(protobuf::File),
    Json(JsonSchema),
}

/// A payload in [`Style::Plain`], with its types.
pub(crate) struct Reading {
    pub json: String,
    pub typed_json: Option<String>,
    pub type_name: Option<String>,
}

impl Schema {
    /// Each of `references` comes after those that it references itself. The error is a clause.
    pub fn parse(format: Format, text: &str, references: &[Source]) -> Result<Self, String> {
        if text.len() + references.iter().map(|source| source.text.len()).sum::<usize>() > SCHEMA_SIZE_MAX {
            return Err(format!("it is larger than {} MiB", SCHEMA_SIZE_MAX >> 20));
        }
        let parsed = match format {
            Format::Avro => avro::Types::parse(text, references).map(Parsed::Avro),
            Format::Protobuf => protobuf::File::parse(text, references).map(Parsed::Protobuf),
            Format::JsonSchema => Ok(Parsed::Json(JsonSchema::parse(text, references))),
        };
        // A parser's message quotes the schema.
        parsed.map(Self).map_err(|cause| format!("{cause:.300}").replace(char::is_control, " "))
    }

    #[must_use]
    pub fn format(&self) -> Format {
        match self.0 {
            Parsed::Avro(_) => Format::Avro,
            Parsed::Protobuf(_) => Format::Protobuf,
            Parsed::Json(_) => Format::JsonSchema,
        }
    }

    /// An estimate of the schema's memory, which can be a hundred times its text.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        match &self.0 {
            Parsed::Avro(types) => types.size_bytes(),
            Parsed::Protobuf(file) => protobuf::size_bytes(file.descriptor.parent_pool()),
            Parsed::Json(schema) => schema.size_bytes,
        }
    }

    /// The name of the type of its records. `None` if they can have several.
    #[must_use]
    pub fn type_name(&self) -> Option<&str> {
        match &self.0 {
            Parsed::Avro(types) => types.name(),
            Parsed::Protobuf(file) => file.only_root().map(|it| it.full_name()),
            Parsed::Json(schema) => schema.title(),
        }
    }

    /// Decodes the bytes after the schema id into compact JSON.
    pub fn decode(&self, payload: &[u8], style: Style) -> Result<String, Error> {
        self.write(payload, style, false).map(|out| out.text)
    }

    /// Encodes JSON in [`Style::Plain`], with or without `@type` members. The error is a clause.
    pub fn encode(&self, json: &str) -> Result<Encoded, String> {
        let encoded = with_stack(|| {
            let node = Node::parse(json, DEPTH_MAX)?;
            let encoded = match &self.0 {
                Parsed::Avro(types) => avro::encode(types, &node),
                Parsed::Protobuf(file) => file.encode(&node),
                Parsed::Json(schema) => {
                    schema.encode(json::compact(json.as_bytes()).map_err(|it| it.to_string())?)
                }
            };
            encoded.map_err(|misfit| misfit.to_string())
        });
        encoded.map_err(|cause| cause.replace(char::is_control, " "))
    }

    pub(crate) fn read(&self, payload: &[u8]) -> Result<Reading, Error> {
        let Output { text: json, type_name, is_ambiguous, .. } = self.write(payload, Style::Plain, false)?;
        // Labels may exceed a limit that the plain JSON keeps.
        let typed = is_ambiguous.then(|| self.write(payload, Style::Plain, true).ok()).flatten();
        let title = match &self.0 {
            Parsed::Json(schema) => schema.title_of(&json).map(|title| format!("{title:.NAME_SIZE_MAX$}")),
            _ => None,
        };
        Ok(Reading { json, typed_json: typed.map(|out| out.text), type_name: type_name.or(title) })
    }

    fn write(&self, payload: &[u8], style: Style, writes_labels: bool) -> Result<Output, Error> {
        Output::fill(payload, writes_labels, |out| match &self.0 {
            Parsed::Avro(types) => avro::write(types, payload, style, out),
            Parsed::Protobuf(file) => protobuf::write(file, payload, style, out),
            Parsed::Json(_) => json::compact(payload).map(|json| out.text = json),
        })
    }
}

/// Runs a recursive parser or encoder on a stack that fits its limit on depth, whatever the caller's is.
pub(crate) fn with_stack<T: Send>(parse: impl FnOnce() -> Result<T, String> + Send) -> Result<T, String> {
    let thread = std::thread::Builder::new().name("schema-parser".into()).stack_size(10 << 20);
    std::thread::scope(|scope| {
        let parser =
            thread.spawn_scoped(scope, parse).map_err(|error| format!("its parser cannot start: {error}"))?;
        parser.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}
