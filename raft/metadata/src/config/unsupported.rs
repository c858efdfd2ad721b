//! Finds the dynamic broker configs that `server.properties` could not have, such as a plugin that Kafka has
//! stored in the metadata log. A node, `corelog inspect --takeover` and AlterConfigs share these rules.
//!
//! Invariants:
//! - a config that decides access is never ignored, unless [`IGNORED_KEY`] names it;
//! - no message quotes a value, which may be a secret.

use security::jaas::Entry;
use security::sasl::{classes, settings::is_known_module};

use super::dynamic::{Scope, needs_restart};
use super::key::{Key, Kind, Update};
use super::value::Value;
use super::{Props, java, keys, prometheus_reporter};

/// The static key that lists the dynamic configs that a node may start without.
pub const IGNORED_KEY: &str = "corelog.ignored.dynamic.configs";

const JAAS: &str = "sasl.jaas.config";
const SSL_ENGINE_FACTORY: &str = "ssl.engine.factory.class";
/// The keys that decide whether a client is authenticated, as which principal, and what it is authorized for.
const ACCESS_KEYS: [&str; 12] = [
    "authorizer.class.name",
    "principal.builder.class",
    "sasl.client.callback.handler.class",
    JAAS,
    "sasl.login.callback.handler.class",
    "sasl.login.class",
    "sasl.oauthbearer.jwt.retriever.class",
    "sasl.oauthbearer.jwt.validator.class",
    "sasl.server.callback.handler.class",
    "security.providers",
    "ssl.client.auth",
    SSL_ENGINE_FACTORY,
];
const CONFIG_PROVIDERS: [&str; 5] = [
    "io.strimzi.kafka.KubernetesConfigMapConfigProvider",
    "io.strimzi.kafka.KubernetesSecretConfigProvider",
    "org.apache.kafka.common.config.provider.DirectoryConfigProvider",
    "org.apache.kafka.common.config.provider.EnvVarConfigProvider",
    "org.apache.kafka.common.config.provider.FileConfigProvider",
];
const NO_CLASS: &str = "it names a Java class that Corelog cannot run";
const INVALID: &str = "its value is invalid";

/// A dynamic config that has no effect.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Unsupported {
    pub key: String,
    pub scope: Scope,
    pub why: &'static str,
    pub verdict: Verdict,
}

/// In ascending order of severity.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Verdict {
    Warn,
    /// It decides access, but Kafka does not apply it at this level either. A running node continues, since
    /// one cluster default would otherwise stop all nodes at once.
    StopStart,
    /// It decides access. A running node stops too.
    Stop,
}

/// Checks one layer of dynamic configs. `file` is the static config.
#[must_use]
pub fn find(file: &Props, layer: &Props, scope: Scope) -> Vec<Unsupported> {
    let ignored = file.get(IGNORED_KEY).map_or_default(|text| java::split_list(text));
    let check = |(name, text): (&String, &String)| {
        let (why, verdict) = match access_reason(name, text) {
            None => (other_reason(file, name, text)?, Verdict::Warn),
            Some(why) if ignored.contains(name) => (why, Verdict::Warn),
            Some(why) if scope == Scope::Cluster || needs_restart(name) => (why, Verdict::StopStart),
            Some(why) => (why, Verdict::Stop),
        };
        Some(Unsupported { key: name.clone(), scope, why, verdict })
    };
    layer.iter().filter_map(check).collect()
}

/// The error with which a node stops if a verdict is `least` or more severe. It says how to remove the keys.
#[must_use]
pub fn error(all: &[Unsupported], least: Verdict, node_id: i32) -> Option<String> {
    if all.iter().all(|it| it.verdict < least) {
        return None;
    }
    let mut causes = Vec::new();
    let mut names = Vec::new();
    let mut commands = Vec::new();
    for it in all.iter().filter(|it| it.verdict > Verdict::Warn) {
        let name = it.key.escape_debug().to_string();
        let entity = match it.scope {
            Scope::Broker => format!("--entity-name {node_id}"),
            Scope::Cluster => "--entity-default".to_owned(),
        };
        causes.push(format!("{name}: {}", it.why));
        commands.push(format!(
            "`corelog configs --bootstrap-server HOST:PORT --alter --entity-type brokers {entity} \
             --delete-config {name}`"
        ));
        if !names.contains(&name) {
            names.push(name);
        }
    }
    Some(format!(
        "unsupported dynamic configs decide access: {}. To remove them, start this node with `--override \
         {IGNORED_KEY}={}`, which also works if it is needed for the quorum, and run {}. Clients are then \
         authenticated and authorized without these configs, so check their principals and ACLs first",
        causes.join("; "),
        names.join(","),
        commands.join(" and "),
    ))
}

/// Why the config cannot be honoured, if it decides access. Any listener and mechanism prefix counts, since
/// that listener can be opened at run time.
pub(super) fn access_reason(name: &str, text: &str) -> Option<&'static str> {
    let is_override = |base: &str| {
        name.starts_with("listener.name.") && name.strip_suffix(base).is_some_and(|it| it.ends_with('.'))
    };
    let base = ACCESS_KEYS.into_iter().find(|base| name == *base || is_override(base))?;
    let class = java::trim(text);
    let is_supported = match base {
        // SASL rejects every client if a config provider's value or a JAAS entry turns out to be unusable.
        JAAS => {
            Entry::parse(text).ok().is_none_or(|it| is_known_module(&it.module) || it.module.contains("${"))
        }
        _ if base.starts_with("sasl.") && class.contains("${") => true,
        _ if classes::HANDLER_KEYS.contains(&base) => class.is_empty() || classes::is_known(base, class),
        SSL_ENGINE_FACTORY => {
            ["", "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"].contains(&class)
        }
        _ => return table_reason(keys::BROKER.get(base)?, text),
    };
    (!is_supported).then_some(NO_CLASS)
}

