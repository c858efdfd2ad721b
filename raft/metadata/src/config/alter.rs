//! Validates AlterConfigs and IncrementalAlterConfigs changes and turns them into config writes.
//!
//! A change is applied to the resource's current configs, and the result is validated as a whole. One invalid
//! key fails the resource. The caller handles existence checks, authorization and routing.
//!
//! A stored value that is invalid on its own, such as one of another release, has no effect. It is left out
//! of the validation, and stays stored.
//!
//! The checks run in Kafka's order: first the broker's (names, nulls, its own config), then the controller's.

use super::Props;
use super::dynamic::{
    Layers, Scope, combine, dynamic_key, needs_listener_form, needs_one_broker, needs_restart,
};
use super::error::{Code, ConfigError};
use super::java::{buckets_grown_to, list_text, sort_as_hash_map, split_list};
use super::key::{DefaultValue, Key, Kind, Rule, Table};
use super::keys;
use super::relations::NodeConfig;
use super::static_config::StaticConfig;
use super::value::Value;
use super::{client_metrics, group, reconfigure, slow_requests, topic, unsupported};
use std::collections::{BTreeMap, BTreeSet};

/// An IncrementalAlterConfigs operation. The discriminant is its wire code.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(i8)]
pub enum Op {
    Set = 0,
    Delete = 1,
    Append = 2,
    Subtract = 3,
}

impl Op {
    pub fn of_number(number: i8) -> Option<Op> {
        [Op::Set, Op::Delete, Op::Append, Op::Subtract].into_iter().find(|op| *op as i8 == number)
    }
}

/// One element of IncrementalAlterConfigs, not yet validated.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Change<'a> {
    pub key: &'a str,
    /// The wire code of an [`Op`], possibly invalid.
    pub op: i8,
    pub value: Option<&'a str>,
}

impl<'a> Change<'a> {
    pub fn set(key: &'a str, value: &'a str) -> Change<'a> {
        Change { key, op: Op::Set as i8, value: Some(value) }
    }
}

/// The configs to write to the metadata log. `None` deletes the key.
pub type Writes = Vec<(String, Option<String>)>;

/// How a request changes a resource.
#[derive(Clone, Copy, Debug)]
pub enum Changes<'a> {
    /// IncrementalAlterConfigs changes only the listed keys.
    Incremental(&'a [Change<'a>]),
    /// AlterConfigs replaces all configs and deletes the unlisted keys.
    Replace(&'a [(&'a str, Option<&'a str>)]),
}

impl Changes<'_> {
    /// Whether no key is named twice and no value is missing.
    ///
    /// # Errors
    /// A key is duplicated or a value is null.
    pub fn check_form(self) -> Result<(), ConfigError> {
        let named: Vec<(&str, bool)> = match self {
            Changes::Incremental(changes) => changes
                .iter()
                .map(|change| (change.key, change.value.is_none() && change.op != Op::Delete as i8))
                .collect(),
            Changes::Replace(values) => values.iter().map(|(key, value)| (*key, value.is_none())).collect(),
        };
        let mut seen = BTreeSet::new();
        if !named.iter().all(|(key, _)| seen.insert(*key)) {
            return Err(ConfigError::invalid_request("Error due to duplicate config keys"));
        }
        let nulls: Vec<&str> = named.iter().filter(|(_, is_null)| *is_null).map(|(key, _)| *key).collect();
        if !nulls.is_empty() {
            return Err(ConfigError::invalid_request(format!(
                "Null value not supported for : {}",
                nulls.join(", ")
            )));
        }
        Ok(())
    }
}

pub fn alter_topic(layers: &Layers, existing: &Props, changes: Changes<'_>) -> Result<Writes, ConfigError> {
    alter(&keys::TOPIC, existing, changes, |after| topic::check(layers, existing, after))
}

