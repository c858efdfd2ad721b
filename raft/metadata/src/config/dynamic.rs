//! The layers of a broker's config: static, cluster default and per-broker.
//!
//! As in Kafka, a stored value that cannot be applied is ignored. The metadata log may hold read-only keys,
//! values from another version, and malformed values. `unsupported` decides whether the node may run then.
//!
//! Invariant: `settings` always passes the cross-key checks, because an invalid combination is never applied.

use super::Props;
use super::error::ConfigError;
use super::key::{Key, Listener, Update};
use super::keys;
use super::relations::{self, NodeConfig};
use super::settings::Settings;
use super::slow_requests;
use super::static_config::StaticConfig;
use super::unsupported::{self, Unsupported, Verdict};
use super::value::Value;
use crate::image::Image;

/// The keystore and truststore keys, which can be updated dynamically only with a listener prefix.
const LISTENER_FORM_ONLY: [&str; 10] = [
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.keystore.type",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.type",
];

/// One broker's config, resolved.
#[derive(Clone, PartialEq, Debug)]
pub struct Layers {
    /// The applicable cluster default configs.
    pub cluster: Props,
    /// The applicable per-broker configs.
    pub broker: Props,
    /// The raw value of every key that is set, from the layer with the highest precedence.
    pub originals: Props,
    pub settings: Settings,
    pub node: NodeConfig,
    /// The entries of `node.listeners` that can be opened.
    pub listeners: Vec<super::listener::Endpoint>,
    /// The reason why a dynamic config was left out of `settings`, if any was.
    pub ignored: Option<ConfigError>,
    /// The stored configs that have no effect. The caller must act on their verdicts.
    pub unsupported: Vec<Unsupported>,
}

impl Layers {
    /// Resolves the layers that `image` has for the node of `file`.
    #[must_use]
    pub fn of_image(file: &StaticConfig, image: &Image) -> Layers {
        let none = Props::new();
        let own = image.broker_config(protocol::BrokerId(file.node.id));
        Layers::resolve(file, image.cluster_config().unwrap_or(&none), own.unwrap_or(&none))
    }

    /// Resolves the layers and ignores only the conflicting keys. For example, an invalid connection limit
    /// must not reset retention to its static value.
    pub fn resolve(file: &StaticConfig, cluster: &Props, broker: &Props) -> Layers {
        let mut unsupported = unsupported::find(file.originals(), cluster, Scope::Cluster);
        unsupported.extend(unsupported::find(file.originals(), broker, Scope::Broker));
        let cluster = applicable(cluster, Scope::Cluster);
        let broker = applicable(broker, Scope::Broker);
        let attempt = |cluster: &Props, broker: &Props| {
            combine(file, cluster, broker)
                .and_then(|combined| check_advertised_listeners(file, &combined.2).map(|()| combined))
        };
        let mut ignored = None;
        let resolved = attempt(&cluster, &broker).or_else(|error| {
            ignored = Some(error);
            let cluster = valid_subset(&cluster, |part| attempt(part, &Props::new()).is_ok());
            attempt(&cluster, &valid_subset(&broker, |part| attempt(&cluster, part).is_ok()))
        });
        let (originals, settings, node) = resolved
            .unwrap_or_else(|_| (file.originals().clone(), file.settings().clone(), file.node.clone()));
        let listeners: Vec<_> =
            node.listeners.iter().filter(|listener| file.node.can_open(listener)).cloned().collect();
        if listeners.len() < node.listeners.len() {
            let key = "listeners".to_owned();
            let why = relations::PROTOCOL_OF_FILE;
            unsupported.push(Unsupported { key, scope: Scope::Broker, why, verdict: Verdict::Warn });
        }
        Layers { cluster, broker, originals, settings, node, listeners, ignored, unsupported }
    }
}

impl Layers {
    /// The TLS and SASL settings that were set at run time and may refer to a config provider.
    pub fn variables(&self) -> impl Iterator<Item = (&String, &String)> {
        self.broker.iter().filter(|(name, value)| {
            is_security_key(name) && value.contains("${") && self.originals.get(*name) == Some(value)
        })
    }

    #[must_use]
    pub fn has_variables(&self) -> bool {
        self.variables().next().is_some()
    }
}

