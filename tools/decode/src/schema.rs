//! A parsed schema of any format.

use crate::output::Output;
use crate::{Error, avro, json, protobuf};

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
    /// Protobuf's import path. It is never opened.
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
    Json,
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
            Format::JsonSchema => Ok(Parsed::Json),
        };
        // A parser's message quotes the schema.
        parsed.map(Self).map_err(|cause| format!("{cause:.300}").replace(char::is_control, " "))
    }

    #[must_use]
    pub fn format(&self) -> Format {
        match self.0 {
            Parsed::Avro(_) => Format::Avro,
            Parsed::Protobuf(_) => Format::Protobuf,
            Parsed::Json => Format::JsonSchema,
        }
    }

    /// An estimate of the schema's memory, which can be a hundred times its text.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        match &self.0 {
            Parsed::Avro(types) => types.size_bytes(),
            Parsed::Protobuf(file) => protobuf::size_bytes(file.descriptor.parent_pool()),
            Parsed::Json => 0,
        }
    }

    /// Decodes the bytes after the schema id into compact JSON.
    pub fn decode(&self, payload: &[u8], style: Style) -> Result<String, Error> {
        match &self.0 {
            Parsed::Avro(types) => Output::collect(payload, |out| avro::write(types, payload, style, out)),
            Parsed::Protobuf(file) => {
                Output::collect(payload, |out| protobuf::write(file, payload, style, out))
            }
            Parsed::Json => json::compact(payload),
        }
    }
}

/// Runs a recursive parser on a stack that fits its own limit on depth, whatever the caller's stack is.
pub(crate) fn with_stack<T: Send>(parse: impl FnOnce() -> Result<T, String> + Send) -> Result<T, String> {
    let thread = std::thread::Builder::new().name("schema-parser".into()).stack_size(10 << 20);
    std::thread::scope(|scope| {
        let parser =
            thread.spawn_scoped(scope, parse).map_err(|error| format!("its parser cannot start: {error}"))?;
        parser.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}
