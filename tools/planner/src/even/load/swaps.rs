//! Relieves a broker with the help of one other: it gives a unit, and takes a colder one or none.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::{Levels, Peak};
use crate::even::{Step, Unit};

/// The units that the other broker can give back, by the moves that each adds, plus one. An entry has a
/// topic, an amount and a partition. A unit is also listed without a topic if it can pay for one of another.
type Returns = [BTreeSet<(Option<usize>, u64, usize)>; 3];

const OFFERS_COUNT_MAX: usize = 256;
/// How many of the hottest units are compared before any is traded.
const BATCH_COUNT: usize = 32;
/// The returns that a batch tries on each side of the ideal amounts. In a small cluster, these are all.
const RETURNS_COUNT: usize = 256;
/// The batches without a trade after which two brokers give up.
const FAILURES_COUNT_MAX: usize = 2;
/// For one broker to find another that can help.
const WORK_MAX: u64 = 50_000;

impl Levels<'_, '_, '_> {
    /// Trades with the least loaded broker that can help. Returns whether there was one.
    pub(super) fn swap(&mut self, peak: Peak) -> bool {
        let excess = |node: usize| self.excess(Peak { node, ..peak });
        let mut others = self.spread.members.clone();
        others.retain(|&node| excess(node) < excess(peak.node));
        others.sort_by(|&a, &b| excess(a).total_cmp(&excess(b)));
        let work_end = self.spread.model.work() + WORK_MAX;
        others
            .into_iter()
            .any(|to| self.is_due(peak) && self.spread.model.work() < work_end && self.swap_with(peak, to))
    }

    fn swap_with(&mut self, peak: Peak, to: usize) -> bool {
        let offers = self.offers(peak, to);
        let Some(least_added) = offers.iter().map(|&step| self.units.added_moves(step)).min() else {
            return false;
        };
        let mut returns = self.returns(peak, to, if self.may_add_moves { 1 } else { -least_added });
        let width = (RETURNS_COUNT / offers.len()).max(4);
        let mut has_traded = false;
        let mut failures_count = 0;
        for batch in offers.chunks(BATCH_COUNT) {
            let rank = |&offer: &Step| Some((self.best_trade(peak, offer, &returns, width)?.0, offer));
            let mut ranked: Vec<(f64, Step)> = batch.iter().filter_map(rank).collect();
            failures_count += usize::from(ranked.is_empty());
            if failures_count == FAILURES_COUNT_MAX {
                break;
            }
            ranked.sort_by(|a, b| b.0.total_cmp(&a.0));
            for (ranked_worth, offer) in ranked {
                // A broker that is filled past its share would have to pass units on.
                if !self.is_due(peak) || (has_traded && self.excess(Peak { node: to, ..peak }) >= 0.0) {
                    return has_traded;
                }
                let Some((worth, back)) = self.best_trade(peak, offer, &returns, width) else { continue };
                if worth < ranked_worth / 2.0 {
                    continue;
                }
                if let Some(back) = back {
                    let class = (self.units.added_moves(back) + 1) as usize;
                    for topic in [Some(self.units.topics[back.partition]), None] {
                        returns[class].remove(&(topic, self.amount(peak, back.partition), back.partition));
                    }
                }
                has_traded |= self.take(peak, &Vec::from_iter([offer].into_iter().chain(back)));
            }
        }
        has_traded
    }

    /// The hottest first. A unit that is far larger than the gap can only be traded for its like, so it is
    /// last.
    fn offers(&self, peak: Peak, to: usize) -> Vec<Step> {
        let gap = self.measures[peak.measure].gap(peak.node, to);
        let rank = |step: &Step| {
            let amount = self.amount(peak, step.partition);
            (amount as f64 > 4.0 * gap, Reverse(amount), step.partition)
        };
        let mut offers: Vec<Step> =
            self.steps(peak.node, to).filter(|it| self.amount(peak, it.partition) > 0).collect();
        if offers.len() > OFFERS_COUNT_MAX {
            offers.select_nth_unstable_by_key(OFFERS_COUNT_MAX, rank);
            offers.truncate(OFFERS_COUNT_MAX);
        }
        offers.retain(|&step| self.permits(step));
        offers.sort_unstable_by_key(rank);
        offers
    }

    fn returns(&self, peak: Peak, from: usize, added_moves_max: i8) -> Returns {
        let mut returns = [const { Vec::new() }; 3];
        let steps =
            self.steps(from, peak.node).filter(|&step| self.units.added_moves(step) <= added_moves_max);
        for step @ Step { partition, .. } in steps {
            let topic = self.units.topics[partition];
            let amount = self.amount(peak, partition);
            let class = &mut returns[(self.units.added_moves(step) + 1) as usize];
            class.push((Some(topic), amount, partition));
            class.extend(self.keeps_topic_even(step).then_some((None, amount, partition)));
        }
        returns.map(BTreeSet::from_iter)
    }

    /// Few steps of leaders are permitted, so they are checked at once. Those of replicas are checked when
    /// needed.
    fn steps(&self, from: usize, to: usize) -> impl Iterator<Item = Step> {
        self.spread.model.add_work(self.spread.held[from].len());
        let steps = self.spread.held_by(from, None).map(move |partition| Step { partition, from, to });
        steps.filter(|&step| self.spread.unit != Unit::Leaders || self.permits(step))
    }

    fn keeps_topic_even(&self, step: Step) -> bool {
        let counts = self.spread.counts(Some(self.units.topics[step.partition]));
        counts[step.to] < counts[step.from]
    }

    /// The worth of the best trade of `offer`, and the step back if it has one.
    fn best_trade(
        &self,
        peak: Peak,
        offer: Step,
        returns: &Returns,
        width: usize,
    ) -> Option<(f64, Option<Step>)> {
        let gap = self.measures[peak.measure].gap(offer.from, offer.to);
        let ideal = self.amount(peak, offer.partition).saturating_sub(gap as u64);
        let topic = self.units.topics[offer.partition];
        let topics: &[Option<usize>] =
            if self.keeps_topic_even(offer) { &[Some(topic), None] } else { &[Some(topic)] };
        let classes_count = if self.may_add_moves { 3 } else { (2 - self.units.added_moves(offer)) as usize };
        let mut best = self.worth(peak, &[offer]).map(|worth| (worth, None));
        for class in returns[..classes_count].iter().filter(|class| !class.is_empty()) {
            for &topic in topics {
                let colder = class.range((topic, 0, 0)..(topic, ideal, 0)).rev().take(width);
                let hotter = class.range((topic, ideal, 0)..(topic, u64::MAX, usize::MAX)).take(width);
                self.spread.model.add_work(2);
                for &(.., partition) in colder.chain(hotter) {
                    let back = Step { partition, from: offer.to, to: offer.from };
                    if let Some(worth) = self.worth(peak, &[offer, back])
                        && best.is_none_or(|(best, _)| worth > best)
                        && self.permits(back)
                    {
                        best = Some((worth, Some(back)));
                    }
                }
            }
        }
        best
    }
}
