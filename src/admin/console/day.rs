//! The last day of a node: for each minute a sample for the plots, the counts of Produces and of slow
//! requests by cause, and the worst of those. A thread records it whether or not a console is open.
//!
//! Invariants:
//! - at most `MINUTES_COUNT_MAX` minutes are kept, each with `REQUESTS_COUNT_MAX` requests, or with
//!   `RECENT_REQUESTS_COUNT_MAX` if it is among the last `RECENT_MINUTES_COUNT`;
//! - no core is queried while the lock is held.

use super::readings::{self, Counters, Interval, QUERY_TIMEOUT, silent};
use super::sample;
use crate::log;
use crate::os::wall_clock;
use crate::view::{Lifecycle, State};
use console::api::node::{Minute, Point};
use console::api::problems::Produces;
use console::call::Failure;
use protocol::ApiKey;
use shards::report::{Cause, Report, ReportRequest, SlowRequest, WatchdogReport};
use shards::{Observer, Pending};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

const MINUTE_MS: i64 = 60_000;
const MINUTES_COUNT_MAX: usize = 1440;
const RECENT_MINUTES_COUNT: usize = 15;
const RECENT_REQUESTS_COUNT_MAX: usize = 100;
const REQUESTS_COUNT_MAX: usize = 10;
/// A core keeps its slow requests for 25 s. It divides a minute, so that a reading is taken as each begins.
const READ_INTERVAL_MS: i64 = 10_000;
/// Enough for all that a core keeps. The bound ends a reading while new slow requests keep coming.
const SLICES_COUNT_MAX: usize = 6;
/// How long a viewer waits for the newest slow requests of all cores. A peer gives up a second later.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(3);
const WATCHDOG_TIMEOUT: Duration = Duration::from_millis(500);
const START_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// By `Cause::index`.
pub type Counts = [u64; Cause::NAMES.len()];

pub struct Recorder {
    observer: Observer,
    day: Mutex<Day>,
}

/// The slow requests of one or more minutes.
#[derive(Default)]
pub struct Slow {
    /// Of all slow requests, also those that are not kept.
    pub counts: Counts,
    /// Slowest first.
    pub worst: Vec<Arc<SlowRequest>>,
    /// `None` if they are unknown.
    pub produces: Option<Produces>,
}

#[derive(Default)]
struct Day {
    /// Oldest first.
    samples: VecDeque<Point>,
    /// By minutes since 1970; only those with a slow request or a Produce.
    minutes: BTreeMap<i64, Slow>,
    /// By core.
    cursors: BTreeMap<usize, Cursor>,
    /// `corelog.slow.request.ms` at the last reading.
    budget_ms: i64,
}

/// How far a core's slow requests have been read.
#[derive(Clone, Copy, Default)]
struct Cursor {
    number: u64,
    counts: Counts,
    produces: Produces,
    read_at_ms: Option<i64>,
}

impl Recorder {
    /// Starts a thread, which records until the node stops.
    pub fn start(observer: Observer, lifecycle: Lifecycle) -> Arc<Self> {
        let recorder = Arc::new(Self { observer, day: Mutex::default() });
        let own = Arc::clone(&recorder);
        let thread = std::thread::Builder::new().name("day-history".into());
        if let Err(error) = thread.spawn(move || own.record(&lifecycle)) {
            log::warn("cannot record the history of slow requests and plots", &[("error", &error)]);
        }
        recorder
    }

    /// The slow requests of the minutes that overlap this period, which includes both ends, and those that
    /// are pending if it includes this minute. It may block.
    pub fn slow(&self, since_ms: i64, until_ms: i64) -> (Slow, Pending) {
        let began_at = Instant::now();
        // These come first, so that a request that ends in between is not missed.
        let pending = self.observer.pending_requests();
        // The history matters most while a core does not respond, so that is no error.
        let is_responding = |core: &usize| pending.silent.iter().all(|it| it.core != *core);
        let late = pending.silent.iter().filter(|it| it.blocked_for.is_none()).map(|it| it.core);
        let shards_count = self.observer.cores_count() - 1;
        let mut read_shards_count = 0;
        for core in (0..self.observer.cores_count()).filter(is_responding).chain(late) {
            let read = self.read(core, || REFRESH_TIMEOUT.saturating_sub(began_at.elapsed()));
            read_shards_count += usize::from(read.is_ok() && core < shards_count);
        }
        let is_current = minute_of(until_ms) >= minute_of(wall_clock().0);
        let mut slow = self.day().slow(since_ms, until_ms);
        // A shard that does not respond is the likeliest to have late Produces.
        slow.produces.take_if(|_| read_shards_count < shards_count);
        (slow, if is_current { pending } else { Pending::default() })
    }

