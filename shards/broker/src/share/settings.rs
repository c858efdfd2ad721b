//! The configs of a share group that its partitions' leaders follow.
//!
//! They change only with the group's own configs and with `share.version`: the broker settings that give
//! their defaults and bounds are read-only.

use std::sync::Arc;

use metadata::config::Props;
use metadata::config::group::GroupConfig;
use metadata::config::value::parse_duration_ms;
use metadata::features::SHARE_VERSION;
use metadata::records::{Resource, ResourceKind};
use protocol::Map;

use super::window::Limits;
use crate::node::Node;

/// The level of `share.version` that has dead-letter topics (KIP-1191).
const DEAD_LETTERS_VERSION: i16 = 2;

#[derive(PartialEq)]
pub struct Settings {
    pub limits: Limits,
    pub reset: OffsetReset,
    pub reads_committed: bool,
    /// Empty if there is none.
    pub dead_letter_topic: String,
    pub copies_records: bool,
}

/// `share.auto.offset.reset`
#[derive(Clone, Copy, PartialEq)]
pub enum OffsetReset {
    Latest,
    Earliest,
    ByDuration { ms: i64 },
}

/// Holds an entry only for groups that have configs in the metadata.
#[derive(Default)]
pub struct SettingsCache {
    /// The level of `share.version` that the entries follow.
    version: i16,
    defaults: Option<Arc<Settings>>,
    groups: Map<Box<str>, Arc<Settings>>,
}

impl SettingsCache {
    pub fn forget(&mut self, group: &str) {
        self.groups.remove(group);
    }

    /// Returns whether all groups have to be resolved again.
    pub fn follow_features(&mut self, node: &Node) -> bool {
        let version = node.image.features.level(SHARE_VERSION);
        let has_changed = version != self.version;
        if has_changed {
            *self = Self { version, ..Self::default() };
        }
        has_changed
    }

    pub fn get(&mut self, node: &Node, group: &str) -> Arc<Settings> {
        if let Some(settings) = self.groups.get(group) {
            return Arc::clone(settings);
        }
        let resource = Resource { kind: ResourceKind::GROUP, name: group.to_owned() };
        Arc::clone(match node.image.config(&resource) {
            Some(own) => self.groups.entry(group.into()).or_insert(resolve(node, own)),
            None => self.defaults.get_or_insert_with(|| resolve(node, &Props::new())),
        })
    }
}

fn resolve(node: &Node, own: &Props) -> Arc<Settings> {
    let config = GroupConfig::resolve(&node.layers, own);
    let reset = &config.share_auto_offset_reset;
    let reset = match reset.strip_prefix("by_duration:").and_then(parse_duration_ms) {
        Some(ms) => OffsetReset::ByDuration { ms: ms.try_into().unwrap_or(i64::MAX) },
        None if reset == "earliest" => OffsetReset::Earliest,
        None => OffsetReset::Latest,
    };
    let limits = Limits {
        size: config.share_partition_max_record_locks.into(),
        delivery_count: config.share_delivery_count_limit as i16,
        lock_duration_ms: config.share_record_lock_duration_ms,
        may_renew: config.share_renew_acknowledge_enable,
        has_dead_letters: !config.errors_deadletterqueue_topic_name.is_empty()
            && node.image.features.level(SHARE_VERSION) >= DEAD_LETTERS_VERSION,
    };
    Arc::new(Settings {
        limits,
        reset,
        reads_committed: config.share_isolation_level.eq_ignore_ascii_case("read_committed"),
        dead_letter_topic: config.errors_deadletterqueue_topic_name,
        copies_records: config.errors_deadletterqueue_copy_record_enable,
    })
}
