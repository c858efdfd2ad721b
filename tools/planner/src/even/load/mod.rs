//! Levels bytes and traffic between brokers whose counts are even, by trading hot units for cold ones.
//!
//! It first chooses better among the moves that the stage makes anyway. It adds moves only if a broker is
//! above the margin, and keeps them only if they relieve one. `swaps` does nearly all of the work, and
//! `rings` finds what takes more than two moves.
//!
//! Invariants:
//! - no trade makes the counts less even, per topic or in all, so evening out never undoes one;
//! - each trade lowers the sum of the measures' costs, so no state comes back;
//! - no trade for bytes leaves a disk fuller than the fullest was.

mod rings;
mod swaps;
mod units;

use super::{Spread, Step, Unit};
use crate::cluster::Goals;
use crate::disks;
use crate::measure::{self, Measure};
use crate::placement::{Placement, Slot};
use crate::plan::{Reason, Warning};
use units::Units;

struct Levels<'s, 'm, 'a> {
    spread: &'s mut Spread<'m, 'a>,
    measures: Vec<Measure>,
    units: Units,
    /// Otherwise a trade may not add to the number of moves.
    may_add_moves: bool,
    /// The steps that were taken, each with the slot that undoes it and the goal that it serves.
    taken: Vec<(Step, Slot, Reason)>,
    work_end: u64,
    /// Of the members' disks, before the first trade.
    fill_max: f64,
}

/// A broker to relieve, and the index of the measure in which it is too high.
#[derive(Clone, Copy)]
struct Peak {
    node: usize,
    measure: usize,
}

/// Bounds each of the two passes. What is left then goes to the next stage.
const WORK_PER_UNIT: u64 = 30;
const WORK_MIN: u64 = 2_000_000;
/// Smaller gains are rounding errors.
const GAIN_MIN: f64 = 1e-9;

impl Spread<'_, '_> {
    /// Adds moves only if `may_add_moves`, and then returns the brokers that stay above the margin.
    pub fn level(&mut self, goals: &Goals, may_add_moves: bool) -> Vec<Warning> {
        let Some(margin_percent) = goals.load_margin_percent else { return Vec::new() };
        let kinds: &[Reason] = match self.unit {
            Unit::Leaders => &[Reason::LeaderTraffic],
            _ => &[Reason::Bytes, Reason::Traffic],
        };
        let measure = |&goal: &Reason| {
            Measure::new(goal, self.sums(goal, false), &self.capacities(goal), margin_percent)
        };
        let measures: Vec<Measure> = kinds.iter().map(measure).collect();
        let units = Units::new(self, &measures);
        let fill_max = disks::fill_max(self.members.iter().flat_map(|&node| &self.model.nodes[node].disks));
        let mut levels = Levels {
            spread: self,
            measures,
            units,
            may_add_moves: false,
            taken: Vec::new(),
            work_end: 0,
            fill_max,
        };
        if levels.spread.model.placements.iter().any(Placement::is_changed) {
            levels.run();
        }
        if !may_add_moves {
            return Vec::new();
        }
        // Leaders are levelled along with replicas, which costs no copy.
        let reasons = levels.spread.model.placements.iter().filter_map(|placement| placement.reason);
        let has_begun = reasons
            .chain(goals.unfinished.iter().copied())
            .any(|reason| matches!(reason, Reason::Bytes | Reason::Traffic) || kinds.contains(&reason));
        levels.add_moves(has_begun);
        levels.warnings()
    }

    /// By node, now or at the start of the stage.
    fn sums(&self, goal: Reason, at_start: bool) -> Vec<f64> {
        let mut sums = vec![0.0; self.held.len()];
        if self.shares_by_size(goal) {
            for (sum, node) in sums.iter_mut().zip(&self.model.nodes) {
                *sum = node.disks.iter().map(|disk| disk.dir.other_bytes as f64).sum();
            }
            sums = measure::uneven_other_bytes(sums, &self.capacities(goal));
        }
        for placement in &self.model.placements {
            let (slots, leader) =
                if at_start { (&placement.origin, 0) } else { (&placement.slots, placement.leader) };
            let slots = if self.unit == Unit::Leaders { &slots[leader..=leader] } else { slots };
            slots.iter().for_each(|slot| sums[slot.node] += placement.amount(goal) as f64);
        }
        sums
    }

    /// Bytes are shared by the size of the disks if all are known. Anything else is shared equally.
    fn shares_by_size(&self, goal: Reason) -> bool {
        goal == Reason::Bytes
            && self.members.iter().all(|&it| self.model.nodes[it].capacity_bytes().is_some())
    }

