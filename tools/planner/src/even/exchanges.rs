//! Trades moves for cheaper ones that are as even, by cancelling negative cycles (Bellman-Ford).
//!
//! The graph has a vertex for each topic on each node, one for each node, and a hub. An edge between two
//! nodes of a topic is a step. The other edges change a count, and cost what that adds to its square. When no
//! negative cycle is left, no plan is cheaper. The work is bounded, so a large cluster may stop before that.

use std::collections::BTreeSet;

use super::{Cost, Spread, Step};

struct Graph {
    distances: Vec<Cost>,
    /// The edge that last lowered each distance. Every cycle of these is negative.
    parents: Vec<Option<(usize, Option<Step>)>>,
    changed: bool,
}

/// The edges that may be visited: this many for each unit, and at least `WORK_MIN`.
const WORK_PER_UNIT: usize = 256;
const WORK_MIN: usize = 4_000_000;
/// Fewer passes rarely close a cycle.
const PASSES_COUNT_MIN: usize = 8;

pub(super) fn lower_price(spread: &mut Spread) {
    let units_count: usize = spread.held.iter().map(BTreeSet::len).sum();
    let vertices_count = (spread.model.topics.len() + 1) * spread.held.len() + 1;
    let edges_count = units_count * spread.members.len() + 2 * vertices_count;
    let passes_count = (units_count * WORK_PER_UNIT).max(WORK_MIN) / edges_count;
    if passes_count < PASSES_COUNT_MIN {
        return;
    }
    let mut graph = Graph {
        distances: vec![(0, 0, 0); vertices_count],
        parents: vec![None; vertices_count],
        changed: false,
    };
    let mut excluded = BTreeSet::new();
    for _ in 0..passes_count {
        graph.relax_all(spread, &excluded);
        if !std::mem::take(&mut graph.changed) {
            break;
        }
        let cycles = graph.cycles();
        if !cycles.is_empty() {
            graph.parents.fill(None);
        }
        excluded.extend(cycles.iter().filter_map(|cycle| spread.apply(cycle).err()));
    }
}

impl Graph {
    /// The vertices of the nodes come first, then those of each topic, then the hub.
    fn relax_all(&mut self, spread: &Spread, excluded: &BTreeSet<usize>) {
        for topic in 0..spread.model.topics.len() {
            let first = (topic + 1) * spread.held.len();
            let counts = spread.counts(Some(topic));
            for &node in &spread.members {
                self.relax(node, first + node, (1 - 2 * i64::from(counts[node]), 0, 0), None);
                for partition in spread.held_by(node, Some(topic)).filter(|held| !excluded.contains(held)) {
                    let refund = spread.price(partition, node);
                    for step in spread.steps(partition, node).filter(|&step| spread.allows(step)) {
                        let price = spread.price(partition, step.to) - refund;
                        self.relax(first + node, first + step.to, (0, 0, price), Some(step));
                    }
                }
            }
            for &node in &spread.members {
                self.relax(first + node, node, (1 + 2 * i64::from(counts[node]), 0, 0), None);
            }
        }
        let hub = self.distances.len() - 1;
        for &node in &spread.members {
            let total = i64::from(spread.counts(None)[node]);
            self.relax(node, hub, (0, 1 + 2 * total, 0), None);
            self.relax(hub, node, (0, 1 - 2 * total, 0), None);
        }
    }

    fn relax(&mut self, from: usize, to: usize, cost: Cost, step: Option<Step>) {
        let start = self.distances[from];
        let distance = (start.0 + cost.0, start.1 + cost.1, start.2.saturating_add(cost.2));
        if distance < self.distances[to] {
            self.distances[to] = distance;
            self.parents[to] = Some((from, step));
            self.changed = true;
        }
    }

    /// The steps of each cycle. No two cycles share a vertex.
    fn cycles(&self) -> Vec<Vec<Step>> {
        let mut cycles = Vec::new();
        let mut walks = vec![None; self.parents.len()];
        for start in 0..self.parents.len() {
            let mut vertex = start;
            while let (None, Some((parent, _))) = (walks[vertex], self.parents[vertex]) {
                walks[vertex] = Some(start);
                vertex = parent;
            }
            if walks[vertex] == Some(start) {
                let edges = std::iter::successors(self.parents[vertex], |&(parent, _)| {
                    self.parents[parent].filter(|_| parent != vertex)
                });
                cycles.push(edges.filter_map(|(_, step)| step).collect());
            }
        }
        cycles
    }
}
