//! What a decommission does to the broker itself: mark it as leaving, cordon it, and unregister it.
//!
//! The mark keeps every driver from filling the broker, and the cordon (KIP-1066) keeps new topics off it.
//! Without a cordon, their replicas are moved as they appear. Only a running broker can be uncordoned, so the
//! cordon stays recorded after the decommission, and is lifted when a broker with that id is up again.
//!
//! A decommission of a healthy broker starts only if it can end. One of a dead broker, or of one with a
//! failed log dir, is a repair: it moves what it can.
//!
//! A tool that may have to undo its own decommissions names itself as their owner. The name is written with
//! the mark, so a run that continues a decommission does not become its owner, and it lasts as long as the
//! cordon.

use super::admin::{Admin, is_transient};
use super::driver::Task;
use super::moves::added;
use super::record::{self, Entry, Record};
use super::snapshot::Snapshot;
use super::status::{Event, State};
use crate::admin::configs::{Op, Resource};
use crate::drain::GRACE_PERIOD;
use crate::failure::Exception;
use planner::{Move, Reason};
use protocol::ErrorCode;
use std::collections::BTreeSet;

pub(super) const CORDON: &str = "cordoned.log.dirs";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Mark(i32),
    Cordon(i32),
    Unregister(i32),
    /// Deletes the mark and the drain record of a broker that is gone, and records it as removed.
    Forget(i32),
    Unmark(i32),
    /// Lifts the cordon and deletes the entries that an ended decommission has left.
    Readmit(i32),
}

/// What a run remembers of the brokers to decommission.
#[derive(Debug, Default)]
pub(super) struct Brokers {
    seen_marked: BTreeSet<i32>,
    cordon_tried: BTreeSet<i32>,
    has_checked_voters: bool,
    empty_since_ms: Option<u64>,
}

impl Action {
    pub(super) fn broker(self) -> i32 {
        let (Self::Mark(id)
        | Self::Cordon(id)
        | Self::Unregister(id)
        | Self::Forget(id)
        | Self::Unmark(id)
        | Self::Readmit(id)) = self;
        id
    }
}

impl Brokers {
    pub(super) fn maybe_warn_of_voters(
        &mut self,
        admin: &mut dyn Admin,
        task: &Task,
    ) -> Result<Vec<Event>, Exception> {
        let (Task::Decommission(brokers), false) = (task, self.has_checked_voters) else {
            return Ok(Vec::new());
        };
        let voters = admin.voters()?.into_iter().filter(|id| brokers.contains(id));
        self.has_checked_voters = true;
        let notice = |id| {
            Event::Notice(format!(
                "Node {id} is also a voter of the metadata quorum, and stays one. Before you stop it for good, \
                 run `corelog metadata-quorum remove-controller`"
            ))
        };
        Ok(voters.map(notice).collect())
    }

    /// Whether another run has removed a mark. A run that waits holds no lease, so only this tells it.
    pub(super) fn detect_cancellation(&mut self, task: &Task, snapshot: &Snapshot) -> bool {
        let (Task::Decommission(brokers), leaving) = (task, &snapshot.record.leaving) else { return false };
        self.seen_marked.extend(brokers.iter().filter(|id| leaving.contains(id)));
        self.seen_marked.difference(leaving).any(|id| snapshot.brokers.contains_key(id))
    }

    /// Reports that brokers can be stopped only once they have been empty for a grace period.
    pub(super) fn delay_stop(&mut self, state: State, now_ms: u64) -> State {
        let is_empty = matches!(state, State::AwaitingStop(_));
        self.empty_since_ms = is_empty.then(|| self.empty_since_ms.unwrap_or(now_ms));
        let is_early = self.empty_since_ms.is_some_and(|ms| now_ms < ms + GRACE_PERIOD.as_millis() as u64);
        if is_early { State::Waiting("clients to move to the new leaders".to_owned()) } else { state }
    }

    pub(super) fn due(&self, task: &Task, snapshot: &Snapshot) -> Vec<Action> {
        let Record { leaving, cordoned, removed, owners, .. } = &snapshot.record;
        let (to_remove, to_keep): (&[i32], &[i32]) = match task {
            Task::Balance => (&[], &[]),
            Task::Decommission(brokers) => (brokers, &[]),
            Task::Cancel(brokers) => (&[], brokers),
        };
        let action = |id: i32| {
            let is_empty = snapshot.hidden_topics.is_empty() && snapshot.replica_count(id) == 0;
            if is_empty && !snapshot.brokers.contains_key(&id) {
                return leaving.contains(&id).then_some(Action::Forget(id));
            }
            match (to_remove.contains(&id), leaving.contains(&id)) {
                (true, false) => Some(Action::Mark(id)),
                (true, true) if is_empty && snapshot.is_fenced(id) => Some(Action::Unregister(id)),
                (true, true) => {
                    (snapshot.is_up(id) && !self.cordon_tried.contains(&id)).then_some(Action::Cordon(id))
                }
                (false, true) => to_keep.contains(&id).then_some(Action::Unmark(id)),
                (false, false) => snapshot.is_up(id).then_some(Action::Readmit(id)),
            }
        };
        let recorded = leaving.iter().chain(cordoned).chain(removed).chain(owners.iter().map(|(id, _)| id));
        let ids: BTreeSet<i32> = recorded.chain(to_remove).copied().collect();
        ids.into_iter().filter_map(action).collect()
    }

