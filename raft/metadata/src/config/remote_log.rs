//! The settings of tiered storage's metadata manager: the topic `__remote_log_metadata`, and how a broker
//! connects to the brokers that lead its partitions. The storage manager's settings are read by the crate
//! `objects`.
//!
//! Kafka has a producer, a consumer and an admin client for the topic. Corelog uses one set of client
//! settings for all three roles, and the most specific prefix takes precedence.

use super::Props;
use super::error::ConfigError;
use super::keys;
use super::listener::{Endpoint, SecurityProtocol};
use super::relations::NodeConfig;
use super::settings::{Settings, typed_settings};

pub const CLASS_KEY: &str = "remote.log.metadata.manager.class.name";
pub const TOPIC_BASED_CLASS: &str =
    "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager";
/// Kafka's tests use this class. It stores no segment, so nothing is copied.
pub const NO_OP_CLASS: &str = "org.apache.kafka.server.log.remote.storage.NoOpRemoteLogMetadataManager";

const LISTENER_KEY: &str = "remote.log.metadata.manager.listener.name";
/// Later prefixes override earlier ones.
const CLIENT_PREFIXES: [&str; 4] = [
    "remote.log.metadata.common.client.",
    "remote.log.metadata.admin.",
    "remote.log.metadata.consumer.",
    "remote.log.metadata.producer.",
];

#[derive(Clone, PartialEq, Debug)]
pub struct RemoteLogConfig {
    pub topic: MetadataTopicConfig,
    /// The listener on which this broker connects to other brokers. In order of precedence: the listener
    /// whose port is in `bootstrap.servers`, the configured listener, the inter-broker listener.
    pub listener: String,
    pub protocol: SecurityProtocol,
    /// The client settings, without their prefixes.
    pub client: Props,
    /// The clients' `bootstrap.servers`, or empty if they include this broker. The config does not show
    /// whether they belong to this cluster.
    pub other_servers: Vec<String>,
}

typed_settings! {
    MetadataTopicConfig {
        consume_wait_ms: i64 = "remote.log.metadata.consume.wait.ms",
        min_isr: i16 = "remote.log.metadata.topic.min.isr",
        num_partitions: i32 = "remote.log.metadata.topic.num.partitions",
        replication_factor: i16 = "remote.log.metadata.topic.replication.factor",
        topic_retention_ms: i64 = "remote.log.metadata.topic.retention.ms",
    }
}

impl RemoteLogConfig {
    /// `None` unless the node is a broker that keeps remote log metadata.
    pub(super) fn read(
        file: &Props,
        settings: &Settings,
        node: &NodeConfig,
    ) -> Result<Option<Self>, ConfigError> {
        if !is_enabled(settings) || !node.is_broker || settings.read::<String>(CLASS_KEY) != TOPIC_BASED_CLASS
        {
            return Ok(None);
        }
        let own: Props = below(file, &metadata_prefix(settings)).collect();
        let topic = MetadataTopicConfig::read(&Settings::parse(&keys::REMOTE_LOG_METADATA, &own)?);
        let client: Props = CLIENT_PREFIXES.iter().flat_map(|prefix| below(&own, prefix)).collect();
        let (listener, protocol) = match settings.read::<Option<String>>(LISTENER_KEY) {
            None => (node.inter_broker_listener.clone(), node.inter_broker_protocol),
            Some(name) => {
                let mut listeners = node.listeners.iter().filter(|it| !node.is_controller_listener(&it.name));
                let found = listeners.find(|it| it.name.eq_ignore_ascii_case(&name));
                let wrong = || {
                    ConfigError::invalid_value(LISTENER_KEY, &name, "It must name a listener of this broker")
                };
                found.map(|it| (it.name.clone(), it.protocol)).ok_or_else(wrong)?
            }
        };
        let servers = client.get("bootstrap.servers").map_or("", String::as_str).split(',').map(str::trim);
        // Kafka's clients accept a scheme before the host.
        let servers = servers.filter_map(|it| it.rsplit("://").next()).filter(|it| !it.is_empty());
        let mut other_servers: Vec<String> = servers.map(str::to_owned).collect();
        // Kafka connects to the listener that `bootstrap.servers` points to, so the client's security
        // settings are meant for that listener.
        let wanted = client.get("security.protocol").map_or(protocol.name(), |name| name.trim());
        let named = broker_endpoints(node).find(|it| {
            it.protocol.name().eq_ignore_ascii_case(wanted)
                && other_servers.iter().any(|server| server.ends_with(&format!(":{}", it.port)))
        });
        let (listener, protocol) = named.map_or((listener, protocol), |it| (it.name.clone(), it.protocol));
        if broker_endpoints(node).any(|endpoint| other_servers.iter().any(|it| is_address_of(it, endpoint))) {
            other_servers.clear();
        }
        Ok(Some(Self { topic, listener, protocol, client, other_servers }))
    }

    /// Whether the client settings have their own TLS stores. Otherwise the listener's are used.
    #[must_use]
    pub fn has_client_tls(&self) -> bool {
        self.client.keys().any(|key| key.starts_with("ssl.truststore.") || key.starts_with("ssl.keystore."))
    }

    /// Whether the client settings have their own SASL login. Otherwise the listener's JAAS entry is used.
    #[must_use]
    pub fn has_client_login(&self) -> bool {
        ["sasl.mechanism", "sasl.jaas.config"].iter().any(|key| self.client.contains_key(*key))
    }
}

#[must_use]
pub fn is_enabled(settings: &Settings) -> bool {
    settings.read("remote.log.storage.system.enable")
}

/// Whether the config `name` has an effect; `None` if it belongs to neither the remote storage manager nor
/// the remote log metadata manager.
pub(super) fn has_effect(settings: &Settings, name: &str) -> Option<bool> {
    let is_used = if let Some(key) = name.strip_prefix(&metadata_prefix(settings)) {
        let of_client = CLIENT_PREFIXES.iter().find_map(|prefix| key.strip_prefix(prefix));
        let is_security = |key: &str| {
            ["ssl.", "sasl.", "security.protocol", "bootstrap.servers"].iter().any(|it| key.starts_with(it))
        };
        of_client.map_or(keys::REMOTE_LOG_METADATA.get(key).is_some(), is_security)
    } else {
        name.strip_prefix(&settings.read::<String>("remote.log.storage.manager.impl.prefix"))?;
        true
    };
    Some(is_used && is_enabled(settings))
}

fn broker_endpoints(node: &NodeConfig) -> impl Iterator<Item = &Endpoint> {
    node.advertised_broker.iter().chain(&node.listeners).filter(|it| !node.is_controller_listener(&it.name))
}

fn is_address_of(server: &str, endpoint: &Endpoint) -> bool {
    let Some(host) = server.strip_suffix(&format!(":{}", endpoint.port)) else { return false };
    let host = host.trim_matches(['[', ']']);
    ["localhost", "127.0.0.1", "::1"].contains(&host)
        || endpoint.host.as_ref().is_some_and(|own| own.eq_ignore_ascii_case(host))
}

fn metadata_prefix(settings: &Settings) -> String {
    settings.read("remote.log.metadata.manager.impl.prefix")
}

fn below<'a>(props: &'a Props, prefix: &'a str) -> impl Iterator<Item = (String, String)> + 'a {
    props.iter().filter_map(move |(key, value)| Some((key.strip_prefix(prefix)?.to_owned(), value.clone())))
}
