//! Finds the bursts and the rate of some topics in the growth of their end offsets from poll to poll.

use std::ops::Range;

/// Bursts that take more of the time than this, or have less of the records, are a steady rate.
const TIME_SHARE_MAX: f64 = 0.6;
const RECORDS_SHARE_MIN: f64 = 0.1;
/// Fewer records at a time are a slow rate.
const RECORDS_MIN: f64 = 3.0;

/// `counts[i]` offsets were added between `times[i]` and `times[i + 1]`, in seconds since the first poll.
#[derive(Clone, Copy)]
pub struct Timeline<'a> {
    pub times: &'a [f64],
    pub counts: &'a [f64],
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Burst {
    pub period_s: f64,
    /// When the first one began.
    pub start_s: f64,
    pub length_s: f64,
    /// The share of the records that came on top of the steady rate.
    pub share: f64,
    /// If not, the period is only the time watched, divided by the bursts in it.
    pub is_periodic: bool,
}

impl Timeline<'_> {
    /// Offsets a second. Periodic bursts are counted over whole periods, since a minute has two or three
    /// bursts that come every 25 s, and neither gives their rate.
    pub fn rate(self) -> f64 {
        let polls = self.whole_periods(&self.peaks()).unwrap_or(self.all());
        self.count(&polls) / self.seconds(&polls)
    }

    pub fn burst(self) -> Option<Burst> {
        let peaks = self.peaks();
        let peaks_count = peaks.len() as f64;
        let records: f64 = peaks.iter().map(|peak| self.count(peak)).sum();
        let seconds: f64 = peaks.iter().map(|peak| self.seconds(peak)).sum();
        let all = self.all();
        if peaks.is_empty() || seconds > TIME_SHARE_MAX * self.seconds(&all) {
            return None;
        }
        let steady_rate = (self.count(&all) - records) / (self.seconds(&all) - seconds);
        let share = 1.0 - steady_rate / self.rate();
        let periods = self.whole_periods(&peaks);
        let (polls, count) = match &periods {
            Some(polls) => (polls, peaks.iter().filter(|peak| polls.contains(&peak.start)).count() as f64),
            None => (&all, peaks_count),
        };
        // On average, the polls that overlap a burst last one interval longer than it does.
        let interval_s = self.interval_s();
        (share >= RECORDS_SHARE_MIN && records >= RECORDS_MIN * peaks_count).then(|| Burst {
            period_s: self.seconds(polls) / count,
            start_s: self.times[periods.as_ref().unwrap_or(&peaks[0]).start],
            length_s: (seconds / peaks_count - interval_s).max(interval_s / 10.0),
            share,
            is_periodic: periods.is_some(),
        })
    }

    /// The median time between two polls.
    pub fn interval_s(self) -> f64 {
        quantile(self.times.array_windows().map(|[from, to]| to - from).collect(), 0.5)
    }

    /// The runs of polls with far more offsets than the quiet ones have, even by chance.
    fn peaks(self) -> Vec<Range<usize>> {
        let seconds = |poll: usize| self.times[poll + 1] - self.times[poll];
        let quiet_rate = quantile(self.all().map(|poll| self.counts[poll] / seconds(poll)).collect(), 0.25);
        // Beside large bursts, small ones are part of the steady rate.
        let floor = self.counts.iter().copied().fold(0.0, f64::max) / 10.0;
        let mut peaks: Vec<Range<usize>> = Vec::new();
        for poll in self.all() {
            let quiet = quiet_rate * seconds(poll);
            if self.counts[poll] > floor.max(2.0 * quiet + 3.0 * quiet.sqrt()) {
                match peaks.last_mut() {
                    Some(peak) if peak.end == poll => peak.end += 1,
                    _ => peaks.push(poll..poll + 1),
                }
            }
        }
        peaks
    }

    /// The polls from the start of one peak to the start of the last, if alike peaks recur evenly throughout.
    fn whole_periods(self, peaks: &[Range<usize>]) -> Option<Range<usize>> {
        // A peak in the first poll may have begun earlier.
        let seen_starting = &peaks[usize::from(peaks.first()?.start == 0)..];
        let [first, .., last] = seen_starting else { return None };
        let polls = first.start..last.start;
        let periods_count = (seen_starting.len() - 1) as f64;
        let period_s = self.seconds(&polls) / periods_count;
        let records = self.count(&polls) / periods_count;
        let slack_s = period_s / 4.0 + self.interval_s();
        let is_alike = |period: Range<usize>| {
            (self.seconds(&period) - period_s).abs() <= slack_s
                && (self.count(&period) / records - 1.0).abs() < 0.5
        };
        let fits = |edge: Range<usize>| {
            self.seconds(&edge) <= period_s + slack_s && self.count(&edge) < 1.5 * records
        };
        let is_periodic = seen_starting.array_windows().all(|[one, next]| is_alike(one.start..next.start))
            && fits(0..polls.start)
            && fits(polls.end..self.counts.len());
        // Each end is known to one interval.
        (is_periodic && self.seconds(&polls) >= 15.0 * self.interval_s()).then_some(polls)
    }

    fn all(self) -> Range<usize> {
        0..self.counts.len()
    }

    fn count(self, polls: &Range<usize>) -> f64 {
        self.counts[polls.clone()].iter().sum()
    }

    fn seconds(self, polls: &Range<usize>) -> f64 {
        self.times[polls.end] - self.times[polls.start]
    }
}

