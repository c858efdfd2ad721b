//! The console's routes under `node/`, which report this node's own metrics.
//!
//! Invariant: a topic, group or client is shown only to a user who is authorized to describe it.

use super::alerts::{self, Alerts};
use super::clients::{self, Connections};
use super::latest::Latest;
use super::query::{Query, no_route};
use super::readings::{self, Counters, Interval, Replica, Replicas, image, silent};
use super::{day, links, sample, slow};
use crate::os::wall_clock;
use crate::services::balancer;
use crate::view::lag::history::Recorder;
use crate::view::{Facts, Lifecycle, Parts, State, View};
use console::api::balancer::Balancer;
use console::api::latency::Clients;
use console::api::lists::Int64;
use console::api::node::{
    self, Disk, DiskState, History, LagHistory, Links, NodeCores, NodeOverview, NodeState,
};
use console::api::node::{NodeTopics, PartitionLoad, Rebalances, Role, Sample, Shard, TopicLoad};
use console::api::problems::{Problem, Problems, Severity};
use console::api::routes;
use console::call::{Call, Failure};
use serde_json::Value;
use shards::Observer;
use shards::report::{GroupEvent, GroupEventKind, Report, ReportRequest};
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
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
    /// Oldest first. Apart from the readings, whose lock is held while a core is queried.
    samples: Mutex<VecDeque<Sample>>,
    connections: Mutex<Option<Connections>>,
    /// The alert state. It is kept when the readings are freed, so that the next console visit does not
    /// report the same events again.
    alerts: Arc<Mutex<Alerts>>,
    firing: Latest<Result<Vec<Problem>, Failure>>,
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
        let call = &query.call;
        let slow_requests = || slow::list(&self.day, query, &self.facts, wall_clock().0);
        routes::NODE_OVERVIEW
            .serve(call, || self.overview(call))
            .or_else(|| routes::NODE_PROBLEMS.serve(call, || self.problems(query)))
            .or_else(|| routes::NODE_HISTORY.serve(call, || self.history(call)))
            .or_else(|| routes::NODE_SLOW_REQUESTS.serve(call, slow_requests))
            .or_else(|| routes::NODE_CLIENTS.serve(call, || self.clients(query)))
            .or_else(|| routes::NODE_CORES.serve(call, || self.cores(query)))
            .or_else(|| routes::NODE_LINKS.serve(call, || self.links()))
            .or_else(|| routes::NODE_TOPICS.serve(call, || self.topics(query)))
            .or_else(|| routes::NODE_REBALANCES.serve(call, || self.rebalances(query)))
            .or_else(|| routes::NODE_BALANCER.serve(call, || self.balancer(query)))
            .or_else(|| routes::NODE_LAG.serve(call, || Ok(self.lag(query))))
            .unwrap_or_else(|| Err(no_route()))
    }

    pub fn maybe_start_lag_history(&self) {
        if self.facts.is_broker {
            self.lag.maybe_start(&self.observer, self.facts.node_id, &self.lifecycle);
        }
    }

    pub fn problems(&self, query: &Query) -> Result<Problems, Failure> {
        let began_at = Instant::now();
        let now_ms = wall_clock().0;
        let node_id = self.facts.node_id;
        let since_ms = now_ms - slow::WINDOW_MINUTES * 60_000;
        let p99 = |Sample { point, .. }: &Sample| point.produce.p99.filter(|_| point.time > since_ms);
        let p99_ms = self.samples().iter().filter_map(p99).fold(0.0, f64::max);
        let (slow, pending) = self.day.slow(since_ms, i64::MAX);
        let produces = slow.produces;
        let slow =
            console::merge_slow_problems(slow::problems(&slow, &pending, p99_ms, query, node_id, now_ms));
        let alerts = self.alerts(PROBLEMS_TIMEOUT.saturating_sub(began_at.elapsed()));
        Ok(Problems { problems: combine(alerts, slow, node_id)?, produces })
    }

    pub fn release(&self) {
        *self.readings() = Readings::default();
        *self.samples() = VecDeque::new();
        *self.connections.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }

    /// The problems that are the same for every viewer.
    fn alerts(&self, timeout: Duration) -> Result<Vec<Problem>, Failure> {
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

    fn history(&self, call: &Call) -> Result<History, Failure> {
        let since_ms = call.parsed::<u32>("seconds")?.map(|it| wall_clock().0 - 1000 * i64::from(it));
        Ok(History { node_id: self.facts.node_id, samples: self.day.samples(since_ms.unwrap_or(i64::MIN)) })
    }

    fn clients(&self, query: &Query) -> Result<Clients, Failure> {
        let slot = &mut *self.connections.lock().unwrap_or_else(PoisonError::into_inner);
        clients::list(Connections::refresh(slot, &self.observer)?, query, self.facts.node_id)
    }

    fn links(&self) -> Result<Links, Failure> {
        let view = View::take(&self.observer, &self.facts, self.lifecycle.state(), Parts::default(), None);
        Ok(links::list(&tokio::runtime::Handle::current().block_on(view).map_err(|core| silent(core.0))?))
    }

    fn lag(&self, query: &Query) -> LagHistory {
        let points = query.group.as_ref().map(|group| self.lag.points(group, |topic| query.shows(topic)));
        LagHistory { interval_ms: self.lag.interval.as_millis() as u64, points: points.unwrap_or_default() }
    }

    fn balancer(&self, query: &Query) -> Result<Balancer, Failure> {
        let sees_all = image(&self.observer)?.topics().values().all(|topic| query.shows(&topic.name));
        Ok(balancer::report::current().for_viewer(|topic| topic.map_or(sees_all, |name| query.shows(name))))
    }

    fn overview(&self, call: &Call) -> Result<NodeOverview, Failure> {
        let since = call.parsed("since")?;
        let seconds = call.parsed::<u32>("seconds")?;
        let Readings { counters, .. } = &mut *self.readings();
        let Interval { after: now, time_ms, .. } = self.sample(counters)?;
        let since = since.or(seconds.map(|seconds| time_ms - 1000 * i64::from(seconds))).unwrap_or(i64::MIN);
        let disks = self.facts.log_dirs.iter().zip(0..).map(|(path, dir)| {
            let is_offline = now.failed_dirs.contains(&dir);
            let state =
                if now.cordoned_dirs.contains(&dir) { DiskState::Cordoned } else { DiskState::Online };
            let space = (!is_offline).then(|| shards::disk_space(path.as_ref()).ok()).flatten();
            Disk {
                path: path.clone(),
                state: if is_offline { DiskState::Offline } else { state },
                total_bytes: space.as_ref().map(|space| space.total_bytes),
                usable_bytes: space.as_ref().map(|space| space.free_bytes),
            }
        });
        let roles = [(Role::Broker, self.facts.is_broker), (Role::Controller, self.facts.is_controller)];
        Ok(NodeOverview {
            node_id: self.facts.node_id,
            state: match self.lifecycle.state() {
                State::Starting => NodeState::Starting,
                State::Ready => NodeState::Ready,
                State::Stopping => NodeState::Stopping,
            },
            roles: roles.into_iter().filter(|(_, has)| *has).map(|(role, _)| role).collect(),
            started_at: self.facts.started_ms,
            memory_bytes: now.memory_bytes,
            connections: now.shards.iter().map(|shard| shard.connections).sum(),
            disks: disks.collect(),
            samples: self.samples().iter().filter(|it| it.point.time > since).cloned().collect(),
        })
    }

    fn cores(&self, query: &Query) -> Result<NodeCores, Failure> {
        let limit = query.call.parsed("limit")?.unwrap_or(PARTITIONS_COUNT_DEFAULT).min(PARTITIONS_COUNT_MAX);
        let only_shard: Option<usize> = query.call.parsed("shard")?;
        let Readings { counters, replicas } = &mut *self.readings();
        let counters = self.sample(counters)?;
        let replicas = Interval::refresh(replicas, || Replicas::read(&self.observer))?;
        let shards = counters.shards().enumerate().map(|(id, (before, after))| {
            let own = || replicas.after.0.iter().filter(|replica| replica.shard == id);
            Shard {
                id,
                load: counters.load(before.busy, after.busy),
                connections: after.connections,
                partitions: own().count(),
                leaders: own().filter(|replica| replica.report.is_led).count(),
                received: counters.per_second(after.received_bytes.saturating_sub(before.received_bytes)),
                sent: counters.per_second(after.sent_bytes.saturating_sub(before.sent_bytes)),
                requests: counters.per_second(after.requests.saturating_sub(before.requests)),
                produce: sample::latency(&after.produce_times.since(&before.produce_times)),
            }
        });
        let is_shown =
            |it: &&Replica| only_shard.is_none_or(|id| id == it.shard) && query.shows(&it.report.topic);
        let mut hottest: Vec<&Replica> = replicas.after.0.iter().filter(is_shown).collect();
        hottest.sort_by_cached_key(|it| Reverse((replicas.before.growth(it).1, it.report.size_bytes)));
        Ok(NodeCores {
            node_id: self.facts.node_id,
            time: counters.time_ms,
            shards: shards.collect(),
            quorum_load: counters.load(counters.before.quorum_busy, counters.after.quorum_busy),
            partitions: hottest.iter().take(limit).map(|it| partition(replicas, it)).collect(),
            partitions_count: hottest.len(),
        })
    }

    fn topics(&self, query: &Query) -> Result<NodeTopics, Failure> {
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
            topics.push(TopicLoad {
                name: name.to_owned(),
                bytes_in: counters.per_second(new.bytes_in),
                bytes_out: counters.per_second(new.bytes_out),
                records_in: counters.per_second(new.records_in),
                leaders: led().count(),
                local_bytes: shows_sizes.then(|| led().map(|it| it.size_bytes).sum::<u64>()),
                remote_bytes: remote_bytes.filter(|_| shows_sizes),
            });
            if only.is_some() && shows_sizes {
                partitions.extend(own.iter().map(|replica| partition(replicas, replica)));
            }
        }
        Ok(NodeTopics { node_id: self.facts.node_id, time: counters.time_ms, topics, partitions })
    }

    fn rebalances(&self, query: &Query) -> Result<Rebalances, Failure> {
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
        Ok(Rebalances {
            node_id: self.facts.node_id,
            coordinator,
            notice,
            events: events.iter().rev().map(|event| group_event(event, query.has_acls())).collect(),
        })
    }

    /// Refreshes the counters, and adds a new interval to the history.
    fn sample<'a>(
        &self,
        slot: &'a mut Option<Interval<Counters>>,
    ) -> Result<&'a Interval<Counters>, Failure> {
        let interval = Interval::refresh(slot, || Counters::read(&self.observer))?;
        let mut samples = self.samples();
        if samples.back().is_none_or(|it| it.point.time != interval.time_ms) {
            samples.retain(|it| it.point.time > interval.time_ms - HISTORY_MS);
            let excess = (samples.len() + 1).saturating_sub(SAMPLES_COUNT_MAX);
            samples.drain(..excess);
            samples.push_back(Sample { point: sample::point(interval), shard_loads: interval.shard_loads() });
        }
        Ok(interval)
    }

    fn readings(&self) -> MutexGuard<'_, Readings> {
        self.readings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn samples(&self) -> MutexGuard<'_, VecDeque<Sample>> {
        self.samples.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A blocked shard makes the alerts unknown, and that is when the causes of slow requests matter most.
