//! Topic configs: cross-key validation, and the typed values that partitions use.

use std::collections::BTreeSet;

use super::Props;
use super::describe::topic_settings;
use super::dynamic::Layers;
use super::error::ConfigError;
use super::keys;
use super::settings::{FromValue, Settings, typed_settings};
use super::value::Value;
use protocol::compress::Codec;
use protocol::records::TimestampType;

typed_settings! {
    /// All configs of a topic, resolved over every layer. Methods derive values from several configs.
    TopicConfig {
        /// `compact`, `delete`, both or neither.
        cleanup_policy: Vec<String> = "cleanup.policy",
        compression_gzip_level: i32 = "compression.gzip.level",
        compression_lz4_level: i32 = "compression.lz4.level",
        compression_type: String = "compression.type",
        compression_zstd_level: i32 = "compression.zstd.level",
        delete_retention_ms: i64 = "delete.retention.ms",
        errors_deadletterqueue_group_enable: bool = "errors.deadletterqueue.group.enable",
        file_delete_delay_ms: i64 = "file.delete.delay.ms",
        flush_messages: i64 = "flush.messages",
        flush_ms: i64 = "flush.ms",
        follower_replication_throttled_replicas: ThrottledReplicas = "follower.replication.throttled.replicas",
        index_interval_bytes: i32 = "index.interval.bytes",
        internal_segment_bytes: Option<i32> = "internal.segment.bytes",
        leader_replication_throttled_replicas: ThrottledReplicas = "leader.replication.throttled.replicas",
        local_retention_bytes: i64 = "local.retention.bytes",
        local_retention_ms: i64 = "local.retention.ms",
        max_compaction_lag_ms: i64 = "max.compaction.lag.ms",
        max_decompressed_message_bytes: i32 = "max.decompressed.message.bytes",
        max_message_bytes: i32 = "max.message.bytes",
        message_timestamp_after_max_ms: i64 = "message.timestamp.after.max.ms",
        message_timestamp_before_max_ms: i64 = "message.timestamp.before.max.ms",
        message_timestamp_type: String = "message.timestamp.type",
        min_cleanable_dirty_ratio: f64 = "min.cleanable.dirty.ratio",
        min_compaction_lag_ms: i64 = "min.compaction.lag.ms",
        min_insync_replicas: i32 = "min.insync.replicas",
        preallocate: bool = "preallocate",
        remote_copy_lag_bytes: i64 = "remote.copy.lag.bytes",
        remote_copy_lag_ms: i64 = "remote.copy.lag.ms",
        remote_log_copy_disable: bool = "remote.log.copy.disable",
        remote_log_delete_on_disable: bool = "remote.log.delete.on.disable",
        remote_storage_enable: bool = "remote.storage.enable",
        /// -1 for no bound.
        retention_bytes: i64 = "retention.bytes",
        /// -1 for no bound.
        retention_ms: i64 = "retention.ms",
        segment_bytes_configured: i32 = "segment.bytes",
        segment_index_bytes: i32 = "segment.index.bytes",
        segment_jitter_ms: i64 = "segment.jitter.ms",
        segment_ms: i64 = "segment.ms",
        unclean_leader_election_enable: bool = "unclean.leader.election.enable",
    }
}

impl TopicConfig {
    /// Applies the topic's overrides to the broker's defaults.
    pub fn resolve(layers: &Layers, topic: &Props) -> TopicConfig {
        TopicConfig::read(&topic_settings(layers, topic))
    }

    /// The effective configs of the topic `name`. A change of a broker default is not validated against
    /// existing topics, so defaults that would lose remote records are left out here.
    pub fn effective(layers: &Layers, name: &str, topic: &Props) -> TopicConfig {
        let mut config = TopicConfig::resolve(layers, topic);
        let is_metadata = name == crate::topics::REMOTE_LOG_METADATA_TOPIC;
        // The records of `__remote_log_metadata` have no keys, so compaction would remove all of them.
        if is_metadata || (config.remote_storage_enable && !topic.contains_key("cleanup.policy")) {
            config.cleanup_policy.retain(|policy| policy != "compact");
        }
        if is_metadata {
            // Flush every record, because a replica deletes its local segment as soon as it has read
            // COPY_SEGMENT_FINISHED.
            config.flush_messages = 1;
            let own_or = |key: &str, own, other| if topic.contains_key(key) { own } else { other };
            config.retention_ms = own_or("retention.ms", config.retention_ms, -1);
            config.retention_bytes = own_or("retention.bytes", config.retention_bytes, -1);
            if config.retention_ms < 0 {
                // Avoid rolling by time, because a roll frees the preallocated space that lets appends
                // succeed on a full disk.
                config.segment_ms = own_or("segment.ms", config.segment_ms, i64::MAX);
            }
        }
        config
    }

