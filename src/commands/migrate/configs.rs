//! Rebuilds a node's config layers from DescribeConfigs, and reports the verdict of a start on them.
//!
//! Kafka hides the values of secrets and of keys that it does not define, such as those of plugins.

use super::report::{Report, Severity, list};
use super::survey::Node;
use crate::settings::config_warnings::{self, NO_TOPOLOGY_PLUGIN, TOPOLOGY_PLUGIN_KEY};
use crate::settings::verdict::{self, Dynamic, Host, Verdict};
use crate::settings::{self, Settings};
use kafka_client::admin::configs::Entry;
use metadata::config::describe::Source;
use metadata::config::dynamic::Scope;
use metadata::config::error::Subject;
use metadata::config::unsupported::{self, Unsupported};
use metadata::config::{Props, keys, policy};
use std::collections::BTreeSet;

const ON_HOST: &str =
    "Run `corelog config check FILE` on each host, as Kafka's user and with its KAFKA_OPTS.";
const REPLACE: &str =
    "Change or remove it in server.properties. docs/deploy/configuration.md lists the built-in plugins.";

#[derive(Default, Debug)]
pub struct Configs {
    pub file: Props,
    pub cluster: Props,
    pub broker: Props,
    /// The defaults of the node's Kafka, for the keys that no layer sets.
    pub defaults: Props,
    /// The keys that are set, and whose values are hidden.
    pub hidden: BTreeSet<String>,
}

impl Configs {
    pub fn new(entries: &[Entry]) -> Self {
        let mut configs = Self::default();
        for entry in entries {
            let own = [(entry.name.clone(), entry.value.clone(), entry.source)];
            for (key, value, source) in if entry.synonyms.is_empty() { &own[..] } else { &entry.synonyms } {
                let layer = match *source {
                    it if it == Source::File as i8 => &mut configs.file,
                    it if it == Source::ClusterDefault as i8 => &mut configs.cluster,
                    it if it == Source::Broker as i8 => &mut configs.broker,
                    _ if entry.source == Source::Default as i8 && *key == entry.name => {
                        configs.defaults.extend(value.clone().map(|value| (key.clone(), value)));
                        continue;
                    }
                    _ => continue,
                };
                match value.as_ref().filter(|_| !entry.is_sensitive && !settings::is_secret(key)) {
                    Some(value) => _ = layer.insert(key.clone(), value.clone()),
                    None if *key == entry.name => _ = configs.hidden.insert(key.clone()),
                    None => {}
                }
            }
        }
        configs
    }

    /// The visible keys and values of all layers.
    pub fn all(&self) -> impl Iterator<Item = (&String, &String)> {
        self.broker.iter().chain(&self.cluster).chain(&self.file)
    }

    pub fn is_set(&self, key: &str) -> bool {
        self.hidden.contains(key) || self.all().any(|(name, _)| name == key)
    }

    pub fn is_true(&self, key: &str) -> bool {
        self.file.get(key).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    }

    pub fn is_only_a_broker(&self) -> bool {
        self.file.get("process.roles").is_some_and(|roles| roles.trim() == "broker")
    }

    /// The static config as far as it can be judged here. It names no file that a check would read.
    fn judged(&self) -> Props {
        let is_local =
            |key: &str| ["corelog.", "config.providers", "rsm.config."].iter().any(|it| key.starts_with(it));
        let mut props = self.file.clone();
        for key in &self.hidden {
            // Kafka before 4.4 does not define these keys, and their only use is to be true.
            if key.contains("sasl.oauthbearer.allow.unverified.") {
                props.insert(key.clone(), "true".to_owned());
            } else if !keys::is_known(key) {
                props.insert(key.clone(), String::new());
            }
        }
        props.retain(|key, _| !is_local(key));
        props
    }
}