    /// What the watchdog has found stuck. It may block.
    pub fn watchdog(&self) -> Option<WatchdogReport> {
        let quorum = self.observer.cores_count() - 1;
        match readings::query_within(&self.observer, quorum, ReportRequest::Core, WATCHDOG_TIMEOUT)
            .ok()?
            .report
        {
            Report::Core(report) => report.watchdog,
            _ => None,
        }
    }

    pub fn samples(&self, since_ms: i64) -> Vec<Minute> {
        let day = self.day();
        let row = |point: &Point| {
            let minute = day.minutes.get(&minute_of(point.time - point.interval_ms / 2));
            Minute { point: *point, slow_requests: minute.map_or(0, |it| it.counts.iter().sum()) }
        };
        day.samples.iter().filter(|point| point.time > since_ms).map(row).collect()
    }

    fn record(&self, lifecycle: &Lifecycle) {
        shards::run_in_background();
        // A query would wait in the inbox of a shard that recovers its logs.
        while lifecycle.state() == State::Starting {
            std::thread::sleep(START_POLL_INTERVAL);
        }
        let mut last: Option<(Counters, Instant)> = None;
        let mut sampled_minute = None;
        while lifecycle.state() == State::Ready {
            (0..self.observer.cores_count()).for_each(|core| drop(self.read(core, || QUERY_TIMEOUT)));
            let minute = Some(minute_of(wall_clock().0));
            if minute != sampled_minute
                && let Ok(mut counters) = Counters::read(&self.observer)
            {
                if let Some((before, began_at)) = last.take() {
                    let interval = Interval::ending_now(before, counters, began_at);
                    self.day().add_sample(sample::point(&interval));
                    counters = interval.after;
                }
                last = Some((counters, Instant::now()));
                sampled_minute = minute;
            }
            let left_ms = READ_INTERVAL_MS - wall_clock().0.rem_euclid(READ_INTERVAL_MS);
            std::thread::sleep(Duration::from_millis(left_ms.unsigned_abs()));
        }
    }

    fn read(&self, core: usize, timeout: impl Fn() -> Duration) -> Result<(), Failure> {
        let query =
            |request| readings::query_within(&self.observer, core, request, timeout()).map(|it| it.report);
        let mut number = self.day().cursors.get(&core).map_or(0, |cursor| cursor.number);
        let mut requests = Vec::new();
        for _ in 0..SLICES_COUNT_MAX {
            let Report::SlowRequests(slice) = query(ReportRequest::SlowRequests(number))? else {
                return Err(silent(core));
            };
            let Some(last) = slice.last() else { break };
            number = last.number;
            requests.extend(slice);
        }
        let Report::Core(report) = query(ReportRequest::Core)? else { return Err(silent(core)) };
        let now_ms = wall_clock().0;
        let mut day = self.day();
        if core < self.observer.cores_count() - 1 {
            let delays =
                report.apis.iter().find(|(key, _)| *key == ApiKey::Produce).map(|(_, api)| &api.delays);
            let totals = Produces {
                budget_ms: report.slow_request_ms,
                count: delays.map_or(0, |it| it.count()),
                late_count: delays.map_or(0, |it| it.late_count),
            };
            day.add_produces(now_ms, core, totals);
        }
        day.add(now_ms, core, report.latency.slow, requests);
        Ok(())
    }

