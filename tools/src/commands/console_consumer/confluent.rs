//! What Confluent's Avro, Protobuf and JSON Schema formatters add to the default one: keys and values are
//! decoded with their schemas from a registry.

use decode::{Format, Frame, Part, SchemaId, Style};
use kafka_client::failure::{ErrorKind, Exception};
use metadata::config::Props;
use schema_registry::{SchemaRegistry, config};
use std::time::Duration;

const PREFIX: &str = "schema.registry.";
const TIMEOUT: Duration = Duration::from_secs(30);
const PRINT_IDS: &str = "print.schema.ids";
const ID_SEPARATOR: &str = "schema.id.separator";
const PROTO_NAMES: &str = "preserve.json.field.name";
/// The credentials that are set are used, so these keys only have to name a supported source.
const SOURCES: [(&str, &[&str]); 2] = [
    ("basic.auth.credentials.source", &["URL", "USER_INFO"]),
    ("bearer.auth.credentials.source", &["STATIC_TOKEN"]),
];

pub struct SchemaDecoder {
    format: Format,
    /// With one of Confluent's, keys may have another format than values.
    has_key_deserializer: bool,
    registry: SchemaRegistry,
    style: Style,
    /// Set if schema ids are printed.
    id_separator: Option<String>,
}

pub fn format_of(class: &str) -> Option<Format> {
    Some(match class.strip_prefix("io.confluent.kafka.formatter.")? {
        "AvroMessageFormatter" => Format::Avro,
        "protobuf.ProtobufMessageFormatter" => Format::Protobuf,
        "json.JsonSchemaMessageFormatter" => Format::JsonSchema,
        _ => return None,
    })
}

/// Whether [`SchemaDecoder`] accounts for this property, so that the columns need not know it.
pub fn is_own(key: &str, value: &str) -> bool {
    let own = [config::URL, config::USER_INFO, config::TOKEN, PRINT_IDS, ID_SEPARATOR, PROTO_NAMES];
    let mut own = own.into_iter().chain(SOURCES.map(|it| it.0)).chain(config::HEADER_KEYS.map(|it| it.0));
    own.any(|name| name == key.trim_prefix(PREFIX))
        || key.starts_with("schema.registry.ssl.")
        || (matches!(key, "key.deserializer" | "value.deserializer")
            && value.starts_with("io.confluent.kafka.serializers."))
}

impl SchemaDecoder {
    pub fn new(format: Format, properties: &Props) -> Result<Self, String> {
        // Credentials may be given without the prefix.
        let get = |key: &str| {
            let short = key.strip_prefix(PREFIX).filter(|short| short.contains(".auth."));
            properties.get(key).or_else(|| properties.get(short?)).map(String::as_str)
        };
        for (key, supported) in SOURCES {
            if get(&format!("{PREFIX}{key}")).is_some_and(|source| !supported.contains(&source.trim())) {
                return Err(format!("{key} must be {}", supported.join(" or ")));
            }
        }
        let registry = SchemaRegistry::configure(PREFIX, &get)?;
        let is_set = |key| get(key).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
        Ok(Self {
            format,
            has_key_deserializer: properties.contains_key("key.deserializer"),
            registry: registry.ok_or("This formatter needs --formatter-property schema.registry.url=URL")?,
            style: Style::Standard { keeps_proto_names: is_set(PROTO_NAMES) },
            id_separator: is_set(PRINT_IDS).then(|| get(ID_SEPARATOR).unwrap_or("\t").to_owned()),
        })
    }

    /// The column of a key or a value.
    pub fn show(
        &self,
        topic: &str,
        part: Part,
        header: Option<&[u8]>,
        bytes: Option<&[u8]>,
        null: &str,
    ) -> Result<String, Exception> {
        let (mut text, id) = match bytes.map(|bytes| self.decode(topic, part, header, bytes)) {
            Some(Ok((json, id))) => (json, id.to_string()),
            Some(Err(message)) => return Err(Exception::new(ErrorKind::Serialization, message)),
            // Confluent applies `null.literal` to the id of a key, but not of a value.
            None => (null.to_owned(), if part == Part::Key { null } else { "null" }.to_owned()),
        };
        if let Some(separator) = &self.id_separator {
            text.extend([separator.as_str(), &id]);
        }
        Ok(text)
    }

    fn decode(
        &self,
        topic: &str,
        part: Part,
        header: Option<&[u8]>,
        bytes: &[u8],
    ) -> Result<(String, SchemaId), String> {
        let Frame { id, payload } = Frame::read(header, bytes).ok_or("Unknown magic byte!")?;
        let schema =
            self.registry.schema(id, &part.subject(topic), TIMEOUT).map_err(|error| error.to_string())?;
        let format = schema.format();
        if format != self.format && (part == Part::Value || !self.has_key_deserializer) {
            return Err(format!("Schema {id} needs the {format:?}MessageFormatter."));
        }
        let json = schema.decode(&payload, self.style);
        Ok((
            json.map_err(|cause| format!("Error deserializing {format:?} message for id {id}: {cause}"))?,
            id,
        ))
    }
}
