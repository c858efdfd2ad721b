//! What the node's log says about a change request.
//!
//! Invariant: only the listed fields of a body are logged, because others may hold a password or a record.
//! Of configs, only the names are logged.

use crate::api::lists::Empty;
use crate::api::maintenance::Maintenance;
use crate::api::records::{Moved, Produced};
use crate::api::topics::TopicCreated;
use crate::call::{Call, Failure};
use serde_json::Value;

const ACL_FIELDS: &[&str] = &[
    "permission",
    "operation",
    "operations",
    "resourceType",
    "patternType",
    "resourceName",
    "host",
    "replaces",
];

/// The first segment of a route, the field that names the resource, and the fields that say how it changes.
const FIELDS: &[(&str, &str, &[&str])] = &[
    ("topics", "name", &["partitions", "replicationFactor", "configs"]),
    ("records", "topic", &["partition", "from", "record", "records"]),
    ("groups", "group", &["configs", "rows"]),
    ("brokers", "broker", &[]),
    ("acls", "principal", ACL_FIELDS),
    ("users", "name", &["mechanism", "iterations"]),
    ("quotas", "entity", &["values"]),
];

/// The `target` and `detail` fields of the log message.
pub fn describe(call: &Call) -> (String, String) {
    let found = FIELDS.iter().find(|(route, ..)| call.path.first().is_some_and(|first| first == route));
    let Some((_, target, details)) = found else { return Default::default() };
    let field = |key: &str| Some(text(key, call.body.get(key)?));
    // Each value is truncated on its own, so that a long one hides no other.
    let details: Vec<String> =
        details.iter().filter_map(|key| Some(format!("{key}={:.500}", field(key)?))).collect();
    (field(target).unwrap_or_default(), details.join(" "))
}

/// What the log says of a change that has returned a response.
#[derive(Default)]
pub struct Outcome {
    /// The code of the failure at which the change stopped halfway.
    stopped_by: Option<String>,
    /// The dead letters that a move has written, which may be fewer than its request lists.
    moved: Option<Vec<String>>,
}

/// The response of a change.
pub trait Logged {
    fn outcome(&self) -> Outcome {
        Outcome::default()
    }
}

impl Logged for Empty {}
impl Logged for Maintenance {}
impl Logged for Produced {}
impl Logged for TopicCreated {}

impl Logged for Moved {
    fn outcome(&self) -> Outcome {
        Outcome {
            stopped_by: self.failure.as_ref().map(|it| it.code.clone()),
            moved: Some(self.moved.clone()),
        }
    }
}

/// The `result` field.
pub fn result<'a>(result: Result<&'a Outcome, &Failure>) -> &'a str {
    match result {
        Err(failure) => failure.kind.code(),
        Ok(outcome) => outcome.stopped_by.as_deref().unwrap_or("ok"),
    }
}

/// The end of `detail` for a move of dead letters.
pub fn moved(outcome: &Outcome) -> String {
    outcome.moved.as_ref().map_or_default(|moved| format!(" moved={}", moved.join(",")))
}

fn text(key: &str, value: &Value) -> String {
    let parts: Vec<String> = match value {
        _ if key == "configs" => value.as_object().into_iter().flat_map(|map| map.keys().cloned()).collect(),
        Value::Array(parts) if key == "entity" => {
            let name = |part: &Value| part["name"].as_str().unwrap_or("<default>").to_owned();
            parts.iter().map(|part| format!("{}:{}", text("", &part["type"]), name(part))).collect()
        }
        Value::Array(rows) if key == "rows" => rows.iter().map(offset_reset).collect(),
        Value::Array(items) => items.iter().map(|item| text("", item)).collect(),
        Value::Object(map) => map.iter().map(|(name, value)| format!("{name}:{}", text("", value))).collect(),
        Value::String(text) => return text.clone(),
        _ => return value.to_string(),
    };
    parts.join(",")
}

fn offset_reset(row: &Value) -> String {
    let [topic, partition, current, target] =
        ["topic", "partition", "current", "target"].map(|key| text("", &row[key]));
    format!("{topic}-{partition}:{current}->{target}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_that_stopped_halfway_is_not_logged_as_ok() {
        for (failure, expected) in [(Some(Failure::denied("no").into()), "denied"), (None, "ok")] {
            let response = Moved { moved: vec!["0:1".into()], failure, in_doubt: false };
            assert_eq!(result(Ok(&response.outcome())), expected);
        }
    }
}