/// Validates the configs of a new topic. If a key is repeated, the last value wins.
pub fn create_topic(layers: &Layers, configs: &[(&str, Option<&str>)]) -> Result<Props, ConfigError> {
    let nulls: Vec<&str> = configs.iter().filter(|(_, value)| value.is_none()).map(|(key, _)| *key).collect();
    if !nulls.is_empty() {
        return Err(ConfigError::invalid_config(format!(
            "Null value not supported for topic configs: {}",
            nulls.join(",")
        )));
    }
    let props: Props =
        configs.iter().filter_map(|(key, value)| Some(((*key).to_string(), (*value)?.to_string()))).collect();
    topic::check(layers, &Props::new(), &props)?;
    Ok(props)
}

pub fn alter_group(
    layers: &Layers,
    name: &str,
    existing: &Props,
    changes: Changes<'_>,
) -> Result<Writes, ConfigError> {
    alter(&keys::GROUP, existing, changes, |after| {
        if name.is_empty() {
            return Err(ConfigError::invalid_request("Default group resources are not allowed."));
        }
        group::check(layers, existing, after)
    })
}

pub fn alter_client_metrics(
    name: &str,
    existing: &Props,
    changes: Changes<'_>,
) -> Result<Writes, ConfigError> {
    alter(&keys::CLIENT_METRICS, existing, changes, |after| client_metrics::check(name, existing, after))
}

fn alter(
    table: &'static Table,
    existing: &Props,
    changes: Changes<'_>,
    check: impl FnOnce(&Props) -> Result<(), ConfigError>,
) -> Result<Writes, ConfigError> {
    changes.check_form()?;
    let writes = writes(table, existing, changes)?;
    let mut usable = existing.clone();
    usable.retain(|name, text| table.get(name).is_some_and(|key| Value::parse(key, text).is_ok()));
    check(&after(&usable, &writes))?;
    Ok(writes)
}

/// Alters a per-broker config or the cluster default. `layers` is the config in effect, and `existing` is the
/// resource's config in the metadata log.
pub fn alter_broker(
    file: &StaticConfig,
    layers: &Layers,
    elr: bool,
    scope: Scope,
    existing: &Props,
    changes: Changes<'_>,
) -> Result<Writes, ConfigError> {
    changes.check_form()?;
    let current = match scope {
        Scope::Broker => &layers.broker,
        Scope::Cluster => &layers.cluster,
    };
    if let Changes::Incremental(changes) = changes {
        for change in changes {
            check_broker_op(change)?;
        }
    }
    // A stored value that is invalid on its own is left out of the validation. A stored value that only
    // conflicts with other keys is validated again, because this change could put it into effect.
    let new = match changes {
        Changes::Incremental(_) => after(current, &writes(&keys::BROKER, current, changes)?),
        Changes::Replace(values) => values
            .iter()
            .filter_map(|(key, value)| Some(((*key).to_string(), (*value)?.to_string())))
            .collect(),
    };
    check_broker(file, layers, scope, current, &new)
        .map_err(|error| error.with_code(Code::InvalidRequest))?;
    alter_other_broker(elr, scope, existing, changes)
}

/// Like [`alter_broker`], for a controller that lacks the broker's static config and so cannot validate the
/// values. The broker validates them and ignores invalid ones. With ELR enabled, `min.insync.replicas` can be
/// set only at cluster level and cannot be removed.
pub fn alter_other_broker(
    elr: bool,
    scope: Scope,
    existing: &Props,
    changes: Changes<'_>,
) -> Result<Writes, ConfigError> {
    changes.check_form()?;
    let writes = writes(&keys::BROKER, existing, changes)?;
    let min_isr = writes.iter().find(|(key, _)| key == "min.insync.replicas").filter(|_| elr);
    match (min_isr, scope) {
        (Some(_), Scope::Broker) => Err(ConfigError::invalid_config(
            "Broker-level min.insync.replicas cannot be altered while ELR is enabled.",
        )),
        (Some((_, None)), Scope::Cluster) => Err(ConfigError::invalid_config(
            "Cluster-level min.insync.replicas cannot be removed while ELR is enabled.",
        )),
        _ => Ok(writes),
    }
}

