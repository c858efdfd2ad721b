//! A snapshot of the node's metrics, assembled from the reports of its event loops.
//!
//! Each loop has one query in flight, so a view costs it at most one slice of work per turn. The reports are
//! from slightly different times, but each value was correct when it was read.

pub mod inter_broker;
pub mod lag;
pub mod metric;
pub mod process;
pub mod raft_rates;
pub mod rates;

use crate::log;
use crate::os::wall_clock;
use crate::view::lag::Lags;
use crate::view::process::Process;
use crate::view::raft_rates::RaftRates;
use crate::view::rates::{Rates, Reading};
use metadata::config::static_config::StaticConfig;
use metadata::image::Image;
use metadata::topics::Topic;
use protocol::BrokerId;
use shards::metrics::{ApiCounts, TopicCounts};
use shards::report::{
    ClientReport, CoreReport, GroupCount, PartitionReport, QuotaReport, Report, ReportRequest,
};
use shards::{LinkPeer, LinkReport, Observation, Observer, Snapshot, TlsReport, Traffic};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

/// The Kafka release that Corelog is compatible with.
pub const KAFKA_VERSION: &str = "4.4.0";

/// The timeout of a query to an event loop. A healthy loop responds quickly, and a hung loop must not block
/// the health check that detects it.
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);

/// Each slice of a core's connections costs it a pass over all of them, so more than these are not counted by
/// their software.
const COUNTED_CONNECTIONS_MAX: u64 = 10_000;
/// Bounds the series of connections by software, whose names clients choose.
const SOFTWARE_COUNT_MAX: usize = 2_000;

/// Properties that are constant while the node runs.
pub struct Facts {
    pub cluster: String,
    pub node_id: i32,
    pub is_broker: bool,
    pub is_controller: bool,
    pub log_dirs: Vec<String>,
    pub started: Instant,
    /// The start time, in milliseconds since 1970.
    pub started_ms: i64,
}

impl Facts {
    pub fn new(config: &StaticConfig, cluster: &str) -> Self {
        let node = &config.node;
        Self {
            cluster: cluster.to_owned(),
            node_id: node.id,
            is_broker: node.is_broker,
            is_controller: node.is_controller,
            log_dirs: node.log_dirs.iter().map(|dir| shards::report::log_dir_name(dir.as_ref())).collect(),
            started: Instant::now(),
            started_ms: wall_clock().0,
        }
    }
}

/// The node's lifecycle state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum State {
    Starting,
    Ready,
    Stopping,
}

impl State {
    /// The value of Kafka's `BrokerState` metric.
    pub fn broker_state(self, is_recovering: bool) -> u64 {
        match self {
            State::Starting if is_recovering => 2,
            State::Starting => 1,
            State::Ready => 3,
            State::Stopping => 6,
        }
    }
}

/// Shares the node's lifecycle state with the admin server.
#[derive(Clone)]
pub struct Lifecycle(Arc<AtomicU8>);

impl Lifecycle {
    pub fn starting() -> Lifecycle {
        Lifecycle(Arc::new(AtomicU8::new(State::Starting as u8)))
    }

    /// The node serves clients.
    pub fn ready(&self) {
        self.0.store(State::Ready as u8, Ordering::Relaxed);
    }

    /// Shutdown has begun.
    pub fn stopping(&self) {
        self.0.store(State::Stopping as u8, Ordering::Relaxed);
    }

    pub fn state(&self) -> State {
        [State::Starting, State::Ready, State::Stopping][usize::from(self.0.load(Ordering::Relaxed))]
    }
}

/// The optional parts of a view. Each costs the shards extra work.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Parts {
    pub topics: bool,
    pub partitions: bool,
    pub groups: bool,
    pub clients: bool,
    pub lag: bool,
    pub quotas: bool,
}

impl Parts {
    pub const ALL: Parts =
        Parts { topics: true, partitions: true, groups: true, clients: true, lag: true, quotas: true };

