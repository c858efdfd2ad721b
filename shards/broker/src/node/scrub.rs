//! The settings of scrubbing, and its rate limit, which all shards share.

use metadata::config::static_config::StaticConfig;
use protocol::Mono;

use super::bucket::Bucket;

/// The time that a read has taken counts towards the pause after it, up to this much.
const CREDIT_SECONDS_MAX: f64 = 0.1;
const DEBT_SECONDS_MAX: f64 = 1e7;

/// The `Default` value turns scrubbing off.
#[derive(Default)]
pub struct ScrubLimits {
    bytes_per_second: u64,
    /// From the end of a pass over a log to the start of the next.
    pub interval_ms: i64,
    bucket: Bucket,
}

impl ScrubLimits {
    #[must_use]
    pub fn new(config: &StaticConfig) -> Self {
        Self {
            bytes_per_second: config.own.scrub_bytes_per_second,
            interval_ms: config.own.scrub_interval_ms,
            bucket: Bucket::default(),
        }
    }

    #[must_use]
    pub fn is_enabled(&self) -> bool {
        self.bytes_per_second > 0
    }

    /// Counts bytes that were read, and returns when the caller may read again. Each caller gets a later time
    /// than the one before, so the shards take turns.
    pub fn charge(&self, now: Mono, bytes: u64) -> Mono {
        self.bucket.set_rate(now, Some(self.bytes_per_second), CREDIT_SECONDS_MAX, DEBT_SECONDS_MAX);
        self.bucket.add(now, bytes, CREDIT_SECONDS_MAX, DEBT_SECONDS_MAX);
        now.after_ms(self.bucket.wait_ms(now).max(1))
    }
}
