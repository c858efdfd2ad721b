//! What changes for a cluster of an older Kafka, since a takeover is also an upgrade to 4.4.
//!
//! Changed defaults are found by comparing those that the node describes with our table of keys.

use super::configs::Configs;
use super::report::{Report, list};
use super::survey::{Node, Survey};
use metadata::config::key::{Class, DefaultValue};
use metadata::config::keys;
use metadata::config::static_config::StaticConfig;
use metadata::config::value::Value;
use metadata::features::{METADATA_VERSION, MetadataVersion};
use metadata::records::Record;
use std::path::Path;

/// The first level of Kafka 4.0.
pub const KAFKA_4: MetadataVersion = MetadataVersion(22);
const KAFKA_4_4: MetadataVersion = MetadataVersion(31);

/// The default of `message.timestamp.after.max.ms` from Kafka 4.0 on (KIP-1030).
pub const TIMESTAMP_AHEAD_MS_MAX: i64 = 3_600_000;
const TIMESTAMP_AHEAD: &str = "log.message.timestamp.after.max.ms";

const OLD_CLIENTS: &str = "Kafka 4 no longer serves the oldest protocol versions (KIP-896): Java clients before 2.1, and other clients of that age, may fail";
const FUTURE_RECORDS: &str =
    "By default, Kafka 4 rejects a record that is stamped more than an hour ahead (KIP-1030)";

/// Keys whose effect is lost, since Kafka 4.0 has removed them, and their successors.
const REPLACED: [(&str, &str); 3] = [
    (
        "log.message.timestamp.difference.max.ms",
        "log.message.timestamp.before.max.ms and log.message.timestamp.after.max.ms",
    ),
    ("metrics.jmx.blacklist", "metrics.jmx.exclude"),
    ("metrics.jmx.whitelist", "metrics.jmx.include"),
];

/// The Kafka release whose highest `metadata.version` this is.
pub fn release(newest: MetadataVersion) -> String {
    match newest.to_string().split_once('-') {
        Some((release, _)) => release.to_owned(),
        None if newest < MetadataVersion::MIN => "before 3.3".to_owned(),
        None => "after 4.4".to_owned(),
    }
}

/// What `inspect --takeover` says of a directory at this level. Its Kafka may be newer than the level.
pub fn takeover_notice(level: MetadataVersion) -> Vec<String> {
    if level >= KAFKA_4 {
        return Vec::new();
    }
    vec![
        format!("metadata.version is {level}, so Kafka 3 may have run here"),
        OLD_CLIENTS.to_owned(),
        timestamp_notice(),
        "`corelog migrate check` finds both on the running cluster, and the other defaults that change"
            .to_owned(),
    ]
}

/// What `config check` says of a node that was formatted for Kafka 3. Only the metadata log tells whether it
/// has been upgraded since.
pub fn defaults_notice(config: &StaticConfig) -> Option<String> {
    let file = Path::new(&config.node.metadata_log_dir).join("bootstrap.checkpoint");
    let is_affected = config.node.is_broker && !config.originals().contains_key(TIMESTAMP_AHEAD);
    if !is_affected || !file.is_file() {
        return None;
    }
    let bytes = std::fs::read(file).ok()?;
    let is_of_kafka_3 = raft::snapshot::read(&bytes).ok()?.records.into_iter().any(|frame| {
        matches!(Record::decode(frame), Ok(Record::FeatureLevel { name, level })
            if name == METADATA_VERSION && level < KAFKA_4.0)
    });
    is_of_kafka_3.then(|| {
        format!(
            "This node was formatted for Kafka 3. If Kafka 3 still runs here, a takeover changes defaults:\n  {}\n  \
             `corelog migrate check` lists the others\n",
            timestamp_notice()
        )
    })
}

fn timestamp_notice() -> String {
    format!("{FUTURE_RECORDS}; to keep Kafka 3's default, set {TIMESTAMP_AHEAD}={}", i64::MAX)
}

pub fn judge_node(id: i32, node: &Node, report: &mut Report) {
    let Some((newest, release)) = node.newest.zip(node.release()) else { return };
    let upgrade = format!("These nodes run Kafka {release}, so a takeover is also an upgrade to 4.4");
    if newest < KAFKA_4 {
        let remedy =
            "Upgrade such clients first. With --jmx or --jolokia, this check finds the versions in use.";
        report.warning("upgrade", format!("{upgrade}. {OLD_CLIENTS}"), remedy).node(id);
    } else if newest < KAFKA_4_4 {
        report.note("upgrade", upgrade, "Read Kafka's upgrade notes up to 4.4.").node(id);
    } else if newest > MetadataVersion::UNSTABLE {
        let message = "These nodes run a Kafka after 4.4, so a takeover is a downgrade";
        report.warning("upgrade", message, "Check that no client or config needs the newer Kafka.").node(id);
    }
    let Some(configs) = &node.configs else { return };
    judge_defaults(id, configs, report);
    if newest < KAFKA_4 {
        judge_kafka_3(id, node, configs, report);
    }
}

