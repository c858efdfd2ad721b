//! Derives a log's config from its topic's configs.

use metadata::config::topic::TopicConfig;
use storage::LogConfig;
use storage::config::Tiering;
use storage::remote::records::METADATA_TOPIC;

use crate::node::{Node, TopicEntry};

/// The space preallocated in each partition of `__remote_log_metadata`. Local retention can free a full disk
/// only after segment copies are recorded there. Half of this holds the records of about 400 copies.
pub(super) const METADATA_RESERVE_BYTES: u64 = 256 << 10;

pub(super) fn log_config(topic: &TopicEntry, node: &Node) -> LogConfig {
    LogConfig {
        producers_max: node.identity.producers_max,
        producer_expiration_ms: i64::from(node.layers.settings.read::<i32>("producer.id.expiration.ms")),
        ..topic_log_config(&topic.name, topic.cached_config(), node.identity.config.remote_log.is_some())
    }
}

/// The part of a log's config that needs no running node.
#[must_use]
pub fn topic_log_config(name: &str, config: &TopicConfig, has_remote_store: bool) -> LogConfig {
    let is_internal = metadata::topics::is_internal(name) || name == METADATA_TOPIC;
    let is_tiered = config.remote_storage_enable && !is_internal;
    let or_total = |local, total| if local == -2 { total } else { local };
    let tiering = is_tiered.then(|| Tiering {
        is_copying: !config.remote_log_copy_disable && has_remote_store,
        local_retention_ms: or_total(config.local_retention_ms, config.retention_ms),
        local_retention_bytes: or_total(config.local_retention_bytes, config.retention_bytes),
    });
    LogConfig {
        segment_bytes: config.segment_bytes().max(0) as u32,
        segment_ms: config.segment_ms_max(),
        segment_jitter_ms: config.segment_jitter_ms,
        segment_index_bytes: config.segment_index_bytes as u32,
        index_interval_bytes: config.index_interval_bytes as u32,
        retention_ms: config.retention_ms,
        retention_bytes: config.retention_bytes,
        flush_messages: config.flush_messages,
        flush_ms: config.flush_ms,
        max_message_bytes: config.max_message_bytes as u32,
        delete: config.is_deleted(),
        has_gaps: config.is_compacted(),
        has_live_start: config.is_compacted() || is_internal,
        file_delete_delay_ms: config.file_delete_delay_ms,
        preallocate: config.preallocate,
        reserve_bytes: if name == METADATA_TOPIC { METADATA_RESERVE_BYTES } else { 0 },
        tiering,
        ..LogConfig::default()
    }
}
