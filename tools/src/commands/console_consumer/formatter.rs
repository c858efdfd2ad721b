//! Kafka's and Confluent's message formatters, selected by class name.

use super::confluent::{self, SchemaDecoder};
use crate::cli::EarlyExit;
use crate::cli::numbers;
use decode::Part;
use decode::internal::{CoordinatorRecords, Family, Unreadable, remote_log};
use kafka_client::consumer::ConsumerRecord;
use kafka_client::failure::{ErrorKind, Exception};
use protocol::records::TimestampType;
use std::collections::BTreeMap;
use std::io::Write;

pub const DEFAULT: &str = "org.apache.kafka.tools.consumer.DefaultMessageFormatter";

pub enum Formatter {
    Default(Columns),
    Confluent(Columns, SchemaDecoder),
    /// `NoOpMessageFormatter`.
    Nothing,
    /// Prints coordinator records as JSON. A non-empty `types` restricts the record types.
    Coordinator {
        records: CoordinatorRecords,
        types: &'static [i16],
    },
    RemoteLog,
}

/// The columns of the default formatter.
pub struct Columns {
    has_timestamp: bool,
    has_partition: bool,
    has_offset: bool,
    has_epoch: bool,
    has_delivery: bool,
    has_headers: bool,
    has_key: bool,
    has_value: bool,
    key_separator: String,
    line_separator: String,
    headers_separator: String,
    null: String,
    key: Option<Deserializer>,
    value: Option<Deserializer>,
    headers: Option<Deserializer>,
}

impl Formatter {
    /// Looks up a built-in formatter by class name. Calls `unknown` for each deserializer that is not built
    /// in.
    pub fn named(
        class: &str,
        properties: &BTreeMap<String, String>,
        unknown: &mut dyn FnMut(&str),
    ) -> Option<Self> {
        let group = |types| Self::Coordinator { records: CoordinatorRecords::new(Family::Group), types };
        if let Some(own) = class.strip_prefix("org.apache.kafka.tools.consumer.") {
            return Some(match own {
                // `LoggingMessageFormatter` also logs each record, but at a level that is disabled.
                "DefaultMessageFormatter" | "LoggingMessageFormatter" => {
                    Self::Default(Columns::new(properties, unknown))
                }
                "NoOpMessageFormatter" => Self::Nothing,
                "OffsetsMessageFormatter" => group(&[0, 1]),
                "GroupMetadataMessageFormatter" => group(&[2]),
                "ShareGroupMessageFormatter" => group(&[10, 11, 12, 13, 14, 15]),
                "TransactionLogMessageFormatter" => {
                    Self::Coordinator { records: CoordinatorRecords::new(Family::Transaction), types: &[] }
                }
                "group.share.ShareGroupStateMessageFormatter" => {
                    Self::Coordinator { records: CoordinatorRecords::new(Family::Share), types: &[] }
                }
                _ => return None,
            });
        }
        let remote_log = "org.apache.kafka.server.log.remote.metadata.storage.serialization.RemoteLogMetadataSerde$\
                          RemoteLogMetadataFormatter";
        (class == remote_log).then_some(Self::RemoteLog)
    }

    pub fn confluent(
        format: decode::Format,
        mut properties: BTreeMap<String, String>,
        unknown: &mut dyn FnMut(&str),
    ) -> Result<Self, String> {
        let decoder = SchemaDecoder::new(format, &properties)?;
        properties.retain(|key, value| !confluent::is_own(key, value));
        Ok(Self::Confluent(Columns::new(&properties, unknown), decoder))
    }

    /// Writes a record of this partition.
    pub fn write(
        &self,
        topic: &str,
        partition: i32,
        record: &ConsumerRecord<'_>,
        out: &mut dyn Write,
    ) -> Result<(), EarlyExit> {
        match self {
            Self::Default(columns) => columns.write(partition, record, None, out)?,
            Self::Confluent(columns, decoder) => {
                // A record that is skipped must not leave half a line.
                let mut line = Vec::new();
                columns.write(partition, record, Some((decoder, topic)), &mut line)?;
                out.write_all(&line)?;
            }
            Self::Nothing => {}
            Self::Coordinator { records, types } => coordinator(records, types, record, out)?,
            Self::RemoteLog => {
                let value = remote_log::read(record.value.unwrap_or_default())
                    .map_err(|why| Exception::new(ErrorKind::Kafka, why.to_string()))?;
                writeln!(out, "partition: {}, offset: {}, value: {value}", partition, record.offset)?;
            }
        }
        Ok(())
    }
}

