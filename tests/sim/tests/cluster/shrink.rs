//! Makes a life that fails smaller: leaves out clients and faults as long as the same invariant is violated.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::life;
use crate::plan::Plan;

/// The invariant that a life violates: what it says before it gives the details.
pub fn violation(plan: &Plan) -> Option<String> {
    let panic = catch_unwind(AssertUnwindSafe(|| life::run(plan))).err()?;
    sim::seeds::message_of(&*panic).split(':').next().map(str::to_owned)
}

/// Which of so many parts can be left out while it still `fails`: many at once first, and the last ones first, since what comes
/// before them stays as it was.
pub fn needless(count: usize, fails: impl Fn(&[usize]) -> bool) -> Vec<usize> {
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
fn only_what_a_failure_needs_is_left() {
    let out = needless(9, |out| !out.contains(&2) && !out.contains(&7));
    assert_eq!(out, [0, 1, 3, 4, 5, 6, 8]);
}
