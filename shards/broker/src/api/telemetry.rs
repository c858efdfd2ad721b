//! Client telemetry: GetTelemetrySubscriptions and PushTelemetry, version 0 (KIP-714).
//!
//! Subscriptions match clients by regular expressions, so a job computes each client's subscription. Another
//! job decodes the pushed metrics, which the admin server exports ([`Instances::report`]). Both APIs are
//! always handled, but they are advertised and metrics are kept only with `corelog.client.telemetry`.
//!
//! Invariants:
//! - a client's state is dropped with its connection;
//! - pushed metrics stay within the memory budget of [`Instances`]. The largest client's series are evicted
//!   first, and dropped series are counted.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use bytes::BytesMut;
use coordinator::consumer::expression::Expression;
use metadata::config::client_metrics::ClientMetricsConfig;
use metadata::config::java;
use metadata::image::Image;
use metadata::records::ResourceKind;
use protocol::client::get_telemetry_subscriptions::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
};
use protocol::client::push_telemetry::{PushTelemetryRequest, PushTelemetryResponse};
use protocol::compress::{self, Codec, DecompressError};
use protocol::wire::Reader;
use protocol::{ApiKey, ErrorCode, Mono, Uuid};

use super::{Cx, Outcome};
use crate::api::waiting::Wait;
use crate::messages::client::Client;
use crate::messages::ids::ConnId;
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::series::Series;
use crate::messages::telemetry::{
    ClientAttributes, ClientInstance, NewSubscription, PushedMetrics, Subscription,
};
use crate::report::{ClientReport, Report, SLICE_COUNT};

/// zstd, lz4, gzip, snappy: best first.
const CODECS: [i8; 4] = [4, 3, 1, 2];
/// The push interval of a client that matches no subscription.
const INTERVAL_MS: i32 = 300_000;
/// Stands for all metrics.
const ALL: &str = "*";

/// Pushed metrics may use the node's memory divided by this, up to `SIZE_MAX`.
const MEMORY_SHARE: u64 = 64;
const SIZE_MAX: u64 = 16 << 20;

/// The client instances of a shard that have requested a subscription.
pub struct Instances {
    of: BTreeMap<ConnId, ClientInstance>,
    /// The bytes that the stored series use, and their limit.
    held: usize,
    size_max: usize,
    /// The connections with stored series, ordered by size in bytes.
    by_size: BTreeSet<(usize, ConnId)>,
    /// Series dropped because the memory budget was exhausted.
    pub over_capacity: u64,
    /// Series dropped because one client had too many, or because they cannot be exported.
    pub left_out: u64,
    /// Pushes rejected with UNKNOWN_SUBSCRIPTION_ID.
    pub unknown_subscriptions: u64,
}

pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let reader = &mut Reader::new(&body);
    let version = cx.head.version;
    let id = match cx.head.key {
        ApiKey::PushTelemetry => match PushTelemetryRequest::decode(reader, version) {
            Ok(request) if [Uuid::ZERO, Uuid::METADATA_TOPIC].contains(&request.client_instance_id) => {
                return respond(cx, ErrorCode::InvalidRequest);
            }
            Ok(request) => request.client_instance_id,
            Err(_) => return Outcome::MALFORMED,
        },
        _ => match GetTelemetrySubscriptionsRequest::decode(reader, version) {
            Ok(request) if request.client_instance_id.is_zero() => Uuid::random(&mut cx.node.rng),
            // No push could use this reserved id.
            Ok(request) if request.client_instance_id == Uuid::METADATA_TOPIC => {
                let error_code = ErrorCode::InvalidRequest.code();
                return cx.respond(GetTelemetrySubscriptionsResponse { error_code, ..Default::default() });
            }
            Ok(request) => request.client_instance_id,
            Err(_) => return Outcome::MALFORMED,
        },
    };
    let version = cx.node.subscriptions_offset;
    let known = cx.telemetry.of.get(&cx.request.conn);
    if known.is_some_and(|instance| instance.id == id && instance.version == version) {
        return handle(cx, body);
    }
    let image = Arc::clone(&cx.node.image);
    let traits = traits(id, cx.client);
    let request = cx.request;
    cx.effects.job(JobQueue::Compute, move |_| {
        let subscription = Subscription::of(&image, id, &traits);
        let instance = ClientInstance {
            id,
            traits: Arc::new(traits),
            subscription: Arc::new(subscription),
            series: None,
            series_at: Mono(0),
            version,
            asked_at: None,
            pushed_at: None,
            is_over: false,
            must_resubscribe: false,
        };
        JobResult::TelemetrySubscribed(Box::new(NewSubscription { request, instance }))
    });
    cx.wait(Wait::Subscription(cx.head, body))
}

