//! Shows the recorded slow requests to one viewer, as a list and as problems of the overview. The shards have
//! decided the causes. `tools/console/web/types/latency.d.ts` defines the JSON.
//!
//! Invariant: a topic or client that the viewer may not see is named nowhere, not even as a culprit.

use super::day::{Recorder, Slow};
use super::query::Query;
use super::readings::round;
use console::call::Failure;
use protocol::ApiKey;
use serde_json::{Value, json};
use shards::report::{Cause, SlowRequest, Stage, Work};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

/// The period of a problem. It is that of the live plots, so that no spike in them is without its problem.
pub const WINDOW_MINUTES: i64 = 10;
/// More slow requests of one cause are a problem.
pub const PROBLEM_COUNT: u64 = 10;
/// One Produce that takes this long is a problem, and so is such a p99.
const PROBLEM_DELAY: Duration = Duration::from_millis(500);
const REQUESTS_COUNT_DEFAULT: usize = 100;
const REQUESTS_COUNT_MAX: usize = 1000;
const CULPRITS_COUNT_MAX: usize = 3;
const MANUAL: &str = "slow-requests.md#causes";

/// The slow requests of one cause.
struct Summary<'a> {
    cause: &'static str,
    count: u64,
    /// Those that were kept, slowest first. There may be none.
    worst: Vec<&'a SlowRequest>,
}

pub fn list(recorder: &Recorder, query: &Query, node_id: i32, now_ms: i64) -> Result<Value, Failure> {
    let call = &query.call;
    let seconds = call.parsed::<u32>("seconds")?.map(|seconds| now_ms - 1000 * i64::from(seconds));
    let since_ms = call.parsed("since")?.or(seconds).unwrap_or(i64::MIN);
    let limit = call.parsed("limit")?.unwrap_or(REQUESTS_COUNT_DEFAULT).min(REQUESTS_COUNT_MAX);
    let only = call.param("cause");
    if let Some(name) = only.filter(|name| !Cause::NAMES.contains(name)) {
        let known = Cause::NAMES.join(", ");
        return Err(Failure::invalid(format!("\"{name:.100}\" is not a cause. The causes are {known}.")));
    }
    let slow = recorder.slow(since_ms, call.parsed("until")?.unwrap_or(i64::MAX));
    let is_wanted = |cause: &str| only.is_none_or(|only| only == cause);
    let summaries: Vec<Summary> = summaries(&slow).filter(|it| is_wanted(it.cause)).collect();
    let causes = summaries.iter().map(|it| {
        json!({
            "cause": it.cause,
            "culprit": it.culprits(query),
            "count": it.count,
            "worstMs": it.worst.first().map(|request| ms(request.delay)),
        })
    });
    let requests = slow.worst.iter().filter(|it| is_wanted(it.cause.name())).take(limit);
    Ok(json!({
        "nodeId": node_id,
        "count": summaries.iter().map(|it| it.count).sum::<u64>(),
        "causes": causes.collect::<Value>(),
        "requests": requests.map(|request| row(request, query)).collect::<Value>(),
    }))
}

