//! Checks that the code reads every config key that is declared honoured.
//!
//! Reading means that code outside of `metadata::config`, which only checks and describes values, takes a
//! value by the key's name or uses the field that it was read into.

use super::{code_lines, files, has_word, is_test_module, report, under};
use metadata::config::key::{Class, Key};
use metadata::config::keys;

/// These files look keys up under a prefix or through a constant, so any key that they mention counts as
/// read.
const READERS: [&str; 7] = [
    "protocol/security/sasl/src/sasl/classes.rs",
    "protocol/security/sasl/src/sasl/settings.rs",
    "protocol/security/tls/src/settings.rs",
    "raft/metadata/src/config/prometheus_reporter.rs",
    "raft/metadata/src/config/remote_log.rs",
    "raft/metadata/src/config/sasl.rs",
    "storage/objects/src/config.rs",
];

/// This module only validates and describes values, so a use there does not count.
const REGISTRY: &str = "raft/metadata/src/config";

/// Config keys that are combined into one value, each with the field that holds that value.
const TOGETHER: &[(&str, &str)] = &[
    ("advertised.listeners", "advertised_broker"),
    ("broker.id", "node.id"),
    ("controller.listener.names", "is_controller_listener"),
    ("controller.quorum.bootstrap.servers", "bootstrap_servers"),
    ("controller.quorum.voters", "voters"),
    ("delegation.token.secret.key", "token_key"),
    ("group.consumer.assignment.interval.ms", "consumer_assignment_interval_ms"),
    ("group.consumer.heartbeat.interval.ms", "consumer_heartbeat_interval_ms"),
    ("group.consumer.max.assignment.interval.ms", "consumer_assignment_interval_ms"),
    ("group.consumer.max.heartbeat.interval.ms", "consumer_heartbeat_interval_ms"),
    ("group.consumer.max.session.timeout.ms", "consumer_session_timeout_ms"),
    ("group.consumer.min.assignment.interval.ms", "consumer_assignment_interval_ms"),
    ("group.consumer.min.heartbeat.interval.ms", "consumer_heartbeat_interval_ms"),
    ("group.consumer.min.session.timeout.ms", "consumer_session_timeout_ms"),
    ("group.consumer.session.timeout.ms", "consumer_session_timeout_ms"),
    ("group.share.assignment.interval.ms", "share_assignment_interval_ms"),
    ("group.share.delivery.count.limit", "share_delivery_count_limit"),
    ("group.share.heartbeat.interval.ms", "share_heartbeat_interval_ms"),
    ("group.share.max.assignment.interval.ms", "share_assignment_interval_ms"),
    ("group.share.max.delivery.count.limit", "share_delivery_count_limit"),
    ("group.share.max.heartbeat.interval.ms", "share_heartbeat_interval_ms"),
    ("group.share.max.partition.max.record.locks", "share_partition_max_record_locks"),
    ("group.share.max.record.lock.duration.ms", "share_record_lock_duration_ms"),
    ("group.share.max.session.timeout.ms", "share_session_timeout_ms"),
    ("group.share.min.assignment.interval.ms", "share_assignment_interval_ms"),
    ("group.share.min.delivery.count.limit", "share_delivery_count_limit"),
    ("group.share.min.heartbeat.interval.ms", "share_heartbeat_interval_ms"),
    ("group.share.min.partition.max.record.locks", "share_partition_max_record_locks"),
    ("group.share.min.record.lock.duration.ms", "share_record_lock_duration_ms"),
    ("group.share.min.session.timeout.ms", "share_session_timeout_ms"),
    ("group.share.partition.max.record.locks", "share_partition_max_record_locks"),
    ("group.share.record.lock.duration.ms", "share_record_lock_duration_ms"),
    ("group.share.session.timeout.ms", "share_session_timeout_ms"),
    ("group.streams.acceptable.recovery.lag", "streams_acceptable_recovery_lag"),
    ("group.streams.assignment.interval.ms", "streams_assignment_interval_ms"),
    ("group.streams.heartbeat.interval.ms", "streams_heartbeat_interval_ms"),
    ("group.streams.initial.rebalance.delay.ms", "streams_initial_rebalance_delay_ms"),
    ("group.streams.max.assignment.interval.ms", "streams_assignment_interval_ms"),
    ("group.streams.max.heartbeat.interval.ms", "streams_heartbeat_interval_ms"),
    ("group.streams.max.session.timeout.ms", "streams_session_timeout_ms"),
    ("group.streams.max.standby.replicas", "streams_num_standby_replicas"),
    ("group.streams.min.assignment.interval.ms", "streams_assignment_interval_ms"),
    ("group.streams.min.heartbeat.interval.ms", "streams_heartbeat_interval_ms"),
    ("group.streams.min.session.timeout.ms", "streams_session_timeout_ms"),
    ("group.streams.min.task.offset.interval.ms", "streams_task_offset_interval_ms"),
    ("group.streams.num.standby.replicas", "streams_num_standby_replicas"),
    ("group.streams.rack.aware.assignment.tags", "streams_rack_aware_assignment_tags"),
    ("group.streams.session.timeout.ms", "streams_session_timeout_ms"),
    ("group.streams.task.offset.interval.ms", "streams_task_offset_interval_ms"),
    ("inter.broker.listener.name", "inter_broker_listener"),
    ("follower.replication.throttled.rate", "follower_replication_throttled_rate"),
    ("leader.replication.throttled.rate", "leader_replication_throttled_rate"),
    ("listener.security.protocol.map", "protocol"),
    ("listeners", "node.listeners"),
    ("log.dir", "log_dirs"),
    ("log.dirs", "log_dirs"),
    ("max.connections.per.ip.overrides", "connections_per_ip_max"),
    ("metadata.log.dir", "metadata_log_dir"),
    ("node.id", "node.id"),
    ("security.inter.broker.protocol", "inter_broker_protocol"),
    ("process.roles", "is_broker"),
    ("replica.alter.log.dirs.io.max.bytes.per.second", "replica_alter_log_dirs_rate_max"),
];