fn other_reason(file: &Props, name: &str, text: &str) -> Option<&'static str> {
    if matches!(name, "metric.reporters" | "kafka.metrics.reporters") {
        let runs = |class: &String| {
            ["", "org.apache.kafka.common.metrics.JmxReporter"].contains(&class.as_str())
                || prometheus_reporter::lists_class(file, name, class)
        };
        let why = "only built-in reporters run, and only if server.properties names them";
        return (!java::split_list(text).iter().all(runs)).then_some(why);
    }
    if name.starts_with("config.providers.") && name.ends_with(".class") && !name.contains(".param.") {
        return (!CONFIG_PROVIDERS.contains(&java::trim(text))).then_some(NO_CLASS);
    }
    let key = keys::broker_key(name)?;
    // A read-only key with a listener prefix may get its value from a config provider.
    if key.update == Update::ReadOnly && text.contains("${") {
        return None;
    }
    table_reason(key, text)
}

fn table_reason(key: &Key, text: &str) -> Option<&'static str> {
    match Value::parse(key, text) {
        Ok(Value::Password(secret)) => keys::unsupported_reason(key, &secret),
        Ok(value) => keys::unsupported_reason(key, &value.to_text()),
        Err(_) if key.kind == Kind::Class => Some(NO_CLASS),
        Err(_) => Some(INVALID),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn props(name: &str, text: &str) -> Props {
        Props::from([(name.to_owned(), text.to_owned())])
    }

    fn verdict(name: &str, text: &str, scope: Scope) -> Option<Verdict> {
        find(&Props::new(), &props(name, text), scope).pop().map(|it| it.verdict)
    }

    #[test]
    fn a_dynamic_class_that_decides_access_stops_the_node_in_every_form() {
        for base in ACCESS_KEYS {
            let text = if base == JAAS { "com.example.Plugin required;" } else { "com.example.Plugin" };
            for prefix in ["", "listener.name.a.", "listener.name.a.oauthbearer.", "listener.name.a.b.plain."]
            {
                let name = format!("{prefix}{base}");
                let expected = if needs_restart(&name) { Verdict::StopStart } else { Verdict::Stop };
                assert_eq!(verdict(&name, text, Scope::Broker), Some(expected), "{name}");
                assert_eq!(verdict(&name, text, Scope::Cluster), Some(Verdict::StopStart), "{name}");
                let ignored =
                    find(&props(IGNORED_KEY, &format!("x, {name}")), &props(&name, text), Scope::Broker);
                assert_eq!(ignored[0].verdict, Verdict::Warn, "{name}");
            }
        }
    }

    #[test]
    fn any_other_unsupported_dynamic_config_only_warns() {
        for name in [
            "metric.reporters",
            "kafka.metrics.reporters",
            "config.providers.vault.class",
            "client.quota.callback.class",
            "create.topic.policy.class.name",
            "replica.selector.class",
            "log.retention.ms",
        ] {
            for scope in [Scope::Broker, Scope::Cluster] {
                assert_eq!(verdict(name, "com.example.Plugin", scope), Some(Verdict::Warn), "{name}");
            }
        }
    }

    #[test]
    fn built_in_classes_are_accepted_in_a_dynamic_config() {
        for (name, text) in [
            ("listener.name.a.principal.builder.class", classes::STRIMZI_PRINCIPAL_BUILDER),
            ("listener.name.a.oauthbearer.sasl.server.callback.handler.class", classes::KAFKA_VALIDATOR),
            ("listener.name.a.oauthbearer.sasl.login.callback.handler.class", "${env:HANDLER}"),
            ("listener.name.a.plain.sasl.jaas.config", "${file:/secrets:jaas}"),
            (
                "listener.name.a.plain.sasl.jaas.config",
                "org.apache.kafka.common.security.plain.PlainLoginModule required;",
            ),
            ("listener.name.a.ssl.client.auth", "required"),
            ("ssl.engine.factory.class", ""),
            ("metric.reporters", "org.apache.kafka.common.metrics.JmxReporter"),
            ("config.providers.env.class", CONFIG_PROVIDERS[3]),
            ("corelog.drained.1", "true"),
        ] {
            assert_eq!(verdict(name, text, Scope::Broker), None, "{name}");
        }
    }

    #[test]
    fn the_error_names_the_key_and_its_removal_but_no_value() {
        let name = "listener.name.a.plain.sasl.jaas.config";
        let layer = props(name, "com.example.Login required password=\"hunter2\";");
        let all = find(&Props::new(), &layer, Scope::Cluster);
        assert_eq!(error(&all, Verdict::Stop, 1), None);
        let text = error(&all, Verdict::StopStart, 1).unwrap();
        assert!(text.contains(&format!("{IGNORED_KEY}={name}`")), "{text}");
        assert!(text.contains(&format!("--entity-default --delete-config {name}`")), "{text}");
        assert!(!text.contains("hunter2") && !text.contains("com.example"), "{text}");
    }
}