/// `slow` covers the last `WINDOW_MINUTES`, and `p99_ms` is the highest Produce p99 in the live plot.
pub fn problems(slow: &Slow, p99_ms: f64, query: &Query, node_id: i32, now_ms: i64) -> Vec<Value> {
    let problem = |title: String, cause: String, of: Option<&str>| {
        json!({
            "severity": "warning",
            "kind": "slow_requests",
            "title": title,
            "cause": cause,
            "manual": MANUAL,
            "requests": of.map(|cause| json!({"node": node_id, "cause": cause})),
        })
    };
    let is_long = |it: &&SlowRequest| it.api == ApiKey::Produce && it.delay >= PROBLEM_DELAY;
    let is_p99_high = p99_ms >= ms(PROBLEM_DELAY);
    let mut shown: Vec<Summary> =
        summaries(slow).filter(|it| it.count > PROBLEM_COUNT || it.worst.iter().any(is_long)).collect();
    if shown.is_empty() && is_p99_high {
        shown.extend(summaries(slow));
    }
    if shown.is_empty() && is_p99_high {
        let why = "No request reached corelog.slow.request.ms. Lower it to see the causes.".to_owned();
        return vec![problem(format!("Node {node_id} had a Produce p99 of {p99_ms:.0} ms"), why, None)];
    }
    shown.sort_by_key(|it| Reverse(it.worst.iter().map(|request| request.ended_at.0).max()));
    let problems = shown.iter().map(|it| {
        let culprits = it.culprits(query).filter(|names| names != it.cause);
        let culprits = culprits.map(|names| format!(" ({names})")).unwrap_or_default();
        let mut text = format!("Slow requests in the last {WINDOW_MINUTES} minutes: {}.", it.count);
        if let Some(worst) = it.worst.first() {
            let age = match now_ms.saturating_sub(worst.ended_at.0).max(0) / 1000 {
                seconds @ ..120 => format!("{seconds} s"),
                seconds => format!("{} minutes", seconds / 60),
            };
            text += &format!(" The slowest {} took {:.0} ms, {age} ago.", worst.api.name(), ms(worst.delay));
        }
        problem(format!("Node {node_id} has slow requests: {}{culprits}", it.cause), text, Some(it.cause))
    });
    problems.collect()
}

fn summaries(slow: &Slow) -> impl Iterator<Item = Summary<'_>> {
    Cause::NAMES.into_iter().zip(slow.counts).filter_map(|(cause, count)| {
        let worst: Vec<&SlowRequest> =
            slow.worst.iter().filter(|it| it.cause.name() == cause).map(|it| &**it).collect();
        // A request that ends as its minute begins may have been counted in the previous one.
        let count = count.max(worst.len() as u64);
        (count > 0).then_some(Summary { cause, count, worst })
    })
}

impl Summary<'_> {
    /// The culprits with the largest shares of the delay, without those that have less than a tenth of the
    /// first one's.
    fn culprits(&self, query: &Query) -> Option<String> {
        let mut delays: BTreeMap<String, Duration> = BTreeMap::new();
        self.worst.iter().for_each(|it| *delays.entry(culprit(&it.cause, query)).or_default() += it.delay);
        let mut delays: Vec<_> = delays.into_iter().collect();
        delays.sort_by_key(|(_, delay)| Reverse(*delay));
        let least = delays.first()?.1 / 10;
        let named = delays.into_iter().take(CULPRITS_COUNT_MAX).filter(|(_, delay)| *delay >= least);
        Some(named.map(|(name, _)| name).collect::<Vec<_>>().join("; "))
    }
}

fn culprit(cause: &Cause, query: &Query) -> String {
    match cause {
        Cause::BusyShard { shard, work: Work::Client { .. } } if !query.shows_all_clients => {
            format!("a client on shard {shard}")
        }
        Cause::BusyShard { shard, work: Work::Client { id, address } } => {
            let work = Work::Client { id: query.client_id(id, None).into(), address: *address };
            Cause::BusyShard { shard: *shard, work }.to_string()
        }
        cause => cause.to_string(),
    }
}

fn row(request: &SlowRequest, query: &Query) -> Value {
    let client = Some(request).filter(|it| query.shows_client(&it.principal));
    let partition = request.partition.as_ref().filter(|(topic, _)| query.shows(topic));
    let time = |stage| ms(request.times.of(stage));
    json!({
        "time": request.ended_at.0,
        "shard": request.shard,
        "api": request.api.name(),
        "version": request.version,
        "clientId": client.map(|it| query.client_id(&it.client_id, Some(&it.principal))),
        "principal": client.map(|it| &it.principal),
        "address": client.map(|it| it.address.to_string()),
        "listener": request.listener,
        "topic": partition.map(|(topic, _)| &**topic),
        "partition": partition.map(|(_, index)| index),
        "delayMs": ms(request.delay),
        "totalMs": ms(request.times.total()),
        "queueMs": time(Stage::Queue),
        "localMs": time(Stage::Local),
        "remoteMs": time(Stage::Remote),
        "throttleMs": time(Stage::Throttle),
        "responseQueueMs": time(Stage::ResponseQueue),
        "sendMs": time(Stage::Send),
        "cause": request.cause.name(),
        "culprit": culprit(&request.cause, query),
    })
}

