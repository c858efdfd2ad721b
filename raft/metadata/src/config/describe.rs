//! Builds the DescribeConfigs entries of a resource: each key with its value, source and synonyms.
//!
//! Entries and synonyms are in Kafka's order, which is hash map order with unknown and internal keys first.
//! Documentation is not returned. The caller checks existence and authorization.

use super::Props;
use super::dynamic::Layers;
use super::java::{buckets_copied_from, buckets_grown_to, sort_as_hash_map};
use super::key::{DefaultValue, Key, Kind, Table};
use super::keys;
use super::prometheus_reporter::ALLOWLIST;
use super::relations;
use super::settings::Settings;
use super::static_config::StaticConfig;
use super::value::Value;

/// A config source. The discriminant is its wire code.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(i8)]
pub enum Source {
    Topic = 1,
    Broker = 2,
    ClusterDefault = 3,
    File = 4,
    Default = 5,
    BrokerLogger = 6,
    ClientMetrics = 7,
    Group = 8,
}

/// One entry of a DescribeConfigs response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConfigEntry {
    pub name: String,
    /// Absent for a secret, and for a key without a value.
    pub value: Option<String>,
    pub read_only: bool,
    pub source: Source,
    pub is_sensitive: bool,
    /// In order of precedence, highest first.
    pub synonyms: Vec<Synonym>,
    /// Absent for a key of unknown type.
    pub kind: Option<Kind>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Synonym {
    pub name: String,
    pub value: Option<String>,
    pub source: Source,
}

impl ConfigEntry {
    /// The type's number on the wire.
    pub fn config_type(&self) -> i8 {
        self.kind.map_or(0, |kind| kind as i8)
    }
}

/// Describes a broker's static and dynamic configs.
pub fn describe_broker(file: &StaticConfig, layers: &Layers) -> Vec<ConfigEntry> {
    let extra: Vec<(&str, &str)> = extra(&keys::BROKER, &layers.originals);
    let mut described = Vec::new();
    for (name, value) in extra {
        described.push(broker_entry(file, layers, name, Some(value.to_string())));
    }
    for (key, value) in public(&layers.settings) {
        described.push(broker_entry(file, layers, key.name, value.map(Value::to_text)));
    }
    described
}

/// Describes the cluster default, which has only dynamic configs.
pub fn describe_cluster_default(file: &StaticConfig, layers: &Layers) -> Vec<ConfigEntry> {
    let mut set: Vec<(&String, &String)> = layers.cluster.iter().collect();
    sort_as_hash_map(&mut set, buckets_grown_to(layers.cluster.len()), |(name, _)| name);
    let entries = set.into_iter().map(|(name, value)| {
        let mut entry = broker_entry(file, layers, name, Some(value.clone()));
        entry.synonyms.retain(|synonym| synonym.source == Source::ClusterDefault);
        entry.source = source_of(&entry.synonyms);
        entry
    });
    entries.collect()
}

/// Describes a topic. Its configs override the broker's.
pub fn describe_topic(file: &StaticConfig, layers: &Layers, topic: &Props) -> Vec<ConfigEntry> {
    let settings = topic_settings(layers, topic);
    describe_resource(&keys::TOPIC, &settings, topic, |name, own, value| {
        topic_synonyms(file, layers, name, own.is_some(), value)
    })
}

/// Describes only the topic's overrides, at a cost proportional to their number. Returns `None` if an
/// override is invalid, unknown or internal. The caller must then use [`describe_topic`].
pub fn describe_topic_changes(
    file: &StaticConfig,
    layers: &Layers,
    topic: &Props,
) -> Option<Vec<ConfigEntry>> {
    let changes = topic.iter().map(|(name, text)| {
        let key = keys::TOPIC.get(name).filter(|key| !key.internal)?;
        let value = Some(Value::parse(key, text).ok()?.to_text());
        let synonyms = topic_synonyms(file, layers, name, true, &value);
        Some(entry(name, Some(key.kind), value, synonyms))
    });
    changes.collect()
}

fn topic_synonyms(
    file: &StaticConfig,
    layers: &Layers,
    name: &str,
    is_set: bool,
    value: &Option<String>,
) -> Vec<Synonym> {
    let own = is_set.then(|| synonym(name, value.clone(), Source::Topic));
    let broker = keys::topic_synonym(name).map(|key| broker_synonyms(file, layers, key, false));
    own.into_iter().chain(broker.into_iter().flatten()).collect()
}

