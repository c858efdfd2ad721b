//! Starts, recognizes, cancels and cleans up after single moves.
//!
//! A move is recorded, throttled and then requested; its throttle is removed before its entry. A change of
//! the replica order takes effect at once, and is not recorded.

use super::admin::{Admin, is_transient};
use super::record::{self, Entry, RecordedMove};
use super::snapshot::{Log, Snapshot};
use super::status::Event;
use super::throttle::{self, Lists};
use crate::admin::offsets::{PartitionName, shown};
use crate::admin::reassignment_plan::Assignment;
use crate::failure::Exception;
use planner::Move;
use protocol::ErrorCode;
use std::collections::{BTreeMap, BTreeSet};

/// The partitions per request. A controller rejects more than 10,000 changes at once.
const PARTITIONS_MAX: usize = 2_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    InFlight,
    /// The controller has ended the reassignment, and the metadata does not show how yet.
    Ending,
    Completed,
    /// It never started, or was cancelled.
    Undone,
    /// Another tool has reassigned the partition.
    Overtaken,
    /// A topic of the same name may exist again.
    TopicDeleted,
}

type Rejections = BTreeMap<PartitionName, Exception>;

pub(super) fn name(planned: &Move) -> PartitionName {
    (planned.topic.clone(), planned.partition)
}

pub(super) fn added(planned: &Move) -> impl Iterator<Item = i32> {
    planned.to.iter().copied().filter(|id| !planned.from.contains(id))
}

/// The brokers that write a copy, be it from the leader or from another of their log dirs.
pub(super) fn targets(planned: &Move) -> BTreeSet<i32> {
    added(planned).chain(planned.dirs.iter().map(|(id, _)| *id)).collect()
}

pub(super) fn copies(planned: &Move) -> bool {
    !targets(planned).is_empty()
}

pub(super) fn phase(RecordedMove { planned, topic_id, .. }: &RecordedMove, snapshot: &Snapshot) -> Phase {
    let name = name(planned);
    let is_same_topic = snapshot.topic(&name.0).is_some_and(|topic| topic.id.to_string() == *topic_id);
    let Some(now) = snapshot.partition(&name).filter(|_| is_same_topic) else { return Phase::TopicDeleted };
    if let Some(reassignment) = snapshot.reassignments.get(&name) {
        let target = reassignment.replicas.iter().filter(|id| !reassignment.removing.contains(id));
        // An entry can outlive its move, and another tool may reach the same target from other replicas.
        let brokers = BTreeSet::from_iter(planned.from.iter().chain(&planned.to));
        let is_own = target.eq(&planned.to) && BTreeSet::from_iter(&reassignment.replicas) == brokers;
        return if is_own { Phase::InFlight } else { Phase::Overtaken };
    }
    let [now, from, to] = [&now.replicas, &planned.from, &planned.to].map(BTreeSet::from_iter);
    let mut dir_moves = planned.dirs.iter().filter(|(id, _)| from.contains(id));
    if future_replicas(planned, snapshot).next().is_some() {
        Phase::InFlight
    } else if now == to {
        let has_arrived =
            dir_moves.all(|(id, path)| path_of(snapshot, *id, snapshot.log(*id, &name)) == Some(path));
        if has_arrived { Phase::Completed } else { Phase::Undone }
    } else if now == from {
        Phase::Undone
    } else if now == &from | &to {
        Phase::Ending
    } else {
        Phase::Overtaken
    }
}

/// Returns the moves that were rejected. The next step finds them `Undone` and cleans up.
pub(super) fn start(
    admin: &mut dyn Admin,
    snapshot: &Snapshot,
    batch: &[Move],
) -> Result<Rejections, Exception> {
    let mut rejected = Rejections::new();
    for (topic, moves) in by_topic(batch.iter().filter(|planned| copies(planned)), |planned| planned) {
        if let Some(error) = rejection(record_and_throttle(admin, snapshot, topic, &moves))? {
            rejected.extend(moves.iter().map(|planned| (name(planned), error.clone())));
        }
    }
    let mut targets = BTreeMap::new();
    for planned in batch {
        if rejected.contains_key(&name(planned)) {
            continue;
        }
        if let Some(error) = rejection(assign_dirs(admin, planned))? {
            rejected.insert(name(planned), error);
        } else if planned.from != planned.to {
            targets.insert(name(planned), Some(planned.to.clone()));
        }
    }
    if !targets.is_empty() {
        rejected.extend(admin.reassign(&targets)?);
    }
    Ok(rejected)
}