fn ms(time: Duration) -> f64 {
    round(time.as_secs_f64() * 1e3, 3)
}

#[cfg(test)]
mod tests {
    use super::super::day::tests::request;
    use super::*;
    use protocol::BrokerId;
    use std::sync::Arc;

    fn slow_of(requests: impl IntoIterator<Item = SlowRequest>) -> Slow {
        Slow { worst: requests.into_iter().map(Arc::new).collect(), ..Slow::default() }
    }

    fn titles(slow: &Slow, p99_ms: f64, grants: Value) -> Vec<String> {
        let all = problems(slow, p99_ms, &Query::from_json(&grants), 1, 0);
        all.iter().map(|it| it["title"].as_str().unwrap().to_owned()).collect()
    }

    #[test]
    fn a_restricted_viewer_sees_no_hidden_topic_client_or_culprit() {
        let work = Work::Client { id: "loud".into(), address: ([192, 0, 2, 9], 1).into() };
        let request = request(1, 0, 900, Cause::BusyShard { shard: 2, work });
        let seen = |grants: Value| {
            let text = row(&request, &Query::from_json(&grants)).to_string()
                + &titles(&slow_of([request.clone()]), 0.0, grants).concat();
            let names = ["orders", "app", "alice", "192.0.2.1", "loud", "192.0.2.9"];
            names.into_iter().filter(|name| text.contains(name)).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(seen(json!({"topics": ["other"], "principal": "User:bob"})), "");
        assert_eq!(seen(json!({"topics": ["orders"]})), "orders");
        assert_eq!(seen(json!({"principal": "User:alice"})), "app alice 192.0.2.1");
        assert_eq!(seen(json!({"showsAllClients": true})), "app alice 192.0.2.1 loud 192.0.2.9");
    }

    #[test]
    fn a_hidden_transactional_id_is_in_no_client_id_and_no_culprit() {
        let work = Work::Client { id: "producer-pay".into(), address: ([192, 0, 2, 9], 1).into() };
        let mut request = request(1, 0, 900, Cause::BusyShard { shard: 2, work });
        request.client_id = "producer-pay".into();
        for (is_shown, count) in [(false, 0), (true, 3)] {
            let grants = json!({"showsAllClients": true, "showsTransactionalIds": is_shown});
            let text = row(&request, &Query::from_json(&grants)).to_string()
                + &titles(&slow_of([request.clone()]), 0.0, grants).concat();
            assert_eq!(text.matches("pay").count(), count, "{text}");
        }
    }

    #[test]
    fn many_slow_requests_a_long_produce_or_a_high_p99_are_a_problem() {
        let follower = |count, delay_ms| {
            slow_of((0..count).map(|it| request(it, 0, delay_ms, Cause::Follower(BrokerId(3)))))
        };
        assert!(titles(&follower(10, 499), 499.0, json!({})).is_empty());
        for (slow, p99_ms) in [(follower(11, 100), 0.0), (follower(1, 500), 0.0), (follower(1, 480), 503.0)] {
            assert_eq!(titles(&slow, p99_ms, json!({})), ["Node 1 has slow requests: follower (broker 3)"]);
        }
        assert_eq!(titles(&Slow::default(), 503.0, json!({})), ["Node 1 had a Produce p99 of 503 ms"]);
    }
}