/// Describes a group. Its configs override the broker's.
pub fn describe_group(file: &StaticConfig, layers: &Layers, group: &Props) -> Vec<ConfigEntry> {
    let settings = group_settings(layers, group);
    describe_resource(&keys::GROUP, &settings, group, |name, own, value| {
        let mut synonyms = own.map_or_else(Vec::new, |_| vec![synonym(name, value.clone(), Source::Group)]);
        match (keys::group_synonym(name), keys::GROUP.get(name).map(|key| key.default)) {
            (Some(broker_key), _) => synonyms.extend(broker_synonyms(file, layers, broker_key, false)),
            (None, Some(DefaultValue::Text(preset))) => {
                synonyms.push(synonym(name, Some(preset.to_string()), Source::Default));
            }
            _ => {}
        }
        synonyms
    })
}

pub fn describe_client_metrics(subscription: &Props) -> Vec<ConfigEntry> {
    let settings = over(Settings::presets(&keys::CLIENT_METRICS), &keys::CLIENT_METRICS, subscription);
    describe_resource(&keys::CLIENT_METRICS, &settings, subscription, |name, own, value| {
        own.map_or_else(Vec::new, |_| vec![synonym(name, value.clone(), Source::ClientMetrics)])
    })
}

/// The loggers of a broker, each with its level.
pub fn describe_loggers<'a>(loggers: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<ConfigEntry> {
    let entries = loggers.map(|(name, level)| ConfigEntry {
        name: name.to_string(),
        value: Some(level.to_string()),
        read_only: false,
        source: Source::BrokerLogger,
        is_sensitive: false,
        synonyms: Vec::new(),
        kind: None,
    });
    entries.collect()
}

/// The effective configs of a topic: its valid overrides, and the broker's defaults for all other keys.
pub fn topic_settings(layers: &Layers, topic: &Props) -> Settings {
    let broker = &layers.settings;
    let mut settings = Settings::presets(&keys::TOPIC);
    for key in keys::TOPIC.keys() {
        let value = match key.name {
            "segment.ms" => Some(Value::Long(relations::roll_ms(broker))),
            "segment.jitter.ms" => Some(Value::Long(relations::roll_jitter_ms(broker))),
            "retention.ms" => Some(Value::Long(relations::retention_ms(broker))),
            "flush.ms" => Some(Value::Long(relations::flush_ms(broker))),
            name => keys::topic_synonym(name).and_then(|broker_key| broker.get(broker_key)).cloned(),
        };
        if value.is_some() {
            settings.set(key.name, value);
        }
    }
    over(settings, &keys::TOPIC, topic)
}

/// The effective configs of a group: its valid overrides, and the broker's defaults for all other keys.
pub fn group_settings(layers: &Layers, group: &Props) -> Settings {
    let mut settings = Settings::presets(&keys::GROUP);
    for key in keys::GROUP.keys() {
        let Some(broker_key) = keys::group_synonym(key.name) else { continue };
        let value = match (key.kind, layers.settings.get(broker_key)) {
            // A group's default assignor is the first in the broker's list.
            (Kind::String, Some(Value::List(assignors))) => {
                Some(Value::String(assignors.first().cloned().unwrap_or_default()))
            }
            (_, value) => value.cloned(),
        };
        settings.set(key.name, value);
    }
    over(settings, &keys::GROUP, group)
}

fn over(mut settings: Settings, table: &'static Table, own: &Props) -> Settings {
    for (name, text) in own {
        if let Some(key) = table.get(name)
            && let Ok(value) = Value::parse(key, text)
        {
            settings.set(name, Some(value));
        }
    }
    settings
}

fn describe_resource(
    table: &'static Table,
    settings: &Settings,
    own: &Props,
    synonyms: impl Fn(&str, Option<&String>, &Option<String>) -> Vec<Synonym>,
) -> Vec<ConfigEntry> {
    let set = extra(table, own).into_iter().map(|(name, value)| (name, Some(value.to_string())));
    let known = public(settings).into_iter().map(|(key, value)| (key.name, value.map(Value::to_text)));
    let entries = set.chain(known).map(|(name, value)| {
        let kind = table.get(name).map(|key| key.kind);
        let value = value.filter(|_| !is_sensitive(kind));
        let synonyms = synonyms(name, own.get(name), &value);
        entry(name, kind, value, synonyms)
    });
    entries.collect()
}