    pub fn and(self, other: Parts) -> Parts {
        Parts {
            topics: self.topics || other.topics,
            partitions: self.partitions || other.partitions,
            groups: self.groups || other.groups,
            clients: self.clients || other.clients,
            lag: self.lag || other.lag,
            quotas: self.quotas || other.quotas,
        }
    }
}

/// The metrics of one event loop.
pub struct Core {
    pub report: CoreReport,
    /// By listener index.
    pub traffic: Vec<Traffic>,
    pub links: Vec<(LinkPeer, LinkReport)>,
    pub loop_: Snapshot,
    /// Total CPU time.
    pub busy: Duration,
    /// The idle ratio since the previous view, or since the start.
    pub idle: f64,
    pub rates: Rates,
    pub raft_rates: RaftRates,
}

/// The connections of one kind of client software on one listener and core.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct SoftwareKey {
    pub name: String,
    pub version: String,
    pub listener: String,
    pub core: String,
}

/// Drops outside the event loops.
pub struct Drops {
    pub item: &'static str,
    pub reason: &'static str,
    pub count: u64,
}

pub struct View {
    pub facts: Arc<Facts>,
    pub state: State,
    /// Whether logs are left to recover.
    pub is_recovering: bool,
    pub at: Instant,
    /// The shards, followed by the quorum's loop.
    pub cores: Vec<Core>,
    /// By the name of the API.
    pub apis: BTreeMap<&'static str, ApiCounts>,
    /// By name.
    pub topics: BTreeMap<Arc<str>, TopicCounts>,
    /// Includes deleted topics.
    pub all_topics: TopicCounts,
    pub partitions: Vec<PartitionReport>,
    pub producers_dropped: u64,
    pub groups: Vec<GroupCount>,
    /// The number of committed offsets.
    pub offsets_count: u64,
    /// The consumer group lag. The caller adds it, since it needs offsets from other brokers too.
    pub lag: Arc<Lags>,
    /// Client telemetry (KIP-714).
    pub clients: Vec<ClientReport>,
    /// The number of connections.
    pub software: BTreeMap<SoftwareKey, u64>,
    pub quotas: Vec<QuotaReport>,
    pub image: Arc<Image>,
    /// Listener names, by index.
    pub listeners: Vec<String>,
    /// For how long each listener has been at a limit.
    pub blocked_ns: Vec<u64>,
    pub tls: Vec<TlsReport>,
    /// `None` if tiered storage is off.
    pub remote_store: Option<Arc<objects::Metrics>>,
    pub process: Process,
    pub drops: Vec<Drops>,
}

/// The index of an event loop that did not respond.
#[derive(Debug)]
pub struct Unresponsive(pub usize);

