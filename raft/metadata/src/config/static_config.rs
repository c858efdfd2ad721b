//! A node's static config: `server.properties`, parsed, validated and classified by how Corelog treats each
//! key.
//!
//! Unknown keys are kept, as in Kafka, and reported. So are keys without effect. Unsupported values that
//! cannot be ignored are returned by name, and the caller must not start. The caller resolves variables such
//! as `${file:...}` beforehand.

use security::token::TokenKey;

use super::Props;
use super::error::ConfigError;
use super::failover::Failover;
use super::key::{Class, DefaultValue};
use super::keys;
use super::own::OwnConfig;
use super::policy::{self, TopicPolicies};
use super::relations::{self, NodeConfig};
use super::remote_log::{self, RemoteLogConfig};
use super::settings::{Settings, typed_settings};
use super::static_quotas::{self, StaticQuotas};
use super::value::Value;
use crate::authorizer::Authorizer;

/// The request memory budget if `queued.max.request.bytes` is not set: 32 MiB a shard, within an eighth of
/// the memory, and at least 256 MiB or a third of the memory. Kafka has no bound then.
#[must_use]
pub fn queued_request_bytes_default(shards: u16, memory_bytes: u64) -> u64 {
    (u64::from(shards) * (32 << 20)).min(memory_bytes / 8).max(256 << 20).min(memory_bytes / 3)
}

/// A validated `server.properties`. The node may start only if `Notices::unsupported` is empty.
#[derive(Clone, PartialEq, Debug)]
pub struct StaticConfig {
    originals: Props,
    settings: Settings,
    pub node: NodeConfig,
    pub fixed: FixedConfig,
    pub failover: Failover,
    pub own: OwnConfig,
    /// Quotas of all clients together, in place of those of users and client ids.
    pub quotas: Option<StaticQuotas>,
    /// The create-topic and alter-config policies.
    pub policies: TopicPolicies,
    /// `None` allows everything.
    pub authorizer: Option<Authorizer>,
    /// `None` unless this is a broker with tiered storage.
    pub remote_log: Option<RemoteLogConfig>,
    /// `None` disables delegation tokens.
    pub token_key: Option<TokenKey>,
    /// The JAAS file that `KAFKA_OPTS` names. The caller reads it, where the node has SASL.
    pub jaas: Option<std::sync::Arc<security::jaas::File>>,
    /// OAUTHBEARER and GSSAPI, which the caller provides.
    pub mechanisms: security::sasl::external::Mechanisms,
}

/// Findings about the static config that are logged at startup.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Notices {
    /// Keys that nothing reads. Kafka keeps and describes them, and so do we.
    pub unknown: Vec<String>,
    /// Keys set to something other than the default that have no effect here.
    pub tuning: Vec<String>,
    /// Authorizer keys that are set while `authorizer.class.name` is not.
    pub without_authorizer: Vec<String>,
    /// Keys with a value that cannot be accepted.
    pub unsupported: Vec<UnsupportedConfig>,
}

/// A key whose value Corelog cannot accept, and why.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UnsupportedConfig {
    pub key: String,
    pub why: &'static str,
}

impl StaticConfig {
    /// Parses and validates the properties, which already include command-line overrides.
    pub fn load(props: Props) -> Result<(StaticConfig, Notices), ConfigError> {
        let originals = with_both_ids(props);
        let own = OwnConfig::read(&originals)?;
        let failover = Failover::read(&originals)?;
        let mut settings = Settings::parse(&keys::BROKER, &originals)?;
        failover.apply_defaults(&originals, &mut settings);
        let node = relations::check(&originals, &settings)?;
        let notices = notices(&originals, &settings, &node);
        let remote_log = RemoteLogConfig::read(&originals, &settings, &node)?;
        let fixed = FixedConfig::read(&settings);
        let callback: Option<String> = settings.read("client.quota.callback.class");
        let quotas = StaticQuotas::read(callback.as_deref(), &originals)?;
        let is_ours = |key: &str| settings.read::<Option<String>>(key).as_deref() == Some(policy::CLASS);
        let [on_create, on_alter] = policy::CLASS_KEYS.map(|key| node.is_controller && is_ours(key));
        let policies = TopicPolicies::read(on_create, on_alter, &originals)?;
        let class = settings.text("authorizer.class.name").unwrap_or_default();
        let authorizer = Authorizer::read(&class, &originals)?;
        let token_key =
            originals.get("delegation.token.secret.key").and_then(|key| TokenKey::new(key.trim()));
        Ok((
            StaticConfig {
                originals,
                settings,
                node,
                fixed,
                failover,
                own,
                quotas,
                policies,
                authorizer,
                remote_log,
                token_key,
                jaas: None,
                mechanisms: Default::default(),
            },
            notices,
        ))
    }

