//! A plan that is saved to run later: its moves, the cluster that they were planned for, and whether they
//! still apply. `plan_file` has its text.
//!
//! Invariants:
//! - A run of a saved plan makes no move that is not in it.
//! - It begins only if the brokers and its own partitions have not changed, other than by its moves, and all
//!   of the moves left can start. So an interrupted run continues.
//! - Other topics and partitions may have come, gone or moved, since each move is checked for free space.
//!   They may not be moving now, since that check does not count their pending copies.

use super::moves::{self, name, targets};
use super::snapshot::Snapshot;
use crate::admin::offsets::{PartitionName, shown};
use crate::cluster::Partition;
use crate::failure::Exception;
use planner::{Move, SEPARATE_DISKS_PERCENT};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SavedPlan {
    pub cluster_id: String,
    pub disk_percent_max: u8,
    /// At most one for each partition. None needs the space that another frees.
    pub moves: Vec<Move>,
    /// More moves were expected after these.
    pub is_partial: bool,
    /// Each broker, topic and partition, with a description that changes when it does.
    pub(super) basis: BTreeMap<String, String>,
}

/// The moves that are neither complete nor in flight.
#[derive(Default)]
pub(super) struct Remaining {
    pub startable: Vec<Move>,
    /// Why each of the others cannot start.
    pub obstacles: Vec<String>,
}

/// The bytes that are yet to be copied, by broker and index of the log dir or its volume.
type Reserved = BTreeMap<(i32, usize), u64>;

/// How many differences an error names.
const SHOWN_COUNT_MAX: usize = 5;

impl SavedPlan {
    /// Fails while replicas move, since the plan would be outdated at their end.
    pub fn new(
        cluster_id: String,
        snapshot: &Snapshot,
        plan: &planner::Plan,
        disk_percent_max: u8,
    ) -> Result<Self, Exception> {
        if !snapshot.reassignments.is_empty() || snapshot.has_future_logs() {
            return Err(Exception::terse(
                "No plan was saved: replicas are being moved. Wait for those moves, or cancel them.",
            ));
        }
        let moves = plan.moves.clone();
        let is_partial = plan.is_partial;
        Ok(Self { cluster_id, disk_percent_max, moves, is_partial, basis: basis(snapshot) })
    }

    /// Returns the moves that have not started, or says what has changed.
    pub fn check(&self, snapshot: &Snapshot, disk_percent_max: u8) -> Result<Vec<Move>, Exception> {
        let Remaining { startable, obstacles } = self.remaining(snapshot, disk_percent_max);
        let mut causes = Some(self.changes(snapshot)).filter(|it| !it.is_empty()).unwrap_or(obstacles);
        if causes.is_empty() {
            return Ok(startable);
        }
        if causes.len() > SHOWN_COUNT_MAX {
            let count = causes.split_off(SHOWN_COUNT_MAX).len();
            causes.push(format!("and {count} more"));
        }
        Err(Exception::terse(format!(
            "The saved plan no longer applies, and no move was started. Save a new one.\n  {}",
            causes.join("\n  ")
        )))
    }

    pub(super) fn remaining(&self, snapshot: &Snapshot, disk_percent_max: u8) -> Remaining {
        let mut reserved = Reserved::new();
        for recorded in &snapshot.record.moves {
            reserved =
                with_copies(&reserved, &recorded.planned, snapshot, disk_percent_max).unwrap_or(reserved);
        }
        let mut remaining = Remaining::default();
        for planned in self.moves.iter().filter(|planned| !has_started(planned, snapshot)) {
            match reserve(planned, snapshot, &mut reserved, disk_percent_max) {
                Ok(()) => remaining.startable.push(planned.clone()),
                Err(why) => {
                    let partition = shown(&name(planned));
                    remaining.obstacles.push(format!("{} cannot move: {why}", partition.escape_debug()));
                }
            }
        }
        remaining
    }

    fn changes(&self, snapshot: &Snapshot) -> Vec<String> {
        let started = self.moves.iter().filter(|planned| has_started(planned, snapshot));
        let started: BTreeSet<String> = started.map(|planned| subject(&name(planned))).collect();
        let now = basis(snapshot);
        let brokers = self.basis.keys().chain(now.keys()).filter(|subject| subject.starts_with("broker "));
        let mut subjects: BTreeSet<String> = brokers.cloned().collect();
        for planned in &self.moves {
            subjects.extend([format!("topic {}", planned.topic), subject(&name(planned))]);
        }
        let change = |subject: &String| match (self.basis.get(subject), now.get(subject)) {
            (before, now) if before == now || started.contains(subject) => None,
            (Some(before), Some(now)) => Some(format!("{subject} has changed from ({before}) to ({now})")),
            (Some(_), None) => Some(format!("{subject} is gone")),
            (None, _) => Some(format!("{subject} is new")),
        };
        let others = moving(snapshot).filter(|subject| !subjects.contains(subject));
        let lines = subjects.iter().filter_map(change).chain(others.map(|it| format!("{it} is being moved")));
        lines.map(|line| line.escape_debug().to_string()).collect()
    }
}

/// The partitions that are being reassigned, or copied to another log dir.
fn moving(snapshot: &Snapshot) -> impl Iterator<Item = String> {
    let partitions =
        snapshot.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |now| (topic, now)));
    partitions.filter_map(|(topic, now)| {
        let name = (topic.name.clone(), now.index);
        let has_future_log = now.replicas.iter().any(|id| snapshot.future_log(*id, &name).is_some());
        (has_future_log || snapshot.reassignments.contains_key(&name)).then(|| subject(&name))
    })
}

fn subject(name: &PartitionName) -> String {
    format!("partition {}", shown(name))
}

