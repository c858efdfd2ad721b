//! Shows the recorded and the pending slow requests to one viewer, as a list and as problems of the overview.
//! The crate `broker` decides the causes.
//!
//! Invariant: a topic or client that the viewer may not see is named nowhere, not even as a culprit.

use super::day::{Recorder, Slow};
use super::query::Query;
use super::readings::round;
use crate::view::Facts;
use console::api::latency::{self, CauseSummary, SilentCore, SlowRequests, Stuck, WaitingRequest};
use console::api::problems::{Problem, RequestsOf, Severity};
use console::call::Failure;
use protocol::ApiKey;
use shards::Pending;
use shards::report::{Cause, SlowRequest, Stage, WatchdogReport, Work};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

/// The period of a problem. It is that of the live plots, so that no spike in them is without its problem.
pub const WINDOW_MINUTES: i64 = 10;
/// More slow requests of one cause are a problem, unless they have ended on a node that keeps its budget.
pub const PROBLEM_COUNT: u64 = 10;
/// A node keeps its budget if at most this share of its Produces is late. The alert has the same.
const LATE_SHARE_MAX: f64 = 0.005;
/// One Produce that takes this long is a problem, and so is such a p99.
const PROBLEM_DELAY: Duration = Duration::from_millis(500);
const REQUESTS_COUNT_DEFAULT: usize = 100;
const REQUESTS_COUNT_MAX: usize = 1000;
const CULPRITS_COUNT_MAX: usize = 3;
/// These are the client's own doing, so they are no problem of the cluster. The alert leaves them out too.
const CAUSES_OF_CLIENTS: [&str; 2] = ["quota", "client"];
const MANUAL: &str = "slow-requests.md#causes";

/// The slow requests of one cause.
struct Summary<'a> {
    cause: &'static str,
    count: u64,
    /// Those that were kept, slowest first. There may be none.
    worst: Vec<&'a SlowRequest>,
    /// What has not ended, longest first: requests, and blocked shards in place of theirs.
    waiting: Vec<Waiting<'a>>,
}

struct Waiting<'a> {
    cause: &'a Cause,
    delay: Duration,
    /// `None` for a blocked shard.
    api: Option<ApiKey>,
}

/// The parameters that select requests by what they were. A name that the viewer may not see matches nothing.
struct Filter<'a> {
    query: &'a Query,
    topic: Option<&'a str>,
    client_id: Option<&'a str>,
    api: Option<ApiKey>,
}

pub fn list(recorder: &Recorder, query: &Query, facts: &Facts, now_ms: i64) -> Result<SlowRequests, Failure> {
    let call = &query.call;
    let seconds = call.parsed::<u32>("seconds")?.map(|seconds| now_ms - 1000 * i64::from(seconds));
    let since_ms = call.parsed("since")?.or(seconds).unwrap_or(i64::MIN);
    let limit = call.parsed("limit")?.unwrap_or(REQUESTS_COUNT_DEFAULT).min(REQUESTS_COUNT_MAX);
    let only = call.param("cause");
    if let Some(name) = only.filter(|name| !Cause::NAMES.contains(name)) {
        let known = Cause::NAMES.join(", ");
        return Err(Failure::invalid(format!("\"{name:.100}\" is not a cause. The causes are {known}.")));
    }
    let until_ms = call.parsed("until")?.unwrap_or(i64::MAX);
    let filter = Filter::of(query)?;
    let (mut slow, mut pending) = recorder.slow(since_ms, until_ms);
    filter.iter().for_each(|filter| filter.apply(&mut slow, &mut pending));
    let is_wanted = |cause: &str| only.is_none_or(|only| only == cause);
    let summaries: Vec<Summary> = summaries(&slow, None).filter(|it| is_wanted(it.cause)).collect();
    let causes = summaries.iter().map(|it| CauseSummary {
        cause: it.cause.to_owned(),
        count: it.count,
        culprit: it.culprits(query),
        worst_ms: it.worst.first().map(|request| ms(request.delay)),
    });
    let requests = slow.worst.iter().filter(|it| is_wanted(it.cause.name())).take(limit);
    let waiting: Vec<_> = pending.requests.iter().filter(|it| is_wanted(it.cause.name())).collect();
    // A silent core hides requests of any cause.
    let silent = pending.silent.iter().map(|it| SilentCore {
        core: it.core,
        cause: it.cause.name().to_owned(),
        culprit: culprit(&it.cause, query),
        blocked_ms: it.blocked_for.map(ms),
    });
    let watchdog = (until_ms >= now_ms).then(|| recorder.watchdog()).flatten();
    Ok(SlowRequests {
        node_id: facts.node_id,
        count: summaries.iter().map(|it| it.count).sum(),
        causes: causes.collect(),
        requests: requests.map(|request| row(request, query)).collect(),
        waiting: waiting.iter().take(limit).map(|request| waiting_row(request, query)).collect(),
        waiting_count: if only.is_some() { waiting.len() } else { pending.count },
        silent: silent.collect(),
        stuck: watchdog.map(|it| stuck(&it, &facts.log_dirs)).unwrap_or_default(),
        is_filtered: filter.map(|_| true),
    })
}

