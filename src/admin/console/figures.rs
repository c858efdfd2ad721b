//! The console's routes under `node/`, which report this node's own metrics.
//! `tools/console/web/types/node.d.ts` defines the responses.
//!
//! Invariant: a topic, group or client is shown only to a user who is authorized to describe it.

use super::alerts::{self, Alerts};
use super::clients::{self, Connections};
use super::latest::Latest;
use super::query::{Query, no_route};
use super::readings::{self, Counters, Interval, Replica, Replicas, image, silent};
use super::sample::{Latency, Sample};
use super::{day, links, slow};
use crate::os::wall_clock;
use crate::services::balancer;
use crate::view::lag::history::Recorder;
use crate::view::{Facts, Lifecycle, Parts, State, View};
use console::call::{Call, Failure};
use serde_json::{Map, Value, json};
use shards::Observer;
use shards::report::{GroupEvent, GroupEventKind, Report, ReportRequest};
use std::cmp::Reverse;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

const HISTORY_MS: i64 = 600_000;
/// Enough samples to cover `HISTORY_MS` at the shortest sampling interval. The limit also bounds the history
/// when the clock is set back.
const SAMPLES_COUNT_MAX: usize = 700;
const PARTITIONS_COUNT_DEFAULT: usize = 50;
const PARTITIONS_COUNT_MAX: usize = 1000;
/// For slow requests and alerts together. A peer gives up a second later.
const PROBLEMS_TIMEOUT: Duration = Duration::from_secs(3);

pub struct Figures {
    observer: Observer,
    facts: Arc<Facts>,
    lifecycle: Lifecycle,
    lag: Recorder,
    day: Arc<day::Recorder>,
    readings: Mutex<Readings>,
    /// With their timestamps, oldest first. Apart from the readings, whose lock is held while a core is
    /// queried.
    samples: Mutex<VecDeque<(i64, Value)>>,
    connections: Mutex<Option<Connections>>,
    /// The alert state. It is kept when the readings are freed, so that the next console visit does not
    /// report the same events again.
    alerts: Arc<Mutex<Alerts>>,
    firing: Latest<Result<Vec<Value>, Failure>>,
}

#[derive(Default)]
struct Readings {
    counters: Option<Interval<Counters>>,
    replicas: Option<Interval<Replicas>>,
}

impl Figures {
    pub fn new(observer: Observer, facts: Arc<Facts>, lifecycle: Lifecycle, lag_interval: Duration) -> Self {
        let lag = Recorder::new(lag_interval);
        let day = day::Recorder::start(observer.clone(), lifecycle.clone());
        Self {
            observer,
            facts,
            lifecycle,
            lag,
            day,
            readings: Mutex::default(),
            connections: Mutex::default(),
            samples: Mutex::default(),
            alerts: Arc::default(),
            firing: Latest::new(),
        }
    }

    /// It may block.
    pub fn read(&self, query: &Query) -> Result<Value, Failure> {
        self.maybe_start_lag_history();
        match query.route() {
            "overview" => self.overview(&query.call),
            "problems" => Ok(json!({"problems": self.problems(query)?})),
            "history" => self.history(&query.call),
            "slow-requests" => slow::list(&self.day, query, &self.facts, wall_clock().0),
            "clients" => self.clients(query),
            "cores" => self.cores(query),
            "links" => self.links(),
            "topics" => self.topics(query),
            "rebalances" => self.rebalances(query),
            "balancer" => self.balancer(query),
            "lag" => Ok(self.lag(query)),
            _ => Err(no_route()),
        }
    }

    pub fn maybe_start_lag_history(&self) {
        if self.facts.is_broker {
            self.lag.maybe_start(&self.observer, self.facts.node_id, &self.lifecycle);
        }
    }

    pub fn problems(&self, query: &Query) -> Result<Vec<Value>, Failure> {
        let began_at = Instant::now();
        let now_ms = wall_clock().0;
        let node_id = self.facts.node_id;
        let since_ms = now_ms - slow::WINDOW_MINUTES * 60_000;
        let p99 = |(time, it): &(i64, Value)| it["produce"]["p99"].as_f64().filter(|_| *time > since_ms);
        let p99_ms = self.samples().iter().filter_map(p99).fold(0.0, f64::max);
        let (slow, pending) = self.day.slow(since_ms, i64::MAX);
        let slow =
            console::merge_slow_problems(slow::problems(&slow, &pending, p99_ms, query, node_id, now_ms));
        combine(self.alerts(PROBLEMS_TIMEOUT.saturating_sub(began_at.elapsed())), slow, node_id)
    }