impl View {
    /// Queries all event loops.
    pub async fn take(
        observer: &Observer,
        facts: &Arc<Facts>,
        state: State,
        parts: Parts,
        before: Option<&View>,
    ) -> Result<View, Unresponsive> {
        let at = Instant::now();
        let process = Process::read();
        let seen =
            query_all(observer, (0..observer.cores_count()).map(|core| (core, ReportRequest::Core))).await?;
        let mut cores = Vec::new();
        for ((number, seen), loop_) in seen.into_iter().zip(observer.stats()) {
            let Report::Core(report) = seen.report else { return Err(Unresponsive(number)) };
            let busy = process.busy_of(number, observer.cores_count());
            let (since, had) =
                before.map_or((facts.started, Duration::ZERO), |view| (view.at, view.cores[number].busy));
            let time = at.duration_since(since);
            let busy_time = busy.saturating_sub(had);
            let idle = 1.0 - (busy_time.as_secs_f64() / time.as_secs_f64().max(1e-3)).min(1.0);
            let earlier = before.map(|view| &view.cores[number]);
            let earlier = earlier.map(|core| Reading { report: &core.report, traffic: &core.traffic });
            cores.push(Core {
                rates: Rates::between(earlier, Reading { report: &report, traffic: &seen.traffic }, time),
                raft_rates: RaftRates::between(earlier.map(|it| it.report), &report, time),
                report: *report,
                traffic: seen.traffic,
                links: seen.links,
                loop_,
                busy,
                idle,
            });
        }
        let newest = cores.iter().max_by_key(|core| core.report.image.provenance.last);
        let image = Arc::clone(&newest.expect("a node has cores").report.image);
        let rejected = observer.rejected_connections().map(|(reason, count)| Drops {
            item: "connection",
            reason,
            count,
        });
        let log_lines = Drops { item: "log-line", reason: "slow-reader", count: log::dropped_count() };
        let drops = rejected.into_iter().chain([log_lines]).collect();
        let mut view = View {
            facts: Arc::clone(facts),
            listeners: observer.listeners(),
            blocked_ns: observer.blocked_ns(),
            remote_store: observer.remote_store(),
            tls: observer.tls(),
            state,
            is_recovering: observer.remaining_recovery().0 > 0,
            at,
            cores,
            apis: BTreeMap::new(),
            topics: BTreeMap::new(),
            all_topics: TopicCounts::default(),
            partitions: Vec::new(),
            producers_dropped: before.map_or(0, |view| view.producers_dropped),
            groups: Vec::new(),
            offsets_count: 0,
            lag: Arc::default(),
            clients: Vec::new(),
            software: BTreeMap::new(),
            quotas: Vec::new(),
            image,
            process,
            drops,
        };
        for (key, api) in view.cores.iter().flat_map(|core| &core.report.apis) {
            view.apis.entry(key.name()).or_default().add(api);
        }
        let shards = 0..observer.cores_count() - 1;
        if parts.topics {
            view.walk(observer, shards.clone().map(|core| (core, ReportRequest::Topics(0))).collect())
                .await?;
            // A broker with a replica keeps a topic's zeros, which `increase()` needs.
            let id = BrokerId(view.facts.node_id);
            let zeros = TopicCounts::default();
            let is_own = |it: &Arc<Topic>| it.partitions.values().any(|it| it.replicas.contains(&id));
            view.topics.retain(|name, it| *it != zeros || view.image.topic_named(name).is_some_and(is_own));
        }
        if parts.partitions {
            view.walk(observer, observer.partitions_of(&view.image)).await?;
            view.producers_dropped = view.partitions.iter().map(|p| p.producers_dropped).sum();
        }
        if parts.groups {
            view.walk(observer, shards.clone().map(|core| (core, ReportRequest::Groups(None))).collect())
                .await?;
        }
        if parts.quotas {
            // The meters are the node's, so one shard has them all.
            view.walk(
                observer,
                shards.clone().take(1).map(|core| (core, ReportRequest::Quotas(0))).collect(),
            )
            .await?;
        }
        if parts.clients {
            view.walk(observer, shards.map(|core| (core, ReportRequest::Clients(None))).collect()).await?;
            let counted = (0..view.cores.len())
                .filter(|core| view.cores[*core].loop_.connections <= COUNTED_CONNECTIONS_MAX);
            view.walk(observer, counted.map(|core| (core, ReportRequest::Connections(None))).collect())
                .await?;
        }
        Ok(view)
    }

