//! Views from earlier scrapes, the baseline for rates and recent quantiles.
//!
//! Views are taken only on request, so an unmonitored node does no work here. Without an earlier view, the
//! baseline is the node's start.
//!
//! Bounds: one view a minute for 15 minutes, without partitions, quotas and client telemetry.

use crate::view::View;
use crate::view::metric::{Metric, Value};
use shards::metrics::Histogram;
use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

/// The quantiles of Kafka's histograms: the fraction, the JMX attribute and the exporter's label.
pub const QUANTILES: [(f64, &str, &str); 6] = [
    (0.5, "50thPercentile", "0.50"),
    (0.75, "75thPercentile", "0.75"),
    (0.95, "95thPercentile", "0.95"),
    (0.98, "98thPercentile", "0.98"),
    (0.99, "99thPercentile", "0.99"),
    (0.999, "999thPercentile", "0.999"),
];

/// Kafka's histograms forget samples of about this age.
const QUANTILE_WINDOW: Duration = Duration::from_mins(5);
const SPACING: Duration = Duration::from_mins(1);
const RATE_INTERVAL_MIN: Duration = Duration::from_secs(10);
const VIEWS_MAX: usize = 16;

#[derive(Default)]
pub struct History {
    /// Oldest first.
    views: VecDeque<View>,
}

/// A metric's earlier values, keyed by label values.
pub struct Baseline {
    histograms: HashMap<String, Histogram>,
    counts: HashMap<String, i64>,
    since: Instant,
}

impl History {
    /// Stores the view if the last stored view is at least `SPACING` older.
    pub fn keep(&mut self, mut view: View) {
        if self.views.back().is_some_and(|last| view.at.duration_since(last.at) < SPACING) {
            return;
        }
        (view.partitions, view.clients, view.software, view.quotas, view.lag) = Default::default();
        if self.views.len() == VIEWS_MAX {
            self.views.pop_front();
        }
        self.views.push_back(view);
    }

    /// The newest view that is at least `age` older than `view`, or else the oldest view.
    pub fn before(&self, view: &View, age: Duration) -> Option<&View> {
        let is_old = |old: &&View| view.at.duration_since(old.at) >= age;
        self.views.iter().rev().find(is_old).or_else(|| self.views.front())
    }

    /// The baseline of rates. It skips a view of a moment ago, since a scrape with the exporter's rules takes
    /// two views.
    pub fn last(&self) -> Option<&View> {
        self.views.iter().rev().find(|view| view.at.elapsed() >= RATE_INTERVAL_MIN).or(self.views.front())
    }

    /// The metric's values `age` before `view`.
    pub fn values_before(&self, metric: &Metric, view: &View, age: Duration) -> Baseline {
        let old = self.before(view, age);
        let since = old.map_or(view.facts.started, |old| old.at);
        let mut before = Baseline { histograms: HashMap::new(), counts: HashMap::new(), since };
        if let Some(old) = old {
            metric.values(old, &mut |keys, value| {
                if let Value::Histogram(spread, _) = value {
                    before.histograms.insert(keys.join("\0"), spread.clone());
                }
                before.counts.insert(keys.join("\0"), count_of(value));
            });
        }
        before
    }

    /// The baseline of a rate over `age`. If no view is that old, the events before the oldest view count as
    /// evenly spread since the node's start.
    pub fn counts_before(&self, metric: &Metric, view: &View, age: Duration) -> Baseline {
        let mut before = self.values_before(metric, view, age);
        let uptime = view.uptime();
        let then = before.since.duration_since(view.facts.started);
        let wanted = uptime.saturating_sub(age);
        if wanted < then {
            let share = wanted.div_duration_f64(then);
            before.counts.values_mut().for_each(|count| *count = (*count as f64 * share) as i64);
            before.since = view.facts.started + wanted;
        }
        before
    }

    /// A histogram's values at the start of the quantile window.
    pub fn window_of(&self, metric: &Metric, view: &View) -> Option<Baseline> {
        metric.is_histogram().then(|| self.values_before(metric, view, QUANTILE_WINDOW))
    }
}

impl Baseline {
    /// The samples added since the baseline, or all samples if none was added.
    pub fn new_in(&self, keys: &[&str], now: &Histogram) -> Histogram {
        let new = self.histograms.get(&keys.join("\0")).map(|old| now.since(old));
        new.filter(|new| new.count() > 0).unwrap_or_else(|| now.clone())
    }

    /// The counter's increase per second since the baseline.
    pub fn rate(&self, keys: &[&str], count: i64, now: Instant) -> f64 {
        let was = self.counts.get(&keys.join("\0")).copied().unwrap_or(0);
        (count - was).max(0) as f64 / now.duration_since(self.since).as_secs_f64().max(1e-3)
    }
}

