//! The schemas of a topic's keys and values.

use serde::Serialize;

#[cfg(test)]
#[derive(ts_rs::TS)]
pub struct SchemasQuery {
    pub topic: String,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct TopicSchemas {
    pub key: PartSchemas,
    pub value: PartSchemas,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct PartSchemas {
    /// Those of the newest records, and then the latest version of the subject.
    pub schemas: Vec<SchemaRow>,
    /// Why `utf8` is rejected unless it names a schema.
    pub obstacle: Option<String>,
    /// Neither the records nor a registry tell whether there is a schema. `utf8` is written as text.
    pub warning: Option<String>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct SchemaRow {
    /// A number or a GUID.
    pub id: String,
    pub format: DecodedFormat,
    #[serde(rename = "type")]
    pub kind: Option<String>,
}

/// The first three come from a schema, and `internal` from the format of one of Kafka's own topics. The
/// others are guesses.
#[derive(Clone, Copy, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[cfg_attr(
    test,
    ts(
        type = r#""avro" | "protobuf" | "json-schema" | "internal" | "json" | "protobuf-fields" | "int32" | "int64" | "uuid""#
    )
)]
pub struct DecodedFormat(&'static str);

impl From<decode::Encoding> for DecodedFormat {
    fn from(encoding: decode::Encoding) -> Self {
        Self(encoding.name())
    }
}