    /// Sends these queries and their continuations, with one in flight per loop.
    async fn walk(
        &mut self,
        observer: &Observer,
        mut open: Vec<(usize, ReportRequest)>,
    ) -> Result<(), Unresponsive> {
        while !open.is_empty() {
            let mut round: Vec<(usize, ReportRequest)> = Vec::new();
            open.retain(|(core, request)| {
                let is_free = round.iter().all(|(other, _)| other != core);
                if is_free {
                    round.push((*core, request.clone()));
                }
                !is_free
            });
            for (core, seen) in query_all(observer, round.iter().cloned()).await? {
                if let Some(next) = self.add(core, seen.report) {
                    open.push((core, next));
                }
            }
            if open.iter().any(|next| round.iter().any(|last| is_repeated(last, next))) {
                // A job has borrowed a coordinator.
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        }
        Ok(())
    }

    /// Merges one slice of a report, and returns the query for the next slice.
    fn add(&mut self, core: usize, report: Report) -> Option<ReportRequest> {
        match report {
            Report::Alive | Report::Core(_) | Report::GroupEvents(_) => None,
            Report::Positions { .. } | Report::Brokers(_) => None,
            Report::SlowRequests(_) | Report::PendingRequests { .. } | Report::OngoingStalls(_) => None,
            Report::Connections { rows, next } => {
                let known = |text: String| if text.is_empty() { "unknown".to_owned() } else { text };
                for row in rows {
                    let key = SoftwareKey {
                        name: known(row.software_name),
                        version: known(row.software_version),
                        listener: row.listener,
                        core: core.to_string(),
                    };
                    if self.software.len() < SOFTWARE_COUNT_MAX || self.software.contains_key(&key) {
                        *self.software.entry(key).or_default() += 1;
                    }
                }
                next.is_some().then_some(ReportRequest::Connections(next))
            }
            Report::Topics { rows, next } => {
                for (name, counts) in rows {
                    self.all_topics.add(&counts);
                    if let Some(name) = name {
                        self.topics.entry(name).or_default().add(&counts);
                    }
                }
                next.map(ReportRequest::Topics)
            }
            Report::Partitions(rows) => {
                self.partitions.extend(rows);
                None
            }
            Report::Groups { rows, offsets, next } => {
                self.offsets_count += offsets;
                for row in rows {
                    let is_same =
                        |other: &&mut GroupCount| (other.kind, other.state) == (row.kind, row.state);
                    match self.groups.iter_mut().find(is_same) {
                        Some(known) => known.count += row.count,
                        None => self.groups.push(row),
                    }
                }
                next.is_some().then_some(ReportRequest::Groups(next))
            }
            Report::Quotas { rows, next } => {
                self.quotas.extend(rows);
                next.map(ReportRequest::Quotas)
            }
            Report::Clients { rows, next } => {
                self.clients.extend(rows);
                next.is_some().then_some(ReportRequest::Clients(next))
            }
        }
    }

    /// Milliseconds since 1970. Reads the wall clock, which may have been stepped since the start, because
    /// the timestamps that it is compared with also come from the wall clock.
    pub fn now_ms(&self) -> i64 {
        wall_clock().0
    }

    pub fn uptime(&self) -> Duration {
        self.at.duration_since(self.facts.started)
    }

    pub fn shards(&self) -> &[Core] {
        &self.cores[..self.cores.len() - 1]
    }
}

/// Whether a shard is asked for the same slice of groups again.
fn is_repeated(last: &(usize, ReportRequest), next: &(usize, ReportRequest)) -> bool {
    matches!((last, next), ((core, ReportRequest::Groups(from)), (same, ReportRequest::Groups(again)))
        if core == same && from == again)
}

/// Queries several loops concurrently. The results are ordered by loop.
async fn query_all(
    observer: &Observer,
    requests: impl Iterator<Item = (usize, ReportRequest)>,
) -> Result<Vec<(usize, Observation)>, Unresponsive> {
    let mut in_flight = JoinSet::new();
    for (core, request) in requests {
        let (sender, receiver) = oneshot::channel();
        // The requester may have timed out.
        observer.request_report(core, request, move |seen| drop(sender.send(seen)));
        in_flight.spawn(async move {
            match tokio::time::timeout(QUERY_TIMEOUT, receiver).await {
                Ok(Ok(seen)) => Ok((core, seen)),
                _ => Err(Unresponsive(core)),
            }
        });
    }
    let mut all = Vec::new();
    while let Some(result) = in_flight.join_next().await {
        all.push(result.expect("a query task neither panics nor is cancelled")?);
    }
    all.sort_by_key(|(core, _)| *core);
    Ok(all)
}

/// Checks that every event loop responds.
pub async fn check_liveness(observer: &Observer) -> Result<(), Unresponsive> {
    query_all(observer, (0..observer.cores_count()).map(|core| (core, ReportRequest::Alive))).await.map(drop)
}
