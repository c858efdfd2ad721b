//! When each record of a run is due.
//!
//! Invariant: at a fixed rate, that depends on the record's kind and number alone, and never decreases with
//! the number.

use crate::workload::{Burst, Workload};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

#[derive(Clone, Copy, Debug)]
pub struct Schedule {
    pub start_us: u64,
    /// Over all kinds. 0: every record is due as soon as a producer can take it.
    pub rate: u64,
}

/// The schedule of one kind, whose records are numbered over all its producers.
#[derive(Clone, Copy, Debug)]
pub struct KindSchedule {
    start_us: u64,
    /// `None` at the maximum rate.
    rate: Option<f64>,
    /// A part of the time between two records, so that kinds with the same rate do not send in unison.
    phase: f64,
    burst: Option<Burst>,
}

/// Keeps the kinds in proportion at the maximum rate, where no clock does.
pub struct Proportion {
    /// By kind: its share of the records, and how many it has sent.
    kinds: Vec<(f64, AtomicU64)>,
}

/// A kind may be ahead of the slowest by this many of the workload's records, and by this factor. Without
/// that, producers would wait for each other at every record.
const LEAD_RECORDS: f64 = 1000.0;
const LEAD_FACTOR: f64 = 1.02;

impl Schedule {
    pub fn of_kind(self, workload: &Workload, kind: usize) -> KindSchedule {
        KindSchedule {
            start_us: self.start_us,
            rate: (self.rate > 0).then(|| workload.rate_of(kind)),
            phase: kind as f64 / workload.kinds.len() as f64,
            burst: workload.kinds[kind].burst,
        }
    }

    /// How many records are due before `end_us`.
    pub fn count_before(self, workload: &Workload, end_us: u64) -> u64 {
        (0..workload.kinds.len()).map(|kind| self.of_kind(workload, kind).count_before(end_us)).sum()
    }

    /// The rate and the mean number of subscriptions of the records that are due in the `seconds` after the
    /// warm-up. They differ from the workload's where that time cuts a period of bursts.
    pub fn measured_means(self, workload: &Workload, seconds: f64) -> (f64, f64) {
        let start_us = self.start_us + workload.warmup_s * 1_000_000;
        let end_us = start_us + (seconds * 1e6) as u64;
        let mut due = 0.0;
        let mut deliveries = 0.0;
        for (index, kind) in workload.kinds.iter().enumerate() {
            let schedule = self.of_kind(workload, index);
            let count = (schedule.count_before(end_us) - schedule.count_before(start_us)) as f64;
            due += count;
            deliveries += count * kind.subscriptions_per_topic as f64;
        }
        if due > 0.0 { (due / seconds, deliveries / due) } else { (0.0, workload.subscriptions_mean()) }
    }
}

impl KindSchedule {
    /// `None` at the maximum rate, and `u64::MAX` in a kind without traffic.
    pub fn due_us(self, number: u64) -> Option<u64> {
        let rate = self.rate?;
        if rate == 0.0 {
            return Some(u64::MAX);
        }
        let even_us = (number as f64 + self.phase) * 1e6 / rate;
        let after_us = self.burst.map_or(even_us, |burst| gather(burst, even_us));
        Some(self.start_us.saturating_add(after_us as u64))
    }

    /// Searches `due_us`, so that no rounding can make the two disagree.
    fn count_before(self, end_us: u64) -> u64 {
        let mut range = 0..1 << 62;
        while !range.is_empty() {
            let middle = u64::midpoint(range.start, range.end);
            if self.due_us(middle).is_some_and(|due_us| due_us < end_us) {
                range.start = middle + 1;
            } else {
                range.end = middle;
            }
        }
        range.start
    }
}

