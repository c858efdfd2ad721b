//! The lag of the groups that this broker coordinates, by group and topic.
//!
//! A scrape starts a measurement on a worker thread. `measure` queries the shards in slices, and `brokers`
//! the leaders of the other partitions. `history` takes its own measurements, for the console.
//!
//! Invariants:
//! - the monitor has at most one measurement in flight, and none without a scrape;
//! - a scrape waits for it only briefly, and otherwise reports the previous one.

mod brokers;
pub mod history;
mod measure;

use crate::view::metric::{Out, Value};
use measure::Measurer;
use shards::Observer;
use std::cell::RefCell;
use std::cmp::Reverse;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;
use tokio::task::{spawn_blocking, spawn_local};

const SCRAPE_WAIT_MAX: Duration = Duration::from_secs(1);
/// How long a result is reused.
const INTERVAL_MIN: Duration = Duration::from_secs(1);
/// An older result is not reported.
const AGE_MAX: Duration = Duration::from_mins(5);

pub struct Monitor {
    series_max: usize,
    /// Locked while a measurement is in flight.
    measurer: Arc<Mutex<Measurer>>,
    latest: Rc<RefCell<(Option<Instant>, Arc<Lags>)>>,
}

#[derive(Default)]
pub struct Lags {
    series: Vec<Series>,
    pub omitted: usize,
}

#[derive(Default)]
pub struct Series {
    group: Arc<str>,
    topic: Arc<str>,
    has_members: bool,
    is_unsubscribed: bool,
    /// `None` if no partition's lag is known.
    pub lag: Option<i64>,
    /// Partitions in which the group has no offset.
    pub uncommitted: i64,
    /// The part of `lag` that is in those partitions.
    uncommitted_lag: i64,
    /// Partitions whose lag is not known.
    pub unavailable: i64,
}

impl Monitor {
    pub fn new(observer: Observer, node_id: i32, series_max: usize) -> Self {
        Self {
            series_max,
            measurer: Arc::new(Mutex::new(Measurer::new(observer, node_id))),
            latest: Rc::default(),
        }
    }

    pub async fn read(&self) -> Arc<Lags> {
        if self.series_max > 0 && self.younger_than(INTERVAL_MIN).is_none() {
            if let Ok(mut measurer) = Arc::clone(&self.measurer).try_lock_owned() {
                let latest = Rc::clone(&self.latest);
                let series_max = self.series_max;
                let work = move || (measurer.measure().map(|lags| lags.limited(series_max)), measurer);
                spawn_local(async move {
                    if let Ok((Some(lags), _locked)) = spawn_blocking(work).await {
                        latest.replace((Some(Instant::now()), Arc::new(lags)));
                    }
                });
            }
            drop(tokio::time::timeout(SCRAPE_WAIT_MAX, self.measurer.lock()).await);
        }
        self.younger_than(AGE_MAX).unwrap_or_default()
    }

    fn younger_than(&self, age: Duration) -> Option<Arc<Lags>> {
        let (at, lags) = &*self.latest.borrow();
        at.is_some_and(|at| at.elapsed() < age).then(|| Arc::clone(lags))
    }
}

impl Lags {
    pub fn each(&self, out: &mut Out<'_>, of: fn(&Series) -> Option<i64>) {
        for series in &self.series {
            if let Some(value) = of(series) {
                out(&[&series.group, &series.topic], Value::Int(value));
            }
        }
    }

    /// Prefers what members read, since an abandoned group's lag only grows. A tenth is kept for the largest
    /// lags, which members without any would crowd out.
    fn limited(mut self, series_max: usize) -> Self {
        self.series.sort_by_key(|it| Reverse((it.lag.unwrap_or(0), it.unavailable)));
        let reserved_count = self.series.len().min(series_max / 10);
        self.series[reserved_count..]
            .sort_by_key(|it| (!it.has_members, it.has_members && it.is_unsubscribed));
        self.omitted += self.series.len().saturating_sub(series_max);
        self.series.truncate(series_max);
        self.series.shrink_to_fit();
        self
    }
}

impl Series {
    fn add_partition(&mut self, lag: Option<i64>) {
        match lag {
            Some(lag) => self.lag = Some(self.lag.unwrap_or(0).saturating_add(lag.max(0))),
            None => self.unavailable += 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_keeps_the_largest_lags_and_then_what_members_read() {
        let kinds = [("read", 0, true, false), ("left", 50, true, true), ("crashed", 70, false, true)];
        let all = kinds.into_iter().flat_map(|(group, lag, has_members, is_unsubscribed)| {
            let group = Arc::<str>::from(group);
            let series = move |_| Series {
                group: Arc::clone(&group),
                lag: Some(lag),
                has_members,
                is_unsubscribed,
                ..Series::default()
            };
            (0..16).map(series)
        });
        let kept = Lags { series: all.collect(), omitted: 0 }.limited(20).series;
        assert_eq!(kinds.map(|(group, ..)| kept.iter().filter(|it| &*it.group == group).count()), [16, 2, 2]);
    }
}