/// Resumes the request once a job has computed the client's subscription.
pub fn subscribed(cx: &mut Cx<'_>, body: BytesMut, found: NewSubscription) -> Outcome {
    cx.telemetry.enter(cx.request.conn, found.instance);
    handle(cx, body)
}

fn handle(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let now = cx.now.mono;
    let version = cx.head.version;
    let request = cx.request;
    let size_max: i32 = cx.node.layers.settings.read("telemetry.max.bytes");
    let Some(instance) = cx.telemetry.of.get_mut(&request.conn) else { return Outcome::NO_RESULT };
    if cx.head.key == ApiKey::PushTelemetry {
        let Ok(message) = PushTelemetryRequest::decode(&mut Reader::new(&body), version) else {
            return Outcome::MALFORMED;
        };
        let code = instance.on_push(now, &message, size_max);
        if code != ErrorCode::None || message.metrics.is_empty() || !cx.node.identity.takes_telemetry {
            cx.telemetry.unknown_subscriptions += u64::from(code == ErrorCode::UnknownSubscriptionId);
            return respond(cx, code);
        }
        let subscribed = Arc::clone(&instance.subscription);
        let before = instance.series.clone();
        cx.effects.job(JobQueue::Compute, move |_| {
            let series = read(&body, version, size_max, &subscribed, before.as_deref());
            JobResult::TelemetryPushed(Box::new(PushedMetrics { request, series }))
        });
        return cx.wait(Wait::Pushed(cx.head));
    }
    if !instance.on_get_subscriptions(now) {
        let error_code = ErrorCode::ThrottlingQuotaExceeded.code();
        return cx.respond(GetTelemetrySubscriptionsResponse { error_code, ..Default::default() });
    }
    let Subscription { id, metrics, interval_ms } = &*instance.subscription;
    let response = GetTelemetrySubscriptionsResponse {
        client_instance_id: instance.id,
        subscription_id: *id,
        accepted_compression_types: CODECS.to_vec(),
        push_interval_ms: *interval_ms,
        telemetry_max_bytes: size_max,
        delta_temporality: true,
        requested_metrics: metrics.iter().map(|name| Cow::Owned(name.clone())).collect(),
        ..Default::default()
    };
    cx.respond(response)
}

fn respond(cx: &mut Cx<'_>, code: ErrorCode) -> Outcome {
    cx.respond(PushTelemetryResponse { error_code: code.code(), ..Default::default() })
}

/// Stores the metrics that a job has decoded, and responds.
pub fn on_pushed(cx: &mut Cx<'_>, series: Result<Series, ErrorCode>) -> Outcome {
    let code = series.as_ref().err().copied().unwrap_or(ErrorCode::None);
    cx.telemetry.keep(cx.now.mono, cx.request.conn, series.ok());
    respond(cx, code)
}

/// Decodes pushed metrics. As in Kafka, `telemetry.max.bytes` also limits their decompressed size.
fn read(
    body: &[u8],
    version: i16,
    size_max: i32,
    subscribed: &Subscription,
    before: Option<&Series>,
) -> Result<Series, ErrorCode> {
    let message = PushTelemetryRequest::decode(&mut Reader::new(body), version);
    let PushTelemetryRequest { compression_type, metrics, .. } =
        message.map_err(|_| ErrorCode::InvalidRecord)?;
    let codec = u8::try_from(compression_type).ok().and_then(Codec::of_id);
    let codec = codec.ok_or(ErrorCode::UnsupportedCompressionType)?;
    let budget = size_max.max(0) as u64;
    let mut data = Vec::new();
    let unpacked =
        compress::decompress(codec, 2, &metrics, budget, &mut compress::Scratch::default(), &mut data);
    unpacked.map_err(|error| match error {
        DecompressError::Budget => ErrorCode::TelemetryTooLarge,
        DecompressError::Corrupt => ErrorCode::InvalidRecord,
    })?;
    Series::read(&data, |name| subscribed.wants(name), before).map_err(|_| ErrorCode::InvalidRecord)
}

