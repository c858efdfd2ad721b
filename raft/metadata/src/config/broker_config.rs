//! Typed values of the dynamic broker configs.
//!
//! They are re-read whenever a config layer changes. Tuning keys without effect and per-topic values are not
//! included.

use super::Props;
use super::dynamic::Layers;
use super::keys;
use super::settings::{Settings, typed_settings};
use super::value::Value;

typed_settings! {
    DynamicValues {
        errors_deadletterqueue_auto_create_topics_enable: bool = "errors.deadletterqueue.auto.create.topics.enable",
        errors_deadletterqueue_topic_name_prefix: String = "errors.deadletterqueue.topic.name.prefix",
        log_cleaner_backoff_ms: i64 = "log.cleaner.backoff.ms",
        log_cleaner_io_max_bytes_per_second: f64 = "log.cleaner.io.max.bytes.per.second",
        max_connection_creation_rate: i32 = "max.connection.creation.rate",
        max_connections: i32 = "max.connections",
        max_connections_per_ip: i32 = "max.connections.per.ip",
        message_max_bytes: i32 = "message.max.bytes",
        min_insync_replicas: i32 = "min.insync.replicas",
        producer_id_expiration_ms: i32 = "producer.id.expiration.ms",
        transaction_partition_verification_enable: bool = "transaction.partition.verification.enable",
        unclean_leader_election_enable: bool = "unclean.leader.election.enable",
    }
}

/// The broker config in effect until the next dynamic change.
#[derive(Clone, PartialEq, Debug)]
pub struct BrokerConfig {
    pub values: DynamicValues,
    /// The connection limits of each listener, in the order of `server.properties`.
    pub listeners: Vec<ListenerLimits>,
    /// `max.connections.per.ip.overrides`.
    pub connections_per_ip_max: Vec<(String, i32)>,
    /// Bytes a second of replication traffic; `i64::MAX` for no limit.
    pub leader_replication_throttled_rate: i64,
    pub follower_replication_throttled_rate: i64,
    pub replica_alter_log_dirs_rate_max: i64,
}

/// The limits of connections of one listener.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ListenerLimits {
    pub name: String,
    pub connections_max: i32,
    pub connection_creation_rate_max: i32,
}

impl BrokerConfig {
    pub fn read(layers: &Layers) -> BrokerConfig {
        let listeners = layers.node.listeners.iter().map(|endpoint| ListenerLimits {
            name: endpoint.name.clone(),
            connections_max: listener_limit(
                &layers.originals,
                &layers.settings,
                &endpoint.name,
                "max.connections",
            ),
            connection_creation_rate_max: listener_limit(
                &layers.originals,
                &layers.settings,
                &endpoint.name,
                "max.connection.creation.rate",
            ),
        });
        BrokerConfig {
            values: DynamicValues::read(&layers.settings),
            listeners: listeners.collect(),
            connections_per_ip_max: layers.node.connections_per_ip_max.clone(),
            leader_replication_throttled_rate: rate(layers, "leader.replication.throttled.rate"),
            follower_replication_throttled_rate: rate(layers, "follower.replication.throttled.rate"),
            replica_alter_log_dirs_rate_max: rate(layers, "replica.alter.log.dirs.io.max.bytes.per.second"),
        }
    }
}

/// Reads a connection limit of one listener. The key without a listener prefix limits the whole broker, and
/// is also the default for each listener.
pub(super) fn listener_limit(originals: &Props, settings: &Settings, listener: &str, key: &str) -> i32 {
    let name = format!("listener.name.{}.{key}", listener.to_lowercase());
    let text = originals.get(&name);
    match text.zip(keys::BROKER.get(key)).map(|(text, key)| Value::parse(key, text)) {
        Some(Ok(Value::Int(limit))) => limit,
        _ => settings.read(key),
    }
}

/// Reads a dynamic-only throttle rate from the per-broker config, or else from the cluster default.
fn rate(layers: &Layers, name: &str) -> i64 {
    let Some(key) = keys::DYNAMIC_ONLY.get(name) else { return i64::MAX };
    let set = |props: &Props| match props.get(name).map(|text| Value::parse(key, text)) {
        Some(Ok(Value::Long(rate))) => Some(rate),
        _ => None,
    };
    set(&layers.broker).or_else(|| set(&layers.cluster)).unwrap_or(i64::MAX)
}
