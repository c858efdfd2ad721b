//! The keys and values of an internal topic, each as JSON of its own.

use super::json::quoted;
use super::{CoordinatorRecord, CoordinatorRecords, Family, Unreadable, remote_log};

/// The JSON of a record can be tens of times its size.
const RECORD_SIZE_MAX: usize = 1 << 20;

pub enum InternalTopic {
    Coordinator(CoordinatorRecords),
    RemoteLog,
}

impl InternalTopic {
    pub fn named(topic: &str) -> Option<Self> {
        Some(Self::Coordinator(match topic {
            "__consumer_offsets" => CoordinatorRecords::new(Family::Group).with_consumer_protocol(),
            "__transaction_state" => CoordinatorRecords::new(Family::Transaction),
            "__share_group_state" => CoordinatorRecords::new(Family::Share),
            "__remote_log_metadata" => return Some(Self::RemoteLog),
            _ => return None,
        }))
    }

    /// `None` if the topic's keys have no schema.
    pub fn key(&self, key: &[u8]) -> Option<Result<String, String>> {
        let Self::Coordinator(records) = self else { return None };
        Some(read(records, key, None).map(|record| {
            let table =
                records.messages.iter().find(|it| it.key == Some(record.type_id) && it.name.ends_with("Key"));
            let name = table.map_or("", |table| table.name.trim_end_matches("Key"));
            format!("{{\"type\":\"{name}\",\"data\":{}}}", record.key)
        }))
    }

    pub fn value(&self, key: &[u8], value: &[u8]) -> Result<String, String> {
        if value.len() > RECORD_SIZE_MAX {
            return Err(format!("An internal record above {} MiB is not decoded.", RECORD_SIZE_MAX >> 20));
        }
        let Self::Coordinator(records) = self else { return Ok(quoted(&remote_log::read(value)?)) };
        let (version, data) = read(records, key, Some(value))?.value.unwrap_or_default();
        Ok(format!("{{\"version\":{version},\"data\":{data}}}"))
    }
}

fn read(records: &CoordinatorRecords, key: &[u8], value: Option<&[u8]>) -> Result<CoordinatorRecord, String> {
    records.read(key, value).map_err(|error| match error {
        Unreadable::UnknownType(id) => format!("The record has the unknown type {id}."),
        Unreadable::Broken(message) => message,
    })
}