/// A problem for each cause. `slow` covers the last `WINDOW_MINUTES`, and `p99_ms` is the highest Produce p99
/// in the live plot.
pub fn problems(
    slow: &Slow,
    pending: &Pending,
    p99_ms: f64,
    query: &Query,
    node_id: i32,
    now_ms: i64,
) -> Vec<Problem> {
    let problem = |title: String, cause: String, of: Option<&Summary>| Problem {
        severity: Severity::Warning,
        kind: Problem::SLOW_REQUESTS.to_owned(),
        title,
        cause,
        manual: Some(MANUAL.to_owned()),
        requests: Some(of.map(|it| RequestsOf { node: node_id, cause: it.cause.to_owned() })),
        waiting_ms: Some(of.map_or(0.0, |it| ms(it.waiting.iter().map(|it| it.delay).sum()))),
        delay_ms: Some(of.map_or(0.0, Summary::delay_ms)),
        others: None,
    };
    let (of_clients, mut shown): (Vec<Summary>, Vec<Summary>) =
        summaries(slow, Some(pending)).partition(|it| CAUSES_OF_CLIENTS.contains(&it.cause));
    // The p99 includes throttle and send times.
    let may_be_produce = |it: &Summary<'_>| {
        (it.count > 0 && it.worst.is_empty()) || it.worst.iter().any(|it| it.api == ApiKey::Produce)
    };
    let is_p99_high = p99_ms >= ms(PROBLEM_DELAY) && !of_clients.iter().any(may_be_produce);
    let keeps_budget = slow
        .produces
        .is_some_and(|it| it.count > 0 && it.late_count as f64 <= LATE_SHARE_MAX * it.count as f64);
    if !is_p99_high || shown.iter().any(|it| it.is_problem(keeps_budget)) {
        shown.retain(|it| it.is_problem(keeps_budget));
    } else if shown.is_empty() {
        let why = "No request reached corelog.slow.request.ms. Lower it to see the causes.".to_owned();
        return vec![problem(format!("Node {node_id} had a Produce p99 of {p99_ms:.0} ms"), why, None)];
    }
    let problems = shown.iter().map(|it| {
        let culprits = it.culprits(query).filter(|names| names != it.cause);
        let culprits = culprits.map_or_default(|names| format!(" ({names})"));
        problem(
            format!("Node {node_id} has slow requests: {}{culprits}", it.cause),
            it.text(now_ms),
            Some(it),
        )
    });
    problems.collect()
}

fn summaries<'a>(slow: &'a Slow, pending: Option<&'a Pending>) -> impl Iterator<Item = Summary<'a>> {
    Cause::NAMES.into_iter().zip(slow.counts).filter_map(move |(cause, count)| {
        let worst: Vec<&SlowRequest> =
            slow.worst.iter().filter(|it| it.cause.name() == cause).map(|it| &**it).collect();
        // A request that ends as its minute begins may have been counted in the previous one.
        let count = count.max(worst.len() as u64);
        let requests = pending.into_iter().flat_map(|it| &it.requests);
        let requests = requests.map(|it| Waiting { cause: &it.cause, delay: it.delay, api: Some(it.api) });
        let shards = pending.into_iter().flat_map(|it| &it.silent);
        let shards =
            shards.filter_map(|it| Some(Waiting { cause: &it.cause, delay: it.blocked_for?, api: None }));
        let mut waiting: Vec<_> = requests.chain(shards).filter(|it| it.cause.name() == cause).collect();
        waiting.sort_by_key(|it| Reverse(it.delay));
        (count > 0 || !waiting.is_empty()).then_some(Summary { cause, count, worst, waiting })
    })
}

