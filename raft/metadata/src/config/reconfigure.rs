//! Rejects dynamic changes that a running broker cannot apply, even if they are valid in `server.properties`.
//!
//! Kafka validates with each reconfigurable component and wraps the first error. Clients see that wrapping,
//! so it is reproduced here. The thread pools do not exist in Corelog, but their checks keep the responses
//! the same.

use super::Props;
use super::broker_config::listener_limit;
use super::dynamic::{Layers, needs_listener_form};
use super::error::ConfigError;
use super::key::Listener;
use super::keys;
use super::listener::{Endpoint, protocol_of};
use super::prometheus_reporter::{self, ALLOWLIST, Allowlist};
use super::relations::NodeConfig;
use super::settings::Settings;

fn reject(reason: &str) -> Result<(), ConfigError> {
    Err(ConfigError::invalid_request(format!(
        "Invalid value org.apache.kafka.common.config.ConfigException: {reason} for configuration Invalid dynamic \
         configuration"
    )))
}

/// Checks that a broker started with `file` and running with `now` can switch to the new config.
pub(super) fn check(
    file: &Props,
    now: &Layers,
    originals: &Props,
    settings: &Settings,
    node: &NodeConfig,
) -> Result<(), ConfigError> {
    check_reporters(file, now, originals, settings)?;
    for pool in
        ["num.io.threads", "num.replica.fetchers", "num.recovery.threads.per.data.dir", "background.threads"]
    {
        check_pool(pool, now.settings.read(pool), settings.read(pool))?;
    }
    let from: i32 = now.settings.read("log.cleaner.threads");
    let to: i32 = settings.read("log.cleaner.threads");
    if to < from / 2 {
        return reject(&format!(
            "Log cleaner threads cannot be reduced to less than half the current value {from}"
        ));
    }
    if to > from.saturating_mul(2) {
        return reject(&format!(
            "Log cleaner threads cannot be increased to more than double the current value {from}"
        ));
    }
    check_listeners(file, now, originals, node)?;
    for endpoint in node.listeners.iter().filter(|endpoint| !node.is_controller_listener(&endpoint.name)) {
        let limit = |key: &str| {
            let from = listener_limit(&now.originals, &now.settings, &endpoint.name, key);
            (from, listener_limit(originals, settings, &endpoint.name, key))
        };
        let (from, to) = limit("num.network.threads");
        check_pool("num.network.threads", from, to)?;
        for key in ["max.connections", "max.connection.creation.rate"] {
            let (from, to) = limit(key);
            if from != to && to <= 0 {
                return reject(&format!("Invalid {key} {to}"));
            }
        }
    }
    Ok(())
}

/// No reporter starts at run time. Those of the file are accepted, so that an outdated dynamic value can be
/// set to the file's.
fn check_reporters(
    file: &Props,
    now: &Layers,
    originals: &Props,
    settings: &Settings,
) -> Result<(), ConfigError> {
    let reporters: Vec<String> = settings.read("metric.reporters");
    let is_known = |name: &String| {
        name == "org.apache.kafka.common.metrics.JmxReporter"
            || prometheus_reporter::lists_class(file, "metric.reporters", name)
    };
    if now.settings.read::<Vec<String>>("metric.reporters") != reporters && !reporters.iter().all(is_known) {
        return reject(
            "Validation of dynamic config update of Set(metric.reporters) failed with class class \
             kafka.server.DynamicMetricsReporters",
        );
    }
    if let Some(text) = originals.get(ALLOWLIST)
        && now.originals.get(ALLOWLIST) != Some(text)
        && prometheus_reporter::is_enabled(file)
        && let Err(error) = Allowlist::parse(text)
    {
        return reject(&error.message);
    }
    Ok(())
}

/// Listeners are added and removed by name. An advertised listener cannot be removed, and an open listener
/// keeps its security protocol.
fn check_listeners(
    file: &Props,
    now: &Layers,
    originals: &Props,
    node: &NodeConfig,
) -> Result<(), ConfigError> {
    let is_other = |key: &&str| now.originals.get(*key) != originals.get(*key);
    if !["listeners", "listener.security.protocol.map"].iter().any(is_other) {
        return Ok(());
    }
    let is_named = |listeners: &[Endpoint], name: &str| listeners.iter().any(|other| other.name == name);
    if !now.node.advertised_broker.iter().all(|endpoint| is_named(&node.listeners, &endpoint.name)) {
        return reject(&format!(
            "Advertised listeners '{}' must be a subset of listeners '{}'",
            names(&now.node.advertised_broker),
            names(&node.listeners)
        ));
    }
    for Endpoint { name, .. } in node.listeners.iter().filter(|e| is_named(&now.node.listeners, &e.name)) {
        // The static config has the settings with which the listener was opened.
        if fixed_listener_configs(originals, name) != fixed_listener_configs(file, name) {
            return reject(&format!(
                "Configs cannot be updated dynamically for existing listener ListenerName({name}), restart broker or \
                 create a new listener for update"
            ));
        }
        if protocol_of(&node.protocols, name) != protocol_of(&now.node.protocols, name) {
            return reject(&format!(
                "Security protocol cannot be updated for existing listener ListenerName({name})"
            ));
        }
    }
    Ok(())
}

fn names(listeners: &[Endpoint]) -> String {
    let names: Vec<String> = listeners.iter().map(|e| format!("ListenerName({})", e.name)).collect();
    format!("Set({})", names.join(", "))
}

/// Returns the listener's overrides that cannot change while it is open.
fn fixed_listener_configs<'a>(props: &'a Props, listener: &str) -> Vec<(&'a str, &'a str)> {
    let prefix = format!("listener.name.{}.", listener.to_lowercase());
    let own = props.iter().filter_map(|(name, value)| Some((name.strip_prefix(&prefix)?, value.as_str())));
    let may_change = |name: &str| {
        needs_listener_form(name)
            || keys::BROKER.get(name).is_some_and(|key| key.listener == Listener::Cluster)
    };
    own.filter(|(name, _)| !may_change(name)).collect()
}

/// One update may at most halve or double a thread pool.
fn check_pool(pool: &str, from: i32, to: i32) -> Result<(), ConfigError> {
    let bound = if from == to {
        return Ok(());
    } else if to < 1 {
        "be at least 1".to_string()
    } else if to < from / 2 {
        format!("be at least half the current value {from}")
    } else if to > from.saturating_mul(2) {
        format!("not be greater than double the current value {from}")
    } else {
        return Ok(());
    };
    reject(&format!("Dynamic thread count update validation failed for {pool}={to}, value should {bound}"))
}
