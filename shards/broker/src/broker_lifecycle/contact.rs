//! Infers from heartbeat responses how current this broker's metadata is, for `tiered/expiry.rs`.
//!
//! A broker that reaches the controller again may not have fetched the metadata log yet. So its metadata
//! counts as current only as of the previous heartbeat.

use metadata::config::failover::SHORT_SESSION_MS;
use protocol::Mono;

/// After an interruption, fast heartbeats leave the metadata as much time as Kafka's default interval does.
const CATCH_UP_MS: i64 = 2_000;

#[derive(Default)]
pub(super) struct Contact {
    unfenced_at: Option<Mono>,
    trusted_from: Mono,
}

impl Contact {
    /// A response shows the broker unfenced. Returns the time as of which its metadata is current.
    pub(super) fn on_unfenced(&mut self, now: Mono, is_fast: bool) -> Option<Mono> {
        let previous = self.unfenced_at.replace(now);
        if is_fast && previous.is_none_or(|at| at.after_ms(SHORT_SESSION_MS) <= now) {
            self.trusted_from = now.after_ms(CATCH_UP_MS);
        }
        previous.filter(|_| self.trusted_from <= now)
    }
}
