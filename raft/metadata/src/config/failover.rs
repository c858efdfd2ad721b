//! `corelog.failover`: how quickly a frozen, cut-off or slow node is replaced.
//!
//! `fast` changes only defaults: a Kafka key that is set explicitly keeps its value and its meaning.

use super::Props;
use super::error::ConfigError;
use super::settings::Settings;
use super::static_config::StaticConfig;
use super::value::Value;

pub const KEY: &str = "corelog.failover";

/// A controller lists this among its features if its node's broker heartbeats fast, so that its successor
/// knows without having seen a heartbeat. It has only level 0, and Kafka stores it without reading it.
pub const FAST_HEARTBEATS_FEATURE: &str = "corelog.fast.heartbeats";
/// Heartbeats that are at most this far apart are fast.
pub const HEARTBEAT_GAP_MS_MAX: i64 = 250;
pub const SHORT_SESSION_MS: i64 = 750;
/// How long a stopping broker stays after its handover: Kafka's default heartbeat interval.
pub const GRACE_PERIOD_MS_MAX: i64 = 2_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Failover {
    /// Kafka's timing.
    Default,
    Fast,
}

impl Failover {
    pub fn read(originals: &Props) -> Result<Failover, ConfigError> {
        let text = originals.get(KEY).map_or("default", |text| text.trim());
        match text.to_ascii_lowercase().as_str() {
            "default" => Ok(Failover::Default),
            "fast" => Ok(Failover::Fast),
            _ => Err(ConfigError::invalid_value(KEY, text, "Must be default or fast")),
        }
    }

    pub fn is_fast(self) -> bool {
        self == Failover::Fast
    }

    /// Replaces the defaults that `fast` shortens. A follower adds a partition to its fetches only when the
    /// pending one returns, so the fetch wait delays a new leader's first commit.
    pub(super) fn apply_defaults(self, originals: &Props, settings: &mut Settings) {
        for (key, ms) in [("broker.heartbeat.interval.ms", 100), ("replica.fetch.wait.max.ms", 200)] {
            if self.overrides(originals, key) {
                settings.set(key, Some(Value::Int(ms)));
            }
        }
    }

    /// The session timeout of brokers that heartbeat fast.
    pub fn short_session_ms(self, originals: &Props) -> Option<i64> {
        self.overrides(originals, "broker.session.timeout.ms").then_some(SHORT_SESSION_MS)
    }

    /// How long the quorum leader may leave a Fetch without a response.
    pub fn leader_silence_ms(self, originals: &Props) -> Option<i64> {
        let keys = ["controller.quorum.fetch.timeout.ms", "controller.quorum.request.timeout.ms"];
        keys.iter().all(|key| self.overrides(originals, key)).then_some(550)
    }

    /// Whether slow followers and leaders are detected. Above one byte, fetches are delayed on purpose.
    pub fn detects_slow_replicas(self, originals: &Props, settings: &Settings) -> bool {
        self.overrides(originals, "replica.lag.time.max.ms")
            && settings.read::<i32>("replica.fetch.min.bytes") <= 1
    }

    fn overrides(self, originals: &Props, key: &str) -> bool {
        self.is_fast() && !originals.contains_key(key)
    }
}

impl StaticConfig {
    /// Whether `fast` is on, and no explicit interval keeps this broker from earning a short session.
    pub fn heartbeats_fast(&self) -> bool {
        self.failover.is_fast() && i64::from(self.fixed.broker_heartbeat_interval_ms) < HEARTBEAT_GAP_MS_MAX
    }
}
