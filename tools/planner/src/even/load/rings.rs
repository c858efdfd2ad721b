//! Relieves a broker that no swap helps, by a beam search for longer paths: A gives to B, B to C, and C to A.
//!
//! Leaders need this most, since two brokers can swap them only between partitions that they share. A path
//! may visit a broker twice, which trades two units for two.

use std::collections::BTreeMap;

use super::{Levels, Peak};
use crate::even::{Step, Unit};

/// The paths that are continued from each broker.
const PATHS_COUNT: usize = 4;
/// The units of a broker that are tried, spread evenly from the hottest to the coldest.
const UNITS_COUNT: usize = 16;
const COPIES_COUNT_MAX: usize = 4;
const LEADERS_COUNT_MAX: usize = 12;
/// For one broker.
const WORK_MAX: u64 = 200_000;

/// The best paths to each broker, with what they gain on the way there.
type Beam = BTreeMap<usize, Vec<(f64, Vec<Step>)>>;

impl Levels<'_, '_, '_> {
    /// Gives away the hottest unit for which there is a path. Returns whether there was one.
    pub(super) fn take_ring(&mut self, peak: Peak) -> bool {
        if self.excess(peak) <= self.measures[peak.measure].margin / 2.0 {
            return false;
        }
        let units = self.candidates(peak, peak.node, &[]);
        let work_end = self.spread.model.work() + WORK_MAX;
        let path = units.into_iter().find_map(|first| self.find_ring(peak, first, work_end));
        path.is_some_and(|path| self.take(peak, &path))
    }

    /// The best of the shortest paths that begin with this partition.
    fn find_ring(&self, peak: Peak, first: usize, work_end: u64) -> Option<Vec<Step>> {
        let steps_count =
            if self.spread.unit == Unit::Leaders { LEADERS_COUNT_MAX } else { COPIES_COUNT_MAX };
        // What the two ends gain must pay for what is lost on the way.
        let loss_max = 2.0 * self.measures.iter().map(|measure| measure.cost(peak.node)).sum::<f64>();
        let mut beam = Beam::from([(peak.node, vec![(0.0, Vec::new())])]);
        let mut best: Option<(f64, Vec<Step>)> = None;
        for _ in 0..steps_count {
            for (node, paths) in std::mem::take(&mut beam) {
                for (_, mut path) in paths.into_iter().take_while(|_| self.spread.model.work() < work_end) {
                    let units =
                        if path.is_empty() { vec![first] } else { self.candidates(peak, node, &path) };
                    for partition in units {
                        let mut gain = None;
                        for step in self.spread.steps(partition, node).filter(|&step| self.permits(step)) {
                            path.push(step);
                            let gain = *gain.get_or_insert_with(|| self.gain_on_the_way(&path));
                            if gain > -loss_max {
                                let worth = self.worth(peak, &path);
                                if worth > best.as_ref().map(|(best, _)| *best) {
                                    best = worth.map(|worth| (worth, path.clone()));
                                }
                                keep(beam.entry(step.to).or_default(), gain, &path);
                            }
                            path.pop();
                        }
                    }
                }
            }
            if best.is_some() {
                break;
            }
        }
        best.map(|(_, path)| path)
    }

    /// What the brokers gain that have both taken and given a unit.
    fn gain_on_the_way(&self, path: &[Step]) -> f64 {
        self.spread.model.add_work(path.len());
        let gain = |steps: &[Step]| {
            let gains = self
                .measures
                .iter()
                .enumerate()
                .map(|(at, it)| it.gain(steps[0].to, self.added(steps, at, steps[0].to)));
            gains.sum::<f64>()
        };
        path.windows(2).map(gain).sum()
    }

    /// The hottest first. A path that has made a topic uneven goes on in that topic.
    fn candidates(&self, peak: Peak, node: usize, path: &[Step]) -> Vec<usize> {
        let last = path.last().filter(|_| self.unevenness(path).0 > 0);
        let topic = last.map(|last| self.units.topics[last.partition]);
        let unused =
            self.spread.held_by(node, topic).filter(|&it| path.iter().all(|step| step.partition != it));
        let mut units: Vec<(u64, usize)> = unused.map(|it| (self.amount(peak, it), it)).collect();
        self.spread.model.add_work(units.len());
        units.sort_unstable();
        let count = units.len().min(UNITS_COUNT);
        (0..count).rev().map(|index| units[(index + 1) * units.len() / count - 1].1).collect()
    }
}

/// Of the paths that bring a broker the same unit, only the best is kept.
fn keep(kept: &mut Vec<(f64, Vec<Step>)>, gain: f64, path: &[Step]) {
    let is_rival = |other: &[Step]| other.last().map(|it| it.partition) == path.last().map(|it| it.partition);
    let rank = kept.partition_point(|(other, _)| *other >= gain);
    if rank < PATHS_COUNT && !kept[..rank].iter().any(|(_, other)| is_rival(other)) {
        kept.retain(|(_, other)| !is_rival(other));
        kept.insert(rank, (gain, path.to_vec()));
        kept.truncate(PATHS_COUNT);
    }
}