    pub fn release(&self) {
        *self.readings() = Readings::default();
        *self.samples() = VecDeque::new();
        *self.connections.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }

    /// The problems that are the same for every viewer.
    fn alerts(&self, timeout: Duration) -> Result<Vec<Value>, Failure> {
        let observer = self.observer.clone();
        let facts = Arc::clone(&self.facts);
        let alerts = Arc::clone(&self.alerts);
        // This is a blocking thread of the admin server's runtime.
        let runtime = tokio::runtime::Handle::current();
        let state = self.lifecycle.state();
        let read = move || {
            let parts = Parts { partitions: true, ..Parts::default() };
            let view = runtime.block_on(View::take(&observer, &facts, state, parts, None));
            let sample = alerts::Sample::of(&view.map_err(|core| silent(core.0))?);
            Ok(alerts.lock().unwrap_or_else(PoisonError::into_inner).problems(facts.node_id, sample))
        };
        let late = || Err(Failure::unavailable("A core of this node is slow to respond."));
        self.firing.get(timeout, read).unwrap_or_else(late)
    }

    fn history(&self, call: &Call) -> Result<Value, Failure> {
        let since_ms = call.parsed::<u32>("seconds")?.map(|it| wall_clock().0 - 1000 * i64::from(it));
        let mut reply = json!({"nodeId": self.facts.node_id});
        reply["samples"] = self.day.samples(since_ms.unwrap_or(i64::MIN));
        Ok(reply)
    }

    fn clients(&self, query: &Query) -> Result<Value, Failure> {
        let slot = &mut *self.connections.lock().unwrap_or_else(PoisonError::into_inner);
        clients::list(Connections::refresh(slot, &self.observer)?, query, self.facts.node_id)
    }

    fn links(&self) -> Result<Value, Failure> {
        let view = View::take(&self.observer, &self.facts, self.lifecycle.state(), Parts::default(), None);
        Ok(links::list(&tokio::runtime::Handle::current().block_on(view).map_err(|core| silent(core.0))?))
    }

    fn lag(&self, query: &Query) -> Value {
        let points = query.group.as_ref().map(|group| self.lag.points(group, |topic| query.shows(topic)));
        json!({"intervalMs": self.lag.interval.as_millis() as u64, "points": points.unwrap_or_default()})
    }

    fn balancer(&self, query: &Query) -> Result<Value, Failure> {
        let sees_all = image(&self.observer)?.topics().values().all(|topic| query.shows(&topic.name));
        Ok(balancer::report::current().to_json(|topic| topic.map_or(sees_all, |name| query.shows(name))))
    }

    fn overview(&self, call: &Call) -> Result<Value, Failure> {
        let since = call.parsed("since")?;
        let seconds = call.parsed::<u32>("seconds")?;
        let Readings { counters, .. } = &mut *self.readings();
        let Interval { after: now, time_ms, .. } = self.sample(counters)?;
        let since = since.or(seconds.map(|seconds| time_ms - 1000 * i64::from(seconds))).unwrap_or(i64::MIN);
        let disks = self.facts.log_dirs.iter().zip(0..).map(|(path, dir)| {
            let is_offline = now.failed_dirs.contains(&dir);
            let state = if now.cordoned_dirs.contains(&dir) { "cordoned" } else { "online" };
            let space = (!is_offline).then(|| shards::disk_space(path.as_ref()).ok()).flatten();
            json!({
                "path": path,
                "state": if is_offline { "offline" } else { state },
                "totalBytes": space.as_ref().map(|space| space.total_bytes),
                "usableBytes": space.as_ref().map(|space| space.free_bytes),
            })
        });
        let roles = [("broker", self.facts.is_broker), ("controller", self.facts.is_controller)];
        let state = match self.lifecycle.state() {
            State::Starting => "starting",
            State::Ready => "ready",
            State::Stopping => "stopping",
        };
        Ok(json!({
            "nodeId": self.facts.node_id,
            "state": state,
            "roles": roles.iter().filter(|(_, has)| *has).map(|(role, _)| *role).collect::<Value>(),
            "startedAt": self.facts.started_ms,
            "memoryBytes": now.memory_bytes,
            "connections": now.shards.iter().map(|shard| shard.connections).sum::<u64>(),
            "disks": disks.collect::<Value>(),
            "samples": self.samples().iter().filter(|(time, _)| *time > since).map(|(_, it)| it.clone()).collect::<Value>(),
        }))
    }