fn check_broker_op(change: &Change<'_>) -> Result<(), ConfigError> {
    let op = Op::of_number(change.op)
        .ok_or_else(|| ConfigError::invalid_request(format!("Unknown operations type {}", change.op)))?;
    let verb = match op {
        Op::Set | Op::Delete => return Ok(()),
        Op::Append => "append",
        Op::Subtract => "subtract",
    };
    match keys::BROKER.get(change.key) {
        None => Err(ConfigError::invalid_config(format!("Unknown config name: {}", change.key))),
        Some(key) if key.kind != Kind::List => Err(ConfigError::invalid_config(format!(
            "Config value {verb} is not allowed for config key: {}",
            change.key
        ))),
        Some(_) => Ok(()),
    }
}

fn check_broker(
    file: &StaticConfig,
    layers: &Layers,
    scope: Scope,
    current: &Props,
    new: &Props,
) -> Result<(), ConfigError> {
    let reject_matching = |is_wrong: fn(&str) -> bool, words: &str| {
        let mut wrong: Vec<&str> = new.keys().map(String::as_str).filter(|name| is_wrong(name)).collect();
        let buckets = buckets_grown_to(wrong.len());
        sort_as_hash_map(&mut wrong, buckets, |name| name);
        if wrong.is_empty() {
            return Ok(());
        }
        Err(ConfigError::invalid_request(format!("{words}: {}", list_text(&wrong))))
    };
    reject_matching(needs_restart, "Cannot update these configs dynamically")?;
    reject_matching(
        needs_listener_form,
        "These security configs can be dynamically updated only per-listener using the listener prefix",
    )?;
    for (name, text) in new {
        let Some(key) = dynamic_key(name) else { continue };
        // A dynamic broker config rejects duplicate list elements, whereas static configs and topic configs
        // drop them. Another release may have stored some.
        let is_changed = current.get(name) != Some(text);
        if is_changed && matches!(key.rule, Rule::List { .. }) && has_duplicates(split_list(text)) {
            let why = format!("Configuration '{}' values must not be duplicated.", key.name);
            return Err(ConfigError::invalid_config(why));
        }
        Value::parse(key, text)?;
    }
    if let Some(text) = new.get(slow_requests::KEY).filter(|text| slow_requests::parse(text).is_none()) {
        return Err(ConfigError::invalid_value(slow_requests::KEY, text, slow_requests::RULE));
    }
    if scope == Scope::Cluster {
        reject_matching(
            needs_one_broker,
            "Cannot update these configs at default cluster level, broker id must be specified",
        )?;
    }
    let (originals, settings, node) = match scope {
        Scope::Broker => combine(file, &layers.cluster, new)?,
        Scope::Cluster => combine(file, new, &layers.broker)?,
    };
    reconfigure::check(file.originals(), layers, &originals, &settings, &node)?;
    reject_unsupported(new, &node, &file.node)
}

fn has_duplicates(mut elements: Vec<String>) -> bool {
    let count = elements.len();
    elements.sort_unstable();
    elements.dedup();
    elements.len() < count
}

/// Rejects the unsupported values that are also rejected in `server.properties`.
fn reject_unsupported(new: &Props, node: &NodeConfig, file: &NodeConfig) -> Result<(), ConfigError> {
    for (name, text) in new {
        if let Some(why) = unsupported::access_reason(name, text) {
            let is_secret = name.ends_with("sasl.jaas.config");
            return Err(ConfigError::invalid_value(name, if is_secret { "[hidden]" } else { text }, why));
        }
        let Some(key) = dynamic_key(name) else { continue };
        let value = Value::parse(key, text)?;
        let text = if key.is_secret() { text.clone() } else { value.to_text() };
        if let Some(why) = keys::unsupported_reason(key, &text) {
            return Err(ConfigError::invalid_value(name, &value.to_text(), why));
        }
    }
    match new.get("listeners") {
        Some(text) if !node.listeners.iter().all(|listener| file.can_open(listener)) => {
            Err(ConfigError::invalid_value("listeners", text, super::relations::PROTOCOL_OF_FILE))
        }
        _ => Ok(()),
    }
}

/// The longest value that a ConfigRecord can hold. Repeated APPEND operations could grow a list beyond it.
const VALUE_SIZE_MAX: usize = i16::MAX as usize;

