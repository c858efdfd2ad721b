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
    pub(crate) const ALL: [Self; 3] = [Self::Produce, Self::Fetch, Self::Request];

    /// The config key of the quota.
    pub(crate) fn key(self) -> &'static str {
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
