//! Reads a dead letter's origin from its headers, and restores the record that failed. It does no I/O.
//!
//! Any producer can write these headers, so the origin is only a proposal that the user must confirm.

use crate::call::{Failure, Kind};
use crate::kafka::page::known;
use crate::kafka::records::whole::{Position, WholeRecord};

/// The headers of one writer of dead letters.
struct Convention {
    writer: Writer,
    /// Followed by `topic`, `partition` and `offset`.
    prefix: &'static str,
    /// The prefixes of the other headers that the writer adds.
    added: &'static [&'static str],
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Writer {
    /// KIP-1191. It copies the record only on request, and Kafka 4.4.0 never its headers.
    ShareGroup,
    /// KIP-298.
    Connect,
    /// KIP-1034.
    Streams,
    /// Its numbers are big-endian, and each retry topic may append another origin.
    Spring,
}

const SPRING_ADDED: &[&str] =
    &["kafka_dlt-", "kafka_original-", "kafka_exception-", "kafka_key-exception-", "retry_topic-"];
static CONVENTIONS: [Convention; 6] = [
    Convention { writer: Writer::ShareGroup, prefix: "__dlq.errors.", added: &[] },
    Convention { writer: Writer::Connect, prefix: "__connect.errors.", added: &[] },
    Convention { writer: Writer::Streams, prefix: "__streams.errors.", added: &[] },
    Convention { writer: Writer::Spring, prefix: "kafka_dlt-original-", added: SPRING_ADDED },
    Convention { writer: Writer::Spring, prefix: "kafka_original-", added: SPRING_ADDED },
    Convention { writer: Writer::Spring, prefix: "x-original-", added: &["x-exception-"] },
];
const TOPIC_NAME_SIZE_MAX: usize = 249;

const LACKS_HEADERS: &str = "The original record is no longer readable, so its headers are not restored.";
const IS_NEWER: &str =
    "The original record is newer than its dead letter. If the topic was recreated, it is another record.";

pub struct DeadLetter {
    pub topic: String,
    pub partition: Option<i32>,
    offset: Option<i64>,
    writer: Writer,
    /// Without what the writer added.
    record: WholeRecord,
}

pub struct Restored {
    pub record: WholeRecord,
    pub warning: Option<&'static str>,
}

/// Whether a header of this name holds a dead letter's original topic.
pub fn names_origin(header: &[u8]) -> bool {
    CONVENTIONS.iter().any(|convention| convention.is_named(header, "topic"))
}

impl DeadLetter {
    pub fn parse(mut record: WholeRecord) -> Result<Self, Failure> {
        let no_origin = || Failure::invalid("No header names the record's original topic.");
        // A record that failed in several systems goes back to the last one.
        let convention =
            record.headers.iter().rev().find_map(|(name, _)| {
                CONVENTIONS.iter().find(|convention| convention.is_named(name, "topic"))
            });
        let convention = convention.ok_or_else(no_origin)?;
        let topic =
            convention.text(&record, "topic").filter(|it| (1..=TOPIC_NAME_SIZE_MAX).contains(&it.len()));
        let topic = topic.ok_or_else(no_origin)?.to_owned();
        let partition = convention.number(&record, "partition").and_then(|it| i32::try_from(it).ok());
        let offset = convention.number(&record, "offset");
        // In a compacted topic, the broker fills in a missing key, and then also a missing value.
        let parts =
            ["group", "topic", "partition", "offset"].map(|it| convention.text(&record, it).unwrap_or(""));
        if convention.writer == Writer::ShareGroup && record.key == Some(parts.join(":").into_bytes()) {
            record.key = None;
            record.value.take_if(|value| value.is_empty());
        }
        record.headers.retain(|(name, _)| !convention.adds(name));
        Ok(Self { topic, partition, offset, writer: convention.writer, record })
    }

    /// Calls `read` for the original record if the letter may be an incomplete copy.
    pub fn restore(
        self,
        read: impl FnOnce(&Position) -> Result<WholeRecord, Failure>,
    ) -> Result<Restored, Failure> {
        let Self { topic, partition, offset, writer, record } = self;
        let has_body = record.key.is_some() || record.value.is_some();
        if matches!(writer, Writer::Connect | Writer::Spring) || (has_body && !record.headers.is_empty()) {
            return Ok(Restored { record, warning: None });
        }
        let original = match partition.zip(offset) {
            Some((partition, offset)) => read(&Position { topic, topic_id: None, partition, offset }),
            None => Err(Failure::invalid("Its headers name no partition and offset.")),
        };
        match original {
            Ok(original) if !has_body => {
                let warning = (original.timestamp > record.timestamp).then_some(IS_NEWER);
                Ok(Restored { record: original, warning })
            }
            Ok(original) if original.key == record.key && original.value == record.value => {
                Ok(Restored { record: original, warning: None })
            }
            Err(failure) if !has_body => {
                let message = format!("The dead letter has no copy of its record. {}", failure.message);
                Err(Failure { message, ..failure })
            }
            // A later attempt can restore the headers.
            Err(failure) if !matches!(failure.kind, Kind::NotFound | Kind::Denied | Kind::Invalid) => {
                Err(failure)
            }
            _ => Ok(Restored { record, warning: Some(LACKS_HEADERS) }),
        }
    }
}

