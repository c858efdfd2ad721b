//! The planned moves that have not started: which may start now, and when to plan again.
//!
//! Invariant: a move starts only while its partition has the replicas that it was planned from.

use super::moves::{name, targets};
use super::record::RecordedMove;
use super::snapshot::Snapshot;
use super::status::Stall;
use crate::admin::offsets::{PartitionName, shown};
use planner::{Goals, Move, Obstacle, Plan, Problem, Reason, Warning};
use std::collections::{BTreeMap, BTreeSet};

/// Sizes and free space change, so a plan is replaced at this age.
const PLAN_AGE_MS_MAX: u64 = 30_000;
/// Per partition and run, for moves and for elections.
const ATTEMPTS_MAX: u32 = 4;
/// The moves, and the elections, that one step starts.
const BATCH_COUNT_MAX: usize = 100;
/// Partitions below this size are copied within a step, so `SMALL_COUNT` of them count as one move.
const SMALL_BYTES: u64 = 64 << 10;
const SMALL_COUNT: usize = 8;
/// How many times over a broker's slots are given to other repairs while those in flight copy nothing. A
/// stuck target would otherwise collect every repair, and run them all at once when it recovers.
const WAIVED_ROUNDS_MAX: usize = 4;

#[derive(Debug, Default)]
pub(super) struct Queue {
    pending: Vec<Move>,
    problems: Vec<Problem>,
    warnings: Vec<Warning>,
    /// The planned moves that have failed too often.
    given_up: Vec<PartitionName>,
    basis: Option<Basis>,
    planned_ms: u64,
    /// Of the moves in the plan's later stages.
    later_reasons: BTreeSet<Reason>,
    failures: BTreeMap<PartitionName, Failure>,
    election_counts: BTreeMap<PartitionName, u32>,
}

/// A plan is replaced as soon as any of this changes.
#[derive(Debug, PartialEq)]
struct Basis {
    goals: Goals,
    active_brokers: Vec<i32>,
}

#[derive(Debug, Default)]
struct Failure {
    count: u32,
    retry_ms: u64,
    cause: String,
    /// No attempt has started since.
    is_latest: bool,
}

impl Queue {
    pub(super) fn pending(&self) -> &[Move] {
        &self.pending
    }

    /// Drops the moves that no longer apply, and calls `plan` if a new plan is due.
    pub(super) fn refresh(
        &mut self,
        snapshot: &Snapshot,
        goals: Goals,
        now_ms: u64,
        plan: impl FnOnce(&Goals) -> Plan,
    ) {
        self.pending.retain(|planned| applies(planned, snapshot));
        let active_brokers = snapshot.brokers.keys().copied().filter(|id| snapshot.is_active(*id)).collect();
        let basis = Basis { goals, active_brokers };
        let is_used_up = self.pending.is_empty() && snapshot.visible_moves().next().is_none();
        let is_old = now_ms.saturating_sub(self.planned_ms) >= PLAN_AGE_MS_MAX;
        if is_used_up || is_old || self.basis.as_ref() != Some(&basis) {
            // Or the run would end half way, as soon as the margin is kept.
            let mut unfinished = std::mem::take(&mut self.later_reasons);
            unfinished.extend(self.pending.iter().map(|planned| planned.reason));
            let Plan { moves, later, problems, warnings, .. } =
                plan(&Goals { unfinished, ..basis.goals.clone() });
            self.later_reasons = later.iter().map(|planned| planned.reason).collect();
            self.pending = moves;
            self.problems = problems;
            self.given_up = Vec::new();
            self.warnings = warnings;
            self.basis = Some(basis);
            self.planned_ms = now_ms;
        }
        self.pending.retain(|planned| {
            let may_retry =
                self.failures.get(&name(planned)).is_none_or(|failure| failure.count < ATTEMPTS_MAX);
            self.given_up.extend((!may_retry).then(|| name(planned)));
            may_retry
        });
    }

    /// The most urgent moves whose sender and receivers have a slot free. A move that waits for another
    /// broker to return takes no slot. A stalled one takes none from a repair if it copies nothing or only
    /// evens out.
    pub(super) fn next<'a>(
        &self,
        snapshot: &Snapshot,
        in_flight: impl Iterator<Item = (&'a Move, Option<Stall>)>,
        per_broker_max: usize,
        now_ms: u64,
    ) -> Vec<Move> {
        let weight = |planned: &Move| if planned.bytes < SMALL_BYTES { 1 } else { SMALL_COUNT };
        let weight_max = per_broker_max.max(1).saturating_mul(SMALL_COUNT);
        // By broker, the slots that are closed to repairs and to the other moves.
        let mut used: BTreeMap<i32, [usize; 2]> = BTreeMap::new();
        let class = |planned: &Move| usize::from(planned.reason >= Reason::Racks);
        let mut waived: BTreeMap<i32, usize> = BTreeMap::new();
        for (planned, stall) in in_flight {
            let first_class = match stall {
                Some(Stall::NoLeader | Stall::OutOfSync(_)) => continue,
                Some(_) => class(planned),
                None => 0,
            };
            for id in busy_brokers(planned, snapshot) {
                let mut first_class = first_class;
                if matches!(stall, Some(Stall::NothingCopied | Stall::Hole(_))) && first_class == 0 {
                    let sum = waived.entry(id).or_default();
                    *sum += weight(planned);
                    first_class = usize::from(*sum <= weight_max.saturating_mul(WAIVED_ROUNDS_MAX));
                }
                used.entry(id).or_default()[first_class..].iter_mut().for_each(|it| *it += weight(planned));
            }
        }
        let recorded: BTreeSet<PartitionName> =
            snapshot.record.moves.iter().map(RecordedMove::name).collect();
        let startable = self.pending.iter().filter(|planned| {
            let name = name(planned);
            let brokers = busy_brokers(planned, snapshot);
            let taken = |id: &i32| used.get(id).map_or(0, |used| used[class(planned)]);
            let may_start = !recorded.contains(&name)
                && !self.is_backing_off(&name, now_ms)
                && brokers.iter().all(|id| taken(id) + weight(planned) <= weight_max);
            for id in brokers.into_iter().filter(|_| may_start) {
                used.entry(id).or_default().iter_mut().for_each(|it| *it += weight(planned));
            }
            may_start
        });
        startable.take(BATCH_COUNT_MAX).cloned().collect()
    }

