//! The value that a config of a topic or group takes once its override is removed.

use super::context::{Context, check_name};
use crate::api::topics::InheritedConfig;
use crate::call::{Call, Failure};
use kafka_client::admin::configs::{Entry, Resource};
use metadata::config::key::DefaultValue;
use metadata::config::keys;

pub fn get(call: &Call, context: &mut Context<'_>) -> Result<InheritedConfig, Failure> {
    let key = call.required("name")?;
    let (resource, name, table, broker_key) = match call.param("group") {
        Some(group) => (Resource::Group, group, &keys::GROUP, keys::group_synonym(key)),
        None => (Resource::Topic, call.required("topic")?, &keys::TOPIC, keys::topic_synonym(key)),
    };
    check_name("name", name)?;
    let entries = context.cluster().describe_configs(resource, name, true)?;
    let mut synonyms = entries.iter().filter(|entry| entry.name == key).flat_map(|entry| &entry.synonyms);
    let listed = synonyms.find(|(name, ..)| Some(name.as_str()) == broker_key);
    let value = match (listed, broker_key, table.get(key).map(|key| key.default)) {
        (Some((name, value, _)), ..) => value.as_deref().and_then(|value| converted(name, value)),
        // DescribeConfigs lists no synonym for a default in another unit, such as `log.retention.hours`.
        (None, Some(broker_key), _) => {
            let home = context.access.user.home.node_id.to_string();
            let entries = context.cluster().describe_configs(Resource::Broker, &home, false);
            entries.ok().and_then(|entries| of_broker(&entries, broker_key))
        }
        (None, None, Some(DefaultValue::Text(preset))) => Some(preset.to_string()),
        _ => None,
    };
    Ok(InheritedConfig { value })
}

fn of_broker(entries: &[Entry], key: &str) -> Option<String> {
    keys::broker_synonyms(key)
        .into_iter()
        .find_map(|name| converted(name, entries.iter().find(|entry| entry.name == name)?.value.as_deref()?))
}

/// The value of a broker's config, as a topic or group takes it.
fn converted(broker_key: &str, value: &str) -> Option<String> {
    let unit_ms = match broker_key.rsplit('.').next()? {
        "hours" => 3_600_000,
        "minutes" => 60_000,
        // A group's default assignor is the first in the broker's list.
        "assignors" => return value.split(',').next().map(|first| first.trim().to_owned()),
        _ => return Some(value.to_owned()),
    };
    Some(value.trim().parse::<i64>().ok()?.saturating_mul(unit_ms).max(-1).to_string())
}