fn quantile(mut values: Vec<f64>, quantile: f64) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get((values.len() as f64 * quantile) as usize).copied().unwrap_or(0.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A minute of polls, ten a second, with the offsets of each.
    fn watch(count: impl FnMut(u32) -> u32) -> (f64, Option<Burst>) {
        let times: Vec<f64> = (0..=600).map(|poll| f64::from(poll) / 10.0).collect();
        let counts: Vec<f64> = (0..600).map(count).map(f64::from).collect();
        let timeline = Timeline { times: &times, counts: &counts };
        (timeline.rate(), timeline.burst())
    }

    #[test]
    fn periodic_bursts_have_their_rate_wherever_the_watch_begins() {
        for shift in [0, 5, 100, 240] {
            let (rate, burst) = watch(|poll| if (poll + shift) % 250 < 11 { 1010 } else { 10 });
            let burst = burst.unwrap();
            assert!(
                (rate - 540.0).abs() < 1.0 && (burst.share - 0.815).abs() < 0.01,
                "{shift}: {rate} {burst:?}"
            );
            assert!(burst.is_periodic && burst.period_s.round() == 25.0, "{burst:?}");
            assert!((0.7..1.2).contains(&burst.length_s), "{burst:?}");
        }
    }

    #[test]
    fn steady_random_and_slow_traffic_has_no_bursts() {
        let mut rng = protocol::Rng::new(5);
        for mean in [1, 3, 50] {
            assert_eq!(watch(|_| (0..mean * 10).filter(|_| rng.one_in(10)).count() as u32).1, None, "{mean}");
        }
        assert_eq!(watch(|poll| 2 + poll % 2), (25.0, None));
        let (rate, burst) = watch(|poll| u32::from(poll % 250 == 30));
        assert!((rate - 0.04).abs() < 1e-6 && burst.is_none(), "{rate}");
    }

    #[test]
    fn bursts_that_do_not_recur_evenly_are_not_extrapolated() {
        for polls in [&[100, 120][..], &[300], &[50, 100, 500]] {
            let (rate, burst) = watch(|poll| if polls.contains(&poll) { 600 } else { 0 });
            let burst = burst.unwrap();
            assert_eq!((rate, burst.period_s), (10.0 * polls.len() as f64, 60.0 / polls.len() as f64));
            assert!(!burst.is_periodic);
        }
    }
}