/// Returns no event if the move has just ended by itself.
pub(super) fn cancel(
    admin: &mut dyn Admin,
    snapshot: &Snapshot,
    recorded: &RecordedMove,
    why: &str,
) -> Result<Option<Event>, Exception> {
    let planned = &recorded.planned;
    let name = recorded.name();
    let mut error = None;
    for id in future_replicas(planned, snapshot) {
        if let Some(path) = path_of(snapshot, id, snapshot.log(id, &name)) {
            error = error.or(rejection(admin.move_to_dir(id, &name, path))?);
        }
    }
    if snapshot.reassignments.contains_key(&name) {
        error = error.or(admin.reassign(&[(name.clone(), None)].into())?.remove(&name));
        if error.is_none() {
            // A cancellation keeps the new order. If a cordon rejects the old one, only the leader differs.
            admin.reassign(&[(name.clone(), Some(planned.from.clone()))].into())?;
        }
    }
    Ok(match error {
        None => Some(Event::Abandoned(planned.clone(), why.to_owned())),
        Some(error) if error.is(ErrorCode::NoReassignmentInProgress) => None,
        Some(error) => Some(Event::Notice(format!(
            "The move of {} cannot be cancelled yet: {}",
            shown(&name),
            error.message()
        ))),
    })
}

/// Removes the throttles and the entries of moves that have ended.
pub(super) fn clean_up(admin: &mut dyn Admin, ended: &[(RecordedMove, Phase)]) -> Result<(), Exception> {
    let throttled = ended.iter().filter(|(_, phase)| *phase != Phase::TopicDeleted).map(|(own, _)| own);
    for (topic, moves) in by_topic(throttled, |recorded| &recorded.planned) {
        throttle::remove(admin, topic, &moves)?;
    }
    record::write(admin, ended.iter().map(|(recorded, _)| Entry::Move(recorded.clone()).delete()))
}

/// Changes the order of replicas and elects the preferred leaders. Deleted topics are skipped.
pub(crate) fn reorder(admin: &mut dyn Admin, orders: &Assignment) -> Result<(), Exception> {
    let names: Vec<PartitionName> = orders.keys().cloned().collect();
    for names in names.chunks(PARTITIONS_MAX) {
        let orders = names.iter().map(|name| (name.clone(), orders.get(name).cloned())).collect();
        let mut errors = admin.reassign(&orders).map_err(Exception::executed)?.into_values();
        if let Some(error) = errors.find(|error| !error.is(ErrorCode::UnknownTopicOrPartition)) {
            return Err(error);
        }
        admin.elect(names)?;
    }
    Ok(())
}

fn record_and_throttle(
    admin: &mut dyn Admin,
    snapshot: &Snapshot,
    topic: &str,
    moves: &[&Move],
) -> Result<(), Exception> {
    let topic_id = snapshot.topic(topic).map_or_default(|topic| topic.id.to_string());
    let lists = Lists::read(admin, topic)?;
    let moves = moves.iter().map(|&planned| RecordedMove {
        planned: planned.clone(),
        topic_id: topic_id.clone(),
        throttled: lists.missing(planned),
    });
    let moves: Vec<RecordedMove> = moves.collect();
    record::write(admin, moves.iter().map(|recorded| Entry::Move(recorded.clone()).set()))?;
    throttle::add(admin, topic, &Vec::from_iter(&moves))
}

fn assign_dirs(admin: &mut dyn Admin, planned: &Move) -> Result<(), Exception> {
    planned.dirs.iter().try_for_each(|(id, path)| match admin.move_to_dir(*id, &name(planned), path) {
        // The broker remembers the log dir for a replica that it does not have yet.
        Err(error) if error.is(ErrorCode::ReplicaNotAvailable) && !planned.from.contains(id) => Ok(()),
        result => result,
    })
}

/// The brokers that are copying the partition to the log dir that the move names.
fn future_replicas(planned: &Move, snapshot: &Snapshot) -> impl Iterator<Item = i32> {
    let future_path = |id| path_of(snapshot, id, snapshot.future_log(id, &name(planned)));
    planned.dirs.iter().filter(move |(id, path)| future_path(*id) == Some(path)).map(|(id, _)| *id)
}

pub(super) fn path_of(snapshot: &Snapshot, broker: i32, log: Option<Log>) -> Option<&String> {
    Some(&snapshot.dirs(broker).get(log?.dir)?.path)
}

/// Separates an error that concerns one move from one that fails the step.
fn rejection(result: Result<(), Exception>) -> Result<Option<Exception>, Exception> {
    match result {
        Err(error) if is_transient(&error) => Err(error),
        result => Ok(result.err()),
    }
}

fn by_topic<'a, T>(
    moves: impl Iterator<Item = &'a T>,
    planned: fn(&T) -> &Move,
) -> BTreeMap<&'a str, Vec<&'a T>> {
    let mut topics: BTreeMap<&str, Vec<&T>> = BTreeMap::new();
    moves.for_each(|one| topics.entry(&planned(one).topic).or_default().push(one));
    topics
}
