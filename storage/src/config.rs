//! The settings of one partition's log, as plain values.
//!
//! The broker builds them from topic and broker configs, and replaces them on a config change. Units are in
//! the field names.

/// Settings of one log. [`LogConfig::default`] has Kafka's defaults.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LogConfig {
    /// A segment is rolled before it grows beyond this (`segment.bytes`).
    pub segment_bytes: u32,
    /// A segment is rolled when records are this much newer than its first (`segment.ms`).
    pub segment_ms: i64,
    /// The largest random amount subtracted from `segment_ms` per segment (`segment.jitter.ms`).
    pub segment_jitter_ms: i64,
    /// Size both indexes of a segment may grow to (`segment.index.bytes`).
    pub segment_index_bytes: u32,
    /// Bytes of log between two index entries (`index.interval.bytes`).
    pub index_interval_bytes: u32,
    /// Whole segments older than this are deleted; negative means no limit (`retention.ms`).
    pub retention_ms: i64,
    /// Old segments are deleted while the log exceeds this size; negative means no limit (`retention.bytes`).
    pub retention_bytes: i64,
    /// The number of unsynced records that triggers a sync (`flush.messages`).
    pub flush_messages: i64,
    /// How long a record may wait for a sync (`flush.ms`).
    pub flush_ms: i64,
    /// The largest accepted batch (`max.message.bytes`). Produce validation enforces it, not the log.
    pub max_message_bytes: u32,
    /// Whether retention by time and size applies (`cleanup.policy` holds `delete`).
    pub delete: bool,
    /// Whether the log is known to be or have been compacted. Any other log may have offset gaps too.
    pub has_gaps: bool,
    /// Whether the oldest records can be live, as in a compacted or internal topic.
    pub has_live_start: bool,
    /// How long a deleted file stays under its `.deleted` name (`file.delete.delay.ms`).
    pub file_delete_delay_ms: i64,
    /// Whether a new segment is allocated in full (`preallocate`). Kafka extends the file with zeros; this
    /// broker allocates beyond the end of the file.
    pub preallocate: bool,
    /// Space that stays allocated after the log end, so that appends succeed on a full disk.
    pub reserve_bytes: u64,
    /// Producers without an open transaction expire after this (`producer.id.expiration.ms`).
    pub producer_expiration_ms: i64,
    /// The most producers tracked. Beyond it, those idle longest are evicted.
    pub producers_max: usize,
    /// The most recent batches whose positions are kept in memory.
    pub recent_batches_max: usize,
    /// The most bytes before the log end that are assumed to be in the page cache.
    pub resident_bytes: u64,
    /// Set if older segments may be in remote storage (`remote.storage.enable`).
    pub tiering: Option<Tiering>,
}

/// The settings of a tiered log (KIP-405).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Tiering {
    /// False with `remote.log.copy.disable`. Retention then treats the local segments as those of any log.
    pub is_copying: bool,
    /// Copied segments older than this are deleted locally; negative means no limit (`local.retention.ms`).
    pub local_retention_ms: i64,
    /// Copied segments are deleted locally while the local log exceeds this size; negative means no limit
    /// (`local.retention.bytes`).
    pub local_retention_bytes: i64,
}

impl Default for LogConfig {
    fn default() -> Self {
        Self {
            segment_bytes: 1 << 30,
            segment_ms: 7 * 24 * 3600 * 1000,
            segment_jitter_ms: 0,
            segment_index_bytes: 10 << 20,
            index_interval_bytes: 4096,
            retention_ms: 7 * 24 * 3600 * 1000,
            retention_bytes: -1,
            flush_messages: i64::MAX,
            flush_ms: i64::MAX,
            max_message_bytes: 1_048_588,
            delete: true,
            has_gaps: false,
            has_live_start: false,
            file_delete_delay_ms: 60_000,
            preallocate: false,
            reserve_bytes: 0,
            producer_expiration_ms: 86_400_000,
            producers_max: 1 << 20,
            recent_batches_max: 4096,
            resident_bytes: 64 << 20,
            tiering: None,
        }
    }
}
