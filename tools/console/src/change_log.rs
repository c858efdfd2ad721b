//! What the node's log says about a change request.
//!
//! Invariant: only the listed fields of a body are logged, because others may hold a password or a record.
//! Of configs, only the names are logged.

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

/// The `result` field. A change that stops halfway may report that in its response, as `failure`.
pub fn result(result: &Result<Value, Failure>) -> &str {
    match result {
        Err(failure) => failure.kind.code(),
        Ok(response) => response["failure"]["code"].as_str().unwrap_or("ok"),
    }
}

/// The end of `detail` for a move of dead letters, which may have written fewer than its request lists.
pub fn moved(result: &Result<Value, Failure>) -> String {
    let Ok(response) = result else { return String::new() };
    response.get("moved").map_or_default(|moved| format!(" moved={}", text("", moved)))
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
    use serde_json::json;

    #[test]
    fn a_change_that_stopped_halfway_is_not_logged_as_ok() {
        for (failure, expected) in [(Failure::denied("no").to_json(), "denied"), (Value::Null, "ok")] {
            assert_eq!(result(&Ok(json!({"moved": ["0:1"], "failure": failure}))), expected);
        }
    }
}
