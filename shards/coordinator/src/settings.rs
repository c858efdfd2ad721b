//! The group settings, one field per Kafka config key. The host supplies them and replaces them when they
//! change.

use std::sync::Arc;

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

/// How much work is done in one turn of a shard before the rest is left to a later turn or to a job. No
/// config key sets these; the simulator makes them small, so that a few groups reach the same paths as many.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Slices {
    /// The largest target assignment that is computed on the shard instead of in a job, measured in
    /// partitions, members and subscribed topics.
    pub assignment_size_max: usize,
    /// The committed offsets that expiration and other scans over all groups visit per turn. Each group
    /// counts as 20 additional offsets.
    pub maintenance_offsets_count: usize,
    /// The number of groups whose expired timers are handled per turn.
    pub timer_groups_count: usize,
    /// The number of records that a loading coordinator replays per turn.
    pub load_records_count: usize,
    /// The number of groups or transactional ids that ListGroups and ListTransactions scan per turn.
    pub list_count: usize,
    /// The number of groups of one request, such as DescribeGroups or OffsetFetch, that are passed to their
    /// coordinators per turn.
    pub request_groups_count: usize,
    /// The number of groups, members and partitions per turn in the response to a multi-group request. A
    /// larger response is encoded in a job.
    pub response_entries_count: usize,
}

impl Slices {
    /// Each limit corresponds to a fraction of a millisecond of work.
    pub const DEFAULT: Self = Self {
        assignment_size_max: 2_000,
        maintenance_offsets_count: 4_000,
        timer_groups_count: 200,
        load_records_count: 1_500,
        list_count: 1_000,
        request_groups_count: 250,
        response_entries_count: 4_000,
    };
    pub const SMALL: Self = Self {
        assignment_size_max: 0,
        maintenance_offsets_count: 1,
        timer_groups_count: 1,
        load_records_count: 3,
        list_count: 1,
        request_groups_count: 1,
        response_entries_count: 2,
    };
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