/// Returns the whole layer if it is valid, or else its valid keys. Keys outside the table, such as listener
/// overrides, are tried together, because their number is unbounded.
fn valid_subset(layer: &Props, fits: impl Fn(&Props) -> bool) -> Props {
    if fits(layer) {
        return layer.clone();
    }
    let mut part = Props::new();
    // Make two passes, since a key may depend on a later key.
    for (name, text) in layer.iter().chain(layer).filter(|(name, _)| keys::BROKER.get(name).is_some()) {
        if part.insert(name.clone(), text.clone()).is_none() && !fits(&part) {
            part.remove(name);
        }
    }
    let mut with_others = layer.clone();
    with_others.retain(|name, _| part.contains_key(name) || keys::BROKER.get(name).is_none());
    if fits(&with_others) { with_others } else { part }
}

/// Checks that every advertised listener stays open. An older dynamic `listeners` value would lack a listener
/// that was added to `server.properties` later.
fn check_advertised_listeners(file: &StaticConfig, node: &NodeConfig) -> Result<(), ConfigError> {
    let is_open = |name: &str| node.listeners.iter().any(|listener| listener.name == name);
    match file.node.advertised_broker.iter().find(|listener| !is_open(&listener.name)) {
        None => Ok(()),
        Some(listener) => Err(ConfigError::invalid_value(
            "listeners",
            &listener.name,
            "the file advertises this listener, and what was set at run time does not have it",
        )),
    }
}

/// Applies both dynamic layers to the static config and validates the result.
pub(super) fn combine(
    file: &StaticConfig,
    cluster: &Props,
    broker: &Props,
) -> Result<(Props, Settings, NodeConfig), ConfigError> {
    let mut originals = file.originals().clone();
    overlay(&mut originals, cluster);
    overlay(&mut originals, broker);
    let settings = Settings::parse(&keys::BROKER, &originals)?;
    let node = relations::check(&originals, &settings)?;
    Ok((originals, settings, node))
}

/// Each key removes its synonyms from the lower layer, so that the upper layer wins even with a
/// lower-priority synonym.
fn overlay(below: &mut Props, layer: &Props) {
    for (name, value) in layer {
        for synonym in keys::broker_synonyms(name) {
            below.remove(synonym);
        }
        below.insert(name.clone(), value.clone());
    }
}

/// The level of a dynamic broker config.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Scope {
    /// One broker.
    Broker,
    /// The default of all brokers.
    Cluster,
}

/// Whether the key is a TLS or SASL setting, with or without the prefixes of a listener and a mechanism.
#[must_use]
pub fn is_security_key(name: &str) -> bool {
    name.split('.').any(|word| word == "ssl" || word == "sasl")
}

/// Whether the key is one that only a restart changes.
pub(super) fn needs_restart(name: &str) -> bool {
    keys::BROKER.get(name).is_some_and(|key| key.update == Update::ReadOnly)
}

/// Whether the key names a key store or trust store, or a password of one.
pub fn needs_listener_form(name: &str) -> bool {
    LISTENER_FORM_ONLY.contains(&name)
}

/// Whether the key may be set for single brokers only.
pub(super) fn needs_one_broker(name: &str) -> bool {
    match keys::listener_base(name) {
        Some(base) => keys::BROKER.get(base).is_none_or(|key| key.listener != Listener::Cluster),
        None => keys::BROKER.get(name).is_some_and(|key| key.update == Update::PerBroker),
    }
}

/// Returns the definition against which a dynamic value is validated. Read-only keys have none, so with a
/// listener prefix they accept any value.
pub(super) fn dynamic_key(name: &str) -> Option<&'static Key> {
    let name = keys::listener_base(name).unwrap_or(name);
    let key = keys::BROKER.get(name).filter(|key| key.update != Update::ReadOnly);
    key.or_else(|| keys::DYNAMIC_ONLY.get(name))
}

fn applicable(layer: &Props, scope: Scope) -> Props {
    let holds = |(name, value): &(&String, &String)| {
        !needs_restart(name)
            && !needs_listener_form(name)
            && (scope == Scope::Broker || !needs_one_broker(name))
            && dynamic_key(name).is_none_or(|key| Value::parse(key, value).is_ok())
            && unsupported::access_reason(name, value).is_none()
            && (*name != slow_requests::KEY || slow_requests::parse(value).is_some())
    };
    layer.iter().filter(holds).map(|(name, value)| (name.clone(), value.clone())).collect()
}