impl<'a> Filter<'a> {
    /// `None` without any of its parameters.
    fn of(query: &'a Query) -> Result<Option<Self>, Failure> {
        let [topic, client_id, api] = ["topic", "client", "api"].map(|name| query.call.param(name));
        let unknown =
            |name| Failure::invalid(format!("\"{name:.100}\" is not an API, such as Produce or Fetch."));
        let api = api.map(|name| api_named(name).ok_or_else(|| unknown(name))).transpose()?;
        Ok((topic.is_some() || client_id.is_some() || api.is_some()).then_some(Self {
            query,
            topic,
            client_id,
            api,
        }))
    }

    /// Nothing is known of a request that was only counted, so the counts become those of the matches.
    fn apply(&self, slow: &mut Slow, pending: &mut Pending) {
        slow.worst.retain(|request| self.matches(request));
        slow.counts.fill(0);
        slow.worst.iter().for_each(|request| slow.counts[request.cause.index()] += 1);
        pending.requests.retain(|request| self.matches(request));
        pending.count = pending.requests.len();
    }

    fn matches(&self, request: &SlowRequest) -> bool {
        let query = self.query;
        let has_topic = |name| request.partition.as_ref().is_some_and(|(topic, _)| &**topic == name);
        let has_id = |id| query.client_id(&request.client_id, Some(&request.principal)) == id;
        self.api.is_none_or(|api| api == request.api)
            && self.topic.is_none_or(|name| has_topic(name) && query.shows(name))
            && self.client_id.is_none_or(|id| has_id(id) && query.shows_client(&request.principal))
    }
}

/// The API of this name, in any case.
pub fn api_named(name: &str) -> Option<ApiKey> {
    ApiKey::all().iter().find(|api| api.name.eq_ignore_ascii_case(name)).map(|api| api.key)
}

impl Summary<'_> {
    fn is_problem(&self, keeps_budget: bool) -> bool {
        let is_long = |api: Option<ApiKey>, delay| {
            api.is_none_or(|api| api == ApiKey::Produce) && delay >= PROBLEM_DELAY
        };
        let ended_count = if keeps_budget { 0 } else { self.count };
        ended_count + self.waiting.len() as u64 > PROBLEM_COUNT
            || self.worst.iter().any(|it| is_long(Some(it.api), it.delay))
            || self.waiting.iter().any(|it| is_long(it.api, it.delay))
    }

    /// Estimates the sum of the delays that have ended. A request that was not kept counts as the least of
    /// those that were.
    fn delay_ms(&self) -> f64 {
        let least_ms = self.worst.last().map_or(0.0, |it| ms(it.delay));
        ms(self.worst.iter().map(|it| it.delay).sum())
            + least_ms * (self.count - self.worst.len() as u64) as f64
    }

    fn text(&self, now_ms: i64) -> String {
        let mut sentences = Vec::new();
        sentences.extend(self.waiting.first().map(|longest| match longest.api {
            Some(api) => {
                format!("Requests are still waiting, one {} for {:.0} ms.", api.name(), ms(longest.delay))
            }
            None => format!(
                "Requests are waiting for a shard that has been blocked for {:.0} ms.",
                ms(longest.delay)
            ),
        }));
        if self.count > 0 {
            sentences.push(format!("Slow requests in the last {WINDOW_MINUTES} minutes: {}.", self.count));
        }
        if let Some(worst) = self.worst.first() {
            let age = match now_ms.saturating_sub(worst.ended_at.0).max(0) / 1000 {
                seconds @ ..120 => format!("{seconds} s"),
                seconds => format!("{} minutes", seconds / 60),
            };
            sentences.push(format!(
                "The slowest {} took {:.0} ms, {age} ago.",
                worst.api.name(),
                ms(worst.delay)
            ));
        }
        sentences.join(" ")
    }

    /// The culprits with the largest shares of the delay, without those that have less than a tenth of the
    /// first one's.
    fn culprits(&self, query: &Query) -> Option<String> {
        let mut delays: BTreeMap<String, Duration> = BTreeMap::new();
        for it in &self.worst {
            let mut name = culprit(&it.cause, query);
            if CAUSES_OF_CLIENTS.contains(&self.cause) && query.shows_client(&it.principal) {
                let id =
                    Some(query.client_id(&it.client_id, Some(&it.principal))).filter(|id| !id.is_empty());
                name +=
                    &format!(" (client {})", id.map_or_else(|| it.address.ip().to_string(), str::to_owned));
            }
            *delays.entry(name).or_default() += it.delay;
        }
        self.waiting.iter().for_each(|it| *delays.entry(culprit(it.cause, query)).or_default() += it.delay);
        let mut delays: Vec<_> = delays.into_iter().collect();
        delays.sort_by_key(|(_, delay)| Reverse(*delay));
        let least = delays.first()?.1 / 10;
        let named = delays.into_iter().take(CULPRITS_COUNT_MAX).filter(|(_, delay)| *delay >= least);
        Some(named.map(|(name, _)| name).collect::<Vec<_>>().join("; "))
    }
}