    /// Returns the raw properties. `node.id` and `broker.id` default to each other.
    pub fn originals(&self) -> &Props {
        &self.originals
    }

    pub fn settings(&self) -> &Settings {
        &self.settings
    }
}

fn with_both_ids(mut props: Props) -> Props {
    match (props.get("broker.id").cloned(), props.get("node.id").cloned()) {
        (None, Some(id)) => {
            props.insert("broker.id".to_string(), id);
        }
        (Some(id), None) => {
            props.insert("node.id".to_string(), id);
        }
        _ => {}
    }
    props
}

fn notices(originals: &Props, settings: &Settings, node: &NodeConfig) -> Notices {
    let has_authorizer = originals.get("authorizer.class.name").is_some_and(|class| !class.trim().is_empty());
    let mut notices = Notices::default();
    for (name, text) in originals {
        let Some(key) = keys::broker_key(name) else {
            if let Some(has_effect) = remote_log::has_effect(settings, name) {
                notices.tuning.extend((!has_effect).then(|| name.clone()));
            } else if !keys::is_known(name) {
                notices.unknown.push(name.clone());
            } else if static_quotas::is_idle(name) {
                notices.tuning.push(name.clone());
            } else if keys::AUTHORIZER.contains(&name.as_str()) && !has_authorizer {
                notices.without_authorizer.push(name.clone());
            }
            continue;
        };
        // A listener override may fail the base key's validation. It then has no effect.
        let text = match Value::parse(key, text) {
            Ok(Value::Password(secret)) => secret,
            Ok(value) => value.to_text(),
            Err(_) => text.clone(),
        };
        let is_preset = matches!(key.default, DefaultValue::Text(preset) if preset == text);
        match key.class {
            Class::Tuning if !is_preset => notices.tuning.push(name.clone()),
            Class::Unsupported { .. } if !node.is_controller && policy::CLASS_KEYS.contains(&key.name) => {
                notices.tuning.extend(keys::unsupported_reason(key, &text).map(|_| name.clone()));
            }
            Class::Unsupported { .. } => {
                let unsupported = keys::unsupported_reason(key, &text)
                    .map(|why| UnsupportedConfig { key: name.clone(), why });
                notices.unsupported.extend(unsupported);
            }
            Class::Honoured | Class::Tuning => {}
        }
    }
    let class: String = settings.read("remote.log.metadata.manager.class.name");
    if remote_log::is_enabled(settings)
        && ![remote_log::TOPIC_BASED_CLASS, remote_log::NO_OP_CLASS].contains(&&*class)
    {
        let why = "Java plugins cannot be loaded; built in is what TopicBasedRemoteLogMetadataManager does";
        notices.unsupported.push(UnsupportedConfig { key: remote_log::CLASS_KEY.to_owned(), why });
    }
    notices
}