struct Code {
    /// Lines outside of the registry.
    outside: String,
    /// The text of the `READERS` files.
    readers: String,
    /// `field: type = "key"` of the registry.
    fields: Vec<(String, String)>,
    /// Fields that the registry's own methods use.
    methods: String,
}

impl Code {
    fn read() -> Code {
        let mut code = Code {
            outside: String::new(),
            readers: String::new(),
            fields: Vec::new(),
            methods: String::new(),
        };
        for (name, text) in files(".rs") {
            if READERS.contains(&name.as_str()) {
                code.readers += &text;
            }
            if is_test_module(&name) || !under(&name, &["src", "shards", "raft/metadata/src"]) {
                continue;
            }
            let is_registry = under(&name, &[REGISTRY]);
            for (_, line) in code_lines(&text) {
                if !is_registry {
                    code.outside += line;
                    code.outside.push('\n');
                } else if let Some((field, key)) = declared(line) {
                    code.fields.push((field.to_string(), key.to_string()));
                } else if line.contains("self.") {
                    code.methods += line;
                    code.methods.push('\n');
                }
            }
        }
        code
    }

    fn reads(&self, name: &str) -> bool {
        let mut fields = self.fields.iter().filter(|(_, key)| key == name).map(|(field, _)| field);
        let together = TOGETHER.iter().find(|(key, _)| *key == name);
        self.outside.contains(&format!("(\"{name}\")"))
            || self.readers.contains(&format!("\"{name}\""))
            || fields.any(|field| uses(&self.outside, field) || uses(&self.methods, field))
            || together.is_some_and(|(_, field)| has_word(&self.outside, field))
    }

    /// Whether the code reads the topic key that this broker key is the default for.
    fn reads_for_topics(&self, name: &str) -> bool {
        let synonyms = keys::broker_synonyms(name);
        let is_default =
            |topic: &&Key| keys::topic_synonym(topic.name).is_some_and(|key| synonyms.contains(&key));
        keys::TOPIC.keys().iter().filter(is_default).any(|topic| self.reads(topic.name))
    }
}

/// Whether the text takes a field of that name.
fn uses(text: &str, field: &str) -> bool {
    let goes_on = |c: char| c.is_alphanumeric() || c == '_';
    text.match_indices(field)
        .any(|(at, _)| text[..at].ends_with('.') && !text[at + field.len()..].starts_with(goes_on))
}

/// `field: type = "key",` as `typed_settings!` takes it.
fn declared(line: &str) -> Option<(&str, &str)> {
    let (field, rest) = line.trim().split_once(": ")?;
    let (_, key) = rest.split_once(" = \"")?;
    Some((field, key.strip_suffix("\",")?))
}

#[test]
fn keys_are_declared_honoured_if_and_only_if_something_reads_them() {
    let code = Code::read();
    let tables = [&keys::BROKER, &keys::DYNAMIC_ONLY, &keys::TOPIC, &keys::GROUP, &keys::CLIENT_METRICS];
    let of = |class: Class, is_read: bool| {
        let keys = tables.iter().flat_map(|table| table.keys()).filter(|key| key.class == class);
        let reads = |key: &Key| code.reads(key.name) || code.reads_for_topics(key.name);
        keys.filter(|key| reads(key) == is_read).map(|key| key.name.to_string()).collect()
    };
    let is_true = [
        (Class::Honoured, false, "declared honoured in `metadata::config::keys`, and nothing reads them"),
        (
            Class::Tuning,
            true,
            "declared without effect in `metadata::config::keys`, and something reads them",
        ),
    ];
    for (class, is_read, rule) in is_true {
        report(rule, of(class, is_read));
    }
}