    fn cores(&self, query: &Query) -> Result<Value, Failure> {
        let limit = query.call.parsed("limit")?.unwrap_or(PARTITIONS_COUNT_DEFAULT).min(PARTITIONS_COUNT_MAX);
        let only_shard: Option<usize> = query.call.parsed("shard")?;
        let Readings { counters, replicas } = &mut *self.readings();
        let counters = self.sample(counters)?;
        let replicas = Interval::refresh(replicas, || Replicas::read(&self.observer))?;
        let shards = counters.shards().enumerate().map(|(id, (before, after))| {
            let own = || replicas.after.0.iter().filter(|replica| replica.shard == id);
            json!({
                "id": id,
                "load": counters.load(before.busy, after.busy),
                "connections": after.connections,
                "partitions": own().count(),
                "leaders": own().filter(|replica| replica.report.is_led).count(),
                "received": counters.per_second(after.received_bytes.saturating_sub(before.received_bytes)),
                "sent": counters.per_second(after.sent_bytes.saturating_sub(before.sent_bytes)),
                "requests": counters.per_second(after.requests.saturating_sub(before.requests)),
                "produce": Latency::of(&after.produce_times.since(&before.produce_times)).to_json(),
            })
        });
        let is_shown =
            |it: &&Replica| only_shard.is_none_or(|id| id == it.shard) && query.shows(&it.report.topic);
        let mut hottest: Vec<&Replica> = replicas.after.0.iter().filter(is_shown).collect();
        hottest.sort_by_cached_key(|it| Reverse((replicas.before.growth(it).1, it.report.size_bytes)));
        Ok(json!({
            "nodeId": self.facts.node_id,
            "time": counters.time_ms,
            "shards": shards.collect::<Value>(),
            "quorumLoad": counters.load(counters.before.quorum_busy, counters.after.quorum_busy),
            "partitions": hottest.iter().take(limit).map(|it| partition(replicas, it)).collect::<Value>(),
            "partitionsCount": hottest.len(),
        }))
    }

    fn topics(&self, query: &Query) -> Result<Value, Failure> {
        let only = query.call.param("topic");
        let shows_sizes = query.shows_sizes;
        let Readings { counters, replicas } = &mut *self.readings();
        let counters = self.sample(counters)?;
        let replicas = Interval::refresh(replicas, || Replicas::read(&self.observer))?;
        let mut topics = Vec::new();
        let mut partitions = Vec::new();
        for own in replicas.after.0.chunk_by(|one, other| one.report.topic == other.report.topic) {
            let name = &*own[0].report.topic;
            if only.is_some_and(|only| only != name) || !query.shows(name) {
                continue;
            }
            let [before, after] = [&counters.before, &counters.after]
                .map(|it| it.topics.get(name).copied().unwrap_or_default());
            let new = after.since(before);
            let led = || own.iter().map(|it| &it.report).filter(|it| it.is_led);
            let remote_bytes =
                led().filter_map(|it| Some(it.remote?.size_bytes)).reduce(|sum, size| sum + size);
            topics.push(json!({
                "name": name,
                "bytesIn": counters.per_second(new.bytes_in),
                "bytesOut": counters.per_second(new.bytes_out),
                "recordsIn": counters.per_second(new.records_in),
                "leaders": led().count(),
                "localBytes": shows_sizes.then(|| led().map(|it| it.size_bytes).sum::<u64>()),
                "remoteBytes": remote_bytes.filter(|_| shows_sizes),
            }));
            if only.is_some() && shows_sizes {
                partitions.extend(own.iter().map(|replica| partition(replicas, replica)));
            }
        }
        let mut reply = json!({"nodeId": self.facts.node_id, "time": counters.time_ms});
        // `json!` would copy the lists.
        reply["topics"] = topics.into();
        reply["partitions"] = partitions.into();
        Ok(reply)
    }

