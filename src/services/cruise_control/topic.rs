//! Creates the metrics topic, or brings an existing one in line with the reporter's settings.
//!
//! Every broker does this, so losing a race to another one is not an error.

use super::config::{Config, Creation};
use crate::log;
use crate::services::root_cause;
use client::Security;
use kafka_client::admin::configs::{Op, Resource};
use kafka_client::admin::topics::{add_partitions, create_topic};
use kafka_client::cluster::{Cluster, Topic};
use kafka_client::failure::Exception;
use protocol::ErrorCode;
use protocol::client::create_partitions::CreatePartitionsTopic;
use protocol::client::create_topics::{CreatableTopic, CreatableTopicConfig};
use std::time::Duration;

/// Without `topic.auto.create` it only checks that the cluster accepts the reporter's connection.
pub fn prepare(config: &Config, security: Security, block_time_max: Duration) -> Result<(), Exception> {
    let mut cluster = Cluster::new(config.bootstrap_servers(), false, config.producer.clone())?;
    cluster.set_security(security);
    cluster.set_timeout(config.creation.as_ref().map_or(block_time_max, |creation| creation.timeout));
    let existing = cluster.topics(Some(&[&config.topic]))?.pop().filter(|topic| topic.error_code == 0);
    let Some(creation) = &config.creation else { return Ok(()) };
    let Some(topic) = existing else { return create(&mut cluster, &config.topic, creation) };
    if let Err(exception) = update(&mut cluster, &topic, creation) {
        if exception.is(ErrorCode::RequestTimedOut) {
            return Err(exception);
        }
        // A principal that may only write to the topic can still report.
        let message = "cannot update Cruise Control's metrics topic; using it as it is";
        log::warn(message, &[("topic", &topic.name), ("why", &root_cause(&exception))]);
    }
    Ok(())
}

fn create(cluster: &mut Cluster, name: &str, creation: &Creation) -> Result<(), Exception> {
    let min_isr = (creation.min_isr > 0).then(|| ("min.insync.replicas", creation.min_isr.to_string()));
    let configs = retention(creation).into_iter().chain(min_isr);
    let configs =
        configs.map(|(key, value)| CreatableTopicConfig { name: key.into(), value: Some(value.into()) });
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: creation.partitions_count,
        replication_factor: creation.replication_factor,
        assignments: Vec::new(),
        configs: configs.collect(),
    };
    ignoring(ErrorCode::TopicAlreadyExists, create_topic(cluster, topic)?.map(drop))
}

fn update(cluster: &mut Cluster, topic: &Topic, creation: &Creation) -> Result<(), Exception> {
    let current = cluster.describe_configs(Resource::Topic, &topic.name, false)?;
    let changes: Vec<_> = retention(creation)
        .into_iter()
        .filter(|(key, value)| !current.iter().any(|it| it.name == *key && it.value.as_ref() == Some(value)))
        .map(|(key, value)| (key.to_owned(), Op::Set, Some(value)))
        .collect();
    if !changes.is_empty() {
        cluster.alter_configs(Resource::Topic, &topic.name, &changes)?;
    }
    let count = creation.partitions_count;
    if topic.partitions.len() >= count as usize {
        return Ok(());
    }
    let topic = CreatePartitionsTopic { name: topic.name.as_str().into(), count, assignments: None };
    ignoring(ErrorCode::InvalidPartitions, add_partitions(cluster, vec![topic]))
}

fn retention(creation: &Creation) -> [(&'static str, String); 2] {
    [("retention.ms", creation.retention_ms.to_string()), ("cleanup.policy", "delete".to_owned())]
}

fn ignoring(code: ErrorCode, result: Result<(), Exception>) -> Result<(), Exception> {
    result.or_else(|exception| if exception.is(code) { Ok(()) } else { Err(exception) })
}