fn stuck(watchdog: &WatchdogReport, log_dirs: &[String]) -> Vec<Stuck> {
    let dirs = watchdog.dirs.iter().zip(log_dirs).map(|(it, path)| (it, format!("log dir {path}")));
    let shards = watchdog.shards.iter().enumerate().map(|(shard, it)| (it, format!("shard {shard}")));
    dirs.chain(shards).filter(|(it, _)| it.is_stuck).map(|(_, name)| Stuck { name }).collect()
}

fn culprit(cause: &Cause, query: &Query) -> String {
    match cause {
        Cause::BusyShard { shard, work: Work::Client { .. } } if !query.shows_all_clients => {
            format!("a client on {shard}")
        }
        Cause::BusyShard { shard, work: Work::Client { id, address, api } } => {
            let work = Work::Client { id: query.client_id(id, None).into(), address: *address, api: *api };
            Cause::BusyShard { shard: *shard, work }.to_string()
        }
        cause => cause.to_string(),
    }
}

fn waiting_row(request: &SlowRequest, query: &Query) -> WaitingRequest {
    let client = Some(request).filter(|it| query.shows_client(&it.principal));
    let partition = request.partition.as_ref().filter(|(topic, _)| query.shows(topic));
    WaitingRequest {
        shard: request.shard,
        api: request.api.name().to_owned(),
        version: request.version,
        client_id: client.map(|it| query.client_id(&it.client_id, Some(&it.principal)).to_owned()),
        principal: client.map(|it| it.principal.clone()),
        address: client.map(|it| it.address.to_string()),
        listener: request.listener.clone(),
        topic: partition.map(|(topic, _)| topic.to_string()),
        partition: partition.map(|(_, index)| *index),
        delay_ms: ms(request.delay),
        cause: request.cause.name().to_owned(),
        culprit: culprit(&request.cause, query),
    }
}

fn row(request: &SlowRequest, query: &Query) -> latency::SlowRequest {
    let [queue_ms, local_ms, remote_ms, throttle_ms, response_queue_ms, send_ms] =
        Stage::ALL.map(|stage| ms(request.times.of(stage)));
    latency::SlowRequest {
        request: waiting_row(request, query),
        time: request.ended_at.0,
        total_ms: ms(request.times.total()),
        queue_ms,
        local_ms,
        remote_ms,
        throttle_ms,
        response_queue_ms,
        send_ms,
    }
}

fn ms(time: Duration) -> f64 {
    round(time.as_secs_f64() * 1e3, 3)
}

#[cfg(test)]
mod tests {
    use super::super::day::tests::request;
    use super::*;
    use console::api::problems::Produces;
    use console::api::to_json;
    use protocol::BrokerId;
    use serde_json::{Value, json};
    use shards::SilentCore;
    use shards::report::DiskOperation;
    use shards::report::EventLoop;
    use std::sync::Arc;

    fn slow_of(requests: impl IntoIterator<Item = SlowRequest>) -> Slow {
        Slow { worst: requests.into_iter().map(Arc::new).collect(), ..Slow::default() }
    }

    fn titles(slow: &Slow, p99_ms: f64, grants: Value) -> Vec<String> {
        let all = problems(slow, &Pending::default(), p99_ms, &Query::from_json(&grants), 1, 0);
        all.into_iter().map(|it| it.title).collect()
    }