    fn rebalances(&self, query: &Query) -> Result<Value, Failure> {
        let coordinator = query.coordinator;
        let mut events = Vec::new();
        if let Some(group) = query.group.as_deref() {
            for shard in 0..self.observer.cores_count() - 1 {
                let request = ReportRequest::GroupEvents(group.into());
                if let Report::GroupEvents(of_shard) = readings::query(&self.observer, shard, request)?.report
                {
                    events.extend(of_shard);
                }
            }
        }
        let notice = match coordinator {
            None => Some("This group has no coordinator at the moment.".to_owned()),
            Some(id) if id == self.facts.node_id => None,
            Some(id) => {
                Some(format!("Broker {id} coordinates this group. Its console shows the recent rebalances."))
            }
        };
        Ok(json!({
            "nodeId": self.facts.node_id,
            "coordinator": coordinator,
            "notice": notice,
            "events": events.iter().rev().map(|event| group_event(event, query.has_acls())).collect::<Value>(),
        }))
    }

    /// Refreshes the counters, and adds a new interval to the history.
    fn sample<'a>(
        &self,
        slot: &'a mut Option<Interval<Counters>>,
    ) -> Result<&'a Interval<Counters>, Failure> {
        let interval = Interval::refresh(slot, || Counters::read(&self.observer))?;
        let mut samples = self.samples();
        if samples.back().is_none_or(|(time, _)| *time != interval.time_ms) {
            samples.retain(|(time, _)| *time > interval.time_ms - HISTORY_MS);
            let excess = (samples.len() + 1).saturating_sub(SAMPLES_COUNT_MAX);
            samples.drain(..excess);
            let mut sample = Sample::of(interval).to_json();
            sample["shardLoads"] = interval.shard_loads().into();
            samples.push_back((interval.time_ms, sample));
        }
        Ok(interval)
    }

    fn readings(&self) -> MutexGuard<'_, Readings> {
        self.readings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn samples(&self) -> MutexGuard<'_, VecDeque<(i64, Value)>> {
        self.samples.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A blocked shard makes the alerts unknown, and that is when the causes of slow requests matter most.
fn combine(
    alerts: Result<Vec<Value>, Failure>,
    slow: Vec<Value>,
    node_id: i32,
) -> Result<Vec<Value>, Failure> {
    match alerts {
        Ok(alerts) => Ok([alerts, slow].concat()),
        Err(failure) if slow.is_empty() => Err(failure),
        Err(failure) => {
            let unknown = json!({
                "severity": "warning",
                "kind": "alerts_unknown",
                "title": format!("The alerts of node {node_id} are unknown"),
                "cause": failure.message,
                "manual": "monitoring.md#alerts",
            });
            Ok([slow, vec![unknown]].concat())
        }
    }
}

fn partition(interval: &Interval<Replicas>, replica: &Replica) -> Value {
    let report = &replica.report;
    let (records, bytes) = interval.before.growth(replica);
    json!({
        "topic": &*report.topic,
        "partition": report.partition,
        "shard": replica.shard,
        "isLeader": report.is_led,
        "isOffline": report.is_offline,
        "recordsIn": interval.per_second(records),
        "bytesIn": interval.per_second(bytes),
        "sizeBytes": report.size_bytes,
        "remoteBytes": report.remote.map(|remote| remote.size_bytes),
        "logEndOffset": report.log_end.0.to_string(),
    })
}

fn group_event(event: &GroupEvent, hides_topics: bool) -> Value {
    let kind = match event.kind {
        GroupEventKind::RebalanceStarted => "rebalance_started",
        GroupEventKind::RebalanceCompleted => "rebalance_completed",
        GroupEventKind::Other => "other",
    };
    let mut fields: Map<_, _> =
        event.fields(hides_topics).map(|field| (field.name.to_owned(), json!(field.value))).collect();
    let reason = fields.remove("reason");
    json!({"time": event.at.0, "kind": kind, "message": event.message, "reason": reason, "fields": fields})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_requests_are_problems_also_while_the_alerts_are_unknown() {
        let problems = combine(Err(silent(0)), vec![json!({"kind": "slow_requests"})], 1).unwrap();
        assert_eq!(
            problems.iter().map(|it| &it["kind"]).collect::<Vec<_>>(),
            ["slow_requests", "alerts_unknown"]
        );
        assert_eq!(combine(Err(silent(0)), Vec::new(), 1), Err(silent(0)));
    }
}
