//! The controller mutation quota (KIP-599): partitions that a client has created, added or deleted, against
//! `controller_mutation_rate`.
//!
//! Clients that share a quota share a token bucket. It holds `controller.quota.window.num` samples of
//! `controller.quota.window.size.seconds`, and may be overdrawn by one change. While it is overdrawn,
//! requests of newer versions are rejected, and requests of older versions are throttled.

use super::api::Caller;
use super::{ApiError, Turn};
use crate::access::{QuotaKey, quota_of};
use protocol::{ErrorCode, Mono};
use std::collections::BTreeMap;

const KEY: &str = "controller_mutation_rate";
/// At this many buckets, full buckets are evicted. If none is full, further clients are not limited.
const BUCKETS_COUNT_MAX: usize = 10_000;

/// The token bucket of the clients that share a quota.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bucket {
    tokens: f64,
    filled_at: Mono,
}

/// The buckets that were recently used.
pub(super) type Buckets = BTreeMap<QuotaKey, Bucket>;

impl Turn<'_> {
    /// Charges `count` partition mutations to the client's quota. From request version `strict_from` on, the
    /// request is rejected while the quota is exceeded.
    pub(super) fn charge_mutation_quota(
        &mut self,
        caller: &Caller<'_>,
        strict_from: i16,
        count: usize,
    ) -> Result<(), ApiError> {
        // Static quotas replace the dynamic quotas and have no mutation rate.
        if caller.is_own || self.state().quotas.is_empty() || self.settings.file.quotas.is_some() {
            return Ok(());
        }
        let user = caller.principal.split_once(':').map_or(caller.principal, |(_, name)| name);
        let Some((payer, rate)) = quota_of(self.state(), KEY, user, caller.client_id) else { return Ok(()) };
        let now = self.now.mono;
        let most = rate * self.settings.mutation_window_seconds;
        let buckets = &mut self.active.buckets;
        let full = Bucket { tokens: most, filled_at: now };
        if buckets.len() >= BUCKETS_COUNT_MAX && !payer.client_id.is_empty() && !buckets.contains_key(&payer)
        {
            buckets.retain(|_, bucket| {
                now.since(bucket.filled_at).as_secs_f64() < self.settings.mutation_window_seconds
            });
            if buckets.len() >= BUCKETS_COUNT_MAX {
                return Ok(());
            }
        }
        let bucket = buckets.entry(payer).or_insert(full);
        let grown = bucket.tokens + rate * now.since(bucket.filled_at).as_secs_f64();
        bucket.tokens = grown.min(most);
        bucket.filled_at = now;
        let is_strict = caller.version >= strict_from;
        let is_rejected = is_strict && bucket.tokens < 0.0;
        if !is_rejected {
            bucket.tokens -= count as f64;
        }
        if is_rejected || !is_strict && bucket.tokens < 0.0 {
            let wait_ms = (-bucket.tokens / rate * 1000.0).round().min(f64::from(i32::MAX)) as i32;
            self.throttle_ms = self.throttle_ms.max(wait_ms);
        }
        match is_rejected {
            true => Err(ApiError::new(
                ErrorCode::ThrottlingQuotaExceeded,
                "The throttling quota has been exceeded.",
            )),
            false => Ok(()),
        }
    }
}
