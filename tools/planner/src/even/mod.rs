//! Evens out replicas or preferred leaders: per topic first, then in all, then at the lowest price.
//!
//! This is a minimum-cost flow from partitions to brokers, solved in three steps to keep it fast. Sweeps make
//! the cheapest direct moves, which is nearly all of the work. `chains` finds what only several moves
//! together achieve. `exchanges` then trades moves for cheaper ones. `load` levels bytes and traffic within
//! the counts that result.
//!
//! Invariant: each change lowers the sum of the squared counts per topic, or keeps it and lowers that of the
//! totals, or keeps both and lowers the price.

mod chains;
mod exchanges;
mod load;
mod targets;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;

use crate::disks::Limit;
use crate::model::Model;
use crate::placement::{Placement, Slot};
use crate::plan::{Obstacle, Reason};
use crate::quotas;
use crate::repair::Findings;
use targets::Targets;

/// What may move.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unit {
    Replicas,
    /// Only those that the stage copies anyway.
    NewReplicas,
    ReplicasTo(usize),
    Leaders,
}

pub(crate) struct Spread<'m, 'a> {
    model: &'m mut Model<'a>,
    unit: Unit,
    /// The nodes that are evened out, sorted.
    members: Vec<usize>,
    /// For each member, the partitions of which it has a unit that may move.
    held: Vec<BTreeSet<usize>>,
    /// The members that may get new replicas.
    targets: Targets,
    /// By partition, the free space without which it has no step. It is 0 if a step may need none.
    needed_bytes: Vec<u64>,
}

#[derive(Clone, Copy)]
struct Step {
    partition: usize,
    from: usize,
    to: usize,
}

/// The squares per topic, the squares of the totals, and the price, compared in this order.
type Cost = (i64, i64, i64);

/// Keeps sums of prices within an `i64`.
const PRICE_MAX: u64 = 1 << 48;

impl Unit {
    /// A leader needs no space, and neither does a replica that returns to where the stage found it.
    fn needed_bytes(self, placement: &Placement) -> u64 {
        if self == Self::Leaders || placement.is_changed() { 0 } else { placement.size_bytes }
    }
}

impl<'m, 'a> Spread<'m, 'a> {
    pub fn new(model: &'m mut Model<'a>, unit: Unit) -> Self {
        let is_member = |node: usize| match unit {
            Unit::Leaders => model.nodes[node].takes_leaders(),
            _ => model.nodes[node].takes_replicas(),
        };
        let mut held = vec![Vec::new(); model.nodes.len()];
        for (partition, placement) in model.placements.iter().enumerate() {
            let obstacle = if unit == Unit::Leaders { placement.frozen } else { placement.copy_obstacle() };
            if obstacle.is_some() || model.rejection(partition).is_some() {
                continue;
            }
            for (position, slot) in placement.slots.iter().enumerate() {
                let may_move = match unit {
                    Unit::Replicas | Unit::ReplicasTo(_) => placement.is_healthy(),
                    Unit::NewReplicas => placement.original(slot.node).is_none(),
                    Unit::Leaders => position == placement.leader && placement.is_healthy(),
                };
                if may_move && is_member(slot.node) {
                    held[slot.node].push(partition);
                }
            }
        }
        let members: Vec<usize> = (0..model.nodes.len()).filter(|&node| is_member(node)).collect();
        let is_target = |node: &usize| match unit {
            Unit::Replicas | Unit::NewReplicas => true,
            Unit::ReplicasTo(to) => *node == to,
            Unit::Leaders => false,
        };
        let targets = Targets::new(model, members.iter().copied().filter(is_target));
        let held = held.into_iter().map(BTreeSet::from_iter).collect();
        let needed_bytes = model.placements.iter().map(|placement| unit.needed_bytes(placement)).collect();
        Self { model, unit, members, held, targets, needed_bytes }
    }

    pub fn even_out(&mut self) {
        if self.held.iter().all(BTreeSet::is_empty) {
            return;
        }
        let mut search = chains::Search::new(self.model);
        for topic in self.topics_then_all() {
            if !self.is_even(topic) {
                // A member that is filled past its share would have to pass units on.
                self.sweep(topic, self.share(topic));
                while self.sweep(topic, u32::MAX) {}
                search.even_out(self, topic);
            }
        }
        if self.model.placements.iter().any(Placement::is_changed) {
            exchanges::lower_price(self);
        }
    }

    /// Fills no member past its share, however uneven the others are.
    pub fn fill(&mut self) {
        for topic in self.topics_then_all() {
            while self.sweep(topic, self.share(topic)) {}
        }
    }

