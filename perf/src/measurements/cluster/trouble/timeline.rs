//! The writes of one round, and the figures that follow from them.
//!
//! Times are seconds since the first write was due. A write belongs to the interval in which it was due.

use std::ops::Range;

use crate::measurements::cluster::replicated::PARTITIONS;
use crate::rig::results::sorted;

#[derive(Default)]
pub struct Timeline {
    /// In the order of their completion.
    pub writes: Vec<Write>,
}

pub struct Write {
    /// Determines the due time and the partition.
    pub index: usize,
    pub ms: f64,
    pub has_failed: bool,
}

/// Writes a second.
pub const RATE: f64 = 1000.0;
/// The resolution of the plot.
pub const STEP_SECONDS: f64 = 0.1;
/// The shortest interval whose p99 shows that the latency has settled.
const SETTLED_SECONDS_MIN: f64 = 3.0;

impl Write {
    fn due(&self) -> f64 {
        self.index as f64 / RATE
    }
}

impl Timeline {
    /// NaN for an interval without writes.
    pub fn quantile_ms(&self, interval: Range<f64>, quantile: f64) -> f64 {
        let writes = self.writes.iter().filter(|write| interval.contains(&write.due()));
        let all = sorted(writes.map(|write| write.ms).collect());
        let rank = (all.len() as f64 * quantile).ceil() as usize;
        all.get(rank.saturating_sub(1)).copied().unwrap_or(f64::NAN)
    }

    /// Whether every partition has acknowledged a write that was due after `time`.
    pub fn has_passed(&self, time: f64) -> bool {
        (0..PARTITIONS).all(|it| self.acknowledged(it).next_back().is_some_and(|write| write.due() > time))
    }

    /// The longest time in `interval` for which a partition acknowledged nothing.
    pub fn outage_ms(&self, interval: Range<f64>) -> f64 {
        let longest = |partition| {
            let times = self.acknowledged(partition).map(|write| write.due() + write.ms / 1e3);
            let times = times.filter(|time| interval.contains(time)).chain([interval.start, interval.end]);
            sorted(times.collect()).windows(2).map(|pair| pair[1] - pair[0]).fold(0.0, f64::max)
        };
        1e3 * (0..PARTITIONS).map(longest).fold(0.0, f64::max)
    }

    /// The time after which the p99 of the whole rest of `interval` is at most `p99_ms_max`.
    pub fn settled_ms(&self, interval: Range<f64>, p99_ms_max: f64) -> Option<f64> {
        let mut starts = steps(interval.start..interval.end - SETTLED_SECONDS_MIN);
        let start = starts.find(|start| self.quantile_ms(*start..interval.end, 0.99) <= p99_ms_max)?;
        Some(1e3 * (start - interval.start))
    }

    /// The longest write of each step from `start` on, rounded up to 0.1 ms.
    pub fn series(&self, start: f64) -> Vec<f64> {
        let mut series = Vec::new();
        for write in self.writes.iter().filter(|write| write.due() >= start) {
            let step = ((write.due() - start) / STEP_SECONDS) as usize;
            series.resize(series.len().max(step + 1), 0.0_f64);
            series[step] = series[step].max((write.ms * 10.0).ceil() / 10.0);
        }
        series
    }

    fn acknowledged(&self, partition: i32) -> impl DoubleEndedIterator<Item = &Write> {
        self.writes.iter().filter(move |it| !it.has_failed && it.index as i32 % PARTITIONS == partition)
    }
}

fn steps(interval: Range<f64>) -> impl Iterator<Item = f64> {
    let Range { start, end } = interval;
    (0..).map(move |step| start + f64::from(step) * STEP_SECONDS).take_while(move |time| *time < end)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ten seconds of writes that take 1 ms, except that partition 0 stalls over the indexes in `stall`.
    fn stalled(stall: Range<usize>) -> Timeline {
        let write = |index: usize| {
            let is_stalled = index.is_multiple_of(6) && stall.contains(&index);
            Write { index, ms: if is_stalled { (stall.end - index) as f64 } else { 1.0 }, has_failed: false }
        };
        Timeline { writes: (0..10_000).map(write).collect() }
    }

    #[test]
    fn stall_of_one_partition_shows_in_every_figure() {
        let timeline = stalled(3000..5000);
        assert_eq!([0.0..3.0, 3.0..10.0].map(|it| timeline.quantile_ms(it, 1.0)), [1.0, 2000.0]);
        assert_eq!(timeline.outage_ms(3.0..10.0).round(), 2000.0);
        assert_eq!(timeline.settled_ms(3.0..10.0, 2.0).map(f64::round), Some(1700.0));
        assert_eq!(timeline.series(2.85)[..2], [1.0, 2000.0]);
    }

    #[test]
    fn stall_that_outlasts_the_fault_never_settles() {
        let timeline = stalled(3000..10_000);
        assert_eq!(timeline.settled_ms(3.0..9.0, 2.0), None);
        assert_eq!(timeline.outage_ms(3.0..9.0), 6000.0);
    }

    #[test]
    fn failed_writes_are_no_progress() {
        let mut timeline = stalled(0..0);
        timeline.writes[6000..].iter_mut().step_by(6).for_each(|write| write.has_failed = true);
        assert!(timeline.has_passed(5.9) && !timeline.has_passed(6.0));
    }
}
