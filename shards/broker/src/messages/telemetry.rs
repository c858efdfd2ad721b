//! The results of the jobs for client telemetry (KIP-714). `api/telemetry.rs` has the protocol.

use std::collections::BTreeSet;
use std::sync::Arc;

use protocol::{ErrorCode, Mono, Offset, Uuid};

use super::ids::RequestRef;
use super::series::Series;

/// The decoded metrics of a PushTelemetry request.
pub struct PushedMetrics {
    pub request: RequestRef,
    pub series: Result<Series, ErrorCode>,
}

/// The subscription computed for a GetTelemetrySubscriptions request.
pub struct NewSubscription {
    pub request: RequestRef,
    pub(crate) instance: ClientInstance,
}

pub struct ClientInstance {
    pub(crate) id: Uuid,
    pub(crate) traits: Arc<ClientAttributes>,
    pub(crate) subscription: Arc<Subscription>,
    /// The metrics of its last push, received at `series_at`.
    pub(crate) series: Option<Arc<Series>>,
    pub(crate) series_at: Mono,
    /// The metadata offset at which the subscriptions last changed.
    pub(crate) version: Offset,
    /// The times of its last accepted GetTelemetrySubscriptions and PushTelemetry.
    pub(crate) asked_at: Option<Mono>,
    pub(crate) pushed_at: Option<Mono>,
    /// It has sent its terminating push.
    pub(crate) is_over: bool,
    /// Its last push had an unknown subscription id or codec, so it may request the subscription again at
    /// once.
    pub(crate) must_resubscribe: bool,
}

/// The attributes that subscriptions match on. They also label the client's metrics.
pub type ClientAttributes = [(&'static str, String); 6];

/// The union of all subscriptions that match a client.
pub(crate) struct Subscription {
    pub id: i32,
    /// Prefixes of metric names.
    pub metrics: BTreeSet<String>,
    pub interval_ms: i32,
}