/// Moves a record from its time at an even rate to its time with bursts, within the same period.
fn gather(burst: Burst, even_us: f64) -> f64 {
    let period_us = burst.period_s * 1e6;
    let period = (even_us / period_us).floor();
    // Times are in periods from here on.
    let even = even_us / period_us - period;
    let start = burst.start_s / burst.period_s;
    let length = burst.length_s / burst.period_s;
    let steady = 1.0 - burst.share;
    let before = steady * start;
    let within = steady * length + burst.share;
    let time = if even < before {
        even / steady
    } else if even < before + within {
        start + (even - before) / within * length
    } else {
        (start + length + (even - before - within) / steady).min(1.0)
    };
    (period + time) * period_us
}

impl Proportion {
    pub fn new(workload: &Workload) -> Self {
        Self { kinds: (0..workload.kinds.len()).map(|kind| (workload.share_of(kind), 0.into())).collect() }
    }

    /// Counts one record of this kind, unless the kind must wait for another. The slowest never waits.
    pub fn try_take(&self, kind: usize) -> bool {
        if self.kinds.len() == 1 {
            return true;
        }
        let progress = self.kinds.iter().map(|(share, sent)| (sent.load(Relaxed) + 1) as f64 / share);
        let slowest = progress.fold(f64::INFINITY, f64::min);
        let (share, sent) = &self.kinds[kind];
        let may_send = (sent.load(Relaxed) as f64) < share * (slowest * LEAD_FACTOR + LEAD_RECORDS);
        sent.fetch_add(may_send.into(), Relaxed);
        may_send
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::tests::shop;

    #[test]
    fn count_before_returns_the_number_of_records_due_before_a_time() {
        let smoke = Workload::load("smoke", &[]).unwrap();
        for (rate, end_us, count) in
            [(3, 1_000_500, 3), (7, 2_345_678, 17), (3_000_000, 501, 3), (1000, 0, 0)]
        {
            let workload = Workload { rate, ..smoke.clone() };
            let schedule = Schedule { start_us: 500, rate };
            let first_not_due =
                (0..).find(|number| schedule.of_kind(&workload, 0).due_us(*number) >= Some(end_us));
            assert_eq!((schedule.count_before(&workload, end_us), first_not_due), (count, Some(count)));
        }
        let schedule = Schedule { start_us: 0, rate: 0 };
        assert_eq!((schedule.of_kind(&smoke, 0).due_us(5), schedule.count_before(&smoke, 99)), (None, 0));
    }

    #[test]
    fn a_burst_has_its_share_of_each_period_and_keeps_the_mean_rate() {
        for (start_s, share, within) in [(0.0, 0.75, 125), (1.5, 0.75, 125), (3.5, 1.0, 160), (1.0, 0.0, 20)]
        {
            let burst = Some(Burst { period_s: 4.0, start_s, length_s: 0.5, share });
            let schedule = KindSchedule { start_us: 0, rate: Some(40.0), phase: 0.5, burst };
            let before = |seconds: f64| schedule.count_before((seconds * 1e6) as u64);
            assert_eq!(before(8.5 + start_s) - before(8.0 + start_s), within);
            assert_eq!(before(400.0), 16_000);
            assert!((0..2000).map(|number| schedule.due_us(number)).is_sorted());
        }
    }

    #[test]
    fn a_run_between_two_bursts_has_fewer_records_due_than_its_mean_rate() {
        let workload = Workload { warmup_s: 1, ..shop(&[]) };
        let (rate, subscriptions) = Schedule { start_us: 7, rate: 50 }.measured_means(&workload, 2.0);
        assert!(
            (19.0..21.0).contains(&rate) && (1.0..1.1).contains(&subscriptions),
            "{rate} {subscriptions}"
        );
    }

    #[test]
    fn kinds_stay_in_proportion_at_the_maximum_rate() {
        let proportion = Proportion::new(&shop(&[("producerRate", "0")]));
        let mut sent = [0; 3];
        for kind in (0..300_000).map(|turn| turn % 3) {
            sent[kind] += u32::from(proportion.try_take(kind));
        }
        assert!(sent[0] == 100_000 && (24_375..25_200).contains(&sent[1]), "{sent:?}");
        assert!((625..650).contains(&sent[2]), "{sent:?}");
    }
}