fn combine(
    alerts: Result<Vec<Problem>, Failure>,
    slow: Vec<Problem>,
    node_id: i32,
) -> Result<Vec<Problem>, Failure> {
    match alerts {
        Ok(alerts) => Ok([alerts, slow].concat()),
        Err(failure) if slow.is_empty() => Err(failure),
        Err(failure) => {
            let unknown = Problem {
                severity: Severity::Warning,
                kind: "alerts_unknown".to_owned(),
                title: format!("The alerts of node {node_id} are unknown"),
                cause: failure.message,
                manual: Some("monitoring.md#alerts".to_owned()),
                ..Problem::default()
            };
            Ok([slow, vec![unknown]].concat())
        }
    }
}

fn partition(interval: &Interval<Replicas>, replica: &Replica) -> PartitionLoad {
    let report = &replica.report;
    let (records, bytes) = interval.before.growth(replica);
    PartitionLoad {
        topic: report.topic.to_string(),
        partition: report.partition,
        shard: replica.shard,
        is_leader: report.is_led,
        is_offline: report.is_offline,
        records_in: interval.per_second(records),
        bytes_in: interval.per_second(bytes),
        size_bytes: report.size_bytes,
        remote_bytes: report.remote.map(|remote| remote.size_bytes),
        log_end_offset: Int64(report.log_end.0),
    }
}

fn group_event(event: &GroupEvent, hides_topics: bool) -> node::GroupEvent {
    let kind = match event.kind {
        GroupEventKind::RebalanceStarted => node::GroupEventKind::RebalanceStarted,
        GroupEventKind::RebalanceCompleted => node::GroupEventKind::RebalanceCompleted,
        GroupEventKind::Other => node::GroupEventKind::Other,
    };
    let mut fields: BTreeMap<_, _> =
        event.fields(hides_topics).map(|field| (field.name.to_owned(), field.value.to_string())).collect();
    let reason = fields.remove("reason");
    node::GroupEvent { time: event.at.0, kind, message: event.message.to_owned(), reason, fields }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_requests_are_problems_also_while_the_alerts_are_unknown() {
        let slow = Problem { kind: Problem::SLOW_REQUESTS.into(), ..Problem::default() };
        let problems = combine(Err(silent(0)), vec![slow], 1).unwrap();
        assert_eq!(Vec::from_iter(problems.iter().map(|it| &it.kind)), ["slow_requests", "alerts_unknown"]);
        assert_eq!(combine(Err(silent(0)), Vec::new(), 1).unwrap_err(), silent(0));
    }
}