    /// The defaults of Kafka, before any broker or topic changes them.
    pub fn presets() -> TopicConfig {
        TopicConfig::read(&Settings::presets(&keys::TOPIC))
    }

    pub fn is_compacted(&self) -> bool {
        self.cleanup_policy.iter().any(|policy| policy == "compact")
    }

    /// Whether old segments are deleted by age and size. With an empty policy retention does not run.
    pub fn is_deleted(&self) -> bool {
        self.cleanup_policy.iter().any(|policy| policy == "delete")
    }

    /// The size at which a segment is rolled; tests of Kafka set the internal key to go below the minimum.
    pub fn segment_bytes(&self) -> i32 {
        self.internal_segment_bytes.unwrap_or(self.segment_bytes_configured)
    }

    /// The age at which a segment is rolled. For a compacted topic `max.compaction.lag.ms` caps it, because
    /// the cleaner skips the active segment.
    pub fn segment_ms_max(&self) -> i64 {
        if self.is_compacted() && self.max_compaction_lag_ms > 0 {
            self.max_compaction_lag_ms.min(self.segment_ms)
        } else {
            self.segment_ms
        }
    }

    /// Returns the codec for stored batches, or `None` to keep the producer's.
    pub fn codec(&self) -> Option<Codec> {
        match self.compression_type.as_str() {
            "uncompressed" => Some(Codec::None),
            "gzip" => Some(Codec::Gzip),
            "snappy" => Some(Codec::Snappy),
            "lz4" => Some(Codec::Lz4),
            "zstd" => Some(Codec::Zstd),
            _ => None,
        }
    }

    /// The level to compress with; absent for a codec without levels.
    pub fn codec_level(&self, codec: Codec) -> Option<i32> {
        match codec {
            Codec::None | Codec::Snappy => None,
            Codec::Gzip => Some(self.compression_gzip_level),
            Codec::Lz4 => Some(self.compression_lz4_level),
            Codec::Zstd => Some(self.compression_zstd_level),
        }
    }

    pub fn timestamp_type(&self) -> TimestampType {
        if self.message_timestamp_type == "LogAppendTime" {
            TimestampType::LogAppendTime
        } else {
            TimestampType::CreateTime
        }
    }
}

/// A parsed list of throttled replicas. It has up to one entry for each replica of the topic, and each
/// partition looks itself up.
#[derive(Clone, PartialEq, Debug)]
pub enum ThrottledReplicas {
    All,
    /// Partition indexes and broker ids.
    Listed(BTreeSet<(i32, i32)>),
}

impl ThrottledReplicas {
    pub fn parse<'a>(entries: impl Iterator<Item = &'a str>) -> Self {
        let mut listed = BTreeSet::new();
        for entry in entries.map(str::trim) {
            match entry.split_once(':') {
                Some((partition, broker)) => listed.extend(partition.parse().ok().zip(broker.parse().ok())),
                None if entry == "*" => return Self::All,
                None => {}
            }
        }
        Self::Listed(listed)
    }

    pub fn contains(&self, partition: i32, broker: i32) -> bool {
        match self {
            Self::All => true,
            Self::Listed(listed) => listed.contains(&(partition, broker)),
        }
    }
}

impl FromValue for ThrottledReplicas {
    fn from_value(value: Option<&Value>) -> Option<Self> {
        let Value::List(entries) = value? else { return None };
        Some(Self::parse(entries.iter().map(String::as_str)))
    }
}

/// Validates a change of a topic's complete configs from `before` to `after`.
pub(super) fn check(layers: &Layers, before: &Props, after: &Props) -> Result<(), ConfigError> {
    if let Some(unknown) = after.keys().find(|name| keys::TOPIC.get(name).is_none()) {
        return Err(ConfigError::invalid_config(format!("Unknown topic config name: {unknown}")));
    }
    Settings::parse(&keys::TOPIC, after)?;
    let config = TopicConfig::resolve(layers, after);
    let min = config.min_compaction_lag_ms;
    let max = config.max_compaction_lag_ms;
    if min > max {
        return Err(ConfigError::invalid_config(format!(
            "conflict topic config setting min.compaction.lag.ms ({min}) > max.compaction.lag.ms ({max})"
        )));
    }
    if config.remote_storage_enable {
        return check_remote_storage(layers, &config);
    }
    let was_remote =
        before.get("remote.storage.enable").is_some_and(|text| text.trim().eq_ignore_ascii_case("true"));
    if was_remote && !config.remote_log_delete_on_disable {
        return Err(ConfigError::invalid_config(
            "It is invalid to disable remote storage without deleting remote data. If you want to keep the remote data and turn \
             to read only, please set `remote.storage.enable=true,remote.log.copy.disable=true`. If you want to disable remote \
             storage and delete all remote data, please set `remote.storage.enable=false,remote.log.delete.on.disable=true`.",
        ));
    }
    Ok(())
}