fn basis(snapshot: &Snapshot) -> BTreeMap<String, String> {
    let mut basis = BTreeMap::new();
    for (&id, broker) in &snapshot.brokers {
        let mut facts = vec![snapshot.broker_state(id).to_owned()];
        facts.extend(broker.rack.iter().map(|rack| format!("rack {rack}")));
        // A run itself lifts the cordon of a decommission that has ended.
        let may_be_cordoned = !snapshot.has_stale_cordon(id);
        let dirs = snapshot.dirs(id).iter().map(|dir| match dir.cordoned && may_be_cordoned {
            true => format!("cordoned log dir {}", dir.path),
            false => format!("log dir {}", dir.path),
        });
        let failed = snapshot.failed_dirs(id).iter().map(|path| format!("failed log dir {path}"));
        facts.extend(BTreeSet::from_iter(dirs.chain(failed)));
        basis.insert(format!("broker {id}"), facts.join(", "));
    }
    for topic in &snapshot.topics {
        basis.insert(format!("topic {}", topic.name), format!("id {}", topic.id));
        for now in &topic.partitions {
            let name = (topic.name.clone(), now.index);
            basis.insert(subject(&name), placement(&name, now, snapshot));
        }
    }
    basis
}

/// As a plan prints it: the replicas, then the log dir of each whose broker has several.
fn placement(name: &PartitionName, now: &Partition, snapshot: &Snapshot) -> String {
    let dir = |&id: &i32| {
        let log = snapshot.future_log(id, name).or_else(|| snapshot.log(id, name));
        Some(format!(" {id}:{}", moves::path_of(snapshot, id, log).filter(|_| snapshot.dirs(id).len() > 1)?))
    };
    let ids = Vec::from_iter(now.replicas.iter().map(i32::to_string));
    ids.join(",") + &now.replicas.iter().filter_map(dir).collect::<String>()
}

/// Whether the move is complete or in flight.
fn has_started(planned: &Move, snapshot: &Snapshot) -> bool {
    let name = name(planned);
    let is_same = |it: &Move| {
        (it.partition, &it.topic, &it.from, &it.to) == (name.1, &name.0, &planned.from, &planned.to)
    };
    let has_arrived = |(id, path): &(i32, String)| {
        !planned.from.contains(id) || moves::path_of(snapshot, *id, snapshot.log(*id, &name)) == Some(path)
    };
    snapshot.record.moves.iter().any(|recorded| is_same(&recorded.planned))
        || (snapshot.partition(&name).is_some_and(|now| now.replicas == planned.to)
            && planned.dirs.iter().all(has_arrived))
}

/// Takes the space for the move's copies, or says why it cannot start.
fn reserve(
    planned: &Move,
    snapshot: &Snapshot,
    reserved: &mut Reserved,
    disk_percent_max: u8,
) -> Result<(), String> {
    let name = name(planned);
    let now = snapshot.partition(&name).ok_or("it no longer exists")?;
    if now.replicas != planned.from
        || snapshot.reassignments.contains_key(&name)
        || planned.from.iter().any(|id| snapshot.future_log(*id, &name).is_some())
    {
        return Err("another tool has moved it".to_owned());
    }
    if now.leader < 0 {
        return Err("it has no leader".to_owned());
    }
    let with_move = with_copies(reserved, planned, snapshot, disk_percent_max)?;
    for (&(id, index), &bytes) in with_move.iter().filter(|(key, it)| reserved.get(*key) != Some(*it)) {
        let dir = &snapshot.dirs(id)[index];
        let peak_bytes = u128::from(dir.total_bytes.saturating_sub(dir.usable_bytes)) + u128::from(bytes);
        if dir.total_bytes > 0
            && peak_bytes * 100 > u128::from(dir.total_bytes) * u128::from(disk_percent_max)
        {
            let path = dir.path.escape_debug();
            return Err(format!("it no longer fits into {path} on broker {id} within {disk_percent_max}%"));
        }
    }
    *reserved = with_move;
    Ok(())
}

/// Adds what the move has yet to copy. Fails if a target takes no replica.
fn with_copies(
    reserved: &Reserved,
    planned: &Move,
    snapshot: &Snapshot,
    limit: u8,
) -> Result<Reserved, String> {
    let name = name(planned);
    let mut reserved = reserved.clone();
    let sizes = planned.from.iter().filter_map(|id| snapshot.log(*id, &name)).map(|log| log.size_bytes);
    let size_bytes = sizes.max().unwrap_or(0);
    for id in targets(planned) {
        if !snapshot.is_active(id) || snapshot.record.leaving.contains(&id) {
            return Err(format!("target broker {id} is {}", snapshot.broker_state(id)));
        }
        let path = planned.dirs.iter().find(|(broker, _)| *broker == id).map(|(_, path)| path);
        let index = snapshot.dirs(id).iter().position(|dir| {
            path.is_none_or(|path| *path == dir.path) && (!dir.cordoned || snapshot.has_stale_cordon(id))
        });
        let index = index.ok_or_else(|| format!("its log dir on broker {id} has failed or is cordoned"))?;
        let copy = snapshot.future_log(id, &name).or_else(|| snapshot.log(id, &name));
        let copied_bytes = copy.filter(|log| log.dir == index).map_or(0, |log| log.size_bytes);
        let volume = super::space::volume_of(snapshot, id, index).filter(|_| limit < SEPARATE_DISKS_PERCENT);
        let sum = reserved.entry((id, volume.unwrap_or(index))).or_default();
        *sum = sum.saturating_add(size_bytes.saturating_sub(copied_bytes));
    }
    Ok(reserved)
}
