//! Chooses the next step of a capacity search. It is a pure function of the outcomes so far, so a search can
//! be continued, and can start from the steps of another budget.
//!
//! Short steps double the rate until one misses, and then bisect. A long step confirms the result. If that
//! misses, short steps have misled, and long ones search downwards.
//!
//! Invariants:
//! - the capacity is a rate that a long step has kept;
//! - the next higher rate has missed twice, so one pause of a host does not decide. The second attempt comes
//!   only when the search has closed in, which saves repeats and gives a disturbance time to pass;
//! - it has also missed after that long step, so a disturbance that has passed by then does not decide.

/// Neighbouring rates are 9 % apart.
const RUNGS_PER_DOUBLING: usize = 8;
const MISSES_MIN: usize = 2;

/// The rates that a search may try, in ascending order.
#[derive(Debug)]
pub struct Ladder {
    rates: Vec<u64>,
    start: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outcome {
    pub rate: u64,
    pub is_long: bool,
    pub verdict: Verdict,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Kept,
    /// `is_near`: by less than a factor of two in latency.
    Missed {
        by: Culprit,
        is_near: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Culprit {
    Cluster,
    Generator,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    Step {
        rate: u64,
        is_long: bool,
    },
    /// The lowest rate that cannot be kept.
    Limit {
        rate: u64,
        by: Culprit,
    },
    /// The highest rate of the ladder is confirmed.
    Top,
}

impl Ladder {
    /// `1 <= min <= max`. The rates between them have three significant digits, except for `start`.
    pub fn new(min: u64, start: u64, max: u64) -> Self {
        let start = start.clamp(min, max);
        let rungs_max = 32 * RUNGS_PER_DOUBLING as i32;
        let rate = |rung: i32| round(start as f64 * (f64::from(rung) / RUNGS_PER_DOUBLING as f64).exp2());
        let mut rates: Vec<u64> = (-rungs_max..=rungs_max).filter(|rung| *rung != 0).map(rate).collect();
        rates.retain(|rate| (min..=max).contains(rate));
        rates.extend([min, start, max]);
        rates.sort_unstable();
        rates.dedup();
        Self { start: rates.partition_point(|rate| *rate < start), rates }
    }

    pub fn start_rate(&self) -> u64 {
        self.rates[self.start]
    }

    pub fn next(&self, outcomes: &[Outcome]) -> Next {
        let top = self.rates.len() - 1;
        let step = |rung: usize, is_long| Next::Step { rate: self.rates[rung], is_long };
        // The outcome of an earlier search may lie between two rungs, or beyond the ladder.
        let rung_below = |rate: u64| self.rates.partition_point(|rung| *rung <= rate).checked_sub(1);
        let confirmed = confirmed(outcomes).and_then(rung_below);
        let mut misses = standing_misses(outcomes);
        misses.retain(|miss| miss.rate <= self.rates[top]);
        let Some(lowest) = misses.iter().map(|miss| miss.rate).min() else {
            return match highest_kept(outcomes.iter()).and_then(rung_below) {
                None => step(self.start, false),
                Some(floor) if floor < top => step((floor + RUNGS_PER_DOUBLING).min(top), false),
                Some(_) if confirmed == Some(top) => Next::Top,
                Some(_) => step(top, true),
            };
        };
        let ceiling = self.rates.partition_point(|rate| *rate < lowest);
        let at_ceiling = || misses.iter().filter(|miss| miss.rate <= self.rates[ceiling]);
        let is_long = at_ceiling().any(|miss| miss.is_long);
        let trusted = outcomes.iter().filter(|one| one.rate < lowest && (one.is_long || !is_long));
        let floor = highest_kept(trusted).and_then(rung_below);

        if floor.map_or(0, |floor| floor + 1) < ceiling {
            let is_near =
                at_ceiling().all(|miss| matches!(miss.verdict, Verdict::Missed { is_near: true, .. }));
            let first_drop = match (is_long, is_near) {
                (true, true) => 1,
                (true, false) => RUNGS_PER_DOUBLING / 2,
                (false, _) => RUNGS_PER_DOUBLING,
            };
            // Each further miss doubles the drop, up to a factor of four in rate.
            let count = misses.iter().filter(|miss| miss.is_long == is_long).count();
            let drop = (first_drop << count.saturating_sub(1).min(4)).min(2 * RUNGS_PER_DOUBLING);
            let middle = floor.map_or(0, |floor| floor.midpoint(ceiling));
            return step(ceiling.saturating_sub(drop).max(middle), is_long);
        }
        let culprit = [Culprit::Cluster, Culprit::Generator].into_iter().find(|culprit| {
            let blamed = at_ceiling()
                .filter(|miss| matches!(miss.verdict, Verdict::Missed { by, .. } if by == *culprit));
            blamed.count() >= MISSES_MIN
        });
        let mut since_confirmation =
            outcomes.iter().rev().take_while(|one| !(one.is_long && one.verdict == Verdict::Kept));
        let is_recent = since_confirmation.any(|one| misses.contains(one) && one.rate <= self.rates[ceiling]);
        match (culprit, floor) {
            (None, _) => step(ceiling, is_long),
            (Some(_), Some(floor)) if confirmed < Some(floor) => step(floor, true),
            (Some(_), _) if !is_recent => step(ceiling, is_long),
            (Some(by), _) => Next::Limit { rate: self.rates[ceiling], by },
        }
    }
}

/// The highest rate that a long step has kept.
pub fn confirmed(outcomes: &[Outcome]) -> Option<u64> {
    highest_kept(outcomes.iter().filter(|one| one.is_long))
}

/// The misses that no step has refuted, by keeping at least their rate for at least as long.
pub fn standing_misses(outcomes: &[Outcome]) -> Vec<Outcome> {
    let long = confirmed(outcomes);
    let any = highest_kept(outcomes.iter());
    let stands = |one: &&Outcome| Some(one.rate) > if one.is_long { long } else { any };
    outcomes.iter().filter(|one| one.verdict != Verdict::Kept).filter(stands).copied().collect()
}

fn highest_kept<'a>(outcomes: impl Iterator<Item = &'a Outcome>) -> Option<u64> {
    outcomes.filter(|one| one.verdict == Verdict::Kept).map(|one| one.rate).max()
}

/// Rounds to a whole number with three significant digits.
fn round(rate: f64) -> u64 {
    let unit = 10u64.pow((rate as u64).max(1).ilog10().saturating_sub(2));
    (rate / unit as f64).round() as u64 * unit
}

#[cfg(test)]
mod tests {
    use super::*;

    const FAR: Verdict = Verdict::Missed { by: Culprit::Cluster, is_near: false };
    const NEAR: Verdict = Verdict::Missed { by: Culprit::Cluster, is_near: true };
    const GENERATOR: Verdict = Verdict::Missed { by: Culprit::Generator, is_near: false };

    struct Searched {
        outcomes: Vec<Outcome>,
        end: Next,
    }

    impl Searched {
        fn long_count(&self) -> usize {
            self.outcomes.iter().filter(|one| one.is_long).count()
        }

        #[track_caller]
        fn assert_found(&self, limit: u64, culprit: Culprit) {
            let capacity = confirmed(&self.outcomes).unwrap();
            let Next::Limit { rate, by } = self.end else { panic!("{:?}", self.end) };
            assert!(capacity <= limit && limit < rate, "{limit}: {:?}", self.outcomes);
            assert!(rate * 10 <= capacity * 11, "{capacity} and {rate}");
            assert_eq!(by, culprit);
        }
    }

    /// `cluster` gets the number of the step, its rate and whether it is long.
    fn search_from(
        mut outcomes: Vec<Outcome>,
        mut cluster: impl FnMut(usize, u64, bool) -> Verdict,
    ) -> Searched {
        let ladder = Ladder::new(170, 1000, 1_000_000);
        loop {
            assert!(outcomes.len() < 500, "{outcomes:?}");
            match ladder.next(&outcomes) {
                Next::Step { rate, is_long } => {
                    outcomes.push(Outcome { rate, is_long, verdict: cluster(outcomes.len(), rate, is_long) });
                }
                end => return Searched { outcomes, end },
            }
        }
    }

    fn search(cluster: impl FnMut(usize, u64, bool) -> Verdict) -> Searched {
        search_from(Vec::new(), cluster)
    }

    fn up_to(limit: u64, rate: u64, miss: Verdict) -> Verdict {
        if rate <= limit { Verdict::Kept } else { miss }
    }

    fn limits() -> impl Iterator<Item = u64> {
        std::iter::successors(Some(170), |limit| Some(limit * 103 / 100))
            .take_while(|limit| *limit < 1_000_000)
    }

    #[test]
    fn a_hard_limit_is_found_within_ten_percent_with_one_long_step() {
        for limit in limits() {
            let searched = search(|_, rate, _| up_to(limit, rate, FAR));
            searched.assert_found(limit, Culprit::Cluster);
            assert_eq!(searched.long_count(), 1);
            assert!(searched.outcomes.len() <= 10 + (limit / 1000).max(1).ilog2() as usize, "{limit}");
        }
    }

    #[test]
    fn a_limit_that_shows_only_in_a_long_run_is_found() {
        for limit in limits() {
            for (percent, miss, long_count_max) in
                [(108, NEAR, 3), (140, FAR, 5), (200, FAR, 7), (900, NEAR, 12)]
            {
                let short_limit = limit * percent / 100;
                let searched =
                    search(|_, rate, is_long| up_to(if is_long { limit } else { short_limit }, rate, miss));
                searched.assert_found(limit, Culprit::Cluster);
                // The ends of the ladder may be an additional rung.
                let slack = if (200..500_000).contains(&limit) { 0 } else { 2 };
                assert!(searched.long_count() <= long_count_max + slack, "{limit} {:?}", searched.outcomes);
            }
        }
    }

    #[test]
    fn one_pause_of_a_host_in_any_step_does_not_change_the_result() {
        for (limit, short_limit) in [(180, 180), (7000, 7000), (7000, 15_000)] {
            let cluster = |rate, is_long| up_to(if is_long { limit } else { short_limit }, rate, FAR);
            let calm = search(|_, rate, is_long| cluster(rate, is_long));
            for (paused, pause) in (0..calm.outcomes.len()).flat_map(|at| [(at, FAR), (at, GENERATOR)]) {
                let searched =
                    search(|at, rate, is_long| if at == paused { pause } else { cluster(rate, is_long) });
                assert_eq!(
                    (confirmed(&searched.outcomes), searched.end),
                    (confirmed(&calm.outcomes), calm.end)
                );
            }
        }
    }

    #[test]
    fn a_disturbance_that_passes_before_the_confirmation_does_not_decide() {
        let mut is_disturbed = true;
        let searched = search(|_, rate, is_long| {
            is_disturbed &= !is_long;
            up_to(if is_disturbed { 3000 } else { 7000 }, rate, FAR)
        });
        searched.assert_found(7000, Culprit::Cluster);
    }

    #[test]
    fn a_generator_that_is_the_limit_is_named() {
        search(|_, rate, _| up_to(50_000, rate, GENERATOR)).assert_found(50_000, Culprit::Generator);
        // A generator that fails only far above the cluster's limit is not the limit.
        search(|_, rate, _| if rate > 60_000 { GENERATOR } else { up_to(40_000, rate, FAR) })
            .assert_found(40_000, Culprit::Cluster);
    }

    #[test]
    fn no_rate_is_confirmed_if_the_lowest_misses_twice() {
        let searched = search(|_, _, _| FAR);
        let rates: Vec<u64> = searched.outcomes.iter().map(|one| one.rate).collect();
        assert_eq!(rates, [1000, 500, 170, 170]);
        assert_eq!(searched.end, Next::Limit { rate: 170, by: Culprit::Cluster });

        let only_short = search(|_, rate, is_long| up_to(if is_long { 0 } else { 4000 }, rate, FAR));
        assert_eq!((confirmed(&only_short.outcomes), only_short.end), (None, searched.end));
    }

    #[test]
    fn the_highest_rate_is_confirmed_if_no_step_misses() {
        let searched = search(|_, _, _| Verdict::Kept);
        assert_eq!((confirmed(&searched.outcomes), searched.end), (Some(1_000_000), Next::Top));
        assert_eq!(Ladder::new(5, 1000, 5).next(&[]), Next::Step { rate: 5, is_long: false });
    }

    #[test]
    fn a_search_ends_on_a_cluster_with_random_outcomes_and_after_steps_at_any_rate() {
        for seed in 0..300 {
            let mut rng = protocol::Rng::new(seed);
            let verdicts = [Verdict::Kept, Verdict::Kept, FAR, NEAR, GENERATOR];
            let earlier = (0..seed % 4).map(|_| Outcome {
                rate: 1 + rng.below(1 << (4 + seed % 18)),
                is_long: rng.below(2) == 0,
                verdict: verdicts[rng.below(5) as usize],
            });
            let searched = search_from(earlier.collect(), |_, _, _| verdicts[rng.below(5) as usize]);
            if let Next::Limit { rate, .. } = searched.end {
                assert!(confirmed(&searched.outcomes) < Some(rate), "{seed}");
            }
        }
    }
}
