//! Environment variables that Kafka's scripts and container image act on and Corelog does not. A node logs
//! their names at startup. With `--from-env`, `container` decides which have an effect.
//!
//! Invariant: values are never logged, because they may hold secrets.

use crate::admin::java::options::{self, is_service_link};
use crate::log;
use crate::settings::Settings;
use std::collections::BTreeMap;

pub const JAVA_OPTIONS_HINT: &str = "there is no JVM; only the options for JMX, the JMX exporter, Jolokia, HTTP \
    proxies, java.net.preferIPv6Addresses and javax.net.ssl.trustStore*, and the SASL options in KAFKA_OPTS, \
    are read";

/// What a variable was meant to configure.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Purpose {
    Config,
    Jmx,
    Logging,
    /// Java options, which may load an agent or a login module.
    JavaOptions,
    JvmTuning,
}

/// A message that is logged once the log is open.
#[derive(Debug)]
pub struct Note {
    pub is_warning: bool,
    pub message: &'static str,
    pub fields: Vec<(&'static str, String)>,
}

impl Note {
    fn log(&self) {
        let fields: Vec<log::Field> = self.fields.iter().map(|(name, value)| (*name, value as _)).collect();
        let write = if self.is_warning { log::warn } else { log::info };
        write(self.message, &fields);
    }
}

/// Logs the variables that have no effect, in one message per purpose.
pub fn report(settings: &Settings) {
    if let Some(notes) = &settings.container_notes {
        return notes.iter().for_each(Note::log);
    }
    let mut by_purpose: BTreeMap<Purpose, Vec<String>> = BTreeMap::new();
    for (name, value) in std::env::vars_os() {
        let name = name.to_string_lossy().into_owned();
        if let Some(purpose) = purpose(&name, &value.to_string_lossy())
            && !settings.refers_to_variable(&name)
        {
            by_purpose.entry(purpose).or_default().push(name);
        }
    }
    for (purpose, mut names) in by_purpose {
        names.sort();
        let hint = match purpose {
            Purpose::Config => {
                "start with --from-env, or set the key in server.properties or with --override"
            }
            Purpose::Jmx => "set JMX_PORT and KAFKA_JMX_OPTS, or start with --from-env",
            Purpose::Logging => "use --log-level and --log-format",
            Purpose::JavaOptions => JAVA_OPTIONS_HINT,
            Purpose::JvmTuning => "there is no JVM",
        };
        let write = if purpose == Purpose::JvmTuning { log::info } else { log::warn };
        write("environment variables have no effect", &[("variables", &names.join(",")), ("hint", &hint)]);
    }
}

pub fn are_all_read(java_options: &str) -> bool {
    java_options.split_whitespace().all(is_read)
}

/// Whether a variable only names or configures the JMX port, the ports of the agents, HTTP proxies and the
/// address family.
pub fn is_for_java_ports(name: &str, value: &str) -> bool {
    // `kafka-run-class.sh` takes these three from the start of `EXTRA_ARGS`.
    let is_known = |word| {
        options::is_read(word) || is_for_network(word) || ["-name", "kafkaServer", "-loggc"].contains(&word)
    };
    match name {
        "JMX_PORT" => true,
        "KAFKA_JMX_OPTS" => value.split_whitespace().all(|word| word.starts_with("-D") || is_known(word)),
        "EXTRA_ARGS" | "JAVA_TOOL_OPTIONS" => value.split_whitespace().all(is_known),
        _ => false,
    }
}

fn purpose(name: &str, value: &str) -> Option<Purpose> {
    if value.is_empty() || is_service_link(name, value) || is_for_java_ports(name, value) {
        return None;
    }
    Some(match name {
        "CLUSTER_ID" => Purpose::Config,
        "EXTRA_ARGS" => Purpose::JavaOptions,
        _ => match name.strip_prefix("KAFKA_")? {
            "HOME" | "VERSION" => return None,
            "OPTS" if are_all_read(value) => return None,
            "OPTS" | "JMX_OPTS" => Purpose::JavaOptions,
            "HEAP_OPTS" | "JVM_PERFORMANCE_OPTS" | "GC_LOG_OPTS" | "DEBUG" => Purpose::JvmTuning,
            rest if rest.starts_with("JMX_") => Purpose::Jmx,
            rest if rest.contains("LOG4J") => Purpose::Logging,
            _ => Purpose::Config,
        },
    })
}

/// Whether Corelog reads this Java option.
fn is_read(option: &str) -> bool {
    let prefixes = [
        "-Djava.security.auth.login.config=",
        "-Djava.security.krb5.conf=",
        "-Djavax.net.ssl.trustStore",
        "-Dorg.apache.kafka.sasl.oauthbearer.allowed.",
        "-Doauth.",
    ];
    prefixes.iter().any(|prefix| option.starts_with(prefix))
        || options::is_read(option)
        || is_for_network(option)
}

fn is_for_network(option: &str) -> bool {
    let property = option.strip_prefix("-D").and_then(|it| it.split_once('='));
    property.is_some_and(|(name, _)| tls::proxy::is_property(name) || name == tls::jvm::PREFER_IPV6)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kafkas_variables_are_recognised_and_kubernetes_service_links_are_not() {
        for (name, value, expected) in [
            ("JMX_PORT", "9999", None),
            ("KAFKA_JMX_OPTS", "-Dx", None),
            ("KAFKA_JMX_OPTS", "-javaagent:x", Some(Purpose::JavaOptions)),
            ("KAFKA_JMX_PORT", "9999", Some(Purpose::Jmx)),
            ("EXTRA_ARGS", "-name kafkaServer -javaagent:/jolokia.jar", None),
            ("KAFKA_OPTS", "-javaagent:/jmx_prometheus_javaagent.jar=7071:/rules.yml", None),
            ("KAFKA_LOG4J_OPTS", "-Dx", Some(Purpose::Logging)),
            ("KAFKA_OPTS", "-javaagent:x", Some(Purpose::JavaOptions)),
            ("KAFKA_HEAP_OPTS", "-Xmx1G", Some(Purpose::JvmTuning)),
            ("KAFKA_NUM_PARTITIONS", "7", Some(Purpose::Config)),
            ("KAFKA_CFG_NODE_ID", "7", Some(Purpose::Config)),
            ("CLUSTER_ID", "abc", Some(Purpose::Config)),
            ("KAFKA_OPTS", "-Djava.security.krb5.conf=x -Doauth.client.id=y", None),
            ("KAFKA_OPTS", "-Dhttps.proxyHost=a -Dhttp.nonProxyHosts=", None),
            ("EXTRA_ARGS", "-Dhttp.proxyPort=1", None),
            ("KAFKA_OPTS", "-Djava.net.preferIPv6Addresses=true", None),
            ("JMX_PORT", "", None),
            ("KAFKA_HOME", "/opt/kafka", None),
            ("KAFKA_PORT", "tcp://service:9092", None),
            ("KAFKA_PORT_9092_TCP_PROTO", "tcp", None),
            ("KAFKA_SERVICE_HOST", "service", None),
            ("PATH", "/bin", None),
        ] {
            assert_eq!(purpose(name, value), expected, "{name}");
        }
    }
}
