//! Converts variables to config keys, and reports the variables that are not keys.
//!
//! Invariant: a `KAFKA_*` variable becomes a key or gets a note, unless it configures JMX, or only describes
//! the image or a Kubernetes service.

use super::Draft;
use crate::admin::java::options::is_service_link;
use crate::log::Level;
use crate::settings::environment;
use metadata::config::properties;
use std::collections::BTreeMap;

pub const BITNAMI: &str = "KAFKA_CFG_";
const ROOT_LOG_LEVEL: &str = "KAFKA_LOG4J_ROOT_LOGLEVEL";

/// Converts the remaining variables to config keys. Bitnami's `KAFKA_CFG_*` form takes precedence, because
/// only Bitnami's image reads that form.
pub fn apply(draft: &mut Draft) -> Result<(), String> {
    if log_level(&draft.variables).is_some() {
        draft.variables.remove(ROOT_LOG_LEVEL);
    }
    let mut variables: Vec<_> = std::mem::take(&mut draft.variables).into_iter().collect();
    variables.retain(|(name, value)| {
        !is_service_link(name, value) && !["KAFKA_HOME", "KAFKA_VERSION"].contains(&&**name)
    });
    variables.sort_by_key(|(name, _)| name.starts_with(BITNAMI));
    for (name, value) in variables {
        if name == "KAFKA_OPTS" {
            draft.variables.insert(name.clone(), value.clone());
            if environment::are_all_read(&value) {
                continue;
            }
        }
        let is_of_image = ["KAFKA_JMX_PORT", "KAFKA_JMX_HOSTNAME"].contains(&&*name);
        if is_of_image || environment::is_for_java_ports(&name, &value) {
            continue;
        }
        if let Some((level, hint)) = replacement(name.trim_end_matches(super::files::SUFFIX)) {
            if !value.is_empty() {
                draft.note_no_effect(level, &name, hint);
            }
        } else if let Some(key) = key_of(&name) {
            // Compose files set these keys to an empty value on controllers, to unset them.
            if value.is_empty() && ["listeners", "advertised.listeners"].contains(&&*key) {
                continue;
            }
            let value = unescape(&value).map_err(|why| format!("{name}: {why}"))?;
            let is_changed = draft.props.insert(key.clone(), value.clone()).is_some_and(|old| old != value);
            if let Some(loser) = draft.origins.insert(key, name.clone()).filter(|_| is_changed) {
                draft.note_no_effect(Level::Warn, &loser, &format!("{name} sets the same key"));
            }
        }
    }
    Ok(())
}

/// Invalid UTF-8 was replaced when the variables were read, which would change a path or a password.
pub fn check_encoding(variables: &BTreeMap<String, String>) -> Result<(), String> {
    let is_read = |name: &str| name.starts_with("KAFKA_") || name == "CLUSTER_ID";
    match variables.iter().find(|(name, value)| is_read(name) && value.contains(char::REPLACEMENT_CHARACTER))
    {
        Some((name, _)) => Err(format!("{name} is not valid UTF-8")),
        None => Ok(()),
    }
}

/// The level that log4j's root logger would have, unless `CORELOG_LOG` is set.
pub fn log_level(variables: &BTreeMap<String, String>) -> Option<Level> {
    if variables.get("CORELOG_LOG").is_some_and(|level| !level.is_empty()) {
        return None;
    }
    match &*variables.get(ROOT_LOG_LEVEL)?.trim().to_ascii_lowercase() {
        "off" | "fatal" => Some(Level::Error),
        "trace" | "all" => Some(Level::Debug),
        other => Level::parse(other),
    }
}

pub fn key_of(name: &str) -> Option<String> {
    let rest = name.strip_prefix(BITNAMI).or_else(|| name.strip_prefix("KAFKA_"))?;
    let key = rest.to_ascii_lowercase().replace('_', ".").replace("...", "-").replace("..", "_");
    Some(if name.starts_with(BITNAMI) {
        key.replace("name.sasl.ssl.", "name.sasl_ssl.")
            .replace("name.sasl.plaintext.", "name.sasl_plaintext.")
    } else {
        key
    })
}