/// Computes the writes for the keys that change.
fn writes(table: &'static Table, existing: &Props, changes: Changes<'_>) -> Result<Writes, ConfigError> {
    // A broker's key is written even when it stays the same: that makes brokers reload their keystores.
    let is_broker = std::ptr::eq(table, &keys::BROKER);
    let mut writes = Writes::new();
    let mut write = |key: &str, new: Option<String>| {
        if new.as_ref().is_some_and(|value| value.len() > VALUE_SIZE_MAX) {
            return Err(ConfigError::invalid_config(format!(
                "The configuration value cannot be added because it exceeds the maximum value size of {VALUE_SIZE_MAX} \
                 bytes."
            )));
        }
        if is_broker || existing.get(key) != new.as_ref() {
            writes.push((key.to_string(), new));
        }
        Ok(())
    };
    match changes {
        Changes::Incremental(changes) => {
            for change in changes {
                write(change.key, new_value(table, existing, change)?)?;
            }
        }
        Changes::Replace(values) => {
            for (key, value) in values {
                write(key, value.map(str::to_string))?;
            }
            let named: BTreeSet<&str> = values.iter().map(|(key, _)| *key).collect();
            for key in existing.keys().filter(|key| !named.contains(key.as_str())) {
                write(key, None)?;
            }
        }
    }
    Ok(writes)
}

fn new_value(
    table: &'static Table,
    existing: &Props,
    change: &Change<'_>,
) -> Result<Option<String>, ConfigError> {
    let op = Op::of_number(change.op)
        .ok_or_else(|| ConfigError::invalid_config("").with_code(Code::UnknownServerError))?;
    let value = change.value.unwrap_or_default();
    let name = match op {
        Op::Set => return Ok(Some(value.to_string())),
        Op::Delete => return Ok(None),
        Op::Append => "APPEND",
        Op::Subtract => "SUBTRACT",
    };
    // Kafka's controller knows the types of only topic and broker configs, so only those can be treated as
    // lists.
    let has_lists = [&keys::TOPIC, &keys::BROKER].into_iter().any(|known| std::ptr::eq(known, table));
    let Some(key) = table.get(change.key).filter(|key| has_lists && key.kind == Kind::List) else {
        return Err(ConfigError::invalid_config(format!(
            "Can't {name} to key {} because its type is not LIST.",
            change.key
        )));
    };
    let mut elements = elements(key, existing.get(change.key).map(String::as_str));
    let parts = java_split(value);
    if op == Op::Append {
        let mut present: BTreeSet<&str> = elements.iter().copied().collect();
        elements.extend(parts.into_iter().filter(|part| present.insert(part)));
    } else {
        // Each subtracted value removes its first occurrence.
        let mut surplus: BTreeMap<&str, usize> = BTreeMap::new();
        parts.into_iter().for_each(|part| *surplus.entry(part).or_default() += 1);
        elements.retain(|element| match surplus.get_mut(element) {
            Some(count) if *count > 0 => {
                *count -= 1;
                false
            }
            _ => true,
        });
    }
    Ok(Some(elements.join(",")))
}

/// Returns the list's current elements, or the key's default if it is not set.
fn elements<'a>(key: &Key, current: Option<&'a str>) -> Vec<&'a str> {
    let preset = match key.default {
        DefaultValue::Text(text) => text,
        DefaultValue::Null | DefaultValue::Required => "",
    };
    let text = current.unwrap_or(preset);
    text.split(',').filter(|element| !element.is_empty()).collect()
}

/// Split at commas, without the empty parts at the end.
fn java_split(text: &str) -> Vec<&str> {
    let mut parts: Vec<&str> = text.split(',').collect();
    while parts.len() > 1 && parts.last().is_some_and(|part| part.is_empty()) {
        parts.pop();
    }
    parts
}

/// Returns the resource's configs with `writes` applied.
#[must_use]
pub fn after(existing: &Props, writes: &Writes) -> Props {
    let mut after = existing.clone();
    for (key, value) in writes {
        match value {
            Some(value) => after.insert(key.clone(), value.clone()),
            None => after.remove(key),
        };
    }
    after
}