fn coordinator(
    records: &CoordinatorRecords,
    types: &[i16],
    record: &ConsumerRecord<'_>,
    out: &mut dyn Write,
) -> Result<(), EarlyExit> {
    let Some(key) = record.key else { return Ok(()) };
    let read = match records.read(key, record.value) {
        Ok(read) if !types.is_empty() && !types.contains(&read.type_id) => return Ok(()),
        Ok(read) => read,
        Err(Unreadable::UnknownType(_)) => return Ok(()),
        Err(Unreadable::Broken(why)) => {
            let text = format!("Could not read record at offset {} due to: {why}", record.offset);
            return Err(Exception::new(ErrorKind::Runtime, text).into());
        }
    };
    let value = read
        .value
        .map_or("null".to_owned(), |(version, data)| format!("{{\"version\":{version},\"data\":{data}}}"));
    let type_id = read.type_id;
    let key = read.key;
    writeln!(out, "{{\"key\":{{\"type\":{type_id},\"data\":{key}}},\"value\":{value}}}")?;
    Ok(())
}

fn time_name(kind: TimestampType) -> &'static str {
    match kind {
        TimestampType::CreateTime => "CreateTime",
        TimestampType::LogAppendTime => "LogAppendTime",
    }
}

impl Columns {
    fn new(properties: &BTreeMap<String, String>, unknown: &mut dyn FnMut(&str)) -> Self {
        let flags = [
            "print.timestamp",
            "print.partition",
            "print.offset",
            "print.epoch",
            "print.delivery",
            "print.headers",
            "print.key",
            "print.value",
        ];
        let texts = [
            "key.separator",
            "line.separator",
            "headers.separator",
            "null.literal",
            "key.deserializer",
            "value.deserializer",
            "headers.deserializer",
        ];
        crate::cli::given::warn_of_unused(properties, "formatter", &flags, &texts);
        let flag = |name: &str, default: bool| {
            properties.get(name).map_or(default, |value| value.trim().eq_ignore_ascii_case("true"))
        };
        let text =
            |name: &str, default: &str| properties.get(name).map_or(default, String::as_str).to_owned();
        let mut deserializer = |name: &str| {
            let class = properties.get(name)?;
            let known = Deserializer::of_class(class);
            if known.is_none() {
                unknown(class);
            }
            known
        };
        Self {
            has_timestamp: flag("print.timestamp", false),
            has_partition: flag("print.partition", false),
            has_offset: flag("print.offset", false),
            has_epoch: flag("print.epoch", false),
            has_delivery: flag("print.delivery", false),
            has_headers: flag("print.headers", false),
            has_key: flag("print.key", false),
            has_value: flag("print.value", true),
            key_separator: text("key.separator", "\t"),
            line_separator: text("line.separator", "\n"),
            headers_separator: text("headers.separator", ","),
            null: text("null.literal", "null"),
            key: deserializer("key.deserializer"),
            value: deserializer("value.deserializer"),
            headers: deserializer("headers.deserializer"),
        }
    }

    fn write(
        &self,
        partition: i32,
        record: &ConsumerRecord<'_>,
        decoder: Option<(&SchemaDecoder, &str)>,
        out: &mut dyn Write,
    ) -> Result<(), EarlyExit> {
        let mut is_first = true;
        // Writes the separator before every column but the first.
        let mut begin = |out: &mut dyn Write| {
            let separator = if std::mem::take(&mut is_first) { "" } else { &self.key_separator };
            out.write_all(separator.as_bytes())
        };
        if self.has_timestamp {
            begin(out)?;
            match record.timestamp_type {
                Some(kind) => write!(out, "{}:{}", time_name(kind), record.timestamp)?,
                None => out.write_all(b"NO_TIMESTAMP")?,
            }
        }
        if self.has_partition {
            begin(out)?;
            write!(out, "Partition:{partition}")?;
        }
        if self.has_offset {
            begin(out)?;
            write!(out, "Offset:{}", record.offset)?;
        }
        if self.has_delivery {
            begin(out)?;
            match record.delivery_count {
                Some(count) => write!(out, "Delivery:{count}")?,
                None => out.write_all(b"Delivery:NOT_PRESENT")?,
            }
        }
        if self.has_epoch {
            begin(out)?;
            // Kafka's tool drops the leader epoch before it calls the formatter.
            out.write_all(b"Epoch:NOT_PRESENT")?;
        }
        if self.has_headers {
            begin(out)?;
            let mut headers = record.headers.into_iter().flatten().peekable();
            if headers.peek().is_none() {
                out.write_all(b"NO_HEADERS")?;
            }
            while let Some(header) = headers.next() {
                write!(out, "{}:", String::from_utf8_lossy(header.key))?;
                self.text(self.headers, header.value, out)?;
                if headers.peek().is_some() {
                    out.write_all(self.headers_separator.as_bytes())?;
                }
            }
        }
        if self.has_key {
            begin(out)?;
            self.payload(decoder, Part::Key, record, out)?;
        }
        if self.has_value {
            begin(out)?;
            self.payload(decoder, Part::Value, record, out)?;
        }
        if !is_first {
            out.write_all(self.line_separator.as_bytes())?;
        }
        Ok(())
    }