/// Builds an entry for a resource other than a broker.
fn entry(name: &str, kind: Option<Kind>, value: Option<String>, synonyms: Vec<Synonym>) -> ConfigEntry {
    ConfigEntry {
        name: name.to_string(),
        value,
        read_only: false,
        source: source_of(&synonyms),
        is_sensitive: is_sensitive(kind),
        synonyms,
        kind,
    }
}

fn is_sensitive(kind: Option<Kind>) -> bool {
    kind.is_none_or(|kind| kind == Kind::Password)
}

/// Returns the unknown and internal keys that are set. They are described only in that case.
fn extra<'a>(table: &Table, originals: &'a Props) -> Vec<(&'a str, &'a str)> {
    let mut extra: Vec<(&str, &str)> = originals
        .iter()
        .filter(|(name, _)| table.get(name).is_none_or(|key| key.internal))
        .map(|(name, value)| (name.as_str(), value.as_str()))
        .collect();
    sort_as_hash_map(&mut extra, buckets_copied_from(originals.len()), |(name, _)| name);
    extra
}

/// Every key that is not internal, in response order.
fn public(settings: &Settings) -> Vec<(&'static Key, Option<&Value>)> {
    let mut public: Vec<_> = settings.iter().filter(|(key, _)| !key.internal).collect();
    let buckets = buckets_grown_to(public.len());
    sort_as_hash_map(&mut public, buckets, |(key, _)| key.name);
    public
}

fn broker_entry(file: &StaticConfig, layers: &Layers, name: &str, value: Option<String>) -> ConfigEntry {
    // The keys of plugins are hidden, since they may be secrets. Strimzi's operator compares this one with
    // its own value, and would set it again at every reconciliation.
    let is_allowlist = name == ALLOWLIST;
    let kind = keys::broker_key(name).map(|key| key.kind).or(is_allowlist.then_some(Kind::List));
    let is_threshold = name == super::slow_requests::KEY;
    let kind = kind.or(is_threshold.then_some(Kind::Long));
    // `corelog slow-requests` and `corelog clients` find a broker's web console by the first two, and other
    // consoles by the third.
    let is_admin = matches!(name, "corelog.admin.listener" | "corelog.admin.tls" | "corelog.console.peers");
    let kind = kind.or(is_admin.then_some(Kind::String));
    let is_sensitive = is_sensitive(kind);
    let synonyms = broker_synonyms(file, layers, name, is_sensitive);
    ConfigEntry {
        name: name.to_string(),
        value: value.filter(|_| !is_sensitive),
        read_only: !keys::is_dynamic(name) && !is_allowlist && !is_threshold,
        source: source_of(&synonyms),
        is_sensitive,
        synonyms,
        kind,
    }
}

fn source_of(synonyms: &[Synonym]) -> Source {
    synonyms.first().map_or(Source::Default, |synonym| synonym.source)
}

fn synonym(name: &str, value: Option<String>, source: Source) -> Synonym {
    Synonym { name: name.to_string(), value, source }
}

/// Lists every synonym of the key, layer by layer, starting at the first entry with the key's own name.
fn broker_synonyms(file: &StaticConfig, layers: &Layers, name: &str, is_sensitive: bool) -> Vec<Synonym> {
    let names = keys::broker_synonyms_with_base(name);
    let mut synonyms = Vec::new();
    let layers = [
        (&layers.broker, Source::Broker),
        (&layers.cluster, Source::ClusterDefault),
        (file.originals(), Source::File),
    ];
    for (layer, source) in layers {
        for name in &names {
            if let Some(value) = layer.get(*name) {
                synonyms.push(synonym(name, (!is_sensitive).then(|| value.clone()), source));
            }
        }
    }
    for name in &names {
        if let Some(DefaultValue::Text(preset)) = keys::BROKER.get(name).map(|key| key.default) {
            synonyms.push(synonym(name, Some(preset.to_string()), Source::Default));
        }
    }
    let own = synonyms.iter().position(|synonym| synonym.name == name).unwrap_or(synonyms.len());
    synonyms.drain(..own);
    synonyms
}