impl Instances {
    /// `memory` is the node's total, in bytes.
    #[must_use]
    pub fn new(memory: u64, shards: u16) -> Self {
        let size_max = (memory / MEMORY_SHARE).min(SIZE_MAX) / u64::from(shards.max(1));
        Self {
            of: BTreeMap::new(),
            held: 0,
            by_size: BTreeSet::new(),
            size_max: size_max as usize,
            over_capacity: 0,
            left_out: 0,
            unknown_subscriptions: 0,
        }
    }

    #[must_use]
    pub fn count(&self) -> usize {
        self.of.len()
    }

    /// Stores a client's recomputed subscription. Its series stay if the subscription is unchanged.
    fn enter(&mut self, conn: ConnId, mut instance: ClientInstance) {
        if let Some(old) = self.of.get_mut(&conn)
            && (old.id, old.subscription.id) == (instance.id, instance.subscription.id)
        {
            instance.series = old.series.take();
            instance.series_at = old.series_at;
        } else {
            self.release(conn);
        }
        self.of.insert(conn, instance);
    }

    /// Drops the state of a closed connection.
    pub fn leave(&mut self, conn: ConnId) {
        self.release(conn);
        self.of.remove(&conn);
    }

    /// Replaces a client's series with those of its latest push.
    fn keep(&mut self, now: Mono, conn: ConnId, series: Option<Series>) {
        self.release(conn);
        let Some(series) = series else { return };
        self.left_out += series.left_out;
        self.store(now, conn, Arc::new(series));
    }

    /// The client's connection moves to another shard.
    pub fn take(&mut self, conn: ConnId) -> Option<ClientInstance> {
        let series = self.of.get(&conn)?.series.clone();
        self.release(conn);
        self.of.remove(&conn).map(|instance| ClientInstance { series, ..instance })
    }

    /// The client's connection has moved here.
    pub fn adopt(&mut self, conn: ConnId, mut instance: ClientInstance) {
        let series = instance.series.take();
        let at = instance.series_at;
        self.of.insert(conn, instance);
        if let Some(series) = series {
            self.store(at, conn, series);
        }
    }

    /// Stores the series of a client that has none, if the memory budget allows.
    fn store(&mut self, now: Mono, conn: ConnId, series: Arc<Series>) {
        let size = series.size();
        if self.held + size > self.size_max {
            let Some(&(_, largest)) = self.by_size.last().filter(|(most, _)| *most > size) else {
                self.over_capacity += series.rows().len() as u64;
                return;
            };
            self.over_capacity += self.release(largest);
        }
        let Some(instance) = self.of.get_mut(&conn) else { return };
        instance.series = Some(series);
        instance.series_at = now;
        self.held += size;
        self.by_size.insert((size, conn));
    }

    /// Drops a client's series and returns their count.
    fn release(&mut self, conn: ConnId) -> u64 {
        let Some(old) = self.of.get_mut(&conn).and_then(|instance| instance.series.take()) else { return 0 };
        let size = old.size();
        self.held -= size;
        self.by_size.remove(&(size, conn));
        old.rows().len() as u64
    }

    /// One slice of the pushed metrics, starting after the given connection.
    #[must_use]
    pub fn report(&self, after: Option<ConnId>) -> Report {
        let rest = self.of.range((after.map_or(Unbounded, Excluded), Unbounded)).take(SLICE_COUNT);
        let next = rest.clone().nth(SLICE_COUNT - 1).map(|(conn, _)| *conn);
        let reports = rest.filter_map(|(_, instance)| {
            let series = Arc::clone(instance.series.as_ref()?);
            Some(ClientReport { traits: Arc::clone(&instance.traits), series, pushed_at: instance.series_at })
        });
        Report::Clients { rows: reports.collect(), next }
    }
}