/// The event count of a meter or histogram.
pub fn count_of(value: Value<'_>) -> i64 {
    match value {
        Value::Int(count) | Value::Scaled(count, _) => count,
        Value::Histogram(spread, _) => spread.count() as i64,
        Value::Buckets(_) | Value::Float(_) | Value::Usage(_) | Value::Word(_) => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::table::TABLE;
    use crate::view::process::Process;
    use crate::view::{Core, Facts, State};
    use metadata::image::Image;
    use shards::report::CoreReport;
    use std::sync::Arc;

    fn facts(started: Instant) -> Arc<Facts> {
        Arc::new(Facts {
            node_id: 1,
            is_broker: true,
            cluster: String::new(),
            is_controller: true,
            log_dirs: Vec::new(),
            started,
            started_ms: 0,
        })
    }

    fn view(facts: &Arc<Facts>, after: Duration, producers_dropped: u64) -> View {
        let image = Arc::new(Image::empty());
        let report = CoreReport {
            share_loads: Default::default(),
            commit_times_us: Default::default(),
            fetches_by_leader: Vec::new(),
            windows: Vec::new(),
            authentications: Vec::new(),
            apis: Vec::new(),
            syncs: Histogram::default(),
            fetches_expired: 0,
            produces_expired: 0,
            expired: Default::default(),
            replication: Default::default(),
            follower_fetches: Default::default(),
            closed_without_response: 0,
            authorizer: None,
            faults: Default::default(),
            rejected: Default::default(),
            failed_dirs: Vec::new(),
            cordoned_dirs: Vec::new(),
            device_loads: Vec::new(),
            image: Arc::clone(&image),
            shard: None,
            quorum: None,
            watchdog: None,
            latency: Default::default(),
            slow_request_ms: 100,
        };
        let traffic = Vec::new();
        let loop_ = shards::Snapshot::default();
        View {
            is_recovering: false,
            tls: Vec::new(),
            remote_store: None,
            facts: Arc::clone(facts),
            listeners: Default::default(),
            state: State::Ready,
            at: facts.started + after,
            cores: vec![Core {
                report,
                traffic,
                links: Vec::new(),
                loop_,
                busy: Duration::ZERO,
                idle: 1.0,
                rates: Default::default(),
                raft_rates: Default::default(),
            }],
            apis: Default::default(),
            topics: Default::default(),
            all_topics: Default::default(),
            partitions: Vec::new(),
            producers_dropped,
            groups: Vec::new(),
            offsets_count: 0,
            lag: Arc::default(),
            clients: Vec::new(),
            software: Default::default(),
            blocked_ns: Vec::new(),
            quotas: Vec::new(),
            image,
            process: Process::read(),
            drops: Vec::new(),
        }
    }

    #[test]
    fn rates_are_not_measured_against_a_view_of_a_moment_ago() {
        let mut history = History::default();
        let minute = Duration::from_mins(1);
        let facts = facts(Instant::now() - minute);
        history.keep(view(&facts, Duration::ZERO, 0));
        history.keep(view(&facts, minute, 0));
        assert_eq!((history.views.len(), history.last().map(|it| it.at)), (2, Some(facts.started)));
    }

    #[test]
    fn rate_over_minutes_keeps_the_events_before_a_recent_first_view() {
        let drops = TABLE.iter().find(|metric| metric.bean.contains("name=DropsPerSec")).unwrap();
        let facts = facts(Instant::now());
        let rate = |uptime_s: u64, count: u64| {
            let mut history = History::default();
            history.keep(view(&facts, Duration::from_secs(uptime_s - 3), count));
            let now = view(&facts, Duration::from_secs(uptime_s), count);
            let before = history.counts_before(drops, &now, Duration::from_mins(15));
            before.rate(&["producer", "no-room"], count as i64, now.at).round()
        };
        assert_eq!([rate(100, 1_000), rate(90_003, 900_000)], [10.0, 10.0]);
    }

    #[test]
    fn dedicated_controller_has_no_mbeans_of_a_broker() {
        let facts = Arc::new(Facts { is_broker: false, ..Arc::into_inner(facts(Instant::now())).unwrap() });
        let view = view(&facts, Duration::ZERO, 0);
        let has = |words| TABLE.iter().any(|metric| metric.bean.contains(words) && metric.has_beans(&view));
        assert_eq!(
            ["LeaderCount", "BrokerState", "ActiveControllerCount", "raft-metrics"].map(has),
            [false, false, true, true]
        );
    }

    #[test]
    fn drop_rate_excludes_earlier_producer_evictions() {
        let facts = facts(Instant::now());
        let minute = Duration::from_mins(1);
        let mut history = History::default();
        history.keep(view(&facts, minute, 1_000));
        let now = view(&facts, 2 * minute, 1_060);
        let drops = TABLE
            .iter()
            .find(|metric| metric.bean.contains("name=DropsPerSec"))
            .expect("the metric is in the table");
        let rate = history.values_before(drops, &now, minute).rate(&["producer", "no-room"], 1_060, now.at);
        assert!((rate - 1.0).abs() < 1e-9, "{rate}");
    }
}