    /// Reports the partitions whose move would make the cluster more even, and what is in its way.
    pub fn report_obstacles(&self, findings: &mut Findings) {
        self.report_lack_of_space(findings);
        for (partition, placement) in self.model.placements.iter().enumerate() {
            let rejection = self.model.rejection(partition).map(|(_, obstacle)| obstacle);
            let Some(obstacle) = placement.copy_obstacle().or(rejection) else { continue };
            let is_wanted = |from: usize| {
                [Some(placement.topic), None].into_iter().any(|topic| {
                    let mut targets = self.targets.with_space(self.model, partition, from);
                    let improves = self.improves(topic, partition, from);
                    targets.any(|to| improves(&to) && self.model.suits(partition, from, to))
                })
            };
            let mut sources =
                placement.slots.iter().filter(|slot| self.members.binary_search(&slot.node).is_ok());
            if placement.frozen.is_none()
                && placement.is_healthy()
                && sources.any(|slot| is_wanted(slot.node))
            {
                findings.add_unreachable(Reason::Replicas, obstacle, partition);
            }
        }
    }

    fn report_lack_of_space(&self, findings: &mut Findings) {
        let mut blocked = vec![false; self.model.placements.len()];
        for topic in self.topics_then_all().filter(|&topic| !self.is_even(topic)) {
            for from in self.sources(topic) {
                for partition in self.held_by(from, topic) {
                    blocked[partition] = blocked[partition] || self.lacks_space(topic, partition, from);
                }
            }
        }
        for partition in (0..blocked.len()).filter(|&partition| blocked[partition]) {
            findings.add_unreachable(Reason::Replicas, Obstacle::NoSpace, partition);
        }
    }

    /// That a smaller disk holds fewer replicas is no problem.
    fn lacks_space(&self, topic: Option<usize>, partition: usize, from: usize) -> bool {
        let full = self.targets.without_space(self.model.placements[partition].size_bytes);
        full.filter(self.improves(topic, partition, from)).any(|to| {
            self.model.suits(partition, from, to)
                && !self.model.has_space(partition, to, Limit::Target)
                && (matches!(self.unit, Unit::ReplicasTo(_)) || !quotas::is_smaller(self.model, to, from))
        })
    }

    /// The members that have at least two more than another.
    fn sources(&self, topic: Option<usize>) -> impl Iterator<Item = usize> {
        let counts = self.counts(topic);
        let least = self.members.iter().map(|&node| counts[node]).min().unwrap_or(0);
        self.members.iter().copied().filter(move |&node| least + 2 <= counts[node])
    }

    /// Those of `sources` that have a unit for which there may be space.
    fn movable_sources(&self, topic: Option<usize>) -> Vec<usize> {
        self.sources(topic).filter(|&node| self.movable(node, topic).next().is_some()).collect()
    }

    /// Offers each unit once, always the cheapest of the fullest member, to the emptiest member below
    /// `ceiling`. Returns whether any moved.
    fn sweep(&mut self, topic: Option<usize>, ceiling: u32) -> bool {
        let mut offers: Vec<Option<Vec<usize>>> = vec![None; self.held.len()];
        let mut sources = self.movable_sources(topic);
        let mut moved = false;
        while let Some(from) = self.fullest(topic, &sources) {
            let offers = offers[from].get_or_insert_with(|| self.cheapest_last(from, topic));
            let counts = self.counts(topic);
            let totals = self.counts(None);
            let step = std::iter::from_fn(|| offers.pop()).find_map(|partition| {
                let mut best = None;
                let improves = self.improves(topic, partition, from);
                for step in self.steps(partition, from).filter(|step| improves(&step.to)) {
                    let rank = (counts[step.to], totals[step.to], step.to);
                    if rank.0 < ceiling && best.is_none_or(|(best, _)| rank < best) && self.allows(step) {
                        best = Some((rank, step));
                    }
                }
                best
            });
            match step {
                Some((_, step)) => moved |= self.apply(&[step]).is_ok(),
                None => sources.retain(|&source| source != from),
            }
        }
        moved
    }

    fn cheapest_last(&self, node: usize, topic: Option<usize>) -> Vec<usize> {
        let mut partitions: Vec<usize> = self.movable(node, topic).collect();
        self.model.add_work(partitions.len());
        partitions
            .sort_by_cached_key(|&partition| Reverse(self.weight(partition) - self.price(partition, node)));
        partitions
    }

    /// The fullest of `sources`, if it has at least two more than some member.
    fn fullest(&self, topic: Option<usize>, sources: &[usize]) -> Option<usize> {
        let counts = self.counts(topic);
        let totals = self.counts(None);
        let fullest = sources.iter().copied().max_by_key(|&node| (counts[node], totals[node]))?;
        self.members.iter().any(|&node| counts[node] + 2 <= counts[fullest]).then_some(fullest)
    }

    fn is_even(&self, topic: Option<usize>) -> bool {
        self.partitions(topic).len() < 2 || self.fullest(topic, &self.members).is_none()
    }

    /// The mean over the members, rounded up.
    fn share(&self, topic: Option<usize>) -> u32 {
        let counts = self.counts(topic);
        self.members.iter().map(|&node| counts[node]).sum::<u32>().div_ceil(self.members.len().max(1) as u32)
    }

    fn topics_then_all(&self) -> impl Iterator<Item = Option<usize>> + use<> {
        (0..self.model.topics.len()).map(Some).chain([None])
    }