    fn payload(
        &self,
        decoder: Option<(&SchemaDecoder, &str)>,
        part: Part,
        record: &ConsumerRecord<'_>,
        out: &mut dyn Write,
    ) -> Result<(), EarlyExit> {
        let (deserializer, bytes) = match part {
            Part::Key => (self.key, record.key),
            Part::Value => (self.value, record.value),
        };
        match (decoder, deserializer, bytes) {
            (Some((decoder, topic)), None, _) => {
                let header = part.schema_header(record.headers.into_iter().flatten());
                Ok(out.write_all(decoder.show(topic, part, header, bytes, &self.null)?.as_bytes())?)
            }
            (Some(_), Some(_), None) => self.text(None, None, out),
            _ => self.text(deserializer, bytes, out),
        }
    }

    /// As in Kafka, `null.literal` passes through the deserializer like any other bytes.
    fn text(
        &self,
        deserializer: Option<Deserializer>,
        bytes: Option<&[u8]>,
        out: &mut dyn Write,
    ) -> Result<(), EarlyExit> {
        let bytes = bytes.unwrap_or(self.null.as_bytes());
        match deserializer {
            None => out.write_all(bytes)?,
            Some(deserializer) => out.write_all(deserializer.show(bytes)?.as_bytes())?,
        }
        Ok(())
    }
}

/// Kafka's deserializers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deserializer {
    String,
    Short,
    Integer,
    Long,
    Float,
    Double,
    Boolean,
    Uuid,
    /// Prints printable ASCII unchanged, and other bytes as hex escapes.
    Bytes,
    /// Prints hexadecimal. Kafka prints the array's identity hash, which is of no use.
    ByteArray,
    ByteBuffer,
    Void,
}

impl Deserializer {
    fn of_class(class: &str) -> Option<Self> {
        Some(match class.strip_prefix("org.apache.kafka.common.serialization.")? {
            "StringDeserializer" => Self::String,
            "ShortDeserializer" => Self::Short,
            "IntegerDeserializer" => Self::Integer,
            "LongDeserializer" => Self::Long,
            "FloatDeserializer" => Self::Float,
            "DoubleDeserializer" => Self::Double,
            "BooleanDeserializer" => Self::Boolean,
            "UUIDDeserializer" => Self::Uuid,
            "BytesDeserializer" => Self::Bytes,
            "ByteArrayDeserializer" => Self::ByteArray,
            "ByteBufferDeserializer" => Self::ByteBuffer,
            "VoidDeserializer" => Self::Void,
            _ => return None,
        })
    }