impl ClientInstance {
    fn is_due(&self, now: Mono, last: Option<Mono>) -> bool {
        last.is_none_or(|last| last.after_ms(i64::from(self.subscription.interval_ms)) <= now)
    }

    /// Returns false if a GetTelemetrySubscriptions comes too early.
    fn on_get_subscriptions(&mut self, now: Mono) -> bool {
        let must_resubscribe = std::mem::take(&mut self.must_resubscribe);
        let is_due = self.is_due(now, self.asked_at.max(self.pushed_at));
        if is_due {
            self.asked_at = Some(now);
        }
        is_due || must_resubscribe
    }

    /// Validates a PushTelemetry and records its time.
    fn on_push(&mut self, now: Mono, request: &PushTelemetryRequest<'_>, size_max: i32) -> ErrorCode {
        self.must_resubscribe = false;
        if self.is_over {
            return ErrorCode::InvalidRequest;
        }
        // The first push after a subscription may be early, because clients add jitter.
        let may = self.asked_at > self.pushed_at || self.is_due(now, self.pushed_at);
        if may {
            self.pushed_at = Some(now);
        } else if !request.terminating {
            return ErrorCode::ThrottlingQuotaExceeded;
        }
        if request.subscription_id != self.subscription.id {
            self.must_resubscribe = true;
            return ErrorCode::UnknownSubscriptionId;
        }
        if request.compression_type != 0 && !CODECS.contains(&request.compression_type) {
            self.must_resubscribe = true;
            return ErrorCode::UnsupportedCompressionType;
        }
        if request.metrics.len() > size_max.max(0) as usize {
            return ErrorCode::TelemetryTooLarge;
        }
        // A client whose final push was rejected may repeat it (KAFKA-20898).
        self.is_over = request.terminating;
        ErrorCode::None
    }
}

fn traits(id: Uuid, client: &Client) -> ClientAttributes {
    let (software, version) = &client.software;
    [
        ("client_instance_id", id.to_string()),
        ("client_id", client.id.clone()),
        ("client_software_name", software.clone()),
        ("client_software_version", version.clone()),
        ("client_source_address", client.address.ip().to_string()),
        ("client_source_port", client.address.port().to_string()),
    ]
}

impl Subscription {
    /// Unites the metrics of all matching subscriptions, with the shortest of their intervals.
    fn of(image: &Image, id: Uuid, traits: &ClientAttributes) -> Self {
        let mut metrics = BTreeSet::new();
        let mut interval_ms = INTERVAL_MS;
        for (_, props) in image.configured(ResourceKind::CLIENT_METRICS) {
            let Some(config) = ClientMetricsConfig::of(props) else { continue };
            if config.matching.iter().all(|pattern| matches(pattern, traits)) {
                metrics.extend(config.metrics);
                interval_ms = interval_ms.min(config.interval_ms);
            }
        }
        if metrics.contains(ALL) {
            metrics = BTreeSet::from([ALL.to_owned()]);
        }
        // The id is stable for the same metrics and differs between clients.
        let subscribed = metrics.iter().fold(interval_ms.to_string(), |text, name| text + "," + name);
        let halves = u128::from_be_bytes(id.0);
        let folded = (halves ^ halves >> 64) as u64;
        let id = java::hash_code(&subscribed) ^ (folded ^ folded >> 32) as u32;
        Self { id: id as i32, metrics, interval_ms }
    }

    /// Whether the subscription includes the metric.
    fn wants(&self, name: &str) -> bool {
        self.metrics.iter().any(|begin| begin == ALL || name.starts_with(&**begin))
    }
}

/// Whether a client matches `parameter=pattern`. An invalid pattern matches no client.
fn matches(pattern: &str, traits: &ClientAttributes) -> bool {
    let Some((parameter, pattern)) = pattern.split_once('=') else { return false };
    let found = traits.iter().find(|(name, value)| *name == java::trim(parameter) && !value.is_empty());
    let Some((_, value)) = found else { return false };
    Expression::new(java::trim(pattern)).is_ok_and(|expression| expression.matches(value))
}
