//! Decides whether a replica, a log dir, a shard or the whole broker steps back, and when it may return.
//!
//! Each of them has a [`Health`], and all follow one table of transitions. The files beside this one turn
//! observations into findings: `replica` for failed writes, `metadata_log` for a stalled metadata log, and
//! `watchdog` for stuck shards and hung disks. Their callers carry the decisions out.
//!
//! ```text
//! Healthy <-> Suspect -> Resigned <-> Probation -> Healthy
//! ```
//!
//! Invariant: a probation follows only a resignation. A fault during which no other broker could take over
//! ends at once.

mod handover;
pub mod metadata_log;
pub mod replica;
pub mod slow_broker;
mod successors;
mod unit;
pub mod watchdog;

use protocol::Mono;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum State {
    #[default]
    Healthy,
    /// It has a fault, and keeps its roles.
    Suspect,
    Resigned,
    /// The fault is over, but it takes no role yet.
    Probation {
        until: Mono,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Finding {
    Working,
    /// The fault may still pass, or no other broker can take over.
    Failing,
    /// It must step back.
    Unfit,
}

/// The length of a probation. It doubles with each relapse.
pub struct Probation {
    pub first_ms: i64,
    pub ms_max: i64,
    /// A resignation within this time after a return is a relapse.
    pub stable_ms: i64,
    /// Whether it is counted from the resignation, rather than from the end of the fault.
    pub includes_fault: bool,
}

impl Probation {
    /// The length of the probation that follows one of `last_ms`.
    fn next_ms(&self, last_ms: i64, is_relapse: bool) -> i64 {
        if is_relapse { (2 * last_ms).min(self.ms_max) } else { self.first_ms }
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Health {
    state: State,
    resigned_at: Mono,
    probation_ms: i64,
    /// A resignation before this time is a relapse.
    stable_at: Mono,
}

impl Health {
    #[must_use]
    pub fn state(&self) -> State {
        self.state
    }

    /// Whether it has resigned and not returned yet.
    #[must_use]
    pub fn is_out(&self) -> bool {
        matches!(self.state, State::Resigned | State::Probation { .. })
    }

    /// Returns the new state, if the finding changes it.
    pub fn step(&mut self, now: Mono, finding: Finding, probation: &Probation) -> Option<State> {
        let before = self.state;
        self.state = match (before, finding) {
            (State::Healthy | State::Suspect, Finding::Working) => State::Healthy,
            (State::Healthy | State::Suspect, Finding::Failing) => State::Suspect,
            (State::Healthy | State::Suspect | State::Probation { .. }, Finding::Unfit) => {
                self.probation_ms = probation.next_ms(self.probation_ms, now < self.stable_at);
                self.resigned_at = now;
                self.stable_at = Mono::NEVER;
                State::Resigned
            }
            (State::Resigned, Finding::Working) => {
                let from = if probation.includes_fault { self.resigned_at } else { now };
                State::Probation { until: from.after_ms(self.probation_ms) }
            }
            (State::Resigned, Finding::Failing | Finding::Unfit)
            | (State::Probation { .. }, Finding::Working) => before,
            (State::Probation { .. }, Finding::Failing) => {
                State::Probation { until: now.after_ms(self.probation_ms) }
            }
        };
        if matches!(self.state, State::Probation { until } if until <= now) {
            self.reinstate(now, probation);
        }
        (std::mem::discriminant(&self.state) != std::mem::discriminant(&before)).then_some(self.state)
    }

    /// Returns to service, whatever is left of the probation.
    pub fn reinstate(&mut self, now: Mono, probation: &Probation) {
        self.state = State::Healthy;
        self.stable_at = now.after_ms(probation.stable_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROBATION: Probation =
        Probation { first_ms: 10, ms_max: 30, stable_ms: 100, includes_fault: false };

    /// The probation after a fault that lasts for a millisecond.
    fn probation_ms(health: &mut Health, at_ms: i64, finding: Finding) -> Option<i64> {
        health.step(Mono(0).after_ms(at_ms - 1), finding, &PROBATION);
        (0..100).find(|ms| {
            health.step(Mono(0).after_ms(at_ms + ms), Finding::Working, &PROBATION) == Some(State::Healthy)
        })
    }

    #[test]
    fn probation_doubles_with_each_relapse_and_resets_after_a_stable_time() {
        let health = &mut Health::default();
        let lengths = [1, 50, 100, 150, 300].map(|at_ms| probation_ms(health, at_ms, Finding::Unfit));
        assert_eq!(lengths, [10, 20, 30, 30, 10].map(Some));
    }

    #[test]
    fn fault_without_a_resignation_has_no_probation() {
        assert_eq!(probation_ms(&mut Health::default(), 1, Finding::Failing), Some(0));
    }
}
