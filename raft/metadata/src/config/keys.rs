//! The tables of all keys: each key of Kafka 4.4 is declared here once, and nowhere else.
//!
//! `BROKER` has the keys of `server.properties`. The other tables belong to the resources that can be altered
//! at run time. The order within a table is Kafka's own order of definition: it decides which of two wrong
//! values is reported, and, where two names fall into one hash bucket, which DescribeConfigs returns first.

mod coordinators;
mod log;
mod resources;
mod security;
mod server;

pub use coordinators::NO_OP_PERSISTERS;

use crate::config::key::{Class, Key, Listener, Table, Update, join, sorted};
use crate::config::{policy, prometheus_reporter, static_quotas};

static BROKER_KEYS: [Key; 382] = join(&[
    log::REMOTE_LOG,
    server::SERVER,
    server::KRAFT,
    server::METADATA_LOG,
    server::NETWORK,
    log::REPLICATION,
    coordinators::GROUP,
    log::CLEANER,
    log::LOG,
    coordinators::SHARE_GROUP,
    coordinators::SHARE_COORDINATOR,
    coordinators::TRANSACTION_LOG,
    coordinators::TRANSACTION_STATE,
    server::QUORUM,
    server::METRICS,
    server::QUOTA,
    security::SECURITY,
    security::DELEGATION_TOKEN,
    coordinators::ADD_PARTITIONS_TO_TXN,
]);
static TOPIC_KEYS: [Key; 38] = join(&[resources::TOPIC]);
static GROUP_KEYS: [Key; 27] = join(&[resources::GROUP]);
static CLIENT_METRICS_KEYS: [Key; 3] = join(&[resources::CLIENT_METRICS]);
static DYNAMIC_ONLY_KEYS: [Key; 3] = join(&[resources::DYNAMIC_ONLY]);
static CLIENT_QUOTA_KEYS: [Key; 4] = join(&[resources::CLIENT_QUOTA]);
static STATIC_QUOTA_KEYS: [Key; 7] = join(&[resources::STATIC_QUOTA]);
static REMOTE_LOG_METADATA_KEYS: [Key; 5] = join(&[log::REMOTE_LOG_METADATA]);
static IP_QUOTA_KEYS: [Key; 1] = join(&[resources::IP_QUOTA]);

/// Every key of `server.properties`.
pub static BROKER: Table = Table::new(&BROKER_KEYS, &sorted(&BROKER_KEYS));
/// Broker keys that can be set at run time only.
pub static DYNAMIC_ONLY: Table = Table::new(&DYNAMIC_ONLY_KEYS, &sorted(&DYNAMIC_ONLY_KEYS));
pub static TOPIC: Table = Table::new(&TOPIC_KEYS, &sorted(&TOPIC_KEYS));
pub static GROUP: Table = Table::new(&GROUP_KEYS, &sorted(&GROUP_KEYS));
pub static CLIENT_METRICS: Table = Table::new(&CLIENT_METRICS_KEYS, &sorted(&CLIENT_METRICS_KEYS));
/// Quotas of users and client ids.
pub static CLIENT_QUOTA: Table = Table::new(&CLIENT_QUOTA_KEYS, &sorted(&CLIENT_QUOTA_KEYS));
/// The keys of Strimzi's quota plugin in `server.properties`.
pub static STATIC_QUOTA: Table = Table::new(&STATIC_QUOTA_KEYS, &sorted(&STATIC_QUOTA_KEYS));
/// Quotas of IP addresses.
pub static IP_QUOTA: Table = Table::new(&IP_QUOTA_KEYS, &sorted(&IP_QUOTA_KEYS));
/// The keys of the remote log metadata manager, without their prefix.
pub static REMOTE_LOG_METADATA: Table =
    Table::new(&REMOTE_LOG_METADATA_KEYS, &sorted(&REMOTE_LOG_METADATA_KEYS));

/// Keys that `StandardAuthorizer` reads from `server.properties`, and that are in none of the tables.
pub const AUTHORIZER: [&str; 2] = [crate::authorizer::SUPER_USERS, crate::authorizer::ALLOW_EVERYONE];

/// The broker key that holds the default of a topic key.
pub fn topic_synonym(topic_key: &str) -> Option<&'static str> {
    resources::TOPIC_SYNONYMS.iter().find(|(topic, _)| *topic == topic_key).map(|(_, broker)| *broker)
}

/// The broker key that holds the default of a group key.
pub fn group_synonym(group_key: &str) -> Option<&'static str> {
    resources::GROUP_SYNONYMS.iter().find(|(group, _)| *group == group_key).map(|(_, broker)| *broker)
}

/// Returns the key's synonyms in order of precedence. The first that is set wins.
pub fn broker_synonyms(name: &str) -> Vec<&str> {
    match name {
        "log.roll.ms" | "log.roll.hours" => vec!["log.roll.ms", "log.roll.hours"],
        "log.roll.jitter.ms" | "log.roll.jitter.hours" => vec!["log.roll.jitter.ms", "log.roll.jitter.hours"],
        "log.flush.interval.ms" => vec!["log.flush.interval.ms", "log.flush.scheduler.interval.ms"],
        "log.retention.ms" | "log.retention.minutes" | "log.retention.hours" => {
            vec!["log.retention.ms", "log.retention.minutes", "log.retention.hours"]
        }
        _ => vec![name],
    }
}