impl Convention {
    fn is_named(&self, name: &[u8], field: &str) -> bool {
        name.strip_prefix(self.prefix.as_bytes()) == Some(field.as_bytes())
    }

    fn adds(&self, name: &[u8]) -> bool {
        self.added.iter().chain([&self.prefix]).any(|prefix| name.starts_with(prefix.as_bytes()))
    }

    fn value<'a>(&self, record: &'a WholeRecord, field: &str) -> Option<&'a [u8]> {
        let mut headers = record.headers.iter().filter(|(name, _)| self.is_named(name, field));
        let (_, value) = if self.writer == Writer::Spring { headers.next() } else { headers.next_back() }?;
        value.as_deref()
    }

    fn text<'a>(&self, record: &'a WholeRecord, field: &str) -> Option<&'a str> {
        std::str::from_utf8(self.value(record, field)?).ok()
    }

    fn number(&self, record: &WholeRecord, field: &str) -> Option<i64> {
        let bytes = self.value(record, field)?;
        known(match (self.writer, bytes.len()) {
            (Writer::Spring, 4) => i32::from_be_bytes(*bytes.first_chunk()?).into(),
            (Writer::Spring, 8) => i64::from_be_bytes(*bytes.first_chunk()?),
            _ => self.text(record, field)?.parse().ok()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::compress::Codec;

    const SHARE: &str =
        "__dlq.errors.topic=t __dlq.errors.partition=1 __dlq.errors.offset=7 __dlq.errors.group=g";

    fn record(key: Option<&str>, value: Option<&str>, headers: &str) -> WholeRecord {
        let headers = headers.split(' ').filter_map(|header| header.split_once('='));
        let headers = headers.map(|(name, value)| (name.into(), Some(value.into()))).collect();
        WholeRecord {
            timestamp: 1,
            key: key.map(Vec::from),
            value: value.map(Vec::from),
            headers,
            codec: Codec::None,
        }
    }

    fn restore(
        key: Option<&str>,
        value: Option<&str>,
        original: Result<&WholeRecord, Kind>,
    ) -> Result<(WholeRecord, Option<&'static str>), Kind> {
        let restored = DeadLetter::parse(record(key, value, SHARE)).unwrap().restore(|at| {
            assert_eq!(at.to_string(), "offset 7 of t-1");
            original.cloned().map_err(|kind| Failure::new(kind, ""))
        });
        restored.map(|it| (it.record, it.warning)).map_err(|failure| failure.kind)
    }

    #[test]
    fn a_dead_letter_without_a_body_needs_its_original() {
        let original = record(Some("k"), Some("v"), "trace=1");
        let newer = WholeRecord { timestamp: 2, ..original.clone() };
        for (key, value) in [(None, None), (Some("g:t:1:7"), Some(""))] {
            assert_eq!(restore(key, value, Ok(&original)), Ok((original.clone(), None)));
            assert_eq!(restore(key, value, Ok(&newer)), Ok((newer.clone(), Some(IS_NEWER))));
            assert_eq!(restore(key, value, Err(Kind::NotFound)), Err(Kind::NotFound));
        }
    }

    #[test]
    fn a_copied_dead_letter_takes_headers_only_from_an_equal_original() {
        let equal = record(None, Some("v"), "trace=1");
        let other = record(None, Some("w"), "trace=2");
        let copy = Ok((record(None, Some("v"), ""), Some(LACKS_HEADERS)));
        for key in [None, Some("g:t:1:7")] {
            assert_eq!(restore(key, Some("v"), Ok(&equal)), Ok((equal.clone(), None)));
            assert_eq!(restore(key, Some("v"), Ok(&other)), copy);
            assert_eq!(restore(key, Some("v"), Err(Kind::Denied)), copy);
            assert_eq!(restore(key, Some("v"), Err(Kind::Unavailable)), Err(Kind::Unavailable));
        }
    }

    #[test]
    fn repeated_origin_headers_name_one_topic() {
        let topic = |headers| DeadLetter::parse(record(None, None, headers)).ok().map(|it| it.topic);
        assert_eq!(topic("kafka_original-topic=a kafka_original-topic=a-retry").as_deref(), Some("a"));
        assert_eq!(topic("__connect.errors.topic=a __connect.errors.topic=b").as_deref(), Some("b"));
        assert_eq!(topic("__connect.errors.topic=a x-original-topic=b").as_deref(), Some("b"));
        assert_eq!(topic("__connect.errors.topic="), None);
    }
}