fn judge_defaults(id: i32, configs: &Configs, report: &mut Report) {
    let changed = configs.defaults.iter().filter_map(|(name, theirs)| {
        let key = keys::BROKER.get(name).filter(|key| key.class == Class::Honoured && !key.is_secret())?;
        let DefaultValue::Text(ours) = key.default else { return None };
        let value = Value::parse(key, theirs).ok().map(|value| value.to_text());
        let is_changed = value.as_deref() != Some(ours) && name != TIMESTAMP_AHEAD;
        is_changed.then(|| (value.is_some(), format!("{name} from '{theirs}' to '{ours}'")))
    });
    let (valid, invalid): (Vec<_>, Vec<_>) = changed.partition(|(is_valid, _)| *is_valid);
    for (changes, what, remedy) in [
        (valid, "use change", "To keep a value, set it in server.properties."),
        (invalid, "use are invalid in 4.4, and change", "Do not set the old values: a node would not start."),
    ] {
        if !changes.is_empty() {
            let changes = list(changes.into_iter().map(|(_, text)| text));
            report.note("defaults", format!("Defaults that these nodes {what}: {changes}"), remedy).node(id);
        }
    }
}

fn judge_kafka_3(id: i32, node: &Node, configs: &Configs, report: &mut Report) {
    if node.is_broker && !configs.is_set(TIMESTAMP_AHEAD) {
        let remedy = format!("If producers do that, set {TIMESTAMP_AHEAD}={} on all brokers.", i64::MAX);
        report.warning("timestamps", FUTURE_RECORDS, &remedy).node(id);
    }
    for (key, successor) in REPLACED.into_iter().filter(|(key, _)| configs.is_set(key)) {
        let message = format!("{key} was removed in Kafka 4.0, and will have no effect");
        report.warning("upgrade", message, &format!("Set {successor}.")).node(id);
    }
    if configs.is_set("delegation.token.master.key") && !configs.is_set("delegation.token.secret.key") {
        let message =
            "delegation.token.master.key was removed in Kafka 4.0, so delegation tokens would stop working";
        report.blocker("upgrade", message, "Set delegation.token.secret.key to the same value.").node(id);
    }
    let is_url = |key: &str| key.contains("sasl.oauthbearer.") && key.ends_with(".endpoint.url");
    if configs.all().any(|(key, _)| is_url(key)) {
        let message = "From Kafka 4.0 on, a node starts only if its OAuth endpoint URLs are allowed";
        let remedy = "List them in KAFKA_OPTS, with -Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=URL,...";
        report.warning("upgrade", message, remedy).node(id);
    }
    if configs.file.get("group.coordinator.rebalance.protocols").is_some_and(|it| it.contains("consumer")) {
        let message = "The consumer group protocol of Kafka 3 is a preview, from which Kafka has no upgrade";
        report.warning("upgrade", message, "Move those groups to group.protocol=classic first.").node(id);
    }
}

pub fn judge_topics(survey: &Survey, report: &mut Report) {
    for topic in survey.stamped_ahead.union(&survey.stamping_ahead) {
        let allow = format!("set message.timestamp.after.max.ms={} on the topics", i64::MAX);
        if survey.stamping_ahead.contains(topic) {
            let message = format!("Topics are getting records with a future timestamp. {FUTURE_RECORDS}");
            let remedy = format!("Correct the producers' timestamps, or {allow}.");
            report.blocker("timestamps", message, &remedy).topic(topic);
        } else {
            let message = format!(
                "Topics have records with a future timestamp, but got no later one during this check. {FUTURE_RECORDS}"
            );
            let remedy = format!(
                "Stored records stay readable. If a producer still writes such records, correct it, or {allow}."
            );
            report.warning("timestamps", message, &remedy).topic(topic);
        }
    }
    for (topic, config) in &survey.topic_configs {
        for (name, text) in &config.own {
            match keys::TOPIC.get(name).map(|key| Value::parse(key, text)) {
                Some(Ok(_)) => {}
                Some(Err(error)) => {
                    let reason = error.message.rsplit(": ").next().unwrap_or_default();
                    let message = format!("Kafka 4.4 does not accept these topics' {name}: {reason}");
                    report.warning("topic-config", message, "Set a valid value first.").topic(topic);
                }
                None if name == "message.timestamp.difference.max.ms" => {
                    let message = format!("{name} was removed in Kafka 4.0, and will have no effect");
                    let remedy = "Set message.timestamp.before.max.ms and message.timestamp.after.max.ms.";
                    report.warning("topic-config", message, remedy).topic(topic);
                }
                None => {
                    let message =
                        format!("Kafka 4.4 does not have the topic config {name}, so it is ignored");
                    report.note("topic-config", message, "Check that nothing depends on it.").topic(topic);
                }
            }
        }
    }
}
