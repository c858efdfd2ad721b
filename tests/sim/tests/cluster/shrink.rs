//! Shrinks a failing plan: removes clients and faults as long as the same invariant is violated.
//!
//! A removal shifts all later events and may hide a race, so each smaller plan runs with several timings.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::plan::Plan;
use crate::simulation;

/// The number of timings that a smaller plan must pass.
const TIMINGS_COUNT: u64 = 12;

/// The arguments of [`Plan::without`] for the smallest plan found with the same failure. `None` if `plan`
/// passes.
pub fn shrink(plan: &Plan) -> Option<(Vec<usize>, u64)> {
    let first = violation(plan)?;
    let mut timing = 0;
    let out = needless(plan.parts_count(), |out| {
        // The last failing timing comes first, because it replays the run up to the first removed part.
        let mut timings = (0..TIMINGS_COUNT).map(|next| (timing + next) % TIMINGS_COUNT);
        let found = timings.find(|timing| violation(&plan.without(out, *timing)).as_ref() == Some(&first));
        timing = found.unwrap_or(timing);
        found.is_some()
    });
    Some((out, timing))
}

/// The invariant that a run violates: its panic message without the details.
pub fn violation(plan: &Plan) -> Option<String> {
    let panic = catch_unwind(AssertUnwindSafe(|| simulation::run(plan))).err()?;
    sim::seeds::message_of(&*panic).split(':').next().map(str::to_owned)
}

/// The parts that can be removed while the run still `fails`. Tries large ranges first, and late parts first
/// since they leave earlier events unchanged.
fn needless(count: usize, mut fails: impl FnMut(&[usize]) -> bool) -> Vec<usize> {
    let mut out = Vec::new();
    let mut size = count.div_ceil(2).max(1);
    loop {
        let left: Vec<usize> = (0..count).filter(|part| !out.contains(part)).collect();
        for some in left.rchunks(size) {
            let more = [&out, some].concat();
            if fails(&more) {
                out = more;
            }
        }
        if size == 1 && out.len() + left.len() == count {
            out.sort_unstable();
            return out;
        }
        size = size.div_ceil(2);
    }
}

#[test]
fn shrinking_keeps_only_the_parts_that_a_failure_needs() {
    let out = needless(9, |out| !out.contains(&2) && !out.contains(&7));
    assert_eq!(out, [0, 1, 3, 4, 5, 6, 8]);
}
