//! Kafka's built-in decoders for record keys and values.

use decode::internal::{CoordinatorRecords, Family, MetadataRecords, Unreadable, remote_log};
use kafka_client::failure::{ErrorKind, Exception};

pub enum Decoder {
    Classes { key: Class, value: Class },
    Coordinator(CoordinatorRecords),
    Metadata(MetadataRecords),
    RemoteLog,
}

/// The printed key and value. `None` is omitted.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct DecodedRecord {
    pub key: Option<String>,
    pub value: Option<String>,
}

/// The decoders of `org.apache.kafka.tools.api`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Class {
    String,
    Integer,
    Long,
    /// Prints hexadecimal. Kafka prints the array's identity hash.
    Default,
}

impl Class {
    /// Looks up a decoder by its fully qualified class name.
    pub fn named(name: &str) -> Result<Self, Exception> {
        let own = name.strip_prefix("org.apache.kafka.tools.api.").unwrap_or_default();
        Ok(match own {
            "StringDecoder" => Self::String,
            "IntegerDecoder" => Self::Integer,
            "LongDecoder" => Self::Long,
            "DefaultDecoder" => Self::Default,
            _ => {
                let cause = Exception::new(ErrorKind::ClassNotFound, name);
                let outer = Exception::new(ErrorKind::Runtime, "Failed to load decoder class");
                return Err(Exception { cause: Some(Box::new(cause)), ..outer });
            }
        })
    }

    fn show(self, bytes: &[u8]) -> Result<String, Exception> {
        let short = || super::exception_without_message(ErrorKind::BufferUnderflow);
        Ok(match self {
            Self::String => String::from_utf8_lossy(bytes).into_owned(),
            Self::Integer => i32::from_be_bytes(*bytes.first_chunk().ok_or_else(short)?).to_string(),
            Self::Long => i64::from_be_bytes(*bytes.first_chunk().ok_or_else(short)?).to_string(),
            Self::Default => bytes.iter().map(|byte| format!("{byte:02x}")).collect(),
        })
    }
}

impl Decoder {
    pub fn of_group() -> Self {
        Self::Coordinator(CoordinatorRecords::new(Family::Group).with_consumer_protocol())
    }

    /// Shows the record at `offset`.
    pub fn show(
        &self,
        offset: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
    ) -> Result<DecodedRecord, Exception> {
        Ok(match self {
            Self::Classes { key: of_key, value: of_value } => DecodedRecord {
                key: key.map(|key| of_key.show(key)).transpose()?,
                value: value.map(|value| of_value.show(value)).transpose()?,
            },
            Self::Coordinator(records) => {
                let Some(key) = key else {
                    let text = format!(
                        "Failed to decode message at offset {offset} using the specified decoder (message had a \
                         missing key)"
                    );
                    return Err(Exception::new(ErrorKind::Runtime, text));
                };
                coordinator(records, offset, key, value)
            }
            Self::Metadata(records) => {
                let shown = records.read(value.unwrap_or_default());
                let shown = shown.unwrap_or_else(|why| format!("Error at {offset}, skipping. {why}"));
                DecodedRecord { key: None, value: Some(shown) }
            }
            Self::RemoteLog => {
                let shown = remote_log::read(value.unwrap_or_default());
                let shown = shown.unwrap_or_else(|why| format!("Error at offset {offset}, skipping. {why}"));
                DecodedRecord { key: None, value: Some(shown) }
            }
        })
    }
}

fn coordinator(records: &CoordinatorRecords, offset: i64, key: &[u8], value: Option<&[u8]>) -> DecodedRecord {
    match records.read(key, value) {
        Ok(record) => DecodedRecord {
            key: Some(format!("{{\"type\":\"{}\",\"data\":{}}}", record.type_id, record.key)),
            value: Some(record.value.map_or("<DELETE>".to_string(), |(version, data)| {
                format!("{{\"version\":\"{version}\",\"data\":{data}}}")
            })),
        },
        Err(Unreadable::UnknownType(id)) => DecodedRecord {
            key: Some(format!("Unknown record type {id} at offset {offset}, skipping.")),
            value: None,
        },
        Err(Unreadable::Broken(why)) => {
            DecodedRecord { key: Some(format!("Error at offset {offset}, skipping. {why}")), value: None }
        }
    }
}