/// The images paste a value into a properties file, so its backslashes are escapes. Unlike there, a line
/// break stays in the value.
fn unescape(value: &str) -> Result<String, &'static str> {
    let mut line = "key=".to_owned();
    let mut is_escaped = false;
    for c in value.trim_end_matches(['\r', '\n']).chars().filter(|c| *c != '\r') {
        match c {
            '\n' if !is_escaped => line.push_str("\\n"),
            _ if c.is_ascii() => line.push(c),
            _ => {
                // A backslash before a non-ASCII character has no effect. It is removed, so that it does not
                // escape the backslash of the `\u` sequence added here.
                line.truncate(line.len() - usize::from(is_escaped));
                line.extend(c.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")));
            }
        }
        is_escaped = c == '\\' && !is_escaped;
    }
    let entries = properties::parse(line.as_bytes()).map_err(|_| "\\u needs four hexadecimal digits")?;
    Ok(entries.into_iter().next().map_or_default(|entry| entry.value))
}

/// Names the replacement for a variable that is not a config key.
fn replacement(name: &str) -> Option<(Level, &'static str)> {
    const JMX: &str = "set KAFKA_JMX_PORT, KAFKA_JMX_HOSTNAME and KAFKA_JMX_OPTS";
    const LOGGING: &str = "set CORELOG_LOG and CORELOG_LOG_FORMAT; the log goes to standard error";
    Some(match name {
        "KAFKA_OPTS" | "KAFKA_JMX_OPTS" | "EXTRA_ARGS" | "JAVA_TOOL_OPTIONS" => {
            (Level::Warn, environment::JAVA_OPTIONS_HINT)
        }
        "KAFKA_HEAP_OPTS" => {
            (Level::Info, "there is no heap; KAFKA_QUEUED_MAX_REQUEST_BYTES bounds the buffers")
        }
        "KAFKA_JVM_PERFORMANCE_OPTS" | "KAFKA_GC_LOG_OPTS" | "KAFKA_DEBUG" => {
            (Level::Info, "there is no JVM; KAFKA_CORELOG_SHARDS sets the number of threads")
        }
        "LOG_DIR" | "BITNAMI_DEBUG" => (Level::Info, LOGGING),
        "ALLOW_PLAINTEXT_LISTENER" => (Level::Info, "plaintext listeners need no permission"),
        "KAFKA_ENABLE_KRAFT" => (Level::Info, "KRaft is the only mode"),
        "KAFKA_KRAFT_BOOTSTRAP_SCRAM_USERS" => (Level::Info, "the format always creates the SCRAM users"),
        "KAFKA_INTER_BROKER_CLIENT_ID"
        | "KAFKA_INTER_BROKER_CLIENT_SECRET"
        | "KAFKA_CONTROLLER_CLIENT_ID"
        | "KAFKA_CONTROLLER_CLIENT_SECRET" => {
            (Level::Info, "the listener's sasl.jaas.config names the OAuth client")
        }
        "KAFKA_CREATE_TOPICS" => (Level::Warn, "run kafka-topics.sh --create in a second container"),
        "KAFKA_CLIENT_LISTENER_NAME" | "KAFKA_CLIENT_SASL_MECHANISM" => {
            (Level::Info, "no client properties are generated; pass your own with --command-config")
        }
        "KAFKA_MOUNTED_CONF_DIR" => (Level::Warn, "mount the files in /bitnami/kafka/config"),
        _ if name.starts_with("KAFKA_JMX_") => (Level::Warn, JMX),
        _ if name.starts_with("KAFKA_") && name.contains("LOG4J") => (Level::Warn, LOGGING),
        _ if name.starts_with("CONFLUENT_") || name.starts_with("KAFKA_CONFLUENT_") => {
            (Level::Warn, "Confluent's extensions are not part of Apache Kafka")
        }
        _ => return None,
    })
}
