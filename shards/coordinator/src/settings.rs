//! The group settings, one field per Kafka config key. The host supplies them and replaces them when they
//! change.

use std::sync::Arc;

use crate::size::PARTITIONS_PER_ENTRY;

/// The values of `group.consumer.migration.policy`.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum Migration {
    Disabled,
    /// Classic groups become groups of KIP-848.
    Upgrade,
    /// KIP-848 groups become classic groups.
    Downgrade,
    #[default]
    Both,
}

/// The broker-wide group settings.
#[derive(Clone, PartialEq, Debug)]
pub struct Settings {
    /// `group.min.session.timeout.ms`
    pub session_timeout_ms_min: i32,
    /// `group.max.session.timeout.ms`
    pub session_timeout_ms_max: i32,
    /// `group.max.size`
    pub members_count_max: i32,
    /// `group.initial.rebalance.delay.ms`
    pub initial_rebalance_delay_ms: i32,
    /// `offset.metadata.max.bytes`
    pub offset_metadata_size_max: i32,
    /// `offsets.retention.minutes`, in milliseconds.
    pub offsets_retention_ms: i64,
    /// `offsets.retention.check.interval.ms`
    pub offsets_check_interval_ms: i64,
    /// Whether `group.coordinator.rebalance.protocols` has `consumer`, and the cluster's `group.version` is
    /// at least 1.
    pub is_consumer_protocol_on: bool,
    /// `group.consumer.max.size`
    pub consumer_members_count_max: i32,
    /// `group.consumer.assignors`, the default one first: `uniform` and `range`.
    pub consumer_assignors: Vec<String>,
    /// `group.consumer.migration.policy`
    pub consumer_migration: Migration,
    /// `group.consumer.regex.refresh.interval.ms`
    pub consumer_regex_refresh_interval_ms: i64,
    /// `group.share.max.size`
    pub share_members_count_max: i32,
    /// `group.streams.max.size`
    pub streams_members_count_max: i32,
    pub slices: Slices,
}

/// How much work a shard does in one piece. No config key sets these; the simulator makes them small, so that
/// a few groups reach the same paths as many.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Slices {
    /// The items that one step of deferred work handles, such as records, groups, offsets or responses.
    pub step_count: usize,
    /// The most entries, such as topics, partitions or members, that a request may have without a job.
    pub inline_entries_count: usize,
}

impl Slices {
    /// A step takes tens of microseconds, and inline work up to half a millisecond.
    pub const DEFAULT: Self = Self { step_count: 32, inline_entries_count: 500 };
    pub const SMALL: Self = Self { step_count: 1, inline_entries_count: 2 };

    /// Whether a target assignment for this many partitions, members and subscribed topics needs a job.
    pub(crate) fn is_large_assignment(self, size: usize) -> bool {
        size > self.inline_entries_count * PARTITIONS_PER_ENTRY
    }
}

/// One group's config (`kafka-configs.sh --entity-type groups`), merged with the broker defaults.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupSettings {
    pub consumer: Timing,
    pub share: Timing,
    pub streams: StreamsSettings,
}

/// The keys that consumer, share and streams groups each have under their own prefix.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Timing {
    /// `*.session.timeout.ms`
    pub session_timeout_ms: i32,
    /// `*.heartbeat.interval.ms`
    pub heartbeat_interval_ms: i32,
    /// `*.assignment.interval.ms`
    pub assignment_interval_ms: i32,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StreamsSettings {
    pub timing: Timing,
    /// `streams.initial.rebalance.delay.ms`
    pub initial_rebalance_delay_ms: i32,
    /// `streams.num.standby.replicas`
    pub standbys_count: i32,
    /// `streams.rack.aware.assignment.tags`
    pub rack_aware_tags: Arc<[String]>,
    /// `streams.task.offset.interval.ms`
    pub task_offset_interval_ms: i32,
    /// `streams.acceptable.recovery.lag`
    pub acceptable_recovery_lag: i64,
}
