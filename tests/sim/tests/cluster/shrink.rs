//! Makes a life that fails smaller: leaves out clients and faults as long as the same invariant is violated.
//!
//! Whatever is left out shifts all that happens afterwards, and a race is then lost by chance. So a smaller plan gets several timings.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::life;
use crate::plan::Plan;

/// With how many timings a smaller plan is lived before it is taken to pass.
const TIMINGS_COUNT: u64 = 12;

/// What [`Plan::without`] needs for the smallest life that is found to fail in the same way. `None` where this one does not fail.
pub fn shrink(plan: &Plan) -> Option<(Vec<usize>, u64)> {
    let (first, mut timing) = (violation(plan)?, 0);
    let out = needless(plan.parts_count(), |out| {
        // The last one that has failed comes first: with it, all stays as it was up to the first part that is left out.
        let mut timings = (0..TIMINGS_COUNT).map(|next| (timing + next) % TIMINGS_COUNT);
        let found = timings.find(|timing| violation(&plan.without(out, *timing)).as_ref() == Some(&first));
        timing = found.unwrap_or(timing);
        found.is_some()
    });
    Some((out, timing))
}

/// The invariant that a life violates: what it says before it gives the details.
pub fn violation(plan: &Plan) -> Option<String> {
    let panic = catch_unwind(AssertUnwindSafe(|| life::run(plan))).err()?;
    sim::seeds::message_of(&*panic).split(':').next().map(str::to_owned)
}

/// Which of so many parts can be left out while it still `fails`: many at once first, and the last ones first, since what comes
/// before them stays as it was.
fn needless(count: usize, mut fails: impl FnMut(&[usize]) -> bool) -> Vec<usize> {
    let (mut out, mut size) = (Vec::new(), count.div_ceil(2).max(1));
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
