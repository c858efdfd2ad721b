//! Earlier views of the node, as far as somebody has looked: what counts have risen by since then makes rates, and distributions of late.
//!
//! Nothing is looked at for the sake of it, so a node that nobody watches does nothing here. Where there is no earlier view, everything since
//! the start counts.
//!
//! Bounds: a view a minute for a quarter of an hour, without partitions and without what clients have told.

use crate::admin::metric::{Metric, Value};
use crate::admin::view::View;
use shards::metrics::Histogram;
use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

/// As Kafka's distributions have them: the part, its attribute, and what the exporter calls it.
pub const QUANTILES: [(f64, &str, &str); 6] = [
    (0.5, "50thPercentile", "0.50"),
    (0.75, "75thPercentile", "0.75"),
    (0.95, "95thPercentile", "0.95"),
    (0.98, "98thPercentile", "0.98"),
    (0.99, "99thPercentile", "0.99"),
    (0.999, "999thPercentile", "0.999"),
];

/// What distributions are of: Kafka's forget what is about so old.
const SPREAD_WINDOW: Duration = Duration::from_secs(300);
const SPACING: Duration = Duration::from_secs(60);
const VIEWS_MAX: usize = 16;

/// See the module's comment.
#[derive(Default)]
pub struct History {
    /// From old to new.
    views: VecDeque<View>,
}

/// The values of a metric as they were at some time, by what stands for the stars in its name.
pub struct Before {
    spreads: HashMap<String, Histogram>,
    counts: HashMap<String, i64>,
    since: Instant,
}

impl History {
    /// Keeps a view that was looked at, if the last one kept is old enough.
    pub fn keep(&mut self, mut view: View) {
        if self.views.back().is_some_and(|last| view.at.duration_since(last.at) < SPACING) {
            return;
        }
        (view.partitions, view.clients, view.lag) = Default::default();
        if self.views.len() == VIEWS_MAX {
            self.views.pop_front();
        }
        self.views.push_back(view);
    }

    /// The newest view that was at least so old when `view` was taken; if there is none, the oldest.
    pub fn before(&self, view: &View, age: Duration) -> Option<&View> {
        let is_old = |old: &&View| view.at.duration_since(old.at) >= age;
        self.views.iter().rev().find(is_old).or_else(|| self.views.front())
    }

    /// The newest one kept.
    pub fn last(&self) -> Option<&View> {
        self.views.back()
    }

    /// The values of a metric as they were so long before `view`.
    pub fn values_before(&self, metric: &Metric, view: &View, age: Duration) -> Before {
        let old = self.before(view, age);
        let since = old.map_or(view.facts.started, |old| old.at);
        let mut before = Before { spreads: HashMap::new(), counts: HashMap::new(), since };
        if let Some(old) = old {
            metric.values(old, &mut |keys, value| {
                if let Value::Spread(spread, _) = value {
                    before.spreads.insert(keys.join("\0"), spread.clone());
                }
                before.counts.insert(keys.join("\0"), count_of(value));
            });
        }
        before
    }

    /// The same at the beginning of what distributions are of.
    pub fn window_of(&self, metric: &Metric, view: &View) -> Option<Before> {
        metric.is_spread().then(|| self.values_before(metric, view, SPREAD_WINDOW))
    }
}

impl Before {
    /// What has come to a distribution since; everything, where nothing has.
    pub fn new_in(&self, keys: &[&str], now: &Histogram) -> Histogram {
        let new = self.spreads.get(&keys.join("\0")).map(|old| now.since(old));
        new.filter(|new| new.count() > 0).unwrap_or_else(|| now.clone())
    }

    /// By how much a count has risen a second since.
    pub fn rate(&self, keys: &[&str], count: i64, now: Instant) -> f64 {
        let was = self.counts.get(&keys.join("\0")).copied().unwrap_or(0);
        (count - was).max(0) as f64 / now.duration_since(self.since).as_secs_f64().max(1e-3)
    }
}

/// How often something that is counted has happened.
pub fn count_of(value: Value<'_>) -> i64 {
    match value {
        Value::Int(count) | Value::Scaled(count, _) => count,
        Value::Spread(spread, _) => spread.count() as i64,
        Value::Float(_) | Value::Usage(_) | Value::Word(_) => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::process::Process;
    use crate::admin::table::TABLE;
    use crate::admin::view::{Core, Facts, State};
    use metadata::image::Image;
    use shards::report::CoreReport;
    use std::sync::Arc;

    fn view(facts: &Arc<Facts>, after: Duration, producers_dropped: u64) -> View {
        let image = Arc::new(Image::empty());
        let report = CoreReport {
            share_loads: Default::default(),
            authentications: Vec::new(),
            apis: Vec::new(),
            syncs: Histogram::default(),
            fetches_expired: 0,
            produces_expired: 0,
            replication: Default::default(),
            follower_fetches: Default::default(),
            closed_without_response: 0,
            authorizer: None,
            faults: Default::default(),
            rejected: Default::default(),
            failed_dirs: Vec::new(),
            cordoned_dirs: Vec::new(),
            image: Arc::clone(&image),
            shard: None,
            quorum: None,
        };
        let (traffic, loop_) = (Vec::new(), shards::Snapshot::default());
        View {
            tls: Vec::new(),
            remote_store: None,
            facts: Arc::clone(facts),
            listeners: Default::default(),
            state: State::Ready,
            at: facts.started + after,
            cores: vec![Core {
                report,
                traffic,
                loop_,
                busy: Duration::ZERO,
                idle: 1.0,
                throttled_rates: [0.0; 2],
                rebalance_rates: [0.0; 3],
                authorization_rates: [0.0; 2],
                share_write_rate: 0.0,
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
            image,
            process: Process::read(),
            drops: Vec::new(),
        }
    }

    #[test]
    fn what_partitions_have_dropped_before_is_no_part_of_a_rate() {
        let facts = Facts {
            node_id: 1,
            is_broker: true,
            cluster: String::new(),
            is_controller: true,
            log_dirs: Vec::new(),
            started: Instant::now(),
            started_ms: 0,
        };
        let (facts, minute) = (Arc::new(facts), Duration::from_secs(60));
        let mut history = History::default();
        history.keep(view(&facts, minute, 1_000));
        let now = view(&facts, 2 * minute, 1_060);
        let drops =
            TABLE.iter().find(|metric| metric.bean.contains("name=DropsPerSec")).expect("it is there");
        let rate = history.values_before(drops, &now, minute).rate(&["producer", "no-room"], 1_060, now.at);
        assert!((rate - 1.0).abs() < 1e-9, "{rate}");
    }
}
