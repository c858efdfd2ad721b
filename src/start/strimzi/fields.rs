//! Traces config keys and variables back to the fields of the Kafka resource, which is all that a user edits.

use super::Pod;
use crate::settings::{config_warnings, environment};
use metadata::config::Props;
use std::collections::BTreeSet;

pub const STORAGE: &str = "spec.storage of the KafkaNodePool";
const LISTENERS: &str = "spec.kafka.listeners";
const TIERED_STORAGE: &str = "spec.kafka.tieredStorage";
const SYSTEM_PROPERTIES: &str = "spec.kafka.jvmOptions.javaSystemProperties";
const VARIABLES: &str = "spec.kafka.template.kafkaContainer.env";
const JAVA_OPTIONS: [&str; 3] = ["KAFKA_OPTS", "JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS"];

/// The prefixes of keys and Java options that do not come from `spec.kafka.config`.
const FIELDS: [(&str, &str); 23] = [
    ("authorizer.class.name", "spec.kafka.authorization"),
    ("super.users", "spec.kafka.authorization"),
    ("listener.", LISTENERS),
    ("advertised.listeners", LISTENERS),
    ("broker.rack", "spec.kafka.rack"),
    ("client.quota.callback.static.", "spec.kafka.quotas"),
    ("prometheus.metrics.reporter.", "spec.kafka.metricsConfig"),
    ("remote.log.storage.", TIERED_STORAGE),
    ("remote.log.metadata.manager.", TIERED_STORAGE),
    ("rlmm.config.remote.log.metadata.common.client.", TIERED_STORAGE),
    ("rsm.config.", TIERED_STORAGE),
    ("log.dirs", STORAGE),
    ("metadata.log.dir", STORAGE),
    ("node.id", "metadata.annotations of the KafkaNodePool"),
    ("process.roles", "spec.roles of the KafkaNodePool"),
    ("controller.quorum.voters", "spec.replicas of the KafkaNodePool"),
    ("metadata.version", "spec.kafka.metadataVersion"),
    ("KAFKA_OPTS", SYSTEM_PROPERTIES),
    ("com.sun.net.", SYSTEM_PROPERTIES),
    ("java.security.", SYSTEM_PROPERTIES),
    ("javax.net.", SYSTEM_PROPERTIES),
    ("jdk.", SYSTEM_PROPERTIES),
    ("ocsp.", SYSTEM_PROPERTIES),
];

/// Prefixes an error with the fields behind the keys and listeners that it names.
pub fn explain(error: &str, props: &Props) -> String {
    let words = error.split(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c));
    let words = words.map(|word| word.trim_start_matches("-D").trim_end_matches('.'));
    let fields: BTreeSet<String> = words.filter_map(|word| field_of(word, props)).collect();
    if fields.is_empty() {
        error.to_owned()
    } else {
        format!("{}: {error}", Vec::from_iter(fields).join(", "))
    }
}

/// The fields that only a JVM could honour and that guard neither data nor access, each with a hint. No hint
/// quotes a value.
pub fn without_effect(pod: &Pod) -> Vec<(&'static str, String)> {
    let mut fields = Vec::new();
    for option in java_options(pod).filter(|it| !environment::are_all_read(it)) {
        if let Some((name, _)) = option.strip_prefix("-D").and_then(|property| property.split_once('=')) {
            fields.push((SYSTEM_PROPERTIES, format!("{name} is not read")));
        }
    }
    fields
}

/// Rejects the plugins that only get a warning outside a pod.
pub fn check_plugins(pod: &Pod, props: &Props) -> Result<(), String> {
    if let Some((key, _)) =
        props.iter().find(|(key, value)| config_warnings::names_custom_reporter(key, value))
    {
        return Err(format!("spec.kafka.config: {key} names a Java class that is not built in; remove it"));
    }
    let is_agent =
        |option: &str| ["-javaagent", "-agentlib", "-agentpath"].iter().any(|it| option.starts_with(it));
    if java_options(pod).any(|option| is_agent(option) && !environment::are_all_read(option)) {
        let variables = JAVA_OPTIONS.join(", ");
        return Err(format!(
            "{VARIABLES}: Java agents but the JMX exporter and Jolokia cannot be loaded; remove them from {variables}"
        ));
    }
    Ok(())
}

fn java_options(pod: &Pod) -> impl Iterator<Item = &str> {
    JAVA_OPTIONS.into_iter().filter_map(|name| pod.variable(name)).flat_map(str::split_whitespace)
}

fn field_of(word: &str, props: &Props) -> Option<String> {
    // The operator names a listener `NAME-PORT`.
    let listener =
        word.strip_prefix("listener.name.").and_then(|rest| rest.split('.').next()).unwrap_or(word);
    let mut endpoints = props.get("listeners").into_iter().flat_map(|list| list.split(','));
    if endpoints.any(|it| it.split_once(':').is_some_and(|(name, _)| name.eq_ignore_ascii_case(listener))) {
        let name = listener.rsplit_once('-')?.0.to_lowercase();
        let is_internal = ["controlplane", "replication"].contains(&&*name);
        return (!is_internal).then(|| format!("{LISTENERS}[{name}]"));
    }
    match FIELDS.iter().find(|(prefix, _)| word.starts_with(prefix)) {
        Some((_, field)) => Some((*field).to_owned()),
        None => (word.contains('.') && props.contains_key(word)).then(|| "spec.kafka.config".to_owned()),
    }
}
