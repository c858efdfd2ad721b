//! The recent lag of the groups that this broker coordinates, for the console. It is kept per topic, so that
//! a viewer's total covers only the topics that ACLs allow.
//!
//! Invariant: at most `SERIES_COUNT_MAX` series of `SAMPLES_COUNT_MAX` values are kept, which is 8 MB.

use super::Lags;
use super::measure::Measurer;
use crate::log;
use crate::os::wall_clock;
use crate::view::{Lifecycle, State};
use shards::Observer;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, Once, PoisonError};
use std::time::Duration;

const SAMPLES_COUNT_MAX: usize = 480;
const SERIES_COUNT_MAX: usize = 2000;
/// The measurement did not include the series. `Option` would double the size of a value.
const ABSENT: i64 = -1;
/// The lag of a partition was unavailable.
const UNKNOWN: i64 = -2;

/// A time in milliseconds since 1970, and the lag if it was known.
pub type Point = (i64, Option<i64>);

pub struct Recorder {
    /// Zero if nothing is recorded.
    pub interval: Duration,
    started: Once,
    history: Arc<Mutex<History>>,
}

#[derive(Default)]
struct History {
    /// Newest first.
    times_ms: VecDeque<i64>,
    /// By group and topic. A value has the same index as its time.
    series: BTreeMap<(Arc<str>, Arc<str>), VecDeque<i64>>,
}

impl Recorder {
    pub fn new(interval: Duration) -> Self {
        Self { interval, started: Once::new(), history: Arc::default() }
    }

    /// The first call starts a thread, which measures until the process exits.
    pub fn maybe_start(&self, observer: &Observer, node_id: i32, lifecycle: &Lifecycle) {
        if self.interval.is_zero() {
            return;
        }
        self.started.call_once(|| {
            let mut measurer = Measurer::new(observer.clone(), node_id);
            let history = Arc::clone(&self.history);
            let interval = self.interval;
            let lifecycle = lifecycle.clone();
            let record = move || {
                shards::run_in_background();
                while lifecycle.state() != State::Stopping {
                    if lifecycle.state() == State::Ready
                        && let Some(lags) = measurer.measure()
                    {
                        history.lock().unwrap_or_else(PoisonError::into_inner).add(wall_clock().0, lags);
                    }
                    std::thread::sleep(interval);
                }
            };
            if let Err(error) = std::thread::Builder::new().name("lag-history".into()).spawn(record) {
                log::warn("cannot record the lag of groups for the console", &[("error", &error)]);
            }
        });
    }

    /// The group's lag over the topics that `shows` accepts, oldest first.
    pub fn points(&self, group: &str, shows: impl Fn(&str) -> bool) -> Vec<Point> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner).points(group, shows)
    }
}

impl History {
    fn add(&mut self, time_ms: i64, lags: Lags) {
        self.times_ms.truncate(SAMPLES_COUNT_MAX - 1);
        self.times_ms.push_front(time_ms);
        for values in self.series.values_mut() {
            values.truncate(SAMPLES_COUNT_MAX - 1);
            values.push_front(ABSENT);
        }
        for series in lags.limited(SERIES_COUNT_MAX).series {
            // As on the group's page, partitions without a commit do not count.
            let lag = series.lag.map_or(ABSENT, |lag| lag - series.uncommitted_lag);
            let values = self.series.entry((series.group, series.topic)).or_insert_with(|| [ABSENT].into());
            values[0] = if series.unavailable > 0 { UNKNOWN } else { lag };
        }
        self.evict();
    }

    /// Drops the series without a value, and beyond the bound those that have been absent longest.
    fn evict(&mut self) {
        let age = |values: &VecDeque<i64>| values.iter().position(|value| *value != ABSENT);
        let mut ages: Vec<usize> = self.series.values().filter_map(age).collect();
        ages.sort_unstable();
        let age_end = ages.get(SERIES_COUNT_MAX).copied().unwrap_or(SAMPLES_COUNT_MAX);
        self.series.retain(|_, values| age(values).is_some_and(|age| age < age_end));
    }

    fn points(&self, group: &str, shows: impl Fn(&str) -> bool) -> Vec<Point> {
        let shown = self.series.iter().filter(|((id, topic), _)| **id == *group && shows(topic));
        let shown: Vec<_> = shown.map(|(_, values)| values).collect();
        let point = |(index, time): (usize, &i64)| {
            let values = shown.iter().filter_map(|values| values.get(index)).filter(|it| **it != ABSENT);
            let lags = values.map(|&value| (value != UNKNOWN).then_some(value));
            Some((*time, lags.reduce(|sum, lag| Some(sum?.saturating_add(lag?)))?))
        };
        self.times_ms.iter().enumerate().rev().filter_map(point).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::Series;
    use super::*;

    fn series(group: &str, topic: &str, lag: i64) -> Series {
        Series { group: group.into(), topic: topic.into(), lag: Some(lag), ..Series::default() }
    }

    fn lags(series: impl IntoIterator<Item = Series>) -> Lags {
        Lags { series: series.into_iter().collect(), omitted: 0 }
    }

    #[test]
    fn hidden_topic_leaves_no_trace_in_the_lag_history() {
        let mut history = History::default();
        history.add(1, lags([series("g", "hidden", 100), series("other", "shown", 9)]));
        history.add(
            2,
            lags([series("g", "hidden", 100), Series { uncommitted_lag: 3, ..series("g", "shown", 8) }]),
        );
        history
            .add(3, lags([Series { unavailable: 1, ..series("g", "hidden", 50) }, series("g", "shown", 6)]));
        assert_eq!(history.points("g", |_| true), [(1, Some(100)), (2, Some(105)), (3, None)]);
        assert_eq!(history.points("g", |topic| topic == "shown"), [(2, Some(5)), (3, Some(6))]);
    }

    #[test]
    fn lag_history_is_bounded_in_samples_and_series() {
        let mut history = History::default();
        (0..500).for_each(|time| history.add(time, lags([series("steady", "t", 7)])));
        for time in 500..505 {
            let brief = (0..1500).map(|index| series(&format!("{time}-{index}"), "t", 1));
            history.add(time, lags(brief.chain([series("steady", "t", 7)])));
            assert!(history.series.len() <= SERIES_COUNT_MAX);
        }
        assert_eq!(
            history.points("steady", |_| true),
            (25..505).map(|time| (time, Some(7))).collect::<Vec<_>>()
        );
    }
}