    pub(super) fn apply(
        &mut self,
        admin: &mut dyn Admin,
        action: Action,
        record: &Record,
        owner: Option<&str>,
    ) -> Result<Option<Event>, Exception> {
        match action {
            Action::Mark(id) => {
                let named = owner.map(|name| Entry::Owner(id, name.to_owned()).set());
                let changes = record.disown(id, owner).chain(named).chain([Entry::Leaving(id).set()]);
                record::write(admin, changes).map(|()| None)
            }
            Action::Unmark(id) => record::write(admin, [Entry::Leaving(id).delete()]).map(|()| None),
            Action::Forget(id) => {
                let drain =
                    record.drains.get(&id).into_iter().flatten().map(|key| (key.clone(), Op::Delete, None));
                record::write(admin, drain.chain([Entry::Leaving(id).delete(), Entry::Removed(id).set()]))
                    .map(|()| None)
            }
            Action::Cordon(id) => {
                let obstacle = cordon(admin, id)?;
                self.cordon_tried.insert(id);
                Ok(obstacle.map(|why| {
                    Event::Notice(format!("Broker {id} is not cordoned, so replicas of new topics will be moved off it too: {why}"))
                }))
            }
            Action::Readmit(id) => readmit(admin, id, record).map(|()| None),
            Action::Unregister(id) => match admin.unregister(id) {
                Err(error) if !error.is(ErrorCode::BrokerIdNotRegistered) => Err(error),
                _ => Ok(Some(Event::Unregistered(id))),
            },
        }
    }
}

/// The brokers to decommission that have lost replicas, and the healthy ones.
pub(super) fn by_health(task: &Task, snapshot: &Snapshot) -> (Vec<i32>, Vec<i32>) {
    task.leaving().iter().partition(|id| snapshot.is_fenced(**id) || snapshot.has_failed_dir(**id))
}

pub(super) fn are_empty(brokers: &[i32], snapshot: &Snapshot) -> bool {
    brokers.iter().all(|id| snapshot.replica_count(*id) == 0)
}

/// Whether a move in flight fills a leaving broker, or only evens out while this task has replicas to move.
pub(super) fn is_hindered_by(planned: &Move, task: &Task, snapshot: &Snapshot) -> bool {
    let is_leaving = |id: &i32| snapshot.record.leaving.contains(id);
    let helps = planned.from.iter().any(|id| is_leaving(id) && !planned.to.contains(id));
    let adding_count = |id: &i32| snapshot.reassignments.values().filter(|it| it.adding.contains(id)).count();
    let has_replicas = |id: &i32| is_leaving(id) && snapshot.replica_count(*id) > adding_count(id);
    added(planned).any(|id| is_leaving(&id))
        || planned.reason >= Reason::Racks && !helps && task.leaving().iter().any(has_replicas)
}

/// Whether a reassignment in flight names a broker to decommission.
pub(super) fn awaits_reassignment(task: &Task, snapshot: &Snapshot) -> bool {
    let mut replicas = snapshot.reassignments.values().flat_map(|reassignment| &reassignment.replicas);
    matches!(task, Task::Decommission(brokers) if replicas.any(|id| brokers.contains(id)))
}

/// The state of a decommission that has nothing left to send.
pub(super) fn state(brokers: &[i32], snapshot: &Snapshot, problems: &mut Vec<String>) -> State {
    let counts = brokers.iter().map(|id| (id, snapshot.replica_count(*id))).filter(|(_, count)| *count > 0);
    let held: Vec<String> =
        counts.map(|(id, count)| format!("broker {id} still holds {count} replicas")).collect();
    if !held.is_empty() || !snapshot.hidden_topics.is_empty() {
        problems.extend(held);
        return State::Incomplete;
    }
    let running: Vec<i32> = brokers.iter().copied().filter(|id| snapshot.brokers.contains_key(id)).collect();
    if running.is_empty() { State::Done } else { State::AwaitingStop(running) }
}

/// Returns why the broker cannot be cordoned.
fn cordon(admin: &mut dyn Admin, broker: i32) -> Result<Option<String>, Exception> {
    match cordoned_dirs(admin, broker)?.as_deref() {
        None => return Ok(Some(format!("it does not know {CORDON}"))),
        Some("*") => return Ok(None),
        Some("") => {}
        Some(_) => return Ok(Some(format!("{CORDON} is already set, and is kept"))),
    }
    record::write(admin, [Entry::Cordon(broker).set()])?;
    match admin.alter(Resource::Broker, &broker.to_string(), &[(CORDON.into(), Op::Set, Some("*".into()))]) {
        Err(error) if !is_transient(&error) => {
            record::write(admin, [Entry::Cordon(broker).delete()])?;
            Ok(Some(error.message().to_owned()))
        }
        result => result.map(|()| None),
    }
}

fn readmit(admin: &mut dyn Admin, broker: i32, record: &Record) -> Result<(), Exception> {
    if record.cordoned.contains(&broker) && cordoned_dirs(admin, broker)?.as_deref() == Some("*") {
        admin.alter(Resource::Broker, &broker.to_string(), &[(CORDON.into(), Op::Delete, None)])?;
    }
    let entries = [Entry::Cordon(broker).delete(), Entry::Removed(broker).delete()];
    record::write(admin, record.disown(broker, None).chain(entries))
}

fn cordoned_dirs(admin: &mut dyn Admin, broker: i32) -> Result<Option<String>, Exception> {
    Ok(admin.configs(Resource::Broker, &broker.to_string())?.remove(CORDON).map(Option::unwrap_or_default))
}
