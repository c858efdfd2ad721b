//! Finds chains of moves, breadth first: A cannot give to C, but it can give to B, and B to C.
//!
//! Within a topic, only the counts at the ends of a chain change. A chain that evens out the totals may
//! continue in another topic wherever it reaches a member with fewer units of the topic than the member at
//! which it entered the topic, since that leaves the topic as even as it was.
//!
//! One search may visit every unit. So once its work is used up, a stage takes only one more chain for each
//! goal, and leaves the others to the next stage.

use std::collections::{BTreeSet, VecDeque};

use super::{Spread, Step};
use crate::model::Model;

pub(super) struct Search {
    /// For each topic and node, the highest `level` with which this search has been there.
    levels: Vec<u32>,
    /// The entries of `levels` to clear.
    touched: Vec<usize>,
    /// The nodes at which a chain of this search could end.
    reached: Vec<bool>,
    /// Each step with the index of the one before it.
    links: Vec<(Step, Option<usize>)>,
    /// Partitions with which a chain has failed.
    excluded: BTreeSet<usize>,
    /// The units and steps that are left to visit.
    work_left: usize,
}

const WORK_PER_PARTITION: usize = 256;
const WORK_MIN: usize = 1_000_000;

/// A node that is to pass on a unit.
struct Visit {
    node: usize,
    /// `None` if any topic will do.
    topic: Option<usize>,
    /// The count of the node at which the chain entered the topic.
    level: Option<u32>,
    link: Option<usize>,
}

impl Search {
    pub fn new(model: &Model) -> Self {
        Self {
            levels: vec![0; model.topics.len() * model.nodes.len()],
            touched: Vec::new(),
            reached: vec![false; model.nodes.len()],
            links: Vec::new(),
            excluded: BTreeSet::new(),
            work_left: (model.placements.len() * WORK_PER_PARTITION).max(WORK_MIN),
        }
    }

    pub fn even_out(&mut self, spread: &mut Spread, topic: Option<usize>) {
        let mut sources = spread.movable_sources(topic);
        self.excluded.clear();
        self.clear();
        while let Some(from) = spread.fullest(topic, &sources) {
            match self.find(spread, topic, from) {
                Some(chain) => {
                    let result = spread.apply(&chain);
                    if result.is_ok() && self.work_left == 0 {
                        return;
                    }
                    self.excluded.extend(result.err());
                    self.clear();
                }
                // What the fullest member has searched in vain is of no use to the others: the marks stay.
                None => sources.retain(|&source| !self.reached[source]),
            }
        }
    }

    fn clear(&mut self) {
        for cell in self.touched.drain(..) {
            self.levels[cell] = 0;
        }
        self.reached.fill(false);
        self.links.clear();
    }

    /// A chain from `source` to a member with at least two fewer, last step first.
    fn find(&mut self, spread: &Spread, goal: Option<usize>, source: usize) -> Option<Vec<Step>> {
        let counts = spread.counts(goal);
        let may_fit = spread.may_fit();
        let mut queue = VecDeque::from([Visit { node: source, topic: goal, level: None, link: None }]);
        self.reached[source] = true;
        while let Some(visit) = queue.pop_front() {
            for partition in spread.held_by(visit.node, visit.topic) {
                self.work_left = self.work_left.saturating_sub(1);
                if !may_fit(&partition) || self.excluded.contains(&partition) {
                    continue;
                }
                spread.model.add_work(1);
                let topic = spread.model.placements[partition].topic;
                let own = spread.counts(Some(topic));
                let level = visit.level.unwrap_or(own[visit.node]);
                for step @ Step { to, .. } in spread.steps(partition, visit.node) {
                    self.work_left = self.work_left.saturating_sub(1);
                    let cell = topic * own.len() + to;
                    let may_end = !self.reached[to] && (goal.is_some() || own[to] < level);
                    let may_pass = goal.is_none() && own[to] > 0 && self.levels[cell] < level;
                    if !(may_end || may_pass) || !spread.allows(step) {
                        continue;
                    }
                    let link = Some(self.links.len());
                    self.links.push((step, visit.link));
                    if may_end && counts[to] + 2 <= counts[source] {
                        let links = std::iter::successors(link, |&link| self.links[link].1);
                        return Some(links.map(|link| self.links[link].0).collect());
                    }
                    if may_end {
                        self.reached[to] = true;
                        queue.push_back(Visit { node: to, topic: goal, level: None, link });
                    }
                    if may_pass {
                        self.levels[cell] = level;
                        self.touched.push(cell);
                        queue.push_back(Visit { node: to, topic: Some(topic), level: Some(level), link });
                    }
                }
            }
        }
        None
    }
}
