//! The metrics of slow requests and of client quotas.

use super::table;
use super::values::cores;
use crate::os::wall_clock;
use crate::view::View;
use crate::view::metric::{Metric, Out, Value, attribute, gauge, meter};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use shards::report::{Cause, QuotaKind, QuotaReport};
use std::collections::BTreeMap;

const PRODUCE: &str = "kafka.server:type=Produce,user=*,client-id=*";
const FETCH: &str = "kafka.server:type=Fetch,user=*,client-id=*";
const REQUEST: &str = "kafka.server:type=Request,user=*,client-id=*";
/// What Kafka encodes in the tag `user`.
const SANITIZED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'-').remove(b'_');

pub static ROWS: &[Metric] = table! {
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
