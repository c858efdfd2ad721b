//! The one limit on a turn's deferred work: expired timers, maintenance, loading, the later slices of wide
//! requests, and the waking of many clients.
//!
//! Such work is a queue of short *steps*, which run after the requests of a pass. Once the budget is spent,
//! the rest continues in the next turn, after that turn's requests. A turn with due work runs at least one
//! step.

use protocol::Mono;

use crate::timing::trace::Span;

/// What a turn may always spend, and what it may spend at most. A turn may also be long because the host did
/// not run it.
const ALLOWANCE_NS: u64 = 250_000;
const ALLOWANCE_NS_MAX: u64 = 1_000_000;
/// The least that a step costs. The simulator's clock stands still in a turn, so there the budget counts
/// steps.
const STEP_NS_MIN: u64 = 500;
/// About one system call, such as the send of a response.
const EFFECT_NS: u64 = 5_000;

/// The time that one turn has spent on steps.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    began: Mono,
    allowance_ns: u64,
    spent_ns: u64,
    /// The part of `spent_ns` that metadata updates have taken.
    updates_ns: u64,
}

impl Budget {
    /// For the turn that begins at this time.
    #[inline]
    #[must_use]
    pub fn new(began: Mono) -> Self {
        Self { began, allowance_ns: ALLOWANCE_NS, spent_ns: 0, updates_ns: 0 }
    }

    /// Two steps, so that a simulation interrupts all deferred work.
    #[must_use]
    pub fn tiny(began: Mono) -> Self {
        Self { allowance_ns: 2 * STEP_NS_MIN, ..Self::new(began) }
    }

    /// Charges a step, and the effects that the loop will perform for it.
    pub fn spend(&mut self, step_ns: u64, effects_count: usize) {
        self.spent_ns += step_ns.max(STEP_NS_MIN) + effects_count as u64 * EFFECT_NS;
    }

    /// Charges a metadata update. One step still runs after it, or a series of updates would stop all timers.
    pub fn spend_on_update(&mut self, update_ns: u64) {
        self.spent_ns += update_ns;
        self.updates_ns += update_ns;
    }

    /// A turn that is long from its requests allows half of their time instead, up to `ALLOWANCE_NS_MAX`. So
    /// deferred work gets a third of a saturated shard whose requests take up to 2 ms a turn, and a sixth at
    /// 5 ms.
    #[inline]
    #[must_use]
    pub fn is_spent(&self, now: Mono) -> bool {
        let requests_ns = Span::new(self.began, now).ns().saturating_sub(self.spent_ns);
        self.spent_ns > self.updates_ns
            && self.spent_ns >= (requests_ns / 2).clamp(self.allowance_ns, ALLOWANCE_NS_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The steps of `step_ns` that fit in a turn whose requests have taken `requests_ns`.
    fn steps_count(requests_ns: u64, step_ns: u64) -> u64 {
        let mut budget = Budget::new(Mono(0));
        let mut count = 0;
        while !budget.is_spent(Mono(requests_ns + count * step_ns)) {
            budget.spend(step_ns, 0);
            count += 1;
        }
        count
    }

    #[test]
    fn quiet_turn_spends_its_allowance() {
        assert_eq!(steps_count(0, 50_000), 5);
    }

    #[test]
    fn step_that_exceeds_the_budget_still_runs() {
        assert_eq!(steps_count(0, 9_000_000), 1);
    }

    #[test]
    fn saturated_turn_spends_half_the_time_of_its_requests() {
        assert_eq!(steps_count(1_200_000, 50_000), 12);
    }

    #[test]
    fn turn_that_the_host_has_interrupted_spends_a_millisecond_at_most() {
        assert_eq!(steps_count(30_000_000, 50_000), 20);
    }

    #[test]
    fn responses_of_a_step_count_before_they_are_sent() {
        let mut budget = Budget::new(Mono(0));
        budget.spend(1_000, 50);
        assert!(budget.is_spent(Mono(1_000)));
    }

    #[test]
    fn long_metadata_update_leaves_room_for_one_step() {
        let mut budget = Budget::new(Mono(0));
        budget.spend_on_update(5_000_000);
        assert!(!budget.is_spent(Mono(5_000_000)));
        budget.spend(1_000, 0);
        assert!(budget.is_spent(Mono(5_001_000)));
    }

    #[test]
    fn steps_are_counted_if_the_clock_stands_still() {
        assert_eq!(steps_count(0, 0), 500);
    }
}