    fn show(self, bytes: &[u8]) -> Result<String, Exception> {
        let wrong = |text: String| Exception::new(ErrorKind::Serialization, text);
        let size = |name: &str, size: usize| {
            wrong(format!("Size of data received by {name}Deserializer is not {size}"))
        };
        Ok(match self {
            Self::String => String::from_utf8_lossy(bytes).into_owned(),
            Self::Short => i16::from_be_bytes(bytes.try_into().map_err(|_| size("Short", 2))?).to_string(),
            Self::Integer => {
                i32::from_be_bytes(bytes.try_into().map_err(|_| size("Integer", 4))?).to_string()
            }
            Self::Long => i64::from_be_bytes(bytes.try_into().map_err(|_| size("Long", 8))?).to_string(),
            Self::Float => {
                numbers::float(f32::from_be_bytes(bytes.try_into().map_err(|_| size("Float", 4))?))
            }
            Self::Double => {
                numbers::double(f64::from_be_bytes(bytes.try_into().map_err(|_| size("Double", 8))?))
            }
            Self::Boolean => match bytes {
                [0] => "false".to_owned(),
                [1] => "true".to_owned(),
                [other] => {
                    return Err(wrong(format!("Unexpected byte received by BooleanDeserializer: {other}")));
                }
                _ => return Err(size("Boolean", 1)),
            },
            Self::Uuid => {
                let text = String::from_utf8_lossy(bytes);
                let parts: Vec<u64> =
                    text.split('-').filter_map(|part| u64::from_str_radix(part, 16).ok()).collect();
                let &[a, b, c, d, e] = parts.as_slice() else {
                    return Err(wrong("Error parsing data into UUID".to_owned()));
                };
                format!("{a:08x}-{b:04x}-{c:04x}-{d:04x}-{e:012x}")
            }
            Self::Bytes => {
                let shown = |&byte: &u8| match byte {
                    b' '..=b'~' if byte != b'\\' => char::from(byte).to_string(),
                    _ => format!("\\x{byte:02X}"),
                };
                bytes.iter().map(shown).collect()
            }
            Self::ByteArray => bytes.iter().map(|byte| format!("{byte:02x}")).collect(),
            Self::ByteBuffer => format!("java.nio.HeapByteBuffer[pos=0 lim={0} cap={0}]", bytes.len()),
            Self::Void => {
                return Err(Exception::argument("Data should be null for a VoidDeserializer."));
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(properties: &[(&str, &str)], record: &ConsumerRecord<'_>) -> String {
        let properties =
            properties.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
        let formatter = Formatter::named(DEFAULT, &properties, &mut |class| panic!("{class}")).unwrap();
        let mut out = Vec::new();
        formatter.write("t", 7, record, &mut out).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn default_formatter_prints_fields_in_kafkas_order() {
        let record = ConsumerRecord {
            delivery_count: None,
            offset: 5,
            timestamp: 9,
            timestamp_type: Some(TimestampType::CreateTime),
            key: None,
            value: Some(b"v"),
            headers: None,
        };
        assert_eq!(written(&[], &record), "v\n");
        let all = ["timestamp", "partition", "offset", "epoch", "headers", "key"]
            .map(|name| format!("print.{name}"));
        let mut all: Vec<(&str, &str)> = all.iter().map(|name| (name.as_str(), "true")).collect();
        let line = "CreateTime:9\tPartition:7\tOffset:5\tEpoch:NOT_PRESENT\tNO_HEADERS\tnull\tv\n";
        assert_eq!(written(&all, &record), line);
        all.extend([("print.value", "false"), ("key.separator", "|"), ("null.literal", "-")]);
        assert_eq!(
            written(&all, &record),
            "CreateTime:9|Partition:7|Offset:5|Epoch:NOT_PRESENT|NO_HEADERS|-\n"
        );
    }

    #[test]
    fn deserializer_output_matches_java() {
        let show =
            |kind: Deserializer, bytes: &[u8]| kind.show(bytes).map_err(|why| why.message().to_owned());
        assert_eq!(show(Deserializer::Integer, b"null"), Ok("1853189228".to_owned()));
        let short = "Size of data received by LongDeserializer is not 8";
        assert_eq!(show(Deserializer::Long, b"null"), Err(short.to_owned()));
        assert_eq!(show(Deserializer::Bytes, b"a\x01\\"), Ok("a\\x01\\x5C".to_owned()));
        assert_eq!(show(Deserializer::Double, &0.5f64.to_be_bytes()), Ok("0.5".to_owned()));
    }

    #[test]
    fn coordinator_formatters_print_only_their_record_types() {
        use protocol::group::group_metadata::GroupMetadataKey;
        use protocol::group::offset_commit::{OffsetCommitKey, OffsetCommitValue};
        use protocol::group::{Key, Value};
        let written = |formatter: &str, key: Key<'_>, value: Option<Value<'_>>| {
            let class = format!("org.apache.kafka.tools.consumer.{formatter}");
            let formatter = Formatter::named(&class, &BTreeMap::new(), &mut |_| {}).unwrap();
            let mut key_bytes = Vec::new();
            let mut out = Vec::new();
            key.encode_framed(&mut key_bytes).unwrap();
            let value = value.map(|value| {
                let mut bytes = Vec::new();
                value.encode_framed(&mut bytes, 3).unwrap();
                bytes
            });
            let record = ConsumerRecord {
                delivery_count: None,
                offset: 5,
                timestamp: 9,
                timestamp_type: Some(TimestampType::CreateTime),
                key: Some(&key_bytes),
                value: value.as_deref(),
                headers: None,
            };
            formatter.write("t", 0, &record, &mut out).unwrap();
            String::from_utf8(out).unwrap()
        };
        let offset = || Key::from(OffsetCommitKey { group: "g".into(), topic: "t".into(), partition: 1 });
        let value = OffsetCommitValue { offset: 7, commit_timestamp: 8, ..OffsetCommitValue::default() };
        assert_eq!(
            written("OffsetsMessageFormatter", offset(), Some(value.into())),
            "{\"key\":{\"type\":1,\"data\":{\"group\":\"g\",\"topic\":\"t\",\"partition\":1}},\"value\":{\"version\":3,\
             \"data\":{\"offset\":7,\"leaderEpoch\":-1,\"metadata\":\"\",\"commitTimestamp\":8}}}\n"
        );
        assert_eq!(written("GroupMetadataMessageFormatter", offset(), None), "");
        let group = || Key::from(GroupMetadataKey { group: "g".into() });
        assert_eq!(
            written("GroupMetadataMessageFormatter", group(), None),
            "{\"key\":{\"type\":2,\"data\":{\"group\":\"g\"}},\"value\":null}\n"
        );
        assert_eq!(written("OffsetsMessageFormatter", group(), None), "");
    }
}
