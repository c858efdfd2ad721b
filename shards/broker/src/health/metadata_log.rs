//! Whether a broker whose metadata log has stalled steps back as a whole. `quorum/stall.rs` carries that out.
//!
//! Invariant: a stall counts only while the quorum goes on without this node. Otherwise no controller could
//! elect another leader, and stepping back would only cause an outage.

use protocol::Mono;

use super::{Finding, Health, Probation, State};

/// How long a lack of memory or descriptors is tolerated: two retries. Any other stall may last a broker
/// session.
const SHORTAGE_MS: i64 = 1_100;
/// Being fenced and catching up take the place of a probation.
const PROBATION: Probation = Probation { first_ms: 0, ms_max: 0, stable_ms: 0, includes_fault: true };

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    Shortage,
    /// It may last a session, since controllers still name a leader for some seconds after its loss.
    FullDisk,
    HungDisk,
    /// The leader cannot be followed, for this reason.
    Unusable(&'static str),
}

pub struct Observation {
    pub cause: Option<Cause>,
    /// The quorum goes on without this node, and there are other brokers.
    pub is_replaceable: bool,
    /// The image is current, and shows this broker fenced.
    pub may_return: bool,
}

#[derive(Default)]
pub struct MetadataHealth {
    health: Health,
    /// Since when the stall counts.
    since: Option<Mono>,
    /// When the broker steps back unless the stall ends.
    pub deadline: Option<Mono>,
}

impl Cause {
    #[must_use]
    pub fn reason(self) -> &'static str {
        match self {
            Self::Shortage | Self::FullDisk => "no disk space or file descriptors for the metadata log",
            Self::HungDisk => "the disk of the metadata log does not respond",
            Self::Unusable(reason) => reason,
        }
    }
}

impl MetadataHealth {
    /// A record of the log was applied.
    pub fn on_progress(&mut self) {
        self.since = None;
    }

    /// Returns the new state, if it has changed.
    pub fn step(&mut self, now: Mono, seen: &Observation, session_ms: i64) -> Option<State> {
        self.since = seen.cause.filter(|_| seen.is_replaceable).and(self.since.or(Some(now)));
        let timeout_ms = if seen.cause == Some(Cause::Shortage) { SHORTAGE_MS } else { session_ms };
        let deadline = self.since.map(|since| since.after_ms(timeout_ms));
        self.deadline = deadline.filter(|deadline| now < *deadline);
        let finding = if deadline.is_some_and(|deadline| deadline <= now) {
            Finding::Unfit
        } else if seen.cause.is_some() || (self.health.is_out() && !seen.may_return) {
            Finding::Failing
        } else {
            Finding::Working
        };
        self.health.step(now, finding, &PROBATION)
    }
}
