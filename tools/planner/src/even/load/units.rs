//! What levelling reads most often about each partition, packed: reading it from the placements spends half
//! of a large plan's time on cache misses.

use crate::even::{Spread, Step, Unit};
use crate::measure::Measure;

pub(super) struct Units {
    /// By measure, then by partition.
    pub amounts: Vec<Vec<u64>>,
    pub topics: Vec<usize>,
    /// By node, then by partition: whether the node had the unit at the start of the stage.
    origins: Vec<Vec<u64>>,
}

impl Units {
    pub fn new(spread: &Spread, measures: &[Measure]) -> Self {
        let placements = &spread.model.placements;
        let amounts = |measure: &Measure| placements.iter().map(|it| it.amount(measure.goal)).collect();
        let mut origins = vec![vec![0; placements.len().div_ceil(64)]; spread.held.len()];
        for (partition, placement) in placements.iter().enumerate() {
            for slot in
                placement.origin.iter().take(if spread.unit == Unit::Leaders { 1 } else { usize::MAX })
            {
                origins[slot.node][partition / 64] |= 1 << (partition % 64);
            }
        }
        let topics = placements.iter().map(|placement| placement.topic).collect();
        Self { amounts: measures.iter().map(amounts).collect(), topics, origins }
    }

    /// 1 if the step is a move of its own, 0 if it redirects one, and -1 if it undoes one.
    #[inline]
    pub fn added_moves(&self, Step { partition, from, to }: Step) -> i8 {
        let had = |node: usize| (self.origins[node][partition / 64] >> (partition % 64) & 1) as i8;
        had(from) - had(to)
    }
}