fn check_remote_storage(layers: &Layers, config: &TopicConfig) -> Result<(), ConfigError> {
    if !layers.settings.read::<bool>("remote.log.storage.system.enable") {
        return Err(ConfigError::invalid_config(
            "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.",
        ));
    }
    if !matches!(config.cleanup_policy.iter().map(String::as_str).collect::<Vec<_>>()[..], [] | ["delete"]) {
        return Err(ConfigError::invalid_config(
            "Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list.",
        ));
    }
    let sizes =
        ("retention.bytes", config.retention_bytes, "local.retention.bytes", config.local_retention_bytes);
    let ages = ("retention.ms", config.retention_ms, "local.retention.ms", config.local_retention_ms);
    for (name, all, local_name, local) in [sizes, ages] {
        let wrong = |reason: String| Err(ConfigError::invalid_value(local_name, &local.to_string(), &reason));
        if all <= -1 || local == -2 {
            continue;
        }
        if local == -1 {
            return wrong(format!("Value must not be -1 as {name} value is set as {all}."));
        }
        if local > all {
            return wrong(format!("Value must not be more than {name} property value: {all}"));
        }
    }
    for (name, all, local_name, local) in [sizes, ages] {
        if config.remote_log_copy_disable && local != -2 && local != all {
            return Err(ConfigError::invalid_config(format!(
                "When `remote.log.copy.disable` is set to true, the `{local_name}` and `{name}` must be set to the identical value \
                 because there will be no more logs copied to the remote storage."
            )));
        }
    }
    let lags = [
        ("remote.copy.lag.ms", config.remote_copy_lag_ms, ages),
        ("remote.copy.lag.bytes", config.remote_copy_lag_bytes, sizes),
    ];
    for (name, lag, (_, all, local_name, local)) in lags {
        let effective = if local == -2 { all } else { local };
        if effective >= 0 && lag > effective {
            let reason = format!("Value must not exceed {local_name} (effective value: {effective})");
            return Err(ConfigError::invalid_value(name, &lag.to_string(), &reason));
        }
    }
    Ok(())
}

/// Returns each config's value and source for the CreateTopics response, sorted by name. Unlike
/// DescribeConfigs, this accepts a broker value under any synonym, converts its unit, and reports that
/// synonym's layer as the source.
pub fn created_configs(
    file: &super::static_config::StaticConfig,
    layers: &Layers,
    topic: &Props,
) -> Vec<(&'static str, Option<String>, super::describe::Source)> {
    use super::describe::Source;
    let preset = Settings::presets(&keys::TOPIC);
    let mut configs: Vec<_> = keys::TOPIC
        .keys()
        .iter()
        .filter(|key| !key.internal || topic.contains_key(key.name))
        .map(|key| {
            if let Some(value) = topic.get(key.name) {
                return (key.name, Some(value.clone()), Source::Topic);
            }
            let names = match key.name {
                "flush.ms" => vec!["log.flush.interval.ms", "log.flush.scheduler.interval.ms"],
                name => keys::topic_synonym(name).map_or_else(Vec::new, keys::broker_synonyms),
            };
            let levels = [
                (&layers.broker, Source::Broker),
                (&layers.cluster, Source::ClusterDefault),
                (file.originals(), Source::File),
            ];
            for (layer, source) in levels {
                if let Some((name, text)) = names.iter().find_map(|name| Some((*name, layer.get(*name)?))) {
                    return (key.name, Some(converted(name, text)), source);
                }
            }
            (key.name, preset.text(key.name), Source::Default)
        })
        .collect();
    configs.sort_by_key(|(name, _, _)| *name);
    configs
}

fn converted(broker_key: &str, text: &str) -> String {
    let factor = match broker_key {
        name if name.ends_with(".hours") => 3_600_000,
        name if name.ends_with(".minutes") => 60_000,
        _ => return text.to_string(),
    };
    match keys::BROKER.get(broker_key).map(|key| Value::parse(key, text)) {
        Some(Ok(Value::Int(number))) => (i64::from(number) * factor).to_string(),
        _ => text.to_string(),
    }
}