    fn capacities(&self, goal: Reason) -> Vec<f64> {
        let capacity = |node: usize| self.model.nodes[node].capacity_bytes();
        let by_size = self.shares_by_size(goal);
        let mut capacities = vec![0.0; self.held.len()];
        for &node in &self.members {
            capacities[node] = capacity(node).filter(|_| by_size).unwrap_or(1.0);
        }
        capacities
    }
}

impl Levels<'_, '_, '_> {
    fn add_moves(&mut self, is_levelling: bool) {
        let peaks =
            |measure: &Measure| [measure.peaks_of(&self.spread.sums(measure.goal, true)), measure.peaks()];
        let before: Vec<[Vec<f64>; 2]> = self.measures.iter().map(peaks).collect();
        let any = |measures: &[Measure], test: fn(&Measure, &[f64]) -> bool| {
            measures.iter().zip(&before).any(|(measure, both)| both.iter().any(|peaks| test(measure, peaks)))
        };
        if !is_levelling && !any(&self.measures, Measure::is_above_margin) {
            return;
        }
        let is_leaders = self.spread.unit == Unit::Leaders;
        let is_moved = |placement: &Placement| {
            placement.copies().next().is_some() || (is_leaders && placement.is_changed())
        };
        let was_moved: Vec<bool> = self.spread.model.placements.iter().map(is_moved).collect();
        self.may_add_moves = true;
        self.taken.clear();
        self.run();
        if !is_levelling && !any(&self.measures, Measure::has_relieved) {
            return self.undo(0);
        }
        for &(Step { partition, .. }, _, goal) in &self.taken {
            let placement = &mut self.spread.model.placements[partition];
            if !was_moved[partition] && is_moved(placement) {
                placement.reason.get_or_insert(goal);
            }
        }
    }

    /// Trades until no broker is above the aim, no trade is left, or the work is used up.
    fn run(&mut self) {
        let units_count: usize = self.spread.held.iter().map(|held| held.len()).sum();
        self.work_end = self.spread.model.work() + (units_count as u64 * WORK_PER_UNIT).max(WORK_MIN);
        while self.for_each_peak(Self::swap) || (self.may_add_moves && self.for_each_peak(Self::take_ring)) {}
    }

    /// The highest first. Returns whether any was relieved.
    fn for_each_peak(&mut self, relieve: fn(&mut Self, Peak) -> bool) -> bool {
        let members = &self.spread.members;
        let all = (0..self.measures.len())
            .flat_map(|measure| members.iter().map(move |&node| Peak { node, measure }));
        let mut peaks: Vec<Peak> = all.collect();
        peaks.sort_by(|a, b| self.excess(*b).total_cmp(&self.excess(*a)));
        let mut has_traded = false;
        for peak in peaks {
            has_traded |= self.is_due(peak) && !self.is_at_floor(peak) && relieve(self, peak);
        }
        has_traded
    }

    fn excess(&self, peak: Peak) -> f64 {
        self.measures[peak.measure].excess(peak.node)
    }

    fn is_due(&self, peak: Peak) -> bool {
        self.excess(peak) > self.measures[peak.measure].aim() && self.spread.model.work() < self.work_end
    }

    /// Whether the broker has little but one unit that is above the margin by itself, as it would be
    /// anywhere.
    fn is_at_floor(&self, peak: Peak) -> bool {
        let measure = &self.measures[peak.measure];
        let hottest =
            self.spread.held_by(peak.node, None).map(|partition| self.amount(peak, partition)).max();
        let floor = measure.excess_of(peak.node, hottest.unwrap_or(0) as f64);
        floor > measure.margin && 1.0 + self.excess(peak) < (1.0 + floor) * (1.0 + measure.aim())
    }

    fn amount(&self, peak: Peak, partition: usize) -> u64 {
        self.units.amounts[peak.measure][partition]
    }

    fn permits(&self, step: Step) -> bool {
        let placement = &self.spread.model.placements[step.partition];
        !placement.pinned
            && (self.spread.unit != Unit::Leaders || placement.position(step.to).is_some())
            && self.spread.allows(step)
    }

    /// What the steps add to the squared counts: per topic, and in all.
    fn unevenness(&self, steps: &[Step]) -> (i64, i64) {
        let topic = |step: &Step| self.units.topics[step.partition];
        let mut topics = 0;
        let mut totals = 0;
        for (index, step) in steps.iter().enumerate() {
            let growth = |counts: &[u32]| i64::from(counts[step.to]) + 1 - i64::from(counts[step.from]);
            topics += growth(self.spread.counts(Some(topic(step))));
            totals += growth(self.spread.counts(None));
            for earlier in &steps[..index] {
                let change = |node: usize| i64::from(earlier.to == node) - i64::from(earlier.from == node);
                let overlap = change(step.to) - change(step.from);
                topics += if topic(earlier) == topic(step) { overlap } else { 0 };
                totals += overlap;
            }
        }
        (topics, totals)
    }

    /// What the steps add to a node.
    fn added(&self, steps: &[Step], measure: usize, node: usize) -> f64 {
        let mut added = 0.0;
        for step in steps {
            let amount = self.units.amounts[measure][step.partition] as f64;
            added += if step.to == node {
                amount
            } else if step.from == node {
                -amount
            } else {
                0.0
            };
        }
        added
    }

    /// How much a path lowers the cost. In a path, each step starts where the last one ended.
    fn gain(&self, path: &[Step]) -> f64 {
        self.spread.model.add_work(path.len());
        let mut gain = 0.0;
        for index in 0..=path.len() {
            let node = if index == 0 { path[0].from } else { path[index - 1].to };
            if path[..index].iter().all(|earlier| earlier.from != node) {
                for (at, measure) in self.measures.iter().enumerate() {
                    gain += measure.gain(node, self.added(path, at, node));
                }
            }
        }
        gain
    }

    /// The gain for each move, if the path is a trade that relieves the peak noticeably.
    fn worth(&self, peak: Peak, path: &[Step]) -> Option<f64> {
        let measure = &self.measures[peak.measure];
        let relief =
            self.excess(peak) - measure.excess_with(peak.node, self.added(path, peak.measure, peak.node));
        // A quarter of an average unit is noticeable too, or a broker with thousands could never be relieved.
        let units_count = self.spread.held[peak.node].len().max(1);
        if relief < (measure.margin / 20.0).min(0.25 / units_count as f64) {
            return None;
        }
        let added_moves: i8 = path.iter().map(|&step| self.units.added_moves(step)).sum();
        let (topics, totals) = self.unevenness(path);
        if topics > 0 || totals > 0 || (added_moves > 0 && !self.may_add_moves) {
            return None;
        }
        let gain = self.gain(path);
        (gain > GAIN_MIN).then(|| gain / f64::from(1 + added_moves.max(0)))
    }

    /// Takes all steps or none: they may compete for space.
    fn take(&mut self, peak: Peak, path: &[Step]) -> bool {
        let start = self.taken.len();
        let before = self.fills(path);
        for &step in path {
            if !self.permits(step) {
                self.undo(start);
                return false;
            }
            let slot = self.spread.slot_for(step);
            let previous = self.put(step.partition, step.from, slot);
            self.taken.push((step, previous, self.measures[peak.measure].goal));
        }
        let is_too_full = |(after, before): (f64, f64)| after > self.fill_max.max(before);
        if self.measures[peak.measure].goal == Reason::Bytes
            && self.fills(path).into_iter().zip(before).any(is_too_full)
        {
            self.undo(start);
            return false;
        }
        true
    }

    /// Of the disks that the path may add to.
    fn fills(&self, path: &[Step]) -> Vec<f64> {
        let disks = path.iter().flat_map(|step| &self.spread.model.nodes[step.to].disks);
        disks.map(|disk| disk.fill_with(0)).collect()
    }

    /// Keeps the first `count` of the steps that were taken.
    fn undo(&mut self, count: usize) {
        for (step, previous, _) in self.taken.split_off(count).into_iter().rev() {
            self.put(step.partition, step.to, previous);
        }
    }

    fn put(&mut self, partition: usize, from: usize, slot: Slot) -> Slot {
        for (measure, amounts) in self.measures.iter_mut().zip(&self.units.amounts) {
            measure.shift(from, slot.node, amounts[partition] as f64);
        }
        self.spread.put(partition, from, slot)
    }

    fn warnings(&self) -> Vec<Warning> {
        let warning = |measure: &Measure| {
            let members = self.spread.members.iter().copied();
            let node = members.max_by(|&a, &b| measure.excess(a).total_cmp(&measure.excess(b)))?;
            (measure.excess(node) > measure.margin).then(|| Warning::StaysAboveMargin {
                broker: self.spread.model.nodes[node].id,
                goal: measure.goal,
                percent: measure.percent_above(node),
            })
        };
        self.measures.iter().filter_map(warning).collect()
    }
}