pub fn judge(id: i32, node: &Node, report: &mut Report) {
    let Some(configs) = &node.configs else { return };
    match (!node.uses_zookeeper()).then(|| load(id, configs, report)).flatten() {
        Some((settings, verdict)) => {
            for it in &verdict.rejected {
                let message =
                    format!("A node would not start with {}: {}", shown(&it.key, &configs.file), it.why);
                report.blocker("static-config", message, remedy(&it.key)).node(id);
            }
            verdict.dynamic.iter().for_each(|it| judge_dynamic(id, it, configs, report));
            if let Some(conflict) = verdict.conflict {
                let message = format!("A dynamic config would be ignored: {}", conflict.message);
                report
                    .warning("dynamic-config", message, "Change or delete it with `corelog configs`.")
                    .node(id);
            }
            judge_ignored(id, &settings, report);
        }
        // Each key can still be judged by itself.
        None => {
            for it in unsupported::find(&configs.file, &configs.file, Scope::Broker) {
                let is_idle_policy = policy::CLASS_KEYS.contains(&&*it.key) && configs.is_only_a_broker();
                if !it.key.ends_with(".reporters") && !is_idle_policy {
                    let message =
                        format!("A node would not start with {}: {}", shown(&it.key, &configs.file), it.why);
                    report.blocker("static-config", message, remedy(&it.key)).node(id);
                }
            }
            for (layer, scope) in [(&configs.cluster, Scope::Cluster), (&configs.broker, Scope::Broker)] {
                let found = unsupported::find(&configs.file, layer, scope);
                found.iter().for_each(|it| judge_dynamic(id, it, configs, report));
            }
        }
    }
    for (key, _) in
        configs.file.iter().filter(|(key, value)| config_warnings::names_custom_reporter(key, value))
    {
        let message = format!(
            "{}: a Java metrics reporter cannot be loaded, and will report nothing",
            shown(key, &configs.file)
        );
        report
            .warning("static-config", message, "Collect the metrics over JMX, Jolokia or /metrics.")
            .node(id);
    }
    if configs.file.contains_key(TOPOLOGY_PLUGIN_KEY) {
        let message = format!("{}: {NO_TOPOLOGY_PLUGIN}", shown(TOPOLOGY_PLUGIN_KEY, &configs.file));
        let remedy = "Check that nothing depends on `streams-groups --describe --topology`.";
        report.warning("static-config", message, remedy).node(id);
    }
    list_unseen(id, configs, report);
}

fn remedy(key: &str) -> &'static str {
    if policy::CLASS_KEYS.contains(&key) {
        "Remove it from server.properties, or keep Kafka on the controllers and take over only the other brokers."
    } else {
        REPLACE
    }
}

/// A start stops at the first error. This reports it and, if it is about one key, continues without that key.
fn load(id: i32, configs: &Configs, report: &mut Report) -> Option<(Settings, Verdict)> {
    let dynamic = Dynamic { cluster: &configs.cluster, broker: &configs.broker };
    let mut props = configs.judged();
    let mut last = None;
    let mut is_reduced = false;
    loop {
        // An error about one key has it as its subject, or starts with it.
        let (key, cause) = match settings::from_props(props.clone(), &[], None) {
            Err(error) => match error.subject {
                Subject::Value(key) | Subject::EmptyList(key) => (Some(key), error.message),
                _ => (error.message.split_once(": ").map(|(key, _)| key.to_owned()), error.message),
            },
            Ok(settings) => {
                let verdict = verdict::of(&settings.config, &settings.notices, Some(dynamic), Host::Other);
                let cause = verdict.secured.as_ref().err().cloned();
                last = Some((settings, verdict));
                let Some(cause) = cause else { return last };
                (cause.split([':', ' ']).next().map(str::to_owned), cause)
            }
        };
        let key = key.filter(|key| props.contains_key(key));
        // A conflict between keys may come from the removal of one.
        if key.is_some() || !is_reduced || last.is_some() {
            report.blocker("static-config", format!("A node would not start: {cause}"), REPLACE).node(id);
        }
        let Some(key) = key else {
            let message = "Conflicts between these nodes' configs, beyond the first error";
            report
                .unseen("static-config", message, "Run the check again when the blockers are gone.")
                .node(id);
            return last;
        };
        props.remove(&key);
        is_reduced = true;
    }
}