/// As `broker_synonyms`, and for `listener.name.NAME.KEY` also the plain key it overrides.
pub fn broker_synonyms_with_base(name: &str) -> Vec<&str> {
    let Some(base) = listener_base(name) else { return broker_synonyms(name) };
    let mechanism =
        BROKER.keys().iter().find(|k| k.listener == Listener::Mechanism && base.ends_with(k.name));
    vec![name, mechanism.map_or(base, |k| k.name)]
}

/// The part of `listener.name.NAME.REST` after the listener's name. A listener's name holds no dot in this
/// form.
pub fn listener_base(name: &str) -> Option<&str> {
    let (_, base) = name.strip_prefix("listener.name.")?.split_once('.')?;
    Some(base)
}

/// Looks up a static, dynamic-only or listener-prefixed broker key.
pub fn broker_key(name: &str) -> Option<&'static Key> {
    BROKER.get(name).or_else(|| DYNAMIC_ONLY.get(name)).or_else(|| {
        let base = *broker_synonyms_with_base(name).get(1)?;
        listener_base(name)?;
        BROKER.get(base)
    })
}

/// Whether the plain key may change at run time.
pub fn is_dynamic(name: &str) -> bool {
    BROKER.get(name).is_some_and(|key| key.update != Update::ReadOnly) || DYNAMIC_ONLY.get(name).is_some()
}

/// Whether Corelog knows the key: it is in one of the tables, or a Kafka component reads it directly.
pub fn is_known(name: &str) -> bool {
    broker_key(name).is_some()
        || ["rlmm.config.", "rsm.config."].iter().any(|prefix| name.starts_with(prefix))
        || AUTHORIZER.contains(&name)
        || STATIC_QUOTA.get(name).is_some()
        || static_quotas::is_idle(name)
        || name == policy::POLICIES
        || name.starts_with(policy::PREFIX)
        || name.starts_with("config.providers.")
        || prometheus_reporter::KEYS.contains(&name)
        || is_listener_mechanism(name)
}

/// Whether the key is `listener.name.NAME.MECHANISM.sasl.mechanism`, which only repeats its own prefix.
fn is_listener_mechanism(name: &str) -> bool {
    listener_base(name).and_then(|base| base.split_once('.')).is_some_and(|(_, key)| key == "sasl.mechanism")
}

/// Returns the reason if Corelog does not support this value, given in Kafka's text form.
pub fn unsupported_reason(key: &Key, text: &str) -> Option<&'static str> {
    let (unless, why): (&[&str], _) = match key.class {
        Class::Unsupported { unless, why } => (unless, why),
        _ => return None,
    };
    let is_preset = match key.default {
        crate::config::key::DefaultValue::Text(preset) => preset == text,
        _ => false,
    };
    (!is_preset && !unless.contains(&text)).then_some(why)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::key::DefaultValue;
    use crate::config::value::Value;

    const TABLES: [&Table; 8] =
        [&BROKER, &DYNAMIC_ONLY, &TOPIC, &GROUP, &CLIENT_METRICS, &CLIENT_QUOTA, &IP_QUOTA, &STATIC_QUOTA];

    #[test]
    fn every_default_parses_to_itself_and_is_valid() {
        for key in TABLES.iter().flat_map(|table| table.keys()) {
            let DefaultValue::Text(text) = key.default else { continue };
            let value = Value::parse(key, text).unwrap_or_else(|e| panic!("{}: {}", key.name, e.message));
            assert_eq!(value.to_text(), text, "{}", key.name);
        }
    }

    #[test]
    fn config_key_names_are_unique() {
        for table in TABLES {
            for (at, key) in table.keys().iter().enumerate() {
                assert_eq!(table.position(key.name), Some(at), "{}", key.name);
            }
            assert!(table.get("no.such.key").is_none());
        }
    }

    #[test]
    fn every_synonym_names_a_key_of_its_table() {
        for (topic, broker) in resources::TOPIC_SYNONYMS {
            assert!(TOPIC.get(topic).is_some() && BROKER.get(broker).is_some(), "{topic} {broker}");
        }
        for (group, broker) in resources::GROUP_SYNONYMS {
            assert!(GROUP.get(group).is_some() && BROKER.get(broker).is_some(), "{group} {broker}");
        }
    }

    #[test]
    fn a_listener_override_resolves_to_its_base_key() {
        assert_eq!(
            broker_synonyms_with_base("listener.name.a.ssl.keystore.location"),
            ["listener.name.a.ssl.keystore.location", "ssl.keystore.location"]
        );
        assert_eq!(
            broker_synonyms_with_base("listener.name.a.plain.sasl.jaas.config"),
            ["listener.name.a.plain.sasl.jaas.config", "sasl.jaas.config"]
        );
        assert!(broker_key("listener.name.a.plain.sasl.jaas.config").is_some_and(Key::is_secret));
        assert!(broker_key("listener.name.a").is_none());
        assert!(broker_key("listener.name.a.").is_none());
    }

    #[test]
    fn a_plugin_key_accepts_only_built_in_classes() {
        let key = BROKER.get("create.topic.policy.class.name").unwrap();
        assert!(unsupported_reason(key, policy::CLASS).is_none());
        assert!(unsupported_reason(key, "com.example.Policy").is_some());
        let key = BROKER.get("num.partitions").unwrap();
        assert!(unsupported_reason(key, "77").is_none());
    }

    #[test]
    fn the_sets_of_dynamic_keys_have_kafkas_sizes() {
        let count = |update| BROKER.keys().iter().filter(|k| k.update == update).count();
        assert_eq!(count(Update::PerBroker), 37);
        assert_eq!(count(Update::ClusterWide) + DYNAMIC_ONLY.keys().len(), 74);
    }
}