    fn day(&self) -> MutexGuard<'_, Day> {
        self.day.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Day {
    fn add_sample(&mut self, sample: Point) {
        // The plots need ascending times, also after the clock was set back.
        self.samples.retain(|earlier| earlier.time < sample.time);
        self.samples.drain(..(self.samples.len() + 1).saturating_sub(MINUTES_COUNT_MAX));
        self.samples.push_back(sample);
    }

    /// Takes a shard's totals, before [`Self::add`] takes the rest of the same reading.
    fn add_produces(&mut self, now_ms: i64, shard: usize, totals: Produces) {
        self.budget_ms = totals.budget_ms;
        let cursor = self.cursors.entry(shard).or_default();
        if totals.count > cursor.produces.count {
            let minute = self.minutes.entry(minute_of(cursor.read_at_ms.unwrap_or(now_ms))).or_default();
            let sum = minute.produces.get_or_insert_default();
            sum.count += totals.count - cursor.produces.count;
            sum.late_count += totals.late_count.saturating_sub(cursor.produces.late_count);
            cursor.produces = totals;
        }
    }

    /// `counts` are the core's totals. Two threads may add the same reading, and it counts once.
    fn add(&mut self, now_ms: i64, core: usize, counts: Counts, requests: Vec<Arc<SlowRequest>>) {
        let cursor = self.cursors.entry(core).or_default();
        // A reading is taken as each minute begins, so the increase belongs to the minute of the last one.
        let counted_in = minute_of(cursor.read_at_ms.replace(now_ms).unwrap_or(now_ms));
        for (index, (known, count)) in cursor.counts.iter_mut().zip(counts).enumerate() {
            if count > *known {
                self.minutes.entry(counted_in).or_default().counts[index] += count - *known;
                *known = count;
            }
        }
        let known_number = cursor.number;
        for request in requests.into_iter().filter(|request| request.number > known_number) {
            cursor.number = cursor.number.max(request.number);
            self.minutes.entry(minute_of(request.ended_at.0)).or_default().worst.push(request);
        }
        let now = minute_of(now_ms);
        self.minutes.retain(|minute, _| minute.abs_diff(now) < MINUTES_COUNT_MAX as u64);
        while self.minutes.len() > MINUTES_COUNT_MAX {
            self.minutes.pop_last();
        }
        for (minute, slow) in &mut self.minutes {
            let is_recent = minute.abs_diff(now) < RECENT_MINUTES_COUNT as u64;
            slow.truncate(if is_recent { RECENT_REQUESTS_COUNT_MAX } else { REQUESTS_COUNT_MAX });
        }
    }

    fn slow(&self, since_ms: i64, until_ms: i64) -> Slow {
        let mut all = Slow::default();
        let mut produces = Produces { budget_ms: self.budget_ms, ..Produces::default() };
        let wanted = minute_of(since_ms)..=minute_of(until_ms);
        for (_, minute) in self.minutes.iter().filter(|(minute, _)| wanted.contains(minute)) {
            all.counts.iter_mut().zip(minute.counts).for_each(|(sum, count)| *sum += count);
            all.worst.extend(minute.worst.iter().cloned());
            produces.count += minute.produces.map_or(0, |it| it.count);
            produces.late_count += minute.produces.map_or(0, |it| it.late_count);
        }
        all.produces = Some(produces);
        all.worst.sort_by_key(|request| Reverse(request.delay));
        all
    }
}

impl Slow {
    /// Keeps the worst request of each cause first, and then that of each API, topic and client id. So one
    /// culprit does not displace all others, and a filter still finds them.
    fn truncate(&mut self, count_max: usize) {
        if self.worst.len() <= count_max {
            return;
        }
        self.worst.sort_by_key(|request| Reverse(request.delay));
        let mut causes = BTreeSet::new();
        let mut apis = BTreeSet::new();
        let mut topics = BTreeSet::new();
        let mut client_ids = BTreeSet::new();
        let mut ranked = Vec::from_iter(self.worst.iter().map(|it| {
            let is_first = [
                causes.insert(it.cause.index()),
                apis.insert(it.api.code()),
                topics.insert(it.partition.as_ref().map(|(topic, _)| topic)),
                client_ids.insert(&it.client_id),
            ];
            (is_first.iter().take_while(|is_first| !**is_first).count(), it)
        }));
        ranked.sort_by_key(|(rank, _)| *rank);
        self.worst = ranked.iter().take(count_max).map(|(_, it)| Arc::clone(it)).collect();
    }
}

fn minute_of(time_ms: i64) -> i64 {
    time_ms.div_euclid(MINUTE_MS)
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use protocol::Timestamp;
    use shards::report::Times;

    pub fn request(number: u64, ended_at_ms: i64, delay_ms: u64, cause: Cause) -> SlowRequest {
        SlowRequest {
            shard: 0,
            number,
            ended_at: Timestamp(ended_at_ms),
            api: ApiKey::Produce,
            version: 9,
            client_id: "app".into(),
            principal: "User:alice".into(),
            address: ([192, 0, 2, 1], 50_000).into(),
            listener: "EXTERNAL".into(),
            partition: Some(("orders".into(), 3)),
            times: Times([0, 0, delay_ms * 1_000_000, 0, 0, 0]),
            delay: Duration::from_millis(delay_ms),
            cause,
        }
    }

    fn unknown(count: u64) -> Counts {
        std::array::from_fn(|index| if index == Cause::Unknown.index() { count } else { 0 })
    }

    #[test]
    fn history_is_bounded_while_every_request_is_slow_and_the_clock_steps() {
        let mut day = Day::default();
        let minutes = (0..1500).chain(100..110).chain([-900, 4000]);
        for (step, minute) in (0..).zip(minutes) {
            let now_ms = minute * MINUTE_MS;
            let count = if step % 100 == 0 { 200 } else { 11 };
            let requests = (1..=count).map(|it| request(step * 200 + it, now_ms, 100 + it, Cause::Unknown));
            day.add(now_ms, 0, unknown((step + 1) * 200), requests.map(Arc::new).collect());
            if step == 1499 {
                let all = day.slow(0, now_ms);
                assert_eq!((day.minutes.len(), all.counts), (MINUTES_COUNT_MAX, unknown(1439 * 200)));
                assert_eq!(all.worst.len(), 1425 * REQUESTS_COUNT_MAX + 15 * 11);
            }
            assert!(day.minutes.len() <= MINUTES_COUNT_MAX);
            assert_eq!(day.minutes[&minute].worst.len().min(11), 11);
            assert!(day.minutes[&minute].worst.len() <= RECENT_REQUESTS_COUNT_MAX);
        }
        assert_eq!(day.minutes.len(), 1);
    }

    #[test]
    fn a_minute_keeps_the_worst_request_of_each_api_topic_and_client() {
        let least = |number| request(number, 0, 100, Cause::Unknown);
        let others = [
            SlowRequest { api: ApiKey::Fetch, ..least(1) },
            SlowRequest { partition: Some(("other".into(), 0)), ..least(2) },
            SlowRequest { client_id: "other".into(), ..least(3) },
        ];
        let many = (4..200).map(|number| request(number, 0, 1000 + number, Cause::Unknown));
        let mut slow = Slow { worst: many.chain(others).map(Arc::new).collect(), ..Slow::default() };
        slow.truncate(5);
        assert_eq!(Vec::from_iter(slow.worst.iter().map(|it| it.number)), [199, 1, 2, 3, 198]);
    }

    #[test]
    fn produces_are_summed_over_the_shards_for_a_period_and_a_reading_counts_once() {
        let mut day = Day::default();
        let produces = |count, late_count| Produces { budget_ms: 10, count, late_count };
        let readings =
            [(0, 0, 50, 9), (5, 0, 50, 9), (5, 0, 80, 10), (5, 0, 70, 9), (5, 0, 80, 10), (6, 1, 7, 2)];
        for (minute, shard, count, late_count) in readings {
            day.add_produces(minute * MINUTE_MS, shard, produces(count, late_count));
            day.add(minute * MINUTE_MS, shard, unknown(0), Vec::new());
        }
        assert_eq!(day.slow(0, i64::MAX).produces, Some(produces(87, 12)));
        assert_eq!(day.slow(MINUTE_MS, i64::MAX).produces, Some(produces(37, 3)));
    }

    #[test]
    fn a_day_of_samples_is_kept_in_ascending_order() {
        let mut day = Day::default();
        let add = |day: &mut Day, time| day.add_sample(Point { time, ..Point::default() });
        (0..1450).for_each(|time_ms| add(&mut day, time_ms));
        assert_eq!((day.samples.len(), day.samples[0].time), (MINUTES_COUNT_MAX, 10));
        add(&mut day, 12);
        assert_eq!(day.samples.iter().map(|it| it.time).collect::<Vec<_>>(), [10, 11, 12]);
    }

    #[test]
    fn a_minute_keeps_its_worst_requests_and_one_of_each_cause_and_counts_a_reading_once() {
        let mut day = Day::default();
        let many = (1..=30).map(|number| request(number, 0, 1000 + number, Cause::Unknown));
        let requests: Vec<_> = many.chain([request(31, 0, 100, Cause::Client)]).map(Arc::new).collect();
        day.add(0, 0, unknown(30), requests.clone());
        day.add(60 * MINUTE_MS, 0, unknown(30), requests);
        let slow = day.slow(MINUTE_MS - 1, MINUTE_MS);
        let numbers: Vec<u64> = slow.worst.iter().map(|it| it.number).collect();
        assert_eq!((numbers, slow.counts), (vec![30, 29, 28, 27, 26, 25, 24, 23, 22, 31], unknown(30)));
        assert!(
            day.slow(MINUTE_MS, i64::MAX).worst.is_empty() && day.slow(i64::MAX, i64::MIN).worst.is_empty()
        );
    }
}
