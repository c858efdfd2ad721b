//! The `corelog.*` keys that the broker reads, and the parser of all such keys. Kafka ignores them, so both
//! can use the same file.
//!
//! `src/settings/own_keys.rs` lists every key of Corelog, also those that only the binary reads.

use super::error::ConfigError;
use super::{Props, slow_requests};

pub const TELEMETRY: &str = "corelog.client.telemetry";
pub const WATCHDOG: &str = "corelog.watchdog";
pub const DISK_GATE: &str = "corelog.disk.gate";
pub const TAIL: &str = "corelog.tail.bytes";
pub const SCRUB_RATE: &str = "corelog.scrub.bytes.per.second";
pub const SCRUB_INTERVAL: &str = "corelog.scrub.interval.ms";
pub const PRODUCERS: &str = "corelog.producers.max";
pub const PIPELINING: &str = "corelog.replica.pipelining";
pub const SHUTDOWN_TIMEOUT: &str = "corelog.controlled.shutdown.timeout.ms";

/// `None` leaves the default to the broker.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OwnConfig {
    /// Whether clients may push their metrics (KIP-714).
    pub takes_telemetry: bool,
    pub has_watchdog: bool,
    pub has_disk_gate: bool,
    pub tail_size_max: Option<u64>,
    /// 0 turns scrubbing off.
    pub scrub_bytes_per_second: u64,
    pub scrub_interval_ms: i64,
    pub producers_max: Option<usize>,
    /// Whether several replica fetches may be in flight on a connection, as leader and as follower.
    pub pipelines_replication: bool,
    /// Of a controlled shutdown while the controller responds. Kafka with KRaft has a fixed five minutes.
    pub shutdown_timeout_ms: i64,
}

impl OwnConfig {
    pub fn read(props: &Props) -> Result<Self, ConfigError> {
        let number = |key, reason, range: std::ops::RangeInclusive<i64>| {
            parse(props, key, reason, |text| text.parse().ok().filter(|number| range.contains(number)))
        };
        let natural = |key| number(key, "Must be a number, 0 or more", 0..=i64::MAX);
        let positive = |key| number(key, "Must be a number from 1 to 2147483647", 1..=i32::MAX.into());
        // The broker takes this value from its layers, since it can change at run time.
        parse(props, slow_requests::KEY, slow_requests::RULE, slow_requests::parse)?;
        Ok(Self {
            takes_telemetry: flag(props, TELEMETRY)?.unwrap_or(false),
            has_watchdog: flag(props, WATCHDOG)?.unwrap_or(true),
            has_disk_gate: flag(props, DISK_GATE)?.unwrap_or(true),
            tail_size_max: parse(props, TAIL, "Must be a number of bytes, 0 or more", |it| it.parse().ok())?,
            scrub_bytes_per_second: natural(SCRUB_RATE)?.map_or(8 << 20, i64::unsigned_abs),
            scrub_interval_ms: natural(SCRUB_INTERVAL)?.unwrap_or(7 * 24 * 3_600_000),
            producers_max: positive(PRODUCERS)?.map(|count| count as usize),
            pipelines_replication: flag(props, PIPELINING)?.unwrap_or(true),
            shutdown_timeout_ms: positive(SHUTDOWN_TIMEOUT)?.unwrap_or(300_000),
        })
    }
}

/// `None` if the key is not set. A value that `read` rejects is an error with `reason`.
pub fn parse<T>(
    props: &Props,
    key: &str,
    reason: &str,
    read: impl Fn(&str) -> Option<T>,
) -> Result<Option<T>, ConfigError> {
    let Some(text) = props.get(key).map(|text| text.trim()) else { return Ok(None) };
    read(text).map(Some).ok_or_else(|| ConfigError::invalid_value(key, text, reason))
}

pub fn flag(props: &Props, key: &str) -> Result<Option<bool>, ConfigError> {
    parse(props, key, "Must be true or false", |text| text.to_ascii_lowercase().parse().ok())
}
