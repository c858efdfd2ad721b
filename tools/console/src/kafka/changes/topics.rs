//! Creates, configures and deletes a topic.

use super::{confirm, integer, name, optional};
use crate::call::{Call, Failure, Kind};
use crate::kafka::context::{Context, check_name, is_internal};
use kafka_client::admin::configs::{Op, Resource};
use protocol::client::create_partitions::CreatePartitionsTopic;
use protocol::client::create_topics::{CreatableTopic, CreatableTopicConfig};
use protocol::enums::ConfigSource;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

pub fn create(call: &Call, context: &mut Context<'_>) -> Result<Value, Failure> {
    let name = name(&call.body, "name")?;
    // Topic names that differ only in `.` and `_` collide, so such a twin would block the internal topic.
    if is_internal(&name.replace('.', "_")) {
        return Err(Failure::invalid(format!(
            "{name} is reserved for an internal topic, which the brokers create."
        )));
    }
    let configs = configs(&call.body)?.into_iter().filter_map(|(name, value)| {
        Some(CreatableTopicConfig { name: name.into(), value: Some(value?.into()) })
    });
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: integer(&call.body, "partitions", 1, i32::MAX)?.unwrap_or(-1),
        replication_factor: integer(&call.body, "replicationFactor", 1, i16::MAX)?.unwrap_or(-1),
        assignments: Vec::new(),
        configs: configs.collect(),
    };
    kafka_client::admin::topics::create_topic(context.cluster(), topic)??;
    let mut partitions = Vec::new();
    wait_until(|| {
        partitions = context.topic(name)?.partitions;
        Ok(true)
    });
    let factor = partitions.first().map(|partition| partition.replicas.len());
    Ok(json!({"name": name, "partitions": factor.map(|_| partitions.len()), "replicationFactor": factor}))
}

pub fn configure(call: &Call, context: &mut Context<'_>) -> Result<Value, Failure> {
    let (name, configs) = (name(&call.body, "name")?, configs(&call.body)?);
    let topic = context.topic(name)?;
    let current = topic.partitions.len();
    let count = integer(&call.body, "partitions", 1, i32::MAX)?.filter(|count| *count as usize != current);
    if count.is_some_and(|count| (count as usize) < current) {
        return Err(Failure::invalid(format!("The topic has {current} partitions, and cannot have fewer.")));
    }
    if count.is_some() && topic.is_internal {
        return Err(Failure::invalid(format!(
            "{name} is an internal topic. More partitions would separate its keys from their state."
        )));
    }
    if let Some((key, _)) = configs.iter().find(|(key, _)| topic.is_internal && can_delete_records(key)) {
        return Err(Failure::invalid(format!(
            "{name} is an internal topic. A change of {key:.300} could delete the brokers' state."
        )));
    }
    if count.is_some() || configs.iter().any(|(key, _)| can_delete_records(key)) {
        confirm(&call.body, "topic's name", name)?;
    }
    if !configs.is_empty() {
        let change = |&(key, value): &(&str, Option<&str>)| {
            (key.to_owned(), if value.is_some() { Op::Set } else { Op::Delete }, value.map(str::to_owned))
        };
        let overrides = |context: &mut Context<'_>| -> Result<_, Failure> {
            let mut entries = context.cluster().describe_configs(Resource::Topic, name, false)?;
            entries.retain(|entry| entry.source == ConfigSource::TopicConfig.code());
            Ok(entries)
        };
        let before = overrides(context).ok();
        context.cluster().alter_configs(
            Resource::Topic,
            name,
            &configs.iter().map(change).collect::<Vec<_>>(),
        )?;
        wait_until(|| {
            let now = overrides(context)?;
            let value = |key: &str| {
                now.iter().find(|entry| entry.name == key).and_then(|entry| entry.value.as_deref())
            };
            // The broker may normalize a value, so any change of the configs also ends the wait.
            Ok(configs.iter().all(|(key, wanted)| value(key) == *wanted) || before.as_ref() != Some(&now))
        });
    }
    if let Some(count) = count {
        let topic = CreatePartitionsTopic { name: name.into(), count, assignments: None };
        kafka_client::admin::topics::add_partitions(context.cluster(), vec![topic]).map_err(|exception| {
            let mut failure = Failure::from(exception);
            if !configs.is_empty() {
                failure.message.insert_str(0, "The configs were changed, but no partitions were added. ");
            }
            failure
        })?;
        wait_until(|| Ok(context.topic(name)?.partitions.len() > current));
    }
    Ok(json!({}))
}

pub fn delete(call: &Call, context: &mut Context<'_>) -> Result<Value, Failure> {
    let name = name(&call.body, "name")?;
    confirm(&call.body, "topic's name", name)?;
    if context.topic(name)?.is_internal {
        return Err(Failure::invalid(format!(
            "{name} is an internal topic, which the console does not delete."
        )));
    }
    context.cluster().delete_topics(&[name.to_owned()])?;
    wait_until(|| Ok(context.topic(name).is_err()));
    Ok(json!({}))
}

fn can_delete_records(key: &str) -> bool {
    ["cleanup.policy", "retention", "remote", "compaction", "unclean"].iter().any(|part| key.contains(part))
}

/// A value of `None` deletes the override.
fn configs(body: &Value) -> Result<Vec<(&str, Option<&str>)>, Failure> {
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

/// Waits briefly until this node's metadata has the change, so that the next page shows it. The change holds
/// either way.
fn wait_until(mut is_visible: impl FnMut() -> Result<bool, Failure>) {
    let deadline = Instant::now() + Duration::from_secs(2);
    while !is_visible().unwrap_or_else(|failure| failure.kind != Kind::NotFound) && Instant::now() < deadline
    {
        std::thread::sleep(Duration::from_millis(20));
    }
}