    /// The partitions whose preferred replica could lead and does not. The metadata decides, so that no
    /// election is lost in a crash.
    pub(super) fn elections(&self, snapshot: &Snapshot) -> Vec<PartitionName> {
        let may_lead = |id: &i32| snapshot.is_active(*id) && !snapshot.record.leaving.contains(id);
        let pending: BTreeSet<PartitionName> = self.pending.iter().map(name).collect();
        let names = snapshot.topics.iter().flat_map(|topic| {
            let partitions = topic.partitions.iter().filter(|now| {
                now.replicas
                    .first()
                    .is_some_and(|id| *id != now.leader && now.isr.contains(id) && may_lead(id))
            });
            partitions.map(|now| (topic.name.clone(), now.index))
        });
        names
            .filter(|name| !snapshot.reassignments.contains_key(name) && !pending.contains(name))
            .filter(|name| self.election_counts.get(name).is_none_or(|count| *count < ATTEMPTS_MAX))
            .take(BATCH_COUNT_MAX)
            .collect()
    }

    pub(super) fn on_elected(&mut self, names: Vec<PartitionName>) {
        names.into_iter().for_each(|name| *self.election_counts.entry(name).or_default() += 1);
    }

    pub(super) fn on_started(&mut self, batch: &[Move]) {
        let started: BTreeSet<PartitionName> = batch.iter().map(name).collect();
        self.pending.retain(|planned| !started.contains(&name(planned)));
        for name in started {
            self.failures.entry(name).and_modify(|failure| failure.is_latest = false);
        }
    }

    pub(super) fn on_failed(&mut self, name: PartitionName, cause: String, now_ms: u64) {
        // The cause may apply to the pending moves too.
        self.basis = None;
        let failure = self.failures.entry(name).or_default();
        let count = failure.count.saturating_add(1);
        *failure = Failure { count, retry_ms: now_ms + (1000 << count.min(6)), cause, is_latest: true };
    }

    /// Whether the partition's last attempt is known to have failed.
    pub(super) fn has_failed(&self, name: &PartitionName) -> bool {
        self.failures.get(name).is_some_and(|failure| failure.is_latest)
    }

    pub(super) fn is_backing_off(&self, name: &PartitionName, now_ms: u64) -> bool {
        self.failures.get(name).is_some_and(|failure| now_ms < failure.retry_ms)
    }

    pub(super) fn problems(&self) -> Vec<String> {
        let given_up = self.given_up.first().map(|name| {
            let count = self.given_up.len();
            let cause = &self.failures[name].cause;
            format!("{count} of the moves failed {ATTEMPTS_MAX} times, such as {}: {cause}", shown(name))
        });
        self.problems.iter().map(Problem::to_string).chain(given_up).collect()
    }

    pub(super) fn imbalances(&self) -> Vec<String> {
        self.warnings.iter().filter(|it| it.is_above_margin()).map(Warning::to_string).collect()
    }

    pub(super) fn cannot_empty(&self, brokers: &[i32]) -> bool {
        cannot_empty(&self.problems, brokers)
    }

    pub(super) fn awaits_reassignment(&self) -> bool {
        self.problems
            .iter()
            .any(|problem| matches!(problem, Problem::Unreachable { obstacle: Obstacle::Reassigning, .. }))
    }

    pub(super) fn is_postponed(&self) -> bool {
        self.problems.iter().any(|problem| matches!(problem, Problem::Postponed { .. }))
    }
}

pub(super) fn cannot_empty(problems: &[Problem], brokers: &[i32]) -> bool {
    problems.iter().any(|problem| {
        matches!(problem, Problem::Unreachable { goal: Reason::Decommission(id), obstacle, .. }
            if brokers.contains(id) && *obstacle != Obstacle::Reassigning)
    })
}

fn applies(planned: &Move, snapshot: &Snapshot) -> bool {
    let name = name(planned);
    snapshot.partition(&name).is_some_and(|now| now.replicas == planned.from && now.leader >= 0)
        && !snapshot.reassignments.contains_key(&name)
        && planned.from.iter().all(|id| snapshot.future_log(*id, &name).is_none())
}

/// The brokers that send or receive the move's copies.
fn busy_brokers(planned: &Move, snapshot: &Snapshot) -> BTreeSet<i32> {
    let mut brokers = targets(planned);
    if brokers.iter().any(|id| !planned.from.contains(id)) {
        brokers.extend(snapshot.partition(&name(planned)).map(|now| now.leader));
    }
    brokers
}
