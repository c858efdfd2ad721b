//! Client quota usage, as each core reports it to the others.

use metadata::access::Payer;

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

/// Usage on the sending core since its last report.
#[derive(Clone, Debug)]
pub struct QuotaUsage {
    pub(crate) kind: QuotaKind,
    pub(crate) payer: Payer,
    pub(crate) amount: f64,
}
