//! Formats Kafka's internal records: coordinator, cluster metadata and control records.
//!
//! `json` converts a body by its schema, and `tables` embeds the schemas. This file decodes the framing:
//! record types and versions.

pub mod json;
pub mod remote_log;
mod tables;
pub(crate) mod topic;

pub use tables::Family;

use json::{Meaning, Special};
use protocol::{DecodeError, Reader};
use protocol_codegen::names;
use protocol_codegen::schema::Message;

/// The states of a transaction, by number.
const TRANSACTION_STATES: [&str; 8] = [
    "Empty",
    "Ongoing",
    "PrepareCommit",
    "PrepareAbort",
    "CompleteCommit",
    "CompleteAbort",
    "Dead",
    "PrepareEpochFence",
];

/// Reads the records of one coordinator's topic.
pub struct CoordinatorRecords {
    messages: Vec<Message>,
    specials: Vec<Special>,
}

/// One record of a coordinator: its type, and key and value as JSON, the value with its version. A tombstone
/// has no value.
#[derive(Debug, PartialEq, Eq)]
pub struct CoordinatorRecord {
    pub type_id: i16,
    pub key: String,
    pub value: Option<(i16, String)>,
}

/// Why a record cannot be shown.
#[derive(Debug, PartialEq, Eq)]
pub enum Unreadable {
    UnknownType(i16),
    /// The reason, with Kafka's message where it is known.
    Broken(String),
}

impl CoordinatorRecords {
    #[must_use]
    pub fn new(family: Family) -> Self {
        let states = Special { field: "TransactionStatus", meaning: Meaning::Name(&TRANSACTION_STATES) };
        let specials = if family == Family::Transaction { vec![states] } else { Vec::new() };
        Self { messages: family.messages(), specials }
    }

    /// Also decodes the subscriptions and assignments of classic groups with the protocol type `consumer`.
    #[must_use]
    pub fn with_consumer_protocol(mut self) -> Self {
        let table = |name| Meaning::Message(tables::message(Family::Client, name));
        self.specials = vec![
            Special { field: "subscription", meaning: table("ConsumerProtocolSubscription") },
            Special { field: "assignment", meaning: table("ConsumerProtocolAssignment") },
        ];
        self
    }

    pub fn read(&self, key: &[u8], value: Option<&[u8]>) -> Result<CoordinatorRecord, Unreadable> {
        let of_kind = |kind: &str, type_id| {
            let found = self.messages.iter().find(|m| m.kind == kind && m.key == Some(type_id));
            found.ok_or(Unreadable::UnknownType(type_id))
        };
        let broken = |version: i16, part: &str, why| {
            let why = reason(why, version);
            let text =
                format!("Could not read record with version {version} from {part}'s buffer due to: {why}.");
            Unreadable::Broken(text)
        };
        let no_version =
            |part: &str| Unreadable::Broken(format!("Could not read version from {part}'s buffer."));

        let mut reader = Reader::new(key);
        let type_id = reader.i16().map_err(|_| no_version("key"))?;
        let table = of_kind("coordinator-key", type_id)?;
        let key = json::body(table, 0, &mut reader, &[]).map_err(|why| broken(0, "key", why))?;
        let Some(value) = value else { return Ok(CoordinatorRecord { type_id, key, value: None }) };

        let table = of_kind("coordinator-value", type_id)?;
        let mut reader = Reader::new(value);
        let version = reader.i16().map_err(|_| no_version("value"))?;
        let is_of_consumers = table.name == "GroupMetadataValue" && {
            // The protocol's type comes first.
            let mut reader = reader;
            reader.str(table.flexible.contains(version)).is_ok_and(|text| text.0 == b"consumer")
        };
        // Member metadata of other protocol types stays opaque.
        let is_plain = table.name == "GroupMetadataValue" && !is_of_consumers;
        let specials = if is_plain { &[] } else { &self.specials[..] };
        let value =
            json::body(table, version, &mut reader, specials).map_err(|why| broken(version, "value", why))?;
        Ok(CoordinatorRecord { type_id, key, value: Some((version, value)) })
    }
}

/// Reads the records of the cluster's metadata.
pub struct MetadataRecords {
    messages: Vec<Message>,
}

impl Default for MetadataRecords {
    fn default() -> Self {
        Self { messages: Family::Metadata.messages() }
    }
}

impl MetadataRecords {
    /// A record as JSON: its type, its version and its body.
    pub fn read(&self, value: &[u8]) -> Result<String, String> {
        let mut reader = Reader::new(value);
        let (type_id, version) = frame(&mut reader)?;
        let table = self.messages.iter().find(|message| message.key == Some(type_id)).ok_or_else(|| {
            let exception = "org.apache.kafka.common.errors.UnsupportedVersionException";
            format!("{exception}: Unknown metadata id {type_id}")
        })?;
        let body = json::body(table, version, &mut reader, &[])
            .map_err(|_| format!("Failed to deserialize record with type {type_id}"))?;
        if reader.remaining() > 0 {
            return Err(format!("Found {} byte(s) of garbage after {type_id}", reader.remaining()));
        }
        let name = names::snake(&table.name).to_ascii_uppercase();
        Ok(format!("{{\"type\":\"{name}\",\"version\":{version},\"data\":{body}}}"))
    }
}

/// Reads the record type and version that precede the body.
fn frame(reader: &mut Reader<'_>) -> Result<(i16, i16), String> {
    let short = |reader: &mut Reader<'_>, what: &str| {
        let number = reader.uvarint().map_err(|_| format!("Error while reading {what}"))?;
        i16::try_from(number).map_err(|_| format!("Value for {what} was too large."))
    };
    match short(reader, "frame version")? {
        1 => Ok((short(reader, "type")?, short(reader, "version")?)),
        0 => Err("Could not deserialize metadata record with frame version 0. Note that upgrades from the preview release of KRaft \
                  in 2.8 to newer versions are not supported."
            .to_string()),
        other => Err(format!(
            "Could not deserialize metadata record due to unknown frame version {other}(only frame version 1 is supported)"
        )),
    }
}

/// Reads the bodies of control records whose first field repeats their version.
pub struct ControlRecords {
    messages: Vec<Message>,
}

impl Default for ControlRecords {
    fn default() -> Self {
        Self { messages: Family::Client.messages() }
    }
}

impl ControlRecords {
    /// The body of the message of this name, as JSON.
    pub fn read(&self, name: &str, value: &[u8]) -> Result<String, DecodeError> {
        let table = self.messages.iter().find(|message| message.name == name);
        let version = Reader::new(value).i16()?;
        json::body(table.expect("a control record has a table"), version, &mut Reader::new(value), &[])
    }
}

/// The message for a decode error. It matches Kafka's generated readers where they all use the same text.
fn reason(why: DecodeError, version: i16) -> String {
    match why {
        DecodeError::UnsupportedVersion(_) => format!("Can't read version {version} of this record"),
        // Java's `BufferUnderflowException` has no message.
        DecodeError::UnexpectedEnd => "null".to_string(),
        other => other.to_string(),
    }
}
