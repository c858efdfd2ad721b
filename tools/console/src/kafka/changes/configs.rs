//! Sets and deletes the config overrides of a topic or a group.

use super::{optional, wait_until};
use crate::call::Failure;
use crate::kafka::context::{Context, check_name};
use kafka_client::admin::configs::{Op, Resource};
use protocol::enums::ConfigSource;
use serde_json::Value;

const OVERRIDES: [i8; 2] = [ConfigSource::TopicConfig.code(), ConfigSource::GroupConfig.code()];

/// A value of `None` deletes the override.
pub fn parse(body: &Value) -> Result<Vec<(&str, Option<&str>)>, Failure> {
    let mut configs = Vec::new();
    for (key, value) in optional(body, "configs", "an object", Value::as_object)?.into_iter().flatten() {
        if !value.is_string() && !value.is_null() {
            return Err(Failure::invalid(format!("The value of {key:.300} must be a string.")));
        }
        check_name("name of a config", key)?;
        check_name("value of a config", value.as_str().unwrap_or_default())?;
        configs.push((key.as_str(), value.as_str()));
    }
    Ok(configs)
}

pub fn alter(
    context: &mut Context<'_>,
    resource: Resource,
    name: &str,
    configs: &[(&str, Option<&str>)],
) -> Result<(), Failure> {
    let change = |&(key, value): &(&str, Option<&str>)| {
        (key.to_owned(), if value.is_some() { Op::Set } else { Op::Delete }, value.map(str::to_owned))
    };
    let overrides = |context: &mut Context<'_>| -> Result<_, Failure> {
        let mut entries = context.cluster().describe_configs(resource, name, false)?;
        entries.retain(|entry| OVERRIDES.contains(&entry.source));
        Ok(entries)
    };
    let before = overrides(context).ok();
    context.cluster().alter_configs(resource, name, &configs.iter().map(change).collect::<Vec<_>>())?;
    wait_until(|| {
        let now = overrides(context)?;
        let value =
            |key: &str| now.iter().find(|entry| entry.name == key).and_then(|entry| entry.value.as_deref());
        // The broker may normalize a value, so any change of the configs also ends the wait.
        Ok(configs.iter().all(|(key, wanted)| value(key) == *wanted) || before.as_ref() != Some(&now))
    });
    Ok(())
}