    #[test]
    fn a_restricted_viewer_sees_no_hidden_topic_client_or_culprit() {
        let work = Work::Client { id: "loud".into(), address: ([192, 0, 2, 9], 1).into(), api: None };
        let request = request(1, 0, 900, Cause::BusyShard { shard: EventLoop::Shard(2), work });
        let seen = |grants: Value| {
            let text = to_json(&row(&request, &Query::from_json(&grants))).to_string()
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
    fn a_filter_matches_no_name_that_is_hidden_from_the_viewer() {
        let count = |mut grants: Value, params: Value| {
            grants["params"] = params;
            let mut pay = request(1, 0, 900, Cause::Unknown);
            pay.client_id = "producer-pay".into();
            let mut slow = Slow { counts: [50; _], ..slow_of([pay.clone()]) };
            let mut pending = Pending { requests: vec![pay], count: 50, silent: Vec::new() };
            Filter::of(&Query::from_json(&grants)).unwrap().unwrap().apply(&mut slow, &mut pending);
            assert_eq!([slow.counts.iter().sum::<u64>() as usize, pending.count], [slow.worst.len(); 2]);
            slow.worst.len()
        };
        let admin = || json!({"topics": "all", "showsAllClients": true, "showsTransactionalIds": true});
        assert_eq!(count(admin(), json!({"topic": "orders", "client": "producer-pay", "api": "produce"})), 1);
        for params in [json!({"topic": "order"}), json!({"client": "pay"}), json!({"api": "Fetch"})] {
            assert_eq!(count(admin(), params), 0);
        }
        assert_eq!(count(json!({"topics": ["other"]}), json!({"topic": "orders"})), 0);
        assert_eq!(count(json!({"showsTransactionalIds": true}), json!({"client": "producer-pay"})), 0);
        assert_eq!(count(json!({"showsAllClients": true}), json!({"client": "producer-pay"})), 0);
    }

    #[test]
    fn a_hidden_transactional_id_is_in_no_client_id_and_no_culprit() {
        let work = Work::Client { id: "producer-pay".into(), address: ([192, 0, 2, 9], 1).into(), api: None };
        let mut request = request(1, 0, 900, Cause::BusyShard { shard: EventLoop::Shard(2), work });
        request.client_id = "producer-pay".into();
        for (is_shown, count) in [(false, 0), (true, 3)] {
            let grants = json!({"showsAllClients": true, "showsTransactionalIds": is_shown});
            let text = to_json(&row(&request, &Query::from_json(&grants))).to_string()
                + &titles(&slow_of([request.clone()]), 0.0, grants).concat();
            assert_eq!(text.matches("pay").count(), count, "{text}");
        }
    }

    #[test]
    fn a_quota_or_a_client_that_does_not_read_is_no_problem_and_its_summary_names_the_client() {
        for cause in [Cause::Quota("producer_byte_rate"), Cause::Client] {
            let slow = slow_of((0..50).map(|it| request(it, 0, 5000, cause.clone())));
            assert_eq!(titles(&slow, 5000.0, json!({})), [""; 0]);
            let culprits =
                |grants| summaries(&slow, None).next().unwrap().culprits(&Query::from_json(&grants));
            assert_eq!(culprits(json!({"showsAllClients": true})), Some(format!("{cause} (client app)")));
            assert_eq!(culprits(json!({})), Some(cause.to_string()));
        }
    }

    #[test]
    fn a_waiting_produce_and_a_blocked_shard_are_problems_before_any_request_has_ended() {
        let cause = Cause::Disk { dir: "/data".into(), operation: DiskOperation::Write };
        let blocked = SilentCore { core: 0, cause, blocked_for: Some(Duration::from_secs(3)) };
        let late = SilentCore { core: 1, cause: Cause::SilentCore(1), blocked_for: None };
        let requests =
            vec![request(0, 0, 900, Cause::Follower(BrokerId(3))), request(0, 0, 499, Cause::Unknown)];
        let pending = Pending { requests, count: 2, silent: vec![blocked, late] };
        let all = problems(&Slow::default(), &pending, 0.0, &Query::from_json(&json!({})), 1, 0);
        assert_eq!(
            all.iter().map(|it| format!("{} {}", it.title, it.cause)).collect::<Vec<_>>(),
            [
                "Node 1 has slow requests: disk (write in /data) \
                 Requests are waiting for a shard that has been blocked for 3000 ms.",
                "Node 1 has slow requests: follower (broker 3) Requests are still waiting, one Produce for 900 ms.",
            ]
        );
    }

    #[test]
    fn a_count_of_slow_requests_is_no_problem_on_a_node_that_keeps_its_budget() {
        let is_problem = |delay_ms, count, late_count| {
            let mut slow = slow_of((0..50).map(|it| request(it, 0, delay_ms, Cause::Unknown)));
            slow.produces = Some(Produces { budget_ms: 10, count, late_count });
            !titles(&slow, 0.0, json!({})).is_empty()
        };
        assert!(!is_problem(20, 10_000, 50));
        assert!(is_problem(20, 10_000, 51) && is_problem(20, 0, 0) && is_problem(500, 10_000, 50));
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
