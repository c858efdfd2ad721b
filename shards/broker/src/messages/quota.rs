//! The kinds of client quotas, and how a shard hands a new meter to the others.

use std::sync::Arc;

use metadata::access::QuotaKey;

use super::meter::Meter;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum QuotaKind {
    /// Bytes of Produce requests.
    Produce,
    /// Bytes of records in Fetch responses.
    Fetch,
    /// Percent of one core's time.
    Request,
}

impl QuotaKind {
    pub const ALL: [Self; 3] = [Self::Produce, Self::Fetch, Self::Request];

    /// The config key of the quota.
    #[must_use]
    pub fn key(self) -> &'static str {
        match self {
            Self::Produce => "producer_byte_rate",
            Self::Fetch => "consumer_byte_rate",
            Self::Request => "request_percentage",
        }
    }
}

/// A meter that the sending shard has created for a quota entity.
#[derive(Clone, Debug)]
pub struct QuotaMeter {
    pub(crate) kind: QuotaKind,
    pub(crate) payer: QuotaKey,
    pub(crate) meter: Arc<Meter>,
}

/// One quota entity's usage of one quota.
#[derive(Clone, Debug)]
pub struct QuotaReport {
    pub kind: QuotaKind,
    /// Empty if the entity has no such part.
    pub user: String,
    pub client_id: String,
    pub limit: f64,
    /// Bytes per second, or percent of one core's time.
    pub rate: f64,
    /// The average of the throttle times in the quota window.
    pub throttle_ms: f64,
}
