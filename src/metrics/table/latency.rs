//! The metrics of a latency budget, of slow requests and of client quotas.

use super::table;
use super::values::{apis, cores, each, one};
use crate::os::wall_clock;
use crate::view::View;
use crate::view::metric::{Metric, Out, Value, attribute, buckets, gauge, meter, total};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use shards::metrics::Delays;
use shards::report::{Cause, QuotaKind, QuotaReport};
use std::collections::BTreeMap;

const PRODUCES: &str = "corelog.server:type=Produces";
const TOPIC_PRODUCES: &str = "corelog.server:type=Produces,topic=*";
const PRODUCE: &str = "kafka.server:type=Produce,user=*,client-id=*";
const FETCH: &str = "kafka.server:type=Fetch,user=*,client-id=*";
const REQUEST: &str = "kafka.server:type=Request,user=*,client-id=*";
/// What Kafka encodes in the tag `user`.
const SANITIZED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'-').remove(b'_');

pub static ROWS: &[Metric] = table! {
    /// Seconds that requests took, by API, without the waits that their clients asked for.
    buckets("corelog.server:type=Requests,name=Duration,request=*", |v, out| apis(v, |name, api| out(&[name], Value::Buckets(&api.delays)))).named(&["corelog_request_duration_seconds"]);
    /// Produce requests that have ended.
    total(PRODUCES, "total", |v, out| produces(v, out, Delays::count)).named(&["corelog_produces_total"]);
    /// Produce requests that took corelog.slow.request.ms or longer.
    total(PRODUCES, "late-total", |v, out| produces(v, out, |it| it.late_count)).named(&["corelog_late_produces_total"]);
    /// Produce requests that have ended, counted once for each of their topics.
    total(TOPIC_PRODUCES, "total", |v, out| each(v, out, |it| it.timed_produces)).named(&["corelog_topic_produces_total"]).of_topics();
    /// Produce requests that took corelog.slow.request.ms or longer, counted once for each of their topics.
    total(TOPIC_PRODUCES, "late-total", |v, out| each(v, out, |it| it.late_produces)).named(&["corelog_topic_late_produces_total"]).of_topics();
    /// Requests that took corelog.slow.request.ms or longer, by cause.
    meter("corelog.server:type=Requests,name=SlowPerSec,cause=*", "requests", slow).named(&["corelog_slow_requests_total"]);
    /// Milliseconds of each core's longest event loop turn in this minute and the previous one.
    gauge("corelog.shards:type=Core,name=LongestTurnMs,core=*", |v, out| cores(v, out, |core| Value::Float(core.report.latency.longest_turn(wall_clock()).as_secs_f64() * 1e3)));
    /// Bytes per second that count against a producer_byte_rate quota.
    attribute(PRODUCE, "byte-rate", |v, out| quotas(v, out, QuotaKind::Produce, |it| it.rate)).of_quotas();
    /// Mean milliseconds for which a producer_byte_rate quota throttled its clients.
    attribute(PRODUCE, "throttle-time", |v, out| quotas(v, out, QuotaKind::Produce, |it| it.throttle_ms)).of_quotas();
    /// Bytes per second that count against a consumer_byte_rate quota.
    attribute(FETCH, "byte-rate", |v, out| quotas(v, out, QuotaKind::Fetch, |it| it.rate)).of_quotas();
    /// Mean milliseconds for which a consumer_byte_rate quota throttled its clients.
    attribute(FETCH, "throttle-time", |v, out| quotas(v, out, QuotaKind::Fetch, |it| it.throttle_ms)).of_quotas();
    /// Percentage of one shard's time that counts against a request_percentage quota.
    attribute(REQUEST, "request-time", |v, out| quotas(v, out, QuotaKind::Request, |it| it.rate)).of_quotas();
    /// Mean milliseconds for which a request_percentage quota throttled its clients.
    attribute(REQUEST, "throttle-time", |v, out| quotas(v, out, QuotaKind::Request, |it| it.throttle_ms)).of_quotas();
};

fn produces(view: &View, out: &mut Out<'_>, of: fn(&Delays) -> u64) {
    one(out, view.apis.get("Produce").map_or(0, |api| of(&api.delays)));
}

fn slow(view: &View, out: &mut Out<'_>) {
    for (index, name) in Cause::NAMES.into_iter().enumerate() {
        out(&[name], view.cores.iter().map(|core| core.report.latency.slow[index]).sum::<u64>().into());
    }
}

/// Two client ids can be equal once they are truncated. A duplicate series would fail the whole scrape, so
/// the larger value stands for both.
fn quotas(view: &View, out: &mut Out<'_>, kind: QuotaKind, of: fn(&QuotaReport) -> f64) {
    let mut series: BTreeMap<(String, &str), f64> = BTreeMap::new();
    for quota in view.quotas.iter().filter(|quota| quota.kind == kind) {
        let user = utf8_percent_encode(&quota.user, SANITIZED).to_string();
        let value = series.entry((user, &quota.client_id)).or_default();
        *value = value.max(of(quota));
    }
    series.into_iter().for_each(|((user, client_id), value)| out(&[&user, client_id], Value::Float(value)));
}