fn judge_dynamic(id: i32, found: &Unsupported, configs: &Configs, report: &mut Report) {
    let (layer, entity) = match found.scope {
        Scope::Cluster => (&configs.cluster, "--entity-default".to_owned()),
        Scope::Broker => (&configs.broker, format!("--entity-name {id}")),
    };
    let (severity, effect) = match found.verdict {
        unsupported::Verdict::Warn => (Severity::Warning, "A node would ignore"),
        _ => (Severity::Blocker, "A node would not start with"),
    };
    let message = format!("{effect} the dynamic config {}: {}", shown(&found.key, layer), found.why);
    let remedy = format!(
        "If clients can do without it: corelog configs --bootstrap-server HOST:PORT --alter --entity-type brokers \
         {entity} --delete-config {}",
        crate::output::shell_word(&found.key)
    );
    report.add(severity, "dynamic-config", message, &remedy).node(id);
}

fn judge_ignored(id: i32, settings: &Settings, report: &mut Report) {
    let unknown = settings.unknown_keys().map(|it| match it.hint {
        Some(hint) => format!("{} ({hint})", it.key),
        None => printable(it.key).to_owned(),
    });
    let unknown: BTreeSet<String> = unknown.collect();
    if !unknown.is_empty() {
        let message = format!("Kafka 4.4 does not have these keys, so they are ignored: {}", list(unknown));
        report.note("static-config", message, "Check that nothing depends on them.").node(id);
    }
    if !settings.notices.tuning.is_empty() {
        let message = format!("These keys have no effect in Corelog: {}", list(&settings.notices.tuning));
        report.note("static-config", message, "Keep them, for the way back to Kafka.").node(id);
    }
}

fn list_unseen(id: i32, configs: &Configs, report: &mut Report) {
    let is_provider = |key: &str| key.starts_with("config.providers.") && key.ends_with(".class");
    for (key, value) in configs.file.iter().filter(|(key, _)| is_provider(key)) {
        for it in
            unsupported::find(&configs.file, &Props::from([(key.clone(), value.clone())]), Scope::Broker)
        {
            let message = format!("A node would not start with {}: {}", shown(key, &configs.file), it.why);
            report.blocker("static-config", message, REPLACE).node(id);
        }
    }
    let is_read = |key: &&String| keys::is_known(key) || key.starts_with("corelog.");
    let hidden: Vec<&String> = configs.hidden.iter().filter(is_read).collect();
    if !hidden.is_empty() {
        let message = format!("The values that Kafka hides, which may name a plugin: {}", list(hidden));
        report.unseen("hidden-configs", message, ON_HOST).node(id);
    }
    let message = "What only the host has: Java options and agents, JAAS files, key stores and Kerberos";
    report.unseen("host", message, ON_HOST).node(id);
    let message = "The files in the log dirs, and stored dynamic configs that Kafka does not apply";
    report
        .unseen("data", message, "Run `corelog inspect --takeover DIR...` on each node after it has stopped.")
        .node(id);
    if configs.all().any(|(key, value)| key.contains("listener") && value.to_uppercase().contains("SSL")) {
        let message = "Whether TLS clients need SHA-1 signatures, RSA keys below 2048 bits, or CBC or plain RSA cipher suites";
        report
            .unseen("tls-clients", message, "Corelog rejects these. Watch the log of the first broker.")
            .node(id);
    }
}

/// The key, and its value if that is a list of classes.
fn shown(key: &str, layer: &Props) -> String {
    let is_classes =
        |value: &&String| value.chars().all(|c| c.is_ascii_alphanumeric() || "._$, ".contains(c));
    let names_class =
        [".class", ".class.name", ".reporters", ".providers"].iter().any(|it| key.ends_with(it));
    layer
        .get(key)
        .filter(|_| names_class)
        .filter(is_classes)
        .map_or(key.to_owned(), |value| format!("{key}={value}"))
}

/// A secret that is wrapped without `\` is parsed as further keys, which Kafka then describes.
fn printable(key: &str) -> &str {
    let is_word =
        |word: &str| word.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || "-_".contains(c));
    let is_key = key.contains('.') && key.split('.').all(is_word);
    if is_key || settings::hint::of(key).is_some() { key } else { "[hidden: may be part of a secret]" }
}