typed_settings! {
    /// Values that only a restart changes.
    FixedConfig {
        add_partitions_to_txn_retry_backoff_max_ms: i32 = "add.partitions.to.txn.retry.backoff.max.ms",
        add_partitions_to_txn_retry_backoff_ms: i32 = "add.partitions.to.txn.retry.backoff.ms",
        auto_create_topics_enable: bool = "auto.create.topics.enable",
        auto_leader_rebalance_enable: bool = "auto.leader.rebalance.enable",
        broker_heartbeat_interval_ms: i32 = "broker.heartbeat.interval.ms",
        broker_rack: Option<String> = "broker.rack",
        broker_session_timeout_ms: i32 = "broker.session.timeout.ms",
        connection_failed_authentication_delay_ms: i32 = "connection.failed.authentication.delay.ms",
        connections_max_idle_ms: i64 = "connections.max.idle.ms",
        controlled_shutdown_enable: bool = "controlled.shutdown.enable",
        controller_quorum_append_linger_ms: i32 = "controller.quorum.append.linger.ms",
        controller_quorum_election_backoff_max_ms: i32 = "controller.quorum.election.backoff.max.ms",
        controller_quorum_election_timeout_ms: i32 = "controller.quorum.election.timeout.ms",
        controller_quorum_fetch_max_bytes: i32 = "controller.quorum.fetch.max.bytes",
        controller_quorum_fetch_snapshot_max_bytes: i32 = "controller.quorum.fetch.snapshot.max.bytes",
        controller_quorum_fetch_timeout_ms: i32 = "controller.quorum.fetch.timeout.ms",
        controller_quorum_request_timeout_ms: i32 = "controller.quorum.request.timeout.ms",
        controller_quorum_retry_backoff_ms: i32 = "controller.quorum.retry.backoff.ms",
        controller_socket_timeout_ms: i32 = "controller.socket.timeout.ms",
        default_replication_factor: i32 = "default.replication.factor",
        delegation_token_expiry_check_interval_ms: i64 = "delegation.token.expiry.check.interval.ms",
        delegation_token_expiry_time_ms: i64 = "delegation.token.expiry.time.ms",
        delegation_token_max_lifetime_ms: i64 = "delegation.token.max.lifetime.ms",
        delete_topic_enable: bool = "delete.topic.enable",
        fetch_max_bytes: i32 = "fetch.max.bytes",
        group_coordinator_rebalance_protocols: Vec<String> = "group.coordinator.rebalance.protocols",
        group_initial_rebalance_delay_ms: i32 = "group.initial.rebalance.delay.ms",
        group_max_session_timeout_ms: i32 = "group.max.session.timeout.ms",
        group_max_size: i32 = "group.max.size",
        group_min_session_timeout_ms: i32 = "group.min.session.timeout.ms",
        group_share_max_share_sessions: i32 = "group.share.max.share.sessions",
        group_share_persister_class_name: String = "group.share.persister.class.name",
        initial_broker_registration_timeout_ms: i32 = "initial.broker.registration.timeout.ms",
        leader_imbalance_check_interval_seconds: i64 = "leader.imbalance.check.interval.seconds",
        log_cleaner_enable: bool = "log.cleaner.enable",
        log_dir_failure_timeout_ms: i64 = "log.dir.failure.timeout.ms",
        log_flush_offset_checkpoint_interval_ms: i32 = "log.flush.offset.checkpoint.interval.ms",
        log_flush_scheduler_interval_ms: i64 = "log.flush.scheduler.interval.ms",
        log_flush_start_offset_checkpoint_interval_ms: i32 = "log.flush.start.offset.checkpoint.interval.ms",
        log_initial_task_delay_ms: i64 = "log.initial.task.delay.ms",
        log_retention_check_interval_ms: i64 = "log.retention.check.interval.ms",
        max_incremental_fetch_session_cache_slots: i32 = "max.incremental.fetch.session.cache.slots",
        max_partitions_per_fetch_session: i32 = "max.partitions.per.fetch.session",
        max_request_partition_size_limit: i32 = "max.request.partition.size.limit",
        metadata_log_max_record_bytes_between_snapshots: i64 = "metadata.log.max.record.bytes.between.snapshots",
        metadata_log_max_snapshot_interval_ms: i64 = "metadata.log.max.snapshot.interval.ms",
        metadata_log_segment_bytes: i32 = "metadata.log.segment.bytes",
        metadata_log_segment_ms: i64 = "metadata.log.segment.ms",
        metadata_max_idle_interval_ms: i32 = "metadata.max.idle.interval.ms",
        metadata_max_retention_bytes: i64 = "metadata.max.retention.bytes",
        metadata_max_retention_ms: i64 = "metadata.max.retention.ms",
        num_partitions: i32 = "num.partitions",
        offset_metadata_max_bytes: i32 = "offset.metadata.max.bytes",
        offsets_commit_timeout_ms: i32 = "offsets.commit.timeout.ms",
        offsets_retention_check_interval_ms: i64 = "offsets.retention.check.interval.ms",
        offsets_retention_minutes: i32 = "offsets.retention.minutes",
        offsets_topic_compression_codec: i32 = "offsets.topic.compression.codec",
        offsets_topic_num_partitions: i32 = "offsets.topic.num.partitions",
        offsets_topic_replication_factor: i16 = "offsets.topic.replication.factor",
        offsets_topic_segment_bytes: i32 = "offsets.topic.segment.bytes",
        producer_id_expiration_check_interval_ms: i32 = "producer.id.expiration.check.interval.ms",
        queued_max_request_bytes: i64 = "queued.max.request.bytes",
        remote_log_manager_task_interval_ms: i64 = "remote.log.manager.task.interval.ms",
        remote_log_manager_task_retry_backoff_max_ms: i64 = "remote.log.manager.task.retry.backoff.max.ms",
        remote_log_manager_task_retry_backoff_ms: i64 = "remote.log.manager.task.retry.backoff.ms",
        remote_log_manager_task_retry_jitter: f64 = "remote.log.manager.task.retry.jitter",
        remote_log_metadata_custom_metadata_max_bytes: i32 = "remote.log.metadata.custom.metadata.max.bytes",
        replica_fetch_backoff_ms: i32 = "replica.fetch.backoff.ms",
        replica_fetch_max_bytes: i32 = "replica.fetch.max.bytes",
        replica_fetch_min_bytes: i32 = "replica.fetch.min.bytes",
        replica_fetch_response_max_bytes: i32 = "replica.fetch.response.max.bytes",
        replica_fetch_wait_max_ms: i32 = "replica.fetch.wait.max.ms",
        replica_high_watermark_checkpoint_interval_ms: i64 = "replica.high.watermark.checkpoint.interval.ms",
        replica_lag_time_max_ms: i64 = "replica.lag.time.max.ms",
        replica_socket_timeout_ms: i32 = "replica.socket.timeout.ms",
        request_timeout_ms: i32 = "request.timeout.ms",
        share_coordinator_cold_partition_snapshot_interval_ms: i32 = "share.coordinator.cold.partition.snapshot.interval.ms",
        share_coordinator_snapshot_update_records_per_snapshot: i32 = "share.coordinator.snapshot.update.records.per.snapshot",
        share_coordinator_state_topic_compression_codec: i32 = "share.coordinator.state.topic.compression.codec",
        share_coordinator_state_topic_min_isr: i16 = "share.coordinator.state.topic.min.isr",
        share_coordinator_state_topic_num_partitions: i32 = "share.coordinator.state.topic.num.partitions",
        share_coordinator_state_topic_prune_interval_ms: i32 = "share.coordinator.state.topic.prune.interval.ms",
        share_coordinator_state_topic_replication_factor: i16 = "share.coordinator.state.topic.replication.factor",
        share_coordinator_state_topic_segment_bytes: i32 = "share.coordinator.state.topic.segment.bytes",
        share_coordinator_write_timeout_ms: i32 = "share.coordinator.write.timeout.ms",
        socket_connection_setup_timeout_max_ms: i64 = "socket.connection.setup.timeout.max.ms",
        socket_connection_setup_timeout_ms: i64 = "socket.connection.setup.timeout.ms",
        socket_listen_backlog_size: i32 = "socket.listen.backlog.size",
        /// For both socket buffer sizes, -1 uses the operating system's default.
        socket_receive_buffer_bytes: i32 = "socket.receive.buffer.bytes",
        socket_request_max_bytes: i32 = "socket.request.max.bytes",
        socket_send_buffer_bytes: i32 = "socket.send.buffer.bytes",
        transaction_abort_timed_out_cleanup_interval_ms: i32 = "transaction.abort.timed.out.transaction.cleanup.interval.ms",
        transaction_max_timeout_ms: i32 = "transaction.max.timeout.ms",
        transaction_remove_expired_cleanup_interval_ms: i32 = "transaction.remove.expired.transaction.cleanup.interval.ms",
        transaction_state_log_min_isr: i32 = "transaction.state.log.min.isr",
        transaction_state_log_num_partitions: i32 = "transaction.state.log.num.partitions",
        transaction_state_log_replication_factor: i16 = "transaction.state.log.replication.factor",
        transaction_state_log_segment_bytes: i32 = "transaction.state.log.segment.bytes",
        transaction_two_phase_commit_enable: bool = "transaction.two.phase.commit.enable",
        transactional_id_expiration_ms: i32 = "transactional.id.expiration.ms",
        unclean_leader_election_interval_ms: i64 = "unclean.leader.election.interval.ms",
        unstable_api_versions_enable: bool = "unstable.api.versions.enable",
        unstable_feature_versions_enable: bool = "unstable.feature.versions.enable",
    }
}

impl FixedConfig {
    /// Returns `queued.max.request.bytes` if it is positive.
    #[must_use]
    pub fn queued_request_bytes_max(&self) -> Option<u64> {
        u64::try_from(self.queued_max_request_bytes).ok().filter(|max| *max > 0)
    }
}