    fn counts(&self, topic: Option<usize>) -> &[u32] {
        if self.unit == Unit::Leaders { &self.model.leaders } else { &self.model.replicas }.of(topic)
    }

    fn partitions(&self, topic: Option<usize>) -> Range<usize> {
        topic.map_or(0..self.model.placements.len(), |topic| self.model.topics[topic].1.clone())
    }

    fn held_by(&self, node: usize, topic: Option<usize>) -> impl Iterator<Item = usize> {
        self.held[node].range(self.partitions(topic)).copied()
    }

    fn movable(&self, node: usize, topic: Option<usize>) -> impl Iterator<Item = usize> {
        self.held_by(node, topic).filter(self.may_fit())
    }

    /// Whether a partition may have a step. When the disks are full few have, and this reads no placement.
    fn may_fit(&self) -> impl Fn(&usize) -> bool {
        let free_bytes = self.targets.free_bytes_max();
        move |&partition| self.needed_bytes[partition] <= free_bytes
    }

    /// The steps to consider for a unit. `allows` has the last word.
    fn steps(&self, partition: usize, from: usize) -> impl Iterator<Item = Step> {
        let placement = &self.model.placements[partition];
        // These need no space.
        let slots: &[Slot] = match self.unit {
            Unit::Leaders => &placement.slots,
            Unit::Replicas | Unit::NewReplicas => &placement.origin,
            Unit::ReplicasTo(_) => &[],
        };
        let nodes = slots.iter().map(|slot| slot.node).filter(move |&node| {
            self.unit == Unit::Leaders
                || (placement.position(node).is_none() && self.model.nodes[node].takes_replicas())
        });
        nodes.chain(self.targets.with_space(self.model, partition, from)).map(move |to| Step {
            partition,
            from,
            to,
        })
    }

    /// Whether a step to a node makes `topic`, or the totals, more even, and the unit's own topic no less so.
    fn improves(&self, topic: Option<usize>, partition: usize, from: usize) -> impl Fn(&usize) -> bool {
        let counts = self.counts(topic);
        let own = self.counts(Some(self.model.placements[partition].topic));
        move |&to| counts[to] + 2 <= counts[from] && own[to] < own[from]
    }

    fn allows(&self, Step { partition, from, to }: Step) -> bool {
        match self.unit {
            Unit::Leaders => from != to && self.model.nodes[to].takes_leaders(),
            _ => self.model.suits(partition, from, to) && self.model.has_space(partition, to, Limit::Target),
        }
    }

    /// The price of a unit anywhere but at its origin. Even an empty replica is better left where it is.
    fn weight(&self, partition: usize) -> i64 {
        let placement = &self.model.placements[partition];
        let bytes = if self.unit == Unit::Leaders { 0 } else { placement.size_bytes };
        1 + if placement.pinned { PRICE_MAX } else { bytes.min(PRICE_MAX) } as i64
    }

    fn price(&self, partition: usize, node: usize) -> i64 {
        let placement = &self.model.placements[partition];
        let is_origin = match self.unit {
            Unit::Leaders => placement.origin[0].node == node,
            _ => placement.original(node).is_some(),
        };
        if is_origin { 0 } else { self.weight(partition) }
    }

    fn slot_for(&self, step: Step) -> Slot {
        self.model.slot_on(step.partition, step.to, Limit::Target)
    }

    /// Takes all steps or none. Steps that are allowed one by one may compete for a unit, a rack or space, or
    /// together break the invariant. The error is the partition of a step to do without.
    fn apply(&mut self, steps: &[Step]) -> Result<(), usize> {
        let mut taken: Vec<(Step, Slot)> = Vec::new();
        let mut cost: Cost = (0, 0, 0);
        for &step @ Step { partition, from, to } in steps {
            if !self.held[from].contains(&partition) || !self.allows(step) {
                break;
            }
            let growth = |counts: &[u32]| 2 * (i64::from(counts[to]) + 1 - i64::from(counts[from]));
            cost.0 += growth(self.counts(Some(self.model.placements[partition].topic)));
            cost.1 += growth(self.counts(None));
            cost.2 = cost.2.saturating_add(self.price(partition, to) - self.price(partition, from));
            taken.push((step, self.put(partition, from, self.slot_for(step))));
        }
        let Some(failed) = steps.get(taken.len()).or(steps.first().filter(|_| cost >= (0, 0, 0))) else {
            return Ok(());
        };
        for (step, previous) in taken.into_iter().rev() {
            self.put(step.partition, step.to, previous);
        }
        Err(failed.partition)
    }

    fn put(&mut self, partition: usize, from: usize, slot: Slot) -> Slot {
        self.held[from].remove(&partition);
        self.held[slot.node].insert(partition);
        if self.unit == Unit::Leaders {
            return self.model.prefer(partition, slot.node);
        }
        let replaced = self.model.replace(partition, from, slot);
        self.needed_bytes[partition] = self.unit.needed_bytes(&self.model.placements[partition]);
        self.targets.on_space_changed(self.model, from);
        self.targets.on_space_changed(self.model, slot.node);
        replaced
    }
}
