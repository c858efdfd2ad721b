//! Creates, configures, empties and deletes a topic.

use super::{all_applied, configs, confirm, integer, name, wait_until};
use crate::api::lists::Empty;
use crate::api::topics::TopicCreated;
use crate::call::{Call, Failure};
use crate::kafka::context::{Context, is_internal};
use kafka_client::admin::configs::Resource;
use kafka_client::admin::offsets::LATEST;
use kafka_client::admin::reset::list_offsets;
use protocol::ErrorCode;
use protocol::client::create_partitions::CreatePartitionsTopic;
use protocol::client::create_topics::{CreatableTopic, CreatableTopicConfig};

pub fn create(call: &Call, context: &mut Context<'_>) -> Result<TopicCreated, Failure> {
    let name = name(&call.body, "name")?;
    // Topic names that differ only in `.` and `_` collide, so such a twin would block the internal topic.
    if is_internal(&name.replace('.', "_")) {
        return Err(Failure::invalid(format!(
            "{name} is reserved for an internal topic, which the brokers create."
        )));
    }
    let configs = configs::parse(&call.body)?.into_iter().filter_map(|(name, value)| {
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
    Ok(TopicCreated {
        name: name.to_owned(),
        partitions: factor.map(|_| partitions.len()),
        replication_factor: factor,
    })
}

pub fn configure(call: &Call, context: &mut Context<'_>) -> Result<Empty, Failure> {
    let name = name(&call.body, "name")?;
    let configs = configs::parse(&call.body)?;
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
        configs::alter(context, Resource::Topic, name, &configs)?;
    }
    if let Some(count) = count {
        let topic = CreatePartitionsTopic { name: name.into(), count, assignments: None };
        kafka_client::admin::topics::add_partitions(context.cluster(), vec![topic]).map_err(|exception| {
            let mut failure = Failure::from(exception);
            if !configs.is_empty() {
                failure.message.insert_str(0, "The configs were changed. As for the new partitions: ");
            }
            failure
        })?;
        wait_until(|| Ok(context.topic(name)?.partitions.len() > current));
    }
    Ok(Empty {})
}

pub fn delete(call: &Call, context: &mut Context<'_>) -> Result<Empty, Failure> {
    let name = name(&call.body, "name")?;
    confirm(&call.body, "topic's name", name)?;
    if context.topic(name)?.is_internal {
        return Err(Failure::invalid(format!(
            "{name} is an internal topic, which the console does not delete."
        )));
    }
    context.cluster().delete_topics(&[name.to_owned()])?;
    wait_until(|| Ok(context.topic(name).is_err()));
    Ok(Empty {})
}

/// Deletes the records below the high watermarks.
pub fn empty(call: &Call, context: &mut Context<'_>) -> Result<Empty, Failure> {
    let name = name(&call.body, "name")?;
    confirm(&call.body, "topic's name", name)?;
    let topic = context.topic(name)?;
    if topic.is_internal {
        return Err(Failure::invalid(format!(
            "{name} is an internal topic, which the console does not empty."
        )));
    }
    if let Some(offline) = topic.partitions.iter().find(|partition| partition.leader < 0) {
        return Err(Failure::unavailable(format!(
            "{name}-{} has no leader. No record was deleted.",
            offline.index
        )));
    }
    // The offsets are listed first, so that a retry does not delete records that have arrived since.
    let wanted = topic.partitions.iter().map(|partition| ((name.to_owned(), partition.index), LATEST));
    let ends = list_offsets(context.cluster(), wanted.collect())?;
    let results = context
        .cluster()
        .delete_records(&ends)
        .map_err(|exception| Failure::from(exception).noting("Some records may have been deleted."))?;
    if results.values().all(|result| result.as_ref().is_err_and(|error| error.is(ErrorCode::PolicyViolation)))
    {
        return Err(Failure::invalid("A topic can be emptied only if its cleanup.policy includes delete."));
    }
    let errors = results.into_iter().filter_map(|(name, result)| Some((name, result.err()?)));
    all_applied(ends.len(), errors.collect()).map(|()| Empty {})
}

fn can_delete_records(key: &str) -> bool {
    ["cleanup.policy", "retention", "remote", "compaction", "unclean"].iter().any(|part| key.contains(part))
}
